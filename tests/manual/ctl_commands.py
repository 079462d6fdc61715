"""Generates the tables of docs/reference/command-line.md from the command table in ha/ctl."""

from __future__ import annotations

import pathlib
import re
import sys
from collections.abc import Iterable

import described

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "ha"))
from ctl import commands  # noqa: E402
from ctl.cli import options  # noqa: E402

PAGE = "docs/reference/command-line.md"
DESCRIPTIONS = "the help texts in ha/ctl"
USUAL_TIMEOUT_S = 60.0
# RabbitMQ has no such commands, but Warren also offers them under RabbitMQ's tool names.
EXTENSIONS = frozenset({"await_settled", "check_if_node_is_in_service", "leave_cluster", "list_half_messages"})
# In these sections, RabbitMQ's commands differ enough to need a description. Elsewhere the name is enough.
DESCRIBED_SECTIONS = frozenset({"Nodes", "Upgrade"})
INACTIVE = {"Not supported": "Not supported", "Has no effect": "Accepted, but without effect"}  # by the start of the description


def sentence(text: str) -> str:
    """Turns a help text into a sentence in Markdown."""
    text = re.sub(r"^Health check that exits with a non-zero code", "Fails", text)
    return re.sub(r"([|*\\])", r"\\\1", text[0].upper() + text[1:].removesuffix(".")).replace("<", "&lt;") + "."


def code(text: str) -> str:
    """Formats the text of a table cell as code."""
    return "`" + text.strip().replace("|", "\\|") + "`"


def is_own(command: commands.Command) -> bool:
    """Whether RabbitMQ lacks the command."""
    return command.tools == commands.OWN or command.name in EXTENSIONS


def description_table(listed: Iterable[commands.Command]) -> str:
    """Returns a table with the description of each command."""
    def timeout(command: commands.Command) -> str:
        return f" ({command.default_timeout:g} s)" if command.default_timeout != USUAL_TIMEOUT_S else ""

    return described.table(("Command", "Description"), ([code(one.name) + timeout(one), sentence(one.about)] for one in listed))


def warrenctl_tables() -> dict[str, str]:
    """Returns the tables of warrenctl's commands by title. Each command is in exactly one of them."""
    everything = sorted(commands.table().values(), key=lambda one: (commands.SECTIONS.index(one.section), one.name))
    explained, named = [], {}
    for one in (one for one in everything if not is_own(one)):
        inactive = next((title for start, title in INACTIVE.items() if one.about.startswith(start)), None)
        if not inactive and (one.section in DESCRIBED_SECTIONS or one.default_timeout != USUAL_TIMEOUT_S):
            explained.append(one)
        else:
            named.setdefault(inactive or one.section.capitalize(), []).append(code(one.name))
    rows = sorted(([title, ", ".join(names)] for title, names in named.items()), key=lambda row: row[0] in INACTIVE.values())
    return {"Warren's commands": description_table(filter(is_own, everything)), "Cluster commands": description_table(explained),
            "Other commands": described.table(("Area", "Commands"), rows)}


def generate(root: pathlib.Path, _printed_keys: str) -> dict[str, str]:
    """Returns the page by its path."""
    general = described.table(("Option", "Description"), ([code(name), sentence(about)] for name, about in options.DESCRIPTIONS))
    return {PAGE: described.page(root, PAGE, {**warrenctl_tables(), "General options": general})}
