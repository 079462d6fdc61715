"""A Kafka connection that sends single requests, which kafka-python encodes. Methods return Kafka's error codes."""

import functools
import socket
import ssl
import struct
import threading
from typing import Any

from kafka.coordinator.protocol import ConsumerProtocolMemberAssignment
from kafka.protocol import admin
from kafka.protocol.commit import OffsetCommitRequest
from kafka.protocol.fetch import FetchRequest
from kafka.protocol.group import JoinGroupRequest, LeaveGroupRequest, SyncGroupRequest
from kafka.protocol.metadata import MetadataRequest
from kafka.protocol.produce import ProduceRequest
from kafka.record.default_records import DefaultRecordBatchBuilder

from kafka_kit import TIMEOUT

UNKNOWN_TOPIC, TOPIC_REFUSED, GROUP_REFUSED, TOPIC_EXISTS, LOGIN_FAILED = 3, 29, 30, 36, 58
NOT_LEADER = 6
TOPIC_RESOURCE = 2
INIT_PRODUCER_ID = 22
BUILDING = threading.Lock()     # Threads that send the same value wait for one batch.


@functools.lru_cache(maxsize=4)     # Python takes a second for the checksum of a large batch.
def batch_of(value: bytes, is_compressed: bool = False) -> bytes:
    batch = DefaultRecordBatchBuilder(2, DefaultRecordBatchBuilder.CODEC_GZIP if is_compressed else 0, False, -1, -1, -1, 1 << 30)
    batch.append(0, None, None, value, [])
    return bytes(batch.build())


class Connection:
    """`address` is HOST:PORT. A method raises ConnectionError if the broker has closed the connection."""

    def __init__(self, address: str, tls: ssl.SSLContext | None = None) -> None:
        host, _, port = address.rpartition(":")
        self.socket = socket.create_connection((host, int(port)), TIMEOUT)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_hostname=host)
        self.file = self.socket.makefile("rb")

    def __enter__(self) -> "Connection":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        self.file.close()
        self.socket.close()

    def exchange(self, frame: bytes) -> bytes:
        self.socket.sendall(struct.pack(">i", len(frame)) + frame)
        return self.read_frame()

    def read_frame(self) -> bytes:
        size = self.file.read(4)
        if not size:
            raise ConnectionError("closed by the broker")
        return self.file.read(int.from_bytes(size, "big"))

    def send(self, request: Any) -> None:
        frame = struct.pack(">hhih4s", request.API_KEY, request.API_VERSION, 7, 4, b"test") + request.encode()
        self.socket.sendall(struct.pack(">i", len(frame)) + frame)

    def receive(self, response_type: Any) -> Any:
        return response_type.decode(self.read_frame()[4:])

    def ask(self, request: Any) -> Any:
        self.send(request)
        return self.receive(request.RESPONSE_TYPE)

    def authenticate(self, mechanism: str, token: str) -> Any:
        """Returns the last response."""
        response = self.ask(admin.SaslHandShakeRequest[1](mechanism))
        return response if response.error_code else self.ask(admin.SaslAuthenticateRequest[1](token.encode()))

    def log_in(self, user: str, password: str) -> Any:
        return self.authenticate("PLAIN", f"\0{user}\0{password}").error_code

    def metadata(self, topics: list[str] | None = None, creates: bool = False) -> Any:
        """Returns the response."""
        return self.ask(MetadataRequest[5](topics, creates))

    def find(self, topic: str, creates: bool = False) -> Any:
        return self.metadata([topic], creates).topics[0][0]

    def create(self, topic: str, partitions: int = 1, replicas: int = 1, config: dict[str, str] | None = None, dry: bool = False) -> Any:
        request = admin.CreateTopicsRequest[3]([(topic, partitions, replicas, [], list((config or {}).items()))], 0, dry)
        return self.ask(request).topic_errors[0][1]

    def extend(self, topic: str, partitions: int) -> Any:
        return self.ask(admin.CreatePartitionsRequest[1]([(topic, (partitions, None))], 0, False)).topic_errors[0][1]

    def delete(self, topic: str) -> Any:
        return self.ask(admin.DeleteTopicsRequest[3]([topic], 0)).topic_error_codes[0][1]

    def alter(self, topic: str, config: dict[str, str] | None = None) -> Any:
        return self.ask(admin.AlterConfigsRequest[0]([(TOPIC_RESOURCE, topic, list((config or {}).items()))], False)).resources[0][0]

    def produce(self, topic: str, partition: int = 0, value: bytes = b"x") -> Any:
        with BUILDING:
            batch = batch_of(value)
        return self.ask(ProduceRequest[3](None, -1, 100_000, [(topic, [(partition, batch)])])).topics[0][1][0][1]

    def fetch(self, topic: str, partition: int = 0, wait_ms: int = 0) -> Any:
        return self.ask(FetchRequest[4](-1, wait_ms, 1, 1000, 0, [(topic, [(partition, 0, 1000)])])).topics[0][1][0][1]

    def commit(self, topic: str, group: str, offset: int = 0) -> Any:
        return self.ask(OffsetCommitRequest[2](group, -1, "", -1, [(topic, [(0, offset, "")])])).topics[0][1][0][1]

    def join(self, group: str, topic: str, partitions: list[int]) -> Any:
        """Becomes the only member of a group, with a session that outlasts any test. Returns the member ID."""
        joined = self.ask(JoinGroupRequest[1](group, 1_800_000, 60_000, "", "consumer", [("range", b"")]))
        assignment = ConsumerProtocolMemberAssignment(0, [(topic, partitions)], b"")
        synced = self.ask(SyncGroupRequest[0](group, joined.generation_id, joined.member_id, [(joined.member_id, assignment.encode())]))
        assert (joined.error_code, synced.error_code) == (0, 0)
        return joined.member_id

    def ask_encoded(self, key: int, version: int, body: str) -> int:
        """Sends a request that kafka-python lacks, given in hexadecimal from the header's tagged fields on. Ignores its response."""
        self.exchange(struct.pack(">hhih4s", key, version, 7, 4, b"test") + bytes.fromhex(body))
        return 0

    def begin_producer(self, transactional_id: str) -> int:
        name = transactional_id.encode()
        request = struct.pack(f">hhih4sh{len(name)}si", INIT_PRODUCER_ID, 0, 7, 4, b"test", len(name), name, 60_000)
        return int.from_bytes(self.exchange(request)[8:10], "big")

    def leave(self, group: str, member: str) -> Any:
        return self.ask(LeaveGroupRequest[0](group, member)).error_code


def brokers(address, tls=None):
    with Connection(address, tls) as client:
        return {f"{host}:{port}" for _, host, port, _ in client.metadata().brokers}
