"""Processes the messages of the queue "orders", and connects again after any failure."""

import os
import sys
import time

import pika

URL = os.environ.get("AMQP_URL", "amqp://guest:guest@127.0.0.1:5672/%2F")


def process(order: str) -> None:
    """A failover can deliver an order twice, so this function must be idempotent."""
    print("processed", order, flush=True)


def work() -> None:
    with pika.BlockingConnection(pika.URLParameters(URL + "?heartbeat=10")) as connection:
        channel = connection.channel()
        channel.queue_declare("orders", durable=True)
        channel.basic_qos(prefetch_count=20)
        for delivery, _, body in channel.consume("orders"):
            process(body.decode(errors="replace"))
            channel.basic_ack(delivery.delivery_tag)


while True:
    try:
        work()
    except (pika.exceptions.AMQPError, OSError) as error:
        print(f"connecting again after {error!r}", file=sys.stderr)
    time.sleep(1)
