"""What users of ActiveMQ rely on: a default for failing messages, its conventions, and the steps of a move."""

import contextlib
import json
import re
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

import kit
import amqp
from auth_kit import PERMISSIONS, add_user
from backup_kit import ctl
from http_api import Api
from ports import free_base_port
from program_kit import SCRIPTS, run_proton_activemq as run_proton
from queue_kit import set_policy
from stomp_client import Connection
from stomp_kit import logged_in, stomp_cluster

ACTIVEMQ = Path("/usr/share/activemq/lib")
JAVA = ["java", "-XX:TieredStopAtLevel=1", "-Xmx256m", "-Dactivemq.idgenerator.hostname=localhost", "-cp", f"{ACTIVEMQ}/*"]
DOCS = Path(__file__).resolve().parents[2] / "docs"
SMALL = {"cluster.groups": 2}


def wait_for_dead_letters(node: Any, expected: dict[str, int]) -> None:
    def dead_letters() -> dict[str, int]:
        return {queue["name"].removeprefix("amq.dlq."): queue.get("messages") for queue in Api(node).get("/queues")
                if queue["name"].startswith("amq.dlq.")}
    kit.wait_for(f"the dead letters {expected}", lambda: dead_letters() == expected)


@pytest.mark.limit(300)
def test_failing_messages() -> None:
    """A message of a new JMS queue or durable subscription is tried seven times and then kept, unless a policy says otherwise"""
    with kit.cluster(nodes=1, settings=SMALL) as cluster, kit.connected(cluster.nodes[0]) as connection:
        node = cluster.nodes[0]
        for name in "older", "adopted", "dead":
            connection.call(1, "queue.declare", queue=name, durable=True, arguments={"x-jms": True})
        for name, definition in {"adopted": {"jms-dead-letters": True}, "off": {"jms-dead-letters": False}, "twice": {"delivery-limit": 1},
                                 "endless": {"delivery-limit": -1}, "short": {"max-length": 1},
                                 "elsewhere": {"dead-letter-exchange": "", "dead-letter-routing-key": "dead", "delivery-limit": 2},
                                 "unrouted": {"dead-letter-exchange": "amq.direct"}}.items():
            set_policy(node, f"{name}.*", definition, name)
        run_proton(node, "failing_messages", "policies", "missing_dead_letter_queue")
        kit.wait_for("the length limit discards", lambda: Api(node).get("/queues/%2F/short").get("messages_dlx") == 0 and
                     Api(node).get("/queues/%2F/short").get("messages") == 1)
        wait_for_dead_letters(node, dict.fromkeys(["orders", "durable-subscription:ann:all", "given-up", "older", "adopted", "twice"], 1))
        assert len(kit.consume(connection, "dead", 1)) == 1
        for name in "orders", "adopted", "older", "off", "unrouted", "amq.dlq.orders":
            moves = f"moves to queue 'amq.dlq.{name}'" in ctl(node, "explain", "queue", name)
            assert moves == (name in ("orders", "adopted", "older")), name
        assert "JMS queues: a message that is rejected or keeps failing moves" in ctl(node, "explain", "queue", "twice")
        endless = ctl(node, "explain", "queue", "endless")
        assert "there is no limit on redeliveries" in endless and "JMS queues: a message that is rejected moves" in endless
        connection.call(1, "queue.declare", queue="twice-or-more", durable=True, arguments={"x-delivery-limit": 5})
        assert all(f"at most {limit} times" in ctl(node, "explain", "queue", "twice-or-more") for limit in (1, 5))
        for name in "orders", "amq.dlq.orders":
            connection.call(1, "queue.declare", queue=name, durable=True)
        definitions = Api(node).get("/definitions")
        connection.call(1, "queue.delete", queue="amq.dlq.twice")
        assert Api(node)("POST", "/definitions", definitions).status in (200, 201, 204)
        connection.call(1, "queue.declare", queue="amq.dlq.twice", passive=True)


def test_short_outage() -> None:
    """A listener that fails every message for three seconds loses none, and gets them in order"""
    with kit.cluster(nodes=1, settings=SMALL) as cluster:
        run_proton(cluster.nodes[0], "short_outage")


