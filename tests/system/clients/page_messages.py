#!/usr/bin/python3
"""The browser's part of test_page_messages.py: `page_messages.py BASE_URL all`."""

import base64
import json
import re
import sys
import tempfile
import time

from selenium.webdriver.common.by import By

from page_forms import BIG, PROBE, api, save_dialog, script, visit
from page_views import run, texts

MOVE, GET, PUBLISH = "Move messages to another queue", "Get messages", "Publish message"
REPLAY, IMPORT, SHOVEL = "Replay messages", "Import definitions", "Add a new shovel"
POLICY = "Add / update a policy"
# Keeps the files that the page hands to the browser.
KEEP_FILES = """
    window.files = [];
    URL.createObjectURL = blob => (files.push(blob), "#");
    document.createElement("a").constructor.prototype.click = () => {};"""
ERLANG = re.compile(r"<<|>>|#\{|\{[a-z_]+,|\[\{|=>|Validation failed|[A-Z]+_[A-Z]+|rabbit_\w+_queue|"
                    r"longstr|\bbinary\b|: [a-z]+_[a-z_]+\.$|^\w+\.$")


def submit(tour, title, is_yes=True, **values):
    """Returns the questions, the changing requests and the errors of a double click, and all that the form then says."""
    return script(tour, """const result = await probe.submit(() => probe.form(given[0]), given[1], given[2]);
                           return {...result, text: probe.form(given[0]).textContent}""", title, values, is_yes)


def press(tour, word, is_yes=True):
    return script(tour, """const found = [...document.querySelectorAll("main button")].find(one => one.textContent.startsWith(given[0]));
                           return probe.press(() => found, given[1], false)""", word, is_yes)


def open_form(tour, address, title):
    visit(tour, address)
    tour.until(title, lambda: script(tour, "return probe.form(given[0]).open = true", title))


def last_file(tour):
    return base64.b64decode(script(tour, """const reader = new FileReader();
        await new Promise(resume => (reader.onload = resume, reader.readAsDataURL(files.at(-1))));
        return reader.result.split(",")[1]"""))


def ready(queue):
    return api(f"queues/sales/{queue}")["messages_ready"]


def check_question(tour, title, words, **values):
    """A declined question changes nothing."""
    result = submit(tour, title, False, **values)
    assert not result["changes"] and result["asked"] and all(word in result["asked"][0] for word in ("virtual host sales", *words)), result


def publishing(tour):
    for address in "#/queue/sales/orders", "#/exchange/sales/amq.default":
        open_form(tour, address, PUBLISH)
        typed = {"headers": f"zip=01234\nid={BIG}", "properties": "message_id=4711\ncontent-type=text/plain\npriority=3\ndelivery_mode=1"}
        assert "Message published." in submit(tour, PUBLISH, key="orders", payload="x", **typed)["text"]
        [message] = api("queues/sales/orders/get", "POST", {"count": 5, "ackmode": "ack_requeue_false", "encoding": "auto"})
        assert message["properties"] == {"message_id": "4711", "content_type": "text/plain", "priority": 3, "delivery_mode": 1,
                                         "headers": {"zip": "01234", "id": BIG}}, message
        result = submit(tour, PUBLISH, properties="colour=red")
        assert "colour is not a message property" in result["text"] and not result["changes"], result
        assert "Refused" in submit(tour, PUBLISH, key="paused", properties="")["text"]
        assert "not routed" in submit(tour, PUBLISH, key="nobody")["text"]


def getting(tour):
    open_form(tour, "#/queue/sales/orders", GET)
    bodies = {"ack_requeue_false": b"0123456789" * 12000, "reject_requeue_false": b"\xff" + b"binary" * 200000}
    for mode, body in bodies.items():
        api("exchanges/sales/amq.default/publish", "POST",
            {"routing_key": "orders", "properties": {}, "payload": base64.b64encode(body).decode(), "payload_encoding": "base64"})
        check_question(tour, GET, ("up to 1 message", "1 ready message"), ackmode=mode)
        assert script(tour, "return (await probe.submit(() => probe.form(given[0]), {}, true)).changes.length", GET) == 1
        press(tour, "Download body")
        assert last_file(tour) == body and ready("orders") == 0
        script(tour, "document.querySelectorAll('.removed pre').forEach(pre => pre.textContent.length > 200000 && pre.remove())")
    press(tour, "Download 1 removed message")
    assert base64.b64decode(json.loads(last_file(tour))[0]["payload"]) == bodies["reject_requeue_false"]
    assert "no message to deliver" in submit(tour, GET)["text"]
    assert bodies["ack_requeue_false"].decode() in texts(tour, ".removed pre"), "a later result has replaced a removed message"


