"""Kafka's topic administration: names, partitions, configurations and retention."""

import concurrent.futures
import contextlib
import struct
import time

import kafka.admin
import pytest
from confluent_kafka import TIMESTAMP_CREATE_TIME, TIMESTAMP_LOG_APPEND_TIME, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, ConfigResource, NewPartitions
from kafka.protocol.admin import DescribeConfigsRequest

import kit
from http_api import Api
from kafka_kit import TIMEOUT, configuration, consumer, kafka_cluster, produce, read
from kafka_requests import TOPIC_EXISTS, TOPIC_RESOURCE, UNKNOWN_TOPIC, Connection
from stream_client import text

OUT_OF_RANGE, TOO_LARGE, INVALID_TOPIC, INVALID_PARTITIONS, INVALID_REPLICAS, INVALID_CONFIG, POLICY_VIOLATION = 1, 10, 17, 37, 38, 40, 44
INVALID_RECORD = 87
SET, DELETE, APPEND, SUBTRACT = range(4)
STREAM = {"durable": True, "arguments": {"x-queue-type": "stream"}}


def topics(client: Connection) -> dict[str, int]:
    return {name: len(partitions) for _, name, _, partitions in client.metadata().topics}


def described(client: Connection, topic: str, key: str) -> str:
    [(_, _, _, _, [entry])] = client.ask(DescribeConfigsRequest[2]([(TOPIC_RESOURCE, topic, [key])], True)).resources
    return str(entry[1])


def change(client: Connection, topic: str, key: str, operation: int, value: str = "") -> int:
    """Sends IncrementalAlterConfigs, which kafka-python lacks."""
    resource = struct.pack(">hhihib", 44, 0, 0, -1, 1, TOPIC_RESOURCE) + text(topic)
    response = client.exchange(resource + struct.pack(">i", 1) + text(key) + bytes([operation]) + text(value) + b"\0")
    return int.from_bytes(response[12:14], "big")


def test_lifecycle() -> None:
    """Topics are created, extended and deleted, names do not collide, and a refused request changes nothing"""
    with kafka_cluster(settings={"kafka.default_partitions": 2}) as cluster, Connection(cluster.kafka) as client:
        api = Api(cluster.nodes[0])
        api.put("/queues/%2F/taken-1", STREAM)
        api.put("/exchanges/%2F/fan", {"type": "fanout"})
        api.put("/stream/super-streams/%2F/regions", {"binding-keys": "eu,us"}, expect=204)
        api.put("/vhost-limits/%2F/max-queues", {"value": 20}, expect=204)
        assert [client.create(name, 3) for name in ("a", "a-0", "a", "taken-1")] == [0, 0, TOPIC_EXISTS, TOPIC_EXISTS]
        assert {client.create(name, 2) for name in ("", "a b", "x" * 250, "amq.x", "taken", "fan")} == {INVALID_TOPIC}
        assert [client.create("b", count) for count in (0, -2, 10001, 20)] == [INVALID_PARTITIONS] * 3 + [POLICY_VIOLATION]
        assert client.create("b", replicas=2) == INVALID_REPLICAS
        assert client.create("b", config={"cleanup.policy": "compress"}) == INVALID_CONFIG
        assert (client.create("b", dry=True), client.find("b")) == (0, UNKNOWN_TOPIC)
        assert [client.find(name, creates=True) for name in ("auto", "a b")] == [0, INVALID_TOPIC]
        assert [client.extend("a", count) for count in (2, 3, -1, 5)] == [INVALID_PARTITIONS] * 3 + [0]
        assert [client.extend(name, 3) for name in ("regions", "taken-1", "b")] == [0, INVALID_PARTITIONS, UNKNOWN_TOPIC]
        assert topics(client) == {"taken-1": 1, "regions": 3, "a": 5, "a-0": 3, "auto": 2}
        assert [client.produce("regions", partition) for partition in range(4)] == [0, 0, 0, UNKNOWN_TOPIC]
        assert [client.delete(name) for name in ("a-1", "a-0", "a-0")] == [UNKNOWN_TOPIC, 0, UNKNOWN_TOPIC]
        assert client.produce("a") == 0, "partition 0 of a has outlived the topic a-0"
        assert {client.delete(name) for name in topics(client)} == {0}
        kit.wait_for("no stream is left", lambda: not api.get("/queues"))