def test_lost_consumers_and_expiry() -> None:
    """Lost consumers cost only their oldest message, and neither its expiry nor a client that gives up deletes a dead letter"""
    with kit.cluster(nodes=1, settings=SMALL) as cluster, kit.connected(cluster.nodes[0]) as connection:
        node = cluster.nodes[0]
        kit.declare(connection, "orders", arguments={"x-jms-dead-letters": True})
        kit.publish(connection, "orders", kit.numbered(20))
        for _ in range(7):
            crashing = kit.connect(node)
            assert [one.body for one in kit.consume(crashing, "orders", 20, ack=False)] == kit.numbered(20)
            crashing.abort()
        healthy = kit.consume(connection, "orders", 19)
        assert [(one.body, one.properties["headers"]["x-delivery-count"]) for one in healthy] == [(one, 1) for one in kit.numbered(20)[1:]]
        run_proton(node, "expired_dead_letters")
        kit.wait_for("the client's outcomes", lambda: Api(node).get("/queues/%2F/amq.dlq.expired").get("messages_delayed") == 3)
        wait_for_dead_letters(node, {"orders": 1, "expired": 3})


def test_limits_for_all_queues() -> None:
    """A policy that limits all queues and deletes unused ones spares the dead letters"""
    with kit.cluster(nodes=1, settings=SMALL) as cluster, kit.connected(cluster.nodes[0]) as connection:
        node = cluster.nodes[0]
        Api(node).ensure("/policies/%2F/all", {"pattern": ".*", "definition": {"expires": 200, "message-ttl": 1, "max-length": 0}})
        Api(node).ensure("/policies/%2F/exempt", {"pattern": "^orders$", "priority": 1, "definition": {"max-length": 9}})
        run_proton(node, "reject_one")
        wait_for_dead_letters(node, {"orders": 1})
        Api(node).delete("/policies/%2F/exempt")
        for name in "later", "last":
            kit.declare(connection, name)
            kit.wait_for("the other queues expire", lambda: {queue["name"] for queue in Api(node).get("/queues")} <= {"amq.dlq.orders"})
        assert Api(node).get("/queues/%2F/amq.dlq.orders")["effective_policy_definition"] == {}
        assert len(kit.consume(connection, "amq.dlq.orders", 1)) == 1


def test_dead_letter_queue() -> None:
    """A dead-letter queue has the permissions of its queue, outlives it, and is declared again or waited for"""
    with kit.cluster(nodes=1, settings=SMALL) as cluster, kit.connected(cluster.nodes[0]) as connection:
        node = cluster.nodes[0]
        add_user(Api(node), "owner", "guest", "policymaker", **dict.fromkeys(PERMISSIONS, "^orders$"))
        add_user(Api(node), "other", "guest", "policymaker", **dict.fromkeys(PERMISSIONS, r"^amq\.|(?i).*\.DLQ"))
        reply = Api(node, "other", "guest")("PUT", "/policies/%2F/divert", {"pattern": r"^amq\.", "apply-to": "queues", "definition": {
            "message-ttl": 600000, "delivery-limit": 0, "dead-letter-exchange": "amq.fanout"}})
        assert reply.status == 201, reply.body
        Api(node).ensure("/vhost-limits/%2F/max-queues", {"value": 1})
        run_proton(node, "reject_one")
        kit.wait_for("the dead letter waits", lambda: Api(node).get("/queues/%2F/orders").get("messages_dlx") == 1)
        Api(node).ensure("/vhost-limits/%2F/max-queues", {"value": 9})
        wait_for_dead_letters(node, {"orders": 1})

        connection.call(1, "queue.declare", queue="diverted", durable=True)
        connection.call(1, "queue.bind", queue="diverted", exchange="amq.fanout")
        message = connection.call(1, "basic.get", "basic.get-ok", queue="amq.dlq.orders")
        connection.send(1, "basic.reject", delivery_tag=message.fields["delivery_tag"], requeue=False)
        connection.call(1, "basic.qos")
        wait_for_dead_letters(node, {"orders": 0})
        connection.call(1, "queue.delete", queue="amq.dlq.orders")
        run_proton(node, "reject_one")
        connection.call(1, "queue.delete", queue="orders")
        wait_for_dead_letters(node, {"orders": 1})
        assert connection.call(1, "queue.declare", queue="diverted", passive=True).fields["message_count"] == 0

        peek = {"count": 1, "ackmode": "ack_requeue_true", "encoding": "auto"}
        other, owner = Api(node, "other", "guest"), Api(node, "owner", "guest")
        assert other("POST", "/queues/%2F/amq.dlq.orders/get", peek).status in (401, 403)
        assert other("PUT", "/queues/%2F/amq.dlq.invoices", {"durable": True}).status in (401, 403)
        for _ in range(3):
            kit.wait_for("the policy's delivery limit spares the dead letter",
                         lambda: json.loads(owner("POST", "/queues/%2F/amq.dlq.orders/get", peek).body))
        with pytest.raises(amqp.ChannelClosed):
            connection.call(1, "queue.declare", queue="amq.dlq.", durable=True)