def moving(tour):
    open_form(tour, "#/queue/sales/source", MOVE)
    assert "There is no queue typo" in submit(tour, MOVE, to="typo")["text"]
    check_question(tour, MOVE, ("100 ready messages", "to queue small"), to="small")
    assert "Messages moved: 7. Waiting for queue small: 93." in submit(tour, MOVE)["text"]
    tour.until("a count of the waiting messages", lambda: "93waiting for another queue" in "".join(texts(tour, ".card")))
    open_form(tour, "#/queue/sales/source", PUBLISH)
    assert "Refused" in submit(tour, PUBLISH, key="small")["text"]
    visit(tour, "#/queues")
    tour.shows("93 waiting for another queue")
    tour.press("Total")
    tour.until("the order by total", lambda: texts(tour, "td[data-title=Total]")[:3] == ["5,000", "93", "20"])
    visit(tour, "#/overview")
    assert "93waiting for another queue" in "".join(texts(tour, ".card")) and "source" in texts(tour, "td[data-title=Queue] a")
    visit(tour, "#/admin/vhosts/sales")
    assert texts(tour, "td[data-title^=Waiting]") == ["93"]

    open_form(tour, "#/queue/sales/long", MOVE)
    script(tour, """probe.reset(true, false); const form = probe.form(given[0]);
                    form.querySelector("[name=to]").value = "tiny"; form.querySelector(".send button").click()""", MOVE)
    tour.until("progress", lambda: script(tour, "return document.querySelector('.transfer progress').value > 0"))
    press(tour, "Stop")
    stopped = r"Stopped.*moved: (\d+)\. Waiting for queue tiny: ([\d,]+)"
    report = tour.until("the stop", lambda: re.search(stopped, texts(tour, ".transfer")[0]))
    assert (int(report[1]), int(report[2].replace(",", ""))) == (7, 5000 - 7 - ready("long")), report[0]

    left = ready("long")
    result = press(tour, "Purge messages", False)
    assert f"{left:,} ready messages" in result["asked"][0] and "virtual host sales" in result["asked"][0] and ready("long") == left, result
    press(tour, "Purge messages")
    assert ready("long") == 0


def replaying(tour):
    tour.browser.execute_cdp_cmd("Emulation.setTimezoneOverride", {"timezoneId": "Asia/Tokyo"})
    shown = time.strftime("%Y-%m-%d %H:%M:%S", time.gmtime(time.time() + 9 * 3600 - 1800))    # Half an hour ago, in Tokyo.
    open_form(tour, "#/queue/sales/log", GET)
    assert "message 0" in submit(tour, GET, offset=shown)["text"]
    open_form(tour, "#/queue/sales/log", REPLAY)
    check_question(tour, REPLAY, ("Copy 20 messages", "to queue orders"), to="orders", **{"from": shown})
    submit(tour, REPLAY)
    assert "Messages copied: 20." in texts(tour, ".transfer") and ready("orders") == 20
    assert "Messages copied: 0. Waiting for queue small: 20." in submit(tour, REPLAY, to="small")["text"]


def counting(tour):
    """An administrator's totals and questions include the messages that wait for another queue."""
    queues = api("queues/sales")
    ready_count, waiting = (sum(queue[member] for queue in queues) for member in ("messages", "messages_dlx"))
    assert waiting > 93 and f"{waiting:,}waiting for another queue" in "".join(texts(tour, ".card"))
    visit(tour, "#/admin/vhosts/sales")
    assert f"with {ready_count + waiting:,} messages" in press(tour, "Delete", False)["asked"][0]


def plan(tour, content):
    with tempfile.NamedTemporaryFile(suffix=".json") as file:
        file.write(content)
        file.flush()
        tour.browser.find_element(By.CSS_SELECTOR, "input[type=file]").send_keys(file.name)
        script(tour, "probe.reset(false, false); probe.form(given[0]).querySelector('.send button').click()", IMPORT)
        tour.until("a result", lambda: script(tour, "return !probe.form(given[0]).querySelector('.send :disabled')", IMPORT))
    assert script(tour, "return probe.sent.every(request => request.isRead)")
    return script(tour, "return probe.form(given[0]).textContent", IMPORT)


