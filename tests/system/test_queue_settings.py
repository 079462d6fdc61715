"""Arguments that change in place, combining policies, and bindings whose values differ only in their width."""

import json

import pytest

import kit
import places
from amqp import ChannelClosed
from amqp_codec import Typed
from auth_kit import add_user
from ctl_kit import Ctl
from http_api import Api
from release_kit import binary_of, last_release
from standby_kit import pair, restore_site, running_site, two_sites, wait_caught_up

SMALL = {"cluster.groups": 2}
OLD, NEW = {"x-max-length": 5}, {"x-max-length": 2}


def change(node, queue, arguments, expect=204):
    reply = Api(node).put(f"/queues/%2F/{queue}/arguments", {"arguments": arguments}, expect=expect)
    return reply.body.decode()


def accepts(node, queue, arguments):
    with kit.connected(node) as connection:
        try:
            kit.declare(connection, queue, arguments=arguments)
        except ChannelClosed as refusal:
            assert "inequivalent arg" in str(refusal)
            return False
    return True


def settings(node, queue):
    found = Api(node).get(f"/queues/%2F/{queue}")["effective_settings"]
    return {key: (origin["value"], origin["source"], origin.get("name")) for key, origin in found.items() if key != "queue-type"}


def policy(node, name, pattern, definition, path="policies", expect=201, **members):
    return Api(node).put(f"/{path}/%2F/{name}", {"pattern": pattern, "definition": definition, **members}, expect=expect)


def declare_and_change(node):
    assert accepts(node, "q", OLD)
    change(node, "q", NEW)


def check_changed(node):
    assert [accepts(node, "q", each) for each in (OLD, NEW, {})] == [True, True, False]
    with kit.connected(node) as connection:
        connection.call(1, "queue.purge", queue="q")
        kit.publish(connection, "q", [b"1", b"2", b"3"])
        assert kit.declare(connection, "q", passive=True).fields["message_count"] == 2


def test_change_keeps_messages_and_consumers():
    """A change keeps messages and consumers, survives restarts, and accepts the previous arguments until the next one"""
    with kit.cluster(settings=SMALL) as cluster:
        first, second, third = cluster.nodes
        with kit.connected(first) as connection:
            kit.declare(connection, "q", arguments=OLD)
            kit.publish(connection, "q", [b"held", b"a", b"b", b"c"])
            connection.call(1, "basic.qos", prefetch_count=1)
            connection.call(1, "basic.consume", queue="q")
            Ctl(second.http_port)("set_queue_arguments", "q", '{"x-max-length": 2}')
            change(third, "q", NEW)    # A repetition is not the next change.
            counts = kit.declare(connection, "q", arguments=OLD).fields
            assert (counts["message_count"], counts["consumer_count"]) == (2, 1)
        kit.kill_and_start(cluster, *cluster.nodes)
        check_changed(third)
        kit.restart(cluster, *cluster.nodes)
        check_changed(first)
        Ctl(second.http_port)("set_queue_arguments", "q", '{"x-max-length": null}')
        assert [accepts(first, "q", each) for each in (OLD, NEW, {})] == [False, True, True]


def test_what_can_change(node):
    """Arguments that no policy could change are refused with the reason, and so is a user who could not declare the result"""
    quorum = {"x-queue-type": "quorum", "x-dead-letter-exchange": "", "x-dead-letter-strategy": "at-least-once"}
    stream = {"x-queue-type": "stream", "x-max-age": "1D"}
    assert accepts(node, "q", quorum) and accepts(node, "s", stream)
    for key, value in {"x-queue-type": "classic", "x-max-priority": 5, "x-single-active-consumer": True,
                       "x-message-deduplication": True, "x-jms": True}.items():
        assert f"cannot change arg '{key}'" in change(node, "q", {key: value}, 400)
    assert "cannot change arg" in change(node, "s", {"x-stream-max-segment-size-bytes": 5000}, 400)
    assert "invalid arg 'x-message-ttl'" in change(node, "q", {"x-message-ttl": -1}, 400)
    change(node, "missing", {}, 404)
    add_user(Api(node), "ann", "secret", "management", configure="^q$", write="^$")
    for queue, arguments in (("s", {}), ("q", {"x-dead-letter-exchange": "amq.fanout"})):
        Api(node, "ann", "secret").put(f"/queues/%2F/{queue}/arguments", {"arguments": arguments}, expect=401)
    assert Api(node).get("/queues/%2F/q")["arguments"].items() >= quorum.items()

    change(node, "q", {"note": "mine"})
    change(node, "s", {"x-max-age": "2D"})
    assert Api(node).get("/queues/%2F/q")["type"] == "quorum" and accepts(node, "q", quorum)
    assert [accepts(node, "s", {**stream, "x-max-age": age}) for age in ("24h", "48h", "3D")] == [True, True, False]
    assert settings(node, "s") == {"max-age": ("2D", "argument", "x-max-age")}


