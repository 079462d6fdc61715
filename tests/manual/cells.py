"""Checks that no table cell of the manual has more than two sentences."""

from __future__ import annotations

import pathlib
import re
from collections.abc import Iterator

SENTENCES_MAX = 2
EXEMPT = "docs/internals/formats"    # A cell there specifies one field, with a sentence for each value or feature level.
FENCED = re.compile(r"^ *```.*?^ *```$", re.MULTILINE | re.DOTALL)
CODE = re.compile(r"`[^`]*`")
SENTENCE_END = re.compile(r"[.?!](?:\]\([^)]*\)|\*\*|\))? +(?=\S)")    # It can be inside a link, bold text or parentheses.


def faults(root: pathlib.Path, pages: list[pathlib.Path]) -> Iterator[str]:
    """Yields a line for each cell that is too long."""
    for page in (page for page in pages if not page.is_relative_to(root / EXEMPT)):
        rows = [line for line in FENCED.sub("", page.read_text(encoding="utf-8")).splitlines() if line.lstrip().startswith("|")]
        for cell in (cell.strip() for row in rows for cell in re.split(r"(?<!\\)\|", row)):
            if len(SENTENCE_END.findall(CODE.sub("code", cell))) >= SENTENCES_MAX:
                yield f"{page.relative_to(root)}: a table cell has more than {SENTENCES_MAX} sentences: {cell}"
