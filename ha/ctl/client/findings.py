"""The cluster's list of findings, which the nodes compute, and its text. `doctor`, `explain` and `recover` print parts of it."""

import typing

from ..cli import escape
from .api import Api

Json = dict[str, typing.Any]

PATH = "/api/findings"


def listed(api: Api) -> Json:
    """Returns the list. It is empty and not complete if the node's version has none, as can happen during an upgrade."""
    return api.find(PATH) or {"findings": [], "pending": [], "complete": False}


def is_complete(found: Json) -> bool:
    """Returns whether the user may see all findings, and every connected node has given its own."""
    return bool(found["complete"] and not found["silent_nodes"])


def concerning(api: Api, objects: set[tuple[str, str | None, str]]) -> list[Json]:
    """Returns the findings about the whole cluster, and about the objects, each given as (type, vhost, name)."""
    return [finding for finding in listed(api)["findings"] for item in [finding["object"]]
            if item["type"] == "cluster" or (item["type"], item.get("vhost"), item.get("name")) in objects]


def subject(finding: Json) -> str:
    """Names the finding's object."""
    item = finding["object"]
    vhost = f" in vhost '{item['vhost']}'" if "vhost" in item and item["type"] != "vhost" else ""
    return escape.line(f"{item['type']} '{item['name']}'{vhost}" if item.get("name") else item["type"])


def headline(finding: Json) -> str:
    """Returns the cause as one line. The cause of an object in a vhost does not name that object itself."""
    name = subject(finding)
    return (f"{name[0].upper()}{name[1:]}: " if "vhost" in finding["object"] else "") + escape.line(finding["cause"])


def describe_pending(pending: list[Json]) -> list[str]:
    """Returns one paragraph about conditions that are no findings yet, or none."""
    lines = [f"  {headline(finding)}" for finding in pending]
    return ["\n".join(["Routine work can cause the following, which becomes a finding if it lasts:", *lines])] if pending else []


def describe(finding: Json) -> str:
    """Returns a heading, and an indented line for each part. Causes and commands contain names that clients have chosen."""
    parts = {"Cause": finding["cause"], "Remedy": finding["remedy"], "Command": finding.get("command"),
             "Manual": f"docs/{finding['manual']}"}
    return "\n".join([f"{finding['severity'].upper()}: {subject(finding)}",
                      *(f"  {label}: {escape.line(text)}" for label, text in parts.items() if text)])
