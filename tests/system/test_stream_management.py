"""Log queues as operators see them: listings, lags, stored offsets, super streams, policies, definitions."""

import typing
from unittest.mock import ANY

import pytest

import kit
from http_api import Api, name
from stream_client import Client
from stream_kit import read, scene


def peer_of(client: Client) -> str:
    """Its connection's name, as listings have it."""
    (host, port), (peer, peer_port) = client.socket.getsockname(), client.socket.getpeername()
    return f"{host}:{port} -> {peer}:{peer_port}"


def test_clients_are_listed() -> None:
    """/api/stream/*: connections, publishers and consumers of all nodes, whichever is asked; a connection is closed"""
    with scene() as (_, api, writer, reader):
        reader.subscribe(3, "log", 0, 0, name="app")
        connections = {found["name"]: found for found in api.get("/stream/connections")}
        assert set(connections) == {peer_of(writer), peer_of(reader)}, "connections"
        assert {found["protocol"] for found in connections.values()} == {"stream"}, "their protocol"
        publisher, = api.get("/stream/publishers/%2F/log")
        assert {key: publisher[key] for key in ("publisher_id", "reference", "published", "confirmed", "errored")} == \
            {"publisher_id": 7, "reference": "me", "published": 300, "confirmed": 300, "errored": 0}, "publisher"
        assert publisher["connection_details"]["name"] == peer_of(writer), "the publisher's connection"
        consumer, = api.get(f"/stream/connections/%2F/{name(peer_of(reader))}/consumers")
        assert {key: consumer[key] for key in ("subscription_id", "offset_lag", "credits", "consumed", "active")} == \
            {"subscription_id": 3, "offset_lag": 300, "credits": 0, "consumed": 0, "active": True}, "consumer"
        assert consumer["properties"] == {"name": "app"}, "its properties"
        assert api.get("/stream/consumers") == [{**consumer, "lag_seconds": ANY}], "all consumers"
        assert api.get(f"/stream/connections/%2F/{name(peer_of(reader))}/publishers") == [], "the reader's publishers"
        assert [found["consumer_tag"] for found in api.get("/consumers")] == ["stream.subid-3"], "/api/consumers"
        for path in ("connections/nope", "connections/%2F/nope", "connections/%2F/nope/consumers", "publishers/%2F/nope",
                     "consumers/nope"):
            api("GET", f"/stream/{path}", expect=404)
        api.delete(f"/stream/connections/%2F/{name(peer_of(reader))}")
        kit.wait_for("the reader is gone", lambda: not api.get("/stream/consumers"))
        assert len(api.get("/stream/publishers")) == 1, "publishers that stay"


def test_counts_are_current_on_every_node() -> None:
    """Every node counts a message as soon as it is confirmed, although followers learn of the commit later"""
    with kit.cluster() as cluster, kit.connected(cluster.nodes[0]) as connection:
        kit.declare(connection, "log", arguments={"x-queue-type": "stream"})
        kit.declare(connection, "queue")
        count = 0
        for node in cluster.nodes * 5:
            for path in ("/queues/%2F/log", "/queues/%2F/queue", "/queues", "/vhosts"):  # A vhost's total omits streams.
                for queue in ("log", "queue"):
                    kit.publish(connection, queue, kit.numbered(10), window=0)
                count += 10
                found = Api(node).get(path)
                counts = {row["messages"] for row in (found if isinstance(found, list) else [found])}
                assert counts == {count}, f"messages in {path} on {node.name}"


