"""Completes the target's copy of an auto-delete queue that both brokers have, before the link stops bridging the two.

A publisher or an earlier consumer may have made a binding that the moved consumers do not repeat. On one broker, it would last as long
as the queue."""

from ..cli.outcome import Refused
from ..client.api import path_of
from . import migrate_link
from .migrate_brokers import MQTT_QUEUES, Item, Key, is_link_object
from .migrate_check import Plan
from .migrate_entries import Entry, fingerprint
from .migrate_findings import NOTE, Finding, about, risk
from .migrate_steps import Migration

UNSHARED_NAMES = ("amq.", MQTT_QUEUES, "mqtt-share-")   # Such queues of the two brokers have nothing to do with each other.
EXCHANGE_PROPERTIES = ("type", "durable", "auto_delete", "internal", "arguments")


def shared_queues(plan: Plan) -> set[Key]:
    """Returns the auto-delete queues that both brokers have."""
    return _shareable(plan.queues) & _shareable(plan.target_queues)


def copy_bindings(migration: Migration, plan: Plan) -> list[Finding]:
    """Gives the target's copies the bindings that only the source's have, and notes them. Returns a risk if the target refuses some."""
    bindings = _missing_bindings(migration, shared_queues(plan))
    if not bindings:
        return []
    if migration.is_forward:
        migration.grant_on_warren({binding["vhost"] for binding in bindings})
    replaced = {} if migration.is_forward else migrate_link.proxy_bindings(migration.rabbit, bindings)
    copied, refused = [], []
    for entry in (Entry("bindings", binding) for binding in bindings):
        try:
            if _bind(migration, entry.item):
                copied.append(entry.label())
                for path in replaced.get(entry.key, ()):
                    migration.rabbit.api.find_and_delete(path)
        except Refused as refusal:
            if refusal.status >= 500:
                raise
            refused.append(f"{entry.label()} ({refusal.text})")
    source, target = migration.source.title, migration.target.title
    migration.add_notes(about(NOTE, f"copied these bindings of auto-delete queues to {target}, because only {source} had them", copied))
    return risk("unsupported", f"{target} refuses these bindings of auto-delete queues, so the queues would no longer get their messages; "
                               f"create them on {target}, or delete them on {source}", refused)


def _shareable(queues: dict[Key, Item]) -> set[Key]:
    """The bindings of an exclusive queue belong to its client, and must not reach another client's queue of the same name."""
    return {key for key, queue in queues.items() if queue.get("auto_delete") and not queue.get("exclusive") and
            "x-internal-purpose" not in (queue.get("arguments") or {}) and not key[1].startswith(UNSHARED_NAMES)}


def _missing_bindings(migration: Migration, queues: set[Key]) -> list[Item]:
    if not queues:
        return []
    present = {fingerprint("bindings", one) for one in migration.target.listing("/api/bindings")}
    missing = [one for one in migration.source.listing("/api/bindings")
               if one["destination_type"] == "queue" and (one["vhost"], one["destination"]) in queues and one["source"] and
               not is_link_object(one) and fingerprint("bindings", one) not in present]
    # A queue may have been replaced by an exclusive one since the plan was made.
    current = _shareable(migration.source.queues()) if missing else set()
    return [one for one in missing if (one["vhost"], one["destination"]) in current]


def _bind(migration: Migration, binding: Item) -> bool:
    """Also declares the exchange if the target lacks it. Returns False if the queue or the exchange has been deleted meanwhile."""
    target, vhost, queue = migration.target.api, binding["vhost"], binding["destination"]
    exchange = path_of("exchanges", vhost, binding["source"])
    if not target.find(exchange):
        if not (original := migration.source.api.find(exchange)):
            return False
        if binding["source"].startswith("amq."):
            raise Refused(404, "that broker lacks this built-in exchange", "GET", exchange)
        target.put(exchange, {name: original[name] for name in EXCHANGE_PROPERTIES})
    try:
        target.post(path_of("bindings", vhost, "e", binding["source"], "q", queue),
                    {"routing_key": binding["routing_key"], "arguments": binding.get("arguments") or {}})
    except Refused:
        if target.find(path_of("queues", vhost, queue)):
            raise
        return False
    return True
