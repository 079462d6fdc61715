"""A single node survives damage to its files: by itself if that loses nothing, and otherwise with warrenctl recover salvage."""

import contextlib
import subprocess
import time

import pytest
from confluent_kafka import Producer

import amqp
import kafka_kit
import kit
import stream_client
from ctl_kit import on
from disk_kit import FILES, LOGS, SECTOR, SMALL_SEGMENTS, checkpoint, containing, contents_of, damage, flip_bit, zero
from http_api import Api
from mqtt_kit import PERSISTENT, logged_in, mqtt_cluster, will_for
from queue_kit import STREAM, messages, open_halves, read_all
from recovery_kit import SALVAGE_BODIES, fill_entries, findings, salvage, set_aside
from stream_kit import stream_settings

ROLLBACK = b"\3\0\5guest\15lost-rollback"  # the verb, the flags, the user and the ID in the command


@contextlib.contextmanager
def single_node(**settings):
    with kit.cluster(nodes=1, settings={**SMALL_SEGMENTS, "shards": 1, **settings}) as cluster:
        yield cluster, cluster.nodes[0], cluster.nodes[0].dir / "data"


def check_holds(node, queue, bodies):
    with kit.connected(node) as connection:
        assert kit.bodies_of(kit.consume(connection, queue, len(bodies))) == bodies
        assert kit.get(connection, queue) is None


def await_saved(node, name):
    kit.wait_for("a checkpoint of the definitions", lambda: containing(node, "groups/0/manifest.copy", name))


def test_damage_that_costs_nothing():
    """Flipped bits in an older log file and in the last write, and a missing and a damaged manifest, need no operator"""
    with single_node() as (cluster, node, data):
        fill_entries(node, "traffic")
        fill_entries(node, "orders", SALVAGE_BODIES[:10])
        with kit.connected(node) as connection:
            checkpoint(cluster, connection)
        await_saved(node, b"orders")
        fill_entries(node, "orders", [b"in an older file"])
        kit.restart(cluster, node)
        with kit.connected(node) as connection:
            kit.publish(connection, "orders", [b"in the last write"])
            kit.kill(node)
        for text in b"in an older file", b"in the last write":
            damage(node, LOGS, text)
        (data / "groups/1/manifest").unlink()
        flip_bit(data / "groups/0/manifest", 30)
        kit.start(cluster, node)
        check_holds(node, "orders", [*SALVAGE_BODIES[:10], b"in an older file", b"in the last write"])


@pytest.mark.parametrize("shards", [1, pytest.param(2, marks=pytest.mark.extended)])
def test_hole_in_the_log(shards):
    """Only the damaged messages are lost. Later acks remove no other message, and a length limit keeps none out"""
    events, large = messages(5, size=2000, prefix=b"event"), b"large" + bytes(1_200_000)
    limit = {"x-max-length": 10, "x-overflow": "reject-publish"}
    with single_node(**{"checkpoint.log_bytes": "64MiB", "shards": shards}) as (cluster, node, data):
        fill_entries(node, "orders", SALVAGE_BODIES[:10], arguments=limit)
        check_holds(node, "orders", SALVAGE_BODIES[:10])
        fill_entries(node, "orders", SALVAGE_BODIES[10:], arguments=limit)
        fill_entries(node, "later", [large])
        fill_entries(node, "stream", events, arguments=STREAM)
        kit.terminate(node)
        zero(node, b"message 00003")
        zero(node, b"event 00001")
        before = contents_of(data)
        assert "recover salvage" in findings(node)["damaged_data"]["options"][0]["command"]
        assert contents_of(data) == before
        report = salvage(node)
        assert {"vhost": "/", "name": "orders"} in [queue for one in report["groups"] if one["lost_entries"] for queue in one["queues"]]
        assert containing(node, f"damaged-1/{LOGS}", b"message 00004"), "the original"
        kit.start(cluster, node)
        check_holds(node, "orders", SALVAGE_BODIES[:3] + SALVAGE_BODIES[4:])
        check_holds(node, "later", [large])
        assert read_all(node, "stream", 4) == events[:1] + events[2:]
        with pytest.raises(AssertionError, match="10 messages were nacked"):
            fill_entries(node, "orders", arguments=limit)


