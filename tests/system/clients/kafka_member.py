"""A consumer for test_kafka_consumer_protocol.py. It prints each event as a line of JSON, and leaves its group at the end of its input.

kafka_member.py SETTINGS TOPIC...
"""

import contextlib
import json
import select
import sys

from confluent_kafka import Consumer, KafkaException


def report(event, value):
    print(json.dumps([event, value]), flush=True)


def listener(event):
    return lambda _, partitions: report(event, [f"{one.topic}:{one.partition}" for one in partitions])


def main(settings, *topics):
    with contextlib.closing(Consumer(json.loads(settings))) as consumer:
        consumer.subscribe(list(topics), on_assign=listener("assigned"), on_revoke=listener("revoked"), on_lost=listener("lost"))
        while not select.select([sys.stdin], [], [], 0)[0]:
            record = consumer.poll(0.05)
            if record is not None and record.error():
                report("error", record.error().str())
            elif record is not None:
                try:
                    consumer.commit(record, asynchronous=False)
                    report("record", record.value().decode())
                except KafkaException as failure:
                    report("error", str(failure))


if __name__ == "__main__":
    main(*sys.argv[1:])
