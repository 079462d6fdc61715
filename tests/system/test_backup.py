"""Online backups, and restoring them into new clusters."""

import json
import random
import resource
import shutil
import subprocess
import sys
import tarfile
import time
import zlib

import backup_kit
import kit
import mqtt_kit
import mqtt_state
from backup_kit import Relay, back_up, ctl, indexed, refused, role
from cluster_node import Node
from disk_kit import damage, flip_bit
from http_api import Api
from load_kit import CHAIN, ChainLoad, drain_chain
from queue_kit import check_queue, fill, messages
from release_kit import RELEASES, check_newer_contents

sys.path.insert(0, str(RELEASES))
import backup_contents  # noqa: E402

DATA, UNAVAILABLE, TEMPORARY = 65, 69, 75
NO_WARREND = {"WARREN_BINARY": "/nonexistent/warrend"}
MESSAGE_SIZE = 100_000


def test_everything_under_load() -> None:
    """A backup of three busy nodes has every kind of content at one point, and fills two nodes with other names"""
    large = [random.Random(1).randbytes(9 << 20)]
    with backup_kit.cluster(3, backup_contents.SETTINGS) as source:
        folder, node = source.dir / "backups" / "today", source.nodes[0]
        fill(node, "large", large)
        backup_contents.fill(node)
        load = ChainLoad(source.nodes[1])
        load.start()
        kit.wait_for("messages at the end of the chain", lambda: kit.queue_facts(node, CHAIN[-1])["messages"] > 100)
        confirmed = len(load.publisher.confirmed)
        result = back_up(source.nodes[2], folder)
        load.stopping.set()
        load.join()
        assert result["verified"], f"the backup was not verified: {result}"
        assert {path.stat().st_mode & 0o777 for path in (folder, *folder.rglob("*"))} == {0o600, 0o700}, "the modes"
        kit.kill(*source.nodes)
        assert "complete and undamaged" in ctl(node, "backup", "verify", folder), "the result of verify"

        with backup_kit.cluster(2, backup_contents.SETTINGS, "other") as target:
            backup_kit.restore_and_resume(target.nodes[1], folder)
            node = target.nodes[0]
            assert sorted(one["name"] for one in node.get_json("/api/nodes")) == ["warren@other1", "warren@other2"], "the nodes"
            check_queue(node, "large", large)
            numbers = drain_chain(node)
            assert numbers == list(range(len(numbers))), "the messages that were on their way through the chain"
            assert confirmed <= len(numbers) <= load.sent, f"{len(numbers)} messages; {confirmed} were confirmed before the backup"
            backup_contents.check(node)


def test_kept_backups() -> None:
    """The backup of every release can be restored"""
    archives = sorted(RELEASES.glob("backup-*.tar.xz"))
    assert archives, "there is no kept backup"
    for path in archives:
        with backup_kit.cluster(1, {**backup_contents.SETTINGS, **mqtt_kit.listeners()}) as target, tarfile.open(path) as archive:
            archive.extractall(target.dir)
            backup_kit.restore_and_resume(target.nodes[0], target.dir / "backup")
            backup_contents.check(target.nodes[0])
            mqtt_kit.add_addresses(target)
            mqtt_state.check_state(target.nodes[0], mqtt_state.FIRST_PACKET_ID, is_fork=True)
            check_newer_contents(target.nodes[0], path.name)


