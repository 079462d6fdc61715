#!/usr/bin/env python3
"""Checks the tables in exceptions.md against the source and the manual, and compares them with a simulator's result lines.

The exit code is 1 if a table is wrong, or if an exception applies far more often than usual.
"""

import argparse
import collections
import pathlib
import re
import sys
from collections.abc import Iterable, Iterator
from xml.etree import ElementTree

HERE = pathlib.Path(__file__).resolve().parent
TABLE = HERE / "exceptions.md"
KINDS = {   # The columns with counts, and the tests whose seeds belong to each.
    "swarm": "swarm|stomp|amqp10|mqtt|kafka|transactions",
    "witness": "witness",
    "salvage": "salvage",
    "pair": "pair(-amqp10|-mqtt|-kafka|-transactions)?",
    "links": "links",
    "disks": "",    # The tests run these courses for less time than a soak does.
}
COLUMNS = ("name", "effect", "basis", *KINDS)
SIMULATOR_COLUMNS = ("name", "effect", "basis", "seeds")    # of the second table
COURSES = "courses"     # This kind has no column, because no limit of Warren may apply in it.
PARAMETER = re.compile(r"(?:\b(?:params|account)|memory_account_of\(\w+\))(?:->|\.)(\w+)[\w.\[\]>-]* [&|+-]?=\s")
SETTER = re.compile(r"\b((?:engine|group|store|broker|memory)_set_\w+|\w+_set_\w*(?:bounds|bytes))\(")
INITIALISER = re.compile(r"struct (?:engine_params|group_params|memory_account)\b[ \w]*(?:= |\))\{[^;]*;")
FIELD = re.compile(r"[{,\s]\.(\w+)[\w.]* = ")
BASIS = re.compile(r"\[(?P<quote>[^]]+)\]\((?P<page>\.\./\.\./docs/"
                   r"(guarantees\.md(?=#fault-model\))|operate/known-issues\.md|reference/bridge\.md))#(?P<anchor>[\w-]+)\)")
FACTOR = 2
RECORDED_MARGIN_SEEDS = 3   # A rare exception may have been missed when the table was recorded.
MARGIN_SEEDS = 10           # A short soak may meet one by chance.

Row = dict[str, str]


def read_table() -> dict[str, Row]:
    lines = (line.strip("| ").split(" | ") for line in TABLE.read_text().splitlines() if line.startswith("| `"))
    rows = (dict(zip(COLUMNS if len(cells) == len(COLUMNS) else SIMULATOR_COLUMNS, cells, strict=False)) for cells in lines)
    return {row["name"].strip("`"): row for row in rows}


def has_counts(row: Row) -> bool:
    return len(row) == len(COLUMNS)


def write_table(table: dict[str, Row]) -> None:
    TABLE.write_text(re.sub(r"(?m)^\| `([\w-]+)`.*", lambda line: f"| {' | '.join(table[line[1]].values())} |", TABLE.read_text()))


def section_text(page: pathlib.Path, anchor: str) -> str:
    """Returns the text up to the next heading on one line, without the targets of links. It is empty if the heading is missing."""
    for section in re.split(r"(?m)^#+ ", page.read_text()):
        heading, _, text = section.partition("\n")
        if re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") == anchor:
            return " ".join(re.sub(r"\[([^]]+)\]\([^)]+\)", r"\1", text).split())
    return ""


def is_quoted(basis: str) -> bool:
    link = BASIS.fullmatch(basis)
    return link is not None and link["quote"] in section_text(HERE / link["page"], link["anchor"])


def faults_of(table: dict[str, Row]) -> Iterator[str]:
    used = {name for path in HERE.rglob("*.c") for name in re.findall(r'exception_if\(\s*"([^"]+)"', path.read_text())}
    yield from (f"{name} is not in {TABLE.name}" for name in used - table.keys())
    yield from (f"{name} is not used; delete its row" for name in table.keys() - used)
    yield from (f"{name} needs a link that quotes the fault model or a known issue"
                for name, row in table.items() if (has_counts(row) or row["basis"].startswith("[")) and not is_quoted(row["basis"]))
    yield from (f"{name} has applied in no recorded seed; record one, or delete it"
                for name, row in table.items() if not has_applied(row))


def has_applied(row: Row) -> bool:
    if has_counts(row):
        return any(parse_cell(row[kind])[0] for kind in KINDS)
    return int(row.get("seeds", "0")) > 0


def settings_in(source: str) -> Iterator[re.Match[str]]:
    yield from PARAMETER.finditer(source)
    yield from SETTER.finditer(source)
    for initialiser in INITIALISER.finditer(source):
        yield from FIELD.finditer(source, *initialiser.span())


