"""Generates docs/reference/arguments.md: queue settings from their table in C, and other arguments and headers from descriptions."""

from __future__ import annotations

import pathlib
import re
import subprocess
import tempfile
from collections.abc import Iterator

import described

PAGE = "docs/reference/arguments.md"
DESCRIPTIONS = f"{described.FOLDER}/arguments.txt"
PRINTER = ("tests/manual/setting_tables.c", "router/setting_table.c", "base/check.c")
UNDOCUMENTED = {
    "x-half", "x-half-", "x-kafka-", "x-parked-", "x-schedule-", "x-subscription-",   # prefixes
    "x-amz-content-sha256", "x-amz-date", "x-amz-security-token", "x-amz-server-side-encryption",   # HTTP headers for AWS
    "x-amz-server-side-encryption-aws-kms-key-id", "x-aws-ec2-metadata-token",
    "x-opt-mqtt-client-id", "x-reply-to-topic",     # the protocol pages describe them
    "x-opt-rabbitmq-received-time",                 # the protocol pages describe it
    "x-kafka-topic",                                # the row of x-kafka-partitions describes it
    "x-queue-name",     # a header of STOMP frames, which docs/use/stomp.md describes
    "x-cc", "x-first-death-", "x-last-death-",   # annotations, which the protocol pages describe
    "x-browse", "x-jms", "x-no-local-id", "x-opt-jms-msg-type", "x-subscription-selector",
    "x-jms-dead-letters", "x-opt-jms-dest", "x-subscription-topic",   # the protocol pages describe them
    "x-opt-delivery-", "x-opt-delivery-cron", "x-opt-delivery-period", "x-opt-delivery-repeat",     # refused, as the page on ActiveMQ says
    "x-opt-shovel-name", "x-opt-shovel-type", "x-opt-shovelled-by", "x-opt-shovelled-timestamp",    # set by AMQP 1.0 shovels
    "x-bound-from", "x-downstream-id", "x-downstream-name", "x-downstream-vhost", "x-internal-purpose",    # set by federation links
    "x-warren-exchange", "x-warren-properties", "x-warren-routing-key",     # never leave the node (node/formats/message/origin.h)
    "x-created",    # set by Warren in the stored value of a schedule
    "x-owner", "x-warren-replays", "x-warren-last-batch", "x-warren-stream-end",    # set by Warren for its own shovels and federation links
    "x-warren-offset", "x-warren-park", "x-warren-unroutable",
    "x-event", "x-jms-topic", "x-lvc", "x-riak", "x-rtopic", "x-script",    # exchange types that an import skips
}


def names_in_source(root: pathlib.Path) -> set[str]:
    """Returns the string literals of the broker that begin with x-."""
    sources = [f"{folder}/*.[ch]" for folder in ("base", "config", "router", "replication", "node")]
    found = subprocess.run(["git", "grep", "-ohE", '"x-[a-z0-9-]+"', "--", *sources], cwd=root, capture_output=True, text=True, check=True)
    return {literal.strip('"') for literal in found.stdout.split()}


def setting_tables(root: pathlib.Path) -> str:
    """Returns router/setting_table.c as Markdown."""
    with tempfile.TemporaryDirectory() as folder:
        subprocess.run(["cc", "-I.", "-D_GNU_SOURCE", "-o", f"{folder}/print", *PRINTER], cwd=root, check=True)
        return subprocess.run([f"{folder}/print"], capture_output=True, text=True, check=True).stdout


def problems(page: str, names: set[str]) -> Iterator[str]:
    """Yields a line for each difference between the names on the page and those in the source."""
    first_cells = " ".join(re.findall(r"^[|*] ([^|\n]+)", page, re.MULTILINE))    # of rows, and the items of lists
    for name in sorted(names - UNDOCUMENTED - set(re.findall(r"`(x-[a-z0-9-]+)`", first_cells))):
        yield (f"{DESCRIPTIONS}: add a row for {name} to this file, and run tests/manual/run --write; "
               "if users never see the name, add it to UNDOCUMENTED in tests/manual/arguments.py")
    for name in sorted((set(re.findall(r"`(x-[a-z0-9-]+)`", page)) | UNDOCUMENTED) - names):
        yield f"{DESCRIPTIONS}: {name} is not in the source; remove it from this file, {PAGE} or tests/manual/arguments.py"


def generate(root: pathlib.Path, printed_keys: str) -> dict[str, str]:
    """Returns the page by its path."""
    sections = described.read(root, DESCRIPTIONS, printed_keys, [2, 3, 4])
    described.require(f"{DESCRIPTIONS}: {row[0]} needs {len(rows[0])} cells"
                      for rows in sections.values() for row in rows if len(row) != len(rows[0]))
    tables = {title: described.table(rows[0], rows[1:]) for title, rows in sections.items()}
    page = described.page(root, PAGE, {**tables, "Queue settings": setting_tables(root)})
    described.require(problems(page, names_in_source(root)))
    return {PAGE: page}
