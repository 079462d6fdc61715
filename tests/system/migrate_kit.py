"""A real RabbitMQ beside a Warren cluster, and `warrenctl migrate` between them."""

import contextlib
import json
import os
import subprocess
import sys
import typing

import kit
import rabbitmq
import stream_client
from places import ROOT

sys.path.append(str(ROOT / "ha"))
from ctl.client.api import Api, path_of  # noqa: E402

__all__ = ["path_of"]

PASSWORD = "old p@ss/word"
SASL_HANDSHAKE = 18
PLUGINS = (*rabbitmq.PLUGINS, "rabbitmq_stream")
EVERYTHING = {"configure": ".*", "write": ".*", "read": ".*"}
STREAM = {"x-queue-type": "stream"}
QUORUM = {"x-queue-type": "quorum"}
OWN = "warren-migration"


class StreamClient(stream_client.Client):
    """RabbitMQ insists on the SASL handshake."""

    def ask(self, key: int, fields: bytes, code: int | None = stream_client.OK) -> bytes:
        if key == stream_client.SASL_AUTHENTICATE:
            super().ask(SASL_HANDSHAKE, b"")
        return super().ask(key, fields, code)


class Side:
    """One broker, for the helpers that publish and consume."""

    def __init__(self, name: str, url: str, amqp_port: int, stream_port: int) -> None:
        self.name, self.url, self.amqp_port, self.stream_port = name, url, amqp_port, stream_port

    @property
    def api(self) -> typing.Any:
        return Api(self.url, "guest", "guest", kit.PATIENCE * 2)

    def connect(self, **options: typing.Any) -> typing.Any:
        return kit.connect(("127.0.0.1", self.amqp_port), **options)

    def connected(self, **options: typing.Any) -> typing.Any:
        return contextlib.closing(self.connect(**options))

    def streams(self) -> typing.ContextManager[stream_client.Client]:
        return contextlib.closing(StreamClient("127.0.0.1", self.stream_port))

    def fill(self, queue: str, bodies: list[bytes], arguments: dict[str, typing.Any] | None = None, **options: typing.Any) -> None:
        with self.connected(**options) as connection:
            kit.declare(connection, queue, arguments=arguments or {})
            kit.publish(connection, queue, bodies)

    def take(self, queue: str, count: int, **options: typing.Any) -> list[typing.Any]:
        """Consumes `count` messages, and checks that there are no more."""
        with self.connected(**options) as connection:
            events: list[typing.Any] = kit.consume(connection, queue, count, timeout=kit.PATIENCE * kit.busyness())
            assert not connection.events and kit.get(connection, queue) is None, f"{queue} of {self.name} has further messages"
            return events

    def read(self, stream: str, count: int, start: typing.Any = "first", **arguments: str) -> list[bytes]:
        with self.connected() as connection:
            connection.call(1, "basic.qos", prefetch_count=60000)
            connection.call(1, "basic.consume", queue=stream, arguments={"x-stream-offset": start, **arguments})
            events = [connection.poll(kit.PATIENCE) for _ in range(count)]
            assert all(events), f"{stream} of {self.name} has fewer than {count} messages"
            return [event.body for event in events]


class Pair:
    def __init__(self, node: rabbitmq.Node, cluster: typing.Any) -> None:
        self.node, self.cluster, first = node, cluster, cluster.nodes[0]
        self.rabbit = Side("RabbitMQ", node.url, node.port, node.stream_port)
        self.warren = Side("Warren", f"http://127.0.0.1:{first.http_port}", first.amqp_port, first.stream_port)
        self.rabbit.api.put("/api/users/admin", {"password": PASSWORD, "tags": "administrator"})
        self.source = [node.url, "--source-username", "admin"]

    def spawn(self, *words: str, password: str = PASSWORD) -> subprocess.Popen[str]:
        return subprocess.Popen([ROOT / "ha" / "warrenctl", "--url", self.warren.url, "migrate", *words], text=True,
                                stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                                env={**os.environ, "WARREN_SOURCE_PASSWORD": password})

    def migrate(self, *words: str, fails: bool = False, password: str = PASSWORD) -> str:
        """Returns the output, which never has a password."""
        with self.spawn(*words, password=password) as tool:
            output = tool.communicate()[0]
        assert bool(tool.returncode) == fails and "Traceback" not in output, f"migrate {words[0]} ended with {tool.returncode}:\n{output}"
        assert password not in output, output
        return output

    def status(self) -> dict[str, typing.Any]:
        return dict(json.loads(self.migrate("status", "--formatter", "json")))

    def assert_no_migration(self) -> None:
        assert self.warren.api.find("/api/vhosts/warren-migration") is None
        assert self.rabbit.api.find("/api/users/warren-migration") is None
        assert all(one["name"] != "warren-migration" for side in (self.rabbit, self.warren)
                   for one in side.api.get("/api/operator-policies"))
        assert not [one for side in (self.rabbit, self.warren) for kind in ("policies", "operator-policies", "queues", "exchanges")
                    for one in side.api.get(f"/api/{kind}") if one["name"].startswith("warren-migration.")]


@contextlib.contextmanager
def pair(version: str = "3.10", nodes: int = 1, plugins: tuple[str, ...] = (),
         settings: dict[str, str] | None = None) -> typing.Iterator[Pair]:
    prefix = rabbitmq.newer_prefix(version) if version != "3.10" else None
    if not (rabbitmq.is_installed() if version == "3.10" else prefix):
        raise kit.Skip(f"RabbitMQ {version} is not installed; ha/setup test unstable does it")
    settings = {"cluster.groups": 4, "stream.listeners.tcp.default": "{host}:{stream_port}", **(settings or {})}
    with rabbitmq.running_node((*PLUGINS, *plugins), prefix) as node, kit.cluster(nodes, settings=settings) as cluster:
        yield Pair(node, cluster)


def send(side, key, bodies, exchange="", **properties):
    with side.connected() as connection:
        kit.publish(connection, key, bodies, exchange, **properties)


def ready(side, queue):
    with side.connected() as connection:
        return connection.call(1, "queue.declare", queue=queue, passive=True).fields["message_count"]
