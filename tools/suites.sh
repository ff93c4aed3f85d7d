#!/usr/bin/env bash
# Runs the suites that suites.txt assigns to a check, several at once, and lists each as passed, failed or skipped. It exits with 0 only if
# all passed; ci also tolerates skipped ones, and prints every log.
# Results and logs are kept in .cache/CHECK. Another run omits a suite whose last run passed with the same key: a hash of its command
# and of the files that inputs.sh lists for it.
# usage: suites.sh ci|release-check|nightly [REGEXP]
# REGEXP selects suites by name. For the release check it selects among all suites, also those of other checks.
set -euo pipefail
shopt -s inherit_errexit
cd "$(dirname "$0")/.."
check=${1:?name the check: ci, release-check or nightly}
only=${2:-}
unset ONLY MAKEFLAGS MAKELEVEL # the caller's variables must not change the suites
results=.cache/$check
# Some suites test a clone of HEAD, so their pass says nothing about other files.
if ! git diff --quiet HEAD; then
  [ "$check" = ci ] || { echo "results are kept only for committed files: commit or revert your changes first" >&2; exit 2; }
  results=.cache/$check/uncommitted
  rm -rf "$results"
fi
mkdir -p "$results"
callers_path=$PATH # needs.sh extends it
source tools/needs.sh

# The CPU time that overlapping suites may expect together, in percent of one core. Tests have time limits, so two cores are not filled.
capacity=170
# The seconds after which a suite fails; 0: never. A CI system that ends the whole check would not show which suite hangs, or where.
limit=0
[ "$check" != ci ] || limit=${SUITE_LIMIT:-2400}

suites=() # the selected ones, in the order of the table
declare -A cpu group needs inputs arguments key
declare -A running=() # the process group of each running suite

selects() { # name check-of-the-suite
  if [ "$check" = release-check ] && [ -n "$only" ]; then
    [[ $1 =~ $only ]]
  else
    [[ $2 = "$check" && $1 =~ ${only:-.} ]]
  fi
}

read_table() {
  local row its_check its_cpu its_group its_needs its_inputs variables shards shard name
  while IFS='|' read -r row its_check its_cpu its_group its_needs its_inputs variables; do
    IFS=/ read -r its_check shards <<<"$its_check"
    for shard in $(seq "${shards:-1}"); do
      name=$row${shards:+-$shard}
      selects "$row" "$its_check" || selects "$name" "$its_check" || continue
      suites+=("$name")
      cpu[$name]=$its_cpu
      group[$name]=$its_group
      needs[$name]=$its_needs
      inputs[$name]=$its_inputs
      arguments[$name]="$row $variables ${shards:+SHARD=$shard/$shards}"
    done
  done < <(sed -nE 's/ *\| */|/g; /^[a-z]/p' tools/suites.txt)
}

# key_of prints the key of a suite. make -n expands its command, with those of its prerequisites and of the targets that it calls, and
# with the variables of the environment. The commit and the place of the clone must not count, so they get fixed values.
key_of() { # name
  local commands named files
  commands=$(PATH=$callers_path bash -c "make -nB --no-print-directory ${arguments[$1]} VERSION=v CURDIR=. seed=1")
  named=$(grep -oE '\bintegration/[a-z]+|\btools/' <<<"$commands" || true)
  files=$(tools/inputs.sh suite ${inputs[$1]} $named)
  {
    echo "${arguments[$1]} $commands $files"
    go version
    sed -nE '/^(export|GO[A-Z]*|CGO_[A-Z]*)\b/p' Makefile
    env | sed -nE '/^(GOEXPERIMENT|GODEBUG|CORDWOOD[A-Z_]*|KAFKA_[A-Z]*|EXTRA|HEAP)=/p' | sort # the scripts and the nodes obey these
  } | sha256sum | cut -c1-16
}

passed() { grep -qs ^passed "$results/$1"; } # name

# The file NAME.time holds the time of a suite's last pass. NAME.key exists only if that was its last run, and if no input changed
# meanwhile, which would leave unknown what has passed.
record_pass() { # name
  passed "$1" || return 0
  date +%s.%N >"$results/$1.time"
  [ "$(key_of "$1")" != "${key[$1]}" ] || echo "${key[$1]}" >"$results/$1.key"
}

reusable() { passed "$1" && grep -qsx "${key[$1]}" "$results/$1.key"; } # name

# by_last_pass prints the suites that have never passed, and then the others, from the oldest pass to the newest.
by_last_pass() {
  local name
  for name in "${suites[@]}"; do
    echo "$name $(cat "$results/$name.time" 2>/dev/null)"
  done | LC_ALL=C sort -s -n -k 2,2 | cut -d ' ' -f 1
}

# prepare provides the needs of a suite, or records that the suite is skipped.
prepare() { # name
  local log=$results/$1.log need
  rm -f "$results/$1" "$results/$1.key"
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
  # The seed chooses samples and schedules: other ones with other inputs, the same ones with the same.
  local command="make ${arguments[$1]} seed=$((16#${key[$1]:0:12}))"
  # A background command of a script would ignore SIGINT and SIGQUIT, which tests send to nodes.
  env --default-signal=INT,QUIT setsid tools/run-suite.sh "$1" "$results/$1.log" "$niceness" "$limit" "$command" \
    </dev/null >"$results/$1" 3>&"$pipe" {pipe}>&- &
  running[$1]=$!
}

await_one() {
  local name
  read -r -u "$pipe" name
  wait "${running[$name]}" || true
  kill -KILL -- "-${running[$name]}" 2>/dev/null || true # nodes that a crashed suite has left would slow down the others
  unset "running[$name]"
  record_pass "$name"
  [ "$check" != ci ] || { printf '\n=== %s\n' "$name" && cat "$results/$name.log"; }
  printf '%3d min  %-22s%s\n' $((SECONDS / 60)) "$name" "$(cat "$results/$name")" >&2
}

# run_all starts every suite that may start, in the given order, and looks again whenever one has ended.
run_all() { # name…
  local pending=("$@") waiting blocked name
  while [ $((${#pending[@]} + ${#running[@]})) -gt 0 ]; do
    waiting=()
    blocked=false
    for name in "${pending[@]}"; do
      if ! $blocked && may_start "$name"; then
        start "$name"
        continue
      fi
      waiting+=("$name")
      # A time limit may cut the nightly check, so later suites must not keep one that needs the whole machine waiting.
      [[ $check != nightly || ${cpu[$name]} != alone ]] || blocked=true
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

# name_failures prints the failed tests and their errors. The tests of a suite run in parallel, so the end of its log may not have them.
# A test that fails without an assertion has its message just before the lines of its nodes.
name_failures() {
  local name log
  for name in "${suites[@]}"; do
    grep -qs ^failed "$results/$name" || continue
    log=$results/$name.log
    {
      grep -m 5 -E '^ *--- FAIL|^panic: ' "$log" || true
      grep -m 1 -A 6 'Error Trace:' "$log" || true
      grep -m 1 -B 4 'last lines of node' "$log" || true
    } | cut -c1-300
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
  [ "$check" != ci ] || name_failures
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
  key[$name]=$(key_of "$name")
done
order=("${suites[@]}")
[ "$check" != nightly ] || mapfile -t order < <(by_last_pass)
for name in "${order[@]}"; do
  if ! reusable "$name" && prepare "$name"; then runnable+=("$name"); fi
done
# Every suite would otherwise compile the same packages at once.
[ ${#runnable[@]} = 0 ] || make -s build-suites
exec {pipe}<> <(:)
run_all "${runnable[@]}"
[ "$check" != ci ] || repeat_failures
report
