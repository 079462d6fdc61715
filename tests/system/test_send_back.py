"""Dead letters are sent back in bulk, and the body of one message is replaced."""

import re
import signal
import subprocess
import time

import kit
import pytest
from auth_kit import make_limited_user
from ctl_kit import WARRENCTL, Ctl
from http_api import Api
from program_kit import browse
from queue_kit import fill, ready, reject, wait_ready
from resource_kit import set_alarm, set_quota, wait_for_quota

DEAD_LETTERS = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"}
ACTIONS = "/queues/%2F/dead/actions"
LIMITED = ("--username", "limited", "--password", "secret")


def died_in(queue, **headers):
    return {"x-death": [{"queue": queue, "reason": "rejected", "count": 1}], **headers}


def drain(connection, queue, count):
    """Returns the bodies of a queue, which must come to have exactly `count`."""
    wait_ready(connection, queue, count)
    return kit.bodies_of(kit.consume(connection, queue, count))


def start(ctl, *words):
    return subprocess.Popen([WARRENCTL, "--url", ctl.url, *map(str, words)], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                            stderr=subprocess.STDOUT, text=True)


def test_selection():
    """All, a filter or thousands of IDs go back to their own queues; the others stay and are counted; a pass ends"""
    with kit.cluster(nodes=1) as cluster, kit.connected(cluster.node(1)) as connection:
        ctl, api = Ctl(cluster.node(1).http_port), Api(cluster.node(1))
        make_limited_user(cluster.node(1), "limited", "policymaker", "^dead$", "^a$")
        for queue in "a", "b":
            kit.declare(connection, queue)
        kit.declare(connection, "dead", arguments={"x-max-priority": 2})
        for number in range(300):
            kit.publish(connection, "dead", [b"m%d" % number], headers=died_in("ab"[number % 2], tenant=number % 3))
        for headers in {}, {"x-death": "text"}, died_in("gone"), died_in("dead"):
            kit.publish(connection, "dead", [b"stays"], headers=headers)
        for wrong in (), ("--headers", "{}"), ("--all", "--text", "m"), ("--all", "--rate", 0), ("--id", "x", "--text", "m"):
            ctl("return_messages", "dead", *wrong, code=64)
        for wrong in {"filter": {"txet": "m"}}, {"filter": {"text": ""}}, {"filter": "m"}, {"count": 0}:
            api.post(ACTIONS, {"action": "return", **wrong}, expect=400)
        ctl("return_messages", "missing", "--all", code=65, says="was not found")

        ctl("return_messages", "dead", "--header", "tenant=0", *LIMITED, code=65, says="50 from a queue on which you have no write")
        assert (drain(connection, "a", 50), ready(connection, "b")) == ([b"m%d" % n for n in range(0, 300, 6)], 0), "the permitted ones"
        said = ctl("return_messages", "dead", "--all", code=65, says="Returned 250 messages.").stderr
        assert "2 without an x-death" in said and "2 from a queue that does not exist" in said, said
        assert drain(connection, "a", 100) == [b"m%d" % n for n in range(0, 300, 2) if n % 6], "the order in a"
        assert drain(connection, "b", 150) == [b"m%d" % n for n in range(1, 300, 2)], "the order in b"
        assert drain(connection, "dead", 4) == [b"stays"] * 4, "the others"
        assert sum(entry["messages"] for entry in audited(api, "queue.messages.returned")) == 300, "the audit trail"

        # Each message dies again at once, and is back before the next batch.
        kit.declare(connection, "failing", arguments={**DEAD_LETTERS, "x-message-ttl": 0})
        for priority in 0, 2:
            kit.publish(connection, "failing", kit.numbered(300), priority=priority)
        wait_ready(connection, "dead", 600)
        began = time.monotonic()
        ctl("return_messages", "dead", "--all", "--rate", 250, says="Returned 600 messages.")
        assert time.monotonic() - began >= 2, "the rate"
        assert sorted(drain(connection, "dead", 600)) == sorted(kit.numbered(300) * 2), "the messages that failed again"

        kit.publish(connection, "dead", kit.numbered(5000), headers=died_in("a"))
        ids = "\r\n".join(ctl.column("id", "--queue", "dead"))
        assert "Returned 5000 of 5000" in start(ctl, "return_messages", "dead", "--id", "-").communicate(ids)[0]
        assert "and 4980 more" in start(ctl, "delete_messages", "dead", "--id", "-").communicate(ids)[0]
        ctl("move_messages", "a", "b", "--text", "m499", "--rate", 100, says="11 messages were moved")