def importing(tour):
    api("bindings/sales/e/amq.match/q/orders", "POST", {"arguments": {"id": BIG}})
    open_form(tour, "#/overview", "Export definitions")
    submit(tour, "Export definitions")
    exported = last_file(tour)
    api("queues/sales/orders", "DELETE")
    open_form(tour, "#/overview", IMPORT)
    assert "Section queue: it is unknown" in plan(tour, exported.replace(b'"queues"', b'"queue"'))
    assert "is not a JSON file" in plan(tour, b"{") and not texts(tour, ".plan button")
    assert "1: orders in sales" in plan(tour, exported.decode().encode("utf-16"))
    result = press(tour, "Import", False)
    assert "adds 2 definitions" in result["asked"][0] and "overwrites" not in result["asked"][0] and not result["changes"], result
    assert len(press(tour, "Import")["changes"]) == 1
    tour.shows("Definitions imported.")
    assert [binding["arguments"] for binding in api("bindings/sales/e/amq.match/q/orders")] == [{"id": BIG}]

    changed = json.loads(exported)
    changed["users"][0]["tags"].append("monitoring")
    changed["vhosts"][0]["description"] = "other"
    next(queue for queue in changed["queues"] if queue["name"] == "small")["arguments"]["x-max-length"] = 99
    plan(tour, json.dumps(changed, sort_keys=True).encode())
    question = press(tour, "Import")["asked"][0]
    kept = "These differ from the file, and stay as they are: queue small in sales."
    assert all(text in question for text in ("adds 0", "users: guest (tags).", "vhosts: / (description).", kept)), question
    tour.shows("Definitions imported.", kept)
    assert api("queues/sales/small")["arguments"]["x-max-length"] == 7 and "monitoring" in api("users/guest")["tags"]


def combining(tour):
    """A rate limit from the form keeps the dead-letter exchange of another policy, and the queue names both sources."""
    api("policies/sales/base", "PUT", {"pattern": "^orders$", "definition": {"dead-letter-exchange": "amq.fanout"}})
    open_form(tour, "#/admin/policies?vhost=sales", POLICY)
    script(tour, "probe.form(given[0]).querySelector('[name=combine]').click()", POLICY)
    assert not submit(tour, POLICY, name="slow", pattern="^orders$", definition="delivery-rate=5")["errors"]
    visit(tour, "#/queues/sales/orders")
    tour.shows("delivery-rate: 5 (policy slow)", "dead-letter-exchange: amq.fanout (policy base)")


