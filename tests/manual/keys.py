"""The tables of keys in docs/reference/configuration.md, made from what `warrend --print-keys` says of config/keys.c."""

from __future__ import annotations

import functools
import pathlib
import re
import subprocess
from collections.abc import Iterable, Iterator
from typing import NamedTuple

UNITS = ((1 << 40, "TiB"), (1 << 30, "GiB"), (1 << 20, "MiB"), (1 << 10, "KiB"))
UNIT_NAMES = {"bytes per second": "bytes/s", "bytes": "bytes", "milliseconds": "ms", "seconds": "s"}
UNLIMITED = 1 << 50
CHOICES_MAX = 80    # characters of choices that are not repeated
WEBSOCKET_SECTION = "Web STOMP, Web MQTT and Web AMQP"
HEAD = ["", "| Key | Default | Values | Description |", "| --- | --- | --- | --- |"]


class Row(NamedTuple):
    """A key, or with an empty key the title of a section."""
    key: str
    default: str
    values: str
    sentence: str


def unit_of(sentence: str) -> str:
    """Returns the unit that a description states, as in "the timeout, in seconds". Counts, ports and IDs have none."""
    found = re.search(rf", in ({'|'.join(UNIT_NAMES)})\b", sentence)
    return UNIT_NAMES[found[1]] if found else ""


def quantity(value: int, unit: str) -> str:
    """Formats a number with its unit, for example "1 GiB" or "600,000 ms"."""
    for factor, name in UNITS:
        if unit == "bytes" and value >= factor and value % factor == 0:
            return f"{value // factor} {name}"
    return f"{value:,} {'byte' if (value, unit) == (1, 'bytes') else unit}".strip()


def values_of(notes: list[str], unit: str) -> str:
    """What a key takes: a range, or a choice of words."""
    for note in notes:
        bounds = re.fullmatch(r"(-?\d+) to (\d+)", note)
        if not bounds:
            return ", ".join(f"`{word}`" for word in note.split("|"))
        low, high = int(bounds[1]), int(bounds[2])
        if high >= UNLIMITED:
            return f"{quantity(low, unit)} or more"
        return f"{quantity(low, unit if unit == 'bytes' and low else '')} to {quantity(high, unit)}"
    return ""


def default_of(default: str, unit: str) -> str:
    """Formats a default as it is written in a file, followed by its unit."""
    if default in ("none", ""):
        return ""
    if not unit or not default.isdigit() or default == "0":
        return f"`{default}`"
    size = quantity(int(default), unit)
    return f"`{default}` {unit}" + (f" ({size})" if size.endswith("iB") else "")


def marked(sentence: str, roots: set[str]) -> str:
    """The sentence with what is typed as it stands in the type of code: keys, values, variables."""
    key = r"(?:" + "|".join(sorted(roots)) + r")(?:\.(?:[\w-]+|\*))+"
    word = r"[a-z]+_[a-z_]*(?:\.[\w-]+)*|x(?:-[a-z]+)+"
    parts = re.split(rf"(`[^`]+`|(?<![\w/.-])(?:(?:{key}|{word})(?: = \w+)?|\$\(\w+\)|\$[DWM]\w+))", sentence)
    plain = [part.replace("*", "\\*").replace("<", "&lt;") if at % 2 == 0 else f"`{part.strip('`')}`" for at, part in enumerate(parts)]
    return "".join(plain).replace("|", "\\|")


def name_of(key: str) -> str:
    """A key as a pattern: N for a number of a list, KEY for what stands behind somebody's NAME."""
    key = re.sub(r"(?<=\.)1(?=\.|$)", "N", key)
    return re.sub(r"NAME\.[\w-]+$", "NAME.KEY", key.replace("global.minute", "SET.SPAN"))


def rows_of(text: str) -> Iterator[Row]:
    """What the program prints, key by key; a section is a row without a key."""
    for block in (block.split("\n") for block in text.strip().split("\n\n")):
        if block[0].startswith("## "):
            yield Row("", "", "", block[0][3:])
            continue
        key, _, value = block[-1][2:].partition(" = ")
        notes = [line[2:] for line in block[1:-1]]
        default = next((note[9:] for note in notes if note.startswith("default: ")), value)
        unit = unit_of(block[0])
        values = values_of([note for note in notes if not note.startswith("default: ")], unit)
        if re.search(r"(^|[._])port$", key) and values.endswith(" to 65,535"):    # The range of a port needs no mention.
            values = ""
        sentence = block[0][2:]
        if unit and default.isdigit() and f" {unit}" in default_of(default, unit):    # The Default column has the unit.
            sentence = re.sub(rf", in (?:{'|'.join(UNIT_NAMES)})(?=\.)", "", sentence, count=1)
        yield Row(name_of(key), default_of(default, unit), values, sentence)


