"""What a cut-over moves besides queues: shovels, federation and behaviour. And what it names, because it cannot move it."""

import contextlib
import json
import re
import signal
import subprocess
import threading
from unittest import mock

import pytest

import kit
import mqtt_kit
from cutover_kit import LINK_PLUGINS, add_links, assert_links_run_on, await_link, federate, links_of, site
from migrate_kit import EVERYTHING, QUORUM, STREAM, Side, path_of, send
from places import ROOT

from ctl.cutover import behaviour, differences, link_plan, unreadable
from ctl.cutover.behaviour import Behaviour
from ctl.cutover.link_plan import Move
from ctl.migrate.migrate_brokers import Broker, Rabbit

FORWARD, BACK = Move(True, "east", {("localhost", 5672)}), Move(False, "east")
LOCAL = {"src-uri": "amqp://", "src-queue": "q", "dest-uri": "amqp://", "dest-queue": "other"}
FAR = {"uri": "amqp://user:secret@west"}


def link(component, value, vhost="/"):
    return {"component": component, "vhost": vhost, "name": "l", "value": value}


def stoppers(findings):
    return [one.kind or one.severity for one in findings if one.severity != "note"]


@pytest.mark.parametrize("expected, move, one", [
    (None, FORWARD, link("shovel", LOCAL)),
    (None, FORWARD, link("federation-upstream", FAR)),
    (None, BACK, link("federation-upstream", {**FAR, "downstream-name": "east"})),
    ("links", BACK, link("federation-upstream", FAR)),
    ("links", FORWARD, link("federation-upstream", {**FAR, "ack-mode": "no-ack"})),
    ("links", FORWARD, link("shovel", {**LOCAL, "src-exchange": "x"})),
    ("links", FORWARD, link("shovel", {**LOCAL, "src-queue": "log"})),
    ("links", FORWARD, link("shovel", {**LOCAL, "src-delete-after": 5})),
    ("links", FORWARD, link("shovel", {**LOCAL, "dest-protocol": "amqp10", "dest-uri": "amqp://localhost"})),
    ("conflict", BACK, link("shovel", {**LOCAL, "paused": True})),
    ("conflict", FORWARD, link("shovel", {**LOCAL, "dest-uri": "amqp:///stays"})),
    ("conflict", FORWARD, link("shovel", {**LOCAL, "src-uri": "amqp://u:p@localhost/%2F"}, "stays")),
    ("conflict", FORWARD, link("shovel", LOCAL, "stays")),
    (None, FORWARD, link("federation-upstream", {"uri": "amqp://localhost"}, "stays")),
    ("conflict", FORWARD, link("federation-upstream-set", [{"upstream": "l", **FAR}]))])
def test_refusals_of_links(expected, move, one):
    """A link that would lose messages, or could not run after the move, is a risk or a conflict"""
    findings = [*link_plan.about_vhosts([one], "/".__eq__, move), *link_plan.about_links([one], move, {("/", "log")}, {("/", "l")})]
    assert stoppers(findings) == [expected] * bool(expected) and "secret" not in str(findings)


def test_definitions_of_links():
    """The source's own address becomes a local end, and an upstream keeps the name under which it has its backlog"""
    shovel = link("shovel", {**LOCAL, "src-uri": ["amqp://u:p@localhost:5672/a%20b?heartbeat=5", "amqp://localhost:5673"]})
    assert link_plan.translate(shovel, FORWARD)["value"] == {**LOCAL, "src-uri": ["amqp:///a%20b", "amqp://localhost:5673"]}
    for component, key, vhost in (("shovel", "src-uri", "%2F"), ("federation-upstream", "uri", "shop")):    # as on both brokers
        assert link_plan.translate(link(component, {key: "amqp://u:p@localhost"}, "shop"), FORWARD)["value"][key] == [f"amqp:///{vhost}"]
    moved = link_plan.translate(link("federation-upstream", FAR), FORWARD)
    assert moved["value"] == {**FAR, "downstream-name": "east"} and link_plan.translate(moved, BACK)["value"] == FAR


def test_unreadable_plugins():
    """A plugin that keeps something to itself is a risk, and so is an unknown one"""
    assert not unreadable.about_plugins({"rabbitmq_management", "rabbitmq_shovel", "rabbitmq_top"}, True)
    for plugin in ("rabbitmq_mqtt", "rabbitmq_recent_history_exchange", "rabbitmq_message_deduplication", "rabbitmq_shovel", "own_plugin"):
        assert stoppers(unreadable.about_plugins({plugin}, False)) == ["unreadable"], plugin


