"""Gives the target the source's definitions, with an ordinary import.

The source's permissions, policies and parameters replace the target's. Nothing is deleted, and existing users keep their passwords."""

import typing

from ..cli.call import Call
from ..cli.outcome import Failure
from ..client.queue_names import is_parking_queue
from ..migrate import migrate_definitions
from ..migrate.migrate_brokers import Broker, Item, Key, Rabbit, key_of, named
from ..migrate.migrate_entries import Entry
from ..migrate.migrate_findings import CONFLICT, NOTE, Finding, about, risk
from ..topology import definitions
from . import behaviour, link_plan

REPLACED = ("permissions", "topic_permissions", "policies", "parameters")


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


def compare(wanted: Item, present: Item, target: str) -> Difference:
    """`wanted` has the source's definitions, and `present` those of the broker with the title `target`."""
    document = {key: wanted[key] for key in migrate_definitions.VERSION_KEYS if key in wanted}
    clashes, replaced, kept, extra = [], [], [], []
    vhosts = {vhost["name"] for vhost in wanted["vhosts"]}
    for kind in definitions.ORDER:
        known = {entry.key: entry for entry in (Entry(kind, item) for item in _meant(present.get(kind) or []))}
        document[kind] = []
        for entry in (Entry(kind, item) for item in _meant(wanted[kind])):
            other = known.pop(entry.key, None)
            if other is None:
                document[kind].append(entry.item)
            elif other.digests == entry.digests:
                pass
            elif kind in REPLACED:
                document[kind].append(entry.item)
                replaced.append(entry.label())
            elif kind in ("queues", "exchanges"):
                clashes.append(Finding(CONFLICT, migrate_definitions.describe_clash(entry, other)))
            else:
                kept.append(entry.label())
        extra += [entry.label() for entry in known.values() if kind in ("bindings", "policies") and entry.vhost in vhosts]
    return Difference(document, [*clashes, *about(NOTE, f"these definitions replace those of {target}", replaced),
                                 *about(NOTE, f"{target} keeps its own version of these, including the password of a user", kept),
                                 *about(NOTE, f"only {target} has these definitions, and they stay", extra)])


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
    document, findings = compare(wanted, present, target.title)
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
    document, findings = compare(wanted, present, warren.title)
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
