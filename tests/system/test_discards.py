"""Users see why messages have left: in the API, the metrics, warrenctl and the management page."""

import collections
import os
import re
import subprocess

import pytest

import kit
from ctl_kit import Tools
from http_api import Api
from program_kit import require_browser
from queue_kit import fill, reject

PASSED_ON = ("acked", "moved", "dead_lettered", "forwarded")
# What remove_for_every_reason() does to the queues that still exist afterwards. The stream is added when it is known.
QUEUE_REMOVALS = {
    "acked": {"acked": 2}, "moved": {"moved": 3}, "dead_lettered": {"dead_lettered": 4}, "rejected": {"rejected": 5},
    "expired": {"expired": 6}, "length_limit": {"length_limit": 7}, "delivery_limit": {"delivery_limit": 1},
    "purged": {"purged": 8}, "duplicate": {"duplicate": 9}, "unroutable": {"unroutable": 10}, "cycle": {"cycle": 11}, "target": {}}
# These belong to no queue, so only the cluster's totals have them.
OTHER_REMOVALS = {"queue_deleted": 12, "forwarded": 13, "exchange_deleted": 14, "rolled_back": 1}
AT_MOST_ONCE = {"x-dead-letter-strategy": "at-most-once"}
STREAM_MESSAGES = 40


