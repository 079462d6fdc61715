"""What a node name on the command line means. Scripts written for RabbitMQ call every node `rabbit` or `rabbit@HOST`."""

import socket

from ..cli.outcome import Refused
from .api import Api

DEFAULT_PREFIX = "rabbit"
LOOPBACK = ("localhost", "127.0.0.1", "::1")


def short_host(host: str) -> str:
    """Removes the domain from a host name. An IP address stays whole."""
    return host if host.replace(".", "").isdigit() else host.partition(".")[0].lower()


def is_this_host(host: str) -> bool:
    """Checks whether `host` names this machine. An empty host does."""
    return not host or host in LOOPBACK or short_host(host) == short_host(socket.gethostname())


def is_default(wanted: str) -> bool:
    """Checks whether `wanted` is RabbitMQ's name for the node of this machine."""
    prefix, _, host = wanted.partition("@")
    return prefix == DEFAULT_PREFIX and is_this_host(host)


def may_be_alias(wanted: str) -> bool:
    """Checks whether `wanted` can stand for a node that has another name."""
    return "@" not in wanted or wanted.startswith(f"{DEFAULT_PREFIX}@")


def _on_host(names: list[str], host: str) -> list[str]:
    if is_this_host(host):
        return [name for name in names if is_this_host(name.partition("@")[2])]
    return [name for name in names if short_host(name.partition("@")[2]) == short_host(host)]


def same(wanted: str, names: list[str]) -> str | None:
    """Returns the one of `names` that is `wanted`. As in RabbitMQ, a name without a host is on this machine."""
    if wanted in names:
        return wanted
    prefix, _, host = wanted.partition("@")
    found = [name for name in _on_host(names, host) if name.partition("@")[0] == prefix]
    if wanted.isdigit() and not found:     # a node of ha/cluster
        found = [name for name in names if name == f"warren@node{wanted}"]
    return found[0] if len(found) == 1 else None


def member(wanted: str, names: list[str]) -> str | None:
    """Like same(), but `rabbit@HOST` also means the only member whose name has that host."""
    prefix, _, host = wanted.partition("@")
    found = _on_host(names, host) if prefix == DEFAULT_PREFIX and host else []
    return same(wanted, names) or (found[0] if len(found) == 1 else None)


def members(api: Api) -> list[str]:
    """Returns the names of the cluster's nodes, including those that are down if the user may see them."""
    try:
        return [node["name"] for node in api.get("/api/cluster/members")["members"]]
    except Refused as refused:
        if refused.status == 404:   # RabbitMQ
            return [node["name"] for node in api.get("/api/nodes")]
    overview = api.get("/api/overview")
    return list(dict.fromkeys(one["node"] for one in [overview, *overview.get("listeners", [])] if "node" in one))


def resolve(api: Api, wanted: str) -> str | None:
    """Returns the name of the node that `wanted` means, or None if it means the node that answers at `api`."""
    if not may_be_alias(wanted):
        return wanted
    if is_default(wanted) and api.connection.scheme == "unix":
        return same(wanted, members(api))
    found = member(wanted, members(api))
    prefix, _, host = wanted.partition("@")
    if found or prefix != DEFAULT_PREFIX:
        return found or wanted
    return None if is_this_host(host) or short_host(host) == short_host(api.host) else wanted
