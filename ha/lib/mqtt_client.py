"""A small MQTT client for drills and tests. It raises the exceptions of amqp.py, and keeps no session state of its own."""

import collections
import contextlib
import itertools
import socket
import ssl
import struct
import time
import typing

import amqp
import mqtt_codec as codec
from mqtt_codec import Packet


def raise_if_refused(packet: Packet, what: str) -> Packet:
    """Returns the packet unless one of its reason codes reports a failure."""
    for code in packet.codes:
        if code >= codec.FIRST_ERROR or packet.type == codec.CONNACK and code:
            raise amqp.Closed(code, f"{what} failed with reason code {code:#04x} {packet.properties.get('reason_string', '')}".strip())
    return packet


class Connection:
    """A socket to an MQTT listener. Packets that have been received but not yet taken wait in `packets`."""

    def __init__(self, host: str, port: int, tls: ssl.SSLContext | None = None, timeout: float = 30.0, version: int = codec.V5) -> None:
        plain = socket.create_connection((host, port), timeout)
        plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.use(tls.wrap_socket(plain, server_hostname=host) if tls else plain, timeout, version)

    def use(self, connected: socket.socket, timeout: float, version: int) -> None:
        """Starts on a socket that is already connected."""
        self.socket, self.timeout, self.version = connected, timeout, version
        self.packets: collections.deque[Packet] = collections.deque()
        self.heard_at = time.monotonic()
        self._input = bytearray()
        self._ids = (count % 65535 + 1 for count in itertools.count())

    def log_in(self, client_id: str = "", user: str | None = "guest", password: str | None = "guest", clean: bool = True,
               keep_alive: int = 0, will: Packet | None = None, **properties: typing.Any) -> Packet:
        """Returns CONNACK, or raises amqp.Closed with its reason code."""
        self.write(codec.connect(self.version, client_id, user, password, clean, keep_alive, will, properties))
        return raise_if_refused(self.wait_for(codec.CONNACK), "CONNECT")

    def write(self, data: bytes) -> None:
        self.socket.settimeout(self.timeout)
        self.socket.sendall(data)

    def read(self) -> bytes:
        """Returns the next bytes, or none at the end of the connection."""
        return self.socket.recv(1 << 18)

    def poll(self, timeout: float) -> Packet | None:
        """Returns the next packet, or None if there is none within `timeout` seconds."""
        deadline = time.monotonic() + timeout
        while not self.packets:
            self.socket.settimeout(max(deadline - time.monotonic(), 0.001))
            try:
                data = self.read()
            except TimeoutError:
                return None
            if not data:
                raise amqp.Closed(0, "the broker closed the connection")
            self.heard_at = time.monotonic()
            self._input += data
            self.packets.extend(iter(lambda: codec.take_packet(self.version, self._input), None))
        return self.packets.popleft()

    def next(self) -> Packet:
        packet = self.poll(self.timeout)
        if packet is None:
            raise amqp.TimedOut(f"no MQTT packet arrived within {self.timeout:g} s")
        return packet

    def wait_for(self, kind: int, packet_id: int | None = None) -> Packet:
        """Returns the next packet of this type, and keeps the others for later. Raises amqp.Closed for DISCONNECT."""
        others: list[Packet] = []
        try:
            while (packet := self.next()).type != kind or packet_id not in (None, packet.id):
                if packet.type == codec.DISCONNECT:
                    raise amqp.Closed(packet.codes[0], f"DISCONNECT {packet.codes[0]:#04x} {packet.properties.get('reason_string', '')}")
                others.append(packet)
            return packet
        finally:
            self.packets.extendleft(reversed(others))

    def acknowledge(self, kind: int, packet_id: int) -> None:
        """Sends PUBACK, PUBREC, PUBREL or PUBCOMP."""
        self.write(codec.packet(kind, struct.pack(">H", packet_id)))

    def publish(self, topic: str, payload: bytes, qos: int = 1, retain: bool = False, **properties: typing.Any) -> int:
        """Completes the exchange of packets that `qos` requires. Returns the reason code, or raises amqp.Closed with it."""
        message = Packet(codec.PUBLISH, next(self._ids), properties=properties, topic=topic, payload=payload, qos=qos, retain=retain)
        self.write(codec.publish(self.version, message))
        if qos == 0:
            return 0
        reply = raise_if_refused(self.wait_for(codec.PUBACK if qos == 1 else codec.PUBREC, message.id), "PUBLISH")
        if qos == 2:
            self.acknowledge(codec.PUBREL, message.id)
            self.wait_for(codec.PUBCOMP, message.id)
        return reply.codes[0]

    def subscribe(self, topic_filter: str, options: int = 1, **properties: typing.Any) -> int:
        """The two lowest bits of `options` are the QoS. Returns the granted QoS, or raises amqp.Closed with the reason code."""
        return self._request(codec.SUBSCRIBE, codec.string(topic_filter) + bytes([options]), properties, "SUBSCRIBE")

    def unsubscribe(self, topic_filter: str) -> int:
        """Returns the reason code, or raises amqp.Closed with it."""
        return self._request(codec.UNSUBSCRIBE, codec.string(topic_filter), {}, "UNSUBSCRIBE")

    def _request(self, kind: int, payload: bytes, properties: codec.Properties, name: str) -> int:
        packet_id = next(self._ids)
        self.write(codec.packet(kind, struct.pack(">H", packet_id) + codec.encode_properties(self.version, properties) + payload))
        return raise_if_refused(self.wait_for(kind + 1, packet_id), name).codes[0]

    def receive(self) -> Packet:
        """Returns the next message, after acknowledging it as its QoS requires."""
        message = self.wait_for(codec.PUBLISH)
        if message.qos:
            self.acknowledge(codec.PUBACK if message.qos == 1 else codec.PUBREC, message.id)
        if message.qos == 2:
            self.wait_for(codec.PUBREL, message.id)
            self.acknowledge(codec.PUBCOMP, message.id)
        return message

    def abort(self) -> None:
        self.socket.close()

    def close(self) -> None:
        """Disconnects gracefully, if that is still possible, and waits until the broker has closed the connection."""
        with contextlib.suppress(*amqp.LOSSES):
            self.write(codec.packet(codec.DISCONNECT))
            while self.read():
                pass
        self.abort()
