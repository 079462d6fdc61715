#!/usr/bin/python3
"""Checks all forms and buttons of the management page: `page_forms.py BASE_URL forms`. test_page_forms.py creates the objects.

The screens are found by following links. A new form fails here until it has its row in SAMPLES, and a new button until it
asks a question or is listed as harmless.
"""

import base64
import json
import re
import sys
import urllib.parse
import urllib.request

from selenium.webdriver.common.action_chains import ActionChains

from page_views import run

BIG = 1234567890123456789
TYPED = f"id={BIG}\nzip=01234\npair=a=b\nflag=true"
TYPED_VALUES = {"id": BIG, "zip": "01234", "pair": "a=b", "flag": True}
IMPORTED = {"vhost": "sales", "name": "imported", "type": "direct", "durable": True, "arguments": {"id": BIG}}
TOKYO_TIME, UTC_TIME = "2026-01-02 09:00:00", "2026-01-02T00:00:00"

# What to type into each form. Fields named in TYPED_FIELDS get TYPED, and those whose hint shows a date get TOKYO_TIME.
TYPED_FIELDS = {"arguments", "headers"}
SAMPLES = {
    "Add a new queue": {"name": "added", "type": "classic"},
    "Add a new exchange": {"name": "added"},
    "Add a binding to this queue": {"from": "amq.match"},
    "Add a binding from this exchange": {"to": "spare"},
    "Publish message": {"key": "spare", "payload": "x"},
    "Get messages": {"ackmode": "ack_requeue_false"},
    "Move messages to another queue": {"to": "spare"},
    "Send dead letters back": {},
    "Replay messages": {"to": "spare"},
    "Reset offsets": {"to": "earliest"},
    "Export definitions": {},
    "Import definitions": {"file": json.dumps({"exchanges": [IMPORTED]})},
    "Rename the cluster": {"name": "renamed"},
    "Add / update a user": {"name": "bert", "password": "bert", "tags": "monitoring"},
    "Set permissions": {"user": "bert", "read": "^b"},
    "Set topic permissions": {"user": "bert", "exchange": "amq.topic", "read": "^b"},
    "Add a new virtual host": {"name": "depot", "description": "new"},
    "Add / update a policy": {"name": "added", "pattern": "^none$", "definition": f"max-length={BIG}"},
    "Add / update an operator policy": {"name": "added", "pattern": "^none$", "definition": f"max-length={BIG}"},
    "Set / update a virtual host limit": {"limit": "max-queues", "value": str(BIG)},
    "Set / update a user limit": {"user": "bert", "value": str(BIG)},
    "Add a new shovel": {"name": "added", "src_queue": "from", "dest_queue": "to"},
    "Add a new upstream": {"name": "added", "uri": "amqp://", "more": "exchange=a=b\ntrust-user-id=true\nqueue=4711"},
}
CLUSTER_FORMS = {"Export definitions", "Import definitions", "Rename the cluster", "Add / update a user", "Add a new virtual host",
                 "Set / update a user limit"}
NOT_OVERWRITING = {"Add a new queue", "Add a new exchange", "Rename the cluster"}   # The API refuses a different queue or exchange.
ASKING_FORMS = {"Move messages to another queue", "Send dead letters back", "Replay messages"}   # and every form with an ack mode
HARMLESS_BUTTONS = {"Edit", "Scrub now", "Oldest", "Newest", "◀ Older", "Newer ▶", "◀", "▶"}
COUNTING_BUTTONS = {"Purge messages", "Delete this queue", "Delete this exchange", "Unbind", "Delete group", "Pause deliveries"}
CLUSTER_OBJECTS = re.compile(r"(users|user-limits|rebalance)/|vhosts/[^/]*$")

