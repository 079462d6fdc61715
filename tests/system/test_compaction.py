"""Compacted topics and streams: the readers of every protocol, tombstones, sizes, failures and restores."""

import contextlib
import json
import random
import signal
import struct
import subprocess
from typing import Any

import kafka
import pika
import proton
import proton.reactor
import pytest
from confluent_kafka import TopicPartition
from kafka.protocol.fetch import FetchRequest

import backup_kit
import kafka_kit
import kit
import object_stores
import stomp_kit
from archive_kit import now, start_archive
from backup_kit import ctl
from compaction_kit import (EAGER, EAGER_POLICY, END, SURVIVORS, key_at, produce_history, read_records, stored_bytes, survivors_from,
                            value_at, wait_for_length)
from ctl_kit import Ctl
from http_api import Api
from kafka_kit import GAP_MIN, commit, committed, consumer, create_topic, kafka_cluster, produce, read
from kafka_requests import Connection
from link_kit import set_shovel, shovel
from program_kit import environment
from protocol_kit import amqp10_connection, paired_sites, read_stream, read_with_pika, serving_stream
from resource_kit import peak_memory
from standby_kit import wait_caught_up

STARTS = (0, 4, 6, 13, 21)
BODIES = [value_at(at) for at in SURVIVORS]
SMALL_SEGMENTS = {"segment.bytes": "65536"}


def check_kafka_readers(node: Any) -> None:
    with Connection(node.kafka) as client:
        for start in range(END):    # Some clients fail on a response that has no record for them, however small its limit is.
            [(_, [(_, error, *_, batches)])] = client.ask(FetchRequest[4](-1, 0, 1, 1, 0, [("in", [(0, start, 1)])])).topics
            first = kafka.record.MemoryRecords(batches).next_batch()
            assert (error, next(record.offset for record in first if record.offset >= start)) == (0, survivors_from(start)[0][0])
    assert read_records(node.kafka, "in", len(SURVIVORS)) == survivors_from(0)
    commit(node.kafka, "billing", "in", {0: 7})
    with consumer(node.kafka, "billing", auto_offset_reset="error") as member:
        member.assign([TopicPartition("in", 0)])
        assert [record.offset() for record in kafka_kit.take(member, 4)] == SURVIVORS[3:]
        assert member.get_watermark_offsets(TopicPartition("in", 0), kafka_kit.TIMEOUT) == (0, END)
    assert Api(node).get("/kafka/groups/%2F/billing")["lag"] == END - 7


def check_other_readers(node: Any) -> None:
    for start in STARTS:
        wanted = survivors_from(start)
        assert read_stream(node, len(wanted), start) == wanted
        assert [(properties.headers["x-stream-offset"], body) for properties, body in read_with_pika(node, len(wanted), start)] == wanted
    with amqp10_connection(node, properties={"warren_link_id": "test"}) as connection:    # A link stops at any other gap.
        name = proton.symbol("rabbitmq:stream-offset-spec")
        receiver = connection.create_receiver("/queues/in", options=proton.reactor.Filter({name: proton.Described(name, proton.ulong(4))}))
        messages = [receiver.receive() for _ in survivors_from(4)]
    assert [(message.annotations["x-stream-offset"], message.body) for message in messages] == survivors_from(4)
    with contextlib.closing(stomp_kit.logged_in(node)) as client:
        client.send("SUBSCRIBE", {"id": 1, "destination": "/amq/queue/in", "ack": "client", "prefetch-count": 100,
                                  "x-stream-offset": "first"})
        assert [client.next().body for _ in BODIES] == BODIES


