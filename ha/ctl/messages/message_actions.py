"""Deletes, moves or returns single messages, by the IDs that a search has shown."""

from ..cli import escape, values
from ..cli.call import Call
from ..cli.formatters import Report
from ..cli.outcome import DATA, BadUsage, Failure
from ..commands import OWN, command
from ..recovery.integrity_text import plural
from . import message_search
from .message_search import Json, Route

IDS_MAX = 100       # in one request
ID_DETAIL = ("--id <ids>", "values from the id column of browse_messages or search_messages, separated by commas; can be repeated")
USAGE = "[--vhost <vhost>] <queue> --id <ids>"
VERBS = {"delete": "Deleted", "move": "Moved", "return": "Returned"}
RESULTS = {
    "gone": "it is not in the queue",
    "unavailable": "it is neither ready nor waiting for a retry, or it cannot be read",
    "not_dead_lettered": "it has no x-death header; use move_messages --id",
    "no_target": "queue '{to}' does not exist, or is the same queue",
    "not_permitted": "you have no write permission on queue '{to}'",
}


def ids_of(call: Call) -> list[str]:
    """Returns the values of --id. Raises BadUsage if there are none."""
    ids = message_search.items_of(call.option("id", []))
    if not ids:
        raise BadUsage("--id needs at least one value from the id column of browse_messages or search_messages")
    return ids


@command("delete_messages", USAGE, "Deletes single messages from a queue, without dead-lettering them", "Queues", OWN, words=(1, 1),
         switches={"id": list}, check=ids_of, details=[ID_DETAIL],
         banner=lambda call: f"Deleting {plural(len(ids_of(call)), 'message')} from queue '{call.words[0]}' in vhost '{call.vhost}' ...",
         examples=[("delete_messages orders --id $ID", "delete a message that makes its consumers fail")])
def delete_messages(call: Call) -> Report:
    return act(call, {"action": "delete"})


@command("return_messages", USAGE, "Sends dead letters back to the queues that they came from", "Queues", OWN,
         words=(1, 1), switches={"id": list}, check=ids_of,
         details=[("<queue>", "the queue that holds the dead letters"), ID_DETAIL],
         banner=lambda call: f"Returning {plural(len(ids_of(call)), 'message')} from queue '{call.words[0]}' in vhost '{call.vhost}' ...",
         examples=[("return_messages orders.dead --id $ID", "have a rejected order processed again")])
def return_messages(call: Call) -> Report:
    return act(call, {"action": "return"})


def act(call: Call, request: Json) -> Report:
    """Applies an action to the messages of --id in the queue that the first argument names. Fails unless all are done."""
    route, ids = Route(call, call.words[0], "messages"), ids_of(call)
    results: list[Json] = []
    problems, code = [], DATA
    try:
        for first in range(0, len(ids), IDS_MAX):
            results += route.post({**request, "ids": ids[first:first + IDS_MAX]})["results"]
    except Failure as failure:
        if not results and not route.was_repeated:
            raise
        problems, code = [f"The outcome for the others is unknown: {failure.text}. It is safe to repeat the command."], failure.code
    done = [result for result in results if result["result"] == "done"]
    targets = ", ".join(sorted({f"'{result['to']}'" for result in done if result.get("to")}))
    summary = f"{VERBS[request['action']]} {len(done)} of {plural(len(ids), 'message')}{' to ' + targets if targets else ''}."
    if len(done) == len(ids):
        return Report(summary, {"result": "ok", "results": values.with_nulls(results)})
    if route.was_repeated:
        problems.append("A request was repeated after a leader change. Its first attempt may have handled messages that are not counted.")
    reasons = [escape.line(f"  {result['id']}: " + RESULTS.get(result["result"], result["result"]).format(to=result.get("to")))
               for result in results if result["result"] != "done"]
    raise Failure("\n".join([summary, *reasons, *problems]), code,
                  data={"result": "error", "message": " ".join([summary, *problems]), "results": values.with_nulls(results)})
