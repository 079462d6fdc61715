"""MQTT sessions neither get stuck nor lose messages when operators, clients and nodes misbehave."""

import signal
import socket
import time

import pytest

import kit
import mqtt_codec as codec
from http_api import Api
from mqtt_client import Connection
from mqtt_codec import Packet
from mqtt_kit import (PERSISTENT, check_nothing_more, code_of, end_of, logged_in, mqtt_cluster, ping, queue_names, send,
                      will_for)

ADMINISTRATIVE_ACTION = 0x98


def publishes(topic, payloads, qos=0):
    return b"".join(codec.publish(codec.V5, Packet(codec.PUBLISH, 1, topic=topic, payload=payload, qos=qos)) for payload in payloads)


def check_deletions(node, api):
    client = logged_in(node, "robbed", **PERSISTENT)
    client.subscribe("robbed")
    for path in "/queues/%2F/mqtt-subscription-robbedqos1", "/bindings/%2F/e/amq.topic/q/mqtt-subscription-robbedqos1/robbed":
        api.delete(path)
        if "bindings" in path:
            client.write(codec.packet(codec.PINGREQ))
        assert end_of(client) == ADMINISTRATIVE_ACTION, f"after DELETE {path}"
        client = logged_in(node, "robbed", **PERSISTENT)
        client.publish("robbed", b"restored")
        assert client.receive().payload == b"restored", "the subscription"


def check_consumer_timeout(node, api):
    api.put("/policies/%2F/slow", {"pattern": "slow", "definition": {"consumer-timeout": 300}, "apply-to": "queues"})
    client = logged_in(node, "slow", **PERSISTENT)
    client.subscribe("slow", 2)
    logged_in(node).publish("slow", b"", 2)
    first = client.wait_for(codec.PUBLISH)
    assert end_of(client) == codec.FIRST_ERROR, "the consumer timeout"
    again = logged_in(node, "slow", **PERSISTENT).wait_for(codec.PUBLISH)
    assert (again.id, again.dup) == (first.id, True), "the message"


def check_vanished_messages(node, api):
    """The client holds the ID of a message at QoS 2 that it can no longer get."""
    publisher, client = logged_in(node), logged_in(node, "holder", **PERSISTENT)
    client.subscribe("held", 2)
    for purges in True, False:
        publisher.publish("held", b"x" * 1000, 2)
        held = client.wait_for(codec.PUBLISH)
        client.close()
        if purges:
            api.delete("/queues/%2F/mqtt-subscription-holderqos1/contents")
        client = logged_in(node, "holder", maximum_packet_size=2000 if purges else 100, **PERSISTENT)
        client.wait_for(codec.PUBREL, held.id)
        client.acknowledge(codec.PUBCOMP, held.id)
    for _ in range(20):
        publisher.publish("held", b"x" * 1000)
    check_nothing_more(client)


def check_packet_ids(node, api):
    """IDs follow from positions in the queue, and wrap around while one message stays unacknowledged."""
    publisher, client = logged_in(node), logged_in(node, "wrapped", **PERSISTENT)
    client.subscribe("wrapped", 1)
    client.subscribe("skipped", 0 | 4)
    publisher.publish("wrapped", b"old")
    old = client.wait_for(codec.PUBLISH)
    client.subscribe("wrapped", 0)
    client.write(publishes("skipped", [b""] * 65533))    # No Local drops these.
    client.publish("wrapped", b"last at QoS 0", 0)
    client.wait_for(codec.PUBLISH)
    client.subscribe("wrapped", 1)
    publisher.publish("wrapped", b"new")
    assert client.wait_for(codec.PUBLISH).id != old.id, "two messages have the same ID"


