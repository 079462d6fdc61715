"""Indirect ways to other users' topics, messages and credentials."""

import pytest

import kit
from http_api import Api
from mqtt_kit import PERSISTENT, check_nothing_more, end_of, logged_in, mqtt_cluster
from test_auth_http import Judge
from test_http_tags import make_user
from test_mqtt_access import add_user, allow_topics

UPSTREAM = "/parameters/federation-upstream/%2F/"
URI = "amqps://link:hunter2@127.0.0.1:1"


def publish(api, exchange, key, **headers):
    message = {"routing_key": key, "payload": "", "payload_encoding": "string", "properties": {"delivery_mode": 2, "headers": headers}}
    assert api("POST", f"/exchanges/%2F/{exchange}/publish", message).json["routed"], key


def check_forwarding(admin, ann, strict):
    def policy(definition):
        return "PUT", "/policies/%2F/p", {"pattern": "^shared", "definition": definition}

    to_topics = {"x-dead-letter-exchange": "amq.topic"}
    detours = [("PUT", "/queues/%2F/any", {"arguments": to_topics}),
               ("PUT", "/queues/%2F/fixed", {"arguments": {**to_topics, "x-dead-letter-routing-key": "bob"}}),
               ("PUT", "/exchanges/%2F/alternate", {"type": "direct", "arguments": {"alternate-exchange": "amq.topic"}}),
               ("POST", "/bindings/%2F/e/amq.direct/e/amq.topic", {"routing_key": "ann"}),
               policy({"dead-letter-routing-key": "bob"}),
               *(policy({key: "amq.topic"}) for key in ("dead-letter-exchange", "alternate-exchange", "half-dead-letter-exchange"))]
    admin.put("/queues/%2F/shared", {"arguments": to_topics})
    allow_topics(admin, "ann", write="^(?!bob)")
    for request in detours:
        assert ann(*request).status in ((401,) if strict else (201, 204)), request

    # A permitted key replaces those in CC and BCC.
    ann.put("/queues/%2F/own", {"arguments": {**to_topics, "x-dead-letter-routing-key": "ann", "x-message-ttl": 0}})
    for name in "ann", "bob":
        admin.put(f"/queues/%2F/for-{name}", {})
        admin.post(f"/bindings/%2F/e/amq.topic/q/for-{name}", {"routing_key": name}, expect=201)
    publish(ann, "amq.default", "own", CC=["bob"], BCC=["bob"])
    kit.wait_for("the dead letter", lambda: admin.get("/queues/%2F/for-ann")["messages"])
    assert admin.get("/queues/%2F/for-bob")["messages"] == 0
    allow_topics(admin, "ann")
    for request in detours:
        assert ann(*request).status < 300, request


def check_links(admin, ann, strict):
    admin.put(UPSTREAM + "theirs", {"value": {"uri": URI}})
    for path in UPSTREAM + "theirs", "/definitions/%2F":
        assert ("hunter2" in str(ann.get(path))) != strict, path
    export = {"parameters": ann.get("/definitions/%2F")["parameters"]}
    assert ann("POST", "/definitions/%2F", export).status < 300
    assert ("hunter2" in str(ann.get(UPSTREAM + "theirs"))) != strict, "an unchanged import keeps the owner"
    export["parameters"][0]["value"]["queue"] = "payroll"
    assert (ann("POST", "/definitions/%2F", export).status == 400) == strict
    ann.put(UPSTREAM + "theirs", ann.get("/parameters")[0], expect=400 if strict else 204)
    assert admin.get(UPSTREAM + "theirs")["value"]["uri"] == URI
    ann.put(UPSTREAM + "own", {"value": {"uri": URI}})
    assert ann.get(UPSTREAM + "own")["value"]["uri"] == URI
    for name in "certfile", "keyfile":
        uri = f"{URI}?{name}=missing.pem"
        admin.put(UPSTREAM + name, {"value": {"uri": uri}})
        ann.put(UPSTREAM + "own", {"value": {"uri": [URI, uri]}}, expect=400 if strict else 204)
        ann.put(f"/parameters/federation-upstream-set/%2F/{name}", {"value": [{"upstream": "own", "uri": uri}]},
                expect=400 if strict else 201)


