"""Applications with Kafka's transactions give exact totals through kills of the application, kills of nodes and network partitions.

Two workers share the topic `orders` in the group `transform`. In one transaction, a worker copies some orders to both `debits` and
`credits`, and commits its offsets. It aborts every fifth transaction and reads those orders again. It prints `open` when only the end
of a transaction is missing, then waits for a line of input, and prints `committed` after a commit. No error may end it.
"""

import collections
import contextlib
import os
import subprocess
import sys
import tempfile
import threading
from collections.abc import Callable, Iterator
from typing import Any

import pytest
from confluent_kafka import OFFSET_BEGINNING, Producer, TopicPartition

import kafka_kit
import kit
import places
from cluster_kit import level_of
from http_api import Api
from kafka_kit import create_topic, java_command, kafka_cluster, produce, read
from namespaces import Namespaces
from ports import free_base_port
from release_kit import binary_of

PARTITIONS, WINDOW = 3, 60  # The window is the number of orders whose results are outstanding.
SETTINGS = {"kafka.initial_rebalance_delay_ms": 0, "shards": 1}
OUTPUTS = ("debits", "credits")


class Worker:
    """A process of the application."""

    def __init__(self, cluster: Any, command: list[Any], name: str) -> None:
        self.words, self.log, self.folder = [*command, cluster.kafka, name], cluster.dir / f"{name}.log", cluster.dir
        self.commits, self.holds, self.is_held = 0, False, False
        self.start()

    def start(self) -> None:
        with open(self.log, "ab") as errors:
            self.process: Any = subprocess.Popen(self.words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=errors, bufsize=0,
                                                 cwd=self.folder)
        self.reader = threading.Thread(target=self._read, daemon=True)
        self.reader.start()

    def _read(self) -> None:
        for line in self.process.stdout:
            if line == b"committed\n":
                self.commits += 1
            elif line == b"open\n" and self.holds:
                self.is_held = True
            elif line == b"open\n":
                self.release()

    def release(self) -> None:
        self.holds = self.is_held = False
        with contextlib.suppress(BrokenPipeError):
            self.process.stdin.write(b"\n")

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()
        self.reader.join()
        self.holds = self.is_held = False

    def close(self) -> None:
        self.kill()
        print(f"  -- {self.log.stem}\n{self.log.read_text()[-2000:]}")


class Application:
    """Sends orders, and reads the committed results."""

    def __init__(self, cluster: Any, command: list[Any], outputs: tuple[str, ...], stack: contextlib.ExitStack) -> None:
        for topic in "orders", *outputs:
            create_topic(cluster.kafka, topic, PARTITIONS)
        timeouts = {"socket_timeout_ms": 5000}
        self.producer = Producer(kafka_kit.configuration(cluster.kafka, enable_idempotence=True, request_timeout_ms=5000, **timeouts))
        self.reader = stack.enter_context(kafka_kit.consumer(cluster.kafka, "reader", isolation_level="read_committed", **timeouts))
        self.reader.assign([TopicPartition(topic, at, OFFSET_BEGINNING) for topic in outputs for at in range(PARTITIONS)])
        self.workers = [stack.enter_context(contextlib.closing(Worker(cluster, command, name))) for name in ("first", "second")]
        self.results: dict[str, list[Any]] = {topic: [] for topic in outputs}
        self.sent = 0

    def receive(self) -> None:
        for worker in self.workers:
            assert worker.process.poll() is None, f"{worker.log.stem} has exited"
        self.producer.poll(0)
        for record in self.reader.consume(1000, 0.02):
            assert not record.error(), record.error()
            self.results[record.topic()].append(record)

    def send(self, count: int) -> None:
        for number in range(self.sent, self.sent + count):
            self.producer.produce("orders", b"%d" % number, partition=number % PARTITIONS)
            self.sent += 1

    def run_until(self, what: str, condition: Callable[[], Any], window: int = WINDOW) -> None:
        def step() -> Any:
            self.receive()
            self.send(min(map(len, self.results.values())) + window - self.sent)
            return condition()
        kit.wait_for(what, step, 120, interval=0)

    def catch_up(self) -> None:
        """Sends new orders, and waits for all results."""
        self.send(WINDOW)
        self.run_until("all results", lambda: min(map(len, self.results.values())) >= self.sent, 0)

    def hold(self, worker: Worker) -> None:
        """Returns when the worker has stored all records of a transaction that it has not ended."""
        worker.holds = True

        def is_held() -> bool:
            self.send(PARTITIONS)
            return worker.is_held
        self.run_until(f"a transaction of {worker.log.stem}", is_held, 0)


