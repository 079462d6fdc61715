"""What tests/run leaves behind when somebody ends it."""

import contextlib
import os
import pathlib
import signal
import subprocess
import sys

from kit import binary, check, wait_for
from processes import descendants, start_time

LIB = pathlib.Path(__file__).resolve().parent.parent / "lib"

# The signal comes as soon as a command runs, before its runner has heard so: the earliest moment there is.
PROGRAM = """
import argparse, os, signal, subprocess, sys, threading
sys.path.insert(0, sys.argv[1])
import rungs

class Ended(subprocess.Popen):
    def __init__(self, *arguments, **options):
        super().__init__(*arguments, **options)
        os.write(1, b"%d\\n" % self.pid)
        if threading.current_thread() is threading.main_thread():
            os.kill(os.getpid(), signal.SIGTERM)

rungs.subprocess.Popen = Ended
run = rungs.Run(argparse.Namespace(jobs=1))
run.results.rmdir()
run.build = lambda name: True
run.rung = lambda name: run.call(["sleep", "600"])
rungs.end_on_signals(run)
"""
TERMINATED = 128 + 15
PATIENCE = 60   # seconds; it takes one, and commands run for ten minutes


def check_ends(last_line: str, commands: range) -> None:
    done = subprocess.run([sys.executable, "-c", PROGRAM + last_line, str(LIB)], stdout=subprocess.PIPE, text=True,
                          timeout=PATIENCE, check=False)
    pids = [int(line) for line in done.stdout.split() if line.isdigit()]
    check(done.returncode == TERMINATED, f"exit code {done.returncode}")
    check(len(pids) in commands, f"{len(pids)} commands were started")
    wait_for("the commands to end", lambda: not any(start_time(pid) for pid in pids))


def test_ends_a_command_that_just_began() -> None:
    """whoever ends tests/run while it starts a command ends that command"""
    check_ends("run.call(['sleep', '600'])", range(1, 2))


def test_ends_what_runs_beside() -> None:
    """whoever ends tests/run ends the system tests, too, which run beside the others"""
    check_ends("run.rungs(['unit', 'system'])", range(1, 3))


def nodes_of(pid: int) -> list[int]:
    """Those that have started their shards: before that a node ends by itself when its folder goes."""
    nodes = []
    for child in descendants(pid):
        with contextlib.suppress(OSError):  # it has ended meanwhile
            if any(name.read_text() == "shard-0\n" for name in pathlib.Path(f"/proc/{child}/task").glob("*/comm")):
                nodes.append(child)
    return nodes


def test_ends_a_test_that_runs_alone() -> None:
    """whoever ends the system tests while one runs alone ends that test's nodes"""
    command = [str(LIB.parent / "system" / "run"), "--binary", str(binary()), "many_queues.two_thousand_queues"]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL) as runner:
        wait_for("its three nodes", lambda: len(nodes_of(runner.pid)) == 3, PATIENCE)
        started = descendants(runner.pid)
        runner.terminate()
    left = [pid for pid in started if start_time(pid)]
    for pid in left:
        os.kill(pid, signal.SIGKILL)
    check(not left, f"{len(left)} of its processes are still there")
