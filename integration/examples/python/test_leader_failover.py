"""The leader dies as the fifth record arrives. Every record that the producer reports as sent must be in the topic."""

from confluent_kafka import Producer

from helpers import DIGITS, WRONG, config, inject, produce, read_all


def test_leader_failover(name: str) -> None:
    fault = inject("kill-leader", topic=name, api="Produce", nth=5)

    producer = Producer(config({"acks": 0} if WRONG else {"enable.idempotence": True}))
    for value in DIGITS:
        produce(producer, name, value)

    assert read_all(name) == DIGITS, "records were lost"
    assert fault.fired() == 1
