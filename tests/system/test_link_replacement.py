"""An upstream or a shovel's source is replaced: no message is lost, and the former queue is removed or shown."""

import contextlib
import socket
import threading
import types
import urllib.parse

import pytest

import kit
import places
from auth_kit import add_vhost
from ctl_kit import warrenctl
from http_api import Api, name
from link_kit import bind_federated, set_shovel, wait_state
from migrate_kit import pair
from release_kit import binary_of

FULL = {"pattern": "^bound$", "definition": {"max-length": 0, "overflow": "reject-publish"}}


def uri(host, port, vhost="%2F"):
    return f"amqp://guest:guest@{host}:{port}/{vhost}"


def set_upstream(api, upstream, address, **more):
    api.put(f"/parameters/federation-upstream/far/{upstream}", {"value": {"uri": address, **more}}, expect=None)


def set_policy(api, **definition):
    keys = {key.replace("_", "-"): one for key, one in definition.items()}
    api.put("/policies/far/fed", {"pattern": "^fed$", "definition": keys}, expect=None)


def wait_links(api, *upstreams):
    kit.wait_for(f"the links of {upstreams}",
                 lambda: {one["upstream"]: one["status"] for one in api.get("/federation-links")} == dict.fromkeys(upstreams, "running"))


def wait_kept(node, count):
    """Waits until so many cleanups have found that their queue is still needed."""
    kit.wait_for("the cleanups",
                 lambda: kit.read_log(node).count("leads to the same source") >= count and not Api(node).get("/link-cleanups"))


@contextlib.contextmanager
def publishing(there):
    """Publishes to the exchange fed, and yields the growing list of confirmed bodies."""
    confirmed, stop = [], threading.Event()

    def publish():
        while not stop.wait(0.02):
            body = b"%d" % len(confirmed)
            kit.publish(there, "", [body], exchange="fed")
            confirmed.append(body)

    thread = threading.Thread(target=publish)
    thread.start()
    try:
        yield confirmed
        assert thread.is_alive(), "the publisher has failed"
    finally:
        stop.set()
        thread.join()


def wait_arrived(node, bodies):
    missing = set(bodies)
    with kit.connected(node, vhost="far") as here:
        here.call(1, "basic.consume", queue="bound", no_ack=True)
        while missing:
            event = here.poll(kit.PATIENCE)
            assert event, f"{len(missing)} of {len(bodies)} confirmed messages are missing"
            missing.discard(event.body)


def replace_upstream(node, port, there, **more):
    """Replaces an upstream in three ways by one with another address of the same broker."""
    api = Api(node)
    add_vhost(api, "far")
    with kit.connected(node, vhost="far") as here:
        bind_federated(there, here)
    set_upstream(api, "first", uri("127.0.0.1", port), **more)
    set_policy(api, federation_upstream_set="all")
    wait_links(api, "first")
    with publishing(there) as confirmed:
        set_upstream(api, "second", uri("localhost", port), **more)
        wait_links(api, "first", "second")
        api.delete("/parameters/federation-upstream/far/first")
        wait_kept(node, 1)
        set_policy(api, federation_upstream="second")
        set_upstream(api, "third", uri("127.0.0.1", port), **more)
        set_policy(api, federation_upstream="third")
        wait_kept(node, 2)
        wait_links(api, "third")
        set_upstream(api, "third", uri("localhost", port), **more)
        wait_kept(node, 3)
        wait_links(api, "third")
    wait_arrived(node, confirmed)


def readdress_shovel(node, port, there):
    def point_at(host):
        set_shovel(Api(node), "s", src_uri=uri(host, port), src_queue=None, src_exchange="fed", dest_queue="bound")

    there.call(1, "exchange.declare", exchange="fed", type="fanout", durable=True)
    kept = kit.read_log(node).count("leads to the same source")
    point_at("127.0.0.1")
    wait_state(Api(node), "s", "running")
    with publishing(there) as confirmed:
        point_at("localhost")
        wait_kept(node, kept + 1)
    wait_arrived(node, confirmed)


def test_same_broker(node):
    """Every confirmed message arrives while an upstream gets another name and address"""
    with kit.connected(node) as there:
        replace_upstream(node, node.amqp_port, there)


def test_same_broker_for_a_shovel(node):
    """Every confirmed message arrives while a shovel gets another address of its exchange"""
    add_vhost(Api(node), "far")
    with kit.connected(node) as there:
        readdress_shovel(node, node.amqp_port, there)


