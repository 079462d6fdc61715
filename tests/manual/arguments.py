"""Checks that docs/reference/arguments.md lists the arguments, headers and policy keys of the broker's source, and no others."""

from __future__ import annotations

import pathlib
import re
import subprocess
from collections.abc import Iterator

PAGE = "docs/reference/arguments.md"
POLICY_KEYS = "router/policy_check.c"
UNDOCUMENTED = {
    "x-half", "x-half-",    # prefixes
    "x-opt-mqtt-client-id", "x-reply-to-topic",     # docs/use/mqtt.md describes them
    "x-queue-name",     # a header of STOMP frames, which docs/use/stomp.md describes
    "x-cc", "x-first-death-", "x-last-death-", "x-opt-delivery-time",   # annotations, which docs/use/amqp10.md describes
    "x-opt-jms-dest", "x-subscription-topic",   # docs/use/jms.md describes them
    "x-opt-shovel-name", "x-opt-shovel-type", "x-opt-shovelled-by", "x-opt-shovelled-timestamp",    # set by AMQP 1.0 shovels
    "x-bound-from", "x-downstream-id", "x-downstream-name", "x-downstream-vhost", "x-internal-purpose",    # set by federation links
    "x-owner", "x-warren-replays", "x-warren-last-batch", "x-warren-stream-end",    # set by Warren for its own shovels and federation links
    "x-event", "x-jms-topic", "x-lvc", "x-riak", "x-rtopic", "x-script",    # exchange types that an import skips
}


def names_in_source(root: pathlib.Path) -> set[str]:
    """Returns the string literals of the broker that begin with x-."""
    sources = [f"{folder}/*.[ch]" for folder in ("base", "config", "router", "replication", "node")]
    found = subprocess.run(["git", "grep", "-ohE", '"x-[a-z0-9-]+"', "--", *sources], cwd=root, capture_output=True, text=True, check=True)
    return {literal.strip('"') for literal in found.stdout.split()}


def policy_keys_in_source(root: pathlib.Path) -> set[tuple[str, bool]]:
    """Returns each policy key, and whether an operator policy can contain it."""
    rows = re.findall(r'^    \{"([a-z-]+)", [A-Z_01]+, (true|false),', (root / POLICY_KEYS).read_text(encoding="utf-8"), re.MULTILINE)
    return {(key, operator == "true") for key, operator in rows}


def policy_keys_on_page(page: str) -> set[tuple[str, bool]]:
    """Returns the same from the tables that have the column Operator."""
    rows = re.findall(r"^\| ([^|]+) \|[^|]+\| (Yes|No) \|", page, re.MULTILINE)
    return {(key, operator == "Yes") for keys, operator in rows for key in re.findall(r"`([^`]+)`", keys)}


def faults(root: pathlib.Path) -> Iterator[str]:
    """Yields a line for each difference between the page and the source."""
    page, names = (root / PAGE).read_text(encoding="utf-8"), names_in_source(root)
    first_cells = " ".join(re.findall(r"^\| ([^|]+) \|", page, re.MULTILINE))
    for name in sorted(names - UNDOCUMENTED - set(re.findall(r"`(x-[a-z0-9-]+)`", first_cells))):
        yield f"{PAGE}: {name} has no row; add one, or add the name to UNDOCUMENTED in tests/manual/arguments.py"
    for name in sorted((set(re.findall(r"`(x-[a-z0-9-]+)`", page)) | UNDOCUMENTED) - names):
        yield f"{PAGE}: {name} is not in the source; remove it from the page or from tests/manual/arguments.py"
    for key in sorted({key for key, _ in policy_keys_in_source(root) ^ policy_keys_on_page(page)}):
        yield f"{PAGE}: the policy key {key} is missing, unknown, or has the wrong value under Operator; see {POLICY_KEYS}"
