"""A stream protocol connection that writes every frame it receives, and how it ends, into a transcript.

A frame is recorded byte by byte, except for the fields that name the broker, its address or its clock.
"""

import base64
import json
import socket
import struct
import time
import urllib.request
import zlib
from typing import Any, Optional

(DECLARE_PUBLISHER, PUBLISH, CONFIRM, ERROR, SEQUENCE, DELETE_PUBLISHER, SUBSCRIBE, DELIVER, CREDIT, STORE_OFFSET, QUERY_OFFSET,
 UNSUBSCRIBE, CREATE, DELETE, METADATA, METADATA_UPDATE, PEER_PROPERTIES, SASL_HANDSHAKE, SASL_AUTHENTICATE, TUNE, OPEN, CLOSE,
 HEARTBEAT, ROUTE, PARTITIONS, CONSUMER_UPDATE, VERSIONS, STATS, CREATE_SUPER, DELETE_SUPER) = range(1, 31)
RESPONSE = 0x8000
FIRST, LAST, NEXT = b"\0\1", b"\0\2", b"\0\3"
TIMEOUT_S = 15.0    # for a frame that has to come
QUIET_S = 0.4       # of silence, after which no further frame is expected


def text(value: str) -> bytes:
    return struct.pack(">H", len(value.encode())) + value.encode()


def listed(items: list[bytes], count: Optional[int] = None) -> bytes:
    return struct.pack(">i", len(items) if count is None else count) + b"".join(items)


def texts(values: list[str], count: Optional[int] = None) -> bytes:
    return listed([text(value) for value in values], count)


def pairs(table: dict[str, str], count: Optional[int] = None) -> bytes:
    return listed([text(key) + text(value) for key, value in table.items()], count)


def sized(data: bytes) -> bytes:
    return struct.pack(">I", len(data)) + data


class Fields:
    def __init__(self, data: bytes) -> None:
        self.data = data

    def take(self, size: int) -> bytes:
        taken, self.data = self.data[:size], self.data[size:]
        return taken

    def number(self, size: int) -> int:
        return int.from_bytes(self.take(size), "big")

    def text(self) -> str:
        return self.take(self.number(2)).decode()


def describe_chunk(f: Fields, version: int) -> str:
    """Leaves out the timestamp, the epoch, and the sizes of the trailer and the filter, which RabbitMQ does not send."""
    head = f"subscription={f.number(1)}" + (f" committed={f.number(8)}" if version == 2 else "")
    magic, entries, messages, _, _, offset, crc, size = struct.unpack(">HHIqQQII", f.take(40))
    f.take(8)
    return (f"{head} magic={magic:x} entries={entries} messages={messages} offset={offset} crc={crc:x} size={size} "
            f"valid={zlib.crc32(f.data) == crc and len(f.data) == size}")


def describe_metadata(f: Fields) -> str:
    correlation, brokers = f.number(4), f.number(4)
    for _ in range(brokers):
        f.number(2), f.text(), f.number(4)
    streams = sorted((f.text(), f.number(2), f.number(2), f.take(2 * f.number(4))) for _ in range(f.number(4)))
    return f"{correlation} brokers={brokers} {streams}"


def describe(key: int, version: int, fields: bytes) -> str:
    f = Fields(fields)
    if key == DELIVER:
        return describe_chunk(f, version)
    if key == METADATA | RESPONSE:
        return describe_metadata(f)
    if key in (PEER_PROPERTIES | RESPONSE, OPEN | RESPONSE) and len(fields) > 6:
        return f"{f.take(6).hex()} {sorted((f.text(), f.text())[0] for _ in range(f.number(4)))}"
    if key == SASL_HANDSHAKE | RESPONSE:
        return f"{f.take(6).hex()} PLAIN={'PLAIN' in [f.text() for _ in range(f.number(4))]}"
    if key == VERSIONS | RESPONSE:  # Later commands depend on the version.
        return f"{f.take(6).hex()} {[v for v in struct.iter_unpack('>HHH', f.data[4:]) if v[0] <= STATS]}"
    if key == STATS | RESPONSE:
        return f"{f.take(6).hex()} {sorted((f.text(), f.number(8)) for _ in range(f.number(4)))}"
    if key == CONSUMER_UPDATE:  # The broker chooses the correlation id.
        return fields[4:].hex()
    return fields.hex()


class Broker:
    """One broker during one scenario."""

    def __init__(self, stream_port: int, amqp_port: int, http_port: int, name: str) -> None:
        self.stream_port, self.amqp_port, self.http_port = stream_port, amqp_port, http_port
        self.name = name    # for the scenario's streams and users; the same on both brokers
        self.transcript: list[str] = []
        self.connections: list[Connection] = []

    def api(self, method: str, path: str, body: Optional[dict[str, str]] = None) -> Any:
        headers = {"Authorization": "Basic " + base64.b64encode(b"guest:guest").decode(), "Content-Type": "application/json"}
        request = urllib.request.Request(f"http://127.0.0.1:{self.http_port}/api/{path}", json.dumps(body).encode() if body else None,
                                         headers, method=method)
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=TIMEOUT_S) as response:
            return json.loads(response.read() or "null")

    def connect(self) -> "Connection":
        self.connections.append(Connection(self, len(self.connections) + 1))
        return self.connections[-1]

    def opened(self, user: str = "guest", frame_max: int = 1 << 20, heartbeat: int = 0) -> "Connection":
        connection = self.connect()
        connection.greet()
        connection.log_in(user)
        connection.tune(frame_max, heartbeat)
        connection.ask(OPEN, text("/"))
        return connection

    def finish(self) -> None:
        """Records the frames that nobody expected."""
        for connection in self.connections:
            connection.quiet()
            connection.socket.close()


