"""Shovels and federation inside one cluster: settings, state, owners, TLS. Between clusters: tests/links/run."""

import contextlib
import json
import os
import pathlib
import time

import pytest

import kit
from certificates import Authority
from cluster import Cluster
from ctl_kit import Ctl
from http_api import Api
from link_kit import shovel, wait_state
from namespaces import Namespaces
from ports import free_base_port
from queue_kit import fill
from sites_line import why_no_namespaces


def definition(source="amqp://", dest="amqp://", **more):
    return {"value": {"src-uri": source, "src-queue": "in", "dest-uri": dest, "dest-queue": "out",
                      "reconnect-delay": 1, **more}}


def move(node, count, tag=b""):
    """Publishes to the source and reads from the destination."""
    with kit.connected(node) as connection:
        bodies = [b"%s%d" % (tag, number) for number in range(count)]
        kit.publish(connection, "in", bodies)
        assert [event.body for event in kit.consume(connection, "out", count)] == bodies, "what was moved"


def test_dynamic_shovel():
    """a shovel is set, watched, restarted, paused, resumed and deleted over HTTP"""
    with kit.cluster(nodes=1) as made:
        node = made.nodes[0]
        api = Api(node)
        path = "/parameters/shovel/%2F/s"
        reply = api("PUT", path, definition(color="red"))
        assert reply.status == 400, "status"
        assert "Unrecognised terms" in json.loads(reply.body)["reason"], f"the reason is {reply.body!r}"
        api.put(path, definition())
        found = wait_state(api, "s", "running")
        metrics = node.get("/metrics")[1].decode()
        assert 'rabbitmq_shovel_dynamic{status="running"} 1' in metrics, "the shovel is not in the metrics"
        assert (found["node"], found["type"], found["src_queue"]) == (node.name, "dynamic", "in"), "the shovel"
        move(node, 100)
        api.delete("/shovels/vhost/%2F/s/restart")
        kit.wait_for("restarted", lambda: shovel(api, "s").get("state") == "running")
        move(node, 10, b"again ")
        api.put(path, definition(paused=True), expect=204)
        kit.wait_for("paused", lambda: not shovel(api, "s"))
        with kit.connected(node) as connection:
            kit.publish(connection, "in", [b"waits"])
            time.sleep(1)
            assert kit.get(connection, "out") is None, "a paused shovel has moved a message"
        api.put(path, definition(), expect=204)
        wait_state(api, "s", "running")
        with kit.connected(node) as connection:
            assert kit.consume(connection, "out", 1)[0].body == b"waits", "the message after the pause"
        api.delete(path)
        kit.wait_for("deleted", lambda: not shovel(api, "s"))


def test_stop_app_and_cc():
    """a CC key does not bring a message back to its shovel, and stop_app stops the shovel of a single node"""
    with kit.cluster(nodes=1) as made:
        node = made.nodes[0]
        api, ctl = Api(node), Ctl(node.http_port)
        api.put("/parameters/shovel/%2F/s", definition())
        wait_state(api, "s", "running")
        with kit.connected(node) as connection:
            kit.declare(connection, "copies")
            kit.publish(connection, "nowhere", [b"once"], headers={"CC": ["in", "copies"]})
            ctl.wait_for(["once", "once"], "--queue", "copies")
            kit.publish(connection, "in", [b"last"])
            ctl.wait_for(["once", "last"], "--queue", "out")
        ctl("suspend_listeners")
        time.sleep(1)
        assert shovel(api, "s")["state"] == "running", "the shovel while only the listeners are suspended"
        ctl("stop_app")
        kit.wait_for("the shovel stops", lambda: not shovel(api, "s"))
        time.sleep(2.5)     # A link that was merely interrupted starts again after 1.5 s.
        assert not shovel(api, "s"), "the shovel after stop_app"
        ctl("start_app")
        wait_state(api, "s", "running")


