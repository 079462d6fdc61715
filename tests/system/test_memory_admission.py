"""Leaks are refused before the memory alarm, large messages reserve their memory, and the operator sees who holds it."""

import concurrent.futures
import contextlib
import socket
import struct
import threading

import pytest

import kit
import amqp
from ctl_kit import ctl_output
from http_api import Api, name
from network_kit import PausingSocket
from protocol_clients import PROTOCOLS, Amqp091, Amqp10, Mqtt, Stomp, Stream
from protocol_kit import for_each, serving
from queue_kit import wait_for_depth
from resource_kit import memory_top, peak_memory, set_alarm

MIB = 1 << 20
SMALL = {"vm_memory_high_watermark.absolute": 64 * MIB}     # A user gets 51 MiB of objects. Do not publish: the alarm may be on.
LARGE_FRAMES = {"stream.frame_max": 16 * MIB, "stomp.max_frame_size": 16 * MIB}
BULKY = {"note": "x" * 100000}
REFUSED = amqp.Closed, amqp.ChannelClosed


def add_user(node, user):
    Api(node).put(f"/users/{user}", {"password": "guest", "tags": "management"})
    Api(node).put(f"/permissions/%2F/{user}", {"configure": ".*", "write": ".*", "read": ".*"})


def leak(cause, step):
    with pytest.raises(REFUSED, match=f"no memory for another {cause}"):
        for number in range(2000):
            step(number)


def bind(connection, number, channel=1):
    connection.call(channel, "queue.bind", queue="leak", exchange="amq.direct", routing_key=str(number), arguments=BULKY)


def leak_bindings(connection):
    kit.declare(connection, "leak")
    leak("binding: too many queues, exchanges and bindings of user 'guest'", lambda number: bind(connection, number))


def test_leaked_definitions():
    """The leaking connection is refused, then its user; others and redeclarations go on, and a deletion ends the refusals"""
    with serving(Amqp091, shards=2, **SMALL) as (_, node), kit.connected(node, heartbeat=0) as leaker:
        add_user(node, "shop")
        leak_bindings(leaker)
        for channel in 2, 3, 4:
            leaker.open_channel(channel)
        leak("queue", lambda number: kit.declare(leaker, f"q{number}", channel=2))
        leak("exchange", lambda number: leaker.call(3, "exchange.declare", exchange=f"x{number}", type="direct"))
        kit.declare(leaker, "leak", channel=4)
        bind(leaker, 0, channel=4)
        Amqp091.declare(node, "of-the-same-user")
        api = Api(node)
        replies = (api("PUT", f"/exchanges/%2F/e{number}", {"type": "direct", "arguments": BULKY}) for number in range(100))
        assert "no memory for another exchange" in next(reply for reply in replies if reply.status == 400).json["reason"]
        device = Mqtt(node)
        with pytest.raises(amqp.Closed):
            device.connection.subscribe("news", 1)
        Api(node, "shop").put("/queues/%2F/orders", {"durable": True})
        assert memory_top(node)["users"][0]["name"] == "guest"
        assert 'warren_memory_refusals_total{kind="queue"} 1\n' in node.get("/metrics")[1].decode()
        assert "node objects_limited kind=binding owner=guest" in kit.read_log(node)
        api.delete("/queues/%2F/leak")
        kit.declare(leaker, "again", channel=4)
        device.connection.subscribe("news", 1)


def test_leaked_clients():
    """Consumers, channels and the connections of every protocol are refused, but not those of another user"""
    with serving(Amqp091, heartbeat=0, channel_max=0, **SMALL) as (_, node), contextlib.ExitStack() as stack:
        def connect(**options):
            connection = kit.connect(node, heartbeat=0, **options)
            stack.callback(connection.abort)
            return connection

        def connect_with_channels(count, **options):
            connection = connect(**options)
            for channel in range(2, count):
                connection.send(channel, "channel.open")
            connection.open_channel(count)
            connection.events.clear()
            return connection

        add_user(node, "shop")
        leak_bindings(connect())    # This leaves 19 MiB to clients.
        before, leakers = memory_top(node)["object_bytes"], [connect_with_channels(649) for _ in range(11)]
        leak("connection: too many connections, channels and consumers of user 'guest'", lambda n: connect(name=f"{'a' * 3000}{n}"))
        Amqp091(node).close()       # Another application of the same user gets in.
        leak("consumer", lambda _: leakers[0].call(1, "basic.consume", queue="source"))
        leak("channel", lambda number: leakers[1].open_channel(650 + number))
        for number in range(46):    # Small applications get another 10 MiB.
            connect_with_channels(80, name=chr(0x1000 + number))
        leak("(connection|channel)", lambda n: connect(name=chr(0x100 + n) + "a" * 3000))
        for protocol in Amqp10, Stomp, Mqtt, Stream:
            kept = []
            with pytest.raises((*REFUSED, AssertionError, ConnectionError)):
                kept.extend(protocol(node) for _ in range(500))
            for client in kept:
                stack.callback(client.connection.socket.close)
        connect(user="shop").call(1, "basic.consume", queue="source")
        stack.close()
        Api(node).delete("/connections/username/guest")     # A client whose channel was refused is still connected.
        kit.wait_for("the budget is free", lambda: memory_top(node)["object_bytes"] <= before)


