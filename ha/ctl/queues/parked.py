"""Sends parked messages on."""

from ..cli.call import Call
from ..cli.formatters import Message
from ..cli.outcome import Failure
from ..client.api import path_of
from ..client.queue_names import is_parking_queue
from ..commands import OWN, command
from ..messages import message_moves
from .queues import SECTION

INCOMPLETE = 65


@command("unpark_messages", "[--vhost <vhost>] [<queue> ...] [<filters>] [--rate <count>]",
         "Sends parked messages on to their destinations", SECTION, OWN, words=(0, None), switches=message_moves.SWITCHES,
         check=message_moves.check,
         banner=lambda call: f"Sending on the parked messages in vhost '{call.vhost}' ...",
         details=[("<queue>", "a parking queue, such as amq.dlq.orders; by default, all parking queues of the virtual host"),
                  *message_moves.DETAILS],
         examples=[("unpark_messages", "send all on; those that still have no destination stay, and the exit code is 65"),
                   ("unpark_messages amq.dlq-exchange.orders --headers '{\"x-half-given-up\":\"4711\"}'",
                    "send on the half message of one abandoned transaction")])
def unpark_messages(call: Call) -> Message:
    queues = call.words or [queue["name"] for queue in call.api.get(path_of("queues", call.vhost) + "?columns=name")
                            if is_parking_queue(queue["name"])]
    request = {"action": "unpark", **message_moves.selection_of(call)}
    transfers = [message_moves.Transfer(call, queue, request, "sent on").run() for queue in queues]
    summary = f"{sum(transfer.moved for transfer in transfers)} messages were sent on"
    left = [f"\n  {transfer.stayed} in queue '{transfer.queue}'" for transfer in transfers if transfer.stayed]
    if left:
        raise Failure(f"{summary}, but these still have no destination; see their header x-parked-destination:{''.join(left)}", INCOMPLETE)
    return Message(summary, "message")