def check_tools(node: Any) -> None:
    api, texts = Api(node), [body.decode() for body in BODIES]
    got = api.post("/queues/%2F/in/get", {"count": 10, "ackmode": "ack_requeue_true", "encoding": "auto", "offset": 4})
    assert [message["payload"] for message in got.json] == texts[2:]
    assert Ctl(node.http_port).column("payload", "--queue", "in") == texts
    with kit.connected(node) as connection:
        for queue in "replayed", "out":
            kit.declare(connection, queue)
        api.post("/queues/%2F/in/actions", {"action": "replay", "to": "replayed", "id": "test"})
        set_shovel(api, "copy", dest_uri="amqp://", src_consumer_args={"x-stream-offset": "first"})
        for queue in "replayed", "out":
            assert kit.bodies_of(kit.consume(connection, queue, len(BODIES))) == BODIES
    kit.wait_for("the shovel has no backlog", lambda: shovel(api, "copy").get("lag_messages") == 0)


def test_readers_of_a_topic() -> None:
    """Every reader gets the last record of each key at its offset, wherever it starts, and a search by time skips the others"""
    with serving_stream() as node, Connection(node.kafka) as admin:
        assert admin.alter("in", SMALL_SEGMENTS) == 0
        produce_history(node.kafka, "in", ("zstd", "none", "snappy", "none", "lz4"))
        assert admin.alter("in", {**EAGER, **SMALL_SEGMENTS}) == 0
        wait_for_length(node, "in", len(SURVIVORS))
        check_kafka_readers(node)
        with consumer(node.kafka) as searcher:
            for start in STARTS:
                found, = searcher.offsets_for_times([TopicPartition("in", 0, 1000 + start)], kafka_kit.TIMEOUT)
                assert found.offset == survivors_from(start)[0][0]
        check_other_readers(node)
        check_tools(node)


def test_readers_of_a_stream() -> None:
    """A policy compacts an ordinary stream by a header, in spite of other policies, and every reader handles the gaps"""
    with serving_stream() as node:
        api = Api(node)
        with kit.connected(node) as connection:
            publisher = kit.Publisher(connection)
            for at in range(END):
                publisher.send("in", value_at(at), headers={"id": key_at(at)})
            publisher.settle()
        api.put("/policies/%2F/table", {"pattern": "^in$", "apply-to": "streams", "definition": EAGER_POLICY})
        api.put("/operator-policies/%2F/small", {"pattern": "^in$", "definition": {"max-length-bytes": 1}})
        api.put("/policies/%2F/higher", {"pattern": "^in$", "priority": 9, "definition": {"max-age": "1s", "initial-cluster-size": 1}})
        wait_for_length(node, "in", len(SURVIVORS))
        shown = api.get("/queues/%2F/in")
        assert shown["compacted"] and shown["policy"] == "table"
        assert shown["effective_policy_definition"] == {**EAGER_POLICY, "initial-cluster-size": 1}
        check_kafka_readers(node)
        check_other_readers(node)
        check_tools(node)
        path = node.dir / "in.jsonl"
        ctl(node, "export_messages", path, "--queue", "in")
        api.delete("/queues/%2F/in")
        ctl(node, "import_messages", path)
        check_other_readers(node)


def test_shovel_of_a_length() -> None:
    """A shovel with queue-length ends although a cleaning has removed messages that it had counted"""
    with serving_stream() as node, Connection(node.kafka) as admin, kit.connected(node) as connection:
        api = Api(node)
        produce_history(node.kafka, "in")
        kit.declare(connection, "out")
        set_shovel(api, "copy", dest_uri="amqp://", src_consumer_args={"x-stream-offset": "first"}, src_delete_after="queue-length",
                   dest_await_consumer=True)
        kit.wait_for("the shovel has counted", lambda: shovel(api, "copy").get("remaining") == END)
        assert admin.alter("in", EAGER) == 0
        wait_for_length(node, "in", len(SURVIVORS))
        assert kit.bodies_of(kit.consume(connection, "out", len(BODIES))) == BODIES
        kit.wait_for("the shovel is deleted", lambda: not api.get("/parameters/shovel"))