def test_retention() -> None:
    """An altered configuration deletes old records, overrides the policy, reaches new partitions, and ends with its topic"""
    with kafka_cluster() as cluster, Connection(cluster.kafka) as client:
        api = Api(cluster.nodes[0])
        api.put("/policies/%2F/day", {"pattern": "", "apply-to": "streams", "definition": {"max-age": "1D"}})
        assert client.create("t", config={"max.message.bytes": "1000"}) == 0
        assert (client.produce("t"), client.fetch("t"), described(client, "t", "retention.ms")) == (0, 0, "86400000")
        for key, value in ("retention.ms", "soon"), ("unknown", "1"), ("message.timestamp.type", "Now"):
            assert client.alter("t", {key: value}) == INVALID_CONFIG
        assert change(client, "t", "retention.ms", APPEND, "5") == INVALID_CONFIG
        assert (change(client, "t", "retention.ms", SET, " 500"), client.extend("t", 2)) == (0, 0)
        assert [client.produce("t", 1, value) for value in (b"x", bytes(2000))] == [0, TOO_LARGE]
        kit.wait_for("both records have expired", lambda: client.fetch("t") == client.fetch("t", 1) == OUT_OF_RANGE)
        assert (change(client, "t", "retention.ms", DELETE), described(client, "t", "retention.ms")) == (0, "86400000")
        assert (client.alter("t", {"retention.ms": "-1"}), client.produce("t", 1, bytes(2000))) == (0, 0)
        definitions = api.get("/definitions")
        assert (client.delete("t"), api.get("/parameters")) == (0, [])
        api.post("/definitions", definitions, expect=204)
        assert (topics(client), described(client, "t", "retention.ms")) == ({"t": 2}, "-1")


def test_cleanup_policy() -> None:
    """cleanup.policy is a list that reads back as it was given, and `compact` refuses null keys and switches all limits off"""
    with kafka_cluster() as cluster, Connection(cluster.kafka) as client:
        api, key = Api(cluster.nodes[0]), "cleanup.policy"
        assert client.create("t") == 0
        for operation, value, result in ((APPEND, "compact", "delete,compact"), (APPEND, "compact", "delete,compact"),
                                         (SUBTRACT, "delete", "compact"), (APPEND, "delete", "compact,delete"),
                                         (SUBTRACT, "delete,compact", ""), (SET, " Delete , compact", "delete,compact"),
                                         (DELETE, "", "delete")):
            assert (change(client, "t", key, operation, value), described(client, "t", key)) == (0, result)
        for config in {"min.cleanable.dirty.ratio": "1.5"}, {"min.compaction.lag.ms": "2", "max.compaction.lag.ms": "1"}:
            assert client.alter("t", config) == INVALID_CONFIG
        assert change(client, "t", "a.key.of.a.later.kafka", DELETE) == 0

        api.put("/policies/%2F/all", {"pattern": "", "apply-to": "streams", "definition": {"max-age": "1s"}})
        api.put("/operator-policies/%2F/all", {"pattern": "", "definition": {"max-length-bytes": 1}})
        assert client.create("kept", config={key: "compact", "retention.ms": "1", "segment.bytes": "14"}) == 0
        assert client.create("window", config={key: "compact,delete", "retention.ms": "2000"}) == 0
        assert described(client, "window", "segment.bytes") == str(64 << 20)
        for topic in "kept", "window":
            assert client.produce(topic) == INVALID_RECORD
            assert produce(cluster.kafka, topic, [{"key": name, "value": bytes(100_000)} for name in (b"", b"a", b"b")]) == [0, 1, 2]
        kit.wait_for("the window has expired", lambda: api.get("/queues/%2F/window-0")["messages"] == 0)
        assert [record.key() for record in read(cluster.kafka, "kept", 3)] == [b"", b"a", b"b"]


