"""Declarations, routing and the HTTP API while one node is frozen."""

import contextlib
import signal
import time

import pytest

import kit
import mqtt_kit
from ctl_kit import warrenctl
from queue_kit import ready

LIMIT = 2.0         # Seconds. The election of an idle cluster takes up to that long, and a busy one answers after 1.2.
LEASE = 0.5         # Seconds after which a frozen node's lease has ended.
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


def bind(connection, queue, exchange="amq.direct", **arguments):
    kit.declare(connection, queue, arguments=arguments)
    connection.call(1, "queue.bind", queue=queue, exchange=exchange, routing_key="key")


@pytest.mark.timed
@pytest.mark.parametrize("role", ["leader", "follower"])
def test_thawed_node_routes_by_new_binding(role):
    """A message that is published after a bind-ok reaches that queue, although its node was frozen during the bind"""
    with kit.cluster(settings={"shards": 2}) as cluster:
        leader = meta_leader(cluster)
        sick = leader if role == "leader" else kit.others(cluster, leader)[0]
        here = kit.connect(kit.others(cluster, sick)[0])
        publishers = [kit.Publisher(kit.connect(sick)) for _ in range(4)]
        bind(here, "old")
        kit.declare(here, "new")
        for publisher in publishers:
            publisher.send("key", b"before", exchange="amq.direct")
            publisher.settle()
        with frozen(sick):
            began = time.monotonic()
            here.call(1, "queue.bind", queue="new", exchange="amq.direct", routing_key="key")
            kit.check_duration("the bind", time.monotonic() - began, LIMIT)
            for publisher in publishers:
                publisher.send("key", b"after", exchange="amq.direct")
                publisher.connection.flush()
        for publisher in publishers:
            publisher.settle()
            assert publisher.confirmed == [b"before", b"after"]
        assert (ready(here, "old"), ready(here, "new")) == (8, 4)


def test_publisher_leaves_before_the_lease():
    """Messages that wait for a lease are routed although their client has closed the connection or its socket"""
    with mqtt_kit.mqtt_cluster(nodes=3) as cluster:
        node = cluster.nodes[0]
        here = kit.connect(cluster.nodes[1])
        bind(here, "q", "amq.topic")
        clients = [(kit.connect(node), count, says_goodbye) for count in (1, 3) for says_goodbye in (False, True)]
        device = mqtt_kit.logged_in(node)
        with frozen(node):
            for connection, count, says_goodbye in clients:
                for _ in range(count):
                    connection.publish(1, "amq.topic", "key", b"last words")
                if says_goodbye:
                    connection.send(0, "connection.close", reply_code=200, reply_text="bye")
                connection.flush()
                connection.abort()
            mqtt_kit.send(device, None, "key", b"last words", qos=0)
            device.abort()
            time.sleep(LEASE)
        kit.wait_for("all messages", lambda: ready(here, "q") == sum(count for _, count, _ in clients) + 1)


def test_routing_without_the_meta_group():
    """Without the meta group, an exchange still reaches a queue that has its majority, and other publishes get a nack"""
    with kit.cluster(settings={"publish_timeout_ms": 4000}) as cluster:
        here = kit.connect(cluster.nodes[0])
        bind(here, "replicated", "amq.topic")
        bind(here, "single", **{"x-quorum-initial-group-size": 1})
        survivor = kit.wait_for("the queue's node", lambda: [
            node for node in cluster.nodes if [node.name] == node.get_json("/api/queues/%2F/single").get("members")])[0]
        served, refused = kit.Publisher(kit.connect(survivor)), kit.Publisher(kit.connect(survivor))
        served.send("key", b"before", exchange="amq.direct")
        served.settle()
        kit.kill(*kit.others(cluster, survivor))
        time.sleep(LEASE)
        for body in b"first", b"second":
            served.send("key", body, exchange="amq.direct")
            refused.send("key", body, exchange="amq.topic")
        refused.connection.flush()
        served.settle()
        refused.settle()
        assert (served.confirmed, refused.nacked) == ([b"before", b"first", b"second"], [b"first", b"second"])


@pytest.mark.timed
def test_api_waits_once():
    """The HTTP API waits a second for a frozen node, and then not at all. The overview names it, and still has its totals"""
    with kit.cluster() as cluster:
        node = meta_leader(cluster)
        publisher = kit.connect(node)
        queue, sick = kit.queue_led_by(cluster, publisher, "q", kit.others(cluster, node))
        client = kit.connect(sick)
        kit.publish(publisher, queue, kit.numbered(3))
        assert kit.queue_facts(node, queue)["messages"] == 3
        with frozen(sick):
            began = time.monotonic()
            overview = node.get_json("/api/overview")
            kit.check_duration("the first request", time.monotonic() - began, 1.5)
            assert overview["omitted_nodes"] == [sick.name]
            assert (overview["queue_totals"]["messages"], overview["object_totals"]["connections"]) == (3, 1)
            assert overview["message_stats"]["publish"] == 3 and overview["churn_rates"]["connection_created"]
            began = time.monotonic()
            for path in "overview", "queues", "nodes", "connections", "exchanges", "vhosts", "health/checks/alarms":
                node.get_json(f"/api/{path}")
            kit.check_duration("the later requests", time.monotonic() - began, 0.9)
            assert f"did not respond: {sick.name}" in warrenctl(node, "list_queues")
        kit.wait_for("the node's figures", lambda: node.get_json("/api/overview")["object_totals"]["connections"] == 2)
        client.close()