def move_to_another_broker(node, upstream, port, there, restart=lambda: None, **more):
    """Replaces an upstream that has a backlog by one in another vhost, which is a broker of its own to a link."""
    api = Api(node)
    add_vhost(upstream, "other")
    api.put("/policies/far/full", FULL)
    set_upstream(api, "old", uri("127.0.0.1", port), **more)
    set_policy(api, federation_upstream_set="all")
    wait_links(api, "old")
    kit.publish(there, "", kit.numbered(5), exchange="fed")
    set_upstream(api, "new", uri("127.0.0.1", port, "other"))
    api.delete("/parameters/federation-upstream/far/old")

    def left_over():
        return [one for one in api.get("/link-cleanups") if one["messages"] == 5 and "unbound" in one["reason"]]

    kit.wait_for("the backlog to be shown", left_over)
    restart()
    left, = kit.wait_for("the backlog to be shown again", left_over)
    assert (left["vhost"], left["name"], left["upstream"]) == ("far", "fed", "old") and "guest" not in left["uri"]
    assert not upstream.get("/exchanges/%2F/fed/bindings/source")
    assert "warren_link_cleanups 1" in node.get("/metrics")[1].decode()
    assert left["queue"] in warrenctl(node, "list_link_cleanups")
    wait_links(api, "new")
    upstream.delete(f"/queues/%2F/{name(left['queue'])}/contents")
    kit.wait_for("the empty queue to be deleted",
                 lambda: not api.get("/link-cleanups") and left["queue"] not in [one["name"] for one in upstream.get("/queues/%2F")], 60)


def test_another_broker():
    """The queue at a former upstream is unbound, is shown through a restart while it has messages, and is then deleted"""
    with kit.cluster(nodes=1) as there_cluster, kit.cluster(nodes=1) as made, kit.connected(there_cluster.nodes[0]) as there:
        node, upstream = made.nodes[0], there_cluster.nodes[0]
        add_vhost(Api(node), "far")
        with kit.connected(node, vhost="far") as here:
            bind_federated(there, here)

        def restart():
            kit.terminate(node)
            kit.start(made, node)

        move_to_another_broker(node, Api(upstream), upstream.amqp_port, there, restart)


def test_another_upstream_is_down(node):
    """A link that is down keeps a deleted upstream's queue bound only if it has used that queue"""
    api = Api(node)
    for vhost in "far", "one", "two":
        add_vhost(api, vhost)
    api.put("/users/edge", {"password": "edge", "tags": ""})
    for vhost in "one", "%2F":
        api.put(f"/permissions/{vhost}/edge", dict.fromkeys(("configure", "write", "read"), ".*"))
    with kit.connected(node) as there, kit.connected(node, vhost="far") as here:
        bind_federated(there, here)
    set_upstream(api, "same", uri("127.0.0.1", node.amqp_port))
    set_upstream(api, "other", uri("127.0.0.1", node.amqp_port, "two"))
    set_upstream(api, "down-here", uri("localhost", node.amqp_port).replace("guest", "edge"))
    set_upstream(api, "down-there", uri("localhost", node.amqp_port, "one").replace("guest", "edge"))
    set_policy(api, federation_upstream_set="all")
    kit.wait_for("the tags", lambda: sum(" T" in one["source"] for one in api.get("/bindings")) == 4)
    kit.wait_for("their records", lambda: sum(path.read_bytes().count(b"link-tag.") for path in node.dir.glob("data/**/*.wal")) >= 4)
    api.delete("/users/edge")
    for upstream in "same", "other":
        api.delete(f"/parameters/federation-upstream/far/{upstream}")
    kit.wait_for("the other queue to be deleted", lambda: not api.get("/queues/two"))
    kit.wait_for("the doubt", lambda: [(one["upstream"], one["is_unused"]) for one in api.get("/link-cleanups")] == [("same", False)])
    assert api.get("/exchanges/%2F/fed/bindings/source")