def test_shovel_from_the_last_batch() -> None:
    """A shovel with queue-length that starts at `last` copies that batch before it ends"""
    with kafka_cluster(3) as cluster, kit.connected(cluster.nodes[0]) as connection:
        create_topic(cluster.kafka, "t", config={"cleanup.policy": "compact"})
        for value in "earlier", "last":
            produce(cluster.kafka, "t", [{"key": value, "value": value}])
        kit.declare(connection, "out")
        api = Api(cluster.nodes[0])
        names = [f"copy{number}" for number in range(6)]    # Some run on another node than the stream's leader.
        for name in names:
            set_shovel(api, name, src_queue="t-0", dest_uri="amqp://", src_consumer_args={"x-stream-offset": "last"},
                       src_delete_after="queue-length")
        kit.wait_for("the shovels are deleted", lambda: not api.get("/parameters/shovel"))
        assert kit.bodies_of(kit.consume(connection, "out", len(names))) == [b"last"] * len(names)


def test_tombstones() -> None:
    """A tombstone of any protocol removes its key's values, and later itself; an empty value and a message without a key stay"""
    with serving_stream() as node, Connection(node.kafka) as admin:
        assert admin.alter("in", EAGER) == 0
        produce(node.kafka, "in", [{"key": key, "value": value} for key, value in (
            ("a", "1"), ("b", "1"), ("c", "1"), ("a", None), ("c", ""))])
        with pika.BlockingConnection(pika.ConnectionParameters(node.host, node.amqp_port, heartbeat=0)) as connection:
            channel = connection.channel()
            channel.confirm_delivery()
            for headers in {"x-kafka-key": "b", "x-kafka-tombstone": True}, {}, {}:
                channel.basic_publish("", "in", b"", pika.BasicProperties(headers=headers))
        wait_for_length(node, "in", 5)
        assert read_records(node.kafka, "in", 5) == [(3, None), (4, b""), (5, None), (6, b""), (7, b"")]
        assert admin.alter("in", {**EAGER, "delete.retention.ms": "1"}) == 0
        wait_for_length(node, "in", 3)
        assert read_records(node.kafka, "in", 3) == [(4, b""), (6, b""), (7, b"")]


def updates(keys: int, rounds: range, size: int) -> list[dict[str, Any]]:
    """The values cannot be compressed, and the keys come in another order in each round."""
    chance = random.Random(rounds.start)
    return [{"key": b"%d" % key, "value": struct.pack(">I", number) + chance.randbytes(size)}
            for number in rounds for key in chance.sample(range(keys), keys)]


def last_values(address: str, topic: str, end: int) -> dict[bytes, tuple[int, bytes]]:
    table: dict[bytes, tuple[int, bytes]] = {}
    position = -1
    with consumer(address, check_crcs=True) as client:
        client.assign([TopicPartition(topic, 0, 0)])
        while position < end - 1:
            for record in client.consume(1000, 0.2):
                assert not record.error() and record.offset() > position
                position = record.offset()
                table[record.key()] = position, record.value()
    return table


def table_of(records: list[dict[str, Any]], offsets: list[int]) -> dict[bytes, tuple[int, bytes]]:
    return {record["key"]: (offset, record["value"]) for record, offset in zip(records, offsets)}


def test_size() -> None:
    """After 100 updates of each key, a topic with the default ratio settles at three times its live data, plus a segment"""
    keys, size, segment = 500, 200, 65536
    with kafka_cluster() as cluster:
        create_topic(cluster.kafka, "t", config={"cleanup.policy": "compact", "segment.bytes": str(segment)})
        records = updates(keys, range(101), size)
        offsets = produce(cluster.kafka, "t", records, batch_size=16384)
        kit.wait_for("the old values are gone", lambda: stored_bytes(cluster.nodes[0]) <= 3 * keys * size + segment)
        assert last_values(cluster.kafka, "t", len(records)) == table_of(records, offsets)


def configure(cluster: Any, config: dict[str, str]) -> None:
    with Connection(cluster.nodes[0].kafka) as admin:
        assert admin.alter("t", config) == 0


