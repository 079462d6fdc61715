"""A listing is one pass: what exists throughout appears exactly once, at a cost that fits its size."""

import contextlib
import json
import statistics
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

import kit
import places
from auth_kit import connect_as
from cluster_kit import paused
from ctl_kit import TEMPORARY, ctl_output, warrenctl
from http_api import Api, name
from release_kit import binary_of

sys.path.append(str(places.ROOT / "ha"))
from ctl.cli import columns  # noqa: E402
from ctl.client.listings import decode_array  # noqa: E402

QUEUES = [f"q{number:04}" for number in range(600)]


def declare_all(connection):
    for queue in QUEUES[1:]:
        connection.send(1, "queue.declare", queue=queue, durable=True, nowait=True)
    connection.call(1, "queue.declare", queue=QUEUES[0], durable=True, timeout=120)


def cpu_seconds(node):
    """Reads the CPU clock of the node's process, which includes the threads of requests that have ended."""
    return time.clock_gettime(~node.process.pid() << 3 | 2)


@contextlib.contextmanager
def meanwhile(*changes):
    """Repeats each change on a thread of its own during the block."""
    done = threading.Event()

    def repeat(change):
        while not done.is_set():
            change()

    with ThreadPoolExecutor(len(changes)) as pool:
        running = [pool.submit(repeat, change) for change in changes]
        try:
            yield
        finally:
            done.set()
        for one in running:
            one.result()


def test_text_that_is_cut_anywhere():
    """warrenctl decodes a listing however the network divides it, and takes no part of one for the whole"""
    for items in [], [{"name": "é},{", "arguments": {"a": [{}]}}, {}, {"size": 12}]:
        for text in json.dumps(items, ensure_ascii=False, separators=(",", ":")).encode(), json.dumps(items, indent=1).encode():
            assert list(decode_array(bytes([byte]) for byte in text)) == items
            for at in range(len(text)):
                assert list(decode_array([text[:at], text[at:]])) == items
                with pytest.raises(ValueError):
                    list(decode_array([text[:at]]))


def test_queues_come_go_and_move():
    """Each lasting queue is listed once, while others come and go and some move between shards"""
    with kit.cluster(nodes=1, settings={"shards": 2}) as cluster, kit.connected(cluster.nodes[0], heartbeat=0) as connection:
        node, api = cluster.nodes[0], Api(cluster.nodes[0])
        declare_all(connection)
        groups = iter(range(1 << 30))

        def come_and_go():
            with kit.connected(node) as client:
                client.call(1, "queue.declare", queue="", exclusive=True)

        def move():
            api("POST", f"/queues/%2F/{QUEUES[300]}/group", {"group": 1 + next(groups) % 2})

        with meanwhile(come_and_go, move):
            for _ in range(5):
                assert [queue for queue in ctl_output(node, "list_queues", "-s", "name").split() if queue[0] == "q"] == QUEUES
            for _ in range(25):
                assert [queue["name"] for queue in api.get("/queues?columns=name&name=^q&use_regex=true")] == QUEUES
                api.get(f"/queues/%2F/{QUEUES[300]}?columns=name")


def test_users_come_and_go():
    """Each lasting user is listed once, while users that sort before it come and go"""
    users = [f"u{number:03}" for number in range(520)]
    with kit.cluster(nodes=1) as cluster:
        api, empty = Api(cluster.nodes[0]), {"password_hash": "", "tags": ""}
        with ThreadPoolExecutor(8) as pool:
            list(pool.map(lambda user: api.put(f"/users/{user}", empty), users))

        def come_and_go(user):
            return lambda: (api.put(f"/users/{user}", empty), api.delete(f"/users/{user}"))

        with meanwhile(*map(come_and_go, "abc")):
            for _ in range(40):
                assert [user["name"] for user in api.get("/users?columns=name&name=u") if user["name"] != "guest"] == users


@pytest.mark.extended
def test_cost_of_a_listing():
    """Ten times the bindings cost the node at most twenty times the CPU time"""
    with kit.cluster(nodes=1) as cluster, kit.connected(cluster.nodes[0], heartbeat=0) as connection:
        node = cluster.nodes[0]
        kit.declare(connection, "events")

        def cost_of_listing(count):
            before = cpu_seconds(node)
            assert len(ctl_output(node, "list_bindings", "-s").splitlines()) == count + 1
            return cpu_seconds(node) - before

        def cost(first, count):
            for key in range(first, count):
                connection.send(1, "queue.bind", queue="events", exchange="amq.direct", routing_key=str(key), nowait=True)
            connection.call(1, "queue.declare", queue="events", passive=True, timeout=120)
            return statistics.median(cost_of_listing(count) for _ in range(5))  # A checkpoint can add to a single figure.

        small = cost(0, 1000)
        assert cost(1000, 10000) <= 20 * small


