"""Disks that lie, tear and fill up: the node says so and leaves, the cluster goes on, nothing confirmed is lost."""

import contextlib
import subprocess
import threading
import time

import pytest

import kit
from disk_kit import SMALL_WAL, flip_bit, occupy, small_disk, small_disks
from queue_kit import fill

COUNT = 600
PORTION = 60
BODY = b"y" * 2000


def body(at):
    return b"%d " % at + BODY


def wanted(count):
    return [body(at) for at in range(count)]


def written_end(path):
    """Offset behind the last byte that is not zero: files are longer than what was written."""
    return len(path.read_bytes().rstrip(b"\0"))


def log_file(node):
    """The log file that holds most of what was written."""
    return max((node.dir / "data").glob("shard-0/log/*.wal"), key=written_end)


def fill_in_portions(cluster, queue, count=COUNT, written_by=None):
    """In portions, each of which a node has written before the next: what its very last flush has written looks torn when it is
    damaged, so the middle must not lie in it."""
    with kit.connected(cluster.nodes[0]) as connection:
        kit.declare(connection, queue)
        messages = wanted(count)
        for at in range(0, count, PORTION):
            kit.publish(connection, queue, messages[at:at + PORTION])
            if written_by:
                kit.wait_for(f"{written_by.name} has written it", lambda: kit.has_all(written_by, queue))


def check_goes_on(cluster, node, queue):
    """The others serve: one more message in, and it is confirmed."""
    with kit.connected(kit.others(cluster, node)[0]) as connection:
        kit.publish(connection, queue, [b"goes on"])


def wait_end(node, timeout=kit.PATIENCE):
    assert node.process.wait_gone(timeout), f"{node.name} still runs"


