"""What a drill does to a primary and its standby: switchovers, the loss of a site, and a failover during a network partition.

Each step uses the commands of the runbook in docs/operate/disaster-recovery.md.
"""

import base64
import json
import signal
import time
from collections.abc import Callable
from typing import Any

from cluster import Cluster
from cluster_node import Problem, kill
from drill_ledger import decode_mark
from drill_traffic import Traffic
from pair import Pair, wait_for
from standby_ledger import Failover, StandbyLedger
from two_sites import other

SETTLE_S = 0.3    # for what is on its way to the standby to be applied, so that its recovery point is final


def has_clients(cluster: Cluster) -> bool:
    return any(b"\nrabbitmq_connections 0\n" not in node.get("/metrics")[1] for node in cluster.nodes if node.process.state() == "up")


class Faults:
    """Each fault returns when one site serves the clients and the other one follows it. `events` has what was measured."""

    def __init__(self, pair: Pair, traffic: Traffic, ledger: StandbyLedger, hold: float, say: Callable[[str], None]) -> None:
        self.pair, self.traffic, self.ledger, self.hold, self.say = pair, traffic, ledger, hold, say
        self.events: list[dict[str, Any]] = []

    def switchover(self) -> None:
        """Switches over and back."""
        self._switch()
        self._switch()

    def lose_site(self) -> None:
        """Kills the primary, fails over, and makes the old primary the standby when it returns."""
        old = self.pair.wait_primary()
        self.say(f"killing all nodes of site {old} with SIGKILL")
        lost_at = time.monotonic()
        kill(self.pair.sites[old].nodes)
        self._fail_over(old, lost_at, "loss of the site")
        self.pair.start_nodes((old,))
        self._rejoin(old)

    def failback(self) -> None:
        """Fails over while the primary is cut off from its standby but still serves, and then returns to it."""
        old = self.pair.wait_primary()
        self.say(f"cutting the WAN link; site {old} continues to serve its clients")
        lost_at = time.monotonic()
        self.pair.wan.send(signal.SIGSTOP)
        try:
            self._fail_over(old, lost_at, "network partition")
        finally:
            self.pair.wan.send(signal.SIGCONT)
        self._rejoin(old)
        self._switch()

    def _wait_confirms(self, since: float) -> None:
        try:
            wait_for("all publishers receive confirms", lambda: all(one.last_confirm > since for one in self.traffic.publishers))
        except Problem as problem:
            raise Problem(f"{problem}: {self.traffic.problems()}") from None

    def _switch(self) -> None:
        old = self.pair.wait_primary()
        self.traffic.take_pauses()
        self.pair.ctl(old, "standby", "switchover")
        self.pair.wait_following(old)
        self._wait_confirms(time.monotonic())
        pause_ms = round(max(self.traffic.take_pauses()) * 1000)
        self.events.append({"what": f"switchover to site {other(old)}", "pause_ms": pause_ms})
        self.say(f"switched over to site {other(old)}; confirms paused for {pause_ms} ms")

    def _fail_over(self, old: int, lost_at: float, cause: str) -> None:
        new = other(old)
        time.sleep(max(self.hold, SETTLE_S + self.pair.wan_ms / 1000))    # An operator notices the loss, and decides.
        asked_at = time.monotonic()
        rpo_ms = self.pair.status(new).get("rpo_ms")
        if rpo_ms is None:
            raise Problem(f"site {new} reports no recovery point, so it cannot be promoted")
        failover = Failover(asked_at - rpo_ms / 1000, lost_at)
        self.ledger.failovers.append(failover)
        began = time.monotonic()
        self.pair.ctl(new, "standby", "failover", "--yes")
        wait_for(f"HAProxy has disconnected the clients of site {old}", lambda: not has_clients(self.pair.sites[old]))
        failover.ended_at = time.monotonic()
        self._wait_confirms(failover.ended_at)
        recovery_ms = round((time.monotonic() - began) * 1000)
        self.events.append({"what": f"failover to site {new} ({cause})", "recovery_ms": recovery_ms, "failover": failover})
        self.say(f"failed over to site {new}; all publishers had confirms again {recovery_ms} ms after the command")

    def _rejoin(self, old: int) -> None:
        """Exports what only the old primary has, and makes it the standby."""
        self.pair.wait_role(old, "fenced")
        file, primary = self.pair.dir / f"export-{len(self.events)}.jsonl", self.pair.sites[other(old)].helper(0)
        self.pair.ctl(old, "standby", "export", str(file), "--primary", f"http://{primary.host}:{primary.http_port}")
        lines = map(json.loads, file.read_text(encoding="utf-8").splitlines())
        marks = [decode_mark(base64.b64decode(line["body_base64"])) for line in lines if line["type"] == "message"]
        self.ledger.exported.update((mark.publisher, mark.attempt) for mark in marks)
        self.pair.ctl(old, "standby", "follow", "--discard")
        self.pair.wait_following(old)
        self.say(f"site {old} was fenced; {len(marks)} messages were exported from it, and it is now the standby")
