# Runs the four parts of .ci/run side by side. This workflow is checked with actionlint, and has not run on GitHub yet.
name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  check:
    name: ${{ matrix.part }}
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        part: [sources, tests, peers, release]
    # The peers are Debian's packages. Their tests make namespaces and mounts, and start a Docker daemon.
    container:
      image: node:20-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - if: matrix.part == 'peers'
        uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: .ci/run "$PART"
        env:
          PART: ${{ matrix.part }}