def refusals():
    """Yields requests whose errors have Erlang's syntax in RabbitMQ, each with a text that has to remain."""
    for arguments, text in (({"x-max-length": "a"}, "whole number"), ({"x-max-length": -1}, "negative"), ({"x-expires": 0}, "too small"),
                            ({"x-max-priority": 999}, "too large"), ({"x-dead-letter-exchange": 5}, "cannot be a whole number"),
                            ({"x-overflow": "a"}, "not supported"), ({"x-queue-type": "a"}, "queue type 'a'"),
                            ({"x-queue-type": "stream", "x-max-age": "a"}, "an age"),
                            ({"x-queue-type": "stream", "x-message-ttl": 1}, "type stream")):
        yield "PUT", "queues/sales/new", {"durable": True, "arguments": arguments}, text
    yield "PUT", "queues/sales/orders", {"durable": True, "arguments": {"x-max-length": 1}}, "already exists"
    yield "PUT", "queues/sales/new", {"durable": 5}, "neither true nor false"
    yield "PUT", "queues/missing/new", {}, "does not exist"
    yield "PUT", "exchanges/sales/amq.topic", {"type": "direct", "durable": True}, "amq.topic"
    yield "POST", "bindings/sales/e/amq.match/q/orders", {"arguments": {"x-match": "some"}}, '"some"'
    yield "POST", "bindings/sales/e/amq.match/q/orders", {"arguments": {"x-match": 1}}, "must be text"
    yield "PUT", "exchanges/sales/new", {"type": "x-consistent-hash", "arguments": {"hash-header": 1}}, "must be text"
    yield "PUT", "exchanges/sales/new", {"type": "direct", "arguments": {"alternate-exchange": 1}}, "cannot be a whole number"
    policy = {"pattern": "a", "definition": {"max-length": 1}}
    for change, text in (({"definition": {"colour": "red", "size": {"a": [1]}}}, ": colour, size."), ({"definition": {}}, "at least one"),
                         ({"definition": {"max-length": {"a": "b"}}}, '{"a": "b"} is not'), ({"apply-to": "a"}, '"all", "exchanges"'),
                         ({"priority": "a"}, 'but is "a"'), ({"pattern": "("}, "regular expression"), ({"pattern": 1}, "should be text")):
        yield "PUT", "policies/sales/p", {**policy, **change}, text
    yield "PUT", "policies/sales/p", {}, "required"
    for value, text in (({"uri": "amqp://", "colour": 1}, '"colour" is unknown'), ({}, '"uri" is required'), ({"uri": "a"}, "valid URI"),
                        ({"uri": "amqp://", "trust-user-id": "a"}, "true or false"), ({"uri": "amqp://", "ack-mode": "a"}, "on-confirm")):
        yield "PUT", "parameters/federation-upstream/sales/u", {"value": value}, text
    yield "PUT", "parameters/shovel/sales/s", {"value": {"src-uri": "amqp://", "src-queue": "a", "dest-uri": "amqp://"}}, "no destination"
    message = {"routing_key": "", "payload": "!", "payload_encoding": "string", "properties": {}}
    for change, text in (*(({"properties": {"expiration": value}}, "expiration") for value in ("a", "1a", "-1")),
                         ({"properties": {"headers": {"CC": "a"}}}, "must be a list"), ({"payload_encoding": "base64"}, "Base64"),
                         ({"payload_encoding": "a"}, "not supported"), ({"payload": 1}, "must be text")):
        yield "POST", "exchanges/sales/amq.direct/publish", {**message, **change}, text
    yield "POST", "exchanges/sales/missing/publish", message, "No exchange"
    yield "POST", "queues/sales/log/get", {"count": 1, "encoding": "auto", "ackmode": "ack_requeue_true", "offset": "a"}, "an offset"
    yield "PUT", "permissions/sales/nobody", {"configure": "", "write": "", "read": ""}, "does not exist"
    yield "PUT", "permissions/sales/guest", {"configure": "(", "write": "", "read": ""}, "parenthesis at position"
    yield "PUT", "topic-permissions/sales/guest", {"exchange": "a", "write": "(", "read": ""}, "parenthesis at position"
    yield "PUT", "users/new", {"password": "a"}, "tags"
    yield "PUT", "users/new", {"password_hash": "!", "tags": ""}, "Base64"
    yield "PUT", "vhosts/new", {"default_queue_type": "a"}, '"quorum"'
    yield "POST", "definitions", {"policies": [{**policy, "vhost": "sales", "name": "p", "definition": {"colour": "red"}}]}, "colour"


def errors(tour):
    cases = list(refusals())
    said = script(tour, """const {call} = await import(new URL("api.js", document.querySelector("script[type=module]").src));
                           const said = [];
                           for (const request of given[0]) said.push(await call(...request).then(() => "", e => e.message));
                           return said""", cases)
    print("\n".join(said), file=sys.stderr)
    wrong = [(path, error) for (_, path, _, text), error in zip(cases, said) if text not in error or ERLANG.search(error)]
    assert not wrong, wrong


def shoveling(tour):
    """A policymaker may not see the status of a shovel, but finds, edits and deletes the one that it has added."""
    open_form(tour, "#/links?vhost=sales", SHOVEL)
    assert "No shovels." in tour.text() and "Add a new upstream" not in tour.text()    # strict_permissions would refuse it.
    assert not submit(tour, SHOVEL, name="carry", src_queue="paused", dest_queue="source")["errors"]
    tour.until("the shovel", lambda: texts(tour, "td[data-title=Source]") == ["amqp:///salespaused"])
    assert texts(tour, "td[data-title=State]") == ["unknown"]
    press(tour, "Edit")
    save_dialog(tour, {"delay": "7"})
    assert api("parameters/shovel/sales/carry")["value"]["reconnect-delay"] == 7
    assert not press(tour, "Delete")["errors"] and api("parameters/shovel") == []


def log_in_as(tour, user):
    script(tour, "sessionStorage.clear(); location.hash = '#/overview'")
    tour.browser.refresh()
    tour.log_in(user, user)
    tour.shows("Queues with a backlog")
    tour.browser.execute_script(PROBE + KEEP_FILES)


def everything(tour):
    """Messages are a tenant's work. test_page_forms.py uses the same forms as an administrator."""
    log_in_as(tour, "tenant")
    for step in publishing, getting, moving, replaying, shoveling:
        step(tour)
    log_in_as(tour, "guest")
    for step in counting, importing, combining, errors:
        step(tour)


if __name__ == "__main__":
    run({"all": everything})
