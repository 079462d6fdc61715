"""Lists the delayed messages by the time at which they are due, and cancels or sends them by key or by ID."""

import heapq
import time

from ..cli import escape, values
from ..cli.call import Call
from ..cli.formatters import Report, Rows
from ..cli.outcome import DATA, BadUsage, Failure
from ..client.api import path_of
from ..commands import OWN, command
from ..recovery.integrity_text import plural
from .message_actions import REASONS_SHOWN, ids_of
from .message_search import Json, Route, Search

LIMIT, PAYLOAD_BYTES = 20, 60
COLUMNS = ("id", "due", "exchange", "routing_key", "key", "payload")
USAGE = "[--vhost <vhost>] (--key <key> --routing-key <key> [--exchange <exchange>] | --id <ids>)"
SWITCHES: dict[str, type] = {"key": str, "routing-key": str, "exchange": str, "id": list}
DETAILS = [("--key <key>", "the message's header x-schedule-key"),
           ("--routing-key <key>", "its routing key, which on the default exchange is the name of its queue"),
           ("--exchange <exchange>", "the exchange to which it was published (default: the default exchange)"),
           ("--id <ids>", "values from the id column of list_delayed_messages, separated by commas; - reads them from standard input")]
RESULTS = {"gone": "it is not waiting; it may be due already",
           "not_permitted": "you have no permission to read it",
           "unavailable": "it cannot be read at the moment"}


def _check_list(call: Call) -> None:
    for name in ("limit", "within"):
        if call.option(name, 0) < 0:
            raise BadUsage(f"--{name} must not be negative")


@command("list_delayed_messages", "[--vhost <vhost>] [--key <key>] [--routing-key <key>] [--within <seconds>] [--limit <count>]",
         "Lists the delayed messages that are due next", "Queues", OWN, check=_check_list,
         switches={"key": str, "routing-key": str, "within": int, "limit": int},
         details=[*DETAILS[:2], ("--within <seconds>", "select the messages that are due within this time"),
                  ("--limit <count>", f"list at most so many messages, or all with 0 (default: {LIMIT})")],
         banner=lambda call: f"Listing delayed messages in vhost '{call.vhost}' ...",
         examples=[("list_delayed_messages --within 3600", "show what is due in the next hour")])
def list_delayed_messages(call: Call) -> Rows:
    request: Json = {"states": ["delayed"], "truncate": PAYLOAD_BYTES}
    if "key" in call.options:
        request["headers"] = {"x-schedule-key": call.option("key")}
    if "routing-key" in call.options:
        request["routing_key"] = call.option("routing-key")
    if "within" in call.options:
        request["due_before_ms"] = int(1000 * (time.time() + call.option("within")))
    search, limit = Search(call, None), call.option("limit", LIMIT)
    found = ((message["due_at_ms"], number, message) for number, message in enumerate(search.messages(request, 0))
             if message["due_at_ms"] is not None)   # A schedule that has ended is never due.
    first = heapq.nsmallest(limit + 1, found) if limit else sorted(found)
    search.was_limited = 0 < limit < len(first)
    search.warn_if_incomplete()
    return Rows(COLUMNS, [_row(message) for _, _, message in first[:limit or None]], listing=True)


def _row(message: Json) -> Json:
    headers = (message["properties"] or {}).get("headers") or {}
    prefix = "base64:" if message["payload_encoding"] == "base64" else ""
    return {**message, "due": values.utc_time(message["due_at_ms"]), "exchange": message["to_exchange"],
            "key": headers.get("x-schedule-key"),
            "payload": prefix + message["payload"] + ("..." if message["payload_bytes"] > PAYLOAD_BYTES else "")}


def _check_selection(call: Call) -> None:
    if SWITCHES.keys() & call.options.keys() not in ({"id"}, {"key", "routing-key"}, {"key", "routing-key", "exchange"}):
        raise BadUsage("select the message with --key and --routing-key, or else with --id")
    if "id" in call.options:
        ids_of(call)


@command("cancel_delayed_message", USAGE, "Deletes a delayed message before it is due", "Queues", OWN,
         switches=SWITCHES, check=_check_selection, details=DETAILS,
         banner=lambda call: f"Cancelling delayed messages in vhost '{call.vhost}' ...",
         examples=[("cancel_delayed_message --routing-key unpaid --key order-4711", "withdraw the timeout of an order")])
def cancel_delayed_message(call: Call) -> Report:
    return _act(call, "x-schedule-cancel", "delete", "Cancelled")


@command("send_delayed_message", USAGE, "Sends a delayed message now", "Queues", OWN,
         switches=SWITCHES, check=_check_selection, details=DETAILS,
         banner=lambda call: f"Sending delayed messages in vhost '{call.vhost}' ...",
         examples=[("send_delayed_message --routing-key reminders --key order-4711", "remind a customer at once")])
def send_delayed_message(call: Call) -> Report:
    return _act(call, "x-schedule-send", "send", "Sent")


def _act(call: Call, header: str, action: str, verb: str) -> Report:
    """Fails unless all selected messages were still waiting."""
    route = Route(call, None, "delayed")
    if "id" in call.options:
        results = {one: route.post({"action": action, "id": one})["result"] for one in ids_of(call)}
    else:
        results = {call.option("key"): _publish(call, header)}
    reasons = [escape.line(f"  {name}: {RESULTS.get(result, result)}") for name, result in results.items() if result != "done"]
    summary = f"{verb} {len(results) - len(reasons)} of {plural(len(results), 'message')}."
    if not reasons:
        return Report(summary, {"result": "ok", "results": results})
    notes = ["A request was repeated after a leader change. Its first attempt may have succeeded."] if route.was_repeated else []
    raise Failure("\n".join([summary, *reasons[:REASONS_SHOWN], *notes]), DATA,
                  data={"result": "error", "message": summary, "results": results})


def _publish(call: Call, header: str) -> str:
    """A node before version 1.3 would deliver the request as a message, so a search that such a node refuses comes first."""
    call.api.post(path_of("messages", call.vhost, "search"), {"due_before_ms": 1, "states": ["will"]})
    reply = call.api.post(path_of("exchanges", call.vhost, call.option("exchange") or "amq.default", "publish"),
                          {"routing_key": call.option("routing-key"), "properties": {"headers": {header: call.option("key")}},
                           "payload": "", "payload_encoding": "string"})
    return "done" if reply["routed"] else "gone"
