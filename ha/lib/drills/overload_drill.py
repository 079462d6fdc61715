"""ha/drill --fault overload: plays each mistake on a new cluster of small nodes, beside a well-behaved application."""

import argparse
import contextlib
import dataclasses
import http.client
import math
import multiprocessing
import multiprocessing.connection
import pathlib
import re
import time
import typing

import amqp
import drill_report
from cluster_node import Node, Problem, kill
from drill_cluster import START_TIMEOUT, own_cluster, refuse_beside_a_service
from drill_record import Report
from overload_clients import Application
from overload_mistakes import ENDS_WITH_RESTART, MISTAKES, Scene

FAULT = "overload"
MEMORY_MIB = 512
HOLD = 10.0
LIMITS = {"peak_memory_mib": MEMORY_MIB, "longest_pause_ms": 5000}
PROMISES = ("leader_changes", "blocked_ms", "application_errors", "unfinished_mistakes")
STOP_FACTOR = 2     # A mistake is stopped at this multiple of a limit. Nothing else protects the machine's memory.
Say = typing.Callable[[str], None]


@dataclasses.dataclass
class Broker:
    """A running cluster on the loopback address. tests/bench/overload provides one of RabbitMQ."""
    amqp_ports: list[int]
    http_port: int                                  # of the first node
    pids: typing.Callable[[], list[int]]            # one for each node
    count_elections: typing.Callable[[], int]
    restart: typing.Callable[[], None]              # Kills all nodes, starts them, and waits until they serve.


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Adds the options that only this drill has."""
    group = parser.add_argument_group("overload")
    group.add_argument("--scale", type=float, help="multiply the numbers of messages, queues and clients by this factor (default 1)")
    group.add_argument("--mistake", action="append", choices=MISTAKES, metavar="NAME", help="play only this mistake; can be repeated")


def describe_mistakes() -> str:
    """Returns the list for --help."""
    return "\n".join(f"  {name:<20}{play.__doc__}" for name, play in MISTAKES.items())


def check(options: argparse.Namespace) -> None:
    """Raises Problem for options that do not fit, and fills in this drill's defaults."""
    if options.fault != FAULT:
        if options.scale is not None or options.mistake:
            raise Problem("--scale and --mistake require --fault overload")
        return
    for name in "dir", "keep", "plan", "witness", "stomp", "amqp10", "mqtt", "kafka":
        if getattr(options, name):
            raise Problem(f"the fault overload starts its own clusters and clients, and cannot be combined with --{name}")
    if options.scale is not None and not 0 < options.scale < math.inf:
        raise Problem("--scale must be a positive number")
    options.direct = True
    options.queues, options.rate, options.size = options.nodes or 3, 20 * (options.nodes or 3), 128     # the application's
    options.set = [f"total_memory_available_override_value={MEMORY_MIB}MiB", *options.set]
    options.promises = {**LIMITS, **options.promises}


def measured() -> tuple[str, ...]:
    """Returns the metrics that --promise accepts."""
    return (*LIMITS, *PROMISES)


def promises(_: argparse.Namespace) -> tuple[str, ...]:
    """Returns the metrics that must be 0."""
    return PROMISES


def _peak_mib(pid: int) -> int:
    """The kernel records the peak, so none is missed between two samples. Returns 0 if the process has exited."""
    with contextlib.suppress(OSError):
        if found := re.search(r"VmHWM:\s*(\d+)", pathlib.Path(f"/proc/{pid}/status").read_text()):
            return math.ceil(int(found[1]) / 1024)
    return 0


def _make_mistake(name: str, ports: tuple[int, int], options: argparse.Namespace, pipe: multiprocessing.connection.Connection) -> None:
    """Runs in a process of its own, so that it does not delay the application's threads."""
    hold = HOLD if options.hold is None else options.hold
    try:
        MISTAKES[name](Scene(*ports, options.scale or 1, hold, lambda text: pipe.send({"progress": text})))
    except (Problem, http.client.HTTPException, *amqp.LOSSES) as error:
        pipe.send({"stopped": str(error) or repr(error)})


def _sample(row: Report, pids: list[int], applications: list[Application], limits: Report) -> None:
    peaks = [_peak_mib(pid) for pid in pids]
    row["node_peaks_mib"] = [max(pair) for pair in zip(peaks, row.get("node_peaks_mib", peaks))]
    row.update(peak_memory_mib=max(row["node_peaks_mib"]), confirmed=sum(one.confirmed for one in applications),
               blocked_ms=math.ceil(1000 * max(one.blocked for one in applications)),
               longest_pause_ms=round(1000 * max(one.longest_pause for one in applications)),
               errors=[one.error for one in applications if one.error])
    if not all(peaks):
        row["stopped"] = f"node {peaks.index(0) + 1} exited"
    for metric, limit in ("peak_memory_mib",) * 2, ("longest_pause_ms",) * 2, ("blocked_ms", "longest_pause_ms"):
        if row[metric] > (bound := STOP_FACTOR * max(limits[limit], LIMITS[limit])):
            row["stopped"] = f"{metric} exceeded {bound:g}"


