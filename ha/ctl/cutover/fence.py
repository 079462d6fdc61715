"""Keeps clients out of a broker's vhosts, by deleting their permissions and closing their connections.

A vhost's max-connections would also refuse the shovels that move the messages, so it only seals a vhost once that is empty."""

import contextlib
import json
import time

from ..cli.outcome import Failure
from ..cli.state_folder import state_folder
from ..client.api import path_of
from ..migrate.migrate_brokers import OWN_NAME, Broker, Item, Key, is_stream, length_of, named
from ..migrate.migrate_clients import describe
from ..migrate.migrate_state import name_for
from .pair import Pair, about_unlisted

PERMISSIONS, BINDINGS, LIMITS = "permissions", "own bindings", "connection limits"  # the journal's lists
OWN_EXCHANGES = "amq.rabbitmq."     # The broker itself publishes to them: its events, its log and its traces.


def saved_permissions(pair: Pair) -> list[Item]:
    return pair.journal.read_list(PERMISSIONS)


def permissions_of(broker: Broker) -> list[Item]:
    return [one for one in broker.listing("/api/permissions") if one["user"] != OWN_NAME]


def close(pair: Pair) -> None:
    """Returns when the source has no client, and admits none. Later steps repeat it, because a restart can import the permissions."""
    pair.wait(lambda: evict(pair))


def _keep_a_copy(pair: Pair, permissions: list[Item]) -> None:
    """With this file, the operator can reopen RabbitMQ without the journal. A later cut-over would find no permissions, so each has
    a file of its own."""
    began = time.strftime("%Y%m%d-%H%M%S", time.gmtime(pair.journal.state["closed_at"]))
    with contextlib.suppress(OSError):
        folder = state_folder("cutover")
        folder.mkdir(parents=True, exist_ok=True)
        path = folder / _name_of_copy(pair, pair.source, began)
        path.write_text(json.dumps({PERMISSIONS: permissions}), encoding="utf-8")


def _name_of_copy(pair: Pair, broker: Broker, began: str) -> str:
    """One machine can move several sites, which have the same vhosts."""
    site = name_for(str(pair.journal.state["cluster_id"])).split()[-1]
    return f"{broker.title.lower()}-permissions-{began}-{site}.json"


def forget_copies(pair: Pair, broker: Broker) -> None:
    """Deletes this machine's files of those vhosts of `broker` that are open again."""
    with contextlib.suppress(Failure, OSError):
        opened = {one["vhost"] for one in permissions_of(broker.whole())}
        for path in state_folder("cutover").glob(_name_of_copy(pair, broker, "*")):
            with contextlib.suppress(ValueError, KeyError):
                if {one["vhost"] for one in json.loads(path.read_text(encoding="utf-8"))[PERMISSIONS]} <= opened:
                    path.unlink()


def advice() -> list[str]:
    """Tells how to reopen a broker whose cut-over has no journal any more, if this machine has closed one."""
    copies = sorted(map(str, state_folder("cutover").glob("*-permissions-*.json")))
    return ["If an earlier one has left a broker closed, import its permissions there, and enable its servers in HAProxy:",
            *(f"  {path}" for path in copies)] if copies else []


def evict(pair: Pair) -> list[str]:
    """Deletes the source's permissions, closes the connections of its clients, and describes what it has found."""
    present = permissions_of(pair.source)
    if present:
        saved = list({(one["vhost"], one["user"]): one for one in (*saved_permissions(pair), *present)}.values())
        pair.journal.write_list(PERMISSIONS, saved)
        _keep_a_copy(pair, saved)
    for one in present:
        pair.source.api.find_and_delete(path_of("permissions", one["vhost"], one["user"]))
    connections, unlisted = pair.source.current_connections(saved_permissions(pair))
    clients = [one for one in connections if one.get("user") != OWN_NAME]
    for client in clients:
        pair.source.api.find_and_delete(path_of("connections", client["name"]) + "?disable_stats=true")
    return [*(f"{pair.source.title} is closing the connection of {describe(client)}" for client in clients),
            *(f"deleting the permissions of '{one['user']}' in vhost '{one['vhost']}'" for one in present),
            *about_unlisted(pair.source, unlisted)]


def consumers_of(pair: Pair, keys: set[Key]) -> list[str]:
    """Describes the consumers that RabbitMQ's queues count themselves. They can hold messages, whatever the connections show."""
    return [f"queue {named(key)} still has {consumers} consumers" for key, (_, consumers) in pair.rabbit.count(keys).items()
            if consumers] if pair.is_forward else []


