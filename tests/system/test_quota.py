"""The storage quota of a vhost."""

import concurrent.futures
import contextlib
import time
import typing

import pytest

import kit
import mqtt_client
import mqtt_kit
from amqp10_codec import Described
from ctl_kit import Tools
from http_api import Api
from protocol_clients import PROTOCOLS, Amqp091, Amqp10, Stomp
from protocol_kit import serving
from queue_kit import fill, ready
from resource_kit import QUOTA_PATH, quota, set_quota, wait_for_quota

BODY = bytes(50_000)


def test_blocks_one_vhost() -> None:
    """A full vhost's publishers wait on every node, also after a failover, while its consumers and other vhosts continue"""
    with kit.cluster(settings={"shards": 2}) as cluster:
        first, second, third = cluster.nodes
        api = Api(first)
        api.put("/vhosts/other")
        with kit.connected(first) as connection:
            queues = [kit.queue_led_by(cluster, connection, name, [node])[0] for name, node in (("a", first), ("b", third))]
            for queue in queues:
                kit.publish(connection, queue, [BODY] * 2)
        set_quota(first, 3 * len(BODY))
        wait_for_quota(*cluster.nodes)
        kit.wait_for("the queue's shard has the reports too",
                     lambda: api.get(f"/queues/%2F/{queues[0]}")["vhost_storage_quota"]["reached"])
        kit.wait_for("explain names the quota",
                     lambda: "Its publishers are blocked" in Tools(cluster).run("warrenctl", "explain", "queue", queues[0]))
        with kit.connected(second) as publisher, kit.connected(second, vhost="other") as other, kit.connected(first) as consumer:
            books = kit.Publisher(publisher)
            books.send(queues[0], b"waits")
            kit.wait_for("connection.blocked", lambda: publisher.poll(0.05) or publisher.blocked)
            kit.kill(third)
            fill(other, "free", [BODY] * 5)
            assert publisher.poll(1) is None and publisher.blocked
            assert kit.bodies_of(kit.consume(consumer, queues[1], 2)) == [BODY] * 2
            books.settle()
            assert books.confirmed == [b"waits"]


def test_every_protocol_waits() -> None:
    """A publish over any protocol waits until the quota is cleared"""
    for protocol in PROTOCOLS:
        with concurrent.futures.ThreadPoolExecutor() as pool, serving(protocol) as (_, node):
            client = protocol(node)
            client.publish(BODY)
            set_quota(node, len(BODY))
            wait_for_quota(node)
            Api(node).get("/connections")   # The shard has now written what it tells blocked clients.
            waiting = pool.submit(client.publish, b"waits")
            assert not concurrent.futures.wait([waiting], 0.3).done, protocol.__name__
            Api(node).delete(QUOTA_PATH)
            waiting.result(kit.PATIENCE)


