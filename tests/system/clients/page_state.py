#!/usr/bin/python3
"""The browser's part of test_page_state.py: `page_state.py PROXY_URL every_screen NODE_URL [--thorough]`.

The screens are found by following the page's links, so a new one is checked without a change here. For a fault, the script
prints a line and waits for one."""

import os
import pathlib
import re
import sys

from selenium.webdriver.common.by import By
from selenium.webdriver.common.keys import Keys
from selenium.webdriver.support.select import Select

from page_views import PHONE, run, texts

# Without it, screens with the same controls share the checks of those controls, and only two screens are reloaded.
THOROUGH = "--thorough" in sys.argv
CONTROLS = """return [...document.querySelectorAll("main :is(.tools, .search) input"), document.querySelector("th .sorts")]
    .map(e => e?.name).join() + /Page 1 of [2-9]/.test(document.querySelector("main").textContent)"""
# Calls back once the page has built its view again after ACTION.
REDRAWN = """
    const done = arguments[arguments.length - 1], before = document.querySelector("main h1");
    ACTION;
    const isNew = () => ![null, before].includes(document.querySelector("main h1"));
    const poll = () => (isNew() && !document.querySelector("main").textContent.includes("Loading…") ? done() : setTimeout(poll, 10));
    poll();"""
REFRESH = "document.dispatchEvent(new Event('visibilitychange'))"     # It does what the timer does.
LINKS = "return [...document.querySelectorAll('a[href^=\"#/\"]')].map(a => [a.hash, Boolean(a.closest('nav, aside'))])"
PLACE = """
    const all = selector => [...document.querySelectorAll(selector)];
    return {fields: all("#vhost, main .tools :is(input, select), .search form :is(input, select)").map(e => [e.value, e.checked]),
            order: all("th[aria-sort]").map(e => e.textContent),
            tools: all("main .tools").map(e => e.textContent.match(/Page \\d+/)?.[0]),
            rows: all("main tbody").map(e => e.rows.length), found: all(".found").length};"""
# Refuses every list but that of the header.
FORBID_LISTS = """
    window.realFetch ??= fetch;
    window.fetch = async (url, options) => {
        const response = await realFetch(url, options), json = await response.clone().json().catch(() => null);
        const isList = options.method === "GET" && Array.isArray(json?.items ?? json) && url !== "api/vhosts?columns=name";
        return isList ? new Response("", {status: 401}) : response;
    };"""
BROKEN_WORDS = """
    const broken = [], range = new Range(), walker = document.createTreeWalker(document.querySelector("main"), NodeFilter.SHOW_TEXT);
    while (walker.nextNode())
        for (const {0: word, index} of walker.currentNode.data.matchAll(/[A-Za-z]{2,16}/g)) {
            range.setStart(walker.currentNode, index);
            range.setEnd(walker.currentNode, index + word.length);
            if (new Set([...range.getClientRects()].filter(box => box.width).map(box => Math.round(box.top))).size > 1) broken.push(word);
        }
    return broken;"""


def script(tour, text, *arguments):
    return tour.browser.execute_script(text, *arguments)


def elements(tour, selector):
    return tour.browser.find_elements(By.CSS_SELECTOR, selector)


def use(tour, selector, action):
    tour.on(selector, lambda: elements(tour, selector)[0], action)


def redrawn(tour, action, *arguments):
    tour.browser.execute_async_script(REDRAWN.replace("ACTION", action), *arguments)


def visit(tour, address):
    redrawn(tour, "location.hash === arguments[0] ? dispatchEvent(new Event('hashchange')) : (location.hash = arguments[0])", address)


def fault(name):
    print(name, flush=True)
    sys.stdin.readline()


def screens_of(tour):
    """Opens each entry of a menu, and one object of each kind that a link leads to, and yields its address."""
    kinds, headings, pending = set(), set(), [("#/overview", True)]
    while pending:
        address, is_in_menu = pending.pop(0)
        parts = address.partition("?")[0].split("/")
        if (kind := tuple(parts) if is_in_menu or len(parts) == 2 else (parts[1], len(parts))) in kinds:
            continue
        kinds.add(kind)
        visit(tour, address)
        pending += script(tour, LINKS)
        if (heading := texts(tour, "h1")[0]) not in headings:     # A tab is also the first entry of its own menu.
            headings.add(heading)
            yield address
    names = {kind[0] for kind in kinds}
    assert names >= {"queue", "exchange", "connection", "channel", "node", "topic", "records", "drill"}, names


