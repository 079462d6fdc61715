"""One cut-over from each setup of RabbitMQ: it leaves nothing behind, and a failure does not leave the clients paused."""

import contextlib
import json
import os
import re
import signal
import threading
import time
from unittest import mock

import pytest

import kit
from cutover_kit import read_on, site
from migrate_kit import QUORUM, STREAM, Side, ready, send

from ctl.cli.outcome import TEMPORARY, Failure
from ctl.cutover import command, proof, steps, watchdog
from ctl.cutover.switch import Haproxy
from ctl.migrate.migrate_brokers import Broker, Rabbit

Q = ("/", "q")
STATISTICS = {"on": {}, "off": {"management.disable_stats": "true"}, "uncollected": {"management_agent.disable_metrics_collector": "true"}}
IN_CI = ("3.10", "off", 1)
# With three nodes, the replicas on the node that the command uses lag.
SETUPS = [(version, statistics, nodes) for version in ("3.10", "4.2", "4.3")
          for statistics, nodes in (("on", 1), ("off", 1), ("on", 3), ("uncollected", 3))]
BODIES, HELD, SMALL_QUEUES, CONNECTIONS, RETRY_S = kit.numbered(30), 10, 12, 6, 40
WORK = {"classic": {}, "quorum": QUORUM, "expiring": {"x-message-ttl": 86_400_000, "x-dead-letter-exchange": "failed"}}
STREAM_REPLICA = """element(2, rabbit_stream_coordinator:local_pid(maps:get(name, amqqueue:get_type_state(
    element(2, rabbit_amqqueue:lookup(rabbit_misc:r(<<"/">>, queue, <<"log">>)))))))"""
QUORUM_REPLICA, LAG_S = "'%2F_quorum'", 8


@pytest.mark.parametrize("before, after, lengths, withheld, unseen", [
    ({}, {"messages": 0}, {}, 0, 0),
    ({}, {"messages": 5}, {}, 5, 0),
    ({}, {}, {}, 0, 1),
    ({}, None, {}, 0, 1),
    (None, {"messages": 0}, {}, 0, 1),
    ({}, {"messages": 0, "state": "minority"}, {}, 0, 1),
    ({"leader": "a"}, {"messages": 0, "leader": "b"}, {}, 0, 1),
    ({}, {"messages": 7}, {Q: 7}, 0, 0),
    ({}, {"messages": 9}, {Q: 7}, 0, 1),
    ({}, {"messages": 0}, {Q: 7}, 0, 1)])
def test_unknown_is_not_zero(before, after, lengths, withheld, unseen):
    """A total proves something only if it is present, comes from a lasting leader, and agrees with what was read"""
    verdict = proof.judge([Q], *({} if report is None else {Q: report} for report in (before, after)), lengths)
    assert (verdict.withheld.get(Q, 0), len(verdict.unseen)) == (withheld, unseen)


def test_untested_sources():
    """A release that is newer than the tested ones is a risk, and so are missing statistics"""
    versions = {"3.10.8": [], "4.3.6+1.gabc": [], "4.3.10": ["version"], "4.4.0-rc.1": ["version"], "tanzu": ["version"]}
    assert {version: [one.kind for one in proof.risks(version, True)] for version in versions} == versions
    assert [one.kind for one in proof.risks("4.2.5", False)] == ["statistics"]


def test_unlisted_connections():
    """A connection that the listing lacks is found through its user, and one of an unknown user is still counted"""
    worker = {"name": "c", "vhost": "/", "user": "app"}
    replies = {"/api/overview": {"object_totals": {"connections": 2}}, "/api/users": [{"name": "idle"}, {"name": "app"}],
               "/api/connections/username/app": [worker]}
    api = mock.Mock()
    api.get = api.find = lambda path: replies.get(path.partition("?")[0], [])
    assert Rabbit(api, None, [], None).current_connections() == ([worker], 1)
    replies["/api/overview"]["object_totals"]["connections"] = 0    # RabbitMQ 4 leaves out the other nodes.
    assert Rabbit(api, None, [], None).current_connections([{"user": "app"}]) == ([worker], 0)


@pytest.mark.parametrize("shown, carries", [("127.0.0.1:5", True), ("::ffff:127.0.0.1:5", True), ("127.0.0.1:55", False)])
def test_own_connection_in_haproxy(shown, carries):
    """HAProxy shows the command's own connection in the form of its listener's protocol"""
    with mock.patch("socket.create_connection") as connect, mock.patch.object(Haproxy, "ask", return_value=f"0x1: src={shown} fe=a"):
        connect.return_value.__enter__.return_value.getsockname.return_value = "127.0.0.1", 5
        assert Haproxy("unused").carries("http://127.0.0.1:1") == carries


def test_deadline():
    """The deadline of a pause ends a wait that has none of its own"""
    dog = watchdog.Watchdog(0.05)
    with pytest.raises(watchdog.Interrupted, match="no progress"), dog.armed():
        time.sleep(kit.PATIENCE)