def test_every_kind_of_message_counts() -> None:
    """Headers, replay copies, and delayed, half, recent and retained messages count, also after a restart"""
    with serving(PROTOCOLS[0]) as (cluster, node):
        set_quota(node, 10**9)
        Api(node).put("/policies/%2F/replay", {"pattern": "^kept$", "definition": {"replay-age": "1h", "max-length": 0}})
        with kit.connected(node) as connection:
            kit.declare(connection, "kept")
            connection.call(1, "exchange.declare", exchange="later", type="x-delayed-message", durable=True,
                            arguments={"x-delayed-type": "direct"})
            connection.call(1, "exchange.declare", exchange="recent", type="x-recent-history", durable=True)
            connection.call(1, "queue.bind", queue="kept", exchange="recent")
            kit.publish(connection, "target", [b""], headers={"large": "x" * len(BODY)})
            kit.publish(connection, "target", [BODY], exchange="later", headers={"x-delay": 3_600_000})
            kit.publish(connection, "target", [BODY], exchange="recent")
            kit.publish(connection, "target", [BODY], headers={"x-half-message": "order"})
        device = mqtt_client.Connection(*node.mqtt)
        device.log_in()
        device.publish("state", BODY, retain=True)
        device.close()
        kit.wait_for("all six are counted", lambda: quota(node).get("used_bytes", 0) // len(BODY) == 6)
        kit.restart(cluster, node)
        kit.wait_for("all six are counted again", lambda: quota(node).get("used_bytes", 0) // len(BODY) == 6)


def test_a_tenant_cannot_lift_it(node: typing.Any) -> None:
    """A policymaker can neither change the quota nor publish over HTTP, and dead letters still move"""
    api, tenant = Api(node), Api(node, "tenant", "secret")
    api.put("/users/tenant", {"password": "secret", "tags": "policymaker"})
    api.put("/permissions/%2F/tenant", {"configure": ".*", "write": ".*", "read": ".*"})
    with kit.connected(node) as connection:
        kit.declare(connection, "dead")
        fill(connection, "work", [BODY], arguments={"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"})
        set_quota(node, 1)
        wait_for_quota(node)
        parameter = {"component": "vhost-limits", "name": "limits", "vhost": "/", "value": {"max-storage-bytes": -1}}
        tenant("PUT", QUOTA_PATH, {"value": -1})
        tenant("DELETE", QUOTA_PATH)
        tenant("PUT", "/parameters/vhost-limits/%2F/limits", parameter)
        tenant("POST", "/definitions/%2F", {"parameters": [parameter]})
        assert api.get("/vhost-limits")[0]["value"] == {"max-storage-bytes": 1}
        reply = tenant("POST", "/exchanges/%2F/amq.default/publish",
                       {"routing_key": "work", "payload": "", "payload_encoding": "string", "properties": {}})
        assert reply.status == 503 and "storage quota" in reply.json["reason"]
        job, = kit.consume(connection, "work", 1, ack=False)
        connection.send(1, "basic.reject", delivery_tag=job.fields["delivery_tag"], requeue=False)
        assert kit.bodies_of(kit.consume(connection, "dead", 1)) == [BODY]


def test_half_message_outlasts_it(node: typing.Any) -> None:
    """A half message is not abandoned while the quota may block the connection that commits it"""
    with kit.connected(node) as connection:
        kit.declare(connection, "orders")
        kit.declare(connection, "checks")
        set_quota(node, 1)
        headers = {"x-half-message": "order", "x-half-check-queue": "checks", "x-half-check-after": 2000, "x-half-checks": 1}
        kit.publish(connection, "orders", [BODY], headers=headers)
        wait_for_quota(node)
        time.sleep(5)   # Without the quota, the message would be abandoned after 4 s.
        Api(node).delete(QUOTA_PATH)
        kit.publish(connection, "", [b""], headers={"x-half-commit": "order"})
        assert kit.bodies_of(kit.consume(connection, "orders", 1)) == [BODY]


def test_half_messages_can_be_decided(node: typing.Any) -> None:
    """Commits and rollbacks pass the quota, which the log and the metrics show"""
    with kit.connected(node) as connection:
        kit.declare(connection, "orders")
        for order in "ab":
            kit.publish(connection, "orders", [BODY], headers={"x-half-message": order})
        set_quota(node, 1)
        wait_for_quota(node)
        assert kit.metric(node, 'warren_vhost_storage_limit_bytes{vhost="/"}') == 1
        assert kit.metric(node, 'warren_vhost_storage_used_bytes{vhost="/"}') >= len(BODY)
        kit.wait_for_log(node, 'quota_reached vhost="/"')
        kit.publish(connection, "", [b""], headers={"x-half-commit": "a"})
        kit.publish(connection, "", [b""], headers={"x-half-rollback": "b"})
        kit.Publisher(connection).send("orders", b"")
        kit.wait_for("another empty message is blocked", lambda: connection.poll(0.05) or connection.blocked)
        with kit.connected(node) as consumer:
            for body in BODY, b"":
                assert kit.wait_for("a message", lambda: kit.get(consumer, "orders")).body == body


def test_nothing_multiplies_far_above_it() -> None:
    """Far above the quota, wills are refused, and loops that copy a dead letter wait without losing it"""
    def reject(queue: str) -> None:
        message = kit.wait_for(f"a message in {queue}", lambda: kit.get(connection, queue, no_ack=False))
        connection.send(1, "basic.reject", delivery_tag=message.fields["delivery_tag"], requeue=False)

    with serving(PROTOCOLS[0]) as (_, node), kit.connected(node) as connection:
        Api(node).put("/policies/%2F/replay", {"pattern": "^kept$", "definition": {"replay-age": "1h"}})
        for queue, exchange in ("plain", ""), ("kept", ""), ("fanned", "amq.fanout"):
            fill(connection, queue, [BODY], arguments={"x-dead-letter-exchange": exchange})
        for queue in "fanned", "target":
            connection.call(1, "queue.bind", queue=queue, exchange="amq.fanout")
        reject("fanned")
        kit.wait_for("the first dead letter", lambda: all(ready(connection, queue) for queue in ("fanned", "target")))
        kit.publish(connection, "target", [BODY] * 25)
        set_quota(node, 1)
        kit.wait_for("all is counted", lambda: quota(node).get("used_bytes", 0) > 25 * len(BODY))
        with pytest.raises(kit.amqp.Closed):
            mqtt_kit.logged_in(node, will=mqtt_kit.will_for("gone"))
        mqtt_kit.logged_in(node).close()
        for queue in ["kept", "kept", "fanned"] + ["plain"] * 5:
            reject(queue)
        assert Api(node)("POST", "/queues/%2F/target/actions", {"action": "move", "to": "kept"}).json["moved"] == 0
        assert not kit.get(connection, "kept") and not kit.get(connection, "fanned")
        connection.call(1, "queue.purge", queue="target")
        for queue in "kept", "fanned":
            assert kit.bodies_of(kit.consume(connection, queue, 1)) == [BODY]


def test_no_copies_far_above_it() -> None:
    """Far above the quota, new bindings get no history and deliveries are not traced, until there is room again"""
    def count_copies(key: str) -> int:
        connection.call(1, "queue.bind", queue="copies", exchange="recent", routing_key=key)
        assert kit.get(connection, "full")
        return int(ready(connection, "copies"))

    with serving(PROTOCOLS[0]) as (_, node), kit.connected(node) as connection:
        Api(node).put("/vhosts/%2F", {"tracing": True}, expect=204)
        connection.call(1, "exchange.declare", exchange="recent", type="x-recent-history")
        for queue in "full", "copies":
            kit.declare(connection, queue)
        connection.call(1, "queue.bind", queue="copies", exchange="amq.rabbitmq.trace", routing_key="deliver.full")
        connection.call(1, "queue.bind", queue="target", exchange="recent")
        kit.publish(connection, "", [b"past"], exchange="recent")
        kit.publish(connection, "full", [BODY] * 30)
        set_quota(node, 1)
        kit.wait_for("all is counted", lambda: quota(node).get("used_bytes", 0) >= 30 * len(BODY))
        assert [count_copies(key) for key in "abc"] == [0, 0, 0]
        set_quota(node, 10**9)
        kit.publish(connection, "full", [b"unblocked"])
        count_copies("d")
        assert set(kit.bodies_of(kit.consume(connection, "copies", 2))) == {b"past", BODY}


COPIES = [f"copy.{at}" for at in range(12)]
BURST = [b"%05d" % at * 4000 for at in range(40)]   # In all queues, this is almost ten times the quota.


@contextlib.contextmanager
def fanning_out(protocol: typing.Any = Amqp091) -> typing.Iterator[typing.Any]:
    with serving(protocol, **{"shards": 1, "cluster.groups": 2}) as (cluster, node), kit.connected(node) as connection:
        set_quota(node, 10**6)
        for queue in COPIES:
            kit.declare(connection, queue)
            connection.call(1, "queue.bind", queue=queue, exchange="amq.fanout")
        yield cluster.nodes[0], connection


@pytest.mark.parametrize("source", ("dead_letters", "history"))
def test_a_burst_of_copies_waits(source: str) -> None:
    """Copies for many queues stop near twice the quota, and each queue's consumer still gets all of them in order"""
    with fanning_out() as (node, connection):
        kit.declare(connection, "work", arguments={"x-dead-letter-exchange": "amq.fanout"})
        if source == "history":
            connection.call(1, "exchange.declare", exchange="recent", type="x-recent-history",
                            arguments={"x-recent-history-length": len(BURST)})
            kit.declare(connection, "sink", arguments={"x-max-length": 0})
            connection.call(1, "queue.bind", queue="sink", exchange="recent")
            kit.publish(connection, "", BURST, exchange="recent")
            connection.call(1, "exchange.bind", source="recent", destination="amq.fanout")
        else:
            kit.publish(connection, "work", BURST)
            Api(node).put("/policies/%2F/empty", {"pattern": "^work$", "definition": {"max-length": 0}})
        kit.wait_for("copies in all queues", lambda: all(ready(connection, queue) for queue in COPIES))
        wait_for_quota(node)
        with kit.connected(node) as consumer:
            consumer.call(1, "basic.consume", queue=COPIES[0], no_ack=True)
            assert [consumer.poll(kit.PATIENCE).body for _ in BURST] == BURST
        assert sum(ready(connection, queue) for queue in COPIES) * len(BURST[0]) < 3 * 10**6
        Api(node).delete(QUOTA_PATH)
        for queue in COPIES[1:]:
            assert kit.bodies_of(kit.consume(connection, queue, len(BURST))) == BURST


@pytest.mark.parametrize("kind", ("x-delayed-message", "x-recent-history"))
def test_a_burst_of_copies_for_exchanges_waits(kind: str) -> None:
    """Dead letters that many exchanges store stop near twice the quota, and none is lost"""
    with fanning_out() as (node, connection):
        connection.call(1, "exchange.declare", exchange="dead", type="fanout")
        for name in COPIES:
            connection.call(1, "exchange.declare", exchange=name, type=kind,
                            arguments={"x-delayed-type": "fanout", "x-recent-history-length": len(BURST)})
            connection.call(1, "exchange.bind", source="dead", destination=name)
        kit.declare(connection, "sink", arguments={"x-max-length": 0})
        connection.call(1, "queue.bind", queue="sink", exchange=COPIES[0])
        kit.declare(connection, "work", arguments={"x-dead-letter-exchange": "dead"})
        kit.publish(connection, "work", BURST, headers={"x-delay": 3_600_000})
        Api(node).put("/policies/%2F/empty", {"pattern": "^work$", "definition": {"max-length": 0}})
        kit.wait_for("the first copies", lambda: quota(node)["used_bytes"] > 2 * 10**6)
        assert quota(node)["used_bytes"] < 5 * 10**6
        set_quota(node, 10**9)
        kit.wait_for("all copies", lambda: quota(node)["used_bytes"] >= len(COPIES) * len(BURST) * len(BURST[0]))


@pytest.mark.parametrize("version", ("0-9-1", "1.0"))
def test_open_transactions_wait_at_their_commit(version: str) -> None:
    """Transactions that are committed together stop near twice the quota, and complete when there is room"""
    bodies = [BODY] * 15

    def open_transaction() -> typing.Callable[[], typing.Any]:
        if version == "1.0":
            client = Amqp10(node)
            client.TARGET = Described(client.TARGET.code, [f"/queues/{COPIES[0]}"])
            transaction = client.control(client.DECLARE).field(0)
            for body in bodies:
                client.publish(body, Described(client.TRANSACTIONAL_STATE, [transaction]))
            client.control(client.DECLARE)
            return lambda: client.control(client.DISCHARGE, transaction)
        publisher = stack.enter_context(kit.connected(node))
        publisher.call(1, "tx.select")
        for body in bodies:
            publisher.publish(1, "", COPIES[0], body)
        publisher.call(1, "tx.select")
        return lambda: publisher.call(1, "tx.commit")

    with fanning_out() as (node, connection), contextlib.ExitStack() as stack:
        commits = [open_transaction() for _ in range(12)]
        with concurrent.futures.ThreadPoolExecutor(len(commits)) as pool:
            results = [pool.submit(commit) for commit in commits]
            kit.wait_for("twice the quota", lambda: quota(node)["used_bytes"] > 2 * 10**6)
            kit.wait_for("each commit has ended or is blocked", lambda: sum(result.done() for result in results) +
                         [c["state"] for c in Api(node).get("/connections")].count("blocked") >= len(results))
            stored = ready(connection, COPIES[0])
            Api(node).delete(QUOTA_PATH)
            for result in results:
                result.result()
        assert stored * len(BODY) < 4 * 10**6
        assert ready(connection, COPIES[0]) == len(commits) * len(bodies)


@pytest.mark.parametrize("version", ("0-9-1", "1.0", "STOMP"))
def test_a_commit_above_the_whole_quota(version: str) -> None:
    """It is refused, and none of its copies is stored"""
    with fanning_out(Stomp) as (node, connection):
        if version == "0-9-1":
            with kit.connected(node) as publisher:
                publisher.call(1, "tx.select")
                for body in BURST:
                    publisher.publish(1, "amq.fanout", "", body)
                with pytest.raises(kit.amqp.ChannelClosed, match="storage quota"):
                    publisher.call(1, "tx.commit")
        elif version == "1.0":
            client = Amqp10(node)
            client.TARGET = Described(client.TARGET.code, ["/exchanges/amq.fanout"])
            transaction = client.control(client.DECLARE).field(0)
            for body in BURST:
                client.publish(body, Described(client.TRANSACTIONAL_STATE, [transaction]))
            with pytest.raises(kit.amqp.Closed, match="rolled back.*storage quota"):
                client.control(client.DISCHARGE, transaction)
        else:
            stomp = Stomp(node).connection
            stomp.send("BEGIN", {"transaction": "t"})
            for body in BURST:
                stomp.send("SEND", {"destination": "/exchange/amq.fanout", "transaction": "t"}, body)
            with pytest.raises(kit.amqp.Closed, match="storage quota"):
                stomp.call("COMMIT", {"transaction": "t"})
        assert {ready(connection, queue) for queue in COPIES} == {0}


def test_shovels(node: typing.Any) -> None:
    """A shovel into a full vhost waits until another shovel has emptied it"""
    def shovel(queue: str, source: str, target: str) -> None:
        api.put(f"/parameters/shovel/other/{queue}",
                {"value": {"src-uri": f"amqp:///{source}", "src-queue": queue, "dest-uri": f"amqp:///{target}", "dest-queue": queue}})

    api = Api(node)
    api.put("/vhosts/other")
    with kit.connected(node) as full, kit.connected(node, vhost="other") as other:
        for connection in full, other:
            kit.declare(connection, "in")
            kit.declare(connection, "out")
        kit.publish(full, "out", [BODY])
        kit.publish(other, "in", [b"waits"])
        set_quota(node, len(BODY))
        wait_for_quota(node)
        full.call(1, "basic.consume", queue="in", no_ack=True)
        shovel("in", "other", "%2F")
        kit.wait_for("the shovel has the message", lambda: api.get("/queues/other/in").get("messages_ready") == 0)
        assert full.poll(0.3) is None
        shovel("out", "%2F", "other")
        assert kit.bodies_of(kit.consume(other, "out", 1)) == [BODY]
        assert full.poll(kit.PATIENCE).body == b"waits"
