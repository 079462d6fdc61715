"""Moves the backlogs of queues to the other broker, several at once and each in its order.

A shovel that fails does not reconnect by itself. It gets a successor once all nodes are running and its messages are back in their
places, because a quorum queue keeps the messages of a dead node's consumer, and would deliver later ones first."""

import collections
import math
import time
import typing

from ..migrate import migrate_link
from ..migrate.migrate_brokers import Broker, Item, Key, named
from ..migrate.migrate_link import SHOVEL
from . import shovels
from .journal import Stopped
from .pair import DOWN, Pair, certain_counts, counts
from .shovels import MOVE

QUEUES_AT_ONCE = 32     # Each has a connection to RabbitMQ.
ATTEMPTS = 5            # of a queue's shovel that move nothing
ROUNDS = 20             # in which no shovel fails. More are needed only if something keeps publishing.
STATUS_AGE_S = 2.0      # after which a shovel's status shows what it has done


def await_nodes(pair: Pair) -> None:
    text = "a node of RabbitMQ is down or cut off; start it, or remove it from its cluster"
    pair.wait(lambda: [text] if pair.rabbit.has_outage() else [])


def unrecovered(pair: Pair, keys: typing.Collection[Key]) -> list[str]:
    """Describes the quorum queues of RabbitMQ that may not have taken back the messages of a shovel from before its crash.

    Until a restarted queue has a leader, it answers counts from an older state, and a new consumer overtakes those messages. Only
    a leader reports statistics."""
    if not pair.rabbit.has_statistics:
        return []
    return [f"queue {named(key)} is starting" for key, queue in pair.rabbit.queues().items()
            if key in keys and queue.get("type") == "quorum" and queue.get("messages") is None]


class Mover:
    """Moves messages out of `source`."""

    def __init__(self, pair: Pair, source: Broker) -> None:
        self.pair, self.source = pair, source
        self.left: dict[Key, int] = {}          # of the queues that this round has yet to empty
        self.started: dict[Key, float] = {}     # when each running shovel was created
        self.backlogs: dict[Key, int] = {}      # at the beginning of the round
        self.counted_at, self.rounds, self.fewest = 0.0, 0, math.inf
        self.attempts: collections.Counter[tuple[Key, int]] = collections.Counter()
        self.reasons: dict[Key, str] = {}

    def empty(self, keys: set[Key], enough: dict[Key, int] | None = None) -> None:
        """Returns once the queues were found empty while no shovel could hold a message of them.

        A queue in `enough` keeps receiving messages, so it is also done when its namesake has that many."""
        pair, enough = self.pair, enough or {}
        other = pair.warren if self.source is pair.rabbit else pair.rabbit
        while True:
            shovels.stop(pair, MOVE)
            if self.reasons:    # RabbitMQ may have yet to notice the failure of a node.
                time.sleep(STATUS_AGE_S)
            await_nodes(pair)
            done = {key for key, count in counts(other, keys & enough.keys()).items() if count >= max(enough[key], 1)}
            found = counts(self.source, keys - done)
            if not any(found.values()):     # Certain counts are slower, and so only verify the end.
                found = certain_counts(self.source, keys - done)
            self.left = {key: count for key, count in found.items() if count}
            if not self.left:
                return
            self._count_attempts()
            if not pair.journal.state.get("has_started_shovels"):
                pair.journal.record(has_started_shovels=True)
            elif self.source is pair.rabbit:
                pair.wait(lambda: unrecovered(pair, self.left))
            self.backlogs, self.counted_at = dict(self.left), time.monotonic()
            pair.wait(self._turn)

    def _count_attempts(self) -> None:
        self.rounds += not self.reasons
        if self.rounds > ROUNDS:
            raise Stopped(f"queue {named(min(self.left))} does not become empty in {self.source.title}; stop what publishes to it")
        for key, count in self.left.items():
            self.attempts[key, count] += key in self.reasons
            if self.attempts[key, count] >= ATTEMPTS:
                raise Stopped(f"the shovel of queue {named(key)} keeps failing: {self.reasons[key]}")
        self.reasons = {}

    def _turn(self) -> list[str]:
        """Ends the shovels that are done, starts those of the longest queues, and describes what is left."""
        pair = self.pair
        statuses = shovels.statuses(pair, MOVE) if self.started else {}
        self._recount(statuses)
        troubles = [f"queue {named(key)} is down" for key, count in self.left.items() if count == DOWN]
        for key in list(self.started):
            name = shovels.name_of(MOVE, key)
            if self._has_ended(key, statuses.get(name, {})):
                pair.store.delete(name, SHOVEL)
                del self.started[key], self.left[key]
            elif statuses.get(name, {}).get("blocked_status") == "flow":
                troubles.append(f"queue {named(key)}: {migrate_link.trouble_of(statuses[name])}")
        waiting = sorted((key for key, count in self.left.items() if key not in self.started and count != DOWN), key=self.left.__getitem__)
        new = waiting[::-1][:QUEUES_AT_ONCE - len(self.started)]
        shovels.start(pair, MOVE, {key: {**shovels.definition(pair, self.source, key), "reconnect-delay": 0} for key in new})
        self.started.update(dict.fromkeys(new, time.monotonic()))
        total = sum(max(count, 0) for count in self.left.values())
        if total < self.fewest:
            self.fewest = total
            pair.watchdog.feed()
        return ["; ".join([f"{total} messages in {len(self.left)} queues are left", *troubles[:1]]), *troubles[1:]] if self.left else []

    def _recount(self, statuses: dict[str, Item]) -> None:
        """A count slows RabbitMQ down, so a queue is rarely counted until its shovel has moved as much as it had."""
        keys = [key for key in self.started if statuses.get(shovels.name_of(MOVE, key), {}).get("forwarded", 0) >= self.backlogs[key]]
        if time.monotonic() - self.counted_at > STATUS_AGE_S:
            keys, self.counted_at = [key for key, count in self.left.items() if key in self.started or count == DOWN], time.monotonic()
        running = {key for key in keys if statuses.get(shovels.name_of(MOVE, key), {}).get("state") == "running"}
        self.left.update(counts(self.source, keys, consumed=running))

    def _has_ended(self, key: Key, status: Item) -> bool:
        if status.get("undeliverable") or status.get("parked"):
            shovels.stop(self.pair, MOVE)
            raise Stopped(f"queue {named(key)} has a message that the other broker refuses: {status.get('undeliverable_reason')}")
        if status.get("state") == "terminated":
            self.reasons[key] = status.get("reason") or "it has ended"
            return True
        # A lagging replica withholds what the leader has assigned to the shovel, and each further shovel counts as a delivery.
        is_current = status.get("forwarded") or time.monotonic() - self.started[key] > STATUS_AGE_S * 2 ** max(self.rounds - 1, 0)
        return self.left[key] == 0 and bool(is_current) and not status.get("pending")