def test_lag():
    """a shovel that may not go faster tells how far it is behind, in messages and seconds, and that it caught up"""
    with kit.cluster(nodes=1) as made:
        node = made.nodes[0]
        api = Api(node)
        api.put("/parameters/shovel/%2F/slow", definition(**{"rate-limit": 20, "src-prefetch-count": 5}))
        wait_state(api, "slow", "running")
        kit.wait_for("no lag while nothing waits", lambda: shovel(api, "slow")["lag_seconds"] == 0)

        def figure(name):
            return kit.metric(node, f'warren_link_{name}{{kind="shovel",vhost="/",name="slow",upstream=""}}')

        with kit.connected(node) as connection:
            began = time.monotonic()
            kit.publish(connection, "in", kit.numbered(300))    # for fifteen seconds
            behind = kit.wait_for("messages to wait",
                                  lambda: (shovel(api, "slow")["lag_messages"] or 0) > 50 and shovel(api, "slow"))
            assert behind["lag_messages"] <= 300, f"{behind}"
            kit.wait_for("it to be three seconds behind", lambda: shovel(api, "slow")["lag_seconds"] > 3)
            kit.wait_for("the metrics to show it", lambda: figure("lag_seconds") > 3 and figure("lag_messages") > 0)
            assert figure("lag_seconds") <= time.monotonic() - began + 1, "the lag exceeds the age of the oldest message"
            assert len(kit.consume(connection, "out", 300)) == 300, "messages"
            kit.wait_for("it to have caught up", lambda: figure("lag_seconds") == 0 and figure("lag_messages") == 0)


def test_owner_moves():
    """one node runs a shovel; when it is killed another one does within seconds, and nothing is lost"""
    with kit.cluster(nodes=3) as made:
        api = Api(made.nodes[0])
        for number in range(6):
            api.put(f"/parameters/shovel/%2F/s{number}", definition(**{"src-queue": f"in{number}", "dest-queue": f"out{number}"}))

        def spread():
            """Who does not see the others yet thinks that all are its own."""
            found = api.get("/shovels")
            running = len(found) == 6 and all(one["state"] == "running" for one in found)
            return running and len({one["node"] for one in found}) > 1 and sorted(found, key=lambda one: one["name"])

        found = kit.wait_for("six shovels, each once, on several nodes", spread, 60)
        victim = next(node for node in made.nodes if node.name == found[0]["node"])
        other = kit.others(made, victim)[0]
        kit.kill(victim)
        began = time.monotonic()
        kit.wait_for("the shovel on another node",
                     lambda: shovel(Api(other), "s0").get("node") not in (None, victim.name), 60, 0.1)
        print(f"moved after {time.monotonic() - began:.1f} s")
        with kit.connected(other) as connection:
            kit.publish(connection, "in0", [b"%d" % number for number in range(100)])
            assert len(kit.consume(connection, "out0", 100)) == 100, "messages"


def test_static_shovel_over_tls():
    """a shovel of the configuration goes over TLS to a server that it knows, and to no other"""
    directory = pathlib.Path(os.environ["TMPDIR"]) / "ca"
    directory.mkdir()
    authority, stranger, port = Authority(directory), Authority(directory, "stranger"), free_base_port()
    certificate, key = authority.issue("server")
    settings = {"listeners.ssl.default": f"127.0.0.1:{port}", "ssl_options.cacertfile": authority.file,
                "ssl_options.certfile": certificate, "ssl_options.keyfile": key,
                "links.remote": "on", "shovel.good.src-uri": "amqp://", "shovel.good.src-queue": "in", "shovel.good.dest-queue": "out",
                "shovel.good.dest-uri": f"amqps://guest:guest@localhost:{port}?cacertfile={authority.file}",
                "shovel.bad.src-uri": f"amqps://localhost:{port}?cacertfile={stranger.file}",
                "shovel.bad.src-queue": "in", "shovel.bad.dest-uri": "amqp://", "shovel.bad.dest-queue": "never"}
    with kit.cluster(nodes=1, settings={name: str(value) for name, value in settings.items()}) as made:
        api = Api(made.nodes[0])
        assert wait_state(api, "good", "running")["type"] == "static", "type"
        move(made.nodes[0], 100)
        with kit.connected(made.nodes[0]) as connection:
            big = b"b" * 3_000_000
            kit.publish(connection, "in", [big])
            assert kit.consume(connection, "out", 1)[0].body == big, "a large message came broken"
        bad = wait_state(api, "bad", "terminated")
        assert "certificate" in bad["reason"], f"the reason is {bad['reason']}"
        assert "guest:guest" not in json.dumps(api.get("/shovels")) + kit.read_log(made.nodes[0]), "a password is shown"


