"""The commands on the pages about links and monitoring do what the pages say."""

from __future__ import annotations

import kit
from manual_pages import run_pages, start_cluster


@kit.limit(240)
def test_monitoring_and_links() -> None:
    """Health checks, metrics, shovels and federation"""
    pages = ["docs/operate/monitoring.md", "docs/operate/links.md"]
    run_pages({page: {} for page in pages}, {pages[0]: start_cluster()})


@kit.limit(240)
def test_two_sites() -> None:
    """Two linked clusters on one machine"""
    run_pages({"docs/operate/two-sites.md": {"--dedup ": "--dedup --rounds 1 "}})
