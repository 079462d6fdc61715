"""A link discards no message that its destination cannot route, and keeps the topics of MQTT messages."""

import pytest

import kit
from auth_kit import add_vhost
from cluster_node import Node
from ctl_kit import Ctl
from http_api import Api
from link_kit import federate, link, set_shovel, shovel, wait_state
from mqtt_kit import logged_in, mqtt_cluster
from queue_kit import fill, ready, wait_ready

TO_TOPIC = {"dest_queue": None, "dest_exchange": "amq.topic"}
FROM_AMQP10 = {"src_protocol": "amqp10", "src_queue": None, "src_address": "/queues/in"}


def bind(connection, key):
    kit.declare(connection, "out")
    connection.call(1, "queue.bind", queue="out", exchange="amq.topic", routing_key=key)


@pytest.mark.parametrize("arguments", [{}, {"x-queue-type": "stream"}], ids=["queue", "stream"])
def test_late_binding(node: Node, arguments):
    """messages wait for a route that appears soon, and the shovel says so meanwhile"""
    api, bodies = Api(node), kit.numbered(50)
    add_vhost(api, "far")
    with kit.connected(node) as there, kit.connected(node, vhost="far") as here:
        fill(there, "in", bodies, arguments=arguments)
        set_shovel(api, "s", **TO_TOPIC, src_consumer_args={"x-stream-offset": "first"} if arguments else None)
        assert "no route" in wait_state(api, "s", "unroutable")["reason"]
        bind(here, "#")
        assert sorted(kit.bodies_of(kit.consume(here, "out", len(bodies)))) == sorted(bodies)
        wait_state(api, "s", "running")


def test_only_unroutable_messages_are_held(node: Node):
    """a return is matched with its own message, although a headers exchange routes equal bodies differently"""
    api = Api(node)
    add_vhost(api, "far")
    with kit.connected(node) as there, kit.connected(node, vhost="far") as here:
        kit.declare(there, "in")
        kit.declare(here, "out")
        here.call(1, "queue.bind", queue="out", exchange="amq.headers", arguments={"kind": "even"})
        for number in range(40):
            kit.publish(there, "in", [b"same"], headers={"kind": "odd" if number % 2 else "even"})
        set_shovel(api, "s", dest_queue=None, dest_exchange="amq.headers")
        kit.wait_for("the odd messages", lambda: (found := shovel(api, "s")).get("undeliverable") == 20 and not found["pending"])
        set_shovel(api, "s", dest_queue=None, dest_exchange="amq.headers", paused=True)
        wait_ready(there, "in", 20)
        assert {kit.get(there, "in").properties["headers"]["kind"] for _ in range(20)} == {"odd"}
        assert ready(here, "out") == 20


def test_discarding_on_request(node: Node):
    api = Api(node)
    add_vhost(api, "far")
    with kit.connected(node) as there:
        fill(there, "in", kit.numbered(5))
        set_shovel(api, "s", **TO_TOPIC, dest_discard_unroutable=True)
        kit.wait_for("the messages", lambda: (found := shovel(api, "s")).get("forwarded") == 5 and not found["pending"])
        assert (shovel(api, "s")["state"], shovel(api, "s")["undeliverable"], ready(there, "in")) == ("running", 0, 0)


@pytest.mark.parametrize("kind", ["shovel", "amqp10", "federation"])
def test_mqtt_topic(kind):
    """a topic with a dot reaches the same subscribers behind a link, unchanged, and a header cannot forge a topic"""
    with mqtt_cluster() as made, kit.connected(made.nodes[0]) as connection:
        node, api = made.nodes[0], Api(made.nodes[0])
        add_vhost(api, "far")
        plus, dotless = logged_in(node, "plus", user="far:guest"), logged_in(node, "dotless", user="far:guest")
        plus.subscribe("firmware/+/status")
        dotless.subscribe("firmware/v1/2/status")
        if kind == "federation":
            federate(api, "amqp:///%2F", exchange="amq.topic")
            api.put("/policies/far/fed", {"pattern": "^amq.topic$", "definition": {"federation-upstream": "up"}}, expect=204)
            kit.wait_for("the link", lambda: link(api).get("status") == "running")
        else:
            kit.declare(connection, "in")
            connection.call(1, "queue.bind", queue="in", exchange="amq.topic", routing_key="#")
            set_shovel(api, "s", **TO_TOPIC, **(FROM_AMQP10 if kind == "amqp10" else {}))
            wait_state(api, "s", "running")
        logged_in(node, "device").publish("firmware/v1.2/status", b"exact")
        assert plus.receive().topic == "firmware/v1.2/status"
        kit.publish(connection, "firmware.v1.2.status", [b"forged"], exchange="amq.topic", headers={"x-opt-mqtt-topic": "other/a.b"})
        first = dotless.receive()
        assert (first.topic, first.payload) == ("firmware/v1/2/status", b"forged")


