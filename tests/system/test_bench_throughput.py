"""The benchmarks of NATS JetStream and of many queues."""

import json
import pathlib
import subprocess

import pytest

import kit
from places import ROOT

pytestmark = [pytest.mark.long, pytest.mark.heavy, pytest.mark.limit(400)]


def measure(folder: pathlib.Path, *words: str) -> dict[str, dict[str, float]]:
    """Returns the figures of each system."""
    file = folder / "bench.json"
    subprocess.run([ROOT / "tests/bench/run", "--as-built", "--build", pathlib.Path(kit.binary()).parent, "--rounds", "1",
                    "--json", file, *words], check=True)
    return {system: rounds[0] for system, rounds in json.loads(file.read_text())["results"].items()}


def test_jetstream(tmp_path: pathlib.Path) -> None:
    """NATS confirms and delivers messages with both of its sync settings"""
    if not (ROOT / "build/nats/nats-server").exists() or not pathlib.Path(kit.binary()).with_name("warren-nats-load").exists():
        raise kit.Skip("NATS or its load generator is missing: run ha/setup bench, and build warren-nats-load")
    found = measure(tmp_path, "--systems", "nats,nats-always", "--only", "throughput-1q-128", "--seconds", "5")
    assert found["nats"]["throughput-1q-128"] > 0 and found["nats-always"]["throughput-1q-128"] > 0, found


def test_spread(tmp_path: pathlib.Path) -> None:
    """Many queues are compared with one"""
    found = measure(tmp_path, "--systems", "warren", "--only", "spread", "--seconds", "2")["warren"]
    for queues in (200, 5000):
        assert 0 < found[f"spread-{queues}-to-one"] == pytest.approx(found[f"spread-{queues}"] / found["spread-1"]), found
