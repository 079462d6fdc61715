"""A publisher for each protocol that repeats its unconfirmed messages on a new connection, as applications do.

A protocol's class is one connection to `ports[cls.listener]`, and publishes to the queue or stream `cls.target`.

send(tag)       Sends a message without waiting. The tags of a connection count from 1.
confirmed()     Waits for a reply, and returns the tags that it confirms. At the end, it raises one of kit.LOSSES.
"""

import http.client
import json
import struct
import threading
import time
import types

from kafka.protocol.produce import ProduceRequest
from kafka.record.default_records import DefaultRecordBatchBuilder

import kit
import amqp
import amqp10_client
import amqp10_codec
import kafka_requests
import mqtt_client
import mqtt_codec
import mqtt_kit
import protocol_clients
import stomp_client
import stream_client

HOST, BODY = "127.0.0.1", b"x" * 100
TIMEOUT = 3600      # The test's own time limit ends a client that hangs.
RECONNECT_DELAY = 0.05


class Protocol:
    window, queue_type = 20, "classic"
    tls = None      # A subclass may set an ssl.SSLContext for AMQP 0-9-1, MQTT, the stream protocol and Kafka.

    def __init_subclass__(cls):
        cls.target = cls.__name__.lower()

    def abort(self):
        self.connection.abort()


class Amqp091(Protocol):
    listener = "amqp"

    def __init__(self, port):
        self.connection, self.last = kit.connect((HOST, port), tls=self.tls), 0
        self.select()

    def select(self):
        self.connection.call(1, "confirm.select")

    def send(self, tag):
        self.connection.publish(1, "", self.target, BODY, delivery_mode=2)

    def confirmed(self):
        event = self.connection.poll(TIMEOUT)
        assert event.name == "basic.ack", event
        tag = event.fields["delivery_tag"]
        first, self.last = self.last + 1 if event.fields["multiple"] else tag, tag
        return range(first, tag + 1)


class Amqp091Commits(Amqp091):
    window = 1

    def select(self):
        self.connection.call(1, "tx.select")

    def confirmed(self):
        self.connection.call(1, "tx.commit", timeout=TIMEOUT)
        self.last += 1
        return [self.last]


class Amqp10(Protocol):
    listener = "amqp"

    def __init__(self, port):
        self.connection = amqp10_client.Sender(HOST, port, f"/queues/{self.target}", timeout=TIMEOUT)

    def send(self, tag):
        self.connection.send(amqp10_codec.durable_message(BODY))

    def confirmed(self):
        try:
            while not self.connection.outcomes:
                self.connection.poll(1)
        except amqp.Closed:
            if not self.connection.outcomes:
                raise
        first, last, outcome = self.connection.outcomes.popleft()
        assert outcome == amqp10_codec.ACCEPTED
        return range(first + 1, last + 2)


class Amqp10Commits(Protocol):
    listener, window = "amqp", 1

    def __init__(self, port):
        self.client = protocol_clients.Amqp10(types.SimpleNamespace(host=HOST, amqp_port=port))
        self.client.TARGET = amqp10_codec.Described(amqp10_codec.TARGET, [f"/queues/{self.target}"])
        self.connection = self.client.connection

    def send(self, tag):
        self.tag, self.transaction = tag, self.client.control(self.client.DECLARE).field(0)
        self.client.publish(BODY, amqp10_codec.Described(self.client.TRANSACTIONAL_STATE, [self.transaction]))

    def confirmed(self):
        discharge = self.connection.next_id
        try:
            self.client.control(self.client.DISCHARGE, self.transaction)
        except amqp.Closed:     # The close can arrive together with the outcome.
            if discharge not in self.connection.states:
                raise
        assert self.connection.states[discharge].code == amqp10_codec.ACCEPTED
        return [self.tag]


class Stomp(Protocol):
    listener = "stomp"

    def __init__(self, port):
        self.connection = stomp_client.Connection(HOST, port, timeout=TIMEOUT)
        self.connection.log_in()

    def send(self, tag):
        self.connection.send("SEND", {"destination": f"/amq/queue/{self.target}", "receipt": tag}, BODY)

    def confirmed(self):
        frame = self.connection.next()
        stomp_client.raise_if_error(frame)
        return [int(frame.headers["receipt-id"])]


class StompCommits(Stomp):
    window = 3

    def send(self, tag):
        self.connection.send("BEGIN", {"transaction": tag})
        self.connection.send("SEND", {"destination": f"/amq/queue/{self.target}", "transaction": tag}, BODY)
        self.connection.send("COMMIT", {"transaction": tag, "receipt": tag})