def check_vanishing_clients(node, api):
    connect = codec.connect(codec.V5, "fleeting", "guest", "guest", True, 0, None, {})
    subscribe = codec.packet(codec.SUBSCRIBE, b"\0\1\0" + codec.string("fleeting") + b"\1")
    clients = [Connection(*node.mqtt) for _ in range(30)]
    for number, client in enumerate(clients):
        client.write(connect + subscribe)
        code_of(lambda: client.poll(number / 2000))
        if number % 2:
            client.abort()

    def works():
        client = logged_in(node, "fleeting")
        client.subscribe("fleeting")
        client.publish("fleeting", b"works")
        return client.receive().payload == b"works" and client
    kit.wait_for("a last connection that no earlier one takes over", works).close()
    kit.wait_for("the queue is deleted", lambda: "mqtt-subscription-fleetingqos1" not in queue_names(node))


def check_alarm(node, api):
    def limit_memory(size):
        api.put("/this-node/limits", {"vm_memory_high_watermark": {"absolute": size}}, expect=204)

    publisher, client = logged_in(node), logged_in(node, receive_maximum=1)
    client.subscribe("alarm")
    for number in range(3):
        publisher.publish("alarm", b"%d" % number)
    limit_memory(1000000)
    kit.wait_for("the alarm", lambda: any(one["mem_alarm"] for one in api.get("/nodes")))
    send(client, 9, "alarm", b"3")
    assert [client.receive().payload for _ in range(3)] == [b"0", b"1", b"2"], "messages whose acknowledgements follow a PUBLISH"
    assert ping(client) == [], "during the alarm"
    limit_memory(1 << 40)
    client.wait_for(codec.PUBACK, 9)
    assert client.receive().payload == b"3", "after the alarm"


def test_wills_during_an_alarm():
    """DISCONNECT discards the will however many blocked messages precede it, and a client that only vanishes has its will published"""
    with mqtt_cluster() as cluster:
        node, api = cluster.nodes[0], Api(cluster.nodes[0])
        watcher = logged_in(node)
        watcher.subscribe("wills")
        cases = [(web, resets, count, size) for web in (False, True) for resets in (False, True)
                 for count, size in ((1, 1), (100, 1000), (1, 280000))]
        clients = [logged_in(node, web=case[0], will=will_for("wills", repr(case).encode())) for case in cases]
        vanishing = logged_in(node, will=will_for("wills", b"vanished"))
        api.put("/this-node/limits", {"vm_memory_high_watermark": {"absolute": 1000000}}, expect=204)
        kit.wait_for("the alarm", lambda: api.get("/nodes")[0]["mem_alarm"])
        for client, (_, resets, count, size) in zip([vanishing, *clients], [cases[0], *cases]):
            if resets:  # The unread reply turns the close into a reset.
                client.write(codec.packet(codec.PINGREQ))
            client.write(publishes("readings", [bytes(size)] * count))
        kit.wait_for("blocked clients", lambda: [one["state"] for one in api.get("/connections")].count("blocked") == len(cases) + 1)
        for client in clients:
            client.write(codec.packet(codec.DISCONNECT))
            client.socket.close()
        kit.wait_for("they have left", lambda: len(api.get("/connections")) == 2)
        vanishing.socket.close()
        assert watcher.receive().payload == b"vanished"
        assert ping(watcher) == []


def test_will_of_an_offline_client_needs_its_permission():
    """A delayed will is not published if its user has lost the topic or the exchange, or was deleted"""
    users = ("topic", "exchange", "deleted", "allowed")
    with mqtt_cluster(settings={"cluster.groups": 1}) as cluster:     # One group keeps the wills in order.
        node, api = cluster.nodes[0], Api(cluster.nodes[0])
        for user in users:
            api.put(f"/users/{user}", {"password": "secret", "tags": ""})
            api.put(f"/permissions/%2F/{user}", {"configure": ".*", "write": ".*", "read": ".*"})
            will = will_for(f"wills/{user}", retain=True, will_delay=3600)
            logged_in(node, user, user=user, password="secret", will=will, **PERSISTENT).socket.close()
        kit.wait_for("the clients have left", lambda: not api.get("/connections"))
        for user, topics in ("topic", "^other$"), ("allowed", "^wills.{client_id}$"):
            api.put(f"/topic-permissions/%2F/{user}", {"exchange": "amq.topic", "write": topics, "read": ".*"})
        api.put("/permissions/%2F/exchange", {"configure": ".*", "write": "", "read": ".*"}, expect=204)
        api.delete("/users/deleted")
        watcher = logged_in(node)
        watcher.subscribe("wills/#")
        for user in users:
            logged_in(node, user).socket.close()     # A clean start ends the old session, so its will is due.
        assert watcher.receive().topic == "wills/allowed"


