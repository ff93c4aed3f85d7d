#!/usr/bin/env bash
# Runs the examples of `cordwood dev`, each twice: it must pass as written, and fail its own assertion with WRONG_CLIENT set.
# usage: run.sh [go] [python] [node] [java] [testcontainers]; all by default. Run "make build" first, and "make image" for testcontainers.
# Libraries are installed into .cache/examples.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
root=$(cd "$here/../.." && pwd)
cache=$root/.cache/examples
dev=("$root/bin/cordwood" dev --nodes 3 --)
mkdir -p "$cache"

fail() { # message log
  cat "$2"
  echo "FAILED: $1" >&2
  exit 1
}

check() { # name command…
  local name=$1 log=$cache/$1.log start=$SECONDS message
  shift
  "$@" >"$log" 2>&1 || fail "$name: the correct clients must pass" "$log"
  ! WRONG_CLIENT=1 "$@" >"$log" 2>&1 || fail "$name: the wrong clients must fail" "$log"
  for message in "records were skipped" "a record was duplicated" "an aborted record was read" "records were lost"; do
    grep -q "$message" "$log" || fail "$name: no wrong client failed with \"$message\"" "$log"
  done
  echo "$name: the correct clients pass, the wrong clients fail ($((SECONDS - start)) s)"
}

# Copies the sources of one language to the cache and goes there, so that builds leave nothing in the source tree.
enter_copy() {
  cp -R "$here/$1" "$cache"
  cd "$cache/$1"
}

example_go() {
  go test -C "$here/go" -tags "hashicorpmetrics integration" -c -o "$cache/go.test"
  check go "${dev[@]}" "$cache/go.test"
  grep -q "jobs were done twice" "$cache/go.log" || fail "go: the wrong share consumer did not fail" "$cache/go.log"
}

example_python() {
  local bin=$cache/venv/bin
  enter_copy python
  "$root/integration/venv.sh" "$cache/venv"
  "$bin/pip" install -q --disable-pip-version-check --no-compile -r requirements.txt -r requirements-lint.txt
  "$bin/ruff" check -q .
  "$bin/ruff" format -q --check .
  "$bin/mypy" --no-error-summary .
  check python "${dev[@]}" "$bin/pytest" --tb=line # a longer traceback would quote the messages of assertions that did not fail
}

example_node() {
  enter_copy node
  npm ci --engine-strict --loglevel error --no-audit --no-fund
  npm run --silent check
  check node "${dev[@]}" npm test
}

example_java() {
  enter_copy java
  check java "${dev[@]}" mvn -q -B test
}

example_testcontainers() {
  enter_copy java
  # Ryuk and the startup checks would pull images. Without Ryuk, a shutdown hook removes the container.
  # Inside a container, Testcontainers can also pull an image to find the engine's host. The tests expect that host to be this one.
  check testcontainers env -u CORDWOOD_DEV_URL TESTCONTAINERS_RYUK_DISABLED=true TESTCONTAINERS_CHECKS_DISABLE=true \
    TESTCONTAINERS_HOST_OVERRIDE="${TESTCONTAINERS_HOST_OVERRIDE:-localhost}" mvn -q -B test
}

[ $# -gt 0 ] || set -- go python node java testcontainers
for language; do
  declare -F "example_$language" >/dev/null || { sed -n '3s/^# //p' "$0" >&2; exit 2; }
  "example_$language"
done
