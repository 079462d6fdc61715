"""Messages that cannot go on are parked, can be read only by the readers of their source, and are sent on."""

import collections
import json
import re
import subprocess

import pytest

import kit
import places
from auth_kit import PERMISSIONS, add_user
from ctl_kit import Ctl
from http_api import Api
from mqtt_kit import logged_in, mqtt_cluster
from program_kit import require_browser
from release_kit import binary_of, last_release

SMALL = {"cluster.groups": 2}
TO_DLX = {"x-dead-letter-exchange": "dlx"}
PEEK = {"count": 100, "ackmode": "ack_requeue_true", "encoding": "auto"}


def reject(connection, queue, bodies, requeue=False):
    kit.publish(connection, queue, bodies)
    for _ in bodies:
        connection.send(1, "basic.reject", delivery_tag=kit.get(connection, queue, no_ack=False).fields["delivery_tag"], requeue=requeue)
    connection.call(1, "basic.qos")


def length(node, queue, field="messages_ready"):
    return next((row.get(field) for row in Api(node).get("/queues") if row["name"] == queue), None)


def parked(node, queue, count):
    """Waits for so many messages, and returns the first one's headers."""
    kit.wait_for(f"{count} messages in {queue}", lambda: length(node, queue) == count)
    return json.loads(Api(node)("POST", f"/queues/%2F/{queue}/get", PEEK).body)[0]["properties"]["headers"]


def discarded(node):
    counts = collections.Counter()
    for reason, count in re.findall(r'^warren_messages_discarded_total{.*reason="(\w+)".*} (\d+)', node.get("/metrics")[1].decode(), re.M):
        counts[reason] += int(count)
    return +counts


def bind(connection, queue, exchange, key="", **arguments):
    kit.declare(connection, queue, arguments=arguments)
    connection.call(1, "queue.bind", queue=queue, exchange=exchange, routing_key=key)


def test_dead_letters():
    """Dead letters without a route are parked, survive a crash, and go on by themselves to a target that is bound late and full"""
    with kit.cluster(settings=SMALL) as cluster:
        node = cluster.nodes[0]
        with kit.connected(node) as connection:
            kit.declare(connection, "orders", arguments=TO_DLX)
            reject(connection, "orders", kit.numbered(30))
        headers = parked(node, "amq.dlq.orders", 30)
        assert {key: value for key, value in headers.items() if key.startswith("x-parked-")} == {
            "x-parked-reason": "unroutable", "x-parked-origin": "queue orders", "x-parked-resume": "route",
            "x-parked-destination": "exchange dlx with routing key orders"}
        kit.kill_and_start(cluster, *cluster.nodes)
        kit.wait_for("the metric", lambda: sum(kit.metric(each, "warren_messages_parked") for each in cluster.nodes) == 30)
        Ctl(node.http_port)("unpark_messages", code=65, says="30 in queue 'amq.dlq.orders'")
        with kit.connected(node) as connection:
            connection.call(1, "exchange.declare", exchange="dlx", type="fanout", durable=True)
            bind(connection, "dead", "dlx", **{"x-max-length": 5, "x-overflow": "reject-publish"})
            reject(connection, "orders", kit.numbered(10, "later"))
            messages = kit.consume(connection, "dead", 40, prefetch=2)
            assert sorted(kit.bodies_of(messages)) == sorted(kit.numbered(30) + kit.numbered(10, "later"))
            for message in messages:
                assert message.properties["headers"]["x-death"][0]["count"] == 1
                assert not any(key.startswith("x-parked-") for key in message.properties["headers"])
        kit.wait_for("the metric", lambda: not any(kit.metric(each, "warren_messages_parked") for each in cluster.nodes))
        assert not any(map(discarded, cluster.nodes))


