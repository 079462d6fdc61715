"""Compares docs/reference/http-api.md with node/http/route_table.c.

Each of Warren's own routes needs a row with its method, path and tag. RabbitMQ's routes are listed by path prefix.
"""

from __future__ import annotations

import pathlib
import re
from collections.abc import Iterator
from typing import NamedTuple

PAGE = "docs/reference/http-api.md"
TABLE = "node/http/route_table.c"
OWN_MARK = "of our own"     # the comment on a route of Warren's that lies below one of RabbitMQ's prefixes
MANAGEMENT_PAGE = ("/", "/page/{}")


class Route(NamedTuple):
    """One method of one path."""

    tag: str
    is_marked_own: bool


def in_code(root: pathlib.Path) -> dict[str, Route]:
    """Returns the routes of the table by "METHOD /path"."""
    routes = {}
    for entry in re.split(r'^    \{(?="/)', (root / TABLE).read_text(encoding="utf-8"), flags=re.MULTILINE)[1:]:
        path = entry.split('"')[1]
        tags = {key: tag.lower() for key, tag in re.findall(r"(?:(\w+) = )?TAG_(\w+)", entry)}
        read = " or ".join(tags[key] for key in ("", "OR_READ_BY") if key in tags)
        for method in re.findall(r"\b(GET|PUT|POST|DELETE) =", entry):
            routes[f"{method} {path}"] = Route(read if method == "GET" else tags.get("CHANGED_BY", tags[""]), OWN_MARK in entry)
    return routes


def is_below(request: str, prefix: str) -> bool:
    """Whether the path of "METHOD /path" is `prefix` or lies below it."""
    return f"{request.split()[1]}/".startswith(f"{prefix}/")


def faults(root: pathlib.Path) -> Iterator[str]:
    """Yields a line for each difference between the page and the route table."""
    routes = in_code(root)
    own, _, rabbitmq = (root / PAGE).read_text(encoding="utf-8").partition("\n## RabbitMQ's routes\n")
    rows = {re.sub(r"\{\w+\}", "{}", request): tag
            for request, tag in re.findall(r"^\| `([A-Z]+ /\S*)` \| ([a-z ]+) \|", own, re.MULTILINE)}
    prefixes = re.findall(r"`(/[^`]+)`", "".join(re.findall(r"^\|.*", rabbitmq, re.MULTILINE)))
    for request, tag in rows.items():
        if request not in routes:
            yield f"{PAGE}: {TABLE} has no route {request}"
        elif tag != routes[request].tag:
            yield f"{PAGE}: the tag of {request} is {routes[request].tag}"
    for prefix in prefixes:
        if not any(is_below(request, prefix) for request in routes):
            yield f"{PAGE}: {TABLE} has no route below {prefix}"
    for request, route in routes.items():
        is_rabbitmq = not route.is_marked_own and any(is_below(request, prefix) for prefix in prefixes)
        if request not in rows and not is_rabbitmq and request.split()[1] not in MANAGEMENT_PAGE:
            yield f"{PAGE}: the route {request} is missing"
