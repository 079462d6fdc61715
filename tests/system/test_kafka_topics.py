"""Kafka's topic administration: names, partitions, configurations and retention."""

import concurrent.futures
import contextlib
import struct

import kafka.admin
import pytest
from confluent_kafka.admin import AdminClient, ConfigResource, NewPartitions
from kafka.protocol.admin import DescribeConfigsRequest

import kit
from http_api import Api
from kafka_kit import TIMEOUT, configuration, kafka_cluster
from kafka_requests import TOPIC_EXISTS, TOPIC_RESOURCE, UNKNOWN_TOPIC, Connection
from stream_client import text

OUT_OF_RANGE, TOO_LARGE, INVALID_TOPIC, INVALID_PARTITIONS, INVALID_REPLICAS, INVALID_CONFIG, POLICY_VIOLATION = 1, 10, 17, 37, 38, 40, 44
SET, DELETE, APPEND = range(3)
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
        assert client.create("b", config={"cleanup.policy": "compact"}) == INVALID_CONFIG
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
        for key, value in ("retention.ms", "soon"), ("unknown", "1"), ("message.timestamp.type", "LogAppendTime"):
            assert client.alter("t", {key: value}) == INVALID_CONFIG
        assert change(client, "t", "cleanup.policy", APPEND, "compact") == INVALID_CONFIG
        assert (change(client, "t", "retention.ms", SET, " 500"), client.extend("t", 2)) == (0, 0)
        assert [client.produce("t", 1, value) for value in (b"x", bytes(2000))] == [0, TOO_LARGE]
        kit.wait_for("both records have expired", lambda: client.fetch("t") == client.fetch("t", 1) == OUT_OF_RANGE)
        assert (change(client, "t", "retention.ms", DELETE), described(client, "t", "retention.ms")) == (0, "86400000")
        assert (client.alter("t", {"retention.ms": "-1"}), client.produce("t", 1, bytes(2000))) == (0, 0)
        definitions = api.get("/definitions")
        assert (client.delete("t"), api.get("/parameters")) == (0, [])
        api.post("/definitions", definitions, expect=204)
        assert (topics(client), described(client, "t", "retention.ms")) == ({"t": 2}, "-1")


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
