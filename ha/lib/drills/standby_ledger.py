"""The ledger of a drill on a primary and its standby. It adds times, because a failover gives up the primary's last moments.

All times are from time.monotonic().
"""

import dataclasses
import time
from collections.abc import Iterable
from typing import Any

from drill_ledger import Ledger, Mark

Key = tuple[int, int]    # (publisher, attempt)


@dataclasses.dataclass
class Failover:
    """What the old primary confirmed from `recovery_point` until `ended_at` may be missing at the new one."""
    recovery_point: float    # as the standby advertised it
    lost_at: float           # when the standby lost contact with the primary
    ended_at: float = float("inf")    # when the old primary had no clients any more

    def covers(self, moment: float) -> bool:
        return self.recovery_point <= moment <= self.ended_at


class StandbyLedger(Ledger):
    def __init__(self) -> None:
        super().__init__()
        self.failovers: list[Failover] = []
        self.exported: set[Key] = set()
        self.confirmed_at: dict[Key, float] = {}
        self.settled_at: dict[Key, float] = {}
        self.repeated_after_failover = 0

    def note_confirmed(self, keys: Iterable[Key]) -> None:
        times = dict.fromkeys(keys, time.monotonic())
        with self.lock:
            self.confirmed.update(times)
            self.confirmed_at.update(times)

    def note_settled(self, keys: Iterable[Key]) -> None:
        """Keeps the first time for each message."""
        now = time.monotonic()
        with self.lock:
            for key in keys:
                if not self.deliveries[key].settled:
                    self.deliveries[key].settled, self.settled_at[key] = True, now

    def note_delivery(self, mark: Mark, redelivered: bool, channel: int, last_attempts: dict[Key, int]) -> None:
        """A message whose ack a failover has given up may return, but it needs the redelivered flag like any duplicate."""
        key = mark.publisher, mark.attempt
        with self.lock:
            delivery = self.deliveries[key]
            if delivery.settled and self._is_given_up(self.settled_at[key]):
                delivery.settled = False
                self.repeated_after_failover += 1
        super().note_delivery(mark, redelivered, channel, last_attempts)

    def _is_given_up(self, moment: float) -> bool:
        return any(failover.covers(moment) for failover in self.failovers)

    def missing(self) -> list[Key]:
        """Returns the confirmed messages that nobody has received, except those that a failover gave up and an export has."""
        absent = super().missing()
        return [key for key in absent if not (key in self.exported and self._is_given_up(self.confirmed_at[key]))]

    def outcome(self, failover: Failover, stored_by: int) -> dict[str, Any]:
        """Returns what one failover has cost. `stored_by` is the publisher whose messages no consumer took until the end, so
        that those which never arrived show exactly where the standby's state ended."""
        absent = {key: self.confirmed_at[key] for key in Ledger.missing(self)}
        own = {key: moment for key, moment in absent.items() if key in self.exported and failover.covers(moment)}
        oldest = min((moment for key, moment in own.items() if key[0] == stored_by), default=failover.lost_at)
        return {"rpo_advertised_ms": round(max(failover.lost_at - failover.recovery_point, 0) * 1000),
                "rpo_measured_ms": round(max(failover.lost_at - oldest, 0) * 1000), "only_in_export": len(own)}
