"""MQTT packet by packet: publishing, subscriptions, sessions, retained messages and wills."""

import struct

import kit
import mqtt_codec as codec
import stomp_kit
from mqtt_client import Connection
from mqtt_codec import Packet
from mqtt_kit import (PERSISTENT, check_nothing_more, code_of, end_of, logged_in, mqtt_cluster, ping, queue_names, send,
                      will_for)

NO_LOCAL, AS_PUBLISHED, IF_NEW, NEVER = 4, 8, 0x10, 0x20


def received(client, count, *fields):
    return [tuple(getattr(message, field) for field in fields) for message in (client.receive() for _ in range(count))]


def test_publish_and_subscribe():
    """Every QoS in every version reaches a subscriber on another node, in the order of one publisher"""
    with mqtt_cluster(nodes=3) as cluster:
        first, second, third = cluster.nodes
        for version, web in (codec.V31, False), (codec.V311, True), (codec.V5, False):
            subscribers = [logged_in(node, f"s{version}{qos}", web, version) for qos, node in enumerate((first, second, third))]
            for qos, subscriber in enumerate(subscribers):
                assert subscriber.subscribe(f"v{version}/+", qos) == qos, "the granted QoS"
            publisher = logged_in(first, "publisher", web, version)
            sent = [(b"%d" % number, number // 5 % 3, number % 7 == 0) for number in range(45)]
            for number, (payload, qos, retain) in enumerate(sent, 1):
                send(publisher, number, f"v{version}/a", payload, qos, retain=retain)
            assert [(one.type, one.id) for one in (publisher.next() for _, qos, _ in sent if qos)] == \
                [(codec.PUBACK + qos - 1, number) for number, (_, qos, _) in enumerate(sent, 1) if qos], "the acknowledgements"
            for granted, subscriber in enumerate(subscribers):
                assert received(subscriber, len(sent), "payload", "qos", "dup", "retain") == \
                    [(payload, min(qos, granted), False, False) for payload, qos, _ in sent], f"at QoS {granted}"
                subscriber.close()
        kit.wait_for("the queues of the clean sessions are deleted", lambda: not queue_names(first))


def check_filters(node):
    publisher, client = logged_in(node), logged_in(node)
    topics = "a", "a/b", "a.b", "/a", "a//b", "a/b/c", "$a/b", "a/*"
    for topic_filter, wanted in (("a/#", "a a/b a//b a/b/c a/*"), ("+/+", "a/b /a a/*"), ("a.b", "a.b"), ("a/+/b", "a//b"),
                                 ("$a/+", "$a/b"), ("a/*", "a/*"), ("#", "a a/b a.b /a a//b a/b/c a/*")):
        client.subscribe(topic_filter)
        for topic in topics:
            publisher.publish(topic, b"")
        assert [client.receive().topic for _ in wanted.split()] == wanted.split(), topic_filter
        check_nothing_more(client)
        assert [client.unsubscribe(topic_filter), client.unsubscribe(topic_filter)] == [0, 0x11], "UNSUBACK"
    client.subscribe("a/b")
    client.subscribe("a.b")
    client.unsubscribe("a.b")
    assert [publisher.publish("a/b", b"same binding"), publisher.publish("b", b"")] == [0, 0x10], "PUBACK"
    assert client.receive().payload == b"same binding", "after a filter with the same routing key has ended"


def check_dots(node):
    """A level with dots is several words of the routing key, on each way that a message can take."""
    publisher, client = logged_in(node, will=will_for("hosts/a.b/up")), logged_in(node)
    client.subscribe("hosts/+/up")
    for qos, retain in (0, False), (1, False), (2, False), (1, True):
        publisher.publish("hosts/10/1/up", b"the same key", qos)
        publisher.publish("hosts/10.1/up", b"%d" % qos, qos, retain)
        assert received(client, 1, "topic", "payload") == [("hosts/10.1/up", b"%d" % qos)], "the message"
    publisher.abort()
    assert client.receive().topic == "hosts/a.b/up", "the will"
    client.publish("hosts/10.1/up", b"", retain=True)


def check_websocket(node):
    for headers in "", "Sec-WebSocket-Protocol: v12.stomp\r\n":
        assert stomp_kit.WebConnection(*node.web_mqtt, headers=headers).response.split()[1] == "400", "without MQTT's subprotocol"
    client = logged_in(node, web=True)
    client.socket.sendall(stomp_kit.websocket_frame(stomp_kit.TEXT, codec.publish(codec.V5, will_for("text", qos=0))))
    end_of(client)
    assert client.web.received[-1][1] == struct.pack(">H", 1003), "the close code after a text message"


def check_replies_that_do_not_fit(node):
    assert [code_of(lambda: logged_in(node, "small", maximum_packet_size=size)) for size in (2, 5)] == [0, 0x95], "CONNACK"
    client = logged_in(node, "small", maximum_packet_size=20)
    client.write(codec.packet(codec.UNSUBSCRIBE, b"\0\1\0" + (codec.string("a") * 20)))
    assert client.next().codes == [0x95], "the reply to many filters"


def check_packet_id_of_a_repeat(node):
    client, publisher = logged_in(node, "repeats", **PERSISTENT), logged_in(node)
    for topic_filter, topic in ("$share/repeats/shared", "shared"), ("own", "own"):
        client.subscribe(topic_filter)
        publisher.publish(topic, b"")
        sent = client.wait_for(codec.PUBLISH)
    client.unsubscribe("$share/repeats/shared")
    assert received(logged_in(node, "repeats", clean=False), 1, "topic", "id") == [("own", sent.id)], "the repeat"


def check_options(node):
    client, other = logged_in(node), logged_in(node)
    client.subscribe("o/+", 0 | NO_LOCAL, subscription_ids=[1])
    client.subscribe("o/both", 2 | AS_PUBLISHED, subscription_ids=[2])
    client.publish("o/own", b"")
    other.publish("o/both", b"kept", qos=2, retain=True)
    other.publish("o/one", b"kept", retain=True)
    assert [(one.topic, one.qos, one.retain, one.properties["subscription_ids"]) for one in (client.receive(), client.receive())] == \
        [("o/both", 2, True, [1, 2]), ("o/one", 0, False, [1])], "overlapping subscriptions"


def check_properties(node):
    properties = {"payload_format": 1, "content_type": "text/plain", "response_topic": "p/reply", "correlation_data": b"\0\xff",
                  "user_properties": [("b", "1"), ("a", "2"), ("b", "3")]}
    client, publisher = logged_in(node, topic_alias_maximum=1), logged_in(node)
    assert client.connack.properties["assigned_client_id"] != publisher.connack.properties["assigned_client_id"], "the same client ID"
    client.subscribe("p/+")
    publisher.publish("p/a", b"", topic_alias=3, message_expiry=600, **properties)
    publisher.publish("", b"", topic_alias=3)
    publisher.publish("p/b", b"")
    first = client.receive()
    assert 500 < first.properties.pop("message_expiry") <= 600, "the time that is left"
    assert (first.topic, first.properties) == ("p/a", {**properties, "topic_alias": 1}), "the properties"
    assert received(client, 2, "topic", "properties") == [("", {"topic_alias": 1}), ("p/b", {})], "topic aliases"


def check_receive_maximum(node):
    client, publisher = logged_in(node, receive_maximum=2), logged_in(node)
    client.subscribe("w", 2)
    for qos in 2, 1, 1:
        publisher.publish("w", b"", qos)
    first = client.wait_for(codec.PUBLISH)
    client.wait_for(codec.PUBLISH)
    client.acknowledge(codec.PUBREC, first.id)
    client.wait_for(codec.PUBREL, first.id)
    assert ping(client) == [], "packets while the window is full"
    client.acknowledge(codec.PUBCOMP, first.id)
    client.wait_for(codec.PUBLISH)
    for number in range(1, publisher.connack.properties["receive_maximum"] + 2):
        send(publisher, number, "nobody", qos=2)
    assert end_of(publisher) == 0x93, "more unreleased messages than the broker's Receive Maximum"


def check_errors(node):
    def publish(topic, **properties):
        return codec.publish(codec.V5, Packet(codec.PUBLISH, topic=topic, properties=properties))

    def subscribe(topic_filter, options=0):
        return codec.packet(codec.SUBSCRIBE, b"\0\1\0" + codec.string(topic_filter) + bytes([options]))

    for data, code in ((b"\x30\xff\xff\xff\xff", 0x81), (b"\x30\xff\xff\xff\x7f", 0x95), (b"\0\0", 0x81), (publish("a/#"), 0x90),
                       (publish("a" * 256), 0x90), (publish(""), 0x82), (publish("a", topic_alias=17), 0x94), (subscribe("a/#/b"), 0x8f),
                       (subscribe("a", 3), 0x82), (subscribe("$share/g/a", NO_LOCAL), 0x82), (codec.packet(codec.AUTH), 0x82),
                       (codec.connect(codec.V5, "a", None, None, True, 0, None, {}), 0x82),
                       (codec.packet(codec.DISCONNECT, b"\0" + codec.encode_properties(codec.V5, {"session_expiry": 1})), 0x82)):
        client = logged_in(node)
        client.write(data)
        assert end_of(client) == code, f"the reason for {data[:20]}"
    for login, code in (({"client_id": "a" * 234}, 0x85), ({"client_id": "a\nb"}, 0x85), ({"version": codec.V311, "clean": False}, 2),
                        ({"password": "wrong"}, 0x86), ({"password": None, "version": codec.V31}, 4), ({"user": "none:guest"}, 0x87),
                        ({"authentication_method": "SCRAM-SHA-1"}, 0x8c), ({"will": will_for("a/+")}, 0x90)):
        assert code_of(lambda: logged_in(node, **login)) == code, f"CONNACK for {login}"
    assert code_of(lambda: logged_in(node).subscribe("a" * 256)) == 0x8f, "a filter that is too long for a binding"
    future = Connection(*node.mqtt, version=codec.V311)
    future.write(codec.packet(codec.CONNECT, codec.string("MQTT") + struct.pack(">BBH", 6, 2, 0) + codec.string("a")))
    assert future.next().codes == [1], "CONNACK for an unknown version"
    assert end_of(logged_in(node, keep_alive=1)) == 0x8d, "a silent client"


def test_packets():
    """Filters, subscription options, properties, aliases and flow control work as the standard says, and errors get their codes"""
    with mqtt_cluster() as cluster:
        for case in (check_filters, check_dots, check_websocket, check_replies_that_do_not_fit, check_packet_id_of_a_repeat,
                     check_options, check_properties, check_receive_maximum, check_errors):
            case(cluster.nodes[0])


def check_resume(first, second):
    """Each step of both exchanges is interrupted once, and the client moves between nodes."""
    client, publisher = logged_in(first, "resumed", **PERSISTENT), logged_in(second, "sender", **PERSISTENT)
    assert not client.connack.session_present, "a new session is present"
    client.subscribe("r", 2)
    send(publisher, 7, "r", b"released", 2)
    publisher.wait_for(codec.PUBREC, 7)
    publisher = logged_in(first, "sender", **PERSISTENT)
    send(publisher, 7, "r", b"released", 2, dup=True)
    publisher.wait_for(codec.PUBREC, 7)
    publisher.acknowledge(codec.PUBREL, 7)
    assert publisher.wait_for(codec.PUBCOMP, 7).codes == [0], "PUBCOMP"
    publisher.acknowledge(codec.PUBREL, 7)
    assert publisher.wait_for(codec.PUBCOMP, 7).codes == [0], "PUBCOMP for a repeat in a resumed session"
    send(publisher, 7, "r", b"sent", 2)
    publisher.publish("r", b"once or more")
    released, sent, plain = (client.wait_for(codec.PUBLISH) for _ in range(3))
    client.acknowledge(codec.PUBREC, released.id)
    client.wait_for(codec.PUBREL, released.id)
    before, client = client, logged_in(second, "resumed", **PERSISTENT)
    assert (client.connack.session_present, end_of(before)) == (True, 0x8e), "the takeover"
    assert [(one.type, one.id, one.payload, one.dup) for one in (client.next() for _ in range(3))] == \
        [(codec.PUBREL, released.id, b"", False), (codec.PUBLISH, sent.id, b"sent", True),
         (codec.PUBLISH, plain.id, b"once or more", True)], "what is repeated"
    client = logged_in(first, "resumed")
    assert not client.connack.session_present, "a session is present after a clean start"
    client.subscribe("r")
    check_nothing_more(client)


def check_expiry(first, second):
    client = logged_in(first, "brief", clean=False, session_expiry=1)
    client.subscribe("brief")
    client.close()
    kit.wait_for("the queue of the expired session is deleted", lambda: "mqtt-subscription-briefqos1" not in queue_names(second))
    assert not logged_in(second, "brief", **PERSISTENT).connack.session_present, "an expired session is present"
    assert "session_expiry" not in logged_in(first, session_expiry=10**9).connack.properties, "by default, the client's expiry applies"


def check_wills(first, second):
    watcher = logged_in(second)
    watcher.subscribe("will/+", 2)
    logged_in(first, will=will_for("will/polite")).close()
    logged_in(first, "back", will=will_for("will/back", will_delay=3600), **PERSISTENT).abort()
    logged_in(second, "back", **PERSISTENT).close()
    logged_in(first, "back").close()
    logged_in(first, will=will_for("will/asked", qos=2)).write(codec.packet(codec.DISCONNECT, b"\4"))
    assert received(watcher, 1, "topic", "qos") == [("will/asked", 2)], "the will after DISCONNECT with 0x04"
    logged_in(first, "late", will=will_for("will/late", retain=True, will_delay=1, content_type="a/b"), **PERSISTENT).abort()
    assert received(watcher, 1, "topic", "properties") == [("will/late", {"content_type": "a/b"})], "the delayed will"
    watcher.subscribe("will/late")
    assert received(watcher, 1, "topic", "retain") == [("will/late", True)], "the retained will"


def check_retained(first, second):
    publisher, client = logged_in(first), logged_in(second)
    for topic, payload, qos in (("k/0", b"old", 1), ("k/0", b"0", 0), ("k/1/x", b"1", 1), ("k", b"2", 2), ("k/gone", b"x", 1),
                                ("k/gone", b"", 1)):
        publisher.publish(topic, payload, qos, retain=True)
    publisher.publish("k/0", b"not retained")
    wanted = [("k", b"2", 2, True), ("k/0", b"0", 0, True), ("k/1/x", b"1", 1, True)]
    for options, messages in (IF_NEW, wanted), (IF_NEW, []), (NEVER, []), (0, wanted):
        client.subscribe("k/#", 2 | options)
        assert received(client, len(messages), "topic", "payload", "qos", "retain") == messages, f"with the options {options}"
        check_nothing_more(client)
    count = 1500    # More than one command copies.
    for number in range(count):
        send(publisher, number + 1, f"many/{number:04}", b"x", retain=True)
    publisher.wait_for(codec.PUBACK, count)
    client.unsubscribe("k/#")
    client.subscribe("many/+", 0)
    assert [client.receive().topic for _ in range(count)] == [f"many/{number:04}" for number in range(count)], "many topics"


def check_shared(first, second):
    members, publisher = [logged_in(first, "m1", **PERSISTENT), logged_in(second, "m2")], logged_in(first)
    assert [member.subscribe("$share/team/jobs/+", 2) for member in members] == [1, 1], "the granted QoS"
    for number in range(4):
        publisher.publish("jobs/a", b"%d" % number)
    assert [members[0].receive().payload for _ in range(2)] == [b"0", b"2"], "the first member's part"
    members[0].close()
    members[1].wait_for(codec.PUBLISH)
    members[1].close()
    publisher.publish("jobs/a", b"4")
    back = logged_in(second, "m1", **PERSISTENT)
    assert [back.receive().payload for _ in range(3)] == [b"1", b"3", b"4"], "what the other member left, and what came meanwhile"
    back.unsubscribe("$share/team/jobs/+")
    kit.wait_for("the shared queue is deleted", lambda: "mqtt-share-team/jobs/+" not in queue_names(first))


def test_sessions():
    """Sessions resume on any node and expire; wills, retained messages and shared subscriptions work across nodes"""
    with mqtt_cluster(nodes=3) as cluster:
        for case in check_resume, check_expiry, check_wills, check_retained, check_shared:
            case(*cluster.nodes[:2])
