#!/usr/bin/env sh
# Runs in a container beside the broker of shell.yml. Each probe must pass for the broker's port, and fail for a closed one.
set -eux

fails() { if "$@"; then exit 1; fi; }

timeout 100s sh -c 'until nc -z kafka 29092; do sleep 0.2; done'
fails kafka-topics --zookeeper zookeeper:2181 --list # no broker is known yet
cub kafka-ready -b kafka:29092 1 60
kafka-topics --create --zookeeper zookeeper:2181 --topic old-style --partitions 4 --replication-factor 1
kafka-topics --zookeeper=zookeeper:2181 --list
fails kafka-topics --create --zookeeper second:2181 --topic misplaced
cub kafka-ready -b kafka:29092 1 60
kafka-topics --zookeeper second:2181 --list

for probe in 'nc -z kafka PORT' 'nc -vz -w 9 kafka PORT' 'nc kafka PORT -z' 'timeout 9 nc -zw9 kafka PORT' 'nc -w 9 kafka PORT </dev/null' \
  '</dev/tcp/kafka/PORT' 'timeout 9 bash -c "echo >/dev/tcp/kafka/PORT"'; do
  sh -c "${probe/PORT/29092}"
  fails sh -c "${probe/PORT/1}"
done
nc -zv kafka 29092 2>&1 | grep succeeded
nc -zv localhost 1 2>&1 | grep 'Connection refused'

for script in /bin/kafka-topics kafka-topics.sh "$KAFKA_HOME/bin/kafka-topics.sh" /opt/bitnami/kafka/bin/kafka-topics.sh; do
  "$script" --bootstrap-server kafka:29092 --list
done
fails kafka-storage format --add-scram 'SCRAM-SHA-256=[name=a,password=b]'
