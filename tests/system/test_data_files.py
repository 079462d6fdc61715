"""A node verifies its files before it acts on them: a start that finds a contradiction is refused, and deletes nothing."""

import contextlib
import shutil

import kit
from test_disk import SMALL, flip_bit, occupy, small_disk

COUNT = 400
BODIES = [b"%d " % at + bytes(2000) for at in range(COUNT)]


def without_checksum(path):
    return path.read_text().partition("# checksum")[0].rstrip() + "\n"


def edit(path, old, new):
    """As an operator would, or as an older version left the file: without a checksum."""
    text = without_checksum(path)
    assert old in text, f"{path} does not contain {old!r}: {text}"
    path.write_text(text.replace(old, new))


def newest_log(data):
    return max(data.glob("shard-1.b/log/*.wal"))


def delete_log_and_position(data):
    shutil.rmtree(data / "shard-1.b")
    (data / "reached-1.b").unlink()


DAMAGE = {
    "a bit of identity": lambda data: flip_bit(data / "identity", 60),
    "a bit of shards": lambda data: flip_bit(data / "shards", 21),
    "a bit of epoch": lambda data: flip_bit(data / "epoch", 3),
    "a bit of reached": lambda data: flip_bit(data / "reached-1.b", 21),
    "a bit of replicas": lambda data: flip_bit(data / "shard-1.b" / "replicas", 28),
    "a bit of the manifest": lambda data: flip_bit(data / "groups" / "1" / "manifest", 30),
    "the header of the newest log file": lambda data: flip_bit(newest_log(data), 50),
    "the other side": lambda data: edit(data / "shards", "side b", "side a"),
    "fewer shards": lambda data: edit(data / "shards", "shards 2", "shards 1"),
    "more shards": lambda data: edit(data / "shards", "shards 2", "shards 3"),
    "an older identity": lambda data: edit(data / "identity", "shards = any", "shards = 1"),
    "a replica that is not listed": lambda data: edit(data / "shard-1.b" / "replicas", "1 founder 0 0\n", ""),
    "a replica that is listed as dropped": lambda data: edit(data / "shard-1.b" / "replicas", "1 founder", "1 dropped"),
    "no manifest": lambda data: (data / "groups" / "1" / "manifest").unlink(),
    "no list of replicas": lambda data: (data / "shard-1.b" / "replicas").unlink(),
    "no newest log file": lambda data: newest_log(data).unlink(),
    "neither log nor position": delete_log_and_position,
}


def files_with_data(data):
    return {path: path.stat().st_size for pattern in ("*.wal", "*.seg", "manifest", "replicas") for path in data.rglob(pattern)}


def fill(node):
    with kit.connected(node) as connection:
        kit.declare(connection, "kept")
        kit.publish(connection, "kept", BODIES, window=10)
    kit.wait_for("a checkpoint", (node.dir / "data" / "groups" / "1" / "manifest").exists)


def test_a_refused_start_deletes_nothing():
    """Each file is damaged, outdated or missing in turn: the node refuses to start, and has everything once the file is back"""
    with kit.cluster(nodes=1, settings={**SMALL, "shards": 1, "checkpoint.log_bytes": "256KiB"}) as cluster:
        node = cluster.nodes[0]
        data, sound = node.dir / "data", node.dir / "sound"
        kit.wait_for("the number of shards may change", (data / "shards").exists)
        kit.terminate(node)
        cluster.settings["shards"] = 2
        node.write_config()
        kit.start(cluster, node)
        fill(node)
        with kit.connected(node) as connection:     # until the log no longer has the first messages
            kit.declare(connection, "passing", arguments={"x-max-length": 1})
            kit.publish(connection, "passing", [bytes(200000)] * 60, window=1)
        kit.terminate(node)
        kit.start(cluster, node)
        kit.kill(node)
        shutil.copytree(data, sound, ignore=shutil.ignore_patterns("*.free", "reserve", "*.sock"))
        for what, damage in DAMAGE.items():
            damage(data)
            before, logged = files_with_data(data), len(kit.read_log(node))
            node.start()
            assert node.process.wait_gone(kit.PATIENCE), f"{what}: the node runs"
            assert "warrend: " in kit.read_log(node)[logged:], f"{what}: the node does not say why it stops"
            assert files_with_data(data) == before, f"{what}: files after the start"
            shutil.copytree(sound, data, dirs_exist_ok=True)
        kit.start(cluster, node)
        with kit.connected(node) as connection:
            assert kit.bodies_of(kit.consume(connection, "kept", COUNT)) == BODIES, "the messages are not those that were sent"


def test_an_unused_shard_needs_no_position():
    """An older version that changed the number of shards leaves no file `reached-S` for a shard without replicas"""
    with kit.cluster(nodes=1, settings={"shards": 8, "cluster.groups": 1}) as cluster:
        node = cluster.nodes[0]
        with kit.connected(node) as connection:
            kit.declare(connection, "kept")
            kit.publish(connection, "kept", [b"kept"])
        kit.terminate(node)
        (node.dir / "data" / "reached-7").unlink()
        kit.start(cluster, node)
        with kit.connected(node) as connection:
            assert kit.get(connection, "kept").body == b"kept", "the message"


def test_starts_on_a_disk_that_stays_full():
    """Another program takes the reserve and every byte that comes free: the node starts again and again, and consumers go on"""
    starts = 4
    with kit.cluster(nodes=1, settings={**SMALL, "disk_free_limit.absolute": "4MiB"}) as cluster, contextlib.ExitStack() as disk:
        node = cluster.nodes[0]
        data = node.dir / "data"
        fill(node)
        kit.terminate(node)
        for path in data.glob("reserve"):
            path.unlink()
        disk.enter_context(small_disk(node, "32m"))
        received = []
        for start in range(starts):
            for path in [*data.glob("reserve"), *data.rglob("*.free"), *data.glob("somebody_else")]:
                path.unlink()
            occupy(node)
            kit.start(cluster, node)
            with kit.connected(node) as connection:
                for _ in range(COUNT // starts):
                    received.append(kit.get(connection, "kept", no_ack=False))
                connection.ack(1, COUNT // starts, multiple=True)
                left = connection.call(1, "queue.declare", queue="kept", passive=True).fields["message_count"]
                assert left == COUNT - len(received), "messages that are left"
            (kit.kill if start % 2 else kit.terminate)(node)
        assert kit.bodies_of(received) == BODIES, "the messages are not those that were sent"
