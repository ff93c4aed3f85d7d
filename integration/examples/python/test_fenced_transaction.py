"""Another instance takes over just before the commit. The commit must fail, and no consumer may see the transaction's record."""

import pytest
from confluent_kafka import KafkaException, Producer

from helpers import TIMEOUT, WRONG, config, inject, produce, read_all


def test_fenced_transaction(name: str) -> None:
    fault = inject("fence-producer", transactionalId=name, api="EndTxn")

    producer = Producer(config({"transactional.id": name}))
    producer.init_transactions(TIMEOUT)
    producer.begin_transaction()
    produce(producer, name, "payment")
    with pytest.raises(KafkaException, match="_FENCED"):
        producer.commit_transaction(TIMEOUT)

    assert read_all(name, "read_uncommitted" if WRONG else "read_committed") == [], "an aborted record was read"
    assert fault.fired() == 1
