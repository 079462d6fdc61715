"""Imports what the last line of an export says about clients: MQTT sessions, and the offsets of stream readers and Kafka groups."""

import array
import bisect
import collections
import contextlib
import itertools
import typing

from ..cli.outcome import Refused
from ..client.api import Api, path_of
from ..standby.standby_definitions import REPLAY_PREFIX
from .message_import import Destination, Line, destination_of, find_queue

KEYS = ("mqtt_sessions", "stream_positions", "kafka_groups")
OFFSETS_PER_REQUEST = 200
QOS_MASK = 3    # of a subscription's options


def is_valid(end: Line) -> bool:
    """Checks the keys that this module reads. The cluster checks the others."""
    def all_have(entries: typing.Any, **kinds: type) -> bool:
        return isinstance(entries, list) and all(isinstance(entry, dict) and isinstance(entry.get(key), kind)
                                                 for entry in entries for key, kind in kinds.items())

    sessions, streams, groups = (end.get(key, []) for key in KEYS)
    return (all_have(sessions, vhost=str, client_id=str) and all_have(streams, vhost=str, stream=str, offsets=dict)
            and all_have(groups, vhost=str, name=str) and all(all_have(group.get("offsets"), stream=str, offset=int) for group in groups)
            and all(all_have(session.get("subscriptions"), filter=str, options=int) for session in sessions)
            and all(isinstance(offset, int) for entry in streams for offset in (entry.get("from_offset", 0), *entry["offsets"].values())))


class OffsetRanges:
    """Rising offsets. Compaction can leave millions of ranges, so they are kept in arrays."""

    def __init__(self) -> None:
        self.starts, self.stops = array.array("Q"), array.array("Q")

    def add(self, offset: int, count: int) -> None:
        if self.stops and self.stops[-1] == offset:
            self.stops[-1] += count
        else:
            self.starts.append(offset)
            self.stops.append(offset + count)


