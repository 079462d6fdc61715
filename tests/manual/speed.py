"""Writes the tables of docs/reference/performance.md and the README's headline figures from a run of tests/bench/run.

A run may measure only some of the tables. The others stay as they are, and each table names its own command and hardware.
"""

from __future__ import annotations

import json
import pathlib
import re
import statistics
import sys
from collections.abc import Callable
from typing import Any, NamedTuple

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
sys.path.insert(0, str(ROOT / "tests" / "bench"))
import figures  # noqa: E402
from wrap import wrap  # noqa: E402

Bench = dict[str, Any]  # what tests/bench/run --json writes
SYSTEMS = {"warren": "Warren", "rabbitmq": "RabbitMQ"}
END = "<!-- end of figures -->\n"
NOISY = 5   # percent of CPU time taken by the host, from which the page mentions it


def samples(bench: Bench, system: str, key: str) -> list[float]:
    """Returns every value of one measurement: one for each round, or one for each failover."""
    values = [results[key] for results in bench["results"].get(system, []) if key in results]
    return [one for value in values for one in (value if isinstance(value, list) else [value])]


def rounded(value: float) -> str:
    """Keeps three significant digits from 100 on and two below: 309861 becomes 310,000, and 0.623 becomes 0.62."""
    short = float(f"{value:.3g}" if value >= 100 else f"{value:.2g}")
    return f"{short:,.0f}" if short >= 10 else f"{short:g}" if short < 1 else f"{short:.1f}"


def median(bench: Bench, system: str, key: str) -> str:
    """Formats the median of a measurement."""
    return rounded(statistics.median(samples(bench, system, key)))


def median_and_range(bench: Bench, system: str, key: str) -> str:
    """Formats the median of a measurement with its lowest and highest value."""
    values = samples(bench, system, key)
    return f"{median(bench, system, key)} ({rounded(min(values))} to {rounded(max(values))})"


def pause_p99(bench: Bench, system: str) -> str:
    """Formats the 99th percentile of the pauses in all failovers."""
    return rounded(figures.percentile(samples(bench, system, "pauses"), 99))


def throughput_rows(bench: Bench) -> list[list[str]]:
    """Returns the throughput table, with its headings."""
    rows = [["Queues", "Message size", *(f"{title} (messages/s)" for title in SYSTEMS.values())]]
    for queues in (1, 8):
        for size, label in ((128, "128 bytes"), (1024, "1 KiB"), (16384, "16 KiB")):
            rows.append([str(queues), label, *(median_and_range(bench, system, f"throughput-{queues}q-{size}") for system in SYSTEMS)])
    return rows


def latency_rows(bench: Bench) -> list[list[str]]:
    """Returns the latency table, with its headings."""
    rows = [["Measurement", *(f"{title} {name} (ms)" for title in SYSTEMS.values() for name in ("median", "p99"))]]
    for key, label in (("latency", "Publish to confirm, 1 queue"), ("latency-end-to-end", "Publish to delivery, 1 queue"),
                       ("scattered", "Publish to confirm, 20 queues")):
        rows.append([label, *(median(bench, system, f"{key}-{name}") for system in SYSTEMS for name in ("p50", "p99"))])
    return rows


def failover_rows(bench: Bench) -> list[list[str]]:
    """Returns the failover table, with its headings."""
    return [["Broker", "Failovers measured", "Median pause (ms)", "p99 pause (ms)"],
            *([title, str(len(samples(bench, system, "pauses"))), median(bench, system, "pauses"), pause_p99(bench, system)]
              for system, title in SYSTEMS.items())]


def memory_rows(bench: Bench) -> list[list[str]]:
    """Returns the memory table, with its headings."""
    states = (("memory-idle", "Idle"), ("memory-backlog", "200,000 queued messages of 128 bytes"),
              ("memory-load", "Full load on 8 queues, messages of 1 KiB"))
    return [["State", *(f"{title} (MB)" for title in SYSTEMS.values())],
            *([label, *(median_and_range(bench, system, key) for system in SYSTEMS)] for key, label in states)]


class Table(NamedTuple):
    """One table of the performance page, and its row in the README."""
    name: str
    key: str    # A run that has this measurement has the table.
    rows: Callable[[Bench], list[list[str]]]
    headline: str = ""      # the first words of the README's row
    headline_cell: Callable[[Bench, str], str] | None = None


TABLES = (
    Table("throughput", "throughput-1q-128", throughput_rows, "Throughput",
          lambda bench, system: f"{median(bench, system, 'throughput-1q-128')} messages/s"),
    Table("latency", "latency-p50", latency_rows, "Confirm latency",
          lambda bench, system: f"{median(bench, system, 'latency-p50')} ms / {median(bench, system, 'latency-p99')} ms"),
    Table("failover", "pauses", failover_rows, "Pause",
          lambda bench, system: f"{median(bench, system, 'pauses')} ms / {pause_p99(bench, system)} ms"),
    Table("memory", "memory-idle", memory_rows),
)


def markdown(bench: Bench, table: Table) -> str:
    """Returns a table, followed by the command, hardware and versions that it comes from."""
    head, *rows = table.rows(bench)
    lines = "".join(f"| {' | '.join(cells)} |\n" for cells in (head, ["---"] * len(head), *rows))
    stolen = max(bench["stolen"], default=0) if table.name in ("throughput", "latency") else 0
    noise = f" The virtual machine's host took up to {stolen:.0f}% of the CPU time, which widens the spread." if stolen >= NOISY else ""
    return (f"{lines}\nRuns: {bench['rounds']}. Hardware: {bench['machine']}. Versions: {figures.programs(bench['results'])}.{noise}\n\n"
            f"```console\n$ {bench['command']}\n```\n")


def replace_table(page: str, name: str, text: str) -> str:
    """Returns the page with `text` between the markers of the named table."""
    before, mark, rest = page.partition(f"<!-- figures: {name} -->\n")
    if not mark or END not in rest:
        raise ValueError(f"the performance page has no markers for the {name} table")
    return f"{before}{mark}\n{text}\n{END}{rest.partition(END)[2]}"


def replace_headline(page: str, first_words: str, cells: list[str]) -> str:
    """Returns the README with new values in the row that starts with `first_words`."""
    page, count = re.subn(rf"(?m)^(\| {first_words}[^|]*\|) .* \|$", rf"\g<1> {' | '.join(cells)} |", page)
    if count != 1:
        raise ValueError(f"the README has no row that starts with '{first_words}'")
    return page


def write(measured: pathlib.Path) -> None:
    """Updates both pages from the JSON file of a benchmark run. Raises ValueError if the run fills no table."""
    bench = json.loads(measured.read_text(encoding="utf-8"))
    tables = [table for table in TABLES if all(samples(bench, system, table.key) for system in SYSTEMS)]
    if not tables:
        raise ValueError(f"{measured} has no table's measurements for both Warren and RabbitMQ")
    performance, readme = ROOT / "docs" / "reference" / "performance.md", ROOT / "README.md"
    page, front = performance.read_text(encoding="utf-8"), readme.read_text(encoding="utf-8")
    for table in tables:
        page = replace_table(page, table.name, markdown(bench, table))
        if table.headline_cell:
            front = replace_headline(front, table.headline, [table.headline_cell(bench, system) for system in SYSTEMS])
    performance.write_text(wrap(page), encoding="utf-8")
    readme.write_text(front, encoding="utf-8")
