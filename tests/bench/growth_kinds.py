"""The kinds of objects that tests/bench/growth measures, and the work on one object of each kind."""

import http.client
import json
import pathlib
import sys
import time
import urllib.parse
from typing import Any

sys.path += [str(pathlib.Path(__file__).resolve().parents[2] / folder) for folder in ("ha/lib", "tests/system")]
import amqp  # noqa: E402
import amqp10_client  # noqa: E402
import kafka_requests  # noqa: E402
import mqtt_client  # noqa: E402
import stomp_client  # noqa: E402
from cluster_node import AUTHORIZATION, Problem  # noqa: E402

TIMEOUT_S = 600
KEEP_ALIVE_S = 5    # The node closes an HTTP connection that has been idle for longer.
EVERYTHING = {"configure": ".*", "write": ".*", "read": ".*"}
USER = {"password_hash": "", "tags": ""}
Definitions = dict[str, list[dict[str, Any]]]


def queue_of(name: str, vhost: str = "/", **arguments: Any) -> dict[str, Any]:
    """Returns a queue's entry in a file of definitions."""
    return {"vhost": vhost, "name": name, "durable": True, "auto_delete": False, "arguments": arguments}


def policy_of(name: str, limit: int) -> dict[str, Any]:
    """Returns a policy for the queue NAME.jobs."""
    return {"pattern": f"^{name}\\.", "apply-to": "queues", "priority": 0, "definition": {"max-length": limit}}


class Kind:
    """Works on objects through one node. Objects are known by a name that is valid in every protocol."""

    title = ""
    usual = 0                   # how many a cluster usually has
    path = ""                   # of one object in the API, with {} for its name; "": it has none
    listing = ""                # of all objects in the API
    tool_listing = ""           # the same in warrenctl
    tool_change = ""            # a command that changes one object; "": there is none
    is_in_vhost = True          # Deleting the default vhost deletes them all.

    def __init__(self, node: Any, ports: dict[str, int]) -> None:
        self.node, self.ports = node, ports
        self.http = http.client.HTTPConnection(node.host, node.http_port, timeout=TIMEOUT_S)
        self.http_used_at = time.monotonic()
        self.client = amqp.Connection(node.host, node.amqp_port, heartbeat=0)
        self.client.open_channel(1)

    def api(self, method: str, path: str, body: Any = None) -> bytes:
        """Returns the body of the reply, which must be a success."""
        headers = {"Authorization": AUTHORIZATION, "Content-Type": "application/json"}
        if time.monotonic() > self.http_used_at + KEEP_ALIVE_S:
            self.http.close()
        self.http.request(method, path, None if body is None else json.dumps(body), headers)
        reply = self.http.getresponse()
        text, self.http_used_at = reply.read(), time.monotonic()
        if reply.status >= 300:
            raise Problem(f"{method} {path}: {reply.status} {text[:300]!r}")
        return text

    def definitions(self, name: str) -> Definitions:
        """Returns what an import needs for one object."""
        raise NotImplementedError

    def fill(self, names: list[str]) -> None:
        """Creates all objects, by an import if there is one for the kind."""
        everything: Definitions = {}
        for name in names:
            for section, entries in self.definitions(name).items():
                everything.setdefault(section, []).extend(entries)
        self.api("POST", "/api/definitions", everything)

    def create(self, name: str) -> None:
        """Creates one object."""
        raise NotImplementedError

    def change(self, name: str) -> None:
        """Changes one object that create() has made."""
        raise NotImplementedError

    def show(self, name: str) -> None:
        """Reads one object."""
        self.api("GET", self.path.format(name))

    def delete(self, name: str) -> None:
        """Deletes one object that create() has made."""
        self.api("DELETE", self.path.format(name))

    def close(self) -> None:
        """Closes the sockets."""
        self.http.close()
        self.client.abort()


class Queues(Kind):
    """A change pauses the queue."""

    title, usual = "Queues", 1000
    path, listing, tool_listing, tool_change = "/api/queues/%2F/{}", "/api/queues", "list_queues", "purge_queue {}"
    arguments: dict[str, Any] = {}

    def definitions(self, name: str) -> Definitions:
        return {"queues": [queue_of(name, **self.arguments)]}

    def create(self, name: str) -> None:
        self.client.call(1, "queue.declare", queue=name, durable=True, arguments=self.arguments)

    def change(self, name: str) -> None:
        self.api("POST", f"/api/queues/%2F/{name}/actions", {"action": "pause"})

    def delete(self, name: str) -> None:
        self.client.call(1, "queue.delete", queue=name)


