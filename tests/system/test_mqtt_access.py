"""What an MQTT client must not reach: other vhosts, other users' sessions, forbidden topics and the broker's own marks."""

import kit
import mqtt_codec as codec
from auth_kit import PERMISSIONS, HttpBackend, add_user, allow_topics
from http_api import Api
from mqtt_kit import (NOT_AUTHORIZED, PERSISTENT, QUOTA_EXCEEDED, UNAVAILABLE, check_nothing_more, code_of, end_of, logged_in, mqtt_cluster,
                      ping, will_for)
from oauth2_kit import BACKENDS, signer


def check_vhosts(node, api):
    def create():
        api.put("/vhosts/other")
        api("PUT", "/permissions/other/guest", PERMISSIONS)
        return logged_in(node, "same", user="other:guest", **PERSISTENT)

    here = logged_in(node, "same", **PERSISTENT)
    here.subscribe("v")
    there = create()
    assert not there.connack.session_present, "another vhost's session is present"
    there.publish("v", b"x", retain=True)
    there.subscribe("v")
    assert there.receive().retain, "the retained message"
    check_nothing_more(here)
    api.delete("/vhosts/other")
    assert end_of(there) == 0x98, "the end of the vhost"
    again = create()
    assert not again.connack.session_present, "a deleted vhost's session is present"
    again.subscribe("v")
    check_nothing_more(again)
    here.unsubscribe("v")


def check_other_users(node, api):
    sensor, reader = add_user(api, "sensor", configure="^$", read="^$"), add_user(api, "reader", configure="^$")
    owner = logged_in(node, "owned", **PERSISTENT)
    owner.subscribe("owned")
    for login in sensor, reader:
        for clean in True, False:
            assert code_of(lambda: logged_in(node, "owned", clean=clean, **login)) == NOT_AUTHORIZED, f"a takeover by {login}"
    check_nothing_more(owner)
    first = logged_in(node, "meter", **sensor, **PERSISTENT)
    assert logged_in(node, "meter", **sensor, **PERSISTENT).connack.session_present, "the same user needs no permission"
    assert end_of(first) == 0x8e, "the older connection"
    assert logged_in(node, "meter", **PERSISTENT).connack.session_present, "a user with permissions on the queue takes over"


def check_revoked_topics(node, api):
    login, publisher = {**add_user(api, "limited"), **PERSISTENT}, logged_in(node)
    client = logged_in(node, "limited", will=will_for("open/will"), **login)
    client.subscribe("secret", 1)
    client.subscribe("open/+", 1)
    allow_topics(api, "limited", read=r"^(open|\$last)", write=r"^\$last")
    assert end_of(client) == NOT_AUTHORIZED, "the connection of a revoked subscription"
    for topic in "secret", "open/a":
        publisher.publish(topic, b"")
    client = logged_in(node, "limited", **login)
    assert client.receive().topic == "open/a", "the first message after the topic and the will's were forbidden"
    assert publisher.publish("secret", b"") == 0x10, "PUBACK once the subscription has ended"
    assert [code_of(lambda: client.subscribe("secret", 0)), code_of(lambda: client.publish("secret", b""))] == [NOT_AUTHORIZED] * 2, \
        "without disconnect_on_unauthorized"
    check_nothing_more(client)
    assert code_of(lambda: logged_in(node, "limited", will=will_for("secret"), **login)) == NOT_AUTHORIZED, "a forbidden will"


def check_client_id_variable(node, api):
    own_queue = "^(amq.topic|mqtt-subscription-{client_id}qos[01])$"
    login = add_user(api, "device", configure=own_queue, read=own_queue, write=own_queue)
    allow_topics(api, "device", read=r"^d\.{client_id}\.", write=r"^d\.{client_id}\.")
    for client_id, level, allowed in (("one", "one", True), ("one", "two", False), ("(é)[", "(é)[", True), ("o?ne", "one", False),
                                      ("x|", "one", False), ("one/x", "one/x", False), ("one.x", "one.x", False), ("*", "*", False),
                                      ("+", "+", False), ("#", "one", False), ("one", "{client_id}", False)):
        client = logged_in(node, client_id, **login)
        wanted = None if allowed else NOT_AUTHORIZED
        assert code_of(lambda: client.subscribe(f"d/{level}/#")) == wanted, f"{client_id} subscribes to {level}"
        if level != "+":
            assert code_of(lambda: client.publish(f"d/{level}/a", b"")) == wanted, f"{client_id} publishes to {level}"
        client.close()


