"""Queues that move to another Raft group."""

import concurrent.futures
import time

import pytest

import kit
from cluster_kit import paused
from ctl_kit import ctl_by_name
from http_api import Api
from load_kit import QUEUES, Load, check_nothing_lost
from queue_kit import check_holds, dead_letters_to, fill, group_of, set_policy


def move(node, queue, **body):
    """Moves the queue, and waits until the node lists it in its new group."""
    reply = Api(node)("POST", f"/queues/%2F/{queue}/group", body)
    assert reply.status in (200, 202), reply.body
    kit.wait_for(f"{queue} is in its new group", lambda: group_of(node, queue) == reply.json["group"])
    assert reply.json["group"] != reply.json["former_group"]


def deliveries(connection, count):
    events = [connection.poll(kit.PATIENCE) for _ in range(count)]
    assert all(event and event.name == "basic.deliver" for event in events), events
    return events


def test_clients_notice_only_a_pause():
    """Order, priorities, deduplication, the prefetch limit and open deliveries hold, also after a restart"""
    with kit.cluster() as cluster:
        first, second, third = cluster.nodes
        arguments = {"x-max-priority": 2, "x-message-deduplication": True, "x-message-ttl": 3600000, **dead_letters_to("dead")}
        del arguments["x-queue-type"]
        with kit.connected(first) as publisher, kit.connected(second) as consumer:
            kit.declare(publisher, "dead")
            kit.declare(publisher, "orders", arguments=arguments)
            for body in kit.numbered(6):
                kit.publish(publisher, "orders", [body], headers={"x-deduplication-header": body.decode()})
            consumer.call(1, "basic.qos", prefetch_count=3)
            consumer.call(1, "basic.consume", queue="orders")
            held = deliveries(consumer, 3)
            kit.publish(publisher, "orders", [b"urgent"], priority=2)

            before = group_of(third, "orders")
            assert "is in Raft group" in ctl_by_name(third, "move_queue", "orders")
            assert group_of(third, "orders") != before
            move(first, "orders")

            for event in (held[0], held[2]):
                kit.publish(publisher, "orders", [b"duplicate"], headers={"x-deduplication-header": event.body.decode()})
            assert kit.queue_facts(first, "orders")["consumers"] == 1
            consumer.ack(1, held[0].fields["delivery_tag"])
            consumer.send(1, "basic.reject", delivery_tag=held[1].fields["delivery_tag"], requeue=False)
            consumer.flush()
            later = deliveries(consumer, 2)
            assert kit.bodies_of(later) == [b"urgent", kit.numbered(6)[3]]
            assert not any(event.fields["redelivered"] for event in later)
            assert kit.bodies_of(kit.consume(publisher, "dead", 1)) == [held[1].body]
        kit.restart(cluster, *cluster.nodes)
        with kit.connected(third) as connection:
            assert kit.bodies_of(kit.consume(connection, "orders", 5)) == [b"urgent", *kit.numbered(6)[2:]]
            assert kit.get(connection, "orders") is None


def test_dead_letters_keep_their_order(cluster):
    """Rejections that a consumer sends together arrive in order, although its deliveries came from several Raft groups"""
    node, bodies, held = cluster.node(1), kit.numbered(6), []
    with kit.connected(node) as publisher, kit.connected(node) as consumer:
        kit.declare(publisher, "dead")
        kit.declare(publisher, "orders", arguments=dead_letters_to("dead"))
        consumer.call(1, "basic.consume", queue="orders")
        for body, group in zip(bodies, (5, 3, 7, 2, 6, 1)):
            if group_of(node, "orders") != group:
                move(node, "orders", group=group)
            kit.publish(publisher, "orders", [body])
            held += deliveries(consumer, 1)
        consumer.send(1, "basic.nack", delivery_tag=held[-1].fields["delivery_tag"], multiple=True, requeue=False)
        consumer.flush()
        assert kit.bodies_of(kit.consume(publisher, "dead", len(bodies))) == bodies


def test_publishes_keep_their_order(cluster):
    """A publisher that does not wait for confirms is not overtaken by its own later messages"""
    node, bodies = cluster.node(1), []
    with kit.connected(node) as connection, concurrent.futures.ThreadPoolExecutor() as pool:
        kit.declare(connection, "orders")
        publisher = kit.Publisher(connection)
        moves = pool.submit(lambda: [move(node, "orders") for _ in range(6)])
        while not moves.done() and len(bodies) < 20000:
            bodies.append(b"%d" % len(bodies))
            publisher.send("orders", bodies[-1])
            connection.flush()
            time.sleep(0.0001)
        moves.result()
        publisher.settle(0)
    check_holds(node, "orders", bodies)


