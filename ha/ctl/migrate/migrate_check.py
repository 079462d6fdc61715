"""Finds what would fail or behave differently after a migration. It changes nothing on either broker."""

import typing
import urllib.parse

from ..cli.call import Call
from ..cli.outcome import Failure
from ..client.api import path_of
from ..server.plugins import BUILT_IN
from ..topology import definitions
from ..version import LEVEL_OF_VERSION_1_1
from . import migrate_changes, migrate_clients, migrate_definitions, migrate_limits, migrate_link
from .migrate_brokers import OWN_NAME, Broker, Item, Key, Rabbit, is_stream, key_of, length_of, named, setting_of
from .migrate_definitions import VERSION_KEYS, Snapshot
from .migrate_entries import TOPOLOGY, fingerprint
from .migrate_findings import CONFLICT, NOTE, RISK, Finding, about, refuse, risk
from .migrate_merge import CREATE, DELETE, Following, History, Merge
from .migrate_state import Store
from .migrate_stream_client import StreamRefused, reading

MESSAGE_OVERHEAD = 200      # bytes for a message's properties and index entry, which RabbitMQ's figures leave out
SAMPLE_CHUNKS = 20          # RabbitMQ does not report the size of a stream
IGNORED_SETTINGS = ("queue-mode", "queue-version", "max-in-memory-length", "max-in-memory-bytes", "stream-filter-size-bytes",
                    "ha-sync-mode", "ha-promote-on-failure", "ha-promote-on-shutdown", "shards-per-node")
LOOPBACK = ("localhost", "127.", "::1")


def keys_where(queues: dict[Key, Item], test: typing.Callable[[Item], typing.Any]) -> list[str]:
    return [named(key) for key, queue in queues.items() if test(queue)]


class Plan:
    """What a migration or a rollback would copy at this moment. `missing` has the definitions to import into the target."""

    def __init__(self, history: History, rabbit: Rabbit, warren: Broker, administrator: str | None, is_forward: bool,
                 is_ending: bool = False, following: Following | None = None) -> None:
        old, new = (Snapshot(broker, migrate_limits.current_queues) for broker in (rabbit, warren))
        source, target = (old, new) if is_forward else (new, old)
        self.merge = Merge(history, old, new, administrator, is_ending and is_forward, following)
        self.queues, self.target_queues, self.present = source.queues, dict(target.queues), target.whole
        self.document, self.links = source.document, source.links
        self.vhosts = [vhost["name"] for vhost in old.document["vhosts"]]
        self.moved = {key_of(queue): self.queues[key_of(queue)] for queue in self.document["queues"]}
        self.findings = [Finding(CONFLICT, text) for text in self.merge.clashes()]
        self.missing = self._to_warren() if is_forward else self._to_rabbitmq()

    def _to_warren(self) -> Item:
        """Also takes the queues that are about to be replaced, or are not copied, out of the plan."""
        for action, entry, _ in self.merge.on_warren:
            if entry.kind == "queues" and action != CREATE:
                self.target_queues.pop(key_of(entry.item), None)
        for key in self.merge.abandoned_queues():
            self.moved.pop(key, None)
        return {**{key: self.document[key] for key in VERSION_KEYS if key in self.document},
                **migrate_changes.import_of(self.merge.on_warren)}

    def _to_rabbitmq(self) -> Item:
        """A rollback replaces no queue, and restores no binding that was deleted on RabbitMQ."""
        self.findings += [Finding(CONFLICT, f"{entry.label()} was declared again on RabbitMQ with other properties; delete it in Warren")
                          for action, entry, _ in self.merge.on_warren if action != DELETE and entry.key in self.merge.reconciled]
        unbound = {entry.key for action, entry, _ in (*self.merge.on_warren, *self.merge.doubtful) if action == DELETE}
        missing = migrate_definitions.missing(self.document, self.present, TOPOLOGY)
        return {**missing, "bindings": [one for one in missing["bindings"] if fingerprint("bindings", one) not in unbound]}

    def check_import(self, call: Call) -> bool:
        """Asks Warren what it would refuse, and takes what it does not support out of the plan. Returns False after a refusal."""
        try:
            absent = definitions.check_whole(call, self.missing) if definitions.total_of(self.missing) else []
        except Failure as failure:
            if not failure.text.endswith("Nothing was imported"):
                raise
            self.findings += [Finding(CONFLICT, f"Warren refuses a definition: {line}") for line in failure.text.splitlines()[:-1]]
            return False
        self.findings += [Finding(RISK, f"{named(key_of(one))} is left out of the {one['kind']}: {one['reason']}", kind="unsupported")
                          for one in absent]
        self.missing = migrate_definitions.without(self.missing, {(one["vhost"], one["kind"][:-1], one["name"]) for one in absent})
        for one in absent:
            self.missing[one["kind"]] = [entry for entry in self.missing[one["kind"]]
                                         if (entry.get("vhost"), entry.get("name")) != key_of(one)]
        return True

    def refuse_unless_safe(self, accepted: set[str], kinds: typing.Collection[str] = (), outcome: str = "Nothing was changed.") -> None:
        """`accepted` has the fingerprints of the risks that were accepted earlier, and `kinds` the kinds that are accepted now."""
        refuse([one for one in self.findings
                if one.severity == CONFLICT or (one.severity == RISK and one.kind not in kinds and one.fingerprints() - accepted)], outcome)


