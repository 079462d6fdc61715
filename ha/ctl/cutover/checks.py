"""Finds, before the pause, whatever would break the cut-over's promise, and estimates the pause."""

import contextlib
import time
import typing

from ..cli.call import Call
from ..cli.outcome import Failure
from ..migrate import migrate_check, migrate_limits, migrate_scheduled, migrate_streams
from ..migrate.migrate_brokers import (MQTT_QUEUES, OWN_NAME, Broker, Item, Key, Rabbit, is_stream, is_temporary, key_of, length_of, named,
                                       setting_of)
from ..migrate.migrate_check import keys_where
from ..migrate.migrate_clients import describe, grouped
from ..migrate.migrate_findings import CONFLICT, NOTE, Finding, about, risk
from ..migrate.migrate_state import Store
from . import differences, fence, link_plan, proof, round_trip, topology, unreadable
from .pair import about_unlisted, clients_of, counts, lasting_queues, streams_among

# The estimate uses the rates of a busy machine with two cores.
FIXED_S, QUEUE_S, CLIENT_S = 2.0, 0.04, 0.005
MESSAGES_PER_S, BYTES_PER_S = 5000, 20e6
SAFE_EXPIRY_MIN = 10    # This outlasts a failover and a restart of a node.


class Facts(typing.NamedTuple):
    """What both brokers show. `queues` and `clients` are those of the source in the vhosts that move."""

    source: str
    target: str
    queues: dict[Key, Item]
    counts: dict[Key, int]              # of the lasting queues
    delaying: set[Key]
    clients: list[Item]
    target_queues: dict[Key, Item]
    target_clients: list[Item] = []
    other_clients: list[Item] = []      # in vhosts that do not move, if HAProxy switches them too
    ready: dict[Key, int] = {}          # the backlogs of temporary queues
    users: set[str] = set()             # the source's internal users
    backends: list[str] = []            # its plugins for other users
    offset_readers: set[Key] = set()    # the streams that have AMQP consumers
    begun_streams: set[Key] = set()
    has_stream_port: bool = True
    has_outage: bool = False
    half_messages: list[Item] = []
    sealed: set[str] = set()            # the source's vhosts that admit no connection
    unpermitted: set[str] = set()       # the vhosts in which no user has permissions on either broker
    reached: set[Key] = set()           # the queues to which scheduled messages are routed
    plugin_exchanges: set[Key] = set()  # RabbitMQ's delayed exchanges
    uncounted: set[Key] = set()         # the queues with only RabbitMQ's statistics, which show 0 for seconds after a queue was filled


class Plan(typing.NamedTuple):
    findings: list[Finding]
    messages: int
    scheduled: int
    pause_s: float
    rows: list[Item]


def plan_of(facts: Facts) -> Plan:
    """Decides from the facts alone."""
    moved = {key: max(count, 0) for key, count in facts.counts.items() if key not in facts.delaying}
    size = sum(facts.queues[key].get("message_bytes") or 0 for key in moved)
    pause_s = FIXED_S + QUEUE_S * len(facts.counts) + CLIENT_S * len(facts.clients) + \
        max(sum(moved.values()) / MESSAGES_PER_S, size / BYTES_PER_S)
    rows = [{"vhost": key[0], "queue": key[1], "messages": _known_count(facts, key),
             "plan": "copy ahead" if is_stream(queue) else "ends with its clients" if is_temporary(queue) else
             "move when due" if key in facts.delaying else "move in the pause"} for key, queue in sorted(facts.queues.items())]
    return Plan([*_about_clients(facts), *_about_queues(facts), *_about_schedules(facts), *_about_streams(facts)],
                sum(moved.values()), sum(max(facts.counts[key], 0) for key in facts.delaying), pause_s, rows)


def _known_count(facts: Facts, key: Key) -> int | None:
    count = facts.counts.get(key, facts.queues[key].get("messages"))
    return None if count is None or count < 0 or (count == 0 and key in facts.uncounted) else count


