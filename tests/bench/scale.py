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
DISK_BYTES = 250            # that each of them needs, with some to spare
SHORT = 500_000             # messages of the queue that the deep one is compared with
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
    """The most that the node's process has had resident."""
    status = pathlib.Path(f"/proc/{system.pids()[0]}/status").read_text(encoding="ascii")
    return next(int(line.split()[1]) for line in status.splitlines() if line.startswith("VmHWM")) / 1024


def restart(system: brokers.Warren) -> float:
    """Seconds that the node needs after a kill."""
    system.kill(0)
    began = time.monotonic()
    system.start_node(0)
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


def beside_short(bench: typing.Any, move: typing.Callable[[typing.Any, str, int], float], parts: int) -> list[float]:
    """Parts of the deep queue go in or out: the speed of each, in percent of a short queue's just before it and just after it."""
    def short() -> float:
        times = {step: step(bench, "short", SHORT) for step in (publish, consume)}
        return times[move]
    times = [(short(), move(bench, "deep", DEEP // PARTS), short()) for _ in range(parts)]
    return [100 * (before + after) / 2 / deep for before, deep, after in times]


def deep_queue(run_nodes: RunNodes) -> Found:
    """One node, which is killed in the middle of the drain."""
    with run_nodes(1) as bench:
        if shutil.disk_usage(bench.dir).free < DEEP * DISK_BYTES:
            raise measures.Failed(f"a deep queue needs {DEEP * DISK_BYTES / 1e9:.0f} GB in {bench.dir}")
        filled, drained = beside_short(bench, publish, PARTS), beside_short(bench, consume, PARTS // 2)
        peak, start = peak_mib(bench.system), restart(bench.system)
        drained += beside_short(bench, consume, PARTS // 2)
        peak = max(peak, peak_mib(bench.system))
    return {"scale-depth-in": statistics.harmonic_mean(filled), "scale-depth-out": statistics.harmonic_mean(drained),
            "scale-depth-memory": peak, "scale-depth-start": start}


def queues(run_nodes: RunNodes) -> Found:
    """One node."""
    producers = 20
    with run_nodes(1) as bench:
        bench.run(bench.system.uris(), "some-%d", 128, "--queues", QUEUES, "--producers", producers, "--consumers", 0, "--confirm", 500,
                  "--pmessages", QUEUES * EACH // producers, "--drain", 60, timeout=HOUR)
        return {"scale-queues-memory": peak_mib(bench.system), "scale-queues-start": restart(bench.system)}
