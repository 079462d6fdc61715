"""A cluster that runs elsewhere, as a drill sees it: where clients connect, as whom, and what its management API tells of it. Offers
what faults and rounds want of a Cluster: nodes, addresses, the leader of a queue, and a wait until all that were there are back."""

from __future__ import annotations

import copy
import pathlib
import ssl
import sys
import time
import typing

from cluster_node import Problem

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent.parent))
from ctl.client.api import Api, path_of  # noqa: E402
from ctl.cli.outcome import Failure, Refused  # noqa: E402

API_TIMEOUT = 10.0
LEADER_TIMEOUT = 30.0       # for a queue to get one after a fault
ANY_HOST = ("0.0.0.0", "::", "")
PORTS = {"amqp": 5672, "amqp/ssl": 5671}


class Place(typing.NamedTuple):
    """A node as the cluster names it."""
    name: str
    host: str


class Login(typing.NamedTuple):
    """How clients log in, and the management API's address; empty: the drill does without."""
    addresses: list[tuple[str, int]]
    url: str
    user: str
    password: str
    vhost: str
    tls: bool
    ca_file: str | None
    verify: bool


def address_of(text: str, tls: bool) -> tuple[str, int]:
    """host, host:port or [v6]:port."""
    host, colon, port = text.rpartition(":")
    if not colon or text.endswith("]") or (":" in host and not host.startswith("[")):
        host, port = text, str(PORTS["amqp/ssl" if tls else "amqp"])
    if not host or not port.isdigit():
        raise Problem(f"invalid address '{text}'; expected HOST or HOST:PORT")
    return host.strip("[]"), int(port)


def tls_context(login: Login) -> ssl.SSLContext | None:
    """For the clients; None: plain."""
    if not login.tls:
        return None
    try:
        context = ssl.create_default_context(cafile=login.ca_file)
    except OSError as error:
        raise Problem(f"cannot read the CA file {login.ca_file}: {error}") from None
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT     # Python 3.13 would refuse a CA without keyUsage, which curl accepts.
    if not login.verify:
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    return context


