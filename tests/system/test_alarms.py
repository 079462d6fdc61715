"""Alarms that block publishers before anything is lost, while consumers continue. test_stepping_aside.py has the others."""

import contextlib

import kit
from disk_kit import SMALL_WAL, small_disk
from queue_kit import fill

BALLAST = 72 << 20


def alarmed(node):
    return kit.metric(node, "rabbitmq_alarms_free_disk_space_watermark") > 0


def test_low_disk_blocks_publishers():
    """Low disk: connection.blocked to who publishes, consumers drain, publishers go on when there is room again"""
    # Each node has its own disk, because builds and other tests change the free space of the shared one.
    with kit.cluster(settings={**SMALL_WAL, "disk_free_limit.absolute": "96MiB"}) as cluster, contextlib.ExitStack() as stack:
        kit.terminate(*cluster.nodes)
        for node in cluster.nodes:
            stack.enter_context(small_disk(node, "160m"))
        kit.start(cluster, *cluster.nodes)
        publisher, consumer = (stack.enter_context(kit.connected(node)) for node in cluster.nodes[:2])
        fill(publisher, "alarmed", kit.numbered(50))
        ballasts = [node.dir / "data" / "ballast" for node in cluster.nodes]
        for ballast in ballasts:
            ballast.write_bytes(bytes(BALLAST))
        kit.wait_for("every node sees low disk", lambda: all(alarmed(node) for node in cluster.nodes))
        books = kit.Publisher(publisher)
        books.send("alarmed", b"waits")
        kit.wait_for("connection.blocked", lambda: publisher.poll(0.05) or publisher.blocked)
        assert publisher.poll(1) is None, "a publish was answered during the alarm"
        assert kit.bodies_of(kit.consume(consumer, "alarmed", 50)) == kit.numbered(50), "consumed during the alarm"
        for ballast in ballasts:
            ballast.unlink()
        kit.wait_for("connection.unblocked", lambda: books.take(0.05) or not publisher.blocked)
        books.settle()
        assert books.confirmed == [b"waits"], "confirmed after the alarm"
        assert kit.bodies_of(kit.consume(consumer, "alarmed", 1)) == [b"waits"], "consumed after the alarm"


def test_default_disk_limit_covers_a_wal_file_per_shard():
    """The default disk_free_limit grows with the shards' WAL files, and a configured limit stays as it is"""
    for settings, mebibytes in (({"shards": 1}, 100), ({"shards": 8}, 128), ({"shards": 8, "disk_free_limit.absolute": "100MiB"}, 100)):
        with kit.cluster(1, settings={"cluster.groups": 1, **settings}) as cluster:
            limits = cluster.nodes[0].get_json("/api/this-node/limits", kit.PATIENCE)
            assert limits["disk_free_limit"] == mebibytes << 20, f"the limit with {settings}"


def test_publisher_leaves_during_an_alarm():
    """A publisher without heartbeats that leaves while it is blocked, and has filled what is read, is not listed any more"""
    with kit.cluster(1) as cluster:
        node = cluster.nodes[0]
        node.change("PUT", "/api/this-node/limits", body={"vm_memory_high_watermark": {"absolute": 1000000}})
        kit.wait_for("the alarm", lambda: kit.metric(node, "rabbitmq_alarms_memory_used_watermark") > 0)
        publisher = kit.connect(node, heartbeat=0)
        books = kit.Publisher(publisher)
        for _ in range(8):  # more than the node keeps of a client that waits, less than the kernel takes
            books.send("anywhere", bytes(64 << 10))
        publisher.flush()
        kit.wait_for("connection.blocked", lambda: publisher.poll(0.05) or publisher.blocked)
        kit.wait_for("the connection is listed", lambda: [each["state"] for each in node.get_json("/api/connections")] != [])
        publisher.abort()
        kit.wait_for("the connection is gone", lambda: node.get_json("/api/connections") == [])
