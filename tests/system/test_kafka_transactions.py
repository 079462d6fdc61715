"""Kafka's transactions, with librdkafka and with single requests."""

import json
import struct
import subprocess
from typing import Any

import confluent_kafka
import pytest
from confluent_kafka import KafkaError, KafkaException, TopicPartition
from kafka.record.default_records import DefaultRecordBatchBuilder

import backup_kit
import kafka_kit
import kit
import object_stores
from archive_kit import now, start_archive
from cluster_kit import try_force, wait_for_saved_cluster_id
from compaction_kit import EAGER, wait_for_length
from ctl_kit import DATA, Ctl
from http_api import Api
from kafka_flexible import ask
from kafka_kit import TIMEOUT
from kafka_requests import Connection
from link_kit import set_shovel
from program_kit import SCRIPTS, browse, running, wait_for_output
from protocol_kit import paired_sites, read_stream, read_with_pika, serving_stream
from queue_kit import STREAM
from standby_kit import wait_caught_up

PARTITIONS = 3
EPOCHS = 32767
LOADING, OLD_EPOCH, CONCURRENT, ID_REFUSED, UNSTABLE, FENCED, ID_NOT_FOUND, ABORTABLE = 14, 47, 51, 53, 88, 90, 105, 120
UNKNOWN_OUTCOME, NOT_COMMITTED, UNKNOWN_TO_LIBRDKAFKA = -1, 48, 48


def transactional(address: str, name: str = "billing", **settings: Any) -> Any:
    producer = confluent_kafka.Producer(kafka_kit.configuration(address, transactional_id=name, linger_ms=0, **settings))
    producer.init_transactions(TIMEOUT)
    producer.list_topics("in", TIMEOUT)
    return producer


def write(producer: Any, value: bytes, topic: str = "in", partitions: int = PARTITIONS) -> None:
    """Begins a transaction, and stores the value in each partition."""
    producer.begin_transaction()
    for partition in range(partitions):
        producer.produce(topic, value, b"key", partition)
    assert producer.flush(TIMEOUT) == 0


def send_offset(producer: Any, address: str, offset: int) -> None:
    with kafka_kit.consumer(address, "workers") as member:
        producer.send_offsets_to_transaction([TopicPartition("in", 0, offset)], member.consumer_group_metadata(), TIMEOUT)


def values(address: str, partition: int, topic: str = "in", **settings: Any) -> list[bytes]:
    """Reads up to the end that the isolation level allows."""
    found = []
    with kafka_kit.consumer(address, enable_partition_eof=True, fetch_wait_max_ms=10, **settings) as client:
        client.assign([TopicPartition(topic, partition, confluent_kafka.OFFSET_BEGINNING)])
        while not (message := client.poll(TIMEOUT)).error():
            found.append(message.value())
        assert message.error().code() == KafkaError._PARTITION_EOF
    return found


def wait_for_values(address: str, expected: list[bytes], topic: str = "in", partitions: int = PARTITIONS) -> None:
    for partition in range(partitions):
        kit.wait_for(f"{expected} in partition {partition}", lambda: values(address, partition, topic) == expected)


def check_fenced(producer: Any) -> None:
    with pytest.raises(KafkaException) as failure:
        producer.commit_transaction(TIMEOUT)
    assert failure.value.args[0].code() == KafkaError._FENCED


def test_commit_abort_and_fencing() -> None:
    """Readers get only committed transactions and offsets, also after a new instance, a timeout and a restart"""
    with kafka_kit.kafka_cluster() as cluster:
        node, = cluster.nodes
        kafka_kit.create_topic(node.kafka, "in", PARTITIONS)
        producer = transactional(node.kafka)
        write(producer, b"first")
        send_offset(producer, node.kafka, 1)
        producer.commit_transaction(TIMEOUT)
        write(producer, b"aborted")
        send_offset(producer, node.kafka, 2)
        producer.abort_transaction(TIMEOUT)
        wait_for_values(node.kafka, [b"first"])
        assert kafka_kit.committed(node.kafka, "workers", "in") == {0: 1}

        write(producer, b"open")
        send_offset(producer, node.kafka, 3)
        kafka_kit.produce(node.kafka, "in", [b"plain"])
        kit.kill_and_start(cluster, node)
        assert values(node.kafka, 0) == [b"first"]
        assert values(node.kafka, 0, isolation_level="read_uncommitted") == [b"first", b"aborted", b"open", b"plain"]
        successor = transactional(node.kafka, transaction_timeout_ms=1000)
        check_fenced(producer)
        assert values(node.kafka, 0) == [b"first", b"plain"]
        assert kafka_kit.committed(node.kafka, "workers", "in") == {0: 1}

        successor.begin_transaction()
        successor.produce("in", b"too slow", partition=0)
        successor.flush(TIMEOUT)
        kafka_kit.produce(node.kafka, "in", [b"last"])
        wait_for_values(node.kafka, [b"first", b"plain", b"last"], partitions=1)


