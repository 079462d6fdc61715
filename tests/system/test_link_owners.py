"""The local end of a shovel or federation link has the permissions of the user who defined it."""

import typing

import kit
from auth_kit import PERMISSIONS
from cluster_node import Node
from http_api import Api

SHOVEL = {"src-uri": "amqp:///shop", "src-queue": "in", "dest-uri": "amqp:///shop", "dest-queue": "out", "reconnect-delay": 1}
TENANTS_MAY_FEDERATE = {"strict_permissions": "false"}


def add_tenant(node: Node) -> Api:
    admin = Api(node)
    admin.put("/vhosts/shop")
    admin.put("/users/ann", {"password": "secret", "tags": "policymaker"})
    admin.put("/permissions/shop/ann", PERMISSIONS)
    for queue in "in", "out", "payroll":
        admin.put(f"/queues/shop/{queue}")
    return Api(node, "ann", "secret")


def send(node: Node, queue: str) -> None:
    with kit.connected(node, vhost="shop") as connection:
        kit.publish(connection, queue, [b"x"])


def ready(node: Node, queue: str) -> int:
    with kit.connected(node, vhost="shop") as connection:
        return int(kit.declare(connection, queue, passive=True).fields["message_count"])


def wait_for_failure(api: Api, path: str, text: str) -> None:
    kit.wait_for(f"the link fails with {text!r}", lambda: any(text in link.get("reason", link.get("error", "")) for link in api.get(path)))


def owners(definitions: dict[str, typing.Any]) -> dict[str, str | None]:
    return {parameter["name"]: parameter.get("owner") for parameter in definitions["parameters"]}


def test_permissions_hold_while_it_runs() -> None:
    """A running shovel stops when its owner loses the read permission or is deleted, and continues when the permission is back"""
    with kit.cluster(nodes=1) as cluster:
        node, admin = cluster.nodes[0], Api(cluster.nodes[0])
        add_tenant(node).put("/parameters/shovel/shop/copy", {"value": {**SHOVEL, "src-uri": "amqp://guest:guest@/shop"}})
        send(node, "in")
        kit.wait_for("the message has moved", lambda: ready(node, "out") == 1)
        admin.put("/permissions/shop/ann", {**PERMISSIONS, "read": "^out$"}, expect=204)
        wait_for_failure(admin, "/shovels", "read access to queue 'in' in vhost 'shop' refused for user 'ann'")
        send(node, "in")
        assert (ready(node, "in"), admin.get("/shovels")[0]["owner"]) == (1, "ann"), "what stays in the source, and the owner"
        admin.put("/permissions/shop/ann", PERMISSIONS, expect=204)
        kit.wait_for("the second message has moved", lambda: ready(node, "out") == 2)
        kit.wait_for("the shovel has acknowledged it", lambda: admin.get("/queues/shop/in")["messages"] == 0)
        admin.delete("/users/ann")
        wait_for_failure(admin, "/shovels", "Login was refused")     # Each later attempt ends like this; the first failure varies.
        send(node, "in")
        assert (ready(node, "in"), ready(node, "out")) == (1, 2), "what stays in the source, and what has moved"


def test_federation() -> None:
    """A federation link reads a local upstream as its owner, also through an administrator's set or a set of its own"""
    with kit.cluster(nodes=1, settings=TENANTS_MAY_FEDERATE) as cluster:
        node, admin = cluster.nodes[0], Api(cluster.nodes[0])
        ann = add_tenant(node)
        admin.put("/permissions/shop/ann", {**PERMISSIONS, "read": "^(in|out)$"}, expect=204)
        ann.put("/parameters/federation-upstream/shop/anns", {"value": {"uri": "amqp://"}})
        admin.put("/parameters/federation-upstream/shop/admins", {"value": {"uri": "amqp://"}})
        admin.put("/parameters/federation-upstream-set/shop/one", {"value": [{"upstream": "anns", "queue": "payroll"}]})
        ann.put("/parameters/federation-upstream-set/shop/two", {"value": [{"upstream": "admins", "queue": "payroll"}]})
        for queue, upstreams in ("in", "one"), ("out", "two"):
            ann.put(f"/policies/shop/{queue}", {"pattern": f"^{queue}$", "definition": {"federation-upstream-set": upstreams}})
        with kit.connected(node, vhost="shop") as connection:
            for queue in "in", "out":
                connection.call(1, "basic.consume", queue=queue)
            kit.wait_for("both links are refused", lambda: [
                "read access to queue 'payroll'" in link.get("error", "") for link in admin.get("/federation-links")] == [True, True])


