"""`warrenctl set_aside`: lists, exports and deletes the data that nodes have set aside (docs/operate/recovery.md)."""

import datetime
import json
import os
import re
import shlex
import typing
import urllib.parse

from ..backup.backup_verify import export_lines, run_warrend
from ..cli import escape
from ..cli.call import Call
from ..cli.formatters import Report, Rows
from ..cli.outcome import DATA, BadUsage, Failure, Refused, Unreachable
from ..client import target
from ..client.api import Api, path_of
from ..commands import OWN, command
from ..messages.message_files import new_file
from . import damage, recover_offline
from .integrity_text import plural, size
from .recover_findings import Json

PATH = "/api/cluster/set-aside"
COLUMNS = ("node", "name", "time", "reason", "history", "bytes", "messages", "cluster_lacks")
VERDICTS = {"nothing": "the cluster has received all its messages", "definitions": "it has no messages that the cluster lacks",
            "unconfirmed": "its messages were not confirmed, unless other nodes were reverted to snapshots just before",
            "messages": "the cluster lacks some of its messages", "unknown": "the cluster may lack some of its messages"}
NAMELESS_ADVICE = "To export it, stop a node that has this Raft group and an entry retired/0-*, and run the export there."


def of_cluster(api: Api) -> list[Json]:
    """Returns the entries of all running nodes."""
    return list(api.get(PATH)["entries"])


def of_stopped_node(data: Json) -> list[Json]:
    """Returns the entries in a result of `warrend --examine`, which no cluster has judged."""
    return [{**entry, "node": data["name"], "cluster_lacks": "unconfirmed" if entry["reason"] == "truncated" else "unknown"}
            for entry in data.get("set_aside", [])]


def may_have_last_copy(entry: Json) -> bool:
    """Returns whether the cluster lacks messages of an entry or a replica, or cannot tell. They may be unconfirmed ones."""
    return entry.get("cluster_lacks") not in ("nothing", "definitions")


def describe(entries: list[Json]) -> str:
    """Returns the text for `warrenctl recover`."""
    listed = [entry for entry in entries if entry["reason"] != "truncated"]
    parts = [_describe_each(listed)] if listed else []
    if len(listed) < len(entries):     # Ordinary failovers leave many of these, and their publishers have sent the messages again.
        parts.append(f"warrenctl set_aside lists {plural(len(entries) - len(listed), 'truncated log')}, as failovers leave them. "
                     "If you have reverted nodes to snapshots, those from after the revert may have confirmed messages, so export "
                     "them. Otherwise `warrenctl set_aside prune --unconfirmed` frees their space.")
    return "\n\n".join(parts)


def _describe_each(entries: list[Json]) -> str:
    lines = ["This data was set aside:"]
    lines += [f"  {escape.line(entry['node'])}: {escape.line(entry['name'])} ({entry['reason']}): {VERDICTS[entry['cluster_lacks']]}"
              for entry in entries]
    if any(entry["reason"] == "nameless" for entry in entries):
        lines.append(f"A nameless entry has queues whose declarations were lost. {NAMELESS_ADVICE}")
    if any(map(may_have_last_copy, entries)):
        lines.append("To get messages back, run `warrenctl set_aside export NAME FILE` on that node, and then `warrenctl "
                     "import_messages FILE`.")
    else:
        lines.append("To free its space, run `warrenctl set_aside delete NAME` or `warrenctl set_aside prune` on that node.")
    return "\n".join(lines)


def _fetch(call: Call) -> Json:
    """Returns the reply of PATH, or the same for the stopped node on this machine."""
    if not call.option("offline"):
        try:
            call.ask_named_node()
            return dict(call.api.get(PATH))
        except Unreachable:
            if call.option("url") or (target.is_named(call.options) and target.cluster_directory(call.options)[1] is None):
                raise
    data = recover_offline.examine(call)
    entries = [{**entry, **json.loads(run_warrend(["--examine-set-aside", entry["path"]]))} for entry in of_stopped_node(data)]
    return {"node": data["name"], "entries": entries, "silent_nodes": 0, "is_stopped": True, "data_dir": data["data_dir"]}


def _own_entry(found: Json, name: str) -> Json:
    named = [entry for entry in found["entries"] if entry["name"] == name]
    if own := [entry for entry in named if entry["node"] == found["node"]]:
        return dict(own[0])
    advice = f"run this on {' or '.join(entry['node'] for entry in named)}" if named else "warrenctl set_aside lists the names"
    raise Failure(f"{found['node']} has no entry '{name}'; {advice}", DATA)