class Producer:
    """A producer that gets a new epoch with each transaction, like Kafka's Java client from version 4.0 on."""

    def __init__(self, client: Connection, name: str = "billing", timeout_ms: int = 600_000) -> None:
        reply = ask(client, "InitProducerId", name=name, timeout=timeout_ms, id=-1, epoch=-1)
        assert reply["error"] == 0
        self.client, self.sequence = client, 0
        self.identity = {"name": name, "id": reply["id"], "epoch": reply["epoch"]}

    def produce(self, value: bytes | None, key: bytes = b"key") -> Any:
        batch = DefaultRecordBatchBuilder(2, 0, True, self.identity["id"], self.identity["epoch"], self.sequence, 1 << 20)
        batch.append(0, None, key, value, [])
        self.sequence += 1
        topics = [{"name": "in", "partitions": [{"records": batch.build()}]}]
        reply = ask(self.client, "Produce", name=self.identity["name"], acks=-1, timeout=100_000, topics=topics)
        return reply["topics"][0]["partitions"][0]["error"]

    def end(self, commits: bool) -> Any:
        reply = ask(self.client, "EndTxn", **self.identity, commits=commits)
        if not reply["error"]:
            self.identity, self.sequence = {**self.identity, "id": reply["id"], "epoch": reply["epoch"]}, 0
        return reply["error"]

    def transact(self, value: bytes | None, commits: bool, key: bytes = b"key") -> None:
        assert (self.produce(value, key), self.end(commits)) == (0, 0)


def fill(address: str, client: Connection) -> Producer:
    """Leaves `committed` visible, and `plain` behind an open transaction."""
    producer = Producer(client)
    producer.transact(b"aborted", False)
    producer.transact(b"committed", True)
    assert producer.produce(b"open") == client.produce("in", value=b"plain") == 0
    wait_for_values(address, [b"committed"], partitions=1)
    return producer


def test_other_readers_and_operators() -> None:
    """Other protocols, shovels and browsing skip open and aborted records, and operators see and abort a transaction"""
    with serving_stream() as node, Connection(node.kafka) as client, kit.connected(node) as connection:
        producer, api, ctl = fill(node.kafka, client), Api(node), Ctl(node.http_port)
        kit.declare(connection, "out", arguments=STREAM)
        set_shovel(api, "copy", dest_uri="amqp://", src_consumer_args={"x-stream-offset": "first"})
        assert ctl.column("payload", "--queue", "in") == ["committed"]
        assert [record["offset"] for record in api.get("/kafka/topics/%2F/in/partitions/0/records")["records"]] == [1]

        listed, = ctl.json("list_kafka_transactions")
        assert (listed["name"], listed["timeout_ms"], listed["streams"]) == ("billing", 600_000, ["in"])
        assert kit.metric(node, "warren_kafka_transactions_open") == 1
        kit.wait_for("its age", lambda: kit.metric(node, "warren_kafka_transaction_oldest_seconds") >= 1)
        assert ask(client, "ListTransactions", states=["Ongoing"], duration=1)["found"] == [
            {"name": "billing", "id": producer.identity["id"], "state": "Ongoing"}]
        described, missing = ask(client, "DescribeTransactions", names=["billing", "other"])["found"]
        assert (described["epoch"], described["topics"], missing["error"]) == (2, [{"name": "in", "partitions": [0]}], ID_NOT_FOUND)
        active, = ask(client, "DescribeProducers", topics=[{"name": "in", "partitions": [0]}])["topics"][0]["partitions"][0]["producers"]
        assert (active["id"], active["first"]) == (producer.identity["id"], 2)

        api.delete("/kafka/transactions/%2F/billing?serial=1", expect=404)
        ctl("abort_kafka_transaction", "billing")
        ctl("abort_kafka_transaction", "billing", code=DATA, says="no open transaction")
        expected = [b"committed", b"plain"]
        assert [body for _, body in read_with_pika(node, 2)] == expected
        assert read_stream(node, 2, 0) == [(1, b"committed"), (3, b"plain")]
        assert producer.produce(b"late") == OLD_EPOCH
        wait_for_values(node.kafka, expected, "out", 1)
        kit.declare(connection, "once")
        set_shovel(api, "once", dest_uri="amqp://", dest_queue="once", src_consumer_args={"x-stream-offset": "first"},
                   src_delete_after="queue-length")
        kit.wait_for("the shovel's end", lambda: api("GET", "/parameters/shovel/%2F/once").status == 404)
        assert kit.bodies_of(kit.consume(connection, "once", 2)) == expected
        kit.declare(connection, "replayed")
        api.post("/queues/%2F/in/actions", {"action": "replay", "to": "replayed", "id": "test"})
        assert kit.bodies_of(kit.consume(connection, "replayed", 2)) == expected


