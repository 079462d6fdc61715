"""Writes all figures of docs/reference/performance.md and of the README from the output of tests/bench/page.

Each function in TABLES fills the markers of that name. A row whose step lacks a figure is left out, so no older figure remains.
"""

from __future__ import annotations

import json
import pathlib
import re
import statistics
import sys
from collections.abc import Callable, Iterator

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
sys.path.insert(0, str(ROOT / "tests" / "bench"))
import figures  # noqa: E402
import page_steps  # noqa: E402
import ratios  # noqa: E402
from wrap import wrap  # noqa: E402

Rows = Iterator[list[str]]  # The first row has the headings.
PAGES = (ROOT / "docs" / "reference" / "performance.md", ROOT / "README.md")
SYSTEMS = {"warren": "Warren", "rabbitmq": "RabbitMQ"}
BLOCK = re.compile(r"(<!-- figures: (\w+) -->\n).*?(<!-- end of figures -->\n)", re.DOTALL)
ABSENT = "not measured"
NOISY = 5   # percent of CPU time taken by the host, from which the page mentions it


def rounded(value: float) -> str:
    """Keeps three significant digits from 100 on and two below: 309861 becomes 310,000, and 0.623 becomes 0.62."""
    short = float(f"{value:.3g}" if value >= 100 else f"{value:.2g}")
    return f"{short:,.0f}" if short >= 10 else f"{short:g}" if short < 1 else f"{short:.1f}"


class Run:
    """The output of tests/bench/page. A figure's source is a broker of tests/bench/run, or else the name of its step."""

    def __init__(self, folder: pathlib.Path) -> None:
        """Raises ValueError unless the folder has the output of exactly one build."""
        logs = {step: folder / f"{step.name}.txt" for step in page_steps.STEPS}
        self.gaps = [f"{step.name}: {gap}" for step, log in logs.items() for gap in step.gaps(log)]
        logs = {step: log for step, log in logs.items() if log.exists()}
        builds = {log.read_text(encoding="utf-8", errors="replace").partition("\n")[0] for log in logs.values()}
        benches = [json.loads(path.read_text(encoding="utf-8")) for log in logs.values() if (path := log.with_suffix(".json")).exists()]
        if len(builds) > 1:
            raise ValueError(f"the steps in {folder} are from different runs: {'; '.join(sorted(builds))}")
        if not benches:
            raise ValueError(f"{folder} has no results of tests/bench/page")
        self.build = re.sub(r", level \d+", "", builds.pop()).replace("warrend", "Warren")
        self.machine = benches[0]["machine"]
        self.stolen = max((percent for bench in benches for percent in bench["stolen"]), default=0)
        self.rounds = {step.name: [{title: figure.value for title, figure in step.read(log).items()}] for step, log in logs.items()}
        for system in figures.TITLES:
            self.rounds[system] = [one for bench in benches for one in bench["results"].get(system, [])]

    def samples(self, source: str, key: str) -> list[float]:
        """Returns every value of one measurement: one for each round, or one for each failover."""
        values = [found[key] for found in self.rounds.get(source, []) if key in found]
        return [one for value in values for one in (value if isinstance(value, list) else [value])]

    def figure(self, source: str, key: str, summary: Callable[[list[float]], float] = statistics.median) -> str:
        """Formats the median of a measurement, or another summary."""
        values = self.samples(source, key)
        return rounded(summary(values)) if values else ABSENT

    def with_range(self, source: str, key: str) -> str:
        """Formats the median of a measurement. If it has several values, the lowest and the highest follow."""
        extremes = f" ({self.figure(source, key, min)} to {self.figure(source, key, max)})"
        return self.figure(source, key) + (extremes if len(self.samples(source, key)) > 1 else "")

    def ratio(self, source: str, key: str, reference: str) -> str:
        """Formats the ratio of two medians."""
        values, references = self.samples(source, key), self.samples(source, reference)
        return f"{statistics.median(values) / statistics.median(references):.2f}" if values and any(references) else ABSENT

    def version(self, system: str) -> str:
        """Returns the name and the version of another broker."""
        return next((f"{figures.TITLES[system].split(',')[0]} {found['version'].split()[-1]}" for found in self.rounds[system]), ABSENT)


def throughput_rows(run: Run) -> Rows:
    """Yields the throughput of all brokers."""
    yield ["Queues", "Message size", *figures.TITLES.values()]
    for queues, size in page_steps.THROUGHPUTS:
        yield [str(queues), f"{size} bytes" if size < 1024 else f"{size // 1024} KiB",
               *(run.with_range(system, f"throughput-{queues}q-{size}") for system in figures.TITLES)]


