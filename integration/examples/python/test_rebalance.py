"""The partition is revoked half way through a batch. The rest of the batch must be delivered again."""

from contextlib import closing
from threading import Event

from confluent_kafka import Consumer, Message, Producer

from helpers import DIGITS, WRONG, config, inject, polls, produce, text


def test_rebalance_in_mid_batch(name: str) -> None:
    producer = Producer(config({"enable.idempotence": True}))
    produce(producer, name, *DIGITS)
    queue: list[Message] = []
    processed: list[str] = []
    revoked = Event()

    def on_revoke(*_: object) -> None:
        queue.clear()  # the rest belongs to the next owner
        revoked.set()

    settings = {"group.id": name, "enable.auto.commit": False, "auto.offset.reset": "earliest", "heartbeat.interval.ms": 100}
    with closing(Consumer(config(settings))) as consumer:
        consumer.subscribe([name], on_revoke=on_revoke)
        batches = polls(consumer)
        while "end" not in processed:
            queue += (batch := next(batches))
            if WRONG and batch:
                consumer.commit(asynchronous=False)
            while queue:
                processed.append(text(message := queue.pop(0)))
                if not WRONG:
                    consumer.commit(message=message, asynchronous=False)
                if len(processed) == 5:
                    inject("rebalance", group=name)
                    while not revoked.is_set():  # slow processing: keep polling until the revocation
                        queue += next(batches)
                    produce(producer, name, "end")
    assert processed == [*DIGITS, "end"], "records were skipped"