def test_jms_conventions() -> None:
    """JMS clients get virtual topics, wildcards, lists and scheduled delays within their permissions, and the rest is refused"""
    with kit.cluster(nodes=1, settings=SMALL) as cluster:
        node = cluster.nodes[0]
        add_user(Api(node), "limited", "guest", "policymaker", **dict.fromkeys(PERMISSIONS, r"open|^amq\."))
        Api(node).ensure("/topic-permissions/%2F/limited", {"exchange": "amq.topic", "write": "open", "read": "open"})
        run_proton(node, "unsupported", "virtual_topics", "wildcards", "composites", "literal_names", "scheduler", "permissions",
                   "literal_topics", "scheduled_expiry", "exclusive_consumers")
        Api(node).ensure("/queues/%2F/Consumer.E.VirtualTopic.early", {"durable": True})
        assert Api(node, "limited", "guest")("PUT", "/queues/%2F/Consumer.F-open.VirtualTopic.early", {"durable": True}).status == 201
        Api(node).ensure("/policies/%2F/parts",
                         {"pattern": "^(durable-subscription:)?part", "definition": {"dead-letter-exchange": "amq.direct"}})
        run_proton(node, "declared_virtual_topics", "composite_dead_letters")


def test_scheduled_for_nobody() -> None:
    """A scheduled message waits for its time although its topic has no subscriber yet"""
    with stomp_cluster() as cluster:
        node = cluster.nodes[0]
        run_proton(node, "later_subscriber", "schedule_for_nobody")
        logged_in(node).call("SEND", {"destination": "/topic/nobody-yet", "AMQ_SCHEDULED_DELAY": 3600000})
        kit.wait_for("the messages wait", lambda: Api(node).get("/exchanges/%2F/amq.topic").get("messages_delayed") == 3)


def collect(client: Any, count: int) -> dict[str, list[bytes]]:
    received: dict[str, list[bytes]] = {}
    for frame in (client.next() for _ in range(count)):
        assert "AMQ_SCHEDULED_DELAY" not in frame.headers
        received.setdefault(frame.headers["subscription"], []).append(frame.body)
    return {name: sorted(texts) for name, texts in received.items()}


def check_stomp_conventions(consumer: Any, publisher: Any) -> None:
    """Warren and ActiveMQ must both pass this."""
    sources = {"virtual": "/queue/Consumer.A.VirtualTopic.orders", "wildcard": "/topic/prices.>", "list": "/topic/left,/topic/right",
               "one": "/queue/one", "two": "/queue/two"}
    for name, destination in sources.items():
        consumer.call("SUBSCRIBE", {"id": name, "destination": destination})
    for text, destination in {b"order": "/topic/VirtualTopic.orders", b"other": "/topic/other", b"parent": "/topic/prices",
                              b"oil": "/topic/prices.eu.oil", b"left": "/topic/left", b"queues": "/queue/one,/queue/two",
                              b"mixed": "/queue/two,/topic/right"}.items():
        publisher.call("SEND", {"destination": destination}, text)
    assert collect(consumer, 8) == {"virtual": [b"order"], "wildcard": [b"oil", b"parent"], "list": [b"left", b"mixed"],
                                    "one": [b"queues"], "two": [b"mixed", b"queues"]}
    start = time.time()
    for delay in 3600000, 300:
        publisher.call("SEND", {"destination": "/queue/one", "AMQ_SCHEDULED_DELAY": delay}, str(delay).encode())
    assert collect(consumer, 1) == {"one": [b"300"]}
    assert time.time() - start >= 0.28, "the message is early"
    queues = {name: f"/queue/Consumer.{name}.VirtualTopic.sent" for name in "BCD"}
    for destination in queues["B"], f"{queues['C']},{queues['D']}":
        publisher.call("SEND", {"destination": destination}, b"direct")
    publisher.call("SEND", {"destination": "/topic/VirtualTopic.sent"}, b"topic")
    for name, destination in queues.items():
        consumer.send("SUBSCRIBE", {"id": name, "destination": destination})
    assert collect(consumer, 6) == dict.fromkeys(queues, [b"direct", b"topic"])


