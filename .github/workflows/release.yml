# Makes a draft release from a tag vVERSION. docs/reference/releasing.md describes the steps, the variables and the secret.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

env:
  # The same programs need the same compiler.
  RUSTUP_TOOLCHAIN: 1.95.0
  MEETPOINT_RELEASE_KEY: ${{ vars.MEETPOINT_RELEASE_KEY }}
  MEETPOINT_MAINTAINER: ${{ vars.MEETPOINT_MAINTAINER }}

jobs:
  # These jobs run the build scripts of dependencies, so they have only the public key.
  compile:
    strategy:
      matrix:
        include:
          - { system: linux-x86_64, runner: ubuntu-24.04 }
          - { system: linux-aarch64, runner: ubuntu-24.04 }
          - { system: windows-x86_64, runner: ubuntu-24.04 }
          - { system: macos-aarch64, runner: macos-15 }
          - { system: macos-x86_64, runner: macos-15 }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: "3.11"
      - name: Check the tag and the variables
        run: |
          grep -qxF "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml || { echo "the tag is not the version in Cargo.toml"; exit 1; }
          [ -n "$MEETPOINT_RELEASE_KEY" ] || { echo "the variable MEETPOINT_RELEASE_KEY is not set"; exit 1; }
          [ -n "$MEETPOINT_MAINTAINER" ] || { echo "the variable MEETPOINT_MAINTAINER is not set"; exit 1; }
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - if: startsWith(matrix.system, 'windows')
        run: sudo apt-get update && sudo apt-get install --yes --no-install-recommends gcc-mingw-w64-x86-64
      - run: tools/packages/build --system ${{ matrix.system }} --only programs libraries napi --out dist
      # The WebAssembly module is the same for all systems. This runner has Node.js and clang.
      - if: matrix.system == 'linux-x86_64'
        run: tools/packages/build --only wasm --out dist
      - uses: actions/upload-artifact@v6
        with:
          name: ${{ matrix.system }}
          path: dist
          if-no-files-found: error

  publish:
    needs: compile
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    environment: release
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: "3.11"
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - uses: actions/download-artifact@v7
        with:
          path: dist
          merge-multiple: true
      - name: Pack and sign
        env:
          SIGNING_KEY: ${{ secrets.MEETPOINT_SIGNING_KEY }}
        run: |
          trap 'rm -f "$RUNNER_TEMP/key.pem"' EXIT
          (umask 077 && printenv SIGNING_KEY >"$RUNNER_TEMP/key.pem")
          env -u SIGNING_KEY tools/packages/build --from dist --out dist --sign "$RUNNER_TEMP/key.pem"
      - name: Make the draft
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          flags=(--draft --verify-tag --title "Meetpoint ${GITHUB_REF_NAME#v}" --notes "CHANGELOG.md has the upgrade notes.")
          [[ $GITHUB_REF_NAME != *-* ]] || flags+=(--prerelease)
          gh release create "$GITHUB_REF_NAME" "${flags[@]}" dist/release/*