def test_corrected_settings(node):
    """Parked dead letters follow a corrected policy by themselves, also with at-least-once and from the shared parking queue"""
    api, long_name = Api(node), "q" * 255

    def set_key(key, status):
        api.put("/policies/%2F/dead", {"pattern": "^q", "definition": {"dead-letter-exchange": "", "dead-letter-routing-key": key}}, status)

    set_key("mistyped", 201)
    with kit.connected(node) as connection:
        kit.declare(connection, "dead")
        for queue, arguments in ("q1", {}), ("q2", {"x-dead-letter-strategy": "at-least-once"}), (long_name, {}):
            kit.declare(connection, queue, arguments=arguments)
            reject(connection, queue, [queue.encode()])
        for queue in "amq.dlq.q1", "amq.dlq.q2", "amq.dlq-other":
            assert parked(node, queue, 1)["x-parked-reason"] == "unroutable"
        set_key("dead", 204)
        arrived = {(message.body, message.fields["routing_key"]) for message in kit.consume(connection, "dead", 3)}
        assert arrived == {(queue.encode(), "dead") for queue in ("q1", "q2", long_name)}


def test_commit_without_its_exchange(node):
    """The message is parked, and goes on by itself once the exchange is back and bound"""
    with kit.connected(node) as connection:
        connection.call(1, "exchange.declare", exchange="orders", type="fanout")
        kit.publish(connection, "", [b"order"], "orders", mandatory=False, headers={"x-half-message": "1"})
        connection.call(1, "exchange.delete", exchange="orders")
        kit.publish(connection, "", [b""], mandatory=False, headers={"x-half-commit": "1"})
        assert parked(node, "amq.dlq-exchange.orders", 1)["x-parked-reason"] == "no_exchange"
        connection.call(1, "exchange.declare", exchange="orders", type="fanout")
        bind(connection, "shipping", "orders")
        assert kit.bodies_of(kit.consume(connection, "shipping", 1)) == [b"order"]


def test_deduplication(node):
    """A queue drops a delayed or half message that is sent on if it has the key, but never a dead letter that returns to it"""
    with kit.connected(node) as connection:
        connection.call(1, "exchange.declare", exchange="later", type="x-delayed-message", arguments={"x-delayed-type": "fanout"})
        kit.declare(connection, "jobs", arguments={"x-message-deduplication": True, "x-cache-size": 100, "x-dead-letter-exchange": "later"})
        kit.publish(connection, "jobs", [b"rejected"], headers={"x-deduplication-header": "rejected"})
        connection.send(1, "basic.reject", delivery_tag=kit.get(connection, "jobs", no_ack=False).fields["delivery_tag"], requeue=False)
        kit.publish(connection, "", [b"delayed"] * 2, "later", headers={"x-delay": 1, "x-deduplication-header": "delayed"})
        kit.publish(connection, "", [b"half"], "later", mandatory=False,
                    headers={"x-half-message": "1", "x-half-check-after": 100, "x-deduplication-header": "half"})
        parked(node, "amq.dlq.jobs", 1)
        parked(node, "amq.dlq-exchange.later", 3)
        kit.publish(connection, "jobs", [b"half"], headers={"x-deduplication-header": "half"})
        connection.call(1, "queue.bind", queue="jobs", exchange="later")
        Ctl(node.http_port)("unpark_messages")
        for queue in "amq.dlq.jobs", "amq.dlq-exchange.later":
            kit.wait_for("their arrival", lambda: length(node, queue) == length(node, queue, "messages_dlx") == 0)
        bodies = [message.body for message in iter(lambda: kit.get(connection, "jobs"), None)]
        assert sorted(bodies) == [b"delayed", b"half", b"rejected"]


def test_a_bound_parking_queue_publishes_nothing(node):
    """Whoever may only read an exchange cannot publish its messages to it again through a parking queue"""
    with kit.connected(node) as connection:
        bind(connection, "payments", "amq.fanout")
        bind(connection, "amq.dlq-exchange.mine", "amq.fanout")
        kit.publish(connection, "", [b"payment"], "amq.fanout")
        Ctl(node.http_port)("unpark_messages", code=65, says="0 messages were sent on")


