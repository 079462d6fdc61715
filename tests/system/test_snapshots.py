"""Snapshots of all disks from different moments give a working cluster again."""

import base64
import contextlib
import json
import re
import subprocess
import sys
import uuid

import pytest

import kit
import places
import witness_kit
from cluster_kit import paused
from ctl_kit import on
from queue_kit import check_received, fill
from recovery_kit import findings
from snapshot_kit import SENT, SNAPSHOT_SETTINGS, copy_data, restore_copy, snapshot, take_outdated_copies, wait_for_tokens

sys.path.insert(0, str(places.ROOT / "ha"))
from ctl.recovery import recover_findings

SETTINGS = SNAPSHOT_SETTINGS | {"shards": 1}
QUEUES = [f"queue-{number}" for number in range(5)]


def fill_queues(node, bodies):
    for queue in QUEUES:
        fill(node, queue, bodies)


def wait_until_whole(cluster):
    cluster.wait_ready(3 * kit.PATIENCE)
    cluster.wait_settled(3 * kit.PATIENCE)


def take_outdated_copy(cluster, node):
    wait_for_tokens(cluster)
    kit.terminate(node)
    snapshot(node)
    kit.start(cluster, node)
    wait_until_whole(cluster)
    fill_queues(cluster.nodes[0], [b"later"])


def copy_in_turn(cluster):
    """Each node takes a new token after its copy, so every later copy recognises the earlier ones."""
    for node in cluster.nodes:
        wait_until_whole(cluster)
        take_outdated_copy(cluster, node)


def revert(node, expected):
    """Starts the stopped node from its copy, and waits for the log event."""
    restore_copy(node, node.dir / "snapshot")
    logged = len(kit.read_log(node))
    node.start()
    kit.wait_for(f"{node.name} logs {expected}", lambda: expected in kit.read_log(node)[logged:])


@contextlib.contextmanager
def cluster_of(servers, has_witness):
    with kit.cluster(nodes=servers, settings=SETTINGS | {"cluster.groups": servers}) as cluster:
        if has_witness:
            kit.start(cluster, cluster.add_node(witness=True))
        wait_until_whole(cluster)
        yield cluster


@pytest.mark.limit(400)
@pytest.mark.parametrize("servers, has_witness", [pytest.param(3, False, marks=pytest.mark.extended),
                                                  pytest.param(2, True, marks=pytest.mark.long),
                                                  pytest.param(5, False, marks=pytest.mark.long)])
def test_staggered_copies_resume(servers, has_witness):
    """With a witness or five nodes, the last copy lacks some Raft groups, which outdated nodes must continue"""
    with cluster_of(servers, has_witness) as cluster:
        fill_queues(cluster.nodes[0], SENT)
        copy_in_turn(cluster)
        kit.kill(*cluster.nodes)
        *older, newest = cluster.nodes
        revert(newest, "node started")
        for node in older:
            assert not list(cluster.dir.glob("*/data/audit")), "a node was forced while a member was missing"
            revert(node, "node data_unusable")
        wait_until_whole(cluster)
        fill_queues(older[0], [b"new"])
        for queue in QUEUES:
            with kit.connected(older[0]) as connection:
                assert kit.bodies_of(kit.consume(connection, queue, len(SENT)))[:len(SENT)] == SENT


def serve_before_the_latest_starts(cluster, copies):
    """Restores all nodes but the last, which confirm "meanwhile". The whole cluster then confirms "new"."""
    *older, latest = cluster.nodes
    kit.terminate(latest)       # It saves what it has seen of the others.
    kit.kill(*older)
    for node, copy in zip(older, copies, strict=True):
        restore_copy(node, copy)
    kit.start(cluster, *older)
    fill_queues(older[0], [b"meanwhile"])
    latest.start()
    kit.wait_for("the decision", lambda: any("node resumes_from_copies" in kit.read_log(node) for node in cluster.nodes))
    wait_until_whole(cluster)
    fill_queues(latest, [b"new"])


