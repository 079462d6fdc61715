"""`check_secret_rotation`: whether anything still needs the old cluster secret."""

import typing
from collections.abc import Iterator

from ..cli.call import Call
from ..cli.formatters import Message
from ..cli.outcome import DATA, Failure
from ..commands import OWN, command
from .cluster import MEMBERS_UNKNOWN

Report = dict[str, typing.Any]      # `secret_rotation` in /api/nodes


def obstacles(members: list[dict[str, typing.Any]], reports: dict[str, Report]) -> Iterator[str]:
    """Every member has to report, so whatever is unknown counts against the removal."""
    for member in members:
        name, report = member["name"], reports.get(member["name"])
        if report is None:
            yield f"{name} does not reply" if member["running"] else f"{name} is down"
            continue
        if others := [other for other in report["peers_without_secret"] if other in reports]:
            yield f"{name} is not connected with its current secret to {', '.join(others)}"
        if report["old_records"] is None:
            yield f"{name} is still catching up"
        elif report["old_records"]:
            yield f"{name} has records of static shovels that are still encrypted with the old secret: {report['old_records']}"


@command("check_secret_rotation", "", "Health check that succeeds when the old cluster secret can be removed from all nodes", "Cluster",
         OWN, examples=[("check_secret_rotation", "exit with 69 while the old secret may be needed, and with 65 if no node has one")])
def check_secret_rotation(call: Call) -> Message:
    found = call.api.get("/api/cluster/members")
    if not found["leader"] or not found["members"]:
        raise Failure(f"Keep the old secret: {MEMBERS_UNKNOWN}")
    reports = {node["name"]: node["secret_rotation"] for node in call.api.get("/api/nodes") if "secret_rotation" in node}
    if problems := list(obstacles(found["members"], reports)):
        raise Failure("\n  ".join(["Keep the old secret until all nodes run with the new one:", *problems]), bare=True)
    holders = sorted(name for name, report in reports.items() if report["has_old_secret"])
    if not holders:
        raise Failure("No node has an old secret. Either the rotation is complete, or no node has been restarted with the new secret and "
                      "cluster.old_secret_file yet.", DATA, bare=True)
    return Message(f"All nodes use the new secret. The old secret can be removed from {', '.join(holders)}.", "message")