def test_stomp_conventions() -> None:
    """STOMP clients get the conventions that leave RabbitMQ's queue names alone"""
    with stomp_cluster() as cluster:
        consumer, publisher = logged_in(cluster.nodes[0]), logged_in(cluster.nodes[0])
        check_stomp_conventions(consumer, publisher)
        publisher.send("BEGIN", {"transaction": "t"})
        publisher.send("SEND", {"destination": "/queue/one,/topic/left,/queue/new", "transaction": "t"}, b"committed")
        publisher.call("COMMIT", {"transaction": "t"})
        assert collect(consumer, 2) == {"one": [b"committed"], "list": [b"committed"]}
        for name in "one,two", "one.>":
            publisher.call("SEND", {"destination": f"/queue/{name}"}, b"literal")
        for name in "one,two", "one.>", "new":
            publisher.send("SUBSCRIBE", {"id": name, "destination": f"/queue/{name}"})
        assert collect(publisher, 3) == {"one,two": [b"literal"], "one.>": [b"literal"], "new": [b"committed"]}
        publisher.call("SEND", {"destination": "/queue/one", "AMQ_SCHEDULED_CRON": "0 0 1 1 *"}, b"next year")
        publisher.call("SEND", {"destination": "/queue/one", "AMQ_SCHEDULED_PERIOD": 20, "AMQ_SCHEDULED_REPEAT": 2}, b"thrice")
        assert collect(consumer, 3) == {"one": [b"thrice"] * 3}
        publisher.send("SUBSCRIBE", {"id": "queues", "destination": "/queue/one,/queue/two"})
        assert b"only one queue" in publisher.next().body


def refusal(client: Any, command: str, headers: dict[str, Any]) -> bytes:
    client.send(command, {**headers, "receipt": "refused"})
    frame = client.next()
    assert frame.command == "ERROR", frame
    return bytes(frame.body)


def check_durable_subscriptions(connect: Any) -> None:
    """Warren and ActiveMQ must both pass this and the next two."""
    named = {"id": "s", "activemq.subscriptionName": "all/mine"}
    publisher = connect()

    def subscribe(client_id: str, topic: str) -> Any:
        client = connect(client_id)
        client.call("SUBSCRIBE", {**named, "destination": f"/topic/{topic}", "ack": "client-individual"})
        return client

    def publish(topic: str, text: bytes) -> None:
        publisher.call("SEND", {"destination": f"/topic/{topic}", "persistent": "true"}, text)

    for client_id in "app", "other":
        subscribe(client_id, "news").close()
    publish("news", b"missed")
    for client_id in "app", "other":
        client = subscribe(client_id, "news")
        assert client.next().body == b"missed"
        client.close()
    client = subscribe("app", "sport")
    publish("news", b"old topic")
    publish("sport", b"new topic")
    assert client.next().body == b"new topic"
    assert refusal(client, "UNSUBSCRIBE", named), "it has a consumer"
    client.close()
    client = connect("other")
    client.call("UNSUBSCRIBE", named)
    assert refusal(client, "UNSUBSCRIBE", named), "it is gone"
    client.close()


def check_exclusive_consumers(connect: Any) -> None:
    publisher, consumers = connect(), []
    for headers in {}, {"activemq.exclusive": "true"}, {"activemq.exclusive": "true"}:
        consumers.append(connect())
        consumers[-1].call("SUBSCRIBE", {"id": 1, "destination": "/queue/sole", **headers})
    texts = [b"%d" % number for number in range(6)]
    for active in 1, 2, 0:
        for text in texts:
            publisher.call("SEND", {"destination": "/queue/sole"}, text)
        assert [consumers[active].next().body for _ in texts] == texts
        consumers[active].call("UNSUBSCRIBE", {"id": 1})


def check_expires(connect: Any) -> None:
    publisher, consumer = connect(), connect()
    consumer.call("SUBSCRIBE", {"id": "waiting", "destination": "/queue/fresh"})
    now_ms = int(time.time() * 1000)
    for queue, expires in ("fresh", 1000), ("fresh", now_ms + 600000), ("fresh", 0), ("stale", now_ms + 500), ("stale", 2 ** 62):
        publisher.call("SEND", {"destination": f"/queue/{queue}", "expires": expires}, b"%d" % expires)
    assert [int(consumer.next().headers["expires"]) for _ in range(2)] == [now_ms + 600000, 0]
    expired_at = time.time() + 0.6
    kit.wait_for("the message expires", lambda: time.time() > expired_at)
    consumer.send("SUBSCRIBE", {"id": "late", "destination": "/queue/stale"})
    assert int(consumer.next().body) == 2 ** 62