def test_epochs_offsets_and_permissions() -> None:
    """A delayed request cannot reach the next transaction, an open one makes offsets unstable, and an ID needs its permission"""
    with serving_stream() as node, Connection(node.kafka) as client, Connection(node.kafka) as other_user:
        assert b"transaction.version" in client.exchange(struct.pack(">hhihx", 18, 3, 0, -1) + b"\2a\2b\0")
        producer = Producer(client)
        delayed = producer.identity
        producer.transact(b"aborted", False)
        offsets = {**producer.identity, "group": "workers", "generation": -1, "topics": [{"name": "in", "partitions": [{"offset": 1}]}]}
        kit.wait_for("the commit", lambda: not ask(client, "TxnOffsetCommit", **offsets)["topics"][0]["partitions"][0]["error"])
        assert producer.produce(b"committed") == ask(client, "EndTxn", **delayed, commits=False)["error"] == 0
        assert ask(client, "EndTxn", **delayed, commits=True)["error"] == NOT_COMMITTED
        groups = [{"name": "workers", "topics": [{"name": "in", "partitions": [0]}]}]
        for stable, error in (True, UNSTABLE), (False, 0):
            fetched = ask(client, "OffsetFetch", groups=groups, stable=stable)["groups"][0]["topics"][0]["partitions"][0]
            assert (fetched["offset"], fetched["error"]) == (-1, error)

        api = Api(node)
        api.put("/users/other", {"password": "secret", "tags": ""})
        api.put("/vhosts/tenant")
        api.put("/permissions/%2F/other", {"configure": "", "write": "^in$", "read": ".*"})
        api.put("/permissions/tenant/other", {"configure": "", "write": ".*", "read": ""})
        assert other_user.log_in("other", "secret") == 0
        assert "write permission" in ask(other_user, "FindCoordinator", type=1, keys=["billing"])["found"][0]["message"]
        assert ask(other_user, "InitProducerId", name="billing", timeout=1000, id=-1, epoch=-1)["error"] == ID_REFUSED
        assert ask(other_user, "EndTxn", **producer.identity, commits=False)["error"] == ID_REFUSED
        assert ask(other_user, "ListTransactions", duration=-1)["found"] == []
        with Connection(node.kafka) as tenant:
            assert tenant.log_in("tenant:other", "secret") == 0
            assert Producer(tenant).identity["epoch"] == 0
        assert producer.end(True) == 0
        wait_for_values(node.kafka, [b"committed"], partitions=1)
        assert kafka_kit.committed(node.kafka, "workers", "in") == {0: 1}