@contextlib.contextmanager
def transforming(cluster: Any, library: str, protocol: str = "classic") -> Iterator[Application]:
    """Runs the workers during the block, and then checks that each order has exactly one result in each topic."""
    python = sys.executable if protocol == "classic" else kafka_kit.newer_python()
    command = java_command("KafkaTransform") if library == "java" else [python, kit.HERE / "clients" / "kafka_transform.py"]
    if protocol != "classic":
        command = ["env", f"GROUP_PROTOCOL={protocol}", *command]
    with contextlib.ExitStack() as stack:
        application = Application(cluster, command, OUTPUTS, stack)
        application.run_until("commits of both workers", lambda: all(worker.commits for worker in application.workers))
        yield application
        application.catch_up()
        shares = {at: len(range(at, application.sent, PARTITIONS)) for at in range(PARTITIONS)}
        kit.wait_for("the group's offsets", lambda: kafka_kit.committed(cluster.kafka, "transform", "orders", PARTITIONS) == shares)
        for topic, records in application.results.items():
            assert sorted(int(record.value()) for record in records) == list(range(application.sent)), f"the results in {topic}"
            assert count_stored(cluster, topic, "read_committed") == application.sent, f"the records of {topic}"
            assert count_stored(cluster, topic, "read_uncommitted") > application.sent, "no transaction was aborted"


def count_stored(cluster: Any, topic: str, isolation: str) -> int:
    settings = ["-X", "fetch.wait.max.ms=10", "-X", f"isolation.level={isolation}"]
    return len(kafka_kit.kcat(cluster.kafka, "-C", "-e", "-t", topic, *settings).split())


