"""A primary and its standby cluster, operated with warrenctl standby."""

import json
import shutil
import signal
import socket
import threading
import time

import pytest

import kit
import amqp
from ctl_kit import DATA, UNAVAILABLE, USAGE
from http_api import Api
from link_kit import wait_state
from queue_kit import fill
from standby_kit import (STREAM_PORT, Site, bring_up, check_every_kind, drain, fill_with_every_kind, pair, prepared_site, publish_at,
                         two_sites, wait_caught_up)
from stream_client import Client


def check_refuses_clients(site: Site, role: str) -> None:
    reason = site.status()["refusal"]
    try:
        kit.connect(site.first, user="only-on-the-primary").close()
        assert False, f"a {role} site accepts an AMQP client"
    except amqp.LOSSES as error:
        assert "320" in str(error) and reason[:100] in str(error), f"the refusal of AMQP: {error}"
    try:
        Client("127.0.0.1", site.base + STREAM_PORT + 1).close()
        assert False, f"a {role} site accepts a stream client"
    except AssertionError as error:
        assert "answered with 15" in str(error), f"the refusal of the stream protocol: {error}"
    site.wait_healthy("member")
    for name in ("ready", "serving"):
        status, body = site.first.get(f"/health/{name}")
        assert (status, json.loads(body)) == (503, {"status": "failed", "reason": reason, "site_role": role}), name
    assert site.agent().startswith("down#"), "the agent's reply"
    for method, path in (("POST", "/exchanges/%2F/amq.default/publish"), ("POST", "/queues/%2F/q/get"), ("PUT", "/queues/%2F/q"),
                         ("DELETE", "/queues/%2F/q"), ("DELETE", "/queues/%2F/q/contents"), ("POST", "/queues/%2F/q/actions"),
                         ("DELETE", "/cluster/damaged-messages/1"), ("GET", "/aliveness-test/%2F"),
                         ("GET", "/health/checks/ready-to-serve-clients")):
        assert site.api(method, path, expect=503).json["reason"] == reason, f"{method} {path}"


def test_switchover_and_back() -> None:
    """One node follows three with a backlog of every kind; two switchovers keep messages and acks, and need no new copy"""
    with two_sites(3, 1, shards=2) as (a, b):
        fill_with_every_kind(a)
        pair(a, b)
        check_refuses_clients(b, "standby")
        for command in ("await_startup", "check_running", "list_queues"):
            b.ctl(command)
        assert "Role: standby" in b.ctl("cluster_status"), "the role in cluster_status"
        client = kit.connect(a.first)
        fill(client, "acked", [b"done", b"held", b"waiting"])
        kit.get(client, "acked")
        kit.get(client, "acked", no_ack=False)
        a.ctl("standby", "switchover")
        try:
            client.poll(kit.PATIENCE)
            assert False, "a client of the former primary stays connected"
        except amqp.LOSSES as error:
            assert "320" in str(error), f"the end of the client: {error}"
        assert "already the standby" in a.ctl("standby", "switchover"), "a repeated switchover"
        check_refuses_clients(a, "standby")
        b.wait_healthy()
        assert b.agent().startswith("up"), "the agent's reply on the new primary"
        check_every_kind(b)
        assert [(one.body, one.fields["redelivered"]) for one in drain(b, "acked")] == [(b"held", True), (b"waiting", False)], "acked"
        with kit.connected(b.first) as connection:
            kit.publish(connection, "acked", [b"from b"])
        a.ctl("await_online_quorum_plus_one")       # a rolling restart of the standby
        kit.terminate(a.nodes[1])
        a.nodes[1].start()
        a.wait_healthy("member")
        assert a.status()["copy_bytes"] == 0, "bytes of a base copy"
        b.ctl("standby", "switchover")
        a.wait_healthy()
        assert (kit.bodies_of(drain(a, "acked")), drain(a, "plain")) == ([b"from b"], []), "the queues after the way back"
        assert "standby.switchover" in str(a.api.get("/cluster/audit")), "the audit trail"


