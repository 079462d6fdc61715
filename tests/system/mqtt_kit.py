"""What the tests of MQTT share: a cluster with MQTT listeners, and clients over TCP and over a WebSocket."""

import contextlib

import kit
import mqtt_codec as codec
import stomp_kit
from mqtt_client import Connection
from ports import free_base_port


def listeners():
    """Returns the settings for MQTT and Web MQTT on free ports."""
    return {"mqtt.enabled": "true", "mqtt.listeners.tcp.1": f"127.0.0.1:{free_base_port() // 10}{{node}}",
            "web_mqtt.tcp.ip": "127.0.0.1", "web_mqtt.tcp.port": f"{free_base_port() // 10}{{node}}"}


def add_addresses(cluster):
    """Gives each node of a cluster with the settings of listeners() the addresses `mqtt` and `web_mqtt`."""
    for node in cluster.nodes:
        node.mqtt = ("127.0.0.1", int(node.expand(cluster.settings["mqtt.listeners.tcp.1"]).rpartition(":")[2]))
        node.web_mqtt = ("127.0.0.1", int(node.expand(cluster.settings["web_mqtt.tcp.port"])))


@contextlib.contextmanager
def mqtt_cluster(nodes=1, settings=None):
    """Each node gets the addresses `mqtt` and `web_mqtt`. The ports just below the first node's are free for a proxy."""
    merged = {**listeners(), "cluster.groups": 2, **(settings or {})}
    with kit.cluster(nodes=nodes, settings={key: str(value) for key, value in merged.items()}) as cluster:
        add_addresses(cluster)
        yield cluster


def logged_in(node, client_id="", web=False, version=codec.V5, **login):
    """Returns a connection, with the broker's reply in `connack`."""
    connection = WebConnection(*node.web_mqtt, version=version) if web else Connection(*node.mqtt, version=version)
    try:
        connection.connack = connection.log_in(client_id, **login)
    except BaseException:
        connection.abort()
        raise
    return connection


class WebConnection(Connection):
    """`web` has the HTTP response and the WebSocket frames that have arrived."""

    def __init__(self, host, port, tls=None, version=codec.V5, headers="Sec-WebSocket-Protocol: mqtt\r\n", **request):
        self.web = stomp_kit.WebConnection(host, port, tls, headers=headers, **request)
        self.use(self.web.socket, self.web.timeout, version)

    def write(self, data):
        self.web.write(data)

    def read(self):
        return self.web.read()
