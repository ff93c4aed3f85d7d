#!/usr/bin/env bash
# Runs a part of the suites that are too long for CI: three fixed tests of tiered storage and share groups and two more, one nemesis
# test, one mutant and one fuzz function. A seed chooses them.
# usage: sample.sh SEED
set -euo pipefail
cd "$(dirname "$0")/.."
seed=$1

pick() { tools/pick.sh "$seed" "$1"; } # count

# These need neither an external program nor an idle machine.
opt_in_tests() {
  grep -hB1 -E 'OptIn\(t, "(tiering|share-groups)"' integration/loops/*_test.go | test_names | grep -vxE "$always|$long"
}
test_names() { sed -nE 's/^func (Test[[:alnum:]]+).*/\1/p'; }
always='TestTierTakesOverFromTheLastRelease|TestTierRetentionBytesCountsEachRecordOnce|TestShareLeaderKilled'
long='TestTierHealthReportsAStalledUpload|TestTierHoldsTenTimesTheCapacityOfAllVolumes|TestTierServesAThousandColdConsumers'
long+='|TestShareConsumersSurviveKills|TestQueueSurvivesKills|TestQueueWorkerProcess'

# The tests of real nodes mostly wait, but have time limits. So the others run beside them at the lowest priority.
nice -n 19 make sim-mutants SAMPLE=1 FROM="$seed" fuzz FUZZERS="$(tools/fuzz.sh --list | pick 1)" &
computing=$!
make nemesis SEED="$seed" CASES="$(test_names <integration/torture/nemesis/real_test.go | pick 1)" &
nemesis=$!
status=0
make loop SEED="$seed" RUN="^($always|$(opt_in_tests | pick 2 | paste -sd '|' -))\$" || status=$?
wait "$nemesis" || status=$?
wait "$computing" || status=$?
exit "$status"
