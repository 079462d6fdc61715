"""Backups and restores that save a part of the data, and say what they have skipped."""

import contextlib
import http.client
import json
import os
import subprocess
from typing import Any

import backup_kit
import kit
import mock_store
import mqtt_kit
from backup_kit import back_up, ctl, damaged_backup, refused, spoil
from ctl_kit import DATA, PARTIAL, UNAVAILABLE
from disk_kit import FILES, SMALL_SEGMENTS, damage, fill_segments
from http_api import Api
from queue_kit import STREAM, messages

SETTINGS = {"cluster.groups": 1}
ORDERS = [b"order %d;" % number for number in range(5)]


def drain(node: Any, queue: str) -> list[bytes]:
    with kit.connected(node) as connection:
        return kit.bodies_of(list(iter(lambda: kit.get(connection, queue), None)))


def test_damaged_backup() -> None:
    """Damage costs only the damaged messages, in the restore of a queue and of a whole cluster."""
    with backup_kit.cluster(1, SETTINGS) as old, backup_kit.cluster(1, SETTINGS, "new") as new:
        node, target, folder = old.nodes[0], new.nodes[0], old.dir / "backup"
        os.chdir(new.dir)
        with kit.connected(node) as connection:
            for name in "orders", "mail":
                kit.declare(connection, name)
            kit.declare(connection, "clicks", arguments=STREAM)
            kit.publish(connection, "orders", ORDERS)
            kit.publish(connection, "mail", [b"first mail", b"second mail"])
            kit.publish(connection, "clicks", [b"first click", b"second click"], window=0)
        api = Api(node)
        for path, body in {
                "/vhosts/shop": {},
                "/users/ann": {"password": "a long secret", "tags": "monitoring"},
                "/permissions/shop/ann": {"configure": "", "write": "a", "read": "b"},
                "/topic-permissions/shop/ann": {"exchange": "amq.topic", "write": "a", "read": "b"},
                "/vhost-limits/shop/max-queues": {"value": 7},
                "/vhost-limits/%2F/max-queues": {"value": 1},
                "/user-limits/ann/max-channels": {"value": 8},
                "/exchanges/%2F/events": {"type": "topic", "durable": True},
                "/policies/%2F/short": {"pattern": "^none", "definition": {"max-length": 5}},
                "/operator-policies/%2F/long": {"pattern": "^none", "definition": {"max-length": 50}},
                "/parameters/federation-upstream/%2F/north": {"value": {"uri": "amqp://127.0.0.1:1"}}}.items():
            assert api("PUT", path, body).status in (201, 204), path
        api.post("/bindings/%2F/e/events/q/orders", {"routing_key": "a.#"}, expect=201)
        back_up(node, folder)
        spoil(folder, b"first click")
        spoil(folder, b"first mail")

        refused(target, DATA, "--skip-damaged", "restore", folder)
        refused(node, UNAVAILABLE, "not empty", "restore", folder, "--skip-damaged")
        Api(target).put("/queues/%2F/own", {"durable": True})
        refused(target, UNAVAILABLE, "it has queues", "restore", folder, "--skip-damaged")
        Api(target).delete("/queues/%2F/own")
        said = ctl(target, "restore", folder, "--skip-damaged", code=PARTIAL)
        assert "1 message of queue 'mail'" in said and "1 message of queue 'clicks'" in said and "'orders'" not in said, said
        refused(target, UNAVAILABLE, "not empty", "restore", folder, "--skip-damaged")
        assert (drain(target, "orders"), drain(target, "mail")) == (ORDERS, [b"second mail"]), "the intact messages"
        assert Api(target).get("/restore")["links_held"], "a link to another broker has started"
        ctl(target, "restore", "resume", "--links")
        assert not Api(target).get("/restore")["links_held"] and not list(new.dir.glob("warren-work-*"))
        before, after = api.get("/definitions"), Api(target).get("/definitions")
        for kind in "vhosts", "topic_permissions", "parameters", "policies", "queues", "exchanges", "bindings":
            assert after[kind] == before[kind], kind
        assert after["users"][0] == before["users"][0] and before["users"][0]["name"] == "ann", "the user"

        assert "Other parts" in ctl(target, "restore", folder, "--queue", "orders") and drain(target, "orders") == ORDERS, "an intact queue"
        refused(target, DATA, "1 message of queue 'mail'", "restore", folder, "--queue", "mail")
        assert drain(target, "mail") == [], "the refused restore has published messages"
        refused(target, PARTIAL, "1 message of queue 'mail'", "restore", folder, "--queue", "mail", "--skip-damaged")
        assert drain(target, "mail") == [b"second mail"], "the rest of a damaged queue"


def forward_except_resume(node: Any, request: mock_store.Request) -> mock_store.Reply:
    if request.target == "/api/restore/resume":
        return 502, b"the proxy has failed"
    with contextlib.closing(http.client.HTTPConnection(node.host, node.http_port)) as connection:
        connection.request(request.method, request.target, request.body or None, request.headers)
        reply = connection.getresponse()
        return reply.status, reply.read()


