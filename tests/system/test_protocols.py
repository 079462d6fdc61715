"""The same scenarios against every protocol. A new protocol needs only a client in protocol_clients.py."""

import concurrent.futures
import contextlib
import signal
import threading
import time

import pytest

import kit
import amqp
import amqp10_codec as amqp10
from http_api import Api
from network_kit import PausingSocket
from protocol_clients import PROTOCOLS, Amqp091, Amqp10, Stomp, Stream
from protocol_kit import fill_source, for_each, serving, subscriber
from queue_kit import fill, set_policy, wait_for_depth, wait_ready
from resource_kit import cpu_seconds, set_alarm, set_watermark

OBSERVATION = 1.0   # seconds for which a test watches that something does not happen


def check_others_are_served(node, bystander, is_over):
    """Measures the wait in the node's CPU time. The node also works while this thread waits for a core, so that time is deducted."""
    def seconds_without_a_core():
        with open("/proc/thread-self/schedstat") as file:
            return int(file.read().split()[1]) / 1e9

    while not is_over():
        delayed, began = seconds_without_a_core(), cpu_seconds(node)
        bystander.call(1, "basic.qos")
        assert cpu_seconds(node) - began - (seconds_without_a_core() - delayed) < kit.seconds(0.3), "another client's wait"
        time.sleep(0.02)


def observe(node):
    with kit.connected(node) as bystander:
        end = time.monotonic() + OBSERVATION
        check_others_are_served(node, bystander, lambda: time.monotonic() > end)


@for_each(PROTOCOLS)
def test_alarm(protocol):
    """During a memory alarm, messages stay in their sockets while a consumer works and leaves; afterwards they are stored"""
    count, body = 12, b"." * 3500000
    with concurrent.futures.ThreadPoolExecutor(count) as pool, serving(protocol) as (_, node):
        fill_source(node, [b"first", b"second"])
        clients = [protocol(node) for _ in range(count)]
        for client in clients:
            client.publish(b"before")
        set_alarm(node, True)
        before = node.process.resident_mib()
        publishes = [pool.submit(client.publish, body) for client in clients]
        observe(node)
        for expected in b"first", b"second":
            with contextlib.closing(subscriber(protocol, node)) as consumer:
                tag, received = consumer.receive()
                assert received == expected
                consumer.ack(tag)
        assert not [publish.result() for publish in publishes if publish.done()], "confirmed during the alarm"
        assert node.process.resident_mib() - before < kit.mebibytes(20)
        set_alarm(node, False)
        for publish in publishes:
            publish.result(kit.PATIENCE)
        wait_for_depth(node, "target", 2 * count)


@for_each(PROTOCOLS)
def test_idle_buffers(protocol):
    """A memory alarm frees the buffers that earlier large messages have left with their connections"""
    with serving(protocol) as (_, node):
        clients = [protocol(node) for _ in range(12)]
        before = node.process.resident_mib()
        for client in clients:
            client.publish(bytes(3500000))
        set_alarm(node, True)
        kit.wait_for("the memory is free", lambda: node.process.resident_mib() - before < kit.mebibytes(30))


@pytest.mark.long
@for_each(PROTOCOLS)
def test_unfinished_messages(protocol):
    """The publishers of the largest partial messages are closed if that ends a memory alarm, and only then; the others finish"""
    if kit.is_sanitized():
        pytest.skip("a sanitizer keeps freed memory")
    sockets, name = [], "_socket" if protocol is Amqp091 else "socket"
    sizes, resume = [1 << 20] * 2 + [12 << 20] * 6, threading.Event()
    with concurrent.futures.ThreadPoolExecutor(len(sizes)) as pool, \
            serving(protocol, shards=2, **{"stream.frame_max": 16 << 20, "stomp.max_frame_size": 16 << 20}) as (_, node):
        clients = [protocol(node) for _ in sizes]
        for client, size in zip(clients, sizes):
            client.publish(b"before")
            sockets.append(PausingSocket(getattr(client.connection, name), size - 1000, resume))
            setattr(client.connection, name, sockets[-1])
        publishes = [pool.submit(client.publish, bytes(size)) for client, size in zip(clients, sizes)]
        try:
            kit.wait_for("partial messages", lambda: not any(socket.allowance for socket in sockets))
            observe(node)
            set_alarm(node, True)
            time.sleep(7 + OBSERVATION)
            assert "closing_publishers" not in kit.read_log(node)
            set_watermark(node, node.process.resident_mib() + 2)    # The alarm ends 32 MiB below it.
            kit.wait_for("the alarm ends", lambda: not node.get_json("/api/nodes")[0]["mem_alarm"])
            set_alarm(node, False)
        finally:
            resume.set()
        closed = [size for size, publish in zip(sizes, publishes) if publish.exception(kit.PATIENCE)]
        assert closed == [12 << 20] * 3
        wait_for_depth(node, "target", 2 * len(sizes) - 3)
        kit.wait_for("the reasons", lambda: kit.read_log(node).count("holds=input") == 3)


