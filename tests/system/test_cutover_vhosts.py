"""Cut-overs of several vhosts, one after the other, from a RabbitMQ that the command reaches over TLS. The client is pika."""

import contextlib
import json

import pika
import pytest

import kit
from certificates import Authority
from cutover_kit import site
from migrate_kit import EVERYTHING, OWN, STREAM, path_of

from ports import free_base_port

VHOSTS = ("/", "a b", "c")
BODIES = kit.numbered(200)
KEY_PASSWORD = "of-the-key"


@contextlib.contextmanager
def channel_of(side, vhost):
    parameters = pika.ConnectionParameters("127.0.0.1", side.amqp_port, vhost, pika.PlainCredentials("app", "app"))
    with pika.BlockingConnection(parameters) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        yield channel


def admits(side, vhost):
    try:
        with channel_of(side, vhost):
            return True
    except pika.exceptions.AMQPConnectionError:
        return False


def add_vhost(side, vhost):
    side.api.put(path_of("vhosts", vhost), {})
    side.api.put(path_of("permissions", vhost, "app"), EVERYTHING)
    fill(side, vhost)


def fill(side, vhost):
    with channel_of(side, vhost) as channel:
        channel.queue_declare("work", durable=True)
        for body in BODIES:
            channel.basic_publish("", "work", body)


def take(side, vhost):
    with channel_of(side, vhost) as channel:
        return list(iter(lambda: channel.basic_get("work", auto_ack=True)[2], None))


class Operator:
    def __init__(self, both, port, authority):
        self.both, self.tls = both, ["--source-ca-file", str(authority.file)]
        self.words = ["cutover", f"https://127.0.0.1:{port + 1}", "--source-username", "admin", "--switch-command", "true", *self.tls,
                      "--amqp-url", f"amqps://127.0.0.1:{port + 2}?cacertfile={authority.file}&password={KEY_PASSWORD}"]

    def cut_over(self, *words, fails=False):
        return self.both.migrate(*self.words, *words, fails=fails)

    def run(self, *words, fails=False):
        return self.both.migrate(*words, *self.tls, fails=fails)


def temporary_queues_are_refused(operator, rabbit):
    with channel_of(rabbit, "/") as channel:
        channel.queue_bind(channel.queue_declare("listener", exclusive=True).method.queue, "amq.fanout")
        assert "would miss the scheduled messages" in operator.cut_over("--vhost", "/", fails=True)
        channel.queue_delete("listener")
        channel.queue_declare("brief", auto_delete=True)
        channel.basic_publish("", "brief", b"new")
        assert "have a backlog" in operator.cut_over("--vhost", "/", fails=True)
        channel.queue_delete("brief")


def further_vhosts_join_the_drain(operator, rabbit, warren):
    assert "Keep RabbitMQ running" in operator.cut_over("--vhost", "/")
    assert KEY_PASSWORD not in json.dumps([warren.api.get(f"/api/{kind}") for kind in ("parameters", "shovels")])
    warren.api.put("/api/vhosts/c", {})
    warren.api.put("/api/permissions/c/guest", EVERYTHING)
    warren.api.put("/api/operator-policies/c/full", {"pattern": "^work$", "definition": {"max-length": 0}})
    further = ["--vhost", "a b", "--vhost", "c"]
    assert "The drain of the other vhosts continues" in operator.cut_over(*further, "--accept", "limits", "--timeout", "8", fails=True)
    assert [admits(rabbit, vhost) for vhost in VHOSTS] == [False, True, True] and "Keep RabbitMQ" in operator.run("status")
    warren.api.delete("/api/operator-policies/c/full")
    operator.cut_over(*further)
    assert not any(admits(rabbit, vhost) for vhost in VHOSTS) and [take(warren, vhost) for vhost in VHOSTS] == [BODIES] * 3
    assert warren.read("log", 1) == [b"entry"] and warren.api.get("/api/queues/c/log")["messages"] == 1


