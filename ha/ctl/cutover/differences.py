"""The notes of a dry run about what works on the target, but not as it does on the source."""

import typing

from ..migrate.migrate_brokers import Broker, Item, Key, Rabbit, is_stream, key_of, named, setting_of
from ..migrate.migrate_findings import NOTE, Finding, about
from ..server.plugins import BUILT_IN
from . import behaviour

IGNORED_SETTINGS = ("queue-mode", "queue-version", "max-in-memory-length", "max-in-memory-bytes", "stream-filter-size-bytes",
                    "ha-sync-mode", "ha-promote-on-failure", "ha-promote-on-shutdown", "shards-per-node")
HASH_EXCHANGES = ("x-consistent-hash", "x-modulus-hash")
OWN_LISTENERS = {"clustering", "http/prometheus"}   # No client uses them.
# Clients notice these keys, which have the same name and meaning on both brokers, and which a vhost cannot set.
COMPARED_SETTINGS = ("max_message_size", "heartbeat", "frame_max", "channel_max", "consumer_max_per_channel", "channel_max_per_node",
                     "connection_max", "cluster_queue_limit", "cluster_exchange_limit", "vhost_max")
UNLIMITED = ("0", "infinity", "undefined")

# What Warren does differently, and the queues or exchanges that it concerns. docs/reference/compatibility.md has the details.
Rule = tuple[str, typing.Callable[[Item], typing.Any]]
QUEUE_RULES: tuple[Rule, ...] = (
    ("these classic queues are replicated, keep transient messages across a restart, and add x-delivery-count to a redelivery",
     lambda queue: queue.get("type") == "classic"),
    ("these quorum queues put a requeued message back in its original position", lambda queue: queue.get("type") == "quorum"),
    ("the dead letters of these queues wait for a full target, and are parked without a route, instead of being dropped",
     lambda queue: setting_of(queue, "dead-letter-exchange") is not None and setting_of(queue, "dead-letter-strategy") is None),
    ("these queues park a message at RabbitMQ 4's default delivery limit instead of dropping it",
     lambda queue: queue.get("type") == "quorum" and not queue.get("rabbitmq_defaults", "3.").startswith("3.") and
     setting_of(queue, "delivery-limit") is None and setting_of(queue, "dead-letter-exchange") is None),
    ("the expiry of these queues starts again when they get a new leader", lambda queue: setting_of(queue, "expires")),
    ("these streams confirm a message only when a majority has synced it, and keep their retention to within one eighth", is_stream))
EXCHANGE_RULES: tuple[Rule, ...] = (
    ("these exchanges choose a queue on another node instead of dropping a message", lambda one: one["type"] == "x-local-random"),
    ("a message of these delayed exchanges waits for a full queue instead of being dropped",
     lambda one: one["type"] == "x-delayed-message"))
GENERAL = ("a consumer timeout cancels the consumer instead of closing its channel, in every protocol",
           "a message with its own TTL expires at any position in its queue",
           "revoked permissions also stop running consumers",
           "the event exchange and the firehose tracer need a user tag",
           "transactions are atomic across queues, and limited to 64 MiB")


def find(source: Broker, target: Broker, queues: dict[Key, Item], plugins: set[str]) -> list[Finding]:
    """Asks both brokers. `queues` are those that move, and `plugins` are enabled on RabbitMQ."""
    old, new = (broker.api.get("/api/overview") for broker in (source, target))
    exchanges = source.listing("/api/exchanges?disable_stats=true&columns=name,vhost,type")
    rabbit, warren = (source, target) if isinstance(source, Rabbit) else (typing.cast(Rabbit, target), source)
    both = [*about(NOTE, f"{target.title} has no listener for these protocols", _protocols(old) - _protocols(new) - OWN_LISTENERS),
            *about_settings(behaviour.settings_of(rabbit), warren.api.get("/api/config/effective")),
            *about(NOTE, "a key can map to another queue of these hash exchanges, so messages with one key can overtake each other",
                   (named(key_of(one)) for one in exchanges if one["type"] in HASH_EXCHANGES))]
    if source is not rabbit:
        return [*both, *behaviour.left_behind(rabbit, warren)]
    versions = old["rabbitmq_version"], new["rabbitmq_version"]
    return [*about_plugins(plugins), *both, *about_definitions(queues, exchanges, rabbit.listing("/api/policies")),
            *about(NOTE, "clients see another version, unless you set product.version",
                   [f"{versions[1]} instead of {versions[0]}"] if versions[0] != versions[1] else []),
            *(Finding(NOTE, f"in Warren, {text}") for text in GENERAL)]


def about_plugins(plugins: set[str]) -> list[Finding]:
    return [
        *about(NOTE, "Warren does not have these plugins", plugins - BUILT_IN.keys()),
        *about(NOTE, "configure these plugins in Warren, because their settings are not copied",
               (name for name in plugins if name.startswith(("rabbitmq_auth_", "rabbitmq_mqtt", "rabbitmq_stomp", "rabbitmq_event_"))))]


def about_settings(rabbitmq: dict[str, str], warren: Item) -> list[Finding]:
    """`rabbitmq` is empty if that broker does not report its configuration."""
    def shown(value: typing.Any) -> str:
        return "no limit" if str(value) in UNLIMITED else str(value)

    if not rabbitmq:
        return about(NOTE, "RabbitMQ does not report its configuration; compare these keys of rabbitmq.conf with Warren's",
                     COMPARED_SETTINGS)
    return about(NOTE, "these configuration keys differ, and are not copied",
                 (f"{key} ({shown(rabbitmq[key])} on RabbitMQ, {shown(warren[key])} in Warren)" for key in COMPARED_SETTINGS
                  if key in rabbitmq and key in warren and shown(rabbitmq[key]) != shown(warren[key])))


def about_definitions(queues: dict[Key, Item], exchanges: list[Item], policies: list[Item]) -> list[Finding]:
    """All of them are RabbitMQ's."""
    return [
        *about(NOTE, "these arguments and policy keys have no effect in Warren",
               (f"{setting} of {named(key)}" for key, queue in queues.items() for setting in IGNORED_SETTINGS
                if setting_of(queue, setting))),
        *about(NOTE, "ha-mode sets the number of replicas in these policies, and a count of two becomes three",
               (named(key_of(one)) for one in policies if "ha-mode" in one["definition"])),
        *(finding for rules, items in ((QUEUE_RULES, list(queues.values())), (EXCHANGE_RULES, exchanges)) for text, test in rules
          for finding in about(NOTE, f"in Warren, {text}", (named(key_of(one)) for one in items if test(one))))]


def _protocols(overview: Item) -> set[str]:
    return {listener["protocol"] for listener in overview.get("listeners", [])}
