"""The HTTP API applies the broker's rules itself, without an AMQP connection to its own node."""

import kit
from http_api import Api


def message(key, **properties):
    return {"routing_key": key, "properties": properties, "payload": "x", "payload_encoding": "string"}


def test_a_request_is_no_connection():
    """Neither auth_mechanisms nor connection limits stop a request"""
    with kit.cluster(1, settings={"auth_mechanisms.1": "EXTERNAL"}) as made:
        api = Api(made.nodes[0])
        api.put("/vhost-limits/%2F/max-connections", {"value": 0}, expect=204)
        api.put("/queues/%2F/q", {"durable": True})
        assert api.post("/exchanges/%2F/amq.default/publish", message("q")).json == {"routed": True}, "the publish"
        for mode, count in ("reject_requeue_true", 1), ("ack_requeue_false", 1), ("ack_requeue_false", 0):
            got = api.post("/queues/%2F/q/get", {"count": 5, "encoding": "auto", "ackmode": mode}).json
            assert len(got) == count, f"messages got with {mode}"


def test_routed_false_means_that_no_queue_has_it():
    """A partial rejection is marked and a timeout is an error, because a queue may have the message"""
    with kit.cluster(3, settings={"publish_timeout_ms": 1500}) as made:
        api = Api(made.nodes[0])
        api.put("/queues/%2F/full", {"durable": True, "arguments": {"x-max-length": 0, "x-overflow": "reject-publish"}})
        api.put("/queues/%2F/q", {"durable": True})
        for queue in "full", "q":
            api.post(f"/bindings/%2F/e/amq.fanout/q/{queue}", expect=201)
        assert api.post("/exchanges/%2F/amq.default/publish", message("full")).json == {"routed": False, "refused": True}, "a rejection"
        reply = api.post("/exchanges/%2F/amq.fanout/publish", message("")).json
        assert reply == {"routed": False, "refused": True, "maybe_partial": True}, "a rejection by one of two queues"
        api.post("/exchanges/%2F/amq.default/publish", message("q", headers={"x-half-message": "1"}))
        kit.kill(*made.nodes[1:])
        api.post("/exchanges/%2F/amq.default/publish", message("", headers={"x-half-commit": "1"}), expect=503)


def test_super_streams_need_permissions_on_every_partition():
    """A user who lacks a permission on one partition changes nothing"""
    with kit.cluster(1) as made:
        admin, anna = Api(made.nodes[0]), Api(made.nodes[0], "anna", "secret")
        path = "/stream/super-streams/%2F/visits"

        def grant(configure, write):
            admin("PUT", "/permissions/%2F/anna", {"configure": configure, "write": write, "read": ".*"})

        def queues():
            return sorted(queue["name"] for queue in admin.get("/queues"))

        admin.put("/users/anna", {"password": "secret", "tags": "management"})
        grant(".*", "^visits-0$")
        anna.put(path, {"partitions": 2}, expect=401)
        admin("GET", "/exchanges/%2F/visits", expect=404)
        grant(".*", ".*")
        anna.put(path, {"partitions": 2}, expect=204)
        grant("^visits(-0)?$", ".*")
        anna.delete(path, expect=401)
        anna.delete("/stream/super-streams/%2F/missing", expect=401)
        assert queues() == ["visits-0", "visits-1"], "partitions after the refusal"
        grant("^visits", "^$")
        anna.delete(path)
        admin.put("/vhost-limits/%2F/max-queues", {"value": 1}, expect=204)
        admin.put(path, {"partitions": 2}, expect=400)
        assert queues() == [], "partitions after a creation that reached the queue limit"


def test_fetched_messages_have_the_headers_that_consumers_see():
    """A stream is read from an offset, with x-stream-offset; a redelivered message has x-delivery-count"""
    with kit.cluster(1) as made:
        api = Api(made.nodes[0])

        def headers(queue, name, **options):
            got = api.post(f"/queues/%2F/{queue}/get", {"count": 2, "encoding": "auto", "ackmode": "ack_requeue_true", **options})
            return [one["properties"].get("headers", {}).get(name) for one in got.json]

        for queue, kind in ("s", "stream"), ("q", "quorum"):
            api.put(f"/queues/%2F/{queue}", {"durable": True, "arguments": {"x-queue-type": kind}})
            for _ in range(4):
                api.post("/exchanges/%2F/amq.default/publish", message(queue))
        for offset, wanted in ("first", [0, 1]), (1, [1, 2]), (3, [3]), (9, []), ("next", []):
            assert headers("s", "x-stream-offset", offset=offset) == wanted, f"offsets from {offset}"
        for queue, offset in ("s", "soon"), ("q", "first"):
            body = {"count": 1, "encoding": "auto", "ackmode": "ack_requeue_true", "offset": offset}
            api.post(f"/queues/%2F/{queue}/get", body, expect=400)
        assert [headers("q", "x-delivery-count") for _ in range(2)] == [[None, None], [1, 1]], "delivery counts"


