"""Clients that do not take their large results must not exhaust a node's memory."""

import contextlib
from collections.abc import Generator, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pika
import proton
import proton.reactor
import pytest
from kafka.protocol.admin import DescribeGroupsRequest
from kafka.protocol.fetch import FetchRequest
from kafka.protocol.group import JoinGroupRequest, SyncGroupRequest
from kafka.protocol.offset import OffsetRequest

import kafka_kit
import kit
import stream_client
from kafka_requests import Connection
from migrate_kit import STREAM
from protocol_kit import amqp10_connection, ask_without_reading, read_with_pika, serving_stream, stomp_bodies
from queue_kit import fill
from resource_kit import peak_memory

SIZE, READERS, GROWTH_MAX_MIB = 12 << 20, 30, 250
NOT_COORDINATOR = 16
SETTINGS = {"shards": 1, "vm_memory_high_watermark.absolute": 256 << 20}
BATCHES_IN_BUDGET = 3


@contextlib.contextmanager
def bounded_node() -> Iterator[tuple[Any, contextlib.ExitStack]]:
    """Yields a cluster with the stream "in" and a stack for clients, and checks the memory afterwards."""
    if kit.is_sanitized():
        pytest.skip("a sanitizer keeps freed memory")
    with kafka_kit.kafka_cluster(settings=SETTINGS) as cluster, contextlib.ExitStack() as clients:
        with kit.connected(cluster.nodes[0]) as connection:
            kit.declare(connection, "in", arguments=STREAM)
        before = peak_memory(cluster.nodes[0])
        yield cluster, clients
        growth = peak_memory(cluster.nodes[0]) - before
        assert growth < GROWTH_MAX_MIB