@pytest.mark.extended
def test_lost_declaration():
    """No queue gets the messages of another, and those of queues without a name are exported"""
    with single_node() as (cluster, node, data):
        for queue in "first", "second-queue", "third":
            fill_entries(node, queue, [queue.upper().encode()])
        kit.terminate(node)
        for path in list(data.glob("groups/0/manifest*")):  # as if the node had stopped before their checkpoint
            path.unlink()
        zero(node, b"second-queue", 8)
        export, = salvage(node)["exports"]
        kit.start(cluster, node)
        on(node, "import_messages", export)
        for queue, bodies in ("first", [b"FIRST"]), ("third", []), ("unknown-2", [b"SECOND-QUEUE"]), ("unknown-3", [b"THIRD"]):
            check_holds(node, queue, bodies)


@pytest.mark.extended
def test_missing_and_truncated_files():
    """The node loses its log, all metadata files and the end of a segment, and keeps the rest of its checkpoints"""
    with single_node() as (cluster, node, data):
        fill_entries(node, "traffic", [])
        fill_entries(node, "orders")
        with kit.connected(node) as connection:
            checkpoint(cluster, connection)
        await_saved(node, b"orders")
        kit.terminate(node)
        for path in [*data.glob(LOGS), *data.glob("epoch*"), data / "reached-0", data / "shard-0/replicas"]:
            path.unlink()
        for name in "identity", "shards", "members", "tokens":
            (data / name).write_bytes(bytes(SECTOR))
        for path in containing(node, FILES["queue"], b"message 00019"):
            path.write_bytes(path.read_bytes().partition(b"message 00019")[0])
        assert salvage(node)["padded"]
        assert not salvage(node)["replaced"], "a second salvage"
        kit.start(cluster, node)
        assert read_all(node, "orders", 19) == SALVAGE_BODIES[:19]
        fill_entries(node, "new")
        check_holds(node, "new", SALVAGE_BODIES)


@contextlib.contextmanager
def behind_a_hole(cluster):
    """Loses the entry before those of the block, and salvages the node."""
    node = cluster.nodes[0]
    fill_entries(node, "lost", SALVAGE_BODIES[:1])
    yield node
    kit.terminate(node)
    zero(node, b"message 00000")
    assert any(group["lost_entries"] for group in salvage(node)["groups"])
    kit.start(cluster, node)


@pytest.mark.extended
def test_keys_that_were_used_again():
    """A deduplication key that had left its window does not count as a duplicate, and a delayed message stays"""
    window = {"x-cache-size": 10, "x-cache-ttl": 1}
    with single_node() as (cluster, node, data):
        with behind_a_hole(cluster), kit.connected(node) as connection:
            kit.declare(connection, "own", arguments={"x-message-deduplication": True, **window})
            for name, kind, arguments in [("once", "x-message-deduplication", window),
                                          ("late", "x-delayed-message", {"x-delayed-type": "direct"})]:
                kit.declare(connection, name)
                connection.call(1, "exchange.declare", exchange=name, type=kind, durable=True, arguments=arguments)
                connection.call(1, "queue.bind", queue=name, exchange=name, routing_key=name)
            for body in b"first", b"second":
                time.sleep(0.1)
                for queue, exchange in ("own", ""), ("once", "once"):
                    kit.publish(connection, queue, [body], exchange=exchange, headers={"x-deduplication-header": "key"})
                    assert kit.get(connection, queue).body == body
            kit.publish(connection, "late", [b"delayed"], exchange="late", headers={"x-delay": 2000})
        assert read_all(node, "late", 1) == [b"delayed"]
        for queue in "own", "once":
            check_holds(node, queue, [b"first", b"second"])


