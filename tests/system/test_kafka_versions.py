"""The requests of Kafka 3.2, which Debian's clients do not send, and what they say about replicas."""

import os
import pathlib
import struct
import subprocess
import sys

import pytest

import kafka_kit
import kit
import places
from http_api import Api
from kafka_flexible import NO_ID, ask
from kafka_kit import kafka_cluster
from kafka_requests import GROUP_REFUSED, TOPIC_EXISTS, TOPIC_REFUSED, Connection

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "releases"))
import last_release  # noqa: E402

METADATA, LIST_GROUPS, API_VERSIONS, SHARE_GROUP_HEARTBEAT = 3, 16, 18, 76
UNSUPPORTED_VERSION, INVALID_REQUEST, SECURITY_DISABLED, UNKNOWN_TOPIC_ID = 35, 42, 54, 100
HIGHEST_TIMESTAMP = -3


def compact(text: str) -> bytes:
    return bytes([len(text) + 1]) + text.encode()


def ask_raw(client: Connection, key: int, version: int, body: bytes) -> bytes:
    """Returns what follows the response's throttle time."""
    return client.exchange(struct.pack(">hhihx", key, version, 0, -1) + body + b"\0")[9:]


def topic(client, **reference):
    return ask(client, "Metadata", topics=[reference], creates=True)["topics"][0]


def fetch(client, topic_id):
    [found] = ask(client, "Fetch", epoch=-1, max=9999, topics=[{"id": topic_id, "partitions": [{"max": 9999}]}])["topics"]
    assert found["id"] == topic_id
    return found["partitions"][0]


def delete(client, **reference):
    result = ask(client, "DeleteTopics", topics=[reference])["topics"][0]
    return result["error"], result["name"]


def sizes(client, topics=None):
    [folder] = ask(client, "DescribeLogDirs", topics=topics)["dirs"]
    return {(one["name"], partition["index"]): partition["size"] for one in folder["topics"] for partition in one["partitions"]}


def replicas(address, name):
    """Returns the different numbers of replicas, replicas in sync and offline replicas that the topic's partitions have."""
    with Connection(address) as client:
        found = topic(client, name=name)["partitions"]
    return {(len(set(one["replicas"])), len(set(one["in_sync"]) & set(one["replicas"])), len(one["offline"])) for one in found}


def join_as_static_leader(client):
    joined = ask(client, "JoinGroup", group="static", session=600_000, instance="pod", type="consumer",
                 protocols=[{"name": "range", "metadata": b"topics"}])
    synced = ask(client, "SyncGroup", group="static", generation=joined["generation"], member=joined["member"], instance="pod",
                 type="consumer", protocol="range", assignments=[{"member": joined["member"], "assignment": joined["member"].encode()}])
    assert (joined["error"], joined["type"], synced["error"], synced["protocol"]) == (0, "consumer", 0, "range")
    return joined, synced["assignment"]


def add_limited_user(cluster, client, vhost="%2F"):
    """Logs the client in as a user who may use only names that begin with "own"."""
    api = Api(cluster.nodes[0])
    api.put(f"/users/{vhost[-1]}", {"password": "secret", "tags": ""})
    api.put(f"/permissions/{vhost}/{vhost[-1]}", dict.fromkeys(("configure", "write", "read"), "^own"))
    assert client.log_in(vhost[-1] if vhost == "%2F" else f"{vhost}:{vhost[-1]}", "secret") == 0


def test_newer_requests() -> None:
    """Sarama's Metadata is served, groups are listed by state and type, and share groups are refused"""
    with kafka_cluster() as cluster, Connection(cluster.kafka) as client:
        assert (client.create("t", config={"compression.zstd.level": "-5"}), client.commit("t", "g")) == (0, 0)
        response = ask_raw(client, METADATA, 10, b"\2" + bytes(16) + compact("t") + bytes(4))
        assert b"\2\0\0" + compact("t") + topic(client, name="t")["id"] + b"\0\2" in response, "one topic with one partition"

        listed = b"".join(compact(field) for field in ("g", "", "Empty", "classic"))
        for state, kind, is_listed in ("EMPTY", "Classic", True), ("Stable", "classic", False), ("Empty", "share", False):
            assert (listed in ask_raw(client, LIST_GROUPS, 5, b"\2" + compact(state) + b"\2" + compact(kind))) == is_listed

        assert ask_raw(client, SHARE_GROUP_HEARTBEAT, 1, compact("g"))[:2] == struct.pack(">h", UNSUPPORTED_VERSION)