def check_forged_headers(node, api):
    client = logged_in(node, "target")
    client.subscribe("f/+", 2 | 4 | 8)    # With No Local and Retain As Published.
    forged = {"x-mqtt-publish-qos": 2, "x-mqtt-retain": True, "x-mqtt-topic": "f/other", "x-opt-mqtt-client-id": "target"}
    with kit.connected(node) as channel:
        kit.publish(channel, "f.amqp", [b""], "amq.topic", headers=forged)
        message = client.receive()
        assert (message.topic, message.qos, message.retain) == ("f/amqp", 1, False), "a message with forged headers"
        kit.declare(channel, "seen")
        kit.declare(channel, "dying", arguments={"x-message-ttl": 0, "x-dead-letter-exchange": "amq.topic",
                                                 "x-dead-letter-routing-key": "f.dead"})
        for queue in "seen", "dying":
            channel.call(1, "queue.bind", queue=queue, exchange="amq.topic", routing_key="born.#")
        client.publish("born/a.b", b"x", qos=2, retain=True, user_properties=[("CC", "f.cc"), ("x-opt-mqtt-client-id", "other")])
        assert kit.consume(channel, "seen", 1)[0].properties == {"delivery_mode": 2, "headers": {"x-opt-mqtt-topic": "born/a.b"}}, \
            "what AMQP sees of an MQTT message"
    message = client.receive()
    assert (message.topic, message.qos, message.retain) == ("f/dead", 1, False), "its dead letter"


def test_isolation():
    """Vhosts, users, topic permissions and {client_id} keep MQTT clients apart, and other protocols cannot forge MQTT's marks"""
    with mqtt_cluster(settings={"mqtt.disconnect_on_unauthorized": "false"}) as cluster:
        for case in check_vhosts, check_other_users, check_revoked_topics, check_client_id_variable, check_forged_headers:
            case(cluster.nodes[0], Api(cluster.nodes[0]))


def test_limits():
    """Sessions without a queue count against a limit, and a full retained store refuses instead of acknowledging"""
    settings = {"cluster.groups": 1, "mqtt.max_sessions_per_vhost": 2, "mqtt.retained_message_store.max_messages": 1}
    with mqtt_cluster(settings=settings) as cluster:
        node = cluster.nodes[0]
        logged_in(node, "offline", **PERSISTENT).close()
        client = logged_in(node, "online")
        assert code_of(lambda: logged_in(node, "third")) == QUOTA_EXCEEDED, "a session beyond the limit"
        for qos in 1, 2:
            client.publish("kept", b"%d" % qos, qos, retain=True)
            assert code_of(lambda: client.publish("more", b"x", qos, retain=True)) == QUOTA_EXCEEDED, f"a second topic at QoS {qos}"
            old = logged_in(node, "offline", version=codec.V311)
            assert code_of(lambda: old.publish("more", b"x", qos, retain=True)) == 0, "MQTT 3 is disconnected without a reply"
        client.subscribe("+")
        assert client.receive().payload == b"2", "the retained message"
        check_nothing_more(client)


