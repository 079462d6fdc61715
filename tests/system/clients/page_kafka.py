#!/usr/bin/python3
"""The browser's part of test_kafka_management.py: `page_kafka.py BASE_URL kafka`."""

from typing import Any

from selenium.webdriver.common.by import By

from page_views import PHONE, run


def kafka(tour: Any) -> None:
    tour.go("kafka", "Kafka consumer groups")
    tour.shows("billing / Stable 1 7 orders", '<b>old "é"/1</b> / Empty 0 9 orders')
    tour.picture("kafka-groups")
    tour.on("the idle group", lambda: tour.browser.find_element(By.PARTIAL_LINK_TEXT, "<b>old"), tour.click)
    tour.shows("No members.")
    tour.press("Delete group")
    tour.shows("1 of 1 items")
    tour.go("kafka/%2F/billing", "Kafka consumer group billing")
    tour.shows("orders: 0, 1", "orders 0 4 10 6 worker")
    tour.picture("kafka-group")
    tour.look(**PHONE)
    tour.picture("kafka-group-phone")
    assert tour.browser.execute_script("return document.documentElement.scrollWidth") <= PHONE["width"]


if __name__ == "__main__":
    run({"kafka": kafka})
