"""Runs access_table.py against every listener: AMQP 0-9-1 and 1.0, streams, STOMP, MQTT, Kafka and HTTP, plain and over TLS."""

import base64
import contextlib
import fnmatch
import gzip
import http.client
import json
import os
import pathlib
import re
import ssl
import struct
import subprocess
import sys
import typing

import access_table
import amqp
import amqp10_kit
import kit
import kafka_requests
import mqtt_client
import mqtt_kit
import second_tenant
import stomp_client
import stream_client as wire
from access_table import COMMANDS, DEFINITIONS, NAMES, TABLE, USERS, Row
from certificates import Authority
from cluster_node import Node
from ctl_kit import ctl_output
from http_api import Api
from places import ROOT
from ports import free_base_port
from second_tenant import BODY, NAME, PASSWORD, marks_in, recording
from stomp_kit import WebConnection

ROUTE_TABLE = pathlib.Path(__file__).resolve().parents[2] / "node/http/route_table.c"
ABSENT = {key: name + "-absent" for key, name in NAMES.items()}
STREAM_EXISTS, STREAM_VHOST_REFUSED, STREAM_NO_OFFSET = 5, 12, 19
STREAM_ROUTE, STREAM_PARTITIONS, STREAM_STATS, STREAM_RESOLVE_OFFSET = 24, 25, 28, 31
MQTT_NOT_AUTHORIZED = 0x87


class Outcome(typing.NamedTuple):
    refused: bool
    succeeded: bool
    said: str


class Listener(typing.NamedTuple):
    host: str
    port: int
    tls: ssl.SSLContext | None


Attempt = typing.Callable[[Listener, str, Row, dict[str, str]], Outcome]


def substitute(value: typing.Any, names: dict[str, str]) -> typing.Any:
    return json.loads(re.sub(r"\{(\w+)\}", lambda found: names[found[1]], json.dumps(value)))


def over_amqp(listener: Listener, user: str, row: Row, names: dict[str, str]) -> Outcome:
    method, fields = substitute(row.amqp, names)
    try:
        with kit.connected(listener[:2], user=user, password=user, vhost=names["v"], tls=listener.tls) as connection:
            connection.call(1, "basic.qos", prefetch_count=1)
            if method == "basic.publish":
                kit.publish(connection, "k", [b"x"], **fields)
            else:
                connection.call(1, method, method + "-ok", "basic.get-empty", **fields)
    except (amqp.Closed, amqp.ChannelClosed) as error:
        return Outcome(error.code in (403, 530), False, str(error))
    return Outcome(False, True, "")


def over_stomp(connection_type: type[stomp_client.Connection]) -> Attempt:
    def attempt(listener: Listener, user: str, row: Row, names: dict[str, str]) -> Outcome:
        with contextlib.closing(connection_type(*listener)) as connection:
            try:
                connection.log_in(user, user, names["v"])
                connection.call(*substitute(row.stomp, names))
            except amqp.Closed as error:
                return Outcome(error.text.startswith(("access_refused", "Bad CONNECT: Virtual host")), False, error.text)
        return Outcome(False, True, "")
    return attempt


def over_amqp10(web: bool) -> Attempt:
    def attempt(listener: Listener, user: str, row: Row, names: dict[str, str]) -> Outcome:
        verb, *rest = substitute(row.amqp10, names)
        try:
            with contextlib.closing(amqp10_kit.Client(*listener, web=web, user=user, password=user, vhost=names["v"])) as client:
                if verb in ("send", "receive"):
                    client.link(2, rest[0], receives=verb == "receive")
                else:
                    client.request(verb, *rest)
        except amqp.Closed as error:
            return Outcome(error.text.startswith("amqp:unauthorized-access"), False, error.text)
        return Outcome(False, True, "")
    return attempt


