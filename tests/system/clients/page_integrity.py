#!/usr/bin/python3
"""Starts a scrubbing pass from the page of a damaged node, in a real Chromium: `page_integrity.py BASE_URL NODE [PICTURES]`."""

import sys
import urllib.parse

from selenium.webdriver.common.by import By

from page_tour import Tour


def main() -> None:
    base, node, *pictures = sys.argv[1:]
    tour = Tour(base, pictures[0] if pictures else None)
    try:
        tour.browser.get(tour.base + "/")
        tour.log_in("guest")
        tour.shows("Last scrub", "none yet")
        tour.go(f"node/{urllib.parse.quote(node)}", f"Node {node}")
        tour.shows("Data integrity", "none yet")
        tour.on("the button", lambda: tour.browser.find_element(By.XPATH, "//button[text()='Scrub now']"), tour.click)
        tour.unfold_banner()
        tour.shows(node, "no replica has a good copy", "warrenctl recover", "Replicas without a good copy", " s ago")
        tour.look(height=1300)
        tour.picture("integrity-node")
        tour.go("overview", "Overview")
        tour.shows("1 damaged file", " s ago")
        tour.picture("integrity-overview")
    finally:
        tour.browser.quit()


if __name__ == "__main__":
    main()