def test_failover_fencing_and_failback() -> None:
    """Three nodes take over from one that hangs; it is fenced when it returns, follows again, and becomes the primary"""
    with two_sites(1, 3) as (a, b):
        pair(a, b)
        with kit.connected(a.first) as connection:
            fill(connection, "q", kit.numbered(3))
            kit.get(connection, "q")
        b.api.put("/users/local", {"password": "secret", "tags": "administrator"})
        wait_caught_up(a, b)
        b.refuses("Add --yes", "failover")
        a.first.process.send(signal.SIGSTOP)
        kit.wait_for("the RPO grows", lambda: b.status()["rpo_ms"] > 1000)
        assert "Age of the standby's state" in b.ctl("standby", "failover", "--yes"), "the age is shown"
        Api(b.first, "local", "secret")("GET", "/whoami", expect=401)
        b.wait_healthy()
        assert [(one.body, one.fields["redelivered"]) for one in drain(b, "q")] == [(b"m1", True), (b"m2", True)], "the messages"
        with kit.connected(b.first) as connection:
            kit.publish(connection, "q", [b"new"])
        a.first.process.send(signal.SIGCONT)
        a.wait(role="fenced")
        check_refuses_clients(a, "fenced")
        a.refuses("discard", "follow")
        a.ctl("standby", "follow", "--discard")
        b.wait(has_standby=True, peer_role="standby")
        b.ctl("standby", "switchover")
        a.wait_healthy()
        assert [(one.body, one.fields["redelivered"]) for one in drain(a, "q")] == [(b"new", False)], "the messages after the failback"


def test_replaced_standby() -> None:
    """A standby that still runs after it was replaced gets no entries, and does not take over in a switchover"""
    with two_sites() as (a, b), prepared_site(1) as c:
        bring_up(c)
        pair(a, b)
        pair(a, c)
        fill(a.first, "q", [b"after"])
        a.ctl("standby", "switchover")
        c.wait_healthy()
        assert [one.body for one in drain(c, "q")] == [b"after"], "the messages"
        assert b.status()["role"] == "standby", "the role of the replaced standby"
        b.api("GET", "/definitions", expect=409)


def test_failback_given_up() -> None:
    """A site that gives up its failback serves its own data again, and fences the site that was promoted before"""
    with two_sites() as (a, b):
        pair(a, b)
        kit.kill(b.first)
        fill(a.first, "q", [b"only here"])
        kit.kill(a.first)
        b.start()
        b.wait(role="standby")
        b.ctl("standby", "failover", "--yes")
        a.start()
        a.wait(role="fenced")
        assert b.status()["timeline"] > 1000, "a failover's timeline comes from the clock"
        b.ctl("standby", "disable")     # With a wrong address, the primary accepts no standby and sends no base copy.
        b.ctl("standby", "enable", "--peer", f"127.0.0.1:{b.base + 9}", "--secret-file", a.secret)
        a.api.post("/standby/follow", {"discard": True})    # The API is faster than the sites reconnect.
        assert "add --discard" in a.api("POST", "/standby/failover", {}).json["reason"], "the reason for the refusal"
        a.refuses("add --discard", "failover", "--yes")
        a.ctl("standby", "failover", "--yes", "--discard")
        b.wait(role="fenced")
        assert [one.body for one in drain(a, "q")] == [b"only here"], "the messages"


def test_single_replica_queue() -> None:
    """A standby keeps the usual number of replicas of a queue that asks for one, so it follows without that node"""
    with two_sites(3, 1) as (a, b):
        a.api.put("/queues/%2F/one", {"durable": True, "arguments": {"x-quorum-initial-group-size": 1}})
        holder = a.made.leader("one")
        pair(a, b)
        a.ctl("standby", "switchover")
        kit.wait_for("three replicas", lambda: all(len(one["placement"]) == 3 for one in a.first.get_json("/api/cluster/groups")))
        a.made.wait_settled(kit.PATIENCE * kit.busyness())
        kit.kill(holder)
        a.first = next(node for node in a.nodes if node is not holder)
        b.wait_healthy()
        with kit.connected(b.first) as connection:
            kit.publish(connection, "one", [b"m"])
        wait_caught_up(b, a)