class Elsewhere:
    """Raises Problem when the management API was named and does not answer."""

    def __init__(self, login: Login) -> None:
        self.login = login
        self.apis = [self._api(login.url)] if login.url else []     # the first one is asked; the others when it is away
        self.overview: dict[str, typing.Any] = self.ask("/api/overview") if self.apis else {}
        self.witnesses: set[str] = set()
        self.nodes = self._find_nodes()
        self.servers = [node for node in self.nodes if node.name not in self.witnesses]
        self.apis += self._other_apis()
        self.options = {"user": login.user, "password": login.password, "vhost": login.vhost, "tls": tls_context(login)}
        if not self.addresses():
            raise Problem("no node reports a matching AMQP listener; check --tls, or specify --address")

    def _api(self, url: str, timeout: float = API_TIMEOUT) -> Api:
        return Api(url, self.login.user, self.login.password, timeout, self.login.ca_file, self.login.verify)

    def api_of(self, name: str, timeout: float = API_TIMEOUT) -> Api | None:
        """Returns a new connection to one node's own management port, by the protocol of --url, if it has such a port."""
        scheme = self.apis[0].connection.scheme
        host = next((f"[{node.host}]" if ":" in node.host else node.host for node in self.nodes if node.name == name), None)
        ports = [one["port"] for one in self.overview.get("listeners", []) if (one["protocol"], one["node"]) == (scheme, name)]
        return self._api(f"{scheme}://{host}:{ports[0]}", timeout) if host and ports else None

    def for_another_thread(self) -> Elsewhere:
        """Returns a copy with connections of its own."""
        other = copy.copy(self)
        other.apis = [self._api(api.url) for api in self.apis]
        return other

    def _other_apis(self) -> list[Api]:
        """Of the other nodes, by the same protocol: the drill may break the one that was named."""
        others = [self.api_of(node.name) for node in self.nodes if self.apis and node.name != self.overview.get("node")]
        return [api for api in others if api]

    def ask(self, path: str) -> typing.Any:
        """GET on the management API."""
        return self._whoever_answers(lambda api: api.get(path))

    def keep(self, report: dict[str, typing.Any]) -> None:
        """Leaves a drill's report with the cluster."""
        self._whoever_answers(lambda api: api.post("/api/cluster/drills", report))

    def _whoever_answers(self, question: typing.Callable[[Api], typing.Any]) -> typing.Any:
        """Asks the nodes one after the other; whatever goes wrong is a Problem with words."""
        why = "this operation requires the management API; specify --url"
        for api in list(self.apis):
            try:
                found = question(api)
            except Refused as refused:
                raise Problem(f"{api.url}: {refused.text}") from None
            except (Failure, OSError, ValueError) as error:
                why = f"{api.url}: {getattr(error, 'text', '') or error}"
                continue
            self.apis.remove(api)
            self.apis.insert(0, api)
            return found
        raise Problem(why)

    def _find_nodes(self) -> list[Place]:
        if not self.apis:
            return [Place(host, host) for host, _ in self.login.addresses]
        try:
            members = self.apis[0].get("/api/cluster/members")["members"]
            hosts = {member["name"]: str(member["address"]).rpartition(":")[0].strip("[]") for member in members}
            self.witnesses = {member["name"] for member in members if member.get("witness")}
        except (Refused, KeyError, TypeError):      # RabbitMQ, or a user who may not see it
            hosts = {}
        return [Place(node["name"], self._host_of(node["name"], hosts)) for node in self.ask("/api/nodes")]

    def _host_of(self, name: str, hosts: dict[str, str]) -> str:
        known = hosts.get(name, "")
        if known not in ANY_HOST:
            return known
        told = [one["ip_address"] for one in self.overview.get("listeners", []) if one["node"] == name]
        return next((address for address in told if address not in ANY_HOST), name.rpartition("@")[2])

    def addresses(self) -> list[tuple[str, int]]:
        """Where clients connect: as named, else the nodes' own ports."""
        if self.login.addresses:
            return self.login.addresses
        wanted = "amqp/ssl" if self.login.tls else "amqp"
        hosts = {node.name: node.host for node in self.servers}
        return [(hosts[one["node"]], int(one["port"])) for one in self.overview.get("listeners", [])
                if one["protocol"] == wanted and one["node"] in hosts]

    def leader(self, queue: str) -> Place:
        """The node that leads a queue of the drill's vhost."""
        limit, why = time.monotonic() + LEADER_TIMEOUT, f"queue {queue} has no leader"
        while True:
            try:
                found = self.ask(path_of("queues", self.login.vhost, queue))
            except Problem as problem:      # a node that has just begun may not know the queue, or the user
                found, why = {}, str(problem)
            name = found.get("leader") or found.get("node")
            place = next((node for node in self.nodes if node.name == name), None)
            if place:
                return place
            if time.monotonic() > limit:
                raise Problem(why)
            time.sleep(0.2)

    def down(self) -> list[str]:
        """Names of the nodes that do not run; none are known without the management API."""
        if not self.apis:
            return []
        running = {node["name"] for node in self.ask("/api/nodes") if node.get("running")}
        return [node.name for node in self.nodes if node.name not in running]

    def wait_ready(self, timeout: float) -> None:
        """Until all nodes run that the cluster had when the drill began, and degraded mode has ended."""
        limit, why = time.monotonic() + timeout, ""
        while True:
            try:
                missing = self.down()
                if not missing and not (self.witnesses and self.ask("/api/cluster/members").get("degraded")):
                    return
                why = f"nodes not running: {', '.join(missing)}" if missing else "it is in degraded mode"
            except Problem as problem:
                why = str(problem)
            if time.monotonic() > limit:
                raise Problem(f"the cluster is not healthy after waiting {timeout:.0f} s: {why}")
            time.sleep(0.5)

    def facts(self) -> dict[str, typing.Any]:
        """What a report says of the cluster."""
        words = ("cluster_name", "product_name", "product_version")
        own = {key: value for key, value in self.overview.items() if key.startswith("warren")}
        return {"nodes": [node.name for node in self.nodes], **{key: self.overview[key] for key in words if key in self.overview}, **own}


def seen_from_outside(cluster: typing.Any) -> Elsewhere:
    """Returns a cluster of this machine as its management API shows it. A cluster elsewhere is that already."""
    if isinstance(cluster, Elsewhere):
        return cluster
    node = cluster.nodes[0]
    return Elsewhere(Login(cluster.addresses(), f"http://{node.host}:{node.http_port}", "guest", "guest", "/", False, None, True))
