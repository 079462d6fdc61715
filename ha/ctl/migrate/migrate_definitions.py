"""Which definitions a migration copies, and which of them conflict with those of the target."""

import hashlib
import typing

from ..topology.definitions import ORDER, identity, needs_one_of
from .migrate_brokers import OWN_NAME, Broker, Item, Key, is_temporary, key_of, named

LINK_COMPONENTS = ("shovel", "federation-upstream", "federation-upstream-set")
TOPOLOGY = ("queues", "exchanges", "bindings")
OWN_GLOBAL_PARAMETERS = ("cluster_name", "cluster_tags", "internal_cluster_id", "imported_definition_hash")
VERSION_KEYS = ("rabbit_version", "rabbitmq_version")   # They decide the defaults of imported quorum queues.
# Brokers add these by themselves, so the two sides of one queue can differ in them.
IMPLIED_ARGUMENTS = ("x-queue-type", "x-queue-version", "x-queue-leader-locator", "x-rabbitmq-defaults")
# A queue has to come back after it was deleted in Warren, because its messages need it, and so do its vhost and its exchanges.
COPIED_ONCE = tuple(kind for kind in ORDER if kind not in ("vhosts", "queues", "exchanges"))


def select(source: Broker, queues: dict[Key, Item]) -> tuple[Item, list[Item]]:
    """Returns the definitions to copy, and apart from them the shovels and upstreams, which must not run on both brokers."""
    whole = source.definitions()
    chosen: Item = {kind: [entry for entry in whole.get(kind) or [] if source.covers(entry.get("vhost")) and entry.get("user") != OWN_NAME]
                    for kind in ORDER}
    chosen["vhosts"] = [vhost for vhost in whole["vhosts"] if source.covers(vhost["name"])]
    permitted = {permission["user"] for permission in chosen["permissions"]}
    chosen["users"] = [user for user in whole["users"] if user["name"] in permitted or (source.vhosts is None and user["name"] != OWN_NAME)]
    chosen["global_parameters"] = [entry for entry in whole.get("global_parameters") or []
                                   if source.vhosts is None and entry["name"] not in OWN_GLOBAL_PARAMETERS]
    links = [entry for entry in chosen["parameters"] if entry["component"] in LINK_COMPONENTS]
    chosen["parameters"] = [entry for entry in chosen["parameters"] if entry["component"] not in LINK_COMPONENTS and
                            (entry["component"], entry["name"]) != ("operator_policy", OWN_NAME)]
    chosen["queues"] = [_typed(queue, queues[key_of(queue)]) for queue in chosen["queues"]
                        if key_of(queue) in queues and not is_temporary(queues[key_of(queue)])]
    internal = {(exchange["vhost"], "exchange", exchange["name"]) for exchange in chosen["exchanges"]
                if "x-internal-purpose" in (exchange.get("arguments") or {})}
    kept = {key_of(queue) for queue in chosen["queues"]}
    chosen["bindings"] = [binding for binding in chosen["bindings"]
                          if binding["destination_type"] != "queue" or (binding["vhost"], binding["destination"]) in kept]
    return {**{key: whole[key] for key in VERSION_KEYS if key in whole}, **without(chosen, internal)}, links


def _typed(queue: Item, listed: Item) -> Item:
    """The type may have come from a default that the target does not have."""
    arguments = {key: value for key, value in (queue.get("arguments") or {}).items() if key != "x-rabbitmq-defaults"}
    if listed.get("type") in ("quorum", "stream"):
        arguments["x-queue-type"] = listed["type"]
    return {**queue, "arguments": arguments}


def keep_classic(document: Item, present: Item, default_type: str) -> None:
    """Names the type of classic queues where a default of the vhost or of the target would make them another type."""
    def default_of(vhost: Item) -> typing.Any:
        return vhost.get("default_queue_type") or (vhost.get("metadata") or {}).get("default_queue_type")

    changing = {vhost["name"] for vhost in (*document["vhosts"], *present["vhosts"])
                if {default_of(vhost), default_type} & {"quorum", "stream"}}
    for queue in document["queues"]:
        if queue["vhost"] in changing:
            queue["arguments"].setdefault("x-queue-type", "classic")


def without(document: Item, absent: set[tuple[str, str, str]]) -> Item:
    """Removes queues and exchanges with their bindings. `absent` has the vhost, "queue" or "exchange", and the name of each."""
    result = {**document, "bindings": [binding for binding in document["bindings"] if not needs_one_of(absent, binding)]}
    for kind in ("queues", "exchanges"):
        result[kind] = [entry for entry in document[kind] if (entry["vhost"], kind[:-1], entry["name"]) not in absent]
    return result


def missing(document: Item, present: Item, kinds: typing.Collection[str] = ORDER) -> Item:
    """Returns the part of `document` that `present` lacks. Copying only that keeps the changes that were made on the target."""
    result = {key: document[key] for key in VERSION_KEYS if key in document}
    for kind in ORDER:
        known = {_identity(kind, entry) for entry in present.get(kind) or []}
        result[kind] = [entry for entry in document.get(kind, []) if kind in kinds and _identity(kind, entry) not in known]
    return result


def _fingerprint(kind: str, entry: Item) -> str:
    return hashlib.sha256(repr((kind, _identity(kind, entry))).encode()).hexdigest()[:16]


def fingerprints(document: Item) -> set[str]:
    """Identifies the entries that are copied only once."""
    return {_fingerprint(kind, entry) for kind in COPIED_ONCE for entry in document[kind]}


def without_deleted(absent: Item, copied: set[str]) -> Item:
    """Removes what was copied before and has been deleted on the target since, unless it comes back with its vhost, queue or exchange."""
    vhosts = {vhost["name"] for vhost in absent["vhosts"]}
    ends = {(entry["vhost"], kind[:-1], entry["name"]) for kind in ("queues", "exchanges") for entry in absent[kind]}
    users = {user["name"] for user in absent["users"] if _fingerprint("users", user) in copied}

    def is_wanted(kind: str, entry: Item) -> bool:
        returns = entry.get("vhost") in vhosts or (kind == "bindings" and needs_one_of(ends, entry))
        return entry.get("user") not in users and (returns or _fingerprint(kind, entry) not in copied)

    return {**absent, **{kind: [entry for entry in absent[kind] if is_wanted(kind, entry)] for kind in COPIED_ONCE}}


def _identity(kind: str, entry: Item) -> typing.Any:
    return identity(kind, {**entry, "arguments": entry.get("arguments") or {}})


def conflicts(document: Item, present: Item) -> list[str]:
    """Describes the queues and exchanges that exist on the target with other properties."""
    found = []
    for kind in ("queues", "exchanges"):
        there = {key_of(entry): entry for entry in present.get(kind) or []}
        for entry in document[kind]:
            ours, theirs = _properties(kind, entry), _properties(kind, there.get(key_of(entry), entry))
            different = sorted(key for key in {*ours, *theirs} if ours.get(key) != theirs.get(key))
            if different:
                found.append(f"{kind[:-1]} {named(key_of(entry))} exists on both brokers, but differs in {', '.join(different)}; delete "
                             "it on one of them")
    return found


def _properties(kind: str, entry: Item) -> Item:
    arguments = entry.get("arguments") or {}
    return {"type": entry["type"] if kind == "exchanges" else arguments.get("x-queue-type") == "stream",
            "durable": entry["durable"], "auto_delete": entry["auto_delete"],
            **{key: value for key, value in arguments.items() if key not in IMPLIED_ARGUMENTS and value not in (None, "undefined")}}
