"""warrenctl migrate cutover: its plan, its refusals, and a move from RabbitMQ 3.10 and back."""

import contextlib
import re
import time
from unittest import mock

import pytest

import kit
from cutover_kit import LINK_PLUGINS, add_links, assert_links_run_on, read_on, site
from manual_pages import commands
from migrate_kit import EVERYTHING, PASSWORD, QUORUM, STREAM, send
from places import ROOT

from ctl.access.users import hash_of
from ctl.client.api import Api
from ctl.cutover import shovels
from ctl.cutover.checks import Facts, plan_of
from ctl.cutover.mover import Mover
from ctl.cutover.steps import pause_conflicts
from ctl.cutover.streams import translate
from ctl.cutover.topology import compare
from ctl.migrate.migrate_brokers import Broker, Rabbit
from ctl.migrate.migrate_scheduled import destinations
from ctl.topology.definitions import ORDER

Q = ("/", "q")
CLIENT = {"name": "c", "vhost": "/", "user": "app", "protocol": "AMQP 0-9-1"}
DELAY_S = 20
RABBIT = Rabbit(None, None, [], None)


def queue(name="q", **members):
    return {"vhost": "/", "name": name, "type": "classic", "arguments": {}, "is_on_rabbitmq": True, **members}


def facts(**changes):
    return Facts("RabbitMQ", "Warren", {Q: queue()}, {Q: 10}, set(), [CLIENT], {}, users={"app"})._replace(**changes)


@pytest.mark.parametrize("expected, changes", [
    (None, {}),
    ("conflict", {"has_outage": True}),
    ("conflict", {"counts": {Q: -1}}),
    ("conflict", {"queues": {Q: queue(type="stream")}, "has_stream_port": False}),
    ("conflict", {"queues": {Q: queue(type="stream")}, "target_queues": {Q: queue(type="stream", next_offset=1)}}),
    (None, {"queues": {Q: queue(type="stream")}, "target_queues": {Q: queue(type="stream", next_offset=1)}, "begun_streams": {Q}}),
    ("offsets", {"queues": {Q: queue(type="stream")}, "offset_readers": {Q}}),
    ("clients", {"target_clients": [CLIENT]}),
    ("clients", {"other_clients": [CLIENT]}),
    ("access", {"users": set()}),
    ("access", {"backends": ["rabbitmq_auth_backend_ldap"]}),
    ("unsupported", {"clients": [{**CLIENT, "protocol": "AMQP 1-0"}]}),
    ("leftovers", {"queues": {Q: queue(auto_delete=True)}, "counts": {}, "ready": {Q: 1}}),
    ("leftovers", {"target_queues": {Q: queue(messages=1)}}),
    (None, {"target_queues": {Q: queue(messages=1)}, "delaying": {Q}}),
    ("limits", {"queues": {Q: queue(arguments={"x-expires": 60000})}}),
    ("redelivery", {"queues": {Q: queue(type="quorum", arguments={"x-delivery-limit": 3})}}),
    ("conflict", {"sealed": {"/"}}),
    ("access", {"unpermitted": {"/"}}),
    (None, {"unpermitted": {"unused"}, "reached": {Q}}),
    ("schedule", {"queues": {Q: queue(exclusive=True)}, "counts": {}, "reached": {Q}}),
    ("schedule", {"plugin_exchanges": {("/", "later")}})])
def test_refusals(expected, changes):
    """Whatever would lose or reorder messages is a conflict or a risk"""
    assert [one.kind or one.severity for one in plan_of(facts(**changes)).findings if one.severity != "note"] == [expected] * bool(expected)


def test_estimate():
    """The pause grows with the messages and bytes that move in it, and a long one is refused unless messages may overtake"""
    long, large, scheduled = (plan_of(facts(**changes)) for changes in (
        {"counts": {Q: 10 ** 6}}, {"queues": {Q: queue(message_bytes=10 ** 10)}}, {"counts": {Q: 10 ** 6}, "delaying": {Q}}))
    strict = {"max_pause_s": 30, "may_overtake": False}
    assert [bool(pause_conflicts(plan, strict)) for plan in (long, large, scheduled)] == [True, True, False]
    assert not pause_conflicts(long, {**strict, "may_overtake": True})


def test_unknown_lengths():
    """A length of 0 is shown only if it was counted"""
    def shown(**changes):
        plan = plan_of(facts(counts={}, **changes))
        return plan.rows[0]["messages"], any("length is unknown" in one.line() for one in plan.findings)

    assert shown(queues={Q: queue(type="stream", messages=0)}) == (0, False)
    assert shown(queues={Q: queue(type="stream", messages=0)}, uncounted={Q}) == (None, True)
    assert shown(queues={Q: queue(type="stream")}, uncounted={Q}) == (None, True)