def over_mqtt(connection_type: type[mqtt_client.Connection]) -> Attempt:
    def attempt(listener: Listener, user: str, row: Row, names: dict[str, str]) -> Outcome:
        action, client_id = row.mqtt[0], f"{row.mqtt[1]}.{row.mqtt[0]}.{user}".replace(" ", "-")
        if action == "take over":
            with contextlib.closing(connection_type(*listener)) as owner:
                owner.log_in(client_id, f"{names['v']}:guest", session_expiry=600)
        with contextlib.closing(connection_type(*listener)) as connection:
            try:
                connection.log_in(client_id, f"{names['v']}:{user}", user)
                if action == "subscribe":
                    connection.subscribe("subscribed")
                elif action not in ("connect", "take over"):
                    connection.publish("k", b"x", qos=2 if action == "publish with QoS 2" else 1, retain=action == "retain")
            except amqp.Closed as error:
                return Outcome(error.code == MQTT_NOT_AUTHORIZED, False, error.text)
        return Outcome(False, True, "")
    return attempt


def over_kafka(listener: Listener, user: str, row: Row, names: dict[str, str]) -> Outcome:
    method, *arguments = substitute(row.kafka, names)
    with kafka_requests.Connection(f"{listener.host}:{listener.port}", listener.tls) as client:
        code = client.log_in(f"{names['v']}:{user}", user) or getattr(client, method)(*arguments)
    return Outcome(code in (kafka_requests.LOGIN_FAILED, kafka_requests.TOPIC_REFUSED, kafka_requests.GROUP_REFUSED), not code, str(code))


def stream_request(command: str, stream: str) -> tuple[int, bytes]:
    name, none, one = wire.text(stream), struct.pack(">i", 0), struct.pack(">i", 1)
    return {
        "create": (wire.CREATE, name + none),
        "delete": (wire.DELETE, name),
        "subscribe": (wire.SUBSCRIBE, b"\1" + name + struct.pack(">HH", 1, 1) + none),
        "declare publisher": (wire.DECLARE_PUBLISHER, b"\1" + wire.text("") + name),
        "query offset": (wire.QUERY_OFFSET, wire.text("name") + name),
        "query publisher sequence": (wire.SEQUENCE, wire.text("name") + name),
        "route": (STREAM_ROUTE, wire.text("k") + name),
        "partitions": (STREAM_PARTITIONS, name),
        "stats": (STREAM_STATS, name),
        "resolve offset spec": (STREAM_RESOLVE_OFFSET, name + struct.pack(">H", 1) + none),
        "create super stream": (wire.CREATE_SUPER_STREAM, name + one + wire.text(stream + "-0") + one + wire.text("0") + none),
        "delete super stream": (wire.DELETE_SUPER_STREAM, name),
    }[command]


def over_stream(listener: Listener, user: str, row: Row, names: dict[str, str]) -> Outcome:
    command, stream = substitute(row.stream, names)
    with contextlib.closing(wire.Client(listener.host, listener.port, user=user, password=user, vhost=None, tls=listener.tls)) as client:
        code = client.ask(wire.OPEN, wire.text(names["v"]), None)[0]
        if code == wire.OK and command == "metadata":   # Its code follows the stream's name.
            code = client.ask_plainly(wire.METADATA, struct.pack(">i", 1) + wire.text(stream)).rpartition(stream.encode())[2][1]
        elif code == wire.OK and command == "store offset":     # It has no response.
            client.send(wire.STORE_OFFSET, wire.text("name") + wire.text(stream) + bytes(8))
            code = client.ask(*stream_request("query offset", stream), None)[0]
        elif code == wire.OK and command != "open":
            code = client.ask(*stream_request(command, stream), None)[0]
    return Outcome(code in (wire.ACCESS_REFUSED, STREAM_VHOST_REFUSED), code in (wire.OK, STREAM_EXISTS, STREAM_NO_OFFSET), str(code))


