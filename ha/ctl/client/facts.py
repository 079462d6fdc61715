"""What the API tells of nodes and the cluster, in the shape that several commands show."""

import re
import typing

from ..cli.outcome import Failure, Refused
from ..version import tool_version
from .api import Api, path_of

PURPOSES = {"amqp": "AMQP 0-9-1 and AMQP 1.0", "amqp/ssl": "AMQP 0-9-1 and AMQP 1.0 over TLS",
            "http": "HTTP API", "https": "HTTP API over TLS",
            "clustering": "inter-node communication", "http/prometheus": "Prometheus exporter API over HTTP",
            "stomp": "STOMP", "stomp/ssl": "STOMP over TLS", "http/web-stomp": "STOMP over WebSockets",
            "https/web-stomp": "STOMP over WebSockets with TLS", "http/web-amqp": "AMQP 1.0 over WebSockets",
            "https/web-amqp": "AMQP 1.0 over WebSockets with TLS", "mqtt": "MQTT", "mqtt/ssl": "MQTT over TLS",
            "http/web-mqtt": "MQTT over WebSockets", "https/web-mqtt": "MQTT over WebSockets with TLS",
            "kafka": "Kafka", "kafka/ssl": "Kafka over TLS"}
PROTOCOL_NAMES = {"amqp091": "amqp", "amqp0.9.1": "amqp", "amqp0-9-1": "amqp", "amqps": "amqp/ssl",
                  "management": "http", "web-stomp": "http/web-stomp", "web-amqp": "http/web-amqp",
                  "amqp10": "amqp", "amqp1.0": "amqp", "mqtts": "mqtt/ssl", "web-mqtt": "http/web-mqtt",
                  "prometheus": "http/prometheus"}


def older_version(api: Api) -> str | None:
    """Returns the node's version of Warren if it is of an earlier minor release than these tools. A failed request gives None."""
    try:
        version = str(api.get("/api/overview").get("warren_version"))
    except (Failure, AttributeError):
        return None
    theirs, ours = ([int(number) for number in re.findall(r"\d+", text)[:2]] for text in (version, tool_version()))
    return version if theirs and theirs < ours else None


def node_of(call, name=None):
    """The facts of a node; a Failure when it is not in the cluster."""
    name = name or call.node
    found = call.api.find(path_of("nodes", name))
    if found is None:
        raise Failure(f"node '{name}' is not in the cluster")
    return found


def vhosts_if_known(api: Api) -> list[dict[str, typing.Any]] | None:
    """Returns None while a restarted node has not caught up. Commands that help to find out why must still work then."""
    try:
        return api.get("/api/vhosts?disable_stats=true")
    except Refused as refused:
        if refused.status != 503:
            raise
        return None


def program_of(node):
    """Which program a node runs, whatever version clients are told. Releases before this fact was known name none."""
    if not node.get("warren_version"):
        return "Warren (version not reported)"
    return f"Warren {node['warren_version']} (commit {node['warren_commit']}, level {node['warren_level']})"


def running_nodes(call):
    return [node for node in call.api.get("/api/nodes") if node.get("running", True)]


def interface_of(listener):
    address = str(listener.get("ip_address") or "")
    return f"[{address}]" if ":" in address else address


def listeners_of(call, node=None):
    """The listeners of one node, or of all of them, as RabbitMQ's tools show them."""
    return [{"interface": interface_of(listener), "node": listener["node"], "port": int(listener["port"]),
             "protocol": listener["protocol"], "purpose": PURPOSES.get(listener["protocol"], listener["protocol"])}
            for listener in call.api.get("/api/overview").get("listeners", [])
            if node is None or listener["node"] == node]


def listener_line(listener):
    return (f"Interface: {listener['interface']}, port: {listener['port']}, protocol: {listener['protocol']}, "
            f"purpose: {listener['purpose']}")


def alarms_of(node):
    """The resources that a node has run out of."""
    return [resource for resource, key in (("memory", "mem_alarm"), ("disk", "disk_free_alarm")) if node.get(key)]


def feature_flags(call):
    try:
        return call.api.get("/api/feature-flags")
    except Refused:
        return []


def plugins_of(node):
    return list(node.get("enabled_plugins") or [])


def maintenance_of(node, state=None):
    return "marked for maintenance" if node.get("being_drained") or state == "draining" else "not under maintenance"


def memory_of(call, name):
    """Returns a node's memory by RabbitMQ's categories."""
    return (call.api.get(path_of("nodes", name, "memory")) or {}).get("memory") or {}


def memory_rows(memory, total):
    """[(kind, bytes, percent)], the largest first."""
    parts = [(kind, size) for kind, size in memory.items() if isinstance(size, int) and kind != "total"]
    return [(kind, size, round(100 * size / total, 2) if total else 0.0) for kind,
            size in sorted(parts, key=lambda part: -part[1])]


def total_memory(node, memory):
    total = memory.get("total")
    if isinstance(total, dict):
        total = total.get(memory.get("strategy")) or total.get("rss")
    return total or node.get("mem_used") or 0


UNITS = {"bytes": 1, "mb": 1000 ** 2, "gb": 1000 ** 3}


def in_unit(size, unit):
    return f"{size} bytes" if unit == "bytes" else f"{round(size / UNITS[unit], 4)} {unit}"