def test_interruption() -> None:
    """A killed restore continues without duplicates although the damage has grown, and keeps a login that the backup lacks."""
    with backup_kit.cluster(1, SETTINGS) as old, backup_kit.cluster(1, SETTINGS, "new") as new:
        node, target, folder = old.nodes[0], new.nodes[0], old.dir / "backup"
        bodies = [b"order %d;" % number + bytes(1 << 20) for number in range(4)]
        login = {"WARREN_USERNAME": "operator", "WARREN_PASSWORD": "a long secret"}
        os.chdir(new.dir)
        Api(target).put("/users/operator", {"password": "a long secret", "tags": "administrator"})
        with kit.connected(node) as connection:
            kit.declare(connection, "orders")
            kit.publish(connection, "orders", bodies)
        damaged_backup(node, folder)
        spoil(folder, b"order 0;")
        relay = backup_kit.Relay(target, lambda passed: passed > 3 << 19)
        with backup_kit.start(relay.port, "restore", folder, "--skip-damaged", **login) as process:
            try:
                relay.wait_for_pause()
            finally:
                process.kill()
        spoil(folder, b"order 2;")
        with mock_store.serving(lambda request: forward_except_resume(target, request)) as url:
            process = backup_kit.start(int(url.rpartition(":")[2]), "restore", folder, "--skip-damaged", **login)
            assert "2 messages of queue 'orders'" in backup_kit.finish(process, UNAVAILABLE)
        report = json.loads(ctl(target, "restore", folder, "--skip-damaged", "--formatter", "json", code=PARTIAL, **login))
        assert {gap["place"]["queue"]: gap["messages"] for gap in report["damaged"]} == {"orders": 2, "clicks": 1}
        assert drain(target, "orders") == bodies[1::2] and not list(new.dir.glob("warren-work-*"))
        refused(target, DATA, "not in this cluster's history", "backup", folder, **login)


def test_lost_manifest() -> None:
    """A Raft group without a manifest starts empty and works, and the other group keeps its messages."""
    with backup_kit.cluster(1, {"cluster.groups": 2}) as old, backup_kit.cluster(3, {"cluster.groups": 2}, "new") as new:
        node, target, folder, names = old.nodes[0], new.nodes[0], old.dir / "backup", ("a", "b", "c", "d")
        os.chdir(new.dir)
        with kit.connected(node) as connection:
            for name in names:
                kit.declare(connection, name)
                kit.publish(connection, name, ORDERS)
        back_up(node, folder)
        groups = {name: kit.queue_facts(node, name)["group"] for name in names}
        lost = {name for name in names if groups[name] == groups["a"]}
        next(folder.glob(f"groups/{groups['a']}/manifest-*")).unlink()
        report = json.loads(ctl(target, "restore", folder, "--skip-damaged", "--formatter", "json", code=PARTIAL))
        assert {gap["place"].get("queue") for gap in report["damaged"]} == {*lost, None} and len(lost) < len(names)
        with kit.connected(target) as connection:
            for name in names:
                kit.publish(connection, name, [b"new"])
                assert drain(target, name) == ([] if name in lost else ORDERS) + [b"new"], name


def test_sessions_and_offsets() -> None:
    """MQTT clients and stream readers continue after a partial restore, and an import leaves a resumed session alone."""
    with mqtt_kit.mqtt_cluster() as old, mqtt_kit.mqtt_cluster() as new:
        node, target, folder = old.nodes[0], new.nodes[0], old.dir / "backup"
        login = {"clean": False, "version": 4}
        os.chdir(new.dir)
        client = mqtt_kit.logged_in(node, "lamp", **login)
        for topic_filter in "home/+", "$share/all/jobs":
            client.subscribe(topic_filter)
        client.close()
        for topic in "home/a", "jobs":
            mqtt_kit.logged_in(node).publish(topic, topic.encode())
        damaged_backup(node, folder)
        ctl(target, "restore", folder, "--skip-damaged", code=PARTIAL)
        api = Api(target)
        kit.wait_for("the offsets", lambda: api.get("/stream/%2F/clicks/tracking")["offsets"] == {"slow": 0, "reader": 1})

        session = {"client_id": "lamp", "owner": "guest (internal)", "expiry_interval_s": 600,
                   "subscriptions": [{"filter": "$share/new/more", "options": 1}]}
        for wrong in {"client_id": ""}, {"owner": 1}, {"subscriptions": [{"filter": "#/a"}]}, {"subscriptions": [7]}:
            api.post("/cluster/mqtt-sessions/%2F", {**session, **wrong}, expect=400)
        assert api.post("/cluster/mqtt-sessions/%2F", session).json == {"imported": True}
        mqtt_kit.logged_in(target).publish("more", b"more")
        client = mqtt_kit.logged_in(target, "lamp", **login)
        assert api.post("/cluster/mqtt-sessions/%2F", session).json == {"imported": False}
        assert {client.receive().payload for _ in range(3)} == {b"home/a", b"jobs", b"more"}