class OverHttp:
    """Keeps its connection, as the table has thousands of cases for it."""

    def __init__(self) -> None:
        self.connections: dict[Listener, http.client.HTTPConnection] = {}

    def __call__(self, listener: Listener, user: str, row: Row, names: dict[str, str]) -> Outcome:
        if listener not in self.connections:
            self.connections[listener] = (http.client.HTTPSConnection(*listener[:2], context=listener.tls, timeout=kit.PATIENCE)
                                          if listener.tls else http.client.HTTPConnection(*listener[:2], timeout=kit.PATIENCE))
        request, body = substitute([row.http, row.body], {**names, "user": user})
        login = {} if row.public else {"Authorization": "Basic " + base64.b64encode(f"{user}:{user}".encode()).decode()}
        self.connections[listener].request(*request.split(), json.dumps(body) if isinstance(body, dict) else body, login)
        response = self.connections[listener].getresponse()
        said = response.read().decode(errors="replace")
        # Links and definitions that go too far fail their validation, and the aliveness test fails as a check.
        refusals = "refused for user|may not connect|requires the administrator tag|authenticated user"
        invalid = response.status in (400, 503) and re.search(refusals, said)
        return Outcome(response.status == 401 or bool(invalid), response.status < 300, f"{response.status} {said[:300]}")


def add_users(api: Api) -> None:
    api.put("/vhosts/shop")
    api.post("/definitions", {
        "users": [{"name": name, "password": name, "tags": user.tags} for name, user in USERS.items()],
        "permissions": [{"user": name, "vhost": "shop", **dict(zip(("configure", "write", "read"), user.permissions))}
                        for name, user in USERS.items() if user.permissions]}, expect=204)


def restore(api: Api, row: Row) -> None:
    """Undoes what an allowed request may have done to the objects of the table."""
    if "super" in row.http:
        api("DELETE", "/stream/super-streams/shop/team.super")
    elif row.http.startswith("DELETE") and row.succeeds:
        api.post("/definitions/shop", DEFINITIONS, expect=204)


def play(protocol: str, attempt: Attempt, node: Node, listener: Listener) -> list[str]:
    """The cases that went wrong. Users who must be refused come first, so that they meet nothing that others have left."""
    api, wrong = Api(node), []
    for row in TABLE:
        if not getattr(row, protocol):
            continue
        for user in [*sorted(USERS.keys() - row.allowed), *sorted(row.allowed)]:
            allowed = user in row.allowed and (protocol != "http" or row.public or bool(USERS[user].tags))
            if listener.tls and not row.succeeds and user not in ("manager", "admin"):
                continue    # the plain listener has shown how the tags differ
            case = f"{user}: {getattr(row, protocol)} {row.body or '' if protocol == 'http' else ''}"
            outcome = attempt(listener, user, row, NAMES)
            if outcome.refused == allowed or (allowed and row.succeeds and not outcome.succeeded):
                wrong.append(f"{case} should be {'allowed' if allowed else 'refused'}: {outcome.said}")
            if not outcome.refused:
                restore(api, row)
            elif "{v}" in row.http:
                hides_vhost = not USERS[user].permissions
                absent = attempt(listener, user, row, ABSENT if hides_vhost else {**ABSENT, "v": NAMES["v"]})
                if absent.said.replace("-absent", "") != outcome.said:
                    wrong.append(f"{case} shows what exists: {outcome.said} / {absent.said}")
    return wrong


