"""Stuck subscribers share the bytes of a message, and do not delay a subscriber that reads."""

import contextlib
import random

import pytest
from kafka.protocol.fetch import FetchRequest

import kafka_kit
import kit
import amqp
import mqtt_kit
import stomp_kit
import stream_client
from http_api import Api
from protocol_kit import (SMALL_NODE_SETTINGS, amqp10_connection, ask_without_reading, read_stream, read_with_pika, serving_stream,
                          small_node, stomp_bodies, stuck_amqp)
from queue_kit import fill, next_body, ready, wait_ready
from resource_kit import MIB

STUCK = 24  # Their copies would exceed every budget of this node.
BODY = random.Random(1).randbytes(6 * MIB)


def stuck_get(node, stack, queue):
    stuck_amqp(node, stack, queue, method="basic.get")


def stuck_stomp(node, stack, queue):
    client = stomp_kit.logged_in(node)
    stack.callback(client.socket.close)
    client.send("SUBSCRIBE", {"id": 1, "destination": f"/amq/queue/{queue}", "ack": "client"})


@pytest.mark.parametrize("subscribe", [stuck_amqp, stuck_get, stuck_stomp])
def test_queues(subscribe):
    """Every stuck subscriber is sent the message, and so is one that comes after them"""
    with small_node() as (node, client, stack):
        queues = [f"q{number}" for number in range(STUCK + 1)]
        for queue in queues:
            kit.declare(client, queue)
            client.call(1, "queue.bind", queue=queue, exchange="amq.fanout")
        kit.publish(client, "", [BODY], exchange="amq.fanout")
        for queue in queues[1:]:
            subscribe(node, stack, queue)
        kit.wait_for("all deliveries", lambda: not any(ready(client, queue) for queue in queues[1:]))
        assert node.get_json(f"/api/nodes/{node.get_json('/api/overview')['node']}/memory/top")["vhosts"][0]["bytes"] < 8 * len(BODY)
        with amqp10_connection(node) as connection:
            assert bytes(connection.create_receiver("/queues/q0").receive().body) == BODY


@pytest.mark.parametrize("retain", [False, True])
def test_mqtt(retain):
    """The same for a live and a retained message, at each QoS, and over a WebSocket"""
    with small_node() as (node, _, stack):
        publisher, *devices = [mqtt_kit.logged_in(node, web=number == STUCK) for number in range(STUCK + 1)]
        for device in publisher, *devices:
            stack.callback(device.abort)
        if retain:
            publisher.publish("firmware", BODY, qos=2, retain=True)
        for number, device in enumerate(devices):
            device.subscribe("firmware", number % 3)
        if not retain:
            publisher.publish("firmware", BODY, qos=2)
        for device in devices[:-4:-1]:
            assert device.receive().payload == BODY


