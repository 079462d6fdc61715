"""Moves the messages of a queue in many requests, for `move_messages`, `return_messages` and `unpark_messages`."""

import collections
import contextlib
import json
import signal
import sys
import time
import typing

from ..cli import escape
from ..cli.call import Call
from ..cli.outcome import TEMPORARY, BadUsage, Failure, Refused
from ..cli.progress import Progress
from ..client.api import path_of
from . import message_search
from .message_search import Json

LEADER_TRIES, LEADER_PAUSE = 60, 0.5    # how often, and after how many seconds, a queue without a leader is asked again
STOP_POLL = 0.05                        # seconds
STOPPED = 130                           # the exit code
FILTER_SWITCHES: dict[str, type] = {**dict.fromkeys(message_search.TEXT_FILTERS, str), "header": list, "headers": str}
SWITCHES: dict[str, type] = {**FILTER_SWITCHES, "rate": int}
DETAILS = [*(detail for detail in message_search.DETAILS if not detail[0].startswith(("--state", "--offset"))),
           ("--rate <count>", "take at most so many messages each second; Ctrl-C stops the command, and loses nothing")]


class Pace:
    """Keeps work to the rate of --rate, in one batch each second, and ends it between two requests after Ctrl-C or SIGTERM."""

    def __init__(self, call: Call) -> None:
        self.rate: int = call.option("rate", 0)
        self.is_stopped = False
        self._began = time.monotonic()

    @contextlib.contextmanager
    def watching(self) -> typing.Iterator[None]:
        """Catches the first signal. A second one has its usual effect."""
        def restore() -> None:
            for number, handler in before.items():
                signal.signal(number, handler)

        def stop(*_: object) -> None:
            self.is_stopped = True
            restore()
        before = {number: signal.signal(number, stop) for number in (signal.SIGINT, signal.SIGTERM)}
        try:
            yield
        finally:
            restore()

    def pause(self, count: int) -> None:
        """Waits until the last request, which has taken `count` messages, has had its time. Lost time is not made up for."""
        while self.rate and not self.is_stopped and (left := self._began + count / self.rate - time.monotonic()) > 0:
            time.sleep(min(left, STOP_POLL))
        self._began = time.monotonic()


class Transfer:
    """One pass over a queue. It leaves out messages that arrive meanwhile, so it ends even if the moved ones come back."""

    def __init__(self, call: Call, queue: str, request: Json, verb: str) -> None:
        self.call, self.queue, self.request, self.verb = call, queue, request, verb
        self.moved = self.stayed = self.waiting = 0
        self.reasons: collections.Counter[str] = collections.Counter()

    def run(self) -> "Transfer":
        """Raises a Failure that says how far it has got, if it is stopped or fails."""
        pace, progress = Pace(self.call), Progress(self.queue, self.call.option("silent"))
        try:
            with pace.watching():
                if not self._pass(pace, progress):
                    raise Failure("Stopped", STOPPED, bare=True)
        except Failure as failure:
            if not self.moved and not pace.is_stopped:
                raise
            text = f"{failure.text}. {self.moved} messages were {self.verb} until then. Run the same command again for the rest."
            raise Failure(text, failure.code, failure.bare, {"result": "error", "message": text, "moved": self.moved}) from None
        finally:
            progress.end()
        return self

    def _pass(self, pace: Pace, progress: Progress) -> bool:
        """Returns whether it has reached the end."""
        request = {**self.request, **({"count": pace.rate} if pace.rate else {})}
        facts = self.call.api.find(path_of("queues", self.call.vhost, self.queue) + "?columns=messages_ready") or {}
        total, examined, is_noted = facts.get("messages_ready", 0), 0, False
        while not pace.is_stopped:
            reply = moved_slice(self.call, self.queue, request, f"queue '{self.queue}' has no leader")
            examined += reply["looked_at"]
            self.moved += reply["moved"]
            self.stayed += reply.get("without_destination", 0)
            self.reasons.update(reply.get("reasons", {}))
            self.waiting = min(self.moved, reply.get("waiting", 0))
            is_noted = is_noted or note_waiting(reply, request.get("to"), progress)
            progress.show(f"{self.moved} {self.verb}, {examined} of {max(total, examined)} examined")
            if reply["next"] is None:
                return True
            request["from"] = reply["next"]
            pace.pause(reply["moved"])
        return False


def check(call: Call) -> None:
    """Raises BadUsage for a wrong filter or rate."""
    message_search.filters_of(call)
    if call.option("rate", 1) < 1:
        raise BadUsage("--rate must be at least 1 message each second")
    if "id" in call.options and any(name in call.options for name in FILTER_SWITCHES):
        raise BadUsage("use either --id or filters")


def selection_of(call: Call) -> Json:
    """Returns the request keys for the filters of a move. Its --headers tells numbers from texts, unlike that of a search."""
    selection = {"headers": json.loads(call.option("headers", "{}"))}
    if not any(name in call.options for name in SWITCHES if name != "headers"):
        return selection
    if not call.api.get("/api/whoami/access").get("move_filters"):   # An older node would ignore them, and move every message.
        raise Failure("filters other than --headers, and --rate, need version 1.3; upgrade all nodes first. Nothing was moved")
    return {**selection, "filter": message_search.filters_of(call)}


def note_waiting(answer: Json, target: str | None, progress: Progress) -> bool:
    """Tells the user if a move or replay stalls at its target, or ends before all messages are there. Returns whether it did."""
    if not answer.get("target_behind") or (answer["looked_at"] and answer["next"] is not None):
        return False
    progress.end()
    place = f"queue '{target}'" if target else "their target queue"
    print(escape.line(f"Messages are waiting for {place}. If it is full, consume from it or raise its length limit."), file=sys.stderr)
    return True


def moved_slice(call: Call, queue: str, asked: Json, despair: str) -> Json:
    """Makes one request, and repeats it while the queue has no leader."""
    for _ in range(LEADER_TRIES):
        try:
            answer: Json = call.api.post(path_of("queues", call.vhost, queue, "actions"), asked)
            return answer
        except Refused as refused:
            if refused.status != 503:
                raise
        time.sleep(LEADER_PAUSE)
    raise Failure(despair, TEMPORARY)
