"""Keeps the messages that a queue refuses during the restore of its vhost, in its dead-letter queue.

A queue at its length limit cannot take back its unacknowledged messages as well, or the dead letters that were waiting for space.
"""

from ..cli import escape
from ..cli.call import Call
from ..cli.progress import Progress
from ..client.queue_names import DEAD_LETTER_PREFIX
from ..messages import import_loop, message_import
from ..messages.message_import import Line
from ..recovery.integrity_text import plural


class RefusedMessages:
    def __init__(self, call: Call) -> None:
        self.work = import_loop.Import(call)
        self.work.progress = Progress("restoring", True)
        self._pending: list[tuple[Line, int]] = []
        self._pending_bytes = 0

    def keep(self, line: Line) -> None:
        """Ignores a message that belongs to no ordinary queue. Call flush() after the last one."""
        if "queue" not in line or line["kind"] == "stream":
            return
        # Only a queue with this prefix has exactly the permissions of the original. Any other name would let a user whose pattern
        # matches it read the messages.
        line = {**line, "queue": DEAD_LETTER_PREFIX + line["queue"]}
        line.pop("queue_base64", None)
        self.work.queues.setdefault(message_import.destination_of(line), {"arguments": {"x-queue-type": "classic"}})
        self._pending.append((line, size := sum(len(str(value)) for value in line.values())))
        self._pending_bytes += size
        if self._pending_bytes > message_import.BATCH_BYTES:
            self.flush()

    def flush(self) -> None:
        self.work.run(self._pending, lambda _: None)    # The report has counted them as refused already.
        self._pending, self._pending_bytes = [], 0

    def lines(self) -> list[str]:
        """Returns the part of the report that says where the refused messages are, and which of them are missing."""
        lines = []
        if self.work.stored:
            lines += [f"These queues keep {plural(self.work.stored, 'refused message')}:",
                      *sorted(escape.line(f"  {destination.queue}") for destination in self.work.begun)]
        if self.work.reasons:
            lines += ["These refused messages could not be kept either:",
                      *(escape.line(f"  {plural(count, 'message')}{reason}") for reason, count in self.work.reasons.most_common()),
                      "To get them, restore their queue with --queue and --to, into a queue that no limit or policy restricts."]
        return lines