def test_each_column_asks_for_its_fields():
    """A column shows the same as if the node had sent all fields"""
    tables = {"queues": columns.QUEUE, "exchanges": columns.EXCHANGE, "bindings": columns.BINDING, "connections": columns.CONNECTION,
              "channels": columns.CHANNEL, "consumers": columns.CONSUMER}
    with kit.cluster() as cluster, kit.connected(cluster.nodes[1], heartbeat=0) as connection:
        api = Api(cluster.nodes[0])
        api.put("/policies/%2F/all", {"pattern": "", "definition": {"max-length": 9}})
        connection.call(1, "queue.declare", queue="own", exclusive=True, arguments={"x-single-active-consumer": True})
        kit.declare(connection, "shared", arguments={"x-queue-type": "quorum"})
        connection.call(1, "queue.bind", queue="own", exchange="amq.direct", routing_key="key")
        connection.call(1, "basic.consume", queue="own", consumer_tag="first")
        kit.publish(connection, "shared", [b"m"], timestamp=1000)

        def differing(kind, table):
            whole = api.get(f"/{kind}")
            assert whole

            def shown(column, items):
                values = [table[column](item, column) for item in items]
                return [bool(value) for value in values] if column.endswith("_age_seconds") else values  # Ages grow between requests.

            return [column for column in table if shown(column, whole) != shown(
                column, api.get(f"/{kind}?columns={','.join(columns.fields_of(table, [column]))}"))]

        for kind, table in tables.items():
            kit.wait_for(f"the columns of {kind} agree", lambda: not differing(kind, table))


def test_long_lists_of_other_nodes():
    """The channels of other nodes arrive in many parts, and a connection of any node is found and closed by its name"""
    with kit.cluster() as cluster, contextlib.ExitStack() as stack:
        connections = [stack.enter_context(kit.connected(node, heartbeat=0)) for node in cluster.nodes * 2]
        for connection in connections:
            for channel in range(2, 201):
                connection.call(channel, "channel.open")
        api = Api(cluster.nodes[0])
        channels = ctl_output(cluster.nodes[0], "list_channels", "-s", "name").splitlines()
        assert len(channels) == len(set(channels)) == 1200
        for listed in api.get("/connections"):
            assert api.get(f"/connections/{name(listed['name'])}")["node"] == listed["node"]
        api("GET", "/connections/nobody", expect=404)
        assert "Closed 6 connections" in ctl_output(cluster.nodes[0], "close_all_connections", "enough")


def test_a_node_that_does_not_respond():
    """warrenctl shows what it has, and fails with the name of the node that is missing from it"""
    with kit.cluster() as cluster, kit.connected(cluster.nodes[0], heartbeat=0):
        asked, silent = cluster.nodes[0], cluster.nodes[2]
        with paused(silent):
            said = warrenctl(asked, "list_connections", "-s", "node", expect=TEMPORARY)
        assert said.startswith(f"{asked.name}\n") and f"did not respond: {silent.name}" in said


def test_reader_sees_only_its_own():
    """A management user lists and finds only its own connections, on whichever node they are"""
    with kit.cluster(nodes=2) as cluster, kit.connected(cluster.nodes[1], heartbeat=0):
        node, admin = cluster.nodes[0], Api(cluster.nodes[0])
        admin.put("/users/ann", {"password": "ann", "tags": "management"})
        admin.put("/permissions/%2F/ann", {"configure": ".*", "write": ".*", "read": ".*"})
        with contextlib.closing(connect_as(cluster.nodes[1], "ann", "ann")):
            assert warrenctl(node, "--username", "ann", "--password", "ann", "list_connections", "-s", "user") == "ann\n"
            for listed in admin.get("/connections"):
                for asked in cluster.nodes:
                    Api(asked, "ann", "ann")("GET", f"/connections/{name(listed['name'])}", expect=200 if listed["user"] == "ann" else 404)


@pytest.mark.extended
def test_during_an_upgrade():
    """warrenctl lists and closes through nodes of 1.2.0 and of this version, whichever has the objects"""
    with places.running_cluster(nodes=2, haproxy=False, binary=binary_of("97963559e")) as cluster, kit.explained(cluster):
        cluster.binary = str(kit.binary())
        kit.restart(cluster, cluster.nodes[1])
        with kit.connected(cluster.nodes[0], heartbeat=0) as connection:
            declare_all(connection)
        for asked in cluster.nodes:
            kit.wait_for("no connection is left", lambda: not ctl_output(asked, "list_connections", "-s"))
            assert ctl_output(asked, "list_queues", "-s", "name").split() == QUEUES
            with kit.connected(cluster.nodes[0], heartbeat=0) as old, kit.connected(cluster.nodes[1], heartbeat=0) as new:
                assert sorted(ctl_output(asked, "list_connections", "-s", "node").split()) == [node.name for node in cluster.nodes]
                assert "Closed 2 connections" in ctl_output(asked, "close_all_connections", "enough")
                for connection in old, new:
                    with pytest.raises(kit.amqp.Closed, match="enough"):
                        connection.poll(kit.PATIENCE)
