"""The client of the message inspection API (docs/reference/message-api.md): filters, cursors and what was skipped."""

import binascii
import collections
import json
import sys
import time
import typing

from ..cli import escape
from ..cli.call import POLL_INTERVAL, Call
from ..cli.outcome import DATA, TEMPORARY, BadUsage, Failure, Refused
from ..cli.progress import Progress
from ..client.api import path_of
from ..recovery.integrity_text import plural

Json = dict[str, typing.Any]

COUNT_MAX = 1000            # messages in one reply
PAYLOAD_MAX = 4 << 20       # bytes of one body in one reply
LEADER_TIMEOUT = 15.0       # seconds for which a request is repeated during an election
STATES = ("ready", "unacked", "retry", "stream", "forwarding", "arriving", "delayed", "half", "unrouted", "history", "retained", "will",
          "replay")
TEXT_FILTERS = ("message-id", "correlation-id", "routing-key", "text")
SWITCHES = {**dict.fromkeys(TEXT_FILTERS, str), "header": list, "headers": str, "state": list, "offset": int, "limit": int}
DETAILS = [("--message-id, --correlation-id, --routing-key <value>", "select messages with exactly this value"),
           ("--header <name>=<value>", "select messages with this text or number header; can be repeated"),
           ("--headers <json>", "select messages that have all of these headers, of any type"),
           ("--text <text>", "select messages whose body contains this text, with the same letter case"),
           ("--state <states>", f"select messages in these states, separated by commas: {', '.join(STATES)}"),
           ("--offset <offset>", "start at this offset of a stream")]
SKIP_REASONS = {
    "bcc": "only an administrator can export messages with BCC keys",
    "not_permitted": "you have no read permission",
    "exclusive": "the queue is exclusive",
    "unreadable": "the stored data cannot be read",
    "compressed": "the messages cannot be decompressed",
    "no_leader": "it has no leader",
    "unrouted": "they are between queues, and have no target yet",
    "too_large": "a stream protocol message above 18 MiB can be exported only from a backup",
    "gone": "removed before the whole body was read",
}


class Gone(Failure):
    """A message is no longer where it was found."""

    def __init__(self, message_id: str) -> None:
        super().__init__(f"message '{message_id}' was not found. It may have been consumed or moved; search for it again", DATA)


def warn(text: str) -> None:
    """Even --silent does not suppress warnings, because they say that a result is incomplete."""
    print(escape.line(f"Warning: {text}"), file=sys.stderr)


def items_of(texts: typing.Iterable[str]) -> list[str]:
    """Splits arguments at commas and white space, and removes duplicates."""
    return list(dict.fromkeys(" ".join(texts).replace(",", " ").split()))


def wanted_headers(call: Call) -> Json:
    """Returns the headers that --headers and --header ask for. Raises BadUsage."""
    try:
        found = json.loads(call.option("headers", "{}"))
    except ValueError:
        found = None
    if not isinstance(found, dict):
        raise BadUsage("--headers must be a JSON object, for example '{\"release\":\"1.7\"}'", DATA)
    for pair in call.option("header", []):
        name, equals, value = (part.strip() for part in pair.partition("="))
        if not name or not equals:
            raise BadUsage("--header needs a name and a value, for example order=4711")
        if found.setdefault(name, value) != value:
            raise BadUsage(f"header '{name}' is given twice, but a message must match all filters")
    return found


def filters_of(call: Call) -> Json:
    """Returns the request keys for the options in SWITCHES. Raises BadUsage."""
    filters = {name.replace("-", "_"): call.option(name) for name in (*TEXT_FILTERS, "offset") if name in call.options}
    if headers := wanted_headers(call):
        filters["headers"] = headers
    if "state" in call.options:
        filters["states"] = items_of(text.lower() for text in call.option("state"))
        if not filters["states"] or set(filters["states"]) - set(STATES):
            raise BadUsage(f"--state must be one or more of {', '.join(STATES)}")
    for name in ("limit", "offset"):
        if call.option(name, 0) < 0:
            raise BadUsage(f"--{name} must not be negative")
    if "offset" in filters and "queue" in call.command.switches and "queue" not in call.options:
        raise BadUsage("--offset needs the name of a stream in --queue")
    return filters


def check_exists(call: Call, queue: str | None) -> None:
    """Raises a Failure that names the missing vhost or queue."""
    if queue is None:
        if call.api.find(path_of("exchanges", call.vhost, "amq.direct")) is None:   # Reading a vhost needs a further tag.
            raise Failure(f"vhost '{call.vhost}' was not found", DATA)
    elif not queue or call.api.find(path_of("queues", call.vhost, queue)) is None:
        raise Failure(f"queue '{queue}' was not found in vhost '{call.vhost}'", DATA)