def check_level(warren: Broker) -> None:
    if (warren.api.find("/api/cluster/members") or {}).get("level", 0) < LEVEL_OF_VERSION_1_1:
        raise Failure(f"{warren.api.url} is not a Warren cluster of version 1.1 or later; upgrade all its nodes first")


def check_pair(rabbit: Rabbit, warren: Broker, chosen: list[str]) -> None:
    """Raises a Failure if there can be no migration between the two. `chosen` has the vhosts on the command line."""
    for vhost in sorted(set(chosen) - set(rabbit.vhost_names())):
        raise Failure(f"RabbitMQ has no vhost '{vhost}'")
    if rabbit.api.exchange("GET", "/api/cluster/members")[0] == 200:
        raise Failure(f"{rabbit.api.url} is a Warren cluster; give RabbitMQ's management URL, and Warren's with --url")
    check_level(warren)
    rabbit.check_amqp()


def check_names(rabbit: Rabbit, store: Store) -> None:
    """Raises a Failure if the names that a new migration takes over, and deletes at its end, are in use."""
    if rabbit.api.find(path_of("users", OWN_NAME)):
        raise Failure(f"RabbitMQ already has the user '{OWN_NAME}'. If another Warren cluster is migrating from it, finish that migration "
                      "first. Otherwise delete the user, and log in as another administrator")
    if store.is_foreign():
        raise Failure(f"Warren's vhost '{OWN_NAME}' has queues, but a migration needs that name for itself; delete the vhost first")


def risks_to_warren(plan: Plan, rabbit: Rabbit, is_copied: typing.Callable[[Key], bool]) -> list[Finding]:
    """What could lose messages on the way. `is_copied` tells whether this migration has begun to copy a stream."""
    streams = {key: queue for key, queue in plan.moved.items() if is_stream(queue)}
    return [
        *about(CONFLICT, "streams need the stream protocol; run rabbitmq-plugins enable rabbitmq_stream on RabbitMQ",
               [] if rabbit.stream_port else map(named, streams)),
        *about(CONFLICT, "these streams already have messages in Warren, so their history cannot come first; delete them in Warren",
               (named(key) for key in streams if plan.target_queues.get(key, {}).get("next_offset") and not is_copied(key))),
        *risk("redelivery", "RabbitMQ counts a delivery whenever the link reconnects, and can discard messages of these queues at their "
                            "delivery limit; remove the limit there (-1 in RabbitMQ 4), or set dead-letter-strategy at-least-once with "
                            "overflow reject-publish",
              keys_where(plan.moved, lambda queue: migrate_limits.loses_returned_messages(queue) and not migrate_limits.is_lifted(queue))),
        *about(NOTE, "RabbitMQ's default delivery limit is lifted for these queues during the migration, and applies in Warren",
               keys_where(plan.moved, migrate_limits.is_lifted))]


def risks_of_import(plan: Plan, warren: Broker) -> list[Finding]:
    """What the limits that Warren would have after the import could discard, of its own messages and of the moved ones."""
    filled = {key: queue for key, queue in plan.target_queues.items() if queue.get("messages") != 0 or queue.get("messages_dlx")}
    future = plan.target_queues
    if any(plan.missing[kind] for kind in ("queues", "policies", "parameters")):
        future = migrate_limits.after_import(warren, plan.missing, {
            **{key_of(queue): plan.moved[key_of(queue)] for queue in plan.missing["queues"]},
            **{key: queue for key, queue in plan.target_queues.items() if key in filled or key in plan.moved}})
    changed = {key: queue for key, queue in future.items()
               if key in filled and queue[migrate_limits.POLICY] != filled[key][migrate_limits.POLICY]}
    return [*risk("limits", "a copied policy could discard messages that are already in Warren; consume them first, or narrow the policy",
                  _stricter(filled, changed)),
            *risks_of_limits(plan.moved, future, warren)]


