#!/usr/bin/python3
"""A tour of the management page in a real Chromium, as an operator goes: `page_tour.py BASE_URL [FOLDER FOR SCREENSHOTS]`.

Prints "ok: STEP" for each step; the first that fails ends it with what the page showed and what the browser's console said.
"""

import contextlib
import errno
import pathlib
import re
import socket
import sys
import time

import seccomp
from selenium import webdriver
from selenium.common.exceptions import (ElementClickInterceptedException, ElementNotInteractableException, NoAlertPresentException,
                                        StaleElementReferenceException, UnexpectedAlertPresentException)
from selenium.webdriver.common.action_chains import ActionChains
from selenium.webdriver.chrome.service import Service
from selenium.webdriver.common.by import By
from selenium.webdriver.common.keys import Keys

WAIT = 90.0     # Only a failing test waits this long. A browser on a busy machine can take a minute for a step.
CHART_SECONDS = 100   # of traffic before the first picture, so that the charts have a history
REPORT = pathlib.Path(__file__).parent / "drill_report.json"   # of `ha/drill --json`
# Even without a window, Chromium renders its own address bar, which costs a second of CPU time for each start.
UNUSED_FEATURES = "WebUIOmniboxPopup,WebUIOmniboxAimPopup,InitialWebUI,PreloadTopChromeWebUI,SpareRendererForSitePerProcess"
# A refresh can replace the element by an equal one, on which the click counts too.
WATCH_CLICK = """
    const {tagName, textContent} = arguments[0];
    window.clickMissed = true;
    window.watchClick && document.removeEventListener("click", window.watchClick, true);
    window.watchClick = event => {
        if (event.target.closest(tagName)?.textContent === textContent) window.clickMissed = false;
        window.clicked = event.target.closest(tagName);
    };
    document.addEventListener("click", window.watchClick, true);
"""


def hide_network_changes():
    """Denies netlink sockets to this process and its children.

    Chromium aborts all requests with ERR_NETWORK_CHANGED, even those on loopback, when netlink reports a new or removed address.
    Tests that run at the same time add and remove addresses for their network namespaces."""
    rules = seccomp.SyscallFilter(seccomp.ALLOW)
    rules.add_rule(seccomp.ERRNO(errno.EAFNOSUPPORT), "socket", seccomp.Arg(0, seccomp.EQ, socket.AF_NETLINK))
    rules.load()