@pytest.mark.extended
@pytest.mark.limit(400)
def test_older_copies_that_have_served_continue_when_the_latest_one_starts():
    """They keep what they have confirmed meanwhile, and what only the latest copy has can be exported"""
    with cluster_of(3, False) as cluster:
        *older, latest = cluster.nodes
        fill_queues(latest, SENT)
        wait_for_tokens(cluster)
        copies = take_outdated_copies(cluster, older)
        fill(latest, "kept", SENT)
        group = kit.queue_facts(latest, "kept")["group"]
        serve_before_the_latest_starts(cluster, copies)
        for queue in QUEUES:
            with kit.connected(latest) as connection:
                assert kit.bodies_of(kit.consume(connection, queue, len(SENT) + 2)) == [*SENT, b"meanwhile", b"new"]
        replica, = (latest.dir / "data/retired").glob(f"{group}-*")
        assert replica.name in str(on(latest, "recover"))
        kit.terminate(latest)       # If the cluster has kept this node's Raft group 0, the export reads the names from it.
        export = subprocess.check_output([kit.binary(), "--export-replica", replica])
        assert export.count(b'"kept"') >= len(SENT)


def queues_with_exported(body, node):
    """Returns the queues that have `body` in the replicas that the stopped node has retired or moved aside."""
    replicas = [*node.dir.glob("data/retired/[1-9]*"), *node.dir.glob("data/damaged-*/groups/[1-9]*")]
    lines = b"".join(subprocess.check_output([kit.binary(), "--export-replica", replica]) for replica in replicas).splitlines()
    return {item["queue"] for item in map(json.loads, lines) if item.get("body_base64") == base64.b64encode(body).decode()}


@pytest.mark.limit(400)
@pytest.mark.parametrize("restarts", [pytest.param(1, marks=pytest.mark.extended), pytest.param(2, marks=pytest.mark.long)])
def test_copies_that_have_served_prevail_over_later_restarts(restarts):
    """The latest copy has the higher terms, and its messages can be exported"""
    with cluster_of(3, False) as cluster:
        *older, latest = cluster.nodes
        fill_queues(latest, SENT)
        wait_for_tokens(cluster)
        kit.terminate(*older)
        copies = [copy_data(node) for node in older]
        with paused(latest):
            for restart in range(restarts):
                if restart:
                    kit.terminate(*older)
                kit.start(cluster, *older)
                fill_queues(older[0], [b"between"])
        wait_until_whole(cluster)
        kit.wait_for("the latest node has caught up", lambda: all(kit.has_all(latest, queue) for queue in QUEUES))
        serve_before_the_latest_starts(cluster, copies)
        for queue in QUEUES:
            with kit.connected(latest) as connection:
                assert kit.bodies_of(kit.consume(connection, queue, len(SENT) + 2)) == [*SENT, b"meanwhile", b"new"]
        kit.terminate(latest)
        assert queues_with_exported(b"between", latest) == set(QUEUES)


def read_manifest(node):
    path = node.dir / "data/groups/1/manifest"
    return path.exists() and path.read_bytes()


def move_leaders(cluster, queue):
    for node in cluster.nodes:
        kit.lead(cluster, queue, node)


@pytest.mark.limit(400)
@pytest.mark.parametrize("later", [pytest.param("elections", marks=pytest.mark.extended),
                                   pytest.param("checkpoint", marks=pytest.mark.long)])
