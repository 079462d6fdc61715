"""Traces by business key, through the HTTP API."""

import kit
from api_kit import DEAD_LETTERS, INSPECT_SETTINGS, act, joined, peek, replies
from auth_kit import make_limited_user
from ctl_kit import ctl_output
from disk_kit import overwrite_mark
from http_api import Api
from queue_kit import depth, reject
from standby_kit import pair, two_sites

TRACE = "/messages/%2F/trace"


def set_policy(api, **keys):
    api.put("/policies/%2F/trace", {"pattern": ".*", "definition": {f"trace-{key}": value for key, value in keys.items()}}, expect=None)


def story(api, key, queue):
    events = joined(replies(api, TRACE, key=key), "events")
    return " ".join(":".join(filter(None, (event["event"], event.get("reason")))) for event in events if event["queue"] == queue)


def wait_for_story(api, key, queue, wanted):
    def is_told():
        if (told := story(api, key, queue)) != wanted:
            raise kit.Problem(told)
        return True
    kit.wait_for(f"the trace of {key} in {queue} is: {wanted}", is_told)


def bury_in_backlog(connection, queue, key, count=8000):
    """Publishes a message with the key far inside a backlog, so that its records are in a stored block."""
    kit.publish(connection, queue, kit.numbered(count * 3 // 4), message_id="before")
    kit.publish(connection, queue, [b"wanted"], message_id=key)
    kit.publish(connection, queue, kit.numbered(count // 4), message_id="after")


def test_survives_failover():
    """A dead letter's history names its clients, outlives a node and its queue, and needs read permission"""
    with kit.cluster(settings=INSPECT_SETTINGS) as cluster:
        api = Api(cluster.node(1))
        set_policy(api, key="order")
        with kit.connected(cluster.node(1)) as connection:
            kit.declare(connection, "q", arguments=DEAD_LETTERS)
            kit.declare(connection, "dead")
            kit.publish(connection, "q", [b"order"], headers={"order": 4711})
            reject(connection, "q", requeue=True)
            reject(connection, "q")
        first_stay = "published delivered requeued delivered rejected dead_lettered:rejected forwarded"
        wait_for_story(api, "4711", "q", first_stay)
        leader = cluster.leader("q")
        kit.kill(leader)
        node = kit.others(cluster, leader)[0]
        api = Api(node)
        assert act(api, "dead", "return", peek(api, "dead")) == ["done"], "the return"
        with kit.connected(node) as connection:
            kit.consume(connection, "q", 1)
        api.delete("/queues/%2F/dead")
        wait_for_story(api, "4711", "q", f"{first_stay} arrived delivered acked")
        wait_for_story(api, "4711", "dead", "arrived moved forwarded")
        found = replies(make_limited_user(node, "reader", "management", "^q$", ""), TRACE, key="4711")
        assert {(event["queue"], event.get("user", "guest")) for event in joined(found, "events")} == {("q", "guest")}, "the events"
        assert joined(found, "skipped") == [{"queue": "dead", "reason": "not_permitted"}], "what is left out"


def test_reasons_and_limits():
    """Each way to discard a message is named, also for pages that are never read, and retention ends a trace"""
    with kit.cluster(nodes=1, settings=INSPECT_SETTINGS) as cluster, kit.connected(cluster.node(1)) as connection:
        api = Api(cluster.node(1))
        set_policy(api, age="1h")
        cases = {"expired": {"x-message-ttl": 0}, "length_limit": {"x-max-length": 0}, "queue_deleted": {}}
        for queue, arguments in {**cases, "lost": {"x-message-ttl": 0, "x-dead-letter-exchange": "amq.fanout",
                                                   "x-dead-letter-strategy": "at-most-once"}, "kept": {}}.items():
            kit.declare(connection, queue, arguments=arguments)
            kit.publish(connection, queue, [b"m"], message_id="key")
        kit.declare(connection, "purged")
        bury_in_backlog(connection, "purged", "key")
        ctl_output(cluster.node(1), "backup", cluster.dir / "backup")     # Its checkpoint pages the queue out.
        api.delete("/queues/%2F/purged/contents")
        api.delete("/queues/%2F/queue_deleted")
        for queue in (*cases, "purged"):
            wait_for_story(api, "key", queue, f"published discarded:{queue}")
        wait_for_story(api, "key", "lost", "published dead_lettered:expired discarded:unroutable")
        assert "more specific key" in api.post(TRACE, {"key": "before"}, expect=400).json["reason"], "a key of too many messages"
        set_policy(api, bytes=1)
        wait_for_story(api, "key", "purged", "")
        api.delete("/policies/%2F/trace")
        wait_for_story(api, "key", "kept", "published tracing_stopped")
        assert "kept" in replies(api, TRACE, key="key")[0]["untraced"], "the untraced queues"
        set_policy(api, age="1s")
        wait_for_story(api, "key", "kept", "")


def test_on_the_standby():
    """A standby gets the trace with its base copy, and continues it after a switchover"""
    with two_sites() as (a, b):
        set_policy(a.api, age="1h")
        with kit.connected(a.first) as connection:
            kit.declare(connection, "q")
            bury_in_backlog(connection, "q", "copied", 2000)
            pair(a, b)
            bury_in_backlog(connection, "q", "followed", 2000)
        a.ctl("standby", "switchover")
        b.wait_healthy()
        b.api.delete("/queues/%2F/q/contents")
        for key in ("copied", "followed"):
            wait_for_story(b.api, key, "q", "published discarded:purged")


def test_damage_can_be_discarded():
    """A damaged trace says so, and discarding it costs no message"""
    with kit.cluster(nodes=1, settings=INSPECT_SETTINGS) as cluster, kit.connected(cluster.node(1)) as connection:
        node, api = cluster.node(1), Api(cluster.node(1))
        set_policy(api, age="1h")
        kit.declare(connection, "q")
        bury_in_backlog(connection, "q", "the damaged key")
        wait_for_story(api, "the damaged key", "q", "published")
        overwrite_mark(node, b"the damaged key", (".data",))
        assert joined(replies(api, TRACE, key="x"), "skipped") == [{"queue": "q", "reason": "unreadable"}], "what is left out"
        row, = kit.wait_for("the damage is listed", lambda: api.get("/cluster/damaged-messages")["messages"])
        assert (row["kind"], row["queue"]) == ("trace", "q"), "the damage"
        ctl_output(node, "discard_damaged_messages", row["id"], "--force")
        assert (joined(replies(api, TRACE, key="x"), "skipped"), depth(node, "q")) == ([], 8001), "the state after the discard"
