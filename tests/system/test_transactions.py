"""Transactions across Raft groups are atomic: a relay moves every message exactly once, whatever fails."""

import concurrent.futures
import contextlib
import random
import signal
import threading
import time

import pytest

import amqp
import kit
import stomp_client
import stomp_kit
from protocol_clients import Amqp091, Amqp10, Stomp
from protocol_kit import for_each, subscriber
from queue_kit import ready, set_policy, wait_for_depth
from resource_kit import peak_memory

PROTOCOLS = [Amqp091, Amqp10, Stomp]


@contextlib.contextmanager
def two_groups(nodes):
    """Yields a cluster whose queues "source" and "target" are in different Raft groups, and its first node."""
    with stomp_kit.stomp_cluster(nodes, {"shards": 1, "cluster.groups": 4}) as cluster:
        node = cluster.nodes[0]
        Amqp091.declare(node, "source")
        Amqp091.declare(node, "target")
        assert kit.queue_facts(node, "source")["group"] != kit.queue_facts(node, "target")["group"]
        yield cluster, node


def publish_through(node, queue, bodies):
    with kit.connected(node) as connection:
        kit.publish(connection, queue, bodies)


def count_ready(node, queue):
    with kit.connected(node) as connection:
        return ready(connection, queue)


class Relay:
    """Moves `batch` messages in each commit. After any error it connects to a random node, and remembers nothing.
    Each commit needs a permit, so that the relay cannot finish between two faults."""

    def __init__(self, protocol, cluster, batch):
        self.protocol, self.cluster, self.batch = protocol, cluster, batch
        self.permits, self.stopped, self.commits = threading.Semaphore(0), threading.Event(), 0

    def run(self):
        while not self.stopped.wait(0.05):
            with contextlib.suppress(*kit.LOSSES):
                self.work(subscriber(self.protocol, random.choice(self.cluster.nodes), self.batch))

    def work(self, worker):
        with contextlib.closing(worker):
            while self.permits.acquire() and not self.stopped.is_set():
                deliveries = [worker.receive() for _ in range(self.batch)]
                self.commits += 1
                worker.move(deliveries)
                if self.protocol is Amqp10:
                    worker.connection.grant(self.batch)


def relay_through_kills(protocol, count, batch, kills):
    bodies, commits_per_kill = kit.numbered(count), count // batch // kills
    with two_groups(3) as (cluster, node), concurrent.futures.ThreadPoolExecutor(1) as pool:
        publish_through(node, "source", bodies)
        relay = Relay(protocol, cluster, batch)
        job = pool.submit(relay.run)
        try:
            for victim in (cluster.nodes * kills)[:kills]:
                goal = relay.commits + commits_per_kill // 2
                relay.permits.release(commits_per_kill)
                kit.wait_for("the relay is busy", lambda: relay.commits >= goal or job.done(), 60, interval=0.001)
                kit.kill_and_start(cluster, victim)
            relay.permits.release(count)
            kit.wait_for("the source is empty", lambda: job.done() or kit.queue_facts(node, "source").get("messages") == 0, 120)
        finally:
            relay.stopped.set()
            relay.permits.release()
        with kit.connected(node) as connection:
            connection.call(1, "queue.delete", queue="source", if_empty=True)     # This also wakes the relay.
            job.result()
            kit.wait_for("no commit is open", lambda: not any(kit.metric(one, "warren_transactions_prepared") for one in cluster.nodes))
            assert count_ready(node, "target") == count
            assert sorted(kit.bodies_of(kit.consume(connection, "target", count))) == sorted(bodies)


@for_each(PROTOCOLS)
def test_relay(protocol):
    """A relay moves 3,000 messages through three node kills, and none is lost or duplicated"""
    relay_through_kills(protocol, 3000, 20, 3)


@pytest.mark.long
@pytest.mark.limit(900)
@for_each(PROTOCOLS)
def test_long_relay(protocol):
    """A relay moves 100,000 messages through twenty node kills, and none is lost or duplicated"""
    relay_through_kills(protocol, 100_000, 100, 20)


@for_each(PROTOCOLS)
def test_full_target(protocol):
    """If the target has room for only some of the messages, none is stored and none is acknowledged"""
    with two_groups(1) as (_, node):
        set_policy(node, "target", {"max-length": 2, "overflow": "reject-publish"})
        publish_through(node, "source", kit.numbered(3))
        with contextlib.closing(subscriber(protocol, node)) as worker, pytest.raises((amqp.Closed, amqp.ChannelClosed)):
            worker.move([worker.receive() for _ in range(3)])
        kit.wait_for("the input is back", lambda: count_ready(node, "source") == 3)
        assert count_ready(node, "target") == 0