def kill_while_cleaning(cluster: Any, node: Any, config: dict[str, str], timeout: float = kit.PATIENCE) -> None:
    """Turns compaction on, and kills the node as soon as the cleaner has written a stream segment."""
    def newest_segment() -> str:
        return max((path.name for path in (node.dir / "data").rglob("run-*.index")), default="")

    before = newest_segment()
    configure(cluster, config)
    kit.wait_for("the cleaner writes", lambda: newest_segment() > before, timeout, interval=0.005)
    kit.kill(node)


def test_kills() -> None:
    """Leaders that are killed while a topic is cleaned lose no last value, and all replicas end with the same records"""
    keys = 2000
    with kafka_cluster(3) as cluster:
        create_topic(cluster.kafka, "t", config=SMALL_SEGMENTS)
        table = {}
        for turn in range(2):   # Some keys get no further update.
            configure(cluster, SMALL_SEGMENTS)
            records = updates(keys >> turn, range(5 * turn, 5 * turn + 5), 100)
            offsets = produce(cluster.kafka, "t", records, batch_size=16384)
            table.update(table_of(records, offsets))
            leader = kit.wait_for("a leader", lambda: cluster.leader("t-0"))
            kill_while_cleaning(cluster, leader, {**EAGER, **SMALL_SEGMENTS})
            assert last_values(kit.others(cluster, leader)[0].kafka, "t", offsets[-1] + 1) == table
            kit.start(cluster, leader)
        for node in cluster.nodes:
            wait_for_length(node, "t-0", keys)
            assert last_values(node.kafka, "t", offsets[-1] + 1) == table


def first_offset(node: Any) -> int:
    with Connection(node.kafka) as client:
        request = FetchRequest[4](-1, 100, 1, 1, 0, [("t", [(0, 0, 1)])])
        batches = kit.wait_for("a batch", lambda: client.ask(request).topics[0][1][0][-1], interval=0)
    return int(next(iter(kafka.record.MemoryRecords(batches).next_batch())).offset)


def test_returning_node() -> None:
    """A node that has missed a tombstone and its removal does not serve the deleted value while it catches up"""
    with kafka_cluster(3) as cluster:
        create_topic(cluster.kafka, "t", config={**EAGER, "delete.retention.ms": "1000"})
        produce(cluster.kafka, "t", [{"key": "deleted", "value": "old"}])
        leader = kit.wait_for("a leader", lambda: cluster.leader("t-0"))
        follower = kit.others(cluster, leader)[0]
        assert first_offset(follower) == 0
        follower.process.send(signal.SIGSTOP)
        backlog = [{"key": "often", "value": bytes(500_000)}] * 100
        *_, last = produce(leader.kafka, "t", [*backlog, {"key": "deleted", "value": None}, {"key": "often", "value": "last"}])
        wait_for_length(leader, "t-0", 1)
        follower.process.send(signal.SIGCONT)
        assert first_offset(follower) == last


def test_leader_without_a_majority() -> None:
    """A leader that may have been replaced for as long as a tombstone stays serves no value until it has a majority again"""
    with kafka_cluster(3, settings={"raft.election_timeout_ms": 3000}) as cluster:
        create_topic(cluster.kafka, "t", config={"cleanup.policy": "compact", "delete.retention.ms": "1000"})
        produce(cluster.kafka, "t", [{"key": "key", "value": "old"}])
        leader = kit.wait_for("a leader", lambda: cluster.leader("t-0"))
        assert first_offset(leader) == 0
        with Connection(leader.kafka) as client:
            for follower in kit.others(cluster, leader):
                follower.process.send(signal.SIGSTOP)
            request = FetchRequest[4](-1, 100, 1, 1, 0, [("t", [(0, 0, 1)])])
            try:
                kit.wait_for("a fetch without records", lambda: not client.ask(request).topics[0][1][0][-1], 2)
            finally:
                for follower in kit.others(cluster, leader):
                    follower.process.send(signal.SIGCONT)
        assert first_offset(kit.wait_for("a leader", lambda: cluster.leader("t-0"))) == 0


