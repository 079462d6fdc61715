"""Samples the resources of a node, and tells growth from noise."""

import contextlib
import os
import pathlib
import statistics
import time

import cores

Sample = dict[str, float]

SAMPLES_MIN = 12
LATENCY, CPU_TIME, LOAD = "latency (ms)", "CPU time (ms)", "load per core"
# A measure may grow by this amount plus this fraction. A steady rise to twice the start shows as a fraction of about 0.35.
TOLERANCES = {"memory (MiB)": (2, 0.05), "descriptors": (4, 0), "files": (8, 0), "disk space (MiB)": (4, 0.05),
              LATENCY: (0.1, 0.25), CPU_TIME: (1, 0.4)}
# Other programs only ever add to these, so their lowest decile says more about the node than their median.
DISTURBED = (LATENCY, CPU_TIME, LOAD)
CPUCLOCK_SCHED = 2


def cpu_ms(pid: int) -> float:
    """Returns the CPU time of a process. The clock is that of clock_getcpuclockid(), which Python lacks."""
    return 1000 * time.clock_gettime(~pid << 3 | CPUCLOCK_SCHED)


def sample(pid: int, data_dir: pathlib.Path, latency_ms: float, round_cpu_ms: float) -> Sample:
    """Returns a value for each of TOLERANCES, and the machine's load."""
    sizes = []
    for path in data_dir.rglob("*"):
        with contextlib.suppress(FileNotFoundError):
            sizes.append(path.stat().st_size)
    memory_kib = int(pathlib.Path(f"/proc/{pid}/status").read_text().partition("RssAnon:")[2].split()[0])
    values = memory_kib / 1024, len(os.listdir(f"/proc/{pid}/fd")), len(sizes), sum(sizes) / 2**20, latency_ms, round_cpu_ms
    return {**dict(zip(TOLERANCES, values)), LOAD: os.getloadavg()[0] / cores.available()}


def describe(one: Sample) -> str:
    return ", ".join(f"{measure} {value:.1f}" for measure, value in one.items())


def typical(measure: str, part: list[Sample]) -> float:
    values = sorted(one[measure] for one in part)
    return values[len(values) // 10] if measure in DISTURBED else statistics.median(values)


def thirds(series: list[Sample]) -> dict[str, list[float]]:
    """Drops the first quarter as a warm-up, and returns the typical value of each measure in each third of the rest."""
    parts = [series[len(series) * quarter // 4:len(series) * (quarter + 1) // 4] for quarter in (1, 2, 3)]
    return {measure: [typical(measure, part) for part in parts] for measure in series[0]}


def views(series: list[Sample]) -> dict[str, dict[str, list[float]]]:
    """Returns the thirds() of the whole run and of its second half, which shows a rise that begins late or accelerates."""
    return {"whole run": thirds(series), "second half": thirds(series[len(series) // 2:])}


def is_rising(measure: str, values: list[float], slowdown: float = 1) -> bool:
    """A single step up, as when a table grows once, does not count. Neither does a rise by the factor `slowdown`."""
    first, second, third = values
    amount, fraction = TOLERANCES[measure]
    return third / slowdown - first > amount + fraction * first and min(second - first, third - second) > (third - first) / 5


def rising(values: dict[str, list[float]]) -> list[str]:
    """Returns the measures that keep rising in a result of thirds(). Latency may rise with the load, but CPU time may not."""
    first, _, third = values[LOAD]
    slowdown = max((1 + third) / (1 + first), 1)
    return [measure for measure in TOLERANCES if is_rising(measure, values[measure], slowdown if measure == LATENCY else 1)]
