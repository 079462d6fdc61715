"""The number of processor cores that this process may use."""

import contextlib
import functools
import math
import os
import pathlib
from collections.abc import Iterator

QUOTA_FILES = {"": ("cpu.max",), "cpu": ("cpu.cfs_quota_us", "cpu.cfs_period_us")}     # by controller; cgroup v2 names none


def quotas(memberships: str, mount: pathlib.Path) -> Iterator[float]:
    """Yields the CPU quota, in cores, of each control group that limits a process. `memberships` is its /proc/PID/cgroup."""
    for line in memberships.splitlines():
        _, controllers, path = line.split(":", 2)
        group = pathlib.PurePath(path.lstrip("/"))
        for controller in QUOTA_FILES.keys() & controllers.split(","):
            for folder in group, *group.parents:
                with contextlib.suppress(OSError, ValueError):      # Without a limit, the quota is "max" or -1.
                    text = " ".join((mount / controller / folder / name).read_text() for name in QUOTA_FILES[controller])
                    quota, period = map(int, text.split())
                    if quota > 0:
                        yield quota / period


@functools.cache
def available() -> int:
    """Respects the CPU affinity and the quotas of control groups. A part of a core counts as one."""
    limits = [len(os.sched_getaffinity(0))]
    with contextlib.suppress(OSError):
        limits += map(math.ceil, quotas(pathlib.Path("/proc/self/cgroup").read_text(), pathlib.Path("/sys/fs/cgroup")))
    return min(limits)
