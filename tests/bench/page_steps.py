"""The commands that measure the rows of docs/reference/performance.md, and how to read their figures.

In a command, {build} stands for the directory of the programs, and {json} for a file with the results.
"""

import json
import pathlib
import re
import statistics
from typing import NamedTuple

import figures

NUMBER = r"(\d[\d,.]*)"
HIGHER, LOWER = 1, -1   # Which values are better.
# The figures of tests/bench/run that the page shows. Ratios are left out, because they fall when their divisor improves.
RUN_KEYS = re.compile(r"throughput-\dq-\d+|spread(-four)?-\d+|(latency(-end-to-end)?|scattered|slow-cluster)-p\d+|tls|haproxy|"
                      r"slow-cluster|connections|workers-\d+|pauses|memory-(idle|backlog|load)|"
                      r"(scale-depth|mirrored-depth|scale-queues|billion)-(memory|start|in|out)")
RUN = "tests/bench/run --as-built --build {build} --json {json}"


class Figure(NamedTuple):
    """A measured value."""

    value: float
    better: int


class Pattern(NamedTuple):
    """Finds figures in a command's output.

    The last group of a match is the value, or several values whose highest counts. The other groups complete the title.
    """

    title: str
    regex: str
    better: int


class Step(NamedTuple):
    """One command."""

    name: str
    command: str
    smoke: str | None                   # Arguments that make it short. None: it has none.
    patterns: tuple[Pattern, ...] = ()
    compared: str | None = ""           # Arguments for one round of a comparison. None: it is not compared.
    is_long: bool = False               # It is compared only on request.

    def read(self, output: str, results: pathlib.Path) -> dict[str, Figure]:
        """Returns the figures of Warren in the command's output and in its file of results."""
        found = {}
        for title, regex, better in self.patterns:
            for match in re.finditer(regex, output, re.MULTILINE):
                *words, value = match.groups()
                found[title.format(*words)] = Figure(max(map(float, value.replace(",", "").split())), better)
        if self.command.startswith(RUN) and results.exists():
            for measured in json.loads(results.read_text(encoding="utf-8"))["results"]["warren"]:
                found |= {key: run_figure(key, value) for key, value in measured.items() if RUN_KEYS.fullmatch(key)}
        return found


def run_figure(key: str, value: float | list[float]) -> Figure:
    """Returns a figure of tests/bench/run. Rates and shares of a rate should be high, and times and sizes low."""
    unit = next((unit for name, _, unit, _ in figures.ROWS if name == key), "msg/s" if key.startswith("throughput") else "ms")
    return Figure(statistics.median(value) if isinstance(value, list) else value, HIGHER if unit in ("msg/s", "%") else LOWER)


KAFKA = (Pattern("{1}, {0} (messages/s)", rf"^\| (\d+ bytes) \| (\w+) \| {NUMBER}", HIGHER),)
FAIR = (Pattern("{} (messages/s)", rf"^(flowing|backlog): {NUMBER}", HIGHER),)
STEPS = (
    Step("tables", f"{RUN} --systems all --only page --rounds 3 --seconds 3 --kills 6 --rabbitmq build/rabbitmq",
         "--systems warren --only throughput-1q-128,pause --rounds 1 --seconds 1 --kills 1",
         compared="--systems warren --rounds 1 --kills 2"),
    Step("overload", "ha/drill --fault overload --binary {build}/warrend", "--mistake requeue-loop --hold 1",
         (Pattern("{}: peak memory (MiB)", r"^([a-z-]+) +(\d+ +\d+ +\d+) ", LOWER),), is_long=True),
    Step("overload-rabbitmq", "tests/bench/overload --rabbitmq build/rabbitmq", "--mistake requeue-loop --hold 1", compared=None),
    Step("sickness", "tests/bench/sickness --binary {build}/warrend --rabbitmq build/rabbitmq",
         "--systems warren --faults starved-cpu --targets follower --hold 1", compared=None),
    Step("kafka", "tests/bench/kafka --seconds 2 --rounds 2", "--seconds 0.5 --rounds 1 --sizes 128", KAFKA, "--rounds 1"),
    Step("idempotent", "tests/bench/kafka --seconds 2 --rounds 2 --idempotent", "--seconds 0.5 --rounds 1 --sizes 128", KAFKA,
         "--rounds 1"),
    Step("protocols", "tests/bench/protocols --build {build} --only publish --warren-only --seconds 3", "--seconds 1",
         (Pattern("{} (messages/s)", rf"^Warren.*, (\S.*?) +{NUMBER} per second", HIGHER),)),
    Step("fair", "tests/bench/fair --build {build} --messages 500000", "--messages 5000 --pairs 1", FAIR, "--pairs 1"),
    Step("selectors", "tests/bench/fair --build {build} --messages 500000 --selectors", "--messages 100000 --pairs 1", FAIR, "--pairs 1"),
    # The benchmark uses the warrenctl of this tree, which refuses the warrend of version 1.0.
    Step("backup", "tests/bench/backup --build {build} --gigabytes 3", "--gigabytes 0.02", compared=None),
    Step("standby", "tests/bench/standby --only rpo pause --runs 2 --seconds 6", "--only rpo --runs 1 --seconds 1",
         (Pattern("{}", rf"^\| (.*?\(ms\)) \| {NUMBER}", LOWER),)),
    Step("distance", "tests/bench/distance --systems warren", "--messages 20000",
         (Pattern("{} (messages/s)", rf"^\| warren \| (\w+) \| \S+ \| {NUMBER}", HIGHER),)),
    Step("zones", "tests/bench/zones --round-trip-ms 10 --seconds 2", "--seconds 0.5",
         (Pattern("{} (ms)", rf"^\| (Confirm latency in .* zone, median|Pause when .* off).*? \| {NUMBER}", LOWER),)),
    # Version 1.0 had no figures for these four.
    Step("write-once", "tests/bench/write_once --build {build}", "--gigabytes 0.05 --rounds 1", compared=None),
    Step("catch-up", "tests/bench/catch_up", "--megabytes 20 --seconds 0.5 --rounds 1 --written kafka", compared=None),
    Step("archive-restore", "tests/bench/archive_restore --build {build}", "--batches 100", compared=None),
    Step("disk", "tests/bench/disk --build {build}", "--only fan-out", compared=None),
    Step("growth", "tests/bench/growth --binary {build}/warrend", "--only users --scale 0.1 --rounds 1", compared=None),
    Step("scale", f"{RUN} --systems warren --rounds 1 --set shards=1 --only scale-queues,mirrored-depth", None, is_long=True),
    Step("billion", f"{RUN} --systems warren --quick --only billion", None, is_long=True),
)