def test_unreported_plugins(monkeypatch):
    """The command waits for the plugins of a node that has just started, and never takes their absence for none"""
    rabbit, silent = Rabbit(mock.Mock(), None, [], None), {"running": True}
    rabbit.has_statistics, rabbit.api.find.return_value = True, []
    rabbit.api.get.side_effect = [[silent], [{"running": True, "enabled_plugins": ["rabbitmq_web_mqtt"]}], [silent]]
    assert unreadable.plugins_of(rabbit) == {"rabbitmq_web_mqtt", "rabbitmq_mqtt"}
    monkeypatch.setattr(unreadable, "STATISTICS_AGE_S", 0)
    assert stoppers(unreadable.find(rabbit, unreadable.plugins_of(rabbit))) == ["unreadable"]


def test_retained_messages_of_warren():
    """They are a risk of the way back, if there are any"""
    with kit.cluster(1, settings=mqtt_kit.listeners()) as cluster:
        mqtt_kit.add_addresses(cluster)
        warren = Broker("Warren", Side("Warren", f"http://127.0.0.1:{cluster.nodes[0].http_port}", 0, 0).api, None)
        assert not unreadable.find(warren, None)
        client = mqtt_kit.logged_in(cluster.nodes[0])
        client.publish("door", b"locked", retain=True)
        kit.wait_for("the message is named", lambda: "retained" in str(unreadable.find(warren, None)))


def test_finish_deletes_unused_exchanges():
    """An exchange of the way back stays in Warren while a message names it, also one that a consumer holds, and no longer"""
    with kit.cluster(1) as cluster:
        def finish():
            return subprocess.check_output([ROOT / "ha" / "warrenctl", "--url", side.url, "--username", "guest", "--password", "guest",
                                            "migrate", "finish"], text=True)

        side = Side("Warren", f"http://127.0.0.1:{cluster.nodes[0].http_port}", cluster.nodes[0].amqp_port, 0)
        with side.connected() as connection:
            for name in ("used", "unused"):
                kit.declare(connection, name)
                connection.call(1, "exchange.declare", exchange=f"warren-cutover.{name}", type="fanout", durable=True)
                connection.call(1, "queue.bind", queue=name, exchange=f"warren-cutover.{name}")
            send(side, "key", [b"returned"], "warren-cutover.used")
            connection.call(1, "basic.consume", queue="used")
            assert connection.poll(kit.PATIENCE)
            assert "Warren keeps 1 exchanges" in finish() and helper_exchanges(side) == ["warren-cutover.used"]
        side.take("used", 1)
        side.api.delete("/api/permissions/%2F/guest")
        assert "lack the permissions" in finish() and helper_exchanges(side) == ["warren-cutover.used"]
        side.api.put("/api/permissions/%2F/guest", EVERYTHING)
        assert finish() == "No migration is in progress.\n" and not helper_exchanges(side)


def test_behaviour_of_a_vhost():
    """What RabbitMQ reports replaces Warren's defaults, and an assumed timeout replaces nothing that the operator has set"""
    def changes(timeout_ms, present={}, configured=0, vhost={}, queue_type="classic"):
        found = behaviour.changes(Behaviour(timeout_ms, "4.2", queue_type), vhost, {"rabbitmq_defaults": "4.2", **present},
                                  {"consumer_timeout": configured})
        return list(found.values())

    assert [changes(0), changes(5, {"consumer_timeout": 7}, 9), changes(None)] == [[0], [5], [1_800_000]]
    assert changes(None, {"consumer_timeout": 0}) == changes(None, configured=9) == []
    assert changes(None, configured=9, queue_type="quorum") == ["quorum"]
    assert changes(None, configured=9, queue_type="quorum", vhost={"metadata": {"default_queue_type": "classic"}}) == []


