"""Lost nodes that return after a forced recovery do not harm the survivor, and their messages can be exported."""

import base64
import contextlib
import json
import os
import pathlib
import shutil
import subprocess

import pytest

import kit
from cluster import Cluster
from cluster_kit import try_force, wait_for_saved_cluster_id
from cluster_node import Node
from ctl_kit import on
from disk_kit import contents_of
from http_api import Api
from queue_kit import check_holds, declare_delayed_exchange, fill, group_of
from recovery_kit import retired, set_aside
from standby_kit import pair, two_sites

SETTINGS = {"cluster.groups": "1", "shards": "2"}
NEWER = [b"only on the lost nodes"]


def export(scratch: pathlib.Path, *words: object, code: int = 0) -> str:
    """Returns the export, or the complaint."""
    done = subprocess.run([kit.binary(), "--export-replica", *map(str, words)], capture_output=True, text=True, check=False,
                          env={**os.environ, "TMPDIR": str(scratch)})
    assert done.returncode == code, done.stderr
    assert not list(scratch.glob("warren-export-*"))
    return done.stderr if code else done.stdout


def bodies_in(text: str, queue: str) -> list[bytes]:
    lines = map(json.loads, text.splitlines())
    return [base64.b64decode(line["body_base64"]) for line in lines if line["type"] == "message" and line["queue"] == queue]


def leave_behind(cluster: Cluster) -> list[Node]:
    """Stops the first node, and gives the others a queue that it does not know."""
    wait_for_saved_cluster_id(cluster)
    kit.terminate(cluster.nodes[0])
    fill(cluster.nodes[1], "newer", NEWER)
    return list(cluster.nodes)


def continue_alone(survivor: Node, lost: list[Node]) -> None:
    kit.terminate(*lost)
    assert try_force(survivor).returncode == 0
    kit.start(survivor.cluster, survivor)
    fill(survivor, "orders", [b"after the recovery"])


def wait_for_all_voters(survivor: Node) -> None:
    kit.wait_for("all nodes vote again", lambda: all(
        group["state"] == "working" and len(group["replicas"][0]["voters"]) == 3
        for group in survivor.get_json("/api/cluster/recovery")["groups"]))


def test_killed_export(tmp_path: pathlib.Path) -> None:
    """A killed export leaves nothing readable in TMPDIR. The next one frees that space, but not that of a running export"""
    bodies = [b"a secret;" * 100_000] * 3
    with kit.cluster(nodes=1, settings=SETTINGS) as cluster:
        fill(cluster.nodes[0], "orders", bodies)
        kit.terminate(cluster.nodes[0])
        shutil.copytree(cluster.nodes[0].dir / "data", cluster.dir / "twin")    # An export locks its data directory.
        command, environment = [kit.binary(), "--export-replica"], {**os.environ, "TMPDIR": str(tmp_path)}
        with subprocess.Popen([*command, cluster.dir / "twin/groups/1"], stdout=subprocess.PIPE, env=environment) as first:
            try:
                assert first.stdout.readline()      # It cannot end, because the pipe is full.
                subprocess.run([*command, cluster.nodes[0].dir / "data/groups/1"], capture_output=True, env=environment, check=True)
            finally:
                first.kill()
        left = b"".join(path.read_bytes() for path in tmp_path.glob("warren-export-*/*"))
        assert len(left) > sum(map(len, bodies)) and b"a secret" not in left
        assert bodies_in(export(tmp_path, cluster.dir / "twin/groups/1"), "orders") == bodies
        (users_folder := tmp_path / "warren-export-orders").mkdir()
        (users_folder / "earlier.jsonl").touch()
        subprocess.run([*command, cluster.dir / "twin/groups/1"], capture_output=True, env=environment, check=True)
        assert (users_folder / "earlier.jsonl").exists()