class Tour:
    def __init__(self, base, pictures):
        hide_network_changes()
        options = webdriver.ChromeOptions()
        for option in ("--headless=new", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--window-size=1360,900",
                       "--disable-background-networking", "--disable-component-update", "--disable-sync", "--no-first-run",
                       "--disable-quic", "--hide-scrollbars", f"--disable-features={UNUSED_FEATURES}"):
            options.add_argument(option)
        options.set_capability("goog:loggingPrefs", {"browser": "ALL"})
        options.set_capability("unhandledPromptBehavior", "ignore")   # A question can appear at any moment after a click.
        options.add_argument("--no-proxy-server")
        self.browser = webdriver.Chrome(options=options, service=Service("/usr/bin/chromedriver"))
        self.base, self.pictures = base, pictures

    def text(self):
        """The visible text. Selenium's own `text` computes the same in JavaScript, many times more slowly."""
        lines = self.browser.execute_script("return document.body.innerText").splitlines()
        return "\n".join(" ".join(line.split()) for line in lines if line.strip())

    def labelled(self, tag, label):
        """The first visible element with this tag and text."""
        candidates = self.browser.execute_script(
            "return [...document.querySelectorAll(arguments[0])].filter(e => e.innerText.includes(arguments[1]))", tag, label)
        return next(element for element in candidates if element.text == label)

    def until(self, what, question):
        end = time.monotonic() + WAIT
        while time.monotonic() < end:
            try:
                if answer := question():
                    return answer
            except Exception as error:  # pylint: disable=broad-except  (the page is drawn anew while it is looked at)
                last = error
            time.sleep(0.2)
        console = [entry["message"] for entry in self.browser.get_log("browser")]
        raise AssertionError(f"the page never showed: {what}; the browser's console has {console[-5:]}")

    def on(self, what, find, act):
        """Finds and acts. When the page was drawn anew in between, the element is not of the page any more and nothing was
        done: then it is looked for again."""
        end = time.monotonic() + 2 * WAIT
        while time.monotonic() < end:
            element = self.until(what, find)
            with contextlib.suppress(StaleElementReferenceException, ElementNotInteractableException, ElementClickInterceptedException):
                act(element)
                return element
        raise AssertionError(f"the page never accepted input on: {what}")

    def click(self, element):
        """Clicks with the mouse, as an action for `on`. A refresh can move the element while the mouse is on its way."""
        self.browser.execute_script(WATCH_CLICK, element)
        element.click()
        with contextlib.suppress(NoAlertPresentException):
            self.browser.switch_to.alert
            return
        with contextlib.suppress(UnexpectedAlertPresentException):
            if self.browser.execute_script("return window.clickMissed"):
                raise ElementNotInteractableException("the click missed the element")

    def agree(self):
        """Says yes to the question, if the page asks one now. Returns True if it did."""
        with contextlib.suppress(NoAlertPresentException):
            self.browser.switch_to.alert.accept()
            return True
        return False

    def shows(self, *words):
        for word in words:
            self.until(word, lambda word=word: word in self.text())

    def go(self, place, heading):
        self.browser.get(f"{self.base}/#/{place}")
        self.until(f"the heading {heading}", lambda: self.browser.find_element(By.TAG_NAME, "h1").text == heading)

    def picture(self, name):
        if self.pictures:
            self.browser.execute_script("scrollTo(0, 0)")
            self.browser.save_screenshot(str(pathlib.Path(self.pictures) / f"{name}.png"))

    def look(self, *, width=1360, height=900, dark=False):
        """The reader's screen and taste."""
        self.browser.execute_cdp_cmd("Emulation.setDeviceMetricsOverride",
                                     {"width": width, "height": height, "deviceScaleFactor": 1, "mobile": width < 700})
        self.browser.execute_cdp_cmd("Emulation.setEmulatedMedia",
                                     {"features": [{"name": "prefers-color-scheme", "value": "dark" if dark else "light"}]})

    def press(self, word):
        """Presses a button and says yes to its question."""
        self.on(word, lambda: self.labelled("button", word), self.click)
        self.until(f"the question or the end of {word}",
                   lambda: self.agree() or self.browser.execute_script("return !window.clicked?.disabled"))

    def focused(self):
        """What a screen reader says of the moment that a chart shows."""
        return self.browser.execute_script("return document.activeElement.ariaValueText")

    def key(self, key):
        ActionChains(self.browser).send_keys(key).perform()
        return self.focused()

    def refreshed(self):
        told = self.foot()
        self.until("a refresh", lambda: self.foot() != told)

    def fold_out(self, title):
        """Opens a form and returns it. A refresh replaces a closed form, but keeps an open one."""
        self.on(title, lambda: self.labelled("summary", title), self.click)
        return self.until(f"{title}, open", lambda: self.labelled("summary", title).find_element(By.XPATH, "parent::details[@open]"))

    def fill(self, title, **values):
        """Opens a form, types, sends; gives what the page said about it."""
        form = self.fold_out(title)
        for name, value in values.items():
            field = form.find_element(By.NAME, name)
            if field.tag_name != "select":
                field.clear()
            field.send_keys(value)
        self.on(f"the button of {title}", lambda: form.find_element(By.CSS_SELECTOR, ".send button"), self.click)
        answer = ".said, .transfer [role=status]"
        return self.until(f"an answer to {title}", lambda: not self.agree() and form.find_element(By.CSS_SELECTOR, answer).text)

    def hold(self, word):
        """Puts the mouse on a button and holds it there. True when it is held: the page may have been drawn anew while the mouse
        was on its way, and what it had been sent to is elsewhere now."""
        self.on(word, lambda: self.labelled("button", word),
                lambda button: ActionChains(self.browser).click_and_hold(button).perform())
        if any(button.text == word for button in self.browser.find_elements(By.CSS_SELECTOR, "button:active")):
            return True
        ActionChains(self.browser).release().perform()
        return False

    def press_long(self, word):
        """Holds a button while the page is refreshed around it."""
        self.until(f"{word}, held", lambda: self.hold(word))
        for _ in range(2):      # the first one may have begun before
            told = self.foot()
            self.until("a refresh", lambda told=told: self.foot() != told)
        ActionChains(self.browser).release().perform()
        self.until("a question", lambda: self.browser.switch_to.alert).accept()

    def foot(self):
        return self.browser.find_element(By.ID, "foot").text

    def unfold_banner(self):
        self.on("the banner", lambda: self.browser.find_element(By.CSS_SELECTOR, "#banner .worst"), self.click)

    def actions(self):
        """Returns the titles of the forms and buttons that the view offers, without those for paging, sorting and charts."""
        selector = "main :is([data-keep] > summary, button[type=button]:not(.sorts, [aria-pressed], :disabled), input[type=file])"
        return set(self.browser.execute_script("return [...document.querySelectorAll(arguments[0])].map(e => e.textContent)", selector))

    def log_in(self, password, user="guest"):
        self.until("the form to log in", lambda: self.browser.find_element(By.ID, "login"))
        for name, value in (("user", user), ("password", password)):
            field = self.browser.find_element(By.NAME, name)
            field.clear()
            field.send_keys(value)
        self.browser.find_element(By.CSS_SELECTOR, "#login button").click()


