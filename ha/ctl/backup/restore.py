"""`warrenctl restore`: fills a new cluster from a backup or an archive (docs/operate/backup.md)."""

import base64
import collections
import contextlib
import json
import os
import pathlib
import struct
import time
import typing

from ..cli.call import Call
from ..cli.formatters import Report
from ..cli.outcome import CONFIGURATION, DATA, TEMPORARY, BadUsage, Failure, Refused, TimedOut, Unreachable
from ..cli.progress import Progress
from ..client.api import Api
from ..commands import OWN, command
from ..recovery.integrity_text import plural, size
from . import (archive_cache, archive_restore, backup_check, backup_folder, backup_gaps, backup_objects, backup_repair, backup_store,
               backup_verify, restore_interval, restore_queue, restore_target, restore_vhost, work_folder)
from .archive_later import LaterMessages
from .backup_folder import Index

BATCH_SIZE = 2 << 20    # bytes of one request
RETRY_INTERVAL = 0.2    # seconds
LAG_MAX = 5.0           # seconds for which a node may report an outdated state, or not know its users yet
SILENCE_MAX = 60.0      # seconds without a reply from the node
STALL_MAX = 300.0       # seconds in which the cluster neither asks for data nor reports progress
START_KEYS = ("cluster_id", "cut", *backup_folder.NUMBERS)
SUPPLY_HEAD = struct.Struct("<QI")      # the file's size, and the number of bytes that follow
RESUME = "warrenctl restore resume"
NEW_USERS = "The cluster now has the users of the backup, so log in as one of its administrators."
REPEAT = "Repeat this command to continue the restore, or run 'warrenctl restore cancel'"

State = dict[str, typing.Any]


def is_restored(api: Api) -> bool:
    """Asks without credentials, which stop working at the moment when the backup's users replace the cluster's."""
    try:
        return bool(json.loads(api.exchange("GET", "/health/serving")[1]).get("site_role") == "restored")
    except (Unreachable, TimedOut, ValueError):
        return False


def request(call: Call, method: str, path: str, body: State | None = None) -> State:
    try:
        return dict(call.api.call(method, path, body))
    except Refused as refused:
        if refused.status == 401 and is_restored(call.api):
            raise Failure(f"{refused.text}\nThis cluster has been restored from a backup. {NEW_USERS}") from None
        raise