def the_drain_reports_changes(operator, rabbit, warren, definitions):
    rabbit.api.post("/api/definitions", definitions)    # as load_definitions does at a restart
    fill(rabbit, "c")
    with channel_of(rabbit, "/") as channel:
        channel.basic_publish("", "soon", b"due")
    kit.wait_for("the drain brings the message", lambda: take(warren, "/") == [b"due"], 60, 0.5)
    with channel_of(warren, "/") as channel:
        channel.queue_bind(channel.queue_declare("newer", durable=True).method.queue, "amq.fanout")
    status = operator.run("status")
    assert "has permissions in vhost 'c' again" in status and "'newer'" in status, status
    rabbit.api.delete("/api/queues/%2F/later/contents")
    add_vhost(rabbit, "new")
    assert "move them too: new" in operator.run("finish") and take(warren, "c") == BODIES
    rabbit.api.post("/api/definitions", definitions)
    assert not any(admits(rabbit, vhost) for vhost in VHOSTS)


def await_statistics(rabbit, filled_vhosts):
    kit.wait_for("RabbitMQ's statistics are current", lambda: filled_vhosts == {
        one["vhost"] for one in rabbit.api.get("/api/queues") if one["type"] != "stream" and one.get("messages")}, 60, 0.5)


def the_rest_moves(operator, rabbit):
    """It includes a vhost that is created after the command has begun."""
    await_statistics(rabbit, {"new"})
    untrusted = [word.partition("?")[0] for word in operator.words]
    assert "Warren's nodes cannot use RabbitMQ" in operator.both.migrate(*untrusted, fails=True)
    add_vhost(rabbit, "newest")
    assert "RabbitMQ can be stopped" in operator.cut_over()
    await_statistics(rabbit, set())
    assert "Nothing is left to move" in operator.cut_over()


@pytest.mark.long
@pytest.mark.heavy
@pytest.mark.limit(900)
@pytest.mark.parametrize("version", ["3.10", "4.2"])
def test_one_after_the_other(version, tmp_path):
    """Further vhosts move during a drain, an import does not reopen RabbitMQ, and all of them return"""
    authority, port = Authority(tmp_path), free_base_port()
    files = dict(zip(("certfile", "keyfile", "cacertfile"), map(str, (*authority.issue("rabbit"), authority.file))))
    settings = {"management.ssl.ip": "127.0.0.1", "management.ssl.port": str(port + 1), "listeners.ssl.default": f"127.0.0.1:{port + 2}",
                "stream.listeners.ssl.1": f"127.0.0.1:{port + 3}", "ssl_options.verify": "verify_none",
                **{f"{prefix}.{name}": path for prefix in ("management.ssl", "ssl_options") for name, path in files.items()}}
    with site(version, rabbit_settings=settings) as both:
        operator, rabbit, warren = Operator(both, port, authority), both.rabbit, both.warren
        rabbit.api.put("/api/users/app", {"password": "app", "tags": ""})
        for vhost in VHOSTS:
            add_vhost(rabbit, vhost)
        rabbit.fill("log", [b"entry"], STREAM)
        with channel_of(rabbit, "c") as channel:
            channel.queue_declare("log", durable=True, arguments=STREAM)
            channel.basic_publish("", "log", b"entry")
        with channel_of(rabbit, "/") as channel:
            channel.queue_bind("work", "amq.fanout")
            for name, ttl_ms in (("later", 3_600_000), ("soon", 500)):
                channel.queue_declare(name, durable=True, arguments={"x-dead-letter-exchange": "amq.fanout", "x-message-ttl": ttl_ms})
            channel.basic_publish("", "later", b"later")
        definitions = rabbit.api.get("/api/definitions")
        rabbit.api.put("/api/vhost-limits/c/max-connections", {"value": 50})

        temporary_queues_are_refused(operator, rabbit)
        further_vhosts_join_the_drain(operator, rabbit, warren)
        the_drain_reports_changes(operator, rabbit, warren, definitions)
        the_rest_moves(operator, rabbit)
        assert "Warren can be stopped" in operator.cut_over("--back") and take(rabbit, "new") == take(rabbit, "newest") == BODIES
        assert all(admits(rabbit, vhost) and not admits(warren, vhost) for vhost in VHOSTS)
        assert rabbit.api.get("/api/vhost-limits/c")[0]["value"] == {"max-connections": 50}
        assert rabbit.api.find(f"/api/users/{OWN}") is None
