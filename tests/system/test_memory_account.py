"""Nobody waits while memory is free. When it fills, those who hold most wait, and the operator can see who they are."""

import contextlib

import pytest
from kafka.protocol.commit import OffsetCommitRequest

import kit
from http_api import Api
from kafka_kit import kafka_cluster
from kafka_requests import Connection
from resource_kit import MIB, fill_queues, memory_top, peak_memory

WATERMARK_MIB = 128
INVALID_COMMIT_OFFSET_SIZE = 28
SETTINGS = {"vm_memory_high_watermark.absolute": WATERMARK_MIB * MIB, "shards": 2, "cluster.groups": 1, "checkpoint.log_bytes": 4 * MIB}


@pytest.fixture
def node():
    if kit.is_sanitized():
        raise kit.Skip("a sanitizer's memory would fill the node")
    with kit.cluster(nodes=1, settings=SETTINGS) as cluster:
        yield cluster.nodes[0]


def waiting(node, kind):
    return kit.metric(node, f'warren_memory_owners_waiting{{kind="{kind}"}}')


def discard_input(client):
    with contextlib.suppress(BlockingIOError):
        while client._socket.recv(MIB):
            pass


def send_without_reading(client):
    with contextlib.suppress(BlockingIOError):
        while client._out:
            del client._out[:client._socket.send(client._out)]


def collect_batch(node, queues, count):
    """Receives all messages before it acknowledges any."""
    with kit.connected(node) as job:
        for queue in queues:
            job.send(1, "basic.consume", queue=queue)
        while job.poll(kit.PATIENCE).fields.get("delivery_tag") != count:
            pass
        job.ack(1, count, multiple=True)


def test_a_job_that_acknowledges_at_its_end(node):
    with kit.connected(node) as client:
        collect_batch(node, fill_queues(client, 50, 2000), 100_000)
    assert "prefetch_limited" not in kit.read_log(node)


@pytest.mark.long
def test_a_lone_job_gets_what_it_got_from_1_0():
    """It needs the memory that the allocator has kept from the backlog's arrival"""
    if kit.is_sanitized():
        raise kit.Skip("a sanitizer's memory would fill the node")
    settings = {"total_memory_available_override_value": "256MiB", "shards": 2}
    with kit.cluster(nodes=1, settings=settings) as cluster, kit.connected(cluster.nodes[0], heartbeat=0) as client:
        kit.declare(client, "rows")
        kit.publish(client, "rows", [bytes(100)] * 400_000, window=10_000)
        collect_batch(cluster.nodes[0], ["rows"], 400_000)


def test_a_consumer_that_never_acknowledges(node):
    """It waits before the alarm and is named, while another client collects a batch. It continues when it acknowledges"""
    with kit.connected(node) as client:
        queues = fill_queues(client, 100, 5000)
        forgetful = kit.connect(node, heartbeat=0)
        try:
            for queue in queues[1:]:
                forgetful.send(1, "basic.consume", queue=queue)
            send_without_reading(forgetful)
            kit.wait_for("the limit", lambda: discard_input(forgetful) or waiting(node, "channel") == 1, interval=0.01)
            port = forgetful._socket.getsockname()[1]
            assert any("node prefetch_limited" in line and f":{port} -> " in line for line in kit.read_log(node).splitlines())
            kit.wait_for("the reason", lambda: discard_input(forgetful) or any(
                queue.get("limited_by") == "memory" for queue in node.get_json("/api/queues")))
            collect_batch(node, queues[:1], 5000)

            def has_drained():
                discard_input(forgetful)
                forgetful.ack(1, 0, multiple=True)
                send_without_reading(forgetful)
                return not any(queue["messages"] for queue in node.get_json("/api/queues"))

            kit.wait_for("all messages are acknowledged", has_drained, interval=0.01)
            kit.wait_for("the end of the limit", lambda: waiting(node, "channel") == 0)
        finally:
            forgetful.abort()
    assert "alarm set" not in kit.read_log(node)


def test_publishers_that_do_not_read_returned_messages(node):
    """They are not read, others can publish, and one that begins to read gets all its messages back"""
    count, body = 150, bytes(30_000)
    with contextlib.ExitStack() as stack:
        publishers = [kit.connect(node, heartbeat=0) for _ in range(60)]
        for publisher in publishers:
            stack.callback(publisher.abort)
            for _ in range(count):
                publisher.publish(1, "", "nowhere", body, mandatory=True)

        def most_wait():
            for publisher in publishers:
                send_without_reading(publisher)
            return waiting(node, "connection") >= len(publishers) // 2

        kit.wait_for("the limit", most_wait, interval=0.01)
        with kit.connected(node) as client:
            kit.declare(client, "other")
            kit.publish(client, "other", kit.numbered(100))
        assert "connection replies_limited" in kit.read_log(node)
        assert [publishers[0].poll(kit.PATIENCE).name for _ in range(count)] == ["basic.return"] * count
        assert "alarm set" not in kit.read_log(node)
        assert peak_memory(node) < WATERMARK_MIB
    kit.wait_for("the end of the limit", lambda: waiting(node, "connection") == 0)


