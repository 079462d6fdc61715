"""Copies the data directories of nodes and puts them back, as snapshots of virtual machines do."""

import shutil
import signal

import kit

SNAPSHOT_SETTINGS = {"cluster.groups": 2, "shards": 2, "wal.file_size": "1MiB"}
NO_PEERS = dict.fromkeys(f"cluster.peers.{number}" for number in (1, 2, 3))
SENT = kit.numbered(50)


def copy_data(node):
    return shutil.copytree(node.dir / "data", node.dir / "snapshot", ignore=shutil.ignore_patterns("*.sock", "*.new", "reserve"))


def snapshot(node):
    """Copies the node's data as of one moment, whether or not it runs."""
    node.process.send(signal.SIGSTOP)
    copy = copy_data(node)
    node.process.send(signal.SIGCONT)
    return copy


def take_outdated_copies(cluster, nodes):
    """Copies the nodes while they are stopped together. The others will recognise the copies, because the nodes then run again."""
    kit.terminate(*nodes)
    copies = [copy_data(node) for node in nodes]
    kit.start(cluster, *nodes)
    cluster.wait_settled(kit.PATIENCE)
    return copies


def restore_copy(node, copy):
    """Replaces the data directory of a stopped node."""
    node.write_config()
    shutil.rmtree(node.dir / "data")
    shutil.copytree(copy, node.dir / "data")


def wait_for_tokens(cluster):
    """Waits until each node has saved the tokens by which it recognises an old copy of another node."""
    kit.wait_for_saved_members(cluster)
    kit.wait_for("all nodes have tokens", lambda: all((node.dir / "data" / "tokens").exists() for node in cluster.nodes))
