# The long random search for faults. CONTRIBUTING.md explains how to repeat a failure.
name: search

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

env:
  RUSTUP_TOOLCHAIN: 1.100.1
  CARGO_INCREMENTAL: "0"
  MEETPOINT_SEARCH_CASES: "50000"
  MEETPOINT_SEARCH_THREADS: "4"

jobs:
  search:
    strategy:
      fail-fast: false
      matrix:
        # Users of the SDK resolve their own versions, and our workarounds depend on quinn's behavior.
        dependencies: [locked, newest]
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - if: matrix.dependencies == 'newest'
        run: |
          cargo update quinn quinn-proto quinn-udp rustls
          cargo test --locked --package meetpoint --lib quic::
      - name: Search new seeds
        run: |
          export MEETPOINT_SEARCH_FROM=$((GITHUB_RUN_NUMBER * MEETPOINT_SEARCH_CASES))
          cargo test --locked --profile sim --package meetpoint-sim --test it search:: -- --nocapture
      - if: failure()
        uses: actions/upload-artifact@v6
        with:
          name: plans-${{ matrix.dependencies }}
          path: target/tmp/search-*.json
