"""A link has only its owner's rights at any address, its passwords stay private, and claiming to be a link gains nothing."""

import json
import sys

import pytest

import amqp
import kit
import places
from auth_kit import PERMISSIONS
from cluster_node import Node
from http_api import Api
from link_kit import shovel, shovel_end
from queue_kit import fill, ready
from release_kit import binary_of

sys.path[:0] = [str(places.ROOT / "tests" / "releases")]
from last_release import LATEST  # noqa: E402

LENIENT = {"strict_permissions": "false"}


def add_tenant(node: Node, name: str = "ann") -> Api:
    admin = Api(node)
    admin("PUT", "/vhosts/shop")
    admin.put(f"/users/{name}", {"password": "secret", "tags": "policymaker"})
    admin.put(f"/permissions/shop/{name}", PERMISSIONS)
    return Api(node, name, "secret")


def set_link(api: Api, uri: str, source: str = "payroll") -> None:
    value = {**shovel_end("src", uri, source), "dest-uri": "amqp:///shop", "dest-queue": "mine"}
    assert api("PUT", "/parameters/shovel/shop/s", {"value": value}).status in (201, 204)


def wait_for_reason(api: Api, text: str) -> None:
    kit.wait_for(f"the reason {text!r}", lambda: text in shovel(api, "s").get("reason", ""))


def test_loopback_is_not_lent():
    """a policymaker's link cannot log in as guest, anonymously, or as a user who is confined to loopback"""
    with kit.cluster(nodes=1, settings={"loopback_users.cron": "true"}) as made, kit.connected(made.nodes[0]) as connection:
        node, admin = made.nodes[0], Api(made.nodes[0])
        ann, host = add_tenant(node), f"127.0.0.1:{node.amqp_port}"
        for user in "cron", "partner":
            admin.put(f"/users/{user}", {"password": "pw", "tags": ""})
            admin.put(f"/permissions/%2F/{user}", PERMISSIONS)
        fill(connection, "payroll", [b"salary"])
        for login, source, reason in [("", "payroll", "as guest"), ("cron:pw@", "payroll", "confined to loopback"),
                                      ("guest:guest@", "/queues/payroll", "as guest"), ("", "/queues/payroll", "anonymously"),
                                      ("guest:guest@", "payroll", "as guest"), ("cron:pw@", "/queues/payroll", "confined to loopback")]:
            set_link(ann, f"amqp://{login}{host}", source)
            wait_for_reason(admin, reason)
        assert ready(connection, "payroll") == 1
        set_link(ann, f"amqp://partner:pw@{host}")
        kit.wait_for("the transfer with a password that works from anywhere", lambda: ready(connection, "payroll") == 0)


def test_privilege_follows_the_tag(node):
    """a stored link loses guest with its owner's administrator tag"""
    admin, ann = Api(node), add_tenant(node)
    admin.put("/users/ann", {"password": "secret", "tags": "administrator"}, expect=204)
    set_link(ann, f"amqp://127.0.0.1:{node.amqp_port}")
    kit.wait_for("a running link", lambda: shovel(admin, "s").get("state") == "running")
    admin.put("/users/ann", {"password": "secret", "tags": "policymaker"}, expect=204)
    wait_for_reason(admin, "as guest")


def test_user_id_from_another_broker(node):
    """a policymaker's link passes on another user's user_id only if this cluster has checked it"""
    admin, ann = Api(node), add_tenant(node)
    admin.put("/permissions/%2F/ann", PERMISSIONS)
    with kit.connected(node) as connection:
        kit.declare(connection, "payroll")
        kit.publish(connection, "payroll", [b"signed"], user_id="guest")
    set_link(ann, f"amqp://ann:secret@127.0.0.1:{node.amqp_port}")
    kit.wait_for("the refusal", lambda: "user_id" in shovel(admin, "s").get("undeliverable_reason", ""))
    admin("PUT", "/permissions/shop/guest", PERMISSIONS)
    set_link(ann, "amqp:///%2F")
    with kit.connected(node, vhost="shop") as connection:
        assert kit.bodies_of(kit.consume(connection, "mine", 1)) == [b"signed"]


def test_key_files_need_an_administrator():
    with kit.cluster(nodes=1, settings=LENIENT) as made:
        value = {"src-uri": "amqps://127.0.0.1:1?certfile=/c&keyfile=/k", "src-queue": "q", "dest-uri": "amqp:///shop", "dest-queue": "q"}
        reply = add_tenant(made.nodes[0])("PUT", "/parameters/shovel/shop/s", {"value": value})
        assert reply.status == 400 and b"administrator" in reply.body


@pytest.mark.parametrize("strict", ["true", "false"])
def test_passwords(strict):
    """only a link's owner and administrators can read its password, or keep it in a changed link"""
    with kit.cluster(nodes=1, settings={"strict_permissions": strict}) as made:
        node, path = made.nodes[0], "/parameters/shovel/shop/s"
        admin, ann, bob = Api(node), add_tenant(node), add_tenant(node, "bob")
        set_link(ann, f"amqp://app:marked-password@127.0.0.1:{node.amqp_port}")
        wait_for_reason(admin, "refused")
        for reader in admin, ann:
            assert "marked-password" in json.dumps(reader.get(path))
        for route in path, "/parameters", "/parameters/shovel/shop", "/definitions/shop", "/shovels", "/shovels/shop", "/missing-links":
            assert b"marked-password" not in bob("GET", route).body, route
        assert bob("PUT", path, {"value": {**bob.get(path)["value"], "dest-queue": "other"}}).status == 400
        assert "marked-password" not in kit.read_log(node)