def step_log_in(tour):
    tour.browser.get(tour.base + "/")
    tour.log_in("wrong")
    tour.shows("Login failed")
    tour.log_in("guest")
    tour.shows("Overview", "Nodes", "Queued messages")


def step_overview(tour):
    tour.go("overview", "Overview")
    tour.shows("running", "connections", "queues")
    # Someone publishes all the while: the rate must get from the nodes to the chart.
    tour.until("a rate of publishes", lambda: re.search(r"publish [1-9]", tour.text()))
    if tour.pictures:
        time.sleep(CHART_SECONDS)
        tour.look(height=1190)
        tour.picture("overview")
        tour.look()


def step_blame(tour):
    """Which queue: "audit" only grows, and nobody consumes it."""
    tour.go("overview", "Overview")
    tour.shows("Queues with a backlog", "audit", "no consumers", "Busiest connections", "shop")
    tour.shows("Placement", "Traffic as leader", "Raft group")


def step_charts(tour):
    """Other times; and by keys alone, which a refresh does not interrupt."""
    tour.go("overview", "Overview")
    for name in ("1 day", "10 minutes"):
        tour.press(name)
        tour.until(f"charts of {name}", lambda name=name: tour.browser.find_element(By.CSS_SELECTOR, "[aria-pressed=true]").text == name)
    tour.until("a chart with samples, in focus", lambda: tour.browser.execute_script(
        "const plot = document.querySelector('.plot'); plot.focus(); return plot.ariaValueMax >= 2"))
    first, second = tour.key(Keys.HOME), tour.key(Keys.ARROW_RIGHT)
    assert re.match(r"\d\d:\d\d:\d\d: ready [\d,]+, unacked [\d,]+$", first) and first != second, (first, second)
    tour.refreshed()
    assert tour.focused() == second, (tour.focused(), second)
    tour.key(Keys.ESCAPE)


def step_node(tour):
    """A node of its own, that is not the one that answers: its log, a drain, and back."""
    tour.go("overview", "Overview")
    tour.on("the second node", lambda: tour.browser.find_element(By.CSS_SELECTOR, "td.name a[href*=node2]"), tour.click)
    tour.shows("Replica moves", "Cluster member", "serves_clients")
    tour.press("Drain")
    tour.shows("Drained for maintenance", "Revive")
    tour.press("Revive")
    tour.shows("Cluster member", "Recent events")
    tour.picture("node")


def step_phone(tour):
    """On a telephone nothing is wider than the screen; in the dark the ground is dark."""
    tour.look(width=390, height=844)
    for place, heading in (("overview", "Overview"), ("connections", "Connections"), ("channels", "Channels"), ("exchanges", "Exchanges"),
                           ("queues", "Queues"), ("queue/%2F/tour", "Queue tour"), ("links", "Shovels and federation"), ("admin/users", "Users")):
        tour.go(place, heading)
        width = tour.browser.execute_script("return document.documentElement.scrollWidth")
        assert width <= 390, f"{heading} is {width} pixels wide"
        if place == "overview":
            tour.picture("overview-phone")
    tour.look(dark=True)
    tour.go("overview", "Overview")
    ground = tour.browser.execute_script("return getComputedStyle(document.body).backgroundColor")
    assert max(map(int, re.findall(r"\d+", ground)[:3])) < 64, ground
    tour.picture("overview-dark")
    tour.look()


def step_queue(tour):
    tour.go("queues", "Queues")
    answer = tour.fill("Add a new queue", name="tour", arguments="x-max-length=100")
    assert "tour" in answer, answer
    tour.go("queues", "Queues")
    tour.shows("tour", "max-length")
    tour.look(height=344)
    tour.picture("queues")
    tour.look()
    tour.go("queue/%2F/tour", "Queue tour")
    answer = tour.fill("Publish message", payload="<b>hello</b> from the page")   # the routing key is the queue's name
    assert answer == "Message published.", answer
    tour.shows("Replicas", "leader")


