"""A request about one object finds what the listings say about it, on whichever node and shard its clients are."""

import concurrent.futures
import contextlib

import pytest

import kit
import places
from http_api import Api, name
from release_kit import binary_of

QUEUES = {"jobs": {}, "single": {"x-single-active-consumer": True}, "log": {"x-queue-type": "stream"}, "odd %41= (1)": {}}
COUNTERS = ("publish", "confirm", "return_unroutable", "drop_unroutable")


def open_clients(cluster, stack):
    """Each node gets two connections. Their first channel consumes from an exclusive queue, and the second from all QUEUES."""
    for number, node in enumerate(cluster.nodes * 2):
        connection = stack.enter_context(kit.connected(node, heartbeat=0))
        connection.call(1, "queue.declare", queue=f"own{number}", exclusive=True)
        connection.call(1, "basic.consume", queue=f"own{number}", consumer_tag=f"own{number}")
        connection.open_channel(12)
        connection.call(12, "basic.qos", prefetch_count=1)
        for queue, arguments in QUEUES.items():
            kit.declare(connection, queue, arguments=arguments)
            connection.call(12, "basic.consume", queue=queue, consumer_tag=f"{queue}{number}")


def tags(consumers):
    return sorted(consumer["consumer_tag"] for consumer in consumers)


def check_against_listings(api, count):
    consumers, channels, connections = api.get("/consumers"), api.get("/channels"), api.get("/connections")
    assert (len(consumers), len(channels), len(connections)) == (count * (1 + len(QUEUES)), count * 2, count)
    for queue in {consumer["queue"]["name"] for consumer in consumers}:
        found, own = api.get(f"/queues/%2F/{name(queue)}"), [one for one in consumers if one["queue"]["name"] == queue]
        assert tags(found["consumer_details"]) == tags(own)
        if found["exclusive"]:
            assert found["owner_pid_details"]["name"] == own[0]["channel_details"]["connection_name"]
    for channel in channels:
        own = [one for one in consumers if one["channel_details"]["name"] == channel["name"]]
        assert tags(api.get(f"/channels/{name(channel['name'])}")["consumer_details"]) == tags(own)
    for connection in (one["name"] for one in connections):
        assert api.get(f"/connections/{name(connection)}")["name"] == connection
        assert [one["name"] for one in api.get(f"/connections/{name(connection)}/channels")] == [f"{connection} ({n})" for n in (1, 12)]
    for wrong in "", " (2)", " (65537)", " (01)", " ()", " ":
        api("GET", f"/channels/{name(connections[0]['name'] + wrong)}", expect=404)
    for path in "/vhosts/%2F/connections", "/connections/username/guest":
        assert len(api.get(path)) == count
    assert api.get("/connections/username/GUEST") == []
    assert len(api.get("/vhosts/%2F/channels")) == len(channels) and tags(api.get("/consumers/%2F")) == tags(consumers)


def test_clients_of_all_nodes():
    """Nodes with and without a replica find the same clients, also after the queue has moved"""
    with kit.cluster(settings={"shards": 2, "cluster.replicas": 1, "cluster.groups": 2}) as cluster, contextlib.ExitStack() as stack:
        apis = [Api(node) for node in cluster.nodes]
        open_clients(cluster, stack)
        for api in apis:
            check_against_listings(api, 6)
        for group in 1, 2:
            apis[0]("POST", "/queues/%2F/jobs/group", {"group": group})
            kit.wait_for("the move", lambda: all(
                (queue["group"], len(queue["consumer_details"])) == (group, 6) for queue in (api.get("/queues/%2F/jobs") for api in apis)))


def test_publishers_of_one_exchange():
    """An exchange counts its own publishes, of open and closed connections on all nodes"""
    with kit.cluster(nodes=2) as cluster, kit.connected(cluster.nodes[1]) as staying:
        kit.declare(staying, "jobs")
        staying.call(1, "queue.bind", queue="jobs", exchange="amq.fanout")
        with kit.connected(cluster.nodes[0]) as leaving:
            for connection in staying, leaving:
                kit.publish(connection, "jobs", kit.numbered(2))
        with kit.connected(cluster.nodes[1]) as other:
            kit.publish(other, "jobs", kit.numbered(3), exchange="amq.fanout")
        for api in map(Api, cluster.nodes):
            kit.wait_for("the connections have closed", lambda: len(api.get("/connections")) == 1)
            assert [api.get(f"/exchanges/%2F/amq.{one}")["message_stats"]["publish_in"] for one in ("default", "fanout")] == [4, 3]


def test_publishers_that_come_and_go(node):
    """An exchange finds a connection through any of its channels, also after they have closed"""
    def check(expected):
        assert Api(node).get("/exchanges/%2F/amq.headers")["message_stats"]["publish_in"] == expected

    with kit.connected(node) as connection:
        for count, channel in enumerate((2, 3, 2), 1):
            connection.open_channel(channel)
            connection.publish(channel, "amq.headers", "", b"")
            connection.call(channel, "basic.qos", prefetch_count=1)
            check(count)
            connection.call(channel, "channel.close")
            check(count)
    check(3)


