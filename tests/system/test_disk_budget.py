"""Warren does not fill its own disk, and a disk that another program has filled drains."""

import contextlib
import os
import shutil
import subprocess
import threading
import time

import pytest

import kit
from backup_kit import ctl, start
from disk_kit import DISK_FREE_LIMIT, SMALL_BUDGET, pass_through, small_disk, small_disks
from queue_kit import STREAM, fill, ready
from resource_kit import MIB
from standby_kit import bring_up, pair, two_sites, wait_caught_up


@contextlib.contextmanager
def with_small_disk(nodes, settings=None):
    """Only the last node has a small disk, and clients use the first."""
    with kit.cluster(nodes=nodes, settings={**SMALL_BUDGET, **(settings or {})}) as cluster:
        small = cluster.nodes[-1]
        kit.terminate(small)
        with small_disk(small, "48m"):
            kit.start(cluster, small)
            yield cluster, small


def segment_bytes(node):
    """Returns the size of the queues' segments, with the log files that they borrow from. Hard links count once."""
    sizes = {}
    for path in node.dir.glob("data/groups/*/*.seg*"):
        with contextlib.suppress(FileNotFoundError):
            status = path.stat()
            sizes[status.st_ino] = status.st_size
    return sum(sizes.values())


@contextlib.contextmanager
def repeating(action):
    stop = threading.Event()

    def repeat():
        while not stop.wait(0.01):
            action()

    thread = threading.Thread(target=repeat)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()


def free_bytes(node):
    return shutil.disk_usage(node.dir / "data").free


def wait_for_advice(node, text):
    """An alarm can end and begin again while checkpoints run."""
    kit.wait_for(f"recover says {text!r}", lambda: text in start(node.http_port, "recover").communicate()[1], interval=1)


def declare_fan_out(client, count, arguments):
    for number in range(count):
        kit.declare(client, f"target-{number}", arguments=arguments)
        client.call(1, "queue.bind", queue=f"target-{number}", exchange="amq.fanout")


@pytest.mark.parametrize("way", ["published", "dead_lettered"])
def test_fan_out_to_streams(way):
    """2 MB for 40 streams stop near the limit of one node's disk, and the rest arrives when streams are deleted"""
    count = 200
    with with_small_disk(3) as (cluster, small), kit.connected(cluster.nodes[0]) as client, kit.connected(cluster.nodes[0]) as operator:
        declare_fan_out(client, 40, STREAM)
        kit.declare(client, "source", arguments={"x-message-ttl": 0, "x-dead-letter-exchange": "amq.fanout"})
        publisher, seen = kit.Publisher(client), []

        def publish_until(condition):
            while publisher.tags[1] < count and len(publisher.unconfirmed) < 10:
                publisher.send("source", bytes(10000), exchange="amq.fanout" if way == "published" else "")
            while publisher.take(0):
                pass
            return condition()

        with repeating(lambda: seen.append(free_bytes(small))):
            # The alarm lasts up to one and a half times the limit, so trimming the log can free space without ending it.
            near = DISK_FREE_LIMIT * 3 // 2 + MIB
            kit.wait_for("the alarm", lambda: publish_until(lambda: free_bytes(small) < near and "alarm set" in kit.read_log(small)))
            for number in range(1, 40):
                operator.call(1, "queue.delete", queue=f"target-{number}")
            kit.wait_for("all replies", lambda: publish_until(lambda: len(publisher.confirmed) + len(publisher.nacked) == count))
        kit.wait_for("all messages", lambda: kit.queue_facts(cluster.nodes[0], "target-0")["messages"] == count)
        assert min(seen) >= DISK_FREE_LIMIT // 2, "the least free space"