def check_cursor(tour):
    """A refresh replaces the rows around a field, and leaves the field as it is."""
    for at in range(len(elements(tour, "main .tools input[type=search], .search [name=value]"))):
        field = tour.until("a field with the cursor", lambda at=at: script(tour, """
            const field = document.querySelectorAll("main .tools input[type=search], .search [name=value]")[arguments[0]];
            field.focus();
            return field;""", at))
        field.send_keys("ab", Keys.LEFT)
        script(tour, "window.rows = [...document.querySelectorAll('main tr')].filter(row => !row.closest('[data-live]'))")
        redrawn(tour, REFRESH)
        state = "const e = document.activeElement; return [e === arguments[0], e.value, e.selectionStart, rows.some(r => r.isConnected)]"
        assert script(tour, state, field) == [True, "ab", 1, False]
        field.send_keys(Keys.DELETE, Keys.BACKSPACE)
        script(tour, "document.activeElement.blur()")


def settled_place(tour):
    redrawn(tour, "document.dispatchEvent(new Event('changed'))")
    tour.until("the end of the search", lambda: not elements(tour, ".search progress"))
    return script(tour, PLACE)


def check_place(tour):
    """The view is the same after a reload, and after going back to it."""
    initial = script(tour, PLACE)
    if order := texts(tour, "th[aria-sort]"):     # from check_phone()
        use(tour, "th[aria-sort] .sorts", tour.click)
        tour.until("the opposite order", lambda: texts(tour, "th[aria-sort]") not in ([], order))
    if elements(tour, "main input[type=search]"):
        text = {"from": "1", "filter": "e"}.get(script(tour, "return document.querySelector('main input[type=search]').name"), "#")
        script(tour, "window.heading = document.querySelector('h1')")
        use(tour, "main input[type=search]", lambda field: field.send_keys(text, Keys.ENTER))
        tour.until("the filtered list", lambda: script(tour, "return !heading.isConnected"))
    if script(tour, "return [...document.querySelectorAll('main button:enabled')].some(b => b.textContent === '▶')"):
        tour.press("▶")
        tour.shows("Page 2")
    if elements(tour, ".search"):
        use(tour, ".search [name=by]", lambda field: Select(field).select_by_value("text"))
        use(tour, ".search [name=value]", lambda field: field.send_keys("order", Keys.ENTER))
        tour.shows("Found ")
    if script(tour, PLACE) == initial:
        return
    place = settled_place(tour)
    if THOROUGH or texts(tour, "h1")[0] in ("Exchanges", "Find a message"):
        tour.browser.refresh()
        tour.until(f"{place} after a reload", lambda: script(tour, PLACE) == place)
    visit(tour, "#/drills")
    redrawn(tour, "history.back()")
    tour.until(f"{place} after going back", lambda: script(tour, PLACE) == place)


def claims_of_nothing(tour):
    return {text for text in texts(tour, "main p, main .tools .quiet, .plot .none") if re.match(r"No (?!access)|0 of 0", text)}


def check_forbidden_lists(tour):
    """A list that the user may not see does not look empty. An object's own lists, such as a queue's consumers, may."""
    own = claims_of_nothing(tour) if script(tour, "return location.hash.includes('%')") else set()
    script(tour, FORBID_LISTS)
    redrawn(tour, "document.dispatchEvent(new Event('changed'))")
    tour.until("no empty list", lambda: claims_of_nothing(tour) <= own)
    script(tour, "window.fetch = realFetch")


def is_marked_old(tour):
    return texts(tour, "header .state") == ["health unknown"] and texts(tour, "#old")[0].startswith("Old figures")


def check_failed_refresh(tour):
    heading = texts(tour, "h1")
    script(tour, "window.realFetch ??= fetch; window.fetch = async () => new Response('', {status: 503})")
    tour.until("the mark", lambda: is_marked_old(tour) or script(tour, REFRESH) or is_marked_old(tour))
    assert texts(tour, "h1") == heading
    redrawn(tour, "window.fetch = realFetch; document.dispatchEvent(new Event('changed'))")
    assert texts(tour, "#old") == [""]


def check_layout(tour):
    assert not script(tour, BROKEN_WORDS), script(tour, BROKEN_WORDS)
    assert script(tour, "return document.documentElement.scrollWidth <= document.documentElement.clientWidth"), "it is too wide"
    if folder := os.environ.get("WARREN_ALL_SCREENS"):
        name = re.sub(r"\W+", "-", script(tour, "return innerWidth + location.hash"))
        tour.browser.save_screenshot(str(pathlib.Path(folder) / f"{name}.png"))


def check_phone(tour):
    tour.look(**PHONE)
    check_layout(tour)
    if texts(tour, "h1") == ["Shovels and federation"]:     # Its tab is too far to the right for a phone.
        visit(tour, "#/links")
        assert script(tour, "return document.querySelector('nav [aria-current]').getBoundingClientRect().right <= innerWidth")
    if elements(tour, "th .sorts"):
        use(tour, ".order select", lambda field: Select(field).select_by_index(1))
        tour.until("an order", lambda: texts(tour, "th[aria-sort]") and elements(tour, ".order button")[0].is_displayed())
    tour.look()


