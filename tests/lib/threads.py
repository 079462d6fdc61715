"""Reads what /proc says about the threads of a process, while some of them may exit."""

import contextlib
import pathlib


def thread_files(pid: int, *names: str) -> list[list[str]]:
    """Returns the contents of the named files for each thread. It omits a thread that exits meanwhile, as those of HTTP requests do."""
    contents = []
    for thread in pathlib.Path(f"/proc/{pid}/task").iterdir():
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            contents.append([(thread / name).read_text() for name in names])
    return contents
