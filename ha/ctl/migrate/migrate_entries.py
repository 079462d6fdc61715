"""Splits exported definitions into entries that can be compared between the brokers, and with the record of the last copy."""

import hashlib
import json
import typing

from ..topology.definitions import KEYS, ORDER, identity, words_of
from .migrate_brokers import MQTT_QUEUES, Item, named

USER_LIMITS, VHOST_LIMITS = "user_limits", "vhost_limits"   # An export has them inside users and parameters.
KINDS = (*ORDER[:2], USER_LIMITS, VHOST_LIMITS, *ORDER[2:])     # An entry needs only entries of earlier kinds.
LOGINS = ("users", "permissions", "topic_permissions")
TOPOLOGY = ("queues", "exchanges", "bindings")
GENERATED_NAMES = ("amq.", MQTT_QUEUES, "stomp-subscription-")     # begin the queue names that a broker chooses
# Brokers add these by themselves, so the two sides of one queue can differ in them.
IMPLIED_ARGUMENTS = ("x-queue-type", "x-queue-version", "x-queue-leader-locator", "x-rabbitmq-defaults")


class Entry:
    """One definition. `key` identifies it on both brokers, and `digests` has one digest for each of its `parts`."""

    def __init__(self, kind: str, item: Item) -> None:
        self.kind, self.item, self.key = kind, item, fingerprint(kind, item)
        self.vhost: str | None = item.get("vhost")
        self.parts = _parts(kind, item)
        self.digests = [_digest(json.dumps(part, sort_keys=True))[:12] for part in self.parts]

    def ends(self) -> list[str]:
        """Returns the keys of a binding's exchange and destination, except for built-in exchanges. Other entries have none."""
        if self.kind != "bindings":
            return []
        ends = ("exchanges", self.item["source"]), (f"{self.item['destination_type']}s", self.item["destination"])
        return [fingerprint(kind, {"vhost": self.vhost, "name": name}) for kind, name in ends
                if kind == "queues" or not name.startswith("amq.")]

    def owners(self) -> list[str]:
        """Returns the keys of the vhost, the user, the queue and the exchanges without which the entry cannot exist."""
        names = ("vhosts", self.vhost), ("users", self.item.get("user"))
        return [*(fingerprint(kind, {"name": name}) for kind, name in names if name is not None), *self.ends()]

    def is_lasting(self) -> bool:
        """Returns False for a queue or an exchange that a broker deletes by itself, if unused or at a restart."""
        return self.kind not in ("queues", "exchanges") or \
            bool(self.item["durable"] and not self.item["auto_delete"] and "x-expires" not in (self.item.get("arguments") or {}))

    def label(self) -> str:
        item, kind = self.item, "policy" if self.kind == "policies" else self.kind[:-1].replace("_", " ")
        if self.kind == "bindings":
            return (f"binding '{item['routing_key']}' from '{item['source']}' to {item['destination_type']} "
                    f"{named((item['vhost'], item['destination']))}")
        if self.kind in ("permissions", "topic_permissions"):
            exchange = f"exchange '{item['exchange']}' and " if "exchange" in item else ""
            return f"{kind} of {exchange}user {named((item['vhost'], item['user']))}"
        if self.kind == USER_LIMITS:
            return f"limit '{item['name']}' of user '{item['user']}'"
        kind = "limit" if self.kind == VHOST_LIMITS else item.get("component", kind).replace("_", " ")
        return f"{kind} '{item['name']}'" if self.vhost is None else f"{kind} {named((self.vhost, item['name']))}"

    def with_parts(self, parts: list[Item]) -> "Entry":
        """Returns an entry with the same identity and other values. It is not for queues and exchanges, which cannot change."""
        values = {name: value for part in parts for name, value in part.items()}
        if self.kind == "users" and not values["password_hash"]:
            del values["hashing_algorithm"]
        return Entry(self.kind, {**{name: self.item[name] for name in KEYS.get(self.kind, self.item)}, **values})


def entries_of(document: Item) -> dict[str, Entry]:
    """Returns the entries by their keys. A negative limit means no limit, and has no entry."""
    items = {kind: list(document.get(kind) or []) for kind in KINDS}
    items[USER_LIMITS] = [{"user": user["name"], "name": name, "value": value}
                          for user in items["users"] for name, value in (user.get("limits") or {}).items() if value >= 0]
    items[VHOST_LIMITS] = [{"vhost": one["vhost"], "name": name, "value": value} for one in items["parameters"]
                           if one["component"] == "vhost-limits" for name, value in (one["value"] or {}).items() if value >= 0]
    items["users"] = [{name: value for name, value in user.items() if name != "limits"} for user in items["users"]]
    items["parameters"] = [one for one in items["parameters"] if one["component"] != "vhost-limits"]
    return {entry.key: entry for entry in (Entry(kind, item) for kind in KINDS for item in items[kind])}


def document_of(entries: typing.Iterable[Entry]) -> Item:
    """Returns definitions to import. They lack the limits of users, which an import only takes together with the whole user."""
    document: Item = {kind: [] for kind in ORDER}
    for entry in entries:
        if entry.kind == VHOST_LIMITS:
            document["parameters"].append({"vhost": entry.vhost, "component": "vhost-limits", "name": "limits",
                                           "value": {entry.item["name"]: entry.item["value"]}})
        elif entry.kind != USER_LIMITS:
            document[entry.kind].append(entry.item)
    return document


def fingerprint(kind: str, item: Item) -> str:
    """Identifies a definition. The records of version 1.0 have the same fingerprints."""
    if kind in (USER_LIMITS, VHOST_LIMITS):
        return _digest(json.dumps([kind, item.get("vhost"), item.get("user"), item["name"]]))
    return _digest(repr((kind, identity(kind, item))))


def properties(kind: str, item: Item) -> Item:
    """Returns what a queue or an exchange must have in common on the two brokers."""
    arguments = item.get("arguments") or {}
    if kind == "queues" and item["name"].startswith(MQTT_QUEUES):   # Each broker declares a session's queue in its own way.
        return {"type": False}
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
