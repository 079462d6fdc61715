"""The notes of a dry run about what works in Warren, but not as it does on RabbitMQ."""

from ..migrate.migrate_brokers import Broker, Item, Key, Rabbit, key_of, named, setting_of
from ..migrate.migrate_findings import NOTE, Finding, about
from ..server.plugins import BUILT_IN

IGNORED_SETTINGS = ("queue-mode", "queue-version", "max-in-memory-length", "max-in-memory-bytes", "stream-filter-size-bytes",
                    "ha-sync-mode", "ha-promote-on-failure", "ha-promote-on-shutdown", "shards-per-node")
HASH_EXCHANGES = ("x-consistent-hash", "x-modulus-hash")
OWN_LISTENERS = {"clustering", "http/prometheus"}   # No client uses them.


def find(rabbit: Rabbit, warren: Broker, queues: dict[Key, Item], document: Item) -> list[Finding]:
    """Asks both brokers. `queues` are those that move, and `document` has the definitions that Warren would import."""
    plugins = {name for node in rabbit.api.get("/api/nodes") for name in node.get("enabled_plugins", [])}
    old, new = (broker.api.get("/api/overview") for broker in (rabbit, warren))
    return [*about_nodes(plugins, _protocols(old), _protocols(new)),
            *about_definitions(queues, document, int(old["rabbitmq_version"].split(".")[0]))]


def about_nodes(plugins: set[str], rabbitmq_protocols: set[str], warren_protocols: set[str]) -> list[Finding]:
    """`plugins` are enabled on RabbitMQ. The protocols are those of each broker's listeners."""
    return [
        *about(NOTE, "Warren does not have these plugins", plugins - BUILT_IN.keys()),
        *about(NOTE, "configure these plugins in Warren, because their settings are not copied",
               (name for name in plugins if name.startswith("rabbitmq_auth_") or name == "rabbitmq_event_exchange")),
        *about(NOTE, "Warren has no listener for these protocols", rabbitmq_protocols - warren_protocols - OWN_LISTENERS),
        *about(NOTE, "retained MQTT messages are not copied", plugins & {"rabbitmq_mqtt"})]


def about_definitions(queues: dict[Key, Item], document: Item, major_version: int) -> list[Finding]:
    """`major_version` is RabbitMQ's."""
    imported = set(map(key_of, document["queues"]))
    return [
        *about(NOTE, "a key can map to another queue of these hash exchanges, so messages with one key can overtake each other",
               (named(key_of(one)) for one in document["exchanges"] if one["type"] in HASH_EXCHANGES)),
        *about(NOTE, "these arguments and policy keys have no effect in Warren",
               (f"{setting} of {named(key)}" for key, queue in queues.items() for setting in IGNORED_SETTINGS
                if setting_of(queue, setting))),
        *about(NOTE, "ha-mode sets the number of replicas in these policies, and a count of two becomes three",
               (named(key_of(one)) for one in document["policies"] if "ha-mode" in one["definition"])),
        *about(NOTE, "these quorum queues keep RabbitMQ 4's defaults; set quorum_queue.rabbitmq_defaults to give them to new ones too",
               (named(key) for key, queue in queues.items() if major_version >= 4 and queue.get("type") == "quorum" and key in imported))]


def _protocols(overview: Item) -> set[str]:
    return {listener["protocol"] for listener in overview.get("listeners", [])}
