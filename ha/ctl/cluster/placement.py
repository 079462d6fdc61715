"""`placement`: where the replicas and leaders are, how large and busy they are, and what is going to move."""

import sys
import typing

from ..cli import escape, formatters
from ..cli.call import Call
from ..cli.formatters import Message, Report, Rows
from ..cli.outcome import BadUsage, Failure, Refused
from ..client import target
from ..client.listings import items
from ..commands import OWN, command
from ..recovery.integrity_text import size
from .cluster import members_of

Json = dict[str, typing.Any]

PLAIN_COLUMNS = ("group", "leader", "replicas", "queues")
GROUP_COLUMNS = (*PLAIN_COLUMNS, "bytes", "write_rate", "read_rate")
NODE_COLUMNS = ("name", "zone", "cores", "replicas", "leaders", "bytes", "capacity", "write_rate", "led_rate")
REASONS = {"stalled": "an earlier move made no progress", "lost_copy": "a copy was lost", "missing_copy": "a copy is missing",
           "leaving": "the node is leaving", "requested": "an operator or a queue requested it", "zones": "to spread over zones",
           "preferred_leader": "for a preferred leader", "disk": "the disk is nearly full", "load": "to even out bytes and traffic",
           "count": "to even out the number of Raft groups", "unknown": "begun by an earlier leader of the meta group"}


def check_words(call: Call) -> None:
    if call.words[0] not in ("show", "plan"):
        raise BadUsage(f"unknown subcommand '{call.words[0]}'; use show or plan")
    if list(call.words[1:]) and list(call.words) not in (["show", "groups"], ["show", "nodes"]):
        raise BadUsage("too many arguments.")


@command("placement", "show [groups | nodes] | plan", "Shows the replicas, sizes and rates of Raft groups and nodes, or the pending moves",
         "Replication", OWN, words=(1, 2), check=check_words,
         details=[("show", "list each Raft group with its leader, replicas and queues; on a terminal, print both of the next tables"),
                  ("show groups", "also list each Raft group's bytes, and the bytes written and read per second"),
                  ("show nodes", "list what each node stores, writes and leads, and how much it can store"),
                  ("plan", "list the moves that the cluster makes automatically, each with its reason, bytes and estimated time")],
         examples=[("placement show", "check how data and traffic are distributed over the nodes"),
                   ("placement plan", "check whether rebalancing has finished after a membership change or a restart")])
def placement(call: Call) -> Message | Rows | Report:
    if call.words[0] == "plan":
        return plan(call)
    if "nodes" in call.words:
        return Rows(NODE_COLUMNS, call.api.get("/api/cluster/placement")["nodes"], listing=True)
    if "groups" in call.words or call.formatter == "json":
        return group_rows(call, report_of(call))
    if not is_for_person(call):     # Scripts rely on a single table with these columns.
        return Rows(PLAIN_COLUMNS, group_rows(call, {}).rows, listing=True)
    report = report_of(call)
    groups = group_rows(call, report)
    if not report:
        return groups
    tables = [readable(groups), readable(Rows(NODE_COLUMNS, report["nodes"]))]
    return Report("\n\n".join(formatters.render_rows(table, "table", True) or "" for table in tables), report)


def is_for_person(call: Call) -> bool:
    return sys.stdout.isatty() and not call.formatter and not call.quiet


def report_of(call: Call) -> Json:
    """Returns no figures without a leader of the meta group."""
    try:
        return dict(call.api.get("/api/cluster/placement"))
    except Refused:
        return {}


def group_rows(call: Call, report: Json) -> Rows:
    names = {member["id"]: member["name"] for member in members_of(call) or []}
    figures = {group["group"]: group for group in report.get("groups", [])}
    queues: dict[int, int] = {}
    for queue in items(call, "/api/queues", ("group",)):
        queues[queue["group"]] = queues.get(queue["group"], 0) + 1
    rows = [{**figures.get(group["group"], {}), "group": group["group"], "leader": names.get(group["leader"], ""),
             "replicas": [names.get(number, str(number)) for number in group["placement"]],
             "queues": queues.get(group["group"], 0)} for group in call.api.get("/api/cluster/groups")]
    return Rows(GROUP_COLUMNS, rows, listing=True)


