"""MQTT's sessions and retained messages in the HTTP API, warrenctl and the management page."""

import pytest

import kit
import mqtt_codec as codec
from ctl_kit import Tools, on
from http_api import Api, name
from mqtt_kit import PERSISTENT, logged_in, mqtt_cluster, send
from program_kit import browse

RETAINED = "/mqtt/retained/%2F"
PAYLOADS = {"$state": b"up", "home/a b?%": b"<b>on</b>", "home/large": "€".encode() * 400000, "home/raw": b"\xff\0",
            **{f"plant/{n:03}": b"%d" % n for n in range(120)}}


def populate(node):
    """Returns the one client that stays connected."""
    api = Api(node)
    api.put("/users/ann", {"password": "ann", "tags": "management"})
    api.put("/permissions/%2F/ann", {"configure": ".*", "write": ".*", "read": ".*"})
    api.put("/topic-permissions/%2F/ann", {"exchange": "amq.topic", "read": r"^home\.", "write": r"^home\.raw$"})
    sleeper, gateway = logged_in(node, "sleeper", user="ann", password="ann", **PERSISTENT), logged_in(node, "gateway")
    sleeper.subscribe("home/+/set", 2 | 4, subscription_ids=[5])
    sleeper.close()
    gateway.publish("home/lamp/set", b"off")
    for packet_id, (topic, payload) in enumerate(PAYLOADS.items(), 1):
        send(gateway, packet_id, topic, payload, retain=True)
    for _ in PAYLOADS:
        gateway.wait_for(codec.PUBACK)
    return gateway


def topics(api, topic_filter=""):
    found, after = [], ""
    while after is not None:
        page = api.get(f"{RETAINED}?count=50&filter={name(topic_filter)}&after={name(after)}")
        found += [one["topic"] for one in page["items"]]
        after = page["next"]
    return found


def check_sessions(node):
    api = Api(node)
    pages = [api.get(f"/mqtt/sessions?page={page}&page_size=2&name=^m&use_regex=true") for page in (1, 2, 3, 4)]
    assert [one["client_id"] for page in pages for one in page["items"]] == [f"m{n}" for n in range(7)]
    assert {(page["filtered_count"], page["total_count"]) for page in pages} == {(7, 9)}
    assert api.get("/mqtt/sessions?page=1&page_size=1&sort=messages&sort_reverse=true")["items"][0]["client_id"] == "sleeper"
    own, = Api(node, "ann", "ann").get("/mqtt/sessions/%2F")
    assert (own["user"], own["state"], own["messages"]) == ("ann", "offline", 1) and 3000 < own["expires_in_s"] <= 3600
    assert own["subscriptions"] == [{"filter": "home/+/set", "qos": 2, "no_local": True, "retain_as_published": False, "identifier": 5}]
    for route in "/connections", "/vhosts/%2F/connections", "/connections/username/guest":
        assert [len(api.get(f"{route}?name={text}")) for text in ("GATEW", "^gate&use_regex=true", "sleeper")] == [1, 1, 0], route


def check_retained(node):
    api, ann = Api(node), Api(node, "ann", "ann")
    assert topics(api) == list(PAYLOADS)
    assert [(one["payload"], one["payload_encoding"], one["payload_bytes"]) for one in ann.get(f"{RETAINED}?filter=home/%2B")["items"]] == \
        [("<b>on</b>", "string", 9), ("€" * 1365, "string", 1200000), ("/wA=", "base64", 2)]
    for query in "", "?filter=%23", "?filter=%2B/raw", "?filter=plant/001":
        ann("GET", RETAINED + query, expect=401)
    for topic in "home/large", "missing":
        ann.delete(f"{RETAINED}/{name(topic)}", expect=401)
    for query in "count=0", "count=1001", "count=1x", "filter=a%23", "filter=%FF", "filter=$share/g/a", "filter=" + "a" * 256:
        api("GET", f"{RETAINED}?{query}", expect=400)
    api.delete(f"{RETAINED}/%23", expect=400)
    api.delete(f"{RETAINED}/missing", expect=404)


def test_api_and_ctl():
    """Each node lists sessions and retained messages in pages, within the caller's permissions, and deletes the latter"""
    with mqtt_cluster(3) as cluster:
        first = cluster.nodes[0]
        api, tools, gateway = Api(first), Tools(cluster), populate(first)
        for n in reversed(range(7)):
            logged_in(first, f"m{n}", **PERSISTENT).close()
        for node in cluster.nodes:
            check_sessions(node)
            check_retained(node)
        api.put("/vhosts/other")
        assert api.get("/mqtt/sessions/other") == api.get("/mqtt/retained/other")["items"] == []
        Api(first, "ann", "ann").delete(f"{RETAINED}/home%2Fraw")
        kit.wait_for("the audit entry", lambda: api.get("/cluster/audit?action=mqtt.retained.deleted&user=ann&name=home/raw"))
        assert tools.rows("list_mqtt_sessions", "--name", "sleep", name="warrenctl") == \
            [{"client_id": "sleeper", "user": "ann", "state": "offline", "messages": 1, "subscriptions": [["home/+/set", 2]]}]
        assert "home/+/set" in tools.run("warrenctl", "list_mqtt_sessions")
        assert tools.run("warrenctl", "list_retained_messages", "-s", "--filter", "+/007", "topic", "payload") == "plant/007\t7\n"
        for topic_filter, count in ("home/#", 2), ("$state", 1), ("$state", 0):
            assert tools.run("warrenctl", "delete_retained_messages", topic_filter).endswith(f": {count}\n")
        assert topics(api) == list(PAYLOADS)[4:]
        gateway.close()


def test_delete_session():
    """An operator deletes an offline session with its queue, and the client then starts afresh"""
    with mqtt_cluster() as cluster:
        node = cluster.nodes[0]
        api = Api(node)
        for client_id in "old/lamp", "kept":
            client = logged_in(node, client_id, **PERSISTENT)
            client.subscribe("home/#", 1)
            client.close()
        assert "Deleted" in on(node, "delete_mqtt_session", "old/lamp")
        kit.wait_for("one session", lambda: [one["client_id"] for one in api.get("/mqtt/sessions")] == ["kept"])
        kit.wait_for("one queue", lambda: [one["name"] for one in api.get("/queues")] == ["mqtt-subscription-keptqos1"])
        assert api("DELETE", "/mqtt/sessions/%2F/old%2Flamp").status == 404
        kit.wait_for("the audit entry", lambda: api.get("/cluster/audit?action=mqtt.session.deleted&name=old/lamp"))
        connected = logged_in(node, "old/lamp", **PERSISTENT)
        assert [one["subscriptions"] for one in api.get("/mqtt/sessions?name=lamp")] == [[]]
        api.delete("/mqtt/sessions/%2F/old%2Flamp")
        connected.wait_for(codec.DISCONNECT)


@pytest.mark.limit(180)
@pytest.mark.extended
def test_page():
    """The MQTT tab shows sessions, and pages, filters and deletes retained messages; a client ID finds its connection"""
    with mqtt_cluster() as cluster:
        node = cluster.nodes[0]
        clients = [populate(node), logged_in(node, "another")]
        browse(node, "mqtt", "page_mqtt.py")
        assert topics(Api(node), "home/#") == ["home/large", "home/raw"]
        for client in clients:
            client.close()
