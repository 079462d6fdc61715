"""The commands that measure the rows of docs/reference/performance.md, the most important first, and how to read their figures.

In a command, {build} stands for the directory of the programs, and {json} for a file with the results.
"""

import json
import pathlib
import re
import statistics
from typing import NamedTuple

import figures

NUMBER = r"\d[\d,.]*"
VALUE = f"({NUMBER})"
HIGHER, LOWER, NEITHER = 1, -1, 0   # Which values are better. A comparison leaves out the figures for which neither is.
# The figures of tests/bench/run that are compared. Ratios are left out, because they fall when their divisor improves.
RUN_KEYS = re.compile(r"throughput-\dq-\d+|spread-\d+|(latency(-end-to-end)?|scattered|slow-cluster)-p\d+|tls|haproxy|"
                      r"slow-cluster|connections|workers-\d+|pauses|memory-(idle|backlog|load)")
RUN = "tests/bench/run --as-built --build {build} --json {json} --rabbitmq build/rabbitmq"
THROUGHPUTS = ((1, 128), (1, 1024), (1, 16384), (8, 128), (8, 1024))    # the number of queues, and the size of a message
SICKNESSES = ("full-disk", "memory-alarm", "slow-disk", "lossy-network", "starved-cpu")
PROTOCOLS = ("AMQP 0-9-1", "AMQP 1.0", "MQTT", "STOMP")


class Figure(NamedTuple):
    """A measured value."""

    value: float
    better: int


class Pattern(NamedTuple):
    """Finds one figure in a command's output. The only group of `regex` is the value."""

    title: str
    regex: str
    better: int = NEITHER


class Step(NamedTuple):
    """One command."""

    name: str
    seconds: int                        # Its usual duration on two idle cores.
    command: str
    smoke: str                          # Arguments that make it short.
    patterns: tuple[Pattern, ...] = ()
    compared: str | None = ""           # Arguments for one round of a comparison. None: it is not compared.

    def read(self, log: pathlib.Path) -> dict[str, Figure]:
        """Returns the figures of Warren in the command's output, and in the file of results beside it."""
        output, results = log.read_text(encoding="utf-8", errors="replace"), log.with_suffix(".json")
        found = {title: Figure(float(match[1].replace(",", "")), better) for title, regex, better in self.patterns
                 if (match := re.search(regex, output, re.MULTILINE))}
        if results.exists():
            for measured in json.loads(results.read_text(encoding="utf-8"))["results"].get("warren", []):
                found |= {key: run_figure(key, value) for key, value in measured.items() if RUN_KEYS.fullmatch(key)}
        return found

    def gaps(self, log: pathlib.Path) -> list[str]:
        """Returns what the command should have measured and has not."""
        if not log.exists():
            return ["it has not run"]
        if not self.command.startswith(RUN):
            return [f"no figure for '{pattern.title}'" for pattern in self.patterns if pattern.title not in self.read(log)]
        if not log.with_suffix(".json").exists():
            return ["it has not finished"]
        return re.findall(r"\] ((?:FAILED:|skipping) .*)", log.read_text(encoding="utf-8", errors="replace"))


def run_figure(key: str, value: float | list[float]) -> Figure:
    """Returns a figure of tests/bench/run. Rates should be high, and times and sizes low."""
    unit = next((unit for name, _, unit, _ in figures.ROWS if name == key), "msg/s" if key.startswith("throughput") else "ms")
    return Figure(statistics.median(value) if isinstance(value, list) else value, HIGHER if unit == "msg/s" else LOWER)


FAIR = tuple(pattern for load in ("flowing", "backlog") for pattern in (
    Pattern(f"{load} (messages/s)", rf"^{load}: {VALUE}", HIGHER), Pattern(f"{load}, plain", rf"^{load}: .* of the {VALUE}")))
BACKUP = (Pattern("size (MiB)", rf"^The backup has {VALUE} MiB"), *(pattern for work in ("Backup", "Restore") for pattern in (
    Pattern(f"{work} (MiB/s)", rf"^{work}: .*? {VALUE} MiB/s"), Pattern(f"{work}, relative", rf"^{work}: .* speed (\d+\.\d+)"))))
KAFKA = tuple(Pattern(f"{client}, {size} bytes (messages/s)", rf"^\| {size} bytes \| {client} \| {VALUE}", HIGHER)
              for client in ("Kafka", "Stream") for size in (128, 1024))