def test_transactions_that_fill_the_memory():
    """The growing transaction is refused before the alarm, and gives its memory back; a small one commits"""
    if kit.is_sanitized():
        pytest.skip("a sanitizer's memory would raise the alarm")
    with serving(Amqp091, heartbeat=0, shards=1, **SMALL) as (_, node), kit.connected(node, heartbeat=0) as client:
        def publish(channel, count):
            """Queues all frames first, so that none follows the client's channel.close-ok."""
            for _ in range(count):
                client.publish(channel, "", "target", bytes(100000))
            client.call(channel, "tx.commit")

        for channel in 2, 3:
            client.open_channel(channel)
            client.call(channel, "tx.select")
        with pytest.raises(REFUSED, match="no memory for a larger transaction"):
            publish(2, 300)
        kit.wait_for_log(node, "node objects_limited kind=transaction owner=guest")
        publish(3, 5)
        wait_for_depth(node, "target", 5)


def start_and_pause(pool, client, size, resume):
    member = "_socket" if isinstance(client, Amqp091) else "socket"
    setattr(client.connection, member, PausingSocket(getattr(client.connection, member), size - 1000, resume))
    if isinstance(client, Amqp091):
        return pool.submit(kit.publish, client.connection, "target", [bytes(size)], timeout=4 * kit.PATIENCE)
    client.connection.timeout = 4 * kit.PATIENCE    # It includes the wait for all the others.
    client.connection.socket.settimeout(client.connection.timeout)
    return pool.submit(client.publish, bytes(size))


def count_open(node):
    return len(Api(node).get("/connections"))


def finish(node, publishes, resume):
    """Returns the number of confirmed messages."""
    resume.set()
    kit.wait_for("the end, or an alarm on a slow disk",
                 lambda: all(publish.done() for publish in publishes) or node.get_json("/api/nodes")[0]["mem_alarm"])
    set_alarm(node, False)
    failed = sum(publish.exception(kit.PATIENCE) is not None for publish in publishes)
    kit.wait_for("only a pause of 10 seconds fails a publish", lambda: kit.read_log(node).count("stopped arriving") >= failed,
                 2 * kit.PATIENCE)
    return len(publishes) - failed


@contextlib.contextmanager
def crowded(protocol, count, size):
    """Yields a node on which some publishers have stopped just before the end of their message, and the others wait.

    The messages together must exceed the free memory, which is about 55 MiB."""
    if kit.is_sanitized():
        pytest.skip("a sanitizer's memory would raise the alarm")
    resume, settings = threading.Event(), {"vm_memory_high_watermark.absolute": 128 * MIB, "heartbeat": 0, **LARGE_FRAMES}
    with concurrent.futures.ThreadPoolExecutor(count) as pool, serving(protocol, shards=2, **settings) as (_, node):
        try:
            publishes = [start_and_pause(pool, client, size, resume) for client in [protocol(node) for _ in range(count)]]
            kit.wait_for("a publisher waits", lambda: memory_top(node)["publishers_waiting"] or count_open(node) < count, 2 * kit.PATIENCE)
            yield node, publishes, resume
        finally:
            resume.set()


@for_each(PROTOCOLS)
def test_large_messages_wait(protocol):
    """Small messages pass those that wait, and all are stored in the end"""
    with crowded(protocol, 24, 3 * MIB) as (node, publishes, resume):
        protocol(node).publish(b"small")
        wait_for_depth(node, "target", 1 + finish(node, publishes, resume))


@pytest.mark.parametrize("protocol", [Amqp091, *(pytest.param(other, marks=pytest.mark.long) for other in (Stomp, Mqtt, Stream))])
def test_a_crowd_pauses_in_smaller_messages(protocol):
    """It has 46 MiB of them, which cost the node and its kernel little more. Another publisher passes it, and all are stored in the end"""
    if kit.is_sanitized():
        pytest.skip("a sanitizer keeps freed memory")
    count, size, resume = 200, 240000, threading.Event()
    settings = {"vm_memory_high_watermark.absolute": 192 * MIB, "heartbeat": 0}
    with concurrent.futures.ThreadPoolExecutor(count) as pool, serving(protocol, **settings) as (_, node):
        try:
            clients, before = [protocol(node) for _ in range(count)], peak_memory(node)
            publishes = [start_and_pause(pool, client, size, resume) for client in clients]
            kit.wait_for("the messages arrive", lambda: peak_memory(node) - before > 3)
            for _ in range(3):
                protocol(node).publish(bytes(size))
            assert peak_memory(node) - before + memory_top(node)["socket_bytes"] / MIB < 2 * count * size / MIB
            assert not node.get_json("/api/nodes")[0]["mem_alarm"]
        finally:
            resume.set()
        assert finish(node, publishes, resume) == count
        wait_for_depth(node, "target", count + 3)