@pytest.mark.parametrize("strict", [False, True])
def test_strict_permissions(strict):
    """strict_permissions closes the detours that RabbitMQ leaves open; half messages are protected without it"""
    with kit.cluster(nodes=1, settings={"strict_permissions": "true"} if strict else {}) as cluster:
        admin, ann = Api(cluster.nodes[0]), make_user(cluster.nodes[0], "ann", "policymaker")
        check_forwarding(admin, ann, strict)
        check_links(admin, ann, strict)
        ann.put("/global-parameters/colour", {"value": 1}, expect=401 if strict else 201)
        admin.put("/permissions/%2F/ann", {"configure": ".*", "write": ".*", "read": "^ann"}, expect=204)
        for key in "x-half-check-queue", "x-half-dead-letter-exchange":
            for owner, status in ("bob", 401), ("ann", 201):
                ann.put(f"/exchanges/%2F/{owner}-{key}", {"type": "direct", "arguments": {key: "ann"}}, expect=status)


def leave_session(node, login):
    """Leaves a session with subscriptions to secret/# and open/#, which the exchange amq.fanout feeds too."""
    Api(node).post("/bindings/%2F/e/amq.fanout/e/amq.topic", {}, expect=201)
    client = logged_in(node, "device", **login, **PERSISTENT)
    client.subscribe("secret/#", 2)
    client.subscribe("open/#", 1)
    logged_in(node).publish("secret/begun", b"", qos=2)
    client.close()


def test_resumed_mqtt_session():
    """A resumed MQTT session drops revoked topics however they came, and keeps what was addressed to it"""
    with mqtt_cluster() as cluster:
        node, api = cluster.nodes[0], Api(cluster.nodes[0])
        login = add_user(api, "ann")
        leave_session(node, login)
        allow_topics(api, "ann", read="^open")
        publish(api, "amq.fanout", "secret.bound")
        for header in "CC", "BCC":
            publish(api, "amq.topic", "secret.a", **{header: ["nobody"]})
            publish(api, "amq.topic", "other", **{header: ["secret.a"]})
            publish(api, "amq.topic", header, **{header: ["open.a"]})
        queue = api.get("/queues")[0]["name"]
        publish(api, "amq.default", queue)
        client = logged_in(node, "device", **login, **PERSISTENT)
        assert [client.receive().topic for _ in range(3)] == ["CC", "BCC", queue]


def test_undecided_mqtt_topic():
    """A queued message waits for the auth backend's decision on its topic, and outlasts the backend's failure"""
    judge = Judge()
    judge.rules = dict.fromkeys(("/user", "/vhost", "/resource"), lambda form: "allow")
    replies = {"forbidden": "deny", "undecided": 500}
    judge.rules["/topic"] = lambda form: replies.get(form["routing_key"], "allow")
    with judge.sitting(), mqtt_cluster(settings=judge.settings()) as cluster:
        node, api = cluster.nodes[0], Api(cluster.nodes[0])
        client = logged_in(node, "device", user="anna", password="secret", **PERSISTENT)
        client.subscribe("a", 1)
        api.post(f"/bindings/%2F/e/amq.fanout/q/{api.get('/queues')[0]['name']}", {}, expect=201)
        for key in "forbidden", "allowed":
            publish(api, "amq.fanout", key)
        assert client.receive().topic == "allowed"
        check_nothing_more(client)
        publish(api, "amq.fanout", "undecided")
        assert end_of(client) == 0x80, "DISCONNECT has no code for an unavailable server"
        assert logged_in(node, "device", **PERSISTENT).receive().topic == "undecided"