def test_late_requests_within_an_epoch() -> None:
    """Without an epoch for each transaction, late offsets and a late EndTxn do not reach a later one unless they are repeated"""
    with serving_stream() as node, Connection(node.kafka) as client, Connection(node.kafka) as former, Connection(node.kafka) as new:
        identity = Producer(client).identity

        def begin() -> None:
            assert ask(client, "AddOffsetsToTxn", **identity, group="workers")["error"] == 0

        def store(connection: Connection, offset: int) -> Any:
            topics = [{"name": "in", "partitions": [{"offset": offset}]}]
            reply = ask(connection, "TxnOffsetCommit 3", **identity, group="workers", generation=-1, topics=topics)
            return reply["topics"][0]["partitions"][0]["error"]

        def commit(connection: Connection, offset: int) -> None:
            assert ask(connection, "EndTxn 3", **identity, commits=True)["error"] == 0
            assert kafka_kit.committed(node.kafka, "workers", "in") == {0: offset}

        for offset in 1, 2:
            begin()
            assert store(former, offset) == 0
            commit(client, offset)
        begin()
        assert store(client, 3) == 0    # The same request is still on its way on other connections.
        commit(client, 3)
        begin()
        assert store(client, 4) == 0
        assert store(former, 3) == store(new, 3) == LOADING
        with Connection(node.kafka) as other:
            assert ask(other, "EndTxn 3", **identity, commits=False)["error"] == CONCURRENT
        commit(client, 4)

        begin()
        with Connection(node.kafka) as other:
            assert (store(other, 5), store(other, 5)) == (LOADING, 0)
        assert ask(new, "EndTxn 3", **identity, commits=True)["error"] == CONCURRENT
        commit(new, 5)


def end_with_version_1(client: Connection, identity: dict[str, Any], commits: bool) -> Any:
    name = identity["name"].encode()
    frame = struct.pack(f">hhihh{len(name)}sqh?", 26, 1, 0, -1, len(name), name, identity["id"], identity["epoch"], commits)
    return struct.unpack(">8xh", client.exchange(frame))[0]


def test_unknown_outcomes() -> None:
    """A commit whose outcome is forgotten gets an error that neither librdkafka nor franz-go takes for a failure"""
    with serving_stream() as node, Connection(node.kafka) as client:
        producer = Producer(client)
        first = producer.identity
        producer.transact(b"committed", True)
        assert producer.end(True) == NOT_COMMITTED, "without a record, no transaction is open"
        producer.transact(b"later", True)
        for identity in first, {**first, "name": "expired"}:
            errors = [ask(client, request, **identity, commits=True)["error"] for request in ("EndTxn", "EndTxn 3")]
            assert (errors, end_with_version_1(client, identity, True)) == ([UNKNOWN_OUTCOME] * 2, UNKNOWN_TO_LIBRDKAFKA)


def test_abort_after_a_timeout() -> None:
    """A producer of Kafka 4 can abort a transaction that has timed out, and continue, unless another instance has started"""
    def time_out() -> None:
        assert producer.produce(b"slow") == 0
        kit.wait_for("the timeout", lambda: ask(client, "DescribeTransactions", names=["billing"])["found"][0]["state"] != "Ongoing")

    with serving_stream() as node, Connection(node.kafka) as client:
        producer = Producer(client, timeout_ms=2000)
        slow = producer.identity
        time_out()
        offsets = {**slow, "group": "workers", "generation": -1, "topics": [{"name": "in", "partitions": [{"offset": 1}]}]}
        assert ask(client, "TxnOffsetCommit", **offsets)["topics"][0]["partitions"][0]["error"] == ABORTABLE
        assert (producer.end(True), producer.end(False)) == (ABORTABLE, 0)
        assert ask(client, "EndTxn", **slow, commits=False)["epoch"] == producer.identity["epoch"] == slow["epoch"] + 1
        producer.transact(b"again", True)
        time_out()
        Producer(client).transact(b"new", True)
        assert producer.end(False) == FENCED
        wait_for_values(node.kafka, [b"again", b"new"], partitions=1)


