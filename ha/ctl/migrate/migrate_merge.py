"""Decides which definitions to create, change and delete. It changes nothing on either broker.

It is a three-way merge. The base is what RabbitMQ had at the last copy of each definition, so a broker has changed a definition if
it differs from the base."""

import collections
import functools
import typing

from ..client.queue_names import NAME_MAX
from . import migrate_definitions, migrate_link
from .migrate_brokers import OWN_NAME, Item, Key, is_link_consumer, is_link_object, is_stream, key_of, length_of, setting_of, was_polled
from .migrate_definitions import Snapshot
from .migrate_entries import GENERATED_NAMES, KINDS, LOGINS, TOPOLOGY, Entry, entries_of, fingerprint

CREATE, CHANGE, DELETE = "create", "change", "delete"
# A record of the base is OWN, or a list of digests that can end with one of the marks.
OWN = ["own"]           # Warren had the object before its vhost was migrated.
FROM_WARREN = "warren"  # The migration has declared the object on RabbitMQ.
KEPT = "kept"           # RabbitMQ has deleted it while it was in use in Warren. It stays, also while they reconnect.
RESTORED = "restored"   # The migration has created the queue again after it was deleted in Warren.
BRIDGED_TYPES = ("direct", "topic", "fanout", "headers")    # of exchanges at which a proxy gets exactly its queue's messages
LEFT_QUEUES_MAX = 500   # copies of deleted queues in a vhost, from which on start --follow copies no new queue that a proxy can serve

Base = dict[str, list[str]]
Updates = dict[str, list[str] | None]   # None deletes a record.


class Change(typing.NamedTuple):
    action: str
    entry: Entry
    base: list[str] | None      # the record once the change is made


class History(typing.NamedTuple):
    """What a migration has recorded. Read it before the brokers, or another command's changes would look like those of users."""

    base: Base
    copied: set[str]            # the keys of what version 1.0 has copied; it has recorded no values
    granted: list[list[str]]    # the vhost and the user of each permission that the command has given itself in Warren


class Following(typing.NamedTuple):
    """What only `start --follow` tells a merge. With it, new queues are left to the links as far as possible."""

    bridged: typing.Collection[str] = ()    # the vhosts whose links bind proxies
    troubled: typing.Collection[Key] = ()   # the queues for which a link reports a problem, such as a proxy that was refused
    long_bare: typing.Collection[str] = ()  # the vhosts that have been among Merge.bare_vhosts for longer than a deletion takes