def test_failing_backend():
    """An auth backend that fails refuses a CONNECT for now, but costs no session its subscriptions, messages or will"""
    judge = HttpBackend()
    judge.rules = dict.fromkeys(("/user", "/vhost", "/resource", "/topic"), lambda form: "allow")
    caching = {"auth_cache.cache_ttl": 1000, "auth_http.request_timeout": round(2000 * kit.busyness())}
    with judge.sitting(), mqtt_cluster(settings=judge.settings(**caching)) as cluster:
        node, login = cluster.nodes[0], {"user": "anna", "password": "secret", **PERSISTENT}
        watcher, client = logged_in(node), logged_in(node, "anna-1", **login)
        watcher.subscribe("will")
        client.subscribe("a")
        client.close()
        watcher.publish("a", b"kept")
        living = logged_in(node, "anna-2", will=will_for("will"), **login)
        assert (judge.about("/user")[0]["client_id"], judge.about("/topic")[0]["variable_map.client_id"]) == ("anna-1", "anna-1"), \
            "the client ID in the backend's requests"

        judge.rules["/topic"] = lambda form: 429
        kit.wait_for("the failure", lambda: code_of(lambda: logged_in(node, "anna-1", **login).close()) == UNAVAILABLE)
        kit.wait_for("the failure for the will's topic",
                     lambda: code_of(lambda: logged_in(node, "anna-3", will=will_for("will"), **login).close()) == UNAVAILABLE)
        add_user(Api(node), "unrelated")    # All connections are checked again.
        assert ping(living) == [], "the open connection"
        living.abort()
        assert watcher.receive().payload == b"gone", "the will"
        judge.rules["/topic"] = lambda form: "allow"
        assert kit.wait_for("the recovery", lambda: logged_in(node, "anna-1", **login)).receive().payload == b"kept", "the message"


def test_backend_decides_about_due_wills():
    """The HTTP auth backend is asked again for a will that is due, and only its refusal discards the will"""
    judge = HttpBackend()
    judge.rules = dict.fromkeys(("/user", "/vhost", "/resource", "/topic"), lambda form: "allow monitoring")
    users = ("vhost", "resource", "topic", "allowed", "failing")
    with judge.sitting(), mqtt_cluster(settings={**judge.settings(), "cluster.groups": 1}) as cluster:    # One group keeps the order.
        node = cluster.nodes[0]
        for user in users:
            logged_in(node, user, user=user, password="x", will=will_for(f"wills/{user}", will_delay=3600), **PERSISTENT).abort()
        for path in "vhost", "resource", "topic":
            judge.rules[f"/{path}"] = lambda form, path=path: {path: "deny", "failing": 500}.get(form["username"], "allow")
        kit.terminate(node)    # This empties the cache.
        kit.start(cluster, node)
        watcher = logged_in(node)
        watcher.subscribe("wills/#")
        for user in users:
            logged_in(node, user).close()    # A clean start ends the old session, so its will is due.
        assert [watcher.receive().topic for _ in range(2)] == ["wills/allowed", "wills/failing"]
        for path in "/vhost", "/resource", "/topic":
            forms = [form for form in judge.about(path) if form["username"] == "allowed"]
            assert len(forms) > 1 and forms[0] == forms[-1], f"{path} is asked as at CONNECT"


def test_token_renewal():
    """AUTH renews a token without a reconnect, and the subscriptions are checked against the new one"""
    with signer() as sign, mqtt_cluster(settings={**BACKENDS, **sign.settings}) as cluster:
        def token(topics):
            scopes = f"warren.configure:*/* warren.write:*/*/* warren.read:*/*/{topics}"
            return {"authentication_method": "OAUTH2-JWT", "authentication_data": sign(scopes)}

        def renew(topics):
            client.write(codec.packet(codec.AUTH, b"\x19" + codec.encode_properties(codec.V5, token(topics))))
            return code_of(lambda: client.wait_for(codec.AUTH))

        client = logged_in(cluster.nodes[0], user=None, password=None, **token("a"))
        client.subscribe("a")
        assert renew("*") is None, "a wider token"
        client.subscribe("b")
        assert renew("a") == NOT_AUTHORIZED, "a token that does not cover a subscription"
        client = logged_in(cluster.nodes[0], user=None, password=None, **token("a"))
        assert (code_of(lambda: client.subscribe("b")), end_of(client)) == (NOT_AUTHORIZED,) * 2, "SUBACK, and then DISCONNECT"
