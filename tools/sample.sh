#!/usr/bin/env bash
# Runs a part of the suites that are too long for CI: one nemesis test, two mutants and three fuzz functions. A seed chooses them.
# usage: sample.sh SEED
set -euo pipefail
cd "$(dirname "$0")/.."
seed=$1

pick() { # count: prints that many of the lines of standard input
  while read -r line; do echo "$(sha256sum <<<"$seed $line") $line"; done | sort | awk -v count="$1" 'NR <= count { print $NF }'
}

# The nemesis test mostly waits, but has time limits. So the others run beside it at the lowest priority.
nice -n 19 make sim-mutants SAMPLE=2 FROM="$seed" fuzz FUZZERS="$(tools/fuzz.sh --list | pick 3 | xargs)" &
status=0
make nemesis SEED="$seed" CASES="$(sed -nE 's/^func (Test[[:alnum:]]+).*/\1/p' integration/torture/nemesis/real_test.go | pick 1)" || status=$?
wait $! || status=$?
exit "$status"
