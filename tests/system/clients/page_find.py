#!/usr/bin/python3
"""The browser's part of test_page_find.py, test_send_back.py, test_cancellation.py and test_schedules.py: `page_find.py BASE_URL TOUR`."""

import pathlib
import tempfile

from selenium.webdriver.common.by import By
from selenium.webdriver.support.select import Select

from page_views import PHONE, run, texts

# Makes a search long: each request asks the broker for one message, and waits until the test releases it.
HOLD_REQUESTS = """
    window.realFetch = fetch;
    window.fetch = async (url, options) => {
        if (!url.endsWith("/peek")) return realFetch(url, options);
        await new Promise(resolve => (window.release = resolve));
        return realFetch(url, {...options, body: JSON.stringify({...JSON.parse(options.body), count: 1})});
    };"""


def use(tour, selector, action):
    tour.on(selector, lambda: tour.browser.find_element(By.CSS_SELECTOR, selector), action)


def search(tour, value="", **choices):
    for name, choice in choices.items():
        use(tour, f".search [name={name}]", lambda field, choice=choice: Select(field).select_by_value(choice))
    use(tour, ".search [name=value]", lambda field: (field.clear(), field.send_keys(value + "\n")))


def expect(tour, selector, expected):
    tour.until(f"{expected} in {selector}", lambda: texts(tour, selector) == expected)


def events(tour):
    return tour.browser.execute_script("return [...document.querySelectorAll('.timeline li')].map(item => item.dataset.event)")


def check_phone(tour):
    tour.look(**PHONE)
    assert tour.browser.execute_script("return document.documentElement.scrollWidth") <= PHONE["width"]
    tour.look()


def order(tour):
    tour.look()
    tour.go("queue/%2F/orders.dead", "Queue orders.dead")
    search(tour)
    tour.shows("Found 3.")
    if tour.pictures:
        use(tour, ".search", lambda panel: panel.screenshot(f"{tour.pictures}/browse.png"))
    tour.look(height=1185)
    tour.go("find", "Find a message")
    search(tour, " 4711 ")
    tour.shows("Found 1.", '"order": 4711', "Dead-letter history", "Not traced: invoices.", "warehouse")
    history = [event for event in events(tour) if event != "forwarded"]
    assert history == ["published", "delivered", "requeued", "delivered", "rejected", "dead_lettered", "arrived"], history
    tour.browser.execute_script("document.querySelector('h1').id = 'before-refresh'")
    expect(tour, "#before-refresh", [])
    tour.shows('"order": 4711', "History of 4711")
    tour.picture("find")
    check_phone(tour)
    tour.press("Send back to orders")
    tour.shows("Message moved to orders.")
    tour.until("the move in the timeline", lambda: "moved" in events(tour))


def send_back(tour):
    tour.go("queue/%2F/dead", "Queue dead")
    search(tour, "poison")
    tour.shows("Found 1.")
    tour.press("Replace body")
    use(tour, ".found textarea", lambda field: (field.clear(), field.send_keys("cured")))
    tour.press("Save new body")
    tour.shows("Body replaced.")
    form = tour.fold_out("Send dead letters back")
    for name, value in ("value", "m"), ("rate", "5"):
        form.find_element(By.NAME, name).send_keys(value)
    use(tour, "[data-live^='Send dead'] .send button", tour.click)
    tour.until("the question", tour.agree)
    tour.shows("Messages moved: ")
    tour.press("Stop")
    tour.shows("Stopped.")
    tour.press("Continue")
    tour.shows("Messages moved: 30.", "Not dead letters, and left here: 1.")


def delayed(tour):
    tour.go("find", "Find a message")
    for by, value, label, outcome in ("due", "90", "Send now", "sent"), ("schedule_key", "tomorrow", "Delete message", "deleted"):
        search(tour, value, by=by)
        tour.shows("Found 1.", label)
        tour.press(label)
        tour.shows(f"Message {outcome}.")


def schedules(tour):
    tour.go("find", "Find a message")
    search(tour, by="schedules")
    tour.shows("Found 1.", "report", "0 6 1 1 * Europe/Berlin")
    for label, outcome in ("Send now", "sent"), ("Delete schedule", "deleted"):
        tour.press(label)
        tour.shows(f"Message {outcome}.")


