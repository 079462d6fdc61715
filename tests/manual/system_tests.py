"""Checks that tests/system/README.md lists every file of system tests, and no file that does not exist."""

from __future__ import annotations

import pathlib
import re


def faults(root: pathlib.Path) -> list[str]:
    """Returns one line for each difference. A file counts as listed only if it is in the first column of a table."""
    folder = root / "tests" / "system"
    cells = re.findall(r"^\|([^|\n]*)\|", (folder / "README.md").read_text(encoding="utf-8"), re.MULTILINE)
    listed = set(re.findall(r"`(test_\w+\.py)`", " ".join(cells)))
    present = {path.name for path in folder.glob("test_*.py")}
    missing = [f"tests/system/README.md: {name} is not listed; add it to the table for its area" for name in sorted(present - listed)]
    stale = [f"tests/system/README.md: {name} does not exist; remove it from its table" for name in sorted(listed - present)]
    return missing + stale
