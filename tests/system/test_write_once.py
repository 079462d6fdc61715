"""Large messages of one queue or stream stay in the files of the write-ahead log, instead of being written again."""

import hashlib

import kit
from test_damaged_files import STREAM, damage, damaged_files, read_all

SETTINGS = {"cluster.groups": 1, "shards": 1, "wal.file_size": "8MiB", "wal.size": "32MiB", "checkpoint.log_bytes": "8MiB"}
LINKS = "groups/*/*.????????-????????????????"
MIB = 1 << 20


def bodies_for(first, count, size):
    return [b"message %05d " % number + hashlib.shake_128(b"%d" % number).digest(size) for number in range(first, first + count)]


def links(node):
    return list((node.dir / "data").glob(LINKS))


def publish(node, kind, bodies):
    with kit.connected(node) as connection:
        kit.declare(connection, kind, arguments=STREAM if kind == "stream" else {})
        kit.publish(connection, kind, bodies, window=8)


def check_survives_a_kill_of_all_nodes(kind, size):
    bodies = bodies_for(0, 40 * MIB // size, size)
    with kit.cluster(settings=SETTINGS) as cluster:
        publish(cluster.nodes[0], kind, bodies)
        kit.wait_for("a node has borrowed from its log", lambda: any(links(node) for node in cluster.nodes))
        kit.kill(*cluster.nodes)
        kit.start(cluster, *cluster.nodes)
        assert read_all(cluster.nodes[1], kind, len(bodies)) == bodies, "the messages are not those that were sent"
        with kit.connected(cluster.nodes[0]) as connection:
            connection.call(1, "queue.delete", queue=kind)
        if kind == "stream":
            kit.wait_for("the links are deleted", lambda: not any(links(node) for node in cluster.nodes))


def test_stream_survives_a_kill_of_all_nodes():
    """A stream that has borrowed its messages delivers them after a restart, and frees its links when it is deleted"""
    check_survives_a_kill_of_all_nodes("stream", 64 << 10)


def test_queue_survives_a_kill_of_all_nodes():
    """The same holds for a growing queue whose messages are replicated in fragments"""
    check_survives_a_kill_of_all_nodes("queue", MIB + 1000)


def test_damaged_link_is_repaired_and_sent_to_a_lagging_replica():
    """A flipped bit in a borrowed message is repaired from a peer, and a transfer carries the borrowed messages"""
    bodies = bodies_for(0, 900, 64 << 10)
    with kit.cluster(settings=SETTINGS) as cluster:
        publish(cluster.nodes[0], "stream", bodies[:1])
        leader = cluster.leader("stream")
        other, away = kit.others(cluster, leader)
        kit.terminate(away)
        publish(leader, "stream", bodies[1:])
        kit.wait_for("the log has dropped the file", lambda: not any(
            path.name.startswith(f"{1:016x}") for path in leader.dir.glob("data/shard-*/log/*.wal")))
        damage(leader, LINKS, b"message 00100")
        assert read_all(leader, "stream", len(bodies)) == bodies, "the messages are not those that were sent"
        assert "file_damaged" in kit.read_log(leader), "the node does not report the damage"
        kit.wait_for("the file is repaired", lambda: damaged_files(leader) == 0)
        kit.start(cluster, away)
        kit.wait_for("the follower has caught up", lambda: kit.has_all(away, "stream"))
        kit.terminate(other)
        assert read_all(away, "stream", len(bodies)) == bodies, "the follower's messages are not those that were sent"