def readable(table: Rows) -> Rows:
    for row in table.rows:
        for column, unit in (("bytes", ""), ("capacity", ""), ("write_rate", "/s"), ("read_rate", "/s"), ("led_rate", "/s")):
            if row.get(column) is not None:
                row[column] = size(row[column]) + unit
    return table


def plan(call: Call) -> Message | Report:
    found, report = call.api.get("/api/cluster/members"), report_of(call)
    names = {member["id"]: escape.line(member["name"]) for member in found["members"]}
    moves, pending = report.get("moves", []), open_moves(call, found)
    if pending is None:
        lines = [f"Pending replica moves are unknown: cannot reach {names.get(found.get('leader'), 'the leader of the meta group')}."]
    elif pending := max(pending, len({move["group"] for move in moves if move["kind"] == "replica"})):
        lines = [f"Raft groups with pending replica moves: {pending}."]
    else:
        lines = ["No replica moves are pending."]
    lines += [describe(move, names) for move in moves]
    if moves:
        lines.append(f"In all: {size(sum(move['bytes'] for move in moves))}, about {duration(report['seconds'])}.")
    # A script may wait until only the first line is left, and nothing but a rebalance moves queues.
    if is_for_person(call):
        lines += [describe_queue_move(move) for move in queue_moves(call)]
    text = "\n".join([*lines, *handover_lines(call, found, names)])
    if call.formatter != "json":
        return Message(text, "message")
    return Report(text, {"node": call.node, "result": "ok", "message": text, "moves": moves, "seconds": report.get("seconds"),
                         "queue_moves": queue_moves(call)})


def describe(move: Json, names: dict[int, str]) -> str:
    source, destination = (names.get(move[end], f"node {move[end]}") for end in ("from", "to"))
    if move["from"] and move["to"]:
        what = f"move the {move['kind']} from {source} to {destination}"
    else:
        what = f"add a replica on {destination}" if move["to"] else f"remove the replica from {source}"
    return (f"Raft group {move['group']}: {what} ({REASONS.get(move['reason'], move['reason'])}); "
            f"{move['state']}, {size(move['bytes'])}, about {duration(move['seconds'])}.")


def queue_moves(call: Call) -> list[Json]:
    """Returns the moves of a rebalance. Only administrators may read them."""
    try:
        return list(call.api.get("/api/rebalance/queues"))
    except Refused:
        return []


def describe_queue_move(move: Json) -> str:
    reason = "it shares the group with other busy queues" if move["reason"] == "load" else "it has other replica settings"
    return (f"Raft group {move['from']}: rebalance would move queue {escape.line(move['name'])} of vhost "
            f"{escape.line(move['vhost'])} to {'group ' + str(move['to']) if move['to'] else 'a spare group'} ({reason}).")


def duration(seconds: int) -> str:
    return f"{seconds} s" if seconds < 120 else f"{seconds // 60} min" if seconds < 7200 else f"{seconds / 3600:.1f} h"


def handover_lines(call: Call, found: Json, names: dict[int, str]) -> typing.Iterator[str]:
    """Describes the groups that are not led by the node that should lead them now."""
    away = {member["id"] for member in found["members"] if not member["running"] or member["state"] != "member"}
    for group in call.api.get("/api/cluster/groups"):
        order = [group["ordered_leader"]] if group.get("ordered_leader") in group["placement"] else []
        order = [group["preferred_leader"]] if group.get("preferred_leader") else order
        wanted = next((number for number in order + group["placement"] if number not in away), None)
        if not group["leader"]:
            yield f"Raft group {group['group']} has no leader."
        elif wanted is not None and group["placement"] and group["leader"] != (order + group["placement"])[0] == wanted:
            yield f"Raft group {group['group']}: {names.get(wanted)} will take over as leader from {names.get(group['leader'])}."


def open_moves(call: Call, found: Json) -> int | None:
    """Returns how many groups have replicas to move, or None if the leader of the meta group cannot be asked."""
    if found.get("moves_open") is not None:
        return int(found["moves_open"])
    leader = next((member["name"] for member in found["members"] if member["id"] == found.get("leader")), None)
    if leader is None:
        return None
    try:
        api = target.connect({**call.options, "url": None, "node": leader}, call.timeout)
        moves: int | None = api.get("/api/cluster/members")["moves_open"]
    except Failure:
        return None
    return moves
