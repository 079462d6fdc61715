"""What a message costs, counted in instructions, and a quiet node in wake-ups: the same on a busy machine as on a quiet one."""

import pathlib
import re
import shutil
import subprocess
import time

import kit
from places import ROOT

QUIET_SPANS, QUIET_SECONDS = 10, 3.0    # the quietest counts: after its start a node tidies up for a while
QUIET_WAKES = 18                        # a second, of all threads; 10 are usual, 20 soon after the start
LONE_QUEUES, LONE_MESSAGES = 4, 200     # new queues go to the groups in turn, and so to both shards
LONE_PAUSE_S = 0.003                    # in which all threads fall asleep
LONE_WRITES = 1.6                       # for a message: one to the log at most; to wake a thread and be woken by it takes two more


@kit.limit(600)
@kit.heavy
def test_instructions_of_a_message() -> None:
    """A small message and a turn of the loop cost no more instructions than they should"""
    if not shutil.which("valgrind") or kit.is_sanitized():
        raise kit.Skip("this needs valgrind, and a program without sanitizers")
    counted = subprocess.run([ROOT / "tests" / "bench" / "instructions", "--binary", kit.binary(), "--check"],
                             capture_output=True, text=True, check=False)
    kit.check_equal(counted.returncode, 0, f"{counted.stdout}{counted.stderr}: exit code")


def wakes(pid: int) -> int:
    """How often the threads of a process went to sleep so far."""
    told = ((task / "status").read_text() for task in pathlib.Path(f"/proc/{pid}/task").iterdir())
    return sum(int(re.findall(r"^voluntary_ctxt_switches:\s*(\d+)", text, re.MULTILINE)[0]) for text in told)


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
        kit.check(quietest <= QUIET_WAKES, f"{quietest:.1f} wake-ups a second, not {QUIET_WAKES} at most")


def writes_of_shards(pid: int) -> int:
    """System calls of the shards' threads that wrote to a file or woke a thread. Those for sockets are others."""
    tasks = [task for task in pathlib.Path(f"/proc/{pid}/task").iterdir() if (task / "comm").read_text().startswith("shard-")]
    return sum(int(re.findall(r"^syscw:\s*(\d+)", (task / "io").read_text(), re.MULTILINE)[0]) for task in tasks)


def test_a_lone_message_wakes_no_other_shard() -> None:
    """A client that waits for each confirm wakes one shard's thread, on whichever shard its queue is"""
    if not pathlib.Path("/proc/self/io").exists():
        raise kit.Skip("this kernel does not count a thread's writes")
    with kit.cluster(nodes=1, settings={"shards": 2}) as cluster, kit.connected(cluster.nodes[0]) as connection:
        pid = cluster.nodes[0].process.pid()
        for queue in kit.numbered(LONE_QUEUES):
            kit.declare(connection, queue.decode())
            before = writes_of_shards(pid)
            for body in kit.numbered(LONE_MESSAGES):
                kit.publish(connection, queue.decode(), [body])
                time.sleep(LONE_PAUSE_S)
            each = (writes_of_shards(pid) - before) / LONE_MESSAGES
            print(f"{each:.2f} writes for a message")
            kit.check(each <= LONE_WRITES, f"{each:.2f} writes for a message, not {LONE_WRITES} at most")
