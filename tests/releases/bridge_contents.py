"""The messages that a running migration bridge of Warren 1.2.0 holds while RabbitMQ is down."""

import kit
import rabbitmq
from cluster_node import Node

SETTINGS = {"wal.file_size": 1 << 20, "wal.size": 4 << 20, "cluster.groups": 2}
VHOST = "warren-migration"
TTL_MS = 600_000
CONTROL = "control"     # This queue is not the bridge's, so its messages expire.
NEWS, ORDERS, NAMED, SHARED = (kit.numbered(20, prefix) for prefix in ("news", "order", "named", "shared"))
HELD = {f"{VHOST}.queue.subscriber": NEWS, f"{VHOST}.queue.orders": ORDERS, f"{VHOST}.history": NEWS + ORDERS,
        f"{VHOST}.outbox": NAMED, "shared": SHARED}


def define_link(node: Node, amqp_port: int, management_url: str | None = None) -> None:
    """Starts a bridge for the default vhost, as `warrenctl migrate start` did."""
    link = {"vhost": "/", "uri": [f"amqp://guest:guest@127.0.0.1:{amqp_port}/%2F"]}
    if management_url:
        link["management-uri"] = management_url.replace("//", "//guest:guest@")
    parameter = {"vhost": VHOST, "component": "migration-link", "name": "link", "value": link}
    node.change("POST", "/api/definitions", body={"vhosts": [{"name": VHOST}], "parameters": [parameter]})


def lengths(node: Node) -> dict[str, int]:
    """Returns the messages in each queue of the default vhost."""
    return {queue["name"]: queue.get("messages") for queue in node.get_json("/api/queues/%2F")}


def fill_and_kill(node: Node) -> None:
    """Fills the outbox, the history, the proxies of a temporary and a lasting queue, and an auto-delete queue that the bridge keeps."""
    policy = {"pattern": f"^({VHOST}\\.|{CONTROL})", "apply-to": "queues", "definition": {"message-ttl": TTL_MS}}
    node.change("PUT", "/api/policies/%2F/ttl", body=policy)
    with rabbitmq.running_node() as rabbit, kit.connected(node) as new:
        old = kit.connect(("127.0.0.1", rabbit.port))
        old.call(1, "queue.declare", queue="subscriber", exclusive=True)
        old.call(1, "queue.bind", queue="subscriber", exchange="amq.topic", routing_key="news")
        kit.declare(old, "orders")
        old.call(1, "queue.bind", queue="orders", exchange="amq.topic", routing_key="order")
        define_link(node, rabbit.port, rabbit.url)
        kit.wait_for("the proxies are bound", lambda: len(node.get_json("/api/exchanges/%2F/amq.topic/bindings/source")) >= 2, 60)
        for connection in (old, new):
            kit.declare(connection, "shared", auto_delete=True)
            connection.call(1, "basic.consume", queue="shared", consumer_tag="worker")
        kit.wait_for("the bridge keeps the shared queue",
                     lambda: any(one["name"].startswith("kept ") and one["value"].strip()
                                 for one in node.get_json(f"/api/parameters/migration-state/{VHOST}")), 60)
        rabbit.stop()
        new.call(1, "basic.cancel", consumer_tag="worker")
        kit.declare(new, CONTROL)
        for key, bodies in (("news", NEWS), ("order", ORDERS)):
            kit.publish(new, key, bodies, "amq.topic")
        for queue, bodies in (("shared", SHARED), (CONTROL, [b"expires"])):
            kit.publish(new, queue, bodies)
        for body in NAMED:  # The bridge did not take mandatory messages.
            new.publish(1, "", "only.on.rabbitmq", body, delivery_mode=2)
        new.flush()
        expected = {CONTROL: 1, **{queue: len(bodies) for queue, bodies in HELD.items()}}
        kit.wait_for("the bridge holds all messages", lambda: lengths(node) == expected)
    kit.kill(node)