def latency_rows(run: Run) -> Rows:
    """Yields the latencies."""
    yield ["Measurement", *(f"{title} {name} (ms)" for title in SYSTEMS.values() for name in ("median", "p99"))]
    for key, label in (("latency", "Publish to confirm, 1 queue"), ("latency-end-to-end", "Publish to delivery, 1 queue"),
                       ("scattered", "Publish to confirm, 20 queues"),
                       ("slow-cluster", "Publish to confirm, 1 queue, slow disks and network")):
        yield [label, *(run.figure(system, f"{key}-{name}") for system in SYSTEMS for name in ("p50", "p99"))]
    yield ["The system calls alone, without a broker", *(run.figure("warren", f"floor-{name}") for name in ("p50", "p99")), "-", "-"]


def spread_rows(run: Run) -> Rows:
    """Yields the throughput with many queues."""
    yield ["Queues", "Warren (messages/s)", "Relative to one queue"]
    for queues in ratios.SPREADS:
        yield [f"{queues:,}", run.with_range("warren", f"spread-{queues}"), run.ratio("warren", f"spread-{queues}", "spread-1")]


def conditions_rows(run: Run) -> Rows:
    """Yields the throughput under everyday conditions."""
    yield ["Workload", *(f"{title} (messages/s)" for title in SYSTEMS.values())]
    for key, label in (("tls", "TLS, 8 queues, 1 KiB"), ("haproxy", "Through HAProxy, 8 queues, 1 KiB"),
                       ("slow-cluster", "Slow disks and network, 8 queues, 1 KiB"),
                       ("connections", "A new connection for each message, 20 publishers, 128 bytes"),
                       ("throughput-1q-1048576", "Messages of 1 MiB, 1 queue"),
                       ("workers-1", "One worker with prefetch 1"), ("workers-20", "20 workers with prefetch 1")):
        yield [label, *(run.with_range(system, key) for system in SYSTEMS)]


def failover_rows(run: Run) -> Rows:
    """Yields the pauses after kill -9."""
    yield ["Broker", "Failovers", "Median pause (ms)", "Longest pause (ms)"]
    for system, title in SYSTEMS.items():
        yield [title, str(len(run.samples(system, "pauses"))), run.figure(system, "pauses"), run.figure(system, "pauses", max)]


def sickness_rows(run: Run) -> Rows:
    """Yields the pauses beside a sick leader."""
    yield ["Fault", "Longest pause (ms)", "Confirmed messages lost"]
    for fault in page_steps.SICKNESSES:
        yield [f"`{fault}`", run.figure("sickness", f"{fault} (ms)"), run.figure("sickness", f"{fault}, lost").removesuffix(".0")]


def memory_rows(run: Run) -> Rows:
    """Yields the memory of three nodes."""
    yield ["State", *(f"{title} (MB)" for title in SYSTEMS.values())]
    for key, label in (("memory-idle", "Idle"), ("memory-backlog", "200,000 queued messages of 128 bytes"),
                       ("memory-load", "Full load on 8 queues, messages of 1 KiB")):
        yield [label, *(run.with_range(system, key) for system in SYSTEMS)]


def rates_rows(run: Run) -> Rows:
    """Yields the rates of features and protocols, each beside the rate without it."""
    def row(label: str, step: str, key: str, reference: str, title: str) -> list[str]:
        return [label, run.figure(step, key), f"{run.ratio(step, key, reference)} of {title}", f"`{step}`"]

    yield ["Workload", "Messages/s", "Relative speed", "Step"]
    for step, feature in (("fair", "1,000 fair keys"), ("selectors", "Ten consumers with selectors")):
        for load, label in (("flowing", "while publishing"), ("backlog", "draining a backlog")):
            yield row(f"{feature}, {label}", step, f"{load} (messages/s)", f"{load}, plain", "a plain queue")
    for size, label in ((128, "128 bytes"), (1024, "1 KiB")):
        yield row(f"Kafka (librdkafka), one producer and one consumer, {label}", "kafka",
                  *(f"{client}, {size} bytes (messages/s)" for client in ("Kafka", "Stream")), "the stream protocol")
    usual, *others = page_steps.PROTOCOLS
    for name in others:
        yield row(f"{name}, three publishers and no consumer", "protocols", f"{name} (messages/s)", f"{usual} (messages/s)", usual)