def test_parking(node: Node):
    """a message that keeps failing is parked at its source with the reason, and is shovelled after it is sent on"""
    api, bodies = Api(node), kit.numbered(20)
    add_vhost(api, "far")
    api.put("/policies/far/small", {"pattern": "^small$", "definition": {"max-length-bytes": 1, "overflow": "reject-publish"}})
    with kit.connected(node) as there, kit.connected(node, vhost="far") as here:
        for queue in "in", "plain":
            fill(there, queue, bodies, arguments={"x-dead-letter-exchange": "amq.fanout"})
        fill(there, "large", [b"too large"])
        set_shovel(api, "in", **TO_TOPIC, **FROM_AMQP10)
        remote = f"amqp://guest:guest@{node.host}:{node.amqp_port}/far"
        set_shovel(api, "plain", **TO_TOPIC, src_queue="plain", src_prefetch_count=4, dest_uri=remote)
        set_shovel(api, "large", src_queue="large", dest_queue="small")
        for queue, count, reason in ("in", 20, "unroutable"), ("plain", 20, "unroutable"), ("large", 1, "rejected"):
            kit.wait_for("parked messages", lambda: shovel(api, queue).get("parked") == count, 60)
            kit.wait_for("their queue", lambda: api("GET", f"/queues/%2F/amq.dlq.{queue}").status == 200)
            wait_ready(there, f"amq.dlq.{queue}", count)
            with kit.connected(node) as reader:
                headers = reader.call(1, "basic.get", queue=f"amq.dlq.{queue}").properties["headers"]
            assert (headers["x-parked-reason"], queue in headers["x-parked-origin"]) == (reason, True), headers
            assert "/far" in headers["x-parked-destination"] and "guest" not in headers["x-parked-destination"]
        bind(here, "#")
        Ctl(node.http_port)("unpark_messages", "amq.dlq.in", "amq.dlq.plain")
        assert sorted(kit.bodies_of(kit.consume(here, "out", 40))) == sorted(bodies * 2)


def test_full_parking_queue(node: Node):
    """at the bound, the source stops delivering to its shovel, and every message arrives once the destination is bound"""
    api, bodies = Api(node), kit.numbered(4200)
    add_vhost(api, "far")
    with kit.connected(node) as there, kit.connected(node, vhost="far") as here:
        api.put("/policies/%2F/bound", {"pattern": "^amq.dlq", "definition": {"max-length": 10, "overflow": "reject-publish"}})
        fill(there, "in", bodies)
        set_shovel(api, "s", **TO_TOPIC)
        kit.wait_for("the bound", lambda: api.get("/queues/%2F/in").get("messages_dlx") == len(bodies) - 10, 60)
        bind(here, "#")
        late = []

        def is_held():
            late.append(b"late %d" % len(late))
            kit.publish(there, "in", late[-1:])
            return ready(there, "in")

        # Waiting messages count towards the bound a few commits later, when they have been routed and refused.
        kit.wait_for("the source to stop delivering", is_held)
        wait_ready(here, "out", len(late) - 1)
        assert is_held() == 2
        api.delete("/policies/%2F/bound")
        wait_ready(there, "amq.dlq.in", len(bodies))
        Ctl(node.http_port)("unpark_messages")
        assert sorted(kit.bodies_of(kit.consume(here, "out", len(bodies + late)))) == sorted(bodies + late)