def play(name: str, broker: Broker, options: argparse.Namespace) -> Report:
    """Plays one mistake, and returns its row of the report. The caller must stop the broker afterwards."""
    row: Report = {"mistake": name, "progress": "not begun", "stopped": ""}
    applications = [Application(port) for port in broker.amqp_ports]
    pids, elections, began = broker.pids(), broker.count_elections(), time.monotonic()
    receiver, sender = multiprocessing.Pipe(duplex=False)
    client = multiprocessing.get_context("fork").Process(
        target=_make_mistake, args=(name, (broker.amqp_ports[0], broker.http_port), options, sender))
    client.start()
    try:
        for application in applications:
            application.start()
        is_running = True
        while is_running and not row["stopped"]:
            time.sleep(0.05)
            is_running = client.is_alive() or any(application.is_alive() for application in applications)
            for application in applications:
                application.is_finishing = not client.is_alive()
            while receiver.poll():
                row.update(receiver.recv())
            _sample(row, pids, applications, options.promises)
        if client.exitcode:
            raise Problem(f"the client of the mistake {name} failed with exit code {client.exitcode}")
    finally:
        client.kill()
        client.join()
    row["leader_changes"] = max(0, broker.count_elections() - elections)
    if name in ENDS_WITH_RESTART and not row["stopped"]:
        broker.restart()
        time.sleep(HOLD if options.hold is None else options.hold)
        _sample(row, broker.pids(), applications, options.promises)
    row["seconds"] = round(time.monotonic() - began, 1)
    return row


def play_all(names: list[str], start: typing.Callable[[], typing.ContextManager[Broker]], options: argparse.Namespace, say: Say) -> Report:
    """Plays each mistake on a cluster from `start`, and returns the report. drill_record.hold_to() applies the limits to it."""
    rows = []
    for name in names:
        with start() as broker:
            rows.append(play(name, broker, options))
        say(_format_row(rows[-1]))
    result = {"fault": FAULT, "scale": options.scale or 1, "rounds": len(rows), "mistakes": rows,
              **{metric: max(row[metric] for row in rows) for metric in LIMITS},
              **{metric: round(sum(row[metric] for row in rows)) for metric in ("leader_changes", "blocked_ms", "confirmed", "seconds")},
              "application_errors": sum(len(row["errors"]) for row in rows),
              "unfinished_mistakes": sum(bool(row["stopped"]) for row in rows)}
    return {**result, "broken_promises": drill_report.broken(result, PROMISES)}


def _wait_for_leaders(node: Node) -> None:
    """A new cluster spreads its leaders over the nodes in its first half minute, which is not the effect of a mistake."""
    limit = time.monotonic() + 2 * START_TIMEOUT
    while any(group["placement"] and group["leader"] != group["preferred_leader"] for group in node.get_json("/api/cluster/groups")):
        if time.monotonic() > limit:
            raise Problem(f"the new cluster has not spread its leaders within {2 * START_TIMEOUT:g} s")
        time.sleep(0.2)


@contextlib.contextmanager
def _start_warren(options: argparse.Namespace) -> typing.Iterator[Broker]:
    with own_cluster(options, lambda _: None) as (cluster, _):
        elections = {}

        def count_elections() -> int:
            for node in cluster.nodes:
                if node.process.pid():  # A node that has exited keeps its last count.
                    found = re.search(rb"^warren_leaderships_total\S* (\d+)", node.get("/metrics", START_TIMEOUT)[1], re.MULTILINE)
                    if not found:
                        raise Problem(f"{node.name} does not report the metric warren_leaderships_total")
                    elections[node.number] = int(found[1])
            return sum(elections.values())

        def restart() -> None:
            kill(cluster.nodes)
            for node in cluster.nodes:
                node.start()
            cluster.wait_ready(START_TIMEOUT)

        _wait_for_leaders(cluster.nodes[0])
        yield Broker([node.amqp_port for node in cluster.nodes], cluster.nodes[0].http_port,
                     lambda: [node.process.pid() or 0 for node in cluster.nodes], count_elections, restart)
        kill(cluster.nodes)     # Their data is not needed, and their memory may still be growing.


def run(options: argparse.Namespace, say: Say) -> tuple[Report, Report]:
    """Runs the drill against Warren. Returns the report and the description of the cluster."""
    refuse_beside_a_service(options)
    result = play_all(options.mistake or list(MISTAKES), lambda: _start_warren(options), options, say)
    return result, {"nodes": options.nodes, "settings": options.set}


def _format_row(row: Report) -> str:
    return (f"{row['mistake']:<20}{' '.join(f'{peak:>5}' for peak in row['node_peaks_mib']):>20}{row['leader_changes']:>16}"
            f"{row['blocked_ms']:>14}{row['longest_pause_ms']:>12}  {row['progress']}{row['stopped'] and '; stopped: '}{row['stopped']}")


def print_report(result: Report) -> None:
    """Prints a row for each mistake, and the verdict."""
    print(f"\n{'mistake':<20}{'node peaks (MiB)':>20}{'leader changes':>16}{'blocked (ms)':>14}{'pause (ms)':>12}  progress")
    for row in result["mistakes"]:
        print(_format_row(row))
    drill_report.print_figures(result, measured())
    errors = {f"{row['mistake']}: ": drill_report.examples({"application_errors": row["errors"]}) for row in result["mistakes"]}
    drill_report.print_verdict(result, f"{FAULT} at scale {result['scale']:g}", errors)