def test_large_commit():
    """A commit of large and small messages for queues and a stream stores all of them in order, or none"""
    bodies = [b"%d" % number + b"." * (1 << 20 if number % 100 == 0 else 100) for number in range(2000)]
    queues = "source", "target", "log"

    def commit(node):
        with kit.connected(node) as connection:
            connection.call(1, "tx.select")
            for body in bodies:
                connection.publish(1, "amq.fanout", "", body)
            connection.call(1, "tx.commit", timeout=kit.PATIENCE)

    with two_groups(3) as (_, node), kit.connected(node) as reader:
        kit.declare(reader, "log", arguments={"x-queue-type": "stream"})
        kit.declare(reader, "full", arguments={"x-max-length": 1, "x-overflow": "reject-publish"})
        for queue in *queues, "full":
            reader.call(1, "queue.bind", queue=queue, exchange="amq.fanout")
        with pytest.raises(amqp.ChannelClosed):
            commit(node)
        reader.call(1, "queue.delete", queue="full")
        commit(node)
        assert [count_ready(node, queue) for queue in queues] == [len(bodies)] * 3
        assert kit.bodies_of(kit.consume(reader, "target", len(bodies))) == bodies
        reader.call(1, "basic.qos", prefetch_count=len(bodies))
        reader.call(1, "basic.consume", queue="log", arguments={"x-stream-offset": "first"})
        assert [reader.poll(kit.PATIENCE).body for _ in bodies] == bodies


def bind_all(connection, queues, **arguments):
    for queue in queues:
        kit.declare(connection, queue, arguments=arguments)
        connection.call(1, "queue.bind", queue=queue, exchange="amq.fanout")


def test_copies_exceed_the_memory():
    """Concurrent commits whose copies for many Raft groups exceed the memory succeed, and stay below the watermark"""
    watermark_mib, queues, streams = 160, [f"copy.{number}" for number in range(6)], ["log.0", "log.1"]
    settings = {"shards": 1, "cluster.groups": 8, "vm_memory_high_watermark.absolute": watermark_mib << 20}
    if kit.is_sanitized():
        del settings["vm_memory_high_watermark.absolute"]   # A sanitizer's memory would raise the alarm.
    bodies = [b"%d" % number + b"." * 100_000 for number in range(100)]

    def commit(_):
        with kit.connected(node) as connection:
            connection.call(1, "tx.select")
            for body in bodies:
                connection.publish(1, "amq.fanout", "", body)
            connection.call(1, "tx.commit", timeout=120)

    with kit.cluster(nodes=1, settings=settings) as cluster, kit.connected(node := cluster.nodes[0]) as reader:
        bind_all(reader, queues)
        bind_all(reader, streams, **{"x-queue-type": "stream"})
        with concurrent.futures.ThreadPoolExecutor(2) as pool:
            list(pool.map(commit, range(2)))
        assert kit.is_sanitized() or peak_memory(node) < watermark_mib
        assert {count_ready(node, queue) for queue in queues + streams} == {2 * len(bodies)}
        assert kit.bodies_of(kit.consume(reader, queues[0], 2 * len(bodies))) == 2 * bodies
        reader.call(1, "basic.qos", prefetch_count=len(bodies))
        reader.call(1, "basic.consume", queue=streams[0], arguments={"x-stream-offset": "first"})
        assert [reader.poll(kit.PATIENCE).body for _ in bodies] == bodies


@pytest.mark.long
@pytest.mark.timed
def test_commit_while_memory_stays_short():
    """A large commit does not pause when no checkpoint could end the shortage of memory"""
    queues, bodies = [f"copy.{number}" for number in range(8)], [b"." * 100_000] * 100
    settings = {"shards": 1, "cluster.groups": 8, "total_memory_available_override_value": "512MiB"}
    with kit.cluster(nodes=1, settings=settings) as cluster, contextlib.ExitStack() as stack:
        node = cluster.nodes[0]
        if kit.is_sanitized():
            pytest.skip("A sanitizer's memory would raise the alarm.")
        client = stack.enter_context(kit.connected(node))
        bind_all(client, queues)
        client.call(1, "tx.select")
        for body in bodies:
            client.publish(1, "amq.fanout", "", body)
        client.call(1, "basic.qos")
        with pytest.raises(amqp.ChannelClosed, match="no memory"):
            while True:
                hoarder = stack.enter_context(kit.connected(node))
                hoarder.call(1, "tx.select")
                for body in bodies:
                    hoarder.publish(1, "", queues[0], body)
                hoarder.call(1, "basic.qos")
        began = time.monotonic()
        client.call(1, "tx.commit", timeout=120)
        kit.check_duration("the commit", time.monotonic() - began, 15)
        assert {count_ready(node, queue) for queue in queues} == {len(bodies)}


