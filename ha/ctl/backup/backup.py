"""`warrenctl backup`: copies a running cluster into a folder or an object store (docs/operate/backup.md)."""

import errno
import pathlib
import time

from ..cli.call import Call
from ..cli.formatters import Report
from ..cli.outcome import CONFIGURATION, DATA, TEMPORARY, BadUsage, Failure, Refused, TimedOut, Unreachable
from ..cli.progress import Progress
from ..commands import OWN, command
from ..recovery.integrity_text import plural, size
from . import backup_check, backup_folder, backup_gaps, backup_objects, backup_store, backup_verify
from .backup_copy import UNREADABLE, Copier
from .backup_folder import Folder, Index
from .backup_source import BaseCopy, Incomplete

BASE_COPIES_MAX = 8     # that one run begins
SOURCE_TRIES_MAX = 3    # base copies that prefer the earlier replicas
CHECKS_MAX = 3          # that may find damage before the run fails
SILENCE_MAX = 60.0      # seconds for which the node may be away, once it has replied
RETRY_INTERVAL = 0.5    # seconds
PASSING_STATUSES = (410, 500, 503)      # the base copy is gone, a file of it is unreadable, a node has not replied


class Backup:
    """One run. It begins a new base copy if the current one is lost or damaged, and keeps what it has copied."""

    def __init__(self, call: Call, folder: Folder) -> None:
        self.api, self.folder, self.skips_lost_groups = call.api, folder, bool(call.option("skip-lost-groups"))
        self.skips_damage = bool(call.option("skip-damaged"))
        if call.option("timeout"):
            self.api.deadline = time.monotonic() + call.timeout
        self.silent = call.quiet or call.formatter == "json"
        self.base_copies = self.copied_bytes = 0
        self.damaged: set[str] = set()      # files that had to be copied again
        self.suspects_damage = False

    def _begin(self, progress: Progress) -> BaseCopy:
        """A node that has replied before may be restarting, and gets some time to come back."""
        limit = time.monotonic() + SILENCE_MAX
        # The leaders are the safer choice, because a damaged replica gives up its leadership.
        sources = "" if self.suspects_damage or self.base_copies >= SOURCE_TRIES_MAX else self.folder.sources
        while True:
            try:
                return BaseCopy(self.api, self.skips_lost_groups, self.folder.index, sources)
            except (Unreachable, Refused) as error:
                if not self.base_copies or time.monotonic() > limit or (isinstance(error, Refused) and error.status not in (401, 503)):
                    raise
                progress.show(f"waiting for the node ({error.text})")
                time.sleep(RETRY_INTERVAL)

    def _copy_from(self, base: BaseCopy, progress: Progress) -> Index:
        copier = Copier(base, self.folder, progress, self.skips_damage)
        try:
            self.folder.claim(base.facts["cluster_id"], base.facts["timeline"], base.lacks_previous)
            self.folder.check_replaceable(base.facts.get("lost_groups", []), is_damaged=False)
            self.folder.sources = self.folder.sources or base.facts.get("sources", "")
            return copier.run()
        finally:
            base.close()
            self.copied_bytes += copier.copied_bytes
            self.damaged.update(copier.rotten)

    def _copy(self, progress: Progress) -> Index:
        while True:
            base = self._begin(progress)
            self.base_copies += 1
            try:
                return self._copy_from(base, progress)
            except (Unreachable, TimedOut, Refused, Incomplete) as error:
                if isinstance(error, Refused) and error.status not in PASSING_STATUSES:
                    raise
                if self.base_copies >= BASE_COPIES_MAX:
                    raise Failure(f"the backup was interrupted {self.base_copies} times, last because of this: {error.text}. Check the "
                                  f"nodes' logs, and repeat the command to continue. {previous(self.folder)}", TEMPORARY) from None
                self.suspects_damage |= isinstance(error, Incomplete) or (isinstance(error, Refused) and error.status == UNREADABLE)
                progress.show(f"beginning again ({error.text})")

    def propose(self) -> tuple[Index, pathlib.Path]:
        """Copies the cluster without verifying the copy. Returns the new index and its file."""
        progress = Progress("backing up", self.silent)
        try:
            index = self._copy(progress)
        finally:
            progress.end()
        return index, self.folder.propose(index)

    def run(self) -> tuple[Index, backup_check.Result]:
        """Replaces the folder's backup, unless the new one is damaged. Damage that persists is accepted only in an empty folder."""
        for attempt in range(1, CHECKS_MAX + 1):
            index, proposed = self.propose()
            check = backup_check.run(self.folder.path, index, proposed, self.silent)
            if check.limitation and self.skips_damage:
                self.folder.withdraw(file.path for file in backup_folder.files_of(index).values())
                raise Failure(f"--skip-damaged cannot tell what is damaged: {check.limitation}. {previous(self.folder)}", CONFIGURATION)
            accepts_damage = self.skips_damage and attempt == CHECKS_MAX and self.folder.index is None
            if check.damage and accepts_damage:
                index["damaged_files"] = sorted(check.damage)
                self.folder.propose(index)
            if not check.damage or accepts_damage:
                self.folder.commit(index)
                return index, check
            self.damaged.update(path for path in check.damage if "/manifest-" not in path)
            self.suspects_damage = True
            self.folder.withdraw(check.damage)
        raise Failure("\n".join([
            f"the cluster has sent damaged data {CHECKS_MAX} times:", *check.lines(),
            "Run 'warrenctl scrub --all-nodes' to repair it, and repeat the backup. If the damage remains, save the rest in a new "
            f"folder with --skip-damaged. {previous(self.folder)}"]), DATA)


