"""Values beyond a bound are refused. Where programs rely on their being accepted, the bound is reported."""

import pytest

import amqp
import kit
from ctl_kit import on
from http_api import Api
from queue_kit import fill
from stream_client import QUERY_OFFSET, Client, text
from stream_kit import create, stream_settings


def test_sort_keys() -> None:
    """A listing is sorted by all of up to 16 keys, and more are refused"""
    with kit.cluster(nodes=1) as cluster:
        api = Api(cluster.nodes[0])
        for name, length in (("a", 2), ("b", 1)):
            api.put(f"/queues/%2F/{name}", {"arguments": {"x-max-length": length}})
        path = "/queues?sort=" + "vhost," * 15 + "arguments.x-max-length"
        assert [queue["name"] for queue in api.get(path)] == ["b", "a"], "the order"
        api("GET", path + ",name", expect=400)


def test_limits_are_logged() -> None:
    """A replica count, a consumer priority and an HTTP get that are reduced leave a line in the log"""
    with kit.cluster(nodes=1) as cluster, kit.connected(cluster.nodes[0]) as connection:
        node, = cluster.nodes
        kit.declare(connection, "wide", arguments={"x-queue-type": "quorum", "x-quorum-initial-group-size": 100})
        connection.call(1, "basic.consume", queue="wide", arguments={"x-priority": 1 << 40})
        fill(connection, "long", kit.numbered(10001), arguments={"x-queue-type": "stream"})
        got = Api(node).post("/queues/%2F/long/get", {"count": 20000, "ackmode": "ack_requeue_true", "encoding": "auto", "offset": 0})
        assert len(got.json) == 10000, "messages returned"
        for line in ("key=x-quorum-initial-group-size asked=100 limit=9", "key=x-priority limit=2147483647",
                     "key=count asked=20000 limit=10000"):
            kit.wait_for_log(node, f"node limit_applied {line}")


def test_offset_names() -> None:
    """A stream with the maximum of offset names forgets none, and refuses new consumers until an operator deletes one"""
    base, set_up = stream_settings()
    with kit.cluster(nodes=1, settings=set_up) as cluster:
        client, api = Client("127.0.0.1", base + 1), Api(cluster.nodes[0])
        create(client, "log")
        for names, expected in ((range(16383), None), ([16383], 16384)):
            for name in names:
                client.store_offset("log", str(name), 1)
            client.stored_offset("log", str(names[-1]))
            assert api.get("/stream/%2F/log/tracking").get("limit_reached") == expected, "limit_reached"
        precondition_failed, no_offset = bytes([17]), bytes([19])
        assert client.ask(QUERY_OFFSET, text("new") + text("log"), None) == precondition_failed
        assert api("PUT", "/stream/%2F/log/tracking/offsets/new", {"offset": 0, "create": True}).status == 400
        with kit.connected(cluster.nodes[0]) as connection, pytest.raises(amqp.ChannelClosed, match="delete_stream_tracking"):
            connection.call(1, "basic.qos", prefetch_count=1)
            connection.call(1, "basic.consume", queue="log", arguments={"x-stream-reference": "new"})
        assert client.stored_offset("log", "0") == 1
        assert on(cluster.nodes[0], "delete_stream_tracking", "log", "0", "absent").strip().endswith(": 1")
        assert client.ask(QUERY_OFFSET, text("new") + text("log"), None) == no_offset
