"""`warrenctl restore FOLDER --queue NAME`: publishes one queue of a backup into a running cluster."""

import collections
import json
import pathlib
import typing

from ..cli import escape
from ..cli.call import Call
from ..cli.formatters import Report
from ..cli.outcome import DATA, TEMPORARY, Failure
from ..client.api import Api, path_of
from ..messages import import_clients, import_loop, message_import
from ..messages.message_import import Destination, Line
from ..recovery.integrity_text import plural
from . import backup_folder, backup_gaps, backup_verify
from .archive_later import LaterMessages


def keep_types(api: Api, vhost: Line, queues: list[Line]) -> None:
    """A stored queue without x-queue-type is a classic one. Adds that argument if the default of the vhost or node is another type."""
    for queue in queues if message_import.default_queue_type(api, vhost) != "classic" else ():
        queue["arguments"].setdefault("x-queue-type", "classic")


class QueueRestore:
    def __init__(self, call: Call, folder: pathlib.Path) -> None:
        self.call, self.folder, self.source = call, folder, str(call.option("queue"))
        self.target = Destination(call.vhost, call.option("to", self.source))
        self.name = escape.line(str(self.target.queue))
        self.total = self.stored = 0
        self.is_declared = self.is_damaged_elsewhere = False
        self.gaps: backup_gaps.Json = {}
        self.end: Line = {}
        self.unbound_topic: str | None = None
        self.offsets = import_clients.OffsetRanges()    # that the messages of a stream had
        self.has_kept_offsets = False

    def check_target(self) -> bool:
        """Returns whether the target exists. Raises a Failure if it must not be filled."""
        if not self.call.has_vhost():
            raise Failure(f"the cluster has no vhost '{self.call.vhost}'; create it with warrenctl add_vhost", DATA)
        queue = message_import.find_queue(self.call.api, self.target)
        if queue is not None and not self.call.option("append") and queue.get("messages") != 0:
            state = f"has {plural(queue['messages'], 'message')}" if "messages" in queue else "exists, and its length is not known"
            raise Failure(f"queue '{self.name}' {state}. Restore into another queue with --to, or add --append", DATA)
        return queue is not None

    def with_type(self, line: Line) -> Line:
        """Returns the line that describes the queue, prepared for its declaration."""
        keep_types(self.call.api, self.call.api.get(path_of("vhosts", self.call.vhost)), [line])
        return line

    def _export_arguments(self) -> list[str]:
        return [f"--export-backup={self.folder}", f"--vhost={self.call.vhost}", f"--queue={self.source}", "--skip-damaged"]

    def _read_without_publishing(self) -> Line:
        """Counts the queue's intact messages, notes its gaps, and returns the first line of its export."""
        with backup_verify.start_warrend(self._export_arguments()) as warrend:
            assert warrend.stdout and warrend.stderr
            first, last = warrend.stdout.readline(), collections.deque(warrend.stdout, 1)
            complaint = warrend.stderr.read()
        if warrend.returncode:
            raise backup_verify.warrend_failure(warrend.returncode, complaint)
        end = json.loads(last[0])
        self.total, self.gaps = end["messages"], backup_gaps.of(end)
        if self.gaps and not self.call.option("skip-damaged"):
            raise Failure("\n".join([f"the backup in {self.folder} is damaged, and nothing was restored.",
                                     *backup_gaps.damage_lines(self.gaps), "To restore the other messages, add --skip-damaged."]), DATA)
        return dict(json.loads(first))

    def verify(self) -> backup_verify.Summary:
        """Damage elsewhere in the backup does not matter."""
        try:
            summary = backup_verify.verify(self.folder)
        except Failure as failure:
            if failure.data is None:
                raise
            self.is_damaged_elsewhere = True
            return self._read_without_publishing()
        namesakes = {queue["vhost"]: queue["messages"] for queue in summary["queues"] if queue["name"] == self.source}
        if self.call.vhost not in namesakes:
            hint = f"it has one in vhost '{min(namesakes)}', which -p selects" if namesakes else \
                f"'warrenctl backup verify {self.folder} --formatter json' lists its queues"
            raise Failure(f"the backup has no queue '{self.source}' in vhost '{self.call.vhost}'; {hint}", DATA)
        self.total = namesakes[self.call.vhost]
        return summary

    def _messages(self, export: typing.Iterable[bytes]) -> typing.Iterator[tuple[Line, int]]:
        for text in export:
            if not text.endswith(b"\n"):    # warrend has failed.
                return
            line = json.loads(text)
            if line["type"] == "queue" and not self.check_target():
                message_import.declare(self.call.api, self.target, self.with_type(line))
                self.is_declared = True
                if self.target.queue == self.source:
                    self.unbound_topic = line["arguments"].get(message_import.KAFKA_TOPIC)
            elif line["type"] == "end":
                self.end = line
            elif line["type"] == "message":
                if (offset := line.get("offset")) is not None:
                    self.offsets.add(offset, line.get("messages", 1))
                line["queue"] = self.target.queue
                line.pop("queue_base64", None)
                yield line, len(text)

    def _failure(self, reason: str, code: int, unknown: int = 0) -> Failure:
        doubt = f", and perhaps some of the next {unknown}" if unknown else ""
        remedy = (" Repeating the command would store them twice. Declare another queue that can hold all messages, and restore into it "
                  "with --to." if self.stored or unknown else "")
        return Failure(f"the restore is incomplete: {reason}.\nQueue '{self.name}' has received the first {self.stored} of "
                       f"{plural(self.total, 'message')}{doubt}.{remedy}", code)

    def _followed_by(self, export: typing.Iterable[bytes], later: LaterMessages) -> typing.Iterator[bytes]:
        yield from export
        if self.end:    # Otherwise warrend has failed, and they would overtake the missing messages.
            yield from later.lines()

    def copy(self, later: LaterMessages) -> None:
        work = import_loop.Import(self.call, "restoring")
        self.total += later.count
        work.total = self.total
        with backup_verify.start_warrend(self._export_arguments()) as warrend:
            assert warrend.stdout and warrend.stderr
            try:
                work.run(self._messages(self._followed_by(warrend.stdout, later)))
                self.stored = work.stored
                if work.refusal:
                    raise self._failure(work.refusal, TEMPORARY if work.interruption else DATA, work.unknown)
            except BaseException:
                warrend.kill()
                raise
            complaint = warrend.stderr.read()
        if warrend.returncode:
            failure = backup_verify.warrend_failure(warrend.returncode, complaint)
            raise self._failure(failure.text, failure.code)
        if self.stored != self.end["messages"] + later.count or backup_gaps.of(self.end) != self.gaps:
            raise self._failure("the backup has changed meanwhile", DATA)
        self.total = self.stored    # The length of a stream includes offsets that were discarded.
        if self.target in work.clients.placed:
            stream = message_import.find_queue(self.call.api, self.target) or {}
            self.has_kept_offsets = stream.get("next_offset") == self.offsets.stops[-1]

    def restore_groups(self) -> list[str]:
        """Sets the offsets of Kafka's consumer groups, unless the target is a copy under another name. Returns lines for the report."""
        clients = import_clients.Clients(self.call.api, {}, self.end)
        if self.target not in clients.bounds:
            return []
        if self.has_kept_offsets:
            clients.placed.add(self.target)
        clients.note_stored_ranges(self.target, self.offsets)
        try:
            clients.import_offsets()
        except Failure as failure:
            clients.failures.append(failure.text)
        if clients.failures:
            raise Failure("\n".join(["all messages were restored, but not the offsets of all Kafka consumer groups:",
                                     *map(escape.line, clients.failures), "Set them with a Kafka client, or delete the stream and repeat "
                                     "the command."]), DATA)
        return list(map(escape.line, clients.notes))

    def check_retention(self) -> None:
        """A stream never refuses a message. It drops its oldest ones instead. A compacted one is meant to get shorter."""
        queue = message_import.find_queue(self.call.api, self.target) or {}
        if queue.get("type") == "stream" and not queue.get("compacted") and queue.get("messages", self.total) < self.total:
            raise Failure(f"all {self.total} messages were confirmed, but the retention of stream '{self.name}' keeps only the last "
                          f"{queue['messages']}. To get all, declare a stream with higher limits, and restore into it with --to", DATA)