def test_older_copies_keep_their_messages_if_the_latest_one_recognises_none(later):
    """Its log has higher terms than theirs, or a checkpoint of entries that they have replaced. It sets those aside"""
    with kit.cluster(settings=SETTINGS | {"cluster.groups": 1, "checkpoint.log_bytes": "64KiB"}) as cluster:
        *older, latest = cluster.nodes
        fill_queues(latest, SENT)
        wait_until_whole(cluster)
        wait_for_tokens(cluster)
        tokens = (latest.dir / "data/tokens").read_bytes()
        with paused(older[0]), paused(older[1]):
            copies = [copy_data(node) for node in older]
        move_leaders(cluster, QUEUES[0])
        if later == "checkpoint":
            manifest = read_manifest(latest)
            kit.wait_for("a checkpoint", lambda: fill_queues(latest, [bytes(100_000)]) or read_manifest(latest) != manifest)
        fill_queues(latest, [b"between"])
        kit.kill(*cluster.nodes)
        (latest.dir / "data/tokens").write_bytes(tokens)
        for node, copy in zip(older, copies):
            restore_copy(node, copy)
        kit.start(cluster, *older)
        fill_queues(older[0], [b"meanwhile"])
        kit.kill(older[0])
        latest.start()
        kit.wait_for("the two histories meet", lambda: "group=1 other_history" in kit.read_log(latest))
        older[0].start()
        wait_until_whole(cluster)
        kit.lead(cluster, QUEUES[0], latest)
        for queue in QUEUES:
            with kit.connected(latest) as connection:
                assert kit.bodies_of(kit.consume(connection, queue, len(SENT) + 1)) == [*SENT, b"meanwhile"]
        kit.wait_for("the catalogue names the history",
                     lambda: re.search(r"retired/1-.*\s[0-9a-f]{16}@\d+\s.*\smessages", on(latest, "set_aside")))
        kit.terminate(latest)
        assert queues_with_exported(b"between", latest) == set(QUEUES)


@pytest.mark.long
@pytest.mark.limit(400)
def test_a_transfer_reuses_nothing_of_a_later_snapshot():
    """Its messages have the positions and sizes of those that the older copies have confirmed since"""
    def append(node, letter, count):
        bodies = [letter * 20_000 + b"%05d" % number for number in range(count)]
        with kit.connected(node) as connection:
            for queue in "queue", "stream":
                kit.publish(connection, queue, bodies, window=0)
        return bodies

    with kit.cluster(settings=SETTINGS | {"cluster.groups": 1, "checkpoint.log_bytes": "64KiB", "wal.size": "4MiB"}) as cluster:
        *older, latest = cluster.nodes
        with kit.connected(latest) as connection:
            kit.declare(connection, "queue")
            kit.declare(connection, "stream", arguments={"x-queue-type": "stream"})
        expected = append(latest, b"a", 10)
        wait_until_whole(cluster)
        wait_for_tokens(cluster)
        tokens = (latest.dir / "data/tokens").read_bytes()
        with paused(older[0]), paused(older[1]):
            copies = [copy_data(node) for node in older]
        append(latest, b"b", 30)
        kit.kill(*cluster.nodes)
        (latest.dir / "data/tokens").write_bytes(tokens)
        for node, copy in zip(older, copies):
            restore_copy(node, copy)
        kit.start(cluster, *older)
        expected += append(older[0], b"c", 400)
        kit.start(cluster, latest)
        wait_until_whole(cluster)
        for queue, arguments in ("queue", {}), ("stream", {"x-stream-offset": "first"}):
            kit.lead(cluster, queue, latest)
            with kit.connected(latest) as connection:
                connection.call(1, "basic.qos", prefetch_count=len(expected))
                connection.call(1, "basic.consume", queue=queue, arguments=arguments)
                assert all(connection.poll(kit.PATIENCE).body == body for body in expected), queue


@pytest.mark.long
@pytest.mark.limit(400)
def test_a_node_that_has_missed_restarts_is_not_damaged():
    """The leader's ancestry proves that they have one history, so the node keeps its stream"""
    def append(node):
        fill(node, "stream", [bytes(20_000)] * 400, arguments={"x-queue-type": "stream"})

    with kit.cluster(settings=SETTINGS | {"cluster.groups": 1, "checkpoint.log_bytes": "64KiB", "wal.size": "4MiB"}) as cluster:
        *others, away = cluster.nodes
        append(away)
        wait_until_whole(cluster)
        kit.terminate(away)
        for _ in range(2):
            kit.restart(cluster, *others)
            append(others[0])
        kit.start(cluster, away)
        wait_until_whole(cluster)
        log = kit.read_log(away)
        assert "transfer_continues" in log and "transfer_copies_all" not in log and "other_history" not in log


