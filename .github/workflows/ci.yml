name: CI

on:
  push:
  pull_request:

permissions:
  contents: read

# A new commit cancels the run of a pull request. A run for a push is not interrupted.
concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  checks:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the compatibility tests build earlier releases
          persist-credentials: false

      - name: Run .ci/run
        shell: bash # sets pipefail
        run: .github/in-debian.sh .ci/run 2>&1 | tee "$RUNNER_TEMP/ci.log"

      # .ci/run tolerates a machine that lacks something. This one is meant to lack nothing.
      - name: Require that no check was skipped
        run: |
          if grep '^SKIPPED' "$RUNNER_TEMP/ci.log"; then
            exit 1
          fi