class Streams(Queues):
    """A change sets the stream's retention."""

    title, usual, tool_change = "Streams", 100, "set_policy {0} ^{0}$ {{\"max-age\":\"2h\"}}"
    arguments = {"x-queue-type": "stream"}

    def change(self, name: str) -> None:
        self.api("PUT", f"/api/policies/%2F/{name}", {"pattern": f"^{name}$", "definition": {"max-age": "1h"}})


class Exchanges(Kind):
    """A change gives the exchange an alternate by a policy, and publishes to it."""

    title, usual = "Exchanges", 1000
    path, listing, tool_listing = "/api/exchanges/%2F/{}", "/api/exchanges", "list_exchanges"

    def definitions(self, name: str) -> Definitions:
        return {"exchanges": [{**queue_of(name), "type": "direct", "internal": False}]}

    def create(self, name: str) -> None:
        self.client.call(1, "exchange.declare", exchange=name, type="direct", durable=True)

    def change(self, name: str) -> None:
        self.api("PUT", f"/api/policies/%2F/{name}", {"pattern": f"^{name}$", "definition": {"alternate-exchange": "amq.fanout"}})
        self.client.publish(1, name, "", b"")
        self.client.call(1, "basic.qos", prefetch_count=0)

    def delete(self, name: str) -> None:
        self.client.call(1, "exchange.delete", exchange=name)


class Bindings(Kind):
    """Each of 100 queues has its share. The objects that are worked on bind a further queue, and a change rebinds it."""

    title, usual = "Bindings", 5000
    path, listing, tool_listing = "/api/bindings/%2F/e/amq.topic/q/own/{}", "/api/bindings", "list_bindings"

    def fill(self, names: list[str]) -> None:
        bindings = [{"vhost": "/", "source": "amq.topic", "destination": f"q{at % 100}", "destination_type": "queue",
                     "routing_key": name, "arguments": {}} for at, name in enumerate(names)]
        queues = [queue_of("own"), *(queue_of(f"q{at}") for at in range(100))]
        self.api("POST", "/api/definitions", {"queues": queues, "bindings": bindings})

    def create(self, name: str) -> None:
        self.client.call(1, "queue.bind", queue="own", exchange="amq.topic", routing_key=name)

    def change(self, name: str) -> None:
        self.delete(name)
        self.api("POST", "/api/bindings/%2F/e/amq.topic/q/own", {"routing_key": name})

    def delete(self, name: str) -> None:
        self.client.call(1, "queue.unbind", queue="own", exchange="amq.topic", routing_key=name)


class Policies(Kind):
    """Each policy has a queue of its own, in one vhost."""

    title, usual = "Policies, each with a queue", 500
    path, listing, tool_listing = "/api/policies/%2F/{}", "/api/policies", "list_policies"
    tool_change = "set_policy {0} ^{0}\\. {{\"max-length\":3}}"

    def definitions(self, name: str) -> Definitions:
        return {"queues": [queue_of(f"{name}.jobs")], "policies": [{"vhost": "/", "name": name, **policy_of(name, 1)}]}

    def create(self, name: str) -> None:
        self.api("PUT", self.path.format(name), policy_of(name, 1))
        self.client.call(1, "queue.declare", queue=f"{name}.jobs", durable=True)

    def change(self, name: str) -> None:
        self.api("PUT", self.path.format(name), policy_of(name, 2))


class Users(Kind):
    """A change sets the user's permissions."""

    title, usual, is_in_vhost = "Users, with permissions", 300, False
    path, listing, tool_listing, tool_change = "/api/users/{}", "/api/users", "list_users", "set_permissions {} a b c"

    def definitions(self, name: str) -> Definitions:
        return {"users": [{"name": name, **USER}], "permissions": [{"user": name, "vhost": "/", **EVERYTHING}]}

    def create(self, name: str) -> None:
        self.api("PUT", self.path.format(name), USER)
        self.api("PUT", f"/api/permissions/%2F/{name}", EVERYTHING)

    def change(self, name: str) -> None:
        self.api("PUT", f"/api/permissions/%2F/{name}", {**EVERYTHING, "write": f"^{name}"})