@pytest.mark.extended
def test_rolling_upgrade():
    """What has waited for a route under the last release is parked when the upgrade ends, and then goes on by itself"""
    with places.running_cluster(binary=binary_of(last_release.LATEST), settings=SMALL) as cluster, kit.explained(cluster):
        with kit.connected(cluster.nodes[0]) as connection:
            kit.declare(connection, "orders", arguments={**TO_DLX, "x-dead-letter-strategy": "at-least-once"})
            connection.call(1, "exchange.declare", exchange="dlx", type="fanout", durable=True)
            kit.publish(connection, "", [b"half"], "dlx", mandatory=False, headers={"x-half-message": "1"})
            connection.call(1, "exchange.delete", exchange="dlx")
            kit.publish(connection, "", [b""], mandatory=False, headers={"x-half-commit": "1"})
        cluster.binary = str(kit.binary())
        for node in cluster.nodes:
            with kit.connected(node) as connection:
                reject(connection, "orders", [node.name.encode()])
            assert length(node, "amq.dlq.orders") is None
            kit.restart(cluster, node)
        parked(node, "amq.dlq.orders", 3)
        parked(node, "amq.dlq-exchange.dlx", 1)
        with kit.connected(node) as connection:
            connection.call(1, "exchange.declare", exchange="dlx", type="fanout", durable=True)
            bind(connection, "dead", "dlx")
            assert set(kit.bodies_of(kit.consume(connection, "dead", 4))) == {b"half", *(each.name.encode() for each in cluster.nodes)}


def test_discarding_on_purpose(node):
    """A length limit of 0 on a parking queue discards what would be parked, as the upgrade notes say"""
    Api(node).put("/policies/%2F/discard", {"pattern": r"^amq\.dlq-exchange\.later$", "definition": {"max-length": 0}})
    with kit.connected(node) as connection:
        connection.call(1, "exchange.declare", exchange="later", type="x-delayed-message", arguments={"x-delayed-type": "fanout"})
        kit.publish(connection, "", kit.numbered(3), "later", headers={"x-delay": 1})
    kit.wait_for("the discards", lambda: discarded(node) == {"length_limit": 3})


def test_mqtt_session():
    """The queue of an MQTT session parks its dead letters, although it is marked as auto-delete"""
    with mqtt_cluster() as cluster:
        node = cluster.nodes[0]
        Api(node).put("/policies/%2F/dead", {"pattern": "^mqtt-", "definition": {"dead-letter-exchange": "dlx", "max-length": 0}})
        device = logged_in(node, "device", clean=False, version=4)
        device.subscribe("orders")
        device.close()
        kit.wait_for("the device is away", lambda: length(node, "mqtt-subscription-deviceqos1", "consumers") == 0)
        logged_in(node, "shop").publish("orders", b"order", qos=1)
        assert parked(node, "amq.dlq.mqtt-subscription-deviceqos1", 1)["x-parked-reason"] == "unroutable"