def previous(folder: Folder) -> str:
    if folder.index is None:
        return "The folder has no complete backup yet."
    return f"The folder still has the backup from {backup_folder.time_of(folder.index)}."


def report(path: pathlib.Path | str, backup: Backup, index: Index, check: backup_check.Result) -> Report:
    """Raises a Failure with the exit code PARTIAL if the backup lacks anything."""
    summary = backup_folder.summary(index)
    if gaps := {**backup_gaps.of(index, check.lost), **{key: index[key] for key in ("damaged_files",) if key in index}}:
        raise backup_gaps.partial([f"{path} has a PARTIAL backup of cluster '{index['cluster_name']}' from {backup_folder.time_of(index)}.",
                                   *backup_gaps.lost_lines(gaps), *(["These files are damaged:", *check.lines()] if check.damage else []),
                                   "'warrenctl restore --skip-damaged' restores the rest."], {**summary, **gaps})
    lines = [f"{path} has the backup of cluster '{index['cluster_name']}' from {backup_folder.time_of(index)}.",
             f"It has {size(summary['bytes'])} in {plural(summary['files'], 'file')}, and this run has copied {size(backup.copied_bytes)}."]
    if backup.damaged:
        lines.append(f"Damaged files that were replaced: {', '.join(sorted(backup.damaged))}")
    lines.append(f"Warning: the records were not verified ({check.limitation}). Run 'warrenctl backup verify' on a "
                 "machine that has the cluster's version of warrend." if check.limitation else "All records were verified.")
    return Report("\n".join(lines), {"result": "ok", **summary, "copied_bytes": backup.copied_bytes, "base_copies": backup.base_copies,
                                     "replaced_files": sorted(backup.damaged), "verified": not check.limitation})


def take(call: Call, path: pathlib.Path) -> Report:
    folder = None
    try:
        backup_folder.prepare(path)
        with backup_folder.locked(path, writes=True):
            folder = Folder(path)
            backup = Backup(call, folder)
            return report(path, backup, *backup.run())
    except OSError as error:
        remedy = " Free some space, and repeat the command to continue." if error.errno in (errno.ENOSPC, errno.EDQUOT) else ""
        raise Failure(f"cannot write the backup to {error.filename or path}: {error.strerror}.{remedy} "
                      f"{previous(folder) if folder else ''}".rstrip()) from None


def take_as_objects(call: Call, location: str) -> Report:
    """The copy is verified in a temporary folder before it replaces the stored one."""
    with backup_store.workspace(call, location) as (store, path), backup_objects.locked(location, writes=True):
        stored = backup_objects.StoredBackup(store)
        backup = Backup(call, Folder(path, stored.listing["index"] if stored.listing else None))
        index, check = backup.run()
        warning = stored.replace(path)
    backup.copied_bytes = stored.uploaded_bytes
    result = report(location, backup, index, check)
    is_encrypted = bool(call.option("key-file"))
    lines = [result.text, "The backup is encrypted." if is_encrypted else "The backup is not encrypted; --key-file does that.", warning]
    return Report("\n".join(filter(None, lines)), {**result.data, "encrypted": is_encrypted, "warning": warning or None})


def verify_objects(call: Call, location: str) -> Report:
    with backup_store.workspace(call, location) as (store, path), backup_objects.locked(location, writes=False):
        backup_objects.StoredBackup(store).download(path)
        return backup_verify.report(path, location)


def verify(path: pathlib.Path) -> Report:
    with backup_folder.reading(path):
        return backup_verify.report(path)


def check_arguments(call: Call) -> None:
    backup_store.check_arguments(call, call.words[-1])
    if call.words[0] == "verify" and len(call.words) == 1:
        raise BadUsage("'backup verify' needs the backup's folder.")
    if call.words[0] != "verify" and len(call.words) == 2:
        raise BadUsage("too many arguments.")


@command("backup", "<folder|s3-url> [--key-file <file>] [--skip-lost-groups] [--skip-damaged] | verify <folder|s3-url>",
         "Copies the running cluster, with its messages, into a folder or S3 at one consistent point", "Operations", OWN, words=(1, 2),
         banner=lambda call: f"{'Verifying the backup in' if len(call.words) == 2 else 'Backing up the cluster to'} {call.words[-1]} ...",
         check=check_arguments, switches={"skip-lost-groups": bool, "skip-damaged": bool, **backup_store.SWITCHES},
         details=[("<folder>", "a new or empty folder, or one with an earlier backup of this cluster, which is then updated"),
                  *backup_store.DETAILS,
                  ("--skip-lost-groups", "leave out the queues of Raft groups that have no leader. A partial backup exits with code 3"),
                  ("--skip-damaged", "accept files that the cluster cannot repair. This needs a new folder"),
                  ("verify", "check that a backup is complete and undamaged. This needs warrend, but no cluster"),
                  ("--timeout <timeout>", "stop after so many seconds; the next run continues. By default there is no limit")],
         examples=[("backup /backup/warren", "take a backup, or copy what is new since the last one"),
                   ("backup verify /backup/warren", "check it later")])
def backup(call: Call) -> Report:
    if backup_objects.is_wanted(call, call.words[-1]):
        return (verify_objects if call.words[0] == "verify" else take_as_objects)(call, call.words[-1])
    if call.words[0] == "verify":
        return verify(pathlib.Path(call.words[1]))
    return take(call, pathlib.Path(call.words[0]))
