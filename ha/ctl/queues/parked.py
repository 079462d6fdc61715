"""Sends parked messages on."""

from typing import Any

from ..cli.call import Call
from ..cli.formatters import Message
from ..cli.outcome import Failure
from ..cli.progress import Progress
from ..client.api import path_of
from ..client.queue_names import is_parking_queue
from ..commands import OWN, command
from ..messages.message_search import wanted_headers
from .queues import SECTION, moved_slice

INCOMPLETE = 65


@command("unpark_messages", "[--vhost <vhost>] [<queue> ...] [--headers <json>]",
         "Sends parked messages on to their destinations", SECTION, OWN, words=(0, None), switches={"headers": str},
         banner=lambda call: f"Sending on the parked messages in vhost '{call.vhost}' ...",
         details=[("<queue>", "a parking queue, such as amq.dlq.orders; by default, all parking queues of the virtual host"),
                  ("--headers <json>", "select only messages that have all of these headers")],
         examples=[("unpark_messages", "send all on; those that still have no destination stay, and the exit code is 65"),
                   ("unpark_messages amq.dlq-exchange.orders --headers '{\"x-half-given-up\":\"4711\"}'",
                    "send on the half message of one abandoned transaction")])
def unpark_messages(call: Call) -> Message:
    queues = call.words or [queue["name"] for queue in call.api.get(path_of("queues", call.vhost) + "?columns=name")
                            if is_parking_queue(queue["name"])]
    counts = {queue: unpark_queue(call, queue) for queue in queues}
    summary = f"{sum(moved for moved, _ in counts.values())} messages were sent on"
    left = [f"\n  {stayed} in queue '{queue}'" for queue, (_, stayed) in counts.items() if stayed]
    if left:
        raise Failure(f"{summary}, but these still have no destination; see their header x-parked-destination:{''.join(left)}", INCOMPLETE)
    return Message(summary, "message")


def unpark_queue(call: Call, queue: str) -> tuple[int, int]:
    """Returns how many of the selected messages were sent on, and how many have stayed."""
    asked: dict[str, Any] = {"action": "unpark", "headers": wanted_headers(call)}
    progress, moved, stayed = Progress(queue, call.option("silent")), 0, 0
    while True:
        answer = moved_slice(call, queue, asked, f"queue '{queue}' has no leader; when it has one, run the same command again")
        moved, stayed = moved + answer["moved"], stayed + answer["without_destination"]
        progress.show(f"{moved} sent on" + (", waiting for a full or slow target" if answer["target_behind"] else ""))
        if answer["next"] is None:
            progress.end()
            return moved, stayed
        asked["from"] = answer["next"]