def test_paused_until_resume() -> None:
    """A restored cluster has the backup's users, and neither expires nor shovels messages until it is resumed"""
    ttl_s = 7 + kit.seconds(3) * kit.busyness()     # The downtime counts only after the clock has been watched for 5 s.
    keeper = {"WARREN_USERNAME": "keeper", "WARREN_PASSWORD": "keys"}
    with backup_kit.cluster(1, backup_kit.BACKUP_SETTINGS) as source, backup_kit.cluster(1, backup_kit.BACKUP_SETTINGS) as paused, \
            backup_kit.cluster(1, backup_kit.BACKUP_SETTINGS) as counting:
        folder, node = source.dir / "backup", source.nodes[0]
        fill(node, "from", kit.numbered(3))
        fill(node, "to", [])
        with kit.connected(node) as connection:
            kit.declare(connection, "brief")
            kit.publish(connection, "brief", [b"brief"], expiration=str(int(ttl_s * 1000)))
        expiry = time.monotonic() + ttl_s
        back_up(node, folder)

        node = paused.nodes[0]
        Api(node).put("/users/keeper", {"password": "keys", "tags": "administrator"})
        relay = Relay(node, latency_s=0.15)     # The user is then usually deleted between two requests.
        restoring = backup_kit.start(relay.port, "restore", folder, **keeper)
        assert "has the users of the backup" in backup_kit.finish(restoring), "the notice about the users"
        refused(node, UNAVAILABLE, "has the users of the backup", "restore", "resume", **keeper)
        ctl(node, "restore", folder)
        refused(node, UNAVAILABLE, "cannot be cancelled", "restore", "cancel")
        Api(node).put("/parameters/shovel/%2F/mover", {"value": {"src-uri": "amqp://", "src-queue": "from", "dest-uri": "amqp://",
                                                                 "dest-queue": "to"}})
        ctl(counting.nodes[0], "restore", folder)
        kit.wait_for("the message has expired in the original", lambda: time.monotonic() > expiry
                     and not kit.queue_facts(source.nodes[0], "brief")["messages"], ttl_s + kit.PATIENCE)
        assert [kit.queue_facts(node, queue)["messages"] for queue in ("brief", "from", "to")] == [1, 3, 0], "the paused queues"
        assert not node.is_ready(), "a paused cluster is ready"
        try:
            kit.connect(node)
            raise AssertionError("a paused cluster has accepted a client")
        except kit.LOSSES:
            pass

        backup_kit.resume(node)
        with kit.connected(node) as connection:
            assert kit.bodies_of(kit.consume(connection, "brief", 1)) == [b"brief"], "the message whose TTL was paused"
            assert kit.bodies_of(kit.consume(connection, "to", 3)) == kit.numbered(3), "the shovelled messages"
        events = [entry["action"] for entry in node.get_json("/api/cluster/audit")]
        assert {"restore.started", "restore.resumed"} <= set(events), f"the audit trail: {events}"
        backup_kit.resume(counting.nodes[0], "--count-downtime")
        kit.wait_for("the downtime has expired the message", lambda: not kit.queue_facts(counting.nodes[0], "brief")["messages"], ttl_s - 2)


def test_only_what_is_new() -> None:
    """A later run copies only new and rotten files, extends a stream, and deletes what is no longer needed"""
    bodies = messages(60, MESSAGE_SIZE)
    with backup_kit.cluster(1, backup_kit.BACKUP_SETTINGS) as source:
        folder, node = source.dir / "backup", source.nodes[0]
        fill(node, "queue", bodies[:50])
        fill(node, "stream", bodies[:50])
        assert back_up(node, folder)["copied_bytes"] > 100 * MESSAGE_SIZE, "the first run has not copied everything"
        assert back_up(node, folder)["copied_bytes"] < MESSAGE_SIZE, "a run has copied an unchanged cluster again"
        shutil.copytree(folder, source.dir / "older")

        stream = indexed(folder, ".data")
        fill(node, "queue", bodies[50:])
        fill(node, "stream", bodies[50:])
        assert 20 * MESSAGE_SIZE < back_up(node, folder)["copied_bytes"] < 22 * MESSAGE_SIZE, "more than the new messages was copied"
        assert indexed(folder, ".data") == stream, "the stream's files"

        for environment in ({}, NO_WARREND):
            rotten = [indexed(folder, ".seg")[0], indexed(folder, ".data")[0]]
            for path in rotten:
                flip_bit(path, 1000)
            result = back_up(node, folder, **environment)
            assert [folder / path for path in result["replaced_files"]] == sorted(rotten), "the replaced files"
            assert result["verified"] == (not environment), "whether the records were verified"
            assert sorted(folder.glob("groups/*/*")) == indexed(folder), "the files in the folder"
        assert "were not verified" in ctl(node, "backup", folder, **NO_WARREND), "the warning without warrend"
        ctl(node, "backup", "verify", folder)

        # The restored cluster has the same ID, and puts other messages into the same stream segment.
        others = bodies[:50] + messages(20, MESSAGE_SIZE, b"other")
        with backup_kit.cluster(1, backup_kit.BACKUP_SETTINGS) as branch:
            backup_kit.restore_and_resume(branch.nodes[0], source.dir / "older")
            fill(branch.nodes[0], "stream", others[50:])
            assert "not in this cluster's history" in ctl(branch.nodes[0], "backup", folder, code=65)
            index = {**json.loads((folder / "backup.json").read_text()), "level": 12}   # Such a backup is in no history.
            del index["checksum"]
            index["checksum"] = zlib.crc32(json.dumps(index, sort_keys=True, separators=(",", ":")).encode())
            (folder / "backup.json").write_text(json.dumps(index))
            assert back_up(branch.nodes[0], folder)["replaced_files"] == [], "files that were taken for damaged"
        with backup_kit.cluster(1, backup_kit.BACKUP_SETTINGS) as target:
            backup_kit.restore_and_resume(target.nodes[0], folder)
            check_queue(target.nodes[0], "queue", bodies[:50])
            check_queue(target.nodes[0], "stream", others)


