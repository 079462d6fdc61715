"""A drill's publishers and subscribers over MQTT 5, with QoS 1 and QoS 2. They keep the same ledger as those of drill_traffic.py."""

import collections
import os
import random
import time
import typing

import amqp
import mqtt_codec as codec
from drill_ledger import Ledger, Mark, decode_mark, encode_mark
from drill_traffic import CONNECT_TIMEOUT, SILENCE_LIMIT, Consumer, Publisher, Traffic, channel_numbers
from mqtt_client import Connection, raise_if_refused
from mqtt_codec import Packet

Address = tuple[str, int]
Login = dict[str, typing.Any]   # the options of amqp.Connection
LEVELS = (2, 1)                 # Each QoS has one publisher and one subscriber.
SESSION_EXPIRY_S = 3600         # The broker removes the sessions of an interrupted drill after this time.
PING_INTERVAL = 3.0
SETUP_TIMEOUT = 30.0
NO_SUBSCRIBERS, BAD_LOGIN, NOT_AUTHORIZED = 0x10, 0x86, 0x87
PACKET_ID_MAX = 65535


def topic_of(qos: int) -> str:
    return f"drill/{os.getpid()}/qos{qos}"


def client_id_of(role: str, qos: int) -> str:
    return f"drill.{os.getpid()}.{role}{qos}"


def connect(address: Address, login: Login, client_id: str, clean: bool, expiry_s: int) -> tuple[Connection, Packet]:
    """Returns the connection and its CONNACK."""
    user, vhost = login.get("user", "guest"), login.get("vhost", "/")
    connection = Connection(*address, tls=login.get("tls"), timeout=CONNECT_TIMEOUT)
    try:
        return connection, connection.log_in(client_id, user if vhost == "/" else f"{vhost}:{user}", login.get("password", "guest"),
                                             clean=clean, session_expiry=expiry_s)
    except amqp.LOSSES:
        connection.abort()
        raise


class Outbox:
    """A publisher's half of an MQTT session. It presents the broker's replies as the confirms that Publisher expects."""

    def __init__(self, ledger: Ledger) -> None:
        self.ledger = ledger
        self.events: collections.deque[typing.Any] = collections.deque()
        self.unsent: collections.deque[tuple[int, Packet]] = collections.deque()    # with the publisher's tag
        self.in_flight: dict[int, tuple[int, Packet] | None] = {}                   # by packet ID; None after PUBREC
        self.last_id = 0

    def resume(self, connection: Connection, connack: Packet) -> None:
        """Repeats the packets that the previous connection left unfinished, in their order."""
        self.connection, self.close, self.abort = connection, connection.close, connection.abort
        self.quota, self.has_replied = connack.properties.get("receive_maximum", PACKET_ID_MAX), False
        for packet_id, entry in self.in_flight.items():
            if entry:
                entry[1].dup = True
                connection.write(codec.publish(codec.V5, entry[1]))
            else:
                connection.acknowledge(codec.PUBREL, packet_id)

    def poll(self, timeout: float) -> typing.Any:
        while self.unsent and len(self.in_flight) < self.quota and self.last_id % PACKET_ID_MAX + 1 not in self.in_flight:
            tag, message = self.unsent.popleft()
            message.id = self.last_id = self.last_id % PACKET_ID_MAX + 1
            self.in_flight[message.id] = tag, message
            self.connection.write(codec.publish(codec.V5, message))
        # After a long outage, Publisher gives up a connection whose first poll brings nothing.
        packet = self.connection.poll(CONNECT_TIMEOUT if self.in_flight and not self.has_replied else timeout)
        while packet:
            self.has_replied = True
            self.take(packet)
            packet = self.connection.packets.popleft() if self.connection.packets else None
        return self.events.popleft() if self.events else None

    def take(self, packet: Packet) -> None:
        if packet.type == codec.DISCONNECT:
            raise_if_refused(packet, "the connection")
        if packet.type == codec.PUBCOMP:
            self.in_flight.pop(packet.id, None)
        if packet.type not in (codec.PUBACK, codec.PUBREC) or not (entry := self.in_flight.get(packet.id)):
            return
        accepted = packet.codes[0] < codec.FIRST_ERROR
        if packet.codes[0] == NO_SUBSCRIBERS:
            self.ledger.note_returned(decode_mark(entry[1].payload))
        self.events.append(amqp.Event(1, "basic.ack" if accepted else "basic.nack", {"delivery_tag": entry[0], "multiple": False}, {}, b""))
        if accepted and packet.type == codec.PUBREC:
            self.in_flight[packet.id] = None
            self.connection.acknowledge(codec.PUBREL, packet.id)
        else:
            del self.in_flight[packet.id]


