"""Gives the target the source's definitions, with an ordinary import.

The source's permissions, policies and parameters replace the target's. Nothing is deleted, and existing users keep their passwords."""

import typing

from ..cli.call import Call
from ..cli.outcome import Failure
from ..client.queue_names import is_parking_queue
from ..migrate import migrate_definitions
from ..migrate.migrate_brokers import MQTT_QUEUES, Broker, Item, Key, Rabbit, key_of, named
from ..migrate.migrate_findings import CONFLICT, NOTE, Finding, about, risk
from ..topology import definitions
from . import behaviour, link_plan

REPLACED = ("permissions", "topic_permissions", "policies", "parameters")
# Brokers add these by themselves, so the two sides of one queue can differ in them.
IMPLIED_ARGUMENTS = ("x-queue-type", "x-queue-version", "x-queue-leader-locator", "x-rabbitmq-defaults")
Identity = tuple[str, tuple[str, ...]]      # the section, and definitions.identity()


class Difference(typing.NamedTuple):
    document: Item          # to import
    findings: list[Finding]


def _meant(items: list[Item]) -> typing.Iterator[Item]:
    """Leaves out the limit with which a cut-over has sealed a vhost, and the empty parameter that RabbitMQ keeps after its removal."""
    for item in items:
        if item.get("component") != "vhost-limits":
            yield item
        elif limits := {name: value for name, value in (item["value"] or {}).items() if (name, value) != ("max-connections", 0)}:
            yield {**item, "value": limits}


def _entries(document: Item) -> dict[Identity, Item]:
    return {(kind, definitions.identity(kind, item)): item for kind in definitions.ORDER for item in _meant(document.get(kind) or [])}


def _label(kind: str, item: Item) -> str:
    noun = "policy" if kind == "policies" else kind[:-1].replace("_", " ")
    if kind == "bindings":
        return (f"binding '{item['routing_key']}' from '{item['source']}' to {item['destination_type']} "
                f"{named((item['vhost'], item['destination']))}")
    if kind in ("permissions", "topic_permissions"):
        exchange = f"exchange '{item['exchange']}' and " if "exchange" in item else ""
        return f"{noun} of {exchange}user {named((item['vhost'], item['user']))}"
    noun = item.get("component", noun).replace("_", " ")
    return f"{noun} '{item['name']}'" if "vhost" not in item else f"{noun} {named(key_of(item))}"


def _tolerant(kind: str, rabbit: Item, warren: Item) -> Item:
    """Returns RabbitMQ's entry with Warren's values wherever a cut-over lets them differ."""
    if kind not in ("queues", "exchanges"):
        return rabbit
    theirs, ours = rabbit.get("arguments") or {}, warren.get("arguments") or {}
    # Each broker declares a session's queue in its own way, and a federation link replaces its exchange when it connects.
    if rabbit["name"].startswith(MQTT_QUEUES) if kind == "queues" else "x-internal-purpose" in theirs:
        return warren
    arguments = {**{key: value for key, value in theirs.items() if key not in IMPLIED_ARGUMENTS and value not in (None, "undefined")},
                 **{key: value for key, value in ours.items() if key in IMPLIED_ARGUMENTS or value in (None, "undefined")}}
    if (theirs.get("x-queue-type") == "stream") != (ours.get("x-queue-type") == "stream"):
        arguments["x-queue-type"] = theirs.get("x-queue-type", "classic")
    return {**{key: value for key, value in rabbit.items() if key != "type" or kind != "queues"}, "arguments": arguments}


def _differing(warren: Broker, of_rabbit: dict[Identity, Item], of_warren: dict[Identity, Item]) -> dict[Identity, str]:
    """Returns the entries that both brokers have with other values, and how they differ. RabbitMQ cannot compare, so Warren plans
    an import of RabbitMQ's entries in both directions."""
    document: Item = {kind: [] for kind in definitions.ORDER}
    found = {}
    for key in (key for key in of_rabbit if key in of_warren and key[0] != "bindings"):
        entry = _tolerant(key[0], of_rabbit[key], of_warren[key])
        if entry.get("component") == "vhost-limits" and entry["value"] != of_warren[key]["value"]:
            found[key] = "limits"       # An import would not miss those that only Warren has.
        elif entry != of_warren[key]:
            document[key[0]].append(entry)
    plan = definitions.plan_import(warren.api, document) if definitions.total_of(document) else {}
    for item in (item for name in ("changes", "kept", "refused") for item in plan.get(name, [])):
        found[definitions.key_in_plan(item)] = item.get("reason", "")
    if plan.get("refused"):     # That list can be incomplete, and a refused entry must not pass for an equal one.
        found.update({(kind, definitions.identity(kind, entry)): "" for kind in REPLACED for entry in document[kind]})
    return found