def test_interrupted_backup() -> None:
    """An interrupted or failed run leaves the old backup valid, and a run survives the restart of its node"""
    bodies = messages(120, MESSAGE_SIZE)
    with backup_kit.cluster(1, backup_kit.BACKUP_SETTINGS) as source:
        folder, node = source.dir / "backup", source.nodes[0]
        fill(node, "stream", bodies[:1])
        back_up(node, folder)
        old = (folder / "backup.json").read_bytes()
        fill(node, "stream", bodies[1:10])
        fill(node, "queue", bodies)

        limited = backup_kit.start(node.http_port, "backup", folder)
        resource.prlimit(limited.pid, resource.RLIMIT_FSIZE, (5 * MESSAGE_SIZE,) * 2)
        assert "still has the backup from" in backup_kit.finish(limited, UNAVAILABLE), "the error of a failed write"

        journal = folder / "backup.journal"
        relay = Relay(node, lambda _: journal.exists() and ".data" in journal.read_text())
        killed = backup_kit.start(relay.port, "backup", folder)
        relay.wait_for_pause()
        refused(node, TEMPORARY, "another warrenctl command", "backup", folder)
        killed.kill()
        killed.communicate()
        assert (folder / "backup.json").read_bytes() == old, "the index after an interruption"
        ctl(node, "backup", "verify", folder)
        assert back_up(node, folder)["copied_bytes"] < 121 * MESSAGE_SIZE, "the stream was copied again"

        relay = Relay(node, lambda passed: passed > 10 * MESSAGE_SIZE)
        running = backup_kit.start(relay.port, "backup", source.dir / "second", "--formatter", "json")
        relay.wait_for_pause()
        kit.kill(node)
        kit.start(source, node)
        relay.released.set()
        result = json.loads(backup_kit.finish(running))
        assert result["base_copies"] > 1 and result["verified"] and result["bytes"] > 130 * MESSAGE_SIZE, f"the result: {result}"


def test_closed_connections() -> None:
    """A backup keeps its base copy when a connection of it is closed"""
    with backup_kit.cluster(1, backup_kit.BACKUP_SETTINGS) as source:
        fill(source.nodes[0], "queue", messages(20, MESSAGE_SIZE))
        relay = Relay(source.nodes[0], lambda passed: passed > 10 * MESSAGE_SIZE)
        running = backup_kit.start(relay.port, "backup", source.dir / "backup", "--formatter", "json")
        relay.wait_for_pause()
        relay.drops = True
        relay.released.set()
        assert json.loads(backup_kit.finish(running))["base_copies"] == 1, "the base copies that it has begun"


def test_damaged_source() -> None:
    """Damage in the cluster's own files fails the backup, and leaves the old one"""
    with backup_kit.cluster(1, backup_kit.BACKUP_SETTINGS) as source:
        folder, node = source.dir / "backup", source.nodes[0]
        back_up(node, folder)
        old = (folder / "backup.json").read_bytes()
        fill(node, "queue", messages(20))
        back_up(node, source.dir / "checkpoint")
        damage(node, "groups/*/*.seg", b"message 00007")
        refused(node, DATA, "warrenctl scrub", "backup", folder)
        assert (folder / "backup.json").read_bytes() == old, "the index"
        ctl(node, "backup", "verify", folder)


