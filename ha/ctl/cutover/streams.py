"""Copies streams and their stored offsets, ahead of the pause and again in it.

To Warren, the copy is exact. To RabbitMQ, a shovel appends what was published in Warren, and can repeat messages after a failure."""

import bisect
import itertools
import typing

from ..client.api import path_of
from ..migrate import migrate_link, migrate_streams
from ..migrate.migrate_brokers import OWN_NAME, Item, Key, named
from ..migrate.migrate_state import COMPONENT, name_for
from ..migrate.migrate_stream_client import LAST, Reader, reading
from . import shovels
from .journal import Stopped
from .pair import Pair, streams_among
from .shovels import STREAM


def _copy_of(pair: Pair, key: Key) -> migrate_streams.StreamCopy:
    return migrate_streams.StreamCopy(pair.warren.api, pair.store, key, pair.progress)


def copy(pair: Pair, keys: list[Key]) -> None:
    """Returns when the target has the messages that the streams had at the call."""
    if pair.is_forward:
        for key in keys:
            _copy_of(pair, key).run(pair.rabbit)
        return
    for key in keys:
        _note_junction(pair, key)
    shovels.start(pair, STREAM, {key: migrate_link.return_definition(pair.rabbit, key) for key in keys})
    ends = {key: pair.warren.api.get(path_of("queues", *key)) for key in keys}
    pair.wait(lambda: [f"stream {named(key)} has {count} messages to return"
                       for key in keys if (count := _unreturned(pair, key, ends[key]))])


def backlog(pair: Pair, key: Key, listed: Item) -> int:
    """Returns the messages of the source's stream that the target lacks."""
    return _copy_of(pair, key).backlog(pair.rabbit, listed) if pair.is_forward else _unreturned(pair, key, listed)


def _unreturned(pair: Pair, key: Key, listed: Item) -> int:
    returned = migrate_streams.tracking(pair.warren.api, key)["offsets"].get(OWN_NAME, -1)
    return int(max(min(listed["next_offset"] - 1 - returned, listed["messages"]), 0))


def unreturned_by_reading(pair: Pair, keys: list[Key]) -> list[str]:
    """The second source of the way back: describes Warren's streams that deliver a message after the last returned one."""
    def has_more(key: Key) -> bool:
        first = migrate_streams.tracking(pair.warren.api, key)["offsets"].get(OWN_NAME, -1) + 1
        reply = pair.warren.api.post(path_of("queues", *key, "peek"), {"offset": first, "states": ["stream"], "count": 1, "truncate": 0})
        return bool(reply["messages"] or reply["skipped"])

    return [f"stream {named(key)} does not end with the last message that has returned" for key in keys if has_more(key)]


def discard_copies(pair: Pair) -> None:
    """Deletes the streams in Warren that hold nothing but copies, which would stand in the way of the next cut-over."""
    listed = pair.warren.queues()
    for key in streams_among(listed):
        stream = _copy_of(pair, key)
        if stream.saved and not stream.published_in_warren(listed[key]):
            pair.warren.api.find_and_delete(path_of("queues", *key))


def forget(pair: Pair) -> None:
    """Deletes what the journal has about the streams."""
    for key in streams_among(pair.source.queues()):
        for name in (migrate_streams.record_name(key), name_for("junction", *key)):
            pair.store.delete(name, COMPONENT)


# --- offsets on the way back ---

def _note_junction(pair: Pair, key: Key) -> None:
    """Records, once, the first offset of Warren that returns, and RabbitMQ's last chunk before it."""
    name = name_for("junction", *key)
    if pair.store.read(name):
        return
    with reading(pair.rabbit, key) as reader:
        last = [chunk.offset for chunk in reader.chunks(LAST, 1)]
    stream = _copy_of(pair, key)
    stream.prepare_return(is_lacking=not last)
    if stream.has_skipped_batches():
        raise Stopped(f"stream {named(key)} has sub-batches that cannot be decompressed; copy them with a stream protocol client, "
                      "and delete the stream in Warren")
    first = max(stream.state["returns_from"], pair.warren.api.get(path_of("queues", *key))["first_offset"])
    pair.store.write({name: {"first": first, "chunk": last[0] if last else None}})


def translate(chunks: list[tuple[int, int]], junction: Item, offset: int) -> int | None:
    """Returns RabbitMQ's offset for one of Warren, or None if it precedes `chunks`, which has each chunk's offset and messages.

    It counts from the junction, so a message that has returned twice makes the result earlier, and never later."""
    starts = [0, *itertools.accumulate(messages for _, messages in chunks)]
    before = 0 if junction["chunk"] is None else starts[bisect.bisect_right([first for first, _ in chunks], junction["chunk"])]
    position = min(before + offset - junction["first"], starts[-1] - 1)
    if position < 0:
        return None
    at = bisect.bisect_right(starts, position) - 1
    return int(chunks[at][0] + position - starts[at])


def _chunks_from(reader: Reader, offset: int | None) -> typing.Iterator[tuple[int, int]]:
    while found := [(chunk.offset, chunk.messages) for chunk in reader.chunks(offset, migrate_streams.ROUND_CHUNKS)]:
        yield from found
        if len(found) < migrate_streams.ROUND_CHUNKS:
            return
        offset = found[-1][0] + max(found[-1][1], 1)


def return_offsets(pair: Pair, key: Key) -> None:
    """Stores the offsets of Warren's consumers on RabbitMQ. The stream must have returned."""
    junction, offsets = pair.store.read(name_for("junction", *key)), migrate_streams.tracking(pair.warren.api, key)["offsets"]
    offsets.pop(OWN_NAME, None)
    if not offsets:
        return
    with reading(pair.rabbit, key) as reader:
        chunks = list(_chunks_from(reader, junction["chunk"] if min(offsets.values()) >= junction["first"] else None))
        wanted = {name: found for name, offset in offsets.items() if (found := translate(chunks, junction, offset)) is not None}
        for name, offset in wanted.items():
            reader.store_offset(name, offset)
        pair.wait(lambda: [f"RabbitMQ is storing the offset of '{name}' in stream {named(key)}"
                           for name, offset in wanted.items() if reader.stored_offset(name) != offset])