def test_lag_and_offsets() -> None:
    """A queue shows its ends and how far its last reader is behind, over both protocols; stored offsets are put back"""
    with scene() as (cluster, api, writer, reader):
        with kit.connected(cluster.nodes[0]) as connection:
            connection.call(1, "basic.qos", prefetch_count=10)
            connection.call(1, "basic.consume", queue="log", consumer_tag="slow", arguments={"x-stream-offset": 100})
            assert len([connection.poll(kit.PATIENCE) for _ in range(10)]) == 10, "messages in hand"
            reader.subscribe(1, "log", 0, 100)
            while sum(found["offset_lag"] for found in api.get("/stream/consumers")):
                reader.messages()
            queue = kit.wait_for("both readers", lambda: (found := api.get("/queues/%2F/log"))["consumers"] == 2 and found)
            assert {key: queue[key] for key in ("type", "messages", "first_offset", "next_offset", "committed_offset",
                                                "max_offset_lag", "readers")} == \
                {"type": "stream", "messages": 300, "first_offset": 0, "next_offset": 300, "committed_offset": 299,
                 "max_offset_lag": 190,
                 "readers": {node.name: 1 for node in cluster.nodes[:2]}}, "the queue"
            assert queue["segments"] >= 3 and queue["first_timestamp"] <= queue["last_timestamp"], f"runs of {queue}"
            lags = {found["consumer_tag"]: found["offset_lag"] for found in queue["consumer_details"]}
            assert lags == {"slow": 190, "stream.subid-1": 0}, "lags"
        writer.store_offset("log", "app", 250)
        tracking = "/stream/%2F/log/tracking"
        kit.wait_for("the offset", lambda: api.get(tracking) == {"offsets": {"app": 250}, "writers": {"me": 300}, "lag_seconds": ANY})
        assert api.get(f"{tracking}?type=writer") == {"writers": {"me": 300}}, "producers alone"
        api.put(f"{tracking}/offsets/app", {"offset": 17}, expect=204)
        assert reader.stored_offset("log", "app") == 17, "where its readers go on"
        api.put(f"{tracking}/offsets/nobody", {"offset": 17}, expect=404)


def test_super_streams() -> None:
    """Partitions by number or by binding keys, in their order; a bad wish leaves nothing behind; deleted as a whole"""
    with scene() as (_, api, _, _):
        path = "/stream/super-streams/%2F/"
        api.put(path + "two", {"partitions": 2, "arguments": {"max-age": "1h", "max-length-bytes": 1000000}}, expect=204)
        api.put(path + "keys", {"binding-keys": "eu, us,"}, expect=204)
        bound = {found["destination"]: (found["routing_key"], found["arguments"])
                 for found in api.get("/exchanges/%2F/keys/bindings/source")}
        assert bound == {"keys-eu": ("eu", {"x-stream-partition-order": 0}),
                         "keys-us": ("us", {"x-stream-partition-order": 1})}, "bindings"
        assert api.get("/queues/%2F/two-1")["arguments"] == {"x-queue-type": "stream", "x-max-age": "1h", "x-max-length-bytes": 1000000}, \
            "arguments"
        for body in ({}, {"partitions": 0}, {"partitions": "x"}, {"partitions": 1001}, {"partitions": 1, "binding-keys": "a"},
                     {"partitions": 2, "arguments": {"max-age": "1x"}}):
            api.put(path + "bad", body, expect=400)
        api.put(path + "two", {"partitions": 3}, expect=400)
        names = {found["name"] for found in api.get("/queues")}
        assert names == {"log", "two-0", "two-1", "keys-eu", "keys-us"}, "queues"
        api("GET", "/exchanges/%2F/bad", expect=404)
        api.delete(path + "two")
        api.delete(path + "two", expect=404)
        api.delete(path + "amq.direct", expect=404)
        assert {found["name"] for found in api.get("/queues")} == {"log", "keys-eu", "keys-us"}, "queues that stay"


def test_listings_show_the_policy_in_force() -> None:
    """A stream does not list the retention of a policy that it ignores, and a queue does not list max-age"""
    with scene() as (_, api, _, _):
        def listed(name: str) -> list[typing.Any]:
            queue = api.get(f"/queues/%2F/{name}")
            return [queue["policy"], queue["operator_policy"], queue["effective_policy_definition"]]

        api.put("/queues/%2F/plain", {"durable": True})
        mixed = {"max-age": "7D", "max-length-bytes": 1000, "message-ttl": 60000}
        api.put("/policies/%2F/mixed", {"pattern": ".*", "definition": mixed})
        api.put("/operator-policies/%2F/top", {"pattern": "^log$", "definition": {"max-length": 5}})
        assert listed("log") == [None, None, {}], "the stream"
        assert listed("plain") == ["mixed", None, {"max-length-bytes": 1000, "message-ttl": 60000}], "the queue"
        api.put("/policies/%2F/mixed", {"pattern": ".*", "definition": {**mixed, "initial-cluster-size": 1}}, expect=204)
        api.put("/operator-policies/%2F/top", {"pattern": "^log$", "definition": {"max-length": 5, "max-length-bytes": 9000000}},
                expect=204)
        assert listed("log") == ["mixed", "top", {"initial-cluster-size": 1, "max-length-bytes": 9000000}], "the stream"


