"""The commands on the pages about the HTTP API and logging do what the pages say."""

from __future__ import annotations

import pytest

from manual_pages import run_pages, start_cluster


@pytest.mark.limit(120)
def test_api_and_log() -> None:
    """Listing queues and cluster events, pausing a queue, and reading the log"""
    pages = ["docs/reference/http-api.md", "docs/operate/logging.md"]
    said = run_pages({page: {} for page in pages}, {pages[0]: start_cluster()})
    for expected in ('"name":"orders"', '"kind":"started"', "Z INFO  "):
        assert expected in said, f"{expected} is not in the output:\n{said[-3000:]}"
