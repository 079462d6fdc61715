"""Listings that are long enough to be compressed, streamed and made to wait for each other."""

import urllib.parse
from concurrent.futures import ThreadPoolExecutor

import pytest

import kit
from http_api import Api
from queue_kit import fill

SMALL_NODE = {"total_memory_available_override_value": "512MiB"}
NAMES = [f"q{number:03}" for number in range(560)]


def declare_all(connection):
    for name in NAMES[1:]:
        connection.send(1, "queue.declare", queue=name, durable=True, nowait=True)
    connection.call(1, "queue.declare", queue=NAMES[0], durable=True, timeout=120)


def names(items):
    return [item["name"] for item in items]


def test_long_listing():
    """Agents that list all queues at once get complete replies, and pages and columns agree with them"""
    with kit.cluster(nodes=1, settings=SMALL_NODE) as cluster, kit.connected(cluster.nodes[0], heartbeat=0) as connection:
        declare_all(connection)
        api = Api(cluster.nodes[0])
        with ThreadPoolExecutor(3) as agents:
            replies = list(agents.map(lambda _: api("GET", "/queues", expect=200), range(3)))
        for reply in replies:
            assert int(reply.headers["Content-Length"]) == len(reply.body)
            assert names(reply.json) == NAMES
        for order in "name", "messages", "durable":
            page = api.get(f"/queues?sort={order}&sort_reverse=true&page=2&page_size=10&columns=name")
            assert (names(page["items"]), page["filtered_count"]) == (NAMES[::-1][10:20], len(NAMES)), order
        assert names(api.get("/definitions")["queues"]) == NAMES
        for column in replies[0].json[0].keys() - {"idle_since"}:
            assert list(api.get(f"/queues?name=q000&columns={column}")[0]) == [column]


def test_long_listing_from_other_nodes():
    """A long listing has the queues that only other nodes have a replica of"""
    with kit.cluster(settings={"cluster.replicas": 1}) as cluster, kit.connected(cluster.nodes[0], heartbeat=0) as connection:
        declare_all(connection)
        api = Api(cluster.nodes[1])
        wanted = [{"name": name, "here": True} for name in NAMES]
        kit.wait_for("every queue is shown by a node that has it", lambda: api.get("/queues?columns=name,here") == wanted)


@pytest.mark.extended
def test_statistics_of_many_exchanges():
    """Simultaneous listings, details and scrapes have the sums of all nodes when these are too large to go without a permit"""
    exchanges = [f"{number:04}/% =".ljust(250, "x") for number in range(1800)]
    with kit.cluster(nodes=2, settings={**SMALL_NODE, "management.rates_mode": "detailed"}) as cluster, \
            kit.connected(cluster.nodes[0], heartbeat=0) as first, kit.connected(cluster.nodes[1], heartbeat=0) as second:
        kit.declare(first, "all")
        first.call(1, "queue.bind", queue="all", exchange="amq.fanout")
        for name in exchanges:
            first.send(1, "exchange.declare", exchange=name, type="fanout", nowait=True)
            first.send(1, "exchange.bind", source=name, destination="amq.fanout", nowait=True)
        for connection in first, second:
            connection.call(1, "queue.declare", queue="all", passive=True, timeout=120)
            connection.call(2, "channel.open")   # A channel counts for 1,024 exchanges.
            for at, name in enumerate(exchanges):
                connection.publish(1 + at % 2, name, "", b"")
            connection.call(1, "queue.declare", queue="all", passive=True, timeout=120)
        api = Api(cluster.nodes[0])
        listed = api.get("/exchanges/%2F?columns=name&name=0007")[0]["name"]

        def is_complete(agent):
            if agent == 0:
                return [x["message_stats"]["publish_in"] for x in api.get("/exchanges") if "message_stats" in x] == [2] * len(exchanges)
            if agent == 1:
                incoming = api.get("/queues/%2F/all?columns=incoming.stats.publish")
                return incoming == {"incoming": [{"stats": {"publish": 2}}] * len(exchanges)}
            if agent == 2:
                exchange = api.get("/exchanges/%2F/" + urllib.parse.quote(listed, safe=""))
                return (exchange["message_stats"]["publish_in"], len(exchange["incoming"]), len(exchange["outgoing"])) == (2, 2, 1)
            metrics = cluster.nodes[0].get("/metrics/detailed?family=queue_exchange_metrics")[1]
            return metrics.count(b'{queue_vhost="/",queue="all"') == len(exchanges)

        with ThreadPoolExecutor(4) as agents:
            assert all(agents.map(lambda agent: kit.wait_for(f"reply {agent}", lambda: is_complete(agent)), range(4)))


def test_many_users():
    """Listings and exports of users and permissions are complete across their batches"""
    users = [f"u{number:03}" for number in range(270)]
    with kit.cluster(nodes=1) as cluster:
        api = Api(cluster.nodes[0])
        for user in users:
            api.put(f"/users/{user}", {"password_hash": "", "tags": ""})
        for user in users[1:]:
            api.put(f"/permissions/%2F/{user}", {"configure": "", "write": "", "read": user})
        api.put("/user-limits/u269/max-channels", {"value": 3}, expect=204)
        export = api.get("/definitions")
        assert names(export["users"]) == names(api.get("/users")) == ["guest", *users]
        assert export["users"][-1]["limits"] == api.get("/users/u269")["limits"] == {"max-channels": 3}
        assert export["permissions"] == api.get("/permissions") and len(export["permissions"]) == len(users)
        assert api.get("/users/u269/permissions") == export["permissions"][-1:]
        assert names(api.get("/users/without-permissions")) == users[:1]
        page = api.get("/users?name=u26&page=2&page_size=8")
        assert (names(page["items"]), page["total_count"]) == (users[-2:], len(users) + 1)


def test_a_vhost_counts_the_queues_of_other_nodes():
    """Nodes with and without a replica report the same messages"""
    with kit.cluster(settings={"cluster.replicas": 1, "cluster.groups": 1}) as cluster, kit.connected(cluster.nodes[0]) as connection:
        fill(connection, "jobs", kit.numbered(7))
        kit.wait_for("the counts", lambda: [node.get_json("/api/vhosts")[0]["messages"] for node in cluster.nodes] == [7] * 3)
