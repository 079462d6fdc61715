"""What the tags of a user let him see and change over HTTP, as in RabbitMQ."""

import kit
from auth_kit import make_user
from http_api import Api
from ports import free_base_port
from stream_client import Client

LIST_AS_OTHERS = ("/queues", "/exchanges", "/bindings", "/vhosts")
SHOVEL = {"value": {"src-uri": "amqp://", "src-queue": "box", "dest-uri": "amqp://ann:secret@127.0.0.1", "dest-queue": "box"}}


def test_monitoring_only_looks() -> None:
    """Monitoring sees all vhosts; it brings no rights to change what is there, nor to read the passwords of shovels"""
    with kit.cluster(nodes=1) as cluster:
        admin = Api(cluster.nodes[0])
        for path, body in (("/vhosts/shop", {}), ("/queues/shop/box", {}), ("/queues/shop/other", {}),
                           ("/parameters/shovel/shop/copy", SHOVEL),
                           ("/policies/shop/short", {"pattern": "x", "definition": {"max-length": 1}})):
            admin.put(path, body)
        ann = make_user(cluster.nodes[0], "ann", "monitoring,policymaker")
        for path in LIST_AS_OTHERS:
            assert ann.get(path) == admin.get(path), path
        assert ann.get("/parameters") == [], "parameters of vhosts that ann may not enter"
        for method, path, body in (("GET", "/parameters/shovel/shop/copy", None), ("GET", "/definitions/shop", None),
                                   ("PUT", "/parameters/shovel/shop/copy", SHOVEL), ("DELETE", "/policies/shop/short", None),
                                   ("POST", "/queues/shop/box/actions", {"action": "move", "to": "other"}),
                                   ("DELETE", "/queues/shop/box", None), ("PUT", "/queues/shop/new", {})):
            reply = ann(method, path, body, expect=401)
            assert reply.json["reason"] == "User not authorised to access virtual host", f"{method} {path}"
        ann.put("/policies/%2F/short", {"pattern": "x", "definition": {"max-length": 1}})


def test_policymaker_sets_global_parameters() -> None:
    """Without strict permissions, a policymaker writes and deletes global parameters; somebody who may only monitor does not"""
    with kit.cluster(nodes=1, settings={"strict_permissions": "false"}) as cluster:
        admin = Api(cluster.nodes[0])
        ann = make_user(cluster.nodes[0], "ann", "policymaker")
        ann.put("/global-parameters/colour", {"value": "red"})
        assert admin.get("/global-parameters/colour") == {"name": "colour", "value": "red"}, "what ann set"
        ann.delete("/global-parameters/colour")
        for name in "mqtt_port_to_vhost_mapping", "mqtt_default_vhosts", "imported_definition_hash_value", "not_yet_invented", "warren.x":
            ann.put(f"/global-parameters/{name}", {"value": {}}, expect=401)
            ann.delete(f"/global-parameters/{name}", expect=401)
        make_user(cluster.nodes[0], "bob", "monitoring")("PUT", "/global-parameters/colour", {"value": "red"}, expect=401)


def test_listings_follow_permissions() -> None:
    """Half messages are listed for who may read their exchange, and a stream's publishers for who may write it"""
    port = free_base_port()
    with kit.cluster(nodes=1, settings={"stream.listeners.tcp.default": f"127.0.0.1:{port}"}) as cluster:
        node, admin = cluster.nodes[0], Api(cluster.nodes[0])
        ann = make_user(node, "ann", "management")
        admin.put("/permissions/%2F/ann", {"configure": "", "write": "", "read": "^team"}, expect=204)
        with kit.connected(node) as connection:
            kit.declare(connection, "checks")
            for exchange in "team", "payroll":
                connection.call(1, "exchange.declare", exchange=exchange, type="fanout")
                connection.call(1, "queue.bind", queue="checks", exchange=exchange)
                kit.publish(connection, "", [b"x"], exchange, headers={"x-half-message": exchange}, reply_to="checks")
            assert len(admin.get("/half-messages")) == 2, "half messages"
            assert [half["exchange"] for half in ann.get("/half-messages")] == ["team"], "those that ann sees"
        client = Client("127.0.0.1", port)
        client.create("team.log")
        client.declare(1, "team.log", "till")
        client.publish(1, 7, [b"x"])
        client.close()
        assert [api.get("/stream/%2F/team.log/tracking")["writers"] for api in (admin, ann)] == [{"till": 7}, {}], "publishers"
