#!/usr/bin/python3
"""Follows a problem to the manual and searches there, in a real Chromium: `page_manual.py NODE_URL`. One node must be down."""

import sys

from page_tour import Tour
from selenium.webdriver.common.by import By
from selenium.webdriver.common.keys import Keys


def main() -> None:
    tour = Tour(sys.argv[1], None)
    browser = tour.browser
    try:
        browser.get(tour.base + "/")
        tour.log_in("guest")
        tour.shows("is down")
        browser.get(tour.until("the link", lambda: browser.find_element(By.LINK_TEXT, "Manual").get_attribute("href")))
        assert browser.find_element(By.CSS_SELECTOR, ":target").text == "Replace a failed server"
        browser.find_element(By.NAME, "q").send_keys("witness degraded", Keys.ENTER)
        tour.on("a result", lambda: browser.find_element(By.CSS_SELECTOR, "main a[href$='witness.html#degraded-mode']"), tour.click)
        tour.until("the section", lambda: browser.find_element(By.CSS_SELECTOR, ":target").text == "Degraded mode")
        for width in 1360, 390:
            tour.look(width=width)
            for name in "operate/layouts", "tutorial", "reference/configuration":
                browser.get(f"{tour.base}/manual/{name}.html")
                assert browser.execute_script("return [...document.images].every(image => image.naturalWidth)"), name
                assert browser.execute_script("return document.documentElement.scrollWidth") <= width, name
        complaints = [entry for entry in browser.get_log("browser") if entry["level"] == "SEVERE" and "/api/" not in entry["message"]]
        assert not complaints, complaints
    finally:
        browser.quit()


if __name__ == "__main__":
    main()
