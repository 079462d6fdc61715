"""Proves without a cluster that a backup is complete and undamaged. warrend does the work (node/sites/backup)."""

import collections
import json
import os
import subprocess
import typing

from ..cli import escape
from ..cli.formatters import Report
from ..cli.outcome import CONFIGURATION, DATA, OK, SOFTWARE, USAGE, Failure
from ..recovery.integrity_text import size
from ..server import server
from . import backup_folder, backup_gaps

Path = str | os.PathLike[str]
Summary = dict[str, typing.Any]
LINK_OWNER_KEY = "x-owner"      # as in router/link_owner.h


def start_warrend(arguments: list[str], output: int | typing.BinaryIO = subprocess.PIPE,
                  source: int = subprocess.DEVNULL) -> "subprocess.Popen[bytes]":
    """Starts warrend as a tool. Its standard error is a pipe, to which it writes at most a few lines."""
    program = server.program()
    try:
        return subprocess.Popen([program, *arguments], stdin=source, stdout=output, stderr=subprocess.PIPE)
    except OSError as error:
        raise Failure(f"cannot run {program}: {error.strerror}; set WARREN_BINARY to the path of warrend", CONFIGURATION) from None


def start_cipher() -> "subprocess.Popen[bytes]":
    """Starts the warrend that work_folder.created() needs."""
    return start_warrend(["--work-cipher"], source=subprocess.PIPE)


def warrend_failure(exit_code: int, complaint: bytes) -> Failure:
    """Returns the Failure for a run of warrend that did not succeed."""
    text = complaint.decode(errors="replace").strip().removeprefix("warrend: ")
    if exit_code == USAGE:
        return Failure(f"{server.program()} is too old to read backups; install the same version as warrenctl", CONFIGURATION)
    return Failure(text or f"warrend ended with status {exit_code}", DATA if exit_code == DATA else SOFTWARE)


def run_warrend(arguments: list[str], output: int | typing.BinaryIO = subprocess.PIPE, accepted: tuple[int, ...] = (OK,),
                given: bytes | None = None) -> bytes:
    """Runs warrend to its end, and returns what it has printed into a pipe. Raises a Failure for any other exit code."""
    with start_warrend(arguments, output, subprocess.PIPE if given else subprocess.DEVNULL) as warrend:
        try:
            printed, complaint = warrend.communicate(given)
        except BaseException:
            warrend.kill()
            raise
    if warrend.returncode not in accepted:
        raise warrend_failure(warrend.returncode, complaint)
    return printed or b""


def export(arguments: list[str], file: typing.BinaryIO) -> tuple[Summary, Summary]:
    """Lets warrend write an export into `file`, which must be readable too. Returns its first and last lines."""
    run_warrend(arguments, file)
    file.seek(0)
    return json.loads(file.readline()), json.loads(collections.deque(file, 1)[0])


def export_lines(arguments: list[str]) -> typing.Iterator[tuple[Summary, int]]:
    """Yields the lines of an export with their sizes, while warrend writes them. Raises a Failure if it does not finish."""
    with start_warrend(arguments) as warrend:
        assert warrend.stdout and warrend.stderr
        try:
            yield from ((json.loads(text), len(text)) for text in warrend.stdout if text.endswith(b"\n"))
        except BaseException:
            warrend.kill()
            raise
        complaint = warrend.stderr.read()
    if warrend.returncode:
        raise warrend_failure(warrend.returncode, complaint)


def definitions(folder: Path, index: Path | None = None) -> Summary:
    """Returns the definitions of a backup in the form of GET /api/definitions. The key `origin` has its `internal_cluster_id`."""
    with start_warrend([f"--export-backup={os.fspath(folder)}", "--definitions", "--skip-damaged",
                        *([f"--index={os.fspath(index)}"] if index else [])]) as warrend:
        assert warrend.stdout and warrend.stderr
        first = warrend.stdout.readline()
        if not first.endswith(b"\n"):
            complaint = warrend.stderr.read()
            raise warrend_failure(warrend.wait(), complaint)
        warrend.kill()      # The messages are not needed.
    document: Summary = collections.defaultdict(list, json.loads(first)["definitions"])
    users = {user["name"]: user for user in document["users"]}
    for limit in document.pop("user_limits", []):
        users[limit["user"]].setdefault("limits", {})[limit["name"]] = limit["value"]
    limits: dict[str, Summary] = {}
    for limit in document.pop("vhost_limits", []):
        limits.setdefault(limit["vhost"], {})[limit["name"]] = limit["value"]
    for parameter in document["parameters"]:
        if isinstance(parameter["value"], dict) and LINK_OWNER_KEY in parameter["value"]:
            parameter["owner"] = parameter["value"].pop(LINK_OWNER_KEY)
        if parameter["component"] == "schedule" and isinstance(parameter["value"], dict):
            parameter["value"].pop("x-created", None)       # as in node/formats/json/schedule_definition.h
    document["parameters"] += [{"vhost": vhost, "component": "vhost-limits", "name": "limits", "value": value}
                               for vhost, value in limits.items()]
    document["origin"] = next((entry["value"] for entry in document["global_parameters"] if entry["name"] == "internal_cluster_id"), None)
    document["global_parameters"] = [entry for entry in document["global_parameters"] if entry["name"] != "internal_cluster_id"]
    return dict(document)


def verify(folder: Path, index: Path | None = None) -> Summary:
    """Returns the summary of an intact backup. Otherwise raises a Failure that names every damaged file, and has warrend's report
    as its data. `index` is the path of another index than the folder's own."""
    output = run_warrend([f"--verify-backup={os.fspath(folder)}", *([f"--index={os.fspath(index)}"] if index else [])], accepted=(OK, DATA))
    report: Summary = json.loads(output)
    if report["ok"]:
        return report
    problems = "".join(f"\n  {escape.line(problem['path'])}: {escape.line(problem['problem'])}" for problem in report["problems"])
    lost = "".join(f"\n{line}" for line in backup_gaps.lost_lines(report))
    verdict = "needs a newer version of Warren" if report["needs_newer_version"] else "is damaged or incomplete"
    raise Failure(f"the backup in {os.fspath(folder)} {verdict}:{problems}{lost}", DATA, data=report)


def report(folder: Path, location: str = "") -> Report:
    """The result of `warrenctl backup verify FOLDER`. `location` is where the folder was downloaded from."""
    summary = verify(folder)
    messages = summary["messages"]
    kinds = ", ".join(f"{count} {kind}" for kind, count in messages.items() if count and kind != "total")
    copies = [f"Replay:   {summary['replay_copies']} copies"] if "replay_copies" in summary else []
    return Report("\n".join([f"The backup in {location or os.fspath(folder)} is complete and undamaged.",
                             f"Cluster:  {escape.line(str(summary['cluster_name']))}",
                             f"Taken at: {backup_folder.time_of(summary)}",
                             f"Size:     {size(summary['bytes'])} in {summary['files']} files",
                             f"Queues:   {len(summary['queues'])}",
                             f"Messages: {messages['total']}" + (f" ({kinds})" if kinds else ""), *copies]), summary)