class Tenants(Kind):
    """A tenant has a vhost, a user, permissions, a policy and a queue. A change sets its policy."""

    title, usual, is_in_vhost = "Tenants", 200, False
    path, listing, tool_listing = "/api/vhosts/{}", "/api/vhosts", "list_vhosts"
    tool_change = "set_policy -p {0} limit . {{\"max-length\":3}}"

    def definitions(self, name: str) -> Definitions:
        return {"vhosts": [{"name": name}], "users": [{"name": name, **USER}], "queues": [queue_of(f"{name}.jobs", name)],
                "permissions": [{"user": user, "vhost": name, **EVERYTHING} for user in (name, "guest")],
                "policies": [{"vhost": name, "name": "limit", **policy_of(name, 1)}]}

    def create(self, name: str) -> None:
        self.api("PUT", self.path.format(name), {})
        self.api("PUT", f"/api/users/{name}", USER)
        self.api("PUT", f"/api/permissions/{name}/{name}", EVERYTHING)
        self.api("PUT", f"/api/policies/{name}/limit", policy_of(name, 1))
        self.api("PUT", f"/api/queues/{name}/{name}.jobs", {"durable": True})

    def change(self, name: str) -> None:
        self.api("PUT", f"/api/policies/{name}/limit", policy_of(name, 2))

    def delete(self, name: str) -> None:
        super().delete(name)
        self.api("DELETE", f"/api/users/{name}")


class Limits(Kind):
    """Each vhost has a storage quota and a limit on its connections."""

    title, usual, is_in_vhost = "Vhosts with limits", 200, False
    path, listing, tool_listing = "/api/vhost-limits/{}", "/api/vhost-limits", "list_vhost_limits --global"
    tool_change = "set_vhost_limits -p {0} {{\"max-connections\":3}}"
    limits = {"max-connections": 10, "max-storage-bytes": 1 << 30}

    def definitions(self, name: str) -> Definitions:
        return {"vhosts": [{"name": name}],
                "parameters": [{"vhost": name, "component": "vhost-limits", "name": "limits", "value": self.limits}]}

    def create(self, name: str) -> None:
        self.api("PUT", f"/api/vhosts/{name}", {})
        for limit, value in self.limits.items():
            self.api("PUT", f"/api/vhost-limits/{name}/{limit}", {"value": value})

    def change(self, name: str) -> None:
        self.api("PUT", f"/api/vhost-limits/{name}/max-storage-bytes", {"value": 1 << 31})

    def delete(self, name: str) -> None:
        self.api("DELETE", f"/api/vhosts/{name}")


class Shovels(Kind):
    """Each shovel runs between two queues of the cluster."""

    title, usual = "Shovels", 20
    path, listing, tool_listing = "/api/parameters/shovel/%2F/{}", "/api/shovels", "shovel_status"
    tool_change = 'set_parameter shovel {0} {{"src-uri":"amqp://","src-queue":"{0}","dest-uri":"amqp://","dest-queue":"target"}}'

    @staticmethod
    def value(name: str, prefetch: int) -> dict[str, Any]:
        """Returns a shovel's definition."""
        return {"src-uri": "amqp://", "src-queue": name, "dest-uri": "amqp://", "dest-queue": "target", "src-prefetch-count": prefetch}

    def definitions(self, name: str) -> Definitions:
        return {"parameters": [{"vhost": "/", "component": "shovel", "name": name, "value": self.value(name, 10)}]}

    def create(self, name: str) -> None:
        self.api("PUT", self.path.format(name), {"value": self.value(name, 10)})

    def change(self, name: str) -> None:
        self.api("PUT", self.path.format(name), {"value": self.value(name, 20)})

    def show(self, name: str) -> None:
        """Reads the imported shovel with the same number, because one that has just changed has no status yet."""
        self.api("GET", f"/api/shovels/vhost/%2F/o{name[-6:]}")


class Topics(Kind):
    """Kafka's topics have two partitions each. A change alters the topic's configuration."""

    title, usual = "Kafka topics", 50
    path, listing, tool_listing = "{}", "/api/queues", "list_kafka_topics"

    def __init__(self, node: Any, ports: dict[str, int]) -> None:
        super().__init__(node, ports)
        self.kafka = kafka_requests.Connection(f"{node.host}:{ports['kafka']}")
        self.check(self.kafka.log_in("guest", "guest"))

    @staticmethod
    def check(error_code: int) -> None:
        """Raises Problem unless a request has succeeded."""
        if error_code:
            raise Problem(f"Kafka error {error_code}")

    def fill(self, names: list[str]) -> None:
        for name in names:
            self.create(name)

    def create(self, name: str) -> None:
        self.check(self.kafka.create(name, partitions=2, replicas=3))

    def change(self, name: str) -> None:
        self.check(self.kafka.alter(name, {"retention.ms": "3600000"}))

    def show(self, name: str) -> None:
        self.check(self.kafka.find(name))

    def delete(self, name: str) -> None:
        self.check(self.kafka.delete(name))

    def close(self) -> None:
        self.kafka.close()
        super().close()