def test_exchange_federation_inside():
    """a policy federates an exchange with another one of the same cluster, and undoes it when it goes"""
    with kit.cluster(nodes=1) as made:
        api = Api(made.nodes[0])
        with kit.connected(made.nodes[0]) as connection:
            for name in ("here", "there"):
                connection.call(1, "exchange.declare", exchange=name, type="topic", durable=True)
            kit.declare(connection, "q")
            connection.call(1, "queue.bind", queue="q", exchange="here", routing_key="a.#")
            api.put("/parameters/federation-upstream/%2F/up", {"value": {"uri": "amqp://", "exchange": "there"}})
            api.put("/policies/%2F/fed", {"pattern": "^here$", "definition": {"federation-upstream": "up"},
                                          "apply-to": "exchanges"})
            link = kit.wait_for("the link running", lambda: next(
                (one for one in api.get("/federation-links") if one["status"] == "running"), None), 60, 0.2)
            assert (link["exchange"], link["upstream_exchange"], link["type"]) == ("here", "there", "exchange"), "link"
            kit.publish(connection, "a.b", [b"federated"], exchange="there")
            assert kit.consume(connection, "q", 1)[0].body == b"federated", "message"
            connection.call(1, "queue.bind", queue="q", exchange="here", routing_key="late")
            kit.wait_for("the new binding there", lambda: any(
                one["routing_key"] == "late" for one in api.get("/exchanges/%2F/there/bindings/source")))
            api.delete("/policies/%2F/fed")
            kit.wait_for("what was made is deleted", lambda: not any(
                "federation:" in one["name"] for one in api.get("/queues") + api.get("/exchanges")), 60)


@contextlib.contextmanager
def two_ends():
    """Two clusters of one node, each in a network namespace of its own, and the line between them."""
    why = why_no_namespaces()
    if why:
        raise kit.Skip(why)
    line = Namespaces(2)
    line.open()
    made = []
    try:
        for at, name in enumerate(("north", "south")):
            made.append(Cluster.create(pathlib.Path(os.environ["TMPDIR"]) / name, nodes=1, base_port=free_base_port(), haproxy=False,
                                       binary=kit.binary(), hosts=[line.hosts[at]], netns=[line.names[at]],
                                       settings={"cluster.name": name, "loopback_users.guest": "false"}))
            kit.start(made[at], *made[at].nodes)
        with kit.explained(made[0]), kit.explained(made[1]):
            yield line, made[0].nodes[0], made[1].nodes[0]
    finally:
        for one in made:
            one.stop()
        line.close()


def open_federation_and_shovel(north, south, heartbeat):
    """Exchange `fed` of north to queue `q` of south, and queue `in` of south to queue `out` of north; both run."""
    for node in (north, south):
        with kit.connected(node) as connection:
            connection.call(1, "exchange.declare", exchange="fed", type="fanout", durable=True)
            kit.declare(connection, "q")
            kit.declare(connection, "in")
    with kit.connected(south) as connection:
        connection.call(1, "queue.bind", queue="q", exchange="fed", routing_key="")
    api, uri = Api(south), f"amqp://guest:guest@{north.host}:{north.amqp_port}?heartbeat={heartbeat}"
    api.put("/parameters/federation-upstream/%2F/north", {"value": {"uri": uri, "reconnect-delay": 1}})
    api.put("/policies/%2F/fed", {"pattern": "^fed$", "definition": {"federation-upstream": "north"}, "apply-to": "exchanges"})
    api.put("/parameters/shovel/%2F/s", definition(dest=uri))
    kit.wait_for("the federation link", lambda: [one["status"] for one in api.get("/federation-links")] == ["running"], 60, 0.2)
    wait_state(api, "s", "running")
    kit.wait_for("north knows its downstream", lambda: downstream(north)["status"] == "running")


