#!/usr/bin/env bash
# Prints some of the lines of standard input, each of which is one word. The same seed always chooses the same ones.
# usage: pick.sh SEED COUNT
set -euo pipefail
while read -r line; do echo "$(sha256sum <<<"$1 $line") $line"; done | sort | awk -v count="$2" 'NR <= count { print $NF }'