class Transfer:
    """Sends the ranges that the cluster asks for, until it has the whole backup."""

    def __init__(self, call: Call, folder: pathlib.Path, index: Index) -> None:
        self.api, self.folder, self.index = call.api, folder, index
        self.files = backup_folder.files_of(index)
        self.wanted: collections.deque[State] = collections.deque()
        self.progress = Progress("restoring", call.quiet or call.formatter == "json")
        self.buffer = memoryview(bytearray(BATCH_SIZE))
        self.notes: list[str] = []

    def start(self) -> State:
        backup = {key: self.index[key] for key in START_KEYS}
        state = dict(self.api.post("/api/restore/start", {**backup, "adapt": True}))
        if state.get("group_count", backup["group_count"]) != backup["group_count"]:
            self.progress.show("the nodes restart with the backup's cluster.groups")
            self.notes = restore_target.await_refounding(self.api, state, self.index)
            state = dict(self.api.post("/api/restore/start", backup))
        self.buffer = self.buffer[:state["body_max"]]
        return state

    def _supply(self, wanted: State, space: memoryview) -> int:
        """Writes the answer to one request into `space`, and returns its size."""
        file = self.files.get((wanted["group"], wanted["file"]))
        if file is None:
            raise Failure(f"the backup lacks file {wanted['file']} of Raft group {wanted['group']}; run 'warrenctl restore "
                          "cancel', and restore another backup", DATA)
        count: int = max(0, min(wanted["size"], file.size - wanted["offset"]))
        head = base64.b64decode(wanted["ticket"]) + SUPPLY_HEAD.pack(file.size, count)
        space[:len(head)] = head
        with work_folder.open_file(self.folder / file.path, "rb") as opened:
            opened.seek(wanted["offset"])
            if opened.readinto(space[len(head):len(head) + count]) < count:
                raise Failure(f"{self.folder / file.path} has become shorter during the restore. {REPEAT}", DATA)
        return len(head) + count

    def _batch(self) -> memoryview:
        used = 0
        while self.wanted:
            most = self.wanted[0]["size"] + len(self.wanted[0]["ticket"]) + SUPPLY_HEAD.size
            if most > len(self.buffer):
                raise Failure(f"a restore needs requests of {most} bytes; raise management.http.max_body_size on the node. "
                              f"{REPEAT}", CONFIGURATION)
            if used + most > len(self.buffer):
                break
            used += self._supply(self.wanted.popleft(), self.buffer[used:])
        return self.buffer[:used]

    def _exchange(self) -> State:
        state = dict(self.api.call("POST", "/api/restore/exchange", self._batch(), {"Content-Type": "application/octet-stream"}))
        self.wanted.extend(wanted for wanted in state["wanted"] if wanted["cut"] == self.index["cut"])
        return state

    def run(self, state: State) -> None:
        """Continues from the result of start()."""
        heard = agreed = advanced = time.monotonic()
        while state["role"] != "restored" or state["cut"] != self.index["cut"]:
            copied = state["copied_bytes"]
            try:
                state = self._exchange()
                heard = time.monotonic()
                is_running = state["role"] == "restoring" and state["is_gateway"]
                if state["cut"] == self.index["cut"] and (is_running or state["role"] == "restored"):
                    agreed = heard
                elif heard - agreed > LAG_MAX:
                    raise Failure("the restore was cancelled, or another 'warrenctl restore' has taken it over")
            except (Unreachable, TimedOut, Refused) as error:
                if is_restored(self.api):
                    return
                self._wait_after(error, heard)
                agreed = time.monotonic()
                continue
            if state["wanted"] or state["copied_bytes"] != copied:
                advanced = heard
            elif heard - advanced > STALL_MAX:
                raise Failure(f"the restore has made no progress for {STALL_MAX:.0f} s. Check that all nodes are running and have "
                              f"free disk space, and read their logs. {REPEAT}", TEMPORARY)
            total = max(state["copy_bytes"], 1)
            self.progress.show(f"{size(state['copied_bytes'])} of {size(total)}, {min(100, 100 * state['copied_bytes'] // total)} %")

    def _wait_after(self, error: Failure, heard: float) -> None:
        """Gives a node that restarts the time to come back. The replicas then ask again for what they lack."""
        now = time.monotonic()
        if isinstance(error, Refused) and error.status not in (401, 503) or (self.api.deadline and now >= self.api.deadline):
            raise error
        if now - heard > SILENCE_MAX:
            raise Failure(f"the node has not taken part in the restore for {SILENCE_MAX:.0f} s ({error.text}). {REPEAT}", TEMPORARY)
        self.wanted.clear()
        self.progress.show(f"waiting for the node ({error.text})")
        time.sleep(RETRY_INTERVAL)


def send(call: Call, folder: pathlib.Path, index: Index) -> list[str]:
    """Returns the lines that say how the cluster was adapted."""
    transfer = Transfer(call, folder, index)
    try:
        transfer.run(transfer.start())
    finally:
        transfer.progress.end()
    return transfer.notes


def restore_repaired(call: Call, folder: pathlib.Path, index: Index) -> Report:
    """Restores a valid copy of the backup, and resumes the cluster. Raises a Failure with the exit code PARTIAL if it lacks anything."""
    with contextlib.ExitStack() as stack:
        parent = folder if work_folder.contains(folder) else \
            stack.enter_context(backup_store.temporary_folder(call.option("work-dir") or os.getcwd()))
        gaps = backup_repair.repair(call, folder, repaired := parent / "repaired")
        count, valid_index = backup_verify.verify(repaired)["messages"]["total"], backup_folder.read_index(repaired)
        assert valid_index
        replaced = restore_target.Replaced(call, repaired)
        notes = send(call, repaired, valid_index)
    call.api.connection.close()     # The node may have closed it meanwhile.
    restored = f"Restored the definitions and {plural(count, 'message')} from the backup of {backup_folder.time_of(index)}."
    lacks = ["The restore is PARTIAL.", *backup_gaps.lost_lines(gaps), *backup_gaps.damage_lines(gaps)] if gaps else []
    try:
        resumed = resume(call)
    except Failure as failure:
        raise Failure("\n".join([f"the cluster was not resumed: {failure.text}", restored, *lacks, *notes, *replaced.lines(),
                                 f"To finish, run '{RESUME}'."]),
                      failure.code, data={"result": "error", "message": failure.text, "messages": count, **gaps}) from None
    lines = [f"{restored} {resumed.text}", *notes, *replaced.lines(), *lacks]
    data = {**resumed.data, "messages": count, **backup_folder.summary(index), **gaps, "deleted_definitions": replaced.names()}
    if gaps:
        raise backup_gaps.partial(lines, data)
    return Report("\n".join(lines), data)


