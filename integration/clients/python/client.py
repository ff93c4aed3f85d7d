"""The confluent-kafka client of the matrix, called as the matrix calls the clients that it starts."""

import json
import os
import signal
import sys
import time

PATIENCE = 60.0  # seconds; bounds each wait for the cluster

try:
    import confluent_kafka as ck
except ImportError as absent:
    print(absent, file=sys.stderr)
    sys.exit(3)

# Errors of a commit that came while the group changed.
CHANGING = (
    ck.KafkaError.ILLEGAL_GENERATION,
    ck.KafkaError.REBALANCE_IN_PROGRESS,
    ck.KafkaError.STALE_MEMBER_EPOCH,
)


# How to log in, as librdkafka's settings. A token is handed over by a function.
LOGIN = json.loads(os.environ.get("MATRIX_LIBRDKAFKA", "{}"))
if "MATRIX_TOKEN" in os.environ:
    LOGIN["oauth_cb"] = lambda _: (os.environ["MATRIX_TOKEN"], time.time() + 3600)


def produce(seeds, topic, codec):
    faults = []
    producer = ck.Producer(
        {
            "bootstrap.servers": seeds,
            "enable.idempotence": True,
            "acks": "all",
            "compression.type": codec,
            "queue.buffering.max.messages": 1_000_000,
        }
        | LOGIN
    )

    def delivered(error, _):
        if error is not None:
            faults.append(error)

    for line in sys.stdin:
        key, value, client, number = line.rstrip("\n").split("\t")
        producer.produce(topic, key=key, value=value, headers=[("client", client), ("n", number)], on_delivery=delivered)
        producer.poll(0)
    left = producer.flush(PATIENCE)
    if left:
        sys.exit(f"{left} records were not acknowledged within {PATIENCE} s")
    if faults:
        sys.exit(f"{len(faults)} records failed, the first with {faults[0]}")


def consume(seeds, topic, ends):
    consumer = ck.Consumer(
        {"bootstrap.servers": seeds, "group.id": "none", "enable.auto.commit": False, "auto.offset.reset": "error"} | LOGIN
    )
    consumer.assign([ck.TopicPartition(topic, p, 0) for p in range(len(ends))])
    for _ in range(sum(ends)):
        message = consumer.poll(PATIENCE)
        if message is None:
            sys.exit(f"nothing came within {PATIENCE} s")
        if message.error():
            sys.exit(str(message.error()))
        headers = ",".join(f"{name}={value.decode()}" for name, value in message.headers() or [])
        print(message.partition(), message.offset(), message.key().decode(), message.value().decode(), headers, sep="\t")
    consumer.close()


def member(seeds, topic, group, assignor, instance=None):
    """Commits after every 100 records, when nothing comes, and before partitions go to another member."""
    going = True
    unsaved = {}  # next offset by partition

    def end(*_):
        nonlocal going
        going = False

    signal.signal(signal.SIGTERM, end)
    settings = {
        "bootstrap.servers": seeds,
        "group.id": group,
        "enable.auto.commit": False,
        "auto.offset.reset": "earliest",
    }
    if assignor == "uniform":  # of the consumer protocol, where the cluster knows the times
        settings |= {"group.protocol": "consumer", "group.remote.assignor": assignor}
    else:
        settings |= {"partition.assignment.strategy": assignor, "session.timeout.ms": 6000, "heartbeat.interval.ms": 1000}
    if instance:
        settings["group.instance.id"] = instance
    consumer = ck.Consumer(settings)

    def commit():
        if not unsaved:
            return
        sys.stdout.flush()  # what is committed must have been told
        offsets = [ck.TopicPartition(topic, p, offset) for p, offset in unsaved.items()]
        try:
            committed = consumer.commit(offsets=offsets, asynchronous=False)
        except ck.KafkaException as refused:
            if refused.args[0].code() in CHANGING:
                return  # the group changes: what stays here is committed after that
            raise
        unsaved.clear()
        for done in committed:
            if done.error:
                sys.exit(f"commit of partition {done.partition}: {done.error}")
            print("commit", done.partition, done.offset, sep="\t")
        sys.stdout.flush()

    def revoked(_, partitions):
        commit()
        for gone in partitions:
            unsaved.pop(gone.partition, None)

    consumer.subscribe([topic], on_revoke=revoked, on_lost=lambda *_: unsaved.clear())
    since = 0
    while going:
        message = consumer.poll(0.1)
        if message is None:
            commit()
            continue
        if message.error():
            sys.exit(str(message.error()))
        key, value = message.key() or b"", message.value() or b""
        print("read", message.partition(), message.offset(), key.decode(), value.decode(), sep="\t")
        unsaved[message.partition()] = message.offset() + 1
        since += 1
        if since % 100 == 0:
            commit()
    commit()
    consumer.close()