def produce(cluster: Any, records: int, compression: str) -> list[bytes]:
    """Stores a large batch and a small one, and returns their records."""
    bodies = [bytes([number]) * (SIZE // records) for number in range(records)]
    kafka_kit.produce(cluster.kafka, "in", bodies, compression_type=compression,
                      message_max_bytes=2 * SIZE, batch_size=2 * SIZE, linger_ms=1000)
    kafka_kit.produce(cluster.kafka, "in", [b"small"])
    return [*bodies, b"small"]


def open_channel(cluster: Any, clients: contextlib.ExitStack) -> Any:
    node = cluster.nodes[0]
    parameters = pika.ConnectionParameters(node.host, node.amqp_port, heartbeat=0)
    channel = clients.enter_context(pika.BlockingConnection(parameters)).channel()
    channel.basic_qos(prefetch_count=1)
    return channel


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
    """Kafka connections that never read are bounded, and stay open when another reader needs their memory"""
    with bounded_node() as (cluster, clients):
        kafka_kit.produce(cluster.kafka, "in", [bytes([number]) * SIZE for number in range(BATCHES_IN_BUDGET + 1)],
                          message_max_bytes=2 * SIZE)
        request, *others = [FetchRequest[4](-1, 0, 1, 1000, 0, [("in", [(0, offset, 1000)])]) for offset in range(BATCHES_IN_BUDGET + 1)]
        for other in others:
            ask_without_reading(cluster, clients, other).socket.recv(1)
        reader = clients.enter_context(Connection(cluster.kafka))
        kit.wait_for("the record", lambda: len(reader.ask(request).topics[0][1][0][-1]) > SIZE, timeout=120)
        assert "other clients need the memory of a large read" not in kit.read_log(cluster.nodes[0])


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


def amqp_bodies(node: Any) -> Generator[bytes, None, None]:
    with pika.BlockingConnection(pika.ConnectionParameters(node.host, node.amqp_port, heartbeat=0)) as connection:
        channel = connection.channel()
        channel.basic_qos(prefetch_count=1)
        for method, _, body in channel.consume("in", arguments={"x-stream-offset": 0}):
            yield body
            channel.basic_ack(method.delivery_tag)


def amqp10_bodies(node: Any) -> Generator[bytes, None, None]:
    with amqp10_connection(node) as connection:
        name = proton.symbol("rabbitmq:stream-offset-spec")
        receiver = connection.create_receiver("/queues/in", options=proton.reactor.Filter({name: proton.Described(name, "first")}))
        while True:
            yield receiver.receive().body


def stream_bodies(node: Any) -> Generator[bytes, None, None]:
    message = proton.Message()
    with contextlib.closing(stream_client.Client(node.host, node.stream_port)) as client:
        client.subscribe(1, "in", 0, credit=1)
        while True:
            for _, encoded in client.messages():
                message.decode(encoded)
                yield bytes(message.body)


@pytest.mark.parametrize("read", [
    amqp_bodies, *(pytest.param(read, marks=pytest.mark.long) for read in (amqp10_bodies, stomp_bodies, stream_bodies))])
def test_busy_consumers(read: Any) -> None:
    """Consumers without credit give their share back, stay connected, and continue in the middle of the batch"""
    with serving_stream(SETTINGS) as node, contextlib.ExitStack() as clients:
        bodies = produce(node, 200, "zstd")
        consumers = [clients.enter_context(contextlib.closing(read(node))) for _ in range(BATCHES_IN_BUDGET + 1)]
        assert all(next(consumer) == bodies[0] for consumer in consumers)
        for consumer in consumers:
            assert all(next(consumer) == body for body in bodies[1:])
        assert "other clients need the memory" not in kit.read_log(node)


@pytest.mark.long
def test_a_retried_fetch_keeps_its_place() -> None:
    """A Kafka consumer is served although slow consumers keep the wait for the budget longer than a fetch lasts"""
    with bounded_node() as (cluster, clients), ThreadPoolExecutor() as pool:
        produce(cluster, 200, "zstd")
        kafka_kit.produce(cluster.kafka, "other", [bytes(SIZE)], message_max_bytes=2 * SIZE)
        channel = open_channel(cluster, clients)

        def on_message(_: Any, method: Any, *__: Any) -> None:
            channel.connection.call_later(0.5, lambda: channel.basic_ack(method.delivery_tag))

        for _ in range(3 * READERS):
            channel.basic_consume("in", on_message, arguments={"x-stream-offset": 0})
        reading = pool.submit(kafka_kit.read, cluster.kafka, "other", 1)
        while not reading.done():
            channel.connection.process_data_events(0.1)
        assert len(reading.result()[0]) == SIZE


@pytest.mark.long
def test_a_request_larger_than_the_budget() -> None:
    """A Kafka request does not wait for the share that it holds itself"""
    partitions, size = range(3), 17 << 20   # Each is in its own Raft group, and two use up the budget.
    with kafka_kit.kafka_cluster(3, settings=SETTINGS) as cluster, Connection(cluster.nodes[0].kafka) as client:
        kafka_kit.create_topic(cluster.kafka, "wide", len(partitions))
        for partition in partitions:
            kafka_kit.produce(cluster.kafka, "wide", [bytes(size)], partition, message_max_bytes=2 * size)
        found = client.ask(OffsetRequest[1](-1, [("wide", [(partition, 1) for partition in partitions])])).topics[0][1]
        assert [(error, offset) for _, error, _, offset in found] == [(0, 0)] * len(partitions)


@pytest.mark.long
def test_searches_through_another_node() -> None:
    """A leader does not read a large batch for all waiting requests of another node at once"""
    if kit.is_sanitized():
        pytest.skip("a sanitizer keeps freed memory")
    with kafka_kit.kafka_cluster(3, settings=SETTINGS) as cluster, contextlib.ExitStack() as clients:
        leader, other = cluster.nodes[:2]
        with kit.connected(leader) as connection:
            kit.declare(connection, "in", arguments=STREAM)
        produce(cluster, 1, "none")
        kit.wait_for_preferred_leaders(cluster)
        kit.lead(cluster, "in", leader)
        before = peak_memory(leader)
        request = OffsetRequest[1](-1, [("in", [(0, 1)])])
        for client in [ask_without_reading(other, clients, request) for _ in range(10 * READERS)]:
            client.socket.recv(1)
        assert peak_memory(leader) - before < GROWTH_MAX_MIB


@pytest.mark.long
def test_consumers_on_a_node_without_a_replica() -> None:
    """A large message for many waiting consumers does not overflow the link between the nodes"""
    consumers = 100     # Their copies exceed the link's limit of 1 GiB.
    with kafka_kit.kafka_cluster(3, settings={"shards": 1, "cluster.replicas": 1}) as cluster:
        with kit.connected(cluster.nodes[0]) as connection:
            kit.declare(connection, "in", arguments=STREAM)
        leader = cluster.leader("in")
        other = kit.others(cluster, leader)[0]
        with pika.BlockingConnection(pika.ConnectionParameters(other.host, other.amqp_port, heartbeat=0)) as connection:
            channel, sizes = connection.channel(), []
            channel.basic_qos(prefetch_count=2)
            for _ in range(consumers):
                channel.basic_consume("in", lambda *delivery: sizes.append(len(delivery[-1])), arguments={"x-stream-offset": 0})
            channel.basic_publish("", "in", bytes(SIZE))

            def all_served() -> bool:
                connection.process_data_events(0.1)
                assert "the send queue is full" not in kit.read_log(leader)
                return sizes == [SIZE] * consumers

            kit.wait_for("every consumer's message", all_served, timeout=2 * kit.PATIENCE, interval=0)


@pytest.mark.long
def test_small_reads_pass_large_ones() -> None:
    """A consumer of small messages on a node without a replica does not wait for all consumers of a large one"""
    consumers = 1000
    settings = {**SETTINGS, "cluster.replicas": 1}
    with kafka_kit.kafka_cluster(2, settings=settings) as cluster, contextlib.ExitStack() as clients:
        with kit.connected(cluster.nodes[1]) as connection:
            for name in "in", "small":
                kit.declare(connection, name, arguments=STREAM)
        crowd, channel = open_channel(cluster, clients), open_channel(cluster, clients)
        for _ in range(consumers):
            crowd.basic_consume("in", lambda *_: None, arguments={"x-stream-offset": 0})
        channel.confirm_delivery()
        channel.basic_publish("", "in", bytes(SIZE))
        deliveries = channel.consume("small", arguments={"x-stream-offset": 0}, inactivity_timeout=kit.seconds(9))
        for _ in range(100):
            channel.basic_publish("", "small", b"small")
            method, _, body = next(deliveries)
            assert body == b"small"
            channel.basic_ack(method.delivery_tag)


@pytest.mark.long
def test_browsers_on_another_node() -> None:
    """A leader does not read a large message for all queue browsers of another node at once"""
    if kit.is_sanitized():
        pytest.skip("a sanitizer keeps freed memory")
    with kafka_kit.kafka_cluster(2, settings={"shards": 1, "cluster.replicas": 1}) as cluster:
        with kit.connected(cluster.nodes[0]) as connection:
            kit.declare(connection, "in")
            for size in [6 * SIZE] + [SIZE] * 10:   # The others push the first out of the cache.
                kit.publish(connection, "in", [bytes(size)])
        leader = cluster.leader("in")
        other = kit.others(cluster, leader)[0]
        before = peak_memory(leader)
        with amqp10_connection(other) as client:
            browsers = [client.create_receiver("/queues/in", name=str(number), credit=0, options=proton.reactor.Copy())
                        for number in range(READERS)]
            for browser in browsers:
                browser.link.flow(1)
            client.wait(lambda: sum(browser.fetcher.has_message for browser in browsers) >= 4, timeout=2 * kit.PATIENCE)
        assert peak_memory(leader) - before < 3 * GROWTH_MAX_MIB


def test_browsers_take_turns() -> None:
    """Queue browsers share the budget, and those without credit take none of it"""
    with bounded_node() as (cluster, _), kit.connected(cluster.nodes[0]) as connection:
        fill(connection, "orders", [b"small", bytes(SIZE)])

        with amqp10_connection(cluster.nodes[0]) as client:
            browsers = [client.create_receiver("/queues/orders", name=str(number), credit=0, options=proton.reactor.Copy())
                        for number in range(READERS)]
            for browser in browsers:
                browser.link.flow(1)
            client.wait(lambda: all(browser.fetcher.has_message for browser in browsers), timeout=kit.PATIENCE)
            for browser in browsers[5:]:
                browser.link.flow(1)
            client.wait(lambda: all(browser.fetcher.has_message == 2 for browser in browsers[5:]), timeout=4 * kit.PATIENCE)


def test_browsers_at_their_prefetch_limit() -> None:
    """AMQP 0-9-1 browsers that do not acknowledge a large message leave the budget to others, and stay connected"""
    with bounded_node() as (cluster, _), kit.connected(cluster.nodes[0]) as connection:
        fill(connection, "orders", [bytes(SIZE), b"small"])
        connection.call(1, "basic.qos", prefetch_count=1)
        for _ in range(2 * BATCHES_IN_BUDGET):
            connection.call(1, "basic.consume", queue="orders", arguments={"x-browse": True})
            assert len(connection.poll(kit.PATIENCE).body) == SIZE
