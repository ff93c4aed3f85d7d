#!/usr/bin/env bash
# Tests cordwood torture --compose: a run with all faults finds no error, and removes its containers, networks and volumes at
# the end, also when it is interrupted or killed. Needs a Docker engine, the image cordwood:latest and bin/cordwood. Arguments
# are passed to cordwood torture.
set -euo pipefail
cd "$(dirname "$0")/../.."
tmp=$(mktemp -d)
pid=
clean() {
  code=$?
  [ -z "$pid" ] || kill -INT "$pid" 2>/dev/null || true
  rm -rf "$tmp"
  exit $code
}
trap clean EXIT
say() { printf '%s  %s\n' "$(date +%T)" "$*"; }
torture() { bin/cordwood torture --compose docker-compose.yml "$@"; }
left() { # prints what runs have left behind
  docker ps -aq --filter label=cordwood.torture
  docker network ls -q --filter label=cordwood.torture
  docker volume ls -q --filter label=cordwood.torture
  for f in "${TMPDIR:-/tmp}"/cordwood-demo-*/compose.yaml; do [ ! -e "$f" ] || echo "$f"; done
}
until_true() { # seconds description command…
  local end=$((SECONDS + $1)) what=$2
  shift 2
  until "$@"; do
    [ $SECONDS -lt $end ] || { echo "timed out waiting until $what" >&2; left >&2; exit 1; }
    read -rt 0.3 <> <(:) || true
  done
}
nothing_left() { [ -z "$(left)" ]; }
running() { [ -n "$(docker ps -q --filter label=cordwood.torture.service=n3-node)" ]; }

nothing_left || { echo "another run is active, or an earlier one left this behind: $(left)"; exit 1; }
torture --duration 75s --faults all "$@" -o json >"$tmp/report"
python3 - "$tmp/report" <<'P'
import json, sys
r = json.load(open(sys.argv[1]))
coverage, segments = r["faultCoverage"], r["segments"]
print("verdict %s, %d operations, faults %s" % (r["verdict"], r["operations"], json.dumps(coverage["ran"])))
print("segments:", ", ".join("%s %s" % (what, evidence["happened"]) for what, evidence in segments.items()))
for f in r["faultsFailed"]: print("failed:", f)
assert r["verdict"] == "ok", "verdict " + r["verdict"]
assert not r["faultsFailed"], "faults failed"
assert len(coverage["ran"]) + len(coverage["notRun"]) == coverage["requested"], "a requested fault is not accounted for"
# A run begins with one fault of each class. How far it gets depends on how long the faults wait for the cluster.
missing = [c for c in ("process", "network", "disk", "membership") if not r["faultClasses"].get(c)]
assert not missing or r["seconds"] < 110, "no faults of the classes " + ", ".join(missing)
assert len(r["faultClasses"]) >= 2, "only faults of one class"
assert all(evidence["happened"] != "unknown" for evidence in segments.values()), "the replicas were not read"
P
nothing_left || { echo "the run left this behind: $(left)"; exit 1; }
say "a complete run leaves nothing behind"

for signal in INT KILL; do
  bash -c 'exec bin/cordwood torture -q --compose docker-compose.yml --duration 60s --faults process,network' >"$tmp/out" 2>&1 &
  pid=$!
  until_true 60 "the nodes are running" running
  kill -$signal "$pid"
  wait "$pid" 2>/dev/null || true
  pid=
  [ $signal = INT ] || until_true 60 "the leftovers of the killed run are removed" nothing_left
  nothing_left || { echo "after SIG$signal the run left this behind: $(left)"; cat "$tmp/out"; exit 1; }
  say "a run that gets SIG$signal leaves nothing behind"
done