SICKNESS = tuple(pattern for fault in SICKNESSES for pattern in (
    Pattern(f"{fault} (ms)", rf"^\| {fault} \| leader \| warren \| {VALUE}"),
    Pattern(f"{fault}, lost", rf"^\| {fault} \| leader \| warren \| {NUMBER} \| {VALUE}")))
ZONES = (Pattern("Confirm in the leader's zone (ms)", rf"^\| Confirm latency in the leader's zone.*? \| {VALUE}", LOWER),
         Pattern("Confirm in another zone (ms)", rf"^\| Confirm latency in another zone.*? \| {VALUE}", LOWER),
         Pattern("Pause (ms)", rf"^\| Pause when the leaders' zone is cut off \| {VALUE}", LOWER))
STEPS = (
    Step("throughput", 405, f"{RUN} --settled --systems all --rounds 3 --seconds 2 "
         f"--only {','.join(f'throughput-{queues}q-{size}' for queues, size in THROUGHPUTS)},latency,scattered",
         "--rounds 1 --seconds 1", compared="--systems warren --rounds 1"),
    Step("failover", 95, f"{RUN} --systems warren --rounds 1 --only pause --kills 20", "--kills 2", compared="--kills 4"),
    Step("failover-rabbitmq", 205, f"{RUN} --systems rabbitmq --rounds 1 --only pause --kills 20", "--kills 2", compared=None),
    Step("memory", 60, f"{RUN} --rounds 1 --seconds 3 --only memory-idle,memory-backlog,memory-load", "--seconds 1",
         compared="--systems warren"),
    Step("queues", 115, f"{RUN} --settled --systems warren --rounds 2 --seconds 3 --only spread-1",
         "--rounds 1 --seconds 1", compared="--rounds 1"),
    Step("empty", 5, "tests/bench/disk --build {build} --only empty", "", (Pattern("Disk space (MiB)", rf"^Empty node: {VALUE}", LOWER),)),
    Step("fair", 25, "tests/bench/fair --build {build} --messages 500000", "--messages 5000 --pairs 1", FAIR, "--pairs 1"),
    Step("selectors", 25, "tests/bench/fair --build {build} --messages 500000 --selectors", "--messages 100000 --pairs 1", FAIR,
         "--pairs 1"),
    # These two use the warrenctl of this tree, which can refuse an older warrend.
    Step("backup", 60, "tests/bench/backup --build {build} --gigabytes 3", "--gigabytes 0.02", BACKUP, compared=None),
    Step("archive-restore", 90, "tests/bench/archive_restore --build {build}", "--batches 100",
         (Pattern("Restore (s)", rf"^One queue from .*: {VALUE} s \(goal"),), compared=None),
    Step("workloads", 115, f"{RUN} --settled --rounds 1 --seconds 3 "
         "--only tls,haproxy,slow-cluster,connections,large-1048576,workers-1,workers-20",
         "--seconds 1", compared="--systems warren"),
    Step("sickness", 50, "tests/bench/sickness --binary {build}/warrend --systems warren --targets leader --hold 5", "--hold 1",
         SICKNESS, compared=None),
    Step("kafka", 35, "tests/bench/kafka --seconds 2 --rounds 2", "--seconds 0.5 --rounds 1", KAFKA, "--rounds 1"),
    Step("protocols", 20, "tests/bench/protocols --build {build} --only publish --warren-only --seconds 3", "--seconds 1",
         tuple(Pattern(f"{name} (messages/s)", rf"^Warren.*, {name}\b.*? {VALUE} per second", HIGHER) for name in PROTOCOLS)),
    Step("standby", 30, "tests/bench/standby --only rpo pause --runs 1 --seconds 6", "--seconds 1",
         (Pattern("Highest RPO (ms)", rf"^\| Highest RPO .*? \| {VALUE}", LOWER),
          Pattern("Longest pause (ms)", rf"^\| Longest pause .*? \| {VALUE}", LOWER))),
    Step("zones", 30, "tests/bench/zones --round-trip-ms 10 --seconds 2", "--seconds 0.5", ZONES),
    Step("distance", 20, "tests/bench/distance --systems warren --messages 1000000", "--messages 20000",
         tuple(Pattern(f"{way} (messages/s)", rf"^\| warren \| {way} \| \S+ \| {VALUE}", HIGHER) for way in ("push", "pull"))),
)
