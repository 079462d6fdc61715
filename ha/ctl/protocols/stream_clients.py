"""rabbitmqctl and rabbitmq-streams: who is connected by the stream protocol, who publishes and who reads."""

import typing

from ..cli import columns
from ..cli.call import Call
from ..cli.formatters import Message, Rows
from ..cli.outcome import Failure
from ..cli.values import Arguments, Atom
from ..client.api import path_of
from ..client.listings import items
from ..commands import CTL, STREAMS, command
from ..queues.listing import check_columns
from ..queues.streams import GROUP, GROUP_SWITCHES, check_group

SECTION = "Streams"
Found = dict[str, typing.Any]
Column = typing.Callable[[Found, str], typing.Any]

_same, _of = columns.field(), columns.field


def _connection(name: str) -> Column:
    return lambda row, _: (row.get("connection_details") or {}).get(name)


def _stream(row: Found, _: str) -> str:
    return str(row["queue"]["name"])


def _pid(row: Found, _: str) -> typing.Any:
    return columns.connection_pid(row["connection_details"])


CONNECTION: dict[str, Column] = {
    "auth_mechanism": _same, "client_properties": _of("client_properties", Arguments), "conn_name": _of("name"),
    "connected_at": _same, "connection_state": _of("state", Atom), "frame_max": _same, "heartbeat": _of("timeout"),
    "host": _same, "node": _of("node", Atom), "peer_cert_issuer": _same, "peer_cert_subject": _same,
    "peer_cert_validity": _same, "peer_host": _same, "peer_port": _same, "pid": columns.connection_pid, "port": _same,
    "ssl": _same, "ssl_cipher": _same, "ssl_hash": _same, "ssl_key_exchange": _same, "ssl_protocol": _same,
    "subscriptions": _same, "user": _same, "vhost": _same}
PUBLISHER: dict[str, Column] = {
    "connection_pid": _pid, "messages_confirmed": _of("confirmed"), "messages_errored": _of("errored"),
    "messages_published": _of("published"), "node": _connection("node"), "publisher_id": _same, "reference": _of(""),
    "stream": _stream}
CONSUMER: dict[str, Column] = {
    "active": _same, "activity_status": _of("activity_status", Atom), "connection_pid": _pid, "credits": _same,
    "messages_consumed": _of("consumed"), "node": _connection("node"), "offset": _same, "offset_lag": _same,
    "lag_seconds": _same, "properties": _same, "stream": _stream, "subscription_id": _same}
GROUPS: dict[str, Column] = {name: _same for name in ("stream", "reference", "partition_index", "consumers")}
MEMBER: dict[str, Column] = {name: _same for name in ("subscription_id", "connection_name", "state")}


def listing(name: str, about: str, usage: str, table: dict[str, Column], default: tuple[str, ...], banner: str,
            find: typing.Callable[[Call, list[str]], typing.Iterable[Found]], **more: typing.Any) -> None:
    """A command whose words are columns."""
    own_check = more.pop("check", None)

    def check(call: Call) -> None:
        check_columns(call, table)
        if own_check:
            own_check(call)

    @command(name, f"{usage} [<column> ...]".strip(), about, SECTION, (CTL, STREAMS), words=(0, None), check=check,
             banner=lambda call: banner, details=[("<column>", "must be one of " + ", ".join(sorted(table)))], **more)
    def run(call: Call) -> Rows:
        shown = check_columns(call, table) or list(default)
        return Rows(shown, [columns.row_of(table, shown, row) for row in find(call, shown)], listing=True, pretty=True)


def connections(call: Call, shown: list[str]) -> typing.Iterator[Found]:
    readers: dict[str, int] = {}
    if "subscriptions" in shown:
        for row in items(call, path_of("stream", "consumers")):
            name = row["connection_details"]["name"]
            readers[name] = readers.get(name, 0) + 1
    for row in items(call, path_of("stream", "connections")):
        yield {**row, "subscriptions": readers.get(row["name"], 0)}


