"""A node that is short of disk space or memory blocks only the queues that have no healthy majority without it."""

import shutil
import time

import pytest

import kit
import witness_kit
from cluster_kit import placements
from disk_kit import DISK_FREE_LIMIT, SMALL_BUDGET, occupy, small_disks
from queue_kit import STREAM, check_received, messages, read_all
from resource_kit import MIB, set_watermark

PAUSE_SECONDS = 2


def free_bytes(node):
    return shutil.disk_usage(node.dir / "data").free


def wait_until_aside(node):
    kit.wait_for(f"{node.name} has stepped aside", lambda: kit.metric(node, "warren_stepped_aside"))


def publish_without_pause(connection, queue, bodies):
    for at in range(0, len(bodies), 10):
        began = time.monotonic()
        kit.publish(connection, queue, bodies[at:at + 10])
        kit.check_duration("a confirm", time.monotonic() - began, PAUSE_SECONDS)
    assert not connection.blocked


def publish_until_blocked(node, queue):
    publisher = kit.connect(node)
    books = kit.Publisher(publisher)
    for number in range(2000):
        books.send(queue, b"%*d" % (100000, number))
        kit.wait_for("a confirm or a block", lambda: books.take(0.05) and not books.unconfirmed or publisher.blocked, interval=0)
        if publisher.blocked and not books.take(2) and publisher.blocked:
            break
    assert publisher.blocked
    publisher.abort()
    return books


@pytest.mark.timed
@pytest.mark.parametrize("shortage", ["disk", "memory"])
def test_a_leader_steps_aside(shortage):
    """The clients of all nodes continue, the others' logs stay bounded, and the node catches up by itself"""
    bodies, records = messages(1500), messages(100)
    with kit.cluster(settings=SMALL_BUDGET) as cluster, small_disks(cluster, {cluster.nodes[2]: "96m"}):
        first, _, sick = cluster.nodes
        with kit.connected(first) as other, kit.connected(sick) as own:
            kit.declare(other, "orders")
            kit.declare(other, "stream", arguments=STREAM)
            kit.lead(cluster, "orders", sick)
            if shortage == "disk":
                occupy(sick)
            else:
                set_watermark(sick, 1)
            publish_without_pause(other, "orders", bodies[:200])
            wait_until_aside(sick)
            publish_without_pause(other, "stream", records)     # Its group is idle from now on, and must not keep the log.
            publish_without_pause(own, "orders", bodies[200:])
            kit.declare(own, "another")
            assert read_all(sick, "stream", len(records)) == records
            assert cluster.leader("orders") is not sick
            assert [node["name"] for node in first.get_json("/api/nodes") if node["stepped_aside"]] == [sick.name]
            kit.wait_for("the node reports the backlog", lambda: kit.queue_facts(sick, "orders")["messages"] == len(bodies))
            kit.wait_for("the log is trimmed", lambda: all(kit.metric(node, "warren_log_bytes") <= SMALL_BUDGET["wal.size"]
                                                           for node in kit.others(cluster, sick)))
        (sick.dir / "data" / "somebody_else").unlink(missing_ok=True)
        set_watermark(sick, 1 << 20)
        kit.wait_for("the node leads again", lambda: cluster.leader("orders") is sick, 60)
        check_received(sick, "orders", bodies)


@pytest.mark.parametrize("victim, smallest", [(0, "118m"), (2, "118m"), (0, "64m")])
def test_a_backlog_blocks_before_a_node_falls_behind(victim, smallest):
    """The disks differ a little or much, and consumers drain the queue after any node has failed"""
    with kit.cluster(settings=SMALL_BUDGET) as cluster, small_disks(cluster, dict(zip(cluster.nodes, ("128m", "128m", smallest)))):
        with kit.connected(cluster.nodes[1]) as consumer:
            kit.declare(consumer, "backlog")
            books = publish_until_blocked(cluster.nodes[1], "backlog")
            kit.wait_for("all replicas are current", lambda: all(kit.has_all(node, "backlog") for node in cluster.nodes))
            kit.kill(cluster.nodes[victim])
            assert kit.bodies_of(kit.consume(consumer, "backlog", len(books.confirmed), prefetch=10)) == books.confirmed
            assert min(map(free_bytes, cluster.nodes)) >= DISK_FREE_LIMIT // 2
            kit.publish(consumer, "backlog", [b"after the alarm"])