def test_idle_publishers_keep_no_buffers():
    """One connection after the other publishes a message, which no queue stores"""
    if kit.is_sanitized():
        pytest.skip("a sanitizer keeps freed memory")
    with serving(Amqp091, heartbeat=0, **{"vm_memory_high_watermark.absolute": 128 * MIB}) as (_, node), contextlib.ExitStack() as stack:
        connections = [stack.enter_context(kit.connected(node, heartbeat=0)) for _ in range(200)]
        before = peak_memory(node)
        for connection in connections:
            connection.publish(1, "", "nowhere", bytes(200000))
            connection.call(1, "basic.qos")
        assert peak_memory(node) - before < 20


def send_frame(connection, kind, channel, payload):
    connection._out += struct.pack(">BHI", kind, channel, len(payload)) + payload + b"\xce"
    connection.flush(kit.PATIENCE)


def announce(connection, channel, size):
    send_frame(connection, amqp.FRAME_METHOD, channel, struct.pack(">HHH", 60, 40, 0) + b"\0\6target\0")
    send_frame(connection, amqp.FRAME_HEADER, channel, struct.pack(">HHQH", 60, 0, size, 0))


def test_slow_publishers_make_way():
    """A fast publisher passes uploads that have announced more than the node's memory, and that continue"""
    if kit.is_sanitized():
        pytest.skip("a sanitizer's memory would raise the alarm")
    settings = {"vm_memory_high_watermark.absolute": 192 * MIB}
    with concurrent.futures.ThreadPoolExecutor(1) as pool, serving(Amqp091, **settings) as (_, node), contextlib.ExitStack() as stack:
        uploaders = [kit.connect(node) for _ in range(10)]
        for uploader in uploaders:
            stack.callback(uploader.abort)
            announce(uploader, 1, 16 * MIB)
        publish = pool.submit(Amqp091(node).publish, bytes(16 * MIB))
        while concurrent.futures.wait([publish], 0.1).not_done:
            for uploader in uploaders:
                send_frame(uploader, amqp.FRAME_BODY, 1, bytes(4096))
        publish.result()
        assert "closed_for_memory" not in kit.read_log(node)


def test_interleaved_messages():
    """The limit on the size of a message does not apply to the sum of a connection's channels"""
    settings = {"total_memory_available_override_value": 3 * MIB, "vm_memory_high_watermark.absolute": 4096 * MIB}
    with serving(Amqp091, **settings) as (_, node), kit.connected(node) as connection:
        channels = range(2, 8)
        for channel in channels:
            connection.open_channel(channel)
            announce(connection, channel, 800000)
        for channel in [*channels] * 8:
            send_frame(connection, amqp.FRAME_BODY, channel, bytes(100000))
        wait_for_depth(node, "target", len(channels))


def test_alarm_reaches_waiting_publishers():
    """They count as blocked, and finish after the alarm"""
    with crowded(Amqp091, 12, 7 * MIB) as (node, publishes, resume):
        set_alarm(node, True)
        resume.set()
        kit.wait_for("all are blocked, unless they ended before the alarm reached their shard",
                     lambda: sum(c["state"] == "blocked" for c in Api(node).get("/connections")) >= sum(not p.done() for p in publishes))
        set_alarm(node, False)
        assert finish(node, publishes, resume)


@pytest.mark.long
def test_stalled_publisher():
    """It is disconnected while another waits for its memory"""
    with crowded(Amqp091, 12, 7 * MIB) as (node, publishes, resume):
        kit.wait_for("one is closed", lambda: count_open(node) < len(publishes), 2 * kit.PATIENCE, interval=0.5)
        assert 0 < finish(node, publishes, resume) < len(publishes)
        assert "holds=input" in kit.read_log(node)
        assert kit.metric(node, "warren_memory_connections_closed_total")


def test_waiting_publisher_is_told():
    """It gets connection.blocked and connection.unblocked, and the log names it"""
    with crowded(Amqp091, 12, 7 * MIB) as (node, publishes, resume), kit.connected(node) as late:
        announce(late, 1, 7 * MIB)
        kit.wait_for("connection.blocked", lambda: late.poll(0.05) or late.blocked)
        kit.wait_for_log(node, "connection memory_wait")
        finish(node, publishes, resume)
        kit.wait_for("connection.unblocked", lambda: late.poll(0.05) or not late.blocked)
        late.abort()