def test_stuck_sessions():
    """A session goes on after its queue or binding is deleted, a timeout, a purge, a message that is too large, or an alarm"""
    with mqtt_cluster() as cluster:
        for case in (check_deletions, check_consumer_timeout, check_vanished_messages, check_packet_ids, check_vanishing_clients,
                     check_alarm):
            case(cluster.nodes[0], Api(cluster.nodes[0]))


def check_last_publishes(node, api):
    client, payloads = logged_in(node), kit.numbered(100)
    client.subscribe("last", 0)
    connect = codec.connect(codec.V5, "", "guest", "guest", True, 0, None, {})
    for ending in codec.packet(codec.DISCONNECT), b"":
        hasty = Connection(*node.mqtt)
        hasty.write(connect + publishes("last", payloads) + ending)
        hasty.socket.shutdown(socket.SHUT_WR)
        assert [client.receive().payload for _ in payloads] == payloads, f"the messages before {ending} and a half-close"


def check_full_queue(node, api):
    api.put("/policies/%2F/full", {"pattern": "full", "definition": {"max-length": 1, "overflow": "reject-publish"}, "apply-to": "queues"})
    client, publisher = logged_in(node, "full", **PERSISTENT), logged_in(node)
    client.subscribe("full", 2)
    client.close()
    publisher.publish("full", b"fits")
    assert [code_of(lambda: one.publish("full", b"refused")) for one in (publisher, logged_in(node, version=codec.V311))] == [0x97, 0], \
        "PUBACK in MQTT 5, and none in MQTT 3"
    publisher.publish("full", b"waits", 2)
    client = logged_in(node, "full", **PERSISTENT)
    assert [client.receive().payload for _ in range(2)] == [b"fits", b"waits"], "what was acknowledged"


def check_unsent_messages(node, api):
    """The queue has delivered more than the connection could send, because an unfinished exchange at QoS 2 fills the window."""
    publisher = logged_in(node)
    for takes_over in False, True:
        client = logged_in(node, "behind", receive_maximum=1, session_expiry=3600)
        client.subscribe("behind", 2)
        for payload, qos in (b"first", 2), (b"second", 1), (b"third", 0):
            publisher.publish("behind", payload, qos)
        first = client.wait_for(codec.PUBLISH)
        client.acknowledge(codec.PUBREC, first.id)
        client.wait_for(codec.PUBREL)
        if not takes_over:
            client.close()
        client = logged_in(node, "behind", **PERSISTENT)
        second, third = client.receive(), client.receive()
        assert (second.payload, third.payload, third.dup) == (b"second", b"third", False), "the messages"
        assert takes_over or not second.dup, "a message that was never sent has DUP"


def check_expired_delivery(node, api):
    """The message expires in the connection, where it waits for the PUBCOMP of the one before."""
    api.put("/queues/%2F/expired", {"durable": True})
    api.put("/policies/%2F/expiring", {"pattern": "expiring", "apply-to": "queues",
                                       "definition": {"dead-letter-exchange": "", "dead-letter-routing-key": "expired"}})
    client, publisher = logged_in(node, "expiring", receive_maximum=1), logged_in(node)
    client.subscribe("expiring", 2)
    publisher.publish("expiring", b"first", 2)
    client.acknowledge(codec.PUBREC, client.wait_for(codec.PUBLISH).id)
    client.wait_for(codec.PUBREL)
    publisher.publish("expiring", b"second", 2, message_expiry=1)
    kit.wait_for("the dead letter", lambda: not ping(client) and kit.queue_facts(node, "expired")["messages"] == 1)


def test_lost_messages():
    """Publishes right before a close arrive, a refused one is not acknowledged, and unsent ones stay in the session"""
    with mqtt_cluster() as cluster:
        for case in check_last_publishes, check_full_queue, check_unsent_messages, check_expired_delivery:
            case(cluster.nodes[0], Api(cluster.nodes[0]))


