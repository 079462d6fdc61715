"""One client for each protocol, with the same methods, for test_protocols.py. It consumes from `source` and publishes to "target".

subscribe(prefetch), receive(), ack(tag)    receive() returns a tag and a body, or raises amqp.Closed after a cancellation.
publish(body)                               Returns when the message is confirmed.
move(deliveries)                            Publishes and acknowledges them, and returns when the broker has vouched for both.
send_costly_work()                          Sends about a megabyte that is as expensive as possible.
close()                                     Closes the connection with the protocol's handshake.
"""

import collections
import struct

from kafka.protocol import commit, fetch, metadata, produce
from kafka.record import MemoryRecords

import kit
import amqp
import amqp10_client
import amqp10_codec as amqp10
import kafka_requests
import mqtt_client
import mqtt_codec as mqtt
import stomp_client
import stream_client as stream
from amqp10_codec import Described


class Client:
    source, queue_type, has_transactions = "source", "classic", True

    @classmethod
    def create_source(cls, node):
        cls.declare(node, cls.source)

    @classmethod
    def declare(cls, node, queue):
        with kit.connected(node) as connection:
            kit.declare(connection, queue, arguments={"x-queue-type": cls.queue_type})
            connection.call(1, "queue.bind", queue=queue, exchange="amq.topic", routing_key=queue)

    def close(self):
        self.connection.close()


class Amqp091(Client):
    def __init__(self, node):
        self.connection = kit.connect(node)

    def subscribe(self, prefetch):
        self.connection.call(1, "basic.qos", prefetch_count=prefetch)
        self.connection.call(1, "basic.consume", queue=self.source)

    def receive(self):
        event = self.connection.poll(kit.PATIENCE)
        if event.name == "basic.cancel":
            raise amqp.Closed(0, event.name)
        return event.fields["delivery_tag"], event.body

    def ack(self, tag):
        self.connection.ack(1, tag)
        self.connection.flush()

    def publish(self, body):
        kit.publish(self.connection, "target", [body])

    def move(self, deliveries):
        self.connection.call(1, "tx.select")
        for tag, body in deliveries:
            self.ack(tag)
            self.connection.publish(1, "", "target", body)
        self.connection.call(1, "tx.commit")

    def send_costly_work(self):
        for number in range(500):
            self.connection.call(1, "queue.bind", queue="target", exchange="amq.topic", routing_key="*.a", arguments={"n": number})
        for _ in range(10):
            self.connection.publish(1, "amq.topic", "target", b"", headers={"CC": [f"{key}.a" for key in range(10000)]})
        self.connection.flush()


