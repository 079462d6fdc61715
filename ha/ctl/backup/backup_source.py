"""A base copy on the cluster, read through /api/backup."""

import contextlib
import threading
import time
import typing
import urllib.parse

from ..cli.outcome import Failure, Unreachable
from ..client.api import Api
from .backup_folder import Index

BEGIN_TIMEOUT = 150.0   # seconds; the node gives up after 120
READ_TIMEOUT = 40.0     # seconds; the node gives up after 20
END_TIMEOUT = 3.0
KEEPS_PER_EXPIRY = 12   # A new base copy may replace one that has not been renewed for a quarter of that time.
READ_SIZE = 2 << 20
LEVEL_OF_HISTORY = 13   # A cluster does not remember the cuts that it took below this feature level.
SIZE_FIELD = 8          # bytes with the file's size, at the start of each reply


class Incomplete(Failure):
    """The cluster has sent less of a file than the manifest names."""


class BaseCopy:
    """A checkpoint of every Raft group at one cut, which the cluster keeps until close(). Threads may call read()."""

    def __init__(self, api: Api, skips_lost_groups: bool = False, previous: Index | None = None, sources: str = "") -> None:
        """`previous` is the backup that this copy is to replace. `sources` names the preferred replicas, as in an index."""
        self._api, self._local = api, threading.local()
        self._opened: list[Api] = []
        api.timeout = BEGIN_TIMEOUT
        query = {"skip_lost_groups": "true"} if skips_lost_groups else {}
        if previous and previous["level"] >= LEVEL_OF_HISTORY:
            query.update(previous_timeline=previous["timeline"], previous_cut=previous["cut"])
        if sources:
            query["sources"] = sources
        self.facts: dict[str, typing.Any] = api.post(f"/api/backup/begin?{urllib.parse.urlencode(query)}".rstrip("?"))
        self.lacks_previous: bool = "previous_cut" in query and self.facts["lacks_previous"]
        api.timeout = READ_TIMEOUT
        self._name = {"base": self.facts["base"]}
        self._kept = time.monotonic()

    def keep(self) -> None:
        """Call this often. It renews all checkpoints, including those that are not being read yet."""
        if time.monotonic() - self._kept > self.facts["expires_ms"] / 1000 / KEEPS_PER_EXPIRY:
            self._kept = time.monotonic()
            self._api.post("/api/backup/keep", self._name)

    def _post_read(self, body: dict[str, typing.Any]) -> memoryview:
        """The node closes a connection that is idle, as it is while a thread syncs a file or checks an earlier copy."""
        try:
            return memoryview(self._local.api.post_for_bytes("/api/backup/read", body))
        except Unreachable:
            return memoryview(self._local.api.post_for_bytes("/api/backup/read", body))

    def read(self, group: int, file: int, offset: int, end: int | None) -> typing.Iterator[memoryview]:
        """Yields the bytes of a file from `offset` to `end`, or to the file's end if `end` is None. Each block overwrites
        the previous one."""
        if not hasattr(self._local, "api"):
            self._local.api = self._api.duplicate()
            self._local.api.connection.buffer = memoryview(bytearray(SIZE_FIELD + READ_SIZE))
            self._opened.append(self._local.api)
        while end is None or offset < end:
            size = min(READ_SIZE, self.facts["read_max"], READ_SIZE if end is None else end - offset)
            body = {**self._name, "group": group, "file": file, "offset": offset, "size": size}
            reply = self._post_read(body)
            end = int.from_bytes(reply[:SIZE_FIELD], "little") if end is None else end
            if len(reply) <= SIZE_FIELD:
                raise Incomplete(f"file {file} of Raft group {group} ends after {offset} of {end} bytes")
            offset += len(reply) - SIZE_FIELD
            yield reply[SIZE_FIELD:]

    def segments(self, group: int) -> list[dict[str, typing.Any]]:
        """Returns the segments that a group's manifest names."""
        api = self._api.duplicate()
        try:
            return list(api.post("/api/backup/segments", {**self._name, "group": group}))
        finally:
            api.connection.close()

    def close(self) -> None:
        """If the request fails, the cluster releases the checkpoints when they expire."""
        for api in (*self._opened, self._api):
            api.connection.close()      # The node may have closed an idle one.
        last = self._api.duplicate()
        last.timeout, last.deadline = END_TIMEOUT, None
        with contextlib.suppress(Failure):
            last.post("/api/backup/end", self._name)
        last.connection.close()
