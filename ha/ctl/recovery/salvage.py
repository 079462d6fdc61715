"""`warrenctl recover salvage`: runs `warrend --salvage` on a stopped single node, and says what is lost."""

import json
import os
from pathlib import Path

from ..backup.backup_verify import run_warrend, start_warrend, warrend_failure
from ..cli import escape
from ..cli.outcome import Failure
from .recover_findings import QUEUES_SHOWN, Json, Option, numbers_of, queues_of, recover_command


def plan(node_arguments: list[str]) -> Json:
    """Returns what a salvage would do. Raises Failure for a member of a cluster."""
    return dict(json.loads(run_warrend([*node_arguments, "--salvage", "plan"])))


def is_needed(report: Json) -> bool:
    """Returns False if the node can start as it is."""
    return bool(report["replaced"] or report["padded"])


def plan_if_needed(node_arguments: list[str]) -> Json | None:
    """Returns None if the node needs no salvage, or cannot have one."""
    try:
        report = plan(node_arguments)
    except Failure:
        return None
    return report if is_needed(report) else None


def _named(groups: list[Json]) -> str:
    names = [f"{escape.line(queue['name'])} in {escape.line(queue['vhost'])}" for queue in queues_of(groups)]
    if any(group["group"] == 0 for group in groups):
        names.insert(0, "the definitions")
    more = ", and more" if len(names) > QUEUES_SHOWN else ""
    return numbers_of(groups) + (f" ({', '.join(names[:QUEUES_SHOWN])}{more})" if names else "")


def _losses(report: Json) -> str:
    losses = []
    if groups := [group for group in report["groups"] if group["lost_checkpoint"]]:
        losses.append(f"what only the checkpoints of {_named(groups)} had")
    if groups := [group for group in report["groups"] if group["lost_entries"]]:
        losses.append(f"{sum(group['lost_entries'] for group in groups)} of the log entries of {_named(groups)}, where messages that were "
                      "consumed after the damage are delivered again")
    if report["groups"]:
        losses.append(f"the last changes of {_named(report['groups'])}, if they were in a damaged or missing part of the log")
    if report["padded"]:
        losses.append(f"the messages in the missing parts of {', '.join(report['padded'])}, which warrenctl scrub and "
                      "list_damaged_messages then name")
    return "; ".join(losses) or "nothing"


def option(report: Json) -> Option:
    """Describes the salvage that plan() has returned."""
    return Option(f"Save all that is intact in {', '.join(report['replaced'] + report['padded'])}. The originals are kept.",
                  _losses(report), recover_command("salvage", "--offline"))


def _export_unnamed(report: Json, group: int) -> Path | None:
    """Exports the queues whose declarations are lost, without the rest of their Raft group. Returns None if they are empty."""
    path = Path(report["originals"], f"unnamed-{group}.jsonl")
    with (open(path, "xb", opener=lambda name, flags: os.open(name, flags, 0o600)) as file,
          start_warrend(["--export-replica", f"{report['data_dir']}/groups/{group}", "--skip-damaged"]) as warrend):
        assert warrend.stdout and warrend.stderr
        messages = 0
        for line in warrend.stdout:
            item = json.loads(line)
            if item["type"] == "begin" or (item.get("queue") or "").startswith("unknown-"):
                file.write(line)
                messages += item["type"] == "message"
        complaint = warrend.stderr.read()
        if warrend.wait():
            raise warrend_failure(warrend.returncode, b"the data is salvaged, but Raft groups %r have queues without a name. Save them "
                                  b"by repeating this command, or delete the file 'salvaging' to discard them. The export has failed: %s"
                                  % (report["unnamed_in"], complaint))
        file.write(json.dumps({"type": "end", "messages": messages}).encode() + b"\n")
        file.flush()
        os.fsync(file.fileno())
    if not messages:
        path.unlink()
    return path if messages else None


def run(node_arguments: list[str]) -> tuple[str, Json]:
    """Salvages the node, and returns the result for people and for programs."""
    report = dict(json.loads(run_warrend([*node_arguments, "--salvage", "apply"])))
    report["exports"] = [str(path) for group in report["unnamed_in"] if (path := _export_unnamed(report, group))]
    Path(report["data_dir"], "salvaging").unlink(missing_ok=True)
    lines = [f"The data in {report['data_dir']} is usable again. Start the node.", f"Lost: {_losses(report)}"]
    if os.path.isdir(report["originals"]):
        lines.append(f"The damaged files are in {report['originals']}.")
    if report["undecided"]:
        lines.append(f"The log does not prove the commits of {len(report['undecided'])} half messages, so they stay open. "
                     "Answer their status checks, or commit them again; warrenctl list_half_messages lists them.")
    if report["uncommitted_records"]:
        lines.append(f"{report['uncommitted_records']} Kafka records were left out, because the log has no commit of their transactions.")
    if report["exports"]:
        lines.append("Some queues have lost their names. Once the node runs, this puts their messages into queues named unknown-ID:")
        lines += [f"  warrenctl import_messages {path}" for path in report["exports"]]
    return "\n".join(lines), report
