"""Reads the chunks of a stream with the stream protocol. No other protocol shows their timestamps and the stored offsets."""

import contextlib
import io
import socket
import struct
import typing
import urllib.parse
import zlib

from ..cli.outcome import Failure
from .migrate_brokers import PROBE_S, Key, Rabbit, named

SUBSCRIBE, DELIVER, STORE_OFFSET, QUERY_OFFSET, UNSUBSCRIBE, METADATA, METADATA_UPDATE = 7, 8, 10, 11, 12, 15, 16
PEER_PROPERTIES, SASL_HANDSHAKE, SASL_AUTHENTICATE, TUNE, OPEN, CLOSE = 17, 18, 19, 20, 21, 22
RESPONSE = 0x8000
OK, NOT_AVAILABLE = 1, 6
REFUSALS = {2: "the stream does not exist", NOT_AVAILABLE: "the stream is not available", 8: "the login was refused",
            12: "the user has no access to the vhost", 16: "the user may not read the stream"}
FROM_FIRST, FROM_LAST, FROM_OFFSET = 1, 2, 4
LAST = -1   # in place of the offset of the last chunk
FRAME_MAX = 1 << 30
CHUNK_HEADER = struct.Struct(">BBHIqQQIIIB3x")
CHUNK_USER, CHUNK_TRACKING_SNAPSHOT = 0, 2
TRACKED_SEQUENCE, TRACKED_OFFSET = 0, 1
SUB_BATCH_HEADER = struct.Struct(">BHII")


class Chunk(typing.NamedTuple):
    offset: int
    timestamp_ms: int
    checksum: int
    entries: list[tuple[bytes, int]]    # as stored, each with its number of messages; empty in a chunk of tracking records
    stored_offsets: dict[str, int]      # that consumers stored when the chunk was written
    has_filter: bool

    @property
    def messages(self) -> int:
        return sum(count for _, count in self.entries)

    @property
    def identity(self) -> list[int]:
        """Differs from that of the chunk at the same offset in a stream that was declared again."""
        return [self.offset, self.timestamp_ms, self.checksum]


def parse_chunk(frame: bytes) -> Chunk:
    """Raises ValueError if the chunk is damaged."""
    try:
        return _parse_chunk(frame)
    except struct.error:
        raise ValueError("a chunk ends in the middle of a field") from None


def _parse_chunk(frame: bytes) -> Chunk:
    _, kind, _, records, timestamp_ms, _, offset, checksum, size, trailer_size, filter_size = CHUNK_HEADER.unpack_from(frame)
    is_whole = len(frame) == CHUNK_HEADER.size + filter_size + size + trailer_size
    start = CHUNK_HEADER.size + (filter_size if is_whole else 0)
    data = frame[start:start + size]
    if len(data) != size or zlib.crc32(data) != checksum:
        raise ValueError(f"the chunk at offset {offset} has a wrong checksum")
    entries = list(_entries(data))
    if kind != CHUNK_USER:
        tracked = _stored_offsets(b"".join(entry[4:] for entry, _ in entries), kind == CHUNK_TRACKING_SNAPSHOT)
        return Chunk(offset, timestamp_ms, checksum, [], tracked, False)
    chunk = Chunk(offset, timestamp_ms, checksum, entries, _stored_offsets(frame[start + size:], False), filter_size > 0)
    if chunk.messages != records:
        raise ValueError(f"the chunk at offset {offset} has a wrong number of messages")
    return chunk


def _entries(data: bytes) -> typing.Iterator[tuple[bytes, int]]:
    at = 0
    while at < len(data):
        if data[at] & 0x80:
            _, count, _, size = SUB_BATCH_HEADER.unpack_from(data, at)
            end = at + SUB_BATCH_HEADER.size + size
        else:
            count, end = 1, at + 4 + struct.unpack_from(">I", data, at)[0]
        if end > len(data):
            raise ValueError("an entry is longer than its chunk")
        yield data[at:end], count
        at = end


def _stored_offsets(records: bytes, is_snapshot: bool) -> dict[str, int]:
    """A record has a type, a name and a number. In a snapshot, a publisher's sequence has a second number."""
    found, at = {}, 0
    while at < len(records):
        kind, size = struct.unpack_from(">BB", records, at)
        name, value = struct.unpack_from(f">{size}sq", records, at + 2)
        at += 2 + size + (16 if is_snapshot and kind == TRACKED_SEQUENCE else 8)
        if kind == TRACKED_OFFSET and name:
            found[name.decode(errors="replace")] = value
    return found


def _text(text: str) -> bytes:
    return struct.pack(">h", len(text.encode())) + text.encode()


def _read_number(source: io.BytesIO, form: str) -> int:
    return int(struct.unpack(form, source.read(struct.calcsize(form)))[0])


def _read_text(source: io.BytesIO) -> str:
    return source.read(_read_number(source, ">H")).decode()


class StreamRefused(Exception):
    def __init__(self, code: int) -> None:
        super().__init__(REFUSALS.get(code, f"response code {code}"))
        self.code = code


