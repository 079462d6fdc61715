"""A message is delayed on any queue, and is replaced, cancelled or sent early by its key."""

import contextlib
import struct
import time
import uuid

import amqp
import confluent_kafka
import kafka_kit
import kit
import mqtt_kit
import proton
import proton.utils
import pytest
import stomp_kit
import stream_client
import stream_kit
from auth_kit import allow_topics, make_limited_user
from ctl_kit import Ctl
from disk_kit import fill_segments
from http_api import Api
from program_kit import browse
from queue_kit import wait_ready

HOUR_MS = 3600000
IN_RUNS = 17000  # More than a Raft group keeps in memory.
CHECKPOINTING = {"cluster.groups": 1, "checkpoint.log_bytes": "256KiB"}


def keyed(key, delay_ms=HOUR_MS):
    return {"x-schedule-key": key, "x-opt-delivery-delay": delay_ms}


def ask(connection, action, *keys, queue="orders", exchange=""):
    """Returns the number of requests that were confirmed."""
    publisher = kit.Publisher(connection)
    for key in keys:
        publisher.send(queue, b"", exchange, headers={f"x-schedule-{action}": key})
        publisher.settle(1000)
    publisher.settle()
    assert not publisher.returned
    return len(publisher.confirmed)


def drain(connection, count, queue="orders"):
    wait_ready(connection, queue, count)
    return kit.bodies_of(kit.consume(connection, queue, count))


def check_removed(api, **expected):
    def removed():
        return api.get("/overview")["ledger"]["removed_by_reason"]
    kit.wait_for(f"the ledger has {expected}", lambda: expected.items() <= removed().items())
    assert not expected.keys() & api.get("/overview")["ledger"]["discarded_by_reason"].keys()


def listed(ctl, column, *words):
    return [row[column] for row in ctl.json("list_delayed_messages", *words)]


def set_up(cluster):
    node = cluster.nodes[0]
    kit.wait_for("the feature level", lambda: Api(node).get("/cluster/members")["level"] >= 16)
    Api(node).put("/queues/%2F/orders", {"durable": True})
    return node, Api(node)


def check_delays(connection):
    due_ms = int(time.time() * 1000) + 300
    for body, headers in ((b"never", {"x-opt-delivery-time": due_ms + HOUR_MS}), (b"time", {"x-opt-delivery-time": due_ms}),
                          (b"delay", {"x-opt-delivery-delay": "600"}), (b"overdue", {"x-opt-delivery-time": 1})):
        kit.publish(connection, "orders", [body], headers=headers)
    assert sorted(drain(connection, 3)) == [b"delay", b"overdue", b"time"]
    assert time.time() * 1000 >= due_ms + 250


def check_keys(connection):
    for body, key in (b"first", 7), (b"second", "7"), (b"paid", "paid"):
        kit.publish(connection, "orders", [body], headers=keyed(key))
    assert ask(connection, "cancel", "paid", queue="other") == 0, "a key belongs to its routing key"
    assert ask(connection, "cancel", "paid", "paid", "unknown") == 1
    assert ask(connection, "send", 7) == 1
    assert drain(connection, 1) == [b"second"]
    assert ask(connection, "cancel", 7) == 0, "it comes too late"


def check_copies(connection):
    """A copy of a delivered message neither waits again nor replaces the next one with its key."""
    kit.publish(connection, "orders", [b"first"], headers={**keyed("copied"), "own": 1})
    assert ask(connection, "send", "copied") == 1
    wait_ready(connection, "orders", 1)
    headers = kit.consume(connection, "orders", 1)[0].properties["headers"]
    assert headers == {"own": 1}
    kit.publish(connection, "orders", [b"next"], headers=keyed("copied"))
    kit.publish(connection, "orders", [b"copy"], headers=headers)
    assert ask(connection, "send", "copied") == 1
    assert drain(connection, 2) == [b"copy", b"next"]


def check_transactions(node, connection):
    kit.publish(connection, "orders", [b"waits"], headers=keyed("tx"))
    with kit.connected(node) as other:
        other.call(1, "tx.select")
        for end in "tx.rollback", "tx.commit":
            other.publish(1, "", "orders", b"", headers={"x-schedule-cancel": "tx"})
            other.publish(1, "", "orders", b"own", headers=keyed("own"))
            other.publish(1, "", "orders", b"", headers={"x-schedule-cancel": "own"})
            other.publish(1, "", "orders", end.encode())
            other.call(1, end)
        other.publish(1, "", "orders", b"with a late cancellation")
        other.publish(1, "", "orders", b"", headers={"x-schedule-cancel": "tx"})
        with pytest.raises(amqp.ChannelClosed):
            other.call(1, "tx.commit")
    assert drain(connection, 1) == [b"tx.commit"]