@pytest.mark.extended
def test_a_crowd_that_never_acknowledges(node):
    """The lowest allowances of its channels would exceed the watermark, so each stops earlier"""
    with kit.connected(node) as client, contextlib.ExitStack() as stack:
        queues = fill_queues(client, 100, 0)
        crowd = kit.connect(node, heartbeat=0)
        stack.callback(crowd.abort)
        for channel in range(2, 2002):
            crowd.open_channel(channel)
            crowd.call(channel, "basic.consume", queue=queues[channel % len(queues)])
        for _ in range(70):     # 350 messages for each channel, whose lowest allowance is 512
            kit.publish(client, "", kit.numbered(100), exchange="amq.fanout")
            discard_input(crowd)
        kit.wait_for("the limit", lambda: discard_input(crowd) or waiting(node, "channel") == 2000, interval=0.01)
        # Where they stop depends on what else the node has in memory at that moment.
        assert sum(queue["messages_unacknowledged"] for queue in node.get_json("/api/queues")) < 2000 * 350
        assert "alarm set" not in kit.read_log(node)


def test_abandoned_queues():
    """The publishers of their vhost wait before the alarm, until the queues are purged. Those of another vhost continue"""
    if kit.is_sanitized():
        raise kit.Skip("a sanitizer's memory would fill the node")
    settings = {**SETTINGS, "vm_memory_high_watermark.absolute": 72 * MIB}
    with kit.cluster(nodes=1, settings=settings) as cluster, kit.connected(node := cluster.nodes[0]) as client:
        queues = fill_queues(client, 2000, 0)
        Api(node).put("/vhosts/shop", {})
        with kit.connected(node) as broadcaster:
            broadcaster.call(1, "confirm.select")
            for sent in range(25, 1000, 25):
                for _ in range(25):
                    broadcaster.publish(1, "amq.fanout", "", b".")
                while not broadcaster.blocked and not ((ack := broadcaster.poll(0.05)) and ack.fields.get("delivery_tag") == sent):
                    pass
                if broadcaster.blocked:
                    break
            with kit.connected(node, vhost="shop") as other:
                kit.declare(other, "orders")
                kit.publish(other, "orders", [b"order"])
            kit.wait_for_log(node, 'node backlogs_limited vhost="/"')
            for queue in queues:
                client.send(1, "queue.purge", queue=queue, nowait=True)
            client.flush(kit.PATIENCE)
            kit.wait_for("connection.unblocked", lambda: broadcaster.poll(0.05) or not broadcaster.blocked)
        assert "alarm set" not in kit.read_log(node)


def test_leaked_consumer_groups():
    """New groups are refused before the alarm. Older ones, and those of other vhosts, still commit"""
    if kit.is_sanitized():
        raise kit.Skip("a sanitizer's memory would fill the node")
    with kafka_cluster(settings={**SETTINGS, "cluster.groups": 2}) as cluster, Connection(cluster.nodes[0].kafka) as client:
        node = cluster.nodes[0]

        def commit(group):
            offsets = [(partition, 0, "m" * 4000) for partition in range(20)]
            return client.ask(OffsetCommitRequest[2](group, -1, "", -1, [("events", offsets)])).topics[0][1][0][1]

        assert client.create("events", partitions=20) == 0
        kit.wait_for("the first commit", lambda: commit("working") == 0)
        errors = [commit(f"leaked-{number}") for number in range(1500)]
        assert set(errors[:200]) == {0}
        assert set(errors) == {0, INVALID_COMMIT_OFFSET_SIZE}
        assert commit("working") == 0
        Api(node).put("/vhosts/shop", {})
        with Connection(node.kafka) as other:
            assert (other.log_in("shop:guest", "guest"), other.create("t"), other.commit("t", "new")) == (0, 0, 0)
        refusals = kit.metric(node, 'warren_memory_refusals_total{kind="consumer_group"}')
        assert refusals == errors.count(INVALID_COMMIT_OFFSET_SIZE)
        assert kit.metric(node, 'warren_memory_limited_vhost_bytes{vhost="/",kind="consumer_groups"}') > 16 * MIB
        assert memory_top(node)["vhosts"][0]["bytes"] > 16 * MIB
        assert any("node consumer_groups_limited" in line and ' vhost="/" ' in line for line in kit.read_log(node).splitlines())
        assert "alarm set" not in kit.read_log(node)
