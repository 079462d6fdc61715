"""What df0d79b stores beside the earlier contents: messages that the broker is passing on, and deduplication state.

Everything is there twice: the first batch lies in checkpoints, the second only in the write-ahead log.
"""

import contents  # noqa: F401 finds the other modules
import http_api
import comparing
import kit
from cluster_node import Node

BATCHES = ("checkpointed", "logged")
COUNT = 5
DELAY_MS = 5000     # longer than fill() takes; the messages are due when a later version opens the folder
HALF = {"x-half-check-after": 30 * 24 * 3600 * 1000, "x-half-checks": 1000}
REJECTING = {"x-overflow": "reject-publish"}
QUEUES = {
    "full.letters": REJECTING,
    "full.moves": REJECTING,
    "rejected": {**REJECTING, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "full.letters",
                 "x-dead-letter-strategy": "at-least-once"},
    "moving": {},
    "delayed": {},
    "halves": {},
    "produced": {},
    "window": {"x-message-deduplication": True, "x-cache-size": 100},
    "keyed": {"x-message-deduplication": True},
    "grouped": {"x-message-group": "customer"},
}


def bodies(*batches: str) -> list[bytes]:
    return [body for batch in batches for body in kit.numbered(COUNT, f"{batch} ")]


def publish_deduplicated(connection: kit.amqp.Connection, batch: str) -> None:
    for sequence, body in enumerate(bodies(batch)):
        kit.publish(connection, "produced", [body], headers={"x-producer-id": batch, "x-producer-sequence": sequence})
        for queue in ("window", "keyed"):
            kit.publish(connection, queue, [body], headers={"x-deduplication-header": body.decode()})


def fill_batch(node: Node, connection: kit.amqp.Connection, batch: str) -> None:
    kit.publish(connection, "rejected", bodies(batch))
    for _ in range(COUNT):
        tag = kit.get(connection, "rejected", no_ack=False).fields["delivery_tag"]
        connection.send(1, "basic.reject", delivery_tag=tag, requeue=False)
    kit.publish(connection, "moving", bodies(batch))
    node.change("POST", "/api/queues/%2F/moving/actions", body={"action": "move", "to": "full.moves"})
    kit.publish(connection, "", bodies(batch), exchange="later", headers={"x-delay": DELAY_MS})
    for body in bodies(batch):
        kit.publish(connection, "halves", [body], headers={**HALF, "x-half-message": body.decode()})
    publish_deduplicated(connection, batch)
    kit.consume(connection, "window", COUNT)
    kit.publish(connection, "grouped", bodies(batch), headers={"customer": batch})


def force_checkpoints(node: Node, connection: kit.amqp.Connection) -> None:
    """Passes messages through new queues until every Raft group has written another manifest."""
    def manifests() -> list[bytes]:
        paths = [node.dir / "data" / "groups" / str(group + 1) / "manifest" for group in range(contents.SETTINGS["cluster.groups"])]
        return [path.read_bytes() if path.exists() else b"" for path in paths]

    def passed() -> bool:
        for queue in names:
            kit.publish(connection, queue, [bytes(contents.SETTINGS["checkpoint.log_bytes"])])
        return all(new != old for new, old in zip(manifests(), before))

    before, names = manifests(), [f"passing.{number}" for number in range(12)]
    for queue in names:
        kit.declare(connection, queue, arguments={"x-max-length": 0})
    kit.wait_for("a checkpoint of every group", passed)
    for queue in names:
        connection.call(1, "queue.delete", queue=queue)


def ready(connection: kit.amqp.Connection, queue: str) -> int:
    return int(kit.declare(connection, queue, passive=True).fields["message_count"])


def fill(node: Node) -> None:
    """Stop the node at once afterwards."""
    http_api.Api(node)("PUT", "/policies/%2F/full", {"pattern": "^full", "definition": {"max-length": 1}, "apply-to": "queues"})
    with kit.connected(node) as connection:
        for queue, arguments in QUEUES.items():
            kit.declare(connection, queue, arguments=arguments)
        connection.call(1, "exchange.declare", exchange="later", type="x-delayed-message", durable=True,
                        arguments={"x-delayed-type": "fanout"})
        connection.call(1, "queue.bind", queue="delayed", exchange="later", routing_key="")
        fill_batch(node, connection, BATCHES[0])
        force_checkpoints(node, connection)
        fill_batch(node, connection, BATCHES[1])
        counts = [ready(connection, queue) for queue in ("rejected", "moving", "full.letters", "full.moves", "delayed")]
        comparing.equal(counts, [0, 0, 1, 1, 0], "messages in the queues while the others are pending")


def check(node: Node) -> None:
    """Every pending message arrives once, and every key is still known."""
    everything = bodies(*BATCHES)
    http_api.Api(node)("DELETE", "/policies/%2F/full")
    with kit.connected(node) as connection:
        for body in everything:
            kit.publish(connection, "halves", [b""], headers={"x-half-commit": body.decode()})
        for batch in BATCHES:
            publish_deduplicated(connection, batch)
        for queue in ("full.letters", "full.moves", "delayed", "halves", "produced", "keyed", "grouped"):
            kit.wait_for(f"the messages of {queue}", lambda: ready(connection, queue) >= len(everything))
            got = kit.consume(connection, queue, len(everything), prefetch=2)
            comparing.equal(sorted(kit.bodies_of(got)), everything, queue)
        comparing.equal({queue: ready(connection, queue) for queue in QUEUES}, dict.fromkeys(QUEUES, 0), "messages that are left")
