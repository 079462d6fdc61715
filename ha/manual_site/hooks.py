"""MkDocs hooks that make the site show the Markdown files as a code host does."""

import functools
import html
import pathlib
import re
import urllib.parse
from typing import Any

from markdown_it import MarkdownIt
from mkdocs.exceptions import PluginError
from mkdocs.structure.files import File
from mkdocs.structure.toc import get_toc
from mkdocs.utils import get_relative_url

ROOT = pathlib.Path(__file__).resolve().parents[2]
DOCS = ROOT / "docs"
# Python-Markdown, which MkDocs uses, knows neither code blocks in lists nor indentation by fewer than four spaces.
PARSER = MarkdownIt("commonmark").enable("table")
LINK = re.compile(r'<a href="([^"]*)">(.*?)</a>', re.DOTALL)


def on_files(files: Any, config: Any) -> Any:
    for path in ROOT / "CHANGELOG.md", ROOT / "node/http/page/icon.svg":
        files.append(File(path.name, str(path.parent), config["site_dir"], use_directory_urls=False))
    return files


def on_page_markdown(markdown: str, page: Any, **_: Any) -> str:
    """Leaves MkDocs only the heading, from which it takes the page's title."""
    page.source = markdown
    return markdown.partition("\n")[0]


def on_page_content(content: str, page: Any, files: Any, **_: Any) -> str:
    tokens, headings = PARSER.parse(page.source), []
    for token, inline in zip(tokens, tokens[1:]):
        if token.type == "heading_open":
            title = "".join(child.content for child in inline.children or [])
            token.attrSet("id", anchor := anchor_of(title))
            headings.append({"level": int(token.tag[1]), "id": anchor, "name": html.escape(title), "children": []})
    page.toc = get_toc(headings)    # The search plugin indexes the sections that it lists.
    return LINK.sub(lambda link: resolve(link[1], link[2], page, files), PARSER.renderer.render(tokens, PARSER.options, {}))


def on_page_context(context: Any, **_: Any) -> Any:
    context["menu"] = menu()
    return context


def on_template_context(context: Any, **_: Any) -> Any:
    return on_page_context(context)


def anchor_of(title: str) -> str:
    return re.sub(r"[^\w\- ]", "", title.strip().lower()).replace(" ", "-")


def resolve(target: str, text: str, page: Any, files: Any) -> str:
    """Returns the HTML of a link. A file of the repository that is not on the site is named instead."""
    address = urllib.parse.urlsplit(html.unescape(target))
    if address.scheme or not address.path:
        return f'<a href="{target}">{text}</a>'
    path = (pathlib.Path(page.file.abs_src_path).parent / urllib.parse.unquote(address.path)).resolve()
    if not path.exists():
        raise PluginError(f"{page.file.src_path} links to {target}, which does not exist")
    name = path / "README.md" if path.is_dir() else path
    file = files.get_file_from_path(str(name.relative_to(DOCS if name.is_relative_to(DOCS) else ROOT)))
    if not file or pathlib.Path(file.abs_src_path).resolve() != name:
        return f"{text} (<code>{html.escape(str(path.relative_to(ROOT)))}</code> in the repository)"
    return f'<a href="{get_relative_url(file.url, page.url)}{"#" if address.fragment else ""}{address.fragment}">{text}</a>'


@functools.cache
def menu() -> list[tuple[str, list[tuple[str, str]]]]:
    """Returns the headings of the manual's index, each with the titles and addresses of its pages."""
    sections = []
    for section in (DOCS / "README.md").read_text(encoding="utf-8").split("\n## ")[1:]:
        links = re.findall(r"\[([^\]]+)\]\(([\w./-]+)\.md\)", section)
        pages = [(title[0].upper() + title[1:], re.sub("README$", "index", name) + ".html") for title, name in links]
        sections.append((section.partition("\n")[0], pages))
    return sections
