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
