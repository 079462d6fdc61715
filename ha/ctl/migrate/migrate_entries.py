"""Exported definitions in a form that can be compared between the brokers."""

import hashlib
import json

from ..topology.definitions import identity, words_of
from .migrate_brokers import MQTT_QUEUES, Item, named

# Brokers add these by themselves, so the two sides of one queue can differ in them.
IMPLIED_ARGUMENTS = ("x-queue-type", "x-queue-version", "x-queue-leader-locator", "x-rabbitmq-defaults")


class Entry:
    """One definition. `key` identifies it on both brokers, and `digests` has one digest for each of its `parts`."""

    def __init__(self, kind: str, item: Item) -> None:
        self.kind, self.item, self.key = kind, item, fingerprint(kind, item)
        self.vhost: str | None = item.get("vhost")
        self.parts = _parts(kind, item)
        self.digests = [_digest(json.dumps(part, sort_keys=True))[:12] for part in self.parts]

    def label(self) -> str:
        item, kind = self.item, "policy" if self.kind == "policies" else self.kind[:-1].replace("_", " ")
        if self.kind == "bindings":
            return (f"binding '{item['routing_key']}' from '{item['source']}' to {item['destination_type']} "
                    f"{named((item['vhost'], item['destination']))}")
        if self.kind in ("permissions", "topic_permissions"):
            exchange = f"exchange '{item['exchange']}' and " if "exchange" in item else ""
            return f"{kind} of {exchange}user {named((item['vhost'], item['user']))}"
        kind = item.get("component", kind).replace("_", " ")
        return f"{kind} '{item['name']}'" if self.vhost is None else f"{kind} {named((self.vhost, item['name']))}"


def fingerprint(kind: str, item: Item) -> str:
    """Identifies a definition."""
    return _digest(repr((kind, identity(kind, item))))


def properties(kind: str, item: Item) -> Item:
    """Returns what a queue or an exchange must have in common on the two brokers."""
    arguments = item.get("arguments") or {}
    if kind == "queues" and item["name"].startswith(MQTT_QUEUES):   # Each broker declares a session's queue in its own way.
        return {"type": False}
    if kind == "exchanges" and "x-internal-purpose" in arguments:       # A federation link replaces it when it connects.
        return {"internal": True}
    return {"type": item["type"] if kind == "exchanges" else arguments.get("x-queue-type") == "stream",
            "durable": item["durable"], "auto_delete": item["auto_delete"],
            **{key: value for key, value in arguments.items() if key not in IMPLIED_ARGUMENTS and value not in (None, "undefined")}}


def _digest(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()[:16]


def _parts(kind: str, item: Item) -> list[Item]:
    """Returns the values in one form for both brokers. Each part can change independently of the others."""
    if kind == "users":
        password = item.get("password_hash") or ""
        algorithm = (item.get("hashing_algorithm") or "rabbit_password_hashing_md5") if password else None
        return [{"password_hash": password, "hashing_algorithm": algorithm}, {"tags": words_of(item.get("tags"))}]
    if kind == "vhosts":
        values = {**(item.get("metadata") or {}), **{name: value for name, value in item.items() if value}}
        description, queue_type = values.get("description"), values.get("default_queue_type")
        return [{"description": "" if description in (None, "undefined", "Default virtual host") else description},
                {"tags": words_of(values.get("tags"))},
                {"default_queue_type": queue_type if queue_type in ("quorum", "stream") else "classic"},
                {"protected_from_deletion": bool(values.get("protected_from_deletion"))}]
    if kind in ("queues", "exchanges"):
        return [properties(kind, item)]
    if kind == "policies":
        return [_policy(item)]
    if item.get("component") == "operator_policy":
        return [{"value": _policy(item["value"])}]
    return [{name: item[name] for name in ("configure", "write", "read", "value") if name in item}]


def _policy(policy: Item) -> Item:
    return {"pattern": policy["pattern"], "apply-to": policy.get("apply-to") or "all", "priority": policy.get("priority") or 0,
            "definition": policy.get("definition") or {}}
