"""Defines and lists the schedules of recurring messages, and deletes one or sends its message now."""

from ..cli import values
from ..cli.call import Call
from ..cli.formatters import Report, Rows
from ..cli.outcome import DATA, Failure
from ..client.api import path_of
from ..commands import OWN, command
from ..topology.parameters import clear, decoded, write
from .message_search import Json, Route, Search

COLUMNS = ("name", "next", "rule", "published", "exchange", "routing_key", "id")
USAGE = "[--vhost <vhost>] <name>"


def _path(call: Call) -> str:
    return str(path_of("parameters", "schedule", call.vhost, call.words[0]))


def _find_all(call: Call) -> list[Json]:
    search = Search(call, None)
    found = list(search.messages({"recurring": True, "truncate": 0}, 0))
    search.warn_if_incomplete()
    return found


def _row(message: Json) -> Json:
    schedule, due_ms = message["schedule"], message["due_at_ms"]
    rule = f"{schedule['cron']} {schedule.get('time-zone', 'UTC')}" if "cron" in schedule else f"every {schedule['interval-ms']} ms"
    return {**message, **schedule, "next": values.utc_time(due_ms) if due_ms else "ended", "rule": rule, "exchange": message["to_exchange"]}


@command("set_schedule", USAGE + " <definition>", "Publishes a message by an interval or a cron expression", "Queues", OWN,
         words=(2, 2), banner=lambda call: f"Setting schedule '{call.words[0]}' in vhost '{call.vhost}' ...",
         details=[("<definition>", "a JSON object with routing-key, payload, and cron or interval-ms")],
         examples=[("""set_schedule report '{"routing-key": "reports", "cron": "0 6 * * *"}'""", "ask for a report at 06:00 UTC")])
def set_schedule(call: Call) -> None:
    write(call, _path(call), {"value": decoded(call.words[1])})


@command("clear_schedule", USAGE, "Deletes a schedule", "Queues", OWN, words=(1, 1),
         banner=lambda call: f"Clearing schedule '{call.words[0]}' in vhost '{call.vhost}' ...",
         examples=[("clear_schedule report", "stop asking for the report")])
def clear_schedule(call: Call) -> None:
    clear(call, _path(call))


@command("list_schedules", "[--vhost <vhost>]", "Lists the recurring messages by their next occurrence", "Queues", OWN,
         banner=lambda call: f"Listing schedules in vhost '{call.vhost}' ...",
         examples=[("list_schedules", "show what recurs, and when it is due next")])
def list_schedules(call: Call) -> Rows:
    found = sorted(_find_all(call), key=lambda message: message["due_at_ms"] or float("inf"))
    return Rows(COLUMNS, [_row(message) for message in found], listing=True)


@command("send_schedule", USAGE, "Publishes the message of a schedule now, besides its occurrences", "Queues", OWN, words=(1, 1),
         banner=lambda call: f"Sending the message of schedule '{call.words[0]}' in vhost '{call.vhost}' ...",
         examples=[("send_schedule report", "ask for a report at once")])
def send_schedule(call: Call) -> Report:
    ids = [message["id"] for message in _find_all(call) if message["schedule"]["name"] == call.words[0]]
    if not ids or Route(call, None, "delayed").post({"action": "send", "id": ids[0]})["result"] != "done":
        raise Failure(f"Schedule '{call.words[0]}' was not found; list_schedules shows those that you can send.", DATA)
    return Report("Sent 1 message.", {"result": "ok"})
