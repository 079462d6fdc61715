"""Carries out the changes of definitions that a merge has decided, and describes them."""

import functools
import typing

from ..cli.call import Call
from ..cli.outcome import Refused
from ..client.api import Api, path_of
from ..topology import definitions
from .migrate_brokers import Item, Rabbit, is_link_consumer, key_of
from .migrate_entries import KINDS, LOGINS, USER_LIMITS, VHOST_LIMITS, Entry, document_of
from .migrate_findings import NOTE, Finding, about, risk
from .migrate_link import proxy_bindings
from .migrate_merge import CHANGE, CREATE, DELETE, LEFT_QUEUES_MAX, Change, Merge, Updates
from .migrate_state import Store

NO_NAME = "^$"      # a policy's pattern that matches no queue
GRANTS = ("users", "permissions")
CONFLICTS = "changes"   # the kind of risk
# The HTTP API's path of each kind, and the members that follow it.
PATHS = {"users": ("users", "name"), "vhosts": ("vhosts", "name"), USER_LIMITS: ("user-limits", "user", "name"),
         VHOST_LIMITS: ("vhost-limits", "vhost", "name"), "permissions": ("permissions", "vhost", "user"),
         "topic_permissions": ("topic-permissions", "vhost", "user", "exchange"),
         "parameters": ("parameters", "component", "vhost", "name"), "global_parameters": ("global-parameters", "name"),
         "policies": ("policies", "vhost", "name"), "queues": ("queues", "vhost", "name"), "exchanges": ("exchanges", "vhost", "name")}


def import_of(changes: list[Change]) -> Item:
    """Returns the definitions that bring `changes` to Warren.

    A deleted policy is among them, with a pattern that matches nothing. A dry run then shows which policy takes its place, and all
    policies change in one step."""
    def disabled(entry: Entry) -> Entry:
        part = entry.parts[0]
        return entry.with_parts([{"value": {**part["value"], "pattern": NO_NAME}} if "value" in part else {**part, "pattern": NO_NAME}])

    return document_of(disabled(entry) if action == DELETE else entry for action, entry, _ in changes
                       if action != DELETE or entry.kind == "policies" or entry.item.get("component") == "operator_policy")


def change_warren(call: Call, changes: list[Change], document: Item, settled: Updates) -> list[Finding]:
    """Imports `document`, which has what Warren supports of import_of(changes), and makes the other changes. Returns notes about them."""
    refusals: dict[str, str] = {}
    replaced = [entry for action, entry, _ in changes if action == CHANGE and entry.kind in ("queues", "exchanges")]
    deleted = [entry for action, entry, _ in changes if action == DELETE]
    # Grants go first, so that no failure of another change leaves them valid. A topic permission limits them, and goes last.
    _delete_in_warren(call.api, [*replaced, *(entry for entry in deleted if entry.kind in GRANTS)], refusals)
    if definitions.total_of(document):
        definitions.send(call, document)
    for action, entry, _ in changes:
        if entry.kind == USER_LIMITS and action != DELETE:
            call.api.put(_path(entry), {"value": entry.item["value"]})
    _delete_in_warren(call.api, [entry for entry in deleted if entry.kind not in GRANTS], refusals)
    done = [change for change in changes if change.entry.key not in refusals]
    Store(call).update_base({**settled, **{change.entry.key: change.base for change in done}})
    return [*about(NOTE, "changed in Warren, as on RabbitMQ", _labels(done, CHANGE)),
            *about(NOTE, "deleted in Warren, as on RabbitMQ", _labels(done, DELETE)),
            *about(NOTE, "Warren has refused to delete these definitions", refusals.values())]


def change_logins(call: Call, merge: Merge) -> list[Finding]:
    """Carries over only what can revoke access. No risk and no conflict of other definitions may delay that."""
    changes = merge.login_changes()
    if not changes:
        return []
    notes = change_warren(call, changes, import_of(changes), merge.settled)
    merge.on_warren = [change for change in merge.on_warren if change not in changes]
    merge.settled = {}
    return notes


def change_rabbitmq(rabbit: Rabbit, store: Store, changes: list[Change]) -> list[Finding]:
    """Declares Warren's new objects on RabbitMQ one by one, because RabbitMQ may lack a feature that one of them needs."""
    done, refusals = [], []
    bindings = [entry.item for _, entry, _ in changes if entry.kind == "bindings"]
    proxies = functools.cache(lambda: proxy_bindings(rabbit, bindings))     # The link needs the exchanges first.
    for change in changes:
        try:
            replaced = proxies().get(change.entry.key, ()) if change.entry.kind == "bindings" else ()
            _declare(rabbit.api, change.entry)
            for path in replaced:
                rabbit.api.find_and_delete(path)
            done.append(change)
        except Refused as refused:
            refusals.append(f"{change.entry.label()} ({refused.text})")
    store.update_base({change.entry.key: change.base for change in done})
    return [*about(NOTE, "declared on RabbitMQ, as in Warren", _labels(done, CREATE)),
            *about(NOTE, "RabbitMQ has refused to declare these definitions of Warren", refusals)]