# Records questions and requests. With `isDry`, a change is answered without reaching the node, so that its object remains.
# While the node's objects stay the same, a `cache` answers repeated GETs, which saves CPU time.
PROBE = """
const probe = window.probe = {pending: 0, reset(isYes, isDry) { Object.assign(probe, {isYes, isDry, asked: [], errors: [], sent: []}); }};
probe.reset(false, false);
window.confirm = text => (probe.asked.push(text), probe.isYes);
window.alert = text => probe.errors.push(text);
const realFetch = window.fetch;
window.fetch = async (url, options = {}) => {
    const isRead = (options.method ?? "GET") === "GET" || /whoami|peek$|definitions\\/plan$|check(\\?|$)/.test(url) ||
        /"dry_run":true/.test(options.body);
    probe.sent.push({method: options.method, path: url.slice("api/".length), body: options.body ?? "", isRead});
    if (!isRead && probe.isDry) return new Response('{"next": null}');
    probe.pending++;
    try {
        const key = options.method === "GET" ? url : Symbol();
        if (probe.cache?.has(key)) return probe.cache.get(key);
        const reply = await realFetch(url, options);
        const text = await reply.text();
        const complete = {ok: reply.ok, status: reply.status, statusText: reply.statusText, text: async () => text};
        probe.cache?.set(key, complete);
        return complete;
    } finally {
        probe.pending--;
    }
};
// A button is disabled while it acts. Between the requests of a redraw, the page waits for nothing but promises.
probe.settle = async () => {
    do await new Promise(resume => setTimeout(resume, 10));
    while (probe.pending || probe.pressed?.disabled);
};
probe.visit = async address => {
    if (location.hash === address) return;
    await new Promise(resume => (addEventListener("hashchange", resume, {once: true}), location.hash = address));
    await probe.settle();
};
probe.click = (element, detail) => element?.dispatchEvent(new MouseEvent("click", {detail, bubbles: true, cancelable: true}));
// Clicks again both while the action runs, and as the slow second click of a double click that comes after it.
probe.press = async (find, isYes, isDry) => {
    probe.reset(isYes, isDry);
    const screen = location.hash;
    probe.pressed = find();
    probe.click(find(), 1);
    find()?.click();
    await probe.settle();
    if (screen === location.hash) probe.click(find(), 2);
    await probe.settle();
    return {asked: probe.asked, errors: probe.errors, sent: probe.sent, changes: probe.sent.filter(request => !request.isRead)};
};
probe.buttons = () => [...document.querySelectorAll("main button[type=button]:not(.sorts, [aria-pressed], details button)")];
probe.form = title => [...document.querySelectorAll("main details[data-keep]")].find(one => one.firstChild.textContent === title);
probe.submit = async (find, values, isYes, isDry) => {
    for (const field of find().querySelectorAll("[name]")) {
        if (!(field.name in values)) continue;
        const files = new DataTransfer();
        files.items.add(new File([values[field.name]], "typed.json"));
        Object.assign(field, field.type === "file" ? {files: files.files} : {value: values[field.name]});
    }
    let result = await probe.press(() => find()?.querySelector(".send button"), isYes, isDry);
    const confirmation = () => find()?.querySelector("button[type=button].danger"); // of a preview or a plan
    if (confirmation()) result = await probe.press(confirmation, isYes, isDry);
    return {...result, errors: [...(find()?.querySelectorAll(".bad, :invalid[name]") ?? [])].map(one => one.name ?? one.textContent)};
};
"""


def script(tour, body, *arguments):
    """Runs the body of an async function, which has its arguments in `given`."""
    return tour.browser.execute_script(f"return (async given => {{ {body} }})(arguments)", *arguments)


def api(path, method="GET", body=None, login="guest:guest"):
    headers = {"Authorization": "Basic " + base64.b64encode(login.encode()).decode(), "Content-Type": "application/json"}
    request = urllib.request.Request(f"{sys.argv[1]}/api/{path}", body and json.dumps(body).encode(), headers, method=method)
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request) as reply:
        return json.loads(reply.read() or "null")


def visit(tour, address):
    script(tour, "await probe.visit(given[0])", address)


