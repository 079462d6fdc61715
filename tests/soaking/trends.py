"""Samples the resources of a node, and tells growth from noise."""

import contextlib
import os
import pathlib
import statistics

Sample = dict[str, float]

SAMPLES_MIN = 12
# A measure may grow by this amount plus this fraction. Latency depends on whatever else the machine does.
TOLERANCES = {"memory (MiB)": (2, 0.05), "descriptors": (4, 0), "files": (8, 0), "disk space (MiB)": (4, 0.05), "latency (ms)": (5, 1)}


def sample(pid: int, data_dir: pathlib.Path, latency_ms: float) -> Sample:
    """Returns a value for each of TOLERANCES."""
    sizes = []
    for path in data_dir.rglob("*"):
        with contextlib.suppress(FileNotFoundError):
            sizes.append(path.stat().st_size)
    memory_kib = int(pathlib.Path(f"/proc/{pid}/status").read_text().partition("RssAnon:")[2].split()[0])
    return dict(zip(TOLERANCES, (memory_kib / 1024, len(os.listdir(f"/proc/{pid}/fd")), len(sizes), sum(sizes) / 2**20, latency_ms)))


def describe(one: Sample) -> str:
    return ", ".join(f"{measure} {value:.0f}" for measure, value in one.items())


def thirds(series: list[Sample]) -> dict[str, list[float]]:
    """Drops the first quarter as a warm-up, and returns the median of each measure in each third of the rest."""
    parts = [series[len(series) * quarter // 4:len(series) * (quarter + 1) // 4] for quarter in (1, 2, 3)]
    return {measure: [statistics.median(one[measure] for one in part) for part in parts] for measure in TOLERANCES}


def is_rising(measure: str, medians: list[float]) -> bool:
    """A single step up, as when a table grows once, does not count."""
    first, second, third = medians
    amount, fraction = TOLERANCES[measure]
    return third - first > amount + fraction * first and min(second - first, third - second) > (third - first) / 5
