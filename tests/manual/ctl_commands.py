"""Generates the manual's tables of warrenctl commands from the command table in ha/ctl."""

from __future__ import annotations

import pathlib
import sys

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "ha"))
from ctl import commands  # noqa: E402

HEADER = "| Command | Tools | Description |\n| --- | --- | --- |\n"
USUAL_TIMEOUT_S = 60.0
# RabbitMQ has no such commands, but Warren also offers them under RabbitMQ's tool names.
EXTENSIONS = frozenset({"await_settled", "check_if_node_is_in_service", "leave_cluster", "list_half_messages"})


def row(command: commands.Command) -> str:
    """Returns the Markdown table row of one command."""
    is_extension = command.tools == commands.OWN or command.name in EXTENSIONS
    name = f"`{command.name}`" + (" **(Warren)**" if is_extension else "")
    tools = ", ".join(tool.removeprefix("rabbitmq").lstrip("-") for tool in command.tools)
    description = command.about.replace("<", "&lt;").replace("|", "\\|").replace("*", "\\*").removesuffix(".") + "."
    if command.default_timeout != USUAL_TIMEOUT_S:
        description += f" Default timeout: {command.default_timeout:g} s."
    return f"| {name} | {'all' if command.tools == commands.TOOLS else tools} | {description} |"


def tables() -> str:
    """Returns a heading and a Markdown table for each section of `warrenctl help`."""
    everything = commands.table()
    sections = []
    for section in commands.SECTIONS:
        rows = [row(command) for _, command in sorted(everything.items()) if command.section == section]
        if rows:
            sections.append(f"### {section.capitalize()}\n\n{HEADER}" + "\n".join(rows))
    return "\n\n".join(sections) + "\n"
