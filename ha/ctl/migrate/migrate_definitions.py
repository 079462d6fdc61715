"""Which of a broker's definitions a migration copies."""

import typing

from ..topology.definitions import LINK_COMPONENTS, ORDER, needs_one_of
from .migrate_brokers import OWN_NAME, Broker, Item, Key, is_temporary, key_of

OWN_GLOBAL_PARAMETERS = ("cluster_name", "cluster_tags", "internal_cluster_id", "imported_definition_hash")
VERSION_KEYS = ("rabbit_version", "rabbitmq_version")   # They decide the defaults of imported quorum queues.


def select(source: Broker, whole: Item, queues: dict[Key, Item]) -> Item:
    """Returns the definitions to copy. They lack the shovels and upstreams, which must not run on both brokers."""
    chosen: Item = {kind: [entry for entry in whole.get(kind) or [] if source.covers(entry.get("vhost")) and entry.get("user") != OWN_NAME]
                    for kind in ORDER}
    chosen["vhosts"] = [vhost for vhost in whole["vhosts"] if source.covers(vhost["name"])]
    permitted = {permission["user"] for permission in chosen["permissions"]}
    chosen["users"] = [user for user in whole["users"] if user["name"] in permitted or (source.vhosts is None and user["name"] != OWN_NAME)]
    chosen["global_parameters"] = [entry for entry in whole.get("global_parameters") or []
                                   if source.vhosts is None and entry["name"] not in OWN_GLOBAL_PARAMETERS]
    chosen["parameters"] = [entry for entry in chosen["parameters"] if entry["component"] not in LINK_COMPONENTS and
                            (entry["component"], entry["name"]) != ("operator_policy", OWN_NAME)]
    chosen["queues"] = [_typed(queue, queues[key_of(queue)]) for queue in chosen["queues"]
                        if key_of(queue) in queues and not is_temporary(queues[key_of(queue)])]
    kept = {key_of(queue) for queue in chosen["queues"]}
    chosen["bindings"] = [binding for binding in chosen["bindings"]
                          if binding["destination_type"] != "queue" or (binding["vhost"], binding["destination"]) in kept]
    return {**{key: whole[key] for key in VERSION_KEYS if key in whole}, **chosen}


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
