#!/usr/bin/python3
"""The consume-transform-produce loop of test_kafka_exactly_once.py with librdkafka. That file describes what it does.

[GROUP_PROTOCOL=consumer] kafka_transform.py ADDRESS NAME
"""

import itertools
import os
import sys
from collections.abc import Callable
from typing import Any

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

BATCH_MAX, ABORT_EVERY, WAIT_S = 20, 5, 10


def retry(call: Callable[..., None], *arguments: Any) -> None:
    while True:
        try:
            call(*arguments, WAIT_S)
            return
        except KafkaException as failure:
            if not failure.args[0].retriable():
                raise


def transform(producer: Any, consumer: Any, batch: list[Any], commits: bool) -> bool:
    """Returns whether the transaction was committed."""
    producer.begin_transaction()
    try:
        for record in batch:
            for topic in "debits", "credits":
                producer.produce(topic, record.value(), record.value())
        ends = {record.partition(): record.offset() + 1 for record in batch}
        offsets = [TopicPartition("orders", *pair) for pair in ends.items()]
        retry(producer.send_offsets_to_transaction, offsets, consumer.consumer_group_metadata())
        producer.flush()
        print("open", flush=True)
        sys.stdin.readline()
        if commits:
            retry(producer.commit_transaction)
            return True
    except KafkaException as failure:
        if not failure.args[0].txn_requires_abort():
            raise
        print(failure, file=sys.stderr)
    retry(producer.abort_transaction)
    return False


def main(address: str, name: str) -> None:
    common = {"bootstrap.servers": address, "reconnect.backoff.max.ms": 500}
    producer = Producer({**common, "transactional.id": name, "transaction.timeout.ms": 300_000, "socket.timeout.ms": 5000,
                         "request.timeout.ms": 5000})
    protocol = os.environ.get("GROUP_PROTOCOL")
    membership = {"group.protocol": protocol} if protocol else {"group.instance.id": name, "heartbeat.interval.ms": 500}
    consumer = Consumer({**common, **membership, "group.id": "transform", "auto.offset.reset": "earliest", "enable.auto.commit": False,
                         "fetch.wait.max.ms": 100})
    batch: list[Any] = []

    def drop_revoked(_: Any, revoked: list[Any]) -> None:
        batch[:] = [record for record in batch if all(record.partition() != one.partition for one in revoked)]
    retry(producer.init_transactions)
    consumer.subscribe(["orders"], on_revoke=drop_revoked)
    for number in itertools.count(1):
        while len(batch) < BATCH_MAX:
            record = consumer.poll(0.01 if batch else 1)
            if record is None and batch:
                break
            if record is not None and record.error():
                print(record.error(), file=sys.stderr)
            elif record is not None:
                batch.append(record)
        if transform(producer, consumer, batch, number % ABORT_EVERY != 0):
            print("committed", flush=True)
        else:
            for partition, offset in {record.partition(): record.offset() for record in reversed(batch)}.items():
                consumer.seek(TopicPartition("orders", partition, offset))
        batch.clear()


if __name__ == "__main__":
    main(*sys.argv[1:])