class Route:
    """One route of a queue or, if `queue` is None, of the vhost. All of them are safe to repeat."""

    def __init__(self, call: Call, queue: str | None, name: str) -> None:
        self.call, self.queue = call, queue
        self.path = path_of("messages", call.vhost, name) if queue is None else path_of("queues", call.vhost, queue, name)
        self.was_repeated = False
        self.lacks_leader = False   # A Raft group has been given up on, so later requests do not wait for it again.
        self._skipped: collections.Counter[tuple[str, str]] = collections.Counter()

    def post(self, request: Json) -> Json:
        """Makes one request, and repeats it while there is no leader."""
        deadline = time.monotonic() + min(self.call.timeout, LEADER_TIMEOUT)
        while True:
            try:
                reply: Json = self.call.api.post(self.path, request)
                is_partial = any(gap["reason"] == "no_leader" for gap in reply.get("skipped", []))
                if not is_partial or self.lacks_leader or time.monotonic() >= deadline:
                    self.lacks_leader |= is_partial
                    return reply
            except Refused as refused:
                if refused.status != 503 or time.monotonic() >= deadline:
                    raise self._explain(refused) from None
            self.was_repeated = True
            time.sleep(POLL_INTERVAL)

    def _explain(self, refused: Refused) -> Failure:
        if refused.status == 404 and "no exchange" in refused.text:
            return Failure(f"{refused.text}. Declare it to act on its waiting messages.", DATA)
        if refused.status in (404, 405):
            check_exists(self.call, self.queue)
            return Failure(f"the node at {self.call.url} is too old to inspect messages without redelivering them. Nothing was changed. "
                           "Upgrade the node, or select an upgraded one with -n")
        if self.call.command.name == "peek":    # Scripts expect exit code 69 for all of its refusals.
            return refused
        return Failure(refused.text, {400: DATA, 503: TEMPORARY}.get(refused.status, refused.code))

    def replies(self, request: Json, activity: str) -> typing.Generator[Json, None, None]:
        """Follows the cursor to its end, and shows the progress. The caller may change `request` between replies."""
        progress, scanned = Progress(activity, self.call.quiet), 0
        try:
            while True:
                reply = self.post(request)
                for gap in reply["skipped"]:
                    self.skip(gap)
                scanned += reply["scanned"]
                progress.count(scanned, max(scanned, reply["total"]))
                yield reply
                if reply["next"] is None:
                    return
                request["cursor"] = reply["next"]
        finally:
            progress.end()

    def skip(self, gap: Json) -> None:
        """Records an item of `skipped`, unless it is known to hold no messages."""
        if gap.get("messages") != 0:
            place = next((f"{kind} '{gap[kind]}'" for kind in ("queue", "exchange") if gap.get(kind) is not None), None)
            self._skipped[place or f"Raft group {gap.get('group')}", gap["reason"]] += gap.get("messages") or 0

    def skipped(self) -> list[str]:
        """Describes what the replies so far have left out."""
        return [f"skipped {plural(count, 'message') + ' of ' if count else ''}{place}: {SKIP_REASONS.get(reason, reason)}"
                for (place, reason), count in self._skipped.items()]


class Search(Route):
    """Reads the messages of a queue, or of the whole vhost."""

    def __init__(self, call: Call, queue: str | None) -> None:
        super().__init__(call, queue, "search" if queue is None else "peek")
        self.was_limited = False

    def messages(self, request: Json, limit: int, activity: str = "searching") -> typing.Iterator[Json]:
        """Yields the first `limit` matches, or all of them if `limit` is 0."""
        left = limit or sys.maxsize
        request = {**request, "count": min(left, COUNT_MAX)}
        for reply in self.replies(request, activity):
            yield from reply["messages"][:left]
            left -= len(reply["messages"])
            request["count"] = min(left, COUNT_MAX)
            if left <= 0:
                self.was_limited = left < 0 or reply["next"] is not None
                return

    def fetch(self, message_id: str, payload_offset: int = 0) -> Json:
        """Returns one message with a part of its body in base64. Raises Gone."""
        own = Search(self.call, self.queue)
        for message in own.messages({"id": message_id, "encoding": "base64", "truncate": PAYLOAD_MAX, "payload_offset": payload_offset}, 1):
            return message
        if own.skipped():
            raise Failure(f"message '{message_id}' could not be read: {'; '.join(own.skipped())}")
        raise Gone(message_id)

    def body(self, message: Json) -> typing.Iterator[bytes]:
        """Yields the whole body of a message that was read in base64, in parts. Raises Gone."""
        part = binascii.a2b_base64(message["payload"])
        size = len(part)
        yield part
        while size < message["payload_bytes"]:
            part = binascii.a2b_base64(self.fetch(message["id"], size)["payload"])
            if not part:
                raise Failure(f"the node returned only {size} of the {message['payload_bytes']} bytes of message '{message['id']}'")
            size += len(part)
            yield part

    def warn_if_incomplete(self) -> None:
        """Prints what was skipped, and whether the limit has ended the search."""
        for text in self.skipped():
            warn(text)
        if self.was_limited:
            warn("the limit was reached, and more messages may match. Raise --limit, or use --limit 0 for all")
