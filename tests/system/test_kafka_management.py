"""Kafka's consumer groups in the HTTP API, the metrics, warrenctl and the management page, and Kafka clients in ha/drill."""

import contextlib
import json
import subprocess
from collections.abc import Iterator
from typing import Any

import kafka
import pytest
from confluent_kafka import Producer
from kafka.protocol.group import JoinGroupRequest, SyncGroupRequest

import kit
from ctl_kit import Tools
from http_api import Api, name
from kafka_kit import TIMEOUT, commit, committed, configuration, consumer, create_topic, delete_records, kafka_cluster, produce
from places import ROOT
from program_kit import browse
from queue_kit import fill

GROUPS = "/kafka/groups/%2F"
IDLE = '<b>old "é"/1</b>'


@contextlib.contextmanager
def two_groups(cluster: Any) -> Iterator[None]:
    """The group `billing` has a member and a lag of 6 + 1 records. The group IDLE has no member and a lag of 9 records."""
    create_topic(cluster.kafka, "orders", 2)
    produce(cluster.kafka, "orders", [{"value": b"x", "partition": at // 10} for at in range(13)])
    commit(cluster.kafka, "billing", "orders", {0: 4, 1: 2})
    commit(cluster.kafka, IDLE, "orders", {0: 1})
    with consumer(cluster.kafka, "billing", client_id="worker") as member:
        member.subscribe(["orders"])
        kit.wait_for("the member's first record", lambda: member.poll(0.2))
        yield


def metrics(cluster: Any, path: str) -> list[str]:
    return [line for node in cluster.nodes for line in node.get(path, timeout=kit.PATIENCE)[1].decode().splitlines()
            if line.startswith("warren_") and "_kafka_group_" in line]


def lags(node: Any) -> dict[str, Any]:
    return {group["name"]: group["lag"] for group in node.get_json("/api/kafka/groups", timeout=kit.PATIENCE)}


def check_metrics(cluster: Any) -> None:
    labels = '{vhost="/",consumer_group="billing"'
    assert {f'warren_kafka_group_members{labels}}} 1', f'warren_kafka_group_lag{labels},topic="orders"}} 7',
            r'warren_kafka_group_members{vhost="/",consumer_group="<b>old \"é\"/1</b>"} 0'} < set(metrics(cluster, "/metrics"))
    assert "partition" not in str(metrics(cluster, "/metrics"))
    assert f'warren_kafka_group_partition_lag{labels},topic="orders",partition="0"}} 6' in metrics(cluster, "/metrics/per-object")
    assert len(metrics(cluster, "/metrics/detailed?family=kafka_partition_metrics")) == 6
    assert not metrics(cluster, "/metrics/detailed?family=kafka_group_metrics&vhost=other")


def check_permissions(node: Any) -> None:
    api, ann = Api(node), Api(node, "ann", "ann")
    api.put("/users/ann", {"password": "ann", "tags": "management"})
    assert ann.get("/kafka/groups") == []
    api.put("/permissions/%2F/ann", {"configure": "", "write": "", "read": "old"})
    assert ["offsets" in group for group in ann.get(GROUPS)] == [False, False]
    assert [group["name"] for group in ann.get(f"{GROUPS}?details=true")] == [IDLE]
    ann.put(f"{GROUPS}/{name(IDLE)}/offsets", {"offsets": [{"topic": "orders", "partition": 0, "offset": 0}]}, expect=401)


def test_groups() -> None:
    """The API, the metrics and warrenctl show groups, members and lag; only a group without members can be changed"""
    with kafka_cluster(settings={"shards": 2}) as cluster, contextlib.ExitStack() as members:
        members.enter_context(two_groups(cluster))
        node = cluster.nodes[0]
        api, tools = Api(node), Tools(cluster)
        assert tools.rows("list_kafka_groups", "--name", "bill", name="warrenctl") == \
            [{"name": "billing", "state": "Stable", "member_count": 1, "lag": 7, "topics": ["orders"]}]
        member, = tools.rows("list_kafka_members", name="warrenctl")
        assert (member["client_id"], member["host"], member["assignment"]) == ("worker", "127.0.0.1", ["orders:0", "orders:1"])
        assert tools.run("warrenctl", "list_kafka_offsets", "-s", "--group", "billing").splitlines() == \
            [f"billing\torders\t{row}\t{member['member_id']}" for row in ("0\t4\t10\t6", "1\t2\t3\t1")]
        check_metrics(cluster)
        check_permissions(node)

        entry = {"topic": "orders", "partition": 1, "offset": 3}
        api.put(f"{GROUPS}/billing/offsets", {"offsets": [entry]}, expect=409)
        api.delete(f"{GROUPS}/billing", expect=409)
        api.put(f"{GROUPS}/%FF/offsets", {"offsets": [entry]}, expect=400)
        for key, value in ("partition", 2), ("partition", 1 << 32), ("offset", -1), ("offset", "3"), ("metadata", "x" * 5000):
            api.put(f"{GROUPS}/{name(IDLE)}/offsets", {"offsets": [{**entry, "partition": 0}, {**entry, key: value}]}, expect=400)
        api.put(f"{GROUPS}/{name(IDLE)}/offsets", {"offsets": [entry]}, expect=204)
        assert committed(cluster.kafka, IDLE, "orders", 2) == {0: 1, 1: 3}
        tools.run("warrenctl", "delete_kafka_group", IDLE)
        api.delete(f"{GROUPS}/{name(IDLE)}", expect=404)
        members.close()     # librdkafka can hang when a consumer closes after the deletion of its topic.
        api.delete("/queues/%2F/orders-0")
        assert lags(node) == {"billing": 1}


def test_malformed_assignments() -> None:
    """An assignment that is cut short or too long is listed as null"""
    valid = b"\0\0" b"\0\0\0\1" b"\0\1t" b"\0\0\0\1" b"\0\0\0\7"
    too_long = valid[:9] + (200_000).to_bytes(4, "big") + bytes(800_000)
    with kafka_cluster() as cluster, contextlib.closing(kafka.KafkaClient(bootstrap_servers=cluster.kafka, api_version=(1, 0))) as client:
        broker, member = kit.wait_for("the metadata", lambda: client.poll(100) and client.cluster.brokers()).pop().nodeId, ""

        def call(request: Any) -> Any:
            kit.wait_for("the connection", lambda: client.ready(broker) or client.poll(100) and False, interval=0)
            client.poll(future=(reply := client.send(broker, request)))
            assert reply.value.error_code == 0
            return reply.value
        for assignment in valid, too_long, b"\xff" * 20, *(valid[:size] for size in range(1, len(valid))):
            joined = call(JoinGroupRequest[0]("odd", 60000, member, "consumer", [("range", b"")]))
            member = joined.member_id
            call(SyncGroupRequest[0]("odd", joined.generation_id, member, [(member, assignment)]))
            shown = Api(cluster.nodes[0]).get(f"{GROUPS}/odd")["members"][0]["assignment"]
            assert shown == ([{"topic": "t", "partition": 7}] if assignment == valid else None)


def test_lag_of_remote_streams() -> None:
    """Every node knows the lag in a stream that only one node stores, and the lag is unknown while that node is down"""
    with kafka_cluster(3) as cluster:
        fill(cluster.nodes[0], "single", kit.numbered(9), arguments={"x-queue-type": "stream", "x-initial-cluster-size": 1})
        expected = {f"group{at}": 9 - at for at in range(6)}
        for group, lag in expected.items():
            Api(cluster.nodes[0]).put(f"{GROUPS}/{group}/offsets", {"offsets": [{"topic": "single", "partition": 0, "offset": 9 - lag}]},
                                      expect=204)
        kit.wait_for("one replica", lambda: len(kit.queue_facts(cluster.nodes[0], "single")["members"]) == 1)
        kit.wait_for("the lags", lambda: all(lags(node) == expected for node in cluster.nodes))
        kit.wait_for("each lag in the metrics of one node", lambda: sorted(expected.values()) == sorted(
            int(line.split()[1]) for line in metrics(cluster, "/metrics") if "_lag{" in line))
        holder = kit.wait_for("the leader", lambda: cluster.leader("single"))
        kit.kill(holder)
        kit.wait_for("unknown lags", lambda: lags(kit.others(cluster, holder)[0]) == dict.fromkeys(expected))


def test_lag_counts_readable_records() -> None:
    """Records that are deleted or aborted are not part of any lag"""
    with kafka_cluster() as cluster, kit.connected(cluster.nodes[0]) as connection:
        node, api = cluster.nodes[0], Api(cluster.nodes[0])
        create_topic(cluster.kafka, "orders")
        producer = Producer(configuration(cluster.kafka, transactional_id="shop"))
        producer.init_transactions(TIMEOUT)
        producer.list_topics("orders", TIMEOUT)
        for end in [producer.commit_transaction, producer.abort_transaction] * 2:
            producer.begin_transaction()
            for value in kit.numbered(10):
                producer.produce("orders", value)
            assert producer.flush(TIMEOUT) == 0
            end(TIMEOUT)
        for offset in 0, 5, 15, 30:
            api.put(f"{GROUPS}/at{offset}/offsets", {"offsets": [{"topic": "orders", "partition": 0, "offset": offset}]}, expect=204)
        connection.call(1, "basic.qos", prefetch_count=1)
        connection.call(1, "basic.consume", queue="orders-0", arguments={"x-stream-offset": "first"})

        def check(expected: dict[str, int], of_reader: int) -> None:
            kit.wait_for("the lags", lambda: lags(node) == expected)
            assert sorted(int(line.split()[1]) for line in metrics(cluster, "/metrics") if "_lag{" in line) == sorted(expected.values())
            assert api.get(f"{GROUPS}/at30/reset?to=earliest")["lag"] == expected["at0"]
            kit.wait_for("the reader's lag", lambda: api.get("/queues/%2F/orders-0")["max_offset_lag"] == of_reader)
            stream = api.get("/queues/%2F/orders-0")
            assert (stream["consumer_details"][0]["offset_lag"], "log_unreadable" in stream) == (of_reader, False)
        check({"at0": 20, "at5": 15, "at15": 10, "at30": 0}, 19)
        assert api.get("/stream/%2F/orders-0/tracking")["unreadable_offsets"] == [[10, 20], [30, 40]], "the page subtracts these"
        delete_records(cluster.kafka, 23)
        check({"at0": 7, "at5": 7, "at15": 7, "at30": 0}, 7)


@pytest.mark.limit(180)
@pytest.mark.extended
def test_page() -> None:
    """The Kafka tab lists the groups, shows the members and offsets of one, and deletes another"""
    with kafka_cluster() as cluster, two_groups(cluster):
        browse(cluster.nodes[0], "kafka", "page_kafka.py")
        assert lags(cluster.nodes[0]) == {"billing": 7}


def check_drill(*words: Any) -> None:
    done = subprocess.run([ROOT / "ha/drill", *map(str, words), "--hold", "0.2", "--queues", "1", "--rate", "200", "--json", "-"],
                          capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    report = json.loads(done.stdout)
    assert report["delivered"] >= report["confirmed"] > 0 and not report["broken_promises"]


@pytest.mark.limit(180)
def test_drill() -> None:
    """ha/drill --kafka loses nothing and stores each record once while the leader of a partition is killed"""
    check_drill("--kafka", "--binary", kit.binary(), "--rounds", 1, "--set", "shards=1")


@pytest.mark.long
def test_drill_of_deployed_cluster() -> None:
    """ha/drill --kafka-address logs in to another vhost, and removes its topic"""
    with kafka_cluster() as cluster:
        node = cluster.nodes[0]
        Api(node).put("/vhosts/drills")
        check_drill("--url", f"http://127.0.0.1:{node.http_port}", "--kafka-address", cluster.kafka, "--vhost", "drills", "--fault", "none")
        assert Api(node).get("/queues") == []
