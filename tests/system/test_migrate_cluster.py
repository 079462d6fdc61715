"""warrenctl migrate from a production setup of RabbitMQ: a cluster that loses a node, and TLS with client certificates."""

import contextlib
import http.server
import select
import threading
import types
import unittest.mock

import pytest

import kit
import rabbitmq
from certificates import Authority
from migrate_kit import QUORUM, Pair, Side, path_of

from brokers import Rabbit as RabbitCluster
from cluster_node import HTTP_OFFSET
from ctl.cli.outcome import Failure
from ctl.client.api import Api
from ctl.migrate.migrate import outage_risks
from ctl.migrate.migrate_brokers import Rabbit
from ctl.migrate.migrate_check import exchange_binding_notes
from ctl.migrate.migrate_link import await_subscribers, link_name, missing_proxy_policies, proxy_bindings, proxy_counts
from ctl.migrate.migrate_outages import expiry_risks, node_risks, pause_notes
from ports import free_base_port

DOWN_QUEUES = 20    # more than the link has control channels


def test_client_certificate(tmp_path):
    """The command uses the TLS parameters of --amqp-url. A node of Warren stands in for RabbitMQ."""
    authority, port = Authority(tmp_path), free_base_port()
    server, client = authority.issue("server", names="DNS:localhost"), authority.issue("a+b")
    settings = {"cluster.groups": 1, "listeners.ssl.default": f"127.0.0.1:{port}", "ssl_options.cacertfile": str(authority.file),
                "ssl_options.certfile": str(server[0]), "ssl_options.keyfile": str(server[1]), "ssl_options.verify": "verify_peer",
                "ssl_options.fail_if_no_peer_cert": "true"}
    with kit.cluster(1, settings=settings):
        def check(query, host="localhost"):
            address = f"amqps://{host}:{port}?{query}"
            Rabbit(Api("http://127.0.0.1:1", "guest", "guest", kit.PATIENCE), None, [address], None).check_amqp()

        files = f"certfile={client[0]}&keyfile={client[1]}"
        check(f"cacertfile={authority.file}&{files}")
        check(f"cacertfile=/only/on/the/nodes&verify=verify_none&{files}")
        for name in ("localhost", "disable"):
            check(f"cacertfile={authority.file}&{files}&server_name_indication={name}", "127.0.0.1")
        for query in (f"{files}&password=secret", f"cacertfile={authority.file}", f"certfile={client[1]}",
                      f"cacertfile={authority.file}&{files}&server_name_indication=other", f"{files}&server_name_indication=disable"):
            with pytest.raises(Failure) as refused:
                check(query)
            assert "--amqp-url" in refused.value.text and "secret" not in refused.value.text


def test_change_after_an_idle_connection():
    """RabbitMQ closes an HTTP connection after 5 idle seconds, which a step can spend on Warren"""
    class Closing(http.server.BaseHTTPRequestHandler):
        def do_PUT(self):
            self.rfile.read(int(self.headers["Content-Length"]))
            self.wfile.write(b"HTTP/1.1 204 No Content\r\n\r\n")

    with http.server.HTTPServer(("127.0.0.1", 0), Closing) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        api = Api(f"http://127.0.0.1:{server.server_port}", "guest", "guest", kit.PATIENCE)
        try:
            for _ in range(2):
                assert api.exchange("PUT", "/api/vhosts/new", {})[0] == 204
                kit.wait_for("the server has closed the connection", lambda: select.select([api.connection.socket], [], [], 0)[0])
        finally:
            server.shutdown()


def test_down_queues_are_not_counted():
    """RabbitMQ 4 would take a minute to refuse each of them"""
    queues = [{"vhost": "/", "name": name, "type": kind, "state": state}
              for name, kind, state in (("down", "classic", "down"), ("up", "classic", "running"), ("electing", "quorum", "down"))]
    replies = {"/api/nodes": [{"running": True}, {"running": False}], "/api/vhosts": [], "/api/queues": queues}
    api = unittest.mock.Mock()
    api.get = api.find = lambda path: replies[path.partition("?")[0]]
    with unittest.mock.patch.object(Rabbit, "_count_in", return_value=[]) as count_in:
        Rabbit(api, None, [], None).count(("/", queue["name"]) for queue in queues)
    count_in.assert_called_once_with("/", ["up", "electing"])


def test_held_messages_of_a_proxy():
    """What a quorum proxy keeps for a dead consumer is not ready, but finish must not delete it"""
    api, key = unittest.mock.Mock(), ("/", "warren-migration.queue.events")
    api.find.return_value = [{"vhost": key[0], "name": key[1], "type": "quorum", "messages": 3}]
    with unittest.mock.patch.object(Rabbit, "count", return_value={key: (0, 0)}):
        assert proxy_counts(Rabbit(api, None, [], None)) == {key: 3}