def test_amqp():
    """Delays, keys and transactions work on the default exchange; wrong headers are refused; the ledger counts the reasons"""
    with kit.cluster(nodes=1) as cluster, kit.connected(cluster.nodes[0]) as connection:
        node, api = set_up(cluster)
        check_delays(connection)
        check_keys(connection)
        check_copies(connection)
        check_transactions(node, connection)
        check_removed(api, cancelled=3, replaced=1)
        for headers in ({"x-opt-delivery-time": "soon"}, {"x-opt-delivery-delay": 2 ** 60}, keyed(""), keyed("k" * 129), keyed(True),
                        {**keyed("k"), "CC": ["other"]}, {**keyed("k"), "x-schedule-cancel": "k"}):
            with kit.connected(node) as other, pytest.raises(amqp.ChannelClosed, match="PRECONDITION_FAILED"):
                kit.publish(other, "orders", [b"refused"], headers=headers)


def test_if_empty():
    """A queue counts as empty once its messages are cancelled, replaced or delivered, while those of another queue still wait"""
    with kit.cluster(nodes=1, settings=CHECKPOINTING) as cluster, kit.connected(cluster.nodes[0], heartbeat=0) as connection:
        node, api = set_up(cluster)
        ctl = Ctl(node.http_port)
        api.put("/queues/%2F/other", {"durable": True})
        kit.publish(connection, "other", [b"waits"], headers=keyed("paid"))
        for key in "paid", "paid", "sent", "sooner":
            kit.publish(connection, "orders", [key.encode()], headers=keyed(key))
        kit.publish(connection, "orders", [b"plain"], headers={"x-opt-delivery-delay": HOUR_MS})
        kit.publish(connection, "orders", [b"sooner"], headers=keyed("sooner", 1))
        assert ask(connection, "send", "sent") == 1
        assert sorted(drain(connection, 2)) == [b"sent", b"sooner"]
        ctl("cancel_delayed_message", "--id", listed(ctl, "id")[-1])
        fill_segments(cluster, "queue", [b"other"])  # It causes checkpoints.
        kit.kill_and_start(cluster, node)
        api.delete("/queues/%2F/orders?if-empty=true", expect=400)
        ctl("cancel_delayed_message", "--routing-key", "orders", "--key", "paid")
        api.delete("/queues/%2F/orders?if-empty=true", expect=204)
        api.delete("/queues/%2F/other?if-empty=true", expect=400)


@pytest.mark.parametrize("section", ["annotations", "properties"])
def test_amqp10(section):
    """Annotations and application properties schedule, replace, cancel and send a message; a late cancellation is rejected"""
    with kit.cluster(nodes=1) as cluster, kit.connected(cluster.nodes[0]) as connection:
        node, api = set_up(cluster)
        url = f"amqp://guest:guest@127.0.0.1:{node.amqp_port}"
        with contextlib.closing(proton.utils.BlockingConnection(url, timeout=kit.PATIENCE, allow_insecure_mechs=True)) as client:
            sender, order = client.create_sender("/queues/orders"), uuid.uuid4()

            def is_accepted(headers, body=None):
                named = {proton.symbol(name) if section == "annotations" else name: value for name, value in headers.items()}
                message = proton.Message(body, inferred=True, durable=True, **{section: named})
                return sender.send(message, error_states=[]).remote_state == proton.Delivery.ACCEPTED

            for body, key in (b"first", proton.ulong(7)), (b"second", "7"), (b"paid", proton.symbol("paid")), (b"uuid", order):
                assert is_accepted(keyed(key), body)
            assert [is_accepted({"x-schedule-cancel": key}) for key in ("paid", "paid", order, order)] == [True, False, True, False]
            assert is_accepted(keyed(order), b"uuid")
            assert listed(Ctl(node.http_port), "key", "--key", order) == [str(order)]
            assert ask(connection, "cancel", str(order)) == 1
            assert is_accepted({"x-schedule-send": 7})
            receiver = client.create_receiver("/queues/orders")
            message = receiver.receive()
            receiver.accept()
            assert message.body == b"second"
            assert not keyed(7).keys() & {*message.annotations, *(message.properties or {})}
            assert is_accepted(keyed("shared"), b"for another protocol")
            assert ask(connection, "cancel", "shared") == 1
        check_removed(api, cancelled=4, replaced=1)