def test_topic_ids() -> None:
    """A topic is described, fetched and deleted by an ID that reveals nothing to others, and that its successor does not have"""
    with kafka_cluster() as cluster, Connection(cluster.kafka) as client, Connection(cluster.kafka) as limited, \
            Connection(cluster.kafka) as foreign:
        Api(cluster.nodes[0]).put("/vhosts/shop", {})
        add_limited_user(cluster, limited)
        add_limited_user(cluster, foreign, "shop")
        wanted = [{"name": "t", "partitions": 2, "replicas": -1, "configs": [{"name": "retention.ms", "value": "86400000"}]}]
        dry, created, again = (ask(client, "CreateTopics", topics=wanted, dry=is_dry)["topics"][0] for is_dry in (True, False, False))
        for result in dry, created:
            configs = {config["name"]: (config["value"], config["source"]) for config in result["configs"]}
            assert (result["error"], result["partitions"], result["replicas"]) == (0, 2, 1)
            assert (configs["retention.ms"], configs["cleanup.policy"]) == (("86400000", 1), ("delete", 5))
        first = created["id"]
        assert (dry["id"], again["error"], again["id"], again["configs"]) == (NO_ID, TOPIC_EXISTS, NO_ID, []) and first != NO_ID

        kafka_kit.produce(cluster.kafka, "t", [b"old"])
        described, records = topic(client, id=first), fetch(client, first)["records"]
        assert (described["name"], described["id"], topic(client, name="t")["id"]) == ("t", first, first)
        assert b"old" in records
        assert (described["partitions"][0]["epoch"], records[12:16]) == (-1, b"\xff" * 4), "clients would validate any other leader epoch"
        assert delete(client, name="t", id=first)[0] == INVALID_REQUEST
        for other, error in (limited, TOPIC_REFUSED), (foreign, UNKNOWN_TOPIC_ID):
            described = topic(other, id=first)
            assert (described["error"], described["name"], fetch(other, first)["error"]) == (error, None, error)
            assert delete(other, id=first) == (error, None)
            ask_raw(other, API_VERSIONS, 3, compact("apache-kafka-java") + compact("4.4.0"))
            described = topic(other, id=first)
            assert (described["error"], described["name"]) == (error, ""), "a null name stalls Java's consumer"
        assert topic(limited, name="t")["id"] == NO_ID

        assert delete(client, id=first) == (0, "t")
        assert topic(client, name="t")["id"] not in (first, NO_ID)
        assert {topic(client, id=first)["error"], fetch(client, first)["error"], delete(client, id=first)[0]} == {UNKNOWN_TOPIC_ID}
        assert delete(client, name="t") == (0, "t")


def test_groups() -> None:
    """Coordinators and offsets are found for many groups at once, and a restarted static leader leads without a rebalance"""
    with kafka_cluster(settings={"kafka.initial_rebalance_delay_ms": 0}) as cluster, Connection(cluster.kafka) as client, \
            Connection(cluster.kafka) as limited:
        add_limited_user(cluster, limited)
        assert (client.create("own", 2), client.create("secret")) == (0, 0)
        commits = ("own-a", "own", {0: 1, 1: 2}), ("own-a", "secret", {0: 3}), ("own-b", "own", {1: 4}), ("g", "own", {0: 5})
        for group, name, offsets in commits:
            kafka_kit.commit(cluster.kafka, group, name, offsets)
        found = ask(limited, "FindCoordinator", keys=["own-a", "g", "own-b"])["found"]
        assert [(one["key"], one["error"]) for one in found] == [("own-a", 0), ("g", GROUP_REFUSED), ("own-b", 0)]
        assert f"{found[2]['host']}:{found[2]['port']}" == cluster.kafka
        listed = [{"name": "own", "partitions": [0, 1]}]
        groups = [{"name": "own-a"}, {"name": "own-b", "topics": listed}, {"name": "g", "topics": listed},
                  {"name": "own-c"}, {"name": "own-b"}]
        results = [(group["name"], group["error"], [p["offset"] for one in group["topics"] for p in one["partitions"]])
                   for group in ask(limited, "OffsetFetch", groups=groups)["groups"]]
        assert results == [("own-a", 0, [1, 2]), ("own-b", 0, [-1, 4]), ("g", GROUP_REFUSED, []), ("own-c", 0, []), ("own-b", 0, [4])]
        assert (ask(client, "OffsetFetch", groups=[])["groups"], ask(client, "FindCoordinator", keys=[])["found"]) == ([], [])

        (before, assignment), (after, kept) = join_as_static_leader(client), join_as_static_leader(client)
        assert (before["skips"], after["skips"], after["generation"], kept) == (False, True, before["generation"], assignment)
        assert [(after["leader"], b"topics")] == [(one["member"], one["metadata"]) for one in after["members"]]
        assert after["leader"] == after["member"] != before["member"]


def test_highest_timestamp() -> None:
    """ListOffsets finds the first record with the highest timestamp among those that are not deleted"""
    def highest():
        partitions = [{"index": index, "time": HIGHEST_TIMESTAMP} for index in (0, 1)]
        found = ask(client, "ListOffsets", topics=[{"name": "t", "partitions": partitions}])["topics"][0]["partitions"]
        assert [(one["error"], one["time"], one["offset"]) for one in found[1:]] == [(0, -1, -1)], "the empty partition"
        return found[0]["time"], found[0]["offset"]

    with kafka_cluster() as cluster, Connection(cluster.kafka) as client:
        assert client.create("t", 2) == 0
        for batch in (5, 2 ** 45, 6), (7001, 7002, 7002), (1, 7002, 3):
            kafka_kit.produce(cluster.kafka, "t", [{"value": b"x", "timestamp": time} for time in batch])
        for start, expected in (0, (2 ** 45, 1)), (2, (7002, 4)), (8, (3, 8)), (9, (-1, -1)):
            ask(client, "DeleteRecords", topics=[{"name": "t", "partitions": [{"offset": start}]}], timeout=600_000)
            assert highest() == expected