def test_dead_letters_and_half_messages():
    """Behind a lost entry, a dead letter is in one queue, and only a commit that is known to have succeeded counts"""
    def half(verb, name, body=b"", **headers):
        kit.publish(connection, "stream", [body], headers={f"x-half-{verb}": name, **headers})

    def dead_letters(**arguments):
        return {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead", **arguments}

    with single_node(**{"checkpoint.log_bytes": "64MiB"}) as (cluster, node, data):
        fill_entries(node, "work", [b"same"] * 3, arguments=dead_letters())
        fill_entries(node, "short", [b"fits"], arguments=dead_letters(**{"x-max-length": 1, "x-overflow": "reject-publish-dlx"}))
        fill_entries(node, "dead", [])
        fill_entries(node, "stream", [], arguments={**STREAM, "x-max-length-bytes": 1_000_000})
        with kit.connected(node) as connection:
            for name in "lost-rollback", "committed":
                half("message", name, name.encode())
            half("rollback", "lost-rollback")
            half("commit", "committed")
            half("message", "abandoned", b"abandoned", **{"x-half-check-after": 100, "x-half-checks": 1})
            kit.wait_for("the abandonment", lambda: not open_halves(cluster))
            for name in "lost-rollback", "abandoned":
                with pytest.raises(AssertionError, match="nacked"):
                    half("commit", name)
            tag = kit.get(connection, "work", no_ack=False).fields["delivery_tag"]
            connection.send(1, "basic.reject", delivery_tag=tag, requeue=False)
            with pytest.raises(AssertionError, match="nacked"):
                kit.publish(connection, "short", [b"refused"])
        kit.wait_for("the dead letters", lambda: kit.queue_facts(node, "dead")["messages"] == 2 and not any(
            kit.queue_facts(node, queue)["messages_dlx"] for queue in ("work", "short")))
        assert read_all(node, "stream", 1) == [b"committed"]
        kit.terminate(node)
        zero(node, ROLLBACK, 8)
        assert [one["id"] for one in salvage(node)["undecided"]] == ["lost-rollback", "abandoned"]
        kit.start(cluster, node)
        for queue, bodies in ("work", [b"same"] * 2), ("short", [b"fits"]), ("dead", [b"same", b"refused"]):
            check_holds(node, queue, bodies)
        assert read_all(node, "stream", 2) == [b"committed"] * 2, "the forwarded message, and that of the repeated commit"
        with kit.connected(node) as connection:
            half("rollback", "lost-rollback")
            half("commit", "abandoned")
        assert not open_halves(cluster)


@pytest.mark.extended
def test_wrong_segment():
    """A node does not start with another segment under a segment's name, and a salvage moves that file aside"""
    with single_node() as (cluster, node, data):
        def stamps_segments():
            fill_entries(node, "traffic")
            return any(path.read_bytes().startswith(b"WSEG\2") for path in data.glob(FILES["queue"]))

        kit.wait_for("the node stamps its segments", stamps_segments)
        for queue in "first", "other":
            fill_entries(node, queue, messages(5, size=2000, prefix=queue.encode()))
            with kit.connected(node) as connection:
                checkpoint(cluster, connection)
        kit.terminate(node)
        (first,), (other,) = (containing(node, FILES["queue"], text) for text in (b"first 00000", b"other 00000"))
        first.write_bytes(other.read_bytes()[:16] + first.read_bytes()[16:])  # Only the header tells such files apart.
        assert "recover salvage" in findings(node)["damaged_data"]["options"][0]["command"]
        assert salvage(node)["padded"] == [str(first.relative_to(data))]
        assert containing(node, "damaged-1/" + FILES["queue"], b"first 00000")
        kit.start(cluster, node)
        check_holds(node, "other", messages(5, size=2000, prefix=b"other"))


@pytest.mark.extended
def test_mqtt_behind_a_hole():
    """A session that began behind the damage keeps its subscription and its messages"""
    with mqtt_cluster(settings=SMALL_SEGMENTS) as cluster:
        with behind_a_hole(cluster) as node:
            device = logged_in(node, "device", **PERSISTENT)
            device.subscribe("orders")
            device.close()
            logged_in(node, "publisher").close()
            publisher = logged_in(node, "publisher")
            publisher.publish("orders", b"one")
            publisher.publish("orders", b"two", qos=2)
            publisher.publish("state", b"retained", qos=2, retain=True)
            kit.wait_for("both messages", lambda: kit.queue_facts(node, "mqtt-subscription-deviceqos1")["messages"] == 2)
            publisher.subscribe("state")
            publisher.receive()
        reader = logged_in(node)
        reader.subscribe("state")
        assert reader.receive().payload == b"retained"
        device = logged_in(node, "device", **PERSISTENT)
        assert device.connack.session_present
        assert [device.receive().payload for _ in range(2)] == [b"one", b"two"]


@pytest.mark.extended
def test_wills_and_waiting_messages():
    """A will that was not due stays, and so do QoS 2 messages that wait for a full queue. Forwarded ones are not repeated"""
    with mqtt_cluster(settings=SMALL_SEGMENTS) as cluster:
        with behind_a_hole(cluster) as node, kit.connected(node) as connection:
            Api(node).put("/policies/%2F/full", {"pattern": "^full$", "definition": {"max-length": 0, "overflow": "reject-publish"}})
            for queue in "full", "open", "wills":
                kit.declare(connection, queue)
                connection.call(1, "queue.bind", queue=queue, exchange="amq.topic", routing_key=queue)
            device = logged_in(node, "device", will=will_for("wills", will_delay=3600), **PERSISTENT)
            for topic, body in ("open", b"same"), ("open", b"same"), ("full", b"one"), ("full", b"two"), ("full", b"three"):
                device.publish(topic, body, qos=2)
        Api(node).delete("/policies/%2F/full")
        logged_in(node, "device").close()  # A clean start ends the session, which makes the will due.
        check_holds(node, "wills", [b"gone"])
        check_holds(node, "open", [b"same"] * 2)
        with kit.connected(node) as connection:
            connection.call(1, "basic.consume", queue="full", no_ack=True)
            missing = {b"one", b"two", b"three"}
            while missing:
                missing.discard(connection.poll(kit.PATIENCE).body)


@pytest.mark.extended
def test_stored_offset_behind_a_hole():
    """A stream consumer keeps its stored offset"""
    base, listeners = stream_settings()
    with single_node(**listeners) as (cluster, node, data):
        def stored():
            request = stream_client.text("worker") + stream_client.text("events")
            return client.ask_plainly(stream_client.QUERY_OFFSET, request).endswith(b"\0\2")

        fill_entries(node, "events", [b"a", b"b", b"c", b"d", SALVAGE_BODIES[0], b"e"], arguments=STREAM)
        with contextlib.closing(stream_client.Client("127.0.0.1", base + 1, timeout=60)) as client:
            client.store_offset("events", "worker", 2)
            kit.wait_for("the offset is stored", stored)
        kit.terminate(node)
        zero(node, b"message 00000")
        salvage(node)
        kit.start(cluster, node)
        with contextlib.closing(stream_client.Client("127.0.0.1", base + 1, timeout=60)) as client:
            assert stored()


@pytest.mark.extended
def test_kafka_behind_a_hole():
    """A consumer group misses no record, even if it would begin at the end without a stored offset"""
    with kafka_kit.kafka_cluster(settings=SMALL_SEGMENTS) as cluster:
        kafka_kit.create_topic(cluster.kafka, "orders")
        kafka_kit.produce(cluster.kafka, "orders", [b"0"])
        with behind_a_hole(cluster):
            kafka_kit.produce(cluster.kafka, "orders", [b"1", b"2", b"3"], compression_type="zstd")
            kafka_kit.commit(cluster.kafka, "billing", "orders", {0: 2})
        assert [one.value() for one in kafka_kit.read(cluster.kafka, "orders", 4)] == [b"0", b"1", b"2", b"3"]
        offset = kafka_kit.committed(cluster.kafka, "billing", "orders")[0]
        assert kafka_kit.read(cluster.kafka, "orders", 1, offset=offset)[0].value() in (b"1", b"2")


@pytest.mark.parametrize("groups", [1, 2])
def test_failed_commits_behind_a_hole(groups):
    """A commit that its coordinator or a participant has refused stores nothing, and the commits around it stay whole"""
    def commit(connection, body, *queues):
        for queue in queues:
            connection.publish(1, "", queue, body)
        connection.call(1, "tx.commit")

    with single_node(**{"cluster.groups": groups}) as (cluster, node, _):
        queues = "first", "second"
        for queue in queues:
            fill_entries(node, queue, [f"lost in {queue}".encode()])
        fill_entries(node, "full", [b"only"], arguments={"x-max-length": 1, "x-overflow": "reject-publish"})
        for queue in queues:
            with kit.connected(node) as connection:
                connection.call(1, "tx.select")
                commit(connection, b"committed", queue)
                with pytest.raises(amqp.ChannelClosed):
                    commit(connection, b"refused", queue, "full")
        for queue in queues:
            fill_entries(node, queue, [b"last"])
        kit.terminate(node)
        for queue in queues:
            zero(node, f"lost in {queue}".encode(), 8)
        salvage(node)
        kit.start(cluster, node)
        for queue in queues:
            check_holds(node, queue, [b"committed", b"last"])
        check_holds(node, "full", [b"only"])


def test_kafka_transactions_around_a_hole():
    """Only committed records are delivered, whether their transaction began before the lost entry, in it or behind it"""
    def begin(name, value):
        if name not in producers:
            producers[name] = Producer(kafka_kit.configuration(cluster.kafka, transactional_id=name, transaction_timeout_ms=600_000))
            producers[name].init_transactions(kafka_kit.TIMEOUT)
            producers[name].list_topics("orders", kafka_kit.TIMEOUT)
        producers[name].begin_transaction()
        send(name, value)

    def send(name, value):
        producers[name].produce("orders", value)
        assert producers[name].flush(kafka_kit.TIMEOUT) == 0

    def end(name, commits):
        (producers[name].commit_transaction if commits else producers[name].abort_transaction)(kafka_kit.TIMEOUT)

    producers = {}
    with kafka_kit.kafka_cluster(settings={"shards": 1}) as cluster:
        node = cluster.nodes[0]
        kafka_kit.create_topic(cluster.kafka, "orders")
        for name in "commits", "aborts", "stays open":
            begin(name, f"{name} before".encode())
        begin("damaged", b"the lost record")
        for name in producers:
            send(name, f"{name} behind".encode())
        end("commits", True)
        end("aborts", False)
        end("damaged", True)
        begin("commits", b"aborted next")
        end("commits", False)
        begin("aborts", b"committed next")
        end("aborts", True)
        kit.kill(node)
        zero(node, b"the lost record", 8)
        assert salvage(node)["uncommitted_records"] == 1
        kit.start(cluster, node)
        kafka_kit.produce(cluster.kafka, "orders", [b"last"])
        expected = [b"commits before", b"commits behind", b"damaged behind", b"committed next", b"last"]
        assert [one.value() for one in kafka_kit.read(cluster.kafka, "orders", 5, isolation_level="read_committed")] == expected


@pytest.mark.extended
def test_interrupted_before_the_export():
    """The node does not start, which would delete the queues without a name, until a second salvage has exported them"""
    with single_node() as (cluster, node, data):
        fill_entries(node, "the-queue", [b"saved"])
        kit.terminate(node)
        for path in list(data.glob("groups/0/manifest*")):
            path.unlink()
        zero(node, b"the-queue", 8)
        warrend = [kit.binary(), "--config", node.dir / "warren.conf"]
        subprocess.run([*warrend, "--salvage", "apply"], check=True)
        assert "recover salvage" in findings(node)["damaged_data"]["options"][0]["command"]
        assert subprocess.run(warrend).returncode == 70
        export, = salvage(node)["exports"]
        kit.start(cluster, node)
        on(node, "import_messages", export)
        check_holds(node, "unknown-1", [b"saved"])


@pytest.mark.long
@pytest.mark.limit(240)
@pytest.mark.parametrize("way", ["delete", "recover"])
def test_only_replica_in_a_cluster(way):
    """The intact messages of a queue with one replica return from the data that its node has moved aside"""
    with kit.cluster(settings={"shards": 1, "cluster.groups": 1}) as cluster:
        fill_entries(cluster.nodes[0], "single", arguments={"x-quorum-initial-group-size": 1})
        node = cluster.leader("single")
        other = kit.others(cluster, node)[0]
        group = str(kit.queue_facts(node, "single")["group"])
        kit.terminate(node)
        zero(node, b"message 00003")
        warrend = [kit.binary(), "--config", node.dir / "warren.conf"]
        assert subprocess.run([*warrend, "--salvage", "apply"]).returncode == 70, "a member's own data"
        node.start()
        if way == "delete":
            other.change("DELETE", "/api/queues/%2F/single", timeout=kit.PATIENCE)
        else:
            kit.wait_for("the advice to salvage", lambda: "set_aside export" in str(findings(other).get("lost_group")))
            on(other, "recover", "continue-without", node.name, "--force")
            on(other, "recover", "recreate", group, "--force")
        kit.wait_for_log(node, "node data_moved_aside", 90)
        cluster.wait_ready(90)
        fill_entries(other, "single", [])
        assert set_aside(node, unknown=1)["unknown"]["reason"] == "damaged"
        assert "has lost a part of its log" in on(node, "set_aside", "export", "damaged-1", cluster.dir / "export", code=65)
        on(other, "import_messages", str(cluster.dir / "export"))
        check_holds(other, "single", SALVAGE_BODIES[:3] + SALVAGE_BODIES[4:])


@pytest.mark.extended
def test_outdated_manifest_copy():
    """Version 1.0 leaves the copy as it is, so a flipped bit of the manifest is corrected instead"""
    with single_node() as (cluster, node, data):
        copy = data / "groups/1/manifest.copy"
        fill_entries(node, "traffic", [])
        with kit.connected(node) as connection:
            checkpoint(cluster, connection)
            outdated = copy.read_bytes()
            fill_entries(node, "orders")
            checkpoint(cluster, connection)
        kit.terminate(node)
        copy.write_bytes(outdated)
        manifest = data / "groups/1/manifest"
        current = manifest.read_bytes()
        flip_bit(manifest, 30)
        subprocess.run([kit.binary(), "--config", node.dir / "warren.conf", "--salvage", "apply"], check=True)  # as a start does
        assert manifest.read_bytes() == current
        kit.start(cluster, node)
        check_holds(node, "orders", SALVAGE_BODIES)