def operations_rows(run: Run) -> Rows:
    """Yields the figures of backups and of distant sites."""
    yield ["Measurement", "Result", "Step"]
    for step, label, result in (
            ("empty", "Disk space of an empty node", "{Disk space (MiB)} MiB"),
            ("backup", "Backup of one node with {size (MiB)} MiB, including its verification",
             "{Backup (MiB/s)} MiB/s, or {Backup, relative} of the speed of copying the files"),
            ("backup", "Restore of that backup, including its verification",
             "{Restore (MiB/s)} MiB/s, or {Restore, relative} of the speed of copying the files"),
            ("archive-restore", "Restore of one queue from a day's archive (86,400 otherwise empty batches) in a store 30 ms away",
             "{Restore (s)} s"),
            ("standby", "A standby 50 ms away: highest recovery point at 20,000 messages/s", "{Highest RPO (ms)} ms"),
            ("standby", "A standby 50 ms away: longest pause in two switchovers", "{Longest pause (ms)} ms"),
            ("zones", "Three zones 10 ms apart: median confirm latency",
             "{Confirm in the leader's zone (ms)} ms in the leader's zone, and {Confirm in another zone (ms)} ms in another"),
            ("zones", "Three zones 10 ms apart: pause when the leaders' zone is cut off", "{Pause (ms)} ms"),
            ("distance", "A shovel over a round trip of 80 ms",
             "{push (messages/s)} messages/s if it runs at the source, and {pull (messages/s)} at the destination")):
        found = {title: run.figure(step, title) for title in re.findall(r"\{(.*?)\}", label + result)}
        yield [label.format_map(found), result.format_map(found), f"`{step}`"]


def headline_rows(run: Run) -> Rows:
    """Yields the README's table."""
    runs, failovers = (min(len(run.samples(system, key)) for system in SYSTEMS) for key in ("throughput-1q-128", "pauses"))
    yield ["Three nodes on one machine with two cores", "Warren", f"{run.version('rabbitmq')}, quorum queues"]
    yield [f"Throughput of one queue, 128-byte messages, median of {runs} runs",
           *(f"{run.figure(system, 'throughput-1q-128')} messages/s" for system in SYSTEMS)]
    yield ["Confirm latency at 2,000 messages/s, median / p99",
           *(f"{run.figure(system, 'latency-p50')} ms / {run.figure(system, 'latency-p99')} ms" for system in SYSTEMS)]
    yield [f"Pause after `kill -9` of a leader, median / longest of {failovers} failovers",
           *(f"{run.figure(system, 'pauses')} ms / {run.figure(system, 'pauses', max)} ms" for system in SYSTEMS)]


TABLES = {"throughput": throughput_rows, "latency": latency_rows, "spread": spread_rows, "conditions": conditions_rows,
          "failover": failover_rows, "sickness": sickness_rows, "memory": memory_rows, "rates": rates_rows,
          "operations": operations_rows, "headlines": headline_rows}


def markdown(rows: Rows) -> str:
    """Returns a table without the rows that lack a figure."""
    head, *body = rows
    body = [cells for cells in body if not any(ABSENT in cell for cell in cells)]
    if not body:
        return "This run did not include these measurements.\n"
    return "".join(f"| {' | '.join(cells)} |\n" for cells in (head, ["---"] * len(head), *body))


def source(run: Run) -> str:
    """Returns the paragraph on the commit, the versions and the hardware."""
    others = " and ".join(version for system in ("rabbitmq", "nats") if (version := run.version(system)) != ABSENT)
    noise = f" The virtual machine's host took up to {run.stolen:.0f}% of the CPU time, which widens the spread."
    return wrap(f"All figures are from one run of `tests/bench/page` with {run.build}{others and f', beside {others}'}. "
                f"Hardware: {run.machine}.{noise if run.stolen >= NOISY else ''}")


def updated(run: Run, page: str) -> str:
    """Returns a page with the run's figures between all its markers."""
    def block(match: re.Match[str]) -> str:
        begin, name, end = match.groups()
        return f"{begin}\n{source(run) if name == 'run' else markdown(TABLES[name](run))}\n{end}"

    return BLOCK.sub(block, page)


def write(folder: pathlib.Path) -> None:
    """Updates both pages from the output of tests/bench/page. Raises ValueError as Run does."""
    run = Run(folder)
    for gap in run.gaps:
        print(f"warning: {gap}", file=sys.stderr)
    for path in PAGES:
        path.write_text(updated(run, path.read_text(encoding="utf-8")), encoding="utf-8")
