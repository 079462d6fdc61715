"""Links keep their messages, or stop with an error, where they could otherwise skip or multiply them."""

import contextlib

import pytest

import kit
import stream_client
from auth_kit import add_vhost
from cluster import Node
from ctl_kit import Ctl
from http_api import Api
from link_kit import federate, link, set_shovel, shovel
from migrate_kit import STREAM
from ports import free_base_port
from queue_kit import fill, ready, wait_ready
from stream_kit import publish_compressed

LOCAL = "amqp://"
AMQP10 = {"src_protocol": "amqp10", "src_queue": None, "src_address": "/queues/in", "dest_protocol": "amqp10", "dest_queue": None}


def test_changed_stream_shovel(node: Node) -> None:
    """a shovel from a stream that gets another destination continues where it was"""
    api = Api(node)
    with kit.connected(node) as connection:
        kit.declare(connection, "in", arguments=STREAM)
        kit.declare(connection, "out", arguments={"x-max-length": 0, "x-overflow": "reject-publish"})
        kit.declare(connection, "other")
        kit.publish(connection, "in", [b"old"])
        set_shovel(api, "s", dest_uri=LOCAL)
        kit.wait_for("the offset", lambda: shovel(api, "s").get("src_offset") == 1)
        kit.publish(connection, "in", [b"waiting"])
        set_shovel(api, "s", dest_uri=LOCAL, dest_queue="other")
        assert kit.bodies_of(kit.consume(connection, "other", 1)) == [b"waiting"]


def test_compressed_batch() -> None:
    """shovels of both protocols copy the messages of a compressed sub-batch"""
    port = free_base_port()
    with kit.cluster(nodes=1, settings={"stream.listeners.tcp.1": f"127.0.0.1:{port}"}) as made, kit.connected(made.nodes[0]) as connection:
        node, api = made.nodes[0], Api(made.nodes[0])
        kit.declare(connection, "in", arguments=STREAM)
        kit.declare(connection, "copy")
        kit.declare(connection, "out")
        set_shovel(api, "amqp10", dest_uri=LOCAL, dest_address="/queues/copy", **AMQP10)
        kit.wait_for("the offset", lambda: shovel(api, "amqp10").get("src_offset") == 0)
        kit.publish(connection, "in", [b"before"])
        with contextlib.closing(stream_client.Client("127.0.0.1", port)) as client:
            publish_compressed(client, "in")
        kit.publish(connection, "in", [b"after"])
        set_shovel(api, "s", dest_uri=LOCAL, src_consumer_args={"x-stream-offset": "first"})
        for queue in "out", "copy":
            Ctl(node.http_port).wait_for(["before", *(body.decode() for body in kit.numbered(3)), "after"], "--queue", queue)


@pytest.mark.parametrize("durable", [True, False])
def test_auto_delete_upstream(node: Node, durable: bool) -> None:
    """an auto-delete upstream queue is refused, or keeps its backlog if the downstream queue is auto-delete too"""
    api, bodies = Api(node), kit.numbered(20)
    add_vhost(api, "far")
    with kit.connected(node) as there, kit.connected(node, vhost="far") as here:
        fill(there, "fed", bodies, auto_delete=True, durable=durable)
        kit.declare(here, "fed")
        federate(api, "amqp:///%2F")
        kit.wait_for("the error", lambda: "the queue is auto-delete" in link(api).get("error", ""))
        here.call(1, "queue.delete", queue="fed")
        kit.wait_for("the link's end", lambda: not link(api))
        kit.declare(here, "fed", auto_delete=True)
        here.call(1, "basic.qos", prefetch_count=1)
        here.call(1, "basic.consume", queue="fed")
        kit.wait_for("a satisfied link", lambda: link(api).get("forwarded") and link(api).get("consuming") is False)
        assert ready(there, "fed") >= len(bodies) // 2
        with kit.connected(node, vhost="far") as other:
            assert kit.bodies_of(kit.consume(other, "fed", len(bodies) - 1)) == bodies[1:]


def test_auto_delete_upstream_in_use(node: Node) -> None:
    """an auto-delete upstream queue that has a consumer of its own is federated"""
    api, bodies = Api(node), kit.numbered(20)
    add_vhost(api, "far")
    with kit.connected(node) as there, kit.connected(node, vhost="far") as here:
        fill(there, "fed", bodies, auto_delete=True)
        there.call(1, "basic.qos", prefetch_count=1)
        there.call(1, "basic.consume", queue="fed")
        kit.declare(here, "fed")
        federate(api, "amqp:///%2F")
        assert kit.bodies_of(kit.consume(here, "fed", len(bodies) - 1)) == bodies[1:]


@pytest.mark.parametrize("adds_keys", [True, False])
@pytest.mark.parametrize("protocol", ["amqp091", "amqp10"])
def test_dead_letter_returns_to_the_source(node: Node, protocol: str, adds_keys: bool) -> None:
    """a dead letter crosses a shovel to a deduplicating queue again, however often it is sent back"""
    with kit.connected(node) as connection:
        kit.declare(connection, "in")
        kit.declare(connection, "dead")
        kit.declare(connection, "out", arguments={"x-message-deduplication": True, "x-cache-size": 10,
                                                  "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"})
        set_shovel(Api(node), "s", dest_uri=f"amqp://guest:guest@{node.host}:{node.amqp_port}", dest_add_deduplication=adds_keys,
                   **({**AMQP10, "dest_address": "/queues/out"} if protocol == "amqp10" else {}))
        kit.publish(connection, "in", [b"again"], message_id="1", headers={} if adds_keys else {"x-deduplication-header": "1"})
        for _ in range(3):
            delivery, = kit.consume(connection, "out", 1, ack=False)
            connection.send(1, "basic.reject", delivery_tag=delivery.fields["delivery_tag"], requeue=False)
            wait_ready(connection, "dead", 1)
            Ctl(node.http_port)("move_messages", "dead", "in")


@pytest.mark.parametrize("protocol", ["amqp091", "amqp10"])
def test_cc_loop(node: Node, protocol: str) -> None:
    """a message that a CC key leads back through a binding stops circling, and stays at the source"""
    api = Api(node)
    with kit.connected(node) as connection:
        for queue in "in", "out":
            kit.declare(connection, queue)
            connection.call(1, "queue.bind", queue=queue, exchange="amq.direct", routing_key=queue)
        kit.publish(connection, "in", [b"circles"], headers={"CC": ["in"]})
        if protocol == "amqp10":
            set_shovel(api, "s", dest_uri=LOCAL, dest_address="/exchanges/amq.direct/out", **AMQP10)
        else:
            set_shovel(api, "s", dest_uri=LOCAL, dest_queue=None, dest_exchange="amq.direct", dest_exchange_key="out")
        kit.wait_for("the end of the loop", lambda: "leading it back" in shovel(api, "s").get("undeliverable_reason", ""), 60)
        wait_ready(connection, "out", 100)