def run_table(protocol: str, attempt: Attempt) -> None:
    authority = Authority(os.environ["TMPDIR"])
    certificate, key = map(str, authority.issue("server"))
    secure, stream = free_base_port(), free_base_port()
    settings = {"cluster.groups": 1, "ssl_options.certfile": certificate, "ssl_options.keyfile": key, **{
        "amqp": {"listeners.ssl.default": f"127.0.0.1:{secure}"},
        "amqp10": {"listeners.ssl.default": f"127.0.0.1:{secure}"},
        "web amqp10": {"web_amqp.tcp.port": stream, "web_amqp.tcp.ip": "127.0.0.1", "web_amqp.ssl.port": secure,
                       "web_amqp.ssl.ip": "127.0.0.1", "web_amqp.ssl.certfile": certificate, "web_amqp.ssl.keyfile": key},
        "stream": {"stream.listeners.tcp.default": f"127.0.0.1:{stream}", "stream.listeners.ssl.default": f"127.0.0.1:{secure}"},
        "kafka": {"kafka.listeners.tcp.1": f"127.0.0.1:{stream}", "kafka.listeners.ssl.1": f"127.0.0.1:{secure}"},
        "stomp": {"stomp.listeners.tcp.1": f"127.0.0.1:{stream}", "stomp.listeners.ssl.1": f"127.0.0.1:{secure}"},
        "web stomp": {"web_stomp.tcp.port": stream, "web_stomp.tcp.ip": "127.0.0.1", "web_stomp.ssl.port": secure,
                      "web_stomp.ssl.ip": "127.0.0.1", "web_stomp.ssl.certfile": certificate, "web_stomp.ssl.keyfile": key},
        "mqtt": {"mqtt.listeners.tcp.1": f"127.0.0.1:{stream}", "mqtt.listeners.ssl.1": f"127.0.0.1:{secure}",
                 "mqtt.exchange": "team.topic"},
        "web mqtt": {"web_mqtt.tcp.port": stream, "web_mqtt.tcp.ip": "127.0.0.1", "web_mqtt.ssl.port": secure,
                     "web_mqtt.ssl.ip": "127.0.0.1", "web_mqtt.ssl.certfile": certificate, "web_mqtt.ssl.keyfile": key,
                     "mqtt.exchange": "team.topic"},
        "http": {"management.ssl.port": secure, "management.ssl.ip": "127.0.0.1", "management.ssl.certfile": certificate,
                 "management.ssl.keyfile": key, "mqtt.exchange": "team.topic"}}[protocol]}
    with kit.cluster(nodes=1, settings=settings) as cluster:
        node, api = cluster.nodes[0], Api(cluster.nodes[0])
        plain = {"amqp": node.amqp_port, "amqp10": node.amqp_port, "http": node.http_port}.get(protocol, stream)
        for listener in Listener(node.host, plain, None), Listener("127.0.0.1", secure, authority.context()):
            add_users(api)
            api.post("/definitions/shop", DEFINITIONS, expect=204)
            wrong = play(protocol.removeprefix("web "), attempt, node, listener)
            assert not wrong, f"{len(wrong)} cases on port {listener.port}:\n" + "\n".join(wrong[:40])
            api.delete("/vhosts/shop")


def test_amqp() -> None:
    """The table of access cases holds over AMQP 0-9-1, plain and over TLS"""
    run_table("amqp", over_amqp)


def test_amqp10() -> None:
    """The table of access cases holds over AMQP 1.0, also in a WebSocket, plain and over TLS"""
    run_table("amqp10", over_amqp10(web=False))
    run_table("web amqp10", over_amqp10(web=True))


def test_stream() -> None:
    """The table of access cases holds over the stream protocol, plain and over TLS"""
    run_table("stream", over_stream)


def test_stomp() -> None:
    """The table of access cases holds over STOMP and Web STOMP, plain and over TLS"""
    run_table("stomp", over_stomp(stomp_client.Connection))
    run_table("web stomp", over_stomp(WebConnection))


def test_kafka() -> None:
    """The table of access cases holds over Kafka's protocol, plain and over TLS"""
    run_table("kafka", over_kafka)


def test_mqtt() -> None:
    """The table of access cases holds over MQTT and Web MQTT, plain and over TLS"""
    run_table("mqtt", over_mqtt(mqtt_client.Connection))
    run_table("web mqtt", over_mqtt(mqtt_kit.WebConnection))


def test_http() -> None:
    """The table of access cases holds over HTTP and HTTPS"""
    run_table("http", OverHttp())


# --- Another tenant ---

