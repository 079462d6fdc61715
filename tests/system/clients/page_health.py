#!/usr/bin/python3
"""Prints what the page's header tells guest about the cluster's health, in a real Chromium: `page_health.py BASE_URL`.

Further arguments are CSS selectors, whose text is printed too."""

import sys

from selenium.webdriver.common.by import By

from page_tour import Tour


def main() -> None:
    tour = Tour(sys.argv[1], None)
    try:
        tour.browser.get(tour.base + "/")
        tour.log_in("guest")
        print(tour.until("the health", lambda: tour.browser.find_element(By.CSS_SELECTOR, "header .state").text))
        for selector in sys.argv[2:]:
            print(tour.browser.find_element(By.CSS_SELECTOR, selector).text)
    finally:
        tour.browser.quit()


if __name__ == "__main__":
    main()
