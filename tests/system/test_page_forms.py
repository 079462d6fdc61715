"""Every form and button of the management page, in a real Chromium: the right object, no silent overwriting, exact data, one action."""

import pytest

import kit
import mqtt_kit
from http_api import Api
from kafka_kit import commit, create_topic, kafka_cluster, produce
from program_kit import browse

BIG = 1234567890123456789
ALL = {"configure": ".*", "write": ".*", "read": ".*"}


def populate(api, node, vhost):
    """Both virtual hosts get objects of the same names, so that a request to the wrong one would succeed."""
    for queue, arguments in ("orders", {}), ("spare", {}), ("log", {"x-queue-type": "stream"}):
        api.put(f"/queues/{vhost}/{queue}", {"durable": True, "arguments": arguments})
    api.put(f"/exchanges/{vhost}/shop", {"type": "headers"})
    for destination in "q/orders", "q/spare":
        api.post(f"/bindings/{vhost}/e/shop/{destination}", {"arguments": {"id": BIG}}, expect=201)
    for queue in "orders", "orders", "orders", "log":
        message = {"routing_key": queue, "properties": {}, "payload": "x", "payload_encoding": "string"}
        api.post(f"/exchanges/{vhost}/amq.default/publish", message)
    api.put(f"/permissions/{vhost}/anna", ALL)
    for exchange in "amq.topic", "other":
        api.ensure(f"/topic-permissions/{vhost}/anna", {"exchange": exchange, "write": "^a", "read": "^a"})
    api.put(f"/policies/{vhost}/limit", {"pattern": "^(orders|log)$", "definition": {"max-length-bytes": BIG}})
    api.put(f"/policies/{vhost}/aged", {"pattern": "^none$", "apply-to": "streams", "priority": 3, "definition": {"max-age": "1D"}})
    api.put(f"/policies/{vhost}/dead", {"pattern": "^none$", "definition": {"dead-letter-routing-key": "7"}})
    api.put(f"/operator-policies/{vhost}/cap", {"pattern": "^spare$", "definition": {"max-length": 1000}})
    api.ensure(f"/vhost-limits/{vhost}/max-storage-bytes", {"value": BIG})
    remote = f"amqp://anna:hidden-secret@{node.host}:{node.amqp_port}/{vhost}"
    api.put(f"/parameters/shovel/{vhost}/carry", {"value": {"src-uri": [remote], "src-queue": "idle", "dest-uri": "amqp://",
                                                            "dest-exchange": "", "dest-exchange-key": "4711", "rate-limit": 5}})
    api.put(f"/parameters/federation-upstream/{vhost}/north", {"value": {"uri": remote, "max-hops": 2}})


@pytest.mark.limit(300)
@pytest.mark.extended
def test_all_forms():
    """The script finds the screens, forms and buttons on the page, and checks each kind of fault on all of them"""
    with kafka_cluster(settings=mqtt_kit.listeners()) as cluster:
        mqtt_kit.add_addresses(cluster)
        node = cluster.nodes[0]
        api = Api(node)
        api.put("/vhosts/sales", {"description": "the shop", "tags": "eu,retail", "default_queue_type": "quorum"})
        api.put("/users/anna", {"password": "hidden-secret", "tags": "management,policymaker"})
        api.ensure("/user-limits/anna/max-channels", {"value": 100})
        for vhost in "%2F", "sales":
            populate(api, node, vhost)
        create_topic(cluster.kafka, "events", 1)
        produce(cluster.kafka, "events", [{"value": b"x"}] * 2)
        commit(cluster.kafka, "billing", "events", {0: 1})
        device = mqtt_kit.logged_in(node, "device", user="sales:guest", password="guest")
        device.publish("home/lamp", b"on", retain=True)
        kit.wait_for("the retained message", lambda: b"home/lamp" in api("GET", "/mqtt/retained/sales").body)
        kit.wait_for("the shovels", lambda: [shovel["state"] for shovel in api.get("/shovels")] == ["running"] * 2)
        browse(node, "forms", "page_forms.py")
        device.close()
