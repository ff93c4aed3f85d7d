#!/bin/bash
# Tests the schema registry with Confluent's serializers for Python, Go and JavaScript. Each language writes one record in each format,
# and every language reads it. The Protobuf message is google.protobuf.compiler.Version, for which all three have generated code.
# It installs the clients into .cache/serializers, and needs the Python of .python-version, a C compiler, and Node 26 with npm.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
root=$(cd "$here/../../.." && pwd)
cache=$root/.cache/serializers

if [ "${1:-}" != inside ]; then
  mkdir -p "$cache/node"
  "$root/integration/venv.sh" "$cache/python"
  "$cache/python/bin/python" -m pip install -q --disable-pip-version-check -r "$here/requirements.txt"
  cp "$here"/node/* "$cache/node" # Node looks for packages next to the client
  if ! cmp -s "$cache/node/package-lock.json" "$cache/node/installed"; then
    (cd "$cache/node" && npm ci --engine-strict --ignore-scripts --no-audit --no-fund --loglevel error && cp package-lock.json installed)
  fi
  CGO_ENABLED=1 go build -C "$here" -trimpath -o "$cache/go" .
  exec "$root/bin/cordwood" dev --nodes 3 --registry -- "$here/run.sh" inside
fi

client() { # language verb format file
  case $1 in
    python) "$cache/python/bin/python" "$here/client.py" "${@:2}" ;;
    go) "$cache/go" "${@:2}" ;;
    javascript) node "$cache/node/client.js" "${@:2}" ;;
  esac
}

for format in avro protobuf json; do
  for writer in python go javascript; do
    client $writer write $format "$cache/record"
    for reader in python go javascript; do
      got=$(client $reader read $format "$cache/record")
      [ "$got" = "from-$writer" ] || { echo "FAIL: $reader read \"$got\" from the $format record of $writer" >&2; exit 1; }
    done
    echo "ok: $format from $writer"
  done
done
"$root/bin/cordwood" schema list