def test_stomp():
    """STOMP's headers schedule and cancel a message"""
    with stomp_kit.stomp_cluster() as cluster, kit.connected(cluster.nodes[0]) as connection:
        node, api = set_up(cluster)
        client = stomp_kit.logged_in(node)
        for key in "a", "b":
            client.call("SEND", {"destination": "/amq/queue/orders", **keyed(key)}, key.encode())
        client.call("SEND", {"destination": "/amq/queue/orders", "x-schedule-cancel": "a"})
        assert ask(connection, "send", "a", "b") == 1
        assert drain(connection, 1) == [b"b"]
        check_removed(api, cancelled=1)


def test_mqtt():
    """MQTT 5's user properties schedule and cancel a message, unless it is retained"""
    with mqtt_kit.mqtt_cluster() as cluster, kit.connected(cluster.nodes[0]) as connection:
        node, api = set_up(cluster)
        client = mqtt_kit.logged_in(node, "scheduler")
        for key in "a", "b":
            client.publish("orders", key.encode(), qos=1, user_properties=[(name, str(value)) for name, value in keyed(key).items()])
        client.publish("orders", b"", qos=1, user_properties=[("x-schedule-cancel", "a")])
        connection.call(1, "queue.bind", queue="orders", exchange="amq.topic", routing_key="orders")
        assert ask(connection, "send", "a", "b", exchange="amq.topic") == 1
        assert drain(connection, 1) == [b"b"]
        check_removed(api, cancelled=1)
        assert mqtt_kit.code_of(lambda: client.publish("orders", b"", qos=1, user_properties=[("x-schedule-cancel", "a")])) == 0x83
        assert mqtt_kit.code_of(lambda: client.publish("orders", b"", qos=1, retain=True, user_properties=[("x-schedule-key", "a")]))


def test_kafka():
    """A Kafka producer cannot delay a record, but can copy one that has had its delay"""
    with kafka_kit.kafka_cluster() as cluster, kit.connected(cluster.nodes[0]) as connection:
        _, api = set_up(cluster)
        api.put("/queues/%2F/log", {"durable": True, "arguments": {"x-queue-type": "stream"}})
        now_ms = int(time.time() * 1000)
        for headers in {"x-opt-delivery-delay": "1000"}, {"x-opt-delivery-time": str(now_ms + HOUR_MS)}, {"x-schedule-cancel": "k"}:
            with pytest.raises(confluent_kafka.KafkaException, match="INVALID_RECORD"):
                kafka_kit.produce(cluster.kafka, "log", [{"value": b"early", "headers": headers}], compression_type="gzip")
        kit.publish(connection, "log", [b"delay"], headers=keyed("k", 1))
        kit.publish(connection, "log", [b"time"], headers={"x-opt-delivery-time": int(time.time() * 1000) + 50})
        copies = [{"value": record.value(), "headers": record.headers()} for record in kafka_kit.read(cluster.kafka, "log", 2)]
        assert kafka_kit.produce(cluster.kafka, "log", copies) == [2, 3]


@pytest.mark.parametrize("reference", ["", "named"])
def test_stream_protocol(reference):
    """The stream protocol refuses the messages that ask for a delay, and stores the others of their frame"""
    base, settings = stream_kit.stream_settings()
    with kit.cluster(nodes=1, settings=settings), contextlib.closing(stream_client.Client("127.0.0.1", base + 1)) as client:
        stream_kit.create(client, "log")
        client.declare(0, "log", reference)
        due = proton.symbol("x-opt-delivery-time")
        messages = [bytes(proton.Message(b"body", inferred=True, **fields).encode()) for fields in (
            {}, {"annotations": {due: proton.timestamp(int(time.time() * 1000) + HOUR_MS)}}, {"annotations": {due: 1}},
            {"properties": {"x-opt-delivery-delay": 1000}}, {"properties": {"x-opt-delivery-delay": 0}})]
        frame = b"".join(struct.pack(">QI", i, len(message)) + message for i, message in enumerate(messages, 1))
        client.send(stream_client.PUBLISH, struct.pack(">Bi", 0, len(messages)) + frame)
        refused = [struct.unpack(">QH", client.wait_for(stream_client.ERROR).fields[5:]) for _ in range(2)]
        assert refused == [(2, stream_client.PRECONDITION_FAILED), (4, stream_client.PRECONDITION_FAILED)]
        client.subscribe(0, "log", 0)
        assert [message.body for message in stream_kit.read(client, 3)] == messages[::2]


