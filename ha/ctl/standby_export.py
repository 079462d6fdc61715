"""`warrenctl standby export FILE --primary URL`: saves the messages that only a fenced site has."""

import collections
import json
import os
import pathlib
import tempfile
import typing

from . import backup, backup_folder, backup_verify, escape, target
from .call import Call
from .formatters import Report
from .integrity_text import plural
from .message_import import Line
from .outcome import DATA, BadUsage, Failure, Refused, TimedOut, Unreachable
from .standby_text import STALE_REASON

DAMAGE_ADVICE = ("If a file is damaged, run 'warrenctl scrub --all-nodes', and export again. If the damage remains, add --skip-damaged to "
                 "save the other messages")

Fork = dict[str, typing.Any]


def fetch_fork(call: Call, timeline: int) -> Fork:
    """Asks the new primary how far it had come when it took over."""
    credentials = {key: call.option(f"primary-{key}") for key in ("username", "password") if call.option(f"primary-{key}") is not None}
    credentials = target.with_login_of(credentials, call.option("primary"))
    shared = {**call.options, "token": None} if credentials else call.options
    api = target.open_api({**shared, **credentials, "url": call.option("primary")}, call.option("primary"), call.timeout)
    try:
        return dict(api.get(f"/api/standby/fork?timeline={timeline}"))
    except (Unreachable, TimedOut) as error:
        raise Failure(f"the primary at {api.url} does not answer ({error.text}); check --primary", error.code) from None
    except Refused as refused:
        hint = ". For the primary, use --primary-username and --primary-password" if refused.status == 401 else ""
        raise Failure(f"the primary at {api.url} has refused: {refused.text}{hint}") from None


def write_export(call: Call, fork: Fork, timeline: int, scratch: pathlib.Path) -> tuple[Line, Line]:
    """Writes scratch/export, and returns its first and last lines. Only the records that it needs must be intact."""
    folder, marks = scratch / "backup", scratch / "fork.json"
    backup_folder.prepare(folder)
    copy = backup.Backup(call, backup_folder.Folder(folder), bool(call.option("skip-lost-groups")))
    try:
        index, index_path = copy.propose()
    except Failure as failure:
        if copy.base_copies < backup.BASE_COPIES_MAX or copy.skips_damage:
            raise
        raise Failure(f"{failure.text} {DAMAGE_ADVICE}", failure.code) from None
    if call.option("primary") and (index["cluster_id"] != fork["cluster_id"] or index["timeline"] != timeline):
        raise Failure(f"the cluster at {call.option('primary')} did not take over from this site; check --primary", DATA)
    marks.write_text(json.dumps(fork))
    with open(scratch / "export", "x+b", opener=backup_folder.private) as file:
        options = ["--skip-damaged"] if call.option("skip-damaged") else []
        try:
            backup_verify.run_warrend([f"--export-backup={folder}", f"--index={index_path}", f"--after-fork={marks}", *options], file)
        except Failure as failure:
            if failure.code != DATA or options:
                raise
            raise Failure(f"{failure.text}. {DAMAGE_ADVICE}", DATA) from None
        os.fsync(file.fileno())
        file.seek(0)
        return json.loads(file.readline()), json.loads(collections.deque(file, 1)[0])


def explain_full_export(fork: Fork) -> str:
    if "cluster_id" not in fork:
        cause = "--primary was not given"
    elif fork.get("history_stamp"):
        cause = "A server of this site may have restarted with older data since the state from which the primary continued"
    else:
        cause = "At the last cut, the pair had only just been set up or changed roles"
    return f"{cause}, so these are ALL messages of the exported queues. The primary may have many of them."


def explain_lost_groups(begin: Line) -> list[str]:
    groups = ", ".join(map(str, begin["lost_groups"]))
    queues = sorted((queue["vhost"], queue["queue"]) for queue in begin["lost_queues"])
    return [f"The export is INCOMPLETE. Raft groups without a leader: {groups}. Queues that it does not cover: {len(queues)}.",
            *(escape.line(f"  '{name}' in vhost '{vhost}'") for vhost, name in queues),
            "It also lacks the delayed and half messages of these groups, and the dead letters that they had not yet forwarded.",
            "If their nodes can return, start them and export again before you import. Otherwise replace this site with a new cluster."]


def explain_damage(gaps: list[Line]) -> list[str]:
    def explain(count: int | None, place: Line) -> str:
        where = f"queue '{place['queue']}' in vhost '{place['vhost']}'" if "queue" in place else f"Raft group {place['group']}"
        return escape.line(f"  {plural(count, 'message') if count else 'an unknown number of messages'} of {where}")
    return ["The export is INCOMPLETE. Because of damaged files, it lacks:", *(explain(gap["messages"], gap["place"]) for gap in gaps),
            "Another replica may have them. Unless you have done so, run 'warrenctl scrub --all-nodes' and export again before you import.",
            "Keep a copy of the nodes' data directories before you run warrenctl standby follow --discard."]


def run(call: Call) -> Report:
    path = pathlib.Path(call.words[1])
    if not call.option("primary") and not call.option("skip-lost-groups") and not call.option("skip-damaged"):
        raise BadUsage("--primary is required: the management URL of a node of the site that has taken over.")
    if os.path.lexists(path):
        raise Failure(f"{path} exists; choose another file", DATA)
    backup_verify.run_warrend(["--version"])    # A missing program is reported before the long copy.
    status = call.api.get("/api/standby")
    if status["role"] not in ("fenced", "demoted"):
        if status.get("stale"):
            raise Failure(f"nothing was exported, because {STALE_REASON}")
        raise Failure(f"this site's role is {status['role']}; run the command on the former primary, once it is fenced")
    fork = fetch_fork(call, status["timeline"]) if call.option("primary") else {}
    # A site that was restored from its disks or forced gives out the same numbers again. Only equal stamps rule that out.
    exports_everything = not status.get("history_stamp") or status["history_stamp"] != fork.get("history_stamp")
    if exports_everything:
        fork["groups"] = []
    try:
        with tempfile.TemporaryDirectory(prefix=f".{path.name}.", dir=path.parent) as scratch:
            begin, end = write_export(call, fork, status["timeline"], pathlib.Path(scratch))
            os.rename(pathlib.Path(scratch) / "export", path)
        backup_folder.sync_folder(path.parent)
    except OSError as error:
        raise Failure(f"cannot write {path}: {error.strerror}", DATA) from None
    lost = {key: begin[key] for key in ("lost_groups", "lost_queues") if key in begin}
    count, damage = end["messages"], {key: end[key] for key in ("damaged",) if key in end}
    lines = [f"Exported {plural(count, 'message')} to {path}.",
             *(explain_damage(end["damaged"]) if damage else []),
             *([explain_full_export(fork)] if exports_everything else []),
             *([f"To publish them, run on the primary: warrenctl standby import {path}"] if count else []),
             *(explain_lost_groups(begin) if lost else []),
             *([] if lost or damage else ["To make this site the standby, run: warrenctl standby follow --discard"])]
    return Report("\n".join(lines), {"result": "partial" if lost or damage else "ok", "file": str(path), "messages": count,
                                     **lost, **damage})
