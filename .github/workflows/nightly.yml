name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
    inputs:
      only:
        description: Regular expression that selects nightly suites of tools/suites.txt; empty for all
        type: string
        required: false

permissions:
  contents: read

# A run waits for the previous one, whose results it continues.
concurrency:
  group: nightly-${{ github.ref }}
  cancel-in-progress: false

jobs:
  nightly:
    runs-on: ubuntu-24.04
    timeout-minutes: 360 # the limit of a hosted job
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # some suites build earlier releases
          persist-credentials: false

      - name: Free disk space for the benchmarks
        run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet

      # A cache entry cannot be replaced, so each attempt saves its own, and restores the newest, whatever its commit. tools/suites.sh
      # decides which passes still hold, and starts with the suite that has gone longest without one.
      - name: Restore the results of earlier runs
        id: restore
        uses: actions/cache/restore@v6
        with:
          path: .cache/nightly
          key: nightly-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: nightly-

      - name: Run make nightly
        timeout-minutes: 330 # leaves time to save the results
        env:
          ONLY: ${{ inputs.only }}
        run: .github/in-debian.sh make nightly ONLY="$ONLY"

      # A timeout ends the Docker client, but may leave its container running.
      - name: Stop the suites
        if: always()
        run: |
          docker rm --force cordwood-checks || true
          mkdir -p .cache
          sudo chown -R "$(id -u)" .cache

      - name: Save the results
        if: always() && steps.restore.outcome == 'success'
        uses: actions/cache/save@v6
        with:
          path: .cache/nightly
          key: ${{ steps.restore.outputs.cache-primary-key }}

      - name: Upload the logs
        if: always()
        uses: actions/upload-artifact@v7
        with:
          name: nightly-logs-${{ github.run_attempt }}
          path: .cache/nightly
          include-hidden-files: true # the path begins with a dot
          retention-days: 14
