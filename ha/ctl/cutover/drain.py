"""The one-way drain: scheduled messages become due on the source, and shovels bring them to the target."""

import time
import typing

from ..migrate import migrate_limits, migrate_link, migrate_scheduled
from ..migrate.migrate_brokers import Item, Key, is_stream, is_temporary, key_of, length_of, named
from ..migrate.migrate_clients import describe
from ..migrate.migrate_findings import NOTE, Finding, about
from . import fence, shovels, streams
from .pair import DOWN, Pair, certain_counts, clients_of, counts, lasting_queues, streams_among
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


def _unread(pair: Pair) -> set[Key]:
    return {(vhost, name) for vhost, name in pair.journal.read_list(UNREAD)}


def note_unread(pair: Pair) -> None:
    """Call it while the source's clients are still there, and before a shovel reads its queues."""
    others = {key for key in _unread(pair) if not pair.source.covers(key[0])}
    pair.journal.write_list(UNREAD, sorted(others | migrate_scheduled.unread_with_dead_letters(pair.source, pair.source.queues())))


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


def holdings(pair: Pair, queues: dict[Key, Item]) -> list[str]:
    """Describes what the source holds, or could still receive, without waiting. `queues` are its own."""
    accepted = {*pair.journal.state["accepted"], *pair.call.option("accept", [])}
    is_schedule_over = pair.journal.state.get("is_schedule_over")
    counted = [key for key, queue in queues.items() if not is_stream(queue) and not queue.get("exclusive") and
               not (is_temporary(queue) and "leftovers" in accepted)]
    return [
        *(["a node of RabbitMQ is down or cut off"] if pair.is_forward and pair.rabbit.outage() else []),
        *(f"{describe(client)} is connected" for client in clients_of(pair.source)),
        *(f"user '{one['user']}' has permissions in vhost '{one['vhost']}' again; warrenctl migrate finish deletes them"
          for one in fence.permissions_of(pair.source)),
        *(f"exchange {named(key_of(one))} " + (f"has {one['messages_delayed']} delayed messages" if one.get("messages_delayed") else
                                               "can have delayed messages; after the longest delay, run warrenctl migrate finish "
                                               "--accept schedule")
          for one in _delaying_exchanges(pair) if one.get("messages_delayed") or not is_schedule_over),
        *(f"queue {named(key)} " + ("is down" if count == DOWN else f"has {count} messages") +
          ("; an auto-delete queue does not move, so consume them, or add --accept leftovers" if is_temporary(queues[key]) else "")
          for key, count in certain_counts(pair.source, counted).items() if count),
        *(f"stream {named(key)} has {count} messages to copy" for key in streams_among(queues)
          if (count := streams.backlog(pair, key, queues[key]))),
        *(f"'{name}': {trouble}" for name, status in shovels.statuses(pair).items()
          if (trouble := _trouble_of(status)))]


def _trouble_of(status: Item) -> str | None:
    if status.get("undeliverable") or status.get("parked") or status.get("pending"):
        return migrate_link.trouble_of(status) or f"its shovel holds {status['pending']} messages"
    return None


def remainder(pair: Pair) -> list[str]:
    """Like holdings(), but an empty result is verified: a message that passes between two queues is found by the second count.

    Only RabbitMQ's statistics have unacknowledged messages and pending dead letters, so it waits for them where those are possible."""
    pair.check_identity()
    queues = pair.source.queues()
    if found := holdings(pair, queues):
        return found
    needs_statistics = pair.is_forward and (bool(shovels.statuses(pair, DRAIN)) or any(
        migrate_limits.may_hold_dead_letters(queue) for queue in queues.values()))
    time.sleep(migrate_limits.STATISTICS_AGE_S if needs_statistics else TRANSIT_S)
    queues = pair.source.queues()
    return holdings(pair, queues) or [f"queue {named(key)} holds dead letters or unacknowledged messages"
                                      for key, queue in lasting_queues(queues).items()
                                      if queue.get("messages_dlx") or (needs_statistics and length_of(queue))]