def test_backup_and_standby(tmp_path):
    """A restored backup and a promoted standby have the current and the previous arguments"""
    with two_sites(**SMALL) as (a, b):
        pair(a, b)
        declare_and_change(a.first)
        wait_caught_up(a, b)
        a.ctl("backup", tmp_path / "backup")
        kit.kill(a.first)
        b.ctl("standby", "failover", "--yes")
        b.wait_healthy()
        check_changed(b.first)
    with running_site(**SMALL) as site:
        restore_site(site, tmp_path / "backup")
        site.wait_healthy()
        check_changed(site.first)


def test_combining_policies(node):
    """A combining policy adds its keys, the queue names each source, and the mark survives an export"""
    api, ctl = Api(node), Ctl(node.http_port)
    assert accepts(node, "jobs", {"x-message-ttl": 60000, "x-max-length": 9}) and accepts(node, "dead", {})
    assert accepts(node, "jobs.log", {"x-queue-type": "stream"})
    policy(node, "base", "^jobs$", {"dead-letter-exchange": "", "dead-letter-routing-key": "dead", "max-unacked": 1}, priority=9)
    policy(node, "logs", r"\.log$", {"max-age": "7D"})
    policy(node, "cap", "^jobs$", {"max-length": 5}, "operator-policies")
    ctl("set_policy", "slow", "^jobs", '{"delivery-rate": 500, "max-unacked": 7, "max-length": 6}', "--combine", "--priority", 1)
    policy(node, "slower", "^jobs", {"delivery-rate": 100, "message-ttl": 90000}, combine=True, priority=2)
    policy(node, "size", "log", {"max-length-bytes": 10 ** 9}, combine=True)
    wanted = {"message-ttl": (60000, "argument", "x-message-ttl"), "max-length": (5, "operator_policy", "cap"),
              "dead-letter-exchange": ("", "policy", "base"), "dead-letter-routing-key": ("dead", "policy", "base"),
              "delivery-rate": (100, "policy", "slower"), "max-unacked": (7, "policy", "slow")}
    assert settings(node, "jobs") == {**wanted, "dead-letter-strategy": ("at-least-once", "default", None)}
    assert settings(node, "jobs.log") == {"max-age": ("7D", "policy", "logs"), "max-length-bytes": (10 ** 9, "policy", "size")}
    assert {"setting": "max-unacked", "value": "7", "source": "policy", "name": "slow"} in ctl.json("list_queue_settings", "jobs")
    ctl("explain", "queue", "jobs", says="Set by the policy slower: the delivery rate is limited to 100/s.")
    assert {"name": "jobs", "combined_policies": ["slower", "slow"]} in ctl.json("list_queues", "name", "combined_policies")
    with kit.connected(node) as connection:
        kit.publish(connection, "jobs", kit.numbered(6))
        assert kit.bodies_of(kit.consume(connection, "dead", 1)) == kit.numbered(1)

    exported = api.get("/definitions")
    for name in ("slow", "slower"):
        ctl("clear_policy", name)
    assert "delivery-rate" not in settings(node, "jobs") and settings(node, "jobs")["max-unacked"] == (1, "policy", "base")
    assert api("POST", "/definitions", exported).status < 300
    assert settings(node, "jobs").items() >= wanted.items()
    policy(node, "bad", "^jobs", {"max-length": 1}, combine="yes", expect=400)
    policy(node, "bad", "^jobs", {"max-length": 1}, "operator-policies", combine=True, expect=400)

    policy(node, "plain", "^amq.direct$", {"half-checks": 3})
    policy(node, "rest", "^amq.direct$", {"alternate-exchange": "amq.fanout"}, combine=True)
    api.post("/bindings/%2F/e/amq.fanout/q/dead", expect=201)
    assert api.post("/exchanges/%2F/amq.direct/publish", {"routing_key": "x", "payload": "", "payload_encoding": "string",
                                                          "properties": {}}).json["routed"]
    assert [api.get("/exchanges/%2F/amq.direct")[key] for key in ("policy", "combined_policies")] == ["plain", ["rest"]]


