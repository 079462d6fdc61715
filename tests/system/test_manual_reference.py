"""The commands on the pages in docs/reference do what the pages say."""

from __future__ import annotations

import kit
from manual_pages import run_pages


@kit.limit(300)
def test_command_line() -> None:
    """A whole deployment by the tools: set-up, a node more, a rolling restart, two nodes less"""
    said = run_pages({"docs/reference/command-line.md": {}})
    kit.check("to 1 queues:\n  orders" in said and "nothing would change" in said, f"what was said:\n{said}")
