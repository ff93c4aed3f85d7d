#!/usr/bin/env bash
# Runs each fuzz function, or the named ones, for a time. A failing input is saved in the package's testdata/fuzz, where make test runs
# it from then on.
# usage: fuzz.sh TIME [FUNCTION…], or fuzz.sh --list
set -euo pipefail
cd "$(dirname "$0")/.."
functions() { git grep -oE '^func Fuzz\w*' -- '*_test.go' | sed -E 's|/[^/]*:func | |'; } # directory and name
if [ "$1" = --list ]; then
  functions | cut -d ' ' -f 2 | sort -u
  exit
fi
time=$1
shift
for name; do
  grep -q " $name\$" <(functions) || { echo "there is no fuzz function $name" >&2; exit 2; }
done

# When the time is up, Go's fuzzing engine sometimes reports its own deadline as a failure. A real failure names an input or a source line.
only_out_of_time() { # output
  grep -qx '    context deadline exceeded' <<<"$1" && ! grep -qE 'Failing input|\.go:[0-9]+' <<<"$1"
}

export GOGC=400 # compiling with coverage instrumentation takes longer than a short run
failed=0
while read -r dir name; do
  [ $# = 0 ] || [[ " $* " == *" $name "* ]] || continue
  # Minimizing an input that merely adds coverage could take the whole time.
  if out=$(go test -vet=off "./$dir" -run '^$' -fuzz "^$name\$" -fuzztime "$time" -fuzzminimizetime 1s 2>&1 </dev/null) ||
    only_out_of_time "$out"; then
    echo "ok    $dir $name: $(grep -o 'execs: [0-9]*' <<<"$out" | tail -1 | cut -d ' ' -f 2) inputs"
  else
    printf '%s\nFAIL  %s %s\n' "$out" "$dir" "$name"
    failed=1
  fi
done < <(functions)
exit "$failed"
