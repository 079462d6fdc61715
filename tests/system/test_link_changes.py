"""Links whose definition, policy, owner or source changes, and the links of a restored cluster."""

import pytest

import backup_kit
import kit
import places
from auth_kit import HttpBackend, add_vhost
from cluster_kit import force
from http_api import Api
from link_kit import bind_federated, keys_bound, link, publish_direct, set_shovel, shovel, shovel_queues, wait_state
from migrate_kit import STREAM
from queue_kit import fill, ready, wait_ready
from standby_kit import bring_up, prepared_site, two_sites, undone

LOCAL = "amqp://"
FROM_EXCHANGE = {"src_queue": None, "src_exchange": "amq.direct", "src_exchange_key": "a", "dest_uri": LOCAL}


def uri_of(node):
    return f"amqp://guest:guest@{node.host}:{node.amqp_port}"


def configure_shovel(node, starts=True, **keys):
    """Writes the static shovel "s" into a file of its own, and returns its path."""
    path = node.dir / "conf.d" / "shovel.conf"
    path.parent.mkdir(parents=True, exist_ok=True)
    keys = {"dest_uri": LOCAL, "dest_queue": "out", **keys}
    lines = [f"shovel.s.{key.replace('_', '-')} = {value}" for key, value in keys.items()]
    path.write_text("\n".join([*lines, *(["links.remote = on"] if starts else []), ""]))
    return path


def wait_for_bodies(node, queue, bodies, vhost="%2F"):
    """Waits until the queue has these messages, and perhaps duplicates or others."""
    def found():
        reply = Api(node)("POST", f"/queues/{vhost}/{queue}/get", {"count": 100, "encoding": "auto", "ackmode": "ack_requeue_true"})
        return {one["payload"].encode() for one in reply.json} if reply.status == 200 else set()

    kit.wait_for(f"{bodies} in {queue}", lambda: found() >= set(bodies))


def test_another_source(node):
    """A shovel unbinds the queue at its former source, but not if only the address differs"""
    api = Api(node)
    add_vhost(api, "far")
    set_shovel(api, "s", **FROM_EXCHANGE)
    wait_state(api, "s", "running")
    set_shovel(api, "s", src_uri=uri_of(node), **FROM_EXCHANGE)
    kit.wait_for_log(node, "leads to the same source")
    assert keys_bound(node) == ["a"]
    set_shovel(api, "s", src_uri="amqp:///far", **FROM_EXCHANGE)
    kit.wait_for("the old binding to be removed", lambda: not keys_bound(node))
    api.delete("/parameters/shovel/%2F/s")
    kit.wait_for("both queues to be deleted", lambda: not shovel_queues(node))


def test_server_named_queue_with_several_bindings(node):
    """A declared server-named queue outlasts the connection, and loses a binding that is no longer declared"""
    api = Api(node)

    def define(keys, **more):
        bindings = [{"method": "queue.bind", "exchange": "amq.direct", "routing_key": key, "arguments": {"n": 1}} for key in keys]
        set_shovel(api, "s", dest_uri=LOCAL, src_queue="", src_declarations=[{"method": "queue.declare"}, *bindings], **more)

    define("ab")
    wait_state(api, "s", "running")
    define("ab", paused=True)
    kit.wait_for("the pause", lambda: not shovel(api, "s"))
    for key in "ab":
        publish_direct(node, key, key.encode())
    define("bc")
    wait_for_bodies(node, "out", [b"a", b"b"])
    kit.wait_for("the new bindings alone", lambda: sorted(keys_bound(node)) == ["b", "c"])


def test_server_named_queue_at_a_former_source(node):
    """A shovel that may only use server-named queues finds its backlog when it returns to a source"""
    api = Api(node)
    add_vhost(api, "far")
    api.put("/users/narrow", {"password": "narrow", "tags": ""})
    for vhost in "%2F", "far":
        api.put(f"/permissions/{vhost}/narrow", {"configure": "^amq[.]gen", "write": "^amq[.]gen", "read": ".*"})

    def point_at(vhost, **more):
        set_shovel(api, "s", src_uri=f"amqp://narrow:narrow@{node.host}:{node.amqp_port}/{vhost}", **FROM_EXCHANGE, **more)

    point_at("%2F")
    name = wait_state(api, "s", "running")["src_exchange_queue"]
    assert api.get(f"/queues/%2F/{name}")["arguments"] == {"x-queue-type": "classic"}, "RabbitMQ names no other type"
    point_at("%2F", paused=True)
    kit.wait_for("the pause", lambda: not shovel(api, "s"))
    publish_direct(node, "a", b"backlog")
    point_at("far")
    kit.wait_for("the old binding to be removed", lambda: not keys_bound(node))
    point_at("%2F")
    wait_for_bodies(node, "out", [b"backlog"])
    kit.wait_for("the other binding to be removed", lambda: not api.get("/exchanges/far/amq.direct/bindings/source"))
    api.delete("/parameters/shovel/%2F/s")
    kit.wait_for("both queues to be deleted", lambda: [one["name"] for one in api.get("/queues")] == ["out"])