# Members of replies that describe the moment, or the position of a Raft group that all tenants share.
FIGURES_OF_TIME = ("_details", "_rate", "_age_seconds", "lag_seconds")
NOT_OF_TENANTS = {"client_port", "Last Log Index", "Last Written", "Last Applied", "Commit Index", "Snapshot Index"}
# Runs the commands that read in one process, without a vhost and with the first tenant's.
READING_COMMANDS = """
import sys
from ctl import main
for line in sys.argv[2:]:
    print("command", line, flush=True)
    for vhost in [], ["--vhost=shop"]:
        main.main(["warrenctl", sys.argv[1], *line.split(), *vhost])
"""


def figures_of(value: typing.Any, path: str = "") -> dict[str, typing.Any]:
    """The numbers in a reply, and the lengths of its lists. Rates are left out."""
    if isinstance(value, list):
        return {path: len(value), **figures_of(dict(enumerate(value)), path)}
    if not isinstance(value, dict):
        return {path: value} if isinstance(value, (int, float)) else {}
    return {name: figure for key, member in value.items() if key not in NOT_OF_TENANTS and not str(key).endswith(FIGURES_OF_TIME)
            for name, figure in figures_of(member, f"{path} {key}").items()}


def figures_seen_by(api: Api) -> dict[str, typing.Any]:
    """The figures of all listings, which as pages also say how many items there are."""
    paths = [substitute(row.http, {**NAMES, "user": "maker"}).removeprefix("GET /api") for row in TABLE if row.http.startswith("GET /api")]
    replies = {path + query: api("GET", path + query) for path in paths if "?" not in path for query in ("", "?page=1&name=team")}
    return figures_of({path: [reply.status, reply.json if reply.status == 200 else None] for path, reply in replies.items()})


def marks_seen_by(user: str, node: Node, attempts: dict[str, tuple[Attempt, Listener]]) -> dict[str, list[str]]:
    """Plays all rows in the user's vhost, and then in the second tenant's, whose name a refusal may repeat."""
    api, seen = Api(node), {mark: [] for mark in (NAME, BODY, PASSWORD)}

    def note(request: str, reply: bytes) -> None:
        for mark, places in seen.items():
            places += [f"{request}: {found!r}" for found in marks_in(reply, mark)]

    for vhost in NAMES["v"], second_tenant.VHOST:
        for row, (protocol, (attempt, listener)) in ((row, one) for row in TABLE for one in attempts.items()):
            if not getattr(row, protocol) or (vhost != NAMES["v"] and protocol == "mqtt" and row.mqtt[0] == "take over"):
                continue
            real = row._replace(http=re.sub("(?<=/nodes/)none|(?<=/attempts/)none", node.name, row.http))
            with recording() as received:
                outcome = attempt(listener, user, real, {**NAMES, "v": vhost})
            if vhost != NAMES["v"] and outcome.refused:
                received = received.replace(vhost.encode(), b"")
            note(f"{getattr(row, protocol)} in {vhost}", received)
            if outcome.succeeded:
                restore(api, row)
    run = subprocess.run([sys.executable, "-c", READING_COMMANDS, f"--url=http://{user}:{user}@{node.host}:{node.http_port}", *COMMANDS],
                         cwd=ROOT / "ha", capture_output=True, check=True)
    assert run.stdout.count(b"command ") >= len(COMMANDS), "the commands have run"
    note("a command", run.stdout + run.stderr)
    return seen


