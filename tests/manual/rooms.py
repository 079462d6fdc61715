"""Tables made from other pages: source folders by the first sentence of their README, decisions by their title."""

from __future__ import annotations

import pathlib
import re

LAYERS = ("base", "config", "router", "replication", "node", "ha")


def first_sentence(readme: pathlib.Path) -> str:
    """Returns the first sentence after the title, without the opening words "This folder"."""
    _, _, text = readme.read_text(encoding="utf-8").strip().partition("\n")
    paragraph = " ".join(text.strip().partition("\n\n")[0].split())
    sentence = re.split(r"(?<=[.:])\s+(?=[A-Z`|[])", paragraph)[0].rstrip(".:")
    sentence = re.sub(r"^This folder (\w)", lambda match: match[1].upper(), sentence)
    return re.sub(r"\[([^\]]*)\]\([^)]*\)", r"\1", sentence).replace("<", "&lt;")


def table(root: pathlib.Path) -> str:
    """Markdown: a row for each folder that has a README, in the order of the layers."""
    lines = ["| Folder | Purpose |", "| --- | --- |"]
    for layer in LAYERS:
        for readme in sorted((root / layer).rglob("README.md")):
            folder = readme.parent.relative_to(root)
            lines.append(f"| [{folder}](../../{folder}/README.md) | {first_sentence(readme)} |")
    return "\n".join(lines) + "\n"


def decisions(root: pathlib.Path) -> str:
    """Markdown: a row for each decision."""
    lines = ["| Number | Decision |", "| --- | --- |"]
    for page in sorted((root / "docs" / "internals" / "decisions").glob("0*.md")):
        title = re.sub(r"^#\s+(?:Decision\s+)?(?:\d+[.:]?\s+)?", "", page.read_text(encoding="utf-8").partition("\n")[0])
        lines.append(f"| [{page.name[:4]}]({page.name}) | {title} |")
    return "\n".join(lines) + "\n"
