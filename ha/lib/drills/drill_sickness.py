"""Faults that leave a node running but sick, and the pause that they cause for the clients of the other nodes.

They act from the outside, on the node's own processes, file system and network namespace, so they work for any broker.
"""

import argparse
import contextlib
import os
import pathlib
import shutil
import signal
import time
from collections.abc import Callable, Iterator
from typing import Any

from cluster_node import Problem
from drill_outside import CannotBreak
from drill_plan import Step
from drill_probes import probing
from drill_traffic import Traffic
from loop_disk import LoopDisk
from processes import descendants

DISK_FAULTS = ("full-disk", "slow-disk")
NETWORK_FAULTS = ("lossy-network",)
FAULTS = (*DISK_FAULTS, *NETWORK_FAULTS, "memory-alarm", "starved-cpu")
TARGETS = ("leader", "follower")
FIGURE = "longest_pause_others_ms"
PAUSE_LIMIT_MS = 2000
HOLD_S = 10.0
READY_TIMEOUT_S = 120.0
LOSS_PERCENT = 20
STOPPED_S, RUNNING_S = 0.285, 0.015     # A slow disk or a starved node works for 5 % of the time, without pausing for an election.
MEMORY_LIMIT_BYTES = 1 << 20


def check(options: argparse.Namespace) -> None:
    """Raises Problem for options that do not fit these faults, and adds their promise."""
    steps = [step for step in options.steps if step.fault in FAULTS]
    if not steps and FIGURE in options.promises:
        raise Problem(f"only the faults {', '.join(FAULTS)} measure {FIGURE}")
    for step in steps:
        if options.dir or options.keep or options.layout.nodes < 3:
            raise Problem(f"{step.fault} needs a temporary cluster of at least three nodes; omit --dir and --keep")
        if step.target not in TARGETS:
            raise Problem(f"the target of {step.fault} must be leader or follower, not {step.target}")
        if step.fault in DISK_FAULTS and os.getuid() != 0:
            raise Problem(f"{step.fault} gives each node a file system of its own; run the drill as root")
        if step.fault in NETWORK_FAULTS and not shutil.which("nft"):
            raise Problem(f"{step.fault} requires the package nftables; install it")
        options.promises.setdefault(FIGURE, PAUSE_LIMIT_MS)


class SickFaults:
    """`disks` has the file system of each node by its data directory."""

    def __init__(self, cluster: Any, namespaces: Any, disks: dict[pathlib.Path, LoopDisk], traffic: Traffic,
                 say: Callable[[str], None]) -> None:
        self.cluster, self.namespaces, self.disks, self.traffic, self.say = cluster, namespaces, disks, traffic, say

    def inject(self, step: Step, queue: str, record: dict[str, Any]) -> None:
        """Returns when the node is healthy again. Raises CannotBreak if the fault had no effect."""
        node, hold = self.cluster.leader(queue), step.hold_or(HOLD_S)
        if step.target == "follower":
            node = next(other for other in self.cluster.servers if other is not node)
        record["node"] = node.name
        with probing([other for other in self.cluster.servers if other is not node], self.traffic) as probes:
            for probe in probes.probes:
                probe.take_pauses()
            self.say(f"{step.fault} on {node.name}, {'the leader' if step.target == 'leader' else 'a follower'} of {queue}, for {hold:g} s")
            record["effects"] = [getattr(self, step.fault.replace("-", "_"))(node, hold)]
            if node.process.pid() is None:
                record["effects"].append("the node exited and was restarted")
                node.start()
            self.cluster.wait_ready(READY_TIMEOUT_S)
        record["pause_others_ms"] = round(1000 * max(max(probe.take_pauses()) for probe in probes.probes), 1)
        self.say(f"confirms on the other nodes paused for {record['pause_others_ms']:.0f} ms")

    # Each fault lasts `hold` seconds, heals itself, and returns what shows that it took effect.

    def full_disk(self, node: Any, hold: float) -> str:
        disk = self.disks[node.dir / "data"]
        with disk.ballast() as ballast:
            for _ in _until(hold):
                disk.fill(ballast)
                time.sleep(0.1)
            return self.await_alarm(node, "disk")

    def memory_alarm(self, node: Any, hold: float) -> str:
        with self.memory_limited(node):
            time.sleep(hold)
            return self.await_alarm(node, "memory")

    def slow_disk(self, node: Any, hold: float) -> str:
        return f"writes waited {_stutter(self.disks[node.dir / 'data'].frozen, hold)} times"

    def starved_cpu(self, node: Any, hold: float) -> str:
        pid = node.process.pid()
        if pid is None:
            raise CannotBreak(f"{node.name} is not running")
        pids = [pid, *descendants(pid)]
        return f"the node was suspended {_stutter(lambda: _suspended(pids), hold)} times"

    def lossy_network(self, node: Any, hold: float) -> str:
        self.namespaces.lose_packets(node.number, LOSS_PERCENT)
        try:
            time.sleep(hold)
        finally:
            lost = self.namespaces.stop_losing_packets()
        if not lost:
            raise CannotBreak(f"no packet of {node.name} was lost; increase --hold")
        return f"{lost} packets were lost"

    @contextlib.contextmanager
    def memory_limited(self, node: Any) -> Iterator[None]:
        """Sets the node's memory watermark below what it uses."""
        def set_limit(size: int) -> None:
            node.change("PUT", "/api/this-node/limits", body={"vm_memory_high_watermark": {"absolute": size}})

        before = node.get_json(f"/api/nodes/{node.name}")["mem_limit"]
        set_limit(MEMORY_LIMIT_BYTES)
        try:
            yield
        finally:
            set_limit(before)

    def await_alarm(self, node: Any, resource: str) -> str:
        """Returns what the shortage did to the node. Raises CannotBreak if it did nothing."""
        reply = ""
        for _ in _until(HOLD_S):
            if node.process.pid() is None:
                return f"the {resource} ran out"
            try:
                reply = node.get("/api/health/checks/local-alarms")[1].decode(errors="replace")
            except OSError as error:
                reply = str(error)
            if f'"{resource}"' in reply:
                return f"a {resource} alarm"
            time.sleep(0.1)
        raise CannotBreak(f"{node.name} raised no {resource} alarm: {reply}")


def _until(seconds: float) -> Iterator[None]:
    """Yields at least once, and until the time is over."""
    end = time.monotonic() + seconds
    yield
    while time.monotonic() < end:
        yield


def _stutter(stopped: Callable[[], contextlib.AbstractContextManager[None]], seconds: float) -> int:
    """Stops something again and again, and returns how often."""
    count = 0
    for _ in _until(seconds):
        with stopped():
            time.sleep(STOPPED_S)
        time.sleep(RUNNING_S)
        count += 1
    return count


@contextlib.contextmanager
def _suspended(pids: list[int]) -> Iterator[None]:
    def send(number: int) -> None:
        for pid in pids:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, number)

    try:
        send(signal.SIGSTOP)
        yield
    finally:
        send(signal.SIGCONT)