def test_differences():
    """A dry run names missing plugins, settings that differ or have no effect, and the queues that behave differently"""
    def names(findings):
        assert not stoppers(findings)
        return [one.names for one in findings]

    assert names(differences.about_plugins({"rabbitmq_management", "rabbitmq_lvc_exchange", "rabbitmq_auth_backend_ldap"})) == [
        ["rabbitmq_lvc_exchange"], ["rabbitmq_auth_backend_ldap"]]
    settings = behaviour.parse_settings("[{ra,[{heartbeat,1}]},\n {rabbit,\n     [{frame_max,4096},\n      {heartbeat,60},\n"
                                        "      {other,\n          [{heartbeat,2}]},\n      {vhost_max,infinity}]},\n {x,[{frame_max,3}]}]")
    assert names(differences.about_settings(settings, {"frame_max": 8192, "heartbeat": 60, "vhost_max": 0})) == [
        ["frame_max (4096 on RabbitMQ, 8192 in Warren)"]]
    queues = {("/", name): {"vhost": "/", "name": name, "arguments": arguments} for name, arguments in (
        ("lazy", {"x-queue-mode": "lazy"}), ("dead", {"x-dead-letter-exchange": ""}), ("plain", {}))}
    assert names(differences.about_definitions(queues, [], [{"vhost": "/", "name": "ha", "definition": {"ha-mode": "all"}}])) == [
        ["queue-mode of 'lazy' in vhost '/'"], ["'ha' in vhost '/'"], ["'dead' in vhost '/'"]]


def test_defaults_of_a_vhost():
    """A vhost's consumer timeout and defaults of quorum queues replace the cluster's, and are validated and exported"""
    def is_cancelled(name, arguments, timeout):
        warren.fill(name, [b"held"], arguments)
        with warren.connected() as connection:
            connection.call(1, "basic.consume", queue=name)
            assert connection.poll(kit.PATIENCE).body == b"held"
            try:
                return connection.poll(timeout) is not None
            except kit.amqp.Closed:
                return True

    with kit.cluster(1) as cluster:
        warren = Side("Warren", f"http://127.0.0.1:{cluster.nodes[0].http_port}", cluster.nodes[0].amqp_port, 0)
        for wrong in ({"consumer_timeout": -1}, {"consumer_timeout": "1"}, {"consumer_timeout": 2 ** 62}, {"rabbitmq_defaults": "new"}):
            assert warren.api.exchange("PUT", "/api/vhosts/%2F", wrong)[0] == 400, wrong
        warren.api.put("/api/vhosts/%2F", {"consumer_timeout": 50, "rabbitmq_defaults": "4.2"})
        warren.api.put("/api/vhosts/%2F", {"description": "keeps them"})
        assert is_cancelled("classic", {}, kit.PATIENCE) and not is_cancelled("own", {"x-consumer-timeout": 0}, 1)
        warren.api.put("/api/vhosts/%2F", {"rabbitmq_defaults": "4.3"})
        assert is_cancelled("quorum", QUORUM, kit.PATIENCE) and not is_cancelled("exempt", {}, 1)
        assert warren.api.get("/api/queues/%2F/quorum")["rabbitmq_defaults"] == "4.3"
        assert warren.api.get("/api/definitions")["vhosts"][0]["consumer_timeout"] == 50
        warren.api.put("/api/vhosts/%2F", {"consumer_timeout": None, "rabbitmq_defaults": None})
        assert not is_cancelled("later", QUORUM, 1) and "rabbitmq_defaults" not in warren.api.get("/api/queues/%2F/later")


# --- with RabbitMQ ---

class Traffic:
    """Publishes numbered messages to the exchange `fed` of a site, with confirms, and reconnects as a client should."""

    def __init__(self, side, prefix):
        self.side, self.prefix, self.confirmed, self.is_over = side, prefix, [], threading.Event()
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def run(self):
        while not self.is_over.wait(0.1):
            with contextlib.suppress(*kit.amqp.LOSSES, AssertionError), self.side.connected() as connection:
                while not self.is_over.wait(0.005):
                    body = f"{self.prefix}{len(self.confirmed)}".encode()
                    kit.publish(connection, "news", [body], "fed")
                    self.confirmed.append(body)

    def stop(self):
        count = len(self.confirmed)
        kit.wait_for("the publisher continues", lambda: len(self.confirmed) > count + 20, 60)
        self.is_over.set()
        self.thread.join()


def assert_everything_arrives(sides, publishers):
    """Each site gets each message of both sites, and for the first time in its order."""
    for one in publishers:
        one.stop()
    for side in sides:
        with side.connected() as connection:
            connection.call(1, "basic.consume", queue="inbox", no_ack=True)
            missing, seen = {body for one in publishers for body in one.confirmed}, {}
            while missing:
                event = connection.poll(30)
                assert event, f"{side.name} lacks {len(missing)} messages: {sorted(missing)[:5]}"
                missing.discard(event.body)
                seen[event.body] = None
        for one in publishers:
            assert [body for body in seen if body.startswith(one.prefix.encode())][:len(one.confirmed)] == one.confirmed