def test_a_backlog_still_blocks_after_a_restart():
    """The node with the smaller disk remembers that its own data has raised the alarm, until the queue is drained"""
    with kit.cluster(settings=SMALL_BUDGET) as cluster, small_disks(cluster, {cluster.nodes[2]: "64m"}):
        first, _, small = cluster.nodes
        marker = small.dir / "data" / "backlog"
        with kit.connected(first) as consumer:
            kit.declare(consumer, "backlog")
            publish_until_blocked(first, "backlog")
            kit.wait_for("the marker", marker.exists)
            kit.kill(small)
            # The alarm could otherwise end at the start.
            (small.dir / "data" / "other.log").write_bytes(bytes(max(0, free_bytes(small) - DISK_FREE_LIMIT * 7 // 8)))
            kit.start(cluster, small)
            kit.wait_for("publishers are blocked", lambda: first.get_json("/api/overview")["alarm_blocked_groups"])
            assert not kit.metric(small, "warren_stepped_aside")
            consumer.call(1, "queue.purge", queue="backlog")
            kit.wait_for("the marker is deleted", lambda: not marker.exists())
            kit.publish(consumer, "backlog", [b"after the alarm"])


def test_only_queues_without_a_healthy_majority_block():
    """A queue whose only replica is on the node blocks its own publishers, and another failure blocks the others"""
    with kit.cluster(settings=SMALL_BUDGET) as cluster:
        with kit.connected(cluster.nodes[0]) as connection:
            kit.declare(connection, "replicated")
            kit.declare(connection, "single", arguments={"x-queue-type": "quorum", "x-quorum-initial-group-size": 1})
        kit.wait_for("one replica", lambda: len(kit.queue_facts(cluster.nodes[0], "single")["members"]) == 1
                     and cluster.members()["settled"], 60)
        sick = cluster.leader("single")
        first, second = kit.others(cluster, sick)
        sick.change("PUT", "/api/this-node/limits", body={"disk_free_limit": {"absolute": 1 << 50}})
        kit.wait_for("one group is blocked", lambda: first.get_json("/api/overview")["alarm_blocked_groups"] == 1)
        with kit.connected(first) as waits, kit.connected(first) as continues:
            books = [kit.Publisher(waits), kit.Publisher(continues)]
            books[0].send("single", b"first")
            kit.wait_for("connection.blocked", lambda: books[0].take(0.05) and False or waits.blocked)
            books[0].send("single", b"second")
            kit.publish(continues, "replicated", messages(200))
            assert not continues.blocked
            kit.kill(second)
            kit.wait_for("more groups are blocked", lambda: kit.metric(first, "warren_alarm_blocked_groups") > 1)
            books[1].send("replicated", b"last")
            kit.wait_for("connection.blocked", lambda: books[1].take(0.05) and False or continues.blocked)
            while books[0].take(0.1):
                pass
            assert b"second" not in books[0].confirmed
            sick.change("PUT", "/api/this-node/limits", body={"disk_free_limit": {"absolute": MIB}})
            for each in books:
                each.settle()
            assert books[0].confirmed == [b"first", b"second"]


@pytest.mark.timed
def test_a_server_beside_a_witness_steps_aside():
    """The other server continues in degraded mode, which ends when the first has caught up"""
    bodies = messages(1000)
    with witness_kit.cluster(settings=SMALL_BUDGET) as cluster, small_disks(cluster, {cluster.nodes[1]: "96m"}):
        first, sick, _ = cluster.nodes
        witness_kit.wait_healthy(cluster)
        with kit.connected(first) as connection:
            kit.declare(connection, "orders")
            kit.lead(cluster, "orders", sick)
            ballast = sick.dir / "data" / "ballast"
            ballast.write_bytes(bytes(free_bytes(sick) - DISK_FREE_LIMIT * 7 // 8))
            wait_until_aside(sick)
            publish_without_pause(connection, "orders", bodies)
        kit.wait_for("degraded mode", lambda: witness_kit.logs_degraded(first))
        assert free_bytes(sick) >= DISK_FREE_LIMIT // 2
        ballast.unlink()
        witness_kit.wait_healthy(cluster)
        kit.kill(first)
        check_received(sick, "orders", bodies)


@pytest.mark.long
def test_replicas_leave_a_node_whose_alarm_lasts():
    """A fourth node takes them, although they are empty"""
    with kit.cluster(4, settings=SMALL_BUDGET) as cluster:
        def groups_on(node):
            return [group for group in placements(cluster) if group["group"] and node.number in group["placement"]]
        kit.wait_for("the cluster has settled", lambda: cluster.members()["settled"], 60)
        sick = next(node for node in cluster.nodes if groups_on(node))
        set_watermark(sick, 1)
        kit.wait_for("the node has no replicas", lambda: not groups_on(sick) and cluster.members()["settled"], 120, 1)
