"""Decides which tests continuous integration may skip."""

import pathlib

from .results import Test

ALLOWED = pathlib.Path(__file__).resolve().parent.parent / "allowed_skips.txt"


def read_allowed(path: pathlib.Path = ALLOWED) -> dict[str, str]:
    """Returns the reason for each listed test. Raises ValueError if an entry has none."""
    allowed = {}
    for line in path.read_text().splitlines():
        if line and not line.startswith("#"):
            name, _, reason = line.partition(" ")
            if not reason.strip():
                raise ValueError(f"{path}: {name} needs a reason")
            allowed[name] = reason.strip()
    return allowed


def judge(tests: list[Test], allowed: dict[str, str], in_ci: bool) -> None:
    """In continuous integration, turns each skip that is not allowed into a failure."""
    for test in tests:
        if test.outcome == "skipped" and test.name in allowed:
            test.reason = test.reason or allowed[test.name]
        elif test.outcome == "skipped" and in_ci:
            test.outcome, test.reason = "failed", f"skipped, but not listed in tests/{ALLOWED.name}. {test.reason}".strip()