def test_group_elected_after_the_promotion() -> None:
    """A publish that waits for a Raft group without a leader is confirmed when that group is elected and promoted"""
    with two_sites(1, 5) as (a, b):
        queues = ["first", "second"]
        for name in queues:
            a.api.put(f"/queues/%2F/{name}", {"durable": True})
        pair(a, b)
        b.made.wait_settled(kit.PATIENCE * kit.busyness())
        group = next(one for one in b.first.get_json("/api/cluster/groups") if one["group"] == 1)
        stopped = [node for node in b.nodes if node.number in group["placement"]][:2]
        kit.kill(a.first, *stopped)
        b.first = next(node for node in b.nodes if node not in stopped)
        b.ctl("standby", "failover", "--yes")
        with kit.connected(b.first) as connection:
            starter = threading.Timer(0.5, stopped[0].start)
            starter.start()
            for name in queues:
                kit.publish(connection, name, [b"m"])
            starter.join()


@pytest.mark.parametrize("restarts", [0, 2], ids=["same_term", "lower_term"])
def test_restored_primary(restarts: int) -> None:
    """A standby keeps its data when the primary is restored from its disk and reuses indexes, in the same term or in a lower one"""
    with two_sites() as (a, b):
        data, copy = a.first.dir / "data", a.first.dir / "copy"
        a.api.put("/queues/%2F/q", {"durable": True})
        pair(a, b)
        kit.terminate(a.first)
        shutil.copytree(data, copy)
        for _ in range(restarts):
            bring_up(a)
            kit.terminate(a.first)
        for count in 5, 30:
            a.start()
            a.wait(role="primary")
            a.ctl("standby", "confirm")
            with kit.connected(a.first) as connection:
                for body in kit.numbered(count):
                    kit.publish(connection, "q", [body])
            if copy.exists():
                wait_caught_up(a, b)
                kit.terminate(a.first, b.first)
                shutil.rmtree(data)
                copy.rename(data)
        b.start()
        kit.wait_for("the problem", lambda: "lacks data" in (b.status()["problem"] or ""))
        said = b.ctl("standby", "failover", "--yes")
        assert "switchover" not in said, f"the warning recommends a command that is refused: {said}"
        assert len(drain(b, "q")) == 5, "the messages of the standby"
        a.wait(role="fenced")
        b.api("GET", "/standby/fork", expect=409)   # An export would miss the messages with reused numbers.
        a.api.put("/users/local", {"password": "secret", "tags": ""})   # Accounts can be changed on a fenced site too.


def test_primary_restored_to_before_its_promotion() -> None:
    """A standby keeps its data when the other site is promoted again from an older timeline"""
    with two_sites() as (a, b):
        data, copy = b.first.dir / "data", b.first.dir / "copy"
        a.api.put("/queues/%2F/q", {"durable": True})
        pair(a, b)
        kit.terminate(b.first)
        shutil.copytree(data, copy)
        b.start()
        b.wait(role="standby", has_state=True)
        wait_caught_up(a, b)
        a.ctl("standby", "switchover")
        b.wait_healthy()
        with kit.connected(b.first) as connection:
            kit.publish(connection, "q", [b"m"])
        wait_caught_up(b, a)
        kit.terminate(b.first)
        shutil.rmtree(data)
        copy.rename(data)
        b.start()
        b.wait(role="standby", has_state=True)
        b.ctl("standby", "failover", "--yes")
        kit.wait_for("the problem", lambda: "lacks data" in (a.status()["problem"] or ""))
        a.ctl("standby", "failover", "--yes")
        assert kit.bodies_of(drain(a, "q")) == [b"m"], "the messages of the standby"
        b.wait(role="fenced")


def test_restart_beside_a_fenced_site() -> None:
    """A restarted primary that fences the other site serves without a confirmation"""
    with two_sites() as (a, b):
        data, copy = a.first.dir / "data", a.first.dir / "copy"
        pair(a, b)
        kit.terminate(a.first)
        shutil.copytree(data, copy)
        bring_up(a)
        wait_caught_up(a, b)
        a.ctl("standby", "switchover")
        kit.terminate(a.first, b.first)
        shutil.rmtree(data)
        copy.rename(data)
        b.start()
        b.wait(awaits_confirmation=True)
        a.start()
        a.wait(role="fenced")
        b.wait(serving=True)