class Amqp10Session(amqp10_client.Receiver):
    """Has a receiver only after subscribe(), and any number of senders."""

    def attach(self, address):
        self.ready, self.states, self.next_id = set(), {}, 0
        self.messages, self._parts = collections.deque(), []

    def subscribe(self, address):
        super().attach(address)

    def take(self, performative, payload):
        field = performative.field
        if performative.code == amqp10.FLOW:
            self.window = amqp10_client.left_of(field(1), field(0, 0), self.frames_sent)
            if field(6):
                self.ready.add(field(4))
        elif performative.code == amqp10.DISPOSITION and field(0):
            self.states[field(1)] = field(4)
        else:
            super().take(performative, payload)

    def until(self, condition):
        while not condition():
            self.poll(1)

    def send(self, handle, target, message, state=None):
        """Returns the delivery's state."""
        if handle not in self.ready:
            self.write(amqp10.frame(amqp10.ATTACH, [str(handle), handle, False, None, None, Described(amqp10.SOURCE, []), target,
                                                    None, None, 0]))
        step, number = self.frame_max - 2 * amqp10_client.TRANSFER_OVERHEAD, self.next_id
        self.next_id += 1
        self.poll(0)    # The window may have closed.
        self.until(lambda: handle in self.ready and self.window > len(message) // step)
        for at in range(0, len(message), step):
            self.frames_sent += 1
            self.write(amqp10.frame(amqp10.TRANSFER, [handle, number, b"tag", 0, False, at + step < len(message), None, state],
                                    message[at:at + step]))
        self.until(lambda: number in self.states)
        if self.states[number].code == amqp10.REJECTED:
            raise amqp.Closed(0, str(self.states[number]))
        return self.states[number]


class Amqp10(Client):
    COORDINATOR, DECLARE, DISCHARGE, TRANSACTIONAL_STATE, VALUE = 0x30, 0x31, 0x32, 0x34, 0x77
    TARGET = Described(amqp10.TARGET, ["/queues/target"])

    def __init__(self, node):
        self.connection = Amqp10Session(node.host, node.amqp_port, "")

    def subscribe(self, prefetch):
        self.connection.subscribe(f"/queues/{self.source}")
        self.connection.grant(prefetch)

    def receive(self):
        while not self.connection.messages:
            self.connection.poll(1)
        tag, message = self.connection.messages.popleft()
        return tag, amqp10.sections(message)[amqp10.DATA].value

    def ack(self, tag):
        self.connection.accept(tag, tag)

    def publish(self, body, state=None):
        self.connection.send(1, self.TARGET, amqp10.durable_message(body), state)

    def control(self, code, *fields):
        return self.connection.send(2, Described(self.COORDINATOR, []), amqp10.encode(Described(self.VALUE, Described(code, fields))))

    def move(self, deliveries):
        transaction = self.control(self.DECLARE).field(0)
        accepted = Described(self.TRANSACTIONAL_STATE, [transaction, Described(amqp10.ACCEPTED, [])])
        for tag, body in deliveries:
            self.connection.write(amqp10.frame(amqp10.DISPOSITION, [True, tag, tag, True, accepted]))
            self.publish(body, Described(self.TRANSACTIONAL_STATE, [transaction]))
        self.control(self.DISCHARGE, transaction)

    def send_costly_work(self):
        nulls = amqp10.Encoded(struct.pack(">BIIB", 0xf0, 5, 256, 0x40))  # An array whose items need no bytes.
        annotations = Described(amqp10.MESSAGE_ANNOTATIONS, {amqp10.symbol(f"x-{key}"): nulls for key in range(50000)})
        self.connection.send(1, self.TARGET, amqp10.encode(Described(self.VALUE, [nulls] * 400000)))
        self.connection.send(1, self.TARGET, amqp10.encode(annotations) + amqp10.encode(Described(amqp10.DATA, b"")))


class Stomp(Client):
    def __init__(self, node):
        self.connection = stomp_client.Connection(*node.stomp)
        self.connection.log_in()

    def subscribe(self, prefetch):
        self.connection.call("SUBSCRIBE", {"id": 1, "destination": f"/amq/queue/{self.source}", "ack": "client-individual",
                                           "prefetch-count": prefetch})

    def receive(self):
        frame = self.connection.next()
        stomp_client.raise_if_error(frame)
        return frame.headers["ack"], frame.body

    def ack(self, tag, **headers):
        self.connection.send("ACK", {"id": tag, **headers})

    def publish(self, body):
        self.connection.call("SEND", {"destination": "/amq/queue/target"}, body)

    def move(self, deliveries):
        self.connection.send("BEGIN", {"transaction": "t"})
        for tag, body in deliveries:
            self.ack(tag, transaction="t")
            self.connection.send("SEND", {"destination": "/amq/queue/target", "transaction": "t"}, body)
        self.connection.call("COMMIT", {"transaction": "t"})

    def send_costly_work(self):
        self.connection.send("BEGIN", {"transaction": "t"})
        self.connection.write(stomp_client.encode("SEND", {"destination": "/topic/a", "transaction": "t"}) * 30000)
        self.connection.call("COMMIT", {"transaction": "t"})
        self.connection.call("SEND", {"destination": "/topic/a", **{str(key): "" for key in range(150000)}})


class Mqtt(Client):
    """With QoS 2, PUBREL says that the acknowledgement is stored."""

    source, has_transactions = "mqtt-subscription-workerqos1", False

    @classmethod
    def create_source(cls, node):
        client = cls(node)
        client.subscribe(1)
        client.connection.subscribe("source", 2)
        client.close()

    def __init__(self, node):
        self.address = node.mqtt
        self.connection = mqtt_client.Connection(*self.address)
        self.connection.log_in()

    def subscribe(self, prefetch):
        self.close()
        self.connection = mqtt_client.Connection(*self.address)
        self.connection.log_in("worker", clean=False, session_expiry=3600, receive_maximum=prefetch)

    def receive(self):
        message = self.connection.wait_for(mqtt.PUBLISH)
        return message.id, message.payload

    def ack(self, tag):
        self.connection.acknowledge(mqtt.PUBREC, tag)
        self.connection.wait_for(mqtt.PUBREL, tag)
        self.connection.acknowledge(mqtt.PUBCOMP, tag)

    def publish(self, body):
        self.connection.publish("target", body)

    def move(self, deliveries):
        for tag, body in deliveries:
            self.publish(body)
            self.ack(tag)

    def send_costly_work(self):
        filters = b"".join(mqtt.string(f"a/{key}") + b"\0" for key in range(500))
        self.connection.write(mqtt.packet(mqtt.SUBSCRIBE, b"\0\1\0" + filters))
        self.connection.write(mqtt.packet(mqtt.UNSUBSCRIBE, b"\0\2\0" + mqtt.string("b") * 600000))


class Stream(Client):
    """A stored offset is the acknowledgement, and reading it back says that it is stored."""

    queue_type, has_transactions = "stream", False

    def __init__(self, node):
        self.connection, self.messages, self.published = stream.Client(node.host, node.stream_port), [], 0

    def subscribe(self, prefetch):
        reply = self.connection.ask_plainly(stream.QUERY_OFFSET, stream.text("worker") + stream.text(self.source))
        code, offset = struct.unpack(">HQ", reply)
        self.first = offset + 1 if code == stream.OK else 0
        self.connection.subscribe(1, self.source, self.first, prefetch)

    def receive(self):
        while not self.messages:
            self.messages = [message for message in self.connection.messages() if message.offset >= self.first]
        offset, message = self.messages.pop(0)
        return offset, amqp10.sections(message)[amqp10.DATA].value

    def ack(self, tag):
        self.connection.store_offset(self.source, "worker", tag)

    def publish(self, body):
        if not self.published:
            self.connection.declare(1, "target")
        self.published += 1
        self.connection.publish(1, self.published, [amqp10.durable_message(body)])

    def move(self, deliveries):
        for tag, body in deliveries:
            self.publish(body)
            self.ack(tag)
        assert self.connection.stored_offset(self.source, "worker") == deliveries[-1][0]

    def send_costly_work(self):
        self.connection.ask_plainly(stream.METADATA, struct.pack(">i", 120000) + stream.text("target") * 120000)

    def close(self):
        self.connection.ask(stream.CLOSE, b"\0\1" + stream.text("bye"))
        super().close()


class Kafka(Client):
    """A committed offset is the acknowledgement. Fetches that are sent in advance stand for the prefetch."""

    queue_type, has_transactions = "stream", False
    GROUP, FETCH_BYTES, WAIT_MS = "worker", 1 << 30, 500

    def __init__(self, node):
        self.address, self.connection, self.fetcher = node.kafka, kafka_requests.Connection(node.kafka), None
        self.messages = collections.deque()
        assert self.connection.find("target") == 0   # The first request logs the client in.

    def subscribe(self, prefetch):
        _, offset, _, error = self.connection.ask(commit.OffsetFetchRequest[1](self.GROUP, [(self.source, [0])])).topics[0][1][0]
        assert not error
        self.next, self.pipelined = max(offset, 0), prefetch // 10
        self.fetcher = kafka_requests.Connection(self.address)
        assert self.fetcher.find(self.source) == 0
        for _ in range(self.pipelined):
            self.fetcher.send(self.fetch_request())

    def fetch_request(self):
        return fetch.FetchRequest[4](-1, self.WAIT_MS, 1, self.FETCH_BYTES, 0, [(self.source, [(0, self.next, self.FETCH_BYTES)])])

    def receive(self):
        while not self.messages:
            if not self.pipelined:
                self.fetcher.send(self.fetch_request())
            self.pipelined = max(self.pipelined - 1, 0)
            _, error, *_, data = self.fetcher.receive(fetch.FetchResponse[4]).topics[0][1][0]
            assert error in (0, kafka_requests.NOT_LEADER), error
            batches = MemoryRecords(data or b"")
            while batch := batches.next_batch():
                self.messages.extend((record.offset, record.value) for record in batch if record.offset >= self.next)
            self.next = self.messages[-1][0] + 1 if self.messages else self.next
        return self.messages.popleft()

    def ack(self, tag):
        assert self.connection.commit(self.source, self.GROUP, tag + 1) == 0

    def publish(self, body):
        if error := self.connection.produce("target", value=body):
            raise amqp.Closed(error, "the record was refused")

    def move(self, deliveries):
        for tag, body in deliveries:
            self.publish(body)
            self.ack(tag)

    def send_costly_work(self):
        batch = kafka_requests.batch_of(bytes(4 << 20), is_compressed=True)
        self.connection.ask(produce.ProduceRequest[3](None, -1, 100_000, [("target", [(0, batch)] * 100)]))
        self.connection.ask(metadata.MetadataRequest[4](["target"] * 20000, False))
        self.connection.ask(fetch.FetchRequest[4](-1, 0, 1, self.FETCH_BYTES, 0, [("target", [(0, 0, self.FETCH_BYTES)] * 20000)]))
        self.connection.ask(commit.OffsetCommitRequest[2](self.GROUP, -1, "", -1, [("target", [(0, 0, "")] * 20000)]))

    def close(self):
        for connection in filter(None, (self.connection, self.fetcher)):
            connection.close()


PROTOCOLS = [Amqp091, Amqp10, Stomp, Mqtt, Stream, Kafka]
