"""Every way to read large messages stays within the memory of a small node."""

import concurrent.futures
import contextlib
import gzip
import random
import struct

import pytest
from kafka.protocol.fetch import FetchRequest

import kafka_kit
import kit
import stream_client
from http_api import Api
from link_kit import set_shovel_between
from protocol_kit import ask_without_reading, small_node, stuck_amqp
from queue_kit import fill, next_body, ready
from resource_kit import MIB, peak_memory

CLIENTS, SIZE, GROWTH_MAX_MIB = 32, 8 * MIB, 300
NOISE = random.Random(1).randbytes(MIB)


def body_of(number):
    return bytes([number]) + NOISE * (SIZE // MIB)


def publish_keyed(client, queue, count):
    for number in range(count):
        kit.publish(client, queue, [body_of(number)], headers={"key": str(number)})


def check_all(bodies, count):
    assert sorted(body[0] for body in bodies if body == body_of(body[0])) == list(range(count))


@pytest.mark.long
@pytest.mark.parametrize("kind", ["x-message-group", "x-fair-key", "x-selector"])
def test_chosen_messages(kind):
    """Stuck workers of a queue with message groups, fair keys or selectors"""
    with small_node(GROWTH_MAX_MIB) as (node, client, stack):
        selects = kind == "x-selector"
        kit.declare(client, "jobs", arguments={} if selects else {kind: "key"})
        publish_keyed(client, "jobs", CLIENTS)
        workers = [stuck_amqp(node, stack, "jobs", 1, arguments={kind: "key <> ''"} if selects else {}) for _ in range(CLIENTS)]
        kit.wait_for("a message for each worker", lambda: not ready(client, "jobs"), 120)
        check_all(map(next_body, workers), CLIENTS)


@pytest.mark.extended
def test_overflowing_queue():
    """Stuck workers get the messages that a length limit would drop, and the reply to a cancel does not pass them"""
    with small_node(GROWTH_MAX_MIB) as (node, client, stack):
        kit.declare(client, "jobs", arguments={"x-max-length": 0})
        workers = [stuck_amqp(node, stack, "jobs", 1, consumer_tag="worker") for _ in range(CLIENTS)]
        kit.wait_for("the workers", lambda: kit.declare(client, "jobs", passive=True).fields["consumer_count"] == CLIENTS)
        publish_keyed(client, "jobs", CLIENTS)
        for worker in workers:
            worker.send(1, "basic.cancel", consumer_tag="worker")
            worker.flush()
        check_all(map(next_body, workers), CLIENTS)
        assert all(worker.poll(kit.PATIENCE).name == "basic.cancel-ok" for worker in workers)


@pytest.mark.long
@pytest.mark.parametrize("action", ["get", "peek"])
def test_http(action):
    """Simultaneous requests take turns"""
    def fetch(_):
        request = {"count": 1, "encoding": "base64", **({"ackmode": "ack_requeue_false"} if action == "get" else {"truncate": MIB})}
        reply = Api(node)("POST", f"/queues/%2F/jobs/{action}", request)
        assert reply.status in (200, 503)
        return reply.status == 200 and (reply.json if action == "get" else reply.json["messages"])[0]["payload_bytes"]

    with small_node(GROWTH_MAX_MIB) as (node, client, _), concurrent.futures.ThreadPoolExecutor(CLIENTS) as pool:
        kit.declare(client, "jobs")
        publish_keyed(client, "jobs", CLIENTS)
        assert set(pool.map(fetch, range(CLIENTS))) - {False} == {SIZE + 1}


@pytest.mark.long
def test_sub_batches():
    """Kafka clients that do not read the compressed sub-batches that they have asked for"""
    with small_node(GROWTH_MAX_MIB) as (node, _, stack):
        producer = stack.enter_context(contextlib.closing(stream_client.Client(node.host, node.stream_port)))
        producer.declare(1, "in")
        plain = struct.pack(">I3sBI", 2 * SIZE + 8, b"\x00\x53\x75", 0xb0, 2 * SIZE) + bytes(2 * SIZE)
        packed = gzip.compress(plain)
        for number in range(CLIENTS):
            producer.send(stream_client.PUBLISH, struct.pack(">BiQBHII", 1, 1, number, 0x90, 1, len(plain), len(packed)) + packed)
            producer.wait_for(stream_client.CONFIRM)
        readers = [ask_without_reading(node, stack, FetchRequest[4](-1, 0, 1, 1000, 0, [("in", [(0, offset, 1000)])]))
                   for offset in range(CLIENTS)]
        for reader in readers:
            reader.socket.recv(1)
        assert kafka_kit.read(node.kafka, "in", 1)[0].value() == bytes(2 * SIZE)


@pytest.mark.long
@pytest.mark.parametrize("source", ["queue", "stream", "amqp10"])
def test_blocked_links(source):
    """Shovels to a full queue hold up no other shovel, and deliver their messages later"""
    with small_node(GROWTH_MAX_MIB) as (node, client, _):
        api, count = Api(node), CLIENTS // 2
        uri, prefix = (f"amqp://guest:guest@{node.host}:{node.amqp_port}", "/queues/") if source == "amqp10" else ("amqp://", "")
        api.put("/policies/%2F/full", {"pattern": "^full$", "definition": {"max-length": 0, "overflow": "reject-publish"}})
        for queue in "full", "free":
            kit.declare(client, queue)
        for number in range(count + 1):
            fill(client, f"q{number}", [body_of(number)], arguments={"x-queue-type": "stream"} if source == "stream" else {})
        keys = {"src_consumer_args": {"x-stream-offset": "first"}} if source == "stream" else {}
        for number in range(count):
            set_shovel_between(api, f"s{number}", (uri, f"{prefix}q{number}"), (uri, f"{prefix}full"), **keys)
        kit.wait_for("every shovel has tried", lambda: sum(one.get("forwarded", 0) for one in api.get("/shovels")) == count, 120, 0.5)
        set_shovel_between(api, "working", (uri, f"{prefix}q{count}"), (uri, f"{prefix}free"), **keys)
        assert kit.consume(client, "free", 1, timeout=120)[0].body == body_of(count)
        api.delete("/policies/%2F/full")
        check_all(kit.bodies_of(kit.consume(client, "full", count, timeout=120, prefetch=2)), count)


@pytest.mark.extended
@pytest.mark.parametrize("has_file", [True, False])
def test_message_beyond_the_memory_of_links(has_file):
    """Shovels of both protocols move it, also if their temporary files cannot be created"""
    bodies = [NOISE[:size] for size in (MIB // 4, MIB // 4 + 1, MIB // 2)] + [NOISE * 25, b"last"]
    with kit.cluster(nodes=1, settings={"shards": 1, "vm_memory_high_watermark.absolute": 384 * MIB}) as cluster:
        node = cluster.nodes[0]
        if not has_file:
            for number in range(1, 20):
                (node.dir / f"data/unread-{number}.tmp").mkdir()
        with kit.connected(node) as client:
            for queue in "first", "second", "third":
                kit.declare(client, queue)
            uri = f"amqp://guest:guest@{node.host}:{node.amqp_port}"
            set_shovel_between(Api(node), "local", ("amqp://", "first"), ("amqp://", "second"))
            set_shovel_between(Api(node), "amqp10", (uri, "/queues/second"), (uri, "/queues/third"))
            kit.publish(client, "first", bodies)
            assert kit.bodies_of(kit.consume(client, "third", len(bodies), timeout=120)) == bodies
        if not has_file:
            kit.wait_for_log(node, "node spill_failed")


@pytest.mark.parametrize("mib", [1, pytest.param(127, marks=pytest.mark.long)])
def test_converted_message(mib):
    """A shovel converts a large message to AMQP 1.0 and edits it within the memory of a small node"""
    with kit.cluster(nodes=1, settings={} if kit.is_sanitized() else {"total_memory_available_override_value": 512 * MIB}) as cluster:
        node = cluster.nodes[0]
        with kit.connected(node) as client:
            for queue in "in", "out":
                kit.declare(client, queue)
            kit.publish(client, "in", [NOISE * mib], headers={"own": "kept"})
            uri = f"amqp://guest:guest@{node.host}:{node.amqp_port}"
            set_shovel_between(Api(node), "s", ("amqp://", "in"), (uri, "/queues/out"), src_delete_after=1,
                               dest_application_properties={"added": "new"})
            message = kit.consume(client, "out", 1, timeout=120)[0]
        assert message.body == NOISE * mib
        assert message.properties["headers"].items() >= {"own": "kept", "added": "new"}.items()
        assert kit.is_sanitized() or peak_memory(node) < 512


@contextlib.contextmanager
def blocked_shovel(mib):
    """Yields a node whose links keep 24 MiB in memory, while a shovel holds a message for a full queue. Then awaits the message."""
    with kit.cluster(nodes=1, settings={"shards": 1, "vm_memory_high_watermark.absolute": 384 * MIB}) as cluster:
        node = cluster.nodes[0]
        Api(node).put("/policies/%2F/full", {"pattern": "^out$", "definition": {"max-length": 0, "overflow": "reject-publish"}})
        with kit.connected(node) as client:
            for queue in "in", "out":
                kit.declare(client, queue)
            kit.publish(client, "in", [NOISE * mib])
            set_shovel_between(Api(node), "s", ("amqp://", "in"), ("amqp://", "out"), reconnect_delay=1)
            kit.wait_for("the shovel's first attempt", lambda: any(one.get("forwarded") for one in Api(node).get("/shovels")))
            assert kit.metric(node, "warren_unread_files_bytes") == (mib - 24) * MIB
            yield node
            Api(node).delete("/policies/%2F/full")
            assert kit.bodies_of(kit.consume(client, "out", 1, timeout=120)) == [NOISE * mib]
            kit.wait_for("no temporary files", lambda: not kit.metric(node, "warren_unread_files_bytes"))


@pytest.mark.extended
def test_damaged_file_of_a_link():
    """The shovel restarts, and its source delivers the message again"""
    with blocked_shovel(25) as node:
        with open(node.dir / "data/unread-2.tmp", "r+b") as file:
            file.write(b"damage")
        kit.wait_for_log(node, "node spill_unreadable")


@pytest.mark.long
def test_largest_messages_in_several_links():
    """Shovels of both protocols and a publisher move the largest messages at once within the memory of a small node"""
    if kit.is_sanitized():
        pytest.skip("a sanitizer keeps freed memory")
    body, count = NOISE * 127, 3
    with kit.cluster(nodes=1, settings={"total_memory_available_override_value": 512 * MIB}) as small, kit.cluster(nodes=1) as large:
        node, other = small.nodes[0], large.nodes[0]
        uri = f"amqp://guest:guest@{other.host}:{other.amqp_port}"
        with kit.connected(node) as client, kit.connected(other) as remote:
            kit.declare(client, "own")
            kit.declare(remote, "out")
            for number in range(count):
                kit.declare(remote, f"q{number}")
                kit.publish(remote, f"q{number}", [body], timeout=120)
            for number, (source, dest) in enumerate([("q0", "out"), ("q1", "/queues/out"), ("/queues/q2", "/queues/out")]):
                set_shovel_between(Api(node), f"s{number}", (uri, source), (uri, dest))
            kit.publish(client, "own", [body] * 2, window=1, timeout=120)
            assert kit.bodies_of(kit.consume(remote, "out", count, timeout=120, prefetch=2)) == [body] * count
        assert peak_memory(node) < 400  # The publisher alone takes about 300 MiB.
