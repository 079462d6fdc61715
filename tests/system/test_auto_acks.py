"""A node acknowledges a message for its consumer only when the kernel has taken it, so closing the consumer loses nothing."""

import contextlib
import pathlib
import tempfile
import threading

import pytest
import stomp as stomp_py

import kit
import amqp
import amqp10_client
import amqp10_codec as amqp10
import mqtt_client
import mqtt_codec
import stomp_kit
from amqp10_codec import Described
from certificates import Authority
from http_api import Api
from ports import free_base_port
from protocol_clients import Amqp091
from protocol_kit import serving
from queue_kit import fill

BACKLOG_BYTES = 10_000_000  # The kernel and the node's output hold less for one consumer.
TLS_BYTES = 300_000         # So much can be encrypted, and wait for the kernel.
SETTLED = amqp10.ubyte(1)


class PresettledReceiver(amqp10_client.Receiver):
    def attach(self, address):
        self.messages, self.draining, self._parts = [], False, []
        self.write(amqp10.frame(amqp10.ATTACH, ["receiver", 0, True, SETTLED, None, Described(amqp10.SOURCE, [address]),
                                                Described(amqp10.TARGET, [])]))
        self.delivery_count = self.wait_for(amqp10.ATTACH).field(9, 0)


# Each of these subscribes, and returns a function that appends bodies to a list until the connection ends.

def amqp091(place, queue, **options):
    connection = kit.connect(place, heartbeat=0, **options)
    connection.call(1, "basic.consume", queue=queue, no_ack=True)

    def read(bodies):
        while event := connection.poll(kit.PATIENCE):
            bodies.append(event.body)
    return read


def stomp(node, queue, web):
    connection = stomp_kit.logged_in(node, web=web)
    connection.call("SUBSCRIBE", {"id": 1, "destination": f"/amq/queue/{queue}"})
    return lambda bodies: bodies.extend(frame.body for frame in stomp_kit.frames_until_closed(connection) if frame.command == "MESSAGE")


def mqtt(node):
    connection = mqtt_client.Connection(*node.mqtt)
    connection.log_in("worker", clean=False, session_expiry=3600)
    connection.subscribe("jobs", 0)

    def read(bodies):
        while True:
            bodies.append(connection.wait_for(mqtt_codec.PUBLISH).payload)
    return read


def presettled(node, queue):
    link = PresettledReceiver(node.host, node.amqp_port, f"/queues/{queue}")
    link.grant(100000)

    def read(bodies):
        link.write = lambda data: None   # A heartbeat would reset the closed connection.
        try:
            while True:
                link.poll(kit.PATIENCE)
        finally:
            bodies.extend(amqp10.sections(message)[amqp10.DATA].value for _, message in link.messages)
    return read


def drain(node, queue):
    with kit.connected(node) as connection:
        return [event.body for event in kit.consume(connection, queue, kit.queue_facts(node, queue)["messages"])]