def connector(address: tuple[str, int]) -> Any:
    def connect(client_id: str = "") -> Connection:
        client = Connection(*address)
        login = {"accept-version": "1.2", "login": "guest", "passcode": "guest", "host": "/"}
        client.send("CONNECT", {**login, "client-id": client_id} if client_id else login)
        assert client.next().command == "CONNECTED"
        return client
    return connect


def test_stomp_durable_subscriptions() -> None:
    """A subscription with a client ID and a name collects messages while its client is away, and JMS shares it"""
    with stomp_cluster() as cluster:
        node = cluster.nodes[0]
        connect = connector(node.stomp)
        check_durable_subscriptions(connect)
        named = {"id": "s", "activemq.subscriptionName": "all/mine", "destination": "/topic/sport"}
        assert b"client-id" in refusal(connect(), "SUBSCRIBE", named)
        assert b"too long" in refusal(connect("c" * 300), "SUBSCRIBE", named)
        kit.wait_for("the consumer is gone", lambda: [one.get("consumers") for one in Api(node).get("/queues")] == [0])
        client = connect("app")
        client.call("SUBSCRIBE", named)
        assert client.next().body == b"new topic"
        assert b"exclusive" in refusal(connect("app"), "SUBSCRIBE", named)
        assert b"in use" in refusal(connect("app"), "SUBSCRIBE", {**named, "destination": "/topic/other"})
        assert b"in use" in refusal(connect("app"), "UNSUBSCRIBE", named)
        client.call("UNSUBSCRIBE", {"id": "s"})
        client.call("SEND", {"destination": "/topic/sport"}, b"for JMS")
        run_proton(node, "subscription_of_stomp")
        client.call("SUBSCRIBE", {**named, "durable": "true"})
        assert sorted(one["name"][:19] for one in Api(node).get("/queues")) == ["durable-subscriptio", "stomp-subscription-"]


