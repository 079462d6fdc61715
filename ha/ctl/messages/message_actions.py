"""Deletes, moves, returns or replaces messages by the IDs that a search has shown, and returns dead letters in bulk."""

import base64
import pathlib
import sys

from ..cli import escape, values
from ..cli.call import Call
from ..cli.formatters import Report
from ..cli.outcome import DATA, BadUsage, Failure
from ..cli.progress import Progress
from ..commands import OWN, command
from ..recovery.integrity_text import plural
from . import message_moves, message_search
from .message_search import Json, Route

IDS_MAX = 100       # in one request
REASONS_SHOWN = 20
ID_DETAIL = ("--id <ids>", "values from the id column of browse_messages or search_messages, separated by commas; can be repeated; "
             "- reads any number of them from standard input")
VERBS = {"delete": "Deleted", "move": "Moved", "return": "Returned", "replace": "Replaced the body of"}
RESULTS = {
    "gone": "it is not in the queue",
    "unavailable": "it is neither ready nor waiting for a retry, or it cannot be read",
    "not_dead_lettered": "it has no x-death header; use move_messages --id",
    "no_target": "queue '{to}' does not exist, or is the same queue",
    "not_permitted": "you have no write permission on queue '{to}'",
    "other_user_id": "its user_id names another user, so you need the impersonator tag",
    "blocked": "the new body is larger, and an alarm or the vhost's quota blocks publishers; run warrenctl doctor",
    "invalid_body": "it is an AMQP 1.0 message without a data section; the new body must be an encoded section of the same kind",
}
STAYED = {
    "not_dead_lettered": "without an x-death header; use move_messages",
    "no_target": "from a queue that does not exist, or from this queue; use move_messages",
    "not_permitted": "from a queue on which you have no write permission",
}


def ids_of(call: Call) -> list[str]:
    """Returns the values of --id. Raises BadUsage if there are none."""
    if "-" in call.option("id", []):    # The operating system limits the size of a command line.
        listed = sys.stdin.buffer.read().decode("utf-8-sig", "replace")
        call.options["id"] = [listed, *(text for text in call.option("id") if text != "-")]
    ids = message_search.items_of(call.option("id", []))
    if not ids:
        raise BadUsage("--id needs at least one value from the id column of browse_messages or search_messages")
    return ids


@command("delete_messages", "[--vhost <vhost>] <queue> --id <ids>", "Deletes single messages from a queue, without dead-lettering them",
         "Queues", OWN, words=(1, 1), switches={"id": list}, check=ids_of, details=[ID_DETAIL],
         banner=lambda call: f"Deleting {plural(len(ids_of(call)), 'message')} from queue '{call.words[0]}' in vhost '{call.vhost}' ...",
         examples=[("delete_messages orders --id $ID", "delete a message that makes its consumers fail")])
def delete_messages(call: Call) -> Report:
    return act(call, {"action": "delete"}, ids_of(call))


def _check_return(call: Call) -> None:
    message_moves.check(call)
    if ["id" in call.options, bool(call.option("all")), bool(message_search.filters_of(call))].count(True) != 1:
        raise BadUsage("select the messages with one of --all, filters and --id")
    if "id" in call.options:
        ids_of(call)


@command("return_messages", "[--vhost <vhost>] <queue> (--all | <filters> | --id <ids>) [--rate <count>]",
         "Sends dead letters back to the queues that they came from", "Queues", OWN,
         words=(1, 1), switches={**message_moves.SWITCHES, "id": list, "all": bool}, check=_check_return,
         details=[("<queue>", "the queue that holds the dead letters"), ("--all", "select all ready messages"), ID_DETAIL,
                  *message_moves.DETAILS],
         banner=lambda call: f"Returning messages from queue '{call.words[0]}' in vhost '{call.vhost}' ...",
         examples=[("return_messages orders.dead --all --rate 100", "have all dead letters processed again, 100 each second"),
                   ("return_messages orders.dead --header x-last-death-reason=expired", "send back only those that have expired"),
                   ("return_messages orders.dead --id $ID", "have a rejected order processed again")])
