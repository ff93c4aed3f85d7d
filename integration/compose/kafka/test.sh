#!/usr/bin/env bash
# Runs compose files written for Kafka's images on Cordwood's. Four run on IMAGE (default cordwood:latest), and their records and
# effective settings must survive "down" and "up". The others need cordwood:kafka. The files publish no ports, so they run in parallel.
# Arguments select files by name. Removes everything at the end.
set -euo pipefail
cd "$(dirname "$0")"

compose() { ${COMPOSE:-docker-compose} -p "${PROJECT:-cordwood-kafka}-$style" -f "$style.yml" "$@"; }
cw() { docker exec -i "$container" cordwood --timeout 60s "$@"; }

up() {
  compose up -d
  for container in $(compose ps -q); do cw health --local --exit-when-healthy; done
  container=$(compose ps -q kafka)
  cw health --exit-when-healthy
}

# settings prints the node's and the topic's effective settings as key=value.
settings() {
  cw config print | awk '{ print $1 "=" $2 }'
  cw topic describe orders -o json | python3 -c '
import json, sys
topic = json.load(sys.stdin)["topics"][0]
print("partitions=%d\nreplicas=%d" % (len(topic["partitions"]), len(topic["partitions"][0]["replicas"])))
for name, value in topic["configs"].items():
    print(name + "=" + value)'
}

# survives KEY=VALUE... expects these settings, before and after the containers are replaced.
survives() {
  up
  cw topic create orders
  seq 100 | cw produce orders --acks all
  before=$(settings)
  for want in topics.auto_create=true "$@"; do
    grep -qxF "$want" <<<"$before" || { echo "missing $want in: $before"; exit 1; }
  done
  compose down
  up
  diff <(echo "$before") <(settings)
  diff <(seq 100) <(timeout 60 docker exec "$container" cordwood consume orders -O beginning -n 100 -f '%v\n' | sort -n)
}

expect() { # what wanted got
  [ "$2" = "$3" ] || { echo "$1: wanted \"$2\", got \"$3\""; exit 1; }
}

# round_trip TOPIC PARTITIONS writes and reads back as a client of a published port 9092 would: through localhost. The client is kcat
# where it can enter the container's network, and otherwise franz-go in the container.
round_trip() {
  local kcat=(timeout 60 nsenter -n -t "$(docker inspect -f '{{.State.Pid}}' "$container")" kcat -q -b localhost:9092 -t "$1")
  if "${kcat[@]}" -V >/dev/null 2>&1; then
    seq 20 | "${kcat[@]}" -P
    expect "records of $1" "$(seq 20)" "$("${kcat[@]}" -C -o beginning -c 20 | sort -n)"
  else
    echo "SKIPPED: kcat, which is missing or cannot enter the container's network; cordwood is the client"
    seq 20 | docker exec -i "$container" kafka-console-producer --bootstrap-server localhost:9092 --topic "$1"
    expect "records of $1" "$(seq 20)" "$(timeout 60 docker exec "$container" cordwood consume "$1" -O beginning -n 20 | sort -n)"
  fi
  expect "partitions of $1" "$2" "$(describe "$1" 'len(topic["partitions"])')"
}

describe() { # topic expression
  cw topic describe "$1" -o json | python3 -c "import json, sys; topic = json.load(sys.stdin)['topics'][0]; print($2)"
}

# up_with_init starts the file and waits until its service init has succeeded.
up_with_init() {
  compose up -d
  container=$(compose ps -q kafka)
  expect "exit code of init" 0 "$(timeout 120 docker wait "$(compose ps -q init)")"
}

no_variables() {
  up
  round_trip created-on-first-use 1
}

create_topics() {
  up
  expect topics "orders state" "$(cw topic list -o name | xargs)"
  expect "cleanup.policy of state" compact "$(describe state 'topic["configs"]["cleanup.policy"]')"
  round_trip orders 3
}

health_check_and_init() {
  up_with_init
  round_trip orders 3
  expect "log lines about Java" 1 "$(docker logs "$container" 2>&1 | grep -cE 'KAFKA_(JMX|HEAP|LOG4J)')"
}

shell() {
  up_with_init
  expect "topics by --zookeeper" old-style "$(docker exec "$container" kafka-topics.sh --zookeeper=zookeeper:2181 --list)"
  round_trip from-hook 2
}

# owners starts a node on a bind mount of each user of Kafka's images, and on a volume with a user that the image does not know.
owners() {
  export MOUNTS=$logs/mounts
  as_root() { docker run --rm -v "$MOUNTS:/mounts" cordwood:kafka sh -ec "cd /mounts; $1"; }
  after_down() { as_root 'rm -rf ./*'; }
  mkdir "$MOUNTS"
  as_root 'for uid in 0 1000 1001; do mkdir -m 700 $uid; chown $uid $uid; done'
  up
  expect "owners of the data" "0 1000 1001" "$(as_root 'stat -c %u 0/kafka-logs/raft 1000/raft 1001/kafka/data/raft' | xargs)"
  expect "owner of the data" 4321 "$(docker exec "$container" stat -c %u /var/lib/kafka/data/raft)"
}

after_down() { :; }

logs=$(mktemp -d)
trap 'rm -rf "$logs"' EXIT
selected=" $* "
declare -A pids
start() { # file check [argument...]
  [[ $selected == "  " || $selected == *" $1 "* ]] || return 0
  (
    style=$1
    trap '[ $? = 0 ] || compose logs --tail 30; compose down -v -t 0; after_down' EXIT
    "${@:2}"
  ) </dev/null >"$logs/$1" 2>&1 &
  pids[$1]=$!
}
start apache survives node.id=7 node.data_dir=/tmp/kraft-combined-logs retention.ms=-1
start confluent survives node.data_dir=/var/lib/kafka/data retention.ms=86400000 compression.type=zstd
start bitnami survives node.id=0 node.data_dir=/bitnami/kafka/data partitions=3 retention.ms=5400000
start cluster survives replicas=3 min.insync.replicas=3 commit.rule=quorum
start no-variables no_variables
start create-topics create_topics
start health-check-and-init health_check_and_init
start shell shell
start owners owners

code=0
for name in "${!pids[@]}"; do
  if wait "${pids[$name]}"; then
    grep '^SKIPPED' "$logs/$name" || true
    echo "$name.yml works"
  else
    cat "$logs/$name"
    echo "FAILED: $name.yml"
    code=1
  fi
done
exit $code
