# The tests that need root or extra tools: the NAT lab, browsers, other platforms and the packages.
name: systems

on:
  push:
    branches: [main]

permissions:
  contents: read

env:
  RUSTUP_TOOLCHAIN: 1.100.1

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        step: [test, languages, docker, install, benchmarks, fuzz, windows, macos, systems, packages, core, size, iroh, browsers, frameworks]
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    # The tests install Debian's packages, and create namespaces as root.
    container:
      image: rust:1.100-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      # Debian's Node.js is too old for the npm package.
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --component clippy
      - run: .ci/run --only tools
      - run: .ci/run --full --only ${{ matrix.step }}