@pytest.mark.long
@pytest.mark.limit(400)
@pytest.mark.parametrize("stopped", ["leader", "follower"])
def test_a_copy_that_lacks_messages_of_degraded_mode_waits_for_the_current_disk(stopped):
    """It has all entries of the idle Raft groups, but must not continue those either, even if it is from after an election"""
    with witness_kit.cluster(settings=SETTINGS) as cluster:
        wait_for_tokens(cluster)
        leader = cluster.node(cluster.members()["leader"])
        [follower] = [node for node in cluster.nodes[:2] if node is not leader]
        first, second = (follower, leader) if stopped == "leader" else (leader, follower)
        kit.terminate(second)
        fill_queues(first, [b"early"])
        snapshot(first)
        fill(first, "kept", SENT)
        kit.terminate(first)
        current = (first.dir / "data").rename(first.dir / "current")
        (first.dir / "data").mkdir()
        revert(first, "node data_unusable")
        second.start()
        kit.wait_for("the second server answers", lambda: second.health(check="live")[0])
        kit.wait_for("the first advice", lambda: "Put the current disk" in str(findings(second).get("lost_majority", {}).get("options")))
        kit.kill(first)
        restore_copy(first, current)
        first.start()
        wait_until_whole(cluster)
        check_received(second, "kept", SENT)


@pytest.mark.long
@pytest.mark.limit(400)
def test_a_server_and_the_witness_serve_before_the_later_server_starts():
    """It recognises only the server as a copy, and lacks the entries of the witness"""
    with witness_kit.cluster(settings=SETTINGS) as cluster:
        first, second, witness = cluster.nodes
        fill_queues(first, SENT)
        wait_for_tokens(cluster)
        kit.terminate(witness)
        snapshot(first)
        fill_queues(first, [b"lost"])
        kit.terminate(second)       # It saves what it has seen of the first server.
        kit.kill(first)
        restore_copy(first, first.dir / "snapshot")
        first.start()
        witness.start()
        kit.wait_for("the copies serve", first.is_ready)
        fill_queues(first, [b"meanwhile"])
        second.start()
        kit.wait_for_log(first, "node resumes_from_copies")
        wait_until_whole(cluster)
        for queue in QUEUES:
            with kit.connected(second) as connection:
                assert kit.bodies_of(kit.consume(connection, queue, len(SENT) + 1)) == [*SENT, b"meanwhile"]


@pytest.mark.long
@pytest.mark.limit(600)
def test_three_older_copies_of_five_serve_before_the_later_ones_start():
    """Some Raft groups continue from the copies that have served, and the others from the later ones"""
    with cluster_of(5, False) as cluster:
        older, later = cluster.nodes[:3], cluster.nodes[3:]
        fill_queues(older[0], SENT)
        wait_for_tokens(cluster)
        with paused(older[0]), paused(older[1]), paused(older[2]):
            copies = [copy_data(node) for node in older]
        wait_until_whole(cluster)
        fill_queues(later[0], [b"between"])
        kit.terminate(*later)
        served = [queue for queue in QUEUES if len({node.name for node in older} & set(kit.queue_facts(older[0], queue)["members"])) > 1]
        assert 0 < len(served) < len(QUEUES)
        kit.kill(*older)
        for node, copy in zip(older, copies):
            restore_copy(node, copy)
            node.start()
        kit.wait_for("the copies accept clients", lambda: "node serves_clients" in kit.read_log(older[0]).rpartition("node starts ")[2])
        with kit.connected(older[0]) as connection:
            for queue in served:
                kit.publish(connection, queue, [b"meanwhile"])
        for node in later:
            node.start()
        kit.wait_for("the decision", lambda: any("node resumes_from_copies" in kit.read_log(node) for node in older))
        wait_until_whole(cluster)
        for queue in QUEUES:
            with kit.connected(later[0]) as connection:
                last = b"meanwhile" if queue in served else b"between"
                assert kit.bodies_of(kit.consume(connection, queue, len(SENT) + 1)) == [*SENT, last]


