"""Encodes and decodes the packets of MQTT 3.1, 3.1.1 and 5, as a client needs them."""

import dataclasses
import struct
import typing

(CONNECT, CONNACK, PUBLISH, PUBACK, PUBREC, PUBREL, PUBCOMP, SUBSCRIBE, SUBACK, UNSUBSCRIBE, UNSUBACK, PINGREQ, PINGRESP, DISCONNECT,
 AUTH) = range(1, 16)
V31, V311, V5 = 3, 4, 5
FIRST_ERROR = 0x80  # Reason codes from this one on report a failure.

# The identifier and the type of each property. The types B, H and I are those of the struct module.
PROPERTIES = {
    "payload_format": (1, "B"), "message_expiry": (2, "I"), "content_type": (3, "text"), "response_topic": (8, "text"),
    "correlation_data": (9, "binary"), "subscription_ids": (11, "varint"), "session_expiry": (17, "I"), "assigned_client_id": (18, "text"),
    "server_keep_alive": (19, "H"), "authentication_method": (21, "text"), "authentication_data": (22, "binary"),
    "request_problem_information": (23, "B"), "will_delay": (24, "I"), "request_response_information": (25, "B"),
    "response_information": (26, "text"), "server_reference": (28, "text"), "reason_string": (31, "text"), "receive_maximum": (33, "H"),
    "topic_alias_maximum": (34, "H"), "topic_alias": (35, "H"), "maximum_qos": (36, "B"), "retain_available": (37, "B"),
    "user_properties": (38, "pair"), "maximum_packet_size": (39, "I"), "wildcards_available": (40, "B"),
    "subscription_ids_available": (41, "B"), "shared_subscriptions_available": (42, "B")}
NAMES = {identifier: name for name, (identifier, _) in PROPERTIES.items()}
REPEATABLE = ("subscription_ids", "user_properties")  # Their values are lists.
Properties = dict[str, typing.Any]


@dataclasses.dataclass
class Packet:
    """A packet from a broker. `codes` holds its reason codes, and is [0] where MQTT leaves out a success."""

    type: int
    id: int = 0
    codes: list[int] = dataclasses.field(default_factory=lambda: [0])
    properties: Properties = dataclasses.field(default_factory=dict)
    session_present: bool = False
    topic: str = ""
    payload: bytes = b""
    qos: int = 0
    retain: bool = False
    dup: bool = False


def varint(number: int) -> bytes:
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def string(value: str | bytes) -> bytes:
    data = value.encode() if isinstance(value, str) else value
    return struct.pack(">H", len(data)) + data


def packet(kind: int, body: bytes = b"", flags: int | None = None) -> bytes:
    """Puts the fixed header before `body`. The default flags are those that the standard requires."""
    if flags is None:
        flags = 2 if kind in (PUBREL, SUBSCRIBE, UNSUBSCRIBE) else 0
    return bytes([kind << 4 | flags]) + varint(len(body)) + body


def encode_value(kind: str, value: typing.Any) -> bytes:
    if kind == "pair":
        return string(value[0]) + string(value[1])
    if kind == "varint":
        return varint(value)
    return string(value) if kind in ("text", "binary") else struct.pack(">" + kind, value)


def encode_properties(version: int, properties: Properties) -> bytes:
    """Returns nothing before MQTT 5."""
    data = b""
    for name, given in properties.items():
        identifier, kind = PROPERTIES[name]
        data += b"".join(bytes([identifier]) + encode_value(kind, value) for value in (given if name in REPEATABLE else [given]))
    return varint(len(data)) + data if version == V5 else b""


def connect(version: int, client_id: str, user: str | None, password: str | None, clean: bool, keep_alive: int,
            will: Packet | None, properties: Properties) -> bytes:
    flags, payload = clean << 1, string(client_id)
    if will:
        flags |= 4 | will.qos << 3 | will.retain << 5
        payload += encode_properties(version, will.properties) + string(will.topic) + string(will.payload)
    for flag, value in (0x80, user), (0x40, password):
        if value is not None:
            flags, payload = flags | flag, payload + string(value)
    head = string("MQIsdp" if version == V31 else "MQTT") + struct.pack(">BBH", version, flags, keep_alive)
    return packet(CONNECT, head + encode_properties(version, properties) + payload)


def publish(version: int, message: Packet) -> bytes:
    head = string(message.topic) + (struct.pack(">H", message.id) if message.qos else b"")
    return packet(PUBLISH, head + encode_properties(version, message.properties) + message.payload,
                  message.dup << 3 | message.qos << 1 | message.retain)


class Reader:
    """Takes the fields of a packet from left to right."""

    def __init__(self, data: bytes) -> None:
        self.data, self.at = data, 0

    def left(self) -> int:
        return len(self.data) - self.at

    def take(self, size: int) -> bytes:
        if size > self.left():
            raise EOFError("the MQTT packet ends in the middle of a field")
        self.at += size
        return self.data[self.at - size:self.at]

    def value(self, kind: str) -> typing.Any:
        if kind == "pair":
            return self.value("text"), self.value("text")
        if kind == "varint":
            byte = self.take(1)[0]
            return byte if byte < 128 else byte & 127 | self.value("varint") << 7
        if kind in ("text", "binary"):
            data = self.take(self.value("H"))
            return data.decode() if kind == "text" else data
        return int.from_bytes(self.take(struct.calcsize(">" + kind)), "big")

    def properties(self) -> Properties:
        found: Properties = {}
        block = Reader(self.take(self.value("varint")))
        while block.left():
            name = NAMES[block.value("B")]
            value = block.value(PROPERTIES[name][1])
            found[name] = [*found.get(name, []), value] if name in REPEATABLE else value
        return found


def decode(version: int, first: int, body: bytes) -> Packet:
    result, reader = Packet(first >> 4), Reader(body)
    if result.type == PUBLISH:
        result.dup, result.qos, result.retain = bool(first & 8), first >> 1 & 3, bool(first & 1)
        result.topic = reader.value("text")
    if result.type == CONNACK:
        result.session_present = bool(reader.value("B") & 1)
    if result.qos or PUBACK <= result.type <= UNSUBACK:
        result.id = reader.value("H")
    if result.type not in (PUBLISH, SUBACK, UNSUBACK) and reader.left():
        result.codes = [reader.value("B")]
    if version == V5 and reader.left():
        result.properties = reader.properties()
    if result.type == PUBLISH:
        result.payload = reader.take(reader.left())
    elif reader.left():
        result.codes = list(reader.take(reader.left()))
    return result


def take_packet(version: int, data: bytearray) -> Packet | None:
    """Removes the first packet from what a broker has sent. Returns None if it is incomplete."""
    header = Reader(bytes(data[:5]))
    try:
        first, size = header.value("B"), header.value("varint")
    except EOFError:
        return None
    if len(data) < header.at + size:
        return None
    body = bytes(data[header.at:header.at + size])
    del data[:header.at + size]
    return decode(version, first, body)
