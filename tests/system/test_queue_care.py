"""What operators do to single queues: pause, resume, and move messages."""

import json
import subprocess

import amqp
import kit
from cluster_node import Node
from ctl_kit import BIN, Tools
from http_api import Api
from queue_kit import check_received, fill


def is_refused(client: amqp.Connection, queue: str) -> bool:
    """What a publisher with confirms hears of one message."""
    publisher = kit.Publisher(client)
    publisher.send(queue, b"refused")
    publisher.settle()
    return publisher.nacked == [b"refused"]


def check_paused(node: Node, wanted: str) -> None:
    kit.wait_for(f"{node.name} knows that {wanted or 'nothing'} is paused",
                 lambda: kit.queue_facts(node, "orders")["paused"] == wanted)


def test_a_pause_outlives_its_leader_and_a_restart() -> None:
    """A paused queue keeps its messages to itself while its leader dies and after all nodes were down, then gives all in order"""
    with kit.cluster() as cluster:
        tools = Tools(cluster)
        fill(cluster.nodes[0], "orders", kit.numbered(100))
        tools.run("warrenctl", "pause_queue", "orders", "both")
        leader = cluster.leader("orders")
        kit.kill(leader)
        witness = kit.others(cluster, leader)[0]
        with kit.connected(witness) as client:
            assert kit.get(client, "orders") is None, "a get from a paused queue"
            assert is_refused(client, "orders"), "a publish was taken"
        kit.kill(*kit.others(cluster, leader))
        kit.start(cluster, *cluster.nodes)
        for node in cluster.nodes:
            check_paused(node, "both")
        tools.run("warrenctl", "resume_queue", "orders")
        check_received(witness, "orders", kit.numbered(100))


MESSAGES = 20000


def test_a_move_that_is_killed_moves_the_rest() -> None:
    """Messages that match a header go to another queue, each once, though the command is killed half-way, and then the leader"""
    with kit.cluster() as cluster:
        good, bad = kit.numbered(MESSAGES // 2, "good"), kit.numbered(MESSAGES // 2, "bad")
        with kit.connected(cluster.nodes[0]) as client:
            kit.declare(client, "orders")
            kit.declare(client, "parked")
            publisher = kit.Publisher(client)
            for at, pair in enumerate(zip(good, bad)):
                for release, body in zip((8, 7), pair):
                    publisher.send("orders", body, headers={"release": release, "at": at})
                publisher.settle(500)
            publisher.settle()
        leader = cluster.leader("orders")
        witness = kit.others(cluster, leader)[0]
        words = ("move_messages", "orders", "parked", "--headers", json.dumps({"release": 7}), "--url",
                 f"http://{witness.host}:{witness.http_port}")

        def parked() -> int:
            found: int = kit.queue_facts(witness, "parked")["messages"]
            return found

        with subprocess.Popen([BIN / "warrenctl", *words], stdout=subprocess.DEVNULL) as command:
            kit.wait_for("some have moved", parked, interval=0.001)
            command.kill()
        print(f"{parked()} had moved when the command was killed")
        with subprocess.Popen([BIN / "warrenctl", *words], stdout=subprocess.PIPE) as command:
            kit.kill(leader)
            print(command.communicate()[0].decode())
            assert command.returncode == 0, "exit code of the second run"
        with kit.connected(witness) as client:
            assert kit.bodies_of(kit.consume(client, "orders", MESSAGES // 2)) == good, "what stays"
            assert sorted(kit.bodies_of(kit.consume(client, "parked", MESSAGES // 2))) == sorted(bad), "what moves"
            for queue in ("orders", "parked"):
                assert kit.get(client, queue) is None, f"more in {queue}"


def test_a_conditional_delete_over_http_is_not_ignored():
    """if-empty protects a queue however the client spells true"""
    with kit.cluster(nodes=1) as cluster, kit.connected(cluster.nodes[0]) as connection:
        fill(connection, "full", [b"precious"])
        for value, status in (("true", 400), ("True", 400), ("1", 400), ("false", 204)):
            Api(cluster.nodes[0]).delete(f"/queues/%2F/full?if-empty={value}", status)


def test_if_empty_and_unacknowledged_messages() -> None:
    """if-empty keeps a queue of either type with an unacknowledged message"""
    with kit.cluster(nodes=1) as cluster, kit.connected(cluster.nodes[0]) as connection:
        for kind in "classic", "quorum":
            fill(connection, kind, [b"held"], arguments={"x-queue-type": kind})
            held = kit.get(connection, kind, no_ack=False)
            Api(cluster.nodes[0]).delete(f"/queues/%2F/{kind}?if-empty=true", 400)
        connection.ack(1, held.fields["delivery_tag"])
        connection.call(1, "queue.delete", queue="quorum", if_empty=True)