@pytest.mark.long
@pytest.mark.heavy
@pytest.mark.limit(1200)
def test_ten_million_keys() -> None:
    """A node with 256 MiB cleans a topic with ten million keys without an alarm, and is killed on the way"""
    keys, watermark_mib = 10_000_000, 256
    with kafka_cluster(settings={"vm_memory_high_watermark.absolute": f"{watermark_mib}MiB", "shards": 1}) as cluster:
        node, updated = cluster.nodes[0], range(0, keys, 10)
        create_topic(cluster.kafka, "t", config={"segment.bytes": str(64 << 20)})
        for numbers, value in (range(keys), "old"), (updated, "new"):
            for first in range(0, len(numbers), 1_000_000):
                lines = "".join(f"key{number}:{value}\n" for number in numbers[first:first + 1_000_000])
                kafka_kit.kcat(cluster.kafka, "-P", "-t", "t", "-K:", "-X", "enable.idempotence=true", text=lines)
        assert peak_memory(node) < kit.mebibytes(watermark_mib)
        kill_while_cleaning(cluster, node, EAGER, 450)
        kit.start(cluster, node)
        wait_for_length(node, "t-0", keys, 450)
        assert "alarm set" not in kit.read_log(node)
        assert peak_memory(node) < kit.mebibytes(watermark_mib)
        for first in 0, keys // 2, keys - 1000:
            expected = [(at, b"old") for at in range(first, first + 1000) if at % 10]
            assert read_records(cluster.kafka, "t", len(expected), first) == expected
        assert read_records(cluster.kafka, "t", 2, keys) == [(keys, b"new"), (keys + 1, b"new")]


def create_compacted(cluster: Any) -> None:
    """The topic gets its policy by an alteration. The group's offset lies in a gap."""
    create_topic(cluster.kafka, "t", config=SMALL_SEGMENTS)
    produce_history(cluster.kafka, "t")
    configure(cluster, EAGER)
    Api(cluster.nodes[0]).put("/policies/%2F/all", {"pattern": "", "apply-to": "streams", "definition": {"max-age": "1s"}})
    commit(cluster.kafka, "billing", "t", {0: 7})
    wait_for_length(cluster.nodes[0], "t-0", len(SURVIVORS))


def check_copy(cluster: Any, has_forked: bool = False) -> None:
    """It has what create_compacted() has left, and goes on compacting."""
    assert read_records(cluster.kafka, "t", len(SURVIVORS)) == survivors_from(0)
    assert [record.timestamp()[1] for record in read(cluster.kafka, "t", len(SURVIVORS))] == [1000 + at for at in SURVIVORS]
    assert committed(cluster.kafka, "billing", "t") == {0: 7}
    offset, = produce(cluster.kafka, "t", [{"key": key_at(SURVIVORS[0]), "value": b"new"}])
    assert offset > GAP_MIN if has_forked else offset == END
    kit.wait_for("the old value is gone", lambda: read_records(cluster.kafka, "t", 1) == survivors_from(0)[1:2])
    assert read_records(cluster.kafka, "t", len(SURVIVORS)) == [*survivors_from(0)[1:], (offset, b"new")]


@pytest.mark.long   # kafka-python has fixed timeouts, which a busy machine can miss.
def test_client_libraries() -> None:
    """kafka-python and kafkajs read across the gaps, from wherever they start"""
    script = """const client = new (require("kafkajs").Kafka)({brokers: [process.argv[1]], connectionTimeout: 30000, logLevel: 0});
        const consumer = client.consumer({groupId: "from" + process.argv[2]});
        const eachMessage = async ({message}) => { console.log(message.offset); if (message.offset === process.argv[3]) process.exit(); };
        consumer.connect().then(() => consumer.subscribe({topic: "t"})).then(() => consumer.run({eachMessage}));"""
    with kafka_cluster(settings={"kafka.initial_rebalance_delay_ms": 0}) as cluster:
        create_compacted(cluster)
        for start in STARTS:
            wanted = [offset for offset, _ in survivors_from(start)]
            with contextlib.closing(kafka.KafkaConsumer(bootstrap_servers=cluster.kafka, api_version=(2, 1, 0))) as python:
                python.assign([kafka.TopicPartition("t", 0)])
                python.seek(kafka.TopicPartition("t", 0), start)
                assert [next(python).offset for _ in wanted] == wanted
            commit(cluster.kafka, f"from{start}", "t", {0: start})
            printed = subprocess.check_output(["node", "-e", script, cluster.kafka, str(start), str(END - 1)], env=environment())
            assert list(map(int, printed.split())) == wanted


