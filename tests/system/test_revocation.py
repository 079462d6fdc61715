"""A permission is checked for as long as it is used, and what is private to a connection stays so."""

import base64
import contextlib
import http.client
import json

import amqp
import amqp10_client
import amqp10_kit
import kafka_requests
import kit
import mqtt_kit
import pytest
import stomp_client
import stream_client
from auth_kit import SHORT_CACHE, HttpBackend, add_user, allow_topics, channel_close_reason, close_reason
from http_api import Api
from oauth2_kit import BACKENDS, signer
from ports import free_base_port
from stomp_kit import frames_until_closed

ANN = {"user": "ann", "password": "ann"}
NOT_LOST = "^(?!lost)"
MQTT_NOT_AUTHORIZED = 0x87


@contextlib.contextmanager
def node_with_all_protocols(settings=None):
    base = free_base_port()
    ports = {"stream": base + 1, "stomp": base + 2, "kafka": base + 3}
    listeners = {f"{name}.listeners.tcp.1": f"127.0.0.1:{port}" for name, port in ports.items()}
    with mqtt_kit.mqtt_cluster(settings={**listeners, **(settings or {})}) as cluster:
        node = cluster.nodes[0]
        node.stream, node.stomp = ("127.0.0.1", ports["stream"]), ("127.0.0.1", ports["stomp"])
        node.kafka = f"127.0.0.1:{ports['kafka']}"
        yield node


def stomp_subscriber(node, destination, user="ann", password="ann"):
    connection = stomp_client.Connection(*node.stomp)
    connection.log_in(user, password)
    connection.call("SUBSCRIBE", {"id": "1", "destination": destination, "ack": "client"})
    return connection


def amqp_subscriber(node, key, **login):
    connection = kit.connect(node, **login)
    kit.declare(connection, f"own-{key}", durable=False, exclusive=True)
    connection.call(1, "queue.bind", queue=f"own-{key}", exchange="amq.topic", routing_key=key)
    return connection


def amqp10_end(link):
    """Returns the error with which the broker ends a link that gets no message."""
    with pytest.raises(amqp.Closed) as caught:
        link.wait_for(amqp10_kit.codec.TRANSFER)
    return caught.value.text


def next_body(connection):
    return kit.wait_for("a delivery", lambda: getattr(connection.poll(0.1), "body", None))


def check_consumers(node, revoke):
    """`revoke` takes Ann's read permission for the names and topics that begin with "lost"."""
    admin, writer = kit.connect(node), stream_client.Client(*node.stream)
    for queue in "lost", "kept":
        kit.declare(admin, queue)
        kit.wait_for("the stream exists", lambda: writer.create(f"{queue}-stream") == stream_client.OK)
    kit.publish(admin, "lost", [b"held"])
    both = kit.connect(node, **ANN)
    both.open_channel(2)
    both.call(2, "basic.consume", "basic.consume-ok", queue="kept", no_ack=True)
    both.call(1, "basic.consume", "basic.consume-ok", queue="lost")
    assert next_body(both) == b"held"
    link = amqp10_client.Receiver(node.host, node.amqp_port, "/queues/lost", **ANN)
    reader = stream_client.Client(*node.stream, **ANN)
    reader.subscribe(1, "lost-stream", 0)
    reader.subscribe(2, "kept-stream", 0)
    stomp = {name: stomp_subscriber(node, name) for name in ("/amq/queue/lost", "/topic/lost.a", "/topic/kept.a")}
    bound = {key: amqp_subscriber(node, key, **ANN) for key in ("lost.a", "kept.a")}
    mqtt = {topic: mqtt_kit.logged_in(node, topic[:4], **ANN) for topic in ("lost/a", "kept/a")}
    for topic, client in mqtt.items():
        client.subscribe(topic)

    revoke()
    assert "lost read access to queue 'lost'" in channel_close_reason(both)
    assert "lost read access to queue 'lost'" in amqp10_end(link)
    assert b"lost-stream" in reader.wait_for(stream_client.METADATA_UPDATE).fields
    assert b"lost read access to queue 'lost'" in frames_until_closed(stomp["/amq/queue/lost"])[-1].body
    assert b"lost read access to topic 'lost.a'" in frames_until_closed(stomp["/topic/lost.a"])[0].body
    assert "lost read access to topic 'lost.a'" in close_reason(bound["lost.a"])
    assert mqtt_kit.end_of(mqtt["lost/a"]) == MQTT_NOT_AUTHORIZED

    kit.publish(admin, "lost", [b"later"])
    assert kit.bodies_of(kit.consume(admin, "lost", 2)) == [b"held", b"later"], "nothing is lost with the consumers"
    kit.publish(admin, "kept", [b"queue"])
    kit.publish(admin, "kept.a", [b"topic"], exchange="amq.topic")
    writer.declare(1, "kept-stream")
    writer.publish(1, 1, [b"stream"])
    assert next_body(both) == b"queue", "another channel of the connection"
    assert len(reader.messages()) == 1, "another subscription of the connection"
    assert stomp["/topic/kept.a"].next().body == mqtt["kept/a"].receive().payload == b"topic"
    assert kit.wait_for("the message is routed", lambda: kit.get(bound["kept.a"], "own-kept.a")).body == b"topic"


