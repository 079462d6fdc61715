"""A status check of a half message counts only when a client has received it."""

import kit
from http_api import Api

OBSTACLES = ("missing", "idle", "polled", "full", "dropping", "paused")
LIMITS = {"full": "reject-publish", "dropping": "drop-head"}


def test_undelivered_checks_abandon_nothing(cluster):
    """Transactions stay open and are reported while their checks reach nobody, and are abandoned once a client ignores a check"""
    node, api = cluster.nodes[0], Api(cluster.nodes[0])

    def overdue():
        return sum(kit.metric(one, "warren_messages_half_overdue") for one in cluster.nodes)

    with kit.connected(node) as connection, kit.connected(node) as checker:
        for queue, overflow in LIMITS.items():
            api.put(f"/policies/%2F/{queue}", {"pattern": f"^{queue}$", "definition": {"max-length": 0, "overflow": overflow}})
        for queue in ("orders", *OBSTACLES[1:]):
            kit.declare(connection, queue)
        node.change("POST", "/api/queues/%2F/paused/actions", body={"action": "pause"})
        for queue in ("paused", "full"):
            checker.call(1, "basic.consume", queue=queue, no_ack=True)
        for queue in OBSTACLES:
            for fate in ("committed", "ignored"):
                kit.publish(connection, "orders", [queue.encode()], headers={
                    "x-half-message": f"{fate} {queue}", "x-half-check-queue": queue, "x-half-check-after": 300, "x-half-checks": 1})
        kit.wait_for("all transactions are overdue", lambda: overdue() == 2 * len(OBSTACLES))
        for queue in OBSTACLES:
            kit.publish(connection, "orders", [b""], headers={"x-half-commit": f"committed {queue}"})
        assert {body.decode() for body in kit.bodies_of(kit.consume(connection, "orders", len(OBSTACLES)))} == set(OBSTACLES)

        kit.declare(connection, "missing")
        api.delete("/policies/%2F/full")
        node.change("POST", "/api/queues/%2F/paused/actions", body={"action": "resume"})
        for queue in ("missing", "idle", "dropping"):
            checker.call(1, "basic.consume", queue=queue, no_ack=True)
        kit.wait_for("the others are abandoned", lambda: not kit.get(connection, "polled") and not api.get("/half-messages"))
        kit.wait_for("none is overdue", lambda: not overdue())


def open_transactions(connection, check_queue, count=1):
    for number in range(count):
        kit.publish(connection, "orders", [b"order"], headers={
            "x-half-message": f"{check_queue} {number}", "x-half-check-queue": check_queue, "x-half-check-after": 300, "x-half-checks": 1})


def test_a_check_in_a_stream_counts_when_it_is_read(cluster):
    """The reader may be on the stream's leader or on a follower"""
    api = Api(cluster.nodes[0])
    with kit.connected(cluster.nodes[0]) as connection:
        kit.declare(connection, "orders")
        for reader in cluster.nodes[:2]:
            stream, _ = kit.queue_led_by(cluster, connection, f"s{reader.number}", cluster.nodes[:1], arguments={"x-queue-type": "stream"})
            open_transactions(connection, stream, 6)
            kit.wait_for("all are overdue", lambda: sum(kit.metric(one, "warren_messages_half_overdue") for one in cluster.nodes) == 6)
            with kit.connected(reader) as checker:
                checker.call(1, "basic.qos", prefetch_count=1000)
                checker.call(1, "basic.consume", queue=stream)
                kit.wait_for("all are abandoned", lambda: not api.get("/half-messages"))


def test_looking_at_a_check_does_not_count(node):
    api = Api(node)
    look = {"count": 1, "ackmode": "ack_requeue_true", "encoding": "auto"}
    with kit.connected(node) as connection:
        for queue in ("orders", "checks"):
            kit.declare(connection, queue)
        open_transactions(connection, "checks")
        for _ in range(4):
            kit.wait_for("a new check", lambda: any(not check["redelivered"] for check in api.post("/queues/%2F/checks/get", look).json))
        kit.publish(connection, "orders", [b""], headers={"x-half-commit": "checks 0"})
        assert kit.bodies_of(kit.consume(connection, "orders", 1)) == [b"order"]
