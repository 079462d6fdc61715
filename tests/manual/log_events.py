"""Generates the tables of docs/reference/log-events.md. The names, levels and fields come from the calls in the C code."""

from __future__ import annotations

import dataclasses
import pathlib
import re
from collections.abc import Iterator

import described

PAGE = "docs/reference/log-events.md"
DESCRIPTIONS = f"{described.FOLDER}/log_events.txt"
LAYERS = ("base", "config", "router", "replication", "node")
STRING = r'"(?:\\.|[^"\\\n])*"'
FORMAT = rf"(?P<format>{STRING}(?:\s*{STRING})*)"
LEVEL = r'(?P<level>[^,";]+)'
SHARED = "="    # in place of a description: the event shares the row above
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
    "alarm %s": ("node/runtime/shard/alarm.c", r'bits \? ("\w+" : "\w+"), now &'),
    "audit %s": None,
    "audit listeners %s": ("node/http/api/runtime.c", r'"listeners %s",(.*)'),
    "disk %s": ("node/queue/leader/forward_send.c", r'is_emergency \? (".*)'),
    "group %s": ("node/runtime/engine/carrier.c", r"leads \? (.*)"),
    "group=G member_%s": ("replication/group/change.c", r"names\[\] = (.*)"),
    "link %s": ("node/runtime/link_runner/plan.c", r"words\[\] = (.*)"),
    "node %s_limited": ("node/queue/port/vhost_state.c", r'\[STATE_\w+\] = \{("\w+")'),
    "node shards_%s": ("node/runtime/shard/spread.c", r'say\(s, LOG_\w+, ("\w+")'),
    "replica %s": ("node/runtime/engine/replica.c", r'stop_for\(e, ("\w+")'),
}


@dataclasses.dataclass
class Event:
    """What the code says about one event."""

    levels: set[str] = dataclasses.field(default_factory=set)   # empty if the call does not name a level
    fields: list[str] = dataclasses.field(default_factory=list)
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
    for path in sorted(path for layer in LAYERS for path in (root / layer).rglob("*.c")):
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
            event.fields = list(dict.fromkeys([*event.fields, *re.findall(r" (\w+)=", bare)]))
            event.has_optional_fields |= "''%s" in bare
    return events


def row(name: str, event: Event, additions: list[str], text: str) -> list[str]:
    """Returns the cells of one event. `additions` are the levels and fields that cannot be read from the call."""
    levels, fields = {word for word in additions if word.isupper()}, [word for word in additions if word.islower()]
    if not levels <= (event.levels or set(LEVELS.values())):
        raise described.DescriptionError(f"{DESCRIPTIONS}: the code does not log `{name}` at {', '.join(sorted(levels))}")
    if not levels and not event.levels:
        raise described.DescriptionError(f"{DESCRIPTIONS}: the call that logs `{name}` names no level; write `{name} [LEVEL] | ...`")
    if fields and not event.has_optional_fields:
        raise described.DescriptionError(f"{DESCRIPTIONS}: `{name}` has only the fields of its call; remove {', '.join(fields)}")
    return [f"`{name}`", ", ".join(level for level in LEVELS.values() if level in (levels or event.levels)),
            ", ".join(f"`{field}`" for field in [*event.fields, *fields] if field != "action"), text]


def joined(rows: list[list[str]]) -> list[list[str]]:
    """Returns the rows, with each one that is marked as SHARED added to the one above."""
    result: list[list[str]] = []
    for *lists, text in rows:
        if text != SHARED:
            result.append([*lists, text])
            continue
        for at, cell in enumerate(lists):
            result[-1][at] = ", ".join(dict.fromkeys(item for item in f"{result[-1][at]}, {cell}".split(", ") if item))
    return result


def problems(logged: dict[str, Event], names: list[str]) -> Iterator[str]:
    """Yields a line for each event that is not described exactly once, and for each description without an event."""
    for name in sorted(logged.keys() - names):
        if "%" in name:
            yield f"tests/manual/log_events.py: add the variable part of the event `{name}` to VARIANTS"
        else:
            yield f"{DESCRIPTIONS}: add the row `{name} | MEANING AND WHAT TO DO` to this file, and run tests/manual/run --write"
    for name in sorted(set(names)):
        if name not in logged or names.count(name) > 1:
            yield f"{DESCRIPTIONS}: the code does not log `{name}`, or it is described twice; remove the row"


def generate(root: pathlib.Path, printed_keys: str) -> dict[str, str]:
    """Returns the page by its path."""
    logged = in_code(root)
    sections = {title: [(*first.removesuffix("]").partition(" [")[::2], text) for first, text in rows]
                for title, rows in described.read(root, DESCRIPTIONS, printed_keys, [2]).items()}
    described.require(problems(logged, [name for rows in sections.values() for name, _, _ in rows]))
    head = ("Event", "Level", "Fields", "Meaning and what to do")
    tables = {title: described.table(head, joined([row(name, logged[name], additions.split(), text) for name, additions, text in rows]))
              for title, rows in sections.items()}
    return {PAGE: described.page(root, PAGE, tables)}