def test_disk_alarm() -> None:
    """A standby that is low on disk space pauses and says so, and continues when it has space again"""
    with two_sites() as (a, b):
        pair(a, b)
        b.ctl("set_disk_free_limit", "100000GB")
        kit.wait_for("the problem on the primary", lambda: "disk space" in (a.status()["problem"] or ""))
        a.refuses("disk space", "switchover")
        for name in "first", "second":    # One fetch may still be open.
            a.api.put(f"/queues/%2F/{name}", {"durable": True})
            kit.wait_for("the RPO grows", lambda: b.status()["rpo_ms"] > 1000)
        b.ctl("set_disk_free_limit", "1MB")
        kit.wait_for("the standby has caught up", lambda: not a.status()["problem"] and b.status()["rpo_ms"] < 1000)


def test_disk_alarm_on_a_minority() -> None:
    """A standby continues while only one of its three nodes is low on disk space"""
    with two_sites(second=3) as (a, b):
        pair(a, b)
        wait_caught_up(a, b)
        b.ctl("set_disk_free_limit", "100000GB")
        kit.wait_for("the node steps aside", lambda: any(node["stepped_aside"] for node in b.nodes[1].get_json("/api/nodes")))
        publish_at(a, 10)
        wait_caught_up(a, b)
        assert not a.status()["problem"]


def test_restart_awaits_confirmation() -> None:
    """A restarted primary serves when it hears its standby, or when the operator confirms"""
    with two_sites() as (a, b):
        pair(a, b)
        with kit.connected(a.first) as connection:
            kit.declare(connection, "leased", arguments={"x-expires": 2000})
            connection.call(1, "basic.consume", queue="leased")
            kit.kill(a.first, b.first)
        a.start()
        a.wait(awaits_confirmation=True)
        check_refuses_clients(a, "primary")
        time.sleep(3)
        a.api.get("/queues/%2F/leased")     # No client can use the queue, so it must not expire.
        b.start()
        a.wait_healthy()
        kit.terminate(a.first, b.first)
        a.start()
        a.wait(awaits_confirmation=True)
        a.ctl("standby", "confirm")
        a.wait_healthy()
        a.refuses("no standby is connected", "switchover")
        a.ctl("standby", "disable")
        a.wait(role="alone", peers=[])
        assert json.loads(a.ctl("standby", "status", "--formatter", "json"))["rpo_ms"] is None, "the RPO in JSON"
        kit.wait_for("the port is closed", lambda: socket.socket().connect_ex(("127.0.0.1", a.base + 1)))


def test_mistakes_change_nothing() -> None:
    """Wrong secrets, addresses, numbers of groups and users, a taken port, and a target that is not empty"""
    with prepared_site(1, **{"cluster.groups": 3}) as other, two_sites() as (a, b):
        other.start()
        follow = ["follow", "--peer", a.peers, "--secret-file", a.secret]
        a.refuses("--peer and --secret-file are required", "enable", code=USAGE)
        a.refuses("invalid", "enable", "--peer", "amqp://b", "--secret-file", a.secret)
        b.refuses("cannot read the secret file", *follow, code=DATA)
        b.secret.write_text("a secret that the primary does not have")
        b.refuses("cannot reach", *follow[:-1], b.secret)
        with socket.create_server(("127.0.0.1", a.base + 1)):
            said = a.ctl("standby", "enable", "--peer", b.peers, "--secret-file", a.secret, code=UNAVAILABLE)
            assert "standby.listen" in said and "in use" in said, f"a port that is taken: {said}"
        a.wait(role="primary", listen_problem=None)
        assert a.secret.stat().st_mode & 0o777 == 0o600, "the mode of the secret file"
        b.refuses("different secret", *follow[:-1], b.secret)
        b.refuses("different secret", "enable", *follow[1:-1], b.secret)
        assert kit.read_log(a.first).count("standby peer_refused") == 1, "log lines about wrong secrets"
        for port in (a.first.amqp_port, a.first.http_port, a.first.link_port):
            b.refuses("not the standby port", "follow", "--peer", f"127.0.0.1:{port}", "--secret-file", a.secret)
        other.wait_healthy()
        other.refuses("cluster.groups", *follow)

        b.api.put("/queues/%2F/q")
        b.refuses("empty", *follow)
        b.api.delete("/queues/%2F/q")
        b.api.put("/exchanges/%2F/later", {"type": "x-delayed-message", "durable": True, "arguments": {"x-delayed-type": "direct"}})
        with kit.connected(b.first) as connection:
            publisher = kit.Publisher(connection)
            publisher.send("", b"delayed", "later", headers={"x-delay": 3_600_000})
            publisher.settle()
        b.refuses("delayed or half messages", *follow)
        b.api.delete("/exchanges/%2F/later")
        kit.wait_for("the delayed message is deleted", lambda: b.api("POST", "/standby/follow", {
            "peers": [a.peers], "secret": b.secret.read_text()}).status == 502)
        b.secret.write_bytes(b"\xef\xbb\xbf" + a.secret.read_bytes().strip() + b" \r\n")
        b.ctl("standby", *follow[:-1], b.secret)
        said = b.ctl("join_cluster", f"127.0.0.1:{a.first.link_port}", code=UNAVAILABLE)
        assert "role standby" in said, f"a standby without messages joins another cluster: {said}"

        b.api.put("/users/watcher", {"password": "secret", "tags": "monitoring"})
        watcher = Api(b.first, "watcher", "secret")
        watcher.post("/standby/failover", expect=401)
        shown = str([watcher.get("/standby"), b.api.get("/cluster/audit"), a.api.get("/definitions"), kit.read_log(b.first)])
        assert a.secret.read_text().strip() not in shown, "the secret is shown"


