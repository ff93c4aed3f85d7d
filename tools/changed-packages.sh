#!/usr/bin/env bash
# Prints the packages with a Go file that differs from a commit, by default the last release. Without that commit it prints all packages.
# usage: changed-packages.sh [COMMIT]
set -euo pipefail
cd "$(dirname "$0")/.."
base=${1:-$(sed -nE 's/^\t\{"([0-9a-f]{7,})", metadata\..*/\1/p' integration/loops/releases_test.go | tail -1)}
if ! git rev-parse --quiet --verify "$base^{commit}" >/dev/null; then
  echo "this clone lacks the commit '$base', so all packages count as changed" >&2
  exec go list ./...
fi
changed=$({ git diff --name-only "$base" -- '*.go' && git ls-files --others --exclude-standard '*.go'; } | sed -E 's|^|cordwood/|; s|/[^/]*$||')
go list ./... | grep -Fx "$changed" || true
