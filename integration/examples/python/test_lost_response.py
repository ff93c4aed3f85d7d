"""The broker appends a record, but its response is lost. The producer's retry must not append it again."""

from confluent_kafka import Producer

from helpers import WRONG, config, inject, produce, read_all


def test_lost_produce_response(name: str) -> None:
    fault = inject("drop-response", api="Produce", topic=name)

    produce(Producer(config({"enable.idempotence": not WRONG})), name, "payment")

    assert read_all(name) == ["payment"], "a record was duplicated"
    assert fault.fired() == 1
