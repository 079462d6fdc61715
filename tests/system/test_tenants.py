"""Indirect ways to other users' topics, messages and credentials."""

import struct

import pytest

import kit
from auth_kit import HttpBackend, add_user, allow_topics, make_user
from http_api import Api
from mqtt_kit import PERSISTENT, check_nothing_more, end_of, logged_in, mqtt_cluster
from stream_client import ACCESS_REFUSED, OK, PUBLISH, SEQUENCE, Client, text
from stream_kit import create, read, stream_settings

UPSTREAM = "/parameters/federation-upstream/%2F/"
SHOVEL = "/parameters/shovel/%2F/"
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

    ann.put("/queues/%2F/long", {"arguments": {**to_topics, "x-dead-letter-routing-key": "ann" * 100}}, expect=400)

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
    allow_topics(admin, "ann", write="^ann")
    for request in detours[:4]:
        assert ann(*request).status < 300, f"what exists can be declared again: {request}"

    # The user could replace this exchange with a topic exchange afterwards.
    ann.put("/exchanges/%2F/events", {"type": "fanout"})
    assert admin("PUT", "/topic-permissions/%2F/ann", {"exchange": "events", "write": "^ann", "read": ""}).status < 300
    ann.put("/queues/%2F/early", {"arguments": {"x-dead-letter-exchange": "events"}}, expect=401 if strict else 201)


def check_links(admin, ann):
    admin.put(UPSTREAM + "theirs", {"value": {"uri": URI}})
    for path in UPSTREAM + "theirs", "/definitions/%2F":
        assert "hunter2" not in str(ann.get(path)), path
    export = {"parameters": ann.get("/definitions/%2F")["parameters"]}
    assert ann("POST", "/definitions/%2F", export).status < 300
    assert "hunter2" not in str(ann.get(UPSTREAM + "theirs")), "an unchanged import keeps the owner"
    export["parameters"][0]["value"]["queue"] = "payroll"
    assert ann("POST", "/definitions/%2F", export).status == 400
    ann.put(UPSTREAM + "theirs", ann.get("/parameters")[0], expect=400)
    assert admin.get(UPSTREAM + "theirs")["value"]["uri"] == URI


def check_shovels(admin, ann):
    def shovel(uri):
        return {"value": {"src-uri": uri, "src-queue": "q", "dest-uri": URI, "dest-queue": "copy"}}

    admin.put(SHOVEL + "theirs", shovel(URI))
    ann.put(SHOVEL + "theirs", ann.get("/parameters/shovel")[0], expect=400)
    ann.put(SHOVEL + "own", shovel(URI))
    assert ann.get(SHOVEL + "own")["value"]["src-uri"] == URI
    for name in "certfile", "keyfile":
        uri = f"{URI}?{name}=missing.pem"
        admin.put(SHOVEL + name, shovel(uri))
        ann.put(SHOVEL + "own", shovel([URI, uri]), expect=400)
    assert ann("DELETE", SHOVEL + "own").status == 204


def check_federation(admin, ann, strict):
    """Even a reference to a missing upstream is refused, because another user can define it later."""
    requests = []
    for component, value in ("federation-upstream", {"uri": URI}), ("federation-upstream-set", [{"upstream": "later"}]):
        path, parameter = f"/parameters/{component}/%2F/new", {"component": component, "name": "new", "value": value}
        requests += [("POST", "/definitions/%2F", {"parameters": [parameter]}), ("PUT", path, parameter), ("DELETE", path)]
    for key in "federation-upstream", "federation-upstream-set", "federation-upstream-pattern":
        policy = {"name": "federate", "pattern": "^nothing", "definition": {key: "later"}}
        parameter = {"component": "policy", "name": key, "value": policy}
        requests += [("POST", "/definitions/%2F", {"policies": [policy]}), ("PUT", "/policies/%2F/federate", policy),
                     ("POST", "/definitions/%2F", {"parameters": [parameter]})]
    for request in requests:
        if strict:
            refusal = ann(*request)
            assert refusal.status == 400 and "federation requires the administrator tag" in str(refusal.json), request
        assert (admin if strict else ann)(*request).status < 300, request


@pytest.mark.parametrize("strict", [False, True])
def test_strict_permissions(strict):
    """strict_permissions closes the detours that RabbitMQ leaves open; half messages and the secrets of links are protected without it"""
    with kit.cluster(nodes=1, settings={} if strict else {"strict_permissions": "false"}) as cluster:
        admin, ann = Api(cluster.nodes[0]), make_user(cluster.nodes[0], "ann", "policymaker")
        check_forwarding(admin, ann, strict)
        check_links(admin, ann)
        check_shovels(admin, ann)
        check_federation(admin, ann, strict)
        ann.put("/global-parameters/colour", {"value": 1}, expect=401 if strict else 201)
        admin.put("/permissions/%2F/ann", {"configure": ".*", "write": ".*", "read": "^ann"}, expect=204)
        for key in "x-half-check-queue", "x-half-dead-letter-exchange":
            for owner, status in ("bob", 401), ("ann", 201):
                ann.put(f"/exchanges/%2F/{owner}-{key}", {"type": "direct", "arguments": {key: "ann"}}, expect=status)


