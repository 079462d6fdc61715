"""Shows who holds a node's memory."""

from typing import Any

from ..cli.call import Call
from ..cli.formatters import Report
from ..client.api import path_of
from ..commands import DIAGNOSTICS, command

SECTION = "Monitoring, observability and health checks"
DETAILS = {
    "connections": ("user_provided_name", "user", "vhost", "channels", "consumers", "messages_unacknowledged"),
    "queues": ("vhost", "messages_ready", "messages_unacknowledged"),
    "vhosts": ("connections", "queues"),
    "users": ("connections", "queues"),
}


def mebibytes(size: int) -> str:
    return f"{size / (1 << 20):.2f} MiB"


def line_of(row: dict[str, Any], details: tuple[str, ...]) -> str:
    """Clients choose these names, so control characters do not reach the terminal."""
    text = "  ".join([f"{mebibytes(row['bytes']):>14}", row["name"], *(f"{key}={row[key]}" for key in details if row[key])])
    return "".join(character if character.isprintable() else "?" for character in text)


@command("memory_top", "", "Shows a node's memory by purpose, and the connections, queues, vhosts and users that hold most",
         SECTION, (DIAGNOSTICS,), banner=lambda call: f"Reporting the largest users of memory on node {call.node_or_url()}...")
def memory_top(call: Call) -> Report:
    top = call.api.get(path_of("nodes", call.node, "memory", "top"))
    limit = mebibytes(top["object_limit"]) if top["object_limit"] else "no limit"
    lines = [f"Resident memory: {mebibytes(top['mem_used'])}",
             f"Socket buffers in the kernel: {mebibytes(top['socket_bytes'])}",
             f"Connections, channels, consumers and definitions: {mebibytes(top['object_bytes'])} (budget: {limit})",
             f"Publishers that wait to send a large message: {top['publishers_waiting']}", "", "By purpose"]
    purposes: dict[str, int] = top["purposes"]
    lines += [f"{mebibytes(size):>14}  {purpose}" for purpose, size in sorted(purposes.items(), key=lambda part: -part[1])]
    for kind, details in DETAILS.items():
        if top[kind]:
            lines += ["", f"Largest {kind}", *(line_of(row, details) for row in top[kind])]
    return Report("\n".join(lines), top)
