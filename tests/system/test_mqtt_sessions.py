"""What ends with an MQTT session and what outlasts a subscription; takeovers at limits; bridges and federated queues."""

import contextlib
import getpass
import os
import pathlib
import shutil
import subprocess
import types

import pytest

import kit
import amqp
import mqtt_codec as codec
from http_api import Api
from mqtt_kit import PERSISTENT, check_nothing_more, code_of, end_of, logged_in, mqtt_cluster, queue_names
from ports import free_base_port

SHARE, SHARED_QUEUE = "$share/team/jobs", "mqtt-share-team/jobs"


def join(node, client_id, **login):
    client = logged_in(node, client_id, **{**PERSISTENT, **login})
    client.subscribe(SHARE)
    return client


def test_shared_subscription_ends():
    """A shared queue lasts as long as one of its sessions, however these end"""
    with mqtt_cluster() as cluster:
        node = cluster.nodes[0]
        api, publisher = Api(node), logged_in(node)

        def is_deleted():
            return SHARED_QUEUE not in queue_names(node)

        for client_id in "ab":
            join(node, client_id).close()
        logged_in(node, "a").close()
        publisher.publish("jobs", b"for b")
        member = logged_in(node, "b", **PERSISTENT)
        assert member.receive().payload == b"for b"
        member.close()
        publisher.publish("jobs", b"for the session that ends")
        member = join(node, "b", clean=True)
        publisher.publish("jobs", b"for the new session")
        assert member.receive().payload == b"for the new session"
        logged_in(node, "b").close()
        kit.wait_for("the deletion after a takeover with a clean start", is_deleted)

        transient = join(node, "transient", session_expiry=0)
        join(node, "brief", session_expiry=1).close()
        kit.wait_for("the expiry", lambda: not api.get("/mqtt/sessions?name=brief"))
        logged_in(node, "brief").subscribe("waits/for/the/departure")
        transient.close()
        assert publisher.publish("jobs", b"") == 0x10, "an expired member keeps the queue"

        join(node, "revoked").close()
        api.put("/topic-permissions/%2F/guest", {"exchange": "amq.topic", "read": "^other", "write": ".*"})
        logged_in(node, "revoked", **PERSISTENT).close()
        kit.wait_for("the deletion after the loss of the permission", is_deleted)


def test_unacknowledged_outlasts_subscription():
    """A sent QoS 1 message is repeated with its ID after UNSUBSCRIBE or a lower QoS; an unsent one is not"""
    with mqtt_cluster() as cluster:
        node = cluster.nodes[0]
        for topic in "ended", "lowered":
            client = logged_in(node, topic, receive_maximum=1, **PERSISTENT)
            client.subscribe(topic)
            client.publish(topic, b"sent")
            first = client.wait_for(codec.PUBLISH)
            if topic == "ended":
                client.publish(topic, b"unsent")
                client.unsubscribe(topic)
            else:
                client.subscribe(topic, 0)
            for _ in range(2):
                client.close()
                client = logged_in(node, topic, **PERSISTENT)
                again = client.wait_for(codec.PUBLISH)
                assert (again.payload, again.id, again.qos, again.dup) == (b"sent", first.id, 1, True)
            client.acknowledge(codec.PUBACK, again.id)
            client.close()
            check_nothing_more(logged_in(node, topic, **PERSISTENT))


def test_takeover_at_a_limit():
    """At a limit of its user or vhost, a client can replace its own connection, and nothing else"""
    with mqtt_cluster() as cluster:
        node = cluster.nodes[0]
        logged_in(node, "offline", **PERSISTENT).close()
        api, client = Api(node), logged_in(node, "device", **PERSISTENT)
        for limit in "/user-limits/guest/max-connections", "/user-limits/guest/max-channels", "/vhost-limits/%2F/max-connections":
            api.put(limit, {"value": 1}, expect=204)
            assert [code_of(lambda: logged_in(node, other)) for other in ("new", "offline", "")] == [0x97] * 3, limit
            former, client = client, logged_in(node, "device", **PERSISTENT)
            assert client.connack.session_present and end_of(former) == 0x8E, limit
            api.put(limit, {"value": 0}, expect=204)
            assert code_of(lambda: logged_in(node, "device")) == 0x97, limit
            api.delete(limit)
        assert logged_in(node, "offline", **PERSISTENT).connack.session_present, "after a refused clean start"