def _row(entry: Json) -> Json:
    replicas = entry.get("replicas", [])
    counts = [replica["messages"] for replica in replicas if replica.get("group") != 0]
    newest = max((replica for replica in replicas if replica.get("index")), default=None,
                 key=lambda replica: (may_have_last_copy(replica), replica["history"] or "", replica["term"], replica["index"]))
    return {**entry, "time": datetime.datetime.fromtimestamp(entry["time"], datetime.timezone.utc).strftime("%Y-%m-%dT%H:%M:%SZ"),
            "history": f"{newest['history'] or 'term-' + str(newest['term'])}@{newest['index']}" if newest else "",
            "bytes": entry.get("bytes", ""), "messages": "" if None in counts or "replicas" not in entry else sum(counts)}


def _list(call: Call) -> Rows:
    found = _fetch(call)
    if found["silent_nodes"]:
        damage.warn(call, f"the list may be incomplete. Nodes that do not reply: {found['silent_nodes']}")
    return Rows(COLUMNS, [_row(entry) for entry in found["entries"]], listing=True)


def _check_is_local(entry: Json) -> None:
    """Another node's folder can have the same path on this machine."""
    try:
        is_here = str(os.stat(entry["path"]).st_ino) == entry["inode"]
    except OSError:
        is_here = False
    if not is_here:
        raise Failure(f"cannot read {entry['path']} of {entry['node']}; run this command as root on that node's machine", DATA)


def _copy_replica(folder: str, options: list[str], file: typing.BinaryIO, gaps: list[str]) -> int:
    """Appends a replica's export without its end, and returns the number of its messages."""
    messages = 0
    try:
        for line, _ in export_lines(["--export-replica", folder, "--skip-damaged", *options]):
            if line["type"] == "end":
                gaps += [f"{gap['place']} has damaged messages" for gap in line.get("damaged", [])]
            elif line["type"] != "begin" or not file.tell():
                file.write(json.dumps(line, separators=(",", ":")).encode() + b"\n")
                messages += line.get("messages", 1) if line["type"] == "message" else 0
    except Failure as failure:
        gaps.append(failure.text)
    return messages


def _nameless_entry(found: Json, name: str, names_from: str | None) -> Json:
    """Returns the entry `groups/G` of a stopped node, which only the group's leader lists, and the folder with its names."""
    metas = [entry["path"] for entry in found["entries"] if entry["name"].startswith("retired/0-")]
    if not found.get("is_stopped") or not (names_from or metas):
        raise Failure(f"{found['node']} cannot export {name} now. {NAMELESS_ADVICE}", DATA)
    if not names_from and len(metas) > 1:
        raise Failure(f"several folders could name the queues; add --names-from with one of {', '.join(metas)}", DATA)
    folder = os.path.join(found["data_dir"], name)
    return {"name": name, "path": folder, "names_from": names_from or metas[0],
            "replicas": [{"folder": folder, "group": int(os.path.basename(name))}]}


def _export(call: Call) -> Report:
    found, name, path = _fetch(call), call.words[1], call.words[2]
    if re.fullmatch(r"groups/[1-9][0-9]*", name):
        entry = _nameless_entry(found, name, call.option("names-from"))
    else:
        entry = {**_own_entry(found, name), "names_from": call.option("names-from")}
        _check_is_local(entry)
    replicas = entry.get("replicas") or json.loads(run_warrend(["--examine-set-aside", entry["path"]]))["replicas"]
    with_messages = [replica for replica in replicas if replica.get("group") != 0]
    wanted = [replica for replica in with_messages if may_have_last_copy(replica)] or with_messages
    if not wanted:
        raise Failure(f"{entry['name']} has no messages", DATA)
    gaps = [f"{replica['folder']} cannot be read: {replica['problem']}" for replica in wanted if "group" not in replica]
    options = ["--names-from", entry["names_from"]] if entry["names_from"] else []
    needed = [replica for replica in replicas if replica in wanted or replica.get("group") == 0]
    with new_file(path) as file:
        if any("problem" in replica and os.path.dirname(replica["folder"]) == f"{entry['path']}/groups" for replica in needed):
            report = json.loads(run_warrend([*recover_offline.node_arguments(call), "--salvage", entry["name"]]))
            gaps += [f"Raft group {group['group']} has lost a part of its log or its checkpoint" for group in report["groups"]
                     if group["lost_entries"] or group["lost_checkpoint"]]
        count = sum(_copy_replica(replica["folder"], options, file, gaps) for replica in wanted if "group" in replica)
        if not file.tell():
            raise Failure("\n  ".join(["nothing could be exported:", *map(escape.line, gaps)]), DATA)
        file.write(json.dumps({"type": "end", "messages": count}).encode() + b"\n")
    facts = {"file": path, "messages": count, "skipped": gaps}
    if gaps:
        raise Failure("\n  ".join([f"the export is incomplete. {path} has the {plural(count, 'message')} that could be read:",
                                   *map(escape.line, gaps)]), DATA, data={"result": "error", **facts})
    return Report(f"Exported {plural(count, 'message')}. Publish them with: {shlex.join(['warrenctl', 'import_messages', path])}",
                  {"result": "ok", **facts})