def test_a_running_majority_yields(tmp_path: pathlib.Path) -> None:
    """Lost nodes with their own leaders retire their replicas, whose messages can be imported again"""
    with kit.cluster(settings=SETTINGS) as cluster:
        survivor, *lost = leave_behind(cluster)
        continue_alone(survivor, lost)
        kit.terminate(survivor)
        kit.start(cluster, *lost)
        kit.start(cluster, survivor)
        for node in lost:
            assert retired(node, 0) and retired(node, 1)
        wait_for_all_voters(survivor)
        entries = set_aside(lost[0], messages=1, definitions=1)
        name, names = entries["messages"]["name"], entries["definitions"]["name"]
        assert (entries["messages"]["reason"], entries["messages"]["messages"]) == ("overruled", 1)
        assert on(survivor, "recover").count("(overruled): the cluster lacks some of its messages") == 2
        assert len(survivor.get_json("/api/cluster/recovery")["retired"]) == 2
        kit.wait_for("the metric", lambda: kit.metric(lost[0], "warren_set_aside_last_copies") == 1)
        assert "last copy" in on(lost[0], "set_aside", "delete", name, code=69)
        assert "names of queues" in on(lost[0], "set_aside", "delete", names, code=69)
        assert f"run this on {lost[0].name}" in on(survivor, "set_aside", "export", name, tmp_path / "export", code=65)
        on(lost[0], "set_aside", "export", name, tmp_path / "export")
        on(survivor, "import_messages", tmp_path / "export")
        check_holds(survivor, "newer", NEWER)
        check_holds(lost[0], "orders", [b"after the recovery"])
        on(lost[0], "set_aside", "delete", name, "--discard-messages")
        on(lost[0], "set_aside", "delete", names)
        assert not list((lost[0].dir / "data" / "retired").iterdir())
        kit.wait_for("the alert ends", lambda: kit.metric(lost[0], "warren_set_aside_last_copies") == 0)
        kit.terminate(lost[1])
        assert name in on(lost[1], "recover", "--offline")
        on(lost[1], "set_aside", "export", name, tmp_path / "offline")
        assert bodies_in((tmp_path / "offline").read_text(), "newer") == NEWER


@pytest.mark.parametrize("is_founded_twice", [False, True])
def test_a_group_that_the_survivor_never_knew(tmp_path: pathlib.Path, is_founded_twice: bool) -> None:
    """A spare Raft group that the lost nodes founded is retired, also if the survivor has used its number since"""
    stream = {"x-queue-type": "stream"}
    with kit.cluster(settings=SETTINGS) as cluster:
        survivor, *lost = leave_behind(cluster)
        fill(lost[0], "lost", NEWER, arguments=stream)
        group = group_of(lost[0], "lost")
        kit.wait_for("the replica has the message", lambda: kit.has_all(lost[0], "lost"))
        continue_alone(survivor, lost)
        if is_founded_twice:
            fill(survivor, "events", [b"alone"], arguments=stream)
        kit.start(cluster, *lost)
        assert retired(lost[0], 0) and retired(lost[0], group)
        folder, = (lost[0].dir / "data" / "retired").glob(f"{group}-*")
        assert bodies_in(export(tmp_path, folder), "lost") == NEWER
        wait_for_all_voters(survivor)
        fill(survivor, "events", [b"together"], arguments=stream)
        assert group_of(survivor, "events") == group


def test_the_first_client_founds_no_group_of_the_lost_generation() -> None:
    """It can connect before the forced meta group has recorded its recovery, which gives the spare groups a new generation"""
    with kit.cluster(settings=SETTINGS) as cluster:
        survivor, *lost = leave_behind(cluster)
        kit.terminate(*lost)
        assert try_force(survivor).returncode == 0
        survivor.start()
        with contextlib.closing(kit.wait_for("the node accepts", lambda: kit.connect(survivor), interval=0.001)) as connection:
            kit.declare(connection, "events", arguments={"x-queue-type": "stream"})
            kit.publish(connection, "events", [b"first"])
        generations = {group["group"]: group["generation"] for group in survivor.get_json("/api/cluster/groups")}
        assert generations[group_of(survivor, "events")] == 1


@pytest.mark.parametrize("switches_over", [False, pytest.param(True, marks=pytest.mark.long)])
def test_a_group_that_was_not_forced(tmp_path: pathlib.Path, switches_over: bool) -> None:
    """It keeps the messages of a queue that the forced meta group never knew"""
    with two_sites(3, 1, **SETTINGS) as (home, other):
        cluster = home.made
        survivor, *lost = leave_behind(cluster)
        kit.terminate(*lost)
        assert try_force(survivor, "--groups", "0").returncode == 0
        survivor.start()
        kit.wait_for("the new timeline", lambda: survivor.get_json("/api/standby")["timeline"] == 2)
        kit.start(cluster, *lost)
        wait_for_all_voters(survivor)
        if switches_over:
            pair(home, other)
            for old, new in ((home, other), (other, home)):
                old.wait(has_standby=True)
                old.ctl("standby", "switchover")
                new.wait_healthy()
        fill(survivor, "temporary", [b"after the recovery"])
        on(survivor, "delete_queue", "temporary")
        kit.wait_for("the leader finds the queue", lambda: any("kept_without_name" in kit.read_log(node) for node in cluster.nodes))
        names, = (lost[0].dir / "data" / "retired").glob("0-*")
        assert "groups/1 (nameless): the cluster lacks some" in on(survivor, "recover")
        assert Api(lost[0])("DELETE", f"/cluster/set-aside/{lost[0].name}?name=retired/{names.name}").status == 409
        kit.wait_for("the alert", lambda: any(kit.metric(node, "warren_set_aside_last_copies") for node in cluster.nodes))
        kit.terminate(lost[0])
        on(lost[0], "set_aside", "export", "groups/1", tmp_path / "saved")
        assert bodies_in((tmp_path / "saved").read_text(), "newer") == NEWER

        def nameless():
            return [entry["node"] for entry in survivor.get_json("/api/cluster/set-aside")["entries"] if entry["reason"] == "nameless"]

        fill(survivor, "named", [b"stays"])
        leader, = (node for node in cluster.nodes if [node.name] == kit.wait_for("the next leader's entry", nameless))
        on(leader, "set_aside", "delete", "groups/1", "--discard-messages")
        kit.wait_for("the entry to go", lambda: not nameless())
        check_holds(survivor, "named", [b"stays"])