class Mqtt(Protocol):
    listener, connect = "mqtt", mqtt_client.Connection

    def __init__(self, port):
        self.connection, self.tags = self.connect(HOST, port, **({"tls": self.tls} if self.tls else {})), {}
        self.connection.timeout = TIMEOUT
        self.connection.log_in()

    def send(self, tag):
        self.tags[tag % 65535 + 1] = tag
        mqtt_kit.send(self.connection, tag % 65535 + 1, self.target, BODY)

    def confirmed(self):
        reply = self.connection.wait_for(mqtt_codec.PUBACK)
        assert reply.codes == [0], reply
        return [self.tags.pop(reply.id)]


class WebMqtt(Mqtt):
    listener, connect = "web_mqtt", mqtt_kit.WebConnection


class Stream(Protocol):
    """The publisher has no name, so nothing is deduplicated."""

    listener, queue_type = "stream", "stream"

    def __init__(self, port):
        self.connection = stream_client.Client(HOST, port, TIMEOUT, tls=self.tls)
        self.connection.declare(1, self.target)

    def send(self, tag):
        message = amqp10_codec.durable_message(BODY)
        self.connection.send(stream_client.PUBLISH, struct.pack(">BiQI", 1, 1, tag, len(message)) + message)

    def confirmed(self):
        return [tag for tag, in struct.iter_unpack(">Q", self.connection.wait_for(stream_client.CONFIRM).fields[5:])]

    def abort(self):
        self.connection.close()


class Kafka(Protocol):
    """The producer is not idempotent."""

    listener, queue_type, window = "kafka", "stream", 5

    def __init__(self, port):
        self.connection = kafka_requests.Connection(f"{HOST}:{port}", self.tls)
        self.connection.socket.settimeout(TIMEOUT)
        batch = DefaultRecordBatchBuilder(2, 0, False, -1, -1, -1, 1 << 20)
        batch.append(0, None, None, BODY, [])
        self.request = ProduceRequest[3](None, -1, TIMEOUT * 1000, [(self.target, [(0, bytes(batch.build()))])])

    def send(self, tag):
        frame = struct.pack(">hhih", self.request.API_KEY, self.request.API_VERSION, tag, -1) + self.request.encode()
        self.connection.socket.sendall(struct.pack(">i", len(frame)) + frame)

    def confirmed(self):
        head = self.connection.file.read(8)
        if not head:
            raise ConnectionError("closed by the broker")
        size, tag = struct.unpack(">ii", head)
        assert self.request.RESPONSE_TYPE.decode(self.connection.file.read(size - 4)).topics[0][1][0][1] == 0
        return [tag]

    def abort(self):
        self.connection.__exit__()


class Http(Protocol):
    listener, window = "http", 1

    def __init__(self, port):
        self.connection = http.client.HTTPConnection(HOST, port, timeout=TIMEOUT)

    def send(self, tag):
        self.tag = tag
        body = {"routing_key": self.target, "properties": {}, "payload": BODY.decode(), "payload_encoding": "string"}
        self.connection.request("POST", "/api/exchanges/%2F/amq.default/publish", json.dumps(body),
                                {"Authorization": "Basic Z3Vlc3Q6Z3Vlc3Q="})

    def confirmed(self):
        response = self.connection.getresponse()
        body = response.read()
        if response.status != 200:
            raise amqp.Closed(response.status, body.decode())
        return [self.tag]

    def abort(self):
        self.connection.close()


PROTOCOLS = [Amqp091, Amqp091Commits, Amqp10, Amqp10Commits, Stomp, StompCommits, Mqtt, WebMqtt, Stream, Kafka, Http]


class Resender(threading.Thread):
    """Publishes until `stopping` is set and all its messages are confirmed. It reconnects to the current value of `port`."""

    def __init__(self, protocol, port):
        super().__init__(daemon=True)
        self.protocol, self.port = protocol, port
        self.stopping, self.failure = False, None
        self.published = self.confirmed = self.connections = 0

    def run(self):
        try:
            while not self.stopping or self.confirmed < self.published:
                try:
                    self.use(self.protocol(self.port))
                except (*kit.LOSSES, http.client.HTTPException):
                    time.sleep(RECONNECT_DELAY)
        except BaseException as failure:
            self.failure = failure

    def use(self, client):
        unconfirmed, tag = set(), 0
        self.connections += 1
        try:
            while not self.stopping or self.confirmed < self.published:
                while len(unconfirmed) < client.window:
                    if self.confirmed + len(unconfirmed) == self.published:
                        if self.stopping:
                            break
                        self.published += 1
                    tag += 1
                    unconfirmed.add(tag)
                    client.send(tag)
                for done in client.confirmed() if unconfirmed else []:
                    self.confirmed += done in unconfirmed
                    unconfirmed.discard(done)
        finally:
            client.abort()
