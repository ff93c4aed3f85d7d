#!/usr/bin/env bash
# Runs the suites that suites.txt assigns to a check, several at once, and lists each as passed, failed or skipped. It exits with 0 only if
# all passed; ci also tolerates skipped ones, and prints every log.
# Results and logs are kept by commit in .cache/CHECK, so another run repeats only what has not passed.
# usage: suites.sh ci|release-check|nightly [REGEXP]
# REGEXP selects suites by name. For the release check it selects among all suites, also those of other checks.
set -euo pipefail
cd "$(dirname "$0")/.."
check=${1:?name the check: ci, release-check or nightly}
only=${2:-}
unset ONLY MAKEFLAGS # the caller's variables must not change the suites
results=.cache/$check/$(git rev-parse --short=12 HEAD)
if ! git diff --quiet HEAD; then
  [ "$check" = ci ] || { echo "results are kept by commit: commit or revert your changes first" >&2; exit 2; }
  results=.cache/$check/uncommitted
  rm -rf "$results"
fi
mkdir -p "$results"
# The commands of the suites choose their samples and schedules by it: other ones at another commit, the same ones at the same.
export seed=$((16#$(git rev-parse HEAD | cut -c1-12)))
source tools/needs.sh

# The CPU time that overlapping suites may expect together, in percent of one core. Tests have time limits, so two cores are not filled.
capacity=170

suites=() # the selected ones, in the order of the table
declare -A cpu group needs command
declare -A running=() # the process group of each running suite

selects() { # name check-of-the-suite
  if [ "$check" = release-check ] && [ -n "$only" ]; then
    [[ $1 =~ $only ]]
  else
    [[ $2 = "$check" && $1 =~ ${only:-.} ]]
  fi
}

read_table() {
  local name its_check its_cpu its_group its_needs its_command
  while IFS='|' read -r name its_check its_cpu its_group its_needs its_command; do
    selects "$name" "$its_check" || continue
    suites+=("$name")
    cpu[$name]=$its_cpu
    group[$name]=$its_group
    needs[$name]=$its_needs
    command[$name]=$its_command
  done < <(sed -E '/^(#|$)/d; s/ *\| */|/g' tools/suites.txt)
}

passed() { grep -qs ^passed "$results/$1"; } # name

# prepare provides the needs of a suite, or records that the suite is skipped.
prepare() { # name
  local log=$results/$1.log need
  rm -f "$results/$1"
  : >"$log"
  for need in ${needs[$1]}; do
    if ! provide "$need" </dev/null >>"$log" 2>&1; then
      echo "skipped: needs $need, see $log" >"$results/$1"
      return 1
    fi
  done
}

# may_start succeeds if a suite can run beside those that are running.
may_start() { # name
  local other total=${cpu[$1]}
  for other in "${!running[@]}"; do
    [[ ${cpu[$1]} != alone && ${cpu[$other]} != alone ]] || return 1
    [[ -z ${group[$1]} || ${group[$1]} != "${group[$other]}" ]] || return 1
    total=$((total + ${cpu[$other]}))
  done
  [ ${#running[@]} = 0 ] || [ "${cpu[$1]}" = 0 ] || [ "$total" -le "$capacity" ]
}

# start runs a suite in a session of its own, so that it can be ended whole. Linux also divides the CPU time evenly between sessions, so
# a suite with many busy threads cannot starve the others.
start() { # name
  local niceness=0
  [ "${cpu[$1]}" != 0 ] || niceness=19
  # A background command of a script would ignore SIGINT and SIGQUIT, which tests send to nodes.
  env --default-signal=INT,QUIT setsid tools/run-suite.sh "$1" "$results/$1.log" "$niceness" "${command[$1]}" \
    </dev/null >"$results/$1" 3>&"$pipe" {pipe}>&- &
  running[$1]=$!
}

await_one() {
  local name
  read -r -u "$pipe" name
  wait "${running[$name]}" || true
  kill -KILL -- "-${running[$name]}" 2>/dev/null || true # nodes that a crashed suite has left would slow down the others
  unset "running[$name]"
  [ "$check" != ci ] || { printf '\n=== %s\n' "$name" && cat "$results/$name.log"; }
  printf '%3d min  %-22s%s\n' $((SECONDS / 60)) "$name" "$(cat "$results/$name")" >&2
}

# run_all starts every suite that may start, in the given order, and looks again whenever one has ended.
run_all() { # name…
  local pending=("$@") waiting name
  while [ $((${#pending[@]} + ${#running[@]})) -gt 0 ]; do
    waiting=()
    for name in "${pending[@]}"; do
      if may_start "$name"; then start "$name"; else waiting+=("$name"); fi
    done
    pending=("${waiting[@]}")
    await_one
  done
}

# repeat_failures prints the end of each failed suite's log again, without the packages that passed. CI systems may keep only the last lines.
repeat_failures() {
  local name
  for name in "${suites[@]}"; do
    grep -qs ^failed "$results/$name" || continue
    printf '\n=== %s has failed\n' "$name"
    sed -E '/^( *[0-9]+ s  )?ok  /d' "$results/$name.log" | tail -n 80
  done
}

report() {
  local name count=0 tolerated=0
  for name in "${suites[@]}"; do
    printf '%-22s%s\n' "$name" "$(cat "$results/$name")"
    if passed "$name"; then
      count=$((count + 1))
    elif [ "$check" = ci ] && grep -qs ^skipped "$results/$name"; then
      echo "SKIPPED: $name"
      tolerated=$((tolerated + 1))
    fi
  done
  echo "$count of ${#suites[@]} suites passed; this run took $((SECONDS / 60)) min"
  [ $((count + tolerated)) = ${#suites[@]} ]
}

clean_up() {
  for pid in "${running[@]}"; do
    kill -- "-$pid" 2>/dev/null && wait "$pid" || true
    kill -KILL -- "-$pid" 2>/dev/null || true # the browser's driver survives the first signal
  done
  stop_docker_engine
}
trap clean_up EXIT
trap 'exit 130' INT TERM

read_table
[ ${#suites[@]} -gt 0 ] || { echo "no suite of $check in tools/suites.txt matches '$only'" >&2; exit 1; }
runnable=()
for name in "${suites[@]}"; do
  if ! passed "$name" && prepare "$name"; then runnable+=("$name"); fi
done
# Every suite would otherwise compile the same packages at once.
[ ${#runnable[@]} = 0 ] || make -s build-suites
exec {pipe}<> <(:)
run_all "${runnable[@]}"
[ "$check" != ci ] || repeat_failures
report