def test_link_id_belongs_to_its_user(node):
    """a client that repeats a link's ID replaces the consumer only if it is the same user"""
    add_tenant(node), add_tenant(node, "bob")
    login = {"vhost": "shop", "password": "secret", "client_properties": {"warren_link_id": 7}}
    with kit.connected(node, user="ann", **login) as link, kit.connected(node, user="bob", **login) as other:
        kit.declare(link, "q")
        link.call(1, "basic.consume", queue="q")
        other.call(1, "basic.consume", queue="q")
        assert kit.declare(other, "q", passive=True).fields["consumer_count"] == 2
        with kit.connected(node, user="ann", **login) as again:
            again.call(1, "basic.consume", queue="q")
            assert kit.declare(again, "q", passive=True).fields["consumer_count"] == 2


def test_stream_offsets_need_read_permission(node):
    """a client that claims to be a link learns a stream's offsets only if it may read the stream"""
    admin = Api(node)
    add_tenant(node)
    admin.put("/queues/shop/log", {"durable": True, "arguments": {"x-queue-type": "stream"}})
    login = {"vhost": "shop", "user": "ann", "password": "secret", "client_properties": {"warren_link_id": 7}}
    with kit.connected(node, **login) as link:
        def ask():
            return kit.declare(link, "log", passive=True, arguments={"x-warren-stream-end": True}).fields["queue"]

        assert ask().startswith("amq.stream-end.")
        admin.put("/permissions/shop/ann", {**PERMISSIONS, "read": "^$"}, expect=204)
        with pytest.raises(amqp.ChannelClosed, match="read access"):
            ask()


def test_through_haproxy():
    """a proxy does not hide from the node that a link is a policymaker's"""
    with kit.cluster(nodes=1, haproxy=True) as made, kit.connected(made.nodes[0]) as connection:
        node, admin = made.nodes[0], Api(made.nodes[0])
        ann, host = add_tenant(node), f"127.0.0.1:{made.base_port}"
        fill(connection, "payroll", [b"salary"])
        for source, reason in ("payroll", "as guest"), ("/queues/payroll", "anonymously"):
            set_link(ann, f"amqp://{host}", source)
            wait_for_reason(admin, reason)
        assert ready(connection, "payroll") == 1
        admin.put("/permissions/%2F/ann", PERMISSIONS)
        set_link(ann, f"amqp://ann:secret@{host}")
        kit.wait_for("the transfer", lambda: ready(connection, "payroll") == 0)


@pytest.mark.extended
def test_links_of_the_last_release():
    """after an upgrade, a stored link has its owner's rights: a policymaker's loses guest and key files, and the others run"""
    with places.running_cluster(nodes=1, haproxy=False, binary=binary_of(LATEST)) as made, kit.explained(made):
        node, admin = made.nodes[0], Api(made.nodes[0])
        ann, host = add_tenant(node), f"127.0.0.1:{node.amqp_port}"
        links = {"guest": (ann, f"amqp://{host}/shop"), "keys": (ann, "amqps://ann:secret@127.0.0.1:1?certfile=/c&keyfile=/k"),
                 "local": (ann, "amqp:///shop"), "named": (ann, f"amqp://ann:secret@{host}/shop"), "admin": (admin, f"amqp://{host}/shop")}
        for name, (api, uri) in links.items():
            api.put(f"/parameters/shovel/shop/{name}",
                    {"value": {"src-uri": uri, "src-exchange": "amq.fanout", "dest-uri": "amqp:///shop", "dest-queue": name}})

        def running():
            return {link["name"] for link in admin.get("/shovels") if link["state"] == "running"}

        kit.wait_for("the links run", lambda: running() == links.keys() - {"keys"})
        kit.terminate(node)
        made.binary = str(kit.binary())
        kit.start(made, node)
        for name, reason in ("guest", "as guest"), ("keys", "certfile and keyfile"):
            kit.wait_for(f"the reason {reason!r}", lambda: reason in shovel(admin, name).get("reason", ""))
        kit.wait_for("the others run", lambda: running() == {"local", "named", "admin"})
        for name in "guest", "named":
            ann.delete(f"/parameters/shovel/shop/{name}")

        def source_queues():
            return {queue["name"].split()[1] for queue in admin.get("/queues/shop") if queue["name"].startswith("shovel: ")}

        kit.wait_for("the queues of deleted shovels are deleted", lambda: source_queues() == {"local", "admin"})


def test_key_files_of_a_token_owner(node):
    """a stored link whose owner had a token uses key files only if the token had the administrator tag"""
    value = {"src-uri": "amqps://a:b@127.0.0.1:1?certfile=/c&keyfile=/k", "src-queue": "q", "dest-uri": "amqp://", "dest-queue": "q"}
    links = [{"vhost": "/", "component": "shovel", "name": tag, "value": value, "owner": f"ann (token: write:*/* tag:{tag})"}
             for tag in ("policymaker", "administrator")]
    admin = Api(node)
    admin.post("/definitions", {"parameters": links}, expect=204)
    kit.wait_for("the refusal", lambda: "certfile and keyfile" in shovel(admin, "policymaker").get("reason", ""))
    assert "certfile and keyfile" not in kit.wait_for("the attempt", lambda: shovel(admin, "administrator").get("reason"))
