"""What the kept cluster of three nodes holds: the state that an upgrade with all nodes stopped could harm."""

import contents  # noqa: F401 finds the other modules
import kit
import pending_contents
from cluster_node import Node

EXPIRES_MS = 60_000     # The archive is older than this whenever it is opened.
LEASED = {"leased": False, "leased.auto-delete": True}


def fill(node: Node) -> None:
    """Stop all nodes at once afterwards."""
    with kit.connected(node) as connection:
        for queue, auto_delete in LEASED.items():
            connection.call(1, "queue.declare", queue=queue, durable=True, auto_delete=auto_delete, arguments={"x-expires": EXPIRES_MS})
            kit.publish(connection, queue, kit.numbered(20))
    pending_contents.fill(node)


def check(node: Node) -> None:
    """The outage has expired no queue, and old messages keep the keys by which the destination of a shovel may know them."""
    pending_contents.check(node)
    with kit.connected(node) as connection:
        assert kit.bodies_of(kit.consume(connection, "leased.auto-delete", 20)) == kit.numbered(20)
        kit.publish(connection, "leased", [b"new"])
        connection.call(1, "basic.consume", queue="leased", no_ack=True, arguments={"x-message-identity": True})
        events = [connection.poll(kit.PATIENCE) for _ in range(21)]
        assert kit.bodies_of(events) == [*kit.numbered(20), b"new"]
        cluster_id = connection.server_properties["cluster_id"]
        assert [event.properties["headers"]["x-deduplication-header"].startswith(cluster_id) for event in events] == [False] * 20 + [True]