def of_vhost(what: str) -> typing.Callable[[Call, list[str]], typing.Iterable[Found]]:
    def find(call: Call, _: list[str]) -> typing.Iterator[Found]:
        yield from items(call, path_of("stream", what, call.vhost))
    return find


listing("list_stream_connections", "Lists stream connections", "", CONNECTION, ("node", "conn_name"),
        "Listing stream connections ...", connections)
listing("list_stream_publishers", "Lists all stream publishers for a vhost", "[--vhost <vhost>]", PUBLISHER,
        ("publisher_id", "stream", "reference", "messages_published", "messages_confirmed", "messages_errored"),
        "Listing stream publishers ...", of_vhost("publishers"))
listing("list_stream_consumers", "Lists all stream consumers for a vhost", "[--vhost <vhost>]", CONSUMER,
        ("subscription_id", "stream", "messages_consumed", "offset", "offset_lag", "credits", "active", "activity_status",
         "properties"), "Listing stream consumers ...", of_vhost("consumers"),
        examples=[("list_stream_consumers stream offset_lag properties", "show how many messages each consumer lags behind")])


# --- groups of readers that share a name: one of them is active ---

def members_of(call: Call) -> dict[tuple[str, str], list[Found]]:
    """Consumers of each group, by stream and name."""
    groups: dict[tuple[str, str], list[Found]] = {}
    for row in items(call, path_of("stream", "consumers", call.vhost)):
        properties = row.get("properties") or {}
        if properties.get("single-active-consumer") == "true":
            groups.setdefault((row["queue"]["name"], properties.get("name", "")), []).append(row)
    return groups


def place_of(call: Call, stream: str, properties: Found) -> int:
    """Of a partition in its super stream; -1: it is in none."""
    above = properties.get("super-stream")
    bindings = call.api.find(path_of("exchanges", call.vhost, above, "bindings", "source")) if above else None
    places = [binding["arguments"].get("x-stream-partition-order", -1) for binding in bindings or []
              if binding["destination"] == stream]
    return int(places[0]) if places else -1


def groups(call: Call, _: list[str]) -> typing.Iterator[Found]:
    for (stream, reference), members in sorted(members_of(call).items()):
        yield {"stream": stream, "reference": reference, "consumers": len(members),
               "partition_index": place_of(call, stream, members[0]["properties"])}


def group_of(call: Call) -> list[Found]:
    members = members_of(call).get((call.option("stream"), call.option("reference")))
    if not members:
        raise Failure("The group does not exist")
    return members


def group_members(call: Call, _: list[str]) -> list[Found]:
    return [{"subscription_id": row["subscription_id"], "connection_name": row["connection_details"]["name"],
             "state": f"{'active' if row['active'] else 'waiting'} (connected)"} for row in group_of(call)]


listing("list_stream_consumer_groups", "Lists groups of stream single active consumers for a vhost", "[--vhost <vhost>]",
        GROUPS, ("stream", "reference", "partition_index", "consumers"), "Listing stream consumer groups ...", groups)
listing("list_stream_group_consumers", "Lists consumers of a stream consumer group in a vhost", GROUP, MEMBER,
        ("subscription_id", "connection_name", "state"), "Listing group consumers ...", group_members,
        check=check_group, switches=GROUP_SWITCHES)


@command("activate_stream_consumer", GROUP,
         "Activates nothing; only checks that a single-active-consumer group has an active consumer", SECTION,
         (CTL, STREAMS), switches=GROUP_SWITCHES, check=check_group,
         banner=lambda call: "Activating a consumer in the group ...",
         details=[("--reference <reference>", "name of the consumer group; the stream's leader activates the next consumer automatically")])
def activate_stream_consumer(call: Call) -> Message:
    if not any(row["active"] for row in group_of(call)):
        raise Failure("The group has no active consumer yet: the next consumer has not responded to its activation")
    return Message("OK", "message")
