"""Many queues are declared: with no-wait they share a commit, else each takes one, and whatever follows finds them."""

import time

import amqp
import kit
from cluster_node import Node

QUEUES = 3000
SYNCS_BESIDE = 120      # a second: some 25 are usual, and 165 to 210 if each leader proposed its new queues every 10 ms


def declare_all(connection: amqp.Connection, prefix: str, numbers: range) -> None:
    for at in numbers:
        connection.send(1, "queue.declare", queue=f"{prefix}.{at}", durable=True, nowait=True)


def names(node: Node) -> set[str]:
    return {queue["name"] for queue in node.get_json("/api/queues?columns=name&disable_stats=true")}


def test_many_share_a_commit() -> None:
    """Declares with no-wait take far fewer syncs than there are queues; after close-ok all nodes have them"""
    with kit.cluster(settings={"shards": 1}) as cluster:
        home, away = cluster.nodes[:2]
        before = kit.metric(home, "rabbitmq_io_sync_ops_total")
        with kit.connected(home) as connection:
            declare_all(connection, "many", range(QUEUES))
        with kit.connected(away) as connection:
            kit.publish(connection, f"many.{QUEUES - 1}", [b"last"])
            assert kit.get(connection, f"many.{QUEUES - 1}").body == b"last", "what the last queue has"
        syncs = kit.metric(home, "rabbitmq_io_sync_ops_total") - before
        assert len(names(away)) == QUEUES, "queues"
        assert syncs < QUEUES / 3, f"{QUEUES} declares took {syncs:.0f} syncs"


def test_one_after_the_other() -> None:
    """Declares that wait for their answers take one sync each, and their groups' entries a few more in a second"""
    with kit.cluster(settings={"shards": 1}) as cluster, kit.connected(cluster.nodes[0]) as connection:
        before, began = kit.metric(cluster.nodes[0], "rabbitmq_io_sync_ops_total"), time.monotonic()
        for at in range(QUEUES):
            connection.call(1, "queue.declare", queue=f"each.{at}", durable=True)
        seconds = time.monotonic() - began
        beyond = kit.metric(cluster.nodes[0], "rabbitmq_io_sync_ops_total") - before - QUEUES
        assert beyond < SYNCS_BESIDE * seconds, f"{beyond:.0f} syncs more than declares in {seconds:.1f} s"


def test_a_node_dies_meanwhile() -> None:
    """The other nodes are killed in turn while declares with no-wait are on their way: every queue is there and takes a message"""
    with kit.cluster() as cluster:
        home = cluster.nodes[0]
        for victim in kit.others(cluster, home):
            prefix = f"beside-{victim.number}"
            with kit.connected(home) as connection:
                declare_all(connection, prefix, range(QUEUES))
                connection.flush()
                kit.kill(victim)
                books = kit.Publisher(connection)
                for at in range(QUEUES):
                    books.send(f"{prefix}.{at}", b"%d" % at)
                books.settle()
                for at in range(0, QUEUES, 37):
                    assert kit.get(connection, f"{prefix}.{at}").body == b"%d" % at, f"what {prefix}.{at} has"
            kit.start(cluster, victim)
        kit.wait_for("all queues are listed", lambda: len(names(home)) == 2 * QUEUES)
