"""A client of the stream protocol, as small as tests need it: one frame out, one frame in, and what chunks hold."""

import socket
import ssl
import struct
import zlib
from typing import NamedTuple, Optional

PUBLISH, CONFIRM, ERROR, DELIVER, CREDIT, TUNE, HEARTBEAT = 2, 3, 4, 8, 9, 20, 23
CREATE, DELETE, DECLARE_PUBLISHER, SEQUENCE, SUBSCRIBE, STORE_OFFSET, QUERY_OFFSET, METADATA = 13, 14, 1, 5, 7, 10, 11, 15
UNSUBSCRIBE, METADATA_UPDATE = 12, 16
PEER_PROPERTIES, SASL_AUTHENTICATE, OPEN, CONSUMER_UPDATE, CREATE_SUPER_STREAM = 17, 19, 21, 26, 29
CLOSE, DELETE_SUPER_STREAM = 22, 30
OK, EXISTS, ACCESS_REFUSED, PRECONDITION_FAILED, NO_OFFSET = 1, 5, 16, 17, 19
ANSWER = 0x8000
CHUNK_HEAD = 48


def text(words: str) -> bytes:
    return struct.pack(">h", len(words.encode())) + words.encode()


class Frame(NamedTuple):
    key: int
    fields: bytes   # behind the version


class Message(NamedTuple):
    offset: int
    body: bytes