def restore(call: Call, folder: pathlib.Path, later: LaterMessages) -> Report:
    """The caller holds the folder's lock."""
    work = QueueRestore(call, folder)
    message_import.check_serving(call.api)
    work.check_target()     # Mistakes are reported before the long verification.
    summary = work.verify()
    call.api.connection.close()     # The node may have closed it meanwhile.
    work.copy(later)
    notes = work.restore_groups()
    work.check_retention()
    lines = [f"Restored {plural(work.total, 'message')} from the backup of {backup_folder.time_of(summary)} into queue '{work.name}'."]
    if work.is_declared:
        lines.append("The queue was declared with its stored arguments. It has no bindings.")
    if work.unbound_topic:
        lines.append(escape.line(f"Kafka clients can read it when you have created the topic '{work.unbound_topic}' again."))
    if work.offsets.starts and (work.offsets.starts[0] or len(work.offsets.starts) > 1) and not work.has_kept_offsets:
        lines.append(f"The messages have new offsets. In the backup, the first had offset {work.offsets.starts[0]}.")
    lines += notes
    data = {"vhost": call.vhost, "queue": work.target.queue, "messages": work.total, "declared": work.is_declared,
            "taken_at_ms": summary["taken_at_ms"], **work.gaps}
    if work.gaps:
        raise backup_gaps.partial([*lines, "The restore is PARTIAL.", *backup_gaps.damage_lines(work.gaps)], data)
    if work.is_damaged_elsewhere and not (call.option("at") or call.option("before")):     # A replay names its lost groups itself.
        lines.append("Other parts of the backup are damaged or missing; 'warrenctl backup verify' names them.")
    return Report("\n".join(lines), {"result": "ok", **data})
