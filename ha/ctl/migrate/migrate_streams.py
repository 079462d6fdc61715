"""Copies a stream from RabbitMQ to Warren exactly once, with its timestamps, and translates its stored offsets.

The copy is a named publisher whose sequence number is the count of copied messages, so Warren discards what is sent twice. The
saved progress names one chunk, the anchor, and the count before it. Every pass begins by reading the anchor again. If RabbitMQ has
another chunk there, the stream was declared again or has lost that part to retention, and all that it has is new. A
replica that is only behind has no chunk there, and a first chunk that is not newer than the anchor."""

import binascii
import time
import typing

from ..cli.outcome import Failure, Refused
from ..cli.progress import Progress
from ..client.api import Api, path_of
from ..messages import message_import
from .migrate_brokers import OWN_NAME, Item, Key, Rabbit, named
from .migrate_state import Store, name_for
from .migrate_stream_client import Chunk, Reader, reading

ROUND_CHUNKS = 2000     # between two saves of the progress
COUNTED_CHUNKS = 200    # that are read to measure a backlog
ELECTION_S = 30.0
ANY_FILTER = {"filter_base64": binascii.b2a_base64(b"\xff" * 16, newline=False).decode(), "unfiltered": True}


def record_name(key: Key) -> str:
    return name_for("stream", *key)


def tracking(api: Api, key: Key) -> Item:
    """Returns the stored offsets and sequences of Warren's stream. It waits for a leader, which a new stream has yet to elect."""
    deadline = time.monotonic() + min(ELECTION_S, api.timeout)
    while True:
        try:
            return dict(api.get(path_of("stream", *key, "tracking")))
        except Refused as refused:
            if refused.status != 503 or time.monotonic() >= deadline:
                raise
        time.sleep(0.2)


def examine(api: Api, key: Key, offset: int) -> Item:
    """Counts a part of Warren's stream from `offset`: the messages that it has `looked_at`, and as `compressed` the unreadable ones.

    Without a header to compare, Warren would only subtract the offsets."""
    question = {"action": "replay", "dry_run": True, "from": offset, "headers": {OWN_NAME: OWN_NAME}}
    return dict(api.post(path_of("queues", *key, "actions"), question))