def check_queue_lists(tour):
    visit(tour, "#/queues")
    assert "Growth" in texts(tour, "th") and "busy" in texts(tour, "td.name")
    use(tour, "[name=without_consumers]", tour.click)
    tour.until("only queues without consumers", lambda: {"busy", "a.orders"} & set(texts(tour, "td.name")) == {"a.orders"})
    visit(tour, "#/queue/%2F/a.dead?search.by=text")
    tour.until("the reason and the origin", lambda: texts(tour, ".found > summary .death") == ["expired in a.expiring"])
    use(tour, "#vhost", lambda field: Select(field).select_by_value("sales"))
    visit(tour, "#/overview")
    assert texts(tour, "td[data-title=Queue] a") == ["leads"] and "The totals cover all virtual hosts" in tour.text()
    visit(tour, "#/queues?vhost=*")
    assert script(tour, "return document.querySelector('#vhost').value") == ""
    script(tour, "localStorage.clear()")


def log_in_as(tour, user):
    script(tour, "sessionStorage.clear(); location.hash = '#/overview'")
    tour.browser.refresh()
    tour.log_in(user, user)
    tour.shows("Queues with a backlog")


def check_tenant(tour, screens):
    """The tenant has the vhost sales, so the objects of the administrator's screens are foreign."""
    log_in_as(tour, "tenant")
    foreign = [address for address in screens if re.match(r"#/(node|connection|channel)/|.*%2F", address)]
    for address in *(screens if THOROUGH else foreign), "#/queues?vhost=%2F":
        visit(tour, address)
        if address in foreign:
            assert texts(tour, "h1") in (["No access"], ["Not found"]) or elements(tour, "main p.bad"), (address, tour.text())
        check_layout(tour)
    assert texts(tour, "h1") == ["No access"]
    for address, words in (("#/links", "no permission"), ("#/admin/users", "requires the administrator tag"),
                           ("#/admin/vhosts/%2F", "No access"), ("#/admin/policies/%2F/long", "No access"),
                           *((address, "only your own") for address in ("#/connections", "#/channels", "#/mqtt", "#/admin/limits"))):
        visit(tour, address)
        assert words in tour.text(), address
    for address in "#/overview", "#/queues", "#/queue/sales/leads":
        visit(tour, address)
        assert not elements(tour, "a[href^='#/node/']") and "no permission" not in tour.text(), address
    log_in_as(tour, "newcomer")
    assert "no access to any virtual host" in tour.text()
    log_in_as(tour, "guest")


def check_outages(tour):
    visit(tour, "#/queues")
    tour.shows("healthy")
    fault("freeze")
    script(tour, REFRESH)
    tour.until("the mark", lambda: is_marked_old(tour))
    fault("thaw")
    tour.until("fresh figures", lambda: texts(tour, "#old") == [""])
    proxy = tour.browser.current_window_handle
    tour.browser.switch_to.new_window("tab")    # The proxy does not offer a node without a majority.
    tour.browser.get(sys.argv[3])
    tour.log_in("guest")
    tour.shows("Queues with a backlog")
    fault("lose the majority")
    tour.until("the mark", lambda: script(tour, REFRESH) or "no majority" in texts(tour, "#old")[0])
    figures = {"#/overview": ".card b", "#/queue/%2F/a.orders": ".card b", "#/queues?name=a.orders": "[data-title=Ready]",
               "#/admin/vhosts/sales": "[data-title=Ready]"}
    for (address, selector), expected in zip(figures.items(), ("11", "7", "7", "3")):
        visit(tour, address)
        assert texts(tour, selector)[0] == expected, (address, texts(tour, selector))
        assert "no majority" in texts(tour, "#old")[0] and texts(tour, "header .state") != ["healthy"]
    visit(tour, "#/overview")
    assert "ready 0" not in texts(tour, ".legend")[0]
    tour.browser.close()
    tour.browser.switch_to.window(proxy)
    fault("kill the last node")
    tour.until("the mark", lambda: script(tour, REFRESH) or is_marked_old(tour))


def check_screens(tour):
    tour.browser.set_script_timeout(90)
    screens, checked_controls = [], set()
    for address in screens_of(tour):
        screens.append(address)
        checks = [check_layout, check_forbidden_lists]
        if (controls := script(tour, CONTROLS)) not in checked_controls or THOROUGH:
            checks += [check_failed_refresh, check_cursor, check_phone, check_place]
        checked_controls.add(controls)
        for check in checks:
            try:
                check(tour)
            except Exception as error:
                raise AssertionError(f"{check.__name__} failed on {address}") from error
    check_queue_lists(tour)
    check_tenant(tour, screens)


def every_screen(tour):
    check_screens(tour)
    check_outages(tour)


if __name__ == "__main__":
    run({"every_screen": every_screen})