def remove_from_queues(connection, api):
    kit.declare(connection, "target")
    fill(connection, "acked", kit.numbered(2))
    kit.consume(connection, "acked", 2)
    fill(connection, "moved", kit.numbered(3))
    api.post("/queues/%2F/moved/actions", {"action": "move", "to": "target"})
    fill(connection, "dead_lettered", kit.numbered(4), arguments={"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "target"})
    reject(connection, "dead_lettered", 4)
    fill(connection, "rejected", kit.numbered(5))
    reject(connection, "rejected", 5)
    fill(connection, "expired", kit.numbered(6), arguments={"x-message-ttl": 1})
    fill(connection, "length_limit", kit.numbered(8), arguments={"x-max-length": 1})
    fill(connection, "delivery_limit", kit.numbered(1), arguments={"x-queue-type": "quorum", "x-delivery-limit": 0})
    reject(connection, "delivery_limit", 1, requeue=True)
    fill(connection, "purged", kit.numbered(8))
    connection.call(1, "queue.purge", queue="purged")
    kit.declare(connection, "duplicate")
    kit.publish(connection, "duplicate", kit.numbered(10), headers={"x-producer-id": "shop", "x-producer-sequence": 1})
    fill(connection, "unroutable", kit.numbered(10), arguments={**AT_MOST_ONCE, "x-message-ttl": 1, "x-dead-letter-exchange": "amq.direct"})
    fill(connection, "cycle", kit.numbered(11), arguments={**AT_MOST_ONCE, "x-message-ttl": 1, "x-dead-letter-exchange": ""})


def remove_outside_queues(connection):
    fill(connection, "deleted", kit.numbered(12))
    connection.call(1, "queue.delete", queue="deleted")
    for exchange, count, delay_ms in (("soon", 13, 10), ("never", 14, 3600000)):
        connection.call(1, "exchange.declare", exchange=exchange, type="x-delayed-message", durable=True,
                        arguments={"x-delayed-type": "fanout"})
        connection.call(1, "queue.bind", queue="target", exchange=exchange)
        kit.publish(connection, "", kit.numbered(count), exchange, headers={"x-delay": delay_ms})
    connection.call(1, "exchange.delete", exchange="never")
    kit.publish(connection, "target", [b"half"], headers={"x-half-message": "t1"})
    kit.publish(connection, "", [b""], headers={"x-half-rollback": "t1"})


def remove_for_every_reason(cluster):
    """Returns the removals that each queue must show."""
    with kit.connected(cluster.nodes[0]) as connection:
        remove_from_queues(connection, Api(cluster.nodes[0]))
        remove_outside_queues(connection)
        kit.declare(connection, "stream", arguments={"x-queue-type": "stream", "x-max-length-bytes": 100000})
        kit.publish(connection, "stream", [bytes(10000)] * STREAM_MESSAGES, window=0)
        connection.publish(1, "amq.direct", "nowhere", b"matches no queue")
        assert connection.poll(kit.PATIENCE).name == "basic.ack", "the reply to a publish that matches no queue"
    deleted = kit.queue_facts(cluster.leader("stream"), "stream")["first_offset"]
    assert deleted > 0, "retention has deleted nothing"
    return {**QUEUE_REMOVALS, "stream": {"retention": deleted}}


def ledger_of(removals, stored):
    discards = {reason: count for reason, count in removals.items() if reason not in PASSED_ON}
    removed = sum(removals.values())
    return {"accepted": stored + removed, "stored": stored, "removed": removed, "discarded": sum(discards.values()),
            "removed_by_reason": removals, "discarded_by_reason": discards}


def expected_ledgers(removals):
    """Returns the ledgers of the queues by name, and that of the cluster."""
    stored = {"target": 3 + 4 + 13, "length_limit": 1, "duplicate": 1, "stream": STREAM_MESSAGES - removals["stream"]["retention"]}
    total = sum(map(collections.Counter, removals.values()), collections.Counter(OTHER_REMOVALS))
    return {name: ledger_of(removals[name], stored.get(name, 0)) for name in removals}, ledger_of(dict(total), sum(stored.values()))


def scraped(nodes, path, name, *labels):
    """Adds up a metric over all nodes, as sum by (labels) does. Zeros are left out."""
    sums = collections.Counter()
    for node in nodes:
        for found, value in re.findall(rf"^{name}\{{(.*)\}} (\d+)$", node.get(path)[1].decode(), re.MULTILINE):
            values = dict(re.findall(r'(\w+)="([^"]*)"', found))
            sums[" ".join(values[label] for label in labels)] += int(value)
    return dict(+sums)


def becomes(what, read, wanted):
    try:
        kit.wait_for(what, lambda: read() == wanted, interval=0.2)
    except AssertionError:
        raise AssertionError(f"{what}: got {read()}, wanted {wanted}") from None


def check_api(nodes, queues, total):
    for node in nodes:
        becomes(f"the totals on {node.name}", lambda: node.get_json("/api/overview").get("ledger"), total)
        becomes(f"the queues on {node.name}", lambda: {row["name"]: row.get("ledger") for row in node.get_json("/api/queues")}, queues)


def check_metrics(nodes, queues, total):
    becomes("discards", lambda: scraped(nodes, "/metrics", "warren_messages_discarded_total", "reason"), total["discarded_by_reason"])
    for name in ("accepted", "removed"):
        becomes(name, lambda: scraped(nodes, "/metrics", f"warren_messages_{name}_total"), {"": total[name]})
        becomes(f"{name} by queue", lambda: scraped(nodes, "/metrics/per-object", f"warren_queue_messages_{name}_total", "queue"),
                {queue: ledger[name] for queue, ledger in queues.items() if ledger[name]})
    discards = {f"{queue} {reason}": count for queue, ledger in queues.items() for reason, count in ledger["discarded_by_reason"].items()}
    for path, prefix in (("/metrics/per-object", "warren"), ("/metrics/detailed?family=queue_ledger", "warren_detailed")):
        becomes(path, lambda: scraped(nodes, path, f"{prefix}_queue_messages_discarded_total", "queue", "reason"), discards)


def check_warrenctl(tools, node, queues, total):
    """Returns the rows of message_totals by name."""
    url = ("--url", f"http://{node.host}:{node.http_port}")
    columns = {"messages_accepted": "accepted", "messages_stored": "stored", "messages_removed": "removed",
               "messages_discarded": "discarded", "removed_by_reason": "removed_by_reason", "discarded_by_reason": "discarded_by_reason"}
    listed = {row["name"]: {field: row[column] for column, field in columns.items()}
              for row in tools.rows("list_queues", "name", *columns, *url, name="warrenctl")}
    assert listed == queues, "list_queues"
    rows = tools.rows("message_totals", *url, name="warrenctl")
    kinds = collections.defaultdict(dict)
    for row in rows:
        kinds[row["kind"]][row["name"]] = row["messages"]
    assert kinds["total"] == {name: total[name] for name in ("accepted", "stored", "removed", "discarded")}, "totals"
    assert kinds["discarded"] == total["discarded_by_reason"], "discards"
    assert kinds["passed_on"] == {reason: total["removed_by_reason"][reason] for reason in PASSED_ON}, "other removals"
    return {row["name"]: row["messages"] for row in rows}


def check_everywhere(cluster, nodes, queues, total):
    check_api(nodes, queues, total)
    check_metrics(nodes, queues, total)
    return check_warrenctl(Tools(cluster), nodes[0], queues, total)


def test_every_reason_is_shown():
    """Every reason is counted once in the API, the metrics and warrenctl, also after a failover, a restart and a queue's deletion"""
    with kit.cluster(settings={"cluster.groups": 4, "shards": 2, "checkpoint.log_bytes": 65536}) as cluster:
        queues, total = expected_ledgers(remove_for_every_reason(cluster))
        rows = check_everywhere(cluster, cluster.nodes, queues, total)
        assert rows["drop_unroutable"] == 1, "confirmed publishes that matched no queue"
        exported = set(re.findall(r'^warren_messages_discarded_total.*reason="(\w+)"', cluster.leader("target").get("/metrics")[1].decode(),
                                  re.MULTILINE))
        provoked = {*total["discarded_by_reason"], "damaged"}  # test_no_good_copy.py provokes that one.
        assert exported == provoked, "the reasons that exist, and those that the tests provoke"

        leader = cluster.leader("duplicate")
        kit.kill(leader)
        survivors = kit.others(cluster, leader)
        check_everywhere(cluster, survivors, queues, total)

        kit.kill(*survivors)
        kit.start(cluster, *cluster.nodes)
        check_everywhere(cluster, cluster.nodes, queues, total)

        Api(cluster.nodes[0]).delete("/queues/%2F/expired")
        del queues["expired"]
        check_api(cluster.nodes, queues, total)
        check_metrics(cluster.nodes, queues, total)


@pytest.mark.extended
def test_the_page_shows_discards():
    """The queue's page and the overview show the balance and the reasons"""
    require_browser()
    with kit.cluster(nodes=1) as cluster, kit.connected(cluster.nodes[0]) as connection:
        node = cluster.nodes[0]
        fill(connection, "orders", kit.numbered(10), arguments={**AT_MOST_ONCE, "x-dead-letter-exchange": "amq.direct"})
        kit.publish(connection, "orders", kit.numbered(3), headers={"x-producer-id": "shop", "x-producer-sequence": 1})
        reject(connection, "orders", 3)
        kit.consume(connection, "orders", 4, prefetch=8)
        kit.wait_for("the removals", lambda: kit.queue_facts(node, "orders")["ledger"]["removed"] == 9)
        command = ["/usr/bin/python3", kit.HERE / "clients" / "page_discards.py", f"http://127.0.0.1:{node.http_port}",
                   *filter(None, [os.environ.get("WARREN_PICTURES")])]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stderr[-4000:]
