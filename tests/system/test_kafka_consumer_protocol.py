"""Kafka's consumer protocol (KIP-848), with librdkafka and with single requests. test_kafka_exactly_once.py has its transactions."""

import contextlib
import json
import subprocess
import threading

import pytest
from kafka.protocol.admin import DescribeGroupsRequest

import kafka_kit
import kit
from http_api import Api
from kafka_flexible import ask
from kafka_kit import create_topic, kafka_cluster, produce
from kafka_requests import Connection

SETTINGS = {"kafka.initial_rebalance_delay_ms": 0, "kafka.consumer_session_timeout_ms": 6000}
UNKNOWN_MEMBER, TOPIC_DENIED, INVALID_REQUEST, NOT_FOUND = 25, 29, 42, 69
FENCED_EPOCH, UNRELEASED_INSTANCE, UNSUPPORTED_ASSIGNOR, INVALID_PATTERN = 110, 111, 112, 128
CLASSIC = {"group_protocol": "classic", "heartbeat_interval_ms": 200}


class Member:
    """A process of clients/kafka_member.py in the group `g`."""

    def __init__(self, cluster, *topics, **settings):
        defaults = {"group_id": "g", "group_protocol": "consumer", "auto_offset_reset": "earliest", "enable_auto_commit": False,
                    "fetch_wait_max_ms": 100}
        settings = json.dumps(kafka_kit.configuration(cluster.kafka, **{**defaults, **settings}))
        self.process = subprocess.Popen([kafka_kit.newer_python(), kit.HERE / "clients" / "kafka_member.py", settings, *(topics or "t")],
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.owned = frozenset()
        self.seen = {event: [] for event in ("assigned", "revoked", "lost", "record", "error")}
        self.reader = threading.Thread(target=self._read, daemon=True)
        self.reader.start()

    def _read(self):
        for event, value in map(json.loads, self.process.stdout):
            self.seen[event] += value if isinstance(value, list) else [value]
            if isinstance(value, list):
                self.owned = self.owned.union(value) if event == "assigned" else self.owned.difference(value)

    def stop(self):
        self.process.stdin.close()
        assert self.process.wait(kafka_kit.TIMEOUT) == 0
        self.reader.join()

    def close(self):
        self.process.kill()
        self.process.wait()


@contextlib.contextmanager
def members_of(cluster):
    """Yields a function that starts a member."""
    with contextlib.ExitStack() as stack:
        yield lambda *topics, **settings: stack.enter_context(contextlib.closing(Member(cluster, *topics, **settings)))


def settle(members, partitions):
    """Waits until the members have even and separate shares of so many partitions."""
    def is_even():
        shares = [member.owned for member in members]
        sizes = sorted(map(len, shares))
        return sum(sizes) == len(frozenset().union(*shares)) == partitions and sizes[-1] - sizes[0] <= 1
    kit.wait_for(f"even shares of {partitions} partitions", is_even, kafka_kit.TIMEOUT)


def pass_records(cluster, members, label):
    """Sends a record to each of the six partitions. Each must be read and committed once."""
    wanted = [f"{label}{at}" for at in range(6)]
    produce(cluster.kafka, "t", [{"value": value.encode(), "partition": at} for at, value in enumerate(wanted)])
    kit.wait_for(f"the records {label}", lambda: sorted(value for member in members for value in member.seen["record"]
                                                        if value in wanted) == wanted, kafka_kit.TIMEOUT)


def group_of(node):
    return Api(node).get("/kafka/groups/%2F/g")


def test_joins_and_failover():
    """Only the partitions that move are revoked, and the kill of the coordinator's node revokes none"""
    with kafka_cluster(3, settings=SETTINGS) as cluster, members_of(cluster) as start:
        create_topic(cluster.kafka, "t", 6)
        first, second = start(), start()
        settle([first, second], 6)
        before = [len(member.seen["revoked"]) for member in (first, second)]
        third = start()
        settle(members := [first, second, third], 6)
        assert [len(member.seen["revoked"]) - 1 for member in (first, second)] == before
        pass_records(cluster, members, "a")

        group = group_of(cluster.nodes[0])
        assert (group["type"], group["state"], group["protocol"], group["lag"]) == ("consumer", "Stable", "uniform", 0)
        assert {frozenset(f"t:{one['partition']}" for one in member["assignment"]) for member in group["members"]} == {
            member.owned for member in members}
        leader = next(node for node in cluster.nodes if node.name == group["node"])
        kit.kill(leader)
        pass_records(cluster, members, "b")
        assert group_of(next(node for node in cluster.nodes if node is not leader))["generation"] == group["generation"]

        third.stop()
        settle([first, second], 6)
        assert [len(member.seen["revoked"]) - 1 for member in (first, second)] == before
        assert not any(member.seen["lost"] for member in members)


def test_static_members_and_patterns():
    """A static member gets its ranges back after a restart, and a pattern follows the creation and deletion of topics"""
    with kafka_cluster(settings=SETTINGS) as cluster, members_of(cluster) as start, Connection(cluster.kafka) as client:
        for topic in "t1", "t1-other":
            create_topic(cluster.kafka, topic, 4)
        first, second = (start("^t[0-9]", group_instance_id=name, group_remote_assignor="range") for name in "ab")
        settle([first, second], 4)
        create_topic(cluster.kafka, "t2", 4)
        settle([first, second], 8)
        assert first.owned == {"t1:0", "t1:1", "t2:0", "t2:1"}
        events = json.dumps(second.seen)
        first.stop()
        settle([again := start("^t[0-9]", group_instance_id="a", group_remote_assignor="range"), second], 8)
        assert json.dumps(second.seen) == events
        assert ask(client, "DeleteTopics", topics=[{"name": "t1"}], timeout=10_000)["topics"][0]["error"] == 0
        settle([again, second], 4)
        assert again.owned == {"t2:0", "t2:1"}


@pytest.mark.parametrize("assignor", ["range", "cooperative-sticky"])
def test_rolling_restarts(assignor):
    """A group changes to the consumer protocol and back, one member at a time, and reads each record once"""
    classic = {**CLASSIC, "partition_assignment_strategy": assignor}
    with kafka_cluster(settings=SETTINGS) as cluster, members_of(cluster) as start:
        create_topic(cluster.kafka, "t", 6)
        everyone = [start(**classic), start(**classic)]
        settle(everyone, 6)
        for step, (settings, kind) in enumerate([({}, "consumer"), ({}, "consumer"), (classic, "consumer"), (classic, "classic")]):
            everyone[step].stop()
            everyone.append(start(**settings))
            settle(everyone[-2:], 6)
            kit.wait_for("a stable group", lambda: group_of(cluster.nodes[0])["state"] == "Stable")
            pass_records(cluster, everyone, f"{step}-")
            assert group_of(cluster.nodes[0])["type"] == kind
        assert sum(len(member.seen["record"]) for member in everyone) == 4 * 6
        assert not any(member.seen["lost"] or member.seen["error"] for member in everyone)


def beat(client, member, epoch=0, **fields):
    joining = {"rebalance": 60_000, "topics": ["own"], "owned": []} if epoch == 0 else {"rebalance": -1}
    return ask(client, "ConsumerGroupHeartbeat", **{"group": "own-group", "member": member, "epoch": epoch, **joining, **fields})


def partitions_of(assignment):
    return [partition for topic in assignment["topics"] for partition in topic["partitions"]]


def describe(client, group="own-group"):
    return ask(client, "ConsumerGroupDescribe", groups=[group])["groups"][0]


def test_requests():
    """Mistakes are refused with Kafka's errors, permissions apply to subscriptions, and a description shows a partition on its way"""
    with kafka_cluster() as cluster, Connection(cluster.kafka) as client, Connection(cluster.kafka) as limited:
        api = Api(cluster.nodes[0])
        api.put("/users/limited", {"password": "secret", "tags": ""})
        api.put("/permissions/%2F/limited", dict.fromkeys(("configure", "write", "read"), "^own"))
        assert limited.log_in("limited", "secret") == 0
        for topic in "own", "foreign":
            create_topic(cluster.kafka, topic, 2)
        for error, fields in [(TOPIC_DENIED, {"topics": ["foreign"]}), (INVALID_PATTERN, {"pattern": "a)(b"}),
                              (UNSUPPORTED_ASSIGNOR, {"assignor": "sticky"}), (INVALID_REQUEST, {"topics": None})]:
            refused = beat(limited, "a", **fields)
            assert (refused["error"], bool(refused["message"])) == (error, True)
        assert beat(limited, "a", 1)["error"] == UNKNOWN_MEMBER
        assert (client.commit("own", "plain"), describe(client, "plain")["error"]) == (0, NOT_FOUND)

        first = beat(limited, "a", topics=[], pattern=".*", instance="one", rack="north")
        assert partitions_of(first["assignment"]) == [0, 1], "the pattern passes over the other topic"
        assert beat(limited, "a", first["epoch"] + 1)["error"] == FENCED_EPOCH
        assert beat(limited, "twin", instance="one")["error"] == UNRELEASED_INSTANCE
        second = beat(client, "b")
        group = describe(client)
        assert (group["state"], group["assignor"]) == ("Reconciling", "uniform")
        assert [(one["instance"], one["rack"], one["topics"], one["pattern"], len(partitions_of(one["assignment"])),
                 len(partitions_of(one["target"]))) for one in group["members"]] == [
            ("one", "north", [], ".*", 2, 1), (None, None, ["own"], None, 0, 1)]

        kept = beat(limited, "a", first["epoch"])["assignment"]
        assert not partitions_of(beat(client, "b", second["epoch"])["assignment"]), "the owner has not given it up yet"
        beat(limited, "a", first["epoch"], owned=kept["topics"])
        assert sorted(partitions_of(beat(client, "b", second["epoch"])["assignment"]) + partitions_of(kept)) == [0, 1]
        assert describe(client)["state"] == "Stable"

        assert len(describe(limited)["members"]) == 2
        beat(client, "c", topics=[], pattern="f.*")
        hidden, plain = ask(limited, "ConsumerGroupDescribe", groups=["own-group", "own-plain"])["groups"]
        assert (hidden["error"], hidden["members"], plain["error"]) == (TOPIC_DENIED, [], NOT_FOUND), "a member reads a foreign topic"
        older = [connection.ask(DescribeGroupsRequest[0](["own-group"])).groups[0] for connection in (limited, client)]
        assert [(group[0], len(group[-1])) for group in older] == [(TOPIC_DENIED, 0), (0, 3)]
        assert [beat(client, member, -1)["epoch"] for member in "abc"] == [-1, -1, -1]
        assert describe(client)["state"] == "Empty"