def test_limits_and_cycles():
    """A default delivery limit and a cycle park a message, and settings that somebody has made still discard it"""
    with kit.cluster(nodes=1, settings=SMALL) as cluster, kit.connected(cluster.nodes[0]) as connection:
        node = cluster.nodes[0]
        quorum = {"x-queue-type": "quorum", "x-rabbitmq-defaults": "4.2"}
        for queue, arguments in ("default", quorum), ("explicit", {**quorum, "x-delivery-limit": 20}):
            kit.declare(connection, queue, arguments=arguments)
            kit.publish(connection, queue, [b"poison"])
            while message := kit.get(connection, queue, no_ack=False):
                connection.send(1, "basic.reject", delivery_tag=message.fields["delivery_tag"], requeue=True)
        reject(connection, "default", [b"unwanted"])
        kit.declare(connection, "once", arguments={**TO_DLX, "x-dead-letter-strategy": "at-most-once"})
        reject(connection, "once", [b"unwanted"])
        kit.declare(connection, "loop", arguments={"x-message-ttl": 1, "x-dead-letter-exchange": ""})
        kit.publish(connection, "loop", [b"round"])
        assert parked(node, "amq.dlq.default", 1)["x-parked-reason"] == "delivery_limit"
        assert parked(node, "amq.dlq.loop", 1)["x-parked-reason"] == "cycle"
        kit.wait_for("the discards", lambda: discarded(node) == {"delivery_limit": 1, "rejected": 1, "unroutable": 1})

        Ctl(node.http_port)("unpark_messages", says="2 messages were sent on")
        message, = kit.consume(connection, "default", 1)
        assert (message.body, message.fields["routing_key"]) == (b"poison", "default")
        assert parked(node, "amq.dlq.loop", 1)["x-death"][0]["count"] == 2
        Ctl(node.http_port)("unpark_messages", "default", code=69, says="parking queue")


def test_delayed_and_half_messages():
    """They are parked with their exchange, whose readers alone can see them, and wait for an operator"""
    with kit.cluster(nodes=1, settings=SMALL) as cluster, kit.connected(cluster.nodes[0]) as connection:
        node, ctl = cluster.nodes[0], Ctl(cluster.nodes[0].http_port)
        connection.call(1, "exchange.declare", exchange="later", type="x-delayed-message", durable=True,
                        arguments={"x-delayed-type": "direct"})
        connection.call(1, "exchange.declare", exchange="orders", type="topic", durable=True)
        bind(connection, "shipping", "orders", "new")
        kit.publish(connection, "soon", [b"delayed"], "later", headers={"x-delay": 1}, expiration="3000")
        for name in "1", "2":
            kit.publish(connection, "new", [name.encode()], "orders", headers={"x-half-message": name, "x-half-check-after": 100})
        kit.publish(connection, "missing", [b"lost"], mandatory=False, headers={"x-half-message": "3"})
        kit.publish(connection, "", [b""], mandatory=False, headers={"x-half-commit": "3"})
        assert parked(node, "amq.dlq-exchange.later", 1)["x-parked-origin"] == "exchange later"
        assert parked(node, "amq.dlq-exchange.orders", 2)["x-parked-reason"] == "abandoned"
        assert parked(node, "amq.dlq-other", 1)["x-parked-origin"] == "queue missing"
        publisher = kit.Publisher(connection)
        publisher.send("", b"late", headers={"x-half-rollback": "1"})
        publisher.settle()
        assert publisher.nacked, "a rollback must not be confirmed while the message can still be sent on"

        for user, pattern in ("reader", "^orders$"), ("partial", "^orders$"), ("other", r"^amq\.|^later$"):
            add_user(Api(node), user, "guest", "policymaker", **dict.fromkeys(PERMISSIONS, pattern))
        Api(node).ensure("/topic-permissions/%2F/partial", {"exchange": "orders", "read": "^old$", "write": ".*"})
        for user, queue, is_allowed in (("reader", "-exchange.orders", True), ("partial", "-exchange.orders", False),
                                        ("other", "-exchange.orders", False), ("other", "-other", False)):
            api = Api(node, user, "guest")
            assert (api("POST", f"/queues/%2F/amq.dlq{queue}/get", PEEK).status == 200) == is_allowed, (user, queue)
            reply = api("POST", f"/queues/%2F/amq.dlq{queue}/actions", {"action": "unpark", "headers": {"none": 1}})
            assert (reply.status == 200) == is_allowed, (user, queue)

        ctl("unpark_messages", "--headers", '{"x-half-given-up": "2"}', says="1 messages were sent on")
        assert kit.bodies_of(kit.consume(connection, "shipping", 1)) == [b"2"]
        bind(connection, "reminders", "later", "soon")
        kit.declare(connection, "missing")
        ctl("unpark_messages", "amq.dlq-exchange.later", "amq.dlq-other", says="2 messages were sent on")
        assert kit.bodies_of(kit.consume(connection, "reminders", 1) + kit.consume(connection, "missing", 1)) == [b"delayed", b"lost"]
        assert not discarded(node)


