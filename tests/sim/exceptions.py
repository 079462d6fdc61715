#!/usr/bin/env python3
"""Compares the exceptions in a simulator's result lines, from standard input, with the table in exceptions.md.

The exit code is 1 if an exception applies far more often than usual. Without KIND, checks the table against the source.
"""

import argparse
import collections
import pathlib
import re
import sys
from collections.abc import Iterable, Iterator

HERE = pathlib.Path(__file__).resolve().parent
TABLE = HERE / "exceptions.md"
COLUMNS = ("name", "effect", "basis", "swarm", "witness", "pair", "links")
BASIS = re.compile(r"\(\.\./\.\./docs/(concepts|operate/known-issues)\.md#[\w-]+\)")
FACTOR = 2
RECORDED_MARGIN_SEEDS = 3   # A rare exception may have been missed when the table was recorded.
MARGIN_SEEDS = 10           # A short soak may meet one by chance.

Row = dict[str, str]


def read_table() -> dict[str, Row]:
    rows = (dict(zip(COLUMNS, line.strip("| ").split(" | "), strict=True))
            for line in TABLE.read_text().splitlines() if line.startswith("| `"))
    return {row["name"].strip("`"): row for row in rows}


def write_table(table: dict[str, Row]) -> None:
    TABLE.write_text(re.sub(r"(?m)^\| `([\w-]+)`.*", lambda line: f"| {' | '.join(table[line[1]].values())} |", TABLE.read_text()))


def faults_of(table: dict[str, Row]) -> Iterator[str]:
    """The checks of the manual find a link to a known issue that no longer exists."""
    used = {name for path in HERE.rglob("*.c") for name in re.findall(r'exception_if\(\s*"([^"]+)"', path.read_text())}
    yield from (f"{name} is not in {TABLE.name}" for name in used - table.keys())
    yield from (f"{name} is not used; delete its row" for name in table.keys() - used)
    yield from (f"{name} needs a link to docs/concepts.md or to a known issue" for name in table if not BASIS.search(table[name]["basis"]))


def count(lines: Iterable[str]) -> tuple[int, collections.Counter[str]]:
    """Returns the number of seeds, and in how many of them each exception applied."""
    results = [line.partition("; exceptions:")[2] for line in lines if re.match(r"seed \d+: ", line)]
    return len(results), collections.Counter(name for names in results for name in names.split())


def limit(usual: str, seeds: int) -> float:
    applied, recorded = map(int, usual.split("/"))
    return FACTOR * (applied + RECORDED_MARGIN_SEEDS) / recorded * seeds + MARGIN_SEEDS


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("kind", nargs="?", choices=COLUMNS[3:], help="the column of the table")
    parser.add_argument("--record", action="store_true", help="write the counts into the table as the usual ones")
    options = parser.parse_args()
    table = read_table()
    faults = list(faults_of(table))
    seeds, applied = count(sys.stdin if options.kind else [])
    for name, row in table.items():
        if options.record and seeds:
            row[options.kind] = f"{applied[name]}/{seeds}"
        if applied[name]:
            print(f"{name:<26}{applied[name]}/{seeds} seeds, usually {row[options.kind]}")
            if applied[name] > limit(row[options.kind], seeds):
                faults.append(f"{name} applies far more often than usual")
    if options.record:
        write_table(table)
    for fault in faults:
        print(f"FAILED: the exception {fault}")
    return int(bool(faults))


if __name__ == "__main__":
    sys.exit(main())
