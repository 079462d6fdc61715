"""Finds the places where the user's manual speaks of a release of Warren before 1.2. Only the page on upgrades may."""

from __future__ import annotations

import pathlib
import re
from collections.abc import Iterator

EXEMPT = ("docs/internals", "docs/operate/upgrade.md")
OLD = r"(?:0\.\d+|1\.[01])(?:\.\d+)?(?!\.?\d)"
UNIT = r"(?! ?(?:ms|s|%|[KMG]i?B|to|times)\b)"
MENTION = re.compile("|".join((
    rf"\b(?:Warren|warrend|[Vv]ersions?|[Rr]eleases?)[ -]{OLD}",
    rf"\b(?:before|since|from|until|beside|after|runs?) 1\.[01](?:\.\d+)?(?!\.?\d){UNIT}",
    r"(?<![\d.])(?<!AMQP )1\.[01]\.0(?!\.?\d)",
    r"\b(?:[Oo]lder|[Ee]arlier) (?:Warren|releases?)\b",
)))


def faults(root: pathlib.Path, pages: list[pathlib.Path]) -> Iterator[str]:
    """Yields a line for each mention. A mention may continue on the next line."""
    for page in pages:
        if any(page.is_relative_to(root / path) for path in EXEMPT):
            continue
        text = page.read_text(encoding="utf-8")
        for found in MENTION.finditer(re.sub(r"\s+", " ", text)):
            yield f"{page.relative_to(root)}: '{found[0]}' speaks of a release before 1.2; that belongs in docs/operate/upgrade.md"