@pytest.mark.long
@pytest.mark.limit(400)
@pytest.mark.parametrize("progress", ["node started", "replica opened group=3 "], ids=["admitted", "filling"])
def test_a_witness_and_its_servers_are_reverted_in_turn(progress):
    """The first server is reverted while the second one has no meta group yet, or only some of its replicas"""
    with witness_kit.cluster(settings=SETTINGS | {"cluster.groups": 16}) as cluster:
        first, second, witness = cluster.nodes
        fill_queues(first, SENT)
        copy_in_turn(cluster)
        for node in witness, second:
            wait_until_whole(cluster)
            kit.kill(node)
            revert(node, "node admitted")
        kit.wait_for(progress, lambda: progress in kit.read_log(second).rpartition("node admitted")[2])
        kit.kill(first)
        revert(first, "node data_unusable")
        wait_until_whole(cluster)
        fill_queues(first, [b"new"])
        for queue in QUEUES:
            with kit.connected(second) as connection:
                assert kit.bodies_of(kit.consume(connection, queue, len(SENT)))[:len(SENT)] == SENT


@pytest.mark.long
@pytest.mark.limit(400)
def test_nodes_that_are_reverted_in_turn_lose_nothing():
    """The last copy knows none of the members that have replaced its peers"""
    with cluster_of(3, False) as cluster:
        copy_in_turn(cluster)
        fill(cluster.nodes[0], "kept", SENT)
        for node in cluster.nodes:
            kit.kill(node)
            revert(node, "node admitted")
            wait_until_whole(cluster)
        check_received(cluster.nodes[2], "kept", SENT)


@pytest.mark.limit(400)
@pytest.mark.parametrize("moment", [pytest.param("ready", marks=pytest.mark.extended), pytest.param("admitted", marks=pytest.mark.long),
                                    pytest.param("each_admitted", marks=pytest.mark.long)])
def test_nodes_that_are_reverted_too_quickly_resume(moment):
    """The replaced nodes have few of their replicas, or not even the meta group, when the others are reverted"""
    with kit.cluster(settings=SETTINGS | {"cluster.groups": 8}) as cluster:
        first, second, third = cluster.nodes
        fill_queues(first, SENT)
        copy_in_turn(cluster)
        kit.kill(first)
        revert(first, "node admitted")
        if moment != "admitted":
            kit.wait_for("the first node serves", first.is_ready)
        if moment == "each_admitted":
            kit.kill(second)
            revert(second, "node data_unusable")
            cluster.wait_ready(3 * kit.PATIENCE)
            kit.kill(third)
            revert(third, "node started")
        else:
            kit.kill(second, third)
            revert(third, "node started")
            revert(second, "node data_unusable")
        wait_until_whole(cluster)
        fill_queues(first, [b"new"])
        for queue in QUEUES:
            with kit.connected(first) as connection:
                assert kit.bodies_of(kit.consume(connection, queue, len(SENT)))[:len(SENT)] == SENT


@pytest.mark.limit(400)
@pytest.mark.parametrize("count", [pytest.param(1, marks=pytest.mark.extended), pytest.param(2, marks=pytest.mark.long)])
def test_nodes_are_reverted_while_the_first_replaces_its_former_self(count):
    """The cluster has admitted it, but it has not yet restarted under its new ID"""
    with cluster_of(3, False) as cluster:
        first, second, third = cluster.nodes
        fill_queues(first, SENT)
        copy_in_turn(cluster)
        kit.kill(first, second)
        revert(first, "node data_unusable")
        (first.dir / "warren.conf").unlink()        # Its restart after the admission fails.
        second.start()
        kit.wait_for("the first node exits", lambda: not first.process.pid())
        kit.kill(*[second, third][:count])
        if count == 2:
            revert(third, "node started")
        revert(second, "node data_unusable")
        first.start()
        wait_until_whole(cluster)
        for queue in QUEUES:
            with kit.connected(first) as connection:
                assert kit.bodies_of(kit.consume(connection, queue, len(SENT)))[:len(SENT)] == SENT


def test_recover_explains_a_node_that_has_no_meta_group_yet():
    """Such a node knows no members and no Raft groups"""
    found = recover_findings.of_cluster({"members": [], "groups": []}, {"messages": [], "replicas": []})
    assert [finding.kind for finding in found] == ["joining"]