def test_timestamps() -> None:
    """LogAppendTime gives records the broker's time, which the producer learns and a search finds; CreateTime can have limits"""
    with kafka_cluster() as cluster, Connection(cluster.kafka) as client:
        now_ms, hour_ms, reports = int(time.time() * 1000), 3_600_000, []
        limits = {"message.timestamp.before.max.ms": str(2 * hour_ms), "message.timestamp.after.max.ms": str(hour_ms)}
        assert client.create("own", config=limits) == 0
        assert client.create("stamped", config={**limits, "message.timestamp.type": "LogAppendTime"}) == 0
        producer = Producer(configuration(cluster.kafka, enable_idempotence=True, compression_type="lz4"))
        for timestamp in 5, now_ms + 24 * hour_ms:
            producer.produce("stamped", bytes(1000), timestamp=timestamp, on_delivery=lambda _, sent: reports.append(sent.timestamp()))
        assert producer.flush(TIMEOUT) == 0
        assert [record.timestamp() for record in read(cluster.kafka, "stamped", 2, check_crcs=True)] == reports
        assert all(kind == TIMESTAMP_LOG_APPEND_TIME and abs(ms - now_ms) < hour_ms for kind, ms in reports)
        with consumer(cluster.kafka) as searcher:
            assert [searcher.offsets_for_times([TopicPartition("stamped", 0, ms)], TIMEOUT)[0].offset
                    for ms in (reports[0][1], reports[1][1] + 1)] == [0, -1]

        for timestamp in now_ms - 3 * hour_ms, now_ms + 2 * hour_ms:
            with pytest.raises(KafkaException) as refusal:
                produce(cluster.kafka, "own", [{"value": b"x", "timestamp": timestamp}])
            assert refusal.value.args[0].code() == KafkaError.INVALID_TIMESTAMP
        assert produce(cluster.kafka, "own", [{"value": b"x", "timestamp": now_ms - hour_ms}]) == [0]
        assert read(cluster.kafka, "own", 1)[0].timestamp() == (TIMESTAMP_CREATE_TIME, now_ms - hour_ms)


def test_default_retention() -> None:
    """A new topic and its later partitions get the default retention, which gives way to a policy and to the topic's own"""
    settings = {"kafka.default_retention_ms": 604_799_001, "kafka.default_retention_bytes": "1GB"}
    with kafka_cluster(settings=settings) as cluster, Connection(cluster.kafka) as client:
        api = Api(cluster.nodes[0])
        assert client.find("auto", creates=True) == client.extend("auto", 2) == 0
        assert [described(client, "auto", key) for key in ("retention.ms", "retention.bytes")] == ["604800000", "1000000000"]
        assert api.get("/queues/%2F/auto-1")["arguments"] == api.get("/queues/%2F/auto-0")["arguments"]
        assert client.create("own", config={"retention.ms": "-1"}) == client.create("table", config={"cleanup.policy": "compact"}) == 0
        assert described(client, "own", "retention.ms") == described(client, "table", "retention.ms") == "-1"
        assert (client.alter("own"), described(client, "own", "retention.ms")) == (0, "604800000")
        api.put("/policies/%2F/day", {"pattern": "", "apply-to": "streams", "definition": {"max-age": "1D"}})
        assert described(client, "auto", "retention.ms") == "86400000"


def test_concurrent_creation() -> None:
    """One of three creators on different nodes wins, and all of them then see its partitions"""
    with kafka_cluster(3) as cluster, concurrent.futures.ThreadPoolExecutor() as pool:
        def create(number: int) -> tuple[int, int, int]:
            with Connection(cluster.node(number).kafka) as client:
                return client.create("t", 4 * number), 4 * number, topics(client)["t"]
        results = sorted(pool.map(create, (1, 2, 3)))
        assert [error for error, _, _ in results] == [0, TOPIC_EXISTS, TOPIC_EXISTS]
        assert {seen for _, _, seen in results} == {results[0][1]}


@pytest.mark.long   # kafka-python has fixed timeouts of two seconds, which a busy machine can miss.
def test_admin_clients() -> None:
    """The administration clients of kafka-python and librdkafka see each other's changes"""
    with kafka_cluster() as cluster, contextlib.closing(kafka.admin.KafkaAdminClient(bootstrap_servers=cluster.kafka)) as python:
        python.create_topics([kafka.admin.NewTopic("t", 2, 1, topic_configs={"retention.bytes": "5000000"})])
        librdkafka = AdminClient(configuration(cluster.kafka))
        librdkafka.create_partitions([NewPartitions("t", 3)])["t"].result(TIMEOUT)
        topic, broker = ConfigResource("topic", "t"), ConfigResource("broker", str(python.describe_cluster()["controller_id"]))
        entries = librdkafka.describe_configs([topic])[topic].result(TIMEOUT)
        assert {key: entry.value for key, entry in entries.items() if not entry.is_default} == {"retention.bytes": "5000000"}
        assert librdkafka.describe_configs([broker])[broker].result(TIMEOUT)["num.partitions"].value == "1"
        assert len(python.describe_topics(["t"])[0]["partitions"]) == 3
        librdkafka.delete_topics(["t"])["t"].result(TIMEOUT)
        assert python.list_topics() == []
