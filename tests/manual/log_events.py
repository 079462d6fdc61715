"""Compares docs/reference/log-events.md with the events that the C code logs: their names, levels and fields."""

from __future__ import annotations

import dataclasses
import pathlib
import re
from collections.abc import Iterator

PAGE = "docs/reference/log-events.md"
LAYERS = ("base", "config", "router", "replication", "node")
STRING = r'"(?:\\.|[^"\\\n])*"'
FORMAT = rf"(?P<format>{STRING}(?:\s*{STRING})*)"
LEVEL = r'(?P<level>[^,";]+)'
LEVELS = {"0": "ERROR", "1": "WARN", "2": "INFO", "3": "DEBUG"}

# Each way of logging an event, with the format that results from the call's own.
CALLS = (
    (rf'\blogger_printf\([^,";]+,{LEVEL},[^,";]+,\s*{FORMAT}', "{}"),
    (rf'\b(?:engine|broker|link_peer|site_link)_note\([^,";]+,{LEVEL},\s*{FORMAT}', "{}"),
    (rf"\bnote\(g,{LEVEL},\s*{FORMAT}", "group=G {}"),
    (rf"\b(?:this_node_)?audit\(r,\s*{FORMAT}", "audit {} by= source="),
    # A line that is formatted first and logged later is recognised by its shape.
    (rf'\b(?:log_format|snprintf)\([^,";]+,[^,";]+,\s*(?="[a-z]+ [a-z_%]+ [a-z_]+=){FORMAT}', "{}"),
)

# Names with a variable part: the file that has its values, and a pattern that captures them. None stands for ACTION.
VARIANTS = {
    "alarm %s": ("node/runtime/shard/alarm.c", r'now \? ("\w+" : "\w+"), now &'),
    "audit %s": None,
    "audit listeners %s": ("node/http/api/runtime.c", r'"listeners %s",(.*)'),
    "group %s": ("node/runtime/engine/carrier.c", r"leads \? (.*)"),
    "group=G member_%s": ("replication/group/change.c", r"names\[\] = (.*)"),
    "link %s": ("node/sites/links/runner/plan.c", r"words\[\] = (.*)"),
    "node shards_%s": ("node/runtime/shard/spread.c", r'say\(s, LOG_\w+, ("\w+")'),
    "replica %s": ("node/runtime/engine/replica.c", r'stop_for\(e, ("\w+")'),
}


@dataclasses.dataclass
class Event:
    """What the code or the page says about one event."""

    levels: set[str] = dataclasses.field(default_factory=set)   # empty if the call does not name a level
    fields: set[str] = dataclasses.field(default_factory=set)
    has_optional_fields: bool = False   # the format inserts fields that were formatted elsewhere


def expand(root: pathlib.Path, name: str) -> list[str]:
    """Returns the event names that `name` stands for. A variable part without known values is left as it is."""
    if name not in VARIANTS:
        return [name]
    source = VARIANTS[name]
    if source is None:
        return [name % "ACTION"]
    captured = " ".join(re.findall(source[1], (root / source[0]).read_text(encoding="utf-8")))
    return [name % value for value in re.findall(r'"([\w-]+)"', captured)] or [name]


def calls(root: pathlib.Path) -> Iterator[tuple[str, str]]:
    """Yields the format and the level expression of every call that logs an event."""
    for path in (path for layer in LAYERS for path in (root / layer).rglob("*.c")):
        code = path.read_text(encoding="utf-8")
        for pattern, template in CALLS:
            for call in re.finditer(pattern, code):
                text = "".join(part[1:-1] for part in re.findall(STRING, call["format"]))
                if text != "%s":    # This passes on a line that another call formatted.
                    yield template.format(text), call.groupdict().get("level") or ""


def in_code(root: pathlib.Path) -> dict[str, Event]:
    """Returns the events that the code logs, by name."""
    events: dict[str, Event] = {}
    for text, level in calls(root):
        bare = re.sub(r'\\".*?\\"', "''", text)
        for name in expand(root, re.split(r" \w+=", bare)[0]):
            event = events.setdefault(name, Event())
            event.levels |= set(re.findall(r"\b(?:LOG|LINK|SITE_NOTE)_([A-Z]+)", level) or LEVELS.get(level.strip(), "").split())
            event.fields |= set(re.findall(r" (\w+)=", bare))
            event.has_optional_fields |= "''%s" in bare
    return events


def on_page(root: pathlib.Path) -> dict[str, Event]:
    """Returns the events in the page's tables, by name."""
    rows = re.findall(r"^\| `([^`]+)` \| ([A-Z, ]+) \|([^|]*)\|", (root / PAGE).read_text(encoding="utf-8"), re.MULTILINE)
    return {name: Event(set(levels.split(", ")), set(re.findall(r"`(\w+)`", fields))) for name, levels, fields in rows}


def faults(root: pathlib.Path) -> Iterator[str]:
    """Yields a line for each difference between the page and the code."""
    logged, listed = in_code(root), on_page(root)
    for name in sorted(logged.keys() - listed.keys()):
        hint = "; add its variable part to VARIANTS in tests/manual/log_events.py" if "%" in name else ""
        yield f"{PAGE}: the event `{name}` is missing{hint}"
    for name in sorted(listed.keys() - logged.keys()):
        yield f"{PAGE}: the code does not log `{name}`"
    for name in sorted(logged.keys() & listed.keys()):
        code, page = logged[name], listed[name]
        # One call can log `alarm set` and `alarm cleared`, so the page may give fewer levels than the call.
        if code.levels and not page.levels <= code.levels:
            yield f"{PAGE}: the code logs `{name}` at {', '.join(sorted(code.levels))}"
        if code.fields - page.fields or (page.fields - code.fields and not code.has_optional_fields):
            yield f"{PAGE}: the fields of `{name}` are {', '.join(sorted(code.fields)) or 'none'}"
