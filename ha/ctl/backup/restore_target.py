"""Prepares the cluster that receives a whole backup, and accounts for the definitions that the backup replaces there."""

import pathlib
import time
import typing

from ..cli import escape
from ..cli.call import Call
from ..cli.outcome import TEMPORARY, Failure, Refused, TimedOut, Unreachable
from ..client.api import Api
from ..topology import definitions
from . import backup_verify
from .backup_folder import Index

Json = dict[str, typing.Any]
RESTART_MAX = 300.0     # seconds until the nodes have founded their cluster again
POLL_INTERVAL = 0.2     # seconds
NAMES_SHOWN = 20        # of each kind in the text; JSON has all of them
OTHER_GROUPS = 17       # the meta group and the spare groups, which cluster.groups does not count


# --- the number of Raft groups ---

def await_refounding(api: Api, before: Json, index: Index) -> list[str]:
    """Waits until all nodes of `before`, the reply to the start of the restore, are back with the backup's number of Raft
    groups. Returns the lines that tell the operator."""
    groups, until = index["group_count"] - OTHER_GROUPS, time.monotonic() + RESTART_MAX
    while not _is_refounded(api, before["member_count"], index["group_count"]):
        if time.monotonic() > min(until, api.deadline or until):
            raise Failure(f"the nodes have not returned with the backup's cluster.groups = {groups}. Read their logs. If a node "
                          "has stayed in the former cluster, stop it, run 'warrend --reset-only' there, and start it. Repeat this "
                          "command when all nodes are ready", TEMPORARY)
        time.sleep(POLL_INTERVAL)
    return [f"The nodes have restarted with the backup's cluster.groups = {groups}, which they keep whatever their configuration says."]


def _is_refounded(api: Api, member_count: int, group_count: int) -> bool:
    """A login before the node has its users again would count as a wrong guess, so the health check comes first."""
    api.connection.close()
    try:
        state = api.get("/api/restore") if api.exchange("GET", "/health/ready")[0] == 200 else {}
        nodes = api.get("/api/nodes") if state.get("group_count") == group_count else []
    except (Unreachable, TimedOut, Refused):
        return False
    return sum(bool(node.get("running")) for node in nodes) >= member_count


# --- definitions ---

def _name_of(kind: str, entry: Json) -> str:
    names = [f"'{entry.get(key)}'" for key in definitions.KEYS[kind] if key not in ("vhost", "arguments")]
    return " ".join(names) + (f" in '{entry['vhost']}'" if "vhost" in definitions.KEYS[kind] else "")


def _lacking(own: Json, backup: Json) -> Json:
    """Returns the entries of `own` that `backup` does not have."""
    found = {}
    for kind in definitions.ORDER:
        known = {definitions.identity(kind, entry) for entry in backup.get(kind, [])}
        entries = [entry for entry in own.get(kind, []) if definitions.identity(kind, entry) not in known]
        if entries:
            found[kind] = entries
    return found


class Replaced:
    """The definitions of the cluster that a restore of the backup in `folder` deletes. Create it before the restore."""

    def __init__(self, call: Call, folder: pathlib.Path) -> None:
        try:
            self.backup: Json | None = backup_verify.definitions(folder)
        except Failure:     # An ordinary restore needs no warrend on this machine.
            self.backup = None
        call.api.connection.close()     # The node may have closed it meanwhile.
        # A cluster shows no definitions once a restore has begun.
        own: Json = call.api.get("/api/definitions") if call.api.get("/api/restore")["role"] == "alone" else {}
        self.lost = _lacking(own, self.backup or {})

    def names(self) -> dict[str, list[str]]:
        """Returns the names of the deleted definitions by their kind."""
        return {kind: [_name_of(kind, entry) for entry in entries] for kind, entries in self.lost.items()}

    def lines(self) -> list[str]:
        """Describes the deleted definitions."""
        heading = "These definitions of the cluster were deleted" + \
            (", unless the backup has them too:" if self.backup is None else ", because the backup lacks them:")
        rows = [escape.line(f"  {kind}: {', '.join(names[:NAMES_SHOWN])}" +
                            (f" and {len(names) - NAMES_SHOWN} more" if len(names) > NAMES_SHOWN else ""))
                for kind, names in self.names().items()]
        return [heading, *rows] if rows else []