def test_policies_and_definitions() -> None:
    """Policies for streams count as RabbitMQ's do; definitions with streams go out and come in without a word"""
    with scene() as (_, api, _, _):
        wish = {"max-age": "7D", "max-length-bytes": 5000000, "stream-max-segment-size-bytes": 200000,
                "initial-cluster-size": 3, "queue-leader-locator": "balanced", "stream-filter-size-bytes": 32}
        api.put("/policies/%2F/keep", {"pattern": "^log$", "apply-to": "streams", "definition": wish})
        api.put("/operator-policies/%2F/top", {"pattern": ".*", "apply-to": "streams", "definition": {"max-length-bytes": 90000}})
        queue = api.get("/queues/%2F/log")
        assert [queue["policy"], queue["operator_policy"]] == ["keep", "top"], "policies of the log"
        assert queue["effective_policy_definition"] == {**wish, "max-length-bytes": 90000}, "what counts"
        kit.wait_for("what is too much goes", lambda: api.get("/queues/%2F/log")["first_offset"] > 0)
        for bad in ({"max-age": "7x"}, {"stream-max-segment-size-bytes": 3000000001}, {"stream-filter-size-bytes": 3},
                    {"member-placement-tag": "t" * 64}):
            api.put("/policies/%2F/bad", {"pattern": ".*", "apply-to": "streams", "definition": bad}, expect=400)
        for bad in ({"max-age": "7D"}, {"stream-max-segment-size-bytes": 100}):
            api.put("/operator-policies/%2F/bad", {"pattern": ".*", "apply-to": "streams", "definition": bad}, expect=400)
        api.put("/stream/super-streams/%2F/two", {"partitions": 2}, expect=204)
        before = api.get("/definitions")
        assert {found["name"]: found["arguments"]["x-queue-type"] for found in before["queues"]} == \
            {"log": "stream", "two-0": "stream", "two-1": "stream"}, "queues that go out"
        api.delete("/stream/super-streams/%2F/two")
        api.delete("/queues/%2F/log")
        api.delete("/policies/%2F/keep")
        api.post("/definitions", before, expect=204)
        after = api.get("/definitions")
        for kind in ("queues", "exchanges", "bindings", "policies"):
            def order(found: dict[str, typing.Any]) -> str:
                return str(sorted(found.items(), key=str))
            assert sorted(after[kind], key=order) == sorted(before[kind], key=order), kind


@pytest.mark.limit(90)
def test_rates_and_totals() -> None:
    """Deliveries and acks of a stream are summed over nodes and protocols, with rates; what it retains is no backlog"""
    with scene() as (cluster, api, _, reader), kit.connected(cluster.nodes[0]) as connection:
        reader.subscribe(1, "log", 0)
        read(reader, 300)
        connection.call(1, "basic.qos", prefetch_count=10)
        connection.call(1, "basic.consume", queue="log", arguments={"x-stream-offset": 290})
        connection.ack(1, [connection.poll(kit.PATIENCE) for _ in range(10)][-1].fields["delivery_tag"], multiple=True)
        connection.flush()

        def counts(path: str) -> list[int]:
            return [api.get(path)["message_stats"][key] for key in ("deliver_no_ack", "deliver", "deliver_get", "ack")]
        kit.wait_for("the stream's counters", lambda: counts("/queues/%2F/log") == [300, 10, 310, 10])
        assert counts("/vhosts/%2F") == [300, 10, 310, 10], "the vhost's counters"
        kit.wait_for("an ack rate", lambda: api.get("/queues/%2F/log")["message_stats"]["ack_details"]["rate"] > 0)

        def sampled() -> bool:
            return any(one["sample"] for one in api.get("/queues/%2F/log?lengths_age=10&lengths_incr=1")["messages_details"]["samples"][1:])
        kit.wait_for("a sample of the stream's length", sampled)
        for node in cluster.nodes:
            totals = Api(node).get("/overview?lengths_age=10&lengths_incr=1")["queue_totals"]
            vhost = Api(node).get("/vhosts/%2F?lengths_age=10&lengths_incr=1")
            for total in (totals, vhost):
                samples = {one["sample"] for one in total["messages_ready_details"]["samples"]}
                assert samples | {total["messages_ready"], total["messages"]} == {0}, "the backlog and its samples"