def test_flipped_bit_in_the_log_is_named():
    """A flipped bit in the middle of the log: the node names file and offset, and rejoins as a new member"""
    with kit.cluster() as cluster:
        node = cluster.nodes[1]
        fill_in_portions(cluster, "flip", written_by=node)
        kit.kill(node)
        path = log_file(node)
        flip_bit(path, written_end(path) // 2)
        before = len(kit.read_log(node))
        kit.start(cluster, node, timeout=90)
        words = kit.read_log(node)[before:]
        assert path.name in words and "offset" in words, f"the line does not name file and offset: {words}"
        assert "node admitted" in words, "the node has not become a new member"
        check_goes_on(cluster, node, "flip")
        with kit.connected(cluster.nodes[0]) as connection:
            events = kit.consume(connection, "flip", COUNT + 1)
            assert kit.bodies_of(events) == wanted(COUNT) + [b"goes on"], "the messages are not those that were sent"


def test_torn_last_record_starts():
    """A torn last record: the node starts, and nothing confirmed is lost"""
    with kit.cluster() as cluster:
        fill_in_portions(cluster, "torn")
        node = cluster.nodes[2]
        kit.kill(node)
        path = log_file(node)
        end = written_end(path)
        with open(path, "r+b") as file:
            file.seek(end - 5)
            file.write(b"\xff" * 700)
        kit.start(cluster, node)
        check_goes_on(cluster, node, "torn")
        with kit.connected(node) as connection:
            events = kit.consume(connection, "torn", COUNT + 1)
            assert kit.bodies_of(events) == wanted(COUNT) + [b"goes on"], "the messages are not those that were sent"


@pytest.mark.limit(180)
def test_full_disk_waits():
    """A disk that is full, without an alarm: the node says so and waits, the cluster goes on; with room again so does the node"""
    count = 24000
    with kit.cluster(settings={**SMALL_WAL, "disk_free_limit.absolute": 0}) as cluster:
        fill_in_portions(cluster, "full", 10)
        node = cluster.nodes[2]
        kit.terminate(node)
        with small_disk(node, "24m"):
            kit.start(cluster, node)
            with kit.connected(cluster.nodes[0]) as connection:
                books, longest = kit.Publisher(connection), 0.0
                for at in range(10, count):
                    began = time.monotonic()
                    books.send("full", body(at))
                    books.settle(300)
                    longest = max(longest, time.monotonic() - began)
                books.settle()
                assert not books.nacked, f"{len(books.nacked)} messages were nacked"
            line = kit.wait_for("it says that its disk is full", lambda: next(
                (line for line in kit.read_log(node).splitlines() if "waits_for_room" in line), None))
            print(f"{line}\nlongest wait for a confirm: {longest * 1000:.0f} ms")
            assert "o space" in line, f"the line does not say that the disk is full: {line}"
            subprocess.run(["mount", "-o", "remount,size=400m", str(node.dir / "data")], check=True)
            kit.wait_for("the node has caught up", lambda: kit.queue_facts(node, "full")["messages"] == count, 60)
            with kit.connected(node) as connection:
                events = kit.consume(connection, "full", count)
                assert kit.bodies_of(events) == wanted(count), "the messages are not those that were sent"


@pytest.mark.long
@pytest.mark.limit(180)
def test_stream_consumer_on_a_full_disk():
    """A node that cannot store a stream's messages gets them from the leader for its consumers"""
    bodies = [b"%d" % at + bytes(200000) for at in range(150)]
    with kit.cluster(settings={**SMALL_WAL, "shards": 1, "disk_free_limit.absolute": 0}) as cluster:
        node = cluster.nodes[2]
        kit.terminate(node)
        with small_disk(node, "24m"):
            kit.start(cluster, node)
            with kit.connected(cluster.nodes[0]) as connection, kit.connected(node) as reader:
                kit.declare(connection, "events", arguments={"x-queue-type": "stream"})
                kit.lead(cluster, "events", cluster.nodes[0])
                reader.call(1, "basic.qos", prefetch_count=len(bodies))
                reader.call(1, "basic.consume", queue="events", arguments={"x-stream-offset": "first"})
                for one in bodies:
                    kit.publish(connection, "events", [one])
                    assert (event := reader.poll(60)) and event.body == one, f"message {one[:3]}"


def is_low(node):
    return kit.metric(node, "rabbitmq_alarms_free_disk_space_watermark") > 0


@contextlib.contextmanager
def blocked_publishers(cluster, queue, count, size):
    """Several clients that publish as fast as they can until the alarm stops them; gives their books."""
    with contextlib.ExitStack() as stack:
        connections = [stack.enter_context(kit.connected(cluster.nodes[at % 3])) for at in range(count)]
        books, sent, end = [kit.Publisher(connection) for connection in connections], 0, time.monotonic() + 90
        while not any(connection.blocked for connection in connections):
            assert time.monotonic() < end, f"no alarm after {sent} messages"
            for each in books:
                for _ in range(8):
                    each.send(queue, b"%08d" % sent + bytes(size))
                    sent += 1
                each.take(0)
        yield books


@contextlib.contextmanager
def kept_going(books):
    """Meanwhile publishers send what their sockets did not take yet, and book their confirms."""
    stopping = threading.Event()

    def go_on():
        while not stopping.wait(0.02):
            for each in books:
                while each.take(0):
                    pass

    thread = threading.Thread(target=go_on)
    thread.start()
    try:
        yield
    finally:
        stopping.set()
        thread.join()


def fill_and_drain(megabytes, publishers, size, settings):
    with kit.cluster(settings={**settings, "disk_free_limit.absolute": f"{megabytes // 8}MiB"}) as cluster, \
            contextlib.ExitStack() as disks:
        with kit.connected(cluster.nodes[0]) as connection:
            kit.declare(connection, "filled")
        kit.terminate(*cluster.nodes)
        for node in cluster.nodes:
            disks.enter_context(small_disk(node, f"{megabytes}m"))
        kit.start(cluster, *cluster.nodes)
        pids = [node.process.pid() for node in cluster.nodes]
        with blocked_publishers(cluster, "filled", publishers, size) as books, kit.connected(cluster.nodes[1]) as consumer:
            sent = sum(len(each.confirmed) + len(each.unconfirmed) for each in books)
            print(f"blocked after {sent} messages, {sent * size >> 20} MiB")
            # What was under way when the alarm came arrives as consumers make room.
            with kept_going(books):
                seen = {event.body[:8] for event in kit.consume(consumer, "filled", sent, timeout=100)}
            assert len(seen) == sent, "messages that came"
            kit.wait_for("publishers may go on", lambda: not any(map(is_low, cluster.nodes)), 60)
            for each in books:
                each.settle()
                assert not each.nacked, "a message was nacked"
            kit.publish(consumer, "filled", [b"goes on"])
            assert [node.process.pid() for node in cluster.nodes] == pids, "the nodes that run"


@pytest.mark.limit(240)
def test_equal_disks_fill_together():
    """Three nodes whose disks fill under load at the same time: publishers wait, consumers drain, publishers go on; no node leaves"""
    fill_and_drain(96, 6, 20000, SMALL_WAL)


@pytest.mark.long
@pytest.mark.heavy
@pytest.mark.limit(900)
def test_large_equal_disks_fill_together():
    """The same with disks of 600 MB, 30 publishers and the usual sizes of logs"""
    fill_and_drain(600, 30, 100000, {})


@pytest.mark.extended
@pytest.mark.limit(240)
def test_start_on_a_full_disk_without_a_member():
    """A node has neither free space nor a reserve, and another is down. Consumers continue"""
    with kit.cluster(settings={**SMALL_WAL, "disk_free_limit.absolute": "8MiB"}) as cluster:
        first, full, _ = cluster.nodes
        fill(first, "found", wanted(10))
        kit.terminate(*cluster.nodes)
        (full.dir / "data/reserve").unlink(missing_ok=True)
        with small_disk(full, "64m"):
            occupy(full)
            first.start()
            full.start()
            cluster.wait_ready(kit.PATIENCE, [1, 2])
            with kit.connected(first) as consumer:
                assert kit.bodies_of(kit.consume(consumer, "found", 10)) == wanted(10)


def test_an_empty_node_is_small_and_drains_on_a_full_disk():
    """A node takes under 20 MiB until it has traffic. If another program then fills the disk, its messages can be consumed one by one"""
    def size():
        return sum(path.stat().st_blocks * 512 for path in (node.dir / "data").rglob("*"))
    bodies = [b"%d" % at for at in range(3000)]
    with kit.cluster(1) as cluster:
        node, = cluster.nodes
        with small_disks(cluster, {node: "256m"}):
            fill(node, "few", bodies)
            kit.wait_for("the reserve", (node.dir / "data/reserve").exists)
            assert size() < 20 << 20
            occupy(node)
            with kit.connected(node) as consumer:
                assert kit.bodies_of(kit.consume(consumer, "few", len(bodies), prefetch=2)) == bodies
                kit.wait_for("the queue is empty", lambda: node.get_json("/api/queues/%2F/few").get("messages") == 0)


@pytest.mark.limit(240)
def test_start_on_full_disks():
    """All nodes start on disks without a free byte: publishers wait, consumers drain and make room"""
    count = 2000
    with kit.cluster(settings={**SMALL_WAL, "disk_free_limit.absolute": "8MiB"}) as cluster, contextlib.ExitStack() as disks:
        with kit.connected(cluster.nodes[0]) as connection:
            kit.declare(connection, "found")
        kit.terminate(*cluster.nodes)
        for node in cluster.nodes:
            disks.enter_context(small_disk(node, "64m"))
        kit.start(cluster, *cluster.nodes)
        fill_in_portions(cluster, "found", count)
        kit.kill(*cluster.nodes)
        for node in cluster.nodes:
            occupy(node)
        kit.start(cluster, *cluster.nodes)
        with kit.connected(cluster.nodes[0]) as publisher, kit.connected(cluster.nodes[1]) as consumer:
            books = kit.Publisher(publisher)
            books.send("found", b"waits")
            kit.wait_for("connection.blocked", lambda: publisher.poll(0.05) or publisher.blocked)
            events = kit.consume(consumer, "found", count, timeout=60)
            assert kit.bodies_of(events) == wanted(count), "the messages are not those that were sent"
            consumer.call(1, "queue.delete", queue="found")
            for node in cluster.nodes:
                (node.dir / "data" / "somebody_else").unlink()
            kit.wait_for("publishers may go on", lambda: not any(map(is_low, cluster.nodes)), 60)