def restore_cluster(call: Call, folder: pathlib.Path) -> Report:
    index = backup_folder.read_index(folder)
    if index is None:
        raise Failure(f"{folder} has no complete backup: {backup_folder.INDEX} is missing", DATA)
    request(call, "GET", "/api/restore")     # A wrong address or password is reported before the long check.
    check = backup_check.run(folder, index, None, call.quiet or call.formatter == "json")
    call.api.connection.close()     # The node may have closed it meanwhile.
    if check.damage or "lost_groups" in index or "damaged_files" in index:
        if call.option("skip-damaged"):
            return restore_repaired(call, folder, index)
        raise Failure("\n".join([f"the backup in {folder} is {'damaged' if check.damage else 'a partial copy'}, and the cluster was not "
                                 "changed:", *check.lines(), *backup_gaps.lost_lines(backup_gaps.of(index, check.lost)),
                                 "To restore the definitions and all intact messages, add --skip-damaged."]), DATA)
    replaced = restore_target.Replaced(call, folder)
    notes = send(call, folder, index)
    summary = backup_folder.summary(index)
    lines = [f"Restored the backup of cluster '{index['cluster_name']}' from {backup_folder.time_of(index)} ({size(summary['bytes'])}).",
             NEW_USERS, *replaced.lines(), *notes,
             f"Clients are refused, shovels and federation links are off, and nothing expires until you run '{RESUME}'."]
    return Report("\n".join(lines), {"result": "ok", "role": "restored", **summary, "deleted_definitions": replaced.names()})


def restore_folder(call: Call, folder: pathlib.Path, later: LaterMessages | None = None) -> Report:
    later = later or LaterMessages()
    with backup_folder.reading(folder):
        if call.option("whole-vhost"):
            return restore_vhost.restore(call, folder, later)
        return restore_queue.restore(call, folder, later) if call.option("queue") else restore_cluster(call, folder)


def check_cluster(call: Call, folder: pathlib.Path) -> None:
    """Reports mistakes before a long download."""
    if call.option("queue"):
        restore_queue.QueueRestore(call, folder).check_target()
    elif call.option("whole-vhost"):
        restore_vhost.check_target(call)
    else:
        request(call, "GET", "/api/restore")
    call.api.connection.close()     # The node may close it meanwhile.


def restore_objects(call: Call, location: str) -> Report:
    with backup_store.workspace(call, location) as (store, folder), backup_objects.locked(location, writes=False):
        stored = backup_objects.StoredBackup(store)
        if stored.listing is None and store.names("index/"):
            raise archive_restore.offer(f"{location} has an archive; choose a moment with --at TIME, --at latest or --before.",
                                        archive_restore.contents(call, store))
        check_cluster(call, folder)
        stored.download(folder, bool(call.option("skip-damaged")))
        return restore_folder(call, folder)


def restore_archive(call: Call, location: str) -> Report:
    with archive_cache.opened(call, location) as cache, backup_store.workspace(call, location, cache) as (store, folder), \
            contextlib.closing(LaterMessages()) as later:
        check_cluster(call, folder)
        moment, replay = archive_restore.replay(call, store, folder, later)
        try:
            result = restore_folder(call, folder, later)
        except Failure as failure:
            failure.text += f"\n{moment}"
            raise
    return Report(f"{moment}\n{result.text}", {**result.data, "archive": replay})


def resume(call: Call) -> Report:
    counts = bool(call.option("count-downtime"))
    state = request(call, "POST", "/api/restore/resume", {"count_downtime": counts, "links": bool(call.option("links"))})
    text, held = "The cluster serves clients.", bool(state.get("links_held"))
    if held:
        text += ("\nShovels and federation links to other brokers are off, because they would take the original cluster's messages."
                 f"\nIf the original is gone, run '{RESUME} --links'.")
    return Report(text, {"result": "ok", "role": state["role"], "links_held": held})


def cancel(call: Call) -> Report:
    state = request(call, "POST", "/api/restore/cancel", {})
    return Report("No restore is in progress any more.", {"result": "ok", "role": state["role"]})


