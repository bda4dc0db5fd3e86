# Makes a draft release from a tag vVERSION. contributing/releasing.md describes the steps, the variables and the secret.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

env:
  # The same programs need the same compiler.
  RUSTUP_TOOLCHAIN: 1.100.1
  MEETPOINT_RELEASE_KEY: ${{ vars.MEETPOINT_RELEASE_KEY }}
  MEETPOINT_MAINTAINER: ${{ vars.MEETPOINT_MAINTAINER }}

# Selecting the shell explicitly enables pipefail.
defaults:
  run:
    shell: bash

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Check the tag and the variables
        run: |
          grep -qxF "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml || { echo "the tag is not the version in Cargo.toml"; exit 1; }
          [ -n "$MEETPOINT_RELEASE_KEY" ] || { echo "the variable MEETPOINT_RELEASE_KEY is not set"; exit 1; }
          [ -n "$MEETPOINT_MAINTAINER" ] || { echo "the variable MEETPOINT_MAINTAINER is not set"; exit 1; }

  # Each artifact has its own job, so that one failure does not affect the others.
  # These jobs run the build scripts of dependencies, so they have only the public key.
  compile:
    needs: check
    strategy:
      fail-fast: false
      matrix:
        system: [linux-x86_64, linux-aarch64, windows-x86_64, macos-aarch64, macos-x86_64]
        step: [programs, libraries, client, c, napi]
        # The WebAssembly module is the same for all systems. The runner has Node.js and clang.
        include:
          - { system: linux-x86_64, step: wasm }
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: "3.11"
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - if: startsWith(matrix.system, 'windows')
        run: sudo apt-get update && sudo apt-get install --yes --no-install-recommends gcc-mingw-w64-x86-64
      - run: tools/packages/build --system ${{ matrix.system }} --only ${{ matrix.step }} --out dist
      - uses: actions/upload-artifact@v6
        with:
          name: built-${{ matrix.system }}-${{ matrix.step }}
          path: dist
          if-no-files-found: error

  # Packs whatever was built. The draft's title and notes show if anything is missing.
  publish:
    needs: [check, compile]
    if: ${{ !cancelled() && needs.check.result == 'success' }}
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
          pattern: built-*
          path: dist
          merge-multiple: true
      - name: Pack and sign
        env:
          SIGNING_KEY: ${{ secrets.MEETPOINT_SIGNING_KEY }}
        run: |
          trap 'rm -f "$RUNNER_TEMP/key.pem"' EXIT
          (umask 077 && printenv SIGNING_KEY >"$RUNNER_TEMP/key.pem")
          env -u SIGNING_KEY tools/packages/build --from dist --out dist --sign "$RUNNER_TEMP/key.pem" | tee dist/log
      - name: Make the draft
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          title="Meetpoint ${GITHUB_REF_NAME#v}"
          printf 'CHANGELOG.md has the upgrade notes.\n\n' >dist/notes
          if grep -q '^left out: ' dist/log; then
            title+=" (incomplete)"
            sed -n 's/^left out: /- Missing: /p' dist/log >>dist/notes
            sed -n 's/^left out: /::warning::Missing: /p' dist/log
          fi

          flags=(--draft --verify-tag --title "$title" --notes-file dist/notes)
          [[ $GITHUB_REF_NAME != *-* ]] || flags+=(--prerelease)
          gh release create "$GITHUB_REF_NAME" "${flags[@]}" dist/release/*
      - uses: actions/upload-artifact@v6
        with:
          name: release
          path: dist/release
          overwrite: true

  # Runs the draft's files on their own platforms. Check the results before you publish the draft.
  verify:
    needs: publish
    if: ${{ !cancelled() && needs.publish.result == 'success' }}
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm, windows-2025, macos-15, macos-15-intel]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: "3.11"
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - uses: actions/download-artifact@v7
        with:
          name: release
          path: dist/release
      - run: python tools/packages/verify.py dist/release