def bind(node, method, width):
    number = Typed(width, 7)
    with kit.connected(node) as connection:
        kit.declare(connection, "south")
        connection.call(1, method, queue="south", exchange="amq.headers", arguments={"region": number, "in": {"list": [number]}})


def bindings(node):
    return Api(node).get("/exchanges/%2F/amq.headers/bindings/source")


def test_widths_are_equal(node):
    """Importing an export doubles no binding, and an unbind may use another width"""
    bind(node, "queue.bind", "b")
    before = bindings(node)
    bind(node, "queue.bind", "I")
    assert Api(node)("POST", "/definitions", Api(node).get("/definitions")).status < 300
    assert bindings(node) == before and len(before) == 1
    bind(node, "queue.unbind", "u")
    assert not bindings(node)
    bind(node, "queue.bind", "l")
    assert bindings(node) == before


@pytest.mark.extended
def test_rolling_upgrade():
    """Old and new nodes agree on doubled bindings and refuse the new features, until the upgrade ends and merges the bindings"""
    with places.running_cluster(binary=binary_of(last_release.LATEST), settings=SMALL) as cluster, kit.explained(cluster):
        first, *others = cluster.nodes
        bind(first, "queue.bind", "b")
        bind(first, "queue.bind", "l")
        cluster.binary = str(kit.binary())
        kit.restart(cluster, first)
        bind(first, "queue.bind", "s")
        assert [len(bindings(node)) for node in cluster.nodes] == [3, 3, 3]
        assert "requires feature level 16" in change(first, "south", NEW, 400)
        assert b"requires feature level 16" in policy(first, "p", ".*", {"max-length": 1}, combine=True, expect=400).body
        for node in others:
            kit.restart(cluster, node)
        kit.wait_for("the merge", lambda: [len(bindings(node)) for node in cluster.nodes] == [1, 1, 1])
        kit.restart(cluster, first)
        bind(first, "queue.unbind", "I")
        assert [bindings(node) for node in cluster.nodes] == [[], [], []]


def test_other_arguments_keep_their_types(node, tmp_path):
    """JSON has no void, bytes or timestamps, but the arguments that a change does not concern stay as they were declared"""
    typed = {"void": None, "bytes": Typed("x", b"\xff\x00"), "time": Typed("T", 7), "nested": {"void": None}}
    with kit.connected(node) as connection:
        kit.declare(connection, "q", arguments={**typed, **OLD})
    Ctl(node.http_port)("set_queue_arguments", "q", '{"x-max-length": 2}')
    queue, = Api(node).get("/definitions")["queues"]
    assert queue["arguments"]["void"] is None and queue["arguments"]["nested"] == {"void": None}
    queue["arguments"]["x-max-length"] = 3
    (tmp_path / "file.json").write_text(json.dumps({"queues": [queue]}))
    Ctl(node.http_port)("apply", str(tmp_path / "file.json"))
    assert Api(node).get("/queues/%2F/q")["arguments"]["x-max-length"] == 3
    kit.terminate(node)
    stored = b"".join(path.read_bytes()[:1 << 20] for path in (node.dir / "data").rglob("*") if path.is_file())
    assert b"\x05bytesx" in stored and b"\x05bytesS" not in stored and b"\x04timel" not in stored