class Clients(Kind):
    """Each connection consumes from a queue of its own. A change sets the permissions of a user who has no connection.
    Reading follows the management page from the queue to its bindings, its consumer's channel and that connection."""

    usual, path, listing, tool_listing = 200, "/api/queues/%2F/{}", "/api/connections", "list_connections"

    def __init__(self, node: Any, ports: dict[str, int]) -> None:
        super().__init__(node, ports)
        self.connections: dict[str, Any] = {}
        self.api("PUT", "/api/users/other", USER)

    def connect(self, name: str) -> Any:
        """Returns a new connection."""
        raise NotImplementedError

    def fill(self, names: list[str]) -> None:
        for name in names:
            self.create(name)

    def create(self, name: str) -> None:
        self.connections[name] = self.connect(name)

    def change(self, name: str) -> None:
        self.api("PUT", "/api/permissions/%2F/other", {**EVERYTHING, "write": f"^{name}"})

    def show(self, name: str) -> None:
        queue = self.path.format(name)
        details = json.loads(self.api("GET", queue))["consumer_details"][0]["channel_details"]
        channel, connection = (urllib.parse.quote(details[member]) for member in ("name", "connection_name"))
        for path in f"{queue}/bindings", f"/api/channels/{channel}", f"/api/connections/{connection}", \
                f"/api/connections/{connection}/channels":
            self.api("GET", path)

    def delete(self, name: str) -> None:
        self.connections.pop(name).close()

    def close(self) -> None:
        for connection in self.connections.values():
            connection.abort()
        super().close()


class AmqpClients(Clients):
    """The queue is exclusive."""

    title, listing, tool_listing = "AMQP 0-9-1 consumers", "/api/consumers", "list_channels"

    def connect(self, name: str) -> Any:
        connection = amqp.Connection(self.node.host, self.node.amqp_port, heartbeat=0)
        connection.open_channel(1)
        connection.call(1, "queue.declare", queue=name, exclusive=True)
        connection.call(1, "basic.consume", queue=name)
        return connection


class Publishers(Clients):
    """Each connection has published to an exchange of its own, which is what is read."""

    title, path = "AMQP 0-9-1 publishers", "/api/exchanges/%2F/{}"
    show = Kind.show

    def connect(self, name: str) -> Any:
        connection = amqp.Connection(self.node.host, self.node.amqp_port, heartbeat=0)
        connection.open_channel(1)
        connection.call(1, "exchange.declare", exchange=name, type="direct")
        connection.publish(1, name, "", b"")
        connection.call(1, "basic.qos", prefetch_count=0)
        return connection


class Readers(Clients):
    """The queue is a stream, and remains."""

    title, usual = "Readers of streams", 100

    def connect(self, name: str) -> Any:
        connection = amqp.Connection(self.node.host, self.node.amqp_port, heartbeat=0)
        connection.open_channel(1)
        connection.call(1, "queue.declare", queue=name, durable=True, arguments=Streams.arguments)
        connection.call(1, "basic.qos", prefetch_count=10)
        connection.call(1, "basic.consume", queue=name)
        return connection


class Amqp10Clients(Clients):
    """The queue is durable, and remains."""

    title = "AMQP 1.0 receivers"

    def connect(self, name: str) -> Any:
        self.client.call(1, "queue.declare", queue=name, durable=True)
        return amqp10_client.Receiver(self.node.host, self.node.amqp_port, amqp10_client.queue_address(name))


class MqttClients(Clients):
    """The session ends with the connection."""

    title, tool_listing = "MQTT subscribers", "list_mqtt_connections"
    path = "/api/queues/%2F/mqtt-subscription-{}qos1"

    def connect(self, name: str) -> Any:
        connection = mqtt_client.Connection(self.node.host, self.ports["mqtt"])
        connection.log_in(name)
        connection.subscribe(f"devices/{name}")
        return connection


class StompClients(Clients):
    """The queue is that of a topic subscription."""

    title = "STOMP subscribers"

    def connect(self, name: str) -> Any:
        connection = stomp_client.Connection(self.node.host, self.ports["stomp"])
        connection.log_in()
        connection.call("SUBSCRIBE", {"id": "0", "destination": f"/topic/{name}", "x-queue-name": name})
        return connection


KINDS: dict[str, type[Kind]] = {
    "queues": Queues, "streams": Streams, "exchanges": Exchanges, "bindings": Bindings, "policies": Policies, "users": Users,
    "tenants": Tenants, "limits": Limits, "shovels": Shovels, "topics": Topics, "amqp": AmqpClients, "publishers": Publishers,
    "readers": Readers, "amqp10": Amqp10Clients, "mqtt": MqttClients, "stomp": StompClients}
