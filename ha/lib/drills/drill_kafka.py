"""A drill's idempotent Kafka producers and their consumer group. They use librdkafka, and the ledger of drill_traffic.py."""

import collections
import contextlib
import logging
import os
import ssl
import time
import typing

import amqp
from cluster_node import Problem
from drill_ledger import Mark, encode_mark
from drill_traffic import FENCE_INTERVAL, Consumer, Publisher, Traffic, channel_numbers

Settings = dict[str, typing.Any]
PARTITIONS, MEMBERS = 3, 2      # Each partition has its own producer, so that a pause of one partition is measured.
ADMIN_TIMEOUT = 30.0


def library() -> typing.Any:
    """The other drills need only Python's standard library, so this one is imported late."""
    try:
        import confluent_kafka.admin
    except ImportError:
        raise Problem("a drill with Kafka clients needs the Python module confluent_kafka; install python3-confluent-kafka") from None
    return confluent_kafka


def settings_of(addresses: list[tuple[str, int]], login: Settings | None, ca_file: str | None) -> Settings:
    """`login` has the options of amqp.Connection. Without it, the clients are anonymous."""
    silent = logging.Logger("librdkafka", logging.CRITICAL + 1)
    settings = {"bootstrap.servers": ",".join(f"[{host}]:{port}" if ":" in host else f"{host}:{port}" for host, port in addresses),
                "client.id": "drill", "logger": silent, "reconnect.backoff.ms": 20, "reconnect.backoff.max.ms": 200,
                "socket.timeout.ms": 15000, "socket.nagle.disable": True}
    if not login:
        return settings
    user, vhost, tls = login["user"], login["vhost"], login.get("tls")
    settings |= {"security.protocol": "SASL_SSL" if tls else "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN",
                 "sasl.username": user if vhost == "/" else f"{vhost}:{user}", "sasl.password": login["password"]}
    if tls:
        settings |= {"enable.ssl.certificate.verification": tls.verify_mode != ssl.CERT_NONE,
                     "ssl.endpoint.identification.algorithm": "https" if tls.check_hostname else "none"}
    return settings | ({"ssl.ca.location": ca_file} if tls and ca_file else {})


class Topic:
    """The drill's topic, and what its clients have seen at each offset. The consumer group has the same name."""

    def __init__(self, traffic: Traffic, settings: Settings, rate: float, size: int) -> None:
        """Adds the clients to `traffic`, and aims the faults at the first partition."""
        self.name, self.settings, self.ledger = f"drill.{os.getpid()}.kafka", settings, traffic.ledger
        self.hashes: dict[tuple[int, int], int] = {}
        self.next_offsets = [0] * PARTITIONS    # after the highest one that was received
        first = len(traffic.publishers)
        traffic.publishers += [KafkaProducer(first + at, self, at, rate / PARTITIONS, size) for at in range(PARTITIONS)]
        traffic.consumers += [KafkaMember(first + at, self) for at in range(MEMBERS)]
        traffic.target = f"{self.name}-0"

    def create(self) -> None:
        self._administer("create", library().admin.NewTopic(self.name, PARTITIONS, -1))

    def remove(self) -> None:
        self._administer("delete", self.name)

    def _administer(self, verb: str, topic: typing.Any) -> None:
        kafka, errors = library(), collections.deque[typing.Any](maxlen=2)
        admin = kafka.admin.AdminClient({**self.settings, "error_cb": errors.append})
        try:
            getattr(admin, f"{verb}_topics")([topic], operation_timeout=ADMIN_TIMEOUT, request_timeout=ADMIN_TIMEOUT)[self.name].result()
        except kafka.KafkaException as error:
            admin.poll(0)
            raise Problem(f"cannot {verb} the Kafka topic {self.name}: " + "; ".join(one.str() for one in (*error.args, *errors))) from None

    def note_offset(self, message: typing.Any) -> None:
        """A record that is not the one that was acknowledged or received at its offset counts as foreign."""
        value = message.value() or b""
        if self.hashes.setdefault((message.partition(), message.offset()), hash(value)) != hash(value):
            self.ledger.note_foreign(value)