@pytest.mark.long
def test_alarm_spares_links():
    """A memory alarm does not close a shovel's local end, whose messages the source may have given up already"""
    if kit.is_sanitized():
        pytest.skip("a sanitizer keeps freed memory")
    with serving(Stomp, shards=2) as (_, node):
        with kit.connected(node) as connection:
            kit.publish(connection, "source", [bytes(10000)] * 100)
        clients = [Stomp(node) for _ in range(300)]
        for client in clients:
            client.connection.write(b"SEND\ndestination:/topic/a\n\n" + b"x" * 30000)
        set_alarm(node, True)
        Api(node).put("/parameters/shovel/%2F/move", {"value": {
            "src-uri": "amqp://", "src-queue": "source", "dest-uri": "amqp://", "dest-queue": "target", "ack-mode": "no-ack"}})
        # The messages that the blocked shovel has not read yet stay in the source.
        kit.wait_for("the source has given up messages", lambda: kit.queue_facts(node, "source").get("messages", 100) < 100)
        time.sleep(2 * OBSERVATION)
        set_watermark(node, node.process.resident_mib() + 28)   # The alarm ends 32 MiB below it.
        kit.wait_for_log(node, "closing_publishers")
        time.sleep(2 * OBSERVATION)
        set_alarm(node, False)
        wait_for_depth(node, "target", 100)


@for_each(PROTOCOLS)
def test_slow_reader(protocol):
    """A consumer that stops reading costs bounded memory, delays nobody, and later gets every message in order"""
    bodies = [name.ljust(500000) for name in kit.numbered(80)]
    with serving(protocol) as (_, node):
        fill_source(node, bodies)
        before = node.process.resident_mib()
        client = subscriber(protocol, node, len(bodies))
        observe(node)
        assert node.process.resident_mib() - before < kit.mebibytes(25)
        for body in bodies:
            tag, received = client.receive()
            assert (received.strip(), len(received)) == (body.strip(), len(body))
            client.ack(tag)


@for_each(PROTOCOLS)
def test_oversized_work(protocol):
    """Costly frames, whether they are served or refused, do not stop the other clients of their shard"""
    def work(client):
        with contextlib.suppress(amqp.Closed, amqp.ChannelClosed, ConnectionError):
            client.send_costly_work()
            client.close()

    with concurrent.futures.ThreadPoolExecutor(1) as pool, serving(protocol) as (_, node), kit.connected(node) as bystander:
        job = pool.submit(work, protocol(node))
        check_others_are_served(node, bystander, job.done)
        job.result()
        protocol(node).publish(b"afterwards")


def test_costly_filters():
    """Costly SQL filters, on many small messages or on a large one, select the right messages and do not stop other clients"""
    condition = amqp10.Encoded(b"\0" + amqp10.encode(amqp10.symbol("amqp:sql-filter")) + amqp10.encode("a LIKE '%y' OR " * 240 + "wanted"))
    filters = {amqp10.symbol(f"sql{number}"): condition for number in range(16)} | {amqp10.symbol("rabbitmq:stream-offset-spec"): "first"}
    source = amqp10.Described(amqp10.SOURCE, ["/queues/source", *[None] * 6, filters])
    bodies = kit.numbered(200)

    def read(client):
        client.connection.write(amqp10.frame(amqp10.ATTACH, ["reader", 0, True, None, None, source, amqp10.Described(amqp10.TARGET, [])]))
        client.connection.grant(len(bodies))
        return [client.receive()[1] for _ in bodies[::2]]

    with concurrent.futures.ThreadPoolExecutor(1) as pool, serving(Stream) as (_, node), kit.connected(node) as bystander:
        for number, body in enumerate(bodies):
            bystander.publish(1, "", "source", body, headers={"a": "x" * (400 if number else 40000), "wanted": number % 2 == 0})
        job = pool.submit(read, Amqp10(node))
        check_others_are_served(node, bystander, job.done)
        assert job.result() == bodies[::2]


