"""The management page's message view, offered actions, banner and history, in a real Chromium."""

import pytest

import kit
from api_kit import publish_bytes
from http_api import Api, name
from pair import temporary_pair
from program_kit import browse
from resource_kit import set_watermark


@pytest.mark.limit(180)
@pytest.mark.extended
def test_messages():
    """Properties, dead-letter history, JSON with exact numbers, hex, and markup that stays text"""
    with kit.cluster(nodes=1) as cluster:
        api = Api(cluster.nodes[0])
        api.put("/queues/%2F/dead", {"durable": True})
        api.put("/queues/%2F/orders", {"durable": True, "arguments": {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"}})
        publish_bytes(api, "orders", rb'{"id":12345678901234567890,"price":1.10,"note":"<b>a, \"b\": {</b>","items":[]}',
                      delivery_mode=2, message_id="4711", headers={"customer": 2**53 + 1, "urgent": False})
        api.post("/queues/%2F/orders/get", {"count": 1, "ackmode": "reject_requeue_false", "encoding": "auto"})
        kit.wait_for("the dead letter", lambda: api.get("/queues/%2F/dead")["messages"] == 1)
        publish_bytes(api, "dead", b"\xff\0A", headers={"<b>name</b>": "<b>value</b>", "x-death": ["forged"]})
        for body in b"{not JSON", "€".encode() * 20000, b"":
            publish_bytes(api, "dead", body)
        browse(cluster.nodes[0], "messages")


@pytest.mark.limit(180)
@pytest.mark.extended
def test_actions():
    """Actions follow the queue type, tags and permissions; streams are no backlog, and hide none"""
    with kit.cluster(nodes=1) as cluster, kit.connected(cluster.nodes[0], heartbeat=0) as connection:
        api = Api(cluster.nodes[0])
        kit.declare(connection, "private", exclusive=True)
        kit.declare(connection, "orders")
        publish_bytes(api, "orders", b"one")
        for stream in "log", *"abcdef":
            kit.declare(connection, stream, arguments={"x-queue-type": "stream"})
            publish_bytes(api, stream, b"one")
            publish_bytes(api, stream, b"two")
        api.put("/exchanges/%2F/inner", {"type": "fanout", "internal": True})
        api.post("/bindings/%2F/e/amq.topic/q/orders", expect=201)
        for user, tag, permission in ("reader", "monitoring", "read"), ("maker", "policymaker", "configure"):
            api.put(f"/users/{user}", {"password": user, "tags": tag})
            api.put(f"/permissions/%2F/{user}", {"configure": "", "write": "", "read": "", permission: "^ord"})
        reader, check = Api(cluster.nodes[0], "reader", "reader"), ["read", "queue", "orders"]
        for vhost, expected in ("/", True), ("missing", False):
            assert reader.post("/whoami/access", {"vhost": vhost, "checks": [check]}).json == [expected], vhost
        for invalid in None, [1], [check[:2]], [["eat", "queue", "q"]], [check] * 201:
            reader.post("/whoami/access", {"checks": invalid}, expect=400)
        browse(cluster.nodes[0], "actions")


@pytest.mark.limit(180)
@pytest.mark.extended
def test_bookmarks():
    """Addresses of RabbitMQ's management UI open the view of the same object"""
    with kit.cluster(nodes=1) as cluster, kit.connected(cluster.nodes[0], heartbeat=0) as connection:
        api = Api(cluster.nodes[0])
        for queue in "a/b <c>", "100%":
            kit.declare(connection, queue)
        connection.call(1, "basic.consume", queue="100%", consumer_tag="worker-1")
        api.put("/users/anna", {"password": "secret", "tags": "policymaker"})
        for vhost, description in ("shop", "the first"), ("depot", "the second"):
            api.put(f"/vhosts/{vhost}", {"description": description})
            api.put(f"/policies/{vhost}/p", {"pattern": f"^{vhost}", "definition": {"max-length": 1}})
        browse(cluster.nodes[0], "bookmarks", "page_bookmarks.py")


@pytest.mark.limit(240)
@pytest.mark.extended
def test_outage():
    """A node's history outlasts its failure and its restart; the banner is one line, without duplicates"""
    with kit.cluster() as cluster:
        first, _, victim = cluster.nodes
        api = Api(first)

        def sample_times():
            node = api.get(f"/nodes/{victim.name}?node_stats_age=600&node_stats_incr=5")
            return [sample["timestamp"] for sample in node.get("mem_used_details", {}).get("samples", [])]

        def starts():
            return sum(event["kind"] == "started" and event["node"] == victim.name for event in api.get("/cluster/events"))

        api.put(f"/parameters/federation-upstream/%2F/{name('<b>far</b>')}",
                {"value": {"uri": f"amqp://guest:wrong@{first.host}:{first.amqp_port}"}})
        api.put("/policies/%2F/far", {"pattern": "^amq.(topic|fanout)$", "definition": {"federation-upstream-set": "all"}})
        kit.wait_for("some history", lambda: len(sample_times()) >= 5, timeout=60, interval=0.5)
        before = sample_times()[2]
        kit.kill(victim)
        browse(first, "outage")
        assert before in sample_times(), "the dead node's samples are lost"
        assert starts() == 1, "the dead node's own events"
        kit.start(cluster, victim)
        kit.wait_for("both starts", lambda: starts() == 2)
        times = sample_times()
        assert before in times and times == sorted(set(times), reverse=True), f"samples after the restart: {times}"


@pytest.mark.limit(180)
@pytest.mark.extended
def test_margin():
    """The banner says that the cluster has lost its margin when a node has stepped aside"""
    with kit.cluster() as cluster:
        set_watermark(cluster.nodes[2], 1)
        browse(cluster.nodes[0], "margin")


@pytest.mark.long
@pytest.mark.limit(240)
def test_stale_standby():
    """A standby node without a quorum does not present its role and recovery point as current"""
    with temporary_pair((1, 2), kit.binary(), {"cluster.groups": "2"}, wan_ms=10) as pair:
        survivor, victim = pair.sites[2].nodes
        kit.kill(victim)
        kit.wait_for("a stale status", lambda: Api(survivor).get("/standby")["stale"])
        browse(survivor, "stale")
