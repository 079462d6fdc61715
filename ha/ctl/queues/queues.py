"""Single queues: empty them, stop them for a while, delete them."""

import os
import sys
import time

from ..cli import escape
from ..cli.call import Call
from ..cli.formatters import Message, Report
from ..cli.outcome import PARTIAL, USAGE, BadUsage, Failure, Refused
from ..cli.progress import Progress
from ..client.api import path_of
from ..commands import OWN, command
from ..messages import message_actions, message_moves
from ..messages.message_moves import moved_slice, note_waiting
from ..messages.message_search import wanted_headers

SECTION = "Queues"


def queue_of(call, name, code=None, text="not_found"):
    found = call.api.find(path_of("queues", call.vhost, name))
    if found is None:
        raise Failure(text, *([code] if code else []))
    return found


@command("purge_queue", "[--vhost <vhost>] <queue>", "Purges a queue (removes all messages in it)", SECTION,
         words=(1, 1),
         banner=lambda call: f"Purging queue '{call.words[0]}' in vhost '{call.vhost}' ...",
         examples=[("purge_queue -p shop orders", "delete the ready messages; unacknowledged messages are kept")])
def purge_queue(call):
    queue_of(call, call.words[0])
    call.api.delete(path_of("queues", call.vhost, call.words[0], "contents"))


def delete_banner(call):
    conditions = [words for switch, words in (("if-empty", "queue is empty"), ("if-unused", "queue is unused"))
                  if call.option(switch)]
    return (f"Deleting queue '{call.words[0]}' on vhost '{call.vhost}'"
            + (f" if {' and if '.join(conditions)}" if conditions else "") + " ...")


@command("delete_queue", "[--vhost <vhost>] <queue> [--if-empty|-e] [--if-unused|-u]", "Deletes a queue", SECTION,
         words=(1, 1),
         switches={"if-empty": bool, "if-unused": bool, "force": bool}, letters={"e": "if-empty", "u": "if-unused"},
         banner=delete_banner,
         details=[("--if-empty", "delete the queue if it is empty (has no ready, unacknowledged or delayed messages)"),
                  ("--if-unused", "delete the queue only if it has no consumers")])
def delete_queue(call):
    queue = queue_of(call, call.words[0], USAGE, "Queue not found")
    conditions = [f"{switch}=true" for switch in ("if-empty", "if-unused") if call.option(switch)]
    path = path_of("queues", call.vhost, call.words[0]) + ("?" + "&".join(conditions) if conditions else "")
    if call.option("dry-run") and (reason := why_not(call, queue)):     # Only the queue's leader would check the conditions.
        raise Failure(reason)
    try:
        call.api.delete(path)
    except Refused as refused:
        if refused.status == 400 and conditions:
            raise Failure(why_not(call, queue) or refused.text) from None
        raise
    return Message(f"Queue was successfully deleted with {queue.get('messages_ready', 0)} ready messages", "message")


def why_not(call, queue):
    if call.option("if-unused") and queue.get("consumers"):
        return "Queue is in use"
    return "Queue is not empty" if call.option("if-empty") and queue.get("messages") else None


PARTS = ("deliveries", "publishes", "both")


def check_part(call: Call) -> None:
    if len(call.words) > 1 and call.words[1] not in PARTS:
        raise BadUsage(f"unknown argument '{call.words[1]}'; use {', '.join(PARTS[:2])} or both")


def stopping(name: str, action: str, about: str, verb: str, otherwise: str, details: list[tuple[str, str]],
             examples: list[tuple[str, str]]) -> None:
    """A command that stops deliveries or publishes of a queue, or lets them go on."""
    def banner(call: Call) -> str:
        return f"{verb} queue '{call.words[0]}' in vhost '{call.vhost}' ..."

    @command(name, "[--vhost <vhost>] <queue> [deliveries|publishes|both]", about, SECTION, OWN, words=(1, 2),
             check=check_part, banner=banner, details=details, examples=examples)
    def run(call: Call) -> Message:
        queue_of(call, call.words[0])
        call.api.post(path_of("queues", call.vhost, call.words[0], "actions"),
                      {"action": action, "what": (*call.words, otherwise)[1]})
        paused = queue_of(call, call.words[0]).get("paused")
        return Message(f"Paused: {paused}" if paused else "The queue is not paused", "message")


stopping("pause_queue", "pause", "Pauses deliveries from a queue, publishing to it, or both", "Pausing", "deliveries",
         [("deliveries", "consumers and basic.get receive no messages, but can acknowledge those already delivered (default)"),
          ("publishes", "new messages are rejected: publishers that use confirms receive a nack, and other publishers lose the messages"),
          ("both", "pause deliveries and publishing")],
         [("pause_queue orders", "keep messages in the queue while you fix a faulty consumer"),
          ("pause_queue orders both", "stop deliveries and reject new messages")])
stopping("resume_queue", "resume", "Resumes a paused queue", "Resuming", "both",
         [("deliveries|publishes|both", "what to resume (default: both)")],
         [("resume_queue orders", "deliver the backlog to consumers, in order")])


def check_move(call: Call) -> None:
    message_moves.check(call)
    if "id" in call.options:
        message_actions.ids_of(call)