class KafkaProducer(Publisher):
    """librdkafka reconnects and repeats requests by itself, so each message has one attempt, which must be stored once. The object is
    also the connection from which Publisher takes its confirms."""

    def __init__(self, number: int, topic: Topic, partition: int, rate: float, size: int) -> None:
        super().__init__(number, topic.name, rate, size, [], topic.ledger)
        self.topic, self.partition = topic, partition
        self.events: collections.deque[typing.Any] = collections.deque()

    def run(self) -> None:
        kafka = library()
        self.client = kafka.Producer({**self.topic.settings, "enable.idempotence": True, "message.timeout.ms": 0, "linger.ms": 1,
                                      "message.max.bytes": self.size + (1 << 20), "error_cb": self.note_error})
        try:
            while not self.is_over():
                with contextlib.suppress(amqp.TimedOut):
                    self.work(self)
        except (kafka.KafkaException, BufferError) as error:
            self.problem = str(error)

    def note_error(self, error: typing.Any) -> None:
        if not self.connection_broke:
            self.ledger.note_connection_lost()
        self.problem = error.str()
        self.connection_broke: bool = True

    def publish(self, connection: typing.Any, session: int, tag: int, seq: int, again: bool) -> None:
        """Tags and the order outlive a connection."""
        super().publish(connection, 0, self.attempt, seq, again)

    def send(self, connection: typing.Any, mark: Mark) -> None:
        def on_delivery(error: typing.Any, message: typing.Any) -> None:
            if error:
                self.problem = error.str()
            else:
                self.topic.note_offset(message)
            fields = {"delivery_tag": mark.attempt, "multiple": False}
            self.events.append(amqp.Event(1, "basic.nack" if error else "basic.ack", fields, {}, b""))
        self.client.produce(self.queue, encode_mark(mark, self.size), partition=self.partition, on_delivery=on_delivery)

    def poll(self, timeout: float) -> typing.Any:
        self.client.poll(max(timeout, 0.001))
        return self.events.popleft() if self.events else None

    def close(self) -> None:
        """librdkafka cannot be told to reconnect."""


class KafkaMember(Consumer):
    """An offset that arrives again counts as a redelivery. That is allowed only after a rebalance, and never after its commit."""

    acked: list[tuple[int, int]]

    def __init__(self, number: int, topic: Topic) -> None:
        super().__init__(number, topic.name, [], topic.ledger)
        self.topic, self.channel = topic, 0
        self.last_attempts: dict[typing.Any, int] = {}
        self.positions: dict[int, int] = {}     # to commit, by partition

    def run(self) -> None:
        settings = {**self.topic.settings, "group.id": self.queue, "auto.offset.reset": "earliest", "enable.auto.commit": False,
                    "heartbeat.interval.ms": 500}
        with contextlib.closing(library().Consumer(settings)) as client:
            client.subscribe([self.queue], on_assign=self.begin_assignment, on_revoke=self.end_assignment)
            commit_at = 0.0
            while not self.is_over():
                if (message := client.poll(0.05)) is not None:
                    self.take_record(message)
                if time.monotonic() >= commit_at:
                    self.commit(client)
                    commit_at = time.monotonic() + FENCE_INTERVAL

    def begin_assignment(self, *_: typing.Any) -> None:
        self.channel = next(channel_numbers)

    def end_assignment(self, client: typing.Any, _: typing.Any) -> None:
        self.commit(client)
        self.acked, self.positions = [], {}

    def take_record(self, message: typing.Any) -> None:
        if message.error():
            self.problem = message.error().str()
            return
        partition, offset, next_offsets = message.partition(), message.offset(), self.topic.next_offsets
        self.idle.clear()
        self.topic.note_offset(message)
        self.note(message.value() or b"", offset < next_offsets[partition], self.channel, self.last_attempts)
        self.positions[partition] = offset + 1
        next_offsets[partition] = max(next_offsets[partition], offset + 1)

    def commit(self, client: typing.Any) -> None:
        kafka = library()
        offsets = [kafka.TopicPartition(self.queue, *position) for position in self.positions.items()]
        with contextlib.suppress(kafka.KafkaException):     # The next commit includes these offsets.
            if not offsets or not any(reply.error for reply in client.commit(offsets=offsets, asynchronous=False)):
                self.ledger.note_settled(self.acked)
                self.acked, self.positions = [], {}
                self.idle.set()