@pytest.mark.extended
def test_server_named_queues_at_a_list_of_sources(node):
    """The queue at one address of a list keeps collecting messages while the shovel uses another"""
    api = Api(node)
    add_vhost(api, "far")
    api.put("/users/narrow", {"password": "narrow", "tags": ""})
    for vhost in "%2F", "far":
        api.put(f"/permissions/{vhost}/narrow", {"configure": "^amq[.]gen", "write": "^amq[.]gen", "read": ".*"})
    uris = [f"amqp://narrow:narrow@{node.host}:{node.amqp_port}/{vhost}" for vhost in ("%2F", "far")]
    set_shovel(api, "s", src_uri=uris, **FROM_EXCHANGE)
    kit.wait_for("the first binding", lambda: keys_bound(node))
    set_shovel(api, "s", src_uri=uris[::-1], **FROM_EXCHANGE)
    kit.wait_for("the second binding", lambda: api.get("/exchanges/far/amq.direct/bindings/source"))
    set_shovel(api, "later", dest_uri=LOCAL)    # A cleanup would begin before this one does.
    wait_state(api, "later", "running")
    publish_direct(node, "a", b"meanwhile")
    set_shovel(api, "s", src_uri=uris, **FROM_EXCHANGE)
    wait_for_bodies(node, "out", [b"meanwhile"])


def test_edited_federation(node):
    """A mistaken edit leaves the backlog at the upstream and stops its growth; only an empty queue is deleted"""
    api = Api(node)
    add_vhost(api, "far")
    upstream = "/parameters/federation-upstream/far/up"
    policy = {"pattern": "^fed", "definition": {"federation-upstream": "up"}}
    mistakes = {
        "outranked": ("/policies/far/rival", {"pattern": "^fed", "priority": 1, "definition": {"alternate-exchange": "other"}}),
        "pattern": ("/policies/far/fed", {**policy, "pattern": "^typo"}),
        "set": ("/policies/far/fed", {**policy, "definition": {"federation-upstream-set": "typo"}}),
        "exchange": (upstream, {"value": {"uri": "amqp:///%2F", "exchange": "typo"}}),
        "removed": ("/policies/far/fed", None)}
    backlog = [name.encode() + number for name in mistakes for number in (b"1", b"2")]

    def start_link():
        api.put(upstream, {"value": {"uri": "amqp:///%2F", "prefetch-count": 2}}, expect=None)
        api.put("/policies/far/fed", policy, expect=None)
        kit.wait_for("the binding", lambda: api.get("/exchanges/%2F/fed/bindings/source"))
        kit.wait_for("the link", lambda: link(api).get("status") == "running")

    api.put("/policies/far/full", {"pattern": "^bound$", "definition": {"max-length": 0, "overflow": "reject-publish"}})
    with kit.connected(node) as there, kit.connected(node, vhost="far") as here:
        bind_federated(there, here)
        for name, (path, value) in mistakes.items():
            start_link()
            kit.publish(there, "", [body for body in backlog if body.startswith(name.encode())], exchange="fed")
            if value:
                api.put(path, value, expect=None)
            else:
                api.delete(path)
            kit.wait_for(f"the binding to be removed ({name})", lambda: not api.get("/exchanges/%2F/fed/bindings/source"))
            if name == "outranked":
                api.delete(path)
        api.delete("/policies/far/full")
        start_link()
    wait_for_bodies(node, "bound", backlog, "far")
    api.delete("/policies/far/fed")
    kit.wait_for("the empty queue to be deleted",
                 lambda: not any(queue["name"].startswith("federation: fed ") for queue in api.get("/queues/%2F")))


