"""The same random conversations with Warren and with RabbitMQ."""

import subprocess
import sys

import pytest

import kit
import places

EXIT_SKIPPED = 77


@pytest.mark.limit(240)
@pytest.mark.heavy
def test_differential_seeds():
    """30 random conversations are answered as RabbitMQ answers them"""
    result = subprocess.run([sys.executable, str(places.ROOT / "tests/differential/run"), "--binary", str(kit.binary()), "--seeds", "30"],
                            capture_output=True, text=True, check=False)
    if result.returncode == EXIT_SKIPPED:
        raise kit.Skip(result.stdout.strip())
    assert result.returncode == 0, f"{result.stdout}{result.stderr}"
    print(result.stdout.splitlines()[-1])


@pytest.mark.limit(300)
@pytest.mark.heavy
def test_stream_protocol():
    """Stream clients get the same frames as from RabbitMQ, and their connections end in the same way"""
    result = subprocess.run([sys.executable, str(places.ROOT / "tests/differential/stream_protocol"), "--binary", str(kit.binary())],
                            capture_output=True, text=True, check=False)
    if result.returncode == EXIT_SKIPPED:
        raise kit.Skip(result.stdout.strip())
    assert result.returncode == 0, f"{result.stdout}{result.stderr}"
    if "is too old" in result.stdout:
        raise kit.Skip("in part (ha/setup needs micromamba for a newer RabbitMQ): " + "; ".join(result.stdout.splitlines()))
    print(result.stdout.strip())
