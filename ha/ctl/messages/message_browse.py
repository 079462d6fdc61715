"""`browse_messages` and `search_messages`: list messages without changing them."""

from ..cli import values
from ..cli.call import Call
from ..cli.formatters import Report, Rows
from ..cli.outcome import TEMPORARY, BadUsage, Failure
from ..commands import OWN, command
from . import message_search
from .message_search import PAYLOAD_MAX, Json, Search

LIMIT = 20
TABLE_PAYLOAD, JSON_PAYLOAD = 60, 50_000    # bytes of each body, by default
COLUMNS = ("id", "queue", "state", "details", "message_id", "routing_key", "payload_bytes", "payload")
USAGE = "[<filters>] [--limit <count>] [--truncate <bytes>]"
SWITCHES: dict[str, type] = {**message_search.SWITCHES, "truncate": int}
DETAILS = [*message_search.DETAILS,
           ("--limit <count>", f"list at most so many messages, or all with 0 (default: {LIMIT})"),
           ("--truncate <bytes>", f"show so much of each body (default: {TABLE_PAYLOAD}, or {JSON_PAYLOAD} in JSON)"),
           ("--formatter json", "also show all properties and headers")]


def _check(call: Call) -> None:
    message_search.filters_of(call)
    if not 0 <= call.option("truncate", 0) <= PAYLOAD_MAX:
        raise BadUsage(f"--truncate must be between 0 and {PAYLOAD_MAX}; download_message saves a body of any size")


@command("browse_messages", f"[--vhost <vhost>] <queue> {USAGE}", "Lists the messages of a queue or stream without changing them",
         "Queues", OWN, words=(1, 1), switches=SWITCHES, check=_check, details=DETAILS,
         banner=lambda call: f"Browsing queue '{call.words[0]}' in vhost '{call.vhost}' ...",
         examples=[("browse_messages orders --state unacked", "show which consumer holds which message"),
                   ("browse_messages events --offset 5000 --limit 3", "show three messages of a stream")])
def browse_messages(call: Call) -> Rows | Report:
    return _list(call, call.words[0])


@command("search_messages", f"[--vhost <vhost>] [--queue <queue>] {USAGE}",
         "Finds messages by ID, routing key, header or text, in a virtual host or one queue", "Queues", OWN,
         switches={**SWITCHES, "queue": str}, check=_check, details=[("--queue <queue>", "search only this queue or stream"), *DETAILS],
         banner=lambda call: f"Searching for messages in vhost '{call.vhost}' ...",
         examples=[("search_messages --header order=4711", "find an order in all queues and streams"),
                   ("search_messages --queue orders.dead --text timeout --limit 0", "list all dead letters that contain a word")])
def search_messages(call: Call) -> Rows | Report:
    return _list(call, call.option("queue"))


def _list(call: Call, queue: str | None) -> Rows | Report:
    is_structured = call.formatter in ("json", "erlang")
    truncate = call.option("truncate", JSON_PAYLOAD if is_structured else TABLE_PAYLOAD)
    search = Search(call, queue)
    messages = list(search.messages({**message_search.filters_of(call), "truncate": truncate}, call.option("limit", LIMIT)))
    search.warn_if_incomplete()
    if search.lacks_leader and not messages:
        raise Failure("no messages were found, but a Raft group without a leader could not be searched", TEMPORARY)
    if is_structured:
        return Report("", values.with_nulls(messages))
    if not messages and not call.quiet and call.formatter != "csv":
        return Report("No messages were found.", [])
    return Rows(COLUMNS, [_row(message, truncate) for message in messages], listing=True)


def _row(message: Json, truncate: int) -> Json:
    properties = message["properties"] or {}
    prefix = "base64:" if message["payload_encoding"] == "base64" else ""
    return {**message, "message_id": properties.get("message_id"), "details": _details(message, properties.get("headers") or {}),
            "payload": prefix + message["payload"] + ("..." if message["payload_bytes"] > truncate else "")}


def _details(message: Json, headers: Json) -> str:
    facts = {**(message.get("holder") or {}), **{key: message[key] for key in ("offset", "to_exchange", "user") if key in message},
             "delivery_count": message.get("delivery_count") or None}
    if message.get("due_at_ms"):
        facts["due"] = values.utc_time(message["due_at_ms"])
    deaths = headers.get("x-death")
    if isinstance(deaths, list) and deaths and isinstance(deaths[0], dict):     # A publisher can put anything there.
        facts.update(dead_lettered_from=deaths[0].get("queue"), reason=deaths[0].get("reason"))
    return ", ".join(f"{name}={value}" for name, value in facts.items() if value is not None)