def test_what_amqp_cannot_carry() -> None:
    """Headers and arguments that exceed a frame, or are nested too deeply, are refused as they are over AMQP"""
    deep: dict[str, object] = {}
    for _ in range(32):
        deep = {"k": deep}
    with kit.cluster(nodes=1) as cluster:
        api = Api(cluster.nodes[0])
        api.put("/queues/%2F/box", {"arguments": {"note": "x" * 130_000}})
        for table in deep, {"note": "x" * 132_000}:
            api.put("/queues/%2F/odd", {"arguments": table}, expect=400)
            api.put("/exchanges/%2F/odd", {"type": "direct", "arguments": table}, expect=400)
            api.post("/bindings/%2F/e/amq.direct/q/box", {"arguments": table}, expect=400)
            api.post("/definitions/%2F", {"queues": [{"name": "odd", "arguments": table}]}, expect=400)
            api.post("/exchanges/%2F/amq.default/publish", {
                "routing_key": "box", "properties": {"headers": table}, "payload": "", "payload_encoding": "string"}, expect=400)


def test_import_without_permissions() -> None:
    """A policymaker's import that lacks a permission changes nothing, and does not show whether the exchange exists"""
    with kit.cluster(nodes=1) as cluster:
        admin, ann = Api(cluster.nodes[0]), Api(cluster.nodes[0], "ann", "secret")
        admin.put("/users/ann", {"password": "secret", "tags": "policymaker"})
        admin.put("/permissions/%2F/ann", {"configure": "^mine", "write": "^mine", "read": "^mine"})
        refusals = {ann.post("/definitions/%2F", {"queues": [{"name": "mine"}], "bindings": [
            {"source": source, "destination": "mine", "destination_type": "queue"}]}, expect=400).json["reason"].replace(source, "")
            for source in ("amq.direct", "absent")}
        assert (len(refusals), admin.get("/queues")) == (1, []), f"the refusals {refusals}, and the queues"


def test_policy_within_permissions() -> None:
    """A policymaker may dead-letter by the pattern of its own permission, but not from a queue that the permission excludes"""
    with kit.cluster(nodes=1) as cluster:
        admin, ann = Api(cluster.nodes[0]), Api(cluster.nodes[0], "ann", "secret")
        admin.put("/users/ann", {"password": "secret", "tags": "policymaker"})
        admin.put("/queues/%2F/payroll")
        for read, pattern, status in ("^[a-c]+$", "^[a-c]+$", 201), ("", "", 401), ("^(?!payroll)", "^pay", 401):
            admin("PUT", "/permissions/%2F/ann", {"configure": "", "write": ".*", "read": read})
            ann.put("/policies/%2F/dead", {"pattern": pattern, "definition": {"dead-letter-exchange": "amq.fanout"}}, expect=status)


def test_import_without_a_majority() -> None:
    """An import that times out may still take effect, so it is answered with 503"""
    with kit.cluster(3, settings={"publish_timeout_ms": 1500}) as cluster:
        api = Api(cluster.nodes[0])
        api.put("/queues/%2F/before")
        kit.kill(*cluster.nodes[1:])
        api.post("/definitions/%2F", {"queues": [{"name": "after"}]}, expect=503)


def test_an_abandoned_half_message_needs_the_permissions_of_a_publish():
    """x-half-dead-letter-exchange reaches neither a forbidden topic nor an internal exchange"""
    with kit.cluster(1) as made:
        admin, anna = Api(made.nodes[0]), Api(made.nodes[0], "anna", "secret")

        def publish(exchange, key, expect, **headers):
            headers = {"x-half-message": f"{exchange} {key}", **headers}
            body = {"routing_key": key, "payload": "m", "payload_encoding": "string", "properties": {"headers": headers}}
            reply = anna.post(f"/exchanges/%2F/{exchange}/publish", body, expect=expect)
            assert expect == 200 or "topic" in reply.json["reason"] or "internal" in reply.json["reason"], str(reply.json)

        admin.put("/users/anna", {"password": "secret", "tags": "management"})
        admin.put("/permissions/%2F/anna", {"configure": "", "write": ".*", "read": ""})
        admin.put("/topic-permissions/%2F/anna", {"exchange": "amq.topic", "write": "^own", "read": ""})
        admin.put("/exchanges/%2F/inner", {"type": "fanout", "internal": True})
        for target in ("inner", "amq.topic"):
            admin.put(f"/exchanges/%2F/to.{target}", {"type": "fanout", "arguments": {"x-half-dead-letter-exchange": target}})
        to_topic = {"x-half-dead-letter-exchange": "amq.topic"}
        publish("amq.direct", "own", 200, **to_topic)
        publish("amq.direct", "payroll", 401, **to_topic)
        publish("amq.direct", "own.copy", 401, CC=["payroll"], **to_topic)
        publish("amq.direct", "any", 401, **{"x-half-dead-letter-exchange": "inner"})
        publish("to.amq.topic", "payroll", 401)
        publish("to.inner", "any", 200)


def test_an_exclusive_queue_keeps_its_messages():
    """Like get and purge, move and replay cannot read another connection's exclusive queue"""
    with kit.cluster(1) as made, kit.connected(made.nodes[0]) as owner:
        api = Api(made.nodes[0])
        api.put("/policies/%2F/replayable", {"pattern": "^private$", "definition": {"replay-age": "1h"}})
        kit.declare(owner, "private", exclusive=True)
        kit.declare(owner, "shared")
        for queue in ("private", "shared"):
            kit.publish(owner, queue, [queue.encode()])
        for action in ("move", "replay"):
            api.post("/queues/%2F/private/actions", {"action": action, "to": "shared", "id": "1"}, expect=400)
        api.post("/queues/%2F/shared/actions", {"action": "move", "to": "private"})
        assert kit.bodies_of(kit.consume(owner, "private", 2)) == [b"private", b"shared"], "the owner's messages"