def test_streams():
    """The same for the readers of a stream"""
    with small_node(200) as (node, client, stack):
        kit.publish(client, "in", [BODY])
        for _ in range(STUCK // 3):
            stuck_amqp(node, stack, "in", arguments={"x-stream-offset": 0})
            stack.enter_context(contextlib.closing(stream_client.Client(node.host, node.stream_port))).subscribe(1, "in", 0, credit=1)
            ask_without_reading(node, stack, FetchRequest[4](-1, 0, 1, 1000, 0, [("in", [(0, 0, 1000)])])).socket.recv(1)
        assert read_stream(node, 1, 0) == [(0, BODY)]
        assert next(stomp_bodies(node)) == BODY
        assert kafka_kit.read(node.kafka, "in", 1)[0].value() == BODY


def test_small_messages_of_a_stream():
    """The more stuck readers there are, the less each holds, and another reader gets everything"""
    with small_node() as (node, client, stack):
        kit.publish(client, "in", [bytes(10000)] * 300)
        for _ in range(150):
            stuck_amqp(node, stack, "in", arguments={"x-stream-offset": 0})
        assert all(body for _, body in read_with_pika(node, 300))


def temporary_files(node):
    return list((node.dir / "data").glob("unread-*.tmp"))


@pytest.mark.parametrize("source", [pytest.param("basic.consume", marks=pytest.mark.extended),
                                    pytest.param("basic.get", marks=pytest.mark.long), pytest.param("stream", marks=pytest.mark.long)])
def test_different_messages(source):
    """The messages of stuck workers move to files, so a new client gets its own, and the workers get theirs later"""
    bodies = [bytes([number]) + BODY for number in range(20)]
    with small_node(250) as (node, client, stack):
        if source == "stream":
            kit.publish(client, "in", [*bodies, BODY], window=1)
            workers = [stuck_amqp(node, stack, "in", 1, arguments={"x-stream-offset": offset}) for offset in range(len(bodies))]
            assert read_with_pika(node, 1, len(bodies))[0][1] == BODY
        else:
            fill(client, "jobs", [*bodies, BODY], window=1)
            workers = [stuck_amqp(node, stack, "jobs", 1, source) for _ in bodies]
            wait_ready(client, "jobs", 1)
            assert next_body(stuck_amqp(node, stack, "jobs", 1, "basic.get")) == BODY
        kit.wait_for("a temporary file", lambda: temporary_files(node))
        assert sorted(next_body(worker) for worker in workers) == bodies
        kit.wait_for("the files are deleted", lambda: not temporary_files(node))


def leave_in_files(node, client, stack):
    """Returns the bodies and their stuck workers. The last gets its message only when another has left the memory."""
    bodies = [bytes([number]) + BODY for number in range(7)]
    fill(client, "jobs", bodies, window=1)
    Api(node).put("/this-node/limits", {"vm_memory_high_watermark": {"absolute": MIB}}, expect=204)
    workers = [stuck_amqp(node, stack, "jobs", 1) for _ in bodies]
    kit.wait_for("a message for each worker", lambda: not ready(client, "jobs"))
    kit.wait_for("a temporary file", lambda: kit.metric(node, "warren_unread_files_bytes") > len(BODY))
    return bodies, workers


@pytest.mark.extended
def test_damaged_file():
    """A truncated file ends only its own connection, and its message is requeued. A start deletes old files."""
    with kit.cluster(nodes=1, settings={**SMALL_NODE_SETTINGS, "heartbeat": 0}) as cluster:
        node = cluster.nodes[0]
        with kit.connected(node) as client, contextlib.ExitStack() as stack:
            bodies, workers = leave_in_files(node, client, stack)
            min(temporary_files(node)).write_bytes(b"")
            received = []
            for worker in workers:
                with contextlib.suppress(amqp.Closed, ConnectionError):
                    received.append(next_body(worker))
            assert sorted([*received, next_body(stuck_amqp(node, stack, "jobs", 1))]) == bodies
            kit.wait_for_log(node, "node spill_unreadable")
        kit.kill(node)
        (node.dir / "data/unread-3-1.tmp").touch()
        kit.start(cluster, node)
        assert not temporary_files(node)


def test_several_raft_groups():
    """Queues and streams in several Raft groups get a large message between the small ones that surround it"""
    bodies = [b"first", BODY[:MIB], b"between", BODY[:MIB // 2], b"last"]
    with serving_stream({"shards": 1, "cluster.groups": 4}) as node:
        with kit.connected(node) as client:
            queues = [f"q{number}" for number in range(4)]
            for queue in queues:
                kit.declare(client, queue)
            for queue in "in", *queues:
                client.call(1, "queue.bind", queue=queue, exchange="amq.fanout")
            kit.publish(client, "", bodies, exchange="amq.fanout")
            for queue in queues:
                assert kit.bodies_of(kit.consume(client, queue, len(bodies))) == bodies
        assert [body for _, body in read_with_pika(node, len(bodies))] == bodies
