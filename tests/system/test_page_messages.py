"""The management page's forms that handle messages and definitions, in a real Chromium."""

import pytest

import kit
from http_api import Api
from program_kit import browse


@pytest.mark.limit(240)
@pytest.mark.extended
def test_messages_and_imports():
    """Nothing is changed, lost or done unasked, reports are true, and errors are plain sentences"""
    with kit.cluster(nodes=1) as cluster:
        api = Api(cluster.nodes[0])
        api.put("/vhosts/sales")
        api.put("/users/tenant", {"password": "tenant", "tags": "policymaker"})
        api.put("/permissions/sales/tenant", {"configure": ".*", "write": ".*", "read": ".*"})
        full = {"x-max-length": 7, "x-overflow": "reject-publish"}
        for queue, arguments in (*((name, {}) for name in ("orders", "paused", "source", "long")), ("small", full), ("tiny", full),
                                 ("log", {"x-queue-type": "stream"})):
            api.put(f"/queues/sales/{queue}", {"durable": True, "arguments": arguments})
        api.post("/queues/sales/paused/actions", {"action": "pause", "what": "publishes"}, expect=204)
        with kit.connected(cluster.nodes[0], vhost="sales") as connection:
            for queue, count in ("source", 100), ("long", 5000), ("log", 20):
                kit.publish(connection, queue, kit.numbered(count, "message "))
        browse(cluster.nodes[0], "all", "page_messages.py")
