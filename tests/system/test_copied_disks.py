"""Snapshots, clones and machine images of a node's disk never harm its cluster."""

import contextlib
import shutil
import signal
import socket
import subprocess

import pytest

import kit

SMALL = {"cluster.groups": 2, "shards": 2, "wal.file_size": "1MiB"}
SENT = kit.numbered(50)


def snapshot(node):
    """Copies the node's data as of one moment, whether or not it runs."""
    node.process.send(signal.SIGSTOP)
    copy = shutil.copytree(node.dir / "data", node.dir / "snapshot", ignore=shutil.ignore_patterns("*.sock", "*.new", "reserve"))
    node.process.send(signal.SIGCONT)
    return copy


def restore(node, copy):
    node.write_config()
    shutil.rmtree(node.dir / "data")
    shutil.copytree(copy, node.dir / "data")


def start_with(node, settings):
    """Starts the node with its usual configuration, except for `settings`. None removes a key."""
    node.write_config()
    path = node.dir / "warren.conf"
    usual = dict(line.split(" = ", 1) for line in path.read_text().splitlines() if not line.startswith("#"))
    path.write_text("".join(f"{key} = {value}\n" for key, value in (usual | settings).items() if value is not None))
    node.process.start([node.cluster.binary, "--config", str(path)], node.netns)


def publish(node):
    with kit.connected(node) as connection:
        kit.declare(connection, "kept")
        kit.publish(connection, "kept", SENT)


def received(node):
    with kit.connected(node) as connection:
        return kit.bodies_of(kit.consume(connection, "kept", len(SENT)))


def wait_for_reason(node, text):
    kit.wait_for(f"{node.name} reports: {text}", lambda: text in node.health()[1])


def wait_until_outdated(node):
    wait_for_reason(node, "this node's data is an older copy")


def wait_for_tokens(cluster):
    kit.wait_for_saved_members(cluster)
    kit.wait_for("all nodes have tokens", lambda: all((node.dir / "data" / "tokens").exists() for node in cluster.nodes))


@pytest.mark.parametrize("shards", [2, pytest.param(3, marks=pytest.mark.long)])
def test_a_snapshot_of_a_running_node_never_votes_and_rejoins(shards):
    """It is refused after restarts in isolation, by a peer that has restarted, and then also beside a peer that knows nothing"""
    with kit.cluster(settings=SMALL) as cluster:
        complete, behind, reverted = cluster.nodes
        wait_for_tokens(cluster)
        kit.terminate(behind)
        copy = snapshot(reverted)
        publish(complete)
        kit.kill(reverted)
        kit.terminate(complete)
        restore(reverted, copy)
        cluster.settings["shards"] = shards
        for _ in range(3):
            reverted.start()
            kit.wait_for("the copy runs", lambda: reverted.health(check="live")[0])
            kit.kill(reverted)
        complete.start()
        reverted.start()
        wait_until_outdated(reverted)
        kit.kill(complete, reverted)
        behind.start()
        reverted.start()
        wait_until_outdated(reverted)
        assert not behind.is_ready()
        kit.start(cluster, *cluster.nodes)
        assert cluster.member_id(reverted) == 4
        assert received(reverted) == SENT


def test_a_clone_of_an_idle_member_joins_as_a_further_one():
    """The original keeps its connections and its node ID"""
    with kit.cluster(settings=SMALL) as cluster:
        original = cluster.nodes[2]
        publish(original)
        cluster.wait_settled(kit.PATIENCE)
        wait_for_tokens(cluster)
        clone = cluster.add_node()
        restore(clone, snapshot(original))
        logged = len(kit.read_log(original))
        start_with(clone, {"node.id": None})
        cluster.wait_ready(kit.PATIENCE)
        assert [cluster.member_id(node) for node in (original, clone)] == [3, 4]
        assert not [node for node in (1, 2) if f"link down node={node}" in kit.read_log(original)[logged:]]
        assert received(original) == SENT


@contextlib.contextmanager
def on_other_servers(cluster):
    """Gives the stopped nodes new addresses. Nobody may dial the old ones."""
    with contextlib.ExitStack() as stack:
        production = [stack.enter_context(socket.create_server((node.host, node.link_port))) for node in cluster.nodes]
        for node in cluster.nodes:
            node.link_port += 5
        yield
        for listener in production:
            listener.setblocking(False)
            with pytest.raises(BlockingIOError):
                listener.accept()


def test_a_restore_on_other_servers_dials_only_those():
    """The copies form their own cluster, although the data has the address of a member that the cluster has admitted"""
    with kit.cluster(settings=SMALL) as cluster:
        replaced = cluster.nodes[2]
        wait_for_tokens(cluster)
        kit.kill(replaced)
        shutil.rmtree(replaced.dir / "data")
        kit.start(cluster, replaced)
        publish(replaced)
        cluster.wait_settled(kit.PATIENCE)
        kit.wait_for_saved_removal(cluster.nodes, 3)
        kit.terminate(*cluster.nodes)
        with on_other_servers(cluster):
            kit.start(cluster, *cluster.nodes[:2])
            kit.kill(cluster.nodes[0])
            kit.start(cluster, *cluster.nodes)
            assert received(replaced) == SENT