def transact(seeds: str, name: str) -> None:
    """Runs the scenario that the matrix's type transactor describes."""

    def begin(producer: ck.Producer, value: str) -> None:
        producer.begin_transaction()
        producer.produce(name, value)
        producer.flush(PATIENCE)

    consumer = ck.Consumer(
        {"bootstrap.servers": seeds, "group.id": name, "enable.auto.commit": False, "isolation.level": "read_committed"}
    )
    first, successor = (ck.Producer({"bootstrap.servers": seeds, "transactional.id": name}) for _ in range(2))
    first.init_transactions(PATIENCE)
    for value, offset, end in ("first", 1, first.commit_transaction), ("aborted", 2, first.abort_transaction):
        begin(first, value)
        first.send_offsets_to_transaction([ck.TopicPartition(name, 0, offset)], consumer.consumer_group_metadata())
        end(PATIENCE)
    begin(first, "zombie")
    successor.init_transactions(PATIENCE)
    begin(successor, "last")
    successor.commit_transaction(PATIENCE)
    try:
        first.commit_transaction(PATIENCE)
    except ck.KafkaException as error:
        print("fenced:", error)
    consumer.assign([ck.TopicPartition(name, 0, 0)])
    while (message := consumer.poll(PATIENCE)) is not None:
        print("read:", message.error() or message.value().decode())
        if message.value() == b"last":
            break
    consumer.close()


def share(seeds: str, name: str, left: int) -> None:
    """The worker that share_groups.go describes."""
    consumer = ck.ShareConsumer({"bootstrap.servers": seeds, "group.id": name, "share.acknowledgement.mode": "explicit"})
    consumer.subscribe([name])
    while left > 0:
        for message in consumer.poll(1.0):
            if message.error():
                sys.exit(str(message.error()))
            value, deliveries = message.value().decode(), message.delivery_count()
            print("delivered:", value, deliveries)
            if value.endswith("3") and deliveries == 1:
                consumer.acknowledge(message, ck.AcknowledgeType.RELEASE)
                continue
            consumer.acknowledge(message, ck.AcknowledgeType.REJECT if value.endswith("7") else ck.AcknowledgeType.ACCEPT)
            left -= 1
        if failed := [error for error in consumer.commit_sync(PATIENCE).values() if error]:
            sys.exit(f"an acknowledgement failed: {failed[0]}")
    consumer.close()


match sys.argv[1:]:
    case ["version"]:
        print(f"{ck.__version__}, librdkafka {ck.libversion()[0]}")
    case ["produce", seeds, topic, codec]:
        produce(seeds, topic, codec)
    case ["consume", seeds, topic, *ends]:
        consume(seeds, topic, [int(e) for e in ends])
    case ["member", seeds, topic, group, assignor, *instance]:
        member(seeds, topic, group, assignor, *instance)
    case ["transact", seeds, name]:
        transact(seeds, name)
    case ["share", seeds, name, count]:
        share(seeds, name, int(count))
    case _:
        sys.exit(
            "usage: version | produce SEEDS TOPIC CODEC | consume SEEDS TOPIC END... | "
            "member SEEDS TOPIC GROUP ASSIGNOR [INSTANCE] | transact SEEDS NAME | share SEEDS NAME COUNT"
        )