@pytest.mark.parametrize("size, stops", [(20000, True), (200000, False)], ids=["restart", "closed_by_operator"])
def test_consumers_that_do_not_read(size, stops):
    """What a consumer receives after the close, and what its queue keeps, are all messages. At most a few are in both"""
    authority, tls_port = Authority(pathlib.Path(tempfile.mkdtemp())), free_base_port()
    certificate, key = authority.issue("server")
    settings = {"listeners.ssl.default": f"127.0.0.1:{tls_port}", "ssl_options.certfile": certificate, "ssl_options.keyfile": key}
    with serving(Amqp091, heartbeat=0, **settings) as (cluster, node):
        with kit.connected(node) as connection:
            for queue in ("plain", "tls", "stomp", "web", "presettled"):
                kit.declare(connection, queue, arguments={"x-queue-type": "quorum", "x-delivery-limit": 0})
                connection.call(1, "queue.bind", queue=queue, exchange="amq.topic", routing_key="jobs")
            readers = {"plain": amqp091(node, "plain"), "tls": amqp091(("localhost", tls_port), "tls", tls=authority.context()),
                       "stomp": stomp(node, "stomp", web=False), "web": stomp(node, "web", web=True),
                       "presettled": presettled(node, "presettled"), "mqtt-subscription-workerqos1": mqtt(node)}
            published = [body.ljust(size) for body in kit.numbered(BACKLOG_BYTES // size)]
            kit.publish(connection, "jobs", published, exchange="amq.topic", window=10)
        if stops:
            kit.restart(cluster, node)
        else:
            Api(node).delete("/connections/username/guest")
        for queue, read in readers.items():
            kit.wait_for(f"{queue} has no consumer", lambda: kit.queue_facts(node, queue).get("consumers") == 0)
            received = []
            with contextlib.suppress(amqp.Closed, OSError):
                read(received)
            kept = drain(node, queue)
            assert received and kept, queue
            lost = set(published) - set(received + kept)
            assert len(lost) <= (1 if queue.startswith("mqtt") else 0), f"{queue} has lost messages"    # QoS 0 never repeats one.
            repeats_max = 2 + (TLS_BYTES // size if queue == "tls" else 0)
            assert len(received + kept) <= len(published) + repeats_max, f"{queue} has repeated messages"


def send_without_reading(connection, method, **fields):
    connection.send(1, method, **fields)
    connection._socket.setblocking(True)
    connection._socket.sendall(connection._out)     # flush() would also read.
    connection._out.clear()
    connection._socket.setblocking(False)


class BusyListener(stomp_py.ConnectionListener):
    """It takes no message until `is_free` is set."""

    def __init__(self):
        self.bodies, self.is_free, self.has_receipt = [], threading.Event(), threading.Event()

    def on_message(self, frame):
        self.is_free.wait(kit.PATIENCE)
        self.bodies.append(frame.body)

    def on_receipt(self, frame):
        self.has_receipt.set()


def wait_until_stalled(node, queue):
    """Waits until the kernel takes no more of the queue's messages."""
    last = [None]

    def is_stalled():
        facts = kit.queue_facts(node, queue)
        before, last[0] = last[0], (facts["messages"], facts["messages_unacknowledged"])
        return before == last[0] and facts["messages_unacknowledged"] > 1
    kit.wait_for("messages wait in the node's output", is_stalled)


def test_closing_with_a_backlog():
    """stomp.py gets nothing twice around its DISCONNECT, and an error on a channel does not fail the messages that wait"""
    published = [body.ljust(200000) for body in kit.numbered(BACKLOG_BYTES // 200000)]
    with serving(Amqp091) as (_, node):
        fill(node, "jobs", published)
        listener, client = BusyListener(), stomp_py.Connection12([node.stomp], vhost="/", auto_decode=False)
        client.set_listener("", listener)
        client.connect("guest", "guest", wait=True)
        client.subscribe("/amq/queue/jobs", id="1")
        wait_until_stalled(node, "jobs")
        client.send_frame("DISCONNECT", {"receipt": "r"})   # disconnect() would wait for the listener.
        listener.is_free.set()
        assert listener.has_receipt.wait(kit.PATIENCE)
        kept = drain(node, "jobs")
        assert kept and [body.strip() for body in listener.bodies + kept] == [body.strip() for body in published]

        fill(node, "limited", [], arguments={"x-queue-type": "quorum", "x-delivery-limit": 0, "x-dead-letter-exchange": "",
                                             "x-dead-letter-routing-key": "target"})
        connection = kit.connect(node, heartbeat=0)
        send_without_reading(connection, "basic.consume", queue="limited", no_ack=True)
        with kit.connected(node) as publisher:      # With much more output, the node would read no further method.
            while kit.queue_facts(node, "limited")["messages_unacknowledged"] < 8:
                kit.publish(publisher, "limited", published[:1])
        wait_until_stalled(node, "limited")
        send_without_reading(connection, "queue.declare", queue="missing", passive=True)
        kit.wait_for("the requeue", lambda: kit.queue_facts(node, "limited")["messages_unacknowledged"] == 0)
        kit.wait_for("the dead letter", lambda: kit.queue_facts(node, "target")["messages"])
        assert kit.queue_facts(node, "target")["messages"] == 1, "Only the message that has begun to leave has failed."
        connection.abort()


def declare_with_limit(node, limit, bodies):
    fill(node, "jobs", bodies, arguments={"x-queue-type": "quorum", "x-delivery-limit": limit})


def test_a_poison_message_reaches_its_limit():
    """A consumer that closes its connection whenever a huge message begins to arrive does not get it for ever"""
    with serving(Amqp091) as (_, node):
        declare_with_limit(node, 1, [bytes(15_000_000)])
        for _ in range(2):
            with kit.connected(node, heartbeat=0) as connection:
                send_without_reading(connection, "basic.consume", queue="jobs", no_ack=True)
                kit.wait_for("the delivery", lambda: kit.queue_facts(node, "jobs").get("messages_unacknowledged") == 1)
        kit.wait_for("the message is dropped", lambda: kit.queue_facts(node, "jobs").get("messages") == 0)


def test_waiting_transfers_have_not_failed(monkeypatch):
    """The node closes a settled link whose session window is full. The transfers behind that window return to the queue"""
    count, window = 200, 10
    monkeypatch.setattr(amqp10_client, "WINDOW", window)
    with serving(Amqp091) as (_, node):
        declare_with_limit(node, 0, kit.numbered(count))
        link = PresettledReceiver(node.host, node.amqp_port, "/queues/jobs")
        link.grant(count)
        kit.wait_for("the transfers wait", lambda: kit.queue_facts(node, "jobs").get("messages_unacknowledged") == count - window)
        Api(node).delete("/connections/username/guest")
        kit.wait_for("they have left the link", lambda: kit.queue_facts(node, "jobs").get("messages_unacknowledged") == 0)
        assert kit.queue_facts(node, "jobs")["messages"] == count - window
        link.abort()
