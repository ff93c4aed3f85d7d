#!/bin/bash
# Drives the console of three nodes in a headless browser. It installs what the test needs into .cache/console. Run "make build" first.
# Arguments: names of parts of test.mjs; without any all run. BROWSER is the path of Chromium.
# With the first argument torture-report, it passes the others to report.mjs instead, which needs no nodes.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
root=$(cd "$here/../.." && pwd)
cache=$root/.cache/console
program=test.mjs
if [ "${1:-}" = torture-report ]; then
  cache=$root/.cache/torture-report # its own, because it may install while the console's tests do
  program=report.mjs
  shift
fi
BROWSER=${BROWSER:-$(command -v chromium chromium-browser google-chrome | head -1 || true)}
[ -n "$BROWSER" ] || { echo "no Chromium found: install it (apt-get install chromium), or set BROWSER to its path" >&2; exit 1; }
mkdir -p "$cache"
cp "$here"/{*.mjs,package.json,package-lock.json} "$cache"
cd "$cache"
cmp -s package-lock.json installed || { npm ci --engine-strict --no-audit --no-fund >npm.log 2>&1 && cp package-lock.json installed; } ||
  { echo "cannot install what the test needs: see $cache/npm.log" >&2; exit 1; }
BROWSER=$BROWSER ROOT=$root node "$program" "$@"
