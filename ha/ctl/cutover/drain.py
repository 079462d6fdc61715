"""The one-way drain: scheduled messages become due on the source, and shovels bring them to the target."""

import time
import typing

from ..migrate import migrate_link, migrate_scheduled
from ..migrate.migrate_brokers import OWN_NAME, Item, Key, is_stream, is_temporary, key_of, named
from ..migrate.migrate_clients import describe
from ..migrate.migrate_findings import NOTE, Finding, about
from . import fence, links, proof, shovels, streams
from .pair import DOWN, Pair, about_unlisted, certain_counts, counts, lasting_queues, streams_among
from .shovels import DRAIN

UNREAD = "unread"   # the journal's list of the queues that had a dead-letter exchange and no reader before the pause
TRANSIT_S = 0.5     # for a dead letter to reach its queue


class Backlog(typing.NamedTuple):
    """The source's lasting queues at one moment."""

    counts: dict[Key, int]
    delaying: set[Key]  # Their messages stay until they are due.
    fed: set[Key]       # Due messages can reach them.

    @property
    def moved(self) -> set[Key]:
        return self.counts.keys() - self.delaying


class Remainder(typing.NamedTuple):
    """The source can be stopped if both lists are empty."""

    held: list[str]                 # describes what it has, or could still receive
    unseen: list[str]               # describes what it has not shown
    withheld: set[Key] = set()      # the lasting queues with messages that they do not deliver at present


def _unread(pair: Pair) -> set[Key]:
    return {(vhost, name) for vhost, name in pair.journal.read_list(UNREAD)}


def note_unread(pair: Pair) -> None:
    """Call it while the source's clients are still there, and before a shovel reads its queues."""
    others = {key for key in _unread(pair) if not pair.source.covers(key[0])}
    unread = migrate_scheduled.unread_with_dead_letters(pair.source, pair.source.queues())
    pair.journal.write_list(UNREAD, sorted(others | migrate_scheduled.without_consumers(pair.source, unread)))


def survey(pair: Pair) -> Backlog:
    source, queues = pair.source, lasting_queues(pair.source.queues())
    found = counts(source, queues)
    delaying = set(migrate_scheduled.delay_queues(source, {key: queues[key] for key in _unread(pair) & queues.keys()}, found))
    holders = [key for key, queue in queues.items() if (key in delaying and found[key]) or queue.get("messages_dlx")]
    exchanges = list(map(key_of, _delaying_exchanges(pair)))
    fed = migrate_scheduled.destinations(source.definitions(), queues, delaying, holders, exchanges) if holders or exchanges else set()
    return Backlog(found, delaying, fed)


def _delaying_exchanges(pair: Pair) -> list[Item]:
    """RabbitMQ's count of delayed messages is at best that of one node, so every such exchange can hold some."""
    return migrate_scheduled.delayed_exchanges(pair.rabbit) if pair.is_forward else pair.source.delaying_exchanges()


def notes(pair: Pair) -> list[Finding]:
    """Names the queues that have been bound on the target since the switch."""
    source, queues = pair.source, pair.source.queues()
    return about(NOTE, f"scheduled messages follow the bindings of {source.title}, and miss these queues of {pair.target.title}; import "
                       f"a lasting queue and its bindings into {source.title} too, and run warrenctl migrate finish",
                 map(named, migrate_scheduled.missed_queues(source, pair.target, _unread(pair) & queues.keys())))


def start(pair: Pair, backlog: Backlog) -> set[Key]:
    """Returns the queues that have a lasting shovel. A delay queue's shovel waits for a consumer, in case it is a work queue after all."""
    waiting = {key for key in backlog.delaying if backlog.counts[key]}
    shovels.start(pair, DRAIN, {key: shovels.definition(pair, pair.source, key, key in waiting) for key in backlog.fed | waiting})
    return backlog.fed | waiting


def _accepts_leftovers(pair: Pair) -> bool:
    return "leftovers" in (*pair.journal.state["accepted"], *pair.call.option("accept", []))


