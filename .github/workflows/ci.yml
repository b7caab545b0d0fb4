# The checks and tests that CONTRIBUTING.md asks for, on Debian as root.
name: ci
on:
  push:
    branches: [main]
  pull_request:
  workflow_call: # before a release
permissions:
  contents: read
jobs:
  make:
    name: make ${{ matrix.target }}
    strategy:
      fail-fast: false
      matrix:
        target: [ci, kernels]
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      image: golang:1.26-bookworm
      # The tests make network namespaces and control groups.
      options: --privileged --cgroupns=host --volume=/sys/fs/cgroup:/sys/fs/cgroup
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # a test builds the version before
      - run: git config --global --add safe.directory "$PWD"
      # Consul and Prometheus take ten minutes to build. A cache is written once, by the first job
      # that ends: make kernels keeps other files there.
      - uses: actions/cache@v6
        with:
          path: ~/.cache/consul-vip
          key: programs-${{ matrix.target }}-${{ hashFiles('integration/lab/provision.go', 'integration/tools/*/go.mod', 'integration/tools/*/go.sum') }}
      # The image has neither Nomad nor micromamba. Without CI, the tests that need Nomad are skipped.
      - run: env -u CI make ${{ matrix.target }}