def risks_of_limits(moved: dict[Key, Item], there: dict[Key, Item], target: Broker) -> list[Finding]:
    """What the target's queues, `there`, could discard of the moved messages."""
    def overflows(queue: Item) -> bool:
        """The link cannot make RabbitMQ wait where it would drop the oldest messages."""
        other = known.get(key_of(queue))
        return other is not None and not is_stream(queue) and length_of(queue) > 0 and migrate_limits.drops_head(other) and \
            any((queue.get(column) or 0) + (other.get(column) or 0) > migrate_limits.limit_of(other, key)
                for column, key in zip(("messages", "message_bytes"), migrate_limits.LENGTHS))

    unknown = {key for key, queue in moved.items() if any(migrate_limits.POLICY not in side for side in (queue, there.get(key, queue)))}
    known = {key: queue for key, queue in there.items() if key not in unknown}
    return [*risk("limits", "RabbitMQ does not report the current policies of these queues; check that they are running, and that it "
                            "collects statistics", map(named, unknown)),
            *risk("limits", f"{target.title} could discard moved messages, because these settings are stricter there; change the policies",
                  _stricter(moved, known)),
            *risk("limits", "RabbitMQ would drop messages, because those of both brokers exceed the length limit; consume some first",
                  keys_where(moved, overflows) if isinstance(target, Rabbit) else []),
            *about(NOTE, "these queues have no delivery limit in Warren, and get RabbitMQ's default of 20; a policy there with "
                         "delivery-limit -1 removes it",
                   (named(key) for key in moved.keys() & known.keys() if migrate_limits.gains_default_limit(moved[key], known[key])))]


def _stricter(old: dict[Key, Item], new: dict[Key, Item]) -> list[str]:
    return [f"{setting} of {named(key)}" for key in old.keys() & new.keys()
            for setting in migrate_limits.stricter_settings(old[key], new[key])]


def order_notes(plan: Plan) -> list[Finding]:
    def has_newer(queue: Item) -> bool:
        return not is_stream(queue) and length_of(queue) > 0 and length_of(plan.target_queues.get(key_of(queue), {})) > 0

    is_version_4 = not plan.document.get("rabbit_version", "3.").startswith("3.")
    return [*about(NOTE, "the backlog arrives after the messages that the target already has", keys_where(plan.moved, has_newer)),
            *about(NOTE, "newer messages with a higher priority overtake the backlog",
                   keys_where(plan.moved, lambda queue: setting_of(queue, "max-priority") or
                              (is_version_4 and queue.get("type") == "quorum")))]


def exchange_binding_notes(plan: Plan) -> list[Finding]:
    """The link follows routes only through fanout exchanges, and only from exchanges of the standard types."""
    documents = plan.document, plan.present
    fanouts = {key_of(one) for document in documents for one in document["exchanges"] if one["type"] == "fanout"}
    special = {key_of(one) for document in documents for one in document["exchanges"] if one["type"].startswith("x-")}
    return about(NOTE, "a new binding to an exchange that is not a fanout, or to any exchange from one of a plugin's type, gets the other "
                       "broker's messages only once start has copied it, so keep start --follow running for these vhosts",
                 (one["vhost"] for document in documents for one in document["bindings"] if one["destination_type"] == "exchange" and
                  one["vhost"] in plan.vhosts and
                  ((one["vhost"], one["destination"]) not in fanouts or (one["vhost"], one["source"]) in special)))