def stop_and_continue(tour):
    tour.browser.execute_script(HOLD_REQUESTS)
    search(tour)
    tour.browser.execute_script("release()")
    tour.shows("Found 1. Examined 1 of")
    tour.press("Stop")
    tour.browser.execute_script("window.fetch = realFetch; release()")
    tour.shows("Stopped.", "Found 2.")
    tour.press("Continue")
    tour.press("Show more")
    expect(tour, ".found summary .quiet", [f"job {number:02}" for number in range(30)])


def move_and_delete(tour):
    search(tour, "job 01", state="")
    for destination, reply in ("missing", "does not exist"), ("<u>odd</u>", "Message moved to <u>odd</u>."):
        use(tour, ".found button", tour.click)
        tour.browser.switch_to.alert.send_keys(destination)
        tour.browser.switch_to.alert.accept()
        tour.shows(reply)
    search(tour, "job 02")
    tour.press("Delete message")
    tour.shows("Message deleted.")


def download(tour, routing_key, body):
    with tempfile.TemporaryDirectory() as folder:
        tour.browser.execute_cdp_cmd("Browser.setDownloadBehavior", {"behavior": "allow", "downloadPath": folder})
        search(tour, routing_key, by="routing_key")
        tour.press("Download body")
        tour.until("the whole body", lambda: next(pathlib.Path(folder).glob("*.bin")).read_bytes() == body)


def browsing(tour):
    tour.go("queue/%2F/log", "Queue log")
    use(tour, ".search [name=offset]", lambda field: field.send_keys("28\n"))
    expect(tour, ".found .tag", ["offset 28", "offset 29"])
    tour.go("queue/%2F/jobs", "Queue jobs")
    stop_and_continue(tour)
    search(tour, state="unacked")
    tour.shows("held by guest", "<u>worker</u>")
    expect(tour, ".found button", ["Download body"])
    move_and_delete(tour)
    tour.go("find", "Find a message")
    search(tour, "<u>id</u>")
    tour.shows("History of <u>id</u>", "<u>body</u>", "Download body")
    assert events(tour) == ["published"] and not texts(tour, "u"), events(tour)
    for header, reply in ("customer", "Write the header as"), (f"customer = {2**53 + 1}", "Found 1."), (f"customer={2**53}", "Found 0."):
        search(tour, header, by="headers")
        tour.shows(reply)
    download(tour, "large", bytes(range(251)) * 20000)
    download(tour, "reminder", b"call back")
    tour.shows("Waits for exchange later", "Due at")
    tour.press("Log out")
    tour.log_in("reader", "reader")
    search(tour, "job 03", by="text")
    tour.shows("Found 1.", "Skipped in queue log: you have no read permission.")
    expect(tour, ".found button", ["Download body", "Delete message"])
    tour.go("queue/%2F/log", "Queue log")
    assert not texts(tour, ".search")


def cluster(tour):
    expect(tour, ".zone > .quiet", ["Zone east", "Zone office", "Zone west"])
    expect(tour, ".picture [data-level=bad] a", ["warren@node3", "factory"])
    tour.shows("witness, stores no messages\ndown", "with the meta group", "Outgoing shovels: 1")
    tour.look(height=462)
    assert tour.browser.execute_script("const nav = document.querySelector('nav'); return nav.scrollWidth <= nav.clientWidth")
    tour.picture("cluster")
    check_phone(tour)
    tour.go("queues", "Queues")
    expect(tour, "td[data-title=Type]", ["classic", "classic"])
    use(tour, "#vhost", lambda field: Select(field).select_by_visible_text("<u>a/b</u>"))
    expect(tour, "td[data-title=Name]", ["inbox"])
    tour.browser.refresh()
    for place in "queues", "exchanges", "connections", "channels":
        tour.go(place, place.title())
        tour.until(f"the {place} of one vhost", lambda: set(texts(tour, "td[data-title='Virtual host']")) == {"<u>a/b</u>"})
    tour.go("links", "Shovels and federation")
    tour.shows("No shovels.", "Links that no node runs", "policy typo", "the vhost has no upstream of this name")
    tour.browser.execute_script("localStorage.setItem('warren.vhost', 'deleted')")
    tour.browser.refresh()
    tour.shows("export")


if __name__ == "__main__":
    run({"order": order, "send_back": send_back, "delayed": delayed, "schedules": schedules, "browsing": browsing, "cluster": cluster})