def test_second_hangup():
    """A terminal that closes sends SIGHUP twice, and the second one does not interrupt the abort"""
    dog = watchdog.Watchdog(kit.PATIENCE)
    signal.signal(signal.SIGHUP, signal.SIG_DFL)
    with pytest.raises(watchdog.Interrupted, match="SIGHUP"), dog.armed():
        os.kill(os.getpid(), signal.SIGHUP)
    with dog.armed():
        os.kill(os.getpid(), signal.SIGHUP)


@pytest.mark.parametrize("error", [KeyError("messages"), BrokenPipeError(), KeyboardInterrupt()])
def test_any_failure_aborts(error):
    """A failure that no step expects does not leave the clients paused either"""
    pair = mock.MagicMock()
    pair.journal.state = {"step": "move", "switch": None}
    with mock.patch.object(command.Cutover, "run", side_effect=error), mock.patch.object(command, "_abort") as abort, \
            pytest.raises(Failure, match="is aborted"):
        command._run(pair, None)
    abort.assert_called_once()


@pytest.mark.parametrize("outages, error, timeout, attempts, outcome", [
    ([["RabbitMQ"]] * 3, watchdog.Stalled("no progress"), 60, 2, "is aborted"),
    ([["RabbitMQ"]], watchdog.Stalled("no progress"), 60, 2, "is aborted"),
    ([[], ["Warren"]], Failure("no majority"), 60, 2, "is aborted"),
    ([["RabbitMQ"]] * 3, watchdog.Stalled("no progress"), 0, 1, "are paused"),
    ([["RabbitMQ"]] * 3, watchdog.Interrupted("SIGTERM"), 60, 1, "are paused"),
    ([], Failure("the target refuses a message"), 60, 1, "--abort --overtake$")])
def test_abort_outlasts_an_outage(outages, error, timeout, attempts, outcome):
    """An abort that an outage has defeated is repeated until --timeout, and any other names the command that reopens the source"""
    work = mock.MagicMock(**{"can_reopen_alone.return_value": False, "pair.call.timeout": timeout,
                             "pair.outages.side_effect": map(list, [*outages, *[[]] * 5])})
    work.journal.state = work.pair.journal.state = {"step": "gather", "is_paused": True, "overtakes": False}
    with mock.patch.object(command, "_abort", side_effect=[error, mock.MagicMock()]) as abort, mock.patch("time.sleep"):
        assert re.search(outcome, command._undo(work, Failure("failed"))) and abort.call_count == attempts


def test_switch_outlasts_an_outage():
    """No abort can follow the switch, so it is repeated for longer than the other steps"""
    pair = mock.MagicMock(**{"call.timeout": 600, "journal.state": {"step": "switch", "switch": None}})
    with mock.patch("time.sleep"), mock.patch("time.monotonic", side_effect=range(0, 600, 20)):
        steps.Cutover(pair, print)._repeat(mock.Mock(side_effect=[*[Failure("HAProxy is down")] * 9, "drain"]))
    pair.journal.record.assert_called_once_with(step="drain")


def test_search_of_warren():
    """The second source of the way back finds the messages that a consumer holds, and those that are in no queue"""
    with kit.cluster(1) as cluster:
        side = Side("Warren", f"http://127.0.0.1:{cluster.nodes[0].http_port}", cluster.nodes[0].amqp_port, 0)
        warren = Broker("Warren", side.api, None)
        side.fill("log", [b"stays"], STREAM)
        side.fill("ignored", kit.numbered(250))
        assert not any(proof.search(warren, {("/", "ignored")}, proof.UNDELIVERED))
        side.fill("q", [b"held"])
        with side.connected() as connection:
            kit.publish(connection, "q", [b"undecided"], headers={"x-half-message": "1", "x-half-check-queue": "ignored"})
            connection.call(1, "basic.consume", queue="q")
            assert connection.poll(kit.PATIENCE)
            assert proof.search(warren, {("/", "ignored")}, ["unacked"]).withheld == {Q: 1}
            assert "has half messages" in proof.search(warren, (), ["half"]).unqueued[0]


def fill(both, has_retries):
    """The last node leads the queues."""
    side, api = both.rabbits[-1], both.rabbit.api
    api.put("/api/exchanges/%2F/failed", {"type": "fanout", "durable": True, "internal": True})
    for name in ("parked", "events"):
        side.fill(name, [])
    api.post("/api/bindings/%2F/e/failed/q/parked", {})
    api.post("/api/bindings/%2F/e/amq.rabbitmq.event/q/events", {"routing_key": "connection.*"})
    for name, arguments in {**WORK, "log": STREAM, "blank": STREAM}.items():
        side.fill(name, [] if name == "blank" else BODIES[:HELD], {**arguments, "x-queue-leader-locator": "client-local"} if
                  "x-queue-type" in arguments else arguments)
    for number in range(SMALL_QUEUES):
        side.fill(f"small{number}", [b"small"])
    if has_retries:
        side.fill("retries", [], {**QUORUM, "x-delayed-retry-type": "all", "x-delayed-retry-min": RETRY_S * 1000})
    read_on(side, "log", "reader", 5)
    api.put("/api/vhost-limits/%2F/max-connections", {"value": CONNECTIONS})