def differences(plan: Plan, rabbit: Rabbit, warren: Broker) -> list[Finding]:
    """What works, but not as it does on RabbitMQ."""
    plugins = {name for node in rabbit.api.get("/api/nodes") for name in node.get("enabled_plugins", [])}
    overview, clients = rabbit.api.get("/api/overview"), rabbit.clients()
    listeners = {listener["protocol"] for listener in warren.api.get("/api/overview")["listeners"]}
    users = {user["name"] for user in plan.document["users"]}
    quorum = keys_where(plan.moved, lambda queue: queue.get("type") == "quorum" and key_of(queue) not in plan.target_queues)
    ignored = [f"{key} of {named(key_of(queue))}" for queue in plan.moved.values() for key in IGNORED_SETTINGS if setting_of(queue, key)]
    return [
        *about(NOTE, "Warren does not have these plugins", plugins - BUILT_IN.keys()),
        *about(NOTE, "configure these plugins in Warren, because their settings are not copied",
               (name for name in plugins if name.startswith("rabbitmq_auth_") or name == "rabbitmq_event_exchange")),
        *about(NOTE, "Warren has no listener for these protocols",
               {listener["protocol"] for listener in overview.get("listeners", [])} - listeners - {"clustering", "http/prometheus"}),
        *about(NOTE, "retained MQTT messages are not copied", plugins & {"rabbitmq_mqtt"}),
        *about(NOTE, "a key can map to another queue of these hash exchanges, so messages with one key can overtake each other",
               (named(key_of(one)) for one in plan.document["exchanges"] if one["type"] in ("x-consistent-hash", "x-modulus-hash"))),
        *about(NOTE, "these arguments and policy keys have no effect in Warren", ignored),
        *about(NOTE, "ha-mode sets the number of replicas in these policies, and a count of two becomes three",
               (named(key_of(one)) for one in plan.document["policies"] if "ha-mode" in one["definition"])),
        *about(NOTE, "these quorum queues keep RabbitMQ 4's defaults; set quorum_queue.rabbitmq_defaults to give them to new ones too",
               quorum if int(overview["rabbitmq_version"].split(".")[0]) >= 4 else []),
        *about(NOTE, "the TTL of a message starts again when it is moved",
               keys_where(plan.moved, lambda queue: setting_of(queue, "message-ttl"))),
        *about(NOTE, "while one of these exclusive queues is full, RabbitMQ dead-letters a copy of a moved publisher's message at each "
                     "attempt of the link; move their consumers before or with their publishers",
               keys_where(plan.queues, lambda queue: queue.get("exclusive") and setting_of(queue, "overflow") == "reject-publish-dlx")),
        *about(NOTE, "these streams get other offsets; consumers that keep an offset outside the broker must start at a timestamp, and "
                     "named publishers start at sequence 0", keys_where(plan.moved, is_stream)),
        *about(NOTE, "these shovels and upstreams are created by migrate finish", (named(key_of(link)) for link in plan.links)),
        *about(NOTE, "these clients do not log in as internal users, so Warren needs their authentication backend",
               (migrate_clients.describe(client) for client in clients if client.get("user") not in users)),
        *about(NOTE, "these clients have to move to Warren", migrate_clients.grouped(map(migrate_clients.describe, clients))),
        *migrate_clients.must_move_together(rabbit, warren, plan.queues, plan.target_queues),
        *exchange_binding_notes(plan), *order_notes(plan)]


def disk_bytes(plan: Plan, rabbit: Rabbit) -> tuple[int, list[Finding]]:
    """Estimates the space for one replica of everything."""
    total, unknown = 0, []
    for key, queue in plan.moved.items():
        if not is_stream(queue):
            total += (queue.get("message_bytes") or 0) + length_of(queue) * MESSAGE_OVERHEAD
        elif (size := _message_size(rabbit, key)) is None:
            unknown.append(named(key))
        else:
            total += round(size * length_of(queue))
    return total, about(NOTE, "the estimate of the disk space leaves out these streams, which this user cannot read", unknown)


def _message_size(rabbit: Rabbit, key: Key) -> float | None:
    if not rabbit.stream_port:
        return None
    try:
        with reading(rabbit, key) as reader:
            entries = [(len(entry), count) for chunk in reader.chunks(None, SAMPLE_CHUNKS) for entry, count in chunk.entries]
    except Failure as failure:
        if isinstance(failure.__cause__, StreamRefused):
            return None
        raise
    return sum(size for size, _ in entries) / max(sum(count for _, count in entries), 1)


def disk_risks(needed_bytes: int, warren: Broker) -> list[Finding]:
    return risk("capacity", "these nodes have less free disk space than one replica of the messages needs",
                (node["name"] for node in warren.api.get("/api/nodes")
                 if node.get("disk_free") and node["disk_free"] - (node.get("disk_free_limit") or 0) < needed_bytes))


def connection_risks(plan: Plan, rabbit: Rabbit, store: Store, is_forward: bool) -> list[Finding]:
    """Checks that RabbitMQ has room for the links and shovels that do not exist yet."""
    links, shovels = store.listing(migrate_link.LINK), store.listing(migrate_link.SHOVEL)
    new = [vhost for vhost in plan.vhosts if migrate_link.link_name(vhost) not in links] * migrate_clients.LINK_CONNECTIONS
    if not is_forward:
        new += [key[0] for key, queue in plan.moved.items() if is_stream(queue) and migrate_link.shovel_name(key) not in shovels]
    # The shovels of version 1.0 are about to give up their connections.
    return migrate_clients.connection_risks(rabbit, new, may_probe=all(map(migrate_link.is_return, shovels.values())))


def address_notes(rabbit: Rabbit, warren: Broker) -> list[Finding]:
    """Until a link runs, only the address can show that the nodes will not reach the management API."""
    url = rabbit.management_url or rabbit.api.url
    is_local = (urllib.parse.urlsplit(url).hostname or "").startswith(LOOPBACK) and not warren.api.host.startswith(LOOPBACK)
    return about(NOTE, "Warren's nodes need RabbitMQ's management API, and may not reach it at this address; pass another one with "
                       "--management-url", [url] if is_local else [])
