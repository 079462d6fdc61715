"""Writes files that may hold secrets."""

import errno
import os
import stat


def write_private(path: str | os.PathLike[str], text: str) -> None:
    """Replaces `path` with a file that only its owner could ever read. It is never seen half written. Raises OSError."""
    if os.path.lexists(path) and not stat.S_ISREG(os.lstat(path).st_mode):      # Root would replace /dev/null or /dev/stdout.
        raise OSError(errno.EINVAL, "it is not a regular file", os.fspath(path))
    draft = f"{os.fspath(path)}.{os.urandom(4).hex()}.part"
    descriptor = os.open(draft, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)     # O_EXCL also refuses a symbolic link.
    try:
        with open(descriptor, "w", encoding="utf-8") as file:
            file.write(text)
            file.flush()
            os.fsync(descriptor)
        os.replace(draft, path)
    except BaseException:
        os.unlink(draft)
        raise
