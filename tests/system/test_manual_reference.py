"""The commands in the command line reference and in the scripting guide do what the pages say."""

from __future__ import annotations

import pytest

from manual_pages import run_pages


@pytest.mark.limit(300)
def test_command_line() -> None:
    """A whole deployment with the command line tools: set-up, adding a node, removing two nodes, and plugins"""
    output = run_pages({"docs/reference/command-line.md": {}, "docs/operate/scripting.md": {}})
    for expected in ("to 1 queue:\n  orders", "nothing would change", "has left the cluster", "rabbitmq_federation\nrabbitmq_shovel\n"):
        assert expected in output, f"{expected!r} is missing in:\n{output}"