def test_only_the_source_waits_at_the_bound():
    """A full parking queue stops the deliveries of its source, but of no other queue, until it has space again"""
    with kit.cluster(nodes=1, settings={"cluster.groups": 1}) as cluster, kit.connected(cluster.nodes[0]) as connection:
        node, count = cluster.nodes[0], 9000
        kit.declare(connection, "amq.dlq.orders", arguments={"x-max-length": 10, "x-overflow": "reject-publish"})
        kit.declare(connection, "orders", arguments=TO_DLX)
        kit.publish(connection, "orders", kit.numbered(count))
        with kit.connected(node) as worker:
            worker.call(1, "basic.qos", prefetch_count=100)
            worker.call(1, "basic.consume", queue="orders")
            while event := worker.poll(kit.seconds(2)):
                worker.send(1, "basic.reject", delivery_tag=event.fields["delivery_tag"], requeue=False)
        kit.wait_for("the source waits", lambda: length(node, "orders", "messages_dlx") >= 4096 and length(node, "orders"))
        assert kit.get(connection, "orders", no_ack=False) is None
        kit.declare(connection, "invoices", arguments=TO_DLX)
        reject(connection, "invoices", kit.numbered(3))
        parked(node, "amq.dlq.invoices", 3)

        connection.call(1, "queue.delete", queue="amq.dlq.orders")
        kit.wait_for("the source continues", lambda: kit.get(connection, "orders", no_ack=False))
        kit.wait_for("the rest is parked", lambda: length(node, "orders", "messages_dlx") == 0)
        assert discarded(node) == {"queue_deleted": 10}


@pytest.mark.parametrize("parking", ["amq.dlq.orders", "amq.dlq-exchange.later"])
def test_at_the_limit_of_queues(node, parking):
    """A metric shows that a message waits for its parking queue, until the limit is raised"""
    with kit.connected(node) as connection:
        kit.declare(connection, "orders", arguments=TO_DLX)
        connection.call(1, "exchange.declare", exchange="later", type="x-delayed-message", arguments={"x-delayed-type": "fanout"})
        Api(node).ensure("/vhost-limits/%2F/max-queues", {"value": 1})
        assert not kit.metric(node, "warren_parking_blocked")
        if parking == "amq.dlq.orders":
            reject(connection, "orders", [b"waits"])
        else:
            kit.publish(connection, "", [b"waits"], "later", headers={"x-delay": 1})
        kit.wait_for("the metric", lambda: kit.metric(node, "warren_parking_blocked") == 1)
        Api(node).ensure("/vhost-limits/%2F/max-queues", {"value": 2})
        parked(node, parking, 1)
        kit.wait_for("the end of the alert", lambda: not kit.metric(node, "warren_parking_blocked"))


def test_the_page_sends_them_on():
    """One button sends all messages of a parking queue on"""
    require_browser()
    with kit.cluster(nodes=1, settings=SMALL) as cluster, kit.connected(cluster.nodes[0]) as connection:
        node = cluster.nodes[0]
        connection.call(1, "exchange.declare", exchange="later", type="x-delayed-message", durable=True,
                        arguments={"x-delayed-type": "fanout"})
        kit.publish(connection, "", kit.numbered(3), "later", headers={"x-delay": 1})
        parked(node, "amq.dlq-exchange.later", 3)
        bind(connection, "reminders", "later")
        command = ["/usr/bin/python3", kit.HERE / "clients" / "page_parking.py", f"http://127.0.0.1:{node.http_port}"]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stderr[-4000:]
        assert sorted(kit.bodies_of(kit.consume(connection, "reminders", 3))) == kit.numbered(3)
