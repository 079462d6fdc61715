"""The loop that publishes the lines of an export, for every command that imports or restores messages into a running cluster."""

import collections
import typing

from ..cli.call import Call
from ..cli.outcome import Failure, Refused
from ..cli.progress import Progress
from ..client.api import path_of
from . import import_clients, message_import
from .message_import import Destination, Line

Lines = typing.Iterable[tuple[Line, int]]   # each with the size of its text


class Import:
    def __init__(self, call: Call, activity: str = "importing") -> None:
        self.call, self.progress = call, Progress(activity, call.quiet or call.formatter == "json")
        self.begin: Line = {}
        self.queues: dict[Destination, Line] = {}
        self.total = self.stored = 0
        self.unknown = 0                            # messages whose outcome an interruption has hidden
        self.declared: dict[Destination, None] = {}
        self.destinations: dict[Destination, None] = {}     # those with messages, in the order of the survey
        self.begun: set[Destination] = set()
        self.blocked: dict[Destination, str] = {}   # Later messages must not overtake one that has failed.
        self.interruption: str | None = None        # after which nothing more is sent
        self.refusal: str | None = None             # why the first message that failed was not stored
        self.reasons: collections.Counter[str] = collections.Counter()
        self.clients = import_clients.Clients(call.api, {}, {})
        self._default_types: dict[str, str] = {}    # by vhost
        self._interrupting: tuple[type[BaseException], ...] = (Failure,)

    def survey(self, lines: Lines) -> None:
        """An optional first pass. It sets `total`, and lets run() declare all queues first and import the state of clients."""
        for line, _ in lines:
            self.begin = self.begin or line
            if line["type"] == "queue":
                self.queues[message_import.destination_of(line)] = line
            elif line["type"] == "message":
                self.total += message_import.count_of([line])
                self.destinations[message_import.destination_of(line)] = None
            elif line["type"] == "end":
                self.clients = import_clients.Clients(self.call.api, self.begin, line)

    def run(self, lines: Lines, keep: typing.Callable[[Line], None] | None = None) -> None:
        """`keep` gets each message that is not known to be stored, also after Ctrl-C. Without it, the loop stops at the first such
        message, and `stored` counts those before it."""
        self._interrupting = (Failure, KeyboardInterrupt) if keep else (Failure,)
        self._unless_interrupted(lambda: self.blocked.update(self.clients.import_sessions()))
        try:
            for batch in message_import.batches(self._messages(lines)):
                failures = self.publish(batch)
                self._count(batch if keep or not failures else batch[:min(failures) + 1], failures)
                for position in sorted(failures):
                    if not keep:
                        return
                    keep(batch[position])
        finally:
            self.progress.end()
        self._unless_interrupted(self.clients.import_offsets)

    def publish(self, batch: list[Line]) -> dict[int, str]:
        """Returns, by position, why messages are not known to be stored."""
        destination = message_import.destination_of(batch[0])
        is_sent = False
        try:
            if not self.interruption and destination not in self.begun:
                # An exchange can route to a queue that comes later in the file. That queue can expire again before its turn.
                for queue in [destination] if self.begun else list(self.destinations or [destination]):
                    self._prepare(queue)
                if "offset" in batch[0] and message_import.keeps_offsets(message_import.find_queue(self.call.api, destination)):
                    self.clients.placed.add(destination)
                self.begun.add(destination)
            if not self.interruption and destination not in self.blocked:
                is_sent = True
                failures = message_import.publish(self.call.api, batch)
                self.block_after(destination, failures)
                return failures
        except self._interrupting as error:
            self._interrupt(error)
            self.unknown = message_import.count_of(batch) if is_sent else 0
        return dict.fromkeys(range(len(batch)), self.interruption or self.blocked[destination])

    def block_after(self, destination: Destination, failures: dict[int, str]) -> None:
        """Sends nothing more to a queue if a batch for it has had failures."""
        if failures and destination.queue is not None:
            self.blocked[destination] = failures[min(failures)]

    def _messages(self, lines: Lines) -> typing.Iterator[tuple[Line, int]]:
        for line, size in lines:
            if line["type"] == "queue":
                self.queues.setdefault(message_import.destination_of(line), line)
            elif line["type"] == "message":
                yield line, size

    def _count(self, batch: list[Line], failures: dict[int, str]) -> None:
        vhost, queue = message_import.destination_of(batch[0])
        place = "" if self.interruption else ("" if queue is None else f" for queue '{queue}'") + f" in vhost '{vhost}'"
        for position, line in enumerate(batch) if failures else ():
            if position in failures:
                self.refusal = self.refusal or failures[position]
                self.reasons[f"{place}: {failures[position]}"] += message_import.count_of([line])
        stored = [line for position, line in enumerate(batch) if position not in failures]
        self.stored += message_import.count_of(stored)
        self.clients.note_stored(stored)
        self.progress.count(self.stored, self.total)

    def _interrupt(self, error: BaseException) -> None:
        self.interruption = f"the import was interrupted{f': {error.text}' if isinstance(error, Failure) else ''}"

    def _unless_interrupted(self, step: typing.Callable[[], None]) -> None:
        try:
            if not self.interruption:
                step()
        except self._interrupting as error:
            self._interrupt(error)

    def _with_type(self, destination: Destination) -> Line:
        """Returns the line of a queue, such that the vhost's default type cannot turn an ordinary queue into a stream."""
        api, line, vhost = self.call.api, self.queues[destination], destination.vhost
        arguments = line.get("arguments", {})
        if line.get("stream") is not False or not isinstance(arguments, dict) or "x-queue-type" in arguments:
            return line
        if vhost not in self._default_types:
            self._default_types[vhost] = message_import.default_queue_type(api, api.find(path_of("vhosts", vhost)) or {})
        return {**line, "arguments": {**arguments, "x-queue-type": "classic"}} if self._default_types[vhost] == "stream" else line

    def _prepare(self, destination: Destination) -> None:
        try:
            if destination in self.queues and message_import.find_queue(self.call.api, destination) is None:
                message_import.declare(self.call.api, destination, self._with_type(destination))
                self.declared[destination] = None
        except Refused as refused:
            self.blocked[destination] = f"the queue cannot be declared: {refused.text}"
