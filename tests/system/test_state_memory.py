"""Replicated state that could outgrow the memory of a node."""

import contextlib
import struct
import time

import pytest

import kit
import amqp
import amqp10_codec as codec
from amqp10_client import Receiver, queue_address
from amqp10_codec import Described, symbol

SMALL_NODE = {"total_memory_available_override_value": "512MiB", "cluster.groups": 2}


@pytest.mark.extended
def test_annotated_dead_letters():
    """A consumer whose annotated rejections cannot be forwarded waits, and continues when their target has space"""
    count, credit = 7000, 100
    with kit.cluster(1, settings=SMALL_NODE) as cluster:
        node = cluster.nodes[0]
        with kit.connected(node) as connection:
            kit.declare(connection, "dead", arguments={"x-max-length": 1, "x-overflow": "reject-publish"})
            kit.declare(connection, "spare")
            kit.declare(connection, "work", arguments={"x-dead-letter-exchange": "amq.fanout", "x-queue-type": "quorum",
                                                       "x-dead-letter-strategy": "at-least-once", "x-overflow": "reject-publish"})
            connection.call(1, "queue.bind", queue="dead", exchange="amq.fanout")
            for _ in range(count):
                connection.publish(1, "", "work", b"m")
            kit.wait_for("the messages", lambda: kit.declare(connection, "work", passive=True).fields["message_count"] == count)

        def is_limited():
            return "node forwarding_limited" in (node.dir / "output.log").read_text()

        with contextlib.closing(Receiver(node.host, node.amqp_port, queue_address("work"))) as receiver:
            def reject_until(end, stops):
                receiver.grant(end - len(receiver.messages))
                kit.wait_for("deliveries", lambda: receiver.poll(0.05) or len(receiver.messages) == end or stops(), interval=0)
                for delivery, _ in list(receiver.messages)[len(rejected):]:
                    outcome = Described(codec.MODIFIED, [False, True, {symbol("x-cause"): f"{delivery:8000}"}])
                    receiver.write(codec.frame(codec.DISPOSITION, [True, delivery, delivery, True, outcome]))
                    rejected.append(delivery)

            rejected = []
            while len(rejected) < count and not is_limited():
                reject_until(min(count, len(rejected) + credit), is_limited)
            assert len(rejected) < count, "the consumer was never stopped"
            with kit.connected(node) as connection:
                connection.call(1, "queue.bind", queue="spare", exchange="amq.fanout")
                connection.call(1, "queue.delete", queue="dead")
            reject_until(count, lambda: False)
            kit.wait_for("all dead letters but the deleted one", lambda: kit.queue_facts(node, "spare").get("messages") == count - 1)


@pytest.mark.extended
@pytest.mark.parametrize("step", [1, 8000], ids=["singly", "as_a_range"])
def test_annotated_returns(step):
    """A consumer with more annotations than the node has memory for is told so, and its messages stay in their queues"""
    count, queues, refusals = 8000, ["a", "b", "c", "d"], []

    def is_refused(receiver):
        try:
            receiver.poll(0.05)
        except amqp.Closed as refusal:
            refusals.append(str(refusal))
            return True
        return False

    with kit.cluster(1, settings=SMALL_NODE) as cluster, kit.connected(cluster.nodes[0], heartbeat=0) as connection:
        node = cluster.nodes[0]
        later = codec.Encoded(struct.pack(">BQ", 0x83, int(time.time() + 3600) * 1000))
        outcome = Described(codec.MODIFIED, [False, False, {symbol("x-cause"): "c" * 8000, symbol("x-opt-delivery-time"): later}])
        for queue in queues:
            kit.declare(connection, queue)
            for _ in range(count):
                connection.publish(1, "", queue, b"m")
            kit.declare(connection, queue, passive=True)
        for queue in queues:
            with contextlib.closing(Receiver(node.host, node.amqp_port, queue_address(queue))) as receiver:
                receiver.grant(count)
                kit.wait_for("deliveries", lambda: receiver.poll(0.05) or len(receiver.messages) == count, interval=0)
                for first in range(0, count, step):
                    receiver.write(codec.frame(codec.DISPOSITION, [True, first, first + step - 1, True, outcome]))
                kit.wait_for("the returns", lambda: is_refused(receiver) or kit.queue_facts(node, queue).get("messages_delayed") == count)
        assert refusals and all("no memory for" in one and "annotations" in one for one in refusals), refusals
        kit.wait_for("the messages", lambda: [kit.queue_facts(node, queue).get("messages") for queue in queues] == [count] * len(queues))
        assert "alarm set" not in kit.read_log(node)