def _about_clients(facts: Facts) -> list[Finding]:
    def listed(clients: typing.Iterable[Item]) -> list[str]:
        return grouped(map(describe, clients))

    source, target = facts.source, facts.target
    return [
        *about(CONFLICT, "a node is down or cut off; start it, or remove it from its cluster", ["RabbitMQ"] if facts.has_outage else []),
        *about(CONFLICT, f"these vhosts admit no connection to {source}; unless a cut-over has moved them, clear their max-connections",
               facts.sealed),
        *risk("access", f"no user has permissions in these vhosts; if an earlier cut-over has closed {source}, import the permissions "
                        "that warrenctl migrate cutover --abort names", facts.unpermitted & {vhost for vhost, _ in facts.queues}),
        *risk("clients", f"these clients already use {target}, so their messages would mix with the backlog; stop them",
              listed(facts.target_clients)),
        *risk("clients", "HAProxy would also switch these clients, whose vhosts do not move; move those vhosts too",
              listed(facts.other_clients)),
        *risk("access", f"deleting permissions does not keep the users of other authentication backends out of {source}; make sure that "
                        f"they reach it only through --haproxy, or stop them, and configure their backend in {target}",
              [*facts.backends, *listed(one for one in facts.clients if one.get("user") not in (*facts.users, link_plan.LOCAL_USER))]),
        *risk("unsupported", "messages move over AMQP 0-9-1, so a backlog of these clients loses the fields that only AMQP 1.0 has; let "
                             "the consumers empty their queues",
              listed(one for one in facts.clients if str(one.get("protocol")).replace("-", ".").endswith("AMQP 1.0"))),
        *about(NOTE, "Kafka's group offsets are not copied for these clients",
               listed(one for one in facts.clients if "kafka" in str(one.get("protocol")).lower()))]


def _about_queues(facts: Facts) -> list[Finding]:
    lasting = lasting_queues(facts.queues)
    return [
        *about(CONFLICT, "these queues are down", (named(key) for key, count in facts.counts.items() if count < 0)),
        *risk("leftovers", "these exclusive or auto-delete queues have a backlog, which is deleted with their clients' connections; let "
                           "the consumers empty them", (named(key) for key, count in facts.ready.items() if count)),
        *risk("leftovers", f"these queues already have messages in {facts.target}, which would come before the backlog; consume or purge "
                           "them there",
              (named(key) for key in lasting.keys() - facts.delaying if length_of(facts.target_queues.get(key, {})))),
        *risk("leftovers", "these vhosts have open half messages; commit or roll back their transactions",
              (one["vhost"] for one in facts.half_messages)),
        *risk("limits", f"these queues expire in less than {SAFE_EXPIRY_MIN} minutes, so a long pause deletes them with their messages; "
                        "raise their expiry",
              keys_where(lasting, lambda queue: migrate_limits.limit_of(queue, "expires") < SAFE_EXPIRY_MIN * 60000)),
        *risk("redelivery", "each interruption of the move counts as a delivery, and can discard messages of these queues at their "
                            "delivery limit; remove the limit, or set dead-letter-strategy at-least-once with overflow reject-publish",
              keys_where(lasting, lambda queue: migrate_limits.loses_returned_messages(queue) and
                         not (queue.get("is_on_rabbitmq") and migrate_limits.is_lifted(queue)) and
                         (queue.get("is_on_rabbitmq") or setting_of(queue, "delivery-limit") is not None))),
        *risk("unsupported", "MQTT sessions are not copied, so these clients miss messages until they subscribe again",
              (named(key) for key in lasting if key[1].startswith(MQTT_QUEUES))),
        *about(NOTE, "the estimates leave out these queues, because their length is unknown; a user with permissions in their vhost can "
                     "count them", (named(key) for key in facts.uncounted
                                    if _known_count(facts, key) is None and not is_temporary(facts.queues[key]))),
        *about(NOTE, "the TTL of a moved message starts again",
               keys_where(lasting, lambda queue: setting_of(queue, "message-ttl") and key_of(queue) not in facts.delaying))]


