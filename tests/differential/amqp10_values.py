"""Decodes the few AMQP 1.0 types that occur in a dead-letter history, together with their type names."""

from typing import Any, Optional

from stream_wire import Fields

NUMBERS = {0x43: ("uint", 0), 0x52: ("uint", 1), 0x70: ("uint", 4), 0x44: ("ulong", 0), 0x53: ("ulong", 1), 0x80: ("ulong", 8)}
TEXTS = {0xa1: ("string", 1), 0xb1: ("string", 4), 0xa3: ("symbol", 1), 0xb3: ("symbol", 4)}
TIMESTAMP, MAPS, ARRAYS = 0x83, {0xc1: 1, 0xd1: 4}, {0xe0: 1, 0xf0: 4}


def decode(f: Fields, code: Optional[int] = None) -> Any:
    """Reads one value. `code` is the constructor that the items of an array share."""
    code = f.number(1) if code is None else code
    if code in NUMBERS:
        return NUMBERS[code][0], f.number(NUMBERS[code][1])
    if code in TEXTS:
        return TEXTS[code][0], f.take(f.number(TEXTS[code][1])).decode()
    if code == TIMESTAMP:
        return "timestamp", f.number(8) > 0
    if code in MAPS:
        f.number(MAPS[code])
        return {decode(f): decode(f) for _ in range(f.number(MAPS[code]) // 2)}
    f.number(ARRAYS[code])
    count, item_code = f.number(ARRAYS[code]), f.number(1)
    return [decode(f, item_code) for _ in range(count)]
