"""Generates the tables of docs/reference/limits.md. The values come from the C constants and the defaults of the keys."""

from __future__ import annotations

import pathlib

import described

PAGE = "docs/reference/limits.md"
DESCRIPTIONS = f"{described.FOLDER}/limits.txt"


def generate(root: pathlib.Path, printed_keys: str) -> dict[str, str]:
    """Returns the page by its path."""
    sections = described.read(root, DESCRIPTIONS, printed_keys, [2, 3])
    described.require(f"{DESCRIPTIONS}: {row[0]} needs {len(rows[0])} cells"
                      for rows in sections.values() for row in rows if len(row) != len(rows[0]))
    head = ("Limit", "Value", "When it is reached")
    return {PAGE: described.page(root, PAGE, {title: described.table(head[:len(rows[0])], rows) for title, rows in sections.items()})}