def test_refusals(node):
    """A queue that cannot move stays as it is, and the reply says why"""
    large = [bytes([number]) * (6 << 20) for number in range(3)]
    fill(node, "stream", [b"event"])
    fill(node, "large", large)
    for queue, words, reason in (("stream", (), "it is a stream"), ("large", (), "16 MiB"),
                                 ("large", ("--group", "999"), "no such Raft group")):
        assert reason in ctl_by_name(node, "move_queue", queue, *words, code=69)
    kit.wait_for_log(node, 'queue move_refused vhost="/" queue="large"')
    Api(node).post("/queues/%2F/missing/group", {}, expect=404)
    Api(node).post("/queues/%2F/large/group", {"group": "two"}, expect=400)
    check_holds(node, "large", large)


@pytest.mark.long
@pytest.mark.timed
def test_under_load(cluster):
    """Confirms pause for less than a second, and no message is lost or overtaken"""
    with Load(cluster.node(1)) as load:
        for queue in QUEUES:
            load.wait_for_progress()
            move(cluster.node(2), queue)
    kit.check_duration("the longest wait for a confirm", load.longest, 1)
    check_nothing_lost(cluster.node(1), load)


@pytest.mark.long
@pytest.mark.timed
def test_longest_backlog():
    """A backlog near both bounds moves from the disk within a second"""
    with kit.cluster() as cluster:
        bodies = [b"%0200d" % number for number in range(65000)]
        fill(cluster.node(1), QUEUES[0], bodies)
        kit.restart(cluster, *cluster.nodes)
        cluster.wait_settled(60)
        before = group_of(cluster.node(1), QUEUES[0])
        with kit.connected(cluster.node(1)) as connection:
            kit.wait_for("the queue has moved", lambda: Api(cluster.node(2))("POST", f"/queues/%2F/{QUEUES[0]}/group", {}).status == 200)
            began = time.monotonic()
            move(cluster.node(2), QUEUES[0], group=before)
            kit.publish(connection, QUEUES[0], [b"last"])
            kit.check_duration("a move and a confirm", time.monotonic() - began, 1)
        check_holds(cluster.node(3), QUEUES[0], [*bodies, b"last"])


@pytest.mark.long
def test_rebalance_isolates_a_policy():
    """After a rebalance, a replica policy no longer affects the neighbours of its queue"""
    with kit.cluster(settings={"cluster.groups": 1}) as cluster:
        node = cluster.node(1)
        fill(node, "plain", [b"one"])
        fill(node, "single", [b"two"])
        set_policy(node, "single", {"ha-mode": "exactly", "ha-params": 1})
        assert [(row["name"], row["reason"]) for row in Api(node).get("/rebalance/queues")] == [("single", "replica_settings")]
        ctl_by_name(node, "rebalance", "all")
        kit.wait_for("the queue has one replica", lambda: len(kit.queue_facts(node, "single")["members"]) == 1)
        assert len(kit.queue_facts(node, "plain")["members"]) == 3
        assert Api(node).get("/rebalance/queues") == []
        check_holds(node, "single", [b"two"])


@pytest.mark.long
def test_stalled_move():
    """While the target hangs, the log names the frozen queue; afterwards the move finishes by itself"""
    with kit.cluster(settings={"cluster.groups": 1}) as cluster:
        fill(cluster.node(1), "orders", [b"one"])
        kit.wait_for_preferred_leaders(cluster)
        leaders = {group["leader"] for group in cluster.node(1).get_json("/api/cluster/groups")[:2]}
        target = next(node for node in cluster.nodes if node.number not in leaders)
        source = next(node for node in cluster.nodes if node.name == kit.queue_facts(target, "orders")["leader"])
        set_policy(source, "neighbour", {"ha-mode": "nodes", "ha-params": [target.name]})
        fill(source, "neighbour", [b"two"])
        kit.wait_for("a single replica", lambda: kit.queue_facts(source, "neighbour")["members"] == [target.name])
        set_policy(source, "(orders|neighbour)", {"ha-mode": "nodes", "ha-params": [target.name]})
        group = group_of(source, "neighbour")
        with paused(target):
            Api(source).post("/queues/%2F/orders/group", {"group": group}, expect=202)
            kit.wait_for_log(source, 'queue move_stalled vhost="/" queue="orders"')
        kit.wait_for("the move has finished", lambda: group_of(source, "orders") == group)
        check_holds(source, "orders", [b"one"])