def test_another_broker_for_a_shovel(node):
    """The backlog at a shovel's former source is shown until the shovel returns to it"""
    api = Api(node)
    add_vhost(api, "far")
    keys = {"src_queue": None, "src_exchange": "amq.fanout", "dest_queue": "bound"}
    set_shovel(api, "s", **keys)
    wait_state(api, "s", "running")
    set_shovel(api, "s", paused=True, **keys)
    kit.wait_for("the pause", lambda: not api.get("/shovels"))
    with kit.connected(node) as there:
        kit.publish(there, "", [b"backlog"], exchange="amq.fanout")
    set_shovel(api, "s", src_uri="amqp:///far", **keys)
    kit.wait_for("the backlog to be shown", lambda: [(one["name"], one["messages"]) for one in api.get("/link-cleanups")] == [("s", 1)])
    set_shovel(api, "s", **keys)
    wait_arrived(node, [b"backlog"])
    kit.wait_for("the other queue to be deleted", lambda: [one["name"] for one in api.get("/queues/far")] == ["bound"])


def test_address_that_is_down(node):
    """While a former or a present address is down, a queue is listed as possibly in use, and raises no alert"""
    api = Api(node)
    add_vhost(api, "far")

    def check_in_doubt(*messages):
        def look():
            rows = api.get("/link-cleanups")
            return [one["messages"] for one in rows if "refused" in one["reason"]] == list(messages) and rows
        rows = kit.wait_for("the cleanups", look)
        assert all("do not delete it" in one["reason"] and not one["is_unused"] for one in rows)
        assert "warren_link_cleanups 0" in node.get("/metrics")[1].decode()
        return rows

    with socket.socket() as down, kit.connected(node) as there, kit.connected(node, vhost="far") as here:
        down.bind(("127.0.0.1", 0))
        bind_federated(there, here)
        set_upstream(api, "deleted", uri("127.0.0.1", node.amqp_port))
        set_upstream(api, "offline", uri(*down.getsockname()))
        set_policy(api, federation_upstream_set="all")
        kit.wait_for("the link", lambda: "running" in [one["status"] for one in api.get("/federation-links")])
        api.delete("/parameters/federation-upstream/far/deleted")
        check_in_doubt(0)
        kit.publish(there, "", kit.numbered(3), exchange="fed")
        assert "still bound" in check_in_doubt(3)[0]["reason"]

        keys = {"src_queue": None, "src_exchange": "fed", "dest_queue": "copies"}
        set_shovel(api, "s", src_uri=uri(*down.getsockname()), **keys)
        kit.wait_for("the shovel", lambda: api.get("/shovels"))
        set_shovel(api, "s", src_uri=uri("127.0.0.1", node.amqp_port), **keys)
        check_in_doubt(None, 3)


@pytest.mark.long
@pytest.mark.limit(400)
@pytest.mark.parametrize("version", ["3.10", "4.2"])
def test_rabbitmq(version):
    """The same holds with RabbitMQ as the upstream, also with a quorum queue"""
    with pair(version) as both, both.rabbit.connected() as there:
        node, port = both.cluster.nodes[0], both.rabbit.amqp_port
        replace_upstream(node, port, there)
        for upstream in ("third", "second"):
            Api(node).delete(f"/parameters/federation-upstream/far/{upstream}")
        wait_links(Api(node))
        readdress_shovel(node, port, there)
        Api(node).delete("/parameters/shovel/%2F/s")
        rabbit = types.SimpleNamespace(host="127.0.0.1", http_port=urllib.parse.urlsplit(both.rabbit.url).port)
        move_to_another_broker(node, Api(rabbit), port, there, **{"queue-type": "quorum"})


@pytest.mark.long
def test_backlog_from_version_1_1(node):
    """A backlog that waits for a link of version 1.1.0 arrives through an upgrade and a replacement of the upstream"""
    with places.prepared_cluster(nodes=1, binary=binary_of("a0778a49f")) as made, kit.explained(made):
        downstream = made.nodes[0]
        kit.start(made, downstream)
        api = Api(downstream)
        add_vhost(api, "far")
        api.put("/policies/far/full", FULL)
        with kit.connected(node) as there:
            with kit.connected(downstream, vhost="far") as here:
                bind_federated(there, here)
            set_upstream(api, "old", uri("127.0.0.1", node.amqp_port), **{"prefetch-count": 2})
            set_policy(api, federation_upstream_set="all")
            wait_links(api, "old")
            with publishing(there) as confirmed:
                kit.wait_for("a backlog", lambda: len(confirmed) > 20)
                kit.terminate(downstream)
                made.binary = str(kit.binary())
                kit.start(made, downstream)
                set_upstream(api, "new", uri("localhost", node.amqp_port))
                wait_links(api, "old", "new")
                api.delete("/parameters/federation-upstream/far/old")
                wait_kept(downstream, 1)
                api.delete("/policies/far/full")
        wait_arrived(downstream, confirmed)
