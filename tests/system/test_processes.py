"""What the tools say of processes that come and go while they look."""

import os
import subprocess
import sys
import time

from processes import descendants
from threads import thread_files

WATCHED = 1.5       # seconds
MANY = 10           # processes seen meanwhile, at least; a thousand come and go
SHELLS = "while :; do (sh -c 'sh -c : & wait' &); done"
SHORT_THREADS = "import threading\nprint(flush=True)\nwhile True: threading.Thread().start()"


def test_descendants_that_end() -> None:
    """descendants() names what runs while processes below end between two of its steps"""
    with subprocess.Popen(["sh", "-c", SHELLS], start_new_session=True) as busy, subprocess.Popen(["sleep", "60"]) as calm:
        try:
            seen, end = set(), time.monotonic() + WATCHED
            while time.monotonic() < end:
                found = descendants(os.getpid())
                assert calm.pid in found, f"{calm.pid} runs and is not in {found}"
                seen.update(found)
            assert len(seen) > MANY, f"only {len(seen)} processes were seen"
        finally:
            busy.kill()
            calm.kill()


def test_threads_that_exit() -> None:
    """thread_files() returns the remaining threads while others exit between the listing and the reading"""
    with subprocess.Popen([sys.executable, "-c", SHORT_THREADS], stdout=subprocess.PIPE) as busy:
        try:
            busy.stdout.readline()
            end = time.monotonic() + WATCHED
            while time.monotonic() < end:
                assert busy.pid in [int(stat.split()[0]) for stat, _ in thread_files(busy.pid, "stat", "status")]
        finally:
            busy.kill()
