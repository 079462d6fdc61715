"""`if-unused` and `if-empty` protect what no Raft group of the queue knows about: readers, and delayed messages."""

import pytest

import amqp
import kit
from http_api import Api
from queue_kit import HOUR_MS, fill
from stomp_kit import logged_in, stomp_cluster


def is_refused(node, queue):
    with kit.connected(node) as connection:
        try:
            connection.call(1, "queue.delete", queue=queue, if_unused=True)
        except amqp.ChannelClosed as closed:
            return "in use" in str(closed)
    return False


def test_readers_on_any_node():
    """A reader of a stream or of replay copies keeps it from if-unused on every node and shard, until it has left"""
    with kit.cluster(settings={"shards": 2}) as cluster:
        first = cluster.nodes[0]
        Api(first).put("/policies/%2F/replay", {"pattern": "^bills$", "definition": {"replay-age": "1h"}})
        for queue, start in ("stream", "x-stream-offset"), ("bills", "x-replay-from"):
            fill(first, queue, [b"kept"])
            with kit.connected(first) as reader:
                reader.call(1, "basic.qos", prefetch_count=10)
                reader.call(1, "basic.consume", queue=queue, consumer_tag="reader", arguments={start: "next"})
                fill(first, queue, [b"later"])      # Its replication takes longer than the report about the reader.
                for node in cluster.nodes * 2:
                    assert is_refused(node, queue), f"{queue} through {node.name}"
                if queue == "bills":
                    reader.call(1, "basic.cancel", consumer_tag="reader")
                    reader.call(1, "queue.delete", queue=queue, if_unused=True)
        kit.wait_for("the stream is unused", lambda: not is_refused(cluster.nodes[1], "stream"))


def test_delayed_messages():
    """A queue is not empty, and an exchange is in use, while a delayed message waits for it"""
    with stomp_cluster() as cluster:
        node = cluster.nodes[0]
        client = logged_in(node)
        client.call("SEND", {"destination": "/queue/late", "AMQ_SCHEDULED_DELAY": HOUR_MS}, b"late")
        client.call("SEND", {"destination": "/queue/soon", "AMQ_SCHEDULED_DELAY": 1}, b"soon")
        assert "not empty" in Api(node).delete("/queues/%2F/late?if-empty=true", expect=400).json["reason"]
        with kit.connected(node) as connection:
            kit.wait_for("the message is due", lambda: kit.get(connection, "soon"))
            connection.call(1, "queue.delete", queue="soon", if_empty=True)
            for name in "holding", "idle":
                connection.call(1, "exchange.declare", exchange=name, type="x-delayed-message", durable=True,
                                arguments={"x-delayed-type": "direct"})
            kit.publish(connection, "key", [b"held"], exchange="holding", headers={"x-delay": HOUR_MS})
            connection.call(1, "exchange.delete", exchange="idle", if_unused=True)
            with pytest.raises(amqp.ChannelClosed, match="delayed messages"):
                connection.call(1, "exchange.delete", exchange="holding", if_unused=True)
        assert "delayed messages" in Api(node).delete("/exchanges/%2F/holding?if-unused=true", expect=400).json["reason"]
        client.close()
