"""The part of `explain queue` that names the consumers which hold a queue up."""

import time
import typing

from ..cli.outcome import Failure
from ..client.api import path_of
from ..recovery.integrity_text import duration, plural

Json = dict[str, typing.Any]

NAMED_MAX = 5


def client_text(connection: str | None, channel: int | None, user: str | None, node: str | None) -> str:
    place = f"connection '{connection}'" if connection else "an unknown connection"
    details = ", ".join(f"{label} {value}" for label, value in (("user", user), ("node", node)) if value)
    return f"{f'channel {channel} of ' if channel is not None else ''}{place}{f' ({details})' if details else ''}"


def holder_text(holder: Json) -> str:
    who = {"get": "A caller of basic.get", "cancelled_consumer": "A cancelled consumer"}.get(
        holder["kind"], f"Consumer '{holder['consumer_tag']}'")
    count = holder["messages_unacknowledged"]
    limit = " It has reached its prefetch limit." if 0 < holder["prefetch_count"] <= count else ""
    return (f"{who} on {client_text(holder['connection'], holder['channel'], holder['user'], holder['node'])} holds "
            f"{plural(count, 'unacknowledged message')}, the oldest for {duration(holder['oldest_unacknowledged_ms'])}.{limit}")


def holder_lines(queue: Json) -> typing.Iterator[str]:
    """Names the clients with the oldest unacknowledged messages. `queue` was requested with `holders=true`."""
    if "holders" not in queue:
        return
    named = queue["holders"][:NAMED_MAX]
    yield from map(holder_text, named)
    if queue["holder_count"] > len(named):
        yield f"... and {queue['holder_count'] - len(named)} more, whose deliveries are newer."


def stored_at_ms(call: typing.Any, queue: Json, offset: int) -> int | None:
    """Returns when the stream accepted its first message at or after `offset`, or None if the caller cannot read it."""
    try:
        found = call.api.post(path_of("queues", call.vhost, queue["name"], "peek"), {"offset": offset, "count": 1, "truncate": 1})
    except Failure:
        return None
    return typing.cast(int | None, found["messages"][0].get("timestamp_ms")) if found["messages"] else None


def reader_lines(call: typing.Any, queue: Json) -> typing.Iterator[str]:
    """Names the consumers that are furthest behind in a stream, where no client holds a message."""
    behind = sorted((reader for reader in queue.get("consumer_details") or [] if reader.get("offset_lag")),
                    key=lambda reader: -int(reader["offset_lag"]))
    for reader in behind[:NAMED_MAX]:
        channel = reader["channel_details"]
        client = client_text(channel.get("connection_name"), channel.get("number") or None, channel.get("user"), channel.get("node"))
        offset = queue.get("next_offset", 0) - reader["offset_lag"]
        for first, end in reversed(queue.get("offset_gaps", [])):
            offset -= end - first if offset < end else 0
        stored_ms = stored_at_ms(call, queue, max(0, offset))
        age = f" Its oldest unread message has waited for {duration(max(0, int(time.time() * 1000) - stored_ms))}." if stored_ms else ""
        yield f"Consumer '{reader['consumer_tag']}' on {client} is {plural(reader['offset_lag'], 'message')} behind.{age}"
    if len(behind) > NAMED_MAX:
        yield f"... and {len(behind) - NAMED_MAX} more, which are less far behind."