def test_internal_permissions():
    """A narrower permission or topic permission ends the consumers that it concerns in every protocol, and no others"""
    with node_with_all_protocols() as node:
        api = Api(node)
        add_user(api, "ann")

        def revoke():
            add_user(api, "ann", read=NOT_LOST)
            allow_topics(api, "ann", read=NOT_LOST)
        check_consumers(node, revoke)

        idle, kafka = kit.connect(node, **ANN), kafka_requests.Connection(node.kafka)
        assert not kafka.log_in("ann", "ann")
        api.delete("/permissions/%2F/ann")
        assert "lost access to vhost '/'" in close_reason(idle)
        assert kafka.socket.recv(1) == b"", "Kafka's client is disconnected"


def test_http_backend():
    """The same holds for an HTTP auth backend, which ends nothing while it fails"""
    judge, denied = HttpBackend(), set()

    def decide(form):
        return "deny" if form["permission"] == "read" and form.get("routing_key", form["name"])[:4] in denied else "allow"

    rules = {"/user": lambda form: "allow", "/vhost": lambda form: "allow", "/resource": decide, "/topic": decide}
    judge.rules = rules
    with judge.sitting(), node_with_all_protocols(judge.settings(**SHORT_CACHE, **{"auth_http.request_timeout": "2000"})) as node:
        def revoke():
            judge.rules, asked = dict.fromkeys(rules, lambda form: 500), len(judge.about("/topic"))
            kit.wait_for("checks meet the outage", lambda: len(judge.about("/topic")) > asked + 4)
            judge.rules = rules
            denied.add("lost")
        check_consumers(node, revoke)
        idle = kit.connect(node, **ANN)
        rules["/vhost"] = lambda form: "deny"
        assert "lost access to vhost '/'" in close_reason(idle)


def test_durable_subscription_by_name():
    """A JMS subscription that is attached by its name delivers nothing of a topic that its user has lost"""
    with kit.cluster(nodes=1, settings={"cluster.groups": 1}) as cluster:
        node, api = cluster.nodes[0], Api(cluster.nodes[0])
        add_user(api, "ann")
        codec = amqp10_kit.codec

        def attach(source):
            client = amqp10_kit.Client(node.host, node.amqp_port, **ANN)
            client.write(codec.frame(codec.ATTACH, ["news|global", 2, True, None, None, source, amqp10_kit.Described(codec.TARGET, [])]))
            assert client.wait_for(codec.ATTACH).field(5) is not None, "the link is attached"
            return client

        symbols = b"\3\xa3" + b"".join(bytes([len(name)]) + name for name in (b"topic", b"shared", b"global"))
        capabilities = [None] * 7 + [codec.Encoded(bytes([0xe0, len(symbols)]) + symbols)]
        attach(amqp10_kit.Described(codec.SOURCE, ["lost.a", 2, codec.symbol("never"), *capabilities])).close()
        with kit.connected(node) as admin:
            kit.publish(admin, "lost.a", [b"x"], exchange="amq.topic")
        allow_topics(api, "ann", read=NOT_LOST)
        client = attach(None)
        client.write(codec.frame(codec.FLOW, [0, amqp10_client.WINDOW, 0, 0, 2, 0, 10]))
        assert "lost read access to topic 'lost.a'" in amqp10_end(client)


