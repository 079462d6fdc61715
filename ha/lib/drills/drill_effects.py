"""Watches whether a fault takes effect. A command can exit with 0 and break nothing, and such a drill proves nothing."""

from __future__ import annotations

import threading
import time
import typing

from cluster_node import Problem
from drill_elsewhere import Elsewhere

from ctl.client.api import Api, path_of
from ctl.cli.outcome import Failure

POLL_INTERVAL = 0.2
SILENCE = 1.0       # seconds without a reply or a confirm that count as an effect
GRACE = 5.0         # seconds after the hold time in which an effect may still appear
FLAGS = {"being_drained": "was drained", "mem_alarm": "had a memory alarm", "disk_free_alarm": "had a disk alarm"}
Check = typing.Callable[[], typing.Iterable[str]]


class Watch:
    """Runs each check in a thread of its own until the `with` block ends, and collects what they report."""

    def __init__(self, checks: list[Check]) -> None:
        self.effects: dict[str, None] = {}      # in the order in which they were first seen
        self.seen, self.stopping = threading.Event(), threading.Event()
        self.threads = [threading.Thread(target=self._poll, args=(check,), daemon=True) for check in checks]

    def __enter__(self) -> Watch:
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stopping.set()

    def _poll(self, check: Check) -> None:
        while not self.stopping.is_set():
            for effect in check():
                self.effects[effect] = None
                self.seen.set()
            self.stopping.wait(POLL_INTERVAL)

    def wait(self, expected: bool = True) -> list[str]:
        """Returns the effects so far. If there is none yet and one is expected, waits GRACE seconds for it."""
        self.seen.wait(GRACE if expected else 0)
        return list(self.effects)


def lost_connections(traffic: typing.Any) -> Check:
    """The drill's own clients lose a connection."""
    before = traffic.ledger.connections_lost
    return lambda: ["clients lost their connections"] if traffic.ledger.connections_lost > before else []


def stalled_confirms(traffic: typing.Any) -> Check:
    """For drills without a management API, which cannot ask the nodes. An idle publisher waits for no confirm."""
    def check() -> list[str]:
        now = time.monotonic()
        waits = [now - max(publisher.last_confirm, publisher.busy_since or now) for publisher in traffic.publishers]
        return ["confirms stalled"] if max(waits) > SILENCE else []
    return check


def _health(api: Api) -> int | None:
    try:
        return int(api.exchange("GET", "/health/ready")[0])
    except (Failure, OSError):
        return None


def node_health(cluster: Elsewhere, name: str) -> Check:
    """The target stops answering or serving. This sees faults that are too short for the other nodes to notice."""
    api = cluster.api_of(name, SILENCE)
    before = _health(api) if api else None

    def check() -> list[str]:
        now = _health(api) if api and before is not None else before
        return [] if now == before or now == 200 else [f"{name} did not answer" if now is None else f"{name} was not ready"]
    return check


def _node_changes(before: dict[str, typing.Any], now: dict[str, typing.Any]) -> list[str]:
    if not now.get("running"):
        return ["was down"]
    restarted = "uptime" in now and now["uptime"] < before.get("uptime", 0)
    return ["was restarted"] * restarted + [text for flag, text in FLAGS.items() if now.get(flag) and not before.get(flag)]


def node_states(cluster: Elsewhere) -> Check:
    """The cluster reports a node as down, restarted or drained, or with an alarm."""
    own = cluster.for_another_thread()
    before = {node["name"]: node for node in own.ask("/api/nodes")}

    def check() -> list[str]:
        try:
            nodes = own.ask("/api/nodes")
        except Problem:
            return []
        return [f"{node['name']} {change}" for node in nodes if node["name"] in before
                for change in _node_changes(before[node["name"]], node)]
    return check


def _leader_would_stay(cluster: Elsewhere, queue: dict[str, typing.Any]) -> bool:
    """Warren moves a leader to its preferred node by itself, for example shortly after a start."""
    if "group" not in queue:    # RabbitMQ
        return True
    groups = cluster.ask("/api/cluster/groups")
    preferred = {group["group"]: group.get("preferred_leader", next(iter(group["placement"]), 0)) for group in groups}
    return bool(preferred.get(queue["group"]) == queue["leader_id"])


def leader_change(cluster: Elsewhere, queue: str) -> Check:
    """The queue gets another leader, which it would not have got without the fault."""
    own, path = cluster.for_another_thread(), path_of("queues", cluster.login.vhost, queue)
    before = own.ask(path)
    counts = _leader_would_stay(own, before)

    def check() -> list[str]:
        try:
            now = own.ask(path) if counts else before
        except Problem:
            return []
        leaders = {one.get("leader") or one.get("node") for one in (before, now)}
        return ["the queue's leader changed"] if len(leaders) > 1 else []
    return check


def checks_for(cluster: Elsewhere, traffic: typing.Any, name: str, queue: str) -> list[Check]:
    """Returns all checks for a fault of the node `name`. Call it before the fault. Raises Problem."""
    if not cluster.apis:
        return [lost_connections(traffic), stalled_confirms(traffic)]
    return [lost_connections(traffic), node_health(cluster, name), node_states(cluster), leader_change(cluster, queue)]