def test_replaced_upstream(node):
    """The backlog stays for another upstream that reaches the same broker under another name"""
    api = Api(node)
    add_vhost(api, "far")
    api.put("/policies/far/full", {"pattern": "^bound$", "definition": {"max-length": 0, "overflow": "reject-publish"}})
    backlog = kit.numbered(10)

    def add_upstream(name, host):
        api.put(f"/parameters/federation-upstream/far/{name}",
                {"value": {"uri": f"amqp://guest:guest@{host}:{node.amqp_port}/%2F", "prefetch-count": 2, "reconnect-delay": 1}})

    def links():
        return {each["upstream"]: each["status"] for each in api.get("/federation-links")}

    with kit.connected(node) as there, kit.connected(node, vhost="far") as here:
        bind_federated(there, here)
        add_upstream("old", "127.0.0.1")
        api.put("/policies/far/fed", {"pattern": "^fed", "definition": {"federation-upstream-set": "all"}})
        kit.wait_for("the old link", lambda: links() == {"old": "running"} and api.get("/exchanges/%2F/fed/bindings/source"))
        kit.publish(there, "", backlog, exchange="fed")
    add_upstream("new", "localhost")
    kit.wait_for("the new link", lambda: "new" in links())
    api.delete("/parameters/federation-upstream/far/old")
    kit.wait_for("the new link alone", lambda: links() == {"new": "running"})
    api.delete("/policies/far/full")
    wait_for_bodies(node, "bound", backlog, "far")


@pytest.mark.parametrize("destination", [{"dest_exchange": "amq.fanout"},
                                         {"dest_protocol": "amqp10", "dest_address": "/exchanges/amq.fanout"}], ids=["amqp091", "amqp10"])
def test_neighbours_of_a_full_queue(destination):
    """Retries for a full queue give the queues of other Raft groups no duplicates, and equal messages all arrive"""
    bodies, neighbours = [b"a", b"a", b"b", b"a"] * 3, [f"neighbour{number}" for number in range(6)]
    with kit.cluster(nodes=1, settings={"cluster.groups": 3}) as made, kit.connected(made.nodes[0]) as connection:
        api = Api(made.nodes[0])
        api.put("/policies/%2F/full", {"pattern": "^full$", "definition": {"max-length": 1, "overflow": "reject-publish"}})
        for queue in "full", *neighbours:
            kit.declare(connection, queue)
            connection.call(1, "queue.bind", queue=queue, exchange="amq.fanout")
        fill(connection, "in", bodies)
        set_shovel(api, "s", dest_uri=LOCAL, dest_queue=None, **destination)
        kit.wait_for("a refusal", lambda: shovel(api, "s").get("blocked_status") == "flow")
        api.delete("/policies/%2F/full")
        kit.wait_for("all messages", lambda: ready(connection, "full") >= len(bodies))
        for queue in "full", *neighbours:
            order = sorted if "dest_address" in destination else list
            assert order(kit.bodies_of(kit.consume(connection, queue, len(bodies)))) == order(bodies), queue
            assert ready(connection, queue) == 0, queue


def test_too_large_for_a_queue_over_amqp10(node):
    """The destination names a message above max-length-bytes, and takes the others"""
    with kit.connected(node) as connection:
        kit.declare(connection, "in")
        kit.declare(connection, "out", arguments={"x-max-length-bytes": 50, "x-overflow": "reject-publish"})
        kit.publish(connection, "in", [b"a", b"x" * 100, b"b"])
    set_shovel(Api(node), "s", dest_uri=LOCAL, dest_queue=None, dest_protocol="amqp10", dest_address="/queues/out")
    kit.wait_for("the reason", lambda: "larger than max-length-bytes" in str(shovel(Api(node), "s").get("undeliverable_reason")))
    wait_for_bodies(node, "out", [b"a", b"b"])


def test_static_shovel_of_a_new_cluster():
    """By default a static shovel reads another broker only after start_links, which lasts"""
    with prepared_site(1) as source, prepared_site(1) as site:
        configure_shovel(site.first, starts=False, src_uri=uri_of(source.first), src_queue="in")
        bring_up(source, site)
        assert "start_links" in wait_state(site.api, "s", "terminated")["reason"]
        site.ctl("start_links")
        wait_state(site.api, "s", "running")
        kit.terminate(site.first)
        site.start()
        wait_state(site.api, "s", "running")