@pytest.mark.parametrize("key", ["mqtt.max_connections", "connection_max", "channel_max_per_node"])
def test_takeover_at_a_node_limit(key):
    """A full node lets a client replace its connection to that node, but not one to another node"""
    with mqtt_cluster(nodes=3, settings={key: 1}) as cluster:
        node = cluster.nodes[0]
        former, remote = logged_in(node, "device", **PERSISTENT), logged_in(cluster.nodes[1], "remote")
        assert [code_of(lambda: logged_in(node, other)) for other in ("new", "remote")] == [0x97] * 2
        assert logged_in(node, "device", **PERSISTENT).connack.session_present and end_of(former) == 0x8E
        check_nothing_more(remote)


def test_federated_queue():
    """A session's messages keep their topics when queue federation moves them, and the default exchange cannot forge one"""
    with mqtt_cluster(settings={"strict_permissions": "true"}) as cluster:
        node = cluster.nodes[0]
        api = Api(node)
        api.put("/vhosts/old")
        api.put("/permissions/old/guest", {"configure": ".*", "write": ".*", "read": ".*"}, expect=None)
        before, after = logged_in(node, "device", user="old:guest", **PERSISTENT), logged_in(node, "device")
        for client in before, after:
            client.subscribe("orders/#", subscription_ids=[7])
        after.subscribe("other")
        before.close()
        logged_in(node, user="old:guest").publish("orders/north/1", b"moved")
        api.put("/parameters/federation-upstream/%2F/up", {"value": {"uri": f"amqp://guest:guest@127.0.0.1:{node.amqp_port}/old"}})
        api.put("/policies/%2F/move", {"pattern": "^mqtt-", "definition": {"federation-upstream": "up"}, "apply-to": "queues"})
        message = after.receive()
        assert (message.topic, message.properties["subscription_ids"]) == ("orders/north/1", [7])
        after.unsubscribe("orders/#")
        logged_in(node, user="old:guest").publish("orders/south", b"for a subscription that only the upstream has")
        assert after.receive().topic == "orders/south"

        queue = "mqtt-subscription-deviceqos1"
        origin = {"x-received-from": [{"uri": "amqp://x"}], "x-original-exchange": "amq.topic", "x-original-routing-key": "orders.forged"}
        for vhost in "/", "old":
            with amqp.connected("127.0.0.1", node.amqp_port, vhost=vhost) as forger:
                for key, headers in (queue, origin), ("orders.forged", {"CC": [queue]}), ("orders.forged", {"BCC": [queue]}):
                    forger.publish(1, "", key, b"", headers=headers)
                    forger.flush()
                    assert after.receive().topic == queue, (vhost, headers)


@contextlib.contextmanager
def edge_broker(node, version):
    program = shutil.which("mosquitto")
    if not program:
        raise kit.Skip("needs the package mosquitto: ha/setup test")
    port, config = free_base_port(), pathlib.Path(os.environ["TMPDIR"], "edge.conf")
    config.write_text(f"user {getpass.getuser()}\nlistener {port} 127.0.0.1\nallow_anonymous true\nconnection warren\n"
                      f"address 127.0.0.1:{node.mqtt[1]}\nbridge_protocol_version {version}\nremote_clientid edge\n"
                      "remote_username guest\nremote_password guest\ntopic site/# both 2\ntopic ready in 1\n")
    with subprocess.Popen([program, "-c", config]) as process:
        try:
            kit.wait_for("the bridge", lambda: any(len(one["subscriptions"]) == 2 for one in Api(node).get("/mqtt/sessions")))
            yield types.SimpleNamespace(mqtt=("127.0.0.1", port))
        finally:
            process.kill()


@pytest.mark.parametrize("version", ["mqttv31", "mqttv311", "mqttv50"])
def test_bridge(version):
    """A Mosquitto bridge gets no echo, and messages stay retained in both directions"""
    with mqtt_cluster() as cluster, edge_broker(cluster.nodes[0], version) as edge:
        here, there = logged_in(cluster.nodes[0], "here"), logged_in(edge, "there")
        for client in here, there:
            client.subscribe("site/#")
        for sender, topic in (there, "site/up"), (here, "site/down"):
            sender.publish(topic, b"state", qos=2, retain=True)
            assert [client.receive().topic for client in (here, there)] == [topic] * 2
        for client in here, there:
            client.subscribe("site/#")
            assert {(one.topic, one.retain) for one in (client.receive(), client.receive())} == {("site/up", True), ("site/down", True)}
        Api(cluster.nodes[0]).delete("/mqtt/retained/%2F/site%2Fup")
        assert there.receive().payload == b"", "an operator's deletion reaches the edge"
