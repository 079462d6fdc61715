"""What conftest.py and isolation.py promise: true results, a time limit, and nothing left behind."""

import os
import signal
import subprocess
import sys
import xml.etree.ElementTree as ElementTree

import pytest

import kit
from processes import start_time

SAMPLES = """
import os, pathlib, subprocess, time
import pytest
import kit

def record(name, pid):
    pathlib.Path(__file__).with_name(f"{name}.pid").write_text(str(pid))

def test_result_passes(node):
    record("fixture", node.process.pid())
    os.environ["LEAK"] = "yes"
    assert node.is_ready()

def test_result_is_isolated(cluster):
    assert "LEAK" not in os.environ and len(cluster.nodes) == 3

def test_result_fails():
    assert 1 + 1 == 3

def test_result_exits():
    os._exit(0)

def test_result_skips():
    pytest.skip("no tool")

@pytest.mark.limit(0.1)
def test_result_hangs():
    time.sleep(600)

def test_result_leaks():
    record("leak", subprocess.Popen(["sleep", "600"], start_new_session=True, env={}).pid)

@pytest.mark.long
def test_result_is_long():
    assert False

def test_waits(node):
    record("fixture", node.process.pid())
    with kit.cluster(nodes=1) as cluster:
        record("node", cluster.nodes[0].process.pid())
        time.sleep(600)
"""


def start_pytest(folder, *options):
    (folder / "test_sample.py").write_text(SAMPLES)
    return subprocess.Popen([sys.executable, "-m", "pytest", "-p", "conftest", "-c", kit.HERE / "pytest.ini", f"--rootdir={folder}",
                             "-o", "cache_dir=cache", *options, "test_sample.py"],
                            cwd=folder, env={**os.environ, "PYTHONPATH": str(kit.HERE)})


def test_results(tmp_path):
    """A test that fails, exits, hangs or leaves a process behind is reported as failed, with the reason"""
    assert start_pytest(tmp_path, "--prefix=sample.result", "--junitxml=results.xml").wait() == 1
    results = {case.get("name").removeprefix("test_result_"):
               " ".join(f"{part.tag} {part.get('message')}" for part in case if part.tag != "properties")
               for case in ElementTree.parse(tmp_path / "results.xml").iter("testcase")}
    for name, reason in (("fails", "(1 + 1) == 3"), ("exits", "without a result"), ("hangs", "time limit"), ("leaks", "running: sleep")):
        result = results.pop(name)
        assert result.startswith("failure") and reason in result
    assert results == {"passes": "", "is_isolated": "", "skips": "skipped no tool"}
    assert [start_time(int(path.read_text())) for path in tmp_path.glob("*.pid")] == [None, None]


@pytest.mark.parametrize("workers, name", [(0, "SIGINT"), (1, "SIGTERM"), (1, "SIGKILL")])
def test_signal(tmp_path, workers, name):
    """Stopping or killing pytest stops the nodes of a running test"""
    runner, pid_file = start_pytest(tmp_path, "--prefix=sample.waits", f"--numprocesses={workers}"), tmp_path / "node.pid"
    kit.wait_for("the nodes run", lambda: pid_file.exists() and pid_file.read_text())
    pids = [int(path.read_text()) for path in tmp_path.glob("*.pid")]
    runner.send_signal(signal.Signals[name])
    assert runner.wait() != 0
    if name == "SIGKILL":
        kit.wait_for("the nodes have stopped", lambda: not any(map(start_time, pids)))
    assert not any(map(start_time, pids))
