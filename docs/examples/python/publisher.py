"""Publishes each line of the standard input to the queue "orders", and repeats it until the broker confirms it."""

import os
import sys
import time

import pika

URL = os.environ.get("AMQP_URL", "amqp://guest:guest@127.0.0.1:5672/%2F")


class Publisher:
    def __init__(self) -> None:
        self.connection: pika.BlockingConnection | None = None

    def publish(self, order: str) -> None:
        while True:
            try:
                if not self.connection:
                    self.connection = pika.BlockingConnection(pika.URLParameters(URL + "?heartbeat=10"))
                    self.channel = self.connection.channel()
                    self.channel.queue_declare("orders", durable=True)
                    self.channel.confirm_delivery()
                # This waits for the confirm. It raises an error after a nack, a return or a broken connection.
                self.channel.basic_publish("", "orders", order, pika.BasicProperties(delivery_mode=2), mandatory=True)
                return
            except (pika.exceptions.AMQPError, OSError) as error:
                print(f"connecting again after {error!r}", file=sys.stderr)
                self.close()
                time.sleep(1)

    def close(self) -> None:
        connection, self.connection = self.connection, None
        try:
            if connection:
                connection.close()
        except pika.exceptions.AMQPError:
            pass    # The connection has already failed.


publisher = Publisher()
for line in sys.stdin:
    order = line.rstrip("\r\n")
    publisher.publish(order)
    print("published", order, flush=True)
publisher.close()