@pytest.mark.parametrize("count, size, is_damaged", [
    (9, 16 * MIB, False),
    pytest.param(600, 400000, False, marks=pytest.mark.long), pytest.param(9, 16 * MIB, True, marks=pytest.mark.long)])
def test_publishers_to_a_failed_raft_group(count, size, is_damaged):
    """They exceed the memory and leave without confirms. Another publisher passes them, and a damaged file affects nobody else"""
    if kit.is_sanitized():
        pytest.skip("a sanitizer's memory would raise the alarm")

    def publish_and_leave(client):
        client.publish(1, "", "lost", bytes(size))
        client.send(0, "connection.close")
        client.flush(kit.PATIENCE)
        client._socket.shutdown(socket.SHUT_WR)

    settings = {"vm_memory_high_watermark.absolute": 192 * MIB, "heartbeat": 0, "cluster.replicas": 1}
    with concurrent.futures.ThreadPoolExecutor(count) as pool, kit.cluster(settings=settings) as cluster, contextlib.ExitStack() as stack:
        node, failing = cluster.nodes[:2]
        Amqp091.declare(node, "target")
        Amqp091.declare(failing, "lost")
        assert cluster.leader("lost") is failing
        crowd = [kit.connect(node, heartbeat=0) for _ in range(count)]
        bystander = stack.enter_context(kit.connected(node, heartbeat=0))
        kit.publish(bystander, "lost", [b"first"])      # A replica that crashed before it created the queue nacks while it starts.
        kit.kill(failing)
        for client in crowd:
            stack.callback(client.abort)
        publishes = [pool.submit(publish_and_leave, client) for client in crowd]
        kit.wait_for("the crowd waits", lambda: memory_top(node)["publishers_waiting"] > count // 4 or all(p.done() for p in publishes))
        Amqp091(node).publish(bytes(MIB))
        for publish in publishes:
            publish.result()
        kit.wait_for("the files", lambda: kit.metric(node, "warren_unread_files_bytes"))
        assert "alarm set" not in kit.read_log(node)
        if is_damaged:
            for path in node.dir.glob("data/unread-*.tmp"):
                path.write_bytes(b"damaged")
        kit.start(cluster, failing)
        if is_damaged:
            kit.wait_for_log(node, "node spill_unreadable")
        else:
            wait_for_depth(node, "lost", 1 + count)
        kit.wait_for("the end of the files", lambda: not kit.metric(node, "warren_unread_files_bytes"))
        kit.publish(bystander, "lost", [b"again"])


@for_each(PROTOCOLS)
def test_message_that_never_fits(protocol):
    """A message that is larger than the memory is refused with that reason"""
    settings = {"total_memory_available_override_value": MIB, "vm_memory_high_watermark.absolute": 4096 * MIB}
    with serving(protocol, **settings) as (_, node):
        with pytest.raises((*REFUSED, OSError)) as refusal:
            protocol(node).publish(bytes(2 * MIB))
        kit.wait_for("the reason", lambda: "fits into the node's memory" in str(refusal.value) + kit.read_log(node))
        protocol(node).publish(bytes(MIB // 2))


def test_who_holds_the_memory():
    """Another node's API, the metrics and warrenctl name the largest connection and queue"""
    with kit.cluster() as cluster, kit.connected(cluster.nodes[0], name="greedy", heartbeat=0) as client, \
            kit.connected(cluster.nodes[0], heartbeat=0):
        node, api = cluster.nodes[0], Api(cluster.nodes[1])
        for number in range(2, 14):
            client.open_channel(number)
            kit.declare(client, f"q{number}")
        kit.publish(client, "q7", kit.numbered(100))
        path = f"/nodes/{name(node.get_json('/api/overview')['node'])}/memory"
        kit.wait_for("the replicas", lambda: len(queues := memory_top(node)["queues"]) == 10 and queues[0]["name"] == "q7")
        found = api.get(f"{path}/top")
        assert (found["connections"][0]["user_provided_name"], found["connections"][0]["channels"]) == ("greedy", 13)
        assert (found["vhosts"][0]["name"], found["vhosts"][0]["queues"]) == ("/", 12)
        assert sum(found["purposes"].values()) == found["mem_used"]
        assert api.get(path)["memory"]["connection_channels"] > 0
        assert 'warren_memory_top_queue_bytes{vhost="/",queue="q7"}' in node.get("/metrics/memory-breakdown")[1].decode()
        assert "user_provided_name=greedy" in str(ctl_output(node, "memory_top"))
        api("GET", "/nodes/none/memory/top", expect=404)
