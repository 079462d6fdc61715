"""Remembers which inputs a linter has accepted. Keys depend on content and not on the clone's path, so clones share the cache."""

import contextlib
import hashlib
import os
import pathlib
import re
import time
from collections.abc import Iterable

INCLUDE = re.compile(rb'^[ \t]*#[ \t]*include[ \t]*["<]([^">]+)', re.MULTILINE)
UNUSED_SECONDS_MAX = 30 * 24 * 3600


def default_directory() -> pathlib.Path:
    return pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache") / "warren" / "lint"


class Cache:
    """File names are relative to `root`. If the directory cannot be written, the cache stays empty."""

    def __init__(self, root: pathlib.Path, directory: pathlib.Path) -> None:
        self.root = root
        self.directory = directory
        self.includes: dict[str, set[str]] = {}
        with contextlib.suppress(OSError):
            directory.mkdir(parents=True, exist_ok=True)
            for entry in directory.iterdir():
                if entry.stat().st_mtime < time.time() - UNUSED_SECONDS_MAX:
                    entry.unlink()

    def with_headers(self, source: str) -> set[str]:
        """Returns a C file and all files of the project that it may include, whatever its #if conditions say."""
        found, pending = set(), {source}
        while pending:
            name = pending.pop()
            found.add(name)
            if name not in self.includes:
                candidates = {os.path.normpath(os.path.join(folder, header.decode()))
                              for header in INCLUDE.findall((self.root / name).read_bytes()) for folder in ("", os.path.dirname(name))}
                self.includes[name] = {candidate for candidate in candidates if (self.root / candidate).is_file()}
            pending |= self.includes[name] - found
        return found

    def key(self, settings: str, files: Iterable[str]) -> str:
        """`settings` must describe everything besides the files that can change the linter's result."""
        digest = hashlib.sha256(settings.replace(str(self.root), ".").encode())
        for name in sorted(files):
            content = (self.root / name).read_bytes()
            digest.update(f"\0{name}\0{len(content)}\0".encode() + content)
        return digest.hexdigest()

    def has_passed(self, key: str) -> bool:
        try:
            os.utime(self.directory / key)
        except OSError:
            return False
        return True

    def record_pass(self, key: str) -> None:
        with contextlib.suppress(OSError):
            (self.directory / key).touch()