@pytest.mark.parametrize("setting, hint", [("auto", "start_links"), ("after_restore", "links.remote")])
def test_static_shovel_before_a_restore(setting, hint):
    """A static shovel takes nothing until the restored cluster's links are started"""
    with prepared_site(1) as original, prepared_site(1, **{"links.remote": setting}) as copy:
        configure_shovel(copy.first, starts=False, src_uri=uri_of(original.first), src_queue="in")
        bring_up(original)
        original.ctl("backup", original.made.dir / "backup")
        fill(original.first, "in", [b"live"])
        bring_up(copy)
        assert hint in wait_state(copy.api, "s", "terminated")["reason"]
        copy.ctl("restore", original.made.dir / "backup")
        copy.ctl("restore", "resume")
        kit.wait_for("the held shovel", lambda: "restore resume --links" in shovel(copy.api, "s").get("reason", ""))
        copy.ctl("restore", "resume", "--links")
        wait_for_bodies(copy.first, "out", [b"live"])


@pytest.mark.extended
def test_restored_static_shovel_from_an_exchange():
    """A restored cluster takes over the original's queue at the source, and declares no other"""
    with prepared_site(1) as source, prepared_site(1) as original, prepared_site(1, **{"links.remote": "after_restore"}) as copy:
        for site in original, copy:
            configure_shovel(site.first, site is original, src_uri=uri_of(source.first), src_exchange="amq.direct", src_exchange_key="a")
        bring_up(source, original, copy)
        queue = kit.wait_for("the queue", lambda: keys_bound(source.first) and shovel_queues(source.first))
        wait_state(original.api, "s", "running")
        wait_state(copy.api, "s", "terminated")
        original.ctl("backup", original.made.dir / "backup")
        kit.terminate(original.first)
        publish_direct(source.first, "a", b"meanwhile")
        copy.ctl("restore", original.made.dir / "backup")
        copy.ctl("restore", "resume", "--links")
        wait_for_bodies(copy.first, "out", [b"meanwhile"])
        assert shovel_queues(source.first) == queue


@pytest.mark.extended
def test_queue_from_before_a_restore():
    """The queue that a static shovel declared in the empty cluster is deleted, even while the links are off"""
    with prepared_site(1) as source, prepared_site(1) as original, prepared_site(1) as copy:
        for site in original, copy:
            configure_shovel(site.first, src_uri=uri_of(source.first), src_exchange="amq.direct", src_exchange_key="a")
        bring_up(source, original, copy)
        queue = wait_state(original.api, "s", "running")["src_exchange_queue"]
        assert wait_state(copy.api, "s", "running")["src_exchange_queue"] != queue
        original.ctl("backup", original.made.dir / "backup")
        kit.terminate(original.first)
        copy.ctl("restore", original.made.dir / "backup")
        publish_direct(source.first, "a", b"meanwhile")
        copy.ctl("restore", "resume")
        kit.wait_for("the original's queue alone", lambda: [one["name"] for one in source.api.get("/queues")] == [queue])
        copy.ctl("restore", "resume", "--links")
        wait_for_bodies(copy.first, "out", [b"meanwhile"])


@pytest.mark.extended
def test_queue_of_a_shovel_that_the_backup_lacks():
    """A static shovel that only the new cluster has continues with its queue after the restore"""
    with prepared_site(1) as source, prepared_site(1) as copy:
        path = configure_shovel(copy.first, src_uri=uri_of(source.first), src_exchange="amq.direct", src_exchange_key="a")
        bring_up(source, copy)
        queue = wait_state(copy.api, "s", "running")["src_exchange_queue"]
        source.ctl("backup", source.made.dir / "backup")
        copy.ctl("restore", source.made.dir / "backup")
        publish_direct(source.first, "a", b"meanwhile")
        copy.ctl("restore", "resume", "--links")
        wait_for_bodies(copy.first, "out", [b"meanwhile"])
        assert [one["name"] for one in source.api.get("/queues")] == [queue]
        kit.terminate(copy.first)
        path.unlink()
        copy.start()
        kit.wait_for("the queue to be deleted", lambda: not shovel_queues(source.first))


