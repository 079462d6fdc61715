"""Every reader of a stream gets the messages of compressed sub-batches, or is told that it cannot."""

import contextlib
import gzip
import struct

import pika
import proton
import proton.reactor
import proton.utils
import pytest

import kit
import stomp_kit
import stream_client
from ctl_kit import PARTIAL, Ctl, on
from http_api import Api
from protocol_kit import amqp10_connection, read_with_pika, serving_stream
from stream_kit import publish_compressed

OFFSET_FILTER = proton.symbol("rabbitmq:stream-offset-spec")
ERROR = "offsets 1 to 3 cannot be decompressed"


def fill_stream(node, publish):
    with kit.connected(node) as connection, contextlib.closing(stream_client.Client(node.host, node.stream_port)) as client:
        kit.declare(connection, "again")
        kit.publish(connection, "in", [b"before"])
        publish(client)
        kit.publish(connection, "in", [b"after"])


def amqp10_receiver(connection):
    return connection.create_receiver("/queues/in", credit=10,
                                      options=proton.reactor.Filter({OFFSET_FILTER: proton.Described(OFFSET_FILTER, "first")}))


def subscribe(client):
    client.send("SUBSCRIBE", {"id": 1, "destination": "/amq/queue/in", "ack": "client", "prefetch-count": 10, "x-stream-offset": "first"})


def get(node, offset, **options):
    return Api(node).post("/queues/%2F/in/get", {"count": 5, "ackmode": "ack_requeue_true", "encoding": "auto", "offset": offset},
                          **options).json


def test_every_reader():
    """AMQP 0-9-1, AMQP 1.0, STOMP, the HTTP API, a search and a replay get a compressed sub-batch, also from its middle"""
    bodies = [b"before", *kit.numbered(3), b"after"]
    with serving_stream() as node:
        fill_stream(node, lambda client: publish_compressed(client, "in"))
        for offset in 0, 2:
            found = [(properties.headers["x-stream-offset"], body) for properties, body in read_with_pika(node, 5 - offset, offset)]
            assert found == list(enumerate(bodies))[offset:]
        with amqp10_connection(node) as connection:
            receiver = amqp10_receiver(connection)
            assert [receiver.receive().body for _ in bodies] == bodies
        with contextlib.closing(stomp_kit.logged_in(node)) as client:
            subscribe(client)
            assert [client.next().body for _ in bodies] == bodies
        assert [message["payload"].encode() for message in get(node, 0)] == bodies
        assert Ctl(node.http_port).column("payload", "--queue", "in") == [body.decode() for body in bodies]
        assert "5 messages were copied" in on(node, "replay_messages", "in", "again", "--from", "1h")
        with kit.connected(node) as connection:
            assert kit.bodies_of(kit.consume(connection, "again", 5)) == bodies


@pytest.mark.parametrize("kind", ["private", "too_large"])
def test_unreadable(kind):
    """At a private format, or a sub-batch that is larger than it claims and than the bound, every reader gets an error"""
    def publish(client):
        packed = b"private" if kind == "private" else gzip.compress((struct.pack(">I", 22 << 20) + bytes(22 << 20)) * 3, 1)
        client.declare(0, "in")
        header = struct.pack(">BiQBHII", 0, 1, 1, 0xf0 if kind == "private" else 0x90, 3, 100, len(packed))
        client.send(stream_client.PUBLISH, header + packed)
        client.wait_for(stream_client.CONFIRM)

    with serving_stream() as node:
        fill_stream(node, publish)
        with pytest.raises(pika.exceptions.ChannelClosedByBroker, match=ERROR):
            read_with_pika(node, 1, 1)
        assert read_with_pika(node, 1, 4)[0][1] == b"after"
        with amqp10_connection(node) as connection, pytest.raises(proton.utils.LinkDetached, match=ERROR):
            receiver = amqp10_receiver(connection)
            assert receiver.receive().body == b"before"
            receiver.accept()
            receiver.receive()
        with contextlib.closing(stomp_kit.logged_in(node)) as client:
            subscribe(client)
            client.send("ACK", {"id": client.next().headers["ack"]})
            assert ERROR.encode() in client.next().body
        assert [message["payload"] for message in get(node, 0)] == ["before"]
        assert "before offset 4 cannot be decompressed" in get(node, 1, expect=400)["reason"]
        assert "3 messages cannot be decompressed" in on(node, "replay_messages", "in", "again", "--from", "1h", code=PARTIAL)
