#!/usr/bin/python3
"""The browser's part of test_page_views.py: `page_views.py BASE_URL messages|actions|outage|margin|stale|finding`."""

import json
import os
import sys

from selenium.webdriver.common.by import By

from page_tour import Tour

PHONE = {"width": 390, "height": 844}
BIND, PUBLISH, GET = "Add a binding to this queue", "Publish message", "Get messages"
PURGE, DELETE, MOVE = "Purge messages", "Delete this queue", "Move messages to another queue"
BIND_EXCHANGE = "Add a binding from this exchange"
ORDERS = ("queue/%2F/orders", "Queue orders")
OFFERS = {
    "guest": {
        ORDERS: {BIND, "Unbind", PUBLISH, GET, MOVE, "Send dead letters back", "Pause deliveries", "Pause publishes", PURGE, DELETE},
        ("queue/%2F/log", "Queue log"): {BIND, PUBLISH, GET, "Replay messages", "Pause publishes", DELETE},
        ("queue/%2F/private", "Queue private"): {PUBLISH, "Pause deliveries", "Pause publishes"},
        ("exchange/%2F/amq.topic", "Exchange amq.topic"): {BIND_EXCHANGE, "Unbind", PUBLISH},
        ("exchange/%2F/inner", "Exchange inner"): {BIND_EXCHANGE, "Delete this exchange"},
        ("node/warren%40node1", "Node warren@node1"): {"Scrub now"},
    },
    "reader": {
        ORDERS: {GET, PURGE},
        ("queue/%2F/log", "Queue log"): set(),
        ("exchange/%2F/amq.topic", "Exchange amq.topic"): set(),
        ("node/warren%40node1", "Node warren@node1"): set(),
        ("links", "Shovels and federation"): set(),
        ("admin", "Virtual hosts"): set(),
        **{(place, place.split("/")[-1].title()): set()
           for place in ("overview", "queues", "exchanges", "drills", "admin/policies", "admin/limits", "admin/cluster")},
    },
    "maker": {
        ("admin/policies", "Policies"): {"Add / update a policy"},
        ("queues", "Queues"): {"Add a new queue"},
        ("links", "Shovels and federation"): {"Add a new shovel"},
        ORDERS: {"Pause deliveries", "Pause publishes", DELETE},
    },
}


def texts(tour, selector):
    return tour.browser.execute_script("return [...document.querySelectorAll(arguments[0])].map(e => e.textContent)", selector)


def messages(tour):
    tour.go("queue/%2F/dead", "Queue dead")
    tour.fill(GET, count="5")
    tour.shows("This changes the queue.")
    tour.shows("9007199254740993", "urgent false", "2 (persistent)", "Dead-letter history", "orders rejected 1",
               "<b>name</b> <b>value</b>", 'x-death ["forged"]', "Only the first 50,000 bytes", "The body is empty.")
    order, binary, text, cut = texts(tour, ".message > pre")
    assert order == '{\n  "id": 12345678901234567890,\n  "price": 1.10,\n  "note": "<b>a, \\"b\\": {</b>",\n  "items": []\n}', order
    assert binary.split() == ["0000", "ff", "00", "41", "..A"], binary
    assert text == "{not JSON" and cut == "€" * 16666, (text, cut[:20])
    assert not texts(tour, ".message b"), "a message became a part of the page"
    for name, screen in ("message", {"height": 1100}), ("message-phone", {**PHONE, "height": 1400}):
        tour.look(**screen)
        assert tour.browser.execute_script("return document.documentElement.scrollWidth") <= screen.get("width", 1360)
        if tour.pictures:
            tour.browser.execute_script("document.querySelector('.message').scrollIntoView()")
            tour.browser.save_screenshot(f"{tour.pictures}/{name}.png")


def actions(tour):
    tour.shows("no consumers")
    backlog = texts(tour, "td[data-title=Queue]")
    assert backlog == ["orders"], backlog
    for user, views in OFFERS.items():
        if user != "guest":
            tour.press("Log out")
            tour.log_in(user, user)
            tour.shows("Log out")
        for view, expected in views.items():
            tour.go(*view)
            assert tour.actions() == expected, (user, view, tour.actions())


def outage(tour):
    tour.shows("2 problems", "+1 more")
    tour.go("node/warren%40node3", "Node warren@node3")
    assert "iB" in texts(tour, ".legend")[0], "the dead node has no chart"
    tour.picture("dead-node")
    tour.look(**PHONE)
    assert tour.browser.execute_script("return document.getElementById('banner').offsetHeight") < 45
    tour.picture("banner-phone")
    tour.unfold_banner()
    tour.shows("warren@node3 is down", "Upstream <b>far</b>: The link is not running")
    tour.picture("banner-phone-open")


def margin(tour):
    tour.shows("warren@node3 has a memory alarm", "the cluster has lost its margin")
    assert "Publishers are blocked" not in tour.text()


def finding(tour):
    found = json.loads(sys.argv[3])
    tour.shows("1 problem", "<b>pay/ments</b>", "redelivery loop")
    assert found["remedy"] not in tour.text(), "the folded banner is one line"
    tour.unfold_banner()
    tour.shows(found["cause"], found["remedy"])
    assert not texts(tour, "#banner b"), "a queue's name became markup"
    tour.picture("banner-finding")
    manual = tour.browser.find_element(By.CSS_SELECTOR, "#banner a[target]").get_attribute("href")
    tour.on("the link", lambda: tour.browser.find_element(By.LINK_TEXT, "Details"), tour.click)
    tour.until("the queue's view", lambda: "<b>pay/ments</b>" in texts(tour, "h1")[0])
    assert manual == f"{tour.base}/manual/{found['manual'].replace('.md', '.html')}", manual


def stale(tour):
    tour.shows("last known role", "unknown\nrecovery point", "may be out of date", "no majority", "Paired site", "RPO unknown")
    tour.picture("stale")


def run(scenarios):
    tour = Tour(sys.argv[1], os.environ.get("WARREN_PICTURES"))
    try:
        tour.browser.get(tour.base + "/")
        tour.log_in("guest")
        tour.shows("Queues with a backlog")
        scenarios[sys.argv[2]](tour)
    except BaseException:
        print(tour.text()[:2500], tour.browser.get_log("browser")[-3:], file=sys.stderr)
        raise
    finally:
        tour.browser.quit()


if __name__ == "__main__":
    run({"messages": messages, "actions": actions, "outage": outage, "margin": margin, "stale": stale, "finding": finding})
