#!/usr/bin/env bash
# Starts a new cordwood node, sends it the recorded requests and compares its answers with those of a real Kafka 4.4.
# docs/kafka-differences.tsv lists the intended differences and their reasons. ONLY selects other scenarios, by the start of
# their names. Arguments are passed to the oracle, for example -v to print every step. Run "make build" first.
set -euo pipefail
cd "$(dirname "$0")/../.."
exec go run ./integration/oracle node -bin "${CORDWOOD:-bin/cordwood}" -fixtures integration/testdata/kafka-4.4.0/answers \
  -only "${ONLY:-01-,02-,03-,04-,05-,06-,07-,08-,09-,10-,11-,12-,13-,14-,15-,16-,17-,18-,19-}" -explained docs/kafka-differences.tsv "$@"
