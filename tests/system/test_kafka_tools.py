"""What Kafka's tools and lag monitors ask for."""

from typing import Any

from confluent_kafka import TopicPartition

import kit
from ctl_kit import Ctl
from http_api import Api
from kafka_flexible import ask
from kafka_kit import consumer, create_topic, delete_records, kafka_cluster, produce
from kafka_requests import Connection

INVALID_TOPIC, UNSUPPORTED_VERSION, INVALID_PATTERN = 17, 35, 128
EARLIEST_LOCAL, LATEST_TIERED, EARLIEST_PENDING_UPLOAD = -4, -5, -6


def test_internal_topics() -> None:
    """Kafka's internal topics cannot be created, but one that exists remains an ordinary topic"""
    def described(topic: str) -> Any:
        return ask(client, "Metadata", topics=[{"name": topic}], creates=True)["topics"][0]["error"]

    with kafka_cluster() as cluster, Connection(cluster.kafka) as client:
        api = Api(cluster.nodes[0])
        for topic in "__consumer_offsets", "__transaction_state":
            assert described(topic) == client.create(topic) == INVALID_TOPIC
        assert api.get("/queues") == []
        api.put("/exchanges/%2F/__consumer_offsets", {"type": "direct", "durable": True, "arguments": {"x-super-stream": True}})
        api.put("/queues/%2F/__consumer_offsets-0", {"durable": True, "arguments": {"x-queue-type": "stream"}})
        api.post("/bindings/%2F/e/__consumer_offsets/q/__consumer_offsets-0",
                 {"routing_key": "0", "arguments": {"x-stream-partition-order": 0}}, expect=201)
        assert described("__consumer_offsets") == client.produce("__consumer_offsets") == client.fetch("__consumer_offsets") == 0
        assert client.delete("__consumer_offsets") == 0
        assert described("__consumer_offsets") == INVALID_TOPIC


def test_offsets_of_tiered_storage() -> None:
    """The earliest local offset is the earliest one, and no offset is tiered"""
    def listed(request: str, time: int) -> Any:
        found = ask(client, request, topics=[{"name": "t", "partitions": [{"time": time}]}])["topics"][0]["partitions"][0]
        return found["error"], found["offset"]

    with kafka_cluster() as cluster, Connection(cluster.kafka) as client:
        produce(cluster.kafka, "t", [b"x"] * 3)
        ask(client, "DeleteRecords", topics=[{"name": "t", "partitions": [{"offset": 2}]}], timeout=600_000)
        assert listed("ListOffsets 11", EARLIEST_LOCAL) == (0, 2)
        assert listed("ListOffsets 11", LATEST_TIERED) == listed("ListOffsets 11", EARLIEST_PENDING_UPLOAD) == (0, -1)
        assert listed("ListOffsets", EARLIEST_LOCAL) == listed("ListOffsets 11", -7) == (UNSUPPORTED_VERSION, -1)


def test_transactions_by_pattern() -> None:
    """A pattern selects the transactional IDs that it matches as a whole"""
    def listed(pattern: str | None) -> Any:
        reply = ask(client, "ListTransactions 2", duration=-1, pattern=pattern)
        return reply["error"] or sorted(one["name"] for one in reply["found"])

    with kafka_cluster() as cluster, Connection(cluster.kafka) as client:
        names = ["bill", "billing-1", "billing-é", "old-billing-2"]
        for name in names:
            assert ask(client, "InitProducerId", name=name, timeout=1000, id=-1, epoch=-1)["error"] == 0
        assert listed(None) == listed("") == names
        assert listed("billing-.") == ["billing-1", "billing-é"]
        assert listed("bill|billing-1") == ["bill", "billing-1"]
        assert listed("(") == INVALID_PATTERN


def test_lag_before_the_first_commit() -> None:
    """An assigned partition without a commit has a lag from its first record on, in the API, warrenctl and the metrics"""
    with kafka_cluster() as cluster:
        node, = cluster.nodes
        api, path = Api(node), "/kafka/groups/%2F/stuck"
        create_topic(cluster.kafka, "orders", 3)
        produce(cluster.kafka, "orders", [{"value": b"x", "partition": at // 10} for at in range(13)])
        delete_records(cluster.kafka, 4)
        with consumer(cluster.kafka, "stuck", enable_auto_commit=False) as member:
            member.subscribe(["orders"])
            kit.wait_for("the member's first record", lambda: member.poll(0.2))
            group = kit.wait_for("a lag in seconds", lambda: (found := api.get(path))["lag_seconds"] and found)
            rows = sorted((row["partition"], row["offset"], row["lag"], row["lag_seconds"] > 0) for row in group["offsets"])
            assert (group["lag"], group["topics"]) == (9, {"orders": 9})
            assert (group["lag_is_upper_bound"], group["committed_lag_seconds"]) == (True, 0)
            assert rows == [(0, None, 6, True), (1, None, 3, True), (2, None, 0, False)]
            assert [one["lag"] for one in Ctl(node.http_port).json("list_kafka_groups")] == [9]
            assert sorted(one["lag"] for one in Ctl(node.http_port).json("list_kafka_offsets")) == [0, 3, 6]
            for listing in "list_kafka_groups", "list_kafka_offsets":
                Ctl(node.http_port)(listing, says="The lag is an upper bound for: stuck.")
            metrics, labels = node.get("/metrics", timeout=kit.PATIENCE)[1].decode(), 'vhost="/",consumer_group="stuck"'
            assert f'warren_kafka_group_lag{{{labels},topic="orders"}} 9\n' in metrics
            assert float(metrics.partition(f"warren_kafka_group_lag_seconds{{{labels}}}")[2].split()[0]) > 0
            member.commit(offsets=[TopicPartition("orders", 0, 10)], asynchronous=False)
            assert api.get(path)["lag"] == 3
            assert float(metrics.partition(f"warren_kafka_group_committed_lag_seconds{{{labels}}}")[2].split()[0]) == 0
            member.commit(offsets=[TopicPartition("orders", 1, 1)], asynchronous=False)
            group = kit.wait_for("a lag in seconds", lambda: (found := api.get(path))["committed_lag_seconds"] and found)
            assert (group["lag"], group["lag_is_upper_bound"], group["lag_seconds"]) == (2, False, group["committed_lag_seconds"])
