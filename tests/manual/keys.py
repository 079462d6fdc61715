"""The tables of keys in docs/reference/configuration.md, made from what `warrend --print-keys` says of config/keys.c."""

from __future__ import annotations

import re
import subprocess
from collections.abc import Iterable, Iterator
from typing import NamedTuple

UNITS = ((1 << 40, "TiB"), (1 << 30, "GiB"), (1 << 20, "MiB"))
UNLIMITED = 1 << 50
CHOICES_MAX = 80    # characters of choices that are not repeated
HEAD = ["", "| Key | Default | Values | |", "| --- | --- | --- | --- |"]


class Row(NamedTuple):
    """A key, or with an empty key the title of a section."""
    key: str
    default: str
    values: str
    sentence: str


def size_of(number: str) -> str:
    """A bound as people write it: 1073741824 is 1 GiB, 600000 is 600,000."""
    value = int(number)
    for unit, name in UNITS:
        if value >= unit and value % unit == 0:
            return f"{value // unit} {name}"
    return f"{value:,}"


def values_of(notes: list[str]) -> str:
    """What a key takes: a range, or a choice of words."""
    for note in notes:
        bounds = re.fullmatch(r"(-?\d+) to (\d+)", note)
        if not bounds:
            return ", ".join(f"`{word}`" for word in note.split("|"))
        if int(bounds[2]) >= UNLIMITED:
            return f"from {size_of(bounds[1])}"
        return f"{size_of(bounds[1])} to {size_of(bounds[2])}"
    return ""


def marked(sentence: str, roots: set[str]) -> str:
    """The sentence with what is typed as it stands in the type of code: keys, values, variables."""
    key = r"(?:" + "|".join(sorted(roots)) + r")(?:\.(?:[\w-]+|\*))+"
    word = r"[a-z]+_[a-z_]*(?:\.[\w-]+)*|x(?:-[a-z]+)+"
    parts = re.split(rf"(?<![\w/.-])((?:{key}|{word})(?: = \w+)?|\$\(\w+\)|\$[DWM]\w+)", sentence)
    plain = [part.replace("*", "\\*").replace("<", "&lt;") if at % 2 == 0 else f"`{part}`" for at, part in enumerate(parts)]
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
        values = values_of([note for note in notes if not note.startswith("default: ")])
        yield Row(name_of(key), "" if default in ("none", "") else f"`{default}`", values, block[0][2:])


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
            yield Row(f"{where}*", "", "", f"These mean the same as in ssl_options: {', '.join(same)}.")
            same = []
        if place == "ssl_options.":
            first[rule] = row
        elif rule in first and first[rule][1:] == row[1:]:
            where = place
            same.append(rule)
            continue
        if len(row.values) > CHOICES_MAX and choices.setdefault(row.values, row.key) != row.key:
            row = row._replace(values=f"as `{choices[row.values]}`")
        if row.sentence:
            yield row


def tables(text: str) -> str:
    """Markdown: a heading for each section, a row for each key."""
    roots = {row.key.partition(".")[0] for row in rows_of(text) if "." in row.key}
    lines: list[str] = []
    for row in without_repeats(rows_of(text)):
        if not row.key:
            lines += [*([""] if lines else []), f"### {row.sentence}", *HEAD]
        else:
            lines.append(f"| `{row.key}` | {row.default} | {row.values} | {marked(row.sentence, roots)} |")
    return "\n".join(lines) + "\n"


def printed(program: str) -> str:
    """What the program says of its keys."""
    return subprocess.run([program, "--print-keys"], capture_output=True, text=True, check=True).stdout


def is_known(name: str, text: str) -> bool:
    """Whether a word is a key, or the front of some with a star behind it; also if it is no word of the configuration at all."""
    known = [row.key for row in rows_of(text) if row.key]
    if name.partition(".")[0] not in {key.partition(".")[0] for key in known if "." in key}:
        return True
    front = name.rstrip("*").rstrip(".")
    patterns = (re.sub(r"\\\.(N|[A-Z]{3,})(?=\\|$)", r"\\.[\\w-]+", re.escape(key)) for key in known)
    return any(key.startswith(front) for key in known) or any(re.fullmatch(pattern, name) for pattern in patterns)