@for_each(PROTOCOLS)
def test_commit_under_a_crash(protocol):
    """If a worker's node crashes just after a commit, the moved messages are in the target and not in the source"""
    with serving(protocol, nodes=3) as (cluster, node):
        fill_source(node, kit.numbered(5))
        crashing = kit.others(cluster, node, cluster.leader(protocol.source))[0]
        worker = subscriber(protocol, crashing, 100)
        worker.move([worker.receive() for _ in range(5)])
        kit.kill_and_start(cluster, crashing)
        wait_for_depth(node, "target", 5)
        kit.wait_for("the worker is gone", lambda: kit.queue_facts(node, protocol.source).get("consumers") == 0)
        fill_source(node, [b"next"])
        assert subscriber(protocol, node).receive()[1] == b"next"


@for_each([protocol for protocol in PROTOCOLS if protocol.has_transactions])
def test_refused_commit(protocol):
    """If the target refuses a message, the commit fails and acknowledges nothing, even within one Raft group"""
    with serving(protocol, groups=1) as (_, node):
        set_policy(node, "target", {"max-length": 1, "overflow": "reject-publish"})
        fill_source(node, kit.numbered(3))
        with contextlib.closing(subscriber(protocol, node)) as worker:
            deliveries = [worker.receive() for _ in range(3)]
            with pytest.raises((amqp.Closed, amqp.ChannelClosed)):
                worker.move(deliveries)
        successor = subscriber(protocol, node)
        assert [successor.receive()[1] for _ in range(3)] == kit.numbered(3)


def test_interrupted_commit_in_one_queue():
    """An AMQP 0-9-1 worker that vanishes during its commit leaves either its input or its output"""
    with kit.cluster(nodes=1) as cluster, kit.connected(cluster.nodes[0]) as observer:
        node, = cluster.nodes
        fill(observer, "work", [b"job"])
        for _ in range(10):
            with kit.connected(node) as worker:
                worker.call(1, "tx.select")
                job, = kit.consume(worker, "work", 1, ack=False)
                worker.ack(1, job.fields["delivery_tag"])
                worker.publish(1, "", "work", b"job")
                worker.call(1, "basic.qos")
                node.process.send(signal.SIGSTOP)   # It will find the commit and the end of the connection together.
                worker.send(1, "tx.commit")
                worker.flush()
                worker.abort()
                node.process.send(signal.SIGCONT)
        kit.wait_for("the workers are gone", lambda: len(node.get_json("/api/connections")) == 1)
        wait_ready(observer, "work", 1)


@for_each(PROTOCOLS)
def test_orderly_close(protocol):
    """Workers that take one message and leave keep their ack, and do not spend the delivery limit of prefetched messages"""
    with serving(protocol) as (_, node):
        if protocol.queue_type != "stream":
            set_policy(node, protocol.source, {"delivery-limit": 2})
        fill_source(node, kit.numbered(8))
        for done in range(8):
            with contextlib.closing(subscriber(protocol, node)) as worker:
                tag, body = worker.receive()
                assert body == b"m%d" % done
                worker.ack(tag)
            fill_source(node, [b"later"])


@for_each(PROTOCOLS)
def test_consumer_timeout(protocol):
    """A consumer that holds a message too long is cancelled and loses it; a stream's reader holds nothing, and continues"""
    with serving(protocol, consumer_timeout=1000) as (_, node):
        fill_source(node, [b"held"])
        idle = subscriber(protocol, node)
        assert idle.receive()[1] == b"held"
        if protocol.queue_type == "stream":
            time.sleep(1 + OBSERVATION)
            fill_source(node, [b"next"])
            assert idle.receive()[1] == b"next"
        else:
            with pytest.raises(amqp.Closed, match="(?i)cancel|consumer timeout"):
                idle.receive()
        assert subscriber(protocol, node).receive()[1] == b"held"