def test_end_after_asking_for_the_coordinator() -> None:
    """An EndTxn takes effect at once if its connection has just named the coordinator, but never in a later transaction"""
    def begin() -> None:
        assert ask(client, "AddOffsetsToTxn", **producer.identity, group="workers")["error"] == 0

    def find_coordinator(connection: Connection) -> None:
        assert struct.unpack_from(">8xh", connection.exchange(struct.pack(">hhihh7sb", 10, 2, 0, -1, 7, b"billing", 1))) == (0,)

    with serving_stream() as node, Connection(node.kafka) as client:
        producer = Producer(client)
        with Connection(node.kafka) as slow, Connection(node.kafka) as silent, Connection(node.kafka) as new:
            begin()
            find_coordinator(slow)
            find_coordinator(new)
            assert end_with_version_1(new, producer.identity, True) == 0
            begin()
            assert [end_with_version_1(late, producer.identity, True) for late in (slow, silent)] == [CONCURRENT] * 2
            assert ask(client, "DescribeTransactions", names=["billing"])["found"][0]["state"] == "Ongoing"


@pytest.mark.extended
def test_kafkajs_while_the_coordinator_moves() -> None:
    """kafkajs stores offsets, commits and aborts without an error after leaders have moved, and after a node has stopped"""
    with kafka_kit.kafka_cluster(3, settings={"cluster.groups": 1}) as cluster:
        first, second, third = cluster.nodes
        kafka_kit.create_topic(first.kafka, "in")
        Api(first).put("/queues/%2F/beside", {"durable": True})     # It shares the only ordinary Raft group with the coordinator.
        kit.lead(cluster, "beside", first)
        with running("node", SCRIPTS / "kafkajs_transactions.js", first.kafka) as client:
            for value, leader, ending in ((b"a", first, b"commit"), (b"b", second, b"commit"), (b"c", first, b"abort"),
                                          (b"d", third, b"offsets"), (b"e", first, b"commit")):
                client.stdin.write(value + b"\n")
                wait_for_output([client], b"sent")
                kit.lead(cluster, "beside", leader)
                if value == b"e":
                    kit.terminate(third)
                client.stdin.write(ending + b"\n")
                wait_for_output([client], b"ended")
        wait_for_values(first.kafka, [b"a", b"b", b"d", b"e"], partitions=1)
        assert kafka_kit.committed(first.kafka, "workers", "in") == {0: 7}


@pytest.mark.extended
@pytest.mark.parametrize("haproxy", [True, False], ids=["one_address", "own_addresses"])
def test_kafkajs_in_a_rolling_restart(haproxy: bool) -> None:
    """Busy producers of kafkajs get no error while each node restarts, and each committed record is stored once"""
    partitions = PARTITIONS if haproxy else 1   # With several brokers, kafkajs can skip partitions, as the guide says.
    with kafka_kit.kafka_cluster(3, haproxy) as cluster:
        kafka_kit.create_topic(cluster.kafka, "in", partitions)
        with running("node", SCRIPTS / "kafkajs_busy.js", cluster.kafka, partitions) as client:
            def wait_for_commits() -> None:
                client.stdin.write(b"report\n")
                report = kit.wait_for("a commit of each producer", client.stdout.read)
                assert report == b"committed\n"

            for node in cluster.nodes:
                wait_for_commits()
                kit.restart(cluster, node)
            wait_for_commits()
            client.stdin.close()
            counts = json.loads(kit.wait_for("the producers' counts", client.stdout.read))
        expected = sorted(b"%d:%d" % (producer, number) for producer, count in enumerate(counts) for number in range(count))
        for partition in range(partitions):
            kit.wait_for(f"each record once in partition {partition}", lambda: sorted(values(cluster.kafka, partition)) == expected)


@pytest.mark.long
@pytest.mark.limit(900)
def test_end_of_the_epochs() -> None:
    """A producer with an epoch for each transaction gets a new producer ID after 32,767 of them, and loses no record"""
    with serving_stream() as node, Connection(node.kafka) as client:
        producer, expected = Producer(client), [b"%d" % number for number in range(EPOCHS + 2)]
        first = producer.identity
        for value in expected[:EPOCHS]:
            producer.transact(value, True)
        repeated = ask(client, "EndTxn", **{**first, "epoch": EPOCHS - 1}, commits=True)
        assert (repeated["error"], repeated["id"], repeated["epoch"]) == (0, producer.identity["id"], 0)
        assert producer.identity["id"] != first["id"]
        for value in expected[EPOCHS:]:
            producer.transact(value, True)
        wait_for_values(node.kafka, expected, partitions=1)


