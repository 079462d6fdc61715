#!/usr/bin/python3
"""Looks at both sites of a pair in a real Chromium: `page_standby.py PRIMARY_URL STANDBY_URL [PICTURES]`."""

import re
import sys

from page_tour import Tour

TABS = {"connections": "Connections", "exchanges": "Exchanges", "queues": "Queues", "admin": "Users"}


def look_at_overview(tour: Tour, base: str, role: str, other: str) -> None:
    tour.base = base
    tour.browser.get(base + "/")
    tour.log_in("guest")
    tour.shows("Disaster recovery", f"{role}\nrole of this site", f"{other}\nother site", "healthy")
    tour.until("the RPO", lambda: re.search(r"\d\.\d s\nrecovery point", tour.text()))
    tour.picture(f"{role}-overview")


def main() -> None:
    primary, standby, *pictures = sys.argv[1:]
    tour = Tour(primary, pictures[0] if pictures else None)
    try:
        look_at_overview(tour, primary, "primary", "standby")
        assert "Role: " not in tour.text(), "a primary that serves has a banner"
        look_at_overview(tour, standby, "standby", "primary")
        for place, heading in TABS.items():
            tour.go(place, heading)
            tour.shows("Role: standby.")
            expected = {"Add / update a user", "Set permissions", "Edit", "Delete"} if place == "admin" else set()
            assert tour.actions() == expected, (place, tour.actions())
    finally:
        tour.browser.quit()


if __name__ == "__main__":
    main()
