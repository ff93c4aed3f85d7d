#!/bin/bash
# Writes the classes that Kafka's console consumer loads to a class data sharing archive. run.sh starts it under "cordwood dev".
# usage: record-classes.sh KAFKA_SCRIPT ARCHIVE
set -euo pipefail
kafka=$1 archive=$2
topic=(--bootstrap-server "$KAFKA_BOOTSTRAP_SERVERS" --topic classes)
echo record | "$kafka" tool org.apache.kafka.tools.ConsoleProducer "${topic[@]}"
"$kafka" tool "-XX:ArchiveClassesAtExit=$archive" org.apache.kafka.tools.consumer.ConsoleConsumer "${topic[@]}" \
  --from-beginning --max-messages 1 --timeout-ms 60000