def test_compaction() -> None:
    """Compaction removes aborted records, lets none replace a committed one, and stops at an open transaction"""
    with kafka_kit.kafka_cluster() as cluster, Connection(cluster.kafka) as client:
        node, = cluster.nodes
        kafka_kit.create_topic(node.kafka, "in", config=EAGER)
        producer = Producer(client)
        for value, commits in (b"old", True), (b"committed", True), (b"aborted", False), (None, False):
            producer.transact(value, commits)
        wait_for_length(node, "in-0", 1)
        assert values(node.kafka, 0) == values(node.kafka, 0, isolation_level="read_uncommitted") == [b"committed"]
        assert producer.produce(b"open") == 0
        kafka_kit.produce(node.kafka, "in", [{"key": b"other", "value": value} for value in (b"1", b"2")])
        kit.wait_for("a closed segment", lambda: kit.metric(node, "warren_kafka_transaction_oldest_seconds") >= 2)
        assert (values(node.kafka, 0), kit.queue_facts(node, "in-0")["messages"]) == ([b"committed"], 4)
        assert producer.end(False) == 0
        wait_for_length(node, "in-0", 2)
        assert values(node.kafka, 0) == [b"committed", b"2"]


@pytest.mark.long
def test_restoring_a_store() -> None:
    """The Java consumer's position reaches the end of a partition whose last records are aborted, deleted or compacted"""
    command = kafka_kit.java_command("KafkaRestore")
    with kafka_kit.kafka_cluster() as cluster, Connection(cluster.kafka) as client:
        topics: dict[str, dict[str, str]] = {"in": {}, "purged": {}, "compacted": EAGER}
        for topic, config in topics.items():
            kafka_kit.create_topic(cluster.kafka, topic, config=config)
        producer = transactional(cluster.kafka)
        for topic in topics:
            for value in b"committed", b"aborted", b"aborted":
                write(producer, value, topic, 1)
                (producer.commit_transaction if value == b"committed" else producer.abort_transaction)(TIMEOUT)
        ask(client, "DeleteRecords", topics=[{"name": "purged", "partitions": [{"offset": 2}]}], timeout=600_000)
        wait_for_length(cluster.nodes[0], "compacted-0", 1)
        output = subprocess.run([*command, cluster.kafka, *topics], check=True, stdout=subprocess.PIPE, text=True, cwd=cluster.dir).stdout
        assert {"in to 3: [committed]", "purged to 3: []", "compacted to 3: [committed]"} <= set(output.splitlines())


@pytest.mark.long
def test_deleted_topic() -> None:
    """A transaction commits in its other topics if one is deleted, and leaves nothing in a new topic of that name"""
    with kafka_kit.kafka_cluster() as cluster, Connection(cluster.kafka) as client:
        assert client.create("in", PARTITIONS) == client.create("other") == 0
        producer = transactional(cluster.kafka)
        write(producer, b"deleted")
        producer.produce("other", b"kept")
        send_offset(producer, cluster.kafka, 1)
        assert producer.flush(TIMEOUT) == client.delete("in") == client.create("in", PARTITIONS) == 0
        producer.commit_transaction(TIMEOUT)
        write(producer, b"new")
        producer.commit_transaction(TIMEOUT)
        wait_for_values(cluster.kafka, [b"kept"], "other", 1)
        wait_for_values(cluster.kafka, [b"new"])
        assert kafka_kit.committed(cluster.kafka, "workers", "in") == {}


def check_continues(address: str, former: Producer, expected: list[bytes]) -> None:
    """The open transaction is aborted without its timeout, its producer learns no outcome, and a new instance can commit."""
    wait_for_values(address, expected, partitions=1)
    with Connection(address) as former.client:
        assert former.end(True) == UNKNOWN_OUTCOME
        Producer(former.client).transact(b"new", True)
    wait_for_values(address, [*expected, b"new"], partitions=1)