def compare(source: Broker, target: Broker, wanted: Item, present: Item) -> Difference:
    """`wanted` has the source's definitions, and `present` the target's."""
    document = {key: wanted[key] for key in migrate_definitions.VERSION_KEYS if key in wanted}
    document.update({kind: [] for kind in definitions.ORDER})
    theirs, known = _entries(wanted), _entries(present)
    differing = _differing(target, theirs, known) if isinstance(source, Rabbit) else _differing(source, known, theirs)
    clashes, replaced, kept = [], [], []
    for key, item in theirs.items():
        kind = key[0]
        if key not in known:
            document[kind].append(item)
        elif key not in differing:
            pass
        elif kind in REPLACED:
            document[kind].append(item)
            replaced.append(_label(kind, item))
        elif kind in ("queues", "exchanges"):
            clashes.append(Finding(CONFLICT, f"{_label(kind, item)} exists on both brokers, but differs ({differing[key]}); "
                                             "delete it on one of them"))
        else:
            kept.append(_label(kind, item))
    vhosts = {vhost["name"] for vhost in wanted["vhosts"]}
    extra = [_label(key[0], item) for key, item in known.items()
             if key not in theirs and key[0] in ("bindings", "policies") and item["vhost"] in vhosts]
    return Difference(document, [*clashes, *about(NOTE, f"these definitions replace those of {target.title}", replaced),
                                 *about(NOTE, f"{target.title} keeps its own version of these, including the password of a user", kept),
                                 *about(NOTE, f"only {target.title} has these definitions, and they stay", extra)])


def difference(call: Call, source: Broker, target: Broker, queues: dict[Key, Item], is_whole: bool,
               permissions: typing.Sequence[Item] = ()) -> Difference:
    """`queues` are the source's, and `permissions` those that it had before it was closed. With `is_whole`, all users are copied."""
    whole, present = source.definitions(), target.definitions()
    whole["permissions"] = [*permissions, *(whole.get("permissions") or [])]
    links = [one for one in whole["parameters"] if one["component"] == link_plan.SHOVEL and source.covers(one["vhost"])]
    queues = {key: queue for key, queue in queues.items() if not link_plan.is_own_queue(key, links)}
    wanted = migrate_definitions.select(source, whole, queues)
    if is_whole:
        everything = migrate_definitions.select(Broker(source.title, source.api, None), whole, queues)
        wanted.update(users=everything["users"], global_parameters=everything["global_parameters"])
    if isinstance(source, Rabbit):
        return _supported(call, *_with_behaviour(source, target, wanted, present))
    document, findings = compare(source, target, wanted, present)
    types = {one["name"] for one in target.api.get("/api/overview")["exchange_types"]}
    findings += about(CONFLICT, "RabbitMQ lacks the types of these exchanges; enable their plugins, or delete the exchanges",
                      (f"{named(key_of(one))} ({one['type']})" for one in document["exchanges"] if one["type"] not in types))
    reserved = {key_of(one) for one in document["queues"] if one["name"].startswith("amq.")}
    reserved |= {(one["vhost"], one["destination"]) for one in whole["bindings"]     # `queues` lacks the idle ones.
                 if one["destination_type"] == "queue" and is_parking_queue(one["destination"]) and source.covers(one["vhost"])}
    return Difference(document, findings + about(CONFLICT, "RabbitMQ cannot create queues whose names begin with amq.; move their messages "
                                                           "to other queues, and delete them", map(named, sorted(reserved))))


def _with_behaviour(rabbit: Rabbit, warren: Broker, wanted: Item, present: Item) -> Difference:
    """Like compare(), but RabbitMQ's defaults also replace those of a vhost that Warren has already."""
    changes, notes = behaviour.carry_over(rabbit, warren, wanted, present)
    for vhost in (*wanted["vhosts"], *present["vhosts"]):
        vhost.update(changes.get(vhost["name"], {}))
    migrate_definitions.keep_classic(wanted, present, warren.api.get("/api/overview")["default_queue_type"])
    document, findings = compare(rabbit, warren, wanted, present)
    document["vhosts"] += [{"name": one["name"], **changes[one["name"]]} for one in present["vhosts"] if one["name"] in changes]
    return Difference(document, [*findings, *notes])


def refusals(call: Call, document: Item, links: list[Item]) -> list[Finding]:
    """Asks Warren whether it would accept these links after the import of `document`."""
    if not links:
        return []
    return _supported(call, {**dict.fromkeys(definitions.ORDER, []), "vhosts": document["vhosts"], "parameters": links}, []).findings


def _supported(call: Call, document: Item, findings: list[Finding]) -> Difference:
    """Asks Warren what it would refuse, and leaves out what it does not have."""
    try:
        absent = definitions.check_whole(call, document) if definitions.total_of(document) else []
    except Failure as failure:
        if not failure.text.endswith("Nothing was imported"):
            raise
        return Difference(document, findings + [Finding(CONFLICT, f"Warren refuses a definition: {line}")
                                                for line in failure.text.splitlines()[:-1]])
    document = migrate_definitions.without(document, {(one["vhost"], one["kind"][:-1], one["name"]) for one in absent})
    for one in absent:
        document[one["kind"]] = [entry for entry in document[one["kind"]] if (entry.get("vhost"), entry.get("name")) != key_of(one)]
        text = f"{named(key_of(one))} ({one['reason']})"
        findings += (about(CONFLICT, "Warren cannot have these queues; empty and delete them", [text]) if one["kind"] == "queues"
                     else risk("unsupported", f"Warren leaves out these {one['kind']}; delete them, or do without them", [text]))
    return Difference(document, findings)


def send(call: Call, target: Broker, document: Item) -> None:
    if not definitions.total_of(document):
        return
    if isinstance(target, Rabbit):
        target.api.post("/api/definitions", {kind: document[kind] for kind in definitions.ORDER})
    else:
        definitions.send(call, document)
