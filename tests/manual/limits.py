"""Checks the values in docs/reference/limits.md against the source.

The last column of each table names the constants that a row describes, and the column "Configurable" names its keys. The
row must state the value of each constant and the default of each key, in any unit. "`NAME` - 1" stands for a buffer size
that includes a terminating NUL, or for an array whose first element is unused.
"""

from __future__ import annotations

import ast
import pathlib
import re
from collections.abc import Iterator

import keys

PAGE = "docs/reference/limits.md"
FOLDERS = ("base", "config", "router", "replication", "node")
DEFINITION = re.compile(r"#define ([A-Z][A-Z0-9_]+) (.+)|\b([A-Z][A-Z0-9_]+) =\s([^,;}]+)")
C_LIMITS = {"UINT8_MAX": "255", "UINT16_MAX": "65535"}
SIZES = {"KiB": 1 << 10, "MiB": 1 << 20, "GiB": 1 << 30, "MB": 1000 * 1000}
DURATIONS_MS = {"ms": 1, "s": 1000, "hours": 3600 * 1000, "days": 86400 * 1000, "years": 365 * 86400 * 1000}

Definitions = dict[str, list[str]]


def definitions(root: pathlib.Path) -> Definitions:
    """Returns the expression of each constant. A name has several if more than one file defines it."""
    found = {name: [value] for name, value in C_LIMITS.items()}
    for path in sorted(path for folder in FOLDERS for path in (root / folder).rglob("*.[ch]")):
        code = re.sub(r"/\*.*?\*/", "", path.read_text(encoding="utf-8"), flags=re.DOTALL)
        for macro, body, name, value in DEFINITION.findall(code):
            found.setdefault(macro or name, []).append(body or value)
    return found


def evaluate(expression: str, known: Definitions) -> int:
    """Returns the value of a constant C expression. Raises ValueError for an operator that no limit has needed yet."""
    def value_of(node: ast.expr) -> int:
        match node:
            case ast.Constant(value=int(number)):
                return number
            case ast.Name(id=name):
                return evaluate(known[name][0], known)
            case ast.BinOp(op=ast.LShift()):
                return value_of(node.left) << value_of(node.right)
            case ast.BinOp(op=ast.Mult()):
                return value_of(node.left) * value_of(node.right)
            case ast.BinOp(op=ast.Div()):
                return value_of(node.left) // value_of(node.right)
        raise ValueError(f"cannot evaluate {expression}")

    return value_of(ast.parse(re.sub(r"U?INT64_C|(?<=\d)u\b", "", expression).strip(), mode="eval").body)


def numbers_in(text: str, name: str) -> set[float]:
    """Returns the numbers in `text` that can be the value of the constant or key `name`, converted to its unit."""
    units: dict[str, float] = {"": 1, **SIZES}
    if re.search(r"_MS(_|$)|timeout(_ms)?$", name):
        units = dict(DURATIONS_MS)
    elif name.endswith("_S") or name == "heartbeat":
        units = {unit: factor / 1000 for unit, factor in DURATIONS_MS.items()}
    quantities = re.findall(rf"(\d[\d,]*)(?: ({'|'.join([*SIZES, *DURATIONS_MS])})\b)?", text)
    return {int(number.replace(",", "")) * units[unit] for number, unit in quantities if unit in units}


def faults_of_row(cells: list[str], known: Definitions, defaults: dict[str, int]) -> Iterator[str]:
    """Yields a line for each constant or default that the row does not state."""
    limit, value, configurable, *_, source = cells
    for name, less in re.findall(r"`([A-Z][A-Z0-9_]+)`( - 1)?", source):
        values = {evaluate(expression, known) - bool(less) for expression in known.get(name, [])}
        if not values & numbers_in(" ".join(cells[:-1]), name):
            yield f'{PAGE}: "{limit}" does not state the value of {name}{less}, {sorted(values)}'
    for key in re.findall(r"`([a-z_.]+)`", configurable):
        if defaults.get(key) and defaults[key] not in numbers_in(value, key):
            yield f'{PAGE}: "{limit}" does not state the default of {key}, {defaults[key]}'


def faults(root: pathlib.Path, printed_keys: str) -> list[str]:
    """Returns a line for each value on the page that differs from the source. `printed_keys` is from `warrend --print-keys`."""
    known = definitions(root)
    defaults = {row.key: int(found[1]) * SIZES.get(found[2], 1) for row in keys.rows_of(printed_keys)
                if (found := re.match(r"`(\d+)(\w*)`", row.default))}
    rows = [line[1:-1].split("|") for line in (root / PAGE).read_text(encoding="utf-8").splitlines() if line.startswith("|")]
    return [fault for row in rows for fault in faults_of_row([cell.strip() for cell in row], known, defaults)]
