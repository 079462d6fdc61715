"""Decodes the few AMQP 1.0 types that occur in a dead-letter history."""

import json
from typing import Any, Optional

from stream_wire import Fields

NUMBERS = {0x43: 0, 0x52: 1, 0x70: 4, 0x44: 0, 0x53: 1, 0x80: 8, 0x83: 8}   # The sizes of uint, ulong and timestamp.
TEXTS = {0xa1: 1, 0xb1: 4, 0xa3: 1, 0xb3: 4}
MAPS, ARRAYS = {0xc1: 1, 0xd1: 4}, {0xe0: 1, 0xf0: 4}


def decode(f: Fields, code: Optional[int] = None) -> Any:
    """Reads one value. `code` is the constructor that the items of an array share."""
    code = f.number(1) if code is None else code
    if code in NUMBERS:
        return f.number(NUMBERS[code])
    if code in TEXTS:
        return f.take(f.number(TEXTS[code])).decode()
    if code in MAPS:
        f.number(MAPS[code])
        return {decode(f): decode(f) for _ in range(f.number(MAPS[code]) // 2)}
    f.number(ARRAYS[code])
    count, item_code = f.number(ARRAYS[code]), f.number(1)
    return [decode(f, item_code) for _ in range(count)]


def dead_letter_history_of(frame: bytes) -> list[list[tuple[str, Any]]]:
    """The sorted fields of each entry, from Warren's JSON or from RabbitMQ's array. Times say only whether they are set."""
    _, is_json, rest = frame.partition(b"x-opt-deaths-json")
    entries = json.loads(decode(Fields(rest))) if is_json else decode(Fields(frame.partition(b"x-opt-deaths")[2]))
    return [sorted((key, value > 0 if key.endswith("-time") else value) for key, value in entry.items()) for entry in entries]
