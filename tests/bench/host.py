"""The machine under the measures: how much of it its host takes away, and a part of its cores."""

import contextlib
import os
import pathlib
import time
import typing

STEAL = 8   # the field of /proc/stat's first line: ticks in which a processor had work and the host ran something else


class Theft:
    """Counts from now on."""

    def __init__(self) -> None:
        self.ticks, self.began = self.stolen_ticks(), time.monotonic()

    @staticmethod
    def stolen_ticks() -> int:
        """Of all processors since the machine started."""
        return int(pathlib.Path("/proc/stat").read_text(encoding="ascii").split(maxsplit=STEAL + 1)[STEAL])

    def percent(self) -> float:
        """Of the time of all processors."""
        seconds = (self.stolen_ticks() - self.ticks) / os.sysconf("SC_CLK_TCK")
        return 100 * seconds / (time.monotonic() - self.began) / (os.cpu_count() or 1)


def cores() -> list[int]:
    """That this process may use."""
    return sorted(os.sched_getaffinity(0))


def confine(pids: list[int], allowed: list[int]) -> None:
    """All threads of these processes, this thread, and what it starts from now on."""
    os.sched_setaffinity(0, allowed)
    for task in (task for pid in pids for task in pathlib.Path(f"/proc/{pid}/task").iterdir()):
        with contextlib.suppress(ProcessLookupError):   # it has just ended
            os.sched_setaffinity(int(task.name), allowed)


@contextlib.contextmanager
def on_cores(allowed: list[int], pids: list[int]) -> typing.Iterator[None]:
    """For a while the processes and their load have a machine with no other cores than these."""
    before = cores()
    confine(pids, allowed)
    try:
        yield
    finally:
        confine(pids, before)