def find_screens(tour):
    """Returns an address for each type of screen, with the vhost in which it has to act.

    The header selects `sales` for lists. On the screen of an object, it selects the other virtual host."""
    screens, queue = {}, ["#/kafka?vhost=%2F", "#/overview?vhost=sales"]
    while queue:
        address = re.sub("^#/admin$", "#/admin/users", queue.pop(0))
        view, *names = address[2:].partition("?")[0].split("/")
        sort = (view, len(names), names[0] if view == "admin" and names else "", view == "queue" and names[-1] == "log")
        if sort in screens or (view in ("queue", "exchange") and (names[0] != "sales" or names[1] not in ("orders", "log", "shop"))):
            continue
        vhost = "/" if view in ("kafka", "topics", "topic", "records") else "sales"
        is_object = names and view != "admin"
        header = {"/": "sales", "sales": "/"}[vhost] if is_object else vhost
        screens[sort] = (f"{address.partition('?')[0]}?vhost={urllib.parse.quote(header, safe='')}", vhost)
        visit(tour, screens[sort][0])
        assert not re.search(r"undefined|NaN|\[object", script(tour, "return document.querySelector('main').textContent")), address
        queue += script(tour, "return [...document.querySelectorAll('a[href^=\"#/\"]')].map(link => link.getAttribute('href'))")
    assert len(screens) > 20, screens
    return list(screens.values())


def press(tour, address, at, is_yes):
    return script(tour, "await probe.visit(given[0]); return probe.press(() => probe.buttons()[given[1]], given[2], true)",
                  address, at, is_yes)


def buttons_of(tour, address):
    return script(tour, "await probe.visit(given[0]); return probe.buttons().map(one => one.textContent)", address)


def check_buttons(tour, screens):
    """Each button asks first, names the vhost in which it acts, acts once, and acts on another object than the other rows."""
    seen = set()
    for address, vhost in screens:
        requests = []
        for at, word in enumerate(buttons_of(tour, address)):
            if word in HARMLESS_BUTTONS:
                continue
            declined, agreed = press(tour, address, at, False), press(tour, address, at, True)
            where = (address, word, declined["asked"], agreed["changes"], agreed["errors"])
            assert len(declined["asked"]) == 1 and not declined["changes"], where
            assert len(agreed["changes"]) == 1 and not agreed["errors"], where
            question, change = declined["asked"][0], agreed["changes"][0]
            parts = [urllib.parse.unquote(part) for part in change["path"].split("/")]
            if not CLUSTER_OBJECTS.match(change["path"]):
                used = vhost if vhost in parts or parts[0] == "connections" else "/"
                assert used == vhost or "admin/users" in address, where   # The list of users has the permissions of all vhosts.
                assert f"in virtual host {used}?" in question, where
            assert word not in COUNTING_BUTTONS or re.search(r"\?\n.*\d", question, re.S), where
            assert "undefined" not in question and "unknown" not in question.replace("unknown backlog", ""), where
            assert change not in requests, where
            requests.append(change)
            seen.add(word)
    assert seen >= COUNTING_BUTTONS | {"Delete", "Restart", "Force close"}, seen


def submit(tour, title, values, is_yes=True, is_dry=False):
    return script(tour, "probe.form(given[0]).open = true; return probe.submit(() => probe.form(given[0]), ...[...given].slice(1))",
                  title, values, is_yes, is_dry)


def contains(value, wanted):
    """Returns whether an object somewhere in `value` has all members of `wanted`."""
    return isinstance(value, dict) and (wanted.items() <= value.items() or any(contains(one, wanted) for one in value.values()))


def check_data(tour, title, values, has_typed, time_count):
    """Typed values and local times reach the request as they are meant. No change reaches the node."""
    sent = submit(tour, title, values, is_dry=True)["sent"]
    assert not has_typed or any(contains(json.loads(request["body"] or "null"), TYPED_VALUES) for request in sent), (title, sent)
    assert max((urllib.parse.unquote(request["path"]) + request["body"]).count(UTC_TIME) for request in sent) == time_count, (title, sent)


