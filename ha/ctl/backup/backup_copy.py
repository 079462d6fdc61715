"""Copies a base copy into a backup folder, except for what the folder already has."""

import collections
import concurrent.futures
import errno
import operator
import os
import threading
import typing

from ..cli.outcome import Refused
from ..cli.progress import Progress
from ..recovery.integrity_text import size
from . import backup_folder, checksum, work_folder
from .backup_folder import Folder, Index, Stored
from .backup_manifest import Segment, segments_of
from .backup_source import BaseCopy, Incomplete

WORKERS = 4             # files that are copied at once, each over its own connection
POLL_INTERVAL = 0.1     # seconds
UNREADABLE = 500        # the HTTP status
SALVAGE_BYTES = 16 << 10    # of each read in a file that is unreadable in part
INDEX_KEYS = ("cluster_id", "cluster_name", "cut", *backup_folder.NUMBERS)

Item = typing.TypeVar("Item")
Result = typing.TypeVar("Result")


class Stopped(Exception):
    """Ends a worker after another one has failed."""


class Copier:
    """One attempt, with one base copy."""

    def __init__(self, base: BaseCopy, folder: Folder, progress: Progress, skips_damage: bool = False) -> None:
        self.base, self.folder, self.progress = base, folder, progress
        self.skips_damage = skips_damage        # What the cluster cannot read becomes zeros, which fail their checksums.
        self.copied_bytes = 0                   # written to the folder by this attempt
        self.rotten: list[str] = []             # files of earlier runs that no longer had their checksum
        self._done_bytes = self._total_bytes = 0
        self._earlier: dict[tuple[int, str], list[str]] = collections.defaultdict(list)
        self._stopping, self._lock = threading.Event(), threading.Lock()
        for path in folder.complete:
            if path.endswith((".seg", ".index")) and backup_folder.STORED_PATH.fullmatch(path):
                _, group, name = path.split("/")
                self._earlier[int(group), name.partition(".")[0]].append(path.rpartition(".")[0])

    def run(self) -> Index:
        """Returns the new index. All its files are synced."""
        groups = self.base.facts["groups"]
        self.folder.delete_unused(self.folder.complete)
        with concurrent.futures.ThreadPoolExecutor(WORKERS) as pool:
            manifests = self._each(pool, self._copy_manifest, groups)
            lists = self._each(pool, lambda at: segments_of(self.base, groups[at], self.folder.path / manifests[at].path),
                               list(range(len(groups))))
            segments = [segment for listed in lists for segment in listed]
            self._make_space(manifests, segments)
            self._total_bytes = self._done_bytes + sum(segment.size for segment in segments)
            copies = self._each(pool, self._copy_segment, segments)
        files = {group: [{"file": 0, **manifest._asdict()}] for group, manifest in zip(groups, manifests)}
        for segment, copy in zip(segments, copies):
            files[segment.group] += [{"file": part.number, **file._asdict()} for part, file in zip(segment.parts, copy)]
        return {"format": backup_folder.FORMAT, **{key: self.base.facts[key] for key in INDEX_KEYS},
                **{key: self.base.facts[key] for key in ("lost_groups", "sources") if self.base.facts.get(key)},
                "groups": [{"group": group, "files": files[group]} for group in groups]}

    def _each(self, pool: concurrent.futures.Executor, work: typing.Callable[[Item], Result], items: list[Item]) -> list[Result]:
        futures = [pool.submit(work, item) for item in items]
        running = set(futures)
        try:
            while running:
                done, running = concurrent.futures.wait(running, POLL_INTERVAL, concurrent.futures.FIRST_EXCEPTION)
                for future in done:
                    future.result()
                self.base.keep()
                self.progress.show(f"{size(self._done_bytes)} of {size(self._total_bytes)}, {100 * self._done_bytes // self._total_bytes} %"
                                   if self._total_bytes else "reading the manifests")
        except BaseException:
            self._stopping.set()
            pool.shutdown(cancel_futures=True)
            raise
        return [future.result() for future in futures]

    def _count(self, done: int, copied: int) -> None:
        with self._lock:
            self._done_bytes += done
            self.copied_bytes += copied

    def _read(self, group: int, number: int, offset: int, end: int | None) -> typing.Iterator[memoryview]:
        try:
            for block in self.base.read(group, number, offset, end):
                if self._stopping.is_set():
                    raise Stopped()
                offset += len(block)
                yield block
        except (Refused, Incomplete) as error:
            if not self.skips_damage or end is None or (isinstance(error, Refused) and error.status != UNREADABLE):
                raise
            yield from (self._salvage(group, number, at, min(at + SALVAGE_BYTES, end)) for at in range(offset, end, SALVAGE_BYTES))

    def _read_if_possible(self, group: int, number: int, offset: int, end: int) -> bytes:
        try:
            return b"".join(map(bytes, self.base.read(group, number, offset, end)))
        except Refused as refused:
            if refused.status != UNREADABLE:
                raise
            return b""

    def _salvage(self, group: int, number: int, offset: int, end: int) -> memoryview:
        """Returns the readable beginning of the range, followed by zeros."""
        good = self._read_if_possible(group, number, offset, end) or self._read_if_possible(group, number, offset, offset + 1)
        bad_size = end - offset
        while good and len(good) + 1 < bad_size:
            middle = (len(good) + bad_size) // 2
            longer = self._read_if_possible(group, number, offset, offset + middle)
            good, bad_size = (longer, bad_size) if longer else (good, middle)
        return memoryview(good.ljust(end - offset, b"\0"))

    def _extend(self, file: Stored, group: int, number: int, end: int | None) -> Stored:
        """Copies the rest of a file, and syncs it. The first `file.size` bytes, which the old index may name, stay as they are."""
        if file.size == end and end:
            return file
        crc = file.crc32
        with work_folder.open_file(self.folder.path / file.path, "r+b", backup_folder.private) as opened:
            opened.truncate(file.size)
            opened.seek(file.size)
            for block in self._read(group, number, file.size, end):
                opened.write(block)
                crc = checksum.crc32(block, crc)
                self._count(len(block), len(block))
            opened.flush()
            os.fsync(opened.fileno())
            return Stored(file.path, opened.tell(), crc)

    def _copy_manifest(self, group: int) -> Stored:
        file, = self.folder.create(group, f"manifest-{self.base.facts['cut']}", [""])
        return self._extend(file, group, 0, None)

    def _candidates(self, segment: Segment) -> list[list[Stored]]:
        """Returns the earlier copies that may be this segment or its beginning, the longest first."""
        found = []
        for name in self._earlier.get((segment.group, segment.stem), []) if segment.is_identified else []:
            files = [file for part in segment.parts if (file := self.folder.complete.get(name + part.extension))]
            fits = operator.le if segment.is_stream else operator.eq
            if len(files) == len(segment.parts) and all(fits(file.size, part.size) for file, part in zip(files, segment.parts)):
                found.append(files)
        return sorted(found, key=lambda files: -files[0].size)

    def _make_space(self, manifests: list[Stored], segments: list[Segment]) -> None:
        wanted, needed = {file.path for file in manifests}, 0
        for segment in segments:
            candidates = self._candidates(segment)
            wanted.update(file.path for files in candidates for file in files)
            needed += segment.size - (sum(file.size for file in candidates[0]) if candidates else 0)
        self.folder.delete_unused(wanted)
        free = self.folder.free_bytes()
        if free is not None and needed > free:
            raise OSError(errno.ENOSPC, f"the new files need {size(needed)}, but only {size(free)} are free")

    def _is_usable(self, segment: Segment, files: list[Stored]) -> bool:
        if rotten := [file.path for file in files if not backup_folder.is_intact(self.folder.path, file)]:
            self.rotten += [path for path in rotten if path in self.folder.indexed]
            return False
        if not segment.is_stream:
            return True
        # A cluster that was restored or promoted may have given a stream segment's number to other messages. The
        # index records have the checksums of the data, so equal records mean equal data.
        with work_folder.open_file(self.folder.path / files[0].path, "rb") as index:
            return all(index.read(len(block)) == block.tobytes()
                       for block in self._read(segment.group, segment.parts[0].number, 0, files[0].size))

    def _copy_segment(self, segment: Segment) -> list[Stored]:
        earlier = next((files for files in self._candidates(segment) if self._is_usable(segment, files)), None)
        files = earlier or self.folder.create(segment.group, segment.stem, [part.extension for part in segment.parts])
        self._count(sum(file.size for file in files), 0)
        copy = [self._extend(file, segment.group, part.number, part.size) for file, part in zip(files, segment.parts)]
        if copy != earlier:
            self.folder.record(copy)
        return copy