class Merge:
    """The changes that are due. `administrator` is the user who runs the command, if Warren knows one.

    A deleted queue, exchange or binding stays on the other broker. An application that deletes it when it stops can have declared it
    there, which leaves no trace. `is_ending` says that RabbitMQ must not keep any message."""

    def __init__(self, history: History, rabbit: Snapshot, warren: Snapshot, administrator: str | None, is_ending: bool = False,
                 following: Following | None = None) -> None:
        self.history, self.rabbit, self.warren, self.administrator = history, rabbit, warren, administrator
        self.is_ending, self.following = is_ending, following or Following()
        self.on_warren: list[Change] = []
        self.on_rabbitmq: list[Change] = []
        self.settled: Updates = {}              # records that change without a change on a broker
        self.conflicts: list[Change] = []       # changes of RabbitMQ that would undo a change on Warren
        self.doubtful: list[Change] = []        # deletions of what a moved application may have declared again in Warren
        self.filling: list[Change] = []         # deleted queues that Warren has, bound and without a reader
        self.protected: list[Change] = []       # changes that would lock the administrator out
        self.in_use: list[Entry] = []           # deleted on RabbitMQ, but with messages or clients on Warren
        self.abandoned: list[Entry] = []        # created and deleted in Warren, and unused on RabbitMQ, which keeps them
        self.postponed: list[Entry] = []        # absent from RabbitMQ while a part of it is down
        self.differing: list[Entry] = []        # changed or deleted only on Warren
        self.only_on_warren: list[Entry] = []
        self.reconciled: set[str] = set()       # the keys of queues and exchanges whose properties may differ
        self.put_off: list[Entry] = []          # new queues that are not copied, because of LEFT_QUEUES_MAX
        self._exported, self._wanted = entries_of(rabbit.whole), entries_of(rabbit.document)
        self._present, self._selected = entries_of(warren.whole), entries_of(warren.document)
        for vhost, user in history.granted:
            self._present.pop(fingerprint("permissions", {"vhost": vhost, "user": user}), None)
        self.bare_vhosts = self._find_bare_vhosts()
        self.vanishing = self.bare_vhosts - set(following.long_bare) if following else set()    # RabbitMQ seems to be deleting these.
        self._created: set[str] = set()
        self._carried: set[str] = set()         # changed or deleted in Warren
        self._declared: set[str] = set()        # on RabbitMQ
        for entry in sorted({**self._present, **self._wanted}.values(), key=lambda entry: KINDS.index(entry.kind)):
            self._decide(entry)
        if not rabbit.outage:
            self.settled.update(dict.fromkeys(history.base.keys() - self._exported.keys() - self._present.keys()))

    def login_changes(self) -> list[Change]:
        """Returns the changes that can revoke access, and need no other change."""
        return [change for change in self.on_warren if change.entry.kind in LOGINS and
                (change.action != CREATE or (change.entry.kind == "topic_permissions" and self._created.isdisjoint(change.entry.owners())))]

    def abandoned_queues(self) -> set[Key]:
        """Returns RabbitMQ's queues that are not copied, because they were deleted in Warren."""
        return {key_of(entry.item) for entry in self.abandoned if entry.kind == "queues"}

    def clashes(self) -> list[str]:
        """Describes the queues and exchanges that have other properties on Warren, and that the merge cannot replace."""
        return [migrate_definitions.describe_clash(entry, self._present[key]) for key, entry in self._wanted.items()
                if entry.kind in ("queues", "exchanges") and key not in self.reconciled and
                self._present.get(key, entry).digests != entry.digests]

    def _find_bare_vhosts(self) -> set[str]:
        """Returns the migrated vhosts in which not even the migration's user has permissions. RabbitMQ begins a deletion in that way."""
        permitted = {one["vhost"] for one in self.rabbit.whole.get("permissions") or []}
        return {one["name"] for one in self.rabbit.document["vhosts"]
                if one["name"] not in permitted and fingerprint("vhosts", one) in self.history.base}

    def _decide(self, entry: Entry) -> None:
        key = entry.key
        theirs, ours, base = self._wanted.get(key), self._present.get(key), self._base_of(entry)
        if not theirs and base and entry.kind in ("users", "user_limits"):
            theirs = self._exported.get(key)    # With --vhost, a user is no longer selected once it has lost its permissions.
        if theirs and ours:
            self._on_both(theirs, ours, base)
        elif self._is_left_to_proxy(entry, is_on_rabbitmq=bool(theirs)):
            pass
        elif theirs:
            self._absent_from_warren(theirs, base)
        elif key not in self._exported and key in self._selected and self._is_needed_on_rabbitmq(entry):
            self._declare(entry)
        elif key not in self._exported and base:
            self._absent_from_rabbitmq(entry, base)
        elif key not in self._exported and key in self._selected:
            self._new_on_warren(entry)

    def _base_of(self, entry: Entry) -> list[str] | None:
        """For what version 1.0 has copied, it assumes that no value has changed."""
        record = self.history.base.get(entry.key)
        if not self.history.base and entry.key in self.history.copied:
            record = self.settled[entry.key] = entry.digests
        return [digest for digest in record if digest not in (FROM_WARREN, KEPT, RESTORED)] if record and record != OWN else None

    def _is_from_warren(self, entry: Entry) -> bool:
        return FROM_WARREN in self.history.base.get(entry.key, ())

    def _is_kept(self, entry: Entry) -> bool:
        return KEPT in self.history.base.get(entry.key, ())

    def _is_first_copy(self, entry: Entry) -> bool:
        if entry.vhost is not None:
            return fingerprint("vhosts", {"name": entry.vhost}) not in self.history.base
        return not self.history.base or entry.kind == "vhosts" or self.rabbit.broker.vhosts is not None

    # --- new queues under start --follow ---

    def _is_left_to_proxy(self, binding: Entry, is_on_rabbitmq: bool) -> bool:
        """Returns True for a new binding of a queue whose copy is neither bound nor read. Such a copy does not fill."""
        if binding.kind != "bindings" or binding.vhost not in self.following.bridged or binding.key in self.history.base:
            return False
        name = _bound_queue(binding)
        queue = (self._exported if is_on_rabbitmq else self._present).get(binding.ends()[-1]) if name else None
        if not name or not queue or not self._proxy_serves(queue, [binding], is_on_rabbitmq):
            return False
        if is_on_rabbitmq:
            return name not in self._bound_on_warren and name not in self._read_on_warren
        return name not in self._bound_on_rabbitmq and name not in self._read_on_rabbitmq

    def _is_put_off(self, queue: Entry, is_on_rabbitmq: bool) -> bool:
        """Returns True for a new queue that a proxy serves, if its vhost has too many copies of deleted queues."""
        if queue.kind != "queues" or queue.vhost not in self.following.bridged or self._left_queues[queue.vhost] < LEFT_QUEUES_MAX:
            return False
        bindings = (self._rabbit_bindings if is_on_rabbitmq else self._warren_bindings).get(queue.key, [])
        return self._proxy_serves(queue, bindings, is_on_rabbitmq)

    def _proxy_serves(self, queue: Entry, bindings: list[Entry], is_on_rabbitmq: bool) -> bool:
        name = key_of(queue.item)
        snapshot, entries = (self.rabbit, self._exported) if is_on_rabbitmq else (self.warren, self._present)
        return name not in self.following.troubled and _can_have_proxy(queue, snapshot.queues.get(name, {})) and \
            all(entries[key].item["type"] in BRIDGED_TYPES for binding in bindings for key in binding.ends()[:-1] if key in entries)

    # --- both brokers have it ---

    def _on_both(self, theirs: Entry, ours: Entry, base: list[str] | None) -> None:
        if theirs.digests == ours.digests:
            if base != theirs.digests or self._is_kept(ours):
                self.settled[theirs.key] = theirs.digests
            if not self._created.isdisjoint(theirs.ends()):     # A replaced queue or exchange loses its bindings.
                self._create(theirs)
            if RESTORED in self.history.base.get(ours.key, ()) and self._would_fill(ours):
                self.filling.append(Change(DELETE, ours, theirs.digests))
        elif theirs.kind in ("queues", "exchanges"):
            self._redeclared(theirs, ours, base)
        elif base is None and self._is_first_copy(theirs):
            self.settled[theirs.key] = theirs.digests
            self.differing.append(ours)
        elif base is None:
            self.conflicts.append(Change(CHANGE, theirs, theirs.digests))
        else:
            self._merge_parts(theirs, ours, base)

    def _merge_parts(self, theirs: Entry, ours: Entry, base: list[str]) -> None:
        """A conflict in one part, such as a password, does not hold up another, such as a revoked tag."""
        record = [old if len({old, new, own}) == 3 else new for old, new, own in zip(base, theirs.digests, ours.digests)]
        merged = theirs.with_parts([ours.parts[at] if digest == base[at] else theirs.parts[at] for at, digest in enumerate(record)])
        if record != theirs.digests:
            self.conflicts.append(Change(CHANGE, theirs, theirs.digests))
        if merged.digests != ours.digests:
            self._carry(Change(CHANGE, merged, record), ours)
        elif record == theirs.digests:
            if base != theirs.digests:
                self.settled[theirs.key] = theirs.digests
            self.differing.append(ours)

    def _redeclared(self, theirs: Entry, ours: Entry, base: list[str] | None) -> None:
        if theirs.digests == base and ours.is_lasting() and is_stream(theirs.item) == is_stream(ours.item):
            self.reconciled.add(ours.key)
            self.differing.append(ours)
        elif ours.digests == base and not self._is_in_use(ours) and not self._has_own_parts(ours):
            self.reconciled.add(ours.key)
            self.on_warren.append(Change(CHANGE, theirs, theirs.digests))
            self._created.add(theirs.key)

    def _carry(self, change: Change, ours: Entry) -> None:
        if ours.kind == "users" and self._locks_out(change, ours):
            self.protected.append(change)
            return
        self.on_warren.append(change)
        self._carried.add(ours.key)

    def _locks_out(self, change: Change, user: Entry) -> bool:
        """A command on the local socket or with a token has no user of Warren, and then the last administrator is protected."""
        def is_administrator(entry: Entry) -> bool:
            return entry.kind == "users" and "administrator" in entry.parts[1]["tags"]

        is_demoted = change.action == DELETE or not is_administrator(change.entry)
        if user.item["name"] == self.administrator:
            return is_demoted or change.entry.digests[0] != user.digests[0]
        if not is_demoted or not is_administrator(user):
            return False
        demoted = {one.entry.key for one in self.on_warren if one.action == DELETE or not is_administrator(one.entry)} | {user.key}
        return not any(is_administrator(entry) for key, entry in self._present.items() if key not in demoted)

    # --- only RabbitMQ has it ---

    def _absent_from_warren(self, theirs: Entry, base: list[str] | None) -> None:
        owners = theirs.owners()
        if any(key not in self._present and key not in self._created for key in owners):
            return
        is_own = theirs.digests == base and self._is_from_warren(theirs)
        if is_own and self._is_abandoned(theirs):
            self.abandoned.append(theirs)
        elif base is None and self._is_put_off(theirs, is_on_rabbitmq=True):
            self.put_off.append(theirs)
        # A queue has to come back after it was deleted in Warren, because its messages need it, and so do its vhost and its exchanges.
        elif base is None or theirs.kind in ("vhosts", "queues", "exchanges") or not self._created.isdisjoint(owners):
            self._create(theirs, is_restored=theirs.kind == "queues" and theirs.digests == base)
        elif theirs.digests == base:
            self.differing.append(theirs)
        else:
            self.conflicts.append(Change(CHANGE, theirs, theirs.digests))

    def _create(self, theirs: Entry, is_restored: bool = False) -> None:
        self.on_warren.append(Change(CREATE, theirs, [*theirs.digests, *([RESTORED] if is_restored else [])]))
        self._created.add(theirs.key)

    def _is_abandoned(self, theirs: Entry) -> bool:
        """Returns True for a queue that Warren does not need back, and for an exchange that leads to no other queue."""
        if theirs.kind == "queues":
            key = key_of(theirs.item)
            may_have_messages = length_of(self.rabbit.queues[key]) or is_stream(theirs.item)    # Only a copy verifies a stream.
            return key not in self._read_on_rabbitmq and not (self.is_ending and may_have_messages)
        queues = {_bound_queue(binding) for binding in _bindings_behind(theirs, self._rabbit_bindings)} - {None}
        return theirs.kind == "exchanges" and queues <= self.abandoned_queues()

    # --- only Warren has it ---

    def _absent_from_rabbitmq(self, ours: Entry, base: list[str]) -> None:
        if ours.vhost in self.vanishing or any(key not in self._exported for key in ours.owners()):
            return      # It is deleted with its vhost, user, queue or exchange, or stays with it.
        if self._deletes_itself(ours):
            return      # RabbitMQ deletes it by itself once its clients have moved.
        if ours.kind == "topic_permissions" and self._may_have_ended_with_exchange(ours):
            self.differing.append(ours)
            if not self._is_kept(ours):
                self.settled[ours.key] = [*base, KEPT]
            return
        if not self.rabbit.outage and self._would_fill(ours):
            self.filling.append(Change(DELETE, ours, OWN))
        if self.rabbit.outage and (ours.kind in ("vhosts", *TOPOLOGY) or self.rabbit.outage.is_partition):
            self.postponed.append(ours)
        elif ours.kind == "queues" and not is_stream(ours.item) and self._serves_readers(ours) and ours.key in self._selected and \
                self._may_declare(ours):
            self._declare(ours)     # RabbitMQ's publishers may send to it by its name.
        elif self._is_kept(ours) or self._is_in_use(ours) or self._serves_readers(ours):
            self.in_use.append(ours)
            if not self._is_kept(ours) and (self._has_clients(ours) or self._serves_readers(ours)):
                self.settled[ours.key] = [*base, KEPT]
        elif ours.kind == "queues":
            self.doubtful.append(Change(DELETE, ours, OWN))
        elif ours.digests != base or self._has_own_parts(ours) or self._limits_own_permission(ours):
            self.conflicts.append(Change(DELETE, ours, OWN))
        elif ours.kind in TOPOLOGY:
            self.doubtful.append(Change(DELETE, ours, OWN))
        else:
            self._carry(Change(DELETE, ours, None), ours)

    def _limits_own_permission(self, ours: Entry) -> bool:
        """Returns True for a topic permission whose user keeps another permission in Warren than on RabbitMQ.

        Without the topic permission, that user could do what neither broker has allowed."""
        if ours.kind != "topic_permissions":
            return False
        key = fingerprint("permissions", ours.item)
        if key not in self._present or key in self._carried:
            return False
        return key not in self._exported or self._exported[key].digests != self._present[key].digests

    def _may_have_ended_with_exchange(self, topic_permission: Entry) -> bool:
        """RabbitMQ 4 deletes it with its exchange, which stays in Warren. Without it, the user could use every topic there.

        The migration may have declared the exchange again since then, and so may the clients of one that deletes itself."""
        name = topic_permission.item["exchange"]
        key = fingerprint("exchanges", {"vhost": topic_permission.vhost, "name": name})
        if name.startswith("amq.") or key not in self._present:
            return False
        return self._is_kept(topic_permission) or key not in self._exported or not self._exported[key].is_lasting() or \
            (topic_permission.vhost, name) not in self._exchanges_of_rabbitmq_users

    def _new_on_warren(self, ours: Entry) -> None:
        if ours.kind not in TOPOLOGY:
            self.only_on_warren.append(ours)
        elif self._is_first_copy(ours):
            if fingerprint("vhosts", {"name": ours.vhost}) in self._wanted:
                self.settled[ours.key] = OWN
        elif ours.key not in self.history.base and not self.rabbit.outage and self._may_declare(ours):
            if self._is_put_off(ours, is_on_rabbitmq=False):
                self.put_off.append(ours)
            else:
                self._declare(ours)

    def _declare(self, ours: Entry) -> None:
        self.on_rabbitmq.append(Change(CREATE, self._selected[ours.key], [*ours.digests, FROM_WARREN]))
        self._declared.add(ours.key)

    def _is_needed_on_rabbitmq(self, ours: Entry) -> bool:
        """A queue or an exchange that a broker deletes by itself is declared there for as long as Warren's clients use it."""
        if ours.kind not in TOPOLOGY or self.rabbit.outage or self._is_first_copy(ours) or \
                any(key not in self._wanted and key not in self._declared for key in ours.owners()):
            return False
        if ours.kind == "bindings":
            return not self._declared.isdisjoint(ours.owners())
        if ours.item["name"].startswith(GENERATED_NAMES) or not self._deletes_itself(ours):
            return False
        if ours.kind == "queues":
            return self._has_clients(ours) or (was_polled(self._listed(ours)) and key_of(ours.item) not in self._expiring)
        return any(binding.item["source"] == ours.item["name"] for binding in self._warren_bindings.get(ours.key, ()))

    def _deletes_itself(self, ours: Entry) -> bool:
        return not ours.is_lasting() or (ours.kind == "queues" and setting_of(self._listed(ours), "expires") is not None)

    def _may_declare(self, ours: Entry) -> bool:
        if self._deletes_itself(ours) or (ours.kind == "queues" and ours.item["name"].startswith(GENERATED_NAMES)):
            return False
        return all(key in self._wanted or key in self._declared for key in ours.owners())

    # --- what a deletion would destroy ---

    def _listed(self, queue: Entry) -> Item:
        return self.warren.queues.get(key_of(queue.item), {})

    def _is_in_use(self, ours: Entry) -> bool:
        if ours.kind == "queues":
            return _may_have_messages(self._listed(ours)) or self._has_clients(ours)
        if ours.kind == "exchanges":
            # The bindings of a queue that RabbitMQ has deleted, and that Warren keeps, are still needed.
            return key_of(ours.item) in self._delaying or any(
                end not in self._exported and end != ours.key
                for binding in self._warren_bindings.get(ours.key, ()) if binding.item["destination_type"] == "queue"
                for end in binding.ends())
        name = ours.item.get("name")
        return ours.kind == "vhosts" and (any(_may_have_messages(queue) for key, queue in self.warren.queues.items() if key[0] == name) or
                                          any(key[0] == name for key in self._delaying) or self._has_clients(ours))

    def _has_clients(self, ours: Entry) -> bool:
        if ours.kind == "queues":
            return bool((self._listed(ours).get("consumers") or 0) > self._link_consumers.count(key_of(ours.item)))
        return ours.kind == "vhosts" and any(client["vhost"] == ours.item["name"] for client in self.warren.broker.clients())

    def _serves_readers(self, ours: Entry) -> bool:
        """Returns True for a queue that is consumed from or was polled in Warren, and for an exchange or a binding that leads to one."""
        if ours.kind == "queues":
            return key_of(ours.item) in self._read_on_warren
        return ours.kind in TOPOLOGY and any(_bound_queue(binding) in self._read_on_warren
                                             for binding in _bindings_behind(ours, self._warren_bindings))

    def _would_fill(self, ours: Entry) -> bool:
        """Returns True for a lasting queue that is bound in Warren, and that is read on neither broker."""
        if ours.kind != "queues" or self._deletes_itself(ours):
            return False
        name = key_of(ours.item)
        return name in self._bound_on_warren and name not in self._read_on_warren and name not in self._read_on_rabbitmq

    def _has_own_parts(self, ours: Entry) -> bool:
        """Returns True if a vhost has contents, or a queue or an exchange has bindings, that were not copied from RabbitMQ."""
        parts = self._warren_bindings.get(ours.key, []) if ours.kind in ("queues", "exchanges") else []
        if ours.kind == "vhosts":
            parts = [entry for entry in self._present.values() if entry.vhost == ours.item["name"] and entry.kind not in LOGINS]
        return any(self._base_of(entry) != entry.digests for entry in parts)

    @functools.cached_property
    def _left_queues(self) -> collections.Counter[str | None]:
        """Counts, by vhost, the copied queues that only one broker still has."""
        return collections.Counter(entry.vhost for key, entry in {**self._present, **self._exported}.items() if entry.kind == "queues" and
                                   (key in self._present) != (key in self._exported) and self.history.base.get(key, OWN) != OWN)

    @functools.cached_property
    def _exchanges_of_rabbitmq_users(self) -> set[Key]:
        return {key_of(one) for one in self.rabbit.broker.listing("/api/exchanges") if one.get("user_who_performed_action") != OWN_NAME}

    @functools.cached_property
    def _link_consumers(self) -> list[tuple[str, str]]:
        return [key_of(one["queue"]) for one in self.warren.broker.consumers() if is_link_consumer(one)]

    @functools.cached_property
    def _read_on_warren(self) -> set[Key]:
        return _read_queues(self.warren)

    @functools.cached_property
    def _read_on_rabbitmq(self) -> set[Key]:
        return _read_queues(self.rabbit)

    @functools.cached_property
    def _bound_on_warren(self) -> set[Key | None]:
        return {_bound_queue(entry) for entry in self._present.values() if entry.kind == "bindings"}

    @functools.cached_property
    def _bound_on_rabbitmq(self) -> set[Key | None]:
        return {_bound_queue(entry) for entry in self._exported.values() if entry.kind == "bindings"}

    @functools.cached_property
    def _expiring(self) -> set[tuple[str, str]]:
        return migrate_link.expiring_queues(self.warren.broker.api)

    @functools.cached_property
    def _delaying(self) -> set[tuple[str, str]]:
        return {key_of(exchange) for exchange in self.warren.broker.delaying_exchanges()}

    @functools.cached_property
    def _warren_bindings(self) -> dict[str, list[Entry]]:
        return _bindings_by_end(self.warren)

    @functools.cached_property
    def _rabbit_bindings(self) -> dict[str, list[Entry]]:
        return _bindings_by_end(self.rabbit)