@command("move_messages", "[--vhost <vhost>] <queue> <target> [<filters> | --id <ids>] [--rate <count>]",
         "Moves the ready messages of a queue to another queue", SECTION, OWN, words=(2, 2),
         switches={**message_moves.SWITCHES, "id": list}, check=check_move,
         banner=lambda call: f"Moving messages from queue '{call.words[0]}' to '{call.words[1]}' in vhost '{call.vhost}' ...",
         details=[("<target>", "queue that receives the messages, unchanged and in order; no exchange or binding is used"),
                  message_actions.ID_DETAIL, *message_moves.DETAILS],
         examples=[("move_messages orders orders.parked",
                    "move all ready messages; if the command is interrupted, run it again to move the rest"),
                   ("move_messages orders orders.parked --headers '{\"release\":\"1.7\"}'",
                    "move only the messages whose header release is 1.7")])
def move_messages(call: Call) -> Message | Report:
    queue, target = call.words
    queue_of(call, queue)
    queue_of(call, target, text=f"queue '{target}' not found")
    if "id" in call.options:
        return message_actions.act(call, {"action": "move", "to": target}, message_actions.ids_of(call))
    done = message_moves.Transfer(call, queue, {"action": "move", "to": target, **message_moves.selection_of(call)}, "moved").run()
    rest = f"; {done.waiting} more have left queue '{queue}' and wait for queue '{target}'" if done.waiting else ""
    return Message(f"{done.moved - done.waiting} messages were moved{rest}", "message")


def place_of(call: Call, option: str) -> int | str | None:
    """An offset is a number for the API, a time is a text."""
    said: str | None = call.option(option)
    return int(said) if said and said.isdigit() else said


@command("replay_messages", "[--vhost <vhost>] <queue> <target> [--from <position>] [--until <position>] [--headers <json>] [--id <id>] "
         "[--dry-run]", "Copies messages from a stream, or from a queue's replay history, to another queue without duplicates",
         SECTION, OWN, words=(2, 2),
         switches={"from": str, "until": str, "headers": str, "id": str}, check=wanted_headers, explains=True,
         banner=lambda call: f"Replaying messages of queue '{call.words[0]}' into '{call.words[1]}' in vhost '{call.vhost}' ...",
         details=[("<queue>", "a stream, or a queue whose policy sets replay-age or replay-bytes"),
                  ("<target>", "queue that receives the copies, unchanged and in order; no exchange or binding is used"),
                  ("--from <position>",
                   "start at a time (2026-08-31T12:00:00Z), an age (2h) or an offset (default: the oldest retained message)"),
                  ("--until <position>", "stop before this time, age or offset"),
                  ("--headers <json>", "select only messages that have all of these headers; numbers are compared by value"),
                  ("--id <id>", "resume an interrupted replay, using the ID from its error message"),
                  ("--dry-run", "count the matching messages without copying them")],
         examples=[("replay_messages orders orders.again --from 2h --dry-run", "count the messages that arrived in the last two hours"),
                   ("replay_messages orders orders.again --from 2026-08-31T12:00:00Z --until 2026-08-31T13:00:00Z",
                    "copy the messages that arrived in one particular hour")])
def replay_messages(call: Call) -> Message:
    queue, target = call.words
    queue_of(call, queue)
    dry = bool(call.option("dry-run"))
    name = call.option("id") or f"replay-{int(time.time())}-{os.urandom(4).hex()}"
    asked = {"action": "replay", "to": target, "headers": wanted_headers(call), "from": place_of(call, "from"),
             "until": place_of(call, "until"), "id": name, "dry_run": dry}
    if dry:
        del asked["to"]
    else:
        queue_of(call, target, text=f"queue '{target}' not found")
    progress, found, looked_at, compressed = Progress(f"{queue} to {target}", call.option("silent")), 0, 0, 0
    noted = False
    while True:
        where = "".join(f" --{key} {asked[key]}" for key in ("from", "until") if asked[key] is not None)
        try:
            answer = moved_slice(call, queue, asked, f"queue '{queue}' has no leader")
        except (Failure, KeyboardInterrupt) as error:
            if not dry and not (isinstance(error, Refused) and error.status < 500):
                progress.end()
                print(escape.line(f"The replay was interrupted. Resume it with --id {name}{where}"), file=sys.stderr)
            raise
        found, looked_at = found + answer["messages" if dry else "copied"], looked_at + answer["looked_at"]
        compressed += answer["compressed"]
        noted = noted or note_waiting(answer, target, progress)
        progress.count(looked_at, looked_at + answer["left"])
        if answer["next"] is None:
            progress.end()
            text = f"{found} messages {'would be' if dry else 'were'} copied"
            if compressed:
                raise Failure(f"{text}; {compressed} messages cannot be decompressed, and were skipped", PARTIAL)
            return Message(text, "message")
        asked["from"], asked["until"] = answer["next"], answer["until"]


def mirrors(name, about, banner, text):
    @command(name, "[--vhost <vhost>] <queue>", about, "Replication", words=(1, 1), banner=banner)
    def run(call):
        """Replicas catch up by themselves here, and always: there is nothing to start or stop."""
        queue_of(call, call.words[0])
        return Message(text, "message")
    return run


mirrors("sync_queue", "Has no effect. Replicas synchronise automatically",
        lambda call: f"Synchronising queue '{call.words[0]}' in vhost '{call.vhost}' ...",
        "Replicas synchronise automatically; no action is needed")
mirrors("cancel_sync_queue", "Has no effect. Replicas synchronise automatically",
        lambda call: f"Stopping synchronising queue '{call.words[0]}' in vhost '{call.vhost}' ...",
        "Replicas synchronise automatically in the background; there is nothing to cancel")