class MqttPublisher(Publisher):
    """With QoS 1, it publishes unacknowledged messages again as new attempts. With QoS 2, it resumes its session and repeats the
    same attempts, which the broker must recognize."""

    def __init__(self, number: int, qos: int, rate: float, size: int, addresses: list[Address], ledger: Ledger, login: Login) -> None:
        super().__init__(number, topic_of(qos), rate, size, addresses, ledger, login)
        self.qos, self.outbox = qos, Outbox(ledger)

    def connect(self, address: Address) -> Outbox:
        connection, connack = connect(address, self.login, client_id_of("publisher", self.qos), self.qos == 1, SESSION_EXPIRY_S)
        self.outbox.resume(connection, connack)
        return self.outbox

    def prepare(self, connection: Outbox) -> None:
        """MQTT has no channel to open."""

    def lose(self) -> None:
        if self.qos == 1:
            self.outbox = Outbox(self.ledger)
            super().lose()
        else:
            self.connection_broke = True

    def publish(self, connection: Outbox, session: int, tag: int, seq: int, again: bool) -> None:
        """Tags must outlive a connection, and QoS 2 keeps the order across connections."""
        super().publish(connection, session if self.qos == 1 else 0, self.attempt, seq, again)

    def send(self, connection: Outbox, mark: Mark) -> None:
        message = Packet(codec.PUBLISH, topic=self.queue, payload=encode_mark(mark, self.size), qos=self.qos)
        connection.unsent.append((mark.attempt, message))


class MqttSubscriber(Consumer):
    """Resumes a session that already has its subscription. With QoS 2, no message counts as redelivered, so the ledger reports
    every second delivery."""

    def __init__(self, number: int, qos: int, addresses: list[Address], ledger: Ledger, login: Login) -> None:
        super().__init__(number, topic_of(qos), addresses, ledger, login)
        self.qos = qos
        self.unreleased: set[int] = set()
        self.last_attempts: dict[typing.Any, int] = {}
        self.idle.set()     # MQTT has no reply that proves that acknowledgements have been applied, so there is none to wait for.

    def connect(self, address: Address) -> Connection:
        return connect(address, self.login, client_id_of("subscriber", self.qos), False, SESSION_EXPIRY_S)[0]

    def prepare(self, connection: Connection) -> None:
        """The session has its subscription already."""

    def work(self, connection: Connection) -> None:
        channel, ping_at = next(channel_numbers), 0.0
        while not self.is_over():
            if packet := connection.poll(0.05):
                self.take_packet(connection, packet, channel)
            elif time.monotonic() > connection.heard_at + SILENCE_LIMIT:
                raise amqp.TimedOut("the broker did not reply to PINGREQ")
            if time.monotonic() > ping_at:
                connection.write(codec.packet(codec.PINGREQ))
                ping_at = time.monotonic() + PING_INTERVAL

    def take_packet(self, connection: Connection, packet: Packet, channel: int) -> None:
        if packet.type == codec.DISCONNECT:
            raise_if_refused(packet, "the connection")
        elif packet.type == codec.PUBREL:
            self.unreleased.discard(packet.id)
            connection.acknowledge(codec.PUBCOMP, packet.id)
        elif packet.type == codec.PUBLISH:
            if packet.id not in self.unreleased:
                self.note(packet.payload, packet.dup and self.qos == 1, channel, self.last_attempts)
                self.acked.clear()
            if packet.qos == 2:
                self.unreleased.add(packet.id)
            connection.acknowledge(codec.PUBREC if packet.qos == 2 else codec.PUBACK, packet.id)


class MqttTraffic(Traffic):
    """The usual queues and their clients, and beside them one MQTT publisher and one subscriber for each of QoS 1 and 2."""

    def __init__(self, ledger: Ledger, addresses: list[Address], queues: list[str], rate: float, size: int, login: Login | None) -> None:
        self.rate_of_each, self.size = rate / (len(queues) + len(LEVELS)), size
        super().__init__(ledger, addresses, queues, self.rate_of_each * len(queues), size, login)
        self.target = f"mqtt-subscription-{client_id_of('subscriber', LEVELS[0])}qos1"

    def use_mqtt(self, addresses: list[Address]) -> None:
        """Adds the MQTT clients. Call it after the other protocols have replaced theirs."""
        self.mqtt_addresses = addresses
        for number, qos in enumerate(LEVELS, len(self.queues)):
            self.publishers.append(MqttPublisher(number, qos, self.rate_of_each, self.size, addresses, self.ledger, self.login))
            self.consumers.append(MqttSubscriber(number, qos, addresses, self.ledger, self.login))

    def start(self) -> None:
        for qos in LEVELS:
            self.reset_session(client_id_of("publisher", qos))
            self.reset_session(client_id_of("subscriber", qos), subscribe_with=qos)
        super().start()

    def remove(self) -> None:
        super().remove()
        for qos in LEVELS:
            self.reset_session(client_id_of("publisher", qos))
            self.reset_session(client_id_of("subscriber", qos))

    def reset_session(self, client_id: str, subscribe_with: int = 0) -> None:
        """Ends a session. With a QoS, it leaves a new session that has subscribed to the topic of that QoS."""
        limit = time.monotonic() + SETUP_TIMEOUT
        while True:
            try:
                connection, _ = connect(random.choice(self.mqtt_addresses), self.login or {}, client_id, True,
                                        SESSION_EXPIRY_S if subscribe_with else 0)
                try:
                    if subscribe_with:
                        connection.subscribe(topic_of(subscribe_with), subscribe_with)
                    return
                finally:
                    connection.close()
            except amqp.LOSSES as error:
                if time.monotonic() > limit or getattr(error, "code", 0) in (BAD_LOGIN, NOT_AUTHORIZED):
                    raise
                time.sleep(0.1)
