"""One node by itself: what its clients see, and what a second thread brings. Another broker with one address is measured the same
way, so that one node stands beside one node."""

import typing

import host
import measures

CLIENTS = 64            # connections, half of them publishers
QUEUES = 64
WINDOW = 1000
Found = dict[str, typing.Any]


def under_its_own_name(found: Found) -> Found:
    """The figures of three nodes have the names without this word."""
    return {f"alone-{name}": value for name, value in found.items()}


def ordinary(bench: typing.Any, seconds: float) -> Found:
    """2,000 messages a second."""
    return under_its_own_name(measures.latency(bench, seconds))


def full(bench: typing.Any, size: int, seconds: float) -> Found:
    """As many as go through one queue."""
    return under_its_own_name(measures.throughput(bench, 1, size, seconds))


def many_clients(bench: typing.Any, seconds: float) -> tuple[float, float]:
    """Messages a second through 64 queues by 64 connections, and the node's processor time for a million."""
    usage = measures.Usage(bench.system)
    result = bench.run(bench.system.uris(), "many-%d", 128, "--queues", QUEUES, "--producers", CLIENTS // 2, "--consumers", CLIENTS // 2,
                       "--confirm", WINDOW, "--time", seconds + measures.WARM_UP_S, "--interval", 0.25, "--delete")
    return min(measures.steady(result)), usage.figures(result["confirmed"], "cpu")["cpu"]


def shards(run_node: typing.Callable[[int], typing.ContextManager[typing.Any]], seconds: float) -> Found:
    """One shard on one core beside two on two; the load tool has no other cores either. The one client has the whole machine both
    times. `run_node` gives the load tool for a node with so many shards."""
    found: dict[int, tuple[float, float, float]] = {}
    for count in (1, 2):
        with run_node(count) as bench:
            with host.on_cores(count, bench.system.pids()):
                many = many_clients(bench, seconds)
            found[count] = (*many, measures.throughput(bench, 1, 128, seconds)["throughput-1q-128"])
    return {"shards-1": found[1][0], "shards-2": found[2][0], "shards-growth": found[2][0] / found[1][0],
            "shards-cpu": found[2][1] / found[1][1], "shards-one-client": found[2][2] / found[1][2]}