def test_another_tenant(tmp_path: pathlib.Path) -> None:
    """No reply, total, event, log line or support bundle shows more of another tenant than its reader may see"""
    base = free_base_port()
    ports = {"stream": base + 1, "stomp": base + 2, "mqtt": base + 3, "kafka": base + 4}
    settings = {"cluster.groups": 1, "mqtt.exchange": "team.topic", "event_exchange.vhost": "shop", "log.console.level": "debug",
                **{f"{protocol}.listeners.tcp.1": f"127.0.0.1:{port}" for protocol, port in ports.items()}}
    with kit.cluster(nodes=1, settings=settings) as cluster:
        node, api = cluster.nodes[0], Api(cluster.nodes[0])
        ports.update(amqp=node.amqp_port, amqp10=node.amqp_port, http=node.http_port)
        ways = {"amqp": over_amqp, "amqp10": over_amqp10(web=False), "stream": over_stream, "kafka": over_kafka, "http": OverHttp(),
                "stomp": over_stomp(stomp_client.Connection), "mqtt": over_mqtt(mqtt_client.Connection)}
        attempts = {protocol: (attempt, Listener(node.host, ports[protocol], None)) for protocol, attempt in ways.items()}
        add_users(api)
        api.post("/definitions/shop", DEFINITIONS, expect=204)
        api("PUT", "/cluster/event-exchange")
        with kit.connected(node, user="maker", password="maker", vhost="shop") as own:
            kit.publish(own, "team.queue", [b"own"])
            before = figures_seen_by(Api(node, "maker", "maker"))
            assert [before[f" /overview 1 {name}"] for name in ("object_totals queues", "object_totals connections",
                                                                "queue_totals messages")] == [4, 1, 1], "the tenant's own totals"
            with second_tenant.at_work(node, ports):
                after = figures_seen_by(Api(node, "maker", "maker"))
                changed = {name: (before.get(name), after.get(name)) for name in before | after if before.get(name) != after.get(name)}
                assert not changed, f"figures that count the other tenant: {changed}"

                with kit.connected(node, user="watcher", password="watcher", vhost="shop") as watcher:
                    kit.declare(watcher, "team.events", exclusive=True)
                    watcher.call(1, "queue.bind", queue="team.events", exchange="amq.rabbitmq.event", routing_key="#")
                    second_tenant.change_secrets(api)
                    with recording() as events:
                        kit.wait_for("the last event", lambda: not kit.get(watcher, "team.events") and b"user.password" in events)
                assert marks_in(events, NAME) and not marks_in(events, BODY, PASSWORD), "the events"

                tenant, monitor = marks_seen_by("maker", node, attempts), marks_seen_by("watcher", node, attempts)
                assert not any(tenant.values()), f"the first tenant sees {tenant}"
                assert not monitor[BODY] + monitor[PASSWORD], f"a monitoring user sees {monitor[BODY] + monitor[PASSWORD]}"
                assert len(monitor[NAME]) > 50 and monitor[NAME][-1].startswith("a command"), "the test finds names where they are allowed"
                ctl_output(node, "support_bundle", tmp_path / "bundle.tar.gz")
        for what, data in ("log", kit.read_log(node).encode()), ("bundle", gzip.decompress((tmp_path / "bundle.tar.gz").read_bytes())):
            assert marks_in(data, NAME) and not marks_in(data, BODY, PASSWORD), f"the {what}: {marks_in(data, BODY, PASSWORD)}"


def test_overview_of_a_tenant(node: Node) -> None:
    """A tenant's overview has the members that RabbitMQ's tools expect, and counts its confirms"""
    add_users(Api(node))
    with kit.connected(node, user="manager", password="manager", vhost="shop") as own:
        kit.declare(own, "team.queue")
        kit.publish(own, "team.queue", [b"own"])
    api = Api(node, "manager", "manager")
    kit.wait_for("the publish is counted", lambda: api.get("/overview")["message_stats"].get("publish") == 1)
    overview = api.get("/overview")
    assert overview["churn_rates"] == {}
    assert [overview["message_stats"][counter] for counter in ("confirm", "drop_unroutable", "return_unroutable")] == [1, 0, 0]


