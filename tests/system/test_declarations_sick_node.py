"""Declarations on the other nodes while one node is frozen."""

import contextlib
import signal
import time

import pytest

import kit
from queue_kit import ready

LIMIT = 2.0         # Seconds. The election of an idle cluster takes up to that long, and a busy one answers after 1.2.
SPREADING = 2.1     # Seconds for which a new binding is not answered from a node's own topology.


def meta_leader(cluster):
    return cluster.nodes[kit.wait_for("a leader", lambda: cluster.nodes[0].get_json("/api/cluster/groups")[0]["leader"]) - 1]


@contextlib.contextmanager
def frozen(*nodes):
    for node in nodes:
        node.process.send(signal.SIGSTOP)
    try:
        yield
    finally:
        for node in nodes:
            node.process.send(signal.SIGCONT)


@pytest.mark.timed
@pytest.mark.parametrize("role", ["leader", "follower"])
def test_changes_wait_once(role):
    """Twenty changes of all kinds together wait for a frozen node no longer than an election and half a second"""
    with kit.cluster() as cluster:
        leader = meta_leader(cluster)
        sick = leader if role == "leader" else kit.others(cluster, leader)[0]
        connections = [kit.connect(node) for node in kit.others(cluster, sick)]
        kit.declare(connections[0], "old")
        with frozen(sick):
            began = time.monotonic()
            for at, connection in enumerate(connections * 2):
                kit.declare(connection, "old")
                kit.declare(connection, f"new.{at}")
                connection.call(1, "queue.bind", queue=f"new.{at}", exchange="amq.direct", routing_key="key")
                kit.others(cluster, sick)[at % 2].change("PUT", f"/api/policies/%2F/p{at}", kit.PATIENCE,
                                                         {"pattern": "^new", "definition": {"max-length": 10 + at}})
                connection.call(1, "queue.delete", queue=f"new.{at}")
            kit.check_duration("the changes", time.monotonic() - began, LIMIT + 0.5)


@pytest.mark.parametrize("role", ["leader", "follower"])
def test_thawed_node_restores_what_was_deleted(role):
    """A node that missed a deletion does not take the old binding or exchange for an existing one"""
    with kit.cluster(settings={"shards": 2}) as cluster:
        leader = meta_leader(cluster)
        sick = leader if role == "leader" else kit.others(cluster, leader)[0]
        here, binder, declarer = kit.connect(kit.others(cluster, sick)[0]), kit.connect(sick), kit.connect(sick)
        binding = {"queue": "q", "exchange": "amq.direct", "routing_key": "key"}
        kit.declare(here, "q")
        here.call(1, "queue.bind", **binding)
        here.call(1, "exchange.declare", exchange="x", type="fanout", durable=True)
        time.sleep(SPREADING)
        binder.call(1, "queue.bind", **binding)
        with frozen(sick):
            here.call(1, "queue.unbind", **binding)
            here.call(1, "exchange.delete", exchange="x")
            binder.send(1, "queue.bind", **binding)
            declarer.send(1, "exchange.declare", exchange="x", type="fanout", durable=True)
            binder.flush()
            declarer.flush()
        assert [connection.poll(kit.PATIENCE).name for connection in (binder, declarer)] == ["queue.bind-ok", "exchange.declare-ok"]
        here.call(1, "exchange.declare", exchange="x", type="fanout", passive=True)
        publisher = kit.Publisher(here)
        publisher.send("key", b"bound", exchange="amq.direct")
        publisher.settle()
        assert ready(here, "q") == 1
