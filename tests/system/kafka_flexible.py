"""Requests in Kafka's flexible encoding, which Debian's clients do not send. They share no code with the broker's codec.

A schema is a dict for a struct, a list with one schema for an array, or the name of a type. Missing values are zero, empty or null.
"""

import io
import struct
from typing import Any

from kafka_requests import Connection

NO_ID = bytes(16)
FIXED = {"bool": "?", "i8": "b", "i16": "h", "i32": "i", "i64": "q", "id": "16s"}
PARTITIONS = [{"name": "str", "partitions": ["i32"]}]
BROKERS = [{"id": "i32", "host": "str", "port": "i32", "rack": "str"}]
ACL = {"type": "i8", "name": "str", "pattern": "i8", "principal": "str", "host": "str", "operation": "i8", "permission": "i8"}
PRODUCER = {"name": "str", "id": "i64", "epoch": "i16"}
LISTING = {"error": "i16", "message": "str", "items": ["str"]}

# The key, the version, the request, and the response after its throttle time. Produce has that at its end.
REQUESTS: dict[str, tuple[int, int, Any, Any]] = {
    "Produce": (0, 12, {"name": "str", "acks": "i16", "timeout": "i32",
                        "topics": [{"name": "str", "partitions": [{"index": "i32", "records": "bytes"}]}]}, {
        "topics": [{"name": "str", "partitions": [{"index": "i32", "error": "i16", "offset": "i64", "time": "i64", "start": "i64",
                                                   "errors": [{}], "message": "str"}]}], "throttle": "i32"}),
    "Fetch": (1, 13, {
        "replica": "i32", "wait": "i32", "min": "i32", "max": "i32", "isolation": "i8", "session": "i32", "epoch": "i32",
        "topics": [{"id": "id", "partitions": [{"index": "i32", "epoch": "i32", "offset": "i64", "last_epoch": "i32", "start": "i64",
                                                "max": "i32"}]}], "forgotten": [{}], "rack": "str"}, {
        "error": "i16", "session": "i32",
        "topics": [{"id": "id", "partitions": [{"index": "i32", "error": "i16", "end": "i64", "stable": "i64", "start": "i64",
                                                "aborted": [{}], "replica": "i32", "records": "bytes"}]}]}),
    "ListOffsets": (2, 7, {
        "replica": "i32", "isolation": "i8",
        "topics": [{"name": "str", "partitions": [{"index": "i32", "epoch": "i32", "time": "i64"}]}]}, {
        "topics": [{"name": "str", "partitions": [{"index": "i32", "error": "i16", "time": "i64", "offset": "i64", "epoch": "i32"}]}]}),
    "Metadata": (3, 12, {"topics": [{"id": "id", "name": "str"}], "creates": "bool", "operations": "bool"}, {
        "brokers": BROKERS, "cluster": "str", "controller": "i32",
        "topics": [{"error": "i16", "name": "str", "id": "id", "internal": "bool",
                    "partitions": [{"error": "i16", "index": "i32", "leader": "i32", "epoch": "i32", "replicas": ["i32"],
                                    "in_sync": ["i32"], "offline": ["i32"]}], "operations": "i32"}]}),
    "OffsetFetch": (9, 8, {"groups": [{"name": "str", "topics": PARTITIONS}], "stable": "bool"}, {
        "groups": [{"name": "str", "topics": [{"name": "str", "partitions": [
            {"index": "i32", "offset": "i64", "epoch": "i32", "metadata": "str", "error": "i16"}]}], "error": "i16"}]}),
    "FindCoordinator": (10, 4, {"type": "i8", "keys": ["str"]}, {
        "found": [{"key": "str", "id": "i32", "host": "str", "port": "i32", "error": "i16", "message": "str"}]}),
    "JoinGroup": (11, 9, {"group": "str", "session": "i32", "rebalance": "i32", "member": "str", "instance": "str", "type": "str",
                          "protocols": [{"name": "str", "metadata": "bytes"}], "reason": "str"}, {
        "error": "i16", "generation": "i32", "type": "str", "protocol": "str", "leader": "str", "skips": "bool", "member": "str",
        "members": [{"member": "str", "instance": "str", "metadata": "bytes"}]}),
    "SyncGroup": (14, 5, {"group": "str", "generation": "i32", "member": "str", "instance": "str", "type": "str", "protocol": "str",
                          "assignments": [{"member": "str", "assignment": "bytes"}]},
                  {"error": "i16", "type": "str", "protocol": "str", "assignment": "bytes"}),
    "CreateTopics": (19, 7, {"topics": [{"name": "str", "partitions": "i32", "replicas": "i16", "assignments": [{}],
                                         "configs": [{"name": "str", "value": "str"}]}], "timeout": "i32", "dry": "bool"}, {
        "topics": [{"name": "str", "id": "id", "error": "i16", "message": "str", "partitions": "i32", "replicas": "i16",
                    "configs": [{"name": "str", "value": "str", "read_only": "bool", "source": "i8", "sensitive": "bool"}]}]}),
    "DeleteTopics": (20, 6, {"topics": [{"name": "str", "id": "id"}], "timeout": "i32"},
                     {"topics": [{"name": "str", "id": "id", "error": "i16", "message": "str"}]}),
    "DeleteRecords": (21, 2, {"topics": [{"name": "str", "partitions": [{"index": "i32", "offset": "i64"}]}], "timeout": "i32"},
                      {"topics": [{"name": "str", "partitions": [{"index": "i32", "start": "i64", "error": "i16"}]}]}),
    "InitProducerId": (22, 5, {"name": "str", "timeout": "i32", "id": "i64", "epoch": "i16"},
                       {"error": "i16", "id": "i64", "epoch": "i16"}),
    "EndTxn": (26, 5, {**PRODUCER, "commits": "bool"}, {"error": "i16", "id": "i64", "epoch": "i16"}),
    "TxnOffsetCommit": (28, 5, {
        "name": "str", "group": "str", "id": "i64", "epoch": "i16", "generation": "i32", "member": "str", "instance": "str",
        "topics": [{"name": "str", "partitions": [{"index": "i32", "offset": "i64", "epoch": "i32", "metadata": "str"}]}]}, {
        "topics": [{"name": "str", "partitions": [{"index": "i32", "error": "i16"}]}]}),
    "DescribeAcls": (29, 2, ACL, LISTING),
    "CreateAcls": (30, 2, {"acls": [ACL]}, {"results": [{"error": "i16", "message": "str"}]}),
    "DeleteAcls": (31, 2, {"acls": [ACL]}, {"results": [LISTING]}),
    "DescribeLogDirs": (35, 3, {"topics": PARTITIONS}, {"error": "i16", "dirs": [{"error": "i16", "path": "str", "topics": [
        {"name": "str", "partitions": [{"index": "i32", "size": "i64", "lag": "i64", "future": "bool"}]}]}]}),
    "ListPartitionReassignments": (46, 0, {"timeout": "i32", "topics": PARTITIONS}, LISTING),
    "DescribeClientQuotas": (48, 1, {"filters": [{}], "strict": "bool"}, LISTING),
    "DescribeCluster": (60, 0, {"operations": "bool"}, {
        "error": "i16", "message": "str", "cluster": "str", "controller": "i32", "brokers": BROKERS, "operations": "i32"}),
    "DescribeProducers": (61, 0, {"topics": PARTITIONS}, {"topics": [{"name": "str", "partitions": [
        {"index": "i32", "error": "i16", "message": "str",
         "producers": [{"id": "i64", "epoch": "i32", "sequence": "i32", "time": "i64", "coordinator": "i32", "first": "i64"}]}]}]}),
    "DescribeTransactions": (65, 0, {"names": ["str"]}, {"found": [
        {"error": "i16", "name": "str", "state": "str", "timeout": "i32", "start": "i64", "id": "i64", "epoch": "i16",
         "topics": PARTITIONS}]}),
    "ListTransactions": (66, 1, {"states": ["str"], "ids": ["i64"], "duration": "i64"},
                         {"error": "i16", "unknown": ["str"], "found": [{"name": "str", "id": "i64", "state": "str"}]}),
}
OWNED = [{"id": "id", "partitions": ["i32"]}]
ASSIGNMENT = {"topics": [{"id": "id", "name": "str", "partitions": ["i32"]}]}
REQUESTS["ConsumerGroupHeartbeat"] = (68, 1, {
    "group": "str", "member": "str", "epoch": "i32", "instance": "str", "rack": "str", "rebalance": "i32", "topics": ["str"],
    "pattern": "str", "assignor": "str", "owned": OWNED}, {
    "error": "i16", "message": "str", "member": "str", "epoch": "i32", "interval": "i32", "has_assignment": "i8",
    "assignment": {"topics": OWNED}})