def test_a_node_that_joins_a_partial_restore_learns_no_old_address():
    """It neither asks nor dials the member that was not restored, also after a restart"""
    with kit.cluster(settings=SMALL) as cluster:
        publish(cluster.nodes[0])
        wait_for_tokens(cluster)
        kit.terminate(*cluster.nodes)
        added = cluster.add_node()
        with on_other_servers(cluster):
            kit.start(cluster, *cluster.nodes[:2])
            kit.start(cluster, added)
            kit.terminate(added)
            kit.start(cluster, added)
            assert received(added) == SENT


@pytest.mark.long
def test_restored_members_that_nobody_lists_find_each_other():
    """They get the new addresses from the nodes that both are connected to"""
    with kit.cluster(settings=SMALL) as cluster:
        for _ in range(2):
            kit.start(cluster, cluster.add_node())
        cluster.wait_settled(kit.PATIENCE)
        wait_for_tokens(cluster)
        kit.terminate(*cluster.nodes)
        last = cluster.nodes[4]
        logged = len(kit.read_log(last))
        with on_other_servers(cluster):
            kit.start(cluster, *cluster.nodes)
            kit.wait_for("all links", lambda: all(f"link up node={n}" in kit.read_log(last)[logged:] for n in range(1, 5)))


def test_servers_that_ran_alone_serve_only_as_one_cluster():
    """They name the cause, and the ones that are reset join the one that is not"""
    with kit.cluster(nodes=2, settings=SMALL) as cluster:
        first, second = cluster.nodes
        kit.kill(*cluster.nodes)
        for node in cluster.nodes:
            shutil.rmtree(node.dir / "data")
            start_with(node, dict.fromkeys(["cluster.listen", "cluster.peers.1", "cluster.peers.2"]))
        cluster.wait_ready(kit.PATIENCE)
        publish(first)
        kit.terminate(*cluster.nodes)
        for node in cluster.nodes:
            node.start()
            wait_for_reason(node, "belongs to a single-node cluster")
        kit.kill(second)
        shutil.rmtree(second.dir / "data")
        kit.start(cluster, *cluster.nodes)
        assert received(second) == SENT


@pytest.mark.long
def test_images_of_a_waiting_node_found_a_cluster():
    """Each server chooses a data ID of its own. When the image returns later, it does not get the founder's vote"""
    with kit.cluster(settings=SMALL) as cluster:
        first = cluster.nodes[0]
        kit.kill(*cluster.nodes)
        shutil.rmtree(first.dir / "data")
        first.start()
        kit.wait_for("a data ID", (first.dir / "data" / "joining").exists)
        kit.kill(first)
        image = snapshot(first)
        for node in cluster.nodes:
            restore(node, image)
        kit.start(cluster, *cluster.nodes)
        publish(first)
        wait_for_tokens(cluster)
        kit.kill(first)
        restore(first, image)
        kit.start(cluster, first)
        assert cluster.member_id(first) == 4
        assert received(first) == SENT


@pytest.mark.long
def test_a_snapshot_from_before_the_cluster_grew_rejoins():
    """It knows no peer to ask, so it believes the members that dial it"""
    with kit.cluster(nodes=1, settings=SMALL) as cluster:
        first = cluster.nodes[0]
        copy = snapshot(first)
        for _ in range(2):
            kit.start(cluster, cluster.add_node())
        cluster.wait_settled(kit.PATIENCE)
        publish(first)
        kit.kill(first)
        restore(first, copy)
        first.start()
        kit.wait_for("its admission", lambda: "node admitted" in kit.read_log(first))
        cluster.wait_ready(kit.PATIENCE)
        assert received(first) == SENT


@pytest.mark.long
def test_a_snapshot_of_the_witness_rejoins():
    """The witness's votes are protected like those of a server"""
    with kit.cluster(nodes=2, settings=SMALL) as cluster:
        witness = cluster.add_node(witness=True)
        kit.start(cluster, witness)
        cluster.wait_settled(kit.PATIENCE)
        copy = snapshot(witness)
        publish(cluster.nodes[0])
        kit.terminate(witness)
        kit.start(cluster, witness)
        kit.terminate(witness)
        restore(witness, copy)
        kit.start(cluster, witness)
        assert cluster.member_id(witness) == 4
        assert received(cluster.nodes[0]) == SENT


@pytest.mark.long
@pytest.mark.parametrize("remedy", ["force", "delete"])
def test_an_operator_can_continue_with_an_older_copy(remedy):
    """Both ways of the manual work for a node that has been marked as outdated"""
    with kit.cluster(nodes=2, settings=SMALL) as cluster:
        other, reverted = cluster.nodes
        publish(other)
        wait_for_tokens(cluster)
        copy = snapshot(reverted)
        publish(other)
        kit.kill(reverted)
        restore(reverted, copy)
        reverted.start()
        wait_until_outdated(reverted)
        kit.kill(*cluster.nodes)
        if remedy == "force":
            subprocess.run([kit.binary(), "--config", reverted.dir / "warren.conf", "--force-lost-majority",
                            "confirmed messages may be lost"], check=True, timeout=kit.PATIENCE)
        else:
            for path in *cluster.dir.glob("*/data/tokens"), reverted.dir / "data" / "outdated":
                path.unlink()
        other.start()
        kit.start(cluster, reverted)
        assert received(reverted) == SENT
