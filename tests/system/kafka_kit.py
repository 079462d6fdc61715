"""What the tests of Kafka's protocol share: a cluster with Kafka listeners, and short forms for librdkafka and kcat.

An `address` is a value for bootstrap.servers. Keyword settings are librdkafka's, with underscores in place of dots.
"""

import contextlib
import os
import subprocess
from collections.abc import Iterable, Iterator
from typing import Any

import confluent_kafka
from confluent_kafka import TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

import kit
import places
from ports import free_base_port
from program_kit import environment

TIMEOUT = 2 * kit.PATIENCE
GAP_MIN = 1 << 32
JAVA_LIBRARIES = places.ROOT / "build" / "kafka-java"    # from ha/setup test
# Only Kafka's own format has binary keys, null values and repeated headers.
RECORDS = [{"key": [None, b"", b"\xff\0"][at % 3], "value": None if at == 5 else b"%d" % at * 200, "timestamp": 1_700_000_000_123 - at,
            "headers": [("twice", b"a"), ("twice", b"\xfe"), ("null", None)]} for at in range(10)]


def serve(cluster: Any) -> None:
    """Opens Kafka listeners from the next start. `cluster.kafka` is the address of HAProxy or of all nodes, and `node.kafka` of one."""
    cluster.serve_kafka(free_base_port())
    cluster.kafka = ",".join(f"{host}:{port}" for host, port in cluster.kafka_addresses())
    for node in cluster.nodes:
        node.kafka = f"{node.host}:{node.kafka_port}"


@contextlib.contextmanager
def kafka_cluster(nodes: int = 1, haproxy: bool = False, settings: dict[str, Any] | None = None) -> Iterator[Any]:
    """A started cluster, as from `ha/cluster up --kafka`, with the addresses that serve() describes."""
    merged = {key: str(value) for key, value in {"cluster.groups": 3, **(settings or {})}.items()}
    timeout = kit.READY_TIMEOUT * kit.busyness()
    with places.prepared_cluster(nodes, haproxy, "balance", kit.binary(), merged) as cluster, kit.explained(cluster):
        serve(cluster)
        kit.start(cluster, *cluster.nodes, timeout=timeout)
        if haproxy:
            cluster.start_haproxy()
            cluster.wait_haproxy(timeout)
        yield cluster


def configuration(address: str, **settings: Any) -> dict[str, Any]:
    return {"bootstrap.servers": address, "reconnect.backoff.max.ms": 500,
            **{key.replace("_", "."): value for key, value in settings.items()}}


def login(user: str, password: str) -> dict[str, Any]:
    """Returns the settings for SASL PLAIN."""
    return {"security_protocol": "SASL_PLAINTEXT", "sasl_mechanism": "PLAIN", "sasl_username": user, "sasl_password": password}


def create_topic(address: str, topic: str, partitions: int = 1, config: dict[str, str] | None = None, **settings: Any) -> None:
    admin = AdminClient(configuration(address, **settings))
    admin.create_topics([NewTopic(topic, partitions, -1, config=config or {})], operation_timeout=kit.PATIENCE)[topic].result()


def produce(address: str, topic: str, records: Iterable[bytes | dict[str, Any]], partition: int = 0, **settings: Any) -> list[int]:
    """Returns the offsets, or raises KafkaException. A record is a value, or the arguments of Producer.produce()."""
    producer = confluent_kafka.Producer(configuration(address, **{"enable_idempotence": True, **settings}))
    reports: list[tuple[Any, Any]] = []
    producer.list_topics(topic, TIMEOUT)    # Otherwise librdkafka can wait a second before it looks the topic up.
    for record in records:
        fields = record if isinstance(record, dict) else {"value": record}
        producer.produce(topic, **{"partition": partition, **fields}, on_delivery=lambda error, message: reports.append((error, message)))
    assert producer.flush(TIMEOUT) == 0, "records without a reply"
    for error, _ in reports:
        if error:
            raise confluent_kafka.KafkaException(error)
    return [message.offset() for _, message in reports]