class Client:
    """A connection that has logged in. Frames that nobody asked for wait in `events`."""

    def __init__(self, host: str, port: int, timeout: float = 30.0, user: str = "guest", password: str = "guest",
                 vhost: Optional[str] = "/", tls: Optional[ssl.SSLContext] = None) -> None:
        """Without a `vhost` none is opened."""
        self.socket = socket.create_connection((host, port), timeout)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_hostname=host)
        self.file = self.socket.makefile("rb")
        self.correlation = self.correlation_of_turn = 0
        self.events: list[Frame] = []
        self.ask(PEER_PROPERTIES, struct.pack(">i", 0))
        response = f"\0{user}\0{password}".encode()
        self.ask(SASL_AUTHENTICATE, text("PLAIN") + struct.pack(">i", len(response)) + response)
        self.wait_for(TUNE)
        self.send(TUNE, struct.pack(">II", 0, 0))
        if vhost is not None:
            self.ask(OPEN, text(vhost))

    def close(self) -> None:
        self.file.close()
        self.socket.close()

    def send(self, key: int, fields: bytes) -> None:
        self.socket.sendall(struct.pack(">IHH", 4 + len(fields), key, 1) + fields)

    def read(self) -> Frame:
        head = self.file.read(8)
        if len(head) < 8:
            raise ConnectionError("the connection is closed")
        size, key, _ = struct.unpack(">IHH", head)
        return Frame(key, self.file.read(size - 4))

    def wait_for(self, key: int) -> Frame:
        """The next frame with this key; others are kept."""
        for frame in self.events:
            if frame.key == key:
                self.events.remove(frame)
                return frame
        while True:
            frame = self.read()
            if frame.key == key:
                return frame
            if frame.key != HEARTBEAT:
                self.events.append(frame)

    def ask(self, key: int, fields: bytes, code: Optional[int] = OK) -> bytes:
        """What follows the code of the answer; the code itself when any will do."""
        self.correlation += 1
        self.send(key, struct.pack(">I", self.correlation) + fields)
        answer = self.wait_for(key | ANSWER).fields
        got = struct.unpack(">H", answer[4:6])[0]
        if code is None:
            return bytes([got])
        if got != code:
            raise AssertionError(f"command {key} was answered with {got}, not {code}")
        return answer[6:]

    def ask_plainly(self, key: int, fields: bytes) -> bytes:
        """Of a command whose answer has no code: what follows the correlation."""
        self.correlation += 1
        self.send(key, struct.pack(">I", self.correlation) + fields)
        return self.wait_for(key | ANSWER).fields[4:]

    def create(self, stream: str) -> int:
        """The code of the answer."""
        return self.ask(CREATE, text(stream) + struct.pack(">i", 0), None)[0]

    def delete(self, stream: str) -> None:
        self.ask(DELETE, text(stream))

    def declare(self, publisher: int, stream: str, reference: str = "") -> None:
        self.ask(DECLARE_PUBLISHER, bytes([publisher]) + text(reference) + text(stream))

    def sequence(self, stream: str, reference: str) -> int:
        return int.from_bytes(self.ask(SEQUENCE, text(reference) + text(stream)), "big")

    def publish(self, publisher: int, first_id: int, bodies: list[bytes]) -> None:
        """Returns when all are confirmed."""
        waiting = set(range(first_id, first_id + len(bodies)))
        messages = b"".join(struct.pack(">QI", first_id + i, len(body)) + body for i, body in enumerate(bodies))
        self.send(PUBLISH, struct.pack(">Bi", publisher, len(bodies)) + messages)
        while waiting:
            fields = self.wait_for(CONFIRM).fields
            waiting -= {value for value, in struct.iter_unpack(">Q", fields[5:])}

    def subscribe(self, subscription: int, stream: str, offset: int, credit: int = 10, **properties: str) -> None:
        """Properties have dashes where Python has underscores."""
        pairs = b"".join(text(name.replace("_", "-")) + text(value) for name, value in properties.items())
        self.ask(SUBSCRIBE, bytes([subscription]) + text(stream) + struct.pack(">HQH", 4, offset, credit) +
                 struct.pack(">i", len(properties)) + pairs)

    def unsubscribe(self, subscription: int) -> None:
        self.ask(UNSUBSCRIBE, bytes([subscription]))

    def turn(self) -> tuple[int, bool]:
        """Waits for the server's word which subscription is active from here on, or is not; the answer is `go_on`'s."""
        self.correlation_of_turn, subscription, active = struct.unpack(">IBB", self.wait_for(CONSUMER_UPDATE).fields)
        return subscription, bool(active)

    def go_on(self, offset: int) -> None:
        """Answers the last `turn`."""
        self.send(CONSUMER_UPDATE | ANSWER, struct.pack(">IHHQ", self.correlation_of_turn, OK, 4, offset))

    def create_super_stream(self, name: str, partitions: int, code: int = OK) -> None:
        """Streams NAME-0, NAME-1 ..., with the keys 0, 1 ..."""
        streams = b"".join(text(f"{name}-{n}") for n in range(partitions))
        keys = b"".join(text(str(n)) for n in range(partitions))
        count = struct.pack(">i", partitions)
        self.ask(CREATE_SUPER_STREAM, text(name) + count + streams + count + keys + struct.pack(">i", 0), code)

    def messages(self) -> list[Message]:
        """Those of the next chunk, whose place is free again."""
        frame = self.wait_for(DELIVER).fields
        chunk, data = frame[1:1 + CHUNK_HEAD], frame[1 + CHUNK_HEAD:]
        offset, crc, size = struct.unpack(">QII", chunk[24:40])
        if zlib.crc32(data) != crc or len(data) != size:
            raise AssertionError("a chunk whose sum or size is wrong")
        found: list[Message] = []
        while data:
            length = int.from_bytes(data[:4], "big")
            found.append(Message(offset + len(found), data[4:4 + length]))
            data = data[4 + length:]
        self.send(CREDIT, frame[:1] + struct.pack(">H", 1))
        return found

    def store_offset(self, stream: str, reference: str, offset: int) -> None:
        self.send(STORE_OFFSET, text(reference) + text(stream) + struct.pack(">Q", offset))

    def stored_offset(self, stream: str, reference: str) -> int:
        return int.from_bytes(self.ask(QUERY_OFFSET, text(reference) + text(stream)), "big")
