"""`warrenctl restore ARCHIVE --queue NAME --from TIME --until TIME`: publishes everything that a queue received between two times.

The archive is replayed twice. The first replay counts the messages and proves that none is missing. The second one publishes them.
"""

import contextlib
import hashlib
import json
import os
import pathlib
import time
import typing

from ..cli import escape
from ..cli.call import Call
from ..cli.formatters import Report
from ..cli.outcome import DATA, TEMPORARY, BadUsage, Failure
from ..cli.state_folder import state_folder
from ..cli.values import utc_time
from ..messages import import_loop, message_import
from ..messages.message_import import BATCH_MESSAGES, Line
from ..recovery.integrity_text import plural
from . import archive_cache, archive_latest, archive_restore, backup_folder, backup_store, restore_queue
from .backup_store import Json, Store

SWITCHES = {"from": str, "until": str, "skip-first": int}
DETAILS = [("--from <time>", "with --queue and an archive: restore every message that the queue received from this time on"),
           ("--until <time>", "and before this time, or 'latest'. It includes consumed messages. --dry-run counts them"),
           ("--skip-first <count>", "leave out so many of these messages, to continue an interrupted restore")]
# The source never held all the messages at once, so its limits would refuse or drop them in a copy.
LIMITS = ("x-max-length", "x-max-length-bytes", "x-max-age", "x-message-ttl", "x-expires", "x-compaction-key")
TOPIC_CONFIG, TOPIC_LIMITS = "x-kafka-config", ("retention.ms", "retention.bytes", "cleanup.policy")


def check_arguments(call: Call) -> None:
    if any(call.option(name) is None for name in ("from", "until", "queue", "key-file")):
        raise BadUsage("--from and --until must be given together, and with --queue and the archive's --key-file.")
    if call.words[0] in ("resume", "cancel") or any(call.option(name) is not None for name in ("at", "before", "skip-damaged")):
        raise BadUsage("--from and --until need an archive, and cannot be combined with --at, --before or --skip-damaged.")
    from_ms, until_ms = (archive_restore.time_ms(call.option(name)) for name in ("from", "until"))
    if not from_ms or 0 < until_ms <= from_ms:
        raise BadUsage("--from must be a time before --until.")
    if max(from_ms, until_ms) > time.time() * 1000:
        raise BadUsage(f"{utc_time(max(from_ms, until_ms))} is in the future. A time without a zone is in UTC, and --until takes 'latest'.")
    if call.option("skip-first", 0) < 0 or (call.option("skip-first") and not until_ms):
        raise BadUsage("--skip-first needs a number of messages, and a time for --until.")


class Journal:
    """Remembers how far a restore has come, even if it is killed. A restore works without it if its folder cannot be written."""

    def __init__(self, *names: object) -> None:
        digest = hashlib.sha256(json.dumps(names).encode()).hexdigest()[:16]
        self.path = state_folder("intervals") / f"{digest}.json"

    def read(self) -> Json:
        with contextlib.suppress(OSError, ValueError):
            return dict(json.loads(self.path.read_bytes()))
        return {}

    def write(self, stored: int, until_ms: int) -> None:
        with contextlib.suppress(OSError):
            self.path.parent.mkdir(backup_folder.FOLDER_MODE, parents=True, exist_ok=True)
            self.path.with_suffix(".new").write_text(json.dumps({"stored": stored, "until_ms": until_ms}))
            os.replace(self.path.with_suffix(".new"), self.path)

    def remove(self) -> None:
        with contextlib.suppress(OSError):
            self.path.unlink()


def _continuation(stored: int, until_ms: int) -> str:
    return f"To continue, repeat the command with --until {utc_time(until_ms)} --skip-first {stored}"


class _JournalledImport(import_loop.Import):
    def __init__(self, call: Call, note: typing.Callable[[int], None]) -> None:
        """`note` gets the number of stored messages whenever it grows."""
        super().__init__(call, "restoring")
        self.note = note

    def publish(self, batch: list[Line]) -> dict[int, str]:
        failures = super().publish(batch)
        if count := message_import.count_of(batch[:min(failures, default=len(batch))]):
            self.note(self.stored + count)
        return failures