def test_publisher_behind_a_full_queue():
    """A message at QoS 2 that waits for a full queue delays its publisher's other messages only once"""
    wait_s = 10
    with mqtt_cluster() as cluster:
        node = cluster.nodes[0]
        Api(node).put("/policies/%2F/full", {"pattern": "", "definition": {"max-length": 0, "overflow": "reject-publish"}})
        client, publisher = logged_in(node, "full", **PERSISTENT), logged_in(node)
        client.subscribe("full", 2)
        client.close()
        publisher.publish("full", b"waits", 2)
        publisher.publish("other", b"")
        began = time.monotonic()
        for qos in 2, 1, 2, 1, 2, 1:
            publisher.publish("other", b"", qos)
        assert time.monotonic() - began < 3 * wait_s, "the publisher waited at each change of its QoS"


def meta_leader(cluster):
    number = next(group["leader"] for group in cluster.nodes[0].get_json("/api/cluster/groups") if group["group"] == 0)
    return cluster.node(number)


@pytest.mark.limit(180)
def test_failing_nodes():
    """A will survives its node, and never follows the client's next message; without a majority nothing is acknowledged"""
    with mqtt_cluster(nodes=3, settings={"cluster.groups": 3, "publish_timeout_ms": 5000}) as cluster:
        kit.wait_for_saved_members(cluster)
        kit.wait_for_preferred_leaders(cluster)
        frozen = meta_leader(cluster)
        first, second = kit.others(cluster, frozen)
        watcher, names = logged_in(second), [f"d{number}" for number in range(8)]
        watcher.subscribe("status/+")
        older = [logged_in(frozen, name, will=will_for(f"status/{name}", b"offline")) for name in names]
        frozen.process.send(signal.SIGSTOP)
        newer = [Connection(*first.mqtt) for _ in names]
        for name, client in zip(names, newer):
            client.write(codec.connect(codec.V5, name, "guest", "guest", True, 0, will_for(f"status/{name}", b"dead"), {}))
            send(client, 1, f"status/{name}", b"online")
        messages = [watcher.receive() for _ in names * 2]
        for name in names:
            assert [one.payload for one in messages if one.topic == f"status/{name}"] == [b"offline", b"online"], name
        frozen.process.send(signal.SIGCONT)
        assert all(end_of(client) in (0x8e, ADMINISTRATIVE_ACTION) for client in older), "the older connections end"

        kit.kill(first)
        assert sorted((one.topic, one.payload) for one in (watcher.receive() for _ in names)) == \
            [(f"status/{name}", b"dead") for name in names], "the wills of a dead node's clients"
        kit.kill(frozen)
        kit.wait_for("the node misses its peers", lambda: sum(one["running"] for one in second.get_json("/api/nodes")) == 1)
        kit.wait_for("the meta group has no leader", lambda: not second.get_json("/api/cluster/groups")[0]["leader"])
        assert code_of(lambda: watcher.publish("unknown", b"")) == codec.FIRST_ERROR, "a publish that seems to have no subscribers"


@pytest.mark.limit(120)
def test_downtime():
    """The expiry of a session counts neither the time for which its client was connected to a node that died, nor an outage"""
    with mqtt_cluster() as cluster:
        node, expiry = cluster.nodes[0], round(3 * kit.busyness())
        login = {"clean": False, "session_expiry": expiry}
        connected = logged_in(node, "connected", **login)
        connected.subscribe("kept")
        assert connected.poll(expiry) is None, "a packet for an idle client"
        offline = logged_in(node, "offline", **login)
        offline.subscribe("kept")
        offline.close()
        logged_in(node).publish("kept", b"kept")
        kit.kill(node)
        expired_at = time.monotonic() + expiry + 1
        kit.wait_for("the outage outlasts the expiry", lambda: time.monotonic() > expired_at, expiry + 10)
        kit.start(cluster, node)
        for name in "offline", "connected":
            client = logged_in(node, name, **login)
            assert client.connack.session_present, f"the session {name} has expired"
            assert client.receive().payload == b"kept", name
