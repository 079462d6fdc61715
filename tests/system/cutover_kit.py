"""RabbitMQ and Warren behind one HAProxy, and `warrenctl migrate cutover` between them."""

import contextlib
import json
import os
import pathlib
import signal
import socket
import struct
import subprocess
import tempfile
import types
import typing
import unittest.mock

import kit
import migrate_kit
import rabbitmq
import stream_client
from migrate_kit import OWN, Pair, Side

from brokers import Rabbit as RabbitCluster
from cluster_node import HTTP_OFFSET
from ports import free_base_port

PLUGINS = ("rabbitmq_management", "rabbitmq_stream")
LINK_PLUGINS = rabbitmq.PLUGINS[1:]
CONFIGURATION = """
global
    maxconn 500
    stats socket {folder}/admin.sock mode 600 level admin
defaults
    timeout connect 1s
    timeout client 10m
    timeout server 10m
    retries 3
    option redispatch 1
"""
LISTENER = """
listen {name}
    bind 127.0.0.1:{port}
    tcp-request inspect-delay 2s
    tcp-request content accept if {{ nbsrv({name}) gt 0 }} || WAIT_END
"""


class Site(Pair):
    """`front` is HAProxy, as a Side for the clients. `rabbits` has a Side for each node of RabbitMQ."""

    def __init__(self, brokers: RabbitCluster, rabbits: list[Side], cluster: typing.Any, folder: pathlib.Path) -> None:
        first = rabbits[0]
        super().__init__(types.SimpleNamespace(url=first.url, port=first.amqp_port, stream_port=first.stream_port), cluster)
        self.brokers, self.rabbits, self.folder, port = brokers, rabbits, folder, free_base_port()
        self.front = Side("HAProxy", "", port + 1, port + 2)
        self.words = ["cutover", *self.source, "--haproxy", f"{folder}/admin.sock", "--rabbitmq-servers", "*/rabbit*",
                      "--warren-servers", "*/warren*"]

    def configuration(self) -> str:
        text = CONFIGURATION.format(folder=self.folder)
        for name in ("amqp", "stream"):
            text += LISTENER.format(name=name, port=getattr(self.front, f"{name}_port"))
            for title, nodes, state in (("rabbit", self.rabbits, ""), ("warren", self.cluster.nodes, " disabled")):
                text += "".join(f"    server {title}{number} 127.0.0.1:{getattr(node, f'{name}_port')}{state}\n"
                                for number, node in enumerate(nodes))
        return text

    def ask_haproxy(self, request: str) -> str:
        with socket.socket(socket.AF_UNIX) as connection:
            connection.connect(f"{self.folder}/admin.sock")
            connection.sendall(f"{request}\n".encode())
            with connection.makefile() as reply:
                return reply.read()

    def cut_over(self, *words: str) -> dict[str, typing.Any]:
        """Returns the report."""
        return dict(json.loads(self.migrate(*self.words, *words, "--formatter", "json")))

    @contextlib.contextmanager
    def held_at(self, step: str, *words: str) -> typing.Iterator[subprocess.Popen[str]]:
        """Yields a cut-over that SIGSTOP holds just after it has announced `step`. It is killed unless it has exited."""
        with self.spawn(*self.words, *words) as tool:
            try:
                lines = [""]
                while not lines[-1].startswith(f"{step}:"):
                    lines.append(typing.cast(typing.IO[str], tool.stdout).readline())
                    assert lines[-1], "".join(lines)
                tool.send_signal(signal.SIGSTOP)
                yield tool
            finally:
                tool.kill()

    def await_the_end(self) -> None:
        """Waits for the drain, and removes it."""
        def can_stop() -> bool:
            with self.spawn("status", "--formatter", "json") as tool:   # It fails while a restarted node has not shown its queues.
                return bool(json.loads(tool.communicate()[0]).get("can_stop_source", not tool.returncode))

        kit.wait_for("the source can be stopped", can_stop, 120, 1)
        self.migrate("finish")
        self.assert_no_migration()
        assert self.warren.api.find(f"/api/users/{OWN}") is None

    def is_paused(self) -> bool:
        """Returns the metric of the alert."""
        return b"\nwarren_cutover_paused 1\n" in bytes(self.warren.api.exchange("GET", "/metrics")[1])

    def permission_files(self) -> list[str]:
        """Returns the broker of each copy of permissions that the commands have left on this machine."""
        return sorted(path.name.partition("-")[0] for path in self.folder.rglob("*-permissions-*.json"))

    def product(self) -> str:
        """Returns the broker that a client of HAProxy reaches."""
        with self.front.connected() as connection:
            return "Warren" if any("warren" in str(value).lower() for value in connection.server_properties.values()) else "RabbitMQ"