def a_failure_reopens_rabbitmq(both, words):
    """Warren refuses one queue's message, and the command is told to exit once the others have moved."""
    both.warren.api.put("/api/operator-policies/%2F/full", {"pattern": "^small0$", "definition": {"max-length": 0}})
    with both.spawn(*words, "--accept", "limits") as tool:
        try:
            lines = [next(tool.stdout)]
            while not lines[-1].startswith("move:"):
                lines.append(next(tool.stdout, None) or pytest.fail("".join(lines)))
            kit.wait_for("a queue has moved", lambda: ready(both.warren, "classic"))
            assert both.is_paused()
        finally:
            tool.send_signal(signal.SIGTERM)
            output = tool.stdout.read()
    assert tool.returncode == TEMPORARY and "the clients use RabbitMQ again" in output, output
    assert both.product() == "RabbitMQ" and not both.is_paused()
    both.assert_no_migration()
    assert not both.permission_files()
    both.warren.api.delete("/api/operator-policies/%2F/full")
    assert both.rabbit.api.get("/api/vhost-limits/%2F")[0]["value"] == {"max-connections": CONNECTIONS}
    assert len(both.rabbit.api.get("/api/bindings/%2F/e/amq.rabbitmq.event/q/events")) == 1


@contextlib.contextmanager
def lagging_replicas(both):
    """The first node's replica of the stream stands still. That of the quorum queue continues in the pause, because RabbitMQ
    delivers through the consumer's own node."""
    def catch_up():
        kit.wait_for("the pause begins", both.is_paused, 120, 0.2)
        time.sleep(LAG_S)
        node.control("eval", f"sys:resume({QUORUM_REPLICA}).")

    node = both.brokers.nodes[0]
    node.control("eval", f"ok = sys:suspend({STREAM_REPLICA}), ok = sys:suspend({QUORUM_REPLICA}).")
    threading.Thread(target=catch_up, daemon=True).start()
    yield
    node.control("eval", f"sys:resume({STREAM_REPLICA}).")


@pytest.mark.heavy
@pytest.mark.limit(600)
@pytest.mark.parametrize("version, statistics, nodes", [
    pytest.param(*setup, marks=pytest.mark.extended if setup == IN_CI else pytest.mark.long) for setup in SETUPS])
def test_setup(version, statistics, nodes):
    """Everything arrives, also what a worker holds, what RabbitMQ delays, and what a replica lacks"""
    has_retries = version == "4.3"
    with site(version, nodes, rabbit_settings=STATISTICS[statistics], plugins=("rabbitmq_event_exchange",)) as both:
        leader = both.rabbits[-1]
        words = [*both.words, "--amqp-url", f"amqp://127.0.0.1:{both.rabbit.amqp_port}", "--stream-port", str(both.rabbit.stream_port),
                 "--accept", "version"]
        fill(both, has_retries)
        if statistics != "on":
            assert "risk (statistics)" in both.migrate(*words, fails=True)
            words += ["--accept", "statistics"]
        a_failure_reopens_rabbitmq(both, words)
        with lagging_replicas(both) if nodes > 1 else contextlib.nullcontext(), leader.connected() as worker:
            for name in (*WORK, "log"):
                send(leader, name, BODIES[HELD:])
            if has_retries:
                send(leader, "retries", BODIES)
            worker.call(1, "basic.qos", prefetch_count=HELD)
            for name in (*WORK, *["retries"] * has_retries):
                worker.call(1, "basic.consume", queue=name)
                assert all(worker.poll(kit.PATIENCE) for _ in range(HELD))
            output = both.migrate(*words, "--formatter", "json")
            report = json.loads(output)
            with pytest.raises(kit.amqp.Closed):
                worker.poll(kit.PATIENCE)
        print(f"pause: {report['pause_seconds']} s")
        assert report["can_stop_source"] != has_retries and not both.is_paused(), output
        assert_arrived(both)
        both.await_the_end()
        if has_retries:
            assert kit.bodies_of(both.warren.take("retries", len(BODIES))) == BODIES[HELD:] + BODIES[:HELD]


def assert_arrived(both):
    front, api = both.front, both.warren.api
    for name in WORK:
        assert kit.bodies_of(front.take(name, len(BODIES))) == BODIES, name
    assert [ready(front, f"small{number}") for number in range(SMALL_QUEUES)] == [1] * SMALL_QUEUES and ready(front, "events")
    assert front.read("log", len(BODIES)) == BODIES and read_on(front, "log", "reader", 1)[0].endswith(BODIES[5])
    assert api.get("/api/exchanges/%2F/failed")["internal"] and api.get("/api/bindings/%2F/e/failed/q/parked")
    assert api.get("/api/vhost-limits/%2F")[0]["value"] == {"max-connections": CONNECTIONS}