REQUESTS["ConsumerGroupDescribe"] = (69, 1, {"groups": ["str"], "operations": "bool"}, {
    "groups": [{"error": "i16", "message": "str", "name": "str", "state": "str", "epoch": "i32", "target_epoch": "i32", "assignor": "str",
                "members": [{"member": "str", "instance": "str", "rack": "str", "epoch": "i32", "client": "str", "host": "str",
                             "topics": ["str"], "pattern": "str", "assignment": ASSIGNMENT, "target": ASSIGNMENT, "type": "i8"}],
                "operations": "i32"}]})
# The last versions in which all transactions of a producer have the same epoch.
REQUESTS["AddOffsetsToTxn"] = (25, 3, {**PRODUCER, "group": "str"}, {"error": "i16"})
REQUESTS["EndTxn 3"] = (26, 3, REQUESTS["EndTxn"][2], {"error": "i16"})
REQUESTS["TxnOffsetCommit 3"] = (28, 3, *REQUESTS["TxnOffsetCommit"][2:])
# The versions that Kafka 4's tools need.
REQUESTS["ListOffsets 11"] = (2, 11, {**REQUESTS["ListOffsets"][2], "timeout": "i32"}, REQUESTS["ListOffsets"][3])
REQUESTS["ListTransactions 2"] = (66, 2, {**REQUESTS["ListTransactions"][2], "pattern": "str"}, REQUESTS["ListTransactions"][3])


