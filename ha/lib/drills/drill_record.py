"""A drill's report as a record to keep: when, which cluster and versions, what was promised and what was measured, and how that
compares with an earlier one. Reads and writes the JSON; drill_page.py shows it."""

from __future__ import annotations

import datetime
import json
import pathlib
import platform
import typing

from cluster_node import Problem

Report = dict[str, typing.Any]
FORMAT = 1
# Where more is better; of every other figure less is.
MORE_IS_BETTER = ("published", "confirmed", "delivered", "confirmed_per_second", "rounds", "seconds")


def parse_promise(text: str) -> tuple[str, float]:
    """NAME=LIMIT of the command line."""
    name, _, limit = text.partition("=")
    try:
        return name, float(limit)
    except ValueError:
        raise Problem(f"invalid --promise '{text}'; expected NAME=LIMIT, such as longest_pause_ms=5000") from None


def hold_to(result: Report, limits: dict[str, float], kept_at_zero: typing.Iterable[str]) -> None:
    """Writes down what was promised and what was measured; a limit that was passed is a broken promise like the others."""
    promised = []
    for name in kept_at_zero:
        if name in result and name not in limits:
            promised.append({"promise": name, "at_most": 0, "measured": result[name], "kept": not result[name]})
    for name, limit in limits.items():
        measured = result.get(name)
        if isinstance(measured, bool) or not isinstance(measured, (int, float)):
            raise Problem(f"unknown metric '{name}' in a promise; expected one of "
                          f"{', '.join(key for key, value in result.items() if isinstance(value, (int, float)))}")
        kept = measured <= limit
        promised.append({"promise": name, "at_most": limit, "measured": measured, "kept": kept})
        known = any(broken.startswith(f"{name}: ") for broken in result["broken_promises"])
        if not kept and not known:
            result["broken_promises"].append(f"{name}: {measured:g}, promised at most {limit:g}")
        if kept and known:
            result["broken_promises"] = [one for one in result["broken_promises"] if not one.startswith(f"{name}: ")]
    result["promised"] = promised


def sign(result: Report, title: str, cluster: Report, traffic: Report) -> None:
    """What makes a report readable a year later."""
    result.update({"format": FORMAT, "title": title, "date": datetime.datetime.now().astimezone().isoformat(timespec="seconds"),
                   "drilled_from": platform.node(), "cluster": cluster, "traffic": traffic})


def figures(report: Report) -> dict[str, float]:
    """The numbers that can be compared."""
    return {name: value for name, value in report.items()
            if isinstance(value, (int, float)) and not isinstance(value, bool) and name not in ("format", "seed")}


def read(path: str) -> Report:
    """An earlier report."""
    try:
        report = json.loads(pathlib.Path(path).read_text(encoding="utf-8"))
    except (OSError, ValueError) as error:
        raise Problem(f"cannot read the report {path}: {error}") from None
    if not isinstance(report, dict) or "broken_promises" not in report:
        raise Problem(f"{path} is not a drill report; specify a file that --json wrote")
    return report


def compare(then: Report, now: Report) -> list[Report]:
    """[{figure, then, now, change, worse}] of what both have."""
    before, rows = figures(then), []
    for name, value in figures(now).items():
        if name not in before:
            continue
        change = value - before[name]
        worse = change < 0 if name in MORE_IS_BETTER else change > 0
        rows.append({"figure": name, "then": before[name], "now": value, "change": round(change, 2), "worse": worse})
    return rows


def print_comparison(result: Report) -> None:
    """Below the report on the terminal."""
    print(f"\nCompared with {result['compared_with']}:")
    print(f"{'metric':<34}{'earlier':>12}{'current':>12}{'change':>12}")
    for row in result["compared"]:
        print(f"{row['figure']:<34}{row['then']:>12g}{row['now']:>12g}{row['change']:>+12g}")
