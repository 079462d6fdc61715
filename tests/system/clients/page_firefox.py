#!/usr/bin/python3
"""The main paths and the checks of every screen, in Firefox: `page_firefox.py BASE_URL GECKODRIVER [--thorough]`."""

import os
import sys

from selenium import webdriver
from selenium.webdriver.firefox.service import Service

from page_state import check_screens
from page_tour import STEPS, Tour

# The others need the tour's traffic, or Chromium's emulation of devices.
MAIN_PATHS = ["node", "queue", "get", "exchange", "connections", "admin", "links", "delete"]


class FirefoxTour(Tour):
    def __init__(self, base, driver):
        options = webdriver.FirefoxOptions()
        options.binary_location = "/usr/bin/firefox-esr"
        options.add_argument("-headless")
        options.set_preference("network.dns.disabled", True)    # Firefox must reach nothing but the node.
        options.set_preference("network.proxy.type", 0)
        options.set_preference("network.notify.changed", False)     # Other tests add and remove addresses.
        self.browser = webdriver.Firefox(options=options, service=Service(driver, log_path=os.devnull))
        self.browser.get_log = lambda kind: []      # Only Chromium's driver has the console.
        self.base, self.pictures = base, None
        self.look()

    def look(self, *, width=1360, height=900, dark=False):
        self.browser.set_window_size(width, height)

    def hold(self, word):
        """Firefox's driver does not scroll to the target of the mouse."""
        self.browser.execute_script("arguments[0].scrollIntoView({block: 'center'})", self.labelled("button", word))
        return super().hold(word)


def main():
    tour = FirefoxTour(*sys.argv[1:3])
    try:
        STEPS["log in"](tour)
        check_screens(tour)
        for name in MAIN_PATHS:
            STEPS[name](tour)
    except BaseException:
        print(tour.text()[:2500], file=sys.stderr)
        raise
    finally:
        tour.browser.quit()


if __name__ == "__main__":
    main()
