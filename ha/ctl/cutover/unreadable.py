"""Finds what a broker holds besides queues, streams and definitions, and what a cut-over therefore cannot move."""

import time

from ..cli.outcome import Refused
from ..client.api import path_of
from ..migrate.migrate_brokers import Broker, Item, Rabbit, key_of, named, setting_of
from ..migrate.migrate_findings import Finding, risk
from ..migrate.migrate_limits import STATISTICS_AGE_S
from ..server.plugins import BUILT_IN, LACKING
from .pair import POLL_S

KIND = "unreadable"
# What a plugin keeps to itself. Delayed exchanges are missing, because the drain moves their messages.
HIDDEN_STATE = {"rabbitmq_mqtt": "retained messages",
                "rabbitmq_recent_history_exchange": "the history of its exchanges",
                "rabbitmq_lvc_exchange": "the last values of its exchanges",
                "rabbitmq_message_deduplication": "the keys that it has seen"}
# These store nothing but definitions. Any plugin that is not listed may store more.
STATELESS = {*BUILT_IN, *LACKING, "rabbitmq_exchange_federation", "rabbitmq_queue_federation", "rabbitmq_federation_common",
             "rabbitmq_prelaunch"} - HIDDEN_STATE.keys()
IMPLIED = {"rabbitmq_web_mqtt": "rabbitmq_mqtt", "rabbitmq_web_mqtt_examples": "rabbitmq_mqtt",
           "rabbitmq_shovel_management": "rabbitmq_shovel", "rabbitmq_shovel_prometheus": "rabbitmq_shovel",
           "rabbitmq_federation_management": "rabbitmq_federation", "rabbitmq_federation_prometheus": "rabbitmq_federation"}
KEEPING_EXCHANGES = ("x-recent-history", "x-message-deduplication")


def plugins_of(rabbit: Rabbit) -> set[str] | None:
    """Includes the plugins that others need. Returns None if a running node does not report them.

    They are part of a node's statistics, which it first reports some seconds after its start."""
    deadline = time.monotonic() + (STATISTICS_AGE_S if rabbit.has_statistics else 0)
    while True:
        reported = [node.get("enabled_plugins") for node in rabbit.api.get("/api/nodes") if node.get("running")]
        if reported and all(reported):
            enabled = {name for names in reported for name in names}
            return enabled | {IMPLIED[name] for name in enabled & IMPLIED.keys()}
        if time.monotonic() >= deadline:
            return None
        time.sleep(POLL_S)


def find(source: Broker, plugins: set[str] | None) -> list[Finding]:
    """`plugins` are RabbitMQ's. Without statistics they are unknown, which is a risk of its own."""
    shovels = source.api.find("/api/shovels")
    static = risk(KIND, f"these shovels are defined in {source.title}'s configuration file, and keep running there; define them as "
                        "parameters instead", (one["name"] for one in shovels or [] if one.get("type") == "static"))
    if not isinstance(source, Rabbit):
        return [*static, *_in_warren(source)]
    return [*static, *about_plugins(plugins or set(), shovels is not None),
            *risk(KIND, "a node does not report its plugins, which can hold retained MQTT messages and more; repeat the command, or check "
                        "them yourself", ["RabbitMQ"] if plugins is None and source.has_statistics else [])]


def about_plugins(plugins: set[str], lists_shovels: bool) -> list[Finding]:
    return [
        *risk(KIND, "RabbitMQ offers no way to read what these plugins hold, so it stays behind; publish it again after the cut-over, or "
                    "do without it", (f"{name} ({HIDDEN_STATE.get(name, 'whatever it stores')})" for name in plugins - STATELESS)),
        *risk(KIND, "RabbitMQ does not list the shovels of its configuration file, which would keep running there; enable this plugin",
              ["rabbitmq_shovel_management"] if "rabbitmq_shovel" in plugins and not lists_shovels else [])]


def _in_warren(warren: Broker) -> list[Finding]:
    def has_keys(queue: Item) -> bool:
        return bool(setting_of(queue, "message-deduplication"))

    return risk(KIND, "RabbitMQ cannot import these, so they stay behind; publish them again after the cut-over, or do without them", [
        *(f"the retained MQTT messages in vhost '{vhost}'" for vhost in warren.vhost_names() if _has_retained(warren, vhost)),
        *(f"the history or keys of exchange {named(key_of(one))}" for one in warren.listing("/api/exchanges?columns=name,vhost,type")
          if one["type"] in KEEPING_EXCHANGES),
        *(f"the deduplication keys of queue {named(key)}" for key, queue in warren.queues().items() if has_keys(queue))])


def _has_retained(warren: Broker, vhost: str) -> bool:
    """An administrator without permissions in the vhost cannot look. The check before the pause has them."""
    try:
        return bool(warren.api.get(path_of("mqtt", "retained", vhost) + "?count=1")["items"])
    except Refused as refused:
        if refused.status not in (401, 403):
            raise
        return False