def _may_have_messages(queue: Item) -> bool:
    """A queue that is down has no count."""
    return bool(queue.get("messages") != 0 or queue.get("messages_dlx"))


def _can_have_proxy(queue: Entry, listed: Item) -> bool:
    """A queue that delays messages must do so on the broker where they are, and the copy of an expiring queue ends by itself."""
    delays = setting_of(listed, "message-ttl") is not None and setting_of(listed, "dead-letter-exchange") is not None
    return queue.is_lasting() and not is_stream(queue.item) and not delays and setting_of(listed, "expires") is None and \
        len((migrate_link.PROXY_PREFIX + queue.item["name"]).encode(errors="replace")) <= NAME_MAX


def _bound_queue(binding: Entry) -> Key | None:
    """Returns None for a binding between exchanges."""
    return (binding.item["vhost"], binding.item["destination"]) if binding.item["destination_type"] == "queue" else None


def _bindings_behind(entry: Entry, bindings: dict[str, list[Entry]]) -> typing.Iterator[Entry]:
    """Yields the bindings that a message can pass from an exchange or a binding on, except behind a built-in exchange."""
    waiting, reached = [entry] if entry.kind == "bindings" else list(bindings.get(entry.key, ())), {entry.key}
    while waiting:
        binding = waiting.pop()
        yield binding
        if not _bound_queue(binding) and not binding.item["destination"].startswith("amq.") and binding.ends()[-1] not in reached:
            reached.add(binding.ends()[-1])
            waiting += bindings.get(binding.ends()[-1], ())


def _read_queues(snapshot: Snapshot) -> set[Key]:
    """Returns the queues that applications consume from or have polled."""
    return {*(key_of(one["queue"]) for one in snapshot.broker.consumers() if not is_link_consumer(one)),
            *(key for key, queue in snapshot.queues.items() if was_polled(queue))}


def _bindings_by_end(snapshot: Snapshot) -> dict[str, list[Entry]]:
    """Unlike an export, the listing has the bindings of exclusive queues."""
    found: dict[str, list[Entry]] = {}
    for item in snapshot.broker.listing("/api/bindings"):
        if item["source"] and not is_link_object(item):
            binding = Entry("bindings", item)
            for end in binding.ends():
                found.setdefault(end, []).append(binding)
    return found