@pytest.mark.extended
def test_backlog_after_several_recoveries():
    """The backlog of a stream leaves out all gaps in its offsets, over both protocols"""
    with kit.cluster(nodes=1, settings={"cluster.groups": 1}) as made:
        node = made.nodes[0]
        with kit.connected(node) as connection:
            kit.declare(connection, "in", arguments=STREAM)
            kit.declare(connection, "out", arguments={"x-max-length": 0, "x-overflow": "reject-publish"})
            kit.publish(connection, "in", kit.numbered(10))
        sources = {"amqp091": {"src_consumer_args": {"x-stream-offset": 10}},
                   "amqp10": {"src_queue": None, "src_protocol": "amqp10", "src_address": "/queues/in"}}
        for name, source in sources.items():
            set_shovel(Api(node), name, dest_uri=LOCAL, src_prefetch_count=1, **source)
        kit.wait_for("the offsets", lambda: all(shovel(Api(node), name).get("src_offset") == 10 for name in sources))
        for recoveries in range(4):
            if recoveries:
                kit.terminate(node)
                force(node)
                kit.start(made, node)
            with kit.connected(node) as connection:
                kit.publish(connection, "in", kit.numbered(3))
            for name in sources:
                kit.wait_for(f"the backlog of {name}", lambda: shovel(Api(node), name).get("lag_messages") == 3 * (recoveries + 1))


def test_restored_copy():
    """A restored cluster takes no messages from other brokers until its links are started"""
    with two_sites() as (original, copy), kit.connected(original.first) as connection:
        kit.declare(connection, "in")
        set_shovel(original.api, "s", src_uri=uri_of(original.first), dest_uri=LOCAL)
        set_shovel(original.api, "local", src_queue="out", dest_uri=LOCAL, dest_queue="end")
        original.api.put("/parameters/federation-upstream/%2F/up", {"value": {"uri": uri_of(original.first)}})
        wait_state(original.api, "s", "running")
        original.ctl("backup", original.made.dir / "backup")
        original.api.delete("/parameters/shovel/%2F/s")
        kit.wait_for("the original shovel to stop", lambda: not shovel(original.api, "s"))
        kit.publish(connection, "in", [b"live"])
        copy.ctl("restore", original.made.dir / "backup")
        copy.ctl("restore", "resume")
        copy.api.put("/policies/%2F/fed", {"pattern": "^amq.topic$", "definition": {"federation-upstream": "up"}})
        wait_state(copy.api, "local", "running")
        assert "restore resume --links" in wait_state(copy.api, "s", "terminated")["reason"]
        kit.wait_for("the held federation link", lambda: "restore resume --links" in link(copy.api).get("error", ""))
        wait_ready(connection, "in", 1)
        copy.ctl("restore", "resume", "--links")
        wait_for_bodies(copy.first, "end", [b"live"])


@pytest.mark.extended
def test_static_shovel_of_a_restored_copy():
    """A static shovel stays off although the node that resumes the cluster does not have it"""
    with prepared_site(1) as original, prepared_site(3) as copy:
        configure_shovel(copy.nodes[1], src_uri=uri_of(original.first), src_queue="in")
        bring_up(original, copy)
        original.ctl("backup", original.made.dir / "backup")
        copy.ctl("restore", original.made.dir / "backup")
        assert "--links" in copy.ctl("restore", "resume")
        kit.wait_for("the held shovel", lambda: "restore resume --links" in shovel(copy.api, "s").get("reason", ""))


@pytest.mark.parametrize("arguments", [{}, pytest.param({"x-stream-filter": "wanted"}, marks=pytest.mark.extended)], ids=["all", "filter"])
def test_source_put_back_and_restarted(arguments):
    """A shovel notices a source that was put back from a copy, although that has grown and restarted since"""
    with two_sites() as (source, dest):
        def append(bodies, value="wanted"):
            with kit.connected(source.first) as connection:
                kit.declare(connection, "in", arguments=STREAM)
                kit.publish(connection, "in", bodies, headers={"x-stream-filter-value": value})

        append([b"kept"])
        set_shovel(dest.api, "s", src_uri=uri_of(source.first), dest_uri=LOCAL,
                   src_consumer_args={"x-stream-offset": "first", **arguments})
        with undone(source, is_forced=False):
            append([b"lost 1", b"lost 2"])
            kit.wait_for("the offset", lambda: shovel(dest.api, "s").get("src_offset") == 3)
            kit.terminate(dest.first)
        source.wait_healthy()
        append([b"new 1"])
        append([b"in the place of lost 2"], "other")
        append([b"new 2"])
        kit.terminate(source.first)
        bring_up(source, dest)
        wait_for_bodies(dest.first, "out", [b"new 1", b"new 2"])


