"""`standby import FILE` and `import_messages FILE`: publish a message export, and keep what was not stored in FILE.remaining."""

import codecs
import collections
import json
import os
import pathlib
import typing

from ..backup import backup_folder
from ..cli import escape
from ..cli.call import Call
from ..cli.formatters import Report
from ..cli.outcome import DATA, TEMPORARY, Failure, Refused
from ..cli.progress import Progress
from ..messages import import_clients, message_import
from ..messages.message_import import Destination, Line
from ..recovery.integrity_text import plural

REASONS_SHOWN = 10


def _is_valid(line: typing.Any) -> bool:
    if not isinstance(line, dict) or line.get("type") not in ("begin", "queue", "message", "end"):
        return False
    if line["type"] in ("begin", "end"):
        return import_clients.is_valid(line)
    name = line.get("queue", line.get("to_exchange", line.get("from_queue")) if line["type"] == "message" else None)
    return isinstance(line.get("vhost"), str) and isinstance(name, str) and isinstance(line.get("messages", 1), int)


def read_lines(path: pathlib.Path) -> typing.Iterator[tuple[Line, int]]:
    """Yields each line with its size. Takes the file as editors and shells save it."""
    with open(path, "rb") as file:
        is_utf16 = file.read(2) in (codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)
    with open(path, encoding="utf-16" if is_utf16 else "utf-8-sig") as texts:
        number = 0
        try:
            for number, text in enumerate(texts, 1):
                if not text.strip():
                    continue
                if not _is_valid(line := json.loads(text)):
                    raise ValueError()
                message_import.body_of(line)
                yield line, len(text)
        except UnicodeError:
            raise Failure(f"{path} is not a message export: it is not UTF-8 text", DATA) from None
        except (ValueError, TypeError):
            raise Failure(f"line {number} of {path} is not a line of a message export", DATA) from None