def test_consoles() -> None:
    """The cluster and the sizes of permitted partitions are described, ACLs are disabled, and there are no quotas or reassignments"""
    with kafka_cluster() as cluster, Connection(cluster.kafka) as client, Connection(cluster.kafka) as limited:
        add_limited_user(cluster, limited)
        assert (client.create("own", 2), client.create("secret"), client.produce("own", 1, bytes(50_000))) == (0, 0, 0)
        described, metadata = ask(client, "DescribeCluster"), ask(client, "Metadata", topics=[])
        assert described["cluster"] and all(described[field] == metadata[field] for field in ("cluster", "controller", "brokers"))
        found = kit.wait_for("all sizes", lambda: len(found := sizes(client)) == 3 and found)
        assert (found["own", 0], found["secret", 0], found["own", 1] // 1000) == (0, 0, 50)
        kit.wait_for("only permitted partitions", lambda: set(sizes(limited)) == {("own", 0), ("own", 1)})
        named = [{"name": "own", "partitions": [1, 7]}, {"name": "secret", "partitions": [0]}, {"name": "none", "partitions": [0]}]
        kit.wait_for("only named partitions", lambda: set(sizes(limited, named)) == {("own", 1)})

        assert ask(client, "DescribeAcls")["error"] == SECURITY_DISABLED
        for request in "CreateAcls", "DeleteAcls":
            assert [one["error"] for one in ask(client, request, acls=[{"name": "t"}] * 2)["results"]] == [SECURITY_DISABLED] * 2
        for request in "DescribeClientQuotas", "ListPartitionReassignments":
            assert ask(client, request) == {"error": 0, "message": None, "items": []}


def test_replicas() -> None:
    """A dead node stays among the replicas, offline and not in sync, also for HAProxy's clients; each broker has its own sizes"""
    with kafka_cluster(3, haproxy=True) as cluster:
        first, _, third = cluster.nodes

        def wait_for_replicas(*numbers):
            for address in first.kafka, cluster.kafka:
                kit.wait_for(f"{numbers} at {address}", lambda address=address: replicas(address, "t") == {numbers})
        kafka_kit.create_topic(first.kafka, "t", 4)
        wait_for_replicas(3, 3, 0)
        for address in third.kafka, cluster.kafka:
            with Connection(address) as client:
                kit.wait_for("all sizes", lambda client=client: len(sizes(client)) == 4)
                assert all(one["leader"] == one["replicas"][0] for one in topic(client, name="t")["partitions"])
        kit.kill(third)
        wait_for_replicas(3, 2, 1)
        kit.start(cluster, third)
        wait_for_replicas(3, 3, 0)


def test_java_client() -> None:
    """Kafka's Java client administers topics, produces, and reads new partitions as a restarted static member"""
    command = kafka_kit.java_command("KafkaRequests")
    with kafka_cluster(settings={"kafka.initial_rebalance_delay_ms": 0}) as cluster:
        subprocess.run([*command, cluster.kafka], check=True, cwd=os.environ["TMPDIR"])


@pytest.mark.long
@pytest.mark.limit(900)
def test_rolling_upgrade() -> None:
    """An upgraded node serves the newer requests beside nodes of the last release, and a topic keeps its ID"""
    if not last_release.is_available(last_release.LATEST):
        pytest.skip(f"the history of this checkout does not have {last_release.LATEST}")
    settings = {"kafka.initial_rebalance_delay_ms": "0"}
    old = last_release.binary(last_release.LATEST)
    with places.prepared_cluster(3, False, "balance", old, settings) as cluster, kit.explained(cluster):
        kafka_kit.serve(cluster)
        kit.start(cluster, *cluster.nodes)
        kafka_kit.create_topic(cluster.kafka, "t", 3)
        kafka_kit.produce(cluster.kafka, "t", [b"old"])
        first, cluster.binary, ids = cluster.nodes[0], str(kit.binary()), set()
        for node in cluster.nodes:
            kit.restart(cluster, node)
            kit.wait_for("all replicas", lambda: replicas(first.kafka, "t") == {(3, 3, 0)})
            with Connection(first.kafka) as client:
                ids.add(topic(client, name="t")["id"])
                kit.wait_for("the record", lambda client=client: b"old" in fetch(client, min(ids))["records"])
                kit.wait_for("the sizes", lambda client=client: len(sizes(client)) == 3)
                assert join_as_static_leader(client)[0]["skips"] == (node is not first), "only a returning leader skips"
        assert len(ids) == 1
