"""What the cluster stores for MQTT: sessions and retained messages."""

import typing

from ..cli import columns
from ..cli.call import Call
from ..cli.formatters import Report, Rows
from ..cli.outcome import BadUsage, Failure
from ..client.api import path_of, quote
from ..commands import OWN, command
from ..queues.listing import SECTION, check_columns

Found = dict[str, typing.Any]
PAGE_SIZE = 1000
FILTER_HELP = "a topic, or a filter with the wildcards + and #"


def subscriptions(session: Found, _: str) -> list[list[str | int]]:
    return [[one["filter"], one["qos"]] for one in session["subscriptions"]]


SESSION_DEFAULT = ["client_id", "user", "state", "messages", "subscriptions"]
SESSION = {name: columns.field() for name in (*SESSION_DEFAULT, "node", "queue", "has_will", "expiry_interval_s", "expires_in_s")}
SESSION["subscriptions"] = subscriptions
RETAINED_DEFAULT = ["topic", "qos", "payload_bytes"]
RETAINED = {name: columns.field() for name in (*RETAINED_DEFAULT, "payload", "payload_encoding", "expires_in_s")}


def rows_of(call: Call, table: Found, default: list[str], found: typing.Iterable[Found]) -> Rows:
    shown = check_columns(call, table) or default
    return Rows(shown, [columns.row_of(table, shown, row) for row in found], listing=True)


@command("list_mqtt_sessions", "[--vhost <vhost>] [--name <text>] [--no-table-headers] [<column> ...]",
         "Lists connected and offline MQTT sessions, with the filter and QoS of each subscription", SECTION, OWN, words=(0, None),
         switches={"name": str}, check=lambda call: check_columns(call, SESSION),
         banner=lambda call: f"Listing MQTT sessions for vhost {call.vhost} ...",
         details=[("<column>", "must be one of " + ", ".join(sorted(SESSION))), ("--name", "list only client IDs that contain this text")],
         examples=[("list_mqtt_sessions client_id state messages expires_in_s", "show which offline clients have a backlog")])
def list_mqtt_sessions(call: Call) -> Rows:
    found = call.api.get(f"{path_of('mqtt', 'sessions', call.vhost)}?name={quote(call.option('name', ''))}")
    return rows_of(call, SESSION, SESSION_DEFAULT, found)


@command("delete_mqtt_session", "[--vhost <vhost>] <client_id>", "Deletes an MQTT session with its subscriptions and queued messages",
         tools=OWN, words=(1, 1), details=[("<client_id>", "a client that is connected with this ID is disconnected")],
         examples=[("delete_mqtt_session old-lamp", "delete the session of a device that has been removed")])
def delete_mqtt_session(call: Call) -> Report:
    client_id = call.words[0]
    if not call.api.find_and_delete(path_of("mqtt", "sessions", call.vhost, client_id)):
        raise Failure(f"vhost '{call.vhost}' has no MQTT session with the client ID '{client_id}'")
    return Report(f"Deleted MQTT session '{client_id}' in vhost {call.vhost}", {"deleted": 1})


def retained_messages(call: Call, topic_filter: str) -> typing.Iterator[Found]:
    """Yields the messages that match, or all of them if the filter is empty."""
    after: str | None = ""
    while after is not None:
        query = f"count={PAGE_SIZE}&filter={quote(topic_filter)}&after={quote(after)}"
        page = call.api.get(f"{path_of('mqtt', 'retained', call.vhost)}?{query}")
        yield from page["items"]
        after = page["next"]


@command("list_retained_messages", "[--vhost <vhost>] [--filter <filter>] [--no-table-headers] [<column> ...]",
         "Lists retained MQTT messages", SECTION, OWN, words=(0, None), switches={"filter": str},
         check=lambda call: check_columns(call, RETAINED), banner=lambda call: f"Listing retained messages for vhost {call.vhost} ...",
         details=[("<column>", "must be one of " + ", ".join(sorted(RETAINED))), ("--filter", FILTER_HELP)],
         examples=[("list_retained_messages --filter 'home/+/state' topic payload", "show the last state of each device")])
def list_retained_messages(call: Call) -> Rows:
    return rows_of(call, RETAINED, RETAINED_DEFAULT, retained_messages(call, call.option("filter", "")))


def check_filter(call: Call) -> None:
    if not call.words[0]:
        raise BadUsage("the filter is empty; give " + FILTER_HELP)


@command("delete_retained_messages", "[--vhost <vhost>] <filter>", "Deletes the retained MQTT messages that match a filter",
         tools=OWN, words=(1, 1), check=check_filter, details=[("<filter>", FILTER_HELP)],
         examples=[("delete_retained_messages 'home/old-lamp/#'", "delete the state of a device that has been removed")])
def delete_retained_messages(call: Call) -> Report:
    wanted = call.words[0]
    topics = (one["topic"] for one in retained_messages(call, wanted)) if "+" in wanted or "#" in wanted else [wanted]
    deleted = sum(call.api.find_and_delete(path_of("mqtt", "retained", call.vhost, topic)) for topic in topics)
    return Report(f"Retained messages deleted in vhost {call.vhost}: {deleted}", {"deleted": deleted})
