"""What brokers store since df0d79b, beside `contents`: streams, what is kept for replays, half messages."""

import contents  # noqa: F401 finds the other modules
import http_api
import comparing
import kit
from cluster_node import Node

THIRTY_DAYS_MS = 30 * 24 * 3600 * 1000
ODD = {"list": [1, "a"], "x-stream-filter-value": "odd"}  # headers that AMQP 1.0 has no place for
READER = {"x-stream-reference": "billing", "x-stream-offset": "first"}


def read(connection: kit.amqp.Connection, queue: str, count: int, **arguments: object) -> list[bytes]:
    """So many messages of a log, acked; the consumer's tag is the queue's name."""
    connection.call(1, "basic.qos", prefetch_count=count)
    connection.call(1, "basic.consume", queue=queue, consumer_tag=queue,
                    arguments={name.replace("_", "-"): value for name, value in arguments.items()})
    bodies = []
    for _ in range(count):
        event = connection.poll(kit.PATIENCE)
        assert event is not None and event.name == "basic.deliver", f"{event} after {len(bodies)} messages"
        bodies.append(event.body)
        connection.ack(1, event.fields["delivery_tag"])
    connection.call(1, "basic.cancel", consumer_tag=queue)
    return bodies


def fill(node: Node) -> None:
    """Brings it to a broker that has `contents`."""
    api = http_api.Api(node)
    api("PUT", "/policies/%2F/replays", {"pattern": "^kept$", "definition": {"replay-bytes": 1 << 20}, "apply-to": "queues"})
    with kit.connected(node) as connection:
        kit.declare(connection, "log", arguments={"x-queue-type": "stream"})
        kit.publish(connection, "log", kit.numbered(300, "log "))
        kit.publish(connection, "log", [b"odd"], headers=ODD)
        comparing.equal(read(connection, "log", 100, **READER), kit.numbered(100, "log "), "what was read")
        kit.declare(connection, "kept")
        kit.wait_for("the queue keeps what comes", lambda: keeps(node, connection))
        kit.publish(connection, "kept", kit.numbered(50, "kept "))
        connection.call(1, "queue.purge", queue="kept")
        kit.declare(connection, "sold")
        kit.publish(connection, "sold", [b"half"], headers={"x-half-message": "order 1", "x-half-check-after": THIRTY_DAYS_MS,
                                                            "x-half-checks": 1000})


def keeps(node: Node, connection: kit.amqp.Connection) -> bool:
    kit.publish(connection, "kept", [b"first"])
    return "kept_messages" in node.get_json("/api/queues/%2F/kept")


def check(node: Node) -> None:
    """Finds it, and nothing else."""
    with kit.connected(node) as connection:
        comparing.equal(read(connection, "log", 201, **READER), kit.numbered(300, "log ")[100:] + [b"odd"], "behind a stored offset")
        comparing.equal(read(connection, "log", 1, x_stream_offset="first", x_stream_filter="odd"), [b"odd"], "by its filter value")
        replayed = read(connection, "kept", node.get_json("/api/queues/%2F/kept")["kept_messages"], x_replay_from="first")
        comparing.equal([body for body in replayed if body != b"first"], kit.numbered(50, "kept "), "a replay")
        kit.publish(connection, "sold", [b""], headers={"x-half-commit": "order 1"})
        comparing.equal(kit.bodies_of(kit.consume(connection, "sold", 1)), [b"half"], "a half message")
