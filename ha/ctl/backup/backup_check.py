"""Checks a backup before it replaces an older one, or before it is restored, as far as this machine's programs can."""

import concurrent.futures
import pathlib
import threading
import typing

from ..cli import escape
from ..cli.outcome import CONFIGURATION, Failure
from ..cli.progress import Progress
from . import backup_folder, backup_gaps, backup_verify
from .backup_folder import Index

POLL_INTERVAL = 0.1     # seconds


class Result(typing.NamedTuple):
    damage: dict[str, str]  # what is wrong, by path
    limitation: str = ""    # why the records could not be verified
    lost: backup_gaps.Json = {}     # the Raft groups and queues that a partial copy lacks

    def lines(self) -> list[str]:
        return [escape.line(f"  {path}: {problem}") for path, problem in self.damage.items()]


def _verify(folder: pathlib.Path, index_path: pathlib.Path | None) -> Result:
    try:
        backup_verify.verify(folder, index_path)
        return Result({})
    except Failure as failure:
        if failure.code == CONFIGURATION:
            return Result({}, failure.text)
        if failure.data is None:
            raise
        damage = {problem["path"]: problem["problem"] for problem in failure.data["problems"]}
        lost = backup_gaps.of(failure.data)
        if lost:
            damage.pop(backup_folder.INDEX, None)
        # Only the index and the manifests have versions under a checksum. Elsewhere, an unknown version is damage.
        if failure.data["needs_newer_version"] and not any(path.endswith((".seg", ".index", ".data")) for path in damage):
            return Result({}, "the warrend on this machine is older than the backup")
        return Result(damage, lost=lost)


def _check(folder: pathlib.Path, index: Index, index_path: pathlib.Path | None) -> Result:
    result = _verify(folder, index_path)
    if not result.limitation or index_path:     # A running backup has just computed or compared every checksum.
        return result
    return Result({file.path: "the file is missing or unreadable, or its checksum is wrong"
                   for file in backup_folder.files_of(index).values() if not backup_folder.is_intact(folder, file)}, result.limitation)


def run(folder: pathlib.Path, index: Index, index_path: pathlib.Path | None, silent: bool) -> Result:
    """Verifies every record with warrend if that is possible, and otherwise the files' checksums. `index_path` is the file
    with a proposed `index`, or None for the folder's own."""
    progress = Progress("verifying", silent)
    outcome: concurrent.futures.Future[Result] = concurrent.futures.Future()

    def work() -> None:
        try:
            outcome.set_result(_check(folder, index, index_path))
        except Exception as error:
            outcome.set_exception(error)

    threading.Thread(target=work, daemon=True).start()      # Ctrl-C does not wait for it.
    try:
        while concurrent.futures.wait([outcome], POLL_INTERVAL).not_done:
            progress.show("reading all files")
    finally:
        progress.end()
    return outcome.result()