class Clients:
    """Both imports can be repeated. `failures` names what the cluster has refused, and `notes` what was left as it is."""

    def __init__(self, api: Api, begin: Line, end: Line) -> None:
        self.api, self.begin, self.state = api, begin, {key: end[key] for key in KEYS if key in end}
        self.failures: list[str] = []
        self.notes: list[str] = []
        self.streams = {Destination(entry["vhost"], entry["stream"]): entry for entry in end.get("stream_positions", [])}
        self.groups: list[Line] = end.get("kafka_groups", [])
        last_read = {stream: list(entry["offsets"].values()) for stream, entry in self.streams.items()}
        for group in self.groups:
            for entry in group["offsets"]:      # Kafka stores the next offset to read.
                last_read.setdefault(Destination(group["vhost"], entry["stream"]), []).append(entry["offset"] - 1)
        self.bounds = {stream: sorted(offsets) for stream, offsets in last_read.items() if offsets}
        # For each stream: how many imported messages lie up to its first stored offset, between two, and after the last.
        self.counts = {stream: [0] * (len(bounds) + 1) for stream, bounds in self.bounds.items()}
        self.last_offsets: dict[Destination, float] = collections.defaultdict(int)
        self.placed: set[Destination] = set()   # the streams for which keeps_offsets() held before the import

    def import_sessions(self) -> dict[Destination, str]:
        """Returns the queues that must not be filled, with the reasons. Without their sessions, they would expire."""
        sessions, orphans = self.state.get("mqtt_sessions", []), {}
        known = {(session["vhost"], session["client_id"]): {(one["filter"], one["qos"]) for one in session["subscriptions"]}
                 for session in (self.api.find("/api/mqtt/sessions") if sessions else None) or []}
        for session in sessions:
            vhost, client = session["vhost"], session["client_id"]
            wanted = {(one["filter"], one["options"] & QOS_MASK) for one in session["subscriptions"]}
            if (vhost, client) in known and wanted <= known[vhost, client]:
                continue
            name = f"MQTT session '{client}' in vhost '{vhost}'"
            try:
                if not self.api.post(path_of("cluster", "mqtt-sessions", vhost), session)["imported"]:
                    self.notes.append(f"{name} is in use here, and receives only the messages that match its current subscriptions.")
            except Refused as refused:
                if refused.status >= 500:
                    raise
                self.failures.append(f"{name}: {refused.text}")
                shares = [one.replace("$share/", "mqtt-share-", 1) for one, _ in wanted if one.startswith("$share/")]
                for queue in f"mqtt-subscription-{client}qos1", *shares:
                    orphans[Destination(vhost, queue)] = "its MQTT session was refused"
        return orphans

    def note_stored(self, lines: list[Line]) -> None:
        """Takes the imported messages in their order. A reader must not skip a message that is unread, or any after it."""
        for line in lines if self.bounds else ():
            if (stream := destination_of(line)) in self.bounds:
                count = line.get("messages", 1)
                self.last_offsets[stream] = max(self.last_offsets[stream], line.get("offset", float("inf")) + count - 1)
                self.counts[stream][bisect.bisect_left(self.bounds[stream], self.last_offsets[stream])] += count

    def note_stored_ranges(self, stream: Destination, ranges: OffsetRanges) -> None:
        """Takes the former offsets of all messages that a stream has received, in place of note_stored()."""
        for start, stop in zip(ranges.starts, ranges.stops):
            self.last_offsets[stream] = stop - 1
            while start < stop:
                at = bisect.bisect_left(self.bounds[stream], start)
                end = min(stop, self.bounds[stream][at] + 1) if at < len(self.bounds[stream]) else stop
                self.counts[stream][at] += end - start
                start = end

    def import_offsets(self) -> None:
        """Call this after the messages."""
        marks = self._fork_marks() if any(self.streams.get(stream, {}).get("from_offset") for stream in self.bounds) else {}
        converted = {}
        for stream in self.bounds:
            entry = self.streams.get(stream, {})
            with self._noting_refusal(f"the stored offsets of stream '{stream.queue}' in vhost '{stream.vhost}'"):
                converted[stream] = self._convert(stream, min(entry.get("from_offset", 0), marks.get(stream, 0)))
                if converted[stream] and entry.get("offsets"):
                    self._store_offsets(stream, {name: converted[stream][offset] for name, offset in entry["offsets"].items()})
        for group in self.groups:
            name = f"Kafka consumer group '{group['name']}' in vhost '{group['vhost']}'"
            offsets = [{**entry, "offset": new[entry["offset"] - 1] + 1} for entry in group["offsets"]
                       if (new := converted.get(Destination(group["vhost"], entry["stream"])))]
            with self._noting_refusal(name):
                self._commit(path_of("kafka", "groups", group["vhost"], group["name"]), name, offsets)

    @contextlib.contextmanager
    def _noting_refusal(self, subject: str) -> typing.Iterator[None]:
        try:
            yield
        except Refused as refused:
            if refused.status >= 500:
                raise
            self.failures.append(f"{subject}: {refused.text}")

    def _fork_marks(self) -> dict[Destination, int]:
        """Returns the offsets at which this cluster took over the streams of the exporting one."""
        try:
            fork = self.api.get(f"/api/standby/fork?timeline={self.begin.get('timeline')}")
        except Refused as refused:
            if refused.status >= 500:
                raise
            return {}
        groups = fork["groups"] if fork["cluster_id"] == self.begin.get("cluster_id") else []
        return {Destination(queue["vhost"], queue["name"]): queue["offset"] for group in groups for queue in group["queues"]}

    def _convert(self, stream: Destination, shared: int) -> dict[int, int]:
        """Returns the new offset for each that a reader has read last. Offsets below `shared` mean the same in both clusters. A reader
        gets further only if all later messages are imported."""
        queue = find_queue(self.api, stream)
        if not queue or queue["type"] != "stream":
            return {}
        end = queue.get("next_offset", 0)
        if stream in self.placed and end == self.last_offsets[stream] + 1:
            return {offset: min(offset, end - 1) for offset in self.bounds[stream]}
        read = list(itertools.accumulate(self.counts[stream]))
        first_new = dict(queue.get("offset_gaps", [])).get(shared, shared)
        has_only_imports = queue.get("next_offset") == first_new + read[-1]
        return {offset: min(offset, shared - 1) + (first_new - shared + count if has_only_imports and count else 0)
                for offset, count in zip(self.bounds[stream], read)}

    def _store_offsets(self, stream: Destination, offsets: dict[str, int]) -> None:
        current = self.api.get(path_of("stream", *stream, "tracking"))["offsets"]
        for name, new in offsets.items():
            if not name.startswith(REPLAY_PREFIX) and (name not in current or current[name] < new):
                self.api.put(path_of("stream", *stream, "tracking", "offsets", name), {"offset": new, "create": True})

    def _commit(self, path: str, name: str, offsets: list[Line]) -> None:
        if path.endswith("/"):      # Old clients commit under an empty name, whose path is that of the list.
            group: Line = next((one for one in self.api.find(f"{path[:-1]}?details=true") or [] if not one["name"]), {})
        else:
            group = self.api.find(path) or {}
        current = {entry["stream"]: entry["offset"] for entry in group.get("offsets", []) if entry["offset"] is not None}
        higher = [entry for entry in offsets if entry["offset"] > current.get(entry["stream"], -1)]
        if higher and group.get("members"):
            self.notes.append(f"{name} has members here, and keeps its current offsets.")
            return
        for at in range(0, len(higher), OFFSETS_PER_REQUEST):
            self.api.put(f"{path}/offsets", {"offsets": higher[at:at + OFFSETS_PER_REQUEST]})
