"""The generators of the reference take their facts from the source, and say where a missing description goes."""

import pathlib

import pytest

from manual_pages import check

KEYS = "# The frame size, in bytes.\n# 4096 to 253952\n# frame_max = 131072\n"
ROUTES = '''    {"/api/own/{}", TAG_MONITORING, CHANGED_BY = TAG_ADMINISTRATOR, GET = own_get, POST = own_post},
'''


def write(root, files):
    for name, text in files.items():
        path = pathlib.Path(root, name)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)


def test_limits_follow_the_source(tmp_path):
    """Values come from constants and keys, and a constant that is missing or ambiguous is reported with its line"""
    limits = check.limits
    write(tmp_path, {"node/a.h": "enum { BYTES_MAX = 4 << 20, WAIT_MS = 2 * 1000, TWICE = 1 };", "node/b.c": "#define TWICE 2\n",
                     limits.PAGE: "<!-- generated: All -->\n<!-- end -->\n"})
    write(tmp_path, {limits.DESCRIPTIONS: "## All\nA | ${BYTES_MAX bytes}, ${WAIT_MS ms}, ${WAIT_MS-1}, ${node/b.c:TWICE} | "
                                          "${frame_max bytes} to ${frame_max.max bytes}\n"})
    assert "| A | 4 MiB, 2 s, 1,999, 2 | 128 KiB to 248 KiB |" in limits.generate(tmp_path, KEYS)[limits.PAGE]
    for value, reason in (("${GONE_MAX}", "no constant GONE_MAX"), ("${TWICE}", "several values"), ("${gone}", "no key gone"),
                          ("${WAIT_MS weeks}", "malformed"), ("one | too many", "form")):
        write(tmp_path, {limits.DESCRIPTIONS: f"## All\nA | {value} | B\n"})
        with pytest.raises(check.described.DescriptionError, match=f"limits.txt:2: .*{reason}"):
            limits.generate(tmp_path, KEYS)


def test_routes_need_descriptions(tmp_path):
    """A route without a description, and a description without a route, are reported"""
    routes, get = check.http_routes, "## Own\nGET /api/own/{id} | None | It.\n"
    page = "<!-- generated: Own -->\n<!-- end -->\n<!-- generated: RabbitMQ's routes -->\n<!-- end -->\n"
    write(tmp_path, {routes.TABLE: ROUTES, routes.PAGE: page, routes.DESCRIPTIONS: get + "POST /api/own/{id} | None | 204\n"})
    assert "| `POST /api/own/{id}` | administrator | None | 204 |" in routes.generate(tmp_path, KEYS)[routes.PAGE]
    for text, reason in ((get, "add the row `POST /api/own/"), (get + "PUT /api/own/{id} | None | 204\n", "has no route PUT")):
        write(tmp_path, {routes.DESCRIPTIONS: text})
        with pytest.raises(check.described.DescriptionError, match=f"routes.txt: .*{reason}"):
            routes.generate(tmp_path, KEYS)


def test_events_need_descriptions(tmp_path):
    """An event gets its level and fields from its call, and needs exactly one description"""
    events = check.log_events
    write(tmp_path, {"node/a.c": 'broker_note(b, LOG_WARN, "disk slow ms=%u file=%s", ms, file);',
                     events.PAGE: "<!-- generated: All -->\n<!-- end -->\n", events.DESCRIPTIONS: "## All\ndisk slow | Wait.\n"})
    assert "| `disk slow` | WARN | `ms`, `file` | Wait. |" in events.generate(tmp_path, KEYS)[events.PAGE]
    for rows, reason in (("", "add the row `disk slow"), ("disk slow | A.\ndisk gone | B.", "does not log `disk gone`"),
                         ("disk slow [INFO] | A.", "does not log `disk slow` at INFO")):
        write(tmp_path, {events.DESCRIPTIONS: f"## All\n{rows}\n"})
        with pytest.raises(check.described.DescriptionError, match=f"log_events.txt: .*{reason}"):
            events.generate(tmp_path, KEYS)


def test_events_share_a_row(tmp_path):
    """An event that is marked with = adds its name, level and fields to the row above"""
    events = check.log_events
    write(tmp_path, {"node/a.c": 'broker_note(b, LOG_WARN, "disk slow ms=%u action=wait", ms);\n'
                                 'broker_note(b, LOG_INFO, "disk fast ms=%u file=%s", ms, file);',
                     events.PAGE: "<!-- generated: All -->\n<!-- end -->\n",
                     events.DESCRIPTIONS: "## All\ndisk slow | Both.\ndisk fast | =\n"})
    assert "| `disk slow`, `disk fast` | WARN, INFO | `ms`, `file` | Both. |" in events.generate(tmp_path, KEYS)[events.PAGE]


def test_long_cells(tmp_path):
    """A cell with three sentences is reported, but not one whose further full stops are in code or numbers"""
    write(tmp_path, {"a.md": "| One. Two, with `a. b` and 1.5 s. | One. [Two.](b.md) `three` too. |\n"})
    found = list(check.cells.faults(tmp_path, [tmp_path / "a.md"]))
    assert len(found) == 1 and found[0].endswith("`three` too."), found