def test_limits_of_a_round_trip():
    """What an earlier cut-over has done to a vhost's limits is no difference between the brokers"""
    def compared(*values):
        document, findings = compare(RABBIT, Broker("Warren", None, None), *({**dict.fromkeys(ORDER, []), "parameters": [
            {"vhost": "/", "component": "vhost-limits", "name": "limits", "value": value}]} for value in values))
        return len(document["parameters"]), len(findings)

    sealed = {"max-connections": 0}
    assert [compared(*pair) for pair in (({}, sealed), ({"max-connections": 9}, sealed), ({"max-queues": 1}, {"max-queues": 2}))] == \
        [(0, 0), (1, 0), (1, 1)]


def test_definitions(node):
    """In both directions, the source's policies win, the target's passwords stay, and a queue with other properties is a conflict"""
    def document(value, implied):
        return {**dict.fromkeys(ORDER, []), "vhosts": [{"name": "/"}],
                "users": [{"name": "app", "password_hash": hash_of(str(value)), "tags": []}],
                "policies": [{"vhost": "/", "name": "p", "pattern": "", "definition": {"max-length": value}},
                             {"vhost": "/", "name": "same", "pattern": "x", "definition": {"max-length": 1}, **implied.get("policy", {})}],
                "queues": [{"vhost": "/", "name": name, "durable": True, "auto_delete": False, "arguments": arguments}
                           for name, arguments in (("q", {"x-max-priority": value}), ("same", implied.get("queue", {})))]}

    warren = Broker("Warren", Api(f"http://{node.host}:{node.http_port}", "guest", "guest", kit.PATIENCE), None)
    theirs, ours = document(1, {"queue": {"x-queue-type": "quorum", "x-queue-version": 2}}), document(2, {"policy": {"priority": 0}})
    warren.api.post("/api/definitions", ours)
    for imported, findings in (compare(RABBIT, warren, theirs, ours), compare(warren, RABBIT, ours, theirs)):
        assert [(kind, entry["name"]) for kind in ORDER for entry in imported[kind]] == [("policies", "p")]
        assert [one.severity for one in findings] == ["conflict", "note", "note"]


def test_destinations_of_scheduled_messages():
    """The drain follows dead letters through further delay queues, exchanges and alternate exchanges"""
    def dead(name, exchange, **more):
        return queue(name, arguments={"x-dead-letter-exchange": exchange, **more})

    def reached(*holders, exchanges=()):
        return {name for _, name in destinations(document, queues, {("/", "first"), ("/", "second"), ("/", "any")},
                                                 [("/", name) for name in holders], exchanges)}

    queues = {("/", one["name"]): one for one in (dead("first", "", **{"x-dead-letter-routing-key": "second"}), dead("second", "due"),
                                                  dead("any", ""), queue("work"), queue("lost"), queue("other"))}
    document = {"policies": [], "exchanges": [{"vhost": "/", "name": "due", "arguments": {"alternate-exchange": "rest"}}],
                "bindings": [{"vhost": "/", "source": source, "destination_type": "queue", "destination": name}
                             for source, name in (("due", "work"), ("due", "first"), ("rest", "lost"))]}
    assert reached("first") == reached(exchanges=[("/", "due")]) == {"work", "lost"}
    assert reached("any") == {"work", "lost", "other"}


def test_offsets_on_the_way_back():
    """Tracking records take up offsets on RabbitMQ, so an offset is found by counting messages from the junction"""
    chunks, junction = [(0, 3), (3, 0), (4, 2), (6, 0), (7, 2), (9, 0), (10, 1)], {"first": 15, "chunk": 6}
    assert [translate(chunks, junction, offset) for offset in range(9, 19)] == [None, 0, 1, 2, 4, 5, 7, 8, 10, 10]
    assert translate([(0, 3)], {"first": 0, "chunk": None}, 1) == 1


@pytest.mark.parametrize("state, reply, left", [
    ("running", (7, 1), 7), ("running", (0, 1), 0), ("running", (0, 0), 10), ("starting", (0, 0), 0)])
def test_counts_during_a_move(state, reply, left):
    """A busy quorum queue counts neither messages nor consumers, which must not end its shovel"""
    rabbit = mock.Mock(Rabbit, **{"count.return_value": {Q: reply}})
    mover = Mover(None, rabbit)
    mover.left, mover.backlogs, mover.started = {Q: 10}, {Q: 10}, {Q: 0.0}
    mover._recount({shovels.name_of(shovels.MOVE, Q): {"state": state, "forwarded": 3}})
    assert mover.left == {Q: left}


def assert_backlog(side, bodies):
    for name in ("classic", "quorum"):
        events = side.take(name, len(bodies))
        assert kit.bodies_of(events) == bodies and {event.fields["routing_key"] for event in events} == {"order.new"}


def assert_links_carry(both, side, west):
    send(west, "news", [b"from afar"], "fed")
    assert_links_run_on(both, side)
    assert kit.bodies_of(side.take("inbox", 1)) == [b"from afar"]


