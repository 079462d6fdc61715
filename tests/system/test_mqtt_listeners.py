"""The settings of MQTT's listeners: certificates, the choice of vhost, limits, plugins, upgrades and metrics."""

import os

import amqp
import kit
import mqtt_codec as codec
from auth_kit import PERMISSIONS
from certificates import Authority
from http_api import Api
from kit import metric
from mqtt_client import Connection
from mqtt_kit import WebConnection, logged_in, mqtt_cluster
from ports import free_base_port, is_free

INVALID_CLIENT_ID, BAD_CREDENTIALS, QUOTA_EXCEEDED = 0x85, 0x86, 0x97


def outcome(api, connection, client_id, user=None, password=None):
    """Returns the user and the vhost that the client gets, or the reason code of its refusal."""
    try:
        connection.log_in(client_id, user, password)
        [listed] = [one for one in api.get("/connections") if one["client_properties"].get("client_id") == client_id]
        return listed["user"], listed["vhost"]
    except amqp.Closed as refusal:
        return refusal.code
    finally:
        connection.close()


def test_logins_and_vhosts():
    """Certificates name users and client IDs, and the user name, the port or the certificate selects the vhost"""
    authority, port = Authority(os.environ["TMPDIR"]), free_base_port()
    certificate, key = authority.issue("server")
    tls = {"certfile": certificate, "keyfile": key, "cacertfile": authority.file, "verify": "verify_peer"}
    settings = {"mqtt.listeners.ssl.1": f"127.0.0.1:{port}", "web_mqtt.ssl.ip": "127.0.0.1", "web_mqtt.ssl.port": port + 1,
                **{f"{prefix}.{name}": value for prefix in ("ssl_options", "web_mqtt.ssl") for name, value in tls.items()},
                "ssl_cert_login_from": "common_name", "mqtt.ssl_cert_login": "true", "mqtt.ssl_cert_client_id_from": "distinguished_name",
                "mqtt.vhost": "usual", "mqtt.default_user": "ann", "mqtt.default_pass": "secret"}
    with mqtt_cluster(settings=settings) as cluster:
        node, api = cluster.nodes[0], Api(cluster.nodes[0])
        context = authority.context(authority.issue("bob", "/CN=bob"))
        for user in "ann", "bob":
            api.put(f"/users/{user}", {"password": "secret", "tags": ""})
        for vhost in "usual", "a:b", "port", "certificate":
            api.put(f"/vhosts/{vhost}", {})
            for user in "ann", "bob":
                api.put(f"/permissions/{vhost}/{user}", PERMISSIONS)

        def plain(*login):
            return outcome(api, Connection(*node.mqtt), *login)

        def secure(*login):
            return outcome(api, Connection("127.0.0.1", port, context), *login)

        assert plain("1") == ("ann", "usual"), "an anonymous client"
        assert secure("CN=bob") == ("bob", "usual"), "a client with a certificate"
        assert secure("CN=bob", "ann", "secret") == ("ann", "usual"), "a client with a certificate and a password"
        assert secure("CN=ann") == INVALID_CLIENT_ID, "a client ID that is not the certificate's"
        assert outcome(api, WebConnection("127.0.0.1", port + 1, context), "CN=bob") == ("bob", "usual"), "Web MQTT with TLS"
        api.put("/global-parameters/mqtt_port_to_vhost_mapping", {"value": {str(node.mqtt[1]): "port", str(port): "port"}})
        assert plain("2", "bob", "secret") == ("bob", "port"), "a port with a vhost"
        assert plain("3", "a:b:bob", "secret") == ("bob", "a:b"), "a user name with a vhost"
        assert secure("CN=bob") == ("bob", "port"), "a certificate on a port with a vhost"
        api.put("/global-parameters/mqtt_default_vhosts", {"value": {"bob": "certificate"}})
        assert secure("CN=bob") == ("bob", "certificate"), "a certificate with a vhost"
        api.get("/health/checks/protocol-listener/mqtt,mqtts,web-mqtt")


def test_limits_and_metrics():
    """The keys for anonymous clients, connections, keep-alive and expiry take effect, and each version has its own counters"""
    settings = {"mqtt.allow_anonymous": "false", "web_mqtt.max_connections": 1, "mqtt.max_keepalive": 60,
                "mqtt.max_session_expiry_interval_seconds": 100}
    with mqtt_cluster(settings=settings) as cluster:
        node, api = cluster.nodes[0], Api(cluster.nodes[0])
        assert outcome(api, Connection(*node.mqtt), "anonymous") == BAD_CREDENTIALS, "an anonymous client"
        web = logged_in(node, "web", web=True, keep_alive=120, session_expiry=1000)
        assert [web.connack.properties[name] for name in ("server_keep_alive", "session_expiry")] == [60, 100], "the limits in CONNACK"
        assert outcome(api, WebConnection(*node.web_mqtt), "second", "guest", "guest") == QUOTA_EXCEEDED, "a second WebSocket"
        clients = {"mqtt310": logged_in(node, "a", version=codec.V31), "mqtt311": logged_in(node, "b", version=codec.V311), "mqtt50": web}
        for count, (label, client) in enumerate(clients.items(), 1):
            for _ in range(count):
                client.publish(label, b"kept", retain=True)
            assert metric(node, f'rabbitmq_global_messages_received_total{{protocol="{label}"}}') == count, f"the messages of {label}"
        assert metric(node, 'rabbitmq_global_messages_received_total{protocol="amqp091"}') == 0, "the messages of AMQP"
        assert [metric(node, f"warren_mqtt_{name}") for name in ("sessions", "retained_messages")] == [3, 3], "the gauges"


def test_upgrade_opens_no_port():
    """A node whose data predates MQTT does not start with its listeners until mqtt.enabled is set once"""
    with mqtt_cluster(settings={"mqtt.enabled": "auto"}) as cluster:
        node, usual = cluster.nodes[0], cluster.settings
        kit.kill(node)
        (node.dir / "data" / "mqtt").unlink()      # Older versions do not write this file.
        node.start()
        kit.wait_for("the refusal", lambda: "set mqtt.enabled = true" in kit.read_log(node) and node.process.pid() is None)
        for value, listens in ("false", False), ("auto", True):
            cluster.settings = {**usual, "mqtt.enabled": value}
            kit.start(cluster, node)
            assert [not is_free(port) for _, port in (node.mqtt, node.web_mqtt)] == [listens] * 2, f"the listeners with {value}"
            kit.kill(node)