def unlisted_parameters() -> Iterator[str]:
    """Yields the places that set a parameter of Warren which is neither a listed bound, an exception nor a planted fault."""
    listed = set(re.findall(r"`(\w+)`", section_text(TABLE, "smaller-bounds")))
    for path in sorted(HERE.rglob("*.c")):
        source = path.read_text()
        for setting in settings_in(source):
            index = source.count("\n", 0, setting.start(1))
            if setting[1] not in listed and not re.search(r"exception_if\(|bugs->", source.split("\n")[index]):
                yield f"for {setting[1]} in {path.relative_to(HERE)}:{index + 1} is missing"


def lines_of_tests(paths: Iterable[pathlib.Path], names: str) -> Iterator[str]:
    for path in paths:
        for test in ElementTree.parse(path).iter("testcase"):
            if re.fullmatch(f"sim/({names})(-extended|-long)?", test.get("name", "")):
                yield from test.findtext("system-out", "").splitlines()


def count(lines: Iterable[str]) -> tuple[int, collections.Counter[str]]:
    """Returns the number of seeds that passed, and in how many of them each exception applied."""
    results = [line.partition("; exceptions:")[2] for line in lines if re.match(r"seed \d+: (?!FAILED)", line)]
    return len(results), collections.Counter(entry.partition("=")[0] for entries in results for entry in entries.split())


def parse_cell(cell: str) -> tuple[int, int]:
    applied, seeds = cell.split("/")
    return int(applied), int(seeds)


def limit(usual: str, seeds: int) -> float:
    """A frequent exception cannot double, so it may only come half the way to applying always."""
    applied, recorded = parse_cell(usual)
    return min(FACTOR * (applied + RECORDED_MARGIN_SEEDS) / recorded, (1 + applied / recorded) / 2) * seeds + MARGIN_SEEDS


def compare(table: dict[str, Row], kind: str, lines: Iterable[str], options: argparse.Namespace) -> Iterator[str]:
    """Yields the exceptions that apply too often. Updates `table` first if the options ask for that."""
    seeds, applied = count(lines)
    if kind == options.kind and not seeds:
        yield "counts are missing, because no result line of a passed seed was found"
    for name, row in table.items():
        if not has_counts(row) or kind == COURSES:
            if applied[name]:
                print(f"{kind:<9}{name:<27}{applied[name]}/{seeds} seeds")
                if has_counts(row):
                    yield f"{name} applies in a course that has no column"
            continue
        if seeds and (options.record or options.add) and name not in options.keep:
            applied_before, seeds_before = parse_cell(row[kind]) if options.add or not applied[name] else (0, 0)
            row[kind] = f"{applied_before + applied[name]}/{seeds_before + seeds}"
        if applied[name]:
            print(f"{kind:<9}{name:<27}{applied[name]}/{seeds} seeds, usually {row[kind]}")
            if applied[name] > limit(row[kind], seeds):
                yield f"{name} applies far more often than usual"


def add_seeds(table: dict[str, Row], lines: Iterable[str], kept: list[str]) -> None:
    """Adds to the second table, whose counts are not kept apart by kind."""
    for name, seeds in count(lines)[1].items():
        if name in table and not has_counts(table[name]) and name not in kept:
            table[name]["seeds"] = str(int(table[name].get("seeds", "0")) + seeds)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("kind", nargs="?", choices=[*KINDS, COURSES], help="the column for the result lines on standard input")
    parser.add_argument("--junit", nargs="+", type=pathlib.Path, default=[], metavar="FILE", help="read results of tests/run")
    change = parser.add_mutually_exclusive_group()
    change.add_argument("--record", action="store_true", help="replace the usual counts of the exceptions that have applied")
    change.add_argument("--add", action="store_true", help="add these counts, of other seeds, to the usual ones")
    parser.add_argument("--keep", nargs="+", default=[], metavar="NAME", help="leave the rows alone that are newer than the results")
    options = parser.parse_args()
    table = read_table()
    if unknown := set(options.keep) - table.keys():
        parser.error(f"no such exception: {' '.join(sorted(unknown))}")
    faults: list[str] = []
    given = list(sys.stdin) if options.kind else []
    for kind in (*KINDS, COURSES):
        lines = [*lines_of_tests(options.junit, KINDS.get(kind, "")), *(given if kind == options.kind else [])]
        faults += compare(table, kind, lines, options)
    if options.record or options.add:
        add_seeds(table, [*lines_of_tests(options.junit, ".*"), *given], options.keep)
        write_table(table)
    faults += [*faults_of(table), *unlisted_parameters()]
    for fault in faults:
        print(f"FAILED: the exception {fault}")
    return int(bool(faults))


if __name__ == "__main__":
    sys.exit(main())
