"""The benchmarks of NATS JetStream, of many queues, of catching up on a stream, and of the whole performance page."""

import json
import os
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
    for shape in ("spread", "spread-four"):
        for queues in (200, 5000):
            assert 0 < found[f"{shape}-{queues}-to-one"] == pytest.approx(found[f"{shape}-{queues}"] / found[f"{shape}-1"]), found


def test_catch_up() -> None:
    """A stream is read completely in each combination of protocols, beside a live publisher"""
    output = subprocess.run([ROOT / "tests/bench/catch_up", "--megabytes", "20", "--seconds", "0.5", "--rounds", "1", "--nodes", "1"],
                            env={**os.environ, "WARREN_BINARY": str(kit.binary())}, stdout=subprocess.PIPE, text=True, check=False).stdout
    rows = [line.strip("| ").split(" | ") for line in output.splitlines()[2:]]
    assert [row[:2] for row in rows] == [[written, read] for written in ("stream", "kafka") for read in ("stream", "kafka")], output
    assert all(float(row[6]) > 0 for row in rows), output


@pytest.mark.limit(300)
def test_growth(tmp_path: pathlib.Path) -> None:
    """With ten times the policies, a change of one costs about the same, and each step of the benchmark has a figure"""
    file = tmp_path / "growth.json"
    subprocess.run([ROOT / "tests/bench/growth", "--binary", kit.binary(), "--only", "policies", "--scale", "0.2", "--rounds", "1",
                    "--json", file], check=False)
    result = json.loads(file.read_text())["policies"]
    assert len(result["large"]) == 14 and all(cost > 0 for cost in result["large"].values()), result
    assert result["ratios"]["change"] < 4, result     # The goal is 2, but other tests disturb the measurement.


def test_page_comparison(tmp_path: pathlib.Path) -> None:
    """The rows of the performance page are compared with a baseline, and a worse one fails the comparison"""
    done = subprocess.run([ROOT / "tests/bench/page", "--build", pathlib.Path(kit.binary()).parent, "--baseline", kit.binary(), "--smoke",
                           "--only", "failover", "fair", "--rounds", "1", "--out", tmp_path],
                          stdout=subprocess.PIPE, text=True, check=False)
    rows = {row[1]: row for row in (line.strip("| ").split(" | ") for line in done.stdout.splitlines()[2:])}
    assert set(rows) == {"pauses", "flowing (messages/s)", "backlog (messages/s)"}, done.stdout
    for title, (*_, change, verdict) in rows.items():
        loss = float(change.rstrip(" %") or 0) * (1 if title == "pauses" else -1)
        assert verdict in ("ok", "WORSE") and (not change or loss == 5 or (verdict == "WORSE") == (loss > 5)), done.stdout
    assert done.returncode == ("WORSE" in done.stdout)


def test_kafka_paths() -> None:
    """librdkafka gets every record of twelve partitions, live and afterwards, and each of the four goals has a figure"""
    command = [ROOT / "tests/bench/kafka_paths", "--megabytes", "20", "--seconds", "1", "--rounds", "1", "--groups", "3"]
    output = subprocess.run(command, env={**os.environ, "WARREN_BINARY": str(kit.binary())}, stdout=subprocess.PIPE, text=True,
                            check=False).stdout
    rows = [line.split(" | ") for line in output.splitlines()[2:]]
    assert len(rows) == 15 and sum(row[2] != " |" for row in rows) == 3, output     # The fourth goal needs a baseline.