def test_slow_http_request():
    """A request whose body is still arriving gets the permissions that its user has at the end"""
    with kit.cluster(nodes=1, settings={"cluster.groups": 1}) as cluster:
        node, api = cluster.nodes[0], Api(cluster.nodes[0])
        add_user(api, "ann", tags="administrator")
        body = json.dumps({"password": "x", "tags": "administrator"}).encode() + b" " * (1 << 20)

        def logins():
            return sum(row["auth_attempts_succeeded"] for row in api.get(f"/auth/attempts/{node.name}/source") if row["username"] == "ann")

        with contextlib.closing(http.client.HTTPConnection(node.host, node.http_port, timeout=kit.PATIENCE)) as connection:
            connection.request("PUT", "/api/users/successor", body[:-1],
                               {"Authorization": "Basic " + base64.b64encode(b"ann:ann").decode(), "Content-Length": str(len(body))})
            kit.wait_for("the request has logged in", logins)
            api.delete("/users/ann")
            connection.send(body[-1:])
            assert connection.getresponse().status == 401
        api("GET", "/users/successor", expect=404)


def test_private_queues():
    """No other connection of a user with all permissions reads, purges or binds the queues that are private to a client"""
    with node_with_all_protocols() as node:
        api = Api(node)
        add_user(api, "ann", tags="policymaker")
        own = Api(node, "ann", "ann")
        exclusive, replies = amqp_subscriber(node, "secret", **ANN), kit.connect(node, **ANN)
        stomp, mqtt = stomp_subscriber(node, "/topic/secret"), mqtt_kit.logged_in(node, "device", **ANN)
        mqtt.subscribe("secret")
        stomp.call("SEND", {"destination": "/queue/requests", "reply-to": "/temp-queue/replies"})
        link = amqp10_client.Receiver(node.host, node.amqp_port, "/topic/secret", **ANN)
        replies.call(1, "basic.consume", "basic.consume-ok", queue="amq.rabbitmq.reply-to", no_ack=True)
        replies.publish(1, "", "requests", b"", reply_to="amq.rabbitmq.reply-to")
        replies.flush()
        with kit.connected(node) as admin:
            addresses = {event.properties["reply_to"].removeprefix("/reply-queue/") for event in kit.consume(admin, "requests", 2)}
            kit.publish(admin, "secret", [b"confidential"], exchange="amq.topic")
        private = addresses | {queue["name"] for queue in api.get("/queues")} - {"requests"}
        assert len(private) == 6, private
        for queue in private:
            for method, fields in (("basic.consume", {}), ("basic.get", {}), ("queue.purge", {}),
                                   ("queue.bind", {"exchange": "amq.fanout"})):
                with pytest.raises(amqp.ChannelClosed), kit.connected(node, **ANN) as other:
                    other.call(1, method, method + "-ok", "basic.get-empty", queue=queue, **fields)
            with pytest.raises(amqp.Closed):
                stomp_subscriber(node, f"/amq/queue/{queue}")
            with pytest.raises(amqp.Closed):
                amqp10_kit.Client(node.host, node.amqp_port, **ANN).link(2, f"/queues/{queue}", receives=True)
            for path, body in (("get", {"count": 1, "ackmode": "ack_requeue_true", "encoding": "auto"}), ("peek", {"count": 1}),
                               ("actions", {"action": "move", "to": "requests"})):
                assert own("POST", f"/queues/%2F/{queue}/{path}", body).status in (400, 401, 404), f"{path} of {queue}"
        assert not own.post("/messages/%2F/search", {"count": 10}).json["messages"], "a search of the vhost"
        assert kit.get(exclusive, "own-secret").body == mqtt.receive().payload == stomp.next().body == b"confidential"
        link.close()


def test_refused_logins_name_the_user():
    """The log names the user of a refused login in every protocol, in one field that the name cannot leave"""
    with signer() as sign, node_with_all_protocols({**BACKENDS, **sign.settings, "auth_oauth2.issuer": "http://127.0.0.1:1/ours/"}) as node:
        def stomp(user, password):
            with contextlib.closing(stomp_client.Connection(*node.stomp)) as connection:
                connection.log_in(user, password)

        def kafka(user, password):
            with kafka_requests.Connection(node.kafka) as connection:
                assert not connection.log_in(user, password)

        logins = {"amqp": lambda **login: kit.connect(node, **login), "stomp": stomp, "kafka": kafka,
                  "amqp10": lambda **login: amqp10_kit.Client(node.host, node.amqp_port, **login),
                  "stream": lambda **login: stream_client.Client(*node.stream, **login),
                  "mqtt": lambda **login: mqtt_kit.logged_in(node, **login),
                  "http": lambda **login: Api(node, **login).get("/whoami")}
        for protocol, log_in in logins.items():
            with pytest.raises((AssertionError, ConnectionError, amqp.Closed)):
                log_in(user=f'{protocol}" x=\x1by', password="outdated")
            kit.wait_for_log(node, f'user="{protocol}\\" x= y"')
        assert "outdated" not in kit.read_log(node)

        kit.connect(node, password=sign(iss="http://127.0.0.1:1/ours")).close()
        for name, issuer in ("neighbour", "http://127.0.0.1:1/theirs"), ("nameless", None):
            with pytest.raises(amqp.Closed):
                kit.connect(node, user="", password=sign(sub=name, iss=issuer))
            kit.wait_for_log(node, f"user={name} ")
        assert kit.read_log(node).count("check=issuer") == 2


