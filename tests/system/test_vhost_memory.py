"""Whatever state a vhost lets grow, it is stopped and named before the memory alarm, and other vhosts continue."""

import itertools

import pytest

import kit
from http_api import Api
from resource_kit import MIB, memory_top

SETTINGS = {"vm_memory_high_watermark.absolute": 96 * MIB, "shards": 2, "cluster.groups": 4, "checkpoint.log_bytes": 4 * MIB}
BATCH = 50


def fan_out(arguments, headers_of):
    def leak(client, numbers, queues):
        while len(queues) < 50:
            queues.append(f"events-{len(queues)}")
            kit.declare(client, queues[-1], arguments=arguments)
            client.call(1, "queue.bind", queue=queues[-1], exchange="amq.fanout")
        for number in numbers:
            client.publish(1, "amq.fanout", "", b".", headers=headers_of(number))
    return leak


def priority_queues(client, numbers, queues):
    for number in numbers[::10]:
        queues.append(f"session-{number}")
        client.send(1, "queue.declare", queue=queues[-1], durable=True, nowait=True, arguments={"x-max-priority": 10})
    for number in numbers:
        client.publish(1, "", f"session-{number - number % 10}", b".", priority=number % 10)


LEAKS = {
    "producer_ids": fan_out({"x-max-length": 1}, lambda number: {"x-producer-id": f"{number:0200}", "x-producer-sequence": 1}),
    "fair_keys": fan_out({"x-fair-key": "customer"}, lambda number: {"customer": f"customer-{number}"}),
    "priority_queues": priority_queues,
}


def leak_until_stopped(client, leak, batches, queues):
    def reply():
        event = client.poll(0.05)
        if event and event.name == "channel.close":
            assert "no memory for another queue: the queues of vhost 'leaky'" in event.fields["reply_text"]
            return "refused"
        return "blocked" if client.blocked else event and event.fields["delivery_tag"] == sent and "confirmed"

    client.call(1, "confirm.select")
    for sent in range(BATCH, 200_000, BATCH):
        first = next(batches)
        leak(client, range(first, first + BATCH), queues)
        if kit.wait_for("a reply", reply, interval=0) != "confirmed":
            return
    pytest.fail("the vhost was never stopped")


def check_others_and_names(node):
    with kit.connected(node) as other:
        kit.declare(other, "orders")
        kit.publish(other, "orders", [b"order"])
        assert kit.get(other, "orders")
    top = memory_top(node)
    assert (top["vhosts"][0]["name"], top["queues"][0]["vhost"]) == ("leaky", "leaky")
    assert top["vhosts"][0]["bytes"] > 16 * MIB


@pytest.mark.parametrize("kind", LEAKS)
def test_a_vhost_that_grows(kind):
    """It is stopped again after a restart, and can still consume and delete"""
    if kit.is_sanitized():
        raise kit.Skip("a sanitizer's memory would fill the node")
    with kit.cluster(nodes=1, settings=SETTINGS) as cluster:
        node, queues, batches = cluster.nodes[0], [], itertools.count(0, BATCH)
        Api(node).put("/vhosts/leaky", {})
        for is_restart in False, True:
            logged = len(kit.read_log(node))
            if is_restart:
                kit.restart(cluster, node)
                check_others_and_names(node)
            client = kit.connect(node, vhost="leaky")
            leak_until_stopped(client, LEAKS[kind], batches, queues)
            client.abort()
            kit.wait_for("the log names it", lambda: 'node backlogs_limited vhost="leaky"' in kit.read_log(node)[logged:])
            check_others_and_names(node)
        with kit.connected(node, vhost="leaky") as client:
            assert kit.get(client, queues[0])
            for queue in queues:
                client.send(1, "queue.delete", queue=queue, nowait=True)
            client.call(1, "queue.delete", queue=queues[0], timeout=kit.PATIENCE)
            kit.wait_for("the limit ends", lambda: b"warren_memory_limited_vhost_bytes{" not in node.get("/metrics")[1])
            kit.declare(client, "events")
            kit.publish(client, "events", [b"event"])
        assert "alarm set" not in kit.read_log(node)
        assert 'backlogs_limited vhost="/"' not in kit.read_log(node)
