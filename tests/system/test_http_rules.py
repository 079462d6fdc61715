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
        kit.check_equal(api.post("/exchanges/%2F/amq.default/publish", message("q")).json, {"routed": True}, "the publish")
        for mode, count in ("reject_requeue_true", 1), ("ack_requeue_false", 1), ("ack_requeue_false", 0):
            got = api.post("/queues/%2F/q/get", {"count": 5, "encoding": "auto", "ackmode": mode}).json
            kit.check_equal(len(got), count, f"messages got with {mode}")


def test_routed_false_means_that_no_queue_has_it():
    """A partial rejection and a timeout are errors, because a queue may have the message"""
    with kit.cluster(3, settings={"publish_timeout_ms": 1500}) as made:
        api = Api(made.nodes[0])
        api.put("/queues/%2F/full", {"durable": True, "arguments": {"x-max-length": 0, "x-overflow": "reject-publish"}})
        api.put("/queues/%2F/q", {"durable": True})
        for queue in "full", "q":
            api.post(f"/bindings/%2F/e/amq.fanout/q/{queue}", expect=201)
        kit.check_equal(api.post("/exchanges/%2F/amq.default/publish", message("full")).json, {"routed": False}, "a rejection")
        api.post("/exchanges/%2F/amq.fanout/publish", message(""), expect=400)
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
        kit.check_equal(queues(), ["visits-0", "visits-1"], "partitions after the refusal")
        grant("^visits", "^$")
        anna.delete(path)
        admin.put("/vhost-limits/%2F/max-queues", {"value": 1}, expect=204)
        admin.put(path, {"partitions": 2}, expect=400)
        kit.check_equal(queues(), [], "partitions after a creation that reached the queue limit")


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
            kit.check_equal(headers("s", "x-stream-offset", offset=offset), wanted, f"offsets from {offset}")
        for queue, offset in ("s", "soon"), ("q", "first"):
            body = {"count": 1, "encoding": "auto", "ackmode": "ack_requeue_true", "offset": offset}
            api.post(f"/queues/%2F/{queue}/get", body, expect=400)
        kit.check_equal([headers("q", "x-delivery-count") for _ in range(2)], [[None, None], [1, 1]], "delivery counts")