@pytest.mark.parametrize("imports", [False, True])
def test_dead_letters_of_private_queues(imports):
    """A policymaker's policy dead-letters only its own exclusive queues, also after an export, and an administrator's all"""
    with kit.cluster(nodes=1, settings={"cluster.groups": 1}) as cluster:
        node, admin, ann = cluster.nodes[0], Api(cluster.nodes[0]), Api(cluster.nodes[0], "ann", "ann")
        add_user(admin, "ann", tags="policymaker")
        bob = add_user(admin, "bob")
        policy = {"name": "p", "pattern": "^own-", "definition": {"dead-letter-exchange": "", "dead-letter-routing-key": "dead"}}
        if imports:
            assert ann("POST", "/definitions/%2F", {"policies": [{**policy, "owner": "bob"}]}).status < 300
        else:
            ann.put("/policies/%2F/p", {**policy, "owner": "bob"})
        with kit.connected(node, **ANN) as hers, kit.connected(node, **bob) as his:
            kit.declare(hers, "dead")
            kit.declare(his, "own-shared")
            kit.declare(his, "own-his", exclusive=True)
            kit.declare(his, "own-redirected", exclusive=True, arguments={"x-dead-letter-exchange": ""})
            kit.declare(hers, "own-hers", exclusive=True)

            def dead_letters():
                for connection, queue in (his, "own-his"), (his, "own-redirected"), (hers, "own-hers"), (his, "own-shared"):
                    kit.publish(connection, queue, [queue.encode()], expiration="0")
                found = []
                while "own-shared" not in found:
                    found.append(kit.wait_for("a dead letter", lambda: kit.get(hers, "dead")).body.decode())
                return found

            assert dead_letters() == ["own-hers", "own-shared"]
            assert not admin.get("/queues/%2F/own-his")["effective_policy_definition"]
            exported = admin.get("/definitions")["policies"]
            admin.delete("/policies/%2F/p")
            admin.post("/definitions", {"policies": exported}, expect=204)
            assert dead_letters() == ["own-hers", "own-shared"]
            admin.put("/policies/%2F/p", policy, expect=204)
            assert ann("POST", "/definitions/%2F", {"policies": [policy]}).status < 300, "an unchanged policy keeps its owner"
            assert dead_letters() == ["own-his", "own-redirected", "own-hers", "own-shared"]


def test_least_permissions_outlast_a_check():
    """Clients that have only the permissions that they needed are not cut off when their user changes"""
    with node_with_all_protocols() as node:
        api = Api(node)
        sensor = add_user(api, "sensor", configure="^mqtt-subscription-", write="^amq.topic$", read="^$")
        caller = add_user(api, "caller", configure="^amq.gen", write="^amq.default$", read="^amq.gen")
        blind = add_user(api, "blind", configure="^$", write="^amq.default$", read="^$")
        admin = kit.connect(node)
        kit.declare(admin, "requests")
        publishers = [mqtt_kit.logged_in(node, name, **sensor, **options) for name, options in (("a", {}), ("b", mqtt_kit.PERSISTENT))]
        stomp = stomp_client.Connection(*node.stomp)
        stomp.log_in(caller["user"], caller["password"])
        stomp.call("SEND", {"destination": "/amq/queue/requests", "reply-to": "/temp-queue/replies"})
        direct = kit.connect(node, **blind)
        direct.call(1, "basic.consume", "basic.consume-ok", queue="amq.rabbitmq.reply-to", no_ack=True)
        direct.publish(1, "", "requests", b"", reply_to="amq.rabbitmq.reply-to")
        direct.flush()
        requests = kit.consume(admin, "requests", 2)

        for user in "sensor", "caller", "blind":
            api.put(f"/users/{user}", {"password": "new", "tags": ""}, expect=204)
        for request in requests:
            kit.publish(admin, request.properties["reply_to"].removeprefix("/reply-queue/"), [b"reply"])
        assert stomp.next().body == next_body(direct) == b"reply"
        for publisher in publishers:
            publisher.publish("reading", b"1", qos=1)