def consumer(address: str, group: str = "test", **settings: Any) -> contextlib.closing[Any]:
    """A consumer for a `with` statement. It starts at the earliest offset, and commits only when told to."""
    defaults = {"group_id": group, "auto_offset_reset": "earliest", "enable_auto_commit": False, "fetch_wait_max_ms": 100}
    return contextlib.closing(confluent_kafka.Consumer(configuration(address, **{**defaults, **settings})))


def take(client: Any, count: int) -> list[Any]:
    """Returns the consumer's next `count` messages, or raises KafkaException."""
    messages: list[Any] = []

    def has_all() -> bool:
        for message in client.consume(count - len(messages), 0.2):
            if message.error():
                raise confluent_kafka.KafkaException(message.error())
            messages.append(message)
        return len(messages) == count
    kit.wait_for(f"{count} records", has_all, interval=0)
    return messages


def read(address: str, topic: str, count: int, partition: int = 0, offset: int = confluent_kafka.OFFSET_BEGINNING,
         **settings: Any) -> list[Any]:
    """Returns `count` messages of one partition, without joining a group."""
    with consumer(address, **settings) as client:
        client.assign([TopicPartition(topic, partition, offset)])
        return take(client, count)


def commit(address: str, group: str, topic: str, offsets: dict[int, int], **settings: Any) -> None:
    """Stores offsets, by partition, for a group that has no members."""
    with consumer(address, group, **settings) as client:
        replies = client.commit(offsets=[TopicPartition(topic, *pair) for pair in offsets.items()], asynchronous=False)
        assert not any(reply.error for reply in replies), replies


def committed(address: str, group: str, topic: str, partitions: int = 1, **settings: Any) -> dict[int, int]:
    """Returns the offsets that the group has, by partition."""
    with consumer(address, group, **settings) as client:
        replies = client.committed([TopicPartition(topic, partition) for partition in range(partitions)], TIMEOUT)
        return {reply.partition: reply.offset for reply in replies if reply.offset >= 0}


def delete_records(address: str, before: int) -> None:
    """Deletes records from partition 0 of `orders`. Neither Python client has this request."""
    script = """const admin = new (require("kafkajs").Kafka)({brokers: [process.argv[1]], connectionTimeout: 30000}).admin();
        admin.connect().then(() => admin.fetchTopicOffsets("orders"))
            .then(() => admin.deleteTopicRecords({topic: "orders", partitions: [{partition: 0, offset: process.argv[2]}]}))
            .then(() => admin.disconnect());"""
    subprocess.run(["node", "-e", script, address, str(before)], env=environment(), check=True)


def kcat(address: str, *arguments: str, text: str = "") -> str:
    """Runs kcat with `text` as its input, and returns its output. It must succeed."""
    done = subprocess.run(["kcat", "-b", address, "-m", str(TIMEOUT), *arguments], input=text, text=True, capture_output=True)
    assert done.returncode == 0, done.stderr
    return done.stdout


def newer_python() -> str:
    """Returns a Python whose librdkafka has the consumer protocol, or skips the test."""
    python = places.ROOT / "build" / "librdkafka" / "bin" / "python"
    if not python.exists():
        raise kit.Skip("a current librdkafka is missing; run ha/setup test with micromamba")
    return str(python)


def java_command(program: str, needed_class: str = "org.apache.kafka.clients.producer.KafkaProducer") -> list[str]:
    """Returns the command that runs a Java program in clients/, or skips the test. KAFKA_CLASSPATH can name other libraries."""
    classes = os.environ.get("KAFKA_CLASSPATH") or ":".join(map(str, sorted(JAVA_LIBRARIES.glob("*.jar"))))
    if not classes or subprocess.run(["javap", "-cp", classes, needed_class], capture_output=True).returncode:
        raise kit.Skip(f"{needed_class} is missing; run ha/setup test with access to Maven's repository, or set KAFKA_CLASSPATH")
    return ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", classes, str(kit.HERE / "clients" / f"{program}.java")]


def fields(messages: list[Any]) -> list[dict[str, Any]]:
    return [{"key": one.key(), "value": one.value(), "timestamp": one.timestamp()[1], "headers": one.headers()} for one in messages]
