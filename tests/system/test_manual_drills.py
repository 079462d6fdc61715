"""The commands on the manual's page about drills do what the page says."""

from __future__ import annotations

import pytest

from manual_pages import run_pages, start_cluster

PAGE = "docs/operate/drills.md"


@pytest.mark.limit(240)
def test_first_drill() -> None:
    """A user with the permissions of docs/operate/drills.md can run a drill, and the drill passes"""
    output = run_pages({PAGE: {}}, {PAGE: start_cluster()})
    assert "all promises kept" in output, f"the drill printed:\n{output[-3000:]}"