class StreamCopy:
    def __init__(self, api: Api, store: Store, key: Key, progress: Progress) -> None:
        self.api, self.store, self.key, self.progress = api, store, key, progress
        self.saved = store.read(record_name(key))
        # `exact` is how many messages at the start of Warren's stream are known to be copies, with no other message among them.
        # `offsets` are stored offsets that are still to be translated.
        self.state: Item = {"anchor": None, "before": 0, "copied": 0, "exact": 0, "offsets": {}, **(self.saved or {})}
        self.state["offsets"] = dict(self.state["offsets"])

    def run(self, rabbit: Rabbit) -> None:
        """Returns when the copy has reached the end of the stream."""
        self.state.pop("returns_from", None)        # A way back that has returned nothing was reversed.
        self.state.pop("returns_all", None)
        if self._stored() < self.state["copied"]:   # Warren's stream was declared again.
            self.state.update(anchor=None, exact=0)
        with reading(rabbit, self.key) as reader:
            if not self._has_anchor(reader) and not self._anchor_at_first(reader):
                self._save()
                return
            while self._copy_round(reader) == ROUND_CHUNKS:
                self.progress.show(f"stream {named(self.key)}: {self.state['copied']} messages")
            self._translate_offsets(reader)
        if self.state["exact"]:
            self.mark_copied()

    def backlog(self, rabbit: Rabbit, listed: Item) -> int:
        """Returns the messages to copy. It reads RabbitMQ's stream, so 0 is certain. A long backlog is estimated from `listed`."""
        anchor = self.state["anchor"] if self._stored() >= self.state["copied"] else None
        with reading(rabbit, self.key) as reader:
            start = anchor[0] if anchor and self._has_anchor(reader) else None
            read = [(chunk.offset, chunk.messages) for chunk in reader.chunks(start, COUNTED_CHUNKS)]
        count = sum(messages for _, messages in read) - (0 if start is None else self.state["copied"] - self.state["before"])
        if len(read) == COUNTED_CHUNKS:
            committed = listed.get("committed_offset")
            count += max(committed - read[-1][0] if isinstance(committed, int) else 0, 1)
        return int(count)

    def published_in_warren(self, listed: Item) -> int:
        """Returns how many messages of Warren's stream, which `listed` describes, are neither copies nor returned to RabbitMQ."""
        known = tracking(self.api, self.key)
        elsewhere = max(known["writers"].get(OWN_NAME, 0), known["offsets"].get(OWN_NAME, -1) + 1)
        return int(max(min((listed.get("next_offset") or 0) - elsewhere, listed.get("messages") or 0), 0))

    def mark_copied(self) -> None:
        """Stores the offset of the last message that RabbitMQ certainly has. The way back returns the messages after it."""
        if self.state.get("returns_all"):
            return
        copied = self._stored()
        exact = copied if self._next_offset() == copied else min(self.state["exact"], copied)
        self._store_offsets({OWN_NAME: exact - 1})

    def prepare_return(self, is_lacking: bool) -> None:
        """Chooses where the way back begins: at the first message if RabbitMQ lacks the stream. No shovel may be reading it then."""
        if is_lacking:
            self.state.update(returns_all=True, returns_from=0)
            self._save()
            self._put_offset(OWN_NAME, -1)
        self.mark_copied()
        if "returns_from" not in self.state:
            self.state["returns_from"] = tracking(self.api, self.key)["offsets"][OWN_NAME] + 1
            self._save()

    def has_skipped_batches(self) -> bool:
        """Returns True if the part that the way back returns has sub-batches that cannot be decompressed."""
        part = {"next": self.state.get("returns_from", 0), "compressed": 0}
        while part["next"] is not None and not part["compressed"]:
            part = examine(self.api, self.key, part["next"])
        return bool(part["compressed"])

    def _put_offset(self, name: str, offset: int) -> None:
        self.api.put(path_of("stream", *self.key, "tracking", "offsets", name), {"offset": max(offset, -1), "create": True})

    def _store_offsets(self, offsets: dict[str, int]) -> None:
        """An offset never moves back, because its consumer may be reading from Warren already."""
        present = tracking(self.api, self.key)["offsets"]
        for name, offset in offsets.items():
            if name not in present or present[name] < offset:
                self._put_offset(name, offset)

    def _next_offset(self) -> int:
        return int(self.api.get(path_of("queues", *self.key))["next_offset"])

    def _stored(self) -> int:
        return int(tracking(self.api, self.key)["writers"].get(OWN_NAME, 0))

    def _save(self) -> None:
        if self.state != self.saved:
            self.store.write({record_name(self.key): self.state})
            self.saved = {**self.state, "offsets": dict(self.state["offsets"])}

    def _has_anchor(self, reader: Reader) -> bool:
        anchor = self.state["anchor"]
        return anchor is not None and [chunk.identity for chunk in reader.chunks(anchor[0], 1)] == [anchor]

    def _anchor_at_first(self, reader: Reader) -> bool:
        """Returns False if the stream is empty. The anchor is saved first, because it fixes the sequence number of each message."""
        first, old = list(reader.chunks(None, 1)), self.state["anchor"]
        if not first:
            return False
        if old and first[0].offset <= old[0]:
            if first[0].timestamp_ms <= old[1] and not list(reader.chunks(old[0], 1)):
                raise ValueError("it ends before the part that was copied. Repeat the command when that replica has caught up, or "
                                 "delete the stream in Warren to copy it again")
            self.state["offsets"] = {}      # They belong to the deleted stream.
        stored = self._stored()
        self.state.update(anchor=first[0].identity, before=stored, copied=stored)
        self._save()
        return True

    def _copy_round(self, reader: Reader) -> int:
        """Returns the number of chunks that it has read."""
        state, read = self.state, 0

        def lines() -> typing.Iterator[tuple[Item, int]]:
            nonlocal read
            count = state["before"]
            for read, chunk in enumerate(reader.chunks(state["anchor"][0], ROUND_CHUNKS), 1):
                if read == 1 and chunk.identity != state["anchor"]:
                    raise ValueError("it has changed during the copy; repeat the command")
                state["offsets"].update(chunk.stored_offsets)
                state.update(anchor=chunk.identity, before=count)
                for entry, messages in chunk.entries:
                    count += messages
                    if count > state["copied"]:
                        yield self._line(chunk, entry, count), len(entry) * 4 // 3 + 200
            state["copied"] = max(count, state["copied"])

        for batch in message_import.batches(lines()):
            for reason in message_import.publish(self.api, batch).values():
                raise Failure(f"Warren refused a message of stream {named(self.key)}: {reason}")
        if self._next_offset() == state["copied"]:
            state["exact"] = state["copied"]
        self._save()
        return read

    def _line(self, chunk: Chunk, entry: bytes, sequence: int) -> Item:
        """The two brokers hash filter values differently, so a filtered chunk has to match every filter."""
        return {"vhost": self.key[0], "queue": self.key[1], "entry_base64": binascii.b2a_base64(entry, newline=False).decode(),
                "stored_at_ms": max(chunk.timestamp_ms, 0), "producer": OWN_NAME, "sequence": sequence,
                **(ANY_FILTER if chunk.has_filter else {})}

    def _translate_offsets(self, reader: Reader) -> None:
        """RabbitMQ's tracking records take up offsets, so a position is found by counting the messages after it.

        A consumer on RabbitMQ has not seen what was published directly to Warren, so no offset goes beyond `exact`."""
        later = self._count_after(reader, set(self.state["offsets"].values()))
        self._store_offsets({name: min(self.state["copied"] - later[offset], self.state["exact"]) - 1
                             for name, offset in self.state["offsets"].items()})
        self.state["offsets"] = {}
        self._save()

    def _count_after(self, reader: Reader, offsets: set[int]) -> dict[int, int]:
        """Returns, for each offset, how many of the copied messages have a higher one."""
        waiting, before, total = sorted(offsets, reverse=True), {}, 0
        last = self.state["anchor"][0]
        start, counted = max(min([*offsets, last]), 0), -1
        while offsets and counted < last:
            previous = counted
            for chunk in reader.chunks(start, ROUND_CHUNKS):
                if not counted < chunk.offset <= last:
                    continue
                while waiting and waiting[-1] < chunk.offset + chunk.messages:
                    offset = waiting.pop()
                    before[offset] = total + max(offset - chunk.offset + 1, 0)
                total += chunk.messages
                start = counted = chunk.offset
            if counted == previous:
                raise ValueError("it has changed during the copy; repeat the command")
        return {offset: total - before.get(offset, total) for offset in offsets}