def check_form(tour, title, fields, vhost):
    assert title in SAMPLES, f"the form {title} needs a row in SAMPLES"
    typed = {name: TYPED for name in fields if name in TYPED_FIELDS}
    times = {name: TOKYO_TIME for name, hint in fields.items() if re.search(r"\d{4}-\d\d-\d\d", hint)}
    values = {**dict.fromkeys([*typed, *times], ""), **SAMPLES[title]}
    if typed or times:
        check_data(tour, title, {**values, **typed, **times}, bool(typed), len(times))
    if title in ASKING_FORMS or "ackmode" in fields:
        declined = submit(tour, title, values, is_yes=False)
        assert not declined["changes"] and re.search(rf"in virtual host {vhost}\?\n.*\d", declined["asked"][0], re.S), (title, declined)
    result = submit(tour, title, values)
    changes = result["changes"]
    where = (title, result["asked"], changes, result["errors"])
    assert not [error for error in result["errors"] if "routed" not in error], where   # No binding of the exchange matches.
    assert len(changes) == (title != "Export definitions") and len(result["asked"]) <= 1, where
    assert title in CLUSTER_FORMS or all(urllib.parse.quote(vhost, safe="") in change["path"].split("/") for change in changes), where
    assert all(str(BIG) in changes[0]["body"] for value in values.values() if str(BIG) in value), where
    if changes and changes[0]["method"] == "PUT" and title not in NOT_OVERWRITING:
        again = submit(tour, title, values, is_yes=False)
        assert not again["changes"] and "exists already" in again["asked"][0], (title, again)
        assert "→" not in again["asked"][0], f"the same values are shown as a change: {again['asked']}"


def check_forms(tour, screens):
    """Each form acts once, in the chosen vhost, sends what was typed, and asks before it overwrites or removes."""
    seen = set()
    for address, vhost in screens:
        forms = script(tour, """await probe.visit(given[0]);
            const hints = form => Object.fromEntries([...form.querySelectorAll("[name]")].map(one => [one.name, one.placeholder ?? ""]));
            const forms = [...document.querySelectorAll("main details[data-keep]")];
            return forms.map(one => [one.firstChild.textContent, hints(one)])""", address)
        for title, fields in forms:
            check_form(tour, title, fields, vhost)
            seen.add(title)
    assert seen == set(SAMPLES), set(SAMPLES) - seen
    shovel = api("parameters/shovel/sales/added")["value"]
    assert shovel["src-uri"] == shovel["dest-uri"] == "amqp:///sales", shovel
    upstream = api("parameters/federation-upstream/sales/added")["value"]
    assert upstream == {"uri": "amqp://", "exchange": "a=b", "trust-user-id": True, "queue": "4711"}, upstream
    assert api("queues/sales/added")["type"] == "classic"


def save_dialog(tour, values, is_yes=False):
    result = script(tour, "return probe.submit(() => document.querySelector('dialog[open]'), given[0], given[1])", values, is_yes)
    assert not result["errors"], result
    return result


def definitions():
    found = {key: value for key, value in api("definitions").items() if isinstance(value, list)}
    return {key: sorted(json.dumps(one, sort_keys=True) for one in value) for key, value in found.items()}


def check_edits(tour, screens):
    """Saving any prefilled form as it is changes nothing, and none of them shows a secret."""
    before, edits = definitions(), 0
    for address, _ in screens:
        for at in [at for at, word in enumerate(buttons_of(tour, address)) if word == "Edit"]:
            shown = script(tour, """probe.reset(false, false); probe.buttons()[given[0]].click(); await probe.settle();
                return document.body.innerText + [...document.querySelectorAll("dialog [name]")].map(one => one.value)""", at)
            assert "hidden-secret" not in shown, shown
            result = save_dialog(tour, {})
            assert len(result["changes"]) == 1 and not result["asked"], (address, result)
            edits += 1
    after = definitions()
    assert edits > 15 and after == before, (edits, [set(after[key]) ^ set(before[key]) for key in before])


def press_in_row(tour, address, cells, word):
    script(tour, """await probe.visit(given[0]); probe.reset(true, false);
        const has = row => given[1].every(text => [...row.cells].some(cell => cell.textContent === text));
        const row = [...document.querySelectorAll("main tr")].find(has);
        [...row.querySelectorAll("button")].find(one => one.textContent === given[2]).click();
        await probe.settle()""", address, cells, word)