def _counted(pair: Pair, queues: dict[Key, Item]) -> dict[Key, Item]:
    return {key: queue for key, queue in queues.items() if not queue.get("exclusive") and
            not (is_temporary(queue) and _accepts_leftovers(pair))}


def _second_sources(pair: Pair, queues: dict[Key, Item]) -> proof.Verdict:
    counted = _counted(pair, queues)
    if pair.is_forward:
        return proof.examine(pair.rabbit, counted)
    states = [state for state in proof.UNDELIVERED if state != "half" or not _accepts_leftovers(pair)]
    verdict = proof.search(pair.warren, queues.keys() - counted.keys(), states)
    verdict.unseen.extend(streams.unreturned_by_reading(pair, streams_among(queues)))
    return verdict


def holdings(pair: Pair, queues: dict[Key, Item]) -> tuple[Remainder, dict[Key, int]]:
    """Asks the first sources, without waiting. `queues` are the source's. Also returns their counts."""
    is_schedule_over = pair.journal.state.get("is_schedule_over")
    found = certain_counts(pair.source, [key for key, queue in _counted(pair, queues).items() if not is_stream(queue)])
    connections, unlisted = pair.source.current_connections(fence.saved_permissions(pair))
    unseen = [*(["a node of RabbitMQ is down or cut off"] if pair.is_forward and pair.rabbit.has_outage() else []),
              *about_unlisted(pair.source, unlisted), *(f"queue {named(key)} is down" for key, count in found.items() if count == DOWN)]
    return Remainder([
        *(f"{describe(one)} is connected" for one in connections if one.get("user") != OWN_NAME),
        *(f"user '{one['user']}' has permissions in vhost '{one['vhost']}' again; warrenctl migrate finish deletes them"
          for one in fence.permissions_of(pair.source)),
        *links.unmoved(pair),
        *(f"exchange {named(key_of(one))} " + (f"has {one['messages_delayed']} delayed messages" if one.get("messages_delayed") else
                                               "can have delayed messages; after the longest delay, run warrenctl migrate finish "
                                               "--accept schedule")
          for one in _delaying_exchanges(pair) if one.get("messages_delayed") or not is_schedule_over),
        *(f"queue {named(key)} has {count} messages" +
          ("; an auto-delete queue does not move, so consume them, or add --accept leftovers" if is_temporary(queues[key]) else "")
          for key, count in found.items() if count > 0),
        *(f"stream {named(key)} has {count} messages to copy" for key in streams_among(queues)
          if (count := streams.backlog(pair, key, queues[key]))),
        *(f"'{name}': {trouble}" for name, status in shovels.statuses(pair).items()
          if (trouble := _trouble_of(status)))], unseen), found


def _trouble_of(status: Item) -> str | None:
    if status.get("undeliverable") or status.get("parked") or status.get("pending"):
        return migrate_link.trouble_of(status) or f"its shovel holds {status['pending']} messages"
    return None


def remainder(pair: Pair, is_thorough: bool = True) -> Remainder:
    """Counts, asks the second sources, and counts again, which also finds a message that passes between two queues.

    Unless it `is_thorough`, it returns as soon as it knows of one message."""
    pair.check_identity()
    queues = pair.source.queues()
    first, _ = holdings(pair, queues)
    if first.unseen or (first.held and not is_thorough):
        return first
    time.sleep(TRANSIT_S)
    counted, verdict = _counted(pair, queues), _second_sources(pair, queues)
    queues = pair.source.queues()
    second, found = holdings(pair, queues)
    withheld = {key: total for key, total in verdict.withheld.items() if not found.get(key)}
    withheld |= {key: queue["messages_dlx"] for key, queue in queues.items() if not pair.is_forward and queue.get("messages_dlx")}
    return Remainder([*second.held, *verdict.unqueued,
                      *(f"queue {named(key)} holds {total} delayed, unacknowledged or dead-lettered messages"
                        for key, total in withheld.items())],
                     [*second.unseen, *verdict.unseen, *(f"queue {named(key)} is new" for key in _counted(pair, queues).keys() - counted)],
                     withheld.keys() & lasting_queues(queues).keys())
