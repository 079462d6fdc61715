"""What the tests of compaction share: settings that clean at once, and a short history whose gaps have every position."""

import itertools
from typing import Any

import kafka_kit
import kit

EAGER = {"cleanup.policy": "compact", "segment.ms": "1000", "min.cleanable.dirty.ratio": "0"}
EAGER_POLICY = {"compaction-key": "id", "stream-max-segment-age": "1s", "compaction-dirty-permille": 0}
BATCH, END = 6, 30
# Of five batches, the first begins with a gap and has one inside, the second has nothing left, and two end with a gap.
SURVIVORS = [2, 3, 5, 12, 19, 20, END - 1]


def key_at(offset: int) -> str:
    return f"key{offset}" if offset in SURVIVORS[:-1] else "often"


def value_at(offset: int) -> bytes:
    """The large values fill several stream segments of the smallest size."""
    return b"%d" % offset if offset in SURVIVORS else b"outdated" * 2000


def survivors_from(offset: int) -> list[tuple[int, bytes]]:
    return [(at, value_at(at)) for at in SURVIVORS if at >= offset]


def produce_history(address: str, topic: str, formats: tuple[str, ...] = ("gzip", "none")) -> None:
    for first, compression in zip(range(0, END, BATCH), itertools.cycle(formats)):
        records = [{"key": key_at(at), "value": value_at(at), "timestamp": 1000 + at} for at in range(first, first + BATCH)]
        kafka_kit.produce(address, topic, records, compression_type=compression)


def wait_for_length(node: Any, stream: str, count: int, timeout: float = kit.PATIENCE) -> None:
    kit.wait_for(f"{stream} has {count} messages", lambda: kit.queue_facts(node, stream).get("messages") == count, timeout)


def read_records(address: str, topic: str, count: int, offset: int = 0) -> list[tuple[int, bytes]]:
    """Returns offsets and values. A consumer must never be told that an offset in a gap is out of range."""
    records = kafka_kit.read(address, topic, count, offset=offset, auto_offset_reset="error", check_crcs=True)
    return [(record.offset(), record.value()) for record in records]


def stored_bytes(node: Any) -> int:
    """Returns the size of all stream segments on the node's disk."""
    total = 0
    for path in (node.dir / "data").rglob("run-*"):
        try:
            total += path.stat().st_size if path.suffix in (".data", ".index") else 0
        except FileNotFoundError:
            continue
    return total