def test_links_follow_the_primary_role() -> None:
    """Shovels, federation and the definitions file are off on the standby, and nothing is removed at the remote broker"""
    with kit.cluster(nodes=1, settings={"cluster.groups": 1}) as third, kit.connected(third.nodes[0]) as remote:
        uri = f"amqp://127.0.0.1:{third.nodes[0].amqp_port}"
        static = {f"shovel.fixed.{key}": value for key, value in {"src-uri": uri, "src-queue": "in", "dest-uri": uri,
                                                                  "dest-queue": "out"}.items()}
        for queue in ("in", "out"):
            kit.declare(remote, queue)
        with two_sites(**static) as (a, b):
            a.api.put("/queues/%2F/q")
            a.api.post("/bindings/%2F/e/amq.topic/q/q", {"routing_key": "k"}, expect=201)
            a.api.put("/parameters/shovel/%2F/pull", {"value": {"src-uri": uri, "src-exchange": "amq.direct", "src-exchange-key": "k",
                                                                "dest-uri": "amqp://", "dest-queue": "q"}})
            a.api.put("/parameters/federation-upstream/%2F/up", {"value": {"uri": uri}})
            a.api.put("/policies/%2F/up", {"pattern": "^amq.topic$", "definition": {"federation-upstream": "up"}})
            a.api.put("/cluster/event-exchange", expect=None)
            a.ctl("start_links")
            pair(a, b)

            def remote_queues() -> list[str]:
                return sorted(queue["name"] for queue in Api(third.nodes[0]).get("/queues"))

            def check_links(primary: Site, standby: Site) -> None:
                for name in ("pull", "fixed"):
                    wait_state(primary.api, name, "running")
                kit.wait_for("federation", lambda: [link["status"] for link in primary.api.get("/federation-links")] == ["running"])
                kit.wait_for("no links on the standby", lambda: not standby.api.get("/shovels") + standby.api.get("/federation-links"))
                kit.wait_for("one consumer for each link", lambda: len(Api(third.nodes[0]).get("/consumers")) == 3)
                for exchange in ("amq.direct", "amq.topic"):
                    kit.publish(remote, "k", [exchange.encode()], exchange=exchange)
                    with kit.connected(primary.first) as connection:
                        assert kit.bodies_of(kit.consume(connection, "q", 1)) == [exchange.encode()], "the message"

            check_links(a, b)
            before = remote_queues()
            definitions = b.made.dir / "definitions.json"
            definitions.write_text(json.dumps({"queues": [{"name": "imported", "vhost": "/", "durable": True}]}))
            b.made.settings["load_definitions"] = definitions
            kit.terminate(b.first)
            b.start()
            kit.wait_for_log(b.first, "definitions skipped")
            a.wait(peer_role="standby")
            a.ctl("standby", "switchover")
            check_links(b, a)
            assert remote_queues() == before, "the queues at the remote broker"
            assert "queue.deleted" not in str(Api(third.nodes[0]).get("/cluster/audit")), "a queue at the remote broker was deleted"