def test_full_origin():
    """The messages that wait for one full queue do not hold up a return to another"""
    with kit.cluster(nodes=1) as cluster, kit.connected(cluster.node(1)) as connection:
        ctl = Ctl(cluster.node(1).http_port)
        for queue in "dead", "free":
            kit.declare(connection, queue)
        kit.declare(connection, "full", arguments={"x-max-length": 1, "x-overflow": "reject-publish"})
        kit.publish(connection, "dead", kit.numbered(3000), headers=died_in("full"))
        kit.publish(connection, "dead", [b"other"], headers=died_in("free", **{"x-last-death-queue": "free"}))
        command = start(ctl, "return_messages", "dead", "--all")
        assert any("Messages are waiting" in line for line in command.stdout), "the note about the full queue"
        command.terminate()
        command.communicate()
        assert ready(connection, "dead") > 500, "the full queue has a bounded backlog"
        ctl("return_messages", "dead", "--header", "x-last-death-queue=free", says="Returned 1 message.")
        assert drain(connection, "free", 1) == [b"other"]


def audited(api, action):
    return [entry["object"] for entry in api.get("/cluster/audit") if entry["action"] == action]


def test_stop_and_failure():
    """A return that is stopped, is killed, meets a full queue and loses its leader delivers each message once"""
    with kit.cluster() as cluster, kit.connected(cluster.node(1)) as connection:
        ctl, bodies = Ctl(cluster.node(1).http_port), kit.numbered(6000)
        kit.declare(connection, "dead")
        kit.declare(connection, "work", arguments={"x-max-length": 1000, "x-overflow": "reject-publish"})
        kit.lead(cluster, "dead", cluster.node(2))
        kit.publish(connection, "dead", bodies, headers=died_in("work"))
        for how in signal.SIGINT, signal.SIGKILL:
            before = ready(connection, "dead")
            command = start(ctl, "return_messages", "dead", "--all", "--rate", 10)
            kit.wait_for("a batch", lambda before=before: ready(connection, "dead") < before)
            command.send_signal(how)
            said = command.communicate()[0]
            if how == signal.SIGINT:
                counted = int(re.search(r"Stopped\. (\d+) messages were returned", said)[1])
                assert (command.returncode, counted) == (130, before - ready(connection, "dead")), said

        replaced = ctl.column("id", "--queue", "dead", "--text", "m5999")[0]
        assert "Replaced" in start(ctl, "replace_message", "dead", replaced, "-").communicate("new")[0]
        kit.wait_for("the new body", lambda: ctl.column("payload", "--queue", "dead", "--state", "ready", "--text", "new"))
        command = start(ctl, "return_messages", "dead", "--all")
        assert any("Messages are waiting" in line for line in command.stdout), "the note about the full queue"
        assert ready(connection, "dead") > 2000, "a full queue holds the return up"
        kit.kill(cluster.node(2))
        received = kit.bodies_of(kit.consume(connection, "work", len(bodies), timeout=60))
        assert "Returned" in command.communicate()[0] and command.returncode == 0
        assert received == [*bodies[:-1], b"new"] and ready(connection, "work") + ready(connection, "dead") == 0, "each message once"