def test_export_of_a_group_behind_its_marks() -> None:
    """Marks that a queue has not reached show that the site went back, so they exclude nothing."""
    with backup_kit.cluster(1, SETTINGS) as cluster:
        folder, fork = cluster.dir / "backup", cluster.dir / "fork.json"
        with kit.connected(cluster.nodes[0]) as connection:
            kit.declare(connection, "orders")
            kit.publish(connection, "orders", ORDERS)
        back_up(cluster.nodes[0], folder)
        for mark, count in (len(ORDERS), 0), (len(ORDERS) + 1, len(ORDERS)):
            queue = {"id": 1, "vhost": "/", "name": "orders", "sequences": [mark]}
            fork.write_text(json.dumps({"groups": [{"group": 1, "queues": [queue]}]}))
            export = subprocess.check_output([kit.binary(), f"--export-backup={folder}", f"--after-fork={fork}"])
            assert json.loads(export.splitlines()[-1])["messages"] == count


def test_damaged_cluster() -> None:
    """A message without a good copy prevents only a whole backup, and the partial one replaces no other."""
    with backup_kit.cluster(1, SMALL_SEGMENTS) as cluster:
        node, whole, partial, bodies = cluster.nodes[0], cluster.dir / "whole", cluster.dir / "partial", messages(30)
        back_up(node, whole)
        fill_segments(cluster, "queue", bodies)
        damage(node, FILES["queue"], b"message 00001")
        index = (whole / "backup.json").read_bytes()
        refused(node, DATA, "new folder with --skip-damaged", "backup", whole, "--skip-damaged")
        assert (whole / "backup.json").read_bytes() == index, "the whole backup was replaced"
        report = json.loads(ctl(node, "backup", partial, "--skip-damaged", "--formatter", "json", code=PARTIAL))
        assert report["damaged_files"] == json.loads((partial / "backup.json").read_text())["damaged_files"] != [], "the index"
        refused(node, DATA, report["damaged_files"][0], "backup", "verify", partial)
        refused(node, PARTIAL, "1 message of queue 'queue'", "restore", partial, "--queue", "queue", "--to", "copy", "--skip-damaged")
        assert drain(node, "copy") == bodies[:1] + bodies[2:], "the intact messages"


def test_queue_on_a_stopped_node() -> None:
    """The backup names the queue. On request it saves the others, in a folder that a whole backup can take over later."""
    with backup_kit.cluster(3, SETTINGS) as cluster:
        whole, partial = cluster.dir / "whole", cluster.dir / "partial"
        with kit.connected(cluster.nodes[0]) as connection:
            kit.declare(connection, "orders")
            kit.declare(connection, "scratch", arguments={"x-queue-type": "quorum", "x-quorum-initial-group-size": 1})
            kit.publish(connection, "orders", ORDERS)
        cluster.wait_settled(60)
        holder = cluster.leader("scratch")
        node = kit.others(cluster, holder)[0]
        back_up(node, whole)
        kit.kill(holder)
        refused(node, UNAVAILABLE, "'scratch' in vhost '/'", "backup", whole)
        refused(node, DATA, "That backup was kept", "backup", whole, "--skip-lost-groups")
        ctl(node, "backup", "verify", whole)
        refused(node, PARTIAL, "'scratch' in vhost '/'", "backup", partial, "--skip-lost-groups")
        refused(node, DATA, "'scratch' in vhost '/'", "backup", "verify", partial)
        refused(node, DATA, "'scratch' in vhost '/'", "restore", partial)
        refused(node, DATA, "which this copy lacks", "restore", partial, "--queue", "scratch", "--to", "copy")
        ctl(node, "restore", partial, "--queue", "orders", "--to", "copy")
        assert drain(node, "copy") == ORDERS, "the restored queue"
        kit.start(cluster, holder)
        kit.wait_for("the queue is back", lambda: kit.queue_facts(node, "scratch").get("state") == "running")
        back_up(node, partial)
        ctl(node, "backup", "verify", partial)


def test_static_shovels_leave_a_cluster_empty() -> None:
    """The queues that static shovels declare do not prevent a restore, but their messages and other queues do."""
    settings = {**SETTINGS, "shovel.copy.src-uri": "amqp://", "shovel.copy.src-queue": "in", "shovel.copy.dest-uri": "amqp://",
                "shovel.copy.dest-queue": "out"}
    with backup_kit.cluster(1, settings) as old, backup_kit.cluster(1, settings, "new") as new:
        node, target, folder = old.nodes[0], new.nodes[0], old.dir / "backup"
        for each in node, target:
            kit.wait_for("the shovel's queues", lambda: len(Api(each).get("/queues")) == 2)
        with kit.connected(node) as connection:
            kit.publish(connection, "out", ORDERS)
        back_up(node, folder)
        with kit.connected(target) as connection:
            kit.publish(connection, "out", [b"early"])
            refused(target, UNAVAILABLE, "not empty", "restore", folder)
            connection.call(1, "queue.purge", queue="out")
            kit.declare(connection, "other")
            refused(target, UNAVAILABLE, "it has queues", "restore", folder)
            connection.call(1, "queue.delete", queue="other")
        backup_kit.restore_and_resume(target, folder)
        assert drain(target, "out") == ORDERS, "the restored messages"