def test_leaderless_queues_of_another_tenant() -> None:
    """The health check for queues without a leader names only those that its caller may see"""
    with kit.cluster(settings={"cluster.groups": 1}) as cluster:
        node, api = cluster.nodes[0], Api(cluster.nodes[0])
        add_users(api)
        api.post("/definitions/shop", DEFINITIONS, expect=204)
        api.put(f"/queues/%2F/{NAME}", {"durable": True})
        kit.kill(*kit.others(cluster, node))

        def vhosts_shown_to(user: str) -> set[str]:
            reply = Api(node, user, user)("GET", "/health/checks/quorum-queues-without-elected-leaders/all-vhosts")
            return {queue["virtual_host"] for queue in reply.json.get("queues", [])}

        kit.wait_for("the queues have no leader", lambda: vhosts_shown_to("watcher") == {"/", "shop"})
        assert vhosts_shown_to("maker") == {"shop"}


def test_every_request_has_a_row() -> None:
    """Each request of each protocol is in the table of access cases, or is listed as needing none"""
    def check(files: str, pattern: str, known: list[str], within: str = ".*") -> None:
        parts = [part for path in ROOT.glob(files) for part in re.findall(within, path.read_text(), re.DOTALL)]
        served = {name.lower() for part in parts for name in re.findall(pattern, part)}
        missing = [name for name in served if not any(fnmatch.fnmatch(name, one.lower().replace(" ", "_")) for one in known)]
        assert len(served) > 8 and not missing, f"add rows to access_table.py for: {missing}"

    def in_rows(protocol: str) -> list[str]:
        return [getattr(row, protocol)[0] for row in TABLE if getattr(row, protocol)]

    check("node/formats/amqp/method_table.c", r'{AMQP_\w+, "([\w.-]+)", (?:CLIENT|BOTH)', in_rows("amqp") + access_table.OWN_AMQP)
    check("node/protocols/stomp/input.c", r'{"(\w+)", stomp_on_', in_rows("stomp") + access_table.OWN_STOMP)
    check("node/protocols/stream/connection.c", r"\[STREAM_(\w+)\] = {", in_rows("stream") + access_table.OWN_STREAM)
    check("node/formats/kafka/*_messages.c", r'{KAFKA_API_\w+,[-\d, ]+"(\w+)"', [*access_table.KAFKA_REQUESTS, *access_table.KAFKA_OTHERS])
    check("node/formats/amqp10/performative.h", r"AMQP10_(\w+)", access_table.AMQP10_IN_ROWS + access_table.OWN_AMQP10,
          within="AMQP10_EMPTY =(.*?)AMQP10_ERROR =")
    check("node/formats/mqtt/packet.h", r"MQTT_(\w+)", in_rows("mqtt") + access_table.OWN_MQTT, within="enum mqtt_type {(.*?)MQTT_TYPES")


def test_every_command_has_a_row() -> None:
    """Each command of warrenctl that asks a node runs beside the second tenant, or is listed as covered by its routes"""
    script = "from ctl import commands; print(*(name for name, command in commands.table().items() if not command.local))"
    served = set(subprocess.run([sys.executable, "-c", script], cwd=ROOT / "ha", capture_output=True, text=True, check=True).stdout.split())
    known = {line.split()[0] for line in COMMANDS + access_table.OTHER_COMMANDS}
    assert served == known, f"add to access_table.py: {sorted(served - known)}; remove from it: {sorted(known - served)}"


def test_every_route_has_a_row() -> None:
    """Each method of each HTTP route is in the table of access cases"""
    entries = re.split(r'\{"(?=/)', ROUTE_TABLE.read_text())[1:]
    routes = [(entry.partition('"')[0], re.findall(r"\b(GET|PUT|POST|DELETE) =", entry)) for entry in entries]
    assert len(routes) > 100 and all(methods for _, methods in routes), f"{ROUTE_TABLE} was not understood"
    missing = {f"{method} {pattern}" for pattern, methods in routes for method in methods}
    for row in (row for row in TABLE if row.http):
        method, path = substitute(row.http, {**NAMES, "user": "user"}).partition("?")[0].split()
        pattern = next(pattern for pattern, _ in routes if re.fullmatch(re.escape(pattern).replace(r"\{\}", "[^/]*"), path))
        missing.discard(f"{method} {pattern}")
    assert not missing, f"add rows to access_table.py for: {sorted(missing)}"
