"""Kafka's consumer groups, with their members, offsets and lag."""

import sys

from ..cli import columns, escape
from ..cli.call import Call
from ..cli.formatters import Report, Rows
from ..cli.outcome import DATA, Failure
from ..client.api import path_of, quote
from ..commands import OWN, command
from ..queues.listing import SECTION, check_columns
from .mqtt_state import Found, rows_of


def partitions(member: Found, _: str) -> list[str]:
    return [f"{one['topic']}:{one['partition']}" for one in member["assignment"] or []]


GROUP_DEFAULT = ["name", "state", "member_count", "lag", "topics"]
GROUP = {name: columns.field() for name in (*GROUP_DEFAULT, "lag_seconds", "committed_lag_seconds", "lag_is_upper_bound", "type",
                                            "generation", "protocol", "protocol_type", "node")}
GROUP["topics"] = lambda group, _: list(group["topics"])
OFFSET_DEFAULT = ["group", "topic", "partition", "offset", "end_offset", "lag", "member_id"]
OFFSET = {name: columns.field() for name in (*OFFSET_DEFAULT, "lag_seconds", "stream", "metadata")}
MEMBER_DEFAULT = ["group", "member_id", "client_id", "host", "assignment"]
MEMBER = {name: columns.field() for name in (*MEMBER_DEFAULT, "instance_id")} | {"assignment": partitions}
RESET = {name: columns.field() for name in ("topic", "partition", "previous_offset", "offset", "end_offset", "lag")}
PARTS_USAGE = "[--vhost <vhost>] [--group <group>] [--no-table-headers] [<column> ...]"
GROUP_HELP = ("--group", "list only this consumer group")


def column_help(table: Found) -> tuple[str, str]:
    return "<column>", "must be one of " + ", ".join(sorted(table))


def missing(call: Call, name: str) -> Failure:
    return Failure(f"there is no Kafka consumer group '{name}' in vhost '{call.vhost}'", DATA)


def note_upper_bounds(groups: set[str]) -> None:
    if groups:
        print(escape.line(f"The lag is an upper bound for: {', '.join(sorted(groups))}. A partition without a commit counts from its "
                          "first record, even if its consumer began at the end."), file=sys.stderr)


def parts(call: Call, key: str) -> list[Found]:
    """Returns the members or the offsets of the chosen groups."""
    if not (name := call.option("group")):
        groups = call.api.get(path_of("kafka", "groups", call.vhost) + "?details=true")
    elif (groups := [call.api.find(path_of("kafka", "groups", call.vhost, name))]) == [None]:
        raise missing(call, name)
    return [{"group": group["name"], **part} for group in groups for part in group[key]]


@command("list_kafka_groups", "[--vhost <vhost>] [--name <text>] [--no-table-headers] [<column> ...]",
         "Lists Kafka consumer groups with their total lag", SECTION, OWN, words=(0, None), switches={"name": str},
         check=lambda call: check_columns(call, GROUP), banner=lambda call: f"Listing Kafka consumer groups for vhost {call.vhost} ...",
         details=[column_help(GROUP), ("--name", "list only names that contain this text")],
         examples=[("list_kafka_groups name lag", "show how many records each group has not committed")])
def list_kafka_groups(call: Call) -> Rows:
    found = call.api.get(f"{path_of('kafka', 'groups', call.vhost)}?name={quote(call.option('name', ''))}")
    note_upper_bounds({group["name"] for group in found if group.get("lag_is_upper_bound")})
    return rows_of(call, GROUP, GROUP_DEFAULT, found)


@command("list_kafka_offsets", PARTS_USAGE, "Lists the committed offset and the lag of Kafka consumer groups in each partition", SECTION,
         OWN, words=(0, None), switches={"group": str}, check=lambda call: check_columns(call, OFFSET),
         banner=lambda call: f"Listing Kafka offsets for vhost {call.vhost} ...", details=[column_help(OFFSET), GROUP_HELP],
         examples=[("list_kafka_offsets --group billing", "find the partition in which a group has fallen behind")])
def list_kafka_offsets(call: Call) -> Rows:
    found = parts(call, "offsets")
    note_upper_bounds({row["group"] for row in found if row["offset"] is None and row["lag"]})
    return rows_of(call, OFFSET, OFFSET_DEFAULT, found)


@command("list_kafka_members", PARTS_USAGE, "Lists the members of Kafka consumer groups with their partitions", SECTION, OWN,
         words=(0, None), switches={"group": str}, check=lambda call: check_columns(call, MEMBER),
         banner=lambda call: f"Listing Kafka group members for vhost {call.vhost} ...", details=[column_help(MEMBER), GROUP_HELP],
         examples=[("list_kafka_members --group billing host assignment", "show which machine reads each partition")])
def list_kafka_members(call: Call) -> Rows:
    return rows_of(call, MEMBER, MEMBER_DEFAULT, parts(call, "members"))


@command("delete_kafka_group", "[--vhost <vhost>] <group>", "Deletes a Kafka consumer group that has no members, with its offsets",
         tools=OWN, words=(1, 1), details=[("<group>", "the group.id of its consumers")],
         examples=[("delete_kafka_group old-reports", "remove the lag of a retired application from the metrics")])
def delete_kafka_group(call: Call) -> Report:
    name = call.words[0]
    if not name or not call.api.find_and_delete(path_of("kafka", "groups", call.vhost, name)):
        raise missing(call, name)
    return Report("The consumer group and its offsets were deleted.", {"result": "ok"})


@command("reset_kafka_offsets", "[--vhost <vhost>] <group> <position> [--topic <topic>] [--dry-run]",
         "Resets the offsets of a Kafka consumer group that has no members, and lists the old and the new ones", tools=OWN, words=(2, 2),
         switches={"topic": str, "dry-run": bool},
         banner=lambda call: "Previewing a reset; nothing is changed ..." if call.option("dry-run") else "Resetting the offsets ...",
         details=[("<position>", "earliest, latest, a time such as 2026-08-31T12:00:00Z, or an age such as 2h"),
                  ("--topic", "reset only this topic, instead of all in which the group has offsets"),
                  ("--dry-run", "only show what would change")],
         examples=[("reset_kafka_offsets billing 2h --dry-run", "show which records the group would read again")],
         explains=True)
def reset_kafka_offsets(call: Call) -> Rows:
    name, position = call.words
    place = path_of("kafka", "groups", call.vhost, name)
    if not name or call.api.find(place) is None:
        raise missing(call, name)
    request = {"to": position} | ({} if call.option("topic") is None else {"topic": call.option("topic")})
    query = "&".join(f"{key}={quote(value)}" for key, value in request.items())
    reset = call.api.get(f"{place}/reset?{query}") if call.option("dry-run") else call.api.post(f"{place}/reset", request)
    return Rows(list(RESET), [columns.row_of(RESET, list(RESET), row) for row in reset["offsets"]], listing=True)