def kill_worker(application: Application, round_number: int) -> None:
    """In turn, the kill comes before the end of a transaction, and races with it."""
    worker = application.workers[round_number // 2 % 2]
    application.hold(worker)
    if round_number % 2:
        worker.release()
    worker.kill()
    worker.start()
    application.catch_up()


def kill_node(cluster: Any, application: Application, nodes: list[Any]) -> None:
    """The kill races with the end of a transaction."""
    application.hold(application.workers[0])
    application.workers[0].release()
    kit.kill(*nodes)
    if len(nodes) == 1:
        application.catch_up()
    kit.start(cluster, *nodes)
    application.catch_up()


@pytest.mark.limit(300)
def test_kills() -> None:
    """librdkafka's totals are exact after the kill of a worker with an open transaction, and that of a node during a commit"""
    with kafka_cluster(3, settings=SETTINGS) as cluster, transforming(cluster, "librdkafka") as application:
        kill_worker(application, 0)
        kill_node(cluster, application, [kit.wait_for("a leader", lambda: cluster.leader("debits-0"))])


@pytest.mark.long
@pytest.mark.limit(900)
@pytest.mark.parametrize("library", ["librdkafka", "java"])
def test_many_kills(library: str) -> None:
    """The totals are exact after four kills of workers, the kill of each node, and that of all nodes at once"""
    with kafka_cluster(3, settings=SETTINGS) as cluster, transforming(cluster, library) as application:
        for round_number, nodes in enumerate([*([node] for node in cluster.nodes), cluster.nodes]):
            kill_worker(application, round_number)
            kill_node(cluster, application, nodes)


def consumer_cluster() -> Any:
    """It has one address, as in the guide. A transactional producer of librdkafka 2.14 can hang if a broker leaves the list."""
    return kafka_cluster(3, haproxy=True, settings={**SETTINGS, "kafka.consumer_session_timeout_ms": 3000})


@pytest.mark.limit(300)
def test_consumer_protocol() -> None:
    """With group.protocol=consumer, the totals are exact after the kill of a member, and that of the coordinator's node"""
    with consumer_cluster() as cluster, transforming(cluster, "librdkafka", "consumer") as application:
        kill_worker(application, 0)
        group = Api(cluster.nodes[0]).get("/kafka/groups/%2F/transform")
        assert group["type"] == "consumer"
        kill_node(cluster, application, [node for node in cluster.nodes if node.name == group["node"]])


@pytest.mark.long
@pytest.mark.limit(900)
@pytest.mark.parametrize("library", ["librdkafka", "java"])
def test_consumer_protocol_with_many_kills(library: str) -> None:
    """With group.protocol=consumer, the totals are exact after four kills of members, the kill of each node, and that of all nodes"""
    with consumer_cluster() as cluster, transforming(cluster, library, "consumer") as application:
        for round_number, nodes in enumerate([*([node] for node in cluster.nodes), cluster.nodes]):
            kill_worker(application, round_number)
            kill_node(cluster, application, nodes)


@contextlib.contextmanager
def partitionable_cluster() -> Iterator[tuple[Any, Namespaces]]:
    if os.getuid() != 0:
        pytest.skip("network partitions need namespaces, which need root")
    network = Namespaces(3)
    settings = {key: str(value) for key, value in {**SETTINGS, "cluster.groups": 3, "loopback_users.guest": "false"}.items()}
    with contextlib.ExitStack() as stack:
        network.open()
        stack.callback(network.close)
        cluster = places.Cluster.create(tempfile.mkdtemp(), base_port=free_base_port(), haproxy=False, binary=kit.binary(),
                                        settings=settings, hosts=network.hosts, netns=network.names)
        stack.callback(cluster.stop)
        stack.enter_context(kit.explained(cluster))
        kafka_kit.serve(cluster)
        kit.start(cluster, *cluster.nodes)
        yield cluster, network


@pytest.mark.long
@pytest.mark.limit(900)
@pytest.mark.parametrize("library", ["librdkafka", "java"])
def test_network_partitions(library: str) -> None:
    """The totals are exact if each node in turn is cut off before a commit, and returns during a later transaction"""
    with partitionable_cluster() as (cluster, network), transforming(cluster, library) as application:
        worker = application.workers[0]
        for node in cluster.nodes:
            application.hold(worker)
            network.isolate(node.number)
            worker.release()
            application.catch_up()
            application.hold(worker)
            network.heal()
            kit.wait_for("the node has returned", lambda node=node: node.get("/health/ready", kit.PATIENCE)[0] == 200, 60)
            worker.kill()   # A request that the node has kept must not have committed this transaction in part.
            worker.start()
            application.catch_up()


@pytest.mark.long
@pytest.mark.limit(900)
def test_kafka_streams() -> None:
    """Kafka Streams with exactly_once_v2 counts each record once through kills of its processes and of nodes"""
    command = java_command("KafkaCount", "org.apache.kafka.streams.KafkaStreams")
    with kafka_cluster(3, settings=SETTINGS) as cluster, contextlib.ExitStack() as stack:
        application = Application(cluster, command, ("counts",), stack)

        def counts() -> dict[bytes, int]:
            return {record.key(): int(record.value()) for record in application.results["counts"]}

        def count_more() -> None:
            """Returns while further orders are being counted."""
            before = application.sent

            def has_advanced() -> bool:
                application.send(PARTITIONS)
                return sum(counts().values()) > before
            application.run_until("new counts", has_advanced, 0)
        for round_number, node in enumerate(cluster.nodes):
            count_more()
            application.workers[round_number % 2].kill()
            application.workers[round_number % 2].start()
            count_more()
            kit.kill_and_start(cluster, node)
        expected = collections.Counter(b"%d" % (number % 10) for number in range(application.sent))
        application.run_until("all counts", lambda: sum(counts().values()) >= application.sent, 0)
        assert counts() == expected


@pytest.mark.extended
@pytest.mark.limit(600)
@pytest.mark.parametrize("release", ["a0778a49f", pytest.param("d3352f2d", marks=pytest.mark.long)])
def test_topics_of_a_release(release: str) -> None:
    """The records and offsets of a release stay as they are, and its topic takes transactions after the upgrade"""
    with places.prepared_cluster(1, False, "balance", binary_of(release), {"cluster.groups": "3"}) as cluster, kit.explained(cluster):
        kafka_kit.serve(cluster)
        kit.start(cluster, *cluster.nodes)
        create_topic(cluster.kafka, "orders", 2)
        produce(cluster.kafka, "orders", kafka_kit.RECORDS, compression_type="zstd")
        kafka_kit.commit(cluster.kafka, "billing", "orders", {0: 4})
        old_level, cluster.binary = level_of(cluster), str(kit.binary())
        kit.restart(cluster, cluster.nodes[0])
        kit.wait_for("the new feature level", lambda: level_of(cluster) > old_level)
        assert kafka_kit.committed(cluster.kafka, "billing", "orders", 2) == {0: 4}

        producer = Producer(kafka_kit.configuration(cluster.kafka, transactional_id="upgraded"))
        producer.init_transactions(kafka_kit.TIMEOUT)
        with kafka_kit.consumer(cluster.kafka, "billing") as member:
            for value, offset, end in (b"aborted", 9, producer.abort_transaction), (b"committed", 7, producer.commit_transaction):
                producer.begin_transaction()
                for partition in 0, 1:
                    producer.produce("orders", value, partition=partition)
                offsets = [TopicPartition("orders", 0, offset)]
                producer.send_offsets_to_transaction(offsets, member.consumer_group_metadata(), kafka_kit.TIMEOUT)
                assert producer.flush(kafka_kit.TIMEOUT) == 0
                end(kafka_kit.TIMEOUT)
        *old, new = read(cluster.kafka, "orders", len(kafka_kit.RECORDS) + 1)
        assert (kafka_kit.fields(old), [record.offset() for record in old]) == (kafka_kit.RECORDS, list(range(len(old))))
        assert [record.value() for record in (new, *read(cluster.kafka, "orders", 1, 1))] == [b"committed"] * 2
        assert kafka_kit.committed(cluster.kafka, "billing", "orders", 2) == {0: 7}
