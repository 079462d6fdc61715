"""tests/soak: its rules tell a node that gets slower from a machine that gets busier."""

import random
import sys

import kit

sys.path.append(str(kit.HERE.parent))
from soaking import trends

SEEDS = range(10)
SAMPLES = 300
# The load per core, by the elapsed fraction of the run.
LOADS = {
    "idle": lambda at: 0,
    "busy": lambda at: 5,
    "bursts": lambda at: 10 * (at * 20 % 1 < 0.6),
    "middle": lambda at: 10 * (0.3 < at < 0.7),
    "second half": lambda at: 10 * (at > 0.5),
    "two steps": lambda at: 4 * (at > 0.5) + 4 * (at > 0.75),
    "growing": lambda at: 10 * at,
    "falling": lambda at: 10 * (1 - at),
}


def findings(seed, load, growth, latency_ms=5):
    """Returns the measures that rise for a node whose work takes `growth(elapsed fraction)` times as long as at first."""
    chance, series = random.Random(seed), []
    for number in range(SAMPLES):
        at = number / SAMPLES
        busy = LOADS[load](at)
        series.append({**dict.fromkeys(trends.TOLERANCES, 50), trends.LOAD: busy,
                       trends.LATENCY: latency_ms * growth(at) * (1 + busy) * (1 + chance.expovariate(3)),
                       trends.CPU_TIME: 40 * growth(at) * (1 + min(busy / 30, 0.3)) * chance.uniform(1, 1.2)})
    found = {measure for thirds in trends.views(series).values() for measure in trends.rising(thirds)}
    return [measure for measure in trends.TOLERANCES if measure in found]


def test_steady_rise_fails():
    """A steady rise to three times the start is found, and the CPU time shows it even while the load grows"""
    for seed in SEEDS:
        for load in "idle", "busy", "bursts":
            for latency_ms in 1, 5, 50:
                assert findings(seed, load, lambda at: 1 + 2 * at, latency_ms) == [trends.LATENCY, trends.CPU_TIME], (seed, load)
        for load in "second half", "two steps", "growing":
            assert trends.CPU_TIME in findings(seed, load, lambda at: 1 + 2 * at), (seed, load)


def test_late_and_accelerating_rises_fail():
    """A rise is also found if it only doubles the latency, begins in the second half, or is exponential"""
    for seed in SEEDS:
        for growth in lambda at: 1 + at, lambda at: 1 + 10 * max(at - 0.6, 0), lambda at: 20 ** at:
            assert trends.LATENCY in findings(seed, "idle", growth), seed


def test_other_programs_do_not_fail():
    """No shape of the machine's load counts as a rise"""
    for seed in SEEDS:
        for load in LOADS:
            assert not findings(seed, load, lambda at: 1), (seed, load)


def test_bounded_rise_does_not_fail():
    """Neither a warm-up nor a single step counts as a rise"""
    for seed in SEEDS:
        assert not findings(seed, "idle", lambda at: 1 + 8 * min(at, 0.25)), seed
        assert not findings(seed, "idle", lambda at: 1 + 2 * (at > 0.6)), seed
