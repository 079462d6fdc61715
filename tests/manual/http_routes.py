"""Generates the tables of docs/reference/http-api.md and docs/reference/openapi.json from node/http/route_table.c."""

from __future__ import annotations

import pathlib
import re
from collections.abc import Iterator

import described
import openapi
from openapi import Operation, Route

PAGE = "docs/reference/http-api.md"
DOCUMENT = "docs/reference/openapi.json"
TABLE = "node/http/route_table.c"
DESCRIPTIONS = f"{described.FOLDER}/routes.txt"
RABBITMQ = "RabbitMQ: "     # The page lists the sections with this prefix by their paths only.
FOR_TOOLS = "Routes for Warren's tools"     # The page lists this section by its requests only.
FOR_ONE_VHOST = "As without the vhost"     # the input of a listing that shares the row above
OWN_MARK = "of our own"     # the comment on a route of Warren's that lies below one of RabbitMQ's paths
BODIES = {".carries_messages": "messages", ".binary_body": "binary", "= api_login}": "login"}   # by a mark in the entry
VERBS = {"GET": "Returns", "PUT": "Creates or updates", "DELETE": "Deletes"}


def in_code(root: pathlib.Path) -> dict[str, Route]:
    """Returns the routes of the table by "METHOD /path", with {} for each parameter."""
    routes = {}
    for entry in re.split(r'^    \{(?="/)', (root / TABLE).read_text(encoding="utf-8"), flags=re.MULTILINE)[1:]:
        path = entry.split('"')[1]
        tags = {key: tag.lower() for key, tag in re.findall(r"(?:(\w+) = )?TAG_(\w+)", entry)}
        read = tuple(tags[key] for key in ("", "OR_READ_BY") if key in tags)
        body = next((kind for mark, kind in BODIES.items() if mark in entry), "json")
        for method in re.findall(r"\b(GET|PUT|POST|DELETE) =", entry):
            needed = read if method == "GET" else (tags.get("CHANGED_BY", tags[""]),)
            routes[f"{method} {path}"] = Route(needed, body, OWN_MARK in entry)
    return routes


def pattern_of(path: str) -> str:
    """Returns a path as the route table has it, without the names of its parameters."""
    return re.sub(r"\{\w+\}", "{}", path)


def operations(sections: described.Sections, routes: dict[str, Route]) -> Iterator[Operation]:
    """Yields an operation for each method that a row describes. A row without a method describes an object for all of VERBS."""
    for title, rows in sections.items():
        for request, *cells in rows:
            method, _, path = request.rpartition(" ")
            methods = [method] if method else VERBS
            found = {name: route for name in methods if (route := routes.get(f"{name} {pattern_of(path)}"))}
            if not found:
                raise described.DescriptionError(f"{DESCRIPTIONS}: {TABLE} has no route {request}; remove the row")
            if title.startswith(RABBITMQ) != (len(cells) == 1):
                raise described.DescriptionError(f"{DESCRIPTIONS}: {request} needs as many cells as the other rows of its section")
            for name, route in found.items():
                text = cells[-1] if method else f"{VERBS[name]} {cells[-1]}."
                yield Operation(name, path, route, title.removeprefix(RABBITMQ), len(cells) > 1, cells[0] if cells[1:] else "", text)


def problems(listed: list[Operation], routes: dict[str, Route]) -> Iterator[str]:
    """Yields a line for each route that is not described exactly once, and in the right section."""
    requests = [f"{one.method} {pattern_of(one.path)}" for one in listed]
    for request in routes:
        if request not in requests:
            yield (f"{DESCRIPTIONS}: add the row `{request.replace('{}', '{name}')} | INPUT | REPLY` to this file, "
                   "and run tests/manual/run --write")
        elif requests.count(request) > 1:
            yield f"{DESCRIPTIONS}: {request} is described twice"
    paths = {pattern_of(one.path): one.path for one in listed}
    for one in listed:
        if one.route.is_marked_own and not one.is_own:
            yield f"{DESCRIPTIONS}: {one.method} {one.path} is Warren's own route; move it out of RabbitMQ's sections"
        if one.path != paths[pattern_of(one.path)]:
            yield f"{DESCRIPTIONS}: {one.path} and {paths[pattern_of(one.path)]} must give their parameters the same names"


def tables(listed: list[Operation]) -> dict[str, str]:
    """Returns a table for each section of Warren's own routes, and one with the first parts of RabbitMQ's paths."""
    own: described.Sections = {}
    prefixes: dict[str, dict[str, None]] = {}
    for one in listed:
        if one.is_own and one.input == FOR_ONE_VHOST:
            own[one.section][-1][0] = own[one.section][-1][0].removesuffix("`") + "[/{vhost}]`"
        elif one.is_own:
            own.setdefault(one.section, []).append([f"`{one.method} {one.path}`", " or ".join(one.route.tags), one.input, one.text])
        elif prefix := re.match(r"(/api)?/[a-z-]+", one.path):
            prefixes.setdefault(one.section, {})[f"`{prefix[0]}`"] = None
    made = {title: described.table(("Request", "Tag", "Input", "Reply"), rows) for title, rows in own.items()}
    if FOR_TOOLS in own:
        made[FOR_TOOLS] = described.table(("Requests",), [[", ".join(request for request, *_ in own[FOR_TOOLS])]])
    rows = [(title, ", ".join(paths)) for title, paths in prefixes.items()]
    return {**made, "RabbitMQ's routes": described.table(("Area", "Paths begin with"), rows)}


def generate(root: pathlib.Path, printed_keys: str) -> dict[str, str]:
    """Returns the page and the OpenAPI document by their paths."""
    routes = in_code(root)
    listed = list(operations(described.read(root, DESCRIPTIONS, printed_keys, [2, 3]), routes))
    described.require(problems(listed, routes))
    return {PAGE: described.page(root, PAGE, tables(listed)), DOCUMENT: openapi.document(listed)}
