"""A search whose results are the lines of an export. The node writes them, with the code that exports a backup."""

import base64
import typing

from ..cli.call import Call
from .message_import import Line
from .message_search import PAYLOAD_MAX, Gone, Json, Search


class ExportSearch(Search):
    def __init__(self, call: Call, queue: str | None) -> None:
        super().__init__(call, queue)
        self._first_reply: Json = {}
        self._queues: dict[str, Line] = {}      # by name

    def lines(self, filters: Json, limit: int) -> typing.Iterator[Line]:
        """Yields a whole export. Its last line has the number of the messages, and says what was skipped."""
        messages = self.messages({**filters, "truncate": PAYLOAD_MAX}, limit, "exporting")
        message, described, count = next(messages, None), set(), 0
        yield self._first_reply["begin"]
        while message:
            if line := self._complete(message):
                if line.get("queue") in self._queues and line["queue"] not in described:
                    described.add(line["queue"])
                    yield self._queues[line["queue"]]
                count += 1
                yield line
            message = next(messages, None)
        yield {**self._first_reply["end"], "messages": count, "skipped": self.skipped()}

    def post(self, request: Json) -> Json:
        reply = super().post({**request, "export": True})
        self._first_reply = self._first_reply or {key: reply[key] for key in ("begin", "end")}
        self._queues.update((line["queue"], line) for line in reply["queues"])
        return reply

    def _complete(self, message: Json) -> Line | None:
        """Returns the message's line with its whole body, or notes why it is left out."""
        line: Line = message["line"]
        gap = {"queue": line.get("queue", line.get("from_queue")), "exchange": line.get("to_exchange"), "messages": 1}
        if message.get("bcc_withheld"):
            self.skip({**gap, "reason": "bcc"})
            return None
        try:
            if message["payload_bytes"] > PAYLOAD_MAX:
                line["body_base64"] = base64.b64encode(b"".join(self.body({**message, "payload": line["body_base64"]}))).decode()
        except Gone:
            self.skip({**gap, "reason": "gone"})
            return None
        return line