@pytest.mark.parametrize("other_program", [False, True])
def test_dead_letters_drain_during_an_alarm(other_program):
    """A backlog that expires on a full disk reaches its consumer, and its publisher waits without a timeout"""
    with with_small_disk(1, {"publish_timeout_ms": 1000}) as (_, node), kit.connected(node) as client, kit.connected(node) as worker:
        kit.declare(client, "work")
        kit.declare(client, "retry", arguments={"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "work"})
        bodies = [b"%*d" % (100000, number) for number in range(200)]
        kit.publish(client, "retry", bodies, window=5)
        kit.wait_for("a checkpoint", lambda: segment_bytes(node) > 18 * MIB)
        publisher = kit.Publisher(client)
        publisher.send("work", bytes(10 * MIB))
        kit.wait_for("the publish waits", lambda: not publisher.take(0.1) and "disk publish_waits" in kit.read_log(node))
        filler = node.dir / "data" / "other.log"
        filler.write_bytes(bytes(free_bytes(node) - (DISK_FREE_LIMIT * 9 // 16 if other_program else DISK_FREE_LIMIT)))
        ctl(node, "set_policy", "expire", "^retry$", '{"message-ttl": 0, "max-length": 0}')
        assert [event.body for event in kit.consume(worker, "work", len(bodies), prefetch=10)] == bodies
        subprocess.run(["mount", "-o", "remount,size=128m", node.dir / "data"], check=True)
        kit.wait_for("the confirm", lambda: not publisher.take(0.1) and publisher.confirmed)
        assert not publisher.nacked


@pytest.mark.extended
@pytest.mark.limit(600)
@pytest.mark.parametrize("batch", [1, 10])
def test_a_fan_out_of_dead_letters_outlasts_rejections(batch):
    """Services with retry queues reject everything on a full disk, and receive all messages when they work again"""
    services, bodies = ["a", "b", "c"], [b"%*d" % (30000, number) for number in range(100)]
    with with_small_disk(1) as (_, node), kit.connected(node) as client, kit.connected(node) as worker:
        kit.declare(client, "source", arguments={"x-dead-letter-exchange": "amq.fanout"})
        worker.call(1, "basic.qos", prefetch_count=batch)
        for name in services:
            kit.declare(client, name, arguments={"x-dead-letter-exchange": "", "x-dead-letter-routing-key": f"retry-{name}"})
            kit.declare(client, f"retry-{name}",
                        arguments={"x-message-ttl": 500, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": name})
            client.call(1, "queue.bind", queue=name, exchange="amq.fanout")
            worker.call(1, "basic.consume", queue=name, consumer_tag=name)
        kit.publish(client, "source", bodies, window=5)
        (node.dir / "data" / "other.log").write_bytes(bytes(free_bytes(node) - DISK_FREE_LIMIT * 7 // 8))
        received, seen, outage_end = {name: [] for name in services}, [], time.monotonic() + 15

        def reject():
            if event := worker.poll(0.1):
                worker.send(1, "basic.reject", delivery_tag=event.fields["delivery_tag"], requeue=False)
            return time.monotonic() > outage_end or "disk forwarding_" in kit.read_log(node)

        def acknowledge():
            while event := worker.poll(0.1):
                events = received[event.fields["consumer_tag"]]
                events.append(event)
                for done in events[-batch:] if len(events) % batch == 0 else []:
                    worker.ack(1, done.fields["delivery_tag"])
            return all(len(events) >= len(bodies) for events in received.values())

        with repeating(lambda: seen.append(free_bytes(node))):
            ctl(node, "set_policy", "release", "^source$", '{"max-length": 0}')
            kit.wait_for("the end of the outage", reject, timeout=kit.seconds(120), interval=0)
            kit.wait_for("all messages", acknowledge, timeout=kit.seconds(400))
        assert all(sorted(kit.bodies_of(events)) == bodies for events in received.values())
        assert min(seen) >= DISK_FREE_LIMIT // 8, "the least free space"


def test_recover_names_waiting_dead_letters(node):
    """During an alarm, it names the queue that holds them"""
    with kit.connected(node) as client:
        kit.declare(client, "full", arguments={"x-max-length": 0, "x-overflow": "reject-publish"})
        kit.declare(client, "source", arguments={"x-message-ttl": 0, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "full"})
        kit.publish(client, "source", [b"without space"])
    ctl(node, "set_disk_free_limit", 1 << 50)
    wait_for_advice(node, "Queue 'source' in vhost '/': Dead letters wait")


def test_space_is_kept_for_a_large_dead_letter():
    """Also after a restart, publishers stop early enough for it, so the messages behind it drain"""
    with with_small_disk(1) as (cluster, node):
        with kit.connected(node) as client:
            kit.declare(client, "work")
            fill(client, "retry", [bytes(6 * MIB), b"small"], arguments={"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "work"})
        kit.wait_for("a checkpoint", lambda: segment_bytes(node) > 6 * MIB)
        kit.restart(cluster, node)
        client = kit.connect(node, heartbeat=0)
        publisher = kit.Publisher(client)
        while not publisher.unconfirmed:
            publisher.send("retry", bytes(50000))
            publisher.take(3)
        client.abort()
        ctl(node, "set_policy", "release", "^retry$", '{"max-length": 0}')
        with kit.connected(node) as worker:
            worker.call(1, "basic.qos", prefetch_count=2)
            worker.call(1, "basic.consume", queue="work")
            for size in 6 * MIB, 5:
                event = worker.poll(kit.seconds(120))
                assert len(event.body) == size
                worker.ack(1, event.fields["delivery_tag"])


def leave_free(node, size):
    """Another program takes the rest of the disk."""
    (node.dir / "data" / "other.log").write_bytes(bytes(max(0, free_bytes(node) - size)))


def test_a_large_dead_letter_reaches_a_stream():
    """No consumer empties a stream, but a move needs no empty target"""
    bodies = [bytes(MIB), b"small"]
    with with_small_disk(1) as (_, node), kit.connected(node) as client:
        kit.declare(client, "dead", arguments=STREAM)
        fill(client, "source", bodies, arguments={"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"})
        kit.wait_for("a checkpoint", lambda: segment_bytes(node) > MIB)
        leave_free(node, DISK_FREE_LIMIT * 3 // 4)
        kit.wait_for_log(node, "alarm set")
        ctl(node, "set_policy", "release", "^source$", '{"max-length": 0}')
        kit.wait_for("both messages", lambda: kit.queue_facts(node, "dead")["messages"] == len(bodies))


def test_a_fan_out_reaches_clients_that_poll():
    """All copies do not fit at once, and the queues have no consumers, but basic.get takes each copy away"""
    bodies, received = [b"%*d" % (200000, number) for number in range(2)], {f"target-{number}": [] for number in range(20)}
    with with_small_disk(1) as (_, node), kit.connected(node) as client:
        declare_fan_out(client, len(received), {})
        fill(client, "source", bodies, arguments={"x-dead-letter-exchange": "amq.fanout"})
        leave_free(node, DISK_FREE_LIMIT * 5 // 8)
        kit.wait_for_log(node, "alarm set")
        ctl(node, "set_policy", "release", "^source$", '{"max-length": 0}')

        def poll():
            for queue, got in received.items():
                got += kit.bodies_of(iter(lambda: kit.get(client, queue), None))
            return all(got == bodies for got in received.values())

        kit.wait_for("all copies", poll)


def test_a_partial_purge_ends_the_alarm():
    """Segments are compacted one at a time if each needs more space than the grants leave"""
    with with_small_disk(1, {"cluster.groups": 1, "checkpoint.log_bytes": 6 * MIB}) as (_, node), kit.connected(node) as operator:
        for queue in "kept", "purged":
            kit.declare(operator, queue)
        with kit.connected(node) as client:
            for _ in range(50):
                kit.publish(client, "kept", [bytes(60000)])
                kit.publish(client, "purged", [bytes(60000)] * 4)
        (node.dir / "data" / "other.log").write_bytes(bytes(free_bytes(node) - DISK_FREE_LIMIT * 5 // 8))
        operator.call(1, "queue.purge", queue="purged")
        kit.wait_for("the space is free", lambda: free_bytes(node) > DISK_FREE_LIMIT * 3 // 2, timeout=kit.seconds(120))
        assert len(kit.consume(operator, "kept", 50)) == 50


def test_a_message_that_cannot_fit():
    """It is not stored, other publishers continue, and it is dropped when its client leaves"""
    with with_small_disk(1) as (_, node), kit.connected(node) as other:
        kit.declare(other, "work")
        client = kit.connect(node)
        publisher = kit.Publisher(client)
        publisher.send("work", bytes(25 * MIB))
        kit.wait_for("the warning", lambda: not publisher.take(0.1) and "disk publish_waits" in kit.read_log(node))
        wait_for_advice(node, f"did not fit on the disk of {node.name}")
        kit.publish(other, "work", [b"small"])
        client.abort()
        kit.wait_for_log(node, "disk publishes_dropped")
        assert kit.get(other, "work").body == b"small"
        assert kit.get(other, "work") is None
        assert "No space left" not in kit.read_log(node)


def test_drains_while_another_program_takes_every_byte():
    """The node restarts, records acks and deletes segments without any free space, and then accepts publishes again"""
    bodies = [b"%*d" % (100000, number) for number in range(150)]
    with with_small_disk(1) as (cluster, node), open(node.dir / "data" / "other.log", "wb", buffering=0) as other:
        def fill():
            with contextlib.suppress(OSError):
                while True:
                    other.write(bytes(MIB))

        with kit.connected(node) as client:
            kit.declare(client, "backlog")
            kit.publish(client, "backlog", bodies, window=5)
        fill()
        before = other.tell()
        with repeating(fill):
            kit.wait_for_log(node, "alarm set")
            kit.kill_and_start(cluster, node)
            wait_for_advice(node, "has a disk alarm")
            with kit.connected(node) as client:
                assert [event.body for event in kit.consume(client, "backlog", len(bodies), prefetch=10)] == bodies
            kit.wait_for("the segments are deleted", lambda: not list(node.dir.glob("data/groups/*/*.seg")))
        os.ftruncate(other.fileno(), before)
        with kit.connected(node) as client:
            kit.publish(client, "backlog", [b"again"])


def test_a_fan_out_is_charged_to_the_quota(node):
    """A burst for 50 queues stops soon after the quota of its vhost"""
    ctl(node, "set_vhost_limits", '{"max-storage-bytes": 10000000}')
    with kit.connected(node) as operator:
        declare_fan_out(operator, 50, {})
        client = kit.connect(node)
        publisher = kit.Publisher(client)

        def publish_until_blocked():
            while publisher.take(0.2 if publisher.unconfirmed else 0) or not publisher.unconfirmed:
                if not publisher.unconfirmed:
                    publisher.send("", bytes(20000), exchange="amq.fanout")
            return "quota_reached" in kit.read_log(node)

        kit.wait_for("the quota is reached", publish_until_blocked)
        assert 10 <= ready(operator, "target-0") <= 25
        wait_for_advice(node, "has reached its storage quota")
        client.abort()


def test_a_burst_stops_at_the_quota(node):
    """Messages that arrive in one read wait at the quota, and none is lost"""
    ctl(node, "set_vhost_limits", '{"max-storage-bytes": 1000000}')
    with kit.connected(node) as operator, kit.connected(node) as client:
        declare_fan_out(operator, 200, {})
        publisher = kit.Publisher(client)
        for _ in range(50):
            publisher.send("", bytes(1000), exchange="amq.fanout")
        kit.wait_for("the quota is reached", lambda: not publisher.take(0.1) and "quota_reached" in kit.read_log(node))
        assert ready(operator, "target-0") < 16
        ctl(node, "clear_vhost_limits")
        kit.wait_for("all confirms", lambda: not publisher.take(0.1) and len(publisher.confirmed) == 50)
        assert ready(operator, "target-199") == 50


def test_a_returning_node_keeps_its_limit():
    """It stays behind while the others have a majority, and takes the space when its vote is needed"""
    bodies = [b"%*d" % (100000, number) for number in range(220)]
    with with_small_disk(3, {"disk_free_limit.absolute": 32 * MIB}) as (cluster, small):
        first, second = cluster.nodes[:2]
        with kit.connected(first) as client:
            kit.declare(client, "backlog")
            kit.lead(cluster, "backlog", first)
            kit.kill(small)
            kit.publish(client, "backlog", bodies, window=5)
        (small.dir / "data" / "other.log").write_bytes(bytes(max(0, free_bytes(small) - 30 * MIB)))
        kit.start(cluster, small)
        kit.wait_for("the transfer waits",
                     lambda: any(one.get("lacks_space") for one in first.get_json("/api/cluster/members")["catching_up"]))
        assert free_bytes(small) >= 16 * MIB
        kit.kill(second)
        kit.wait_for_log(small, "transfer_installed")
        with kit.connected(first) as client:
            assert [event.body for event in kit.consume(client, "backlog", len(bodies), prefetch=10)] == bodies


@pytest.mark.parametrize("remedy", ["space", "purge", "majority"])
def test_a_node_that_is_behind_declines_entries(remedy):
    """The leader's log has what the node has missed, and the node catches up by itself when it can or must"""
    bodies = [b"%*d" % (100000, number) for number in range(70)]
    with with_small_disk(3, {"disk_free_limit.absolute": 32 * MIB, "wal.size": 64 * MIB}) as (cluster, small):
        first, second = cluster.nodes[:2]
        with kit.connected(first) as client:
            kit.declare(client, "backlog")
            kit.lead(cluster, "backlog", first)
            kit.kill(small)
            kit.publish(client, "backlog", bodies, window=5)
            other_file = small.dir / "data" / "other.log"
            other_file.write_bytes(bytes(max(0, free_bytes(small) - 20 * MIB)))
            kit.start(cluster, small)
            kit.wait_for_log(small, "catch_up_waits")
            kit.wait_for_log(small, "transfer_write_failed")
            assert free_bytes(small) >= 16 * MIB
            if remedy == "space":
                other_file.unlink()
            elif remedy == "majority":
                kit.kill(second)
            else:
                client.call(1, "queue.purge", queue="backlog")
                bodies = []
            kit.wait_for("the node has caught up", lambda: kit.has_all(small, "backlog") and not any(
                one.get("lacks_space") for one in first.get_json("/api/cluster/members")["catching_up"]))
            assert remedy == "majority" or free_bytes(small) >= 16 * MIB
            assert [event.body for event in kit.consume(client, "backlog", len(bodies), prefetch=10)] == bodies


@pytest.mark.parametrize("streams", [0, 20])
def test_a_needed_node_keeps_its_bound(streams):
    """What it has missed does not fit even with its reserve. It says so, and the queues continue when space is added"""
    bodies = [b"%*d" % (100000, number) for number in range(600 // (streams or 1))]
    with with_small_disk(3, {"wal.size": 128 * MIB, "checkpoint.log_bytes": 64 * MIB, "cluster.groups": 1}) as (cluster, small):
        first, second = cluster.nodes[:2]
        with kit.connected(first) as client:
            declare_fan_out(client, streams or 1, STREAM if streams else {})
            kit.lead(cluster, "target-0", first)
            kit.publish(client, "", [b"before"], exchange="amq.fanout")
            kit.wait_for("the node is current", lambda: kit.has_all(small, "target-0"))
            kit.kill(small)
            kit.publish(client, "", bodies, exchange="amq.fanout", window=1)
        kit.kill(second)
        seen = []
        with repeating(lambda: seen.append(free_bytes(small))):
            small.start()
            kit.wait_for_log(small, "catch_up_waits")
            kit.wait_for("the checkpoint does not fit either", lambda: kit.read_log(small).count("transfer_write_failed") > 1)
        assert min(seen) >= DISK_FREE_LIMIT // 8, "the least free space"
        assert "waits_for_room" not in kit.read_log(small)
        subprocess.run(["mount", "-o", "remount,size=256m", small.dir / "data"], check=True)
        with kit.connected(first) as client:
            kit.wait_for("the node has caught up", lambda: kit.has_all(small, "target-0"), timeout=kit.seconds(60))
            kit.publish(client, "", [b"after"], exchange="amq.fanout")
        assert kit.queue_facts(first, "target-0")["messages"] == len(bodies) + 2


def test_a_returning_node_replaces_its_old_copy():
    """The new copy fits only in place of the old one, which the node gives up only while the others have a majority"""
    old, new = ([b"%s%*d" % (name, 100000, number) for number in range(230)] for name in (b"old", b"new"))
    with with_small_disk(3, {"cluster.groups": 1}) as (cluster, small):
        first, second = cluster.nodes[:2]
        with kit.connected(first) as client:
            kit.declare(client, "backlog")
            kit.lead(cluster, "backlog", first)
            kit.publish(client, "backlog", old, window=5)
            kit.wait_for("a checkpoint", lambda: segment_bytes(small) > 20 * MIB)
            kit.kill(small)
            client.call(1, "queue.purge", queue="backlog")
            kit.publish(client, "backlog", new, window=5)
        leave_free(small, DISK_FREE_LIMIT + 4 * MIB)
        kit.kill(second)
        small.start()
        kit.wait_for("two attempts", lambda: kit.read_log(small).count("transfer_write_failed") > 1)
        assert "replica replacing" not in kit.read_log(small) and segment_bytes(small) > 20 * MIB
        seen = []
        with repeating(lambda: seen.append(free_bytes(small))):
            kit.start(cluster, second)
            kit.wait_for_log(small, "replica rebuilt")
            kit.wait_for("the node has caught up", lambda: kit.has_all(small, "backlog"))
        assert min(seen) >= DISK_FREE_LIMIT // 8, "the least free space"
        kit.lead(cluster, "backlog", small)
        with kit.connected(small) as client:
            assert kit.bodies_of(kit.consume(client, "backlog", len(new), prefetch=10)) == new


@pytest.mark.long
def test_deduplication_keys_need_not_fit_twice():
    """A returning node fetches all keys again, and has space for them only in place of its own"""
    def send(numbers):
        for number in numbers:
            publisher.send("", b"", exchange="unique", headers={"x-deduplication-header": "%32d" % number})
            publisher.settle(200)
        publisher.settle()
        return {client.call(1, "queue.purge", queue=queue).fields["message_count"] for queue in queues}

    count, queues = 12000, [f"window-{number}" for number in range(40)]
    settings = {"cluster.groups": 1, "wal.size": 4 * MIB}
    with with_small_disk(3, settings) as (cluster, small), kit.connected(cluster.nodes[0]) as client:
        publisher = kit.Publisher(client)
        client.call(1, "exchange.declare", exchange="unique", type="x-message-deduplication", arguments={"x-cache-size": 2 * count})
        for queue in queues:
            kit.declare(client, queue)
            client.call(1, "queue.bind", queue=queue, exchange="unique")
        kit.declare(client, "traffic")
        for first in range(0, count, 1000):
            send(range(first, first + 1000))
        kit.wait_for("the node is current", lambda: kit.has_all(small, "traffic"))
        kit.kill(small)
        send(range(count, count + 100))
        for _ in range(12):
            pass_through(client, 50)
        leave_free(small, DISK_FREE_LIMIT + 2 * MIB)
        small.start()
        kit.wait_for_log(small, "replica rebuilt")
        kit.lead(cluster, "traffic", small)
        assert send([0, count // 2, count, 2 * count]) == {1}, "only the last key is new"


@pytest.mark.parametrize("copies_mib", [11, 30])
def test_new_streams_leave_the_bound_of_a_returning_node(copies_mib):
    """The node cannot know how many copies a missed message has. It catches up when the streams are deleted

    The smaller amount would fit, but leave no space for the leader's checkpoint."""
    with with_small_disk(3, {"wal.size": 128 * MIB, "checkpoint.log_bytes": 64 * MIB}) as (cluster, small):
        first = cluster.nodes[0]
        with kit.connected(first) as client:
            declare_fan_out(client, 1, STREAM)
            kit.publish(client, "", [b"before"], exchange="amq.fanout")
            kit.wait_for("the node is current", lambda: kit.has_all(small, "target-0"))
            kit.kill(small)
            names = [f"new-{number}" for number in range(240)]
            for name in names:
                kit.declare(client, name, arguments=STREAM)
            group = kit.queue_facts(first, "target-0")["group"]
            bound = [name for name in names if kit.queue_facts(first, name)["group"] == group]
            for name in bound:
                client.call(1, "queue.bind", queue=name, exchange="amq.fanout")
            kit.publish(client, "", [bytes(7000)] * (copies_mib * MIB // 7000 // (len(bound) + 1)), exchange="amq.fanout")
            kit.publish(client, bound[0], [bytes(7000)] * 400)
            (small.dir / "data" / "other.log").write_bytes(bytes(free_bytes(small) - 2 * DISK_FREE_LIMIT))
            seen = []
            with repeating(lambda: seen.append(free_bytes(small))):
                small.start()
                kit.wait_for("the copies do not fit", lambda: min(seen, default=MIB) < MIB or "the streams need" in kit.read_log(small))
                for name in names:
                    client.call(1, "queue.delete", queue=name)
                kit.publish(client, "", [b"after"], exchange="amq.fanout")
                kit.wait_for("the node has caught up", lambda: kit.has_all(small, "target-0"))
                # A file that the last checkpoint names is emptied, and stays until the next one.
                kit.wait_for("the copies are gone",
                             lambda: sum(path.stat().st_size > 0 for path in small.dir.glob(f"data/groups/{group}/run-*.data")) == 1)
            assert min(seen) >= DISK_FREE_LIMIT // 8, "the least free space"


@pytest.mark.parametrize("size", [10000, 2 * MIB])
def test_a_standby_keeps_its_limit(size):
    """A fan-out to streams that fits only on the primary waits there"""
    with two_sites(**SMALL_BUDGET) as (a, b), kit.connected(a.first) as client:
        kit.terminate(b.first)
        with small_disk(b.first, "48m"):
            bring_up(b)
            declare_fan_out(client, 40, STREAM)
            pair(a, b)
            wait_caught_up(a, b)
            kit.publish(client, "", [bytes(size)] * (2 * MIB // size), exchange="amq.fanout")
            wait_for_advice(b.first, "Add space to that disk")
            assert free_bytes(b.first) >= DISK_FREE_LIMIT // 2


@pytest.mark.long
@pytest.mark.parametrize("arguments", [{}, {**STREAM, "x-stream-max-segment-size-bytes": MIB}], ids=["queue", "stream"])
def test_a_missed_base_copy_need_not_fit_twice(arguments):
    """A standby's node fetches the unchanged backlog again, in place of its own copy

    The backlog exceeds the spare files. It fits in standby.wal_size, because a base copy keeps the files of an earlier one."""
    bodies = [b"%*d" % (100000, number) for number in range(350)]
    with two_sites(1, 3, **{**SMALL_BUDGET, "cluster.groups": 1, "standby.wal_size": 48 * MIB}) as (a, b), kit.connected(a.first) as client:
        *others, small = b.nodes
        with small_disks(b.made, {small: "96m"}):
            pair(a, b)
            kit.declare(client, "traffic")
            kit.declare(client, "backlog", arguments=arguments)
            kit.publish(client, "backlog", bodies, window=5)
            wait_caught_up(a, b)
            kit.wait_for("the node has the backlog", lambda: free_bytes(small) < 58 * MIB)
            kit.terminate(*b.nodes)
            for _ in range(60):
                pass_through(client, 60)
            for node in others:
                node.start()
            kit.wait_for("the standby answers", lambda: b.first.get("/health/member")[0] == 200)
            wait_caught_up(a, b)
            leave_free(small, DISK_FREE_LIMIT + 2 * MIB)
            small.start()
            kit.wait_for_log(small, "replica rebuilt")
            a.ctl("standby", "switchover")
            b.wait_healthy()
            kit.lead(b.made, "backlog", small)
            assert kit.queue_facts(small, "backlog")["messages"] == len(bodies)


def test_a_start_without_leaders_does_not_copy_the_log():
    """With a long log, no reserve and a few MiB, a node keeps those for the elections and the purges"""
    settings = {**SMALL_BUDGET, "cluster.groups": 8, "wal.size": 64 * MIB, "checkpoint.log_bytes": 32 * MIB}
    with kit.cluster(nodes=2, settings=settings) as cluster:
        other, small = cluster.nodes
        with kit.connected(other) as client:
            declare_fan_out(client, 16, {})
            kit.publish(client, "", [bytes(20000)] * 100, exchange="amq.fanout", window=5)
        kit.kill(other, small)
        (small.dir / "data" / "reserve").unlink(missing_ok=True)
        with small_disk(small, "48m"):
            (small.dir / "data" / "other.log").write_bytes(bytes(free_bytes(small) - MIB))
            small.start()
            kit.wait_for_log(small, "alarm set")
            time.sleep(2)   # The log's housekeeping runs once a second.
            kit.start(cluster, other)
            with kit.connected(other) as client:
                for number in range(16):
                    assert client.call(1, "queue.purge", queue=f"target-{number}").fields["message_count"] == 100
                kit.publish(client, "target-0", [b"again"])
