"""The files that a Raft group's manifest names. warrend or a node reads the manifest (node/sites/backup/backup.h)."""

import json
import pathlib
import typing

from ..cli.outcome import DATA, Failure
from . import backup_verify
from .backup_source import BaseCopy, Incomplete


class Part(typing.NamedTuple):
    """One file of a base copy."""
    number: int
    extension: str
    size: int


class Segment(typing.NamedTuple):
    """A segment, which is one file, or a stream segment, which is an index file and a data file."""
    group: int
    stem: str               # the start of its files' names
    parts: tuple[Part, ...]
    is_identified: bool     # False: equal names do not imply equal contents, so an earlier copy is of no use

    @property
    def is_stream(self) -> bool:
        return len(self.parts) > 1

    @property
    def size(self) -> int:
        return sum(part.size for part in self.parts)


def _listed(base: BaseCopy, group: int, copy: pathlib.Path) -> list[dict[str, typing.Any]]:
    try:
        return list(json.loads(backup_verify.run_warrend([f"--list-manifest={copy}"])))
    except Failure as failure:
        if failure.code == DATA:
            raise Incomplete(f"the manifest of Raft group {group} cannot be read: {failure.text}") from None
        return base.segments(group)


def segments_of(base: BaseCopy, group: int, copy: pathlib.Path) -> list[Segment]:
    """`copy` is the manifest as it has arrived. If this machine has no warrend that can read it, the cluster reads its own."""
    return [Segment(group, entry["stem"], tuple(Part(part["file"], part["extension"], part["size"]) for part in entry["files"]),
                    entry["identified"]) for entry in _listed(base, group, copy)]
