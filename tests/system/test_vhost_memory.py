"""Whatever state a vhost lets grow, it is stopped and named before the memory alarm, and other vhosts continue."""

import contextlib
import itertools

import pytest

import amqp
import kit
import stream_client
from http_api import Api
from mqtt_kit import PERSISTENT, QUOTA_EXCEEDED, logged_in, mqtt_cluster
from resource_kit import MIB, memory_top
from stream_kit import create, stream_settings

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


def test_state_without_publishers():
    """A vhost without memory gets no new consumer name, persistent session or policy, and keeps those that it has"""
    if kit.is_sanitized():
        raise kit.Skip("a sanitizer's memory would fill the node")
    base, listener = stream_settings()
    names, streams = (f"{number:0230}" for number in itertools.count()), [f"log-{number}" for number in range(20)]
    policy = {"pattern": f"^none$(?#{'.' * 100_000})", "definition": {"max-length": 1}}

    def readers():
        return contextlib.closing(stream_client.Client("127.0.0.1", base + 1, vhost="leaky"))

    def store_until_refused():
        with readers() as client:
            for stream in streams * 200:
                for name in itertools.islice(names, 200):
                    client.store_offset(stream, name, 0)
                client.send(stream_client.QUERY_OFFSET, bytes(4) + stream_client.text("old") + stream_client.text(streams[0]))
                if client.read().key == stream_client.CLOSE:
                    return
        pytest.fail("the vhost was never stopped")

    def query(name):
        with readers() as client:
            code = client.ask(stream_client.QUERY_OFFSET, stream_client.text(name) + stream_client.text(streams[0]), None)
            return code == bytes([17])

    def consume(name):
        with kit.connected(node, vhost="leaky") as client:
            client.call(1, "basic.qos", prefetch_count=1)
            try:
                client.call(1, "basic.consume", queue=streams[0], arguments={"x-stream-reference": name})
            except amqp.ChannelClosed as closed:
                return "delete_stream_tracking" in str(closed)
        return False

    def connect(name, user="leaky:guest", login=PERSISTENT):
        try:
            logged_in(node, name, user=user, **login).close()
        except amqp.Closed as closed:
            return f"{QUOTA_EXCEEDED:#04x}" in str(closed)
        return False

    def put_policy(name):
        reply = Api(node, "tenant", "tenant")("PUT", f"/policies/leaky/{name}", policy)
        return reply.status == 400 and b"no memory" in reply.body

    with mqtt_cluster(settings={**SETTINGS, **listener}) as cluster:
        node, api = cluster.nodes[0], Api(cluster.nodes[0])
        api.put("/vhosts/leaky", {})
        api.put("/users/tenant", {"password": "tenant", "tags": "policymaker"})
        api.put("/permissions/leaky/tenant", {"configure": ".*", "write": ".*", "read": ".*"})
        with readers() as client:
            for stream in streams:
                create(client, stream)
            client.store_offset(streams[0], "old", 0)
        assert not connect("old") and not any(put_policy(name) for name in ("old", "second", "third"))
        for is_refused in query, consume, connect, put_policy:
            kit.wait_for(f"the refusal of {is_refused.__name__}", lambda: store_until_refused() or is_refused(next(names)))
            assert not is_refused("old")
        assert not connect("passing", login={}) and not connect("elsewhere", user="guest")
        check_others_and_names(node)
        assert "alarm set" not in kit.read_log(node)