def test_a_browser_is_among_the_consumers(node):
    """A queue shows its browsers, although no replica knows them"""
    with kit.connected(node) as connection:
        kit.declare(connection, "browsed")
        kit.publish(connection, "browsed", kit.numbered(3))
        connection.call(1, "basic.qos", prefetch_count=1)
        connection.call(1, "basic.consume", queue="browsed", consumer_tag="browser", arguments={"x-browse": True})
        assert tags(Api(node).get("/queues/%2F/browsed")["consumer_details"]) == ["browser"]
        connection.call(1, "basic.cancel", consumer_tag="browser")
        assert Api(node).get("/queues/%2F/browsed")["consumer_details"] == []


def test_requests_are_no_connections():
    """The session of an HTTP request that is under way is not taken for a client's"""
    def publish(_):
        message = {"properties": {}, "routing_key": "jobs", "payload": "", "payload_encoding": "string"}
        api.post("/exchanges/%2F/amq.default/publish", message)

    with kit.cluster(nodes=1, settings={"shards": 1}) as cluster, concurrent.futures.ThreadPoolExecutor(3) as pool:
        api = Api(cluster.nodes[0])
        api.put("/queues/%2F/jobs")
        publishes = [pool.submit(publish, number) for number in range(150)]
        while not publishes[-1].done():
            assert api.get("/vhosts/%2F/connections") == api.get("/connections/username/guest") == []
        for done in publishes:
            done.result()
        assert api.get("/vhosts/%2F")["message_stats"]["publish"] == len(publishes)


def test_one_shovel():
    """The status of a shovel is found by its exact name, whatever characters that has"""
    shovels = ["a", "ab", '}{"a', "\\", "é"]
    with kit.cluster(nodes=2) as cluster:
        apis = [Api(node) for node in cluster.nodes]
        for shovel in shovels:
            value = {"src-uri": "amqp://", "src-queue": "from", "dest-uri": "amqp://", "dest-queue": "to"}
            apis[0].put(f"/parameters/shovel/%2F/{name(shovel)}", {"value": value})
        kit.wait_for("the shovels run", lambda: [one["state"] for one in apis[0].get("/shovels")] == ["running"] * len(shovels))
        for api in apis:
            assert [api.get(f"/shovels/vhost/%2F/{name(shovel)}")["name"] for shovel in shovels] == shovels
            api("GET", "/shovels/vhost/%2F/b", expect=404)


def test_more_consumers_than_a_request_names(node):
    """A queue shows all its consumers, also if their ports are too many to be sent along"""
    with kit.connected(node, heartbeat=0) as connection:
        kit.declare(connection, "crowded")
        for channel in range(2, 302):
            connection.open_channel(channel)
            connection.call(channel, "basic.consume", queue="crowded", consumer_tag=str(channel))
        assert tags(Api(node).get("/queues/%2F/crowded")["consumer_details"]) == sorted(map(str, range(2, 302)))


@pytest.mark.extended
def test_during_an_upgrade():
    """A node of 1.2.0 sends all its clients, and both versions show the right ones"""
    with places.running_cluster(nodes=2, haproxy=False, binary=binary_of("97963559e")) as cluster, kit.explained(cluster):
        cluster.binary = str(kit.binary())
        kit.restart(cluster, cluster.nodes[1])
        with contextlib.ExitStack() as stack:
            open_clients(cluster, stack)
            for node in cluster.nodes:
                check_against_listings(Api(node), 4)
                assert Api(node)("GET", "/vhosts", expect=200).headers.get("Warren-Omitted-Nodes") is None


def test_confirms_and_unroutable_messages_of_a_vhost():
    """A vhost counts them for its open and closed connections on all nodes, until it is deleted"""
    def counts(vhost):
        return [vhost["message_stats"][counter] for counter in COUNTERS]

    def check(expected):
        for api in apis:
            assert counts(api.get("/vhosts/shop")) == expected
            assert [counts(vhost) for vhost in api.get("/vhosts")] == [[0, 0, 0, 0], expected]

    def publish(connection):
        kit.declare(connection, "orders")
        connection.call(1, "confirm.select")
        for queue, mandatory in [("orders", False)] * 4 + [("nowhere", True)] * 2 + [("nowhere", False)]:
            connection.publish(1, "", queue, b"", mandatory=mandatory)
        connection.flush()

    with kit.cluster(nodes=2) as cluster:
        apis = [Api(node) for node in cluster.nodes]
        for _ in range(2):
            apis[0].put("/vhosts/shop")
            check([0, 0, 0, 0])
            with kit.connected(cluster.nodes[0], vhost="shop") as first, kit.connected(cluster.nodes[1], vhost="shop") as second:
                publish(first)
                publish(second)
                kit.wait_for("the confirms", lambda: counts(apis[0].get("/vhosts/shop")) == [14, 14, 4, 2])
                check([14, 14, 4, 2])
            kit.wait_for("the connections have closed", lambda: not apis[0].get("/connections"))
            check([14, 14, 4, 2])
            apis[0].delete("/vhosts/shop")
