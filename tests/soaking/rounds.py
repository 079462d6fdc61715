"""One round of the soak: each protocol creates what it needs, gets its messages back, and leaves nothing behind."""

import contextlib
import statistics
import time
import typing

import amqp10_client
import amqp10_codec
import kafka_kit
import kit
import mqtt_client
import stomp_client
import stream_client
from confluent_kafka.admin import AdminClient

BODIES = [b"%*d" % (2000, number) for number in range(10)]


def amqp(client: typing.Any, name: str) -> float:
    """Returns the median confirm latency in ms."""
    publisher, latencies = kit.Publisher(client), []
    for body in BODIES:
        began = time.monotonic()
        publisher.send(name, body)
        publisher.settle()
        latencies.append(1000 * (time.monotonic() - began))
    assert kit.bodies_of(kit.consume(client, name, len(BODIES))) == BODIES
    return statistics.median(latencies)


def amqp10(host: str, port: int, name: str) -> None:
    address = amqp10_client.queue_address(name)
    with contextlib.closing(amqp10_client.Sender(host, port, address)) as sender, \
            contextlib.closing(amqp10_client.Receiver(host, port, address)) as receiver:
        for body in BODIES:
            sender.send(amqp10_codec.durable_message(body))
        receiver.grant(len(BODIES))

        def has_all() -> bool:
            sender.poll(0)
            receiver.poll(0.05)
            return len(receiver.messages) == len(BODIES)

        kit.wait_for("the messages over AMQP 1.0", has_all, interval=0)
        assert all(body in message for body, (_, message) in zip(BODIES, receiver.messages))
        receiver.accept(receiver.messages[0][0], receiver.messages[-1][0])


def mqtt(host: str, port: int, name: str) -> None:
    with contextlib.closing(mqtt_client.Connection(host, port)) as client:
        client.log_in(name)
        client.subscribe(name)
        for body in BODIES:
            client.publish(name, body)
        assert [client.receive().payload for _ in BODIES] == BODIES


def stomp(host: str, port: int, name: str) -> None:
    """This client leaves without saying so."""
    client = stomp_client.Connection(host, port)
    client.log_in()
    client.call("SUBSCRIBE", {"id": "1", "destination": f"/topic/{name}"})
    for body in BODIES:
        client.send("SEND", {"destination": f"/topic/{name}"}, body)
    assert [client.next().body for _ in BODIES] == BODIES
    client.abort()


def stream(host: str, port: int, name: str) -> None:
    with contextlib.closing(stream_client.Client(host, port)) as client:
        assert client.create(name) == stream_client.OK
        client.declare(1, name, "soak")
        client.publish(1, 1, [amqp10_codec.durable_message(body) for body in BODIES])
        client.subscribe(1, name, 0)
        count = 0
        while count < len(BODIES):
            count += len(client.messages())
        assert count == len(BODIES)


def kafka(address: str, name: str) -> None:
    """An idempotent producer is remembered for days, which would look like a leak."""
    kafka_kit.create_topic(address, name)
    kafka_kit.produce(address, name, BODIES, enable_idempotence=False)
    assert [record.value() for record in kafka_kit.read(address, name, len(BODIES))] == BODIES
    admin = AdminClient(kafka_kit.configuration(address))
    admin.delete_topics([name], operation_timeout=kit.PATIENCE)[name].result()


def run(node: typing.Any, ports: dict[str, int], name: str) -> float:
    """Returns the confirm latency in ms. `name` must be new."""
    with kit.connected(node) as client:
        kit.declare(client, name)
        latency_ms = amqp(client, name)
        amqp10(node.host, node.amqp_port, name)
        mqtt(node.host, ports["mqtt"], f"{name}-mqtt")
        stomp(node.host, ports["stomp"], f"{name}-stomp")
        stream(node.host, ports["stream"], f"{name}-stream")
        kafka(node.kafka, f"{name}-kafka")
        assert name in [queue["name"] for queue in node.get_json("/api/queues", timeout=kit.PATIENCE)]
        for queue in name, f"{name}-stream":
            client.call(1, "queue.delete", queue=queue)
    return latency_ms
