"""The commands on the pages in docs/use do what the pages say."""

from __future__ import annotations

import kit
from manual_pages import run_pages, start_cluster


@kit.limit(240)
def test_features() -> None:
    """Deduplication, queues and streams"""
    pages = ["docs/use/deduplication.md", "docs/use/queues.md", "docs/use/streams.md"]
    said = run_pages({page: {} for page in pages}, {pages[0]: start_cluster()})
    kit.check("\n3 messages\n" in said, f"duplicates were not dropped:\n{said}")


@kit.limit(240)
def test_recipes() -> None:
    """docs/use/recipes.md: each recipe does what it promises"""
    said = run_pages({"docs/use/recipes.md": {}})
    for promise in ("order 1 is cancelled", "first: ann 1", "second: bob 1", "attempt 4", "to nobody is put aside: delivery_limit",
                    "9 lamps are left", "the helper did 30 jobs, and 100 stay at home"):
        kit.check(f"\n{promise}\n" in said, f"{promise!r} was not said:\n{said}")
