#!/bin/bash
# Tests cordwood with many Kafka clients. It installs the clients into .cache/clients, starts three nodes, runs every client
# and prints one table. Run "make build" first. Arguments are passed to the test program, for example: run.sh -only "sarama|kcat"
#
# It needs Go, and for some of the clients kcat, a C compiler, the Python of .python-version, Node 26 with npm, or Java 25 with
# Maven 3.10. Clients that cannot run are listed and fail the run, unless -skip-absent is given.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
root=$(cd "$here/../.." && pwd)
cache=$root/.cache/clients
mkdir -p "$cache"

missing() { echo "MISSING: $1; the clients that need it cannot run" >&2; }

kafka=$root/integration/kafka/kafka.sh
if ! command -v java >/dev/null || ! "$kafka" install >"$cache/kafka.log" 2>&1; then
  missing "Java, or the jars of Kafka (see $cache/kafka.log)"
  kafka=
fi
# The Java tools run only for seconds, so a fast start matters most.
export JAVA_TOOL_OPTIONS="${JAVA_TOOL_OPTIONS:--XX:TieredStopAtLevel=1 -XX:+UseSerialGC}"
# Most of a tool's start is class loading. A class data sharing archive, recorded from one consumer, saves that for all the tools.
# The JVM would print its remarks about the archive among the output that the tests parse, so they are turned off.
if [ -n "$kafka" ]; then
  archive=$cache/kafka-tools.jsa
  rm -f "$archive"
  if ! "$root/bin/cordwood" dev --topic classes -- "$here/java/record-classes.sh" "$kafka" "$archive" >"$archive.log" 2>&1; then
    echo "cannot record the classes of Kafka's tools: see $archive.log" >&2
    exit 1
  fi
  JAVA_TOOL_OPTIONS+=" '-XX:SharedArchiveFile=$archive' -Xlog:cds*=off"
fi

python=$cache/python/bin/python
if ! "$root/integration/venv.sh" "$cache/python" >"$cache/python.log" 2>&1 ||
  ! "$python" -m pip install -q --disable-pip-version-check -r "$here/python/requirements.txt" >>"$cache/python.log" 2>&1; then
  missing "Python, or its package confluent-kafka (see $cache/python.log)"
  python=
fi

# Node looks for packages next to the client, so the client is copied to where they are installed.
node_client() { # directory; prints the path of the client, or nothing
  local dir=$cache/$1
  mkdir -p "$dir"
  cp "$here/$1"/{client.js,package.json,package-lock.json} "$dir"
  if ! cmp -s "$dir/package-lock.json" "$dir/installed"; then
    if ! (cd "$dir" && npm ci --engine-strict --no-audit --no-fund) >"$dir.log" 2>&1; then
      missing "Node 26 with npm, or the packages of $1 (see $dir.log)"
      return
    fi
    cp "$dir/package-lock.json" "$dir/installed"
  fi
  echo "$dir/client.js"
}
kafkajs=$(node_client kafkajs)
platformatic=$(node_client platformatic)

cd "$here"
confluent=$cache/confluent-kafka-go
if ! CGO_ENABLED=1 go build -trimpath -o "$confluent" ./confluent >"$cache/confluent.log" 2>&1; then
  missing "a C compiler for confluent-kafka-go (see $cache/confluent.log)"
  confluent=
fi
CGO_ENABLED=0 go test . # checks that the test program notices failures
CGO_ENABLED=0 go build -trimpath -o "$cache/clients" .

exec "$cache/clients" -binary "$root/bin/cordwood" -kafka "$kafka" \
  -python "$python" -kafkajs "$kafkajs" -platformatic "$platformatic" -confluent "$confluent" "$@"
