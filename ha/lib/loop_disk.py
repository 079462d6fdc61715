"""A file system of its own for a node's data, which can be filled or frozen without any effect on the machine's disks.

It is ext4 in a sparse file. Needs root, loop devices and e2fsprogs.
"""

import contextlib
import errno
import fcntl
import os
import pathlib
import subprocess
from collections.abc import Iterator

SIZE_BYTES = 8 << 30
BLOCK_BYTES = 4096
FIFREEZE, FITHAW = 0xC0045877, 0xC0045878   # linux/fs.h


class LoopDisk:
    """Mounted at `path` for the duration of a `with`. The image lies beside it. Every method raises OSError if it fails."""

    def __init__(self, path: pathlib.Path) -> None:
        self.path, self.image = path, path.with_name(path.name + ".img")
        self._root = -1     # All faults go through this descriptor, so they cannot reach another file system.

    def __enter__(self) -> "LoopDisk":
        self.path.mkdir(parents=True, exist_ok=True)
        with self.image.open("xb") as image:
            image.truncate(SIZE_BYTES)
        _run("mkfs.ext4", "-q", "-m", "0", "-b", str(BLOCK_BYTES), "-E", "lazy_itable_init=1,lazy_journal_init=1", str(self.image))
        _run("mount", "-o", "loop,noinit_itable", str(self.image), str(self.path))
        if not self.path.is_mount():
            raise OSError(f"{self.path} is not a file system of its own")
        self._root = os.open(self.path, os.O_RDONLY | os.O_DIRECTORY)
        os.rmdir("lost+found", dir_fd=self._root)
        return self

    def __exit__(self, *_: object) -> None:
        os.close(self._root)
        _run("umount", "--lazy", str(self.path))
        self.image.unlink()

    @contextlib.contextmanager
    def ballast(self) -> Iterator[int]:
        """Yields a file without a name for fill(), whose space is free again afterwards."""
        file = os.open(".", os.O_TMPFILE | os.O_WRONLY, 0o600, dir_fd=self._root)
        try:
            yield file
        finally:
            os.close(file)

    def fill(self, ballast: int) -> None:
        """Takes all free space."""
        size = os.fstatvfs(self._root).f_bavail * BLOCK_BYTES
        while size >= BLOCK_BYTES:
            try:
                os.posix_fallocate(ballast, os.fstat(ballast).st_size, size)
            except OSError as error:
                if error.errno != errno.ENOSPC:
                    raise
                size //= 2

    @contextlib.contextmanager
    def frozen(self) -> Iterator[None]:
        """Makes every write wait."""
        try:
            fcntl.ioctl(self._root, FIFREEZE, 0)
            yield
        finally:
            with contextlib.suppress(OSError):  # It was not frozen.
                fcntl.ioctl(self._root, FITHAW, 0)


def _run(*command: str) -> None:
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    if done.returncode:
        raise OSError(f"{' '.join(command)}: {done.stderr.strip() or done.returncode}")
