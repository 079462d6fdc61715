"""Finds the nodes that run on this machine by their default sockets (node/http/server/local_default.h).

Any user can open a socket with such a name, and commands carry passwords. So a socket counts only if its owner is
trusted, or could have received the command over TCP anyway.
"""

import json
import os
import pwd
import re
import socket
import sys
import typing

from ..cli.outcome import TimedOut, Unreachable
from .http_client import Connection, peer_uid

SOCKET_NAME = re.compile(r"(@warren/[0-9a-f]{16}/(\d{1,5})/(\d{1,5})/(.*))")
SERVICE_USERS = ("warren", "rabbitmq")
UNIX_LISTENING, TCP_LISTENING = "00010000", "0A"      # as /proc/net shows them
WILDCARDS = ("0.0.0.0", "::")
PROBE_TIMEOUT = 1.0
LISTENERS_TIMEOUT = 5.0
PLUGIN_PORT = 15672     # rabbitmq-plugins can open it after the socket got its name


class LocalNode(typing.NamedTuple):
    """What the socket's name says about a node, and the user that the kernel reports for it."""
    socket_name: str
    ports: tuple[int, int]      # AMQP and management
    name: str
    uid: int

    def connection(self) -> Connection:
        """Returns a connection that refuses any other owner of the socket."""
        return Connection("unix", self.socket_name, 0, owner=self.uid)


class Absent(Connection):
    """Stands for a configured node that was not found, so that no other node gets its commands."""

    def __init__(self, config: str) -> None:
        super().__init__("unix", "", 0)
        self.config = config

    def url(self) -> str:
        return f"the node of {self.config}"

    def request(self, *_: object) -> typing.NoReturn:
        raise Unreachable(self.url(), "that file sets no management port, and no local socket is open to your user; check that the node is "
                                      "running, and run this command as root or as the node's user")


def _rows(table: str, columns: int) -> list[list[str]]:
    try:
        with open(f"/proc/net/{table}", encoding="utf-8", errors="replace", newline="\n") as file:
            rows = [line.rstrip("\n").split(None, columns - 1) for line in file]
    except OSError:
        return []
    return [row for row in rows[1:] if len(row) == columns]


def running() -> list[LocalNode]:
    """Returns the nodes that this user may use without a password: all for root, otherwise the user's own."""
    nodes = []
    for row in _rows("unix", 8):
        found = SOCKET_NAME.fullmatch(row[7])
        if not found or row[3] != UNIX_LISTENING:
            continue
        with socket.socket(socket.AF_UNIX) as probe:
            probe.setblocking(False)
            if probe.connect_ex("\0" + found[1][1:]):
                continue
            uid = peer_uid(probe)
        if os.geteuid() in (0, uid):
            nodes.append(LocalNode(found[1], (int(found[2]), int(found[3])), found[4], uid))
    return nodes


def _tcp_listeners(port: int) -> list[tuple[str, int]]:
    """Returns the address and owner of each TCP socket that listens on `port`."""
    found = []
    for table, family in (("tcp", socket.AF_INET), ("tcp6", socket.AF_INET6)):
        for row in _rows(table, 9):
            address, _, number = row[1].partition(":")
            if row[3] == TCP_LISTENING and int(number, 16) == port:
                packed = b"".join(int(address[at:at + 8], 16).to_bytes(4, sys.byteorder) for at in range(0, len(address), 8))
                found.append((socket.inet_ntop(family, packed).removeprefix("::ffff:"), int(row[7])))
    return found


def _accepts(listener: str, host: str) -> bool:
    """Checks whether a listener on the address `listener` gets the connections to `host`."""
    try:
        addresses = {str(found[4][0]) for found in socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)}
    except OSError:
        return False
    return listener in addresses or listener in WILDCARDS


def owners(host: str, port: int) -> set[int]:
    """Returns the users that listen at this address."""
    return {uid for address, uid in _tcp_listeners(port) if _accepts(address, host)}


def _is_trusted(uid: int) -> bool:
    try:
        return uid in (0, os.geteuid()) or pwd.getpwuid(uid).pw_name in SERVICE_USERS
    except KeyError:
        return False


def trustworthy(addresses: list[tuple[str, int]]) -> list[LocalNode]:
    """Returns the running nodes that may receive a command for the node whose management and AMQP ports are `addresses`."""
    nodes = running()
    trusted = [node for node in nodes if _is_trusted(node.uid)]
    if len(trusted) == len(nodes) or any(listening_at(trusted, *address) for address in addresses):
        return trusted
    users = next(filter(None, (owners(*address) for address in addresses)), None)
    if users is None:
        return trusted or nodes
    return [node for node in nodes if node in trusted or node.uid in users]


def listeners(node: LocalNode) -> list[dict[str, typing.Any]]:
    """Returns the listeners that the node reports for itself, or none if it does not answer."""
    connection = node.connection()
    try:
        overview = json.loads(connection.request("GET", "/api/overview", {}, None, LISTENERS_TIMEOUT)[2])
        return [one for one in overview["listeners"] if one["node"] == overview["node"]]
    except (Unreachable, TimedOut, ValueError, KeyError):
        return []
    finally:
        connection.close()


def _reports_listener(node: LocalNode, host: str, port: int) -> bool:
    return any(one["port"] == port and _accepts(one["ip_address"].strip("[]") or "::", host) for one in listeners(node))


def listening_at(nodes: list[LocalNode], host: str, port: int) -> list[LocalNode]:
    """Returns those of `nodes` that have a listener at this address. A node is asked if its socket's name cannot tell."""
    users = owners(host, port) if nodes else set()
    nodes = [node for node in nodes if node.uid in users]
    claiming = [node for node in nodes if port in node.ports]
    if claiming and len(_tcp_listeners(port)) == 1:
        return claiming
    return [node for node in nodes
            if (node in claiming or (port == PLUGIN_PORT and not node.ports[1])) and _reports_listener(node, host, port)]


def open_connection(node: LocalNode) -> Connection | None:
    """Returns a connection, or None if the node does not admit this process, for example from another container."""
    connection = node.connection()
    try:
        connection.request("GET", "/health/live", {}, None, PROBE_TIMEOUT)
    except Unreachable:
        return None
    except TimedOut:    # The node is busy. The command has its own timeout.
        pass
    return connection


def behind(tcp: Connection) -> Connection | None:
    """Returns a connection to the local socket of the node that answers on `tcp`, if that node runs on this machine."""
    if not tcp.is_local:
        return None
    nodes = listening_at(running(), tcp.host, tcp.port)
    return open_connection(nodes[0]) if len(nodes) == 1 else None