def check_arguments(call: Call) -> None:
    backup_store.check_arguments(call, call.words[0])
    for part in restore_interval, restore_vhost:
        if any(call.option(name) is not None for name in part.SWITCHES):
            part.check_arguments(call)
    times = [archive_restore.time_ms(call.option(name)) for name in ("at", "before") if call.option(name) is not None]
    if len(times) > 1:
        raise BadUsage("--at and --before cannot be combined.")
    if times and (call.words[0] in ("resume", "cancel") or not call.option("key-file")):
        raise BadUsage("--at and --before require the location of an archive and its --key-file.")
    if call.option("period") is not None and not times and not call.option("from"):
        raise BadUsage("--period requires --at, --before or --from.")
    for name in "count-downtime", "links":
        if call.option(name) and call.words[0] != "resume":
            raise BadUsage(f"--{name} belongs to 'restore resume'.")
    is_whole_cluster = call.option("queue") is None and not call.option("whole-vhost")
    if is_whole_cluster and any(call.option(name) is not None for name in ("to", "append", "vhost")):
        raise BadUsage("--to, --append and -p require --queue. To restore all of a vhost, add --whole-vhost to -p.")
    if call.option("queue") is not None and call.words[0] in ("resume", "cancel"):
        raise BadUsage("--queue requires the folder of a backup.")
    if "" in (call.option("queue"), call.option("to")):
        raise BadUsage("the name of a queue cannot be empty.")


def banner(call: Call) -> str:
    is_archive = any(map(call.option, ("at", "before", "from")))
    return {"resume": "Resuming the restored cluster ...", "cancel": "Cancelling the restore ..."}.get(
        call.words[0], f"Restoring the {'archive' if is_archive else 'backup'} in {call.words[0]} ...")


@command("restore",
         "<folder|s3-url> [--key-file <file>] [--at <time> | --before <time> | --from <time> --until <time>] [--skip-damaged] "
         "[--queue <queue> [-p <vhost>] [--to <queue>] | -p <vhost> --whole-vhost] [--append] "
         "| resume [--links] [--count-downtime] | cancel",
         "Fills a new cluster from a backup or an archive, or restores one queue or vhost into a running cluster", "Operations", OWN,
         words=(1, 1), explains=lambda call: call.option("from") or call.option("whole-vhost"),
         switches={"count-downtime": bool, "links": bool, "queue": str, "to": str, "append": bool, "skip-damaged": bool,
                   "at": str, "before": str, "period": str, **backup_store.SWITCHES, **restore_interval.SWITCHES,
                   **restore_vhost.SWITCHES},
         banner=banner, check=check_arguments,
         details=[("<folder>", "a backup that 'warrenctl backup' has written. Repeat the command to continue after an interruption"),
                  *backup_store.DETAILS,
                  ("--at <time>", "restore an archive as of this ISO 8601 time (UTC unless it has an offset), or 'latest'"),
                  ("--before <time>", "restore an archive to just before the purge or deletion listed with this time, or the 'latest' one"),
                  ("--period <id>", "the history to use if several periods of the archive have that time"),
                  ("--skip-damaged", "restore what is intact in a damaged or partial backup, name the rest, and exit with code 3"),
                  ("--queue <queue>", "publish only this queue's messages into a running cluster. A missing queue is declared"),
                  ("--to <queue>", "publish them into a queue of another name"),
                  *restore_interval.DETAILS, *restore_vhost.DETAILS,
                  ("--append", "accept a queue that already has messages, or a vhost that exists"),
                  ("resume", "let the restored cluster serve clients, start its local links, and expire messages"),
                  ("--links", "also start the links to other brokers. Use it only if the original cluster is gone"),
                  ("--count-downtime", "count the time since the backup towards TTLs, delays and retention"),
                  ("cancel", "give up an unfinished restore"),
                  ("--timeout <timeout>", "stop after so many seconds. By default there is no limit")],
         examples=[("restore /backup/warren", "fill a new, empty cluster"), ("restore resume", "open the restored cluster to clients"),
                   ("restore /backup/warren --queue orders --to orders.restored", "bring back the messages of one queue")])
def restore(call: Call) -> Report:
    if call.option("timeout"):
        call.api.deadline = time.monotonic() + call.timeout
    if call.words[0] in ("resume", "cancel"):
        return resume(call) if call.words[0] == "resume" else cancel(call)
    if call.option("from"):
        return restore_interval.restore(call, call.words[0])
    if call.option("at") or call.option("before"):
        return restore_archive(call, call.words[0])
    if backup_objects.is_wanted(call, call.words[0]):
        return restore_objects(call, call.words[0])
    return restore_folder(call, pathlib.Path(call.words[0]))
