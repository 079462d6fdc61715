"""Clients that do not take their large results must not exhaust a node's memory."""

import contextlib
import struct
from collections.abc import Iterator
from typing import Any

import pika
import pytest
from kafka.protocol.admin import DescribeGroupsRequest
from kafka.protocol.fetch import FetchRequest
from kafka.protocol.group import JoinGroupRequest, SyncGroupRequest

import kafka_kit
import kit
from kafka_requests import Connection
from migrate_kit import STREAM
from test_kafka_sharing import read_with_pika
from test_large_messages import peak_memory

SIZE, READERS, GROWTH_MAX_MIB = 12 << 20, 30, 250
NOT_COORDINATOR = 16


@contextlib.contextmanager
def bounded_node() -> Iterator[tuple[Any, contextlib.ExitStack]]:
    """Yields a cluster with the stream "in" and a stack for clients, and checks the memory afterwards."""
    settings = {"shards": 1, "vm_memory_high_watermark.absolute": 512 << 20}
    if kit.is_sanitized():
        pytest.skip("a sanitizer keeps freed memory")
    with kafka_kit.kafka_cluster(settings=settings) as cluster, contextlib.ExitStack() as clients:
        with kit.connected(cluster.nodes[0]) as connection:
            kit.declare(connection, "in", arguments=STREAM)
        before = peak_memory(cluster.nodes[0])
        yield cluster, clients
        growth = peak_memory(cluster.nodes[0]) - before
        assert growth < GROWTH_MAX_MIB


def produce(cluster: Any, records: int, compression: str) -> None:
    """Stores a large batch and a small one."""
    kafka_kit.produce(cluster.kafka, "in", [bytes(SIZE // records)] * records, compression_type=compression,
                      message_max_bytes=2 * SIZE, batch_size=2 * SIZE, linger_ms=1000)
    kafka_kit.produce(cluster.kafka, "in", [b"small"])


def open_channel(cluster: Any, clients: contextlib.ExitStack) -> Any:
    node = cluster.nodes[0]
    channel = clients.enter_context(pika.BlockingConnection(pika.ConnectionParameters(node.host, node.amqp_port))).channel()
    channel.basic_qos(prefetch_count=1)
    return channel


def ask_without_reading(cluster: Any, clients: contextlib.ExitStack, request: Any) -> Connection:
    client = clients.enter_context(Connection(cluster.kafka))
    frame = struct.pack(">hhih", request.API_KEY, request.API_VERSION, 7, 0) + request.encode()
    client.socket.sendall(struct.pack(">i", len(frame)) + frame)
    return client


@pytest.mark.parametrize("compression", [
    "zstd", *(pytest.param(name, marks=pytest.mark.long) for name in ("gzip", "lz4", "snappy", "none"))])
def test_consumers_take_turns(compression: str) -> None:
    """Consumers of a large batch wait for each other, and a reader of small messages does not wait"""
    with bounded_node() as (cluster, clients):
        produce(cluster, 200, compression)
        channel = open_channel(cluster, clients)
        offsets = []

        def on_message(_: Any, method: Any, properties: Any, __: bytes) -> None:
            offsets.append(properties.headers["x-stream-offset"])
            channel.basic_cancel(method.consumer_tag)

        def all_served() -> bool:
            channel.connection.process_data_events(0.1)
            return len(offsets) == READERS

        for _ in range(READERS):
            channel.basic_consume("in", on_message, arguments={"x-stream-offset": 0})
        assert read_with_pika(cluster.nodes[0], 1, 200)[0][1] == b"small"
        kit.wait_for("every consumer's first message", all_served)
        assert offsets == [0] * READERS


@pytest.mark.long
def test_unread_fetches() -> None:
    """Kafka connections that never read are bounded, and are closed when another reader needs the memory"""
    with bounded_node() as (cluster, clients):
        produce(cluster, 1, "none")
        request = FetchRequest[4](-1, 0, 1, 1000, 0, [("in", [(0, 0, 1000)])])
        for client in [ask_without_reading(cluster, clients, request) for _ in range(READERS)]:
            client.socket.recv(1)
        reader = clients.enter_context(Connection(cluster.kafka))
        kit.wait_for("the record", lambda: len(reader.ask(request).topics[0][1][0][-1]) > SIZE, timeout=120)
        assert "other clients need the memory of a large read" in kit.read_log(cluster.nodes[0])


@pytest.mark.long
def test_simultaneous_descriptions() -> None:
    """Small descriptions take turns without an error"""
    with bounded_node() as (cluster, clients):
        request = DescribeGroupsRequest[0](["g"])
        for client in [ask_without_reading(cluster, clients, request) for _ in range(READERS)]:
            response = client.file.read(int.from_bytes(client.file.read(4), "big"))
            assert request.RESPONSE_TYPE.decode(response[4:]).groups[0][:3] == (0, "g", "Dead")


@pytest.mark.long
def test_unread_descriptions() -> None:
    """Descriptions of a large group are refused with an error that clients retry, until earlier ones are gone"""
    with bounded_node() as (cluster, clients), Connection(cluster.kafka) as member:
        joined = member.ask(JoinGroupRequest[1]("g", 300_000, 300_000, "", "consumer", [("range", b"")]))
        assignments = [(joined.member_id, bytes(SIZE))]
        assert member.ask(SyncGroupRequest[0]("g", joined.generation_id, joined.member_id, assignments)).error_code == 0
        request = DescribeGroupsRequest[0](["g"] * 3)
        for client in [ask_without_reading(cluster, clients, request) for _ in range(READERS)]:
            client.socket.recv(1)
        clients.close()
        kit.wait_for("a description", lambda: [group[0] for group in member.ask(request).groups] == [0, NOT_COORDINATOR, NOT_COORDINATOR])


@pytest.mark.long
def test_unread_deliveries() -> None:
    """AMQP connections that never read a large message are bounded, and leave their room when they close"""
    with bounded_node() as (cluster, clients):
        publisher = open_channel(cluster, clients)
        publisher.confirm_delivery()
        for body in bytes(SIZE), b"small":
            publisher.basic_publish("", "in", body)
        for _ in range(READERS):
            open_channel(cluster, clients).basic_consume("in", lambda *_: None, arguments={"x-stream-offset": 0})
        assert read_with_pika(cluster.nodes[0], 1, 1)[0][1] == b"small"
        clients.close()
        assert [len(body) for _, body in read_with_pika(cluster.nodes[0], 2)] == [SIZE, 5]


@pytest.mark.long
def test_busy_consumers() -> None:
    """A consumer that is closed leaves its room without replying, so that the newest one stays connected"""
    with bounded_node() as (cluster, clients):
        produce(cluster, 200, "zstd")
        connections = [clients.enter_context(kit.connected(cluster.nodes[0], heartbeat=0)) for _ in range(3)]
        for connection in connections:
            connection.call(1, "basic.qos", prefetch_count=1)
            connection.call(1, "basic.consume", queue="in", arguments={"x-stream-offset": 0})
        deliveries = open_channel(cluster, clients).consume("in", arguments={"x-stream-offset": 0}, inactivity_timeout=120)
        assert next(deliveries)[0]
        connections[-1].call(1, "basic.qos", prefetch_count=1)