def frame_of(request: str, fields: dict[str, Any]) -> bytes:
    key, version, schema, _ = REQUESTS[request]
    return struct.pack(">hhihx", key, version, 0, -1) + encode(schema, fields)


def send(client: Connection, request: str, **fields: Any) -> None:
    """Sends one of REQUESTS without waiting for the response."""
    frame = frame_of(request, fields)
    client.socket.sendall(struct.pack(">i", len(frame)) + frame)


def ask(client: Connection, request: str, **fields: Any) -> Any:
    """Returns the response to one of REQUESTS as a dict."""
    frame = io.BytesIO(client.exchange(frame_of(request, fields))[5 if request == "Produce" else 9:])
    response = decode(REQUESTS[request][3], frame)
    assert not frame.read(), "bytes after the response"
    return response


def varint(number: int) -> bytes:
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def encode(schema: Any, value: Any) -> bytes:
    if isinstance(schema, dict):
        return b"".join(encode(field, value.get(name)) for name, field in schema.items()) + b"\0"
    if isinstance(schema, str) and schema in FIXED:
        return struct.pack(">" + FIXED[schema], value or (NO_ID if schema == "id" else 0))
    if value is None:
        return b"\0"
    if isinstance(schema, list):
        return varint(len(value) + 1) + b"".join(encode(schema[0], item) for item in value)
    data = value.encode() if schema == "str" else bytes(value)
    return varint(len(data) + 1) + data


def read_varint(frame: io.BytesIO) -> int:
    byte = frame.read(1)[0]
    return byte if byte < 128 else byte & 127 | read_varint(frame) << 7


def decode(schema: Any, frame: io.BytesIO) -> Any:
    if isinstance(schema, dict):
        fields = {name: decode(field, frame) for name, field in schema.items()}
        assert read_varint(frame) == 0, "tagged fields"
        return fields
    if isinstance(schema, str) and schema in FIXED:
        layout = struct.Struct(">" + FIXED[schema])
        return layout.unpack(frame.read(layout.size))[0]
    length = read_varint(frame) - 1
    if length < 0:
        return None
    if isinstance(schema, list):
        return [decode(schema[0], frame) for _ in range(length)]
    return frame.read(length).decode() if schema == "str" else frame.read(length)
