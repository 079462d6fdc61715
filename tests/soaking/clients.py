"""The clients of the soak, one for each protocol.

Each is a context manager that connects, creates what it needs and subscribes. It yields a function that sends BODIES and checks that
they come back, and that may be called any number of times.
"""

import contextlib
import itertools
import logging
import time
import typing
from collections.abc import Callable, Iterator

import amqp10_client
import amqp10_codec
import confluent_kafka
import kafka_kit
import kit
import mqtt_client
import stomp_client
import stream_client
from confluent_kafka.admin import AdminClient

BODIES = [b"%*d" % (2000, number) for number in range(10)]
# A long-lived stream reaches its final size early in the run.
SEGMENT_BYTES = 64 << 10
RETENTION_BYTES = 2 * SEGMENT_BYTES
FETCH_WAIT_MS = 5000    # An idle Kafka consumer costs almost nothing.
QUIET = logging.Logger("librdkafka", logging.CRITICAL)  # It would log every attempt to reach the node that is down.


@contextlib.contextmanager
def queue(node: typing.Any, name: str, **fields: typing.Any) -> Iterator[typing.Any]:
    """Declares a queue, yields the AMQP connection, and deletes the queue."""
    with kit.connected(node) as client:
        kit.declare(client, name, **fields)
        yield client
        client.call(1, "queue.delete", queue=name)


@contextlib.contextmanager
def amqp(node: typing.Any, name: str) -> Iterator[Callable[[], float]]:
    """The function returns the shortest confirm latency in ms. It also opens and closes a channel and a second consumer."""
    with queue(node, name) as sender, kit.connected(node) as receiver:
        receiver.call(1, "basic.consume", queue=name)

        def round_trip() -> float:
            receiver.open_channel(2)
            receiver.call(2, "basic.consume", queue=name)
            receiver.call(2, "channel.close", reply_code=200)
            kit.consume(sender, name, 0)
            publisher, latencies = kit.Publisher(sender), []
            for body in BODIES:
                began = time.monotonic()
                publisher.send(name, body)
                publisher.settle()
                latencies.append(1000 * (time.monotonic() - began))
            events = [kit.wait_for("a message over AMQP", lambda: receiver.poll(1), interval=0) for _ in BODIES]
            assert kit.bodies_of(events) == publisher.confirmed == BODIES
            receiver.ack(1, events[-1].fields["delivery_tag"], multiple=True)
            receiver.flush()
            return min(latencies)

        yield round_trip


@contextlib.contextmanager
def amqp10(node: typing.Any, name: str) -> Iterator[Callable[[], None]]:
    address = amqp10_client.queue_address(name)
    with queue(node, name), contextlib.closing(amqp10_client.Sender(node.host, node.amqp_port, address)) as sender, \
            contextlib.closing(amqp10_client.Receiver(node.host, node.amqp_port, address)) as receiver:

        def has_all() -> bool:
            sender.poll(0)
            receiver.poll(0.05)
            return len(receiver.messages) == len(BODIES)

        def round_trip() -> None:
            for body in BODIES:
                sender.send(amqp10_codec.durable_message(body))
            receiver.grant(len(BODIES))
            kit.wait_for("the messages over AMQP 1.0", has_all, interval=0)
            assert all(body in message for body, (_, message) in zip(BODIES, receiver.messages))
            receiver.accept(receiver.messages[0][0], receiver.messages[-1][0])
            receiver.messages.clear()
            sender.outcomes.clear()

        yield round_trip


@contextlib.contextmanager
def mqtt(host: str, port: int, name: str) -> Iterator[Callable[[], None]]:
    with contextlib.closing(mqtt_client.Connection(host, port)) as client:
        client.log_in(name)
        client.subscribe(name)

        def round_trip() -> None:
            for body in BODIES:
                client.publish(name, body)
            assert [client.receive().payload for _ in BODIES] == BODIES

        yield round_trip


@contextlib.contextmanager
def stomp(host: str, port: int, name: str) -> Iterator[Callable[[], None]]:
    """This client leaves without saying so."""
    client = stomp_client.Connection(host, port)
    client.log_in()
    client.call("SUBSCRIBE", {"id": "1", "destination": f"/topic/{name}"})

    def round_trip() -> None:
        for body in BODIES:
            client.send("SEND", {"destination": f"/topic/{name}"}, body)
        assert [client.next().body for _ in BODIES] == BODIES

    yield round_trip
    client.abort()


@contextlib.contextmanager
def stream(node: typing.Any, port: int, name: str) -> Iterator[Callable[[], None]]:
    arguments = {"x-queue-type": "stream", "x-max-length-bytes": RETENTION_BYTES, "x-stream-max-segment-size-bytes": SEGMENT_BYTES}
    with queue(node, name, arguments=arguments), contextlib.closing(stream_client.Client(node.host, port)) as client:
        client.declare(1, name, "soak")
        client.subscribe(1, name, 0)
        first_ids = itertools.count(1, len(BODIES))

        def round_trip() -> None:
            client.publish(1, next(first_ids), [amqp10_codec.durable_message(body) for body in BODIES])
            count = 0
            while count < len(BODIES):
                count += len(client.messages())
            assert count == len(BODIES)

        yield round_trip


@contextlib.contextmanager
def kafka(address: str, name: str, is_idempotent: bool) -> Iterator[Callable[[], None]]:
    kafka_kit.create_topic(address, name, config={"retention.bytes": str(RETENTION_BYTES), "segment.bytes": str(SEGMENT_BYTES)})
    producer = confluent_kafka.Producer(kafka_kit.configuration(address, enable_idempotence=is_idempotent, logger=QUIET))
    producer.list_topics(name, kafka_kit.TIMEOUT)
    with kafka_kit.consumer(address, fetch_wait_max_ms=FETCH_WAIT_MS, logger=QUIET) as consumer:
        consumer.assign([confluent_kafka.TopicPartition(name, 0, confluent_kafka.OFFSET_BEGINNING)])

        def round_trip() -> None:
            for body in BODIES:
                producer.produce(name, body, partition=0)
            assert producer.flush(kafka_kit.TIMEOUT) == 0, "records without a reply"
            assert [record.value() for record in kafka_kit.take(consumer, len(BODIES))] == BODIES

        yield round_trip
    admin = AdminClient(kafka_kit.configuration(address, logger=QUIET))
    admin.delete_topics([name], operation_timeout=kit.PATIENCE)[name].result()
