"""Snapshots of all disks from different moments give a working cluster again."""

import contextlib

import pytest

import kit
from test_copied_disks import SENT, SMALL, publish, received, restore, snapshot, wait_for_tokens

SETTINGS = SMALL | {"shards": 1}
QUEUES = [f"queue-{number}" for number in range(5)]


def fill(node, bodies):
    with kit.connected(node) as connection:
        for queue in QUEUES:
            kit.declare(connection, queue)
            kit.publish(connection, queue, bodies)


def wait_until_whole(cluster):
    cluster.wait_ready(3 * kit.PATIENCE)
    cluster.wait_settled(3 * kit.PATIENCE)


def copy_in_turn(cluster):
    """Each node takes a new token after its copy, so every later copy recognises the earlier ones."""
    for node in cluster.nodes:
        wait_until_whole(cluster)
        wait_for_tokens(cluster)
        kit.terminate(node)
        snapshot(node)
        kit.start(cluster, node)
        wait_until_whole(cluster)
        fill(cluster.nodes[0], [b"later"])


def revert(node, expected):
    """Starts the stopped node from its copy, and waits for the log event."""
    restore(node, node.dir / "snapshot")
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
        fill(cluster.nodes[0], SENT)
        copy_in_turn(cluster)
        kit.kill(*cluster.nodes)
        *older, newest = cluster.nodes
        revert(newest, "node started")
        for node in older:
            assert not list(cluster.dir.glob("*/data/audit")), "a node was forced while a member was missing"
            revert(node, "node data_unusable")
        wait_until_whole(cluster)
        fill(older[0], [b"new"])
        for queue in QUEUES:
            with kit.connected(older[0]) as connection:
                assert kit.bodies_of(kit.consume(connection, queue, len(SENT)))[:len(SENT)] == SENT


@pytest.mark.long
@pytest.mark.limit(400)
def test_nodes_that_are_reverted_in_turn_lose_nothing():
    """The last copy knows none of the members that have replaced its peers"""
    with cluster_of(3, False) as cluster:
        copy_in_turn(cluster)
        publish(cluster.nodes[0])
        for node in cluster.nodes:
            kit.kill(node)
            revert(node, "node admitted")
            wait_until_whole(cluster)
        assert received(cluster.nodes[2]) == SENT