def test_policies_that_can_match_a_proxy():
    """A policy for some names can also match their proxies, whose messages its delivery limit would then discard"""
    def is_exposed(pattern):
        api = unittest.mock.Mock()
        api.find.return_value = [{"vhost": "/", "name": "limit", "pattern": pattern, "definition": {"delivery-limit": 1}}]
        return bool(missing_proxy_policies(Rabbit(api, None, [], None)))

    assert all(map(is_exposed, ("", ".*", "orders", r"\.events$", r"^.*\.events$", "^a|events", "^x?w", "^w", r"^(?!amq\.)")))
    assert not any(map(is_exposed, ("^orders$", r"^q\.", "^work.*")))


def test_proxies_stay_mirrored():
    """The proxies' policy replaces one with ha-mode, and RabbitMQ 3.10 loses the messages of an unmirrored proxy whose node is down"""
    def policy(name, pattern, priority, definition):
        return {"vhost": "/", "name": name, "pattern": pattern, "priority": priority, "definition": definition}

    def missing(version, *policies):
        api = unittest.mock.Mock()
        api.find = lambda path: policies if path == "/api/policies" else []
        api.get.return_value = {"rabbitmq_version": version}
        return {name: one for (_, _, name), one in missing_proxy_policies(Rabbit(api, None, [], None)).items()}

    plain, mirrored, two = "warren-migration.proxies", "warren-migration.mirrored-proxies", {"ha-mode": "exactly", "ha-params": 2}
    mirror, retry = policy("ha", ".*", 0, two), policy("retry", r"\.retry$", 1, {"ha-mode": "all", "message-ttl": 1})
    found = missing("3.10.8", mirror, retry)
    assert found[mirrored]["definition"] == {**found[plain]["definition"], **two} and found[mirrored]["priority"] > found[plain]["priority"]
    own = [{**one, "vhost": "/", "name": name} for name, one in found.items()]
    assert not missing("3.10.8", mirror) and not missing("3.10.8", mirror, retry, *own)
    assert missing("3.10.8", mirror, retry, own[0]).keys() == {mirrored}
    assert missing("4.3.0", mirror, retry).keys() == {plain}


def test_proxy_bindings_for_replies():
    """A new binding with the queue's name replaces two bindings of the proxy, and either would bring duplicates from a fanout"""
    def binding(queue, key):
        return {"vhost": "/", "source": "events", "destination": queue, "destination_type": "queue", "routing_key": key,
                "arguments": {}, "properties_key": key}

    api, proxy = unittest.mock.Mock(), "warren-migration.queue.audit"
    api.find.return_value = [binding(proxy, "audit"), binding(proxy, proxy), binding(proxy, "other"), binding("audit", "audit")]
    (paths,) = proxy_bindings(Rabbit(api, None, [], None), [binding("audit", "audit")]).values()
    assert paths == {str(path_of("bindings", "/", "e", "events", "q", proxy, key)) for key in ("audit", proxy)}


def test_start_waits_for_subscribers(monkeypatch):
    """It waits until a proxy is bound or its subscriber has gone, and names the subscribers that the link does not bridge"""
    binding = {"vhost": "/", "source": "events", "destination": "news", "destination_type": "queue", "routing_key": "", "arguments": {}}
    proxy = {**binding, "destination": "warren-migration.queue.news"}

    def outcome(on_rabbitmq=([binding],), on_warren=([],), exchange="events", timeout=600, **status):
        """Each pause brings the next listing of bindings. Returns the number of pauses, and the queues in the note."""
        def broker(listings):
            others = {"/api/exchanges": [{"vhost": "/", "name": exchange}], "/api/queues": []}
            return types.SimpleNamespace(title="a broker", listing=lambda path: others.get(path.partition("?")[0],
                                                                                           listings[min(len(pauses), len(listings) - 1)]))

        pauses, store = [], unittest.mock.Mock()
        monkeypatch.setattr("ctl.migrate.migrate_link.time", types.SimpleNamespace(sleep=pauses.append, monotonic=lambda: len(pauses)))
        store.call.api.find.return_value = [{"name": link_name("/"), **status}]
        notes = await_subscribers(broker(on_rabbitmq), broker(on_warren), store, {("/", "news"): {"exclusive": True}}, timeout)
        return len(pauses), [name for note in notes for name in note.names]

    named = ["'news' in vhost '/'"]
    assert outcome(on_warren=([], [{**proxy, "routing_key": "other"}], [proxy])) == (2, [])
    assert outcome(on_rabbitmq=([binding], [{**binding, "routing_key": "later"}])) == (1, [])
    assert outcome(on_rabbitmq=([{**binding, "source": source} for source in ("", "amq.rabbitmq.trace")],)) == (0, [])
    assert outcome(listing_error="refused") == outcome(exchange="other") == outcome(queues={"news": {"problem": "long"}}) == (0, named)
    assert (outcome(), outcome(timeout=5)) == ((60, named), (5, named))


