"""The ages of messages and the lag in seconds, by the broker's clock."""

import contextlib
import re
import time

import kit
from ctl_kit import Tools
from http_api import Api
from kafka_kit import commit, consumer, create_topic, kafka_cluster, produce
from queue_kit import fill

READY, UNACKED = "oldest_ready_age_seconds", "oldest_unacknowledged_age_seconds"
SLACK_S = 0.5       # between the clocks of a leader and a follower


@contextlib.contextmanager
def arrival():
    """Yields a function that checks the age of what arrives inside the block."""
    began = time.monotonic()

    def check(read_age):
        def is_right():
            lowest, age = time.monotonic() - ended, read_age()
            return age is not None and max(lowest - SLACK_S, 1) <= age <= (time.monotonic() - began) * 1.04 + SLACK_S
        kit.wait_for("the right age", is_right)
    yield check
    ended = time.monotonic()


def metric(cluster, name, path="/metrics/per-object"):
    text = "".join(node.get(path)[1].decode() for node in cluster.nodes if node.process.state() == "up")
    return max(map(float, re.findall(rf"^warren_{re.escape(name)} (\S+)$", text, re.MULTILINE)), default=None)


def test_queue():
    """A queue's age goes on while a consumer hangs, and after a move to another Raft group, a failover and a restart"""
    with kit.cluster() as cluster:
        def queue(node=cluster.nodes[0]):
            return Api(node).get("/queues/%2F/jobs")
        with arrival() as check:
            fill(cluster.nodes[0], "jobs", kit.numbered(5))
        check(lambda: queue()[READY])
        assert (queue()[UNACKED], queue()["delivery_wait_seconds"]) == (0, None)
        check(lambda: Tools(cluster).rows("list_queues", READY, name="warrenctl")[0][READY])
        with kit.connected(cluster.nodes[0]) as connection:
            kit.consume(connection, "jobs", 5, ack=False)
            check(lambda: queue()[UNACKED])
            assert queue()[READY] == 0 and queue()["delivery_wait_seconds"] >= 1
            check(lambda: metric(cluster, "queue_oldest_unacked_age_seconds", "/metrics"))
            check(lambda: metric(cluster, 'queue_oldest_unacked_age_seconds{vhost="/",queue="jobs"}'))
            assert metric(cluster, "queue_first_deliveries_total", "/metrics") == 5
            assert metric(cluster, "queue_delivery_wait_seconds_total", "/metrics") >= 5
        group = queue()["group"]
        Api(cluster.nodes[0]).post("/queues/%2F/jobs/group")
        kit.wait_for("the move", lambda: queue()["group"] != group)
        check(lambda: queue()[READY])
        leader = cluster.leader("jobs")
        kit.terminate(leader)
        check(lambda: queue(kit.others(cluster, leader)[0])[READY])
        kit.terminate(*kit.others(cluster, leader))
        kit.start(cluster, *cluster.nodes)
        check(lambda: queue()[READY])


def test_streams_and_kafka_groups():
    """Every node knows the lag of consumers, stored offsets and groups; a group without a commit counts from the start"""
    with kafka_cluster(3, settings={"cluster.replicas": 1}) as cluster:
        first = cluster.nodes[0]
        create_topic(cluster.kafka, "orders", 1)
        with arrival() as check_older:
            produce(cluster.kafka, "orders", [{"value": b"x"}] * 3)
        Api(first).put("/stream/%2F/orders-0/tracking/offsets/reader", {"offset": 1, "create": True}, expect=204)
        check_older(lambda: Api(first).get("/stream/%2F/orders-0/tracking")["lag_seconds"]["reader"])
        with arrival() as check_newer:
            produce(cluster.kafka, "orders", [{"value": b"y"}] * 3)
        commit(cluster.kafka, "late", "orders", {0: 3})
        commit(cluster.kafka, "done", "orders", {0: 6})
        with consumer(cluster.kafka, "stuck") as member, kit.connected(first) as connection:
            member.subscribe(["orders"])
            kit.wait_for("the first record", lambda: member.poll(0.2))
            connection.call(1, "basic.qos", prefetch_count=1)
            connection.call(1, "basic.consume", queue="orders-0", consumer_tag="slow", arguments={"x-stream-offset": "first"})
            for api in map(Api, cluster.nodes):
                def lag(group, api=api):
                    return next(one["lag_seconds"] for one in api.get("/kafka/groups") if one["name"] == group)
                check_older(lambda: lag("stuck"))
                check_newer(lambda: lag("late"))
                assert lag("done") == 0
                check_newer(lambda api=api: api.get("/kafka/groups/%2F/late")["offsets"][0]["lag_seconds"])
                check_older(lambda api=api: api.get("/queues/%2F/orders-0")["max_lag_seconds"])
                check_older(lambda api=api: next(one["lag_seconds"] for one in api.get("/consumers") if one["consumer_tag"] == "slow"))
            check_newer(lambda: metric(cluster, 'kafka_group_lag_seconds{vhost="/",consumer_group="late"}'))
            check_older(lambda: metric(cluster, "stream_consumer_max_lag_seconds", "/metrics"))
            check_older(lambda: metric(cluster, 'stream_stored_offset_max_lag_seconds{vhost="/",queue="orders-0"}'))
            words = "list_kafka_offsets", "--group", "late", "lag_seconds"
            check_newer(lambda: Tools(cluster).rows(*words, name="warrenctl")[0]["lag_seconds"])