class IntervalRestore:
    def __init__(self, call: Call, store: Store, folder: pathlib.Path) -> None:
        self.call, self.store, self.folder = call, store, folder
        self.queue = restore_queue.QueueRestore(call, folder)
        self.work = _JournalledImport(call, lambda stored: self.journal.write(self.skipped + stored, self.until_ms))
        self.from_ms, self.until_ms = (archive_restore.time_ms(call.option(name)) for name in ("from", "until"))
        self.request = {"vhost": call.vhost, "queue": self.queue.source, "from_ms": self.from_ms, "at_ms": self.until_ms}
        self.journal = Journal(store.location.rstrip("/"), self.queue.source, self.queue.target, self.from_ms)
        self.skipped = 0
        self.has_lifted_limits = False

    def check_target(self) -> None:
        """Only the operator knows whether the messages of an interrupted restore were consumed or purged since."""
        message_import.check_serving(self.call.api)
        if self.call.option("skip-first") is None and (earlier := self.journal.read()):
            raise Failure(f"an interrupted restore has stored the first {plural(earlier['stored'], 'message')} in queue "
                          f"'{self.queue.name}', and perhaps up to {BATCH_MESSAGES} more. "
                          f"{_continuation(earlier['stored'], earlier['until_ms'])}. To begin again, add --skip-first 0", DATA)
        if self.call.option("skip-first"):
            self.call.options["append"] = True
        self.queue.check_target()

    def count(self) -> Json:
        """Returns the result of the first replay. Raises a Failure if the archive may lack a message."""
        is_current = archive_latest.catch_up(self.call, self.store.location, "give --until an earlier time", self.until_ms)
        try:
            counted = self.store.read_archive("interval", folder=str(self.folder / "count"), period=self.call.option("period"),
                                              is_current=is_current, **self.request)
        except Failure as failure:
            if failure.code != DATA:
                raise
            listed = self.store.read_archive("periods")
            raise archive_restore.offer(f"{failure.text}. Nothing was restored.", {**listed, "moments": []}) from None
        self.until_ms = self.until_ms or max(counted["taken_at_ms"], self.from_ms)
        if self.call.option("skip-first", 0) > counted["messages"]:
            raise Failure(f"--skip-first exceeds the {plural(counted['messages'], 'message')} that the queue has received", DATA)
        return counted

    def _description(self, line: Line) -> Line:
        if self.queue.target.queue == self.queue.source:    # Its clients will declare it with the same arguments.
            return line
        arguments = {key: value for key, value in line["arguments"].items() if key not in LIMITS}
        with contextlib.suppress(KeyError, TypeError, ValueError, AttributeError):  # Any protocol can declare any value.
            config = json.loads(arguments[TOPIC_CONFIG])
            if config.keys() & TOPIC_LIMITS:
                arguments[TOPIC_CONFIG] = json.dumps({key: value for key, value in config.items() if key not in TOPIC_LIMITS})
        self.has_lifted_limits = arguments != line["arguments"]
        return {**line, "durable": True, "auto_delete": False, "arguments": arguments}

    def _lines(self, counted: Json) -> typing.Iterator[tuple[Line, int]]:
        request = {"action": "interval", "progress": True, "folder": str(self.folder / "read"), **self.request,
                   **{key: counted[key] for key in ("period", "cut", "groups")}}
        to_skip, is_described = self.call.option("skip-first", 0), False
        for line, size in self.store.stream(request):
            if "type" not in line:      # It reports progress. The node may close the connection while no message is due.
                self.call.api.connection.close()
                continue
            line["queue"] = self.queue.target.queue
            line.pop("queue_base64", None)
            if line["type"] == "queue":
                if not is_described:
                    yield self.queue.with_type(self._description(line)), size
                is_described = True
            elif self.skipped + message_import.count_of([line]) <= to_skip:
                self.skipped += message_import.count_of([line])
            else:
                to_skip = 0
                yield line, size

    def publish(self, counted: Json) -> None:
        work = self.work
        work.total = counted["messages"] - self.call.option("skip-first", 0)
        try:
            work.run(self._lines(counted) if work.total else [])
            if work.refusal:
                raise Failure(work.refusal, TEMPORARY if work.interruption else DATA)
            if work.total and self.skipped + work.stored != counted["messages"]:
                raise Failure("the archive has changed meanwhile", TEMPORARY)
        except Failure as failure:
            stored = max(self.skipped + work.stored, self.call.option("skip-first", 0))
            doubt = f", and perhaps some of the next {work.unknown}" if work.unknown else ""
            raise Failure(f"the restore is incomplete: {failure.text}.\nQueue '{self.queue.name}' has received the first {stored} of "
                          f"{plural(counted['messages'], 'message')}{doubt}. {_continuation(stored, self.until_ms)}",
                          failure.code) from None
        self.journal.remove()
        self.queue.total = work.stored
        self.queue.check_retention()

    def report(self, counted: Json) -> Report:
        span = escape.line(f"queue '{self.queue.source}' received from {utc_time(self.from_ms)} until {utc_time(self.until_ms)}")
        data = {"result": "ok", "vhost": self.call.vhost, "queue": self.queue.target.queue, "received": counted["messages"],
                "messages": self.work.stored, "declared": bool(self.work.declared), "from_ms": self.from_ms, "until_ms": self.until_ms,
                "archive": counted}
        if self.call.option("dry-run"):
            return Report(f"The archive has all {plural(counted['messages'], 'message')} that {span}. Nothing was restored.", data)
        lines = [f"Restored {plural(self.work.stored, 'message')} that {span} into queue '{self.queue.name}'."]
        if self.skipped:
            lines.append(f"As asked, it has left out the first {plural(self.skipped, 'message')}.")
        if self.work.declared:
            exception = ", except for their limits" if self.has_lifted_limits else ""
            lines.append(f"The queue was declared with the stored arguments{exception}. It has no bindings.")
        return Report("\n".join(lines), data)


def restore(call: Call, location: str) -> Report:
    with archive_cache.opened(call, location) as cache, backup_store.workspace(call, location, cache) as (store, folder):
        interval = IntervalRestore(call, store, folder)
        if not call.option("dry-run"):
            interval.check_target()     # Mistakes are reported before the long replay.
        counted = interval.count()
        if not call.option("dry-run"):
            interval.publish(counted)
        return interval.report(counted)