def test_another_users_upstream() -> None:
    """A policymaker cannot read another vhost through an administrator's upstream, by a policy or by a set of its own"""
    with kit.cluster(nodes=1, settings=TENANTS_MAY_FEDERATE) as cluster:
        node, admin = cluster.nodes[0], Api(cluster.nodes[0])
        ann = add_tenant(node)
        admin.put("/queues/%2F/payroll")
        admin.put("/parameters/federation-upstream/shop/news", {"value": {"uri": "amqp:///%2F", "exchange": "news"}})
        for key, name in ("federation-upstream", "news"), ("federation-upstream-set", "all"), ("federation-upstream-pattern", "^n"):
            ann.put("/policies/shop/p", {"pattern": "^payroll$", "definition": {key: name}}, expect=400)
        ann.put("/parameters/federation-upstream-set/shop/all", {"value": []})
        ann.put("/policies/shop/p", {"pattern": "^payroll$", "definition": {"federation-upstream-set": "all"}}, expect=400)
        ann.put("/policies/shop/p", {"pattern": "^payroll$", "definition": {"federation-upstream-set": "later"}})
        ann.put("/parameters/federation-upstream-set/shop/later", {"value": [{"upstream": "news"}]})
        wait_for_failure(admin, "/federation-links", "vhost '/' refused for user 'ann'")
        admin.put("/permissions/%2F/ann", {**PERMISSIONS, "configure": "^$"})
        ann.put("/policies/shop/in", {"pattern": "^in$", "definition": {"federation-upstream": "news"}}, expect=400)


def test_another_users_set() -> None:
    """A link fails when another policymaker redefines the upstream that a policymaker's set names"""
    with kit.cluster(nodes=1, settings=TENANTS_MAY_FEDERATE) as cluster:
        node, admin = cluster.nodes[0], Api(cluster.nodes[0])
        ann, bob = add_tenant(node), Api(node, "bob", "secret")
        admin.put("/users/bob", {"password": "secret", "tags": "policymaker"})
        admin.put("/permissions/shop/bob", dict.fromkeys(PERMISSIONS, "^out$"))
        ann.put("/parameters/federation-upstream/shop/source", {"value": {"uri": "amqp://", "queue": "in"}})
        ann.put("/parameters/federation-upstream-set/shop/anns", {"value": [{"upstream": "source"}]})
        ann.put("/policies/shop/p", {"pattern": "^payroll$", "definition": {"federation-upstream-set": "anns"}})
        kit.wait_for("the link exists", lambda: admin.get("/federation-links"))
        bob.put("/parameters/federation-upstream/shop/source", {"value": {"uri": "amqp://", "queue": "out"}}, expect=204)
        wait_for_failure(admin, "/federation-links", "ACCESS_REFUSED")
        assert "different owners" in admin.get("/federation-links")[0]["owner"], "the status does not say why"


def test_limits_of_the_owner() -> None:
    """A shovel uses none of its owner's connections and channels"""
    with kit.cluster(nodes=1) as cluster:
        node, admin = cluster.nodes[0], Api(cluster.nodes[0])
        add_tenant(node).put("/parameters/shovel/shop/copy", {"value": SHOVEL})
        for limit in "max-connections", "max-channels":
            admin.put(f"/user-limits/ann/{limit}", {"value": 1}, expect=204)
        send(node, "in")
        kit.wait_for("the message has moved", lambda: ready(node, "out") == 1)
        with kit.connected(node, vhost="shop", user="ann", password="secret") as connection:
            assert kit.declare(connection, "out", passive=True).fields["message_count"] == 1, "messages that the owner sees"


def test_definitions() -> None:
    """The owner survives export and import, and only an administrator can name it; a link without one has the node's permissions"""
    with kit.cluster(nodes=1) as cluster:
        node, admin = cluster.nodes[0], Api(cluster.nodes[0])
        ann = add_tenant(node)
        paused = {**SHOVEL, "paused": True}
        ann.put("/parameters/shovel/shop/put", {"value": {**paused, "x-owner": "guest"}, "owner": "guest"})
        ann.post("/definitions/shop", {"parameters": [
            {"component": "shovel", "name": "imported", "owner": "guest", "value": {**paused, "x-owner": "guest"}}]}, expect=204)
        admin.post("/definitions/shop", {"parameters": [{"component": "shovel", "name": "unowned", "value": SHOVEL}]}, expect=204)
        exported = admin.get("/definitions")
        assert owners(exported) == {"put": "ann", "imported": "ann", "unowned": None}, "the owners"
        assert ann.get("/parameters/shovel/shop/put")["value"] == paused, "the value that clients see"
        assert all("x-owner" not in parameter["value"] for parameter in exported["parameters"]), "RabbitMQ would refuse the export"
        ann.post("/definitions/shop", ann.get("/definitions/shop"), expect=204)
        assert admin.get("/definitions") == exported, "definitions after the tenant imported its own export"
        admin.delete("/vhosts/shop")
        admin.post("/definitions", exported, expect=204)
        assert owners(admin.get("/definitions")) == owners(exported), "the owners after a restore"
        admin.delete("/users/ann")
        send(node, "in")
        kit.wait_for("the shovel without an owner has moved the message", lambda: ready(node, "out") == 1)


def test_long_vhost_in_uri() -> None:
    """A URI whose vhost does not fit into connection.open is refused"""
    with kit.cluster(nodes=1, settings=TENANTS_MAY_FEDERATE) as cluster:
        ann = add_tenant(cluster.nodes[0])
        for size, status in (256, 400), (255, 201):
            uri = f"amqp://ann:secret@127.0.0.1:{cluster.nodes[0].amqp_port}/{'v' * size}"
            ann.put("/parameters/shovel/shop/copy", {"value": {**SHOVEL, "dest-uri": uri}}, expect=status)
            ann.put("/parameters/federation-upstream/shop/up", {"value": {"uri": uri}}, expect=status)
        wait_for_failure(Api(cluster.nodes[0]), "/shovels", "NOT_ALLOWED")