def conflicts(merge: Merge) -> list[Finding]:
    """Returns the changes on RabbitMQ that only the operator can decide about."""
    return [*risk(CONFLICTS, "these definitions are in conflict, because they were changed or deleted on RabbitMQ and also changed in "
                             "Warren, where they stay valid; make them equal, or accept Warren's", _labels(merge.conflicts)),
            *risk(CONFLICTS, "these queues were deleted on one broker, but Warren has them, bound and without a reader, so they would keep "
                             "filling; delete them on both brokers, or accept that they stay", _labels(merge.filling)),
            *risk(CONFLICTS, "these users were changed or deleted on RabbitMQ, but stay valid in Warren, because you would be locked out; "
                             "repeat the command as another administrator of Warren", _labels(merge.protected))]


def accept_conflicts(store: Store, merge: Merge) -> None:
    """Records RabbitMQ's changes as seen, so that Warren keeps its definitions until RabbitMQ changes them again."""
    store.update_base({change.entry.key: change.base for change in (*merge.conflicts, *merge.filling, *merge.protected)})


def remarks(merge: Merge, is_forward: bool) -> list[Finding]:
    """Returns notes about the definitions that stay different."""
    logins = {entry.label() for entry in merge.differing if entry.kind in LOGINS}
    own = [] if is_forward else [entry for entry in merge.only_on_warren if entry.item.get("name") != merge.administrator]
    # A rollback declares Warren's queues and exchanges on RabbitMQ again, and changes only logins in Warren.
    skipped = [] if is_forward else [change.entry for change in merge.on_warren if change.action != CREATE and
                                     change.entry.kind not in (*LOGINS, "queues", "exchanges")]
    others = {entry.label() for entry in (*merge.differing, *skipped)} - logins
    return [*about(NOTE, "these logins differ between the brokers, and each broker keeps its own", logins),
            *about(NOTE, "these definitions differ between the brokers", others),
            *about(NOTE, "only Warren has these definitions, and they are not copied to RabbitMQ", (entry.label() for entry in own)),
            *about(NOTE, "these were deleted on RabbitMQ, but Warren keeps them, because they have messages or clients there",
                   (entry.label() for entry in merge.in_use if is_forward)),
            *about(NOTE, "these were deleted on RabbitMQ, but stay in Warren, because a moved application may have declared them again; "
                         "delete them in Warren too if they are not needed", _labels(merge.doubtful if is_forward else [])),
            *about(NOTE, "these were deleted in Warren, but stay on RabbitMQ, because an application that has moved back may have declared "
                         "them again; delete them on RabbitMQ too if they are not needed", (entry.label() for entry in merge.abandoned)),
            *about(NOTE, f"these new queues are not copied, because their vhost has {LEFT_QUEUES_MAX} copies of deleted queues, so the "
                         "other broker reaches them only by bindings and reply_to; delete those copies, or run migrate start",
                   (entry.label() for entry in merge.put_off)),
            *about(NOTE, "RabbitMQ does not list these definitions, but a part of it is down, so they are not deleted in Warren",
                   (entry.label() for entry in merge.postponed)),
            *about(NOTE, "RabbitMQ seems to be deleting these vhosts, because nobody has permissions in them, so Warren keeps their "
                         "contents for now; if you have only revoked the permissions, run migrate start", merge.vanishing)]


def pending(merge: Merge, is_forward: bool) -> list[Item]:
    """Describes the changes that the next step would make."""
    sides = {"Warren": merge.on_warren if is_forward else merge.login_changes(),
             "RabbitMQ": merge.on_rabbitmq if is_forward else []}
    return [{"broker": broker, "action": action, "definition": entry.label()}
            for broker, changes in sides.items() for action, entry, _ in changes]


def _labels(changes: list[Change], action: str | None = None) -> typing.Iterator[str]:
    return (change.entry.label() for change in changes if action in (None, change.action))


def _path(entry: Entry) -> str:
    item = entry.item
    if entry.kind == "bindings":
        parts = ["bindings", item["vhost"], "e", item["source"], item["destination_type"][0], item["destination"]]
    elif item.get("component") == "operator_policy":
        parts = ["operator-policies", item["vhost"], item["name"]]
    else:
        parts = [PATHS[entry.kind][0], *(item[member] for member in PATHS[entry.kind][1:])]
    return str(path_of(*parts))


def _declare(api: Api, entry: Entry) -> None:
    body = {name: entry.item[name] for name in ("type", "durable", "auto_delete", "internal", "routing_key", "arguments")
            if name in entry.item and (name != "type" or entry.kind == "exchanges")}
    api.call("POST" if entry.kind == "bindings" else "PUT", _path(entry), body)


def _delete_in_warren(api: Api, entries: list[Entry], refusals: dict[str, str]) -> None:
    """Warren itself refuses to delete a queue that has got a message or a consumer since the merge."""
    linked = {key_of(one["queue"]) for one in api.get("/api/consumers") if is_link_consumer(one)} \
        if any(entry.kind == "queues" for entry in entries) else set()
    for entry in sorted(entries, key=lambda entry: -KINDS.index(entry.kind)):
        try:
            query = "" if entry.kind != "queues" else "?if-empty=true" + ("" if key_of(entry.item) in linked else "&if-unused=true")
            api.find_and_delete(_path(entry) + query)
        except Refused as refused:
            if entry.kind in LOGINS or refused.status not in (400, 403, 409, 412):
                raise
            refusals[entry.key] = f"{entry.label()} ({refused.text})"