@contextlib.contextmanager
def site(version: str = "3.10", rabbit_nodes: int = 1, warren_nodes: int = 1,
         rabbit_settings: dict[str, str] | None = None, plugins: tuple[str, ...] = ()) -> typing.Iterator[Site]:
    prefix = rabbitmq.newer_prefix(version) if version != "3.10" else None
    if not (rabbitmq.is_installed() if version == "3.10" else prefix):
        raise kit.Skip(f"RabbitMQ {version} is not installed; ha/setup test does it")
    with contextlib.ExitStack() as stack:
        folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="cutover-")))
        stack.enter_context(unittest.mock.patch.dict(os.environ, XDG_STATE_HOME=str(folder)))
        brokers, sides = RabbitCluster(folder, free_base_port(), rabbit_nodes, prefix), []
        for node in brokers.nodes:
            http_port, stream_port = brokers.base_port + HTTP_OFFSET + node.number, brokers.base_port + 4 + node.number
            node.extra_plugins = (*PLUGINS, *plugins)
            node.extra_settings = {"management.tcp.ip": "127.0.0.1", "management.tcp.port": str(http_port),
                                   "stream.listeners.tcp.1": f"127.0.0.1:{stream_port}", "stream.advertised_host": "127.0.0.1",
                                   **(rabbit_settings or {})}
            sides.append(Side("RabbitMQ", f"http://127.0.0.1:{http_port}", node.port, stream_port))
        stack.callback(brokers.stop)
        brokers.start()
        settings = {"cluster.groups": 4, "stream.listeners.tcp.default": "{host}:{stream_port}"}
        made = Site(brokers, sides, stack.enter_context(kit.cluster(warren_nodes, settings=settings)), folder)
        (folder / "haproxy.cfg").write_text(made.configuration())
        proxy = stack.enter_context(subprocess.Popen(["haproxy", "-db", "-q", "-f", folder / "haproxy.cfg"]))
        stack.callback(proxy.kill)
        kit.wait_for("HAProxy runs", (folder / "admin.sock").exists)
        yield made


def stored_offset(client: migrate_kit.StreamClient, stream: str, name: str) -> int | None:
    reply = client.ask_plainly(stream_client.QUERY_OFFSET, stream_client.text(name) + stream_client.text(stream))
    code, offset = struct.unpack(">HQ", reply)
    return offset if code == stream_client.OK else None


def read_on(side: Side, stream: str, name: str, count: int) -> list[bytes]:
    """Reads `count` messages after the stored offset of `name`, as they are encoded, and stores the new offset."""
    with side.streams() as client:
        stored = stored_offset(client, stream, name)
        first, found = 0 if stored is None else stored + 1, []
        client.subscribe(0, stream, first)
        while len(found) < count:
            found += [message for message in client.messages() if message.offset >= first]
        client.store_offset(stream, name, found[count - 1].offset)
        kit.wait_for("the offset is stored", lambda: stored_offset(client, stream, name) == found[count - 1].offset)
        return [message.body for message in found[:count]]


# --- links ---

def federate(side: Side, name: str, other: Side) -> None:
    """Messages for `fed` reach the queue `inbox` of both sites."""
    side.api.put("/api/cluster-name", {"name": name})
    with side.connected() as connection:
        connection.call(1, "exchange.declare", exchange="fed", type="topic", durable=True)
        kit.declare(connection, "inbox")
        connection.call(1, "queue.bind", queue="inbox", exchange="fed", routing_key="news")
    side.api.put("/api/parameters/federation-upstream/%2F/other",
                 {"value": {"uri": f"amqp://guest:guest@127.0.0.1:{other.amqp_port}", "reconnect-delay": 1}})
    side.api.put("/api/parameters/federation-upstream-set/%2F/sites", {"value": [{"upstream": "other"}]})
    side.api.put("/api/policies/%2F/fed", {"pattern": "^fed$", "definition": {"federation-upstream-set": "sites"}})


def await_link(side: Side) -> None:
    kit.wait_for(f"the link of {side.name} runs",
                 lambda: [one["status"] for one in side.api.get("/api/federation-links")] == ["running"], 60, 0.2)


def links_of(side: Side) -> list[str]:
    return sorted(one["name"] for one in side.api.get("/api/parameters") if one["component"].startswith(("shovel", "federation")))


def assert_links_run_on(both: Site, side: Side) -> None:
    """They are those of add_links()."""
    other = both.rabbit if side is both.warren else both.warren
    assert (links_of(side), links_of(other)) == (["carry", "other", "sites"], [])
    await_link(side)
    both.front.fill("outbox", [b"carried"])
    kit.wait_for("the shovel runs", lambda: migrate_kit.ready(both.front, "carried") == 1, 30)
    both.front.take("carried", 1)


@contextlib.contextmanager
def add_links(both: Site) -> typing.Iterator[Side]:
    """Gives RabbitMQ, which needs LINK_PLUGINS, a shovel and federation in both directions. Yields the other site."""
    with kit.cluster(1) as cluster:
        rabbit, west = both.rabbit, Side("west", f"http://127.0.0.1:{cluster.nodes[0].http_port}", cluster.nodes[0].amqp_port, 0)
        federate(rabbit, "east", west)
        federate(west, "west", both.front)
        for name in ("outbox", "carried"):
            rabbit.fill(name, [])
        rabbit.api.put("/api/parameters/shovel/%2F/carry", {"value": {
            "src-uri": "amqp://", "src-queue": "outbox", "dest-uri": f"amqp://guest:guest@127.0.0.1:{rabbit.amqp_port}",
            "dest-queue": "carried"}})
        for side in (rabbit, west):
            await_link(side)
        yield west
