#!/usr/bin/python3
"""A producer or a group member for test_kafka_failover.py, which describes the input and the output.

kafka_failover.py confluent|python produce|consume ADDRESS TOPIC
"""

import signal
import sys
import threading
import time
from collections.abc import Iterator
from typing import Any

stopping = threading.Event()


def records() -> Iterator[list[bytes]]:
    return (line.rstrip(b"\n").split(b":") for line in sys.stdin.buffer)


def report(partition: int, offset: int, value: bytes) -> None:
    print(partition, offset, value.decode(), flush=True)


def confluent_produce(address: str, topic: str) -> None:
    from confluent_kafka import Producer

    def on_delivery(error: Any, message: Any) -> None:
        assert not error, error
        report(message.partition(), message.offset(), message.value())
    producer = Producer({"bootstrap.servers": address, "enable.idempotence": True, "compression.type": "zstd"})
    for key, value in records():
        producer.produce(topic, value, key, on_delivery=on_delivery)
        producer.poll(0)
    producer.flush()


def confluent_consume(address: str, topic: str) -> None:
    from confluent_kafka import Consumer

    consumer = Consumer({"bootstrap.servers": address, "group.id": topic, "auto.offset.reset": "earliest", "heartbeat.interval.ms": 500,
                         "auto.commit.interval.ms": 200, "partition.assignment.strategy": "cooperative-sticky"})
    consumer.subscribe([topic])
    while not stopping.is_set():
        if (message := consumer.poll(0.2)) is not None:
            assert not message.error(), message.error()
            report(message.partition(), message.offset(), message.value())
    consumer.close()


def skip_closed_connections() -> None:
    """python3-kafka 2.0.2 raises ValueError if a connection closes between the queuing of a request and the next poll."""
    from kafka.client_async import KafkaClient

    register = KafkaClient._register_send_sockets

    def register_open(client: Any) -> None:
        client._sending.difference_update([connection for connection in list(client._sending) if connection._sock is None])
        register(client)
    KafkaClient._register_send_sockets = register_open


def python_produce(address: str, topic: str) -> None:
    """This library has no idempotence. It sends one record at a time without retries, so that every repetition is reported."""
    from kafka import KafkaProducer
    from kafka.errors import KafkaError

    skip_closed_connections()
    producer = KafkaProducer(bootstrap_servers=address, acks="all", retries=0, compression_type="snappy", api_version_auto_timeout_ms=30000)
    for key, value in records():
        while True:
            try:
                stored = producer.send(topic, value, key).get()
                break
            except KafkaError:
                report(-1, -1, value)
                time.sleep(0.1)
        report(stored.partition, stored.offset, value)
    producer.close()


def python_consume(address: str, topic: str) -> None:
    from kafka import KafkaConsumer

    skip_closed_connections()
    consumer = KafkaConsumer(topic, bootstrap_servers=address, group_id=topic, auto_offset_reset="earliest", heartbeat_interval_ms=500,
                             session_timeout_ms=45000, auto_commit_interval_ms=200, api_version_auto_timeout_ms=30000)
    while not stopping.is_set():
        for messages in consumer.poll(200).values():
            for message in messages:
                report(message.partition, message.offset, message.value)
    consumer.close()


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    globals()[f"{sys.argv[1]}_{sys.argv[2]}"](*sys.argv[3:])