def test_revoked_at_an_http_backend():
    """A running shovel stops when the HTTP auth backend takes its owner's read permission away"""
    judge = HttpBackend()
    judge.rules = {"/user": lambda _: "allow policymaker", "/vhost": lambda _: "allow", "/resource": lambda _: "allow"}
    with judge.sitting(), kit.cluster(nodes=1, settings=judge.settings(**{"auth_cache.cache_ttl": 1000})) as made:
        api = Api(made.nodes[0])
        set_shovel(Api(made.nodes[0], "anna", "secret"), "s", dest_uri=LOCAL)
        wait_state(api, "s", "running")
        with kit.connected(made.nodes[0]) as connection:
            kit.publish(connection, "in", [b"permitted"])
            kit.consume(connection, "out", 1)
        judge.rules["/resource"] = lambda form: "deny" if form["permission"] == "read" else "allow"
        # A reply stays in the cache for longer than auth_http.request_timeout.
        kit.wait_for("the refusal", lambda: "read access" in shovel(api, "s").get("reason", ""), 60)


def test_password_of_a_static_shovel():
    """The data directory does not have the URI, and the queue is still deleted after the shovel is removed"""
    settings = {"config_entry_decoder.passphrase": "open sesame"}
    with places.prepared_cluster(nodes=1, binary=kit.binary(), settings=settings) as made, kit.explained(made):
        node = made.nodes[0]
        path = configure_shovel(node, src_uri=uri_of(node), src_exchange="amq.direct")
        kit.start(made, node)
        wait_state(Api(node), "s", "running")
        kit.terminate(node)
        assert files_with(node.dir / "data", b"shovel-source"), "the record is not readable"
        assert not files_with(node.dir / "data", b"guest:guest")
        path.unlink()
        kit.start(made, node)
        kit.wait_for("the queue to be deleted", lambda: not shovel_queues(node))


def files_with(folder, text):
    return [one for one in folder.rglob("*") if one.is_file() and one.name != "reserve" and text in one.read_bytes()]


def test_cleanup_without_a_secret():
    """A node without a secret keeps the password out of its data and backups, and still removes bindings and the queue"""
    settings = {"cluster.secret_file": '""', "cluster.listen": '""'}
    with places.prepared_cluster(nodes=1, binary=kit.binary(), settings=settings) as made, kit.explained(made):
        node = made.nodes[0]
        for key in "ab":
            path = configure_shovel(node, src_uri=uri_of(node), src_exchange="amq.direct", src_exchange_key=key)
            kit.start(made, node)
            kit.wait_for("this binding alone", lambda: keys_bound(node) == [key])
            backup_kit.back_up(node, made.dir / "backup")
            kit.terminate(node)
        for folder in node.dir / "data", made.dir / "backup":
            assert files_with(folder, b"shovel-source"), "the record is not readable"
            assert not files_with(folder, b"guest:guest")
        key_file = node.dir / "data" / "link-key"
        assert key_file.stat().st_mode & 0o777 == 0o600
        assert not files_with(made.dir / "backup", key_file.read_bytes().split()[0])
        path.unlink()
        kit.start(made, node)
        kit.wait_for("the queue to be deleted", lambda: not shovel_queues(node))


@pytest.mark.extended
def test_cleanup_after_a_secret_is_added():
    """The records move to the new key, so the node's own key is no longer needed"""
    settings = {"cluster.secret_file": '""', "cluster.listen": '""'}
    with places.prepared_cluster(nodes=1, binary=kit.binary(), settings=settings) as made, kit.explained(made):
        node = made.nodes[0]
        path = configure_shovel(node, src_uri=uri_of(node), src_exchange="amq.direct")
        kit.start(made, node)
        wait_state(Api(node), "s", "running")
        kit.terminate(node)
        made.settings = made.settings | {"config_entry_decoder.passphrase": "open sesame"}
        configure_shovel(node, src_uri=uri_of(node) + "/missing", src_exchange="amq.direct")
        kit.start(made, node)
        wait_state(Api(node), "s", "terminated")
        kit.terminate(node)
        path.unlink()
        (node.dir / "data" / "link-key").unlink()
        kit.start(made, node)
        kit.wait_for("the queue to be deleted", lambda: not shovel_queues(node))
