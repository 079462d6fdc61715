"""Clients that fill a stream and read it from its start, over the stream protocol and over Kafka's.

They look only at the headers of chunks and batches, so that the node limits the rate.
"""

import contextlib
import io
import pathlib
import socket
import struct
import sys
from collections.abc import Iterator
from typing import Any

from kafka.record import MemoryRecordsBuilder

sys.path.append(str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
import stream_client  # noqa: E402

BATCH_BYTES = 60_000
BATCHES_IN_FLIGHT = 16
CREDIT = 10             # chunks, as in the stream protocol's Java client
FETCH_BYTES = 1 << 20   # Kafka's default for a partition
TIMEOUT_S = 120
PRODUCE, FETCH = (0, 3), (1, 4)     # Kafka's keys and versions
DATA_SECTION = b"\x00\x53\x75\xb0"  # of AMQP 1.0, before a 32-bit size


def batch_messages(size: int) -> int:
    """Returns how many messages of `size` bytes are published together."""
    return max(1, BATCH_BYTES // size)


class Frames:
    """Reads frames that begin with their size into one buffer."""

    def __init__(self, file: io.BufferedReader) -> None:
        self.file, self.buffer = file, memoryview(bytearray(4 * FETCH_BYTES))

    def next(self) -> memoryview:
        """Returns the next frame, which is valid until the next call."""
        size = int.from_bytes(self.file.read(4), "big")
        if not size or self.file.readinto(self.buffer[:size]) != size:
            raise ConnectionError("the node closed the connection")
        return self.buffer[:size]


class KafkaClient:
    """A connection for partition 0 of one topic."""

    def __init__(self, node: Any, topic: str) -> None:
        self.socket = socket.create_connection((node.host, node.kafka_port), TIMEOUT_S)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.frames = Frames(self.socket.makefile("rb"))
        self.partition = struct.pack(">i", 1) + stream_client.text(topic) + struct.pack(">ii", 1, 0)

    def close(self) -> None:
        """Closes the connection."""
        self.frames.file.close()
        self.socket.close()

    def send(self, api: tuple[int, int], fields: bytes) -> None:
        """Sends a request."""
        self.socket.sendall(struct.pack(">ihhih", 10 + len(fields), *api, 0, -1) + fields)

    def receive(self, skipped: int) -> memoryview:
        """Returns the partition's fields after its error code. `skipped` bytes come before the topics."""
        fields = self.frames.next()[skipped + len(self.partition):]
        if error := int.from_bytes(fields[:2], "big"):
            raise ConnectionError(f"the node replied with Kafka's error {error}")
        return fields[2:]


def fill_by_kafka(node: Any, stream: str, size: int, batches: int) -> None:
    """Produces uncompressed batches."""
    builder = MemoryRecordsBuilder(2, 0, FETCH_BYTES)
    for _ in range(batch_messages(size)):
        builder.append(0, None, b"x" * size)
    builder.close()
    records = builder.buffer()
    with contextlib.closing(KafkaClient(node, stream)) as client:
        request = struct.pack(">hhi", -1, -1, 1000 * TIMEOUT_S) + client.partition + struct.pack(">i", len(records)) + records
        for number in range(batches + BATCHES_IN_FLIGHT):
            if number < batches:
                client.send(PRODUCE, request)
            if number >= BATCHES_IN_FLIGHT:
                client.receive(4)


def fill_by_stream(node: Any, stream: str, size: int, batches: int) -> None:
    """Publishes messages that consist of one data section."""
    count, message = batch_messages(size), DATA_SECTION + struct.pack(">I", size) + b"x" * size
    fields = struct.pack(">Bi", 1, count) + b"".join(struct.pack(">QI", number, len(message)) + message for number in range(count))
    with contextlib.closing(stream_client.Client(node.host, node.stream_port, TIMEOUT_S)) as client:
        client.declare(1, stream)
        sent = confirmed = 0
        while confirmed < batches * count:
            if sent < batches * count and sent - confirmed < BATCHES_IN_FLIGHT * count:
                client.send(stream_client.PUBLISH, fields)
                sent += count
            else:
                confirmed += (len(client.wait_for(stream_client.CONFIRM).fields) - 5) // 8


def read_by_kafka(node: Any, stream: str) -> Iterator[tuple[int, int]]:
    """Yields the first offset and the number of messages of each batch."""
    with contextlib.closing(KafkaClient(node, stream)) as client:
        offset = 0
        while True:
            client.send(FETCH, struct.pack(">iiiib", -1, 500, 1, 50 << 20, 0) + client.partition + struct.pack(">qi", offset, FETCH_BYTES))
            records = client.receive(8)[24:]    # Two offsets, no aborted transactions and the size come first.
            while records:
                first, length, last_delta = struct.unpack_from(">qi11xi", records)
                yield first, last_delta + 1
                offset, records = first + last_delta + 1, records[12 + length:]


def read_by_stream(node: Any, stream: str) -> Iterator[tuple[int, int]]:
    """Yields the first offset and the number of messages of each chunk."""
    with contextlib.closing(stream_client.Client(node.host, node.stream_port, TIMEOUT_S)) as client:
        client.subscribe(1, stream, 0, 0)
        frames, credit = Frames(client.file), CREDIT
        while True:
            client.send(stream_client.CREDIT, struct.pack(">BH", 1, credit))
            key, messages, first = struct.unpack_from(">H7xI16xQ", frames.next())
            if key != stream_client.DELIVER:
                raise ConnectionError(f"the node sent command {key} instead of a chunk")
            yield first, messages
            credit = 1


FILL = {"stream": fill_by_stream, "kafka": fill_by_kafka}
READ = {"stream": read_by_stream, "kafka": read_by_kafka}