def test_replace():
    """A new body keeps the properties, survives a crash, needs the permissions of a publisher, and is audited"""
    with kit.cluster(nodes=1, settings={"max_message_size": 6_000_000}) as cluster:
        node, file, body = cluster.node(1), cluster.dir / "body", bytes(range(256)) * 20000
        ctl, api = Ctl(node.http_port), Api(node)
        make_limited_user(node, "limited", "policymaker", "^dead$", "^dead$")
        with kit.connected(node) as connection:
            kit.declare(connection, "dead", arguments={"x-message-deduplication": True})
            kit.declare(connection, "work", arguments=DEAD_LETTERS)
            kit.publish(connection, "work", [b"poison"], message_id="m", user_id="guest", headers={"x-deduplication-header": "k"})
            reject(connection, "work")
        ctl.wait_for(["poison"], "--queue", "dead", "--state", "ready")
        before, = ctl.json("browse_messages", "dead")
        file.write_bytes(bytes(6_000_001))
        ctl("replace_message", "dead", before["id"], file, code=65, says="must not be larger than 6000000")
        file.write_bytes(b"first")
        ctl("replace_message", "dead", before["id"], file, *LIMITED, code=65, says="impersonator")
        ctl("set_user_tags", "limited", "policymaker", "impersonator")
        ctl("replace_message", "dead", before["id"], file, "--return", *LIMITED, code=65, says="no write permission on queue 'work'")
        ctl("replace_message", "dead", before["id"], file, *LIMITED, says="the end of 'dead'")
        ctl("replace_message", "dead", before["id"], file, code=65, says="not in the queue")
        ctl.wait_for(["first"], "--queue", "dead", "--state", "ready")
        entry, = audited(api, "queue.message.replaced")
        assert (entry["id"], entry["to"], entry["messages"]) == (before["id"], "dead", 1), entry

        file.write_bytes(body)
        ctl("replace_message", "dead", *ctl.column("id", "--queue", "dead", "--state", "ready"), file, "--return")
        kit.kill_and_start(cluster, node)
        kit.wait_for("the arrival", lambda: ctl.column("queue") == ["work"])
        after, = ctl.json("browse_messages", "work")
        assert [after[key] for key in ("properties", "routing_key")] == [before[key] for key in ("properties", "routing_key")]
        with kit.connected(node) as connection:
            assert drain(connection, "work", 1) == [body], "the new body"


def test_replace_while_blocked():
    """While an alarm or a quota blocks publishers, a body can shrink but not grow"""
    with kit.cluster(nodes=1) as cluster:
        node, file = cluster.node(1), cluster.dir / "body"
        ctl = Ctl(node.http_port)
        fill(node, "dead", [b"poison"])

        def replace(body, **outcome):
            file.write_bytes(body)
            ctl("replace_message", "dead", *ctl.column("id", "--queue", "dead", "--state", "ready"), file, **outcome)
        set_alarm(node, True)
        replace(b"a longer body", code=65, says="blocks publishers")
        set_alarm(node, False)
        set_quota(node, 1)
        wait_for_quota(node)
        replace(b"a longer body", code=65, says="blocks publishers")
        replace(b"cured")
        ctl.wait_for(["cured"], "--queue", "dead", "--state", "ready")


@pytest.mark.limit(180)
@pytest.mark.extended
def test_page():
    """The page corrects one dead letter, and sends the others back by a filter and at a rate, with a stop"""
    with kit.cluster(nodes=1) as cluster, kit.connected(cluster.node(1), heartbeat=0) as connection:
        for queue in "dead", "work":
            kit.declare(connection, queue)
        kit.publish(connection, "dead", [b"poison", b"other", *kit.numbered(30)], headers=died_in("work"))
        kit.publish(connection, "dead", [b"mine"])
        browse(cluster.node(1), "send_back", "page_find.py")
        assert drain(connection, "work", 31) == [b"cured", *kit.numbered(30)], "the returned messages"
        assert drain(connection, "dead", 2) == [b"other", b"mine"], "the others"
