"""The planner with real nodes: growth under a skewed load, small disks, stalled moves, and removals that cannot finish."""

import concurrent.futures
import contextlib
import json
import os
import threading
import time

import pytest

import faults
import kit
from cluster_kit import MEMBERSHIP_SETTINGS, grow, placements
from cluster_node import Problem
from ctl_kit import ctl_output, warrenctl
from disk_kit import small_disk
from queue_kit import check_received, fill

MIB = 1 << 20
SETTINGS = {**MEMBERSHIP_SETTINGS, "shards": 1}
SMALL_WAL = {"wal.file_size": "1MiB", "wal.size": "4MiB", "disk_free_limit.absolute": "8MiB"}


def report(cluster):
    def ask():
        status, body = cluster.nodes[0].get("/api/cluster/placement")
        found = json.loads(body) if status == 200 else {}
        return "moves" in found and found
    return kit.wait_for("the placement report", ask)


def row_of(cluster, node):
    return next(row for row in report(cluster)["nodes"] if row["name"] == node.name)


def fill_groups(cluster, count, mebibytes):
    """Gives each of `count` queues a backlog, waits until the planner knows, and returns the bodies of one queue."""
    bodies = [os.urandom(MIB // 16) for _ in range(16 * mebibytes)]
    for at in range(count):
        fill(cluster.nodes[0], f"q{at}", bodies)
    kit.wait_for("the sizes", lambda: sum((group["bytes"] or 0) > (mebibytes - 1) * MIB for group in report(cluster)["groups"]) == count)
    return bodies


def leave_room(cluster, node, mebibytes):
    """Sets the node's disk limit, so that its replicas can grow by so much. The node needs a file system of its own."""
    status = os.statvfs(node.dir / "data")
    limit = status.f_bavail * status.f_frsize - mebibytes * MIB
    node.change("PUT", "/api/this-node/limits", body={"disk_free_limit": {"absolute": limit}})


@contextlib.contextmanager
def four_nodes_and_a_small_disk():
    with kit.cluster(nodes=4, settings={**SETTINGS, **SMALL_WAL}) as cluster:
        tight = cluster.nodes[3]
        kit.terminate(tight)
        with small_disk(tight, "128m"):
            kit.start(cluster, tight)
            yield cluster, tight


def test_a_removal_that_cannot_fit():
    """A removal that cannot fit is refused until there is room; one without the check shows its moves and can be called off"""
    with four_nodes_and_a_small_disk() as (cluster, tight):
        first, leaver = cluster.nodes[0], cluster.nodes[2]
        cluster.wait_settled(60)
        bodies = fill_groups(cluster, 1, 16)
        [group] = [row for row in json.loads(ctl_output(first, "placement", "show", "--formatter", "json")) if row["queues"]]
        assert group["bytes"] >= 15 * MIB and tight.name not in group["replicas"]
        assert tight.name in ctl_output(first, "placement", "show", "nodes")
        assert "\tqueues\tbytes\t" in ctl_output(first, "placement", "show", "groups")
        assert "group\tleader\treplicas\tqueues" in ctl_output(first, "placement", "show").splitlines(), "the columns of version 1.1"

        leave_room(cluster, tight, 4)
        kit.wait_for("the shortage is known", lambda: row_of(cluster, leaver)["leave_shortage"] > 4 * MIB)
        with pytest.raises(Problem, match="lack at least"):
            first.change("POST", f"/api/cluster/members/{leaver.number}/leave")
        assert "lack at least" in warrenctl(leaver, "leave_cluster", "--timeout", "2", expect=75)
        assert leaver.get("/health/ready")[0] == 200

        first.change("POST", f"/api/cluster/members/{leaver.number}/leave?check_space=false")
        move = f"Raft group {group['group']}: move the replica from {leaver.name} to {tight.name} ("
        kit.wait_for("the move is listed", lambda: move in ctl_output(first, "placement", "plan"), interval=0.5)
        kit.wait_for("the node is out of service", lambda: leaver.get("/health/ready")[0] == 503)
        warrenctl(leaver, "leave_cluster", "--cancel")
        kit.wait_for("the node serves again", lambda: leaver.get("/health/ready")[0] == 200)

        with concurrent.futures.ThreadPoolExecutor() as pool:
            kit.wait_for("the shortage is known again", lambda: row_of(cluster, leaver)["leave_shortage"] > 4 * MIB)
            removal = pool.submit(warrenctl, leaver, "leave_cluster", "--timeout", str(kit.seconds(60)))
            assert not concurrent.futures.wait([removal], timeout=2).done
            check_received(leaver, "q0", bodies)
            leave_room(cluster, tight, 64)
            assert "has left" in removal.result()


@pytest.mark.long
@pytest.mark.timed
def test_a_topic_gets_its_groups_at_once():
    """The twelve Raft groups of a new topic wait for no election timeout and no tick"""
    with kit.cluster(settings=SETTINGS) as cluster:
        cluster.wait_settled(60)
        began = time.monotonic()
        warrenctl(cluster.nodes[0], "add_super_stream", "orders", "--partitions", "12")
        kit.check_duration("creating the topic", time.monotonic() - began, 3.0)
        assert sum(group["queues"] > 0 for group in report(cluster)["groups"]) == 12


@pytest.mark.long
def test_reads_of_a_stream_are_traffic():
    """What a follower sends to a stream's consumer counts for the Raft group and its leader"""
    with kit.cluster(settings=SETTINGS) as cluster, kit.connected(cluster.nodes[0]) as connection:
        bodies = [os.urandom(MIB // 16)] * 16
        stream, leader = kit.queue_led_by(cluster, connection, "s", cluster.nodes, arguments={"x-queue-type": "stream"})
        kit.publish(connection, stream, bodies)

        def is_counted():
            with kit.connected(kit.others(cluster, leader)[0]) as reader:
                reader.call(1, "basic.qos", prefetch_count=len(bodies))
                reader.call(1, "basic.consume", queue=stream, arguments={"x-stream-offset": "first"})
                assert [reader.poll(kit.PATIENCE).body for _ in bodies] == bodies
            row = row_of(cluster, leader)
            return (row["led_rate"] or 0) > 3 * (row["write_rate"] or 0) + MIB // 16
        kit.wait_for("the reads are counted", is_counted, 60, 0.2)


@pytest.mark.long
def test_a_filling_disk_sheds_replicas():
    """A node that nears its disk limit hands replicas to nodes with room, and raises no alarm"""
    with four_nodes_and_a_small_disk() as (cluster, tight):
        bodies = fill_groups(cluster, 4, 12)
        cluster.wait_settled(90)
        before = row_of(cluster, tight)["bytes"]

        def has_shed():
            if row_of(cluster, tight)["bytes"] < before - 8 * MIB:
                return True
            leave_room(cluster, tight, 3)   # An idle node frees about 5 MiB of its log and files, so once is not enough.
            return False
        kit.wait_for("the node sheds a replica", has_shed, 60, 1)
        cluster.wait_settled(60)
        assert "alarm set" not in kit.read_log(tight)
        for at in range(4):
            check_received(tight, f"q{at}", bodies)


@pytest.mark.long
@pytest.mark.limit(240)
def test_a_new_node_with_a_small_disk_keeps_room():
    """A new node that is too small for an even share takes a part, and the backlog can then grow by a quarter without an alarm"""
    with kit.cluster(settings={**SETTINGS, **SMALL_WAL, "cluster.groups": 16}) as cluster:
        bodies = fill_groups(cluster, 16, 4)
        tight = cluster.add_node()
        (tight.dir / "data").mkdir(parents=True, exist_ok=True)
        with small_disk(tight, "52m"):
            kit.start(cluster, tight)
            kit.wait_for("the node has replicas", lambda: row_of(cluster, tight)["bytes"], 90, 0.5)
            cluster.wait_settled(120)
            row = row_of(cluster, tight)
            assert 0.4 * row["capacity"] < row["bytes"] < 0.85 * row["capacity"] < 48 * MIB
            for at in range(16):
                fill(cluster.nodes[0], f"q{at}", bodies[:16])
            cluster.wait_settled(60)
            assert "alarm set" not in kit.read_log(tight)
            for at in range(16):
                check_received(tight, f"q{at}", bodies + bodies[:16])


@pytest.mark.long
def test_a_new_meta_leader_inherits_the_figures():
    """The next leader of the meta group knows a Raft group that has never reported to it"""
    with kit.cluster(settings=SETTINGS) as cluster:
        cluster.wait_settled(60)
        leader = cluster.node(cluster.members()["leader"])
        only_there = {"ha-mode": "nodes", "ha-params": [leader.name]}
        leader.change("PUT", "/api/policies/%2F/here", body={"pattern": "q0", "definition": only_there})
        fill_groups(cluster, 1, 4)
        time.sleep(12)      # Two periods of four seconds, for the first sample and its mail. Neither can be observed.
        kit.kill(leader)
        survivor = kit.others(cluster, leader)[0]
        [group] = kit.wait_for("the next leader reports the size", lambda: [
            group for group in survivor.get_json("/api/cluster/placement")["groups"] if group["queues"] and group["bytes"]])
        assert group["placement"] == [leader.number] and group["bytes"] > 3 * MIB


@pytest.mark.long
@pytest.mark.limit(240)
def test_repairs_pass_stalled_moves():
    """Lost replicas are repaired while two moves are stuck, and these moves are cancelled"""
    with faults.cluster(nodes=4, settings={**SETTINGS, **SMALL_WAL, "cluster.groups": 8}) as cluster:
        bodies = fill_groups(cluster, 8, 6)
        cluster.wait_settled(90)
        launcher, lost = cluster.binary, cluster.nodes[3]
        stuck = cluster.add_node()
        cluster.binary = launcher
        stuck.dir.mkdir(parents=True, exist_ok=True)
        faults.of(stuck).reset()
        faults.of(stuck).fill_disk(".seg")
        stuck.start()
        kit.wait_for("two moves", lambda: sum(move["state"] == "running" for move in report(cluster)["moves"]) == 2, 90)
        kit.kill(lost)
        warrenctl(cluster.nodes[0], "forget_cluster_node", lost.name)
        cluster.remove_node(lost.number)
        kit.wait_for("a repair beside the two moves", lambda: [
            move for move in report(cluster)["moves"] if (move["state"], move["reason"]) == ("running", "lost_copy")])
        kit.wait_for("three working copies of each group", lambda: all(
            sorted(group["placement"]) == [1, 2, 3] for group in placements(cluster) if group["group"]), 180, 0.5)
        assert any("placement move_cancelled" in kit.read_log(node) for node in cluster.all_nodes)
        for at in range(8):
            check_received(cluster.nodes[0], f"q{at}", bodies)


class SkewedLoad(threading.Thread):
    """Publishes to 16 queues, of which the busiest gets five times as much as the quietest."""

    SIZES = [40_000 // (4 + at) for at in range(16)]
    ROUNDS_PER_S = 15

    def __init__(self, node):
        super().__init__()
        self.connection, self.stopping = kit.connect(node), threading.Event()
        self.rounds, self.longest, self.trouble = 0, 0.0, None
        for at in range(len(self.SIZES)):
            kit.declare(self.connection, f"q{at}")

    def body(self, at, number):
        return (b"%d " % number).ljust(self.SIZES[at], b"x")

    def run(self):
        books = kit.Publisher(self.connection)
        try:
            while not self.stopping.wait(1 / self.ROUNDS_PER_S):
                began = time.monotonic()
                for at in range(len(self.SIZES)):
                    books.send(f"q{at}", self.body(at, self.rounds))
                books.settle()
                assert not books.nacked
                self.rounds, self.longest = self.rounds + 1, max(self.longest, time.monotonic() - began)
        except BaseException as trouble:  # The test reports it.
            self.trouble = trouble


def shares(cluster, figure):
    values = [node[figure] or 0 for node in report(cluster)["nodes"]]
    return [round(value * len(values) / max(sum(values), 1), 2) for value in values]


@pytest.mark.long
@pytest.mark.timed
@pytest.mark.limit(300)
def test_three_grow_to_six_under_a_skewed_load():
    """Each node's bytes and led traffic end within 25 % of its share, nothing is lost, and confirms pause for under a second"""
    with kit.cluster(settings={"shards": 1, "checkpoint.log_bytes": "1MiB"}) as cluster:
        load = SkewedLoad(cluster.nodes[0])
        load.start()
        try:
            kit.wait_for("a backlog", lambda: load.rounds > 300 or load.trouble, 120)
            for _ in range(3):
                grow(cluster)
            cluster.wait_settled(180)
            assert min(shares(cluster, "bytes")) > 0.5, "moves_open stays above 0 until the replicas have moved"
            kit.wait_for("even shares", lambda: all(
                0.75 <= share <= 1.25 for figure in ("bytes", "led_rate") for share in shares(cluster, figure)), 90, 0.5)
            kit.wait_for("nothing more to move", lambda: not report(cluster)["moves"], 60, 0.5)
            print("bytes", shares(cluster, "bytes"), "led traffic", shares(cluster, "led_rate"), "pause", load.longest)
        finally:
            load.stopping.set()
            load.join()
        assert not load.trouble
        kit.check_duration("the longest pause of confirms", load.longest, 1.0)
        for at in range(len(load.SIZES)):
            check_received(cluster.nodes[5], f"q{at}", [load.body(at, number) for number in range(load.rounds)])