def step_get(tour):
    tour.browser.get("about:blank")
    tour.go("queue/%2F/tour", "Queue tour")
    got = tour.fill("Get messages")
    assert "<b>hello</b> from the page" in got, got
    assert not tour.browser.find_elements(By.CSS_SELECTOR, ".said b"), "a payload became a part of the page"
    if tour.pictures:
        tour.go("queue/%2F/orders", "Queue orders")
        tour.picture("queue")


def step_exchange(tour):
    tour.go("exchanges", "Exchanges")
    tour.shows("amq.topic")
    assert "tourists" in tour.fill("Add a new exchange", name="tourists", type="fanout")
    tour.go("exchange/%2F/tourists", "Exchange tourists")
    assert "Binding added" in tour.fill("Add a binding from this exchange", to="tour", key="")
    tour.browser.get("about:blank")
    tour.go("exchange/%2F/tourists", "Exchange tourists")
    tour.shows("tour (queue)")


def step_connections(tour):
    tour.go("connections", "Connections")
    tour.shows("guest", "AMQP 0-9-1")
    tour.on("a connection", lambda: tour.browser.find_element(By.CSS_SELECTOR, "td.name a"), tour.click)
    tour.shows("Client properties", "Force close")
    tour.go("channels", "Channels")
    tour.shows("Unacked")


def step_admin(tour):
    for part, heading in (("users", "Users"), ("vhosts", "Virtual hosts"), ("policies", "Policies"), ("limits", "Limits"), ("cluster", "Cluster")):
        tour.go(f"admin/{part}", heading)
    tour.go("admin/users", "Users")
    assert "Saved user tourist" in tour.fill("Add / update a user", name="tourist", password="secret", tags="monitoring")
    tour.go("admin/vhosts", "Virtual hosts")
    tour.go("admin/users", "Users")
    tour.shows("tourist", "monitoring")
    tour.go("admin/policies", "Policies")
    assert "Saved policy short" in tour.fill("Add / update a policy", name="short", pattern="^tour$", definition="max-length=50")
    tour.go("queue/%2F/tour", "Queue tour")
    tour.shows("policy short")
    tour.go("admin/audit", "Audit trail")
    tour.shows("user.created", "tourist", "policy.set", "127.0.0.1")


def step_drills(tour):
    """A report is kept for all, with its charts; what it says is text."""
    tour.go("drills", "Drills")
    tour.on("the upload field", lambda: tour.browser.find_element(By.CSS_SELECTOR, "input[type=file]"),
            lambda field: field.send_keys(str(REPORT)))
    tour.shows("Monthly drill", "<b>shop</b>", "Promises", "duplicated unflagged", "Confirms per second")
    tour.picture("drill")
    tour.press("Delete this report")
    tour.shows("No drill reports")


def step_links(tour):
    tour.go("links", "Shovels and federation")
    tour.shows("Shovels", "Federation")


def step_delete(tour):
    tour.go("queue/%2F/tour", "Queue tour")
    tour.press_long("Delete this queue")
    tour.until("the list without the queue", lambda: tour.browser.find_element(By.TAG_NAME, "h1").text == "Queues"
               and "tour" not in tour.browser.find_element(By.TAG_NAME, "main").text)


def step_node_down(tour):
    """The caller has killed a node before; the banner must say so."""
    tour.go("overview", "Overview")
    tour.shows("is down", "went down")
    tour.picture("overview-node-down")


STEPS = {"log in": step_log_in, "overview": step_overview, "blame": step_blame, "charts": step_charts,
         "node": step_node, "queue": step_queue, "get": step_get, "phone": step_phone, "exchange": step_exchange,
         "connections": step_connections, "admin": step_admin, "links": step_links, "drills": step_drills, "delete": step_delete}


def main():
    base, pictures = sys.argv[1], sys.argv[2] if len(sys.argv) > 2 else None
    tour = Tour(base, pictures)
    try:
        for name, step in STEPS.items():
            step(tour)
            print(f"ok: {name}", flush=True)
        print("kill a node now", flush=True)
        sys.stdin.readline()
        step_node_down(tour)
        print("ok: node down", flush=True)
        complaints = [entry for entry in tour.browser.get_log("browser") if entry["level"] == "SEVERE" and "401" not in entry["message"]]
        assert not complaints, complaints
    except BaseException:
        print(tour.text(), file=sys.stderr)
        for entry in tour.browser.get_log("browser"):
            print(entry, file=sys.stderr)
        raise
    finally:
        tour.browser.quit()


if __name__ == "__main__":
    main()
