"""Data from version 1.0 gets today's behaviour, and its streams keep their retention, however the data reaches this version."""

import pytest

import kafka_kit
import kit
import places
from backup_kit import ctl
from cluster_kit import level_of
from http_api import Api
from program_kit import run_proton_activemq
from release_kit import binary_of
from standby_kit import bring_up, fail_over, pair, prepared_site, restore_site, wait_caught_up

VERSION_1_0, VERSION_1_2, LEVEL_OF_1_2 = "d3352f2d", "97963559e", 15
OWN_POLICY = {"pattern": "^events", "apply-to": "streams", "definition": {"max-length-bytes": 20000}}
TOPIC = {"retention.bytes": "100", "segment.bytes": "1000000", "segment.ms": "1000"}


def switch(cluster, binary):
    cluster.binary = str(binary)
    for node in cluster.nodes:
        kit.restart(cluster, node)


def wait_for_level(cluster, level):
    kit.wait_for("the new feature level", lambda: level_of(cluster) >= level)


def append(node, stream):
    with kit.connected(node) as connection:
        kit.declare(connection, stream, arguments={"x-queue-type": "stream", "x-stream-max-segment-size-bytes": 10000})
        kit.publish(connection, stream, [bytes(10000)] * 10, window=1)


def fill_with_version_1_0(cluster):
    """Leaves a stream whose policy is outranked, and a topic whose segment.ms has no effect."""
    node = cluster.nodes[0]
    kafka_kit.serve(cluster)
    cluster.binary = binary_of(VERSION_1_0)
    kit.start(cluster, *cluster.nodes)
    kit.wait_for("the default user", lambda: Api(node)("GET", "/whoami").status == 200)
    Api(node).put("/policies/%2F/all", {"pattern": "^events", "priority": 1, "definition": {"dead-letter-exchange": "dead"}})
    Api(node).put("/policies/%2F/own", OWN_POLICY)
    append(node, "events")
    kafka_kit.create_topic(cluster.kafka, "orders", config=TOPIC)
    kafka_kit.produce(cluster.kafka, "orders", [bytes(200)])


def first_offset(node, stream):
    return kit.queue_facts(node, stream)["first_offset"]


def check_retention(cluster, kept_offset=0):
    """New streams with the same settings show when the old ones would have lost their messages."""
    node = cluster.nodes[0]
    wait_for_level(cluster, LEVEL_OF_1_2 + 1)
    Api(node).post("/definitions", Api(node).get("/definitions"), 204)
    kafka_kit.create_topic(cluster.kafka, "later", config=TOPIC)
    for stream in "events", "events.later":
        append(node, stream)

    def later_ones_lose_messages():
        for topic in "orders", "later":
            kafka_kit.produce(cluster.kafka, topic, [bytes(200)])
        return first_offset(node, "later-0") > 0 and first_offset(node, "events.later") > 0

    kit.wait_for("the retention of new streams", later_ones_lose_messages, interval=0.5)
    assert first_offset(node, "orders-0") <= kept_offset and first_offset(node, "events") == 0
    kit.wait_for("the warning", lambda: any("queue policy_withheld" in kit.read_log(each) for each in cluster.nodes))
    Api(node).put("/policies/%2F/own", OWN_POLICY, expect=204)
    kit.wait_for("the policy that was set again", lambda: first_offset(node, "events") > 0)


def test_opened_directly():
    """A node opens the data of 1.0. Its JMS queues get a dead-letter queue, and the removed key only causes a warning"""
    with places.prepared_cluster(nodes=1, settings={"cluster.groups": 1}) as cluster, kit.explained(cluster):
        node = cluster.nodes[0]
        fill_with_version_1_0(cluster)
        run_proton_activemq(node, "declare_old_queue")
        cluster.settings["compatibility_version"] = "1.0"
        switch(cluster, kit.binary())
        check_retention(cluster)
        assert "compatibility_version has no effect" in kit.read_log(node)
        assert "moves to queue 'amq.dlq.old'" in ctl(node, "explain", "queue", "old")
        run_proton_activemq(node, "old_queue", "virtual_topics")


@pytest.mark.extended
@pytest.mark.limit(600)
def test_rolling_upgrade():
    """Three nodes go through 1.2.0, which keeps the rules of 1.0"""
    with places.prepared_cluster(settings={"cluster.groups": 1}) as cluster, kit.explained(cluster):
        fill_with_version_1_0(cluster)
        switch(cluster, binary_of(VERSION_1_2))
        wait_for_level(cluster, LEVEL_OF_1_2)
        switch(cluster, kit.binary())
        check_retention(cluster)


@pytest.mark.extended
@pytest.mark.limit(600)
@pytest.mark.parametrize("way", ["backup", "standby"])
def test_recovered_elsewhere(way, tmp_path):
    """A new cluster restores such a cluster's backup from 1.2.0, or was its standby. The offsets of lost messages are not used again"""
    with prepared_site(1) as old, prepared_site(1) as new:
        fill_with_version_1_0(old.made)
        switch(old.made, binary_of(VERSION_1_2))
        wait_for_level(old.made, LEVEL_OF_1_2)
        kafka_kit.serve(new.made)
        if way == "backup":
            old.ctl("backup", tmp_path / "backup")
            bring_up(new)
            restore_site(new, tmp_path / "backup")
        else:
            new.made.binary = old.made.binary
            bring_up(new)
            pair(old, new)
            wait_caught_up(old, new)
            kit.terminate(new.first)
            new.made.binary = str(kit.binary())
            fail_over(old, new)
        assert first_offset(new.first, "orders-0") == 0
        offset, = kafka_kit.produce(new.made.kafka, "orders", [b"second"])
        assert offset > kafka_kit.GAP_MIN
        check_retention(new.made, offset)   # The gap ends a segment, which the size limit may then delete.
