"""Requests in Kafka's flexible encoding, which Debian's clients do not send."""

import struct

from kafka_kit import kafka_cluster
from kafka_requests import Connection

METADATA, LIST_GROUPS, CONSUMER_GROUP_HEARTBEAT, SHARE_GROUP_HEARTBEAT = 3, 16, 68, 76
UNSUPPORTED_VERSION = 35


def compact(text: str) -> bytes:
    return bytes([len(text) + 1]) + text.encode()


def ask(client: Connection, key: int, version: int, body: bytes) -> bytes:
    """Returns what follows the response's throttle time."""
    return client.exchange(struct.pack(">hhihx", key, version, 0, -1) + body + b"\0")[9:]


def test_newer_requests() -> None:
    """Sarama's Metadata is served, groups are listed by state and type, and the newer group protocols are refused"""
    with kafka_cluster() as cluster, Connection(cluster.kafka) as client:
        assert (client.create("t", config={"compression.zstd.level": "-5"}), client.commit("t", "g")) == (0, 0)
        response = ask(client, METADATA, 10, b"\2" + bytes(16) + compact("t") + bytes(4))
        assert b"\2\0\0" + compact("t") + bytes(16) + b"\0\2" in response, "one topic without an ID, which has one partition"

        listed = b"".join(compact(field) for field in ("g", "", "Empty", "classic"))
        for state, kind, is_listed in ("EMPTY", "Classic", True), ("Stable", "classic", False), ("Empty", "share", False):
            assert (listed in ask(client, LIST_GROUPS, 5, b"\2" + compact(state) + b"\2" + compact(kind))) == is_listed

        for key in CONSUMER_GROUP_HEARTBEAT, SHARE_GROUP_HEARTBEAT:
            assert ask(client, key, 1, compact("g"))[:2] == struct.pack(">h", UNSUPPORTED_VERSION)
