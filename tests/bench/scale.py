"""Warren with large numbers: of connections, of messages in a queue, of queues. Each measure gets nodes of its own."""

import pathlib
import shutil
import statistics
import sys
import time
import typing

import brokers
import measures

sys.path.append(str(brokers.ROOT / "tests" / "lib"))
import crowds

CLIENTS = 16_667            # of each node
STORM = 15_000              # clients in each of two crowds
DEEP = 100_000_000          # messages
DISK_BYTES = 200            # that each of them needs, with some to spare
SHORT = 500_000             # messages of the queue that the deep one is compared with
SHORT_QUEUES = 16           # to choose it from
PARTS = 20                  # of the deep one, with the short one between them: a machine's speed changes within minutes
QUEUES, EACH = 100_000, 5   # messages in each
HOUR = 3600
Found = dict[str, float]
RunNodes = typing.Callable[..., typing.ContextManager[typing.Any]]  # so many nodes with these settings; gives their load tool


def with_crowd(run_nodes: RunNodes, measure: typing.Callable[..., crowds.Outcome], *numbers: int) -> crowds.Outcome:
    if not crowds.make_room(CLIENTS + crowds.PIONEERS):
        raise measures.Failed("too few descriptors for a crowd of clients are allowed here (ulimit -Hn)")
    with run_nodes(brokers.NODES, **crowds.SETTINGS) as bench:
        found = measure(bench.binary.with_name("warren-crowd"), bench.system.cluster.nodes, *numbers)
    if found.checks.trouble:
        raise measures.Failed(f"a health check beside a crowd: {found.checks.trouble}")
    return found


def clients(run_nodes: RunNodes) -> Found:
    steady, storm = with_crowd(run_nodes, crowds.publishing, CLIENTS), with_crowd(run_nodes, crowds.storm, 2, STORM)
    return {"scale-clients-memory": steady.each / 1024, "scale-clients-storm": storm.seconds,
            "scale-clients-health": 1000 * max(steady.checks.longest, storm.checks.longest)}


def peak_mib(system: brokers.Warren) -> float:
    """The most that a node's process has had resident."""
    lines = (line for pid in system.pids() for line in pathlib.Path(f"/proc/{pid}/status").read_text(encoding="ascii").splitlines())
    return max(int(line.split()[1]) for line in lines if line.startswith("VmHWM")) / 1024


def restart(system: brokers.Warren, node: int = 0) -> float:
    """Seconds that the node needs after a kill."""
    system.kill(node)
    began = time.monotonic()
    system.start_node(node)
    system.ready()
    return time.monotonic() - began


def publish(bench: typing.Any, queue: str, messages: int) -> float:
    """Seconds for each message."""
    result = bench.run(bench.system.uris(), queue, 128, "--consumers", 0, "--confirm", 5000, "--pmessages", messages, timeout=HOUR)
    return float(result["seconds"] / result["confirmed"])


def consume(bench: typing.Any, queue: str, messages: int) -> float:
    """Seconds for each message."""
    result = bench.run(bench.system.uris(), queue, 128, "--producers", 0, "--prefetch", 2000, "--multi-ack-every", 100,
                       "--cmessages", messages, timeout=HOUR)
    if result["received"] < messages:
        raise measures.Failed(f"{result['received']} of {messages} messages came out of a deep queue")
    return float(result["seconds"] / result["received"])


def short_queue(bench: typing.Any, leader: int) -> str:
    """One that is as far from the client as the deep queue, which has this leader."""
    for name in (f"short-{number}" for number in range(SHORT_QUEUES)):
        bench.run(bench.system.uris(), name, 128, "--pmessages", 1, "--confirm", 1)
        if bench.system.leader(measures.PREFIX + name) == leader:
            return name
    raise measures.Failed(f"none of {SHORT_QUEUES} queues has the leader of the deep one")


def beside_short(bench: typing.Any, other: typing.Any, move: typing.Callable[[typing.Any, str, int], float], parts: int) -> list[float]:
    """Parts of the deep queue go in or out: the speed of each, in percent of a short queue's just before it and just after it. That one
    is on other nodes, whose memory does not count."""
    def short() -> float:
        queue = short_queue(other, bench.system.leader(measures.PREFIX + "deep"))
        return {step: step(other, queue, SHORT) for step in (publish, consume)}[move]
    times = [(short(), move(bench, "deep", DEEP // PARTS), short()) for _ in range(parts)]
    return [100 * (before + after) / 2 / deep for before, deep, after in times]


def deep_queue(run_nodes: RunNodes, nodes: int, name: str) -> Found:
    """The queue's leader is killed in the middle of the drain."""
    with run_nodes(nodes) as bench, run_nodes(nodes) as other:
        if shutil.disk_usage(bench.dir).free < nodes * DEEP * DISK_BYTES:
            raise measures.Failed(f"a deep queue needs {nodes * DEEP * DISK_BYTES / 1e9:.0f} GB in {bench.dir}")
        bench.run(bench.system.uris(), "deep", 128, "--pmessages", 1, "--confirm", 1)
        filled, drained = beside_short(bench, other, publish, PARTS), beside_short(bench, other, consume, PARTS // 2)
        peak, start = peak_mib(bench.system), restart(bench.system, bench.system.leader(measures.PREFIX + "deep"))
        drained += beside_short(bench, other, consume, PARTS // 2)
        peak = max(peak, peak_mib(bench.system))
    return {f"{name}-in": statistics.harmonic_mean(filled), f"{name}-out": statistics.harmonic_mean(drained),
            f"{name}-memory": peak, f"{name}-start": start}


def deep_queue_alone(run_nodes: RunNodes) -> Found:
    return deep_queue(run_nodes, 1, "scale-depth")


def deep_queue_mirrored(run_nodes: RunNodes) -> Found:
    return deep_queue(run_nodes, brokers.NODES, "mirrored-depth")


def queues(run_nodes: RunNodes) -> Found:
    """One node."""
    producers = 20
    with run_nodes(1) as bench:
        bench.run(bench.system.uris(), "some-%d", 128, "--queues", QUEUES, "--producers", producers, "--consumers", 0, "--confirm", 500,
                  "--pmessages", QUEUES * EACH // producers, "--drain", 60, timeout=HOUR)
        return {"scale-queues-memory": peak_mib(bench.system), "scale-queues-start": restart(bench.system)}
