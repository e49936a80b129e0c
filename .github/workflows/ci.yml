# Runs the tiers of .ci/run. This workflow is checked with actionlint, and has not run on GitHub yet.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 3 * * *"
  workflow_dispatch:
    inputs:
      tier:
        type: choice
        options: [rest, deep]

permissions:
  contents: read

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # The peers are Debian's packages. Their tests make namespaces and mounts, and start a Docker daemon.
    container:
      image: node:20-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v4
        with:
          # The test of the way back builds the last release from its commit.
          fetch-depth: 0
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: .ci/run ${TIER:+"$TIER"}
        env:
          TIER: ${{ github.event_name == 'schedule' && 'rest' || inputs.tier }}
          CI_BASE: ${{ github.event.pull_request.base.sha || github.event.before }}