class Import:
    def __init__(self, call: Call, path: pathlib.Path) -> None:
        self.call, self.path, self.remaining_path = call, path, pathlib.Path(f"{path}.remaining")
        self.begin: Line = {}
        self.queues: dict[Destination, Line] = {}
        self.total = self.stored = self.unknown = self.wills = 0
        self.declared: dict[Destination, None] = {}
        self.destinations: dict[Destination, None] = {}     # those with messages, in the order of the file
        self.begun: set[Destination] = set()
        self.blocked: dict[Destination, str] = {}   # Later messages must not overtake one that has failed.
        self.interruption: str | None = None        # after which nothing more is sent
        self.reasons: collections.Counter[str] = collections.Counter()
        self.clients = import_clients.Clients(call.api, {}, {})
        self.has_ended = False      # Every message is stored or in the file of the remaining ones.

    def lines(self) -> typing.Iterator[tuple[Line, int]]:
        """Yields the lines as they are to be published."""
        self.wills = 0
        for line, size in read_lines(self.path):
            if line.get("kind") == "will":
                self.wills += 1
            else:
                yield line, size

    def survey(self) -> None:
        """Reads the whole file once, so that nothing is published from a damaged one."""
        line: Line = {}
        for line, _ in self.lines():
            self.begin = self.begin or line
            if self.begin["type"] != "begin":
                raise Failure(f"{self.path} does not start with a line of type 'begin'; keep that line when you edit an export", DATA)
            if line["type"] == "begin" and line.get("format") != message_import.FORMAT:
                raise Failure(f"{self.path} has format {line.get('format')}; use a newer warrenctl", DATA)
            if line["type"] == "queue":
                self.queues[message_import.destination_of(line)] = line
            elif line["type"] == "message":
                self.total += message_import.count_of([line])
                self.destinations[message_import.destination_of(line)] = None
        if line.get("type") != "end":
            raise Failure(f"{self.path} is incomplete: its last line is not of type 'end'. Export the messages again", DATA)
        self.clients = import_clients.Clients(self.call.api, self.begin, line)

    def _interrupt(self, error: BaseException) -> None:
        self.interruption = f"the import was interrupted{f': {error.text}' if isinstance(error, Failure) else ''}"

    def _unless_interrupted(self, step: typing.Callable[[], None]) -> None:
        try:
            if not self.interruption:
                step()
        except (Failure, KeyboardInterrupt) as error:
            self._interrupt(error)

    def _prepare(self, destination: Destination) -> None:
        try:
            if destination in self.queues and message_import.find_queue(self.call.api, destination) is None:
                message_import.declare(self.call.api, destination, self.queues[destination])
                self.declared[destination] = None
        except Refused as refused:
            self.blocked[destination] = f"the queue cannot be declared: {refused.text}"

    def block_after(self, destination: Destination, failures: dict[int, str]) -> None:
        """Sends nothing more to a queue if a batch for it has had failures."""
        if failures and destination.queue is not None:
            self.blocked[destination] = failures[min(failures)]

    def publish(self, batch: list[Line]) -> dict[int, str]:
        """Returns, by position, why messages are not known to be stored."""
        destination = message_import.destination_of(batch[0])
        is_sent = False
        try:
            if not self.interruption and destination not in self.begun:
                # An exchange can route to a queue that comes later in the file. That queue can expire again before its turn.
                for queue in [destination] if self.begun else list(self.destinations):
                    self._prepare(queue)
                self.begun.add(destination)
            if not self.interruption and destination not in self.blocked:
                is_sent = True
                failures = message_import.publish(self.call.api, batch)
                self.block_after(destination, failures)
                return failures
        except (Failure, KeyboardInterrupt) as error:
            self._interrupt(error)
            self.unknown = message_import.count_of(batch) if is_sent else 0
        return dict.fromkeys(range(len(batch)), self.interruption or self.blocked[destination])

    def run(self, remaining: typing.TextIO) -> None:
        def keep(line: Line) -> None:
            remaining.write(json.dumps(line, separators=(",", ":")) + "\n")

        progress = Progress("importing", self.call.quiet or self.call.formatter == "json")
        for line in (self.begin, *self.queues.values()):
            keep(line)
        self._unless_interrupted(lambda: self.blocked.update(self.clients.import_sessions()))
        for batch in message_import.batches(item for item in self.lines() if item[0]["type"] == "message"):
            vhost, queue = message_import.destination_of(batch[0])
            failures = self.publish(batch)
            place = "" if self.interruption else ("" if queue is None else f" for queue '{queue}'") + f" in vhost '{vhost}'"
            for position, reason in sorted(failures.items()):
                keep(batch[position])
                self.reasons[f"{place}: {reason}"] += message_import.count_of([batch[position]])
            stored = [line for position, line in enumerate(batch) if position not in failures]
            self.stored += message_import.count_of(stored)
            self.clients.note_stored(stored)
            progress.count(self.stored, self.total)
        progress.end()
        self._unless_interrupted(self.clients.import_offsets)
        keep({"type": "end", "messages": self.total - self.stored, **self.clients.state})
        remaining.flush()
        os.fsync(remaining.fileno())
        self.has_ended = True

    def failure(self) -> Failure:
        lines = [f"only {self.stored} of {plural(self.total, 'message')} were stored:" if self.reasons else
                 f"all messages were stored, but only some MQTT sessions or stream offsets: {self.interruption or ''}".rstrip(),
                 *(f"  {escape.line(failure)}" for failure in self.clients.failures),
                 *(f"  {count}{escape.line(reason)}" for reason, count in self.reasons.most_common(REASONS_SHOWN)),
                 *([f"  and {len(self.reasons) - REASONS_SHOWN} more reasons"] if len(self.reasons) > REASONS_SHOWN else []),
                 f"The others are in {self.remaining_path}. Remove the cause, and import that file instead of this one."]
        if self.unknown:
            lines.append(f"Up to {self.unknown} of them may have been stored too, and would then arrive twice.")
        return Failure("\n".join(lines), TEMPORARY if self.interruption else DATA)


def run(call: Call) -> Report:
    return complete(Import(call, pathlib.Path(call.words[1])))


def complete(work: Import) -> Report:
    """Checks the file and publishes it. Raises a Failure unless all of its messages were stored."""
    try:
        work.survey()
        message_import.check_serving(work.call.api)
        with open(work.remaining_path, "x", encoding="ascii", opener=backup_folder.private) as remaining:
            work.run(remaining)
        if work.stored != work.total or work.clients.failures or work.interruption:
            raise work.failure()
        work.remaining_path.unlink()
    except FileExistsError:
        raise Failure(f"{work.remaining_path} exists, so a part of this file has been imported before. Import that file instead, or "
                      "delete it to publish all messages again", DATA) from None
    except OSError as error:
        raise Failure(f"{error.filename or work.remaining_path}: {error.strerror}. {plural(work.stored, 'message')} had been stored",
                      DATA) from None
    lines = [f"Imported {plural(work.stored, 'message')}.", *map(escape.line, work.clients.notes),
             *([f"Left out {plural(work.wills, 'MQTT will')}, which clients set again when they connect."] if work.wills else []),
             *(escape.line(f"Declared queue '{queue}' in vhost '{vhost}', without bindings.") for vhost, queue in work.declared)]
    return Report("\n".join(lines), {"result": "ok", "messages": work.stored, "declared": [queue._asdict() for queue in work.declared]})
