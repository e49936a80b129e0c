# Publishes the seven tarballs of a pushed tag, with provenance. docs/contributing/README.md has the steps.
# This workflow is checked with actionlint, and has not run on GitHub yet.
name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]

permissions:
  contents: read

jobs:
  # Builds and tests run the code of many dependencies, so this job has no right to publish.
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v4
        with:
          # The check of the two promises builds the last release from its commit.
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      - name: The README allows an installation by name
        run: if grep -F 'never install it by its name' README.md; then exit 1; fi
      # Ubuntu 24.04 denies user namespaces to ordinary users, and the isolation of tasks needs them.
      - run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      - run: npm run release -- "$GITHUB_REF_NAME"
      - name: The tagged commit has the version and the date
        run: git diff --exit-code
      - uses: actions/upload-artifact@v4
        with:
          name: tarballs
          path: |
            leastwise-*.tgz
            tarballs/*.tgz
          if-no-files-found: error

  # Trusted publishing needs no stored token: npm 11.5.1 or newer logs in with the OIDC token of this job.
  publish:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    environment: npm
    permissions:
      id-token: write
    steps:
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      - uses: actions/download-artifact@v4
        with:
          name: tarballs
      - name: Publish each tarball that the registry lacks, so that a failed run can be repeated
        run: |
          for tarball in ./tarballs/*.tgz ./leastwise-*.tgz; do
            name=$(tar -xOf "$tarball" package/package.json | jq -r '.name + "@" + .version')
            if [ -z "$(npm view "$name" version 2>/dev/null)" ]; then npm publish --provenance "$tarball"; fi
          done
