# Publishes the files of a release when its tag is pushed; see packaging/README.md#making-a-release.
name: release
on:
  push:
    tags: ['v*']
permissions:
  contents: read
jobs:
  test:
    uses: ./.github/workflows/ci.yml
  release:
    needs: test
    permissions:
      contents: write
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
      - uses: actions/setup-go@v6
        with:
          go-version: '1.27'
          check-latest: true # for the latest corrections of the standard library
      # This is the Go that builds the release. Unlike make lint, the step fails if the database cannot be reached.
      - run: go tool -modfile=internal/lint/go.mod govulncheck ./cmd/consul-vip
      - run: make release
      - run: gh release create "$GITHUB_REF_NAME" dist/* --verify-tag --title "$GITHUB_REF_NAME" --notes 'See CHANGELOG.md.'
        env:
          GH_TOKEN: ${{ github.token }}
