"""Formats the routes of the HTTP API as an OpenAPI 3.0 document."""

from __future__ import annotations

import json
import re
from typing import Any, NamedTuple

API_VERSION = "1.0"
ABOUT = ("RabbitMQ's management API, and the routes that Warren adds. The extension x-user-tags lists the user tags that allow an "
         "operation, besides administrator. Some operations also require permissions on the vhost or the object. The fields of "
         "bodies are described in text, not as schemas. Some routes offer a dry run, with /api/dry-run/ in the place of /api/.")
RABBITMQ_API = "https://www.rabbitmq.com/docs/http-api-reference"
STRING = {"type": "string"}
JSON = {"application/json": {"schema": {"type": "object"}}}
BINARY = {"application/octet-stream": {"schema": {"type": "string", "format": "binary"}}}
COMPONENTS = {
    "securitySchemes": {"password": {"type": "http", "scheme": "basic"}, "token": {"type": "http", "scheme": "bearer"}},
    "requestBodies": {
        "json": {"content": JSON},
        "binary": {"content": BINARY},
        "messages": {"content": {**JSON, **BINARY}},
        "login": {"content": {"application/x-www-form-urlencoded": {
            "schema": {"type": "object", "properties": {"username": STRING, "password": STRING}}}}},
    },
    "responses": {
        "success": {"description": "The request succeeded."},
        "refused": {"description": "The login failed, or the user lacks the tag or a permission."},
        "error": {"description": "The request failed.",
                  "content": {"application/json": {"schema": {"type": "object", "properties": {"error": STRING, "reason": STRING}}}}},
    },
}


class Route(NamedTuple):
    """What the route table says about one method of one path."""

    tags: tuple[str, ...]   # Any one of these user tags is enough. "none" needs no login.
    body: str               # a key of the components' requestBodies
    is_marked_own: bool


class Operation(NamedTuple):
    """A route with its description."""

    method: str
    path: str
    route: Route
    section: str
    is_own: bool
    input: str      # empty for RabbitMQ's routes
    text: str


def without_links(text: str) -> str:
    """Replaces Markdown links by their text, because tools do not resolve links to the manual."""
    return re.sub(r"\[([^\]]*)\]\([^)\s]*\)", r"\1", text)


def operation(one: Operation) -> dict[str, Any]:
    """Returns an Operation Object."""
    is_public = one.route.tags == ("none",)
    made: dict[str, Any] = {"operationId": "_".join(re.findall(r"[a-z0-9]+", f"{one.method} {one.path}".lower())), "tags": [one.section]}
    if one.is_own:
        made["description"] = without_links(f"Input: {one.input}\n\nReply: {one.text}")
    else:
        made["summary"] = one.text
    made.update({"security": []} if is_public else {"x-user-tags": list(one.route.tags)})
    if names := dict.fromkeys(re.findall(r"`\?(\w+)=", f"{one.input} {one.text}")):
        made["parameters"] = [{"name": name, "in": "query", "schema": STRING} for name in names]
    if one.method in ("PUT", "POST") and not one.input.startswith("None"):
        made["requestBody"] = {"$ref": f"#/components/requestBodies/{one.route.body}"}
    shared = {"2XX": "success", **({} if is_public else {"401": "refused"}), "default": "error"}
    made["responses"] = {status: {"$ref": f"#/components/responses/{name}"} for status, name in shared.items()}
    return made


def document(operations: list[Operation]) -> str:
    """Returns the document as JSON. Each operation takes one line, so that a change to a route is a small difference."""
    paths: dict[str, dict[str, Any]] = {}
    for one in operations:
        parameters = [{"name": name, "in": "path", "required": True, "schema": STRING} for name in re.findall(r"\{(\w+)\}", one.path)]
        paths.setdefault(one.path, {"parameters": parameters} if parameters else {})[one.method.lower()] = operation(one)
    sections = {one.section: "http-api.md" if one.is_own else RABBITMQ_API for one in operations}
    head = {
        "openapi": "3.0.3",
        "info": {"title": "Warren HTTP API", "version": API_VERSION, "description": ABOUT},
        "servers": [{"url": "http://localhost:15672"}],
        "security": [{"password": []}, {"token": []}],
        "tags": [{"name": name, "externalDocs": {"url": url}} for name, url in sections.items()],
        "components": COMPONENTS,
    }
    items = (f'    "{path}": {{\n' + ",\n".join(f'      "{key}": {json.dumps(value)}' for key, value in item.items()) + "\n    }"
             for path, item in paths.items())
    return json.dumps(head, indent=2).removesuffix("\n}") + ',\n  "paths": {\n' + ",\n".join(items) + "\n  }\n}\n"