def rule_of(key: str) -> tuple[str, str]:
    """A rule of TLS and where it counts: management.ssl. and depth; for other keys the rule is empty."""
    found = re.fullmatch(r"((?:\w+\.)?(?:ssl_options|ssl|tls)\.)(\w+(?:\.N)?)", key)
    return (found[1], found[2]) if found else ("", "")


def without_repeats(rows: Iterable[Row]) -> Iterator[Row]:
    """Rules of TLS that mean the same at several places are told for the first one; so are long choices."""
    first: dict[str, Row] = {}
    choices: dict[str, str] = {}
    same: list[str] = []
    where = ""
    for row in [*rows, Row("", "", "", "")]:
        place, rule = rule_of(row.key)
        if same and place != where:
            yield Row(f"{where}*", "", "", f"These keys have the same meaning and default as under ssl_options: {', '.join(same)}.")
            same = []
        if place == "ssl_options.":
            first[rule] = row
        elif rule in first and first[rule][1:] == row[1:]:
            where = place
            same.append(f"`{rule}`")
            continue
        if len(row.values) > CHOICES_MAX and choices.setdefault(row.values, row.key) != row.key:
            row = row._replace(values=f"same as `{choices[row.values]}`")
        if row.sentence:
            yield row


def generalised(row: Row, defaults: dict[str, str]) -> Row:
    """Returns the row without its key, and without the words that only say which of several similar keys it describes."""
    unprefixed = row.key.partition(".")[2]
    if re.fullmatch(rf"Like `?{re.escape(unprefixed)}`?, for [\w ]+ listeners\.", row.sentence) and defaults[unprefixed] == row.default:
        return Row("", "", "", "The same meaning and default as without the protocol's prefix.")
    sentence = re.sub(r"the category `?\w+`?\.", "that category.", row.sentence)
    if row.key.startswith("web_") and not row.key.endswith(".port"):
        sentence = re.sub(r"Web (?:STOMP|MQTT|AMQP) (?=listener)", "", sentence)
        sentence = re.sub(r"Web (?:STOMP|MQTT|AMQP) (?=connections)", "this protocol's WebSocket ", sentence)
    return row._replace(key="", sentence=sentence)


def sections(text: str) -> dict[str, dict[Row, list[str]]]:
    """Returns the keys by section and description. The protocols over WebSocket share one section, because most of their keys agree."""
    defaults = {row.key: row.default for row in rows_of(text)}
    found: dict[str, dict[Row, list[str]]] = {}
    section: dict[Row, list[str]] = {}
    for row in without_repeats(rows_of(text)):
        if row.key:
            section.setdefault(generalised(row, defaults), []).append(f"`{row.key}`")
        else:
            section = found.setdefault(WEBSOCKET_SECTION if row.sentence.startswith("Web ") else row.sentence, {})
    return found


def tables(text: str) -> str:
    """Returns Markdown with a table for each section. Keys with the same default, values and description share a row."""
    roots = {row.key.partition(".")[0] for row in rows_of(text) if "." in row.key}
    lines: list[str] = []
    for title, rows in sections(text).items():
        lines += [f"## {title}", *HEAD]
        lines += [f"| {', '.join(names)} | {row.default} | {row.values} | {marked(row.sentence, roots)} |" for row, names in rows.items()]
        lines.append("")
    return "\n".join(lines)


def aliases(root: pathlib.Path) -> str:
    """Returns a Markdown section with the RabbitMQ keys that config/names.c treats as other names of Warren's keys."""
    source = (root / "config/names.c").read_text(encoding="utf-8")
    pairs = re.findall(r'\{"([\w.]+)", "([\w.]+)"\}', source.partition("without_effect")[0])
    pairs.append(("management.listener.ssl_opts.*", "management.ssl.*"))
    rows = "".join(f"| `{alias}` | `{key}` |\n" for alias, key in sorted(pairs))
    return f"\n## Alternative key names\n\n| RabbitMQ key | Equivalent key |\n| --- | --- |\n{rows}"


def printed(program: str) -> str:
    """What the program says of its keys."""
    return subprocess.run([program, "--print-keys"], capture_output=True, text=True, check=True).stdout


@functools.cache
def keys_of(text: str) -> tuple[str, ...]:
    """Returns the keys in the output of `warrend --print-keys`."""
    return tuple(row.key for row in rows_of(text) if row.key)


def is_known(name: str, text: str) -> bool:
    """Whether a word is a key, or the front of some with a star behind it; also if it is no word of the configuration at all."""
    known = keys_of(text)
    if name.partition(".")[0] not in {key.partition(".")[0] for key in known if "." in key}:
        return True
    front = name.rstrip("*").rstrip(".")
    patterns = (re.sub(r"\\\.(N|[A-Z]{3,})(?=\\|$)", r"\\.[\\w-]+", re.escape(key)) for key in known)
    return any(key.startswith(front) for key in known) or any(re.fullmatch(pattern, name) for pattern in patterns)
