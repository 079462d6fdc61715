"""A node of a cluster on this machine: its addresses, its configuration file, its process, and questions over HTTP."""

import base64
import http.client
import json
import signal

from processes import Process

HTTP_OFFSET, LINK_OFFSET = 10000, 20000
STANDBY_OFFSET = LINK_OFFSET + 50
STREAM_OFFSET = 5552 - 5672
HTTP_TIMEOUT = 10.0
AUTHORIZATION = "Basic " + base64.b64encode(b"guest:guest").decode()


class Problem(Exception):
    """Something that the person at the keyboard has to know; the text says what to do."""


class Node:
    """One member: where it listens, and its process."""

    def __init__(self, cluster, number):
        self.cluster, self.number = cluster, number
        self.name = f"warren@node{number}"
        self.host = cluster.hosts[number - 1]
        self.netns = cluster.netns[number - 1] if cluster.netns else None
        self.amqp_port = cluster.base_port + number
        self.http_port = cluster.base_port + HTTP_OFFSET + number
        self.link_port = cluster.base_port + LINK_OFFSET + number
        self.standby_port = cluster.base_port + STANDBY_OFFSET + number
        self.dir = cluster.dir / f"node-{number}"
        self.process = Process(f"node {number}", self.dir / "pid", self.dir / "output.log")

    @property
    def stream_port(self):
        """The port of the stream protocol, or None if the node does not serve it."""
        for key, value in self.cluster.node_settings().items():
            if key.startswith("stream.listeners.tcp."):
                return int(self.expand(value).rpartition(":")[2])
        return None

    @property
    def stomp_port(self) -> int | None:
        """The STOMP port, or None if the cluster does not serve STOMP."""
        return self.cluster.stomp_port and self.cluster.stomp_port + self.number

    @property
    def web_amqp_port(self) -> int | None:
        """The WebSocket port for AMQP 1.0, or None if the cluster does not serve it."""
        return self.cluster.web_amqp_port and self.cluster.web_amqp_port + self.number

    @property
    def mqtt_port(self) -> int | None:
        """The MQTT port, or None if the cluster does not serve MQTT."""
        return self.cluster.mqtt_port and self.cluster.mqtt_port + self.number

    @property
    def web_mqtt_port(self) -> int | None:
        """The WebSocket port for MQTT, or None if the cluster does not serve it."""
        return self.cluster.web_mqtt_port and self.cluster.web_mqtt_port + self.number

    @property
    def kafka_port(self) -> int | None:
        """The Kafka port, or None if the cluster does not serve Kafka clients."""
        return self.cluster.kafka_port and self.cluster.kafka_port + self.number

    def expand(self, value):
        """{node} in a setting is the node's number, and {host} and {stream_port} are its default stream address.
        {standby_port} is its port for the other site of a pair."""
        stream_port = self.cluster.base_port + STREAM_OFFSET + self.number
        text = str(value).replace("{node}", str(self.number)).replace("{host}", self.host)
        return text.replace("{stream_port}", str(stream_port)).replace("{standby_port}", str(self.standby_port))

    @property
    def is_witness(self) -> bool:
        return self.number == self.cluster.witness

    @property
    def zone(self) -> str:
        """The name of the node's zone, or "" if it has none."""
        assigned = f"az{self.cluster.zones[self.number - 1]}" if self.cluster.zones else ""
        return self.expand(self.cluster.settings.get("node.zone", assigned))

    def write_config(self):
        (self.dir / "data").mkdir(parents=True, exist_ok=True)
        if self.number <= self.cluster.founders and not (self.dir / "warren.conf").exists():
            (self.dir / "data" / "new-cluster").touch()     # A first start need not rule out that a cluster exists.
        lines = [
            "# ha/cluster overwrites this file at every node start. To change a setting, edit cluster.json or use ha/cluster up --set.",
            f"node.id = {self.number}",
            f"node.name = {self.name}",
            f"data_dir = {self.dir / 'data'}",
            f"listeners.tcp.default = {self.host}:{self.amqp_port}",
            f"management.tcp = {self.host}:{self.http_port}",
            f"cluster.listen = {self.host}:{self.link_port}",
            f"cluster.secret_file = {self.cluster.dir / 'secret'}",
        ]
        if self.is_witness:
            lines.append("node.witness = true")
        if self.stomp_port:
            lines += ["stomp.enabled = true", f"stomp.listeners.tcp.default = {self.host}:{self.stomp_port}"]
        if self.web_amqp_port:
            lines += [f"web_amqp.tcp.ip = {self.host}", f"web_amqp.tcp.port = {self.web_amqp_port}"]
        if self.mqtt_port or self.web_mqtt_port:
            lines.append("mqtt.enabled = true")
        if self.mqtt_port:
            lines.append(f"mqtt.listeners.tcp.default = {self.host}:{self.mqtt_port}")
        if self.web_mqtt_port:
            lines += [f"web_mqtt.tcp.ip = {self.host}", f"web_mqtt.tcp.port = {self.web_mqtt_port}"]
        if self.kafka_port:
            lines.append(f"kafka.listeners.tcp.default = {self.host}:{self.kafka_port}")
        if self.kafka_port and self.cluster.with_haproxy:   # HAProxy's clients are told its address, and the others the nodes'.
            proxies = f"{self.host}/16" if self.netns else "127.0.0.0/8"
            lines += ["kafka.proxy_protocol = auto", f"proxy_protocol.trusted.9 = {proxies}"]
        derived = {"node.zone": self.zone, "cluster.preferred_leaders": self.cluster.preferred_leaders()}
        lines += [f"{key} = {value}" for key, value in derived.items() if value and key not in self.cluster.settings]
        founders = self.cluster.all_nodes[:self.cluster.founders]
        if self.number > self.cluster.founders:
            asked = [node for node in self.cluster.nodes if node.number < self.number][:2]
            lines.append("cluster.join = " + ",".join(f"{node.host}:{node.link_port}" for node in asked))
        elif len(founders) > 1:
            lines += [f"cluster.peers.{peer.number} = {peer.host}:{peer.link_port}" for peer in founders]
        lines += [f"{key} = {self.expand(value)}" for key, value in self.cluster.node_settings().items()]
        (self.dir / "warren.conf").touch(mode=0o600)    # The settings may have passwords.
        (self.dir / "warren.conf").write_text("\n".join(lines) + "\n")

    def start(self):
        """Starts the process unless it runs; True when it did."""
        if self.process.pid() is not None:
            return False
        self.write_config()
        self.process.start([self.cluster.binary, "--config", str(self.dir / "warren.conf")], self.netns)
        return True

    def get(self, path, timeout=HTTP_TIMEOUT):
        """GET on the management port: (status, body). Raises OSError when nobody answers."""
        connection = http.client.HTTPConnection(self.host, self.http_port, timeout=timeout)
        try:
            connection.request("GET", path, headers={"Authorization": AUTHORIZATION})
            response = connection.getresponse()
            return response.status, response.read()
        except http.client.HTTPException as error:
            raise OSError(f"{self.host}:{self.http_port}{path}: {error!r}") from error
        finally:
            connection.close()

    def change(self, method, path, timeout=10.0, body=None):
        """PUT, POST or DELETE on the management port; a refusal raises Problem with the node's words."""
        connection = http.client.HTTPConnection(self.host, self.http_port, timeout=timeout)
        try:
            text = None if body is None else json.dumps(body)
            connection.request(method, path, text, {"Authorization": AUTHORIZATION, "Content-Type": "application/json"})
            response = connection.getresponse()
            reply = response.read()
        finally:
            connection.close()
        if response.status >= 300:
            raise Problem(f"{self.name} rejected the request: {reply.decode(errors='replace').strip() or response.status}")

    def get_json(self, path, timeout=HTTP_TIMEOUT):
        status, body = self.get(path, timeout)
        if status != 200:
            raise Problem(f"{self.name}: {path} returned HTTP {status} {body[:200]!r}")
        return json.loads(body)

    def health(self, timeout=HTTP_TIMEOUT, check="ready"):
        """(True, "") when the node passes the health check, else (False, its reason)."""
        try:
            status, body = self.get(f"/health/{check}", timeout)
        except OSError as error:
            return False, str(error)
        return status == 200, "" if status == 200 else body.decode(errors="replace").strip()

    def is_degraded(self) -> bool:
        """Returns whether the node is running and reports degraded mode."""
        try:
            return self.process.state() == "up" and bool(self.get_json("/api/cluster/members", timeout=3.0).get("degraded"))
        except (OSError, Problem):
            return False

    def is_ready(self, timeout=HTTP_TIMEOUT):
        return self.process.state() == "up" and self.health(timeout)[0]


def kill(nodes):
    """kill -9 of all of them at the same time; returns when they are gone."""
    for node in nodes:
        node.process.send(signal.SIGKILL)
    for node in nodes:
        node.process.wait_gone(5)