def helper_exchanges(side):
    return [one["name"] for one in side.api.get("/api/exchanges") if one["name"].startswith("warren-")]


def abort_in_the_pause(both):
    """The journal has the links by then, and their passwords appear nowhere."""
    with both.held_at("copy"):
        shown = [json.dumps(both.warren.api.get("/api/parameters")), kit.read_log(both.cluster.nodes[0]), both.migrate("status")]
        assert "carried" in shown[0] and not [text for text in shown if re.search(r"://[\w-]+:\w+@", text)]
        assert [path.stat().st_mode & 0o777 for path in both.folder.glob("warren/cutover/links-*")] == [0o600]
    assert "has all its messages" in both.migrate("cutover", "--abort", *both.source)


@pytest.mark.long
@pytest.mark.heavy
@pytest.mark.limit(600)
@pytest.mark.parametrize("version", ["3.10", "4.2", "4.3"])
def test_round_trip_with_links(version):
    """A site with a shovel, a stream and federation in both directions aborts, moves, returns and moves again, with no step by hand"""
    settings = {"consumer_timeout": "7200000"}
    with site(version, rabbit_settings=settings, plugins=LINK_PLUGINS) as both, add_links(both) as west:
        rabbit, warren, front = both.rabbit, both.warren, both.front
        rabbit.api.put("/api/vhost-limits/%2F/max-connections", {"value": 500})
        rabbit.fill("log", [b"first"], STREAM)
        plan = both.migrate(*both.words, "--dry-run")
        assert ("does not report its consumer timeout" if version == "3.10" else "(7200000 ms)") in plan and "shovel 'carry'" in plan, plan
        publishers = [Traffic(front, "e"), Traffic(west, "w")]

        abort_in_the_pause(both)
        assert_links_run_on(both, rabbit)
        assert rabbit.api.get("/api/vhost-limits/%2F")[0]["value"] == {"max-connections": 500}

        both.cut_over()
        assert_links_run_on(both, warren)
        assert west.api.find(path_of("exchanges", "/", "federation: fed -> east A")), "RabbitMQ's link will begin by deleting B"
        front.fill("new", [], QUORUM)
        assert warren.api.get("/api/queues/%2F/new").get("rabbitmq_defaults", "3.10") == version
        kit.wait_for("the queue's Raft group has its settings",
                     lambda: (warren.api.get("/api/queues/%2F/new").get("delivery_limit") == 20) == (version != "3.10"))
        assert warren.api.get("/api/vhosts/%2F")["consumer_timeout"] == (1_800_000 if version == "3.10" else 7_200_000)
        front.fill("log", [b"second"], STREAM)
        front.fill("taken", [b"returns"])

        assert "exchanges warren-cutover.*" in both.migrate(*both.words, "--back")
        assert_links_run_on(both, rabbit)
        front.take("taken", 1)
        send(front, "log", [b"third"])
        assert both.permission_files() == ["warren"]
        kept = [name for name in helper_exchanges(rabbit) if "taken" not in name]

        report = both.cut_over()
        assert report["can_stop_source"] and "vhost-limits" not in str(report) and both.permission_files() == ["rabbitmq"]
        assert_links_run_on(both, warren)
        assert front.read("log", 3) == [b"first", b"second", b"third"]
        assert not helper_exchanges(rabbit) and set(helper_exchanges(warren)) <= set(kept)
        assert_everything_arrives((front, west), publishers)
        assert [one["name"] for one in west.api.get("/api/queues")] == ["federation: fed -> east", "inbox"]


@pytest.mark.long
@pytest.mark.heavy
@pytest.mark.limit(600)
@pytest.mark.parametrize("versions", [("3.10", "4.2"), ("4.2", "4.3")], ids="-".join)
def test_two_data_centres(versions):
    """Two RabbitMQ sites that federate each other move one at a time, under load and with a backlog at each upstream"""
    with site(versions[0], plugins=LINK_PLUGINS) as east, site(versions[1], plugins=LINK_PLUGINS) as west:
        federate(east.rabbit, "east", west.front)
        federate(west.rabbit, "west", east.front)
        for one in (east, west):
            await_link(one.rabbit)
        publishers = [Traffic(east.front, "e"), Traffic(west.front, "w")]
        for one, words in ((east, []), (west, []), (east, ["--back"])):
            count = len(publishers[0].confirmed)
            kit.wait_for("messages flow", lambda: len(publishers[0].confirmed) > count + 100, 60)
            assert one.cut_over(*words)["can_stop_source"]
            for side in (east.rabbit if words else east.warren, west.warren if one is west or words else west.rabbit):
                await_link(side)
        assert_everything_arrives((east.front, west.front), publishers)
        assert [one["name"] for one in west.warren.api.get("/api/queues")] == ["federation: fed -> east", "inbox"]