def test_stomp_options() -> None:
    """STOMP clients get exclusive consumers and `expires`, and are refused what would have no effect"""
    with stomp_cluster() as cluster, kit.connected(cluster.nodes[0]) as connection:
        node = cluster.nodes[0]
        connect = connector(node.stomp)
        check_exclusive_consumers(connect)
        check_expires(connect)
        client = connect()
        kit.declare(connection, "late")
        kit.declare(connection, "timely", arguments={"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "late"})
        for name in "timely", "late":
            client.call("SUBSCRIBE", {"id": name, "destination": f"/queue/{name}"})
        client.call("SEND", {"destination": "/queue/timely", "expires": 1000, "expiration": 600000}, b"expired")
        assert collect(client, 1) == {"late": [b"expired"]}

        for name, options in ("ordinary", ""), ("sole", "?consumer.exclusive=true&consumer.prefetchSize=7"):
            client.call("SUBSCRIBE", {"id": name, "destination": f"/queue/named{options}", "ack": "client"})
        kit.wait_for("the listing", lambda: sorted(
            (one["consumer_tag"], one["activity_status"], one["prefetch_count"]) for one in Api(node).get("/consumers")
            if one["queue"]["name"] == "named") == [("T_ordinary", "waiting", 0), ("T_sole", "single_active", 7)])
        for headers, text in ({"activemq.retroactive": "true"}, b"not supported"), ({"activemq.exclusive": "yes"}, b"true or false"), \
                ({"destination": "/topic/ActiveMQ.Advisory.Queue"}, b"advisory"), ({"destination": "/queue/ActiveMQ.DLQ"}, b"amq.dlq"):
            assert text in refusal(client, "SUBSCRIBE", {"id": "refused", "destination": "/topic/news", **headers})
        assert b"milliseconds" in refusal(client, "SEND", {"destination": "/queue/named", "AMQ_SCHEDULED_DELAY": "soon"})


def test_turned_off() -> None:
    """With activemq_conventions = false, names and headers mean nothing special"""
    with stomp_cluster(settings={"activemq_conventions": "false"}) as cluster:
        run_proton(cluster.nodes[0], "turned_off")
        client = logged_in(cluster.nodes[0])
        client.send("SEND", {"destination": "/queue/one,/queue/two"})
        assert client.next().headers["message"] == "Invalid destination"
        client.call("SUBSCRIBE", {"id": 1, "destination": "/topic/prices.>"})
        for topic in "prices.eu", "prices.>":
            client.send("SEND", {"destination": f"/topic/{topic}", "AMQ_SCHEDULED_DELAY": 3600000, "expires": 1}, topic.encode())
        assert client.next().body == b"prices.>"


def block_of(page: str, language: str) -> str:
    return re.findall(rf"```{language}\n(.*?)```", (DOCS / page).read_text(), re.DOTALL)[-1]


def test_shovel() -> None:
    """The page's shovel drains a queue over AMQP 1.0. A second Warren is the source, because Debian's ActiveMQ lacks that protocol."""
    with kit.cluster(nodes=1, settings=SMALL) as old, kit.cluster(nodes=1, settings=SMALL) as new:
        with kit.connected(old.nodes[0]) as source, kit.connected(new.nodes[0]) as destination:
            for connection in source, destination:
                kit.declare(connection, "orders")
            kit.publish(source, "orders", kit.numbered(100))
            shovel = json.loads(block_of("operate/activemq.md", "json"))
            Api(new.nodes[0]).put("/parameters/shovel/%2F/orders",
                                  {"value": {**shovel, "src-uri": f"amqp://guest:guest@127.0.0.1:{old.nodes[0].amqp_port}"}})
            assert [one.body for one in kit.consume(destination, "orders", 100)] == kit.numbered(100)


@contextlib.contextmanager
def running_activemq(folder: Path) -> Iterator[int]:
    """Yields its port for STOMP on loopback. The next one is for OpenWire."""
    if not ACTIVEMQ.exists():
        pytest.skip("Debian's activemq is not installed")
    port = free_base_port()
    broker = (f"broker:(tcp://127.0.0.1:{port + 1},stomp://127.0.0.1:{port})"
              f"?useJmx=false&schedulerSupport=true&brokerName=localhost&dataDirectory={folder}")
    process = subprocess.Popen([*JAVA, "org.apache.activemq.console.command.ShellCommand", "start", broker], cwd=folder)

    def listens() -> bool:
        assert process.poll() is None, "ActiveMQ has exited"
        with contextlib.suppress(OSError), contextlib.closing(Connection("127.0.0.1", port)):
            return True
        return False
    try:
        kit.wait_for("ActiveMQ listens", listens, timeout=100)
        yield port
    finally:
        process.kill()
        process.wait()


@pytest.mark.long
@pytest.mark.limit(300)
def test_with_debians_activemq() -> None:
    """Debian's ActiveMQ passes the same checks over STOMP, and the manual's program drains one of its queues"""
    with stomp_cluster() as cluster, running_activemq(cluster.dir) as port:
        consumer, publisher = Connection("127.0.0.1", port), Connection("127.0.0.1", port)
        for client in consumer, publisher:
            client.log_in()
        check_stomp_conventions(consumer, publisher)
        for check in check_durable_subscriptions, check_exclusive_consumers, check_expires:
            check(connector(("127.0.0.1", port)))
        texts = [f"order {number} ü".encode() for number in range(200)]
        for text in texts:
            publisher.call("SEND", {"destination": "/queue/jms/orders", "persistent": "true", "colour": "red"}, text)
        subprocess.run([*JAVA, SCRIPTS / "ActiveMqSender.java", str(port + 1), "jms/orders"], check=True)
        drain = subprocess.run(["/usr/bin/python3", "-c", block_of("reference/activemq.md", "py"), "jms/orders", f"127.0.0.1:{port}",
                                "127.0.0.1:%d" % cluster.nodes[0].stomp[1]], capture_output=True, text=True, check=False)
        assert "At least 1 messages stay" in drain.stderr
        client = logged_in(cluster.nodes[0])
        client.send("SUBSCRIBE", {"id": 1, "destination": "/queue/jms%2Forders"})
        frames = [client.next() for _ in texts]
        assert [(one.body, one.headers["colour"], one.headers["persistent"]) for one in frames] == [(one, "red", "true") for one in texts]
        assert [(one.body, one.headers.get("content-type")) for one in (client.next(), client.next())] == [
            (b"text", "text/plain;charset=utf-8"), (b"bytes", None)]
        publisher.call("SEND", {"destination": "/queue/jms/orders"}, b"last")
        publisher.send("SUBSCRIBE", {"id": 1, "destination": "/queue/jms/orders"})
        assert [publisher.next().body for _ in range(2)] == [b"", b"last"], "only the map message has stayed"