def test_quorum_proxies_need_the_feature_flag():
    """Without it, RabbitMQ 3.10 refuses every such proxy, and moved subscribers would get nothing"""
    def has_redundancy(nodes, **flags):
        replies = {"/api/nodes": [{}] * nodes, "/api/feature-flags": [{"name": name, "state": state} for name, state in flags.items()]}
        api = unittest.mock.Mock()
        api.get = api.find = lambda path: replies[path.partition("?")[0]]
        return Rabbit(api, None, [], None).has_redundancy()

    assert has_redundancy(3, quorum_queue="enabled", stream_queue="disabled")
    assert has_redundancy(3)
    assert not has_redundancy(3, quorum_queue="disabled", stream_queue="enabled")
    assert not has_redundancy(2, quorum_queue="enabled")


def test_risks_of_outages():
    """Short expiries and clusters that cannot replicate a proxy are risks, and the other limits that a pause can reach are named"""
    def kinds_for(nodes, version="3.10.8"):
        replies = {"/api/nodes": [{"name": f"rabbit@{number}"} for number in range(nodes)], "/api/overview": {"rabbitmq_version": version}}
        api = unittest.mock.Mock()
        api.get = api.find = lambda path: replies.get(path.partition("?")[0], [])
        return [finding.kind for finding in node_risks(Rabbit(api, None, [], None))]

    def names(findings):
        return [[name.split("'")[1] for name in finding.names] for finding in findings]

    assert [kinds_for(nodes) for nodes in (1, 2, 3)] == [[], ["outage"], []]
    assert kinds_for(2, "4.3.0") == [None], "a nack loses no confirmed message"
    queues = {("/", name): queue for name, queue in {
        "brief": {"arguments": {"x-expires": 5000}}, "by policy": {"effective_policy_definition": {"expires": 60000}},
        "day": {"arguments": {"x-expires": 86400000}}, "plain": {}, "pidbox": {"auto_delete": True, "arguments": {"x-expires": 10000}},
        "rejecting": {"arguments": {"x-max-length": 5, "x-overflow": "reject-publish"}}, "ring": {"arguments": {"x-max-length": 5}},
        "ticker": {"exclusive": True, "arguments": {"x-max-length": 5}}}.items()}
    assert names(expiry_risks({}, queues)) == [["brief", "by policy"]]
    assert names(pause_notes(queues)) == [["brief", "by policy", "day", "rejecting", "ring"], ["ticker"]]


def test_expiries_of_a_running_migration():
    """A short expiry stops start only for a vhost that is not being migrated yet, because a refusal would not stop the link"""
    def severities(state):
        return [(finding.severity, name.split("'")[3]) for finding in outage_risks(plan, rabbit, state) for name in finding.names]

    plan = types.SimpleNamespace(queues={(vhost, "brief"): {"arguments": {"x-expires": 5000}} for vhost in "ab"}, target_queues={})
    rabbit = unittest.mock.Mock()
    rabbit.api.get.return_value = [{"name": "rabbit@1"}]
    assert severities(None) == [("risk", "a"), ("risk", "b")]
    assert severities({"vhosts": ["a"]}) == [("risk", "b"), ("note", "a")]
    assert severities({"vhosts": None}) == [("note", "a"), ("note", "b")]
    plan.queues, plan.target_queues = {}, plan.queues
    assert severities(None) == [("note", "a"), ("note", "b")], "nothing of a queue that only the target has is moved"


def test_bindings_between_exchanges_are_named():
    """The link bridges only those from a standard exchange to a fanout, so the vhosts of others need start --follow"""
    def document_with(**kinds):
        types_by_name = {"from": {"e": "x-consistent-hash"}, "to": {"d": "fanout", "e": "fanout"}}
        return {"bindings": [{"vhost": vhost, "source": "from", "destination": "to", "destination_type": kind}
                             for vhost, kind in kinds.items()],
                "exchanges": [{"vhost": vhost, "name": name, "type": by_vhost.get(vhost, "topic")}
                              for vhost in kinds for name, by_vhost in types_by_name.items()]}

    plan = types.SimpleNamespace(vhosts=["a", "b", "d", "e"], document=document_with(a="exchange", d="exchange", e="exchange"),
                                 present=document_with(b="queue", c="exchange"))
    assert [finding.names for finding in exchange_binding_notes(plan)] == [["a", "e"]]