class Connection:
    def __init__(self, broker: Broker, number: int) -> None:
        self.broker, self.number = broker, number
        self.socket = socket.create_connection(("127.0.0.1", broker.stream_port), TIMEOUT_S)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.input, self.correlation, self.ended = b"", 0, False
        self.ignored = {HEARTBEAT}

    def note(self, line: str) -> None:
        self.broker.transcript.append(f"connection {self.number}: {line}")

    def send(self, key: int, fields: bytes = b"", version: int = 1) -> None:
        # What is sent only locates a difference. These two frames may quote the broker's ids and timestamps.
        self.note(f"> {key:#06x} {'' if key in (SUBSCRIBE, CONSUMER_UPDATE | RESPONSE) else fields[:48].hex()}")
        self.socket.sendall(sized(struct.pack(">HH", key, version) + fields))

    def read(self, timeout: float) -> Optional[tuple[int, int, bytes]]:
        """Returns the key, version and fields of the next frame, or None after silence or at the end."""
        self.socket.settimeout(timeout)
        while not self.ended and len(self.input) < max(8, 4 + int.from_bytes(self.input[:4], "big")):
            try:
                more = self.socket.recv(1 << 20)
            except socket.timeout:
                return None
            except ConnectionResetError:    # RabbitMQ's sockets have linger 0.
                more = b""
            self.input, self.ended = self.input + more, not more
            if self.ended:
                self.note("< the socket is closed")
        if self.ended:
            return None
        size, key, version = struct.unpack(">IHH", self.input[:8])
        fields, self.input = self.input[8:4 + size], self.input[4 + size:]
        return key, version, fields

    def receive(self, timeout: float = TIMEOUT_S) -> Optional[tuple[int, bytes]]:
        frame = self.read(timeout)
        if frame is None:
            return None
        key, version, fields = frame
        if key == CONFIRM:  # How confirms are grouped into frames depends on timing.
            for publishing_id, in struct.iter_unpack(">Q", fields[5:]):
                self.note(f"< confirm publisher={fields[0]} id={publishing_id}")
        elif key not in self.ignored:
            self.note(f"< {key:#06x} v{version} {describe(key, version, fields)}")
        return key, fields

    def until(self, key: int) -> bytes:
        """Receives frames up to one with this key, and returns its fields."""
        while frame := self.receive():
            if frame[0] == key:
                return frame[1]
        raise EOFError(f"connection {self.number}: no frame {key:#06x} came")

    def quiet(self) -> None:
        while self.receive(QUIET_S):
            pass

    def until_closed(self) -> None:
        limit = time.monotonic() + TIMEOUT_S
        while time.monotonic() < limit and self.receive():
            pass
        if not self.ended:
            raise EOFError(f"connection {self.number}: the socket stays open")

    def request(self, key: int, fields: bytes = b"") -> None:
        self.correlation += 1
        self.send(key, struct.pack(">I", self.correlation) + fields)

    def ask(self, key: int, fields: bytes = b"") -> int:
        """Returns the code of the response."""
        self.request(key, fields)
        return int.from_bytes(self.until(key | RESPONSE)[4:6], "big")

    def greet(self) -> None:
        self.ask(PEER_PROPERTIES, pairs({"connection_name": self.broker.name}))
        self.ask(SASL_HANDSHAKE)

    def log_in(self, user: str = "guest", password: str = "guest", mechanism: str = "PLAIN") -> None:
        self.ask(SASL_AUTHENTICATE, text(mechanism) + sized(f"\0{user}\0{password}".encode()))

    def tune(self, frame_max: int = 1 << 20, heartbeat: int = 0) -> None:
        self.until(TUNE)
        self.send(TUNE, struct.pack(">II", frame_max, heartbeat))

    def create(self, stream: str, arguments: Optional[dict[str, str]] = None) -> int:
        return self.ask(CREATE, text(stream) + pairs(arguments or {}))

    def create_super(self, name: str, partitions: list[str], keys: Optional[list[str]] = None) -> int:
        keys = [str(i) for i in range(len(partitions))] if keys is None else keys
        return self.ask(CREATE_SUPER, text(name) + texts(partitions) + texts(keys) + pairs({}))

    def declare(self, publisher: int, stream: str, reference: str = "") -> int:
        return self.ask(DECLARE_PUBLISHER, bytes([publisher]) + text(reference) + text(stream))

    def publish(self, publisher: int, publishing_id: int, entry: bytes, filter_value: Optional[str] = None) -> None:
        """Publishes one entry in a chunk of its own, and waits for its confirm."""
        value = b"" if filter_value is None else text(filter_value)
        time.sleep(0.003)   # Warren joins what arrives within one millisecond.
        self.send(PUBLISH, bytes([publisher]) + listed([struct.pack(">Q", publishing_id) + value + entry]), 2 if value else 1)
        self.until(CONFIRM)

    def subscribe(self, subscription: int, stream: str, offset: bytes = FIRST, credit: int = 100,
                  properties: Optional[dict[str, str]] = None) -> int:
        return self.ask(SUBSCRIBE, bytes([subscription]) + text(stream) + offset + struct.pack(">H", credit) + pairs(properties or {}))

    def chunks(self, count: int) -> list[bytes]:
        """Receives so many Deliver frames, and whatever follows them."""
        frames = [self.until(DELIVER) for _ in range(count)]
        self.quiet()
        return frames