def _about_schedules(facts: Facts) -> list[Finding]:
    return [
        *risk("schedule", f"these exclusive or auto-delete queues would miss the scheduled messages that stay in {facts.source}; wait "
                          "until none is scheduled, or let their subscribers use lasting queues",
              (named(key) for key in facts.reached if is_temporary(facts.queues.get(key, {})))),
        *risk("schedule", "the command cannot verify that the messages of these delayed exchanges have moved; keep RabbitMQ running "
                          "for the longest delay, and then run warrenctl migrate finish --accept schedule",
              map(named, facts.plugin_exchanges)),
        *about(NOTE, "these queues count as delay queues; if one is a work queue, start a consumer first, or new messages overtake its "
                     "backlog", (named(key) for key in facts.delaying if facts.counts[key] > 0))]


def _about_streams(facts: Facts) -> list[Finding]:
    streams = {key: facts.queues[key] for key in streams_among(facts.queues)}
    is_forward = facts.target == "Warren"
    return [
        *about(CONFLICT, "streams need the stream protocol; run rabbitmq-plugins enable rabbitmq_stream on RabbitMQ",
               [] if facts.has_stream_port else map(named, streams)),
        *about(CONFLICT, "these streams already have messages in Warren, so their history cannot come first; delete them in Warren, as a "
                         "user with permissions in their vhost",
               (named(key) for key in streams.keys() - facts.begun_streams
                if is_forward and facts.target_queues.get(key, {}).get("next_offset"))),
        *about(CONFLICT, "RabbitMQ has no compacted streams; export their messages, and delete them",
               keys_where(streams, lambda stream: not is_forward and setting_of(stream, "compaction-key"))),
        *risk("offsets", "the messages of these streams get other offsets, and their AMQP consumers cannot store one in the broker; make "
                         "sure that those resume at a timestamp or at the first message",
              map(named, facts.offset_readers & streams.keys())),
        *about(NOTE, "stored offsets of these streams are translated, but one that a consumer keeps elsewhere becomes wrong, and named "
                     "publishers start at sequence 0", map(named, streams))]


def _queues_of_target(target: Broker, reverses: bool) -> dict[Key, Item]:
    """Returns the target's queues. Their `messages` are those that would come before the backlog."""
    queues = migrate_limits.current_queues(target)
    scheduled = set(migrate_scheduled.unread_with_dead_letters(target, queues) if reverses else [])
    scheduled |= {(one["vhost"], one["destination"]) for one in fence.own_bindings(target) if one["destination_type"] == "queue"}
    lasting = lasting_queues(queues)
    try:
        lengths = counts(target, lasting)
    except Failure:     # A cut-over has closed this broker, and RabbitMQ's statistics can still show the messages that it has moved.
        if isinstance(target, Rabbit) and any(length_of(lasting[key]) for key in lasting.keys() - scheduled):
            time.sleep(migrate_limits.STATISTICS_AGE_S)
            queues = migrate_limits.current_queues(target)
        lengths = {}
    for key, length in (lengths | dict.fromkeys(scheduled & queues.keys(), 0)).items():
        queues[key]["messages"] = max(length, 0)
    return queues


