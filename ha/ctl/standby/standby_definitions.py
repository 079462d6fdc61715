"""Finds what a fenced site has beside its messages, and the new primary lacks."""

import typing

from ..client.api import Api, path_of
from ..migrate.migrate_definitions import without
from ..topology import definitions

Json = dict[str, typing.Any]
EMPTY: tuple[typing.Any, ...] = (None, "", {}, [])
REPLAY_PREFIX = "replay/"   # of the offsets that replays store for themselves, which the API does not show


def _is_same(own: typing.Any, other: typing.Any) -> bool:
    """A fenced site's export omits empty members. The primary is not asked for a plan, because it may be older than this tool."""
    return bool(own == other or (own in EMPTY and other in EMPTY))


def _compare(own: Json, primary: Json) -> tuple[Json, Json]:
    """Returns the definitions that the primary lacks, and those that it has with other values."""
    missing: Json = {}
    differing: Json = {}
    for kind in definitions.ORDER:
        known = {definitions.identity(kind, entry): entry for entry in primary.get(kind, [])}
        for entry in own.get(kind, []):
            other = known.get(definitions.identity(kind, entry))
            if other is None:
                missing.setdefault(kind, []).append(entry)
            elif not all(_is_same(value, other.get(key)) for key, value in entry.items()):
                differing.setdefault(kind, []).append(entry)
    return missing, differing


def _without_link_objects(document: Json) -> Json:
    """Removes the queues and exchanges that federation links have declared, with their bindings. A link declares its own
    again, and an imported queue that no link reads would fill up."""
    internal = {(entry["vhost"], kind[:-1], entry["name"]) for kind in ("queues", "exchanges") for entry in document.get(kind, [])
                if "x-internal-purpose" in (entry.get("arguments") or {})}
    return without({"queues": [], "exchanges": [], "bindings": [], **document}, internal)


def _primary_lacks(primary: Api | None, positions: Json) -> bool:
    """`positions` has the stored consumer offsets and the publishers' sequence numbers of a stream."""
    there = (primary.find(path_of("stream", positions["vhost"], positions["stream"], "tracking")) if primary else None) or {}
    return any(there.get(kind, {}).get(name, -1) != value for kind in ("offsets", "writers") for name, value in positions[kind].items()
               if not name.startswith(REPLAY_PREFIX))


def only_here(own: Json, stream_positions: list[Json], primary: Api | None) -> Json:
    """Returns a document for `import_definitions`, which is empty if the primary has everything. An import ignores its keys
    `differing` and `stream_positions`."""
    missing, differing = _compare(_without_link_objects(own), primary.get("/api/definitions") if primary else {})
    more = {"differing": differing, "stream_positions": [entry for entry in stream_positions if _primary_lacks(primary, entry)]}
    return {**missing, **{key: value for key, value in more.items() if value}}


def summary(document: Json) -> str:
    counts = {kind: sum(map(len, entries.values())) if kind == "differing" else len(entries) for kind, entries in document.items()}
    return ", ".join(f"{kind}: {count}" for kind, count in counts.items())