def test_interrupted_restore() -> None:
    """A restore can be cancelled, and continues after the command or any node was killed"""
    bodies = messages(100, MESSAGE_SIZE)
    with backup_kit.cluster(1, backup_kit.BACKUP_SETTINGS) as source, backup_kit.cluster(3, backup_kit.BACKUP_SETTINGS) as target:
        folder = source.dir / "backup"
        fill(source.nodes[0], "queue", bodies)
        back_up(source.nodes[0], folder)

        def begin(node: Node) -> tuple[Relay, "subprocess.Popen[str]"]:
            relay = Relay(node, lambda passed: passed > 20 * MESSAGE_SIZE)
            process = backup_kit.start(relay.port, "restore", folder)
            relay.wait_for_pause()
            return relay, process

        for cancels in (True, False):
            _, process = begin(target.nodes[0])
            process.kill()
            process.communicate()
            refused(target.nodes[1], UNAVAILABLE, "restore", "restore", "resume")
            if cancels:
                ctl(target.nodes[0], "restore", "cancel")
                target.wait_ready(kit.READY_TIMEOUT)
                assert target.nodes[0].get_json("/api/queues") == [], "the queues after a cancelled restore"

        relay, process = begin(target.nodes[1])
        kit.kill(*target.nodes[1:])
        for node in target.nodes[1:]:
            node.start()
        relay.released.set()
        backup_kit.finish(process)
        backup_kit.resume(target.nodes[1])
        check_queue(target.nodes[2], "queue", bodies)


def test_refusals() -> None:
    """A wrong folder, a damaged backup, an unsuitable target or a missing tag gets a clear error and changes nothing"""
    with backup_kit.cluster(1, backup_kit.BACKUP_SETTINGS) as source, backup_kit.cluster(1, backup_kit.BACKUP_SETTINGS) as target, \
            backup_kit.cluster(1, {"cluster.groups": 3}) as larger:
        folder, node = source.dir / "backup", target.nodes[0]
        fill(source.nodes[0], "queue", messages(5))
        back_up(source.nodes[0], folder)
        before = sorted(folder.rglob("*"))
        refused(node, DATA, "another cluster", "backup", folder)
        assert sorted(folder.rglob("*")) == before, "the other cluster's folder"
        refused(node, DATA, "not part of a backup", "backup", node.dir / "data")
        refused(node, DATA, "no complete backup", "restore", source.dir / "nothing")
        index = json.loads((folder / "backup.json").read_text())
        assert "cluster.groups" in Api(larger.nodes[0]).post("/restore/start", index, 409).json["reason"], "without 'adapt'"

        Api(node).put("/users/watcher", {"password": "looks", "tags": "monitoring,policymaker"})
        for words in (("backup", source.dir / "denied"), ("restore", folder), ("restore", "resume"), ("restore", "cancel")):
            refused(node, UNAVAILABLE, "Not administrator", *words, WARREN_USERNAME="watcher", WARREN_PASSWORD="looks")

        for path, offset in ((folder / "backup.json", 30), (indexed(folder, ".seg")[0], 1000)):
            flip_bit(path, offset)
            for environment in ({}, NO_WARREND):
                refused(node, DATA, path.name, "restore", folder, **environment)
            flip_bit(path, offset)

        fill(node, "occupied", [])
        refused(node, UNAVAILABLE, "queue", "restore", folder)
        with kit.connected(node) as connection:
            kit.publish(connection, "occupied", [b"half"], headers={"x-half-message": "order 1"})
            connection.call(1, "queue.delete", queue="occupied")
        refused(node, UNAVAILABLE, "half messages", "restore", folder)
        assert [role(node), role(larger.nodes[0])] == ["alone"] * 2, "the roles after the refusals"

        base = Api(node).post("/backup/begin").json["base"]
        good = {"base": base, "group": 0, "file": 0, "offset": 0, "size": 4}
        assert Api(node)("POST", "/backup/read", good, expect=200).body[8:] == b"WMAN", "the start of a manifest"
        assert Api(node).post("/backup/segments", {"base": base, "group": 0}).json == [], "the segments of the meta group"
        Api(node)("POST", "/backup/segments", {"base": base, "group": 10}, expect=400)
        for wrong in ({"base": base[:-4]}, {"group": 5000}, {"group": 10}, {"size": 0}, {"size": 1 << 30}, {"offset": -1}):
            Api(node)("POST", "/backup/read", {**good, **wrong}, expect=400)
        Api(node)("POST", "/restore/exchange", b"not a ticket", expect=400)
        Api(node)("POST", "/backup/end", {"base": base}, expect=204)
        kit.wait_for("the base copy is gone", lambda: Api(node)("POST", "/backup/read", good).status == 410)