@pytest.mark.long
@pytest.mark.heavy
@pytest.mark.limit(400)
def test_what_is_named():
    """The MQTT plugin and a shovel from an exchange are risks, the shovel also returns, and a report is about its own vhosts"""
    with site("4.2", plugins=(*LINK_PLUGINS, "rabbitmq_web_mqtt"), rabbit_settings={
            "mqtt.listeners.tcp": "none", "web_mqtt.tcp.ip": "127.0.0.1", "web_mqtt.tcp.port": "0"}) as both:
        rabbit = both.rabbit
        rabbit.api.put("/api/vhosts/second", {})
        rabbit.api.put("/api/queues/second/work", {"durable": True})
        rabbit.fill("work", [b"moves"])
        rabbit.fill("later", [b"stays"], {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "work", "x-message-ttl": 3_600_000})
        rabbit.api.put("/api/parameters/shovel/%2F/tap", {"value": {
            "src-uri": "amqp://", "src-exchange": "amq.fanout", "dest-uri": "amqp://", "dest-queue": "work"}})
        refusal = both.migrate(*both.words, fails=True)
        assert "rabbitmq_mqtt (retained messages)" in refusal and "add --accept links --accept unreadable" in refusal, refusal
        accepted = ["--accept", "links", "--accept", "unreadable"]
        both.cut_over("--vhost", "/", *accepted)
        rows = both.cut_over("--vhost", "second", *accepted)["queues"]
        assert [(row["vhost"], row["result"]) for row in rows] == [("/", "moves when due"), ("second", "empty")]
        kit.wait_for("the shovel runs", lambda: [one["state"] for one in both.warren.api.get(path_of("shovels", "/"))] == ["running"])
        plan = json.loads(both.migrate(*both.words, "--back", "--dry-run", "--formatter", "json", fails=True))
        assert [one["kind"] for one in plan["findings"] if one["severity"] != "note"] == ["links"], plan
        both.cut_over("--back", *accepted)
        assert links_of(rabbit) == ["tap"] and not [one for one in rabbit.api.get("/api/queues") if one["name"].startswith("shovel: ")]


@pytest.mark.long
@pytest.mark.heavy
@pytest.mark.limit(400)
def test_nothing_is_forgotten_on_the_way_back():
    """A link that RabbitMQ refuses stops the command before the pause. One that has not moved, or a late half message, keeps Warren"""
    with site(plugins=LINK_PLUGINS) as both:
        warren, path = both.warren, "/api/parameters/shovel/%2F/carry"
        shovel = {**LOCAL, "dest-uri": f"amqp://nobody:top-secret@127.0.0.1:{both.rabbit.amqp_port}"}
        for name in ("q", "checks"):
            warren.fill(name, [])
        warren.api.put(path, {"value": {**shovel, "src-predeclared": True}})
        refusal = both.migrate(*both.words, "--back", fails=True)
        assert "RabbitMQ refuses the shovel 'carry'" in refusal and "still use Warren" in refusal and "top-secret" not in refusal, refusal
        warren.api.put(path, {"value": shovel})
        with warren.connected() as client, both.held_at("close", "--back") as tool:
            kit.publish(client, "q", [b"undecided"], headers={"x-half-message": "1", "x-half-check-queue": "checks"})
            tool.send_signal(signal.SIGCONT)
            report = tool.communicate()[0]
        assert "has half messages" in report and "Keep Warren running" in report, report
        assert (links_of(both.rabbit), links_of(warren)) == (["carry"], [])
        warren.api.post("/api/definitions", {"parameters": [{**link("shovel", {**shovel, "src-uri": shovel["dest-uri"]}), "name": "late"}]})
        assert "the shovel 'late' in vhost '/' has not moved" in both.migrate("status", "--accept", "leftovers")
        assert "Warren can be stopped" in both.migrate("finish", "--accept", "leftovers")
        assert (links_of(both.rabbit), links_of(warren)) == (["carry", "late"], [])
