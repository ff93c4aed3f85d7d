"""Producers of librdkafka that move from one cluster to another. The arguments and the protocol are those of RollingProducers.java."""

import os
import sys
import threading
from collections.abc import Callable
from pathlib import Path

from confluent_kafka import Producer


class Sender(threading.Thread):
    def __init__(self, name: str, topic: str, partitions: int, pause: float, old_cluster: str, new_cluster: str) -> None:
        super().__init__(name=name)
        self.topic = topic
        self.partitions = partitions
        self.pause = pause
        self.old_cluster = old_cluster
        self.new_cluster = new_cluster
        self.leave = threading.Semaphore(0)  # released once for each cluster
        self.moved = threading.Event()
        self.sent = 0

    def run(self) -> None:
        try:
            self.send_to(self.old_cluster, lambda: None)
            self.send_to(self.new_cluster, self.moved.set)
        except Exception as error:
            self.check(error)

    def send_to(self, properties_file: str, queued: Callable[[], None]) -> None:
        properties = dict(line.split("=", 1) for line in Path(properties_file).read_text().splitlines())
        producer = Producer(properties | {"enable.idempotence": True})
        while True:
            producer.produce(
                self.topic,
                key=self.name,
                value=str(self.sent),
                partition=self.sent % self.partitions,
                on_delivery=lambda error, _: self.check(error),
            )
            self.sent += 1
            queued()
            producer.poll(0)
            if self.leave.acquire(timeout=self.pause):
                break
        producer.flush()

    def check(self, error: object) -> None:
        if error is not None:
            print(f"{self.name} failed: {error}", flush=True)
            os._exit(1)


def say(line: str) -> None:
    """Writes a line in one call, so that librdkafka's log cannot split it."""
    sys.stdout.write(line + "\n")
    sys.stdout.flush()


def main(prefix: str, topic: str, partitions: str, producers: str, pause_ms: str, old_cluster: str, new_cluster: str) -> None:
    pause = int(pause_ms) / 1000
    senders = [Sender(f"{prefix}-{i}", topic, int(partitions), pause, old_cluster, new_cluster) for i in range(int(producers))]
    for sender in senders:
        sender.start()
    for line in sys.stdin:
        number = int(line)
        senders[number].leave.release()
        senders[number].moved.wait()
        say(f"moved {number}")
    for sender in senders:
        sender.leave.release()
    for sender in senders:
        sender.join()
        say(f"sent {sender.sent}")


if __name__ == "__main__":
    main(*sys.argv[1:])