def _delete(call: Call) -> Report:
    found = _fetch(call)
    entry = _own_entry(found, call.words[1])
    if found.get("is_stopped"):
        raise Failure(f"{found['node']} is stopped, so the cluster cannot be asked whether it needs this data. Start the node, or move "
                      f"{entry['path']} to another disk")
    if call.option("dry-run"):
        return Report(f"{entry['name']} on {entry['node']} was not deleted: {VERDICTS[entry['cluster_lacks']]}.", {"result": "ok", **entry})
    query = urllib.parse.urlencode({"name": entry["name"], "discard_messages": json.dumps(bool(call.option("discard-messages")))})
    try:
        call.api.delete(f"{path_of('cluster', 'set-aside', entry['node'])}?{query}")
    except Refused as refused:
        if refused.status != 409:
            raise
        raise Failure(f"{entry['name']} was not deleted: {refused.text}. Get the messages back with warrenctl set_aside export and "
                      "import_messages. Once you have them, --discard-messages overrides this check.") from None
    if entry["reason"] == "nameless":
        return Report(f"Deleted the nameless queues of {entry['name']}.", {"result": "ok", **entry})
    return Report(f"Deleted {entry['name']} on {entry['node']}, which had {size(entry.get('bytes', 0))}.", {"result": "ok", **entry})


def _prune(call: Call) -> Report:
    found = _fetch(call)
    if found.get("is_stopped"):
        raise Failure(f"{found['node']} is stopped, so the cluster cannot be asked whether it needs this data. Start the node")
    verdicts = ("nothing", "unconfirmed") if call.option("unconfirmed") else ("nothing",)
    entries = [entry for entry in found["entries"] if entry["node"] == found["node"] and entry["cluster_lacks"] in verdicts]
    names = [entry["name"] for entry in entries]
    if call.option("dry-run"):
        return Report(f"These would be deleted on {found['node']}: {', '.join(names) or 'none'}.", {"result": "ok", "names": names})
    for entry in entries:
        query = urllib.parse.urlencode({"name": entry["name"], "discard_messages": json.dumps(entry["cluster_lacks"] == "unconfirmed")})
        call.api.delete(f"{path_of('cluster', 'set-aside', found['node'])}?{query}")
    return Report(f"Deleted on {found['node']}: {', '.join(names) or 'none'}.", {"result": "ok", "names": names})


def _check(call: Call) -> None:
    wanted = {"list": 1, "export": 3, "delete": 2, "prune": 1}.get(call.words[0]) if call.words else 0
    if wanted is None:
        raise BadUsage(f"unknown action '{call.words[0]}'; use one of list, export, delete, prune")
    if len(call.words) != wanted:
        raise BadUsage("not enough arguments." if len(call.words) < wanted else "too many arguments.")


@command("set_aside",
         "[list | export <name> <file> [--names-from <folder>] | delete <name> [--discard-messages] | prune [--unconfirmed]] [--offline]",
         "Lists, exports or deletes the data that nodes have set aside in a recovery, a rejoin or a reset",
         "Cluster", OWN, words=(0, 3), switches={"discard-messages": bool, "names-from": str, "unconfirmed": bool}, check=_check,
         explains=lambda call: call.words[:1] != ["export"], default_timeout=300.0,
         details=[("list", "show the entries of all running nodes. `cluster_lacks` says whether the cluster may need one"),
                  ("export", "on the entry's machine, write the replicas of which the cluster may lack messages into a new file"),
                  ("delete", "delete an entry of the node, unless it may have the last copy of a message"),
                  ("prune", "delete all entries of the node of which the cluster lacks nothing"),
                  ("--names-from <folder>", "take the names of the queues from this replica of Raft group 0"),
                  ("--discard-messages", "delete the entry even then"),
                  ("--unconfirmed", "also prune the ends of logs that failovers have left. Export them first if nodes were reverted"),
                  ("--offline", "read the entries of the stopped node on this machine. This is the default if it does not answer")],
         examples=[("set_aside export damaged-1 saved.jsonl", "save the messages for import_messages"),
                   ("set_aside delete retired/3-4259841", "free the space of a replica that the cluster does not need")])
def set_aside(call: Call) -> Report | Rows:
    """Carries out the action, which is `list` by default."""
    actions: dict[str, typing.Callable[[Call], Report | Rows]] = {"list": _list, "export": _export, "delete": _delete, "prune": _prune}
    return actions[call.words[0] if call.words else "list"](call)
