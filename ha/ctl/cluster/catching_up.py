"""Describes the nodes whose replicas are behind."""

import typing

from ..cli import escape


def describe(members: dict[str, typing.Any]) -> list[str]:
    """Returns a line for each such node. `members` is the reply of GET /api/cluster/members."""
    lines = []
    for node in members.get("catching_up", []):
        state = "lacks the disk space to catch up" if node.get("lacks_space") else "is catching up"
        line = f"{escape.line(node['name'])} {state} with {len(node['groups'])} Raft group{'s' if len(node['groups']) > 1 else ''}"
        if node.get("total_bytes"):
            line += f", and has received {node['received_bytes'] / 2**20:,.1f} of {node['total_bytes'] / 2**20:,.1f} MiB"
        lines.append(line)
    return lines
