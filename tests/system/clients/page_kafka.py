#!/usr/bin/python3
"""The browser's part of tests: `page_kafka.py BASE_URL kafka|degraded|transactions` and `page_kafka.py BASE_URL topics KAFKA_ADDRESS`."""

import pathlib
import sys
from typing import Any

from selenium.webdriver.common.by import By

from page_views import PHONE, run, texts

sys.path += [str(pathlib.Path(__file__).resolve().parents[1])]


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


def transactions(tour: Any) -> None:
    tour.go("transactions", "Open Kafka transactions")
    tour.shows("<b>stuck</b> /", "in-0, in-1, in-2")
    tour.picture("kafka-transactions")
    tour.press("Abort")
    tour.shows("0 of 0 items")


def look_at(tour: Any, name: str, height: int = 900) -> None:
    for suffix, screen in ("-phone", {**PHONE, "height": 2 * height}), ("", {"width": 1360, "height": height}):
        tour.look(**screen)
        assert tour.browser.execute_script("return document.documentElement.scrollWidth") <= screen["width"], name + suffix
        tour.picture(name + suffix)


def follow(tour: Any, link: str) -> None:
    tour.on(link, lambda: tour.labelled("a", link), tour.click)


def records(tour: Any) -> None:
    follow(tour, "Browse records")
    tour.shows("order 30", "49 2023-11-15 04:32:20.000 no key order 49")
    tour.press("◀ Older")
    tour.shows("order 10")
    tour.on("the position", lambda: tour.browser.find_element(By.NAME, "from"), lambda field: field.send_keys("2023-11-15 03:45\n"))
    tour.until("the records from that time", lambda: texts(tour, "td[data-title=Offset]")[0] == "2")
    tour.go("records/%2F/odd/0", "Records of odd, partition 0")
    tour.shows('<b>é</b> {"id":12345678901234567890}', "a: <i>1</i>", "a: hex ff", "none: null", "gone tombstone", "hex 00 01 fe",
               "no key empty", "text, the first 32.0 KiB of 58.6 KiB")
    tour.fold_out("40 headers")
    tour.shows("31: empty", "8 more")
    tour.fold_out("binary, 256 B")
    tour.shows("00f0 f0 f1")
    assert not texts(tour, ".records b, .records i"), "a record became a part of the page"
    look_at(tour, "kafka-records")
    tour.go("records/%2F/odd/7", "Records of odd, partition 7")
    tour.shows("has no partition 7")


def reset(tour: Any, address: str) -> None:
    from kafka_requests import Connection  # pylint: disable=import-outside-toplevel

    tour.go("kafka/%2F/reports", "Kafka consumer group reports")
    assert "101 of 101 items" in tour.fill("Reset offsets", to="latest")
    tour.press("▶")
    tour.shows("wide 100 – 0 0 first commit")
    tour.go("kafka/%2F/billing", "Kafka consumer group billing")
    preview = tour.fill("Reset offsets", to="2023-11-15 03:53")
    assert "would change the lag from 14 to 40" in preview, preview
    tour.shows("orders 0 40 10 40 reads 30 again 2023-11-15 03:53:20", "skips 4")
    look_at(tour, "kafka-reset", 1100)
    with Connection(address) as connection:
        member = connection.join("billing", "orders", [0])
        tour.press("Reset these offsets")
        tour.shows("Nothing was reset. The consumer group has members")
        assert connection.leave("billing", member) == 0
    tour.press("Reset these offsets")
    tour.shows("The offsets were reset to 2023-11-15 03:53:00", "orders 0 10 50 40")


def topics(tour: Any) -> None:
    tour.browser.execute_cdp_cmd("Emulation.setTimezoneOverride", {"timezoneId": "Asia/Kolkata"})
    tour.shows("Kafka consumer lag", "billing Empty 0 14")
    look_at(tour, "kafka-overview", 1200)
    tour.go("kafka", "Kafka consumer groups")
    follow(tour, "Topics")
    tour.shows("orders / 3 55", "wide / 101 0 0 B healthy")
    look_at(tour, "kafka-topics", 500)
    follow(tour, "wide")
    tour.shows("Page 1 of 2")
    tour.press("▶")
    tour.shows("wide-100")
    tour.go("topic/%2F/none", "Kafka topic none")
    tour.shows("It does not exist.")
    tour.go("topic/%2F/orders", "Kafka topic orders")
    tour.shows("billing Empty 0 14", "orders-0 0 50", "warren@node1 leader", "retention.bytes 1000000000 (954 MiB) topic")
    look_at(tour, "kafka-topic", 1100)
    records(tour)
    reset(tour, sys.argv[3])


def degraded(tour: Any) -> None:
    tour.go("topics", "Kafka topics")
    tour.shows("1 under-replicated")
    follow(tour, "prices")
    tour.shows("warren@node3 down", " in sync", " leader")
    look_at(tour, "kafka-degraded", 1100)
    follow(tour, "Browse records")
    tour.shows("1,500\nafter a gap of 1,460", "2,999\nafter a gap of 8")
    look_at(tour, "kafka-gaps", 1200)


if __name__ == "__main__":
    run({"kafka": kafka, "topics": topics, "degraded": degraded, "transactions": transactions})