def downstream(node):
    found = Api(node).get("/federation-downstreams")
    assert [(one["downstream"], one["exchange"]) for one in found] == [("south", "fed")], "downstreams"
    return found[0]


@pytest.mark.limit(240)
@pytest.mark.timed
def test_silent_cut():
    """packets between two clusters are dropped without a word, while messages come: both ends know it within two heartbeats, and
    what each owes; then everything arrives"""
    heartbeat, count = 5, 300
    with two_ends() as (line, north, south):
        open_federation_and_shovel(north, south, heartbeat)
        line.cut(1, 2)
        began, seen, sent = time.monotonic(), {}, 0
        questions = {"federation at its downstream": lambda: Api(south).get("/federation-links")[0]["status"] != "running",
                     "federation at its upstream": lambda: downstream(north)["status"] == "down",
                     "shovel": lambda: shovel(Api(south), "s")["state"] != "running"}
        with kit.connected(north) as there, kit.connected(south) as here:
            while len(seen) < len(questions):
                if sent < count:    # a link that has something to do must not take that for an answer
                    kit.publish(there, "", [b"n%d" % sent], exchange="fed")
                    kit.publish(here, "in", [b"s%d" % sent])
                    sent += 1
                for what, question in questions.items():
                    if what not in seen and question():
                        seen[what] = time.monotonic() - began
                kit.check_duration(f"detecting the cut (so far: {seen})", time.monotonic() - began, 2 * heartbeat + 5)
            print(", ".join(f"{what}: {after:.1f} s" for what, after in seen.items()))
            kit.publish(there, "", kit.numbered(count - sent), exchange="fed")
            kit.publish(here, "in", kit.numbered(count - sent))
        link = Api(south).get("/federation-links")[0]
        assert "heartbeat" in link["error"], f"the reason is {link['error']}"
        assert "guest:guest" not in json.dumps(Api(south).get("/parameters")), "a listing shows a password"
        assert downstream(north)["messages"] == count, "messages that north owes south"
        kit.wait_for("what the shovel owes", lambda: shovel(Api(south), "s")["lag_messages"] == count)
        assert [kit.metric(south, 'warren_link_lag_messages{kind="shovel",vhost="/",name="s",upstream=""}'),
                kit.metric(south, 'warren_link_up{kind="shovel",vhost="/",name="s",upstream=""}'),
                kit.metric(north, 'warren_downstream_up{vhost="/",exchange="fed",downstream="south"}'),
                kit.metric(north, 'warren_downstream_messages{vhost="/",exchange="fed",downstream="south"}')] == [count, 0, 0, count], \
            "metrics"
        line.heal()
        for node, queue in ((south, "q"), (north, "out")):
            with kit.connected(node) as connection:
                assert len(set(kit.bodies_of(kit.consume(connection, queue, count, timeout=100)))) == count, f"{queue} has not all"


def test_restart_under_load():
    """a shovel that is restarted and paused while it moves messages repeats none"""
    with kit.cluster(nodes=1) as made, kit.connected(made.nodes[0]) as connection:
        api, path, sent = Api(made.nodes[0]), "/parameters/shovel/%2F/s", kit.numbered(5000)
        slow = {"src-prefetch-count": 2}
        fill(connection, "in", sent)
        api.put(path, definition(**slow))
        for starts in range(1, 4):
            kit.wait_for("a start", lambda wanted=starts: kit.read_log(made.nodes[0]).count("state=running") >= wanted)
            api.delete("/shovels/vhost/%2F/s/restart")
        api.put(path, definition(paused=True, **slow), expect=204)
        kit.wait_for("paused", lambda: not shovel(api, "s"))
        api.put(path, definition(), expect=204)
        assert kit.bodies_of(kit.consume(connection, "out", len(sent))) == sent, "what was moved"