def test_deny_list_of_a_backend(monkeypatch):
    """A backend that permits the key # has not permitted all keys"""
    monkeypatch.setenv("WARREN_STRICT_PERMISSIONS", "true")
    judge = HttpBackend()
    judge.rules = dict.fromkeys(("/vhost", "/resource"), lambda form: "allow")
    judge.rules["/user"] = lambda form: f"allow {form['username']}"
    judge.rules["/topic"] = lambda form: "deny" if form["routing_key"] == "bob" else "allow"
    with judge.sitting(), kit.cluster(nodes=1, settings=judge.settings()) as cluster:
        for tag, key, status in ("management", "", 401), ("management", "bob", 401), ("management", "ann", 201), ("administrator", "", 201):
            arguments = {"x-dead-letter-exchange": "amq.topic", **({"x-dead-letter-routing-key": key} if key else {})}
            Api(cluster.nodes[0], tag, "secret").put(f"/queues/%2F/{tag}{key}", {"arguments": arguments}, expect=status)


def test_federation_from_a_strict_upstream():
    """Two clusters of one name each get every message, although a backend checks the topics of their links' user"""
    judge, name = HttpBackend(), {"cluster.name": "shop"}
    judge.rules = dict.fromkeys(("/user", "/vhost", "/resource", "/topic"), lambda form: "allow")
    with judge.sitting(), kit.cluster(nodes=1, settings=judge.settings(strict_permissions="true")) as source, \
            kit.cluster(nodes=1, settings=name) as first, kit.cluster(nodes=1, settings=name) as second:
        node, shops = source.nodes[0], [Api(first.nodes[0]), Api(second.nodes[0])]
        for shop in shops:
            shop.put("/queues/%2F/q", {})
            shop.post("/bindings/%2F/e/amq.topic/q/q", {"routing_key": "#"}, expect=201)
            shop.put(UPSTREAM + "source", {"value": {"uri": f"amqp://link:secret@{node.host}:{node.amqp_port}"}})
            shop.put("/policies/%2F/p", {"pattern": "^amq.topic$", "definition": {"federation-upstream": "source"}})
            kit.wait_for("the link", lambda: [link["status"] for link in shop.get("/federation-links")] == ["running"])
        assert len(Api(node).get("/queues")) == 2, "the clusters share a queue"
        kit.wait_for("the bindings", lambda: len(Api(node).get("/exchanges/%2F/amq.topic/bindings/source")) >= 2)
        publish(Api(node), "amq.topic", "price")
        kit.wait_for("both copies", lambda: all(shop.get("/queues/%2F/q")["messages"] for shop in shops))


@pytest.mark.parametrize("reconnects", [False, True])
def test_refused_publishing_id(reconnects):
    """A stream publisher continues after a refusal, and the refused message is stored once when it is repeated"""
    base, set_up = stream_settings()
    with kit.cluster(nodes=1, settings=set_up) as cluster:
        node, client = cluster.nodes[0], Client("127.0.0.1", base + 1)
        create(client, "log")
        client.declare(1, "log", "me")
        Api(node).put("/permissions/%2F/guest", {"configure": ".*", "write": "^$", "read": ".*"}, expect=204)
        client.send(PUBLISH, struct.pack(">BiQIc", 1, 1, 1, 1, b"1"))
        assert client.read().fields == struct.pack(">BiQH", 1, 1, 1, ACCESS_REFUSED)
        Api(node).put("/permissions/%2F/guest", {"configure": ".*", "write": ".*", "read": ".*"}, expect=204)
        if reconnects:
            client.close()
            client = Client("127.0.0.1", base + 1)
            client.declare(1, "log", "me")
        for number in 2, 1, 1, 3, 4:
            client.publish(1, number, [b"%d" % number])
        client.subscribe(1, "log", 0)
        assert [message.body for message in read(client, 3)][:3] == [b"2", b"1", b"3"]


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
    judge = HttpBackend()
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


def test_sequence_query_with_either_permission():
    """A query for a publisher's sequence needs read or write permission"""
    base, set_up = stream_settings()
    with kit.cluster(nodes=1, settings=set_up) as cluster:
        client = Client("127.0.0.1", base + 1)
        create(client, "log")
        for permission, code in ("read", OK), ("configure", ACCESS_REFUSED), ("write", OK):
            Api(cluster.nodes[0]).put("/permissions/%2F/guest", {"configure": "", "write": "", "read": "", permission: ".*"}, expect=204)
            client.ask(SEQUENCE, text("me") + text("log"), code)
        client.close()