def own_bindings(broker: Broker) -> list[Item]:
    """Returns the bindings through which the broker fills queues without any client."""
    return [one for one in broker.listing("/api/bindings") if one["source"].startswith(OWN_EXCHANGES)]


def isolate(pair: Pair) -> None:
    """Stops the source's own publishing, and lets RabbitMQ admit the shovels. The target must have the definitions already."""
    bindings = own_bindings(pair.source)
    _save(pair, BINDINGS, bindings)
    limits = [{"vhost": one["vhost"], "value": one["value"]["max-connections"]} for one in pair.rabbit.listing("/api/vhost-limits")
              if (one["value"] or {}).get("max-connections", 0) > 0]
    _save(pair, LIMITS, limits)
    for one in limits:
        pair.rabbit.api.find_and_delete(path_of("vhost-limits", one["vhost"], "max-connections"))
    _unbind(pair.source, bindings)


def silence_target(pair: Pair) -> None:
    """Deletes the copies of the source's own bindings, which would refill the queues that an abort has to empty."""
    copied = set(map(_route, (*_saved(pair, BINDINGS), *own_bindings(pair.source))))
    _unbind(pair.target, [one for one in own_bindings(pair.target) if _route(one) in copied])


def restore_limits(pair: Pair) -> None:
    """Undoes that part of isolate(), when the clients return to RabbitMQ."""
    for one in _saved(pair, LIMITS):
        pair.rabbit.api.put(path_of("vhost-limits", one["vhost"], "max-connections"), {"value": one["value"]})


def _route(binding: Item) -> tuple[str, ...]:
    return tuple(binding[name] for name in ("vhost", "source", "destination_type", "destination", "routing_key"))


def _unbind(broker: Broker, bindings: list[Item]) -> None:
    for one in bindings:
        broker.api.find_and_delete(path_of("bindings", one["vhost"], "e", one["source"], one["destination_type"][0], one["destination"],
                                           one["properties_key"]))


def _save(pair: Pair, name: str, items: list[Item]) -> None:
    if items:
        pair.journal.write_list(name, [*(one for one in pair.journal.read_list(name) if one not in items), *items])


def _saved(pair: Pair, name: str) -> list[Item]:
    return [one for one in pair.journal.read_list(name) if pair.source.covers(one["vhost"])]


def reopen(pair: Pair) -> None:
    """Restores what isolate() has deleted, and the permissions of the users that still exist."""
    if pair.is_forward:
        restore_limits(pair)
    if bindings := _saved(pair, BINDINGS):
        present = pair.source.queues()
        pair.source.api.post("/api/definitions", {"bindings": [one for one in bindings if one["destination_type"] != "queue" or
                                                               (one["vhost"], one["destination"]) in present]})
    users = {user["name"] for user in pair.source.api.get("/api/users")}
    for one in saved_permissions(pair):
        if one["user"] in users and pair.source.covers(one["vhost"]):
            pair.source.api.put(path_of("permissions", one["vhost"], one["user"]),
                                {name: one[name] for name in ("configure", "write", "read")})


# --- after the end ---

def seal(pair: Pair) -> None:
    """Keeps the empty source closed when no command watches it any more. Unlike missing permissions, a limit survives an import."""
    with contextlib.suppress(Failure):  # The source may have been stopped.
        for vhost in pair.source.vhost_names():
            pair.source.api.put(path_of("vhost-limits", vhost, "max-connections"), {"value": 0})


def sealed(broker: Broker) -> set[str]:
    return {one["vhost"] for one in broker.listing("/api/vhost-limits") if (one["value"] or {}).get("max-connections") == 0}


def unseal(broker: Broker) -> None:
    for vhost in sealed(broker):
        broker.api.find_and_delete(path_of("vhost-limits", vhost, "max-connections"))


def unmoved_vhosts(source: Broker, target: Broker) -> set[str]:
    """Returns all vhosts of the source but those that a cut-over has emptied and sealed."""
    source, target = source.whole(), target.whole()
    moved = sealed(source) & set(target.vhost_names())
    if moved:   # An operator can set the same limit. A stream keeps its messages when they are copied.
        copies = target.queues()
        moved -= {key[0] for key, queue in source.queues().items()
                  if queue.get("messages") != 0 and not (is_stream(queue) and length_of(copies.get(key, {})))}
    return set(source.vhost_names()) - moved


def other_vhosts(pair: Pair) -> list[str]:
    """Returns the source's vhosts that still need a cut-over after this one."""
    return sorted(unmoved_vhosts(pair.source, pair.target) - set(pair.vhosts))