class Reader:
    """A connection for one stream."""

    def __init__(self, rabbit: Rabbit, key: Key) -> None:
        self.rabbit, self.key = rabbit, key
        self.resources = contextlib.ExitStack()

    def connect(self, host: str, port: int, timeout: float | None = None) -> None:
        """`timeout` is for the TCP connection."""
        self.resources.close()
        self.socket = self.resources.enter_context(socket.create_connection((host, port), timeout or self.rabbit.api.timeout))
        self.socket.settimeout(self.rabbit.api.timeout)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        tls = self.rabbit.tls()
        if tls:
            self.socket = self.resources.enter_context(tls.wrap_socket(self.socket, server_hostname=self.rabbit.server_name(host)))
        self.file = self.resources.enter_context(self.socket.makefile("rb"))
        login = f"\0{self.rabbit.api.username}\0{self.rabbit.api.password}".encode()
        self._request(PEER_PROPERTIES, struct.pack(">i", 1) + _text("connection_name") + _text("warrenctl migrate"))
        self._request(SASL_HANDSHAKE, b"")
        self._request(SASL_AUTHENTICATE, _text("PLAIN") + struct.pack(">i", len(login)) + login)
        self._await(TUNE)
        self._send(TUNE, struct.pack(">II", 0, 0))
        reply = io.BytesIO(self._request(OPEN, _text(self.key[0])))
        properties = dict((_read_text(reply), _read_text(reply)) for _ in range(_read_number(reply, ">i")))
        self.advertised = properties.get("advertised_host"), properties.get("advertised_port")

    def connect_to_leader(self, addresses: list[tuple[str, int]]) -> None:
        """Another replica can lag, and would deliver a part as if it were the whole. The leader's own address is tried last."""
        self.connect(*addresses[0])
        host, port = self._leader()
        for address in (*addresses[1:], (host, port)):
            if self.advertised == (host, str(port)):
                return
            with contextlib.suppress(OSError):
                self.connect(*address, timeout=PROBE_S)
        if self.advertised != (host, str(port)):
            raise ConnectionError(f"its leader is at {host}:{port}, which this machine cannot reach; add that node with --amqp-url")

    def chunks(self, offset: int | None, limit: int) -> typing.Iterator[Chunk]:
        """Yields up to `limit` chunks from the one that has `offset`, or from the first. Read them to the end.

        RabbitMQ sends the chunks that it has before it handles the next request, so the reply to that request marks their end."""
        start = (struct.pack(">H", FROM_LAST if offset == LAST else FROM_FIRST) if offset in (None, LAST)
                 else struct.pack(">HQ", FROM_OFFSET, offset))
        subscription = b"\0" + _text(self.key[1]) + start + struct.pack(">Hi", limit, 1) + _text("chunk_selector") + _text("all")
        self._request(SUBSCRIBE, subscription)
        self._send(QUERY_OFFSET, struct.pack(">I", 0) + _text("end") + _text(self.key[1]))
        while (frame := self._await(DELIVER, QUERY_OFFSET | RESPONSE))[0] == DELIVER:
            yield parse_chunk(frame[1][1:])
        self._request(UNSUBSCRIBE, b"\0")

    def store_offset(self, name: str, offset: int) -> None:
        """RabbitMQ does not confirm it; see stored_offset()."""
        self._send(STORE_OFFSET, _text(name) + _text(self.key[1]) + struct.pack(">Q", offset))

    def stored_offset(self, name: str) -> int | None:
        self._send(QUERY_OFFSET, struct.pack(">I", 0) + _text(name) + _text(self.key[1]))
        code, offset = struct.unpack_from(">HQ", self._await(QUERY_OFFSET | RESPONSE)[1], 4)
        return offset if code == OK else None

    def _leader(self) -> tuple[str, int]:
        """The metadata has a list of nodes, and then the stream with the number of its leader."""
        self._send(METADATA, struct.pack(">Ii", 0, 1) + _text(self.key[1]))
        reply = io.BytesIO(self._await(METADATA | RESPONSE)[1][4:])
        nodes = {_read_number(reply, ">H"): (_read_text(reply), _read_number(reply, ">I")) for _ in range(_read_number(reply, ">i"))}
        _, _, code, leader = _read_number(reply, ">i"), _read_text(reply), _read_number(reply, ">H"), _read_number(reply, ">H")
        if code != OK or leader not in nodes:
            raise StreamRefused(NOT_AVAILABLE if code == OK else code)
        return nodes[leader]

    def _send(self, key: int, fields: bytes) -> None:
        self.socket.sendall(struct.pack(">IHH", 4 + len(fields), key, 1) + fields)

    def _request(self, key: int, fields: bytes) -> bytes:
        """Returns what follows the code in the reply."""
        self._send(key, struct.pack(">I", 0) + fields)
        reply = self._await(key | RESPONSE)[1]
        code = struct.unpack_from(">H", reply, 4)[0]
        if code != OK:
            raise StreamRefused(code)
        return reply[6:]

    def _await(self, *keys: int) -> tuple[int, bytes]:
        while True:
            size, key, _ = struct.unpack(">IHH", self._read(8))
            if not 4 <= size <= FRAME_MAX:
                raise ValueError("this port does not speak the stream protocol")
            fields = self._read(size - 4)
            if key in keys:
                return key, fields
            if key in (METADATA_UPDATE, CLOSE):
                raise ConnectionError("the stream was deleted, or its node is stopping")

    def _read(self, size: int) -> bytes:
        data = self.file.read(size)
        if len(data) < size:
            raise ConnectionError("the connection was closed")
        return data


@contextlib.contextmanager
def reading(rabbit: Rabbit, key: Key) -> typing.Iterator[Reader]:
    """Turns every error of the connection into a Failure."""
    if not rabbit.stream_port:
        raise Failure(f"stream {named(key)} can only be copied with the stream protocol; run rabbitmq-plugins enable rabbitmq_stream on "
                      "RabbitMQ, which needs no restart")
    reader, hosts = Reader(rabbit, key), list(dict.fromkeys(urllib.parse.urlsplit(one).hostname or "" for one in rabbit.addresses))
    try:
        reader.connect_to_leader([(host, rabbit.stream_port) for host in hosts])
        yield reader
    except (OSError, ValueError, struct.error, StreamRefused) as error:
        raise Failure(f"cannot read stream {named(key)} from RabbitMQ at {hosts[0]}:{rabbit.stream_port}: {error}") from error
    finally:
        reader.resources.close()