def test_commit_beyond_the_bound():
    """A commit of over a million copies is refused, and neither stores nor acknowledges anything"""
    queues = [f"copy.{number}" for number in range(200)]
    with two_groups(1) as (_, node), kit.connected(node) as admin, kit.connected(node) as client:
        bind_all(admin, queues)
        kit.publish(admin, "source", [b"input"])
        delivery = client.call(1, "basic.get", queue="source")
        client.call(1, "tx.select")
        client.ack(1, delivery.fields["delivery_tag"])
        for _ in range((1 << 20) // len(queues) + 1):
            client.publish(1, "amq.fanout", "", b".")
        with pytest.raises(amqp.ChannelClosed, match="too many messages"):
            client.call(1, "tx.commit")
        kit.wait_for("the input returns", lambda: ready(admin, "source") == 1)
        assert {ready(admin, queue) for queue in queues} == {0}


@pytest.mark.parametrize("counts", [pytest.param([500] * 3, id="waiting"), pytest.param([5300], id="refused", marks=pytest.mark.long)])
def test_commits_for_many_queues(counts):
    """Commits for many queues wait for each other, and one that STOMP finds too large halfway is rolled back"""
    queues = [f"copy.{number}" for number in range(200)]
    with two_groups(1) as (_, node), kit.connected(node) as admin, contextlib.ExitStack() as stack:
        bind_all(admin, queues)
        clients = [stack.enter_context(contextlib.closing(Stomp(node).connection)) for _ in counts]
        for client, count in zip(clients, counts):
            client.send("BEGIN", {"transaction": "t"})
            for _ in range(count):
                client.send("SEND", {"destination": "/exchange/amq.fanout", "transaction": "t"}, b".")
        if len(counts) == 1:
            clients[0].send("COMMIT", {"transaction": "t"})
            assert b"No frame of the transaction has taken effect" in clients[0].next().body
            assert {ready(admin, queue) for queue in queues} == {0}
            return
        with concurrent.futures.ThreadPoolExecutor(len(clients)) as pool:
            list(pool.map(lambda client: client.call("COMMIT", {"transaction": "t"}), clients))
        assert {ready(admin, queue) for queue in queues} == {sum(counts)}


def test_stomp_commit_of_a_half_message():
    """A STOMP transaction opens and ends half messages together with its other frames, or not at all"""
    with two_groups(1) as (_, node), contextlib.closing(Stomp(node).connection) as client:
        def commit(*halves):
            client.send("BEGIN", {"transaction": "t"})
            client.send("SEND", {"destination": "/amq/queue/source", "transaction": "t"})
            for verb, name in halves:
                client.send("SEND", {"destination": "/amq/queue/target", "transaction": "t", f"x-half-{verb}": name})
            client.call("COMMIT", {"transaction": "t"})

        commit(("message", "a"), ("message", "b"))
        assert (count_ready(node, "source"), count_ready(node, "target")) == (1, 0)
        commit(("commit", "a"), ("message", "c"), ("commit", "c"))
        wait_for_depth(node, "target", 2)
        with pytest.raises(amqp.Closed, match="rolled back"):
            commit(("rollback", "b"), ("commit", "b"))
        assert count_ready(node, "source") == 2
        assert len(node.get_json("/api/half-messages")) == 1


def test_close_right_after_the_commit():
    """An AMQP 0-9-1 client that closes its connection without waiting for commit-ok still gets its messages stored"""
    with two_groups(1) as (_, node), kit.connected(node) as connection:
        connection.call(1, "tx.select")
        for queue in "source", "target":
            connection.publish(1, "", queue, b".")
        connection.send(1, "tx.commit")
        connection.send(0, "connection.close", reply_code=200)
        connection.flush()
        wait_for_depth(node, "source", 1)
        wait_for_depth(node, "target", 1)
        connection.abort()


def test_stomp_commit_without_a_receipt():
    """A client that disconnects right after its COMMIT still gets its messages stored"""
    with two_groups(1) as (_, node):
        client = Stomp(node).connection
        frames = [stomp_client.encode("BEGIN", {"transaction": "t"})]
        for queue in "source", "target":
            frames.append(stomp_client.encode("SEND", {"destination": f"/amq/queue/{queue}", "transaction": "t"}))
        node.process.send(signal.SIGSTOP)   # It will find the commit and the end of the connection together.
        client.write(b"".join(frames) + stomp_client.encode("COMMIT", {"transaction": "t"}))
        client.abort()
        node.process.send(signal.SIGCONT)
        wait_for_depth(node, "source", 1)
        wait_for_depth(node, "target", 1)