@contextlib.contextmanager
def three_nodes(directory, version):
    """Yields the cluster, and a Side for each of its nodes."""
    prefix = rabbitmq.newer_prefix(version) if version != "3.10" else None
    if not (rabbitmq.is_installed() if version == "3.10" else prefix):
        raise kit.Skip(f"RabbitMQ {version} is not installed; ha/setup test unstable does it")
    cluster, sides = RabbitCluster(directory, free_base_port(), 3, prefix), []
    for node in cluster.nodes:
        http_port = cluster.base_port + HTTP_OFFSET + node.number
        node.extra_plugins = ("rabbitmq_management",)
        node.extra_settings = {"management.tcp.ip": "127.0.0.1", "management.tcp.port": str(http_port)}
        sides.append(Side(node.name, f"http://127.0.0.1:{http_port}", node.port, 0))
    try:
        cluster.start()
        yield cluster, sides
    finally:
        cluster.stop()


def is_confirmed(side, body):
    """RabbitMQ nacks a new publisher's messages while a quorum queue elects its leader."""
    with side.connected() as connection:
        connection.call(1, "confirm.select")
        connection.publish(1, "amq.fanout", "", body)
        connection.flush()
        return connection.poll(kit.PATIENCE * kit.busyness()).name == "basic.ack"


def node_outage(directory, version):
    with three_nodes(directory, version) as (rabbit, (first, second, third)), kit.cluster(1, settings={"cluster.groups": 4}) as warren:
        both = Pair(types.SimpleNamespace(url=second.url, port=second.amqp_port, stream_port=0), warren)
        for number in range(DOWN_QUEUES):
            first.fill(f"down-{number}", [])
        second.fill("orders", [b"order"], QUORUM)
        addresses = [word for side in (first, third) for word in ("--amqp-url", f"amqp://127.0.0.1:{side.amqp_port}")]
        both.migrate("start", *both.source, *addresses)
        with both.warren.connected() as subscriber, both.warren.connected() as reader:
            queue = subscriber.call(1, "queue.declare", queue="", exclusive=True).fields["queue"]
            subscriber.call(1, "queue.bind", queue=queue, exchange="amq.fanout")
            proxy = path_of("queues", "/", f"warren-migration.queue.{queue}")
            kit.wait_for("the proxy is bound", lambda: any(one["source"] for one in second.api.find(f"{proxy}/bindings") or []))
            assert second.api.get(proxy)["type"] == "quorum"

            rabbit.kill(0)  # The link is connected to this node.
            kit.wait_for("it is down", lambda: second.api.get("/api/queues/%2F?columns=state").count({"state": "down"}) >= DOWN_QUEUES)
            kit.wait_for("the proxy has a leader", lambda: is_confirmed(second, b"probe"), interval=0.5)
            with second.connected() as publisher:
                kit.publish(publisher, "", kit.numbered(100), "amq.fanout")
            # RabbitMQ 4.3 keeps what it has sent to the dead node's consumer for a minute.
            events = kit.consume(subscriber, queue, 101, timeout=60 + kit.PATIENCE * kit.busyness())
            assert sorted(kit.bodies_of(events)) == sorted([b"probe", *kit.numbered(100)])

            for number in range(DOWN_QUEUES):
                reader.call(1, "basic.consume", queue=f"down-{number}")
            states = [row["state"] for row in both.status()["queues"]]
            assert states.count("it is down on RabbitMQ") == DOWN_QUEUES
            assert kit.bodies_of(both.warren.take("orders", 1)) == [b"order"]
            assert "is down" in both.migrate("finish", "--timeout", "10", fails=True)
        rabbit.start_node(0)
        rabbit.ready()
        assert "no message is left" in both.migrate("finish")
        both.assert_no_migration()


@pytest.mark.long
@pytest.mark.heavy
@pytest.mark.limit(900)
def test_node_outage_with_3_10(tmp_path):
    """A moved subscriber and a moved consumer get their messages while the link's node of RabbitMQ is down"""
    node_outage(tmp_path, "3.10")


@pytest.mark.long
@pytest.mark.heavy
@pytest.mark.limit(900)
def test_node_outage_with_4_3(tmp_path):
    """The same with RabbitMQ 4.3"""
    node_outage(tmp_path, "4.3")