def test_backup() -> None:
    """A restore aborts open transactions, and a restored queue has neither open nor aborted records"""
    with kafka_kit.kafka_cluster() as old, kafka_kit.kafka_cluster() as new, Connection(old.kafka) as client:
        assert client.create("in") == 0
        producer = fill(old.kafka, client)
        backup_kit.back_up(old.nodes[0], old.dir / "backup")
        backup_kit.restore_and_resume(new.nodes[0], old.dir / "backup")
        check_continues(new.kafka, producer, [b"committed", b"plain"])
        backup_kit.ctl(old.nodes[0], "restore", old.dir / "backup", "--queue", "in-0", "--to", "copy")
        assert values(old.kafka, 0, "copy") == [b"committed", b"plain"]


@pytest.mark.long
def test_failover_and_failback() -> None:
    """A failover aborts open transactions, and the former primary's export has all of one that it has committed since"""
    with paired_sites() as (a, b), Connection(a.made.kafka) as client:
        assert client.create("in") == 0
        producer = fill(a.made.kafka, client)
        wait_caught_up(a, b)
        kit.terminate(b.first)
        producer.transact(b"missed", True)
        kit.kill(a.first)
        b.start()
        b.wait_healthy("member")
        b.ctl("standby", "failover", "--yes")
        b.wait_healthy()
        check_continues(b.made.kafka, producer, [b"committed", b"plain"])
        a.start()
        a.wait(role="fenced")
        a.wait_healthy("member")
        path = a.made.dir / "missed.jsonl"
        backup_kit.ctl(a.first, "standby", "export", path, "--primary", f"http://127.0.0.1:{b.first.http_port}")
        assert [line["offset"] for line in map(json.loads, path.read_text().splitlines()) if line["type"] == "message"] == [2, 3, 4]


@pytest.mark.long
def test_switchover() -> None:
    """An open transaction can be committed after a switchover"""
    with paired_sites() as (a, b), Connection(a.made.kafka) as client:
        assert client.create("in") == 0
        producer = fill(a.made.kafka, client)
        b.wait(role="standby")
        a.ctl("standby", "switchover")
        b.wait_healthy()
        with Connection(b.made.kafka) as producer.client:
            producer.transact(b"later", True)
        wait_for_values(b.made.kafka, [b"committed", b"open", b"plain", b"later"], partitions=1)


@pytest.mark.long
def test_forced_recovery() -> None:
    """A forced recovery aborts open transactions"""
    with kafka_kit.kafka_cluster(3) as cluster, Connection(cluster.nodes[0].kafka) as client:
        survivor = cluster.nodes[0]
        assert client.create("in") == 0
        producer = fill(survivor.kafka, client)
        wait_for_saved_cluster_id(cluster)
        kit.wait_for("the survivor has everything", lambda: kit.has_all(survivor, "in-0"))
        kit.terminate(*cluster.nodes)
        assert try_force(survivor).returncode == 0
        kit.start(cluster, survivor)
        check_continues(survivor.kafka, producer, [b"committed", b"plain"])


@pytest.mark.long
def test_interval_from_the_archive() -> None:
    """A restored interval has the records that were committed in it"""
    with object_stores.running() as store, kafka_kit.kafka_cluster() as cluster, Connection(cluster.kafka) as client:
        node, = cluster.nodes
        assert client.create("in") == 0
        start_archive(store, node)
        object_stores.wait_archived(node)
        since = now()
        fill(node.kafka, client)
        until = now()
        object_stores.wait_archived(node)
        store.ctl(node, "restore", object_stores.URL, "--queue", "in-0", "--from", since, "--until", until, "--to", "copy")
        assert Ctl(node.http_port).column("payload", "--queue", "copy") == ["committed", "plain"]


@pytest.mark.long
@pytest.mark.limit(180)
def test_page() -> None:
    """The page lists an open transaction, and aborts it"""
    with kafka_kit.kafka_cluster() as cluster:
        kafka_kit.create_topic(cluster.kafka, "in", PARTITIONS)
        producer = transactional(cluster.kafka, "<b>stuck</b>", transaction_timeout_ms=600_000)
        write(producer, b"open")
        browse(cluster.nodes[0], "transactions", "page_kafka.py")
        check_fenced(producer)
