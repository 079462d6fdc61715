"""What becomes of an AMQP 1.0 message in the broker: its bare message is kept, and other protocols get it converted."""

import base64
import contextlib

import kit
import amqp10_codec as codec
import backup_kit
import stream_client
from amqp10_client import queue_address
from amqp10_codec import Described, Encoded, encode, symbol
from amqp10_kit import FOOTER, receive, sections, send
from backup_kit import ctl
from http_api import Api
from ports import free_base_port
from queue_kit import STREAM
from stomp_kit import logged_in, stomp_cluster

SMALL = {"cluster.groups": 2}

# A conversion to AMQP 0-9-1 and back would change each of them in several ways.
BARE = [sections((codec.PROPERTIES, [Encoded(b"\x53\x07"), b"guest", "/queues/somewhere", "subject"]),
                 (codec.APPLICATION_PROPERTIES, {"small": Encoded(b"\x51\x01"), "name": symbol("n"), "x-own": "o"}),
                 (codec.DATA, b"one"), (codec.DATA, bytes(200_000)), (FOOTER, {symbol("x-signature"): b"s"})),
        b"\0" + symbol("amqp:amqp-value:*") + encode({"list": [1, None]})]


def modified(annotations, failed=False, undeliverable=False):
    return Described(codec.MODIFIED, [failed, undeliverable, {symbol(key): value for key, value in annotations.items()}])


def check_bare(node, queue, outcome=Described(codec.RELEASED, []), vhost="/"):
    """Checks that the queue begins with BARE, and returns the annotations of the first message."""
    messages = receive(node, queue, len(BARE), outcome, vhost)
    for message, wanted in zip(messages, BARE):
        _, at = codec.decode(message)
        _, at = codec.decode(message, at)
        assert message[at:] == wanted, f"the bare message in {queue} is {message[at:at + 200]!r}"
    return codec.sections(messages[0])[codec.MESSAGE_ANNOTATIONS].value


def check_replaced_bodies(node, queue):
    """Replaces the bodies of BARE, which keeps the other sections. A value can be replaced only by a value."""
    api, path, value = Api(node), f"/queues/%2F/{queue}", sections((0x77, "new"))
    kit.wait_for("the released messages", lambda: kit.queue_facts(node, queue)["messages_ready"] == len(BARE))
    data_id, value_id = (message["id"] for message in api.post(f"{path}/peek", {}).json["messages"])
    for message_id, body, result in ((data_id, b"new", "done"), (value_id, b"new", "invalid_body"),
                                     (value_id, sections((codec.PROPERTIES, ["id"])) + value, "invalid_body"), (value_id, value, "done")):
        request = {"action": "replace", "ids": [message_id], "payload": base64.b64encode(body).decode(), "payload_encoding": "base64"}
        assert api.post(f"{path}/messages", request).json["results"][0]["result"] == result, body
    first, second = receive(node, queue, 2, Described(codec.ACCEPTED, []), "/")
    old_data = sections((codec.DATA, b"one"), (codec.DATA, bytes(200_000)))
    assert first.endswith(BARE[0].replace(old_data, sections((codec.DATA, b"new")))) and second.endswith(value), "the new bodies"
    assert codec.sections(first)[codec.MESSAGE_ANNOTATIONS].value["x-own"] == [1], "the annotations"


def test_bare_message():
    """The bare message survives dead-lettering, a delay, a move, a stream, a replay, export and import, a restart and a restore"""
    with backup_kit.cluster(1, SMALL) as source:
        node, export, folder = source.nodes[0], source.dir / "export", source.dir / "backup"
        with kit.connected(node) as amqp:
            amqp.call(1, "exchange.declare", exchange="later", type="x-delayed-message", durable=True,
                      arguments={"x-delayed-type": "fanout"})
            amqp.call(1, "exchange.declare", exchange="by-cause", type="headers", durable=True)
            kit.declare(amqp, "work", arguments={"x-dead-letter-exchange": "by-cause"})
            kit.declare(amqp, "stream", arguments=STREAM)
            for queue in "dead", "moved", "replayed", "imported":
                kit.declare(amqp, queue)
            for queue in "work", "stream":
                amqp.call(1, "queue.bind", queue=queue, exchange="later")
            amqp.call(1, "queue.bind", queue="dead", exchange="by-cause", arguments={"x-match": "all-with-x", "x-cause": "bad"})
        head = sections((codec.HEADER, [True]), (codec.MESSAGE_ANNOTATIONS, {symbol("x-delay"): 1, symbol("x-own"): [1]}))
        send(node, "/exchanges/later/key", [head + bare for bare in BARE])

        assert check_bare(node, "work", modified({"x-try": 1}, failed=True)) == \
            {"x-exchange": "later", "x-routing-key": "key", "x-delay": -1, "x-own": [1]}, "the annotations"
        assert check_bare(node, "stream")["x-stream-offset"] == 0, "the offset"
        kit.kill_and_start(source, node)
        assert check_bare(node, "work", modified({"x-cause": "bad"}, undeliverable=True))["x-try"] == 1, "the annotation"
        seen = check_bare(node, "dead", modified({"x-try": 2}))
        assert (seen["x-try"], seen["x-first-death-queue"], seen["x-opt-deaths"][0]["reason"]) == (1, "work", "rejected"), "the death"
        kit.wait_for("the released messages", lambda: kit.queue_facts(node, "dead")["messages_ready"] == len(BARE))
        ctl(node, "move_messages", "dead", "moved")
        assert check_bare(node, "moved", modified({"x-try": 3}))["x-try"] == 2, "the annotation after the move"
        ctl(node, "replay_messages", "stream", "replayed")
        check_bare(node, "replayed")
        check_replaced_bodies(node, "replayed")

        ctl(node, "add_vhost", "copy")
        ctl(node, "set_permissions", "-p", "copy", "guest", ".*", ".*", ".*")
        ctl(node, "export_messages", export)
        ctl(node, "import_messages", export, "-p", "copy")
        for queue in "moved", "stream":
            check_bare(node, queue, vhost="copy")
        ctl(node, "export_messages", source.dir / "stream", "--queue", "stream")
        ctl(node, "import_messages", source.dir / "stream", "--queue", "imported")
        check_bare(node, "imported")

        backup_kit.back_up(node, folder)
        with backup_kit.cluster(1, SMALL, "other") as target:
            backup_kit.restore_and_resume(target.nodes[0], folder)
            assert check_bare(target.nodes[0], "moved")["x-try"] == 3, "the annotation after the restore"
            check_bare(target.nodes[0], "stream")


