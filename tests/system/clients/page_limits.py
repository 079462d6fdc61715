#!/usr/bin/python3
"""The browser's part of test_delivery_limits.py."""

from page_tour import Tour
from page_views import run


def limits(tour: Tour) -> None:
    tour.browser.get(tour.base + "/#/queues")
    tour.shows("limited by delivery-rate", "limited by max-unacked", "match no free consumer's selector")
    tour.browser.get(tour.base + "/#/queue/%2F/rate")
    tour.shows("Storage quota of the virtual host", "limited by delivery-rate; publishers blocked by the storage quota")


if __name__ == "__main__":
    run({"limits": limits})
