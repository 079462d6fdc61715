"""What a message costs in instructions, and a quiet node in wake-ups. Both depend far less on the machine's load than times do."""

import pathlib
import re
import shutil
import subprocess
import time

import pytest

import amqp
import kit
from places import ROOT
from ports import free_base_port
from threads import thread_files

IDLE_GROUPS, TURNS, PATIENCE_S = 128, 200, 120.0
TURN_PAUSE_S = 0.011                    # The memory account is checked every 10 ms, and so in each measured turn.
QUIET_SPANS, QUIET_SECONDS = 10, 3.0    # the quietest counts: after its start a node tidies up for a while
QUIET_WAKES = 18                        # a second, of all threads; 10 are usual, 20 soon after the start


@pytest.mark.limit(600)
@pytest.mark.alone      # Timers add instructions to a run that other tests slow down.
def test_instructions_of_a_message() -> None:
    """A small message and a turn of the loop cost no more instructions than they should"""
    if not shutil.which("valgrind") or kit.is_sanitized():
        raise kit.Skip("this needs valgrind, and a program without sanitizers")
    counted = subprocess.run([ROOT / "tests" / "bench" / "instructions", "--binary", kit.binary(), "--check"],
                             capture_output=True, text=True, check=False)
    assert counted.returncode == 0, f"{counted.stdout}{counted.stderr}: exit code"


def is_served(port: int) -> bool:
    try:
        amqp.Connection("127.0.0.1", port).close()
    except (OSError, amqp.Closed, amqp.TimedOut):
        return False
    return True


def counts_in(profile: pathlib.Path) -> list[int]:
    text = profile.read_text() if profile.exists() else ""
    return [int(count) for count in re.findall(r"^totals: (\d+)\n", text, re.MULTILINE)]


def cost_of_a_turn(folder: pathlib.Path, groups: int) -> int:
    """Counts the instructions of each turn that answers a small question. Turns in which timers are due cost more."""
    port, profile = free_base_port(), folder / f"profile-{groups}"
    settings = {"data_dir": folder / f"data-{groups}", "listeners.tcp.default": f"127.0.0.1:{port}", "log.level": "none",
                "shards": 1, "cluster.groups": groups}
    command = ["valgrind", "--quiet", "--tool=callgrind", "--instr-atstart=no", "--combine-dumps=yes",
               "--dump-before=uv_timer_start", f"--callgrind-out-file={profile}", kit.binary(),    # Each turn sets the timer.
               *(word for key, value in settings.items() for word in ("--set", f"{key}={value}"))]
    with subprocess.Popen(command) as node:
        try:
            kit.wait_for("the node serves clients", lambda: is_served(port), PATIENCE_S)
            with amqp.connected("127.0.0.1", port, heartbeat=0) as client:
                client.call(1, "queue.declare", queue="ready", durable=True, timeout=PATIENCE_S)
                subprocess.run(["callgrind_control", "--instr=on", str(node.pid)], capture_output=True, check=True)
                is_warm = False     # Counting begins late, and the groups may still be starting. Only the last round is used.
                while not is_warm:
                    is_warm = len(counts_in(profile)) >= TURNS // 2
                    for _ in range(TURNS):
                        time.sleep(TURN_PAUSE_S)
                        client.call(1, "basic.qos", prefetch_count=0, timeout=PATIENCE_S)
        finally:
            node.kill()
    turns = sorted(counts_in(profile)[-TURNS:])
    assert len(turns) > TURNS // 2 and turns[TURNS // 4] > 1000, turns
    return turns[TURNS // 4]


@pytest.mark.limit(600)
@pytest.mark.alone
def test_a_turn_visits_no_idle_group(tmp_path: pathlib.Path) -> None:
    """A turn of the loop costs the same with one Raft group and with many idle ones"""
    if not shutil.which("valgrind") or kit.is_sanitized():
        raise kit.Skip("this needs valgrind, and a program without sanitizers")
    few, many = (cost_of_a_turn(tmp_path, groups) for groups in (1, IDLE_GROUPS))
    print(f"{few} and {many} instructions")
    assert many - few < 3 * IDLE_GROUPS, f"{few} instructions with one group, {many} with {IDLE_GROUPS}"    # No loop is so cheap.


def wakes(pid: int) -> int:
    """How often the threads of a process went to sleep so far."""
    return sum(int(re.findall(r"^voluntary_ctxt_switches:\s*(\d+)", text, re.MULTILINE)[0]) for text, in thread_files(pid, "status"))


def test_a_quiet_node_sleeps() -> None:
    """A node without clients sleeps: it wakes up some ten times a second, whatever else the machine does"""
    with kit.cluster(nodes=1, settings={"shards": 1}) as cluster:
        pid, quietest = cluster.nodes[0].process.pid(), float("inf")
        for _ in range(QUIET_SPANS):
            before, began = wakes(pid), time.monotonic()
            time.sleep(QUIET_SECONDS)
            quietest = min(quietest, (wakes(pid) - before) / (time.monotonic() - began))
            if quietest <= QUIET_WAKES:
                break
        print(f"{quietest:.1f} a second")
        assert quietest <= QUIET_WAKES, f"{quietest:.1f} wake-ups a second, not {QUIET_WAKES} at most"
