# Publishes the files of a release when its tag is pushed; see docs/internals/testing.md#making-a-release.
name: release
on:
  push:
    tags: ['v*']
permissions:
  contents: write
jobs:
  release:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
      - uses: actions/setup-go@v6
        with:
          go-version: '1.26'
          check-latest: true # for the latest corrections of the standard library
      - run: make release
      - run: gh release create "$GITHUB_REF_NAME" dist/* --verify-tag --title "$GITHUB_REF_NAME" --notes 'See CHANGELOG.md.'
        env:
          GH_TOKEN: ${{ github.token }}