def check_partial_changes(tour):
    """A change to one field or row leaves the others, also those that someone else has changed meanwhile."""
    users, links = "#/admin/users?vhost=sales", "#/links?vhost=sales"
    press_in_row(tour, users, ["anna", "sales", "other"], "Delete")
    assert [row["exchange"] for row in api("topic-permissions/sales/anna")] == ["amq.topic"]
    press_in_row(tour, users, ["anna"], "Edit")
    declined = save_dialog(tour, {"tags": "monitorng"})
    assert not declined["changes"] and "Unknown: monitorng." in declined["asked"][0], declined
    save_dialog(tour, {"tags": "monitoring"})
    assert api("whoami", login="anna:hidden-secret")["tags"] == ["monitoring"]
    submit(tour, "Add / update a user", {"name": "anna", "password": "", "tags": "management"})
    submit(tour, "Add / update a user", {"name": "bert", "password": "second", "tags": ""})
    assert [api("whoami", login=login)["tags"] for login in ("anna:hidden-secret", "bert:second")] == [["management"], ["monitoring"]]

    press_in_row(tour, links, ["carry"], "Edit")
    stored = api("parameters/shovel/sales/carry")["value"]
    api("parameters/shovel/sales/carry", "PUT", {"value": {**stored, "rate-limit": 9, "reconnect-delay": 8}})
    declined = save_dialog(tour, {"delay": "7"})
    assert not declined["changes"] and "Someone has changed" in declined["asked"][0], declined
    save_dialog(tour, {}, is_yes=True)
    assert api("parameters/shovel/sales/carry")["value"] == {**stored, "rate-limit": 9, "reconnect-delay": 7}

    visit(tour, "#/admin/policies/sales/limit")
    script(tour, "document.body.style.display = ''")
    tour.shows("log\norders", str(BIG))
    assert "spare" not in tour.text()

    press_in_row(tour, users, ["guest"], "Edit")
    save_dialog(tour, {"password": "mine"})
    assert api("whoami", login="guest:mine")["tags"] == ["administrator"]
    visit(tour, "#/queue/sales/spare")
    tour.shows("Queue spare")   # The page is still logged in.


def check_mouse(tour):
    """The browser's own double click publishes one message."""
    button = tour.fold_out("Publish message").find_element("css selector", ".send button")
    script(tour, "given[0].scrollIntoView({block: 'center'}); probe.reset(true, false)", button)
    ActionChains(tour.browser, duration=0).move_to_element(button).double_click().perform()
    assert script(tour, "await probe.settle(); return probe.sent.filter(request => !request.isRead).length") == 1


def check_unsent_filter(tour):
    """Text that was typed into a filter does not filter the view to which Back returns."""
    for address in "#/exchanges?vhost=%2F", "#/queues?vhost=sales":
        visit(tour, address)
    tour.browser.find_element("name", "filter").send_keys("unsent")
    tour.browser.back()
    tour.shows("amq.direct")
    assert tour.browser.current_url.endswith("#/exchanges?vhost=%2F"), tour.browser.current_url


def forms(tour):
    tour.browser.execute_cdp_cmd("Emulation.setTimezoneOverride", {"timezoneId": "Asia/Tokyo"})
    # Without the refresh timer, only the script's own actions make requests.
    tour.browser.execute_cdp_cmd("Page.addScriptToEvaluateOnNewDocument", {"source": "window.setInterval = () => 1;" + PROBE})
    tour.browser.refresh()
    tour.browser.set_script_timeout(90)
    tour.shows("Queues with a backlog")
    script(tour, "probe.cache = new Map(); document.body.style.display = 'none'")   # Painting would take most of the CPU time.
    screens = find_screens(tour)
    check_buttons(tour, screens)
    check_edits(tour, screens)
    script(tour, "probe.cache = null")
    check_forms(tour, screens)
    check_partial_changes(tour)
    check_mouse(tour)
    check_unsent_filter(tour)


if __name__ == "__main__":
    run({"forms": forms})