@pytest.mark.extended
@pytest.mark.heavy
@pytest.mark.limit(400)
def test_there_and_back():
    """The guide's commands move a backlog, a stream with its offset, a scheduled message and links from RabbitMQ 3.10, and back"""
    dry_run, cut_over, finish, abort, back = commands.blocks((ROOT / "docs/operate/migration.md").read_text(encoding="utf-8"), "sh")
    with site(plugins=LINK_PLUGINS) as both, commands.folder_of_a_reader() as folder, contextlib.ExitStack() as stack:
        def run(block):
            script = dry_run.partition("warrenctl")[0] + block
            changes = {"http://10.0.0.1:15672": both.warren.url, "http://10.0.0.9:15672": both.rabbit.url, "old-password": f"'{PASSWORD}'",
                       "/run/haproxy": str(both.folder)}
            return commands.run(folder, script, changes={old: new for old, new in changes.items() if old in script})

        both.warren.api.put("/api/users/admin", {"password": "choose-a-long-one", "tags": "administrator"})
        front, orders, clicks = both.front, kit.numbered(500), kit.numbered(30, "click")
        with front.connected() as connection:
            for name, arguments in (("classic", {}), ("quorum", QUORUM)):
                kit.declare(connection, name, arguments=arguments)
                connection.call(1, "queue.bind", queue=name, exchange="amq.topic", routing_key="order.*")
            kit.declare(connection, "work", arguments={"x-queue-mode": "lazy"})
            kit.declare(connection, "later", arguments={"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "work"})
        send(front, "order.new", orders, "amq.topic")
        front.fill("clicks", clicks[:10], STREAM)
        read_on(front, "clicks", "reader", 5)
        front.fill("clicks", clicks[10:20], STREAM)
        read_on(front, "clicks", "reader", 10)
        both.rabbit.api.put("/api/permissions/%2F/admin", EVERYTHING)   # Otherwise the dry run has only the statistics.
        assert "above --max-pause 1;" in both.migrate(*both.words, "--max-pause", "1", fails=True)
        assert "lead through HAProxy" in both.migrate(*both.words, "--amqp-url", f"amqp://127.0.0.1:{front.amqp_port}", fails=True)
        plan = run(dry_run)
        assert "1000 messages move now" in plan and "no effect in Warren: queue-mode of 'work'" in plan, plan
        assert int(re.search(r"\tclicks\t(\d+)\t", plan)[1]) >= 20, plan    # Stored offsets count too.
        assert "No cut-over" in run(abort)
        both.assert_no_migration()

        west = stack.enter_context(add_links(both))     # With a policy on RabbitMQ 3.10, each command waits for its statistics.
        send(front, "later", [b"due"], expiration=str(DELAY_S * 1000))
        due = time.monotonic() + DELAY_S
        with both.rabbit.connected() as direct, both.rabbit.streams():
            report = run(cut_over)
            with pytest.raises(kit.amqp.Closed):
                direct.poll(kit.PATIENCE)
        assert report.count("500\t500\t0\tmoved") == 2, report
        assert both.product() == "Warren"
        with pytest.raises(kit.amqp.Closed):
            both.rabbit.connect()
        assert_backlog(front, orders)
        assert_links_carry(both, both.warren, west)
        assert both.warren.api.get("/api/vhosts/%2F")["consumer_timeout"] == 1_800_000
        assert read_on(front, "clicks", "reader", 1)[0].endswith(clicks[15])
        assert front.read("clicks", 20) == clicks[:20] and not both.warren.api.get("/api/queues/%2F/later")["messages"]
        with front.connected() as connection:
            assert kit.bodies_of(kit.consume(connection, "work", 1, timeout=DELAY_S + kit.PATIENCE)) == [b"due"]
        assert time.monotonic() > due - 1
        kit.wait_for("the drain is over", lambda: both.status().get("can_stop_source", True), 60, 1)
        assert "can be stopped" in run(finish) or "Keep" not in report

        both.rabbit.api.delete("/api/policies/%2F/fed")     # The way back copies it again.
        send(front, "order.new", orders, "amq.topic")
        front.fill("clicks", clicks[20:], STREAM)
        read_on(front, "clicks", "reader", 7)
        parking = "/api/queues/%2F/amq.dlq.work"
        with front.connected() as connection:
            kit.declare(connection, "amq.dlq.work")
            kit.publish(connection, "amq.dlq.work", [b"parked"])
            assert "amq.dlq.work" in both.migrate(*both.words, "--back", "--dry-run", fails=True)
            both.warren.api.delete(f"{parking}/contents")
            binding = {"queue": "amq.dlq.work", "exchange": "amq.fanout"}
            connection.call(1, "queue.bind", **binding)
            assert "amq.dlq.work" in both.migrate(*both.words, "--back", "--dry-run", fails=True)
            connection.call(1, "queue.unbind", **binding)
        assert "Warren can be stopped" in run(back) and both.product() == "RabbitMQ"
        assert_backlog(front, orders)
        assert_links_carry(both, both.rabbit, west)
        assert front.read("clicks", 30) == clicks and read_on(front, "clicks", "reader", 1)[0].endswith(clicks[23])
        both.assert_no_migration()
