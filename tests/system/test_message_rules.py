"""What the HTTP API says about moves and imports is true, and no shovel feeds its own source."""

import json

import kit
from api_kit import publish_bytes
from http_api import Api

LOCAL = {"src-uri": "amqp://", "dest-uri": "amqp://"}
LOOPS = "would republish messages to their own source queue"


def shovel(**keys):
    return {**LOCAL, **{key.replace("_", "-"): value for key, value in keys.items()}}


def test_looping_shovels_are_refused():
    """By name or through a binding, with PUT or in an import; shovels that lead elsewhere are accepted"""
    with kit.cluster(nodes=1) as cluster:
        api = Api(cluster.nodes[0])
        api.put("/vhosts/other")
        api.put("/queues/%2F/q", {"durable": True})
        for exchange, key in ("amq.direct", "k"), ("amq.topic", "a.*"), ("amq.fanout", ""):
            api.post(f"/bindings/%2F/e/{exchange}/q/q", {"routing_key": key}, expect=201)
        remote, port = "amqp://127.0.0.1:1", cluster.nodes[0].amqp_port
        for value in (shovel(src_queue="q"), shovel(src_queue="q", dest_queue=""), shovel(src_queue="q", dest_queue="q"),
                      shovel(src_queue="q", dest_queue="q", dest_uri=[remote, "amqp:///%2F"]),
                      shovel(src_queue="q", src_uri=remote, dest_uri=remote),
                      shovel(src_queue="q", dest_queue="q", dest_uri=f"amqp://localhost:{port}"),
                      shovel(src_queue="q", src_uri=f"amqp://localhost:{port}", dest_uri=f"amqp://127.0.0.1:{port}/%2F"),
                      shovel(src_queue="q", src_uri=f"amqp://127.0.0.1:{port}", dest_exchange="amq.fanout"),
                      shovel(src_queue="q", dest_exchange="", dest_exchange_key="q"),
                      shovel(src_queue="q", dest_protocol="amqp10", dest_address="/queues/q"),
                      shovel(src_queue="q", dest_exchange="amq.direct"), shovel(src_queue="q", dest_exchange="amq.topic"),
                      shovel(src_queue="q", dest_exchange="amq.topic", dest_exchange_key="a.b"),
                      shovel(src_queue="q", dest_exchange="amq.fanout", dest_exchange_key="any"),
                      shovel(src_queue="q", dest_exchange_key="k"), shovel(src_exchange="amq.direct", src_exchange_key="k"),
                      shovel(src_exchange="amq.direct", src_exchange_key="k", dest_exchange="amq.direct")):
            assert LOOPS in api.put("/parameters/shovel/%2F/s", {"value": value}, expect=400).json["reason"], value
            file = {"parameters": [{"vhost": "/", "component": "shovel", "name": "s", "value": value}]}
            assert LOOPS in api.post("/definitions", file, expect=400).json["reason"], value
        assert api.get("/parameters") == []
        for value in (shovel(src_queue="q", dest_uri="amqp:///other"), shovel(src_queue="q", dest_queue="q", dest_uri=remote),
                      shovel(src_queue="q", dest_queue="q", dest_uri=f"amqp://localhost:{port}/other"),
                      shovel(src_queue="q", dest_exchange=""), shovel(src_queue="q", dest_exchange="amq.headers"),
                      shovel(src_queue="q", dest_exchange="amq.direct", dest_exchange_key="other"),
                      shovel(src_exchange="amq.direct", src_exchange_key="k", dest_queue="q"),
                      shovel(src_exchange="amq.direct", src_exchange_key="k", dest_exchange_key="other")):
            api.put("/parameters/shovel/%2F/s", {"value": {**value, "paused": True}})
            api.delete("/parameters/shovel/%2F/s")


def test_stored_looping_shovels_stop():
    """A configured shovel, and one whose loop a later binding closes, say why they have stopped and leave the messages"""
    settings = {f"shovel.fixed.{key}": value for key, value in shovel(src_queue="q").items()}
    with kit.cluster(nodes=1, settings=settings) as cluster:
        api = Api(cluster.nodes[0])

        def stopped():
            return {one["name"] for one in api.get("/shovels") if one["state"] == "terminated" and LOOPS in one["reason"]}

        for queue in "q", "out":
            api.put(f"/queues/%2F/{queue}", {"durable": True})
        api.post("/bindings/%2F/e/amq.fanout/q/out", expect=201)
        api.put("/parameters/shovel/%2F/late", {"value": shovel(src_queue="q", dest_exchange="amq.fanout")})
        api.post("/bindings/%2F/e/amq.fanout/q/q", expect=201)
        kit.wait_for("both have stopped", lambda: stopped() == {"fixed", "late"} and not api.get("/queues/%2F/q")["consumers"])
        for _ in range(7):
            publish_bytes(api, "q", b"order")
        assert api.get("/queues/%2F/q")["messages_ready"] == 7
        api.delete("/bindings/%2F/e/amq.fanout/q/q/~")
        kit.wait_for("the shovel continues", lambda: api.get("/queues/%2F/out")["messages"] == 7)
        value = shovel(src_exchange="amq.topic", src_exchange_key="a.*", dest_exchange_key="a.b")
        api.put("/parameters/shovel/%2F/pattern", {"value": value})
        kit.wait_for("the shovel's own binding stops it", lambda: "pattern" in stopped())


def test_misspelled_definitions_are_refused():
    """A section or member that would be ignored is an error, and what only describes the file is not"""
    with kit.cluster(nodes=1) as cluster:
        api = Api(cluster.nodes[0])
        queue = {"vhost": "/", "name": "q"}
        for file, text in (({"queue": [queue]}, "section queue: it is unknown"),
                           ({"queues": [queue], "Bindings": []}, "section Bindings: it is unknown"),
                           ({"definitions": {"queues": [queue]}}, "section definitions: it is unknown"),
                           ({"error": "not_authorised"}, "no section of definitions"),
                           ({"queues": [{**queue, "argument": {"x-max-length": 1}}]}, "argument is unknown; write arguments"),
                           ({"queues": [{**queue, "durabel": False}]}, "durabel is unknown; write durable"),
                           ({"queues": [{**queue, "autoDelete": True}]}, "autoDelete is unknown; write auto_delete")):
            for path in "/definitions", "/definitions/%2F", "/cluster/definitions/check":
                assert text in api.post(path, file, expect=400).json["reason"], json.dumps(file)
        assert api.get("/queues") == []
        api.post("/definitions/%2F", api.get("/definitions/%2F"), expect=204)
        api.post("/definitions", {"comment": "ours", "metadata": {}, "limits": [], "queues": [{**queue, "node": "a"}]}, expect=204)
        assert [one["name"] for one in api.get("/queues")] == ["q"]


def test_a_move_counts_what_waits():
    """The messages that a full destination has not accepted are in the reply, and in a count of the source"""
    with kit.cluster(nodes=1) as cluster, kit.connected(cluster.nodes[0]) as connection:
        api = Api(cluster.nodes[0])
        kit.declare(connection, "source")
        kit.declare(connection, "small", arguments={"x-max-length": 7, "x-overflow": "reject-publish"})
        kit.publish(connection, "source", kit.numbered(100, "message "))
        reply = api.post("/queues/%2F/source/actions", {"action": "move", "to": "small"}).json
        assert (reply["moved"], reply["waiting"], reply["next"]) == (100, 93, None)
        assert (api.get("/queues/%2F/source")["messages_dlx"], api.get("/queues/%2F/small")["messages"]) == (93, 7)
        assert api.get("/overview")["queue_totals"]["messages_dlx"] == 93
