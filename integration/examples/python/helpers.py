"""Helpers for tests of confluent-kafka clients against faults. Run them with: cordwood dev --nodes 3 -- pytest"""

import json
import os
import time
import urllib.error
import urllib.request
from collections.abc import Iterator
from contextlib import closing
from dataclasses import dataclass
from typing import Any

from confluent_kafka import Consumer, KafkaError, Message, Producer, TopicPartition

# Puts a typical mistake into each example, which must then fail.
WRONG = bool(os.environ.get("WRONG_CLIENT"))
DIGITS = list("0123456789")
TIMEOUT = 60
# By default, urllib sends even requests for 127.0.0.1 to $http_proxy.
HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def call(method: str, path: str = "", body: object = None) -> dict[str, Any]:
    url = f"{os.environ['CORDWOOD_DEV_URL']}/v1/faults{path}"
    try:
        with HTTP.open(urllib.request.Request(url, json.dumps(body).encode(), method=method), timeout=TIMEOUT) as response:
            result: dict[str, Any] = json.load(response)
            return result
    except urllib.error.HTTPError as error:
        raise RuntimeError(error.read().decode()) from error


@dataclass
class Fault:
    id: int

    def fired(self) -> int:
        return int(call("GET", f"/{self.id}")["fired"])


def inject(action: str, **fields: str | int) -> Fault:
    return Fault(call("POST", body={"action": action, **fields})["id"])


def config(settings: dict[str, Any]) -> dict[str, Any]:
    return {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"], **settings}


def produce(producer: Producer, topic: str, *values: str) -> None:
    """Sends records and waits until the producer reports them as delivered."""
    results: list[KafkaError | None] = []
    for value in values:
        producer.produce(topic, value, on_delivery=lambda error, _: results.append(error))
    producer.flush(TIMEOUT)
    assert results == [None] * len(values)


def polls(consumer: Consumer) -> Iterator[list[Message]]:
    """Yields batches, which may be empty, until the timeout."""
    deadline = time.monotonic() + TIMEOUT
    while time.monotonic() < deadline:
        yield [message for message in consumer.consume(100, 0.05) if not message.error()]
    raise TimeoutError


def text(message: Message) -> str:
    return (message.value() or b"").decode()


def read_all(topic: str, isolation: str = "read_committed") -> list[str]:
    """Returns the values in a topic. It finds the end by appending a record."""
    produce(Producer(config({"enable.idempotence": True})), topic, "end")
    values: list[str] = []
    with closing(Consumer(config({"group.id": topic, "enable.auto.commit": False, "isolation.level": isolation}))) as consumer:
        consumer.assign([TopicPartition(topic, 0, 0)])
        batches = polls(consumer)
        while "end" not in values:
            values += map(text, next(batches))
    return values[: values.index("end")]