def make_plan(call: Call, source: Broker, target: Broker, state: Item) -> Plan:
    """Asks both brokers. `state` is the journal's."""
    switches_all = bool(state["switch"] and state["switch"]["haproxy"])
    rabbit = source if isinstance(source, Rabbit) else typing.cast(Rabbit, target)
    target_queues = _queues_of_target(target, bool(state["reverses"]))
    queues = migrate_limits.current_queues(source)
    difference = topology.difference(call, source, target, queues, state["is_whole"])
    lasting = lasting_queues(queues)
    found = {key: length_of(queue) for key, queue in lasting.items()}
    unread = {key: queues[key] for key in migrate_scheduled.unread_with_dead_letters(source, queues)}
    delaying = set(migrate_scheduled.delay_queues(source, unread, {}))
    ready = {key_of(one): one.get("messages_ready") or 0 for one in source.listing("/api/queues?columns=name,vhost,messages_ready")
             if is_temporary(queues.get(key_of(one), {}))}
    uncounted = set(queues) if source is rabbit else set()
    for key in streams_among(queues) if source is rabbit else ():
        with contextlib.suppress(Failure):
            queues[key]["messages"] = proof.stream_length(rabbit, key)
            uncounted.remove(key)
    with contextlib.suppress(Failure):  # The statistics have to do for an administrator without permissions in the vhosts.
        found = counts(source, lasting)
        uncounted -= found.keys()
        unread = {key: unread[key] for key in migrate_scheduled.without_consumers(source, set(unread))}
        delaying = set(migrate_scheduled.delay_queues(source, unread, found))
        ready |= counts(source, [key for key in ready if source is rabbit and not queues[key].get("exclusive")])
    records, plugins = Store(call).listing(), unreadable.plugins_of(rabbit)
    plan = plan_of(Facts(
        source.title, target.title, queues, found, delaying, source.clients(), target_queues, clients_of(target),
        other_clients=[one for one in clients_of(source.whole()) if not source.covers(one["vhost"])] if switches_all else [],
        ready=ready, users={user["name"] for user in source.api.get("/api/users")},
        backends=[name for name in plugins or ()
                  if source is rabbit and name.startswith("rabbitmq_auth_backend_") and not name.endswith("_cache")],
        offset_readers={key_of(one["queue"]) for one in source.consumers() if one.get("channel_details") and
                        one["channel_details"].get("user") != OWN_NAME and "x-stream-reference" not in (one.get("arguments") or {}) and
                        not str(one.get("consumer_tag")).startswith("stream.subid-")},
        begun_streams={key for key in queues if migrate_streams.record_name(key) in records} |
        (round_trip.returned_streams(target, Store(call), target_queues, state["reverses"]) if source is rabbit else set()),
        has_stream_port=bool(rabbit.stream_port), has_outage=rabbit.has_outage(),
        half_messages=[] if source is rabbit else source.listing("/api/half-messages"), sealed=fence.sealed(source),
        unpermitted=set(state["vhosts"]) - {one["vhost"] for broker in (source, target) for one in fence.permissions_of(broker)},
        reached=set(migrate_scheduled.reached_queues(source, delaying)), uncounted=uncounted,
        plugin_exchanges=set(map(key_of, migrate_scheduled.delayed_exchanges(source) if source is rabbit else []))))
    copied = {key: queue for key, queue in queues.items() if not is_temporary(queue)}
    is_importable = all(one.severity != CONFLICT for one in difference.findings)
    limits = [] if not is_importable else _limits(copied, target_queues, rabbit, target, difference.document)
    links, about_links = link_plan.find(source, target, rabbit, plugins)
    notes = [*about_links, *topology.refusals(call, difference.document, links if source is rabbit else []),
             *unreadable.find(source, plugins),
             *(differences.find(source, target, copied, plugins or set()) if call.option("dry-run") else [])]
    return plan._replace(findings=[*difference.findings, *plan.findings, *limits, *_blind_spots(rabbit, source), *notes])


def _blind_spots(rabbit: Rabbit, source: Broker) -> list[Finding]:
    """A connection can be unlisted for a moment. One that stays so could not be closed."""
    deadline = time.monotonic() + migrate_limits.STATISTICS_AGE_S
    while (unlisted := source.current_connections()[1]) and time.monotonic() < deadline:
        time.sleep(proof.POLL_S)
    return [*proof.risks(rabbit.api.get("/api/overview")["rabbitmq_version"], rabbit.has_statistics),
            *(Finding(CONFLICT, text) for text in about_unlisted(source, unlisted))]


def _limits(queues: dict[Key, Item], there: dict[Key, Item], rabbit: Rabbit, target: Broker, document: Item) -> list[Finding]:
    """Warren can tell its limits before the import of `document`. RabbitMQ's are checked again once it has the queues."""
    if isinstance(target, Rabbit):
        return [] if document["policies"] else migrate_check.risks_of_limits(queues, there, target)
    new = {key_of(queue): queues[key_of(queue)] for queue in document["queues"]}
    future = migrate_limits.after_import(target, document, {**new, **{key: there[key] for key in there.keys() & queues.keys()}})
    needed, unknown = migrate_check.disk_bytes(queues, rabbit)
    return [*migrate_check.risks_of_limits(queues, future, target), *migrate_check.disk_risks(needed, target), *unknown]