def test_backup() -> None:
    """A restored cluster, a restored partition and a restored vhost have the same settings, records and offsets"""
    with kafka_cluster() as old, kafka_cluster() as new:
        node, folder = old.nodes[0], old.dir / "backup"
        create_compacted(old)
        backup_kit.back_up(node, folder)
        backup_kit.restore_and_resume(new.nodes[0], folder)
        check_copy(new, has_forked=True)
        with Connection(old.kafka) as admin:
            assert admin.delete("t") == admin.create("t", config=EAGER) == 0
            assert f"Restored {len(SURVIVORS)} messages" in ctl(node, "restore", folder, "--queue", "t-0")
            check_copy(old)
            assert admin.delete("t") == 0
        ctl(node, "restore", folder, "-p", "/", "--whole-vhost", "--append")
        check_copy(old)


def test_export() -> None:
    """Exported messages keep their offsets in a compacted stream, also across a recovery's gap, unless it has used them"""
    with kafka_cluster() as cluster:
        node, path = cluster.nodes[0], cluster.dir / "t.jsonl"
        create_compacted(cluster)
        ctl(node, "export_messages", path, "--queue", "t-0")
        lines = [json.loads(line) for line in path.read_text().splitlines()]
        assert [line["offset"] for line in lines if "offset" in line] == SURVIVORS
        lines[-2]["offset"] = far = 1 << 50
        path.write_text("".join(json.dumps(line) + "\n" for line in lines))
        for topic in "empty", "used":
            create_topic(cluster.kafka, topic, config=EAGER)
        produce(cluster.kafka, "used", [{"key": b"%d" % at, "value": b"first"} for at in range(4)])
        for topic in "empty", "used":
            ctl(node, "import_messages", path, "--queue", f"{topic}-0")
        assert read_records(cluster.kafka, "empty", len(SURVIVORS)) == [*survivors_from(0)[:-1], (far, BODIES[-1])]
        wait_for_length(node, "empty-0", len(SURVIVORS))
        assert read_records(cluster.kafka, "used", 4, 4) == list(zip((4, 5, 6, 12), BODIES))


def test_switchover() -> None:
    """A standby follows the cleaning, and continues it after a switchover"""
    with paired_sites() as (a, b):
        create_compacted(a.made)
        wait_caught_up(a, b)
        a.ctl("standby", "switchover")
        b.wait_healthy()
        check_copy(b.made)


@pytest.mark.long
def test_archive_restores() -> None:
    """A restore to a moment has the cleanings until then, and a copy of an interval has every record that arrived"""
    with object_stores.running() as store, kafka_cluster() as old, kafka_cluster() as new:
        node = old.nodes[0]
        start_archive(store, node)
        object_stores.wait_archived(node)
        begin = now()
        create_compacted(old)
        object_stores.wait_archived(node)
        moment = now()
        object_stores.wait_archived(node)
        check_copy(old)
        object_stores.wait_archived(node)
        store.ctl(new.nodes[0], "restore", object_stores.URL, "--at", moment)
        backup_kit.resume(new.nodes[0])
        check_copy(new, has_forked=True)
        Api(node).delete("/policies/%2F/all")
        store.ctl(node, "restore", object_stores.URL, "--queue", "t-0", "--from", begin, "--until", moment, "--to", "copy")
        assert "compacted" not in Api(node).get("/queues/%2F/copy")
        assert read_records(old.kafka, "copy", END) == [(at, value_at(at)) for at in range(END)]