@pytest.mark.long
@pytest.mark.limit(400)
def test_a_single_copy_with_an_only_replica_waits_for_the_operator():
    """The first advice is to put the current disk back, and the last one saves the copy's messages"""
    with cluster_of(3, False) as cluster:
        fill(cluster.nodes[0], "kept", SENT, arguments={"x-quorum-initial-group-size": 1})
        wait_until_whole(cluster)
        node = cluster.leader("kept")
        other, group = kit.others(cluster, node)[0], str(kit.queue_facts(node, "kept")["group"])
        take_outdated_copy(cluster, node)
        kit.kill(node)
        revert(node, "node data_unusable")
        kit.wait_for("the advice", lambda: "set_aside export" in str(findings(other).get("lost_group")))
        kit.wait_for("the first advice", lambda: "Put the current disk" in findings(other)["lost_group"]["options"][0]["action"])
        on(other, "recover", "continue-without", node.name, "--force")
        on(other, "recover", "recreate", group, "--force")
        cluster.wait_ready(3 * kit.PATIENCE)
        subprocess.run([kit.binary(), "--config", node.dir / "warren.conf", "--salvage", "damaged-1"], check=True)
        export = cluster.dir / "export"
        export.write_bytes(subprocess.check_output([kit.binary(), "--export-replica", node.dir / "data/damaged-1/groups" / group]))
        on(other, "import_messages", export)
        check_received(other, "kept", SENT)


@pytest.mark.extended
@pytest.mark.limit(400)
def test_a_witness_that_is_slightly_ahead_does_not_stop_the_cluster():
    """Its copy has entries that the second server lacks, but tokens that are too old to recognise that server as a copy"""
    with witness_kit.cluster(settings=SETTINGS) as cluster:
        first, second, witness = cluster.nodes
        fill_queues(first, SENT)
        take_outdated_copy(cluster, first)
        kit.terminate(witness)      # It saves what it has seen of the first server.
        kit.start(cluster, witness)

        def read_tokens_of_three_redundant_groups():
            content = (witness.dir / "data/tokens").read_bytes()
            return content[-9] == 0b111 and content

        tokens = kit.wait_for("the witness records that no group is degraded", read_tokens_of_three_redundant_groups)
        kit.terminate(second)
        fill_queues(first, [b"lost"])      # In degraded mode, the witness has these entries before they are confirmed.
        kit.kill(first, witness)
        (witness.dir / "data/tokens").write_bytes(tokens)
        witness.start()
        revert(first, "node data_unusable")
        second.start()
        wait_until_whole(cluster)
        fill_queues(first, [b"new"])
        for queue in QUEUES:
            with kit.connected(first) as connection:
                assert kit.bodies_of(kit.consume(connection, queue, len(SENT)))[:len(SENT)] == SENT


def append_to_stream(node):
    """Returns the offset of the new message."""
    with kit.connected(node) as writer, kit.connected(node) as reader:
        kit.declare(writer, "stream", arguments={"x-queue-type": "stream"})
        body = uuid.uuid4().bytes
        kit.publish(writer, "stream", [body])
        reader.call(1, "basic.qos", prefetch_count=10)
        reader.call(1, "basic.consume", queue="stream", arguments={"x-stream-offset": "first"})
        while (event := reader.poll(kit.PATIENCE)).body != body:
            pass
        return event.properties["headers"]["x-stream-offset"]


@pytest.mark.extended
@pytest.mark.limit(400)
def test_offsets_jump_if_one_copy_is_recognised_after_an_outage():
    """The other two nodes may be copies too. An outage alone leaves no gap"""
    with cluster_of(3, False) as cluster:
        first, second, third = cluster.nodes
        assert append_to_stream(first) == 0
        take_outdated_copy(cluster, first)
        kit.kill_and_start(cluster, *cluster.nodes)
        wait_until_whole(cluster)
        assert append_to_stream(first) == 1
        kit.terminate(second)
        kit.kill(first, third)
        second.start()
        revert(first, "node data_unusable")
        kit.start(cluster, third)
        assert append_to_stream(third) > 2 ** 32
        assert not list(cluster.dir.glob("*/data/audit")), "a node was forced"