def return_messages(call: Call) -> Report:
    if "id" in call.options:
        return act(call, {"action": "return"}, ids_of(call))
    queue = call.words[0]
    message_search.check_exists(call, queue)
    done = message_moves.Transfer(call, queue, {"action": "return", "filter": message_search.filters_of(call)}, "returned").run()
    summary = f"Returned {plural(done.moved, 'message')}."
    if done.waiting:    # The count includes what earlier commands have sent.
        summary += f" Up to {done.waiting} of them wait for their queues."
    facts = {"returned": done.moved, "waiting": done.waiting, "stayed": dict(+done.reasons)}
    if not done.stayed:
        return Report(summary, {"result": "ok", **facts})
    reasons = "".join(f"\n  {count} {STAYED[reason]}" for reason, count in (+done.reasons).items())
    raise Failure(f"{summary} These stay in queue '{escape.line(queue)}':{reasons}", DATA,
                  data={"result": "error", "message": summary, **facts})


@command("replace_message", "[--vhost <vhost>] <queue> <id> <file> [--return]",
         "Replaces the body of one message, and keeps its properties", "Queues", OWN, words=(3, 3), switches={"return": bool},
         details=[("<id>", "a value from the id column of browse_messages or search_messages"),
                  ("<file>", "the new body, or - for standard input"),
                  ("--return", "send the dead letter back to the queue that it came from, instead of to the end of <queue>")],
         banner=lambda call: f"Replacing the body of a message of queue '{call.words[0]}' in vhost '{call.vhost}' ...",
         examples=[("replace_message orders.dead $ID order.json --return", "correct a rejected order, and have it processed again")])
def replace_message(call: Call) -> Report:
    _, message_id, path = call.words
    try:
        body = sys.stdin.buffer.read() if path == "-" else pathlib.Path(path).read_bytes()
    except OSError as error:
        raise Failure(f"cannot read {path}: {error.strerror}", DATA) from None
    if path == "-" and not body:    # The command in front of the pipe has probably failed.
        raise Failure("standard input is empty, so nothing was changed. For an empty body, name an empty file", DATA)
    request = {"action": "replace", "payload": base64.b64encode(body).decode(), "payload_encoding": "base64"}
    return act(call, {**request, "return": bool(call.option("return"))}, [message_id.strip()])


def act(call: Call, request: Json, ids: list[str]) -> Report:
    """Applies an action to these messages of the queue that the first argument names. Fails unless all are done."""
    route, pace, progress = Route(call, call.words[0], "messages"), message_moves.Pace(call), Progress(call.words[0], call.option("silent"))
    results: list[Json] = []
    problems, code = [], DATA
    try:
        with pace.watching():
            while len(results) < len(ids) and not pace.is_stopped:
                batch = ids[len(results):len(results) + min(pace.rate or IDS_MAX, IDS_MAX)]
                results += route.post({**request, "ids": batch})["results"]
                progress.count(len(results), len(ids))
                pace.pause(len(batch) if len(results) < len(ids) else 0)
        if len(results) < len(ids):
            problems, code = ["The command was stopped. The other messages are unchanged."], message_moves.STOPPED
    except Failure as failure:
        if not results and not route.was_repeated:
            raise
        problems, code = [f"The outcome for the others is unknown: {failure.text}. It is safe to repeat the command."], failure.code
    finally:
        progress.end()
    done = [result for result in results if result["result"] == "done"]
    targets = ", ".join(sorted({f"'{result['to']}'" for result in done if result.get("to")}))
    preposition = ", which goes to the end of " if request["action"] == "replace" else " to "
    summary = f"{VERBS[request['action']]} {len(done)} of {plural(len(ids), 'message')}{preposition + targets if targets else ''}."
    if len(done) == len(ids):
        return Report(summary, {"result": "ok", "results": values.with_nulls(results)})
    if route.was_repeated:
        problems.append("A request was repeated after a leader change. Its first attempt may have handled messages that are not counted.")
    reasons = [escape.line(f"  {result['id']}: " + RESULTS.get(result["result"], result["result"]).format(to=result.get("to")))
               for result in results if result["result"] != "done"]
    if len(reasons) > REASONS_SHOWN:
        reasons[REASONS_SHOWN:] = [f"  and {len(reasons) - REASONS_SHOWN} more, which --formatter json lists"]
    raise Failure("\n".join([summary, *reasons, *problems]), code,
                  data={"result": "error", "message": " ".join([summary, *problems]), "results": values.with_nulls(results)})
