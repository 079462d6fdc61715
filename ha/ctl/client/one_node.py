"""Makes sure that a command which changes one node reaches the node that the user means, also behind a load balancer."""

import socket
import typing

from ..cli.outcome import USAGE, Failure, Refused, Unreachable
from . import node_names
from .api import Api

PROBES = 6      # new connections through a proxy that must all reach the same node
WILDCARDS = ("0.0.0.0", "::", "*", "")


class Balanced(Failure):
    """The command would change whichever node the load balancer picks."""

    def __init__(self, url: str, names: list[str]) -> None:
        super().__init__(f"{url} is a load balancer, and this command changes one node. Nothing was changed. Select the node "
                         f"with -n: {', '.join(names)}", USAGE)


class Identity(typing.NamedTuple):
    """The node that answered one request."""
    name: str
    maybe_proxied: bool
    health_checked: bool    # the client's address, as the node sees it, is that of a load balancer


def identify(api: Api) -> Identity:
    """Asks who answers. RabbitMQ only tells its name."""
    found = api.find("/api/this-node")
    if found is None:
        return Identity(api.get("/api/overview")["node"], api.connection.scheme != "unix", False)
    return Identity(found["name"], found["client_port"] != api.connection.own_port, found["client_checks_health"])


def only_node(api: Api) -> str | None:
    """Returns the name of the node that gets all requests to `api`, or None if a load balancer chooses among several."""
    first = identify(api)
    if not first.maybe_proxied:
        return first.name
    if first.health_checked and len(node_names.members(api)) > 1:
        return None
    for _ in range(PROBES):
        api.connection.close()
        if identify(api).name != first.name:
            return None
    return first.name


def _member_host(api: Api, name: str) -> str:
    try:
        members = api.get("/api/cluster/members")["members"]
    except Refused:
        return ""
    return next((str(one["address"]).rpartition(":")[0].strip("[]") for one in members if one["name"] == name), "")


def management_urls(api: Api, name: str) -> list[str]:
    """Returns where the node's management API may be, the most likely place first."""
    schemes = ("https",) if api.connection.scheme == "https" else ("http", "https")
    listeners = [one for one in api.get("/api/overview").get("listeners", []) if one.get("node") == name]
    urls = []
    for scheme in schemes:
        for listener in (one for one in listeners if one.get("protocol") == scheme):
            address = (listener.get("ip_address") or "").strip("[]")
            hosts = [address]
            if address in WILDCARDS:
                hosts = [_member_host(api, name), name.partition("@")[2], api.host]
            elif address in node_names.LOOPBACK:
                hosts = [api.host, address] if node_names.is_this_host(api.host) else [api.host]
            urls += [f"{scheme}://{f'[{host}]' if ':' in host else host}:{listener['port']}" for host in hosts if host not in WILDCARDS]
    return list(dict.fromkeys(urls))


def reach(api: Api, name: str, open_api: typing.Callable[[str], Api]) -> Api:
    """Returns an API on which only the node `name` answers. Asks `api` where that is. Raises Unreachable otherwise."""
    if only_node(api) == name:
        return api
    problems = []
    for url in management_urls(api, name):
        direct = open_api(url)
        try:
            if only_node(direct) == name:
                return direct
            problems.append(f"another node or a load balancer answers at {url}")
        except Unreachable as error:
            problems.append(error.text)
    if problems:
        raise Unreachable(api.url, f"node '{name}' cannot be reached directly ({'; '.join(problems)}); pass its management URL with --url")
    raise Unreachable(api.url, f"the cluster at this address knows no management address for node '{name}'; check the name and that the "
                               "node is running, or pass its URL with --url")


def pin(api: Api, wanted: str | None, open_api: typing.Callable[[str], Api]) -> Api:
    """Returns the API of the node that `wanted` means, or of the only node at `api`. Raises Balanced if there is none."""
    name = node_names.resolve(api, wanted) if wanted else None
    if name:
        return reach(api, name, open_api)
    if only_node(api):
        return api
    names = node_names.members(api)
    local = node_names.member(f"{node_names.DEFAULT_PREFIX}@{socket.gethostname()}", names) if wanted else None
    if not local:
        raise Balanced(api.url, names)
    return reach(api, local, open_api)