def test_every_pair_of_protocols():
    """A message crosses between AMQP 0-9-1, AMQP 1.0, STOMP and the stream protocol with its headers and properties"""
    port = free_base_port()
    with stomp_cluster(settings={"stream.listeners.tcp.1": f"127.0.0.1:{port}"}) as cluster, kit.connected(cluster.nodes[0]) as amqp:
        node = cluster.nodes[0]
        stomp, native = logged_in(node), stream_client.Client("127.0.0.1", port)
        kit.declare(amqp, "stream", arguments=STREAM)
        kit.declare(amqp, "queue")
        properties = [*[None] * 5, "id", symbol("text/plain")]

        def in_amqp10(origin):
            return sections((codec.MESSAGE_ANNOTATIONS, {symbol("x-kind"): "k"}), (codec.PROPERTIES, properties),
                            (codec.APPLICATION_PROPERTIES, {"from": origin}), (codec.DATA, origin.encode()))

        def from_amqp10(message):
            found = codec.sections(message)
            return (found[codec.APPLICATION_PROPERTIES].value["from"], found[codec.MESSAGE_ANNOTATIONS].value["x-kind"],
                    found[codec.PROPERTIES].field(5), found[codec.PROPERTIES].field(6), found[codec.DATA].value)

        def publish_with_three(queue):
            kit.publish(amqp, queue, [b"0-9-1"], headers={"from": "0-9-1", "x-kind": "k"}, correlation_id="id", content_type="text/plain")
            send(node, queue_address(queue), [in_amqp10("1.0")])
            stomp.call("SEND", {"destination": f"/amq/queue/{queue}", "from": "STOMP", "x-kind": "k", "correlation-id": "id",
                                "content-type": "text/plain"}, b"STOMP")

        def read_amqp091(queue, count):
            with kit.connected(node) as reader:
                reader.call(1, "basic.qos", prefetch_count=count)
                reader.call(1, "basic.consume", queue=queue, arguments={"x-stream-offset": "first"} if queue == "stream" else {})
                events = [reader.poll(kit.PATIENCE) for _ in range(count)]
            return [(one.properties["headers"]["from"], one.properties["headers"]["x-kind"], one.properties["correlation_id"],
                     one.properties["content_type"], one.body) for one in events]

        def read_stomp(queue, count):
            with contextlib.closing(logged_in(node)) as reader:
                reader.call("SUBSCRIBE", {"destination": f"/amq/queue/{queue}", "ack": "client", "prefetch-count": count,
                                          **({"x-stream-offset": "first"} if queue == "stream" else {})})
                frames = [reader.next() for _ in range(count)]
            return [(*(one.headers[name] for name in ("from", "x-kind", "correlation-id", "content-type")), one.body) for one in frames]

        def read_amqp10(queue, count):
            return [from_amqp10(message) for message in receive(node, queue, count, Described(codec.RELEASED, []))]

        publish_with_three("queue")
        publish_with_three("stream")
        native.declare(1, "stream")
        native.publish(1, 1, [in_amqp10("stream")])
        wanted = [(origin, "k", "id", "text/plain", origin.encode()) for origin in ("0-9-1", "1.0", "STOMP", "stream")]
        for read in read_amqp091, read_stomp, read_amqp10:
            assert read("stream", 4) == wanted, f"the stream by {read.__name__}"
            assert sorted(read("queue", 3)) == wanted[:3], f"the queue by {read.__name__}"
        native.subscribe(1, "stream", 0)
        messages = []
        while len(messages) < len(wanted):
            messages += [from_amqp10(message.body) for message in native.messages()]
        assert messages == wanted, "the stream by the stream protocol"


def test_empty_filter_value():
    """With match-unfiltered, a client of the stream protocol gets an AMQP 1.0 message whose filter value is empty"""
    port = free_base_port()
    with kit.cluster(nodes=1, settings={**SMALL, "stream.listeners.tcp.1": f"127.0.0.1:{port}"}) as cluster:
        node = cluster.nodes[0]
        with contextlib.closing(stream_client.Client("127.0.0.1", port)) as native:
            native.create("stream")
            for value in "other", "", "wanted":
                send(node, "/queues/stream", [sections((codec.MESSAGE_ANNOTATIONS, {symbol("x-stream-filter-value"): value}),
                                                       (codec.DATA, value.encode()))])
            native.subscribe(1, "stream", 0, **{"filter.0": "wanted", "match-unfiltered": "true"})
            assert codec.sections(native.messages()[0].body)[codec.DATA].value == b"", "the first message"
