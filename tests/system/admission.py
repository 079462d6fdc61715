"""Starts a test when the running tests leave enough processor capacity for it.

The capacity is a set of slots, each a lock on one byte of a file. The kernel releases the slots of a worker that dies.
"""

import contextlib
import fcntl
import pathlib
import time
from collections.abc import Iterator

SLOTS_PER_CORE = 20
POLL_SECONDS = 0.05


@contextlib.contextmanager
def admitted(path: pathlib.Path, demand: float, cores: int) -> Iterator[None]:
    """Holds `demand` of the `cores` that all processes with this `path` share. A larger demand takes all of them."""
    slots = cores * SLOTS_PER_CORE
    wanted = min(max(round(demand * SLOTS_PER_CORE), 1), slots)
    held: set[int] = set()
    with open(path, "a") as file:
        # Only the holder of the byte after the slots collects slots. So cheap tests cannot starve a costly one, and two tests
        # cannot wait for each other's slots.
        fcntl.lockf(file, fcntl.LOCK_EX, 1, slots)
        while True:
            for slot in range(slots):
                if len(held) < wanted:
                    with contextlib.suppress(BlockingIOError):
                        fcntl.lockf(file, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, slot)
                        held.add(slot)
            if len(held) == wanted:
                break
            time.sleep(POLL_SECONDS)
        fcntl.lockf(file, fcntl.LOCK_UN, 1, slots)
        yield