def test_keys_on_disk():
    """Keys in segments survive a crash, and their messages are replaced, sent and cancelled"""
    with kit.cluster(nodes=1, settings=CHECKPOINTING) as cluster:
        node, api = set_up(cluster)
        with kit.connected(node) as connection:
            publisher = kit.Publisher(connection)
            for key in range(IN_RUNS):
                publisher.send("orders", b"%d" % key, headers=keyed(key, HOUR_MS + key * 7919 % 100000))
                publisher.settle(1000)
            publisher.settle()
            assert ask(connection, "cancel", *range(100, 200)) == 100
        fill_segments(cluster, "queue", [b"other"])  # It causes checkpoints.
        kit.kill_and_start(cluster, node)
        with kit.connected(node) as connection:
            kit.publish(connection, "orders", [b"new"], headers=keyed(5, 0))
            assert ask(connection, "send", 6, 150, IN_RUNS - 1) == 2
            assert sorted(drain(connection, 3)) == [b"%d" % (IN_RUNS - 1), b"6", b"new"]
            found = listed(Ctl(node.http_port), "id", "--key", 7)
            assert api.post("/messages/%2F/delayed", {"action": "send", "id": found[0]}).json == {"result": "done"}
            assert drain(connection, 1) == [b"7"]
            assert ask(connection, "cancel", *range(IN_RUNS)) == IN_RUNS - 104
        check_removed(api, cancelled=IN_RUNS - 4, replaced=1)


def test_operators(tmp_path):
    """warrenctl and the page list what is due, and cancel or send it, with the permissions of a publisher; an import keeps keys"""
    with kit.cluster(nodes=1) as cluster, kit.connected(cluster.nodes[0], heartbeat=0) as connection:
        node, api = set_up(cluster)
        ctl, by_key = Ctl(node.http_port), ("--exchange", "amq.topic", "--routing-key", "orders", "--key")
        connection.call(1, "queue.bind", queue="orders", exchange="amq.topic", routing_key="orders")
        for key, hours in ("tomorrow", 24), ("c", 4), ("a", 2), ("soon", 1), ("b", 3):
            kit.publish(connection, "orders", [key.encode()], "amq.topic", headers=keyed(key, hours * HOUR_MS))
        kit.publish(connection, "orders", [b"plain"], "amq.topic", headers={"x-opt-delivery-delay": 30 * HOUR_MS})
        assert listed(ctl, "payload", "--within", 12000) == ["soon", "a", "b"]
        ids = listed(ctl, "id")

        limited = ("--username", "limited", "--password", "secret")
        make_limited_user(node, "limited", "management", ".*", ".*")
        allow_topics(api, "limited", write="^own$")
        for selection in (*by_key, "a"), ("--id", ids[-1]):
            ctl(*limited, "cancel_delayed_message", *selection, code=69, says="orders")
        ctl(*limited, "cancel_delayed_message", *by_key[:3], "own", "--key", "a", code=65, says="it is not waiting")

        ctl("export_messages", tmp_path / "export", "--state", "delayed", "--header", "x-schedule-key=a")
        ctl("import_messages", tmp_path / "export")
        ctl("cancel_delayed_message", *by_key, "a", says="Cancelled 1 of 1")
        ctl("send_delayed_message", *by_key, "b")
        assert drain(connection, 1) == [b"b"]
        ctl("cancel_delayed_message", "--id", f"{ids[1]},{ids[3]}", code=65, says="Cancelled 1 of 2")
        ctl("send_delayed_message", "--id", ids[-1])
        assert drain(connection, 1) == [b"plain"]
        browse(node, "delayed", "page_find.py")
        assert drain(connection, 1) == [b"soon"]
        check_removed(api, cancelled=3, replaced=1)