def test_delayed_messages_of_a_lost_exchange() -> None:
    """They wait while other exchanges are declared, and go through theirs when it is declared again"""
    with kit.cluster(settings=SETTINGS) as cluster:
        survivor, *lost = leave_behind(cluster)
        with kit.connected(lost[0]) as connection:
            declare_delayed_exchange(connection, "again", "newer")
            kit.publish(connection, "", [b"again"], exchange="again", headers={"x-delay": round(kit.seconds(4) * 1000)})
        kit.terminate(*lost)
        assert try_force(survivor, "--groups", "0").returncode == 0
        survivor.start()
        kit.wait_for("the new timeline", lambda: survivor.get_json("/api/standby")["timeline"] == 2)
        kit.start(cluster, *lost)
        wait_for_all_voters(survivor)
        with kit.connected(survivor) as connection:
            for name in "other", "another", "again":
                declare_delayed_exchange(connection, name, name)
            assert kit.bodies_of(kit.consume(connection, "again", 1, timeout=kit.seconds(60))) == [b"again"]


def test_a_removed_majority_stops(tmp_path: pathlib.Path) -> None:
    """Lost nodes that have been removed exit although they have a majority, and keep their messages"""
    with kit.cluster(settings=SETTINGS) as cluster:
        survivor, *lost = leave_behind(cluster)
        continue_alone(survivor, lost)
        on(survivor, "recover", "continue-without", *(node.name for node in lost), "--force")
        for node in lost:
            node.start()
        for node in lost:
            kit.wait_for(f"{node.name} stops", lambda: "node stopped" in kit.read_log(node).partition("history_replaced")[2])
        assert bodies_in(export(tmp_path, lost[0].dir / "data" / "groups" / "1"), "newer") == NEWER
        check_holds(survivor, "orders", [b"after the recovery"])


def test_export_of_a_replica(tmp_path: pathlib.Path) -> None:
    """The export has what is in the checkpoint and in the log, for queues and streams, and changes no file"""
    with kit.cluster(nodes=1, settings={**SETTINGS, "checkpoint.log_bytes": "64KiB"}) as cluster:
        node = cluster.node(1)
        data, folders = node.dir / "data", {}
        early, late = [b"stored %d." % number + b"." * 4000 for number in range(50)], [b"small", b"large" * 300_000]
        for queue in "quorum", "stream":
            fill(node, queue, early, arguments={"x-queue-type": queue})
            folders[queue] = data / "groups" / str(group_of(node, queue))
            kit.wait_for("a checkpoint", (folders[queue] / "manifest").exists)
        kit.kill(node)
        cluster.settings["checkpoint.log_bytes"] = "64MiB"
        kit.start(cluster, node)
        for queue in folders:
            fill(node, queue, late, arguments={"x-queue-type": queue})
        assert "stop the node" in export(tmp_path, folders["quorum"], code=65)
        kit.kill(node)
        before = contents_of(data)
        for queue, folder in folders.items():
            assert bodies_in(export(tmp_path, folder), queue) == early + late
        assert contents_of(data) == before

        for wrong in data, data / "missing", data / "groups" / "0":
            export(tmp_path, wrong, code=65)
        (no_names := data / "retired" / "0-1").mkdir(parents=True)
        assert bodies_in(export(tmp_path, folders["quorum"], "--names-from", no_names), "unknown-1") == early + late
        for segment in folders["quorum"].glob("*.seg"):
            segment.write_bytes(segment.read_bytes().replace(b"stored 0.", b"damaged!!"))
        export(tmp_path, folders["quorum"], code=65)
        assert bodies_in(export(tmp_path, folders["quorum"], "--skip-damaged"), "quorum") == early[1:] + late
