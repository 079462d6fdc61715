"""What a kept data folder holds: everything that a broker stores, and the proof that a later program finds it whole."""

import pathlib
import sys

HERE = pathlib.Path(__file__).resolve().parent
sys.path[:0] = [str(HERE.parent / "system"), str(HERE.parent / "lib")]
import http_api  # noqa: E402
import comparing  # noqa: E402
import kit  # noqa: E402

NINE_YEARS_MS = 9 * 365 * 24 * 3600 * 1000
# A checkpoint after each 64 KiB of a group's log, so that a small folder has segments, manifests and a log behind them.
SETTINGS = {"wal.file_size": 1 << 20, "wal.size": 4 << 20, "checkpoint.log_bytes": 1 << 16, "cluster.groups": 4}
LARGE = b"large " * 20_000

SETUP = [
    ("/vhosts/shop", {"description": "orders", "tags": "europe"}),
    ("/users/clerk", {"password": "till", "tags": "policymaker"}),
    ("/permissions/shop/clerk", {"configure": "^till", "write": ".*", "read": ".*"}),
    ("/topic-permissions/shop/clerk", {"exchange": "amq.topic", "write": "^eu", "read": ".*"}),
    ("/policies/%2F/short", {"pattern": "^short$", "definition": {"max-length": 5}, "priority": 3, "apply-to": "queues"}),
    ("/operator-policies/%2F/roof", {"pattern": "^short$", "definition": {"max-length": 50}, "apply-to": "queues"}),
    ("/parameters/federation-upstream/%2F/harbour", {"value": {"uri": "amqp://127.0.0.1:1", "expires": 3600000}}),
    ("/global-parameters/cluster_name", {"value": "kept"}),
]
QUEUES_OF_SHOP = 100
QUEUES = {
    "plain": {},
    "levels": {"x-max-priority": 5},
    "patient": {"x-message-ttl": NINE_YEARS_MS},
    "short": {},
    "refused": {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead", "x-delivery-limit": 3},
    "dead": {"x-queue-type": "quorum"},
    "single": {"x-single-active-consumer": True},
    "once": {},
}
EXCHANGES = {
    "by-key": ("topic", {"alternate-exchange": "amq.fanout"}),
    "by-head": ("headers", {}),
    "by-hash": ("x-consistent-hash", {}),
    "dedup": ("x-message-deduplication", {"x-cache-size": 100}),
    "memory": ("x-recent-history", {"x-recent-history-length": 3}),
}


def fill(node: object) -> None:
    """Brings all of it to a new broker, by HTTP and AMQP."""
    api = http_api.Api(node)
    for path, body in SETUP:
        api("PUT", path, body)
    api("PUT", "/vhost-limits/shop/max-queues", {"value": QUEUES_OF_SHOP})
    with kit.connected(node) as connection:
        for name, (kind, arguments) in EXCHANGES.items():
            connection.call(1, "exchange.declare", exchange=name, type=kind, durable=True, arguments=arguments)
        for name, arguments in QUEUES.items():
            kit.declare(connection, name, arguments=arguments)
        connection.call(1, "queue.bind", queue="plain", exchange="by-key", routing_key="eu.#")
        connection.call(1, "queue.bind", queue="single", exchange="by-head", routing_key="",
                        arguments={"x-match": "all", "colour": "red", "size": 7})
        connection.call(1, "queue.bind", queue="once", exchange="dedup", routing_key="k")
        kit.publish(connection, "plain", kit.numbered(600, "plain ") + [LARGE])
        comparing.equal(kit.bodies_of(kit.consume(connection, "plain", 200)), kit.numbered(200, "plain "), "what is acked")
        for level in (1, 5, 3):
            kit.publish(connection, "levels", [b"level %d" % level], priority=level)
        kit.publish(connection, "patient", [b"patient"])
        kit.publish(connection, "short", kit.numbered(9, "short "))
        kit.publish(connection, "refused", [b"no"], headers={"colour": "red"})
        refused = kit.get(connection, "refused", no_ack=False)
        connection.send(1, "basic.reject", delivery_tag=refused.fields["delivery_tag"], requeue=False)
        connection.flush(kit.PATIENCE)
        kit.wait_for("the dead letter has arrived", lambda: kit.queue_facts(node, "dead")["messages"] == 1)
        kit.publish(connection, "k", [b"the only one"], exchange="dedup", headers={"x-deduplication-header": "order 1"})
        kit.publish(connection, "k", kit.numbered(5, "memory "), exchange="memory", mandatory=False)     # No queue is bound.
        kit.publish(connection, "single", [b"red seven"])


def check(node: object) -> None:
    """Finds all of it, and nothing else."""
    api = http_api.Api(node)
    for path, body in SETUP:
        found = api.get(path)
        there = found[0] if isinstance(found, list) else found
        for key, value in body.items():
            if key not in ("password", "tags"):
                comparing.equal(there.get(key), value, f"{key} of {path}")
    comparing.equal(api.get("/vhost-limits/shop")[0]["value"], {"max-queues": QUEUES_OF_SHOP}, "limits of shop")
    comparing.equal(http_api.Api(node, "clerk", "till").get("/whoami")["name"], "clerk", "who logs in with the old password")
    with kit.connected(node) as connection:
        for name, arguments in QUEUES.items():
            kit.declare(connection, name, arguments=arguments)      # other arguments would be refused
        for name, (kind, arguments) in EXCHANGES.items():
            connection.call(1, "exchange.declare", exchange=name, type=kind, durable=True, arguments=arguments)
        kit.publish(connection, "eu.new", [b"new"], exchange="by-key")
        comparing.equal(kit.bodies_of(kit.consume(connection, "plain", 402)), kit.numbered(600, "plain ")[200:] + [LARGE, b"new"], "plain")
        comparing.equal(kit.bodies_of(kit.consume(connection, "levels", 3)), [b"level 5", b"level 3", b"level 1"], "levels")
        comparing.equal(kit.get(connection, "patient").body, b"patient", "patient")
        comparing.equal(kit.bodies_of(kit.consume(connection, "short", 5)), kit.numbered(9, "short ")[4:], "short")
        dead = kit.get(connection, "dead")
        comparing.equal((dead.body, dead.properties["headers"]["x-death"][0]["reason"]), (b"no", "rejected"), "dead")
        kit.publish(connection, "k", [b"a second one"], exchange="dedup", headers={"x-deduplication-header": "order 1"})
        kit.publish(connection, "", [b"red eight"], exchange="by-head", headers={"colour": "red", "size": 7})
        comparing.equal(kit.bodies_of(kit.consume(connection, "single", 2)), [b"red seven", b"red eight"], "single")
        comparing.equal(kit.bodies_of(kit.consume(connection, "once", 1)), [b"the only one"], "once")
        comparing.equal(kit.get(connection, "once"), None, "a message whose key was known")
        kit.declare(connection, "late")
        connection.call(1, "queue.bind", queue="late", exchange="memory", routing_key="")
        comparing.equal(kit.bodies_of(kit.consume(connection, "late", 3)), [b"memory 2", b"memory 3", b"memory 4"], "memory")
