"""What a machine can see of the manual: README.md, docs/, and links of every other page."""

from __future__ import annotations

import functools
import pathlib
import re
import subprocess
from collections.abc import Iterator

import arguments
import cells
import ctl_commands
import described
import guarantees
import http_routes
import keys
import limits
import log_events
import metrics
import releases
import rooms
from wrap import wrap

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
NOT_HERE = {"log.exchange", "management.listeners.*", "prometheus.listeners.*"}   # keys that pages name to say that they are missing
SOURCES = {".c", ".h", ".py", ".js"}
TABLES_END = "<!-- end of tables -->\n"
LINK = re.compile(r"\[[^\]]*\]\(([^)\s]+)\)")
CODE = re.compile(r"^ *```.*?^ *```$|`[^`\n]*`", re.MULTILINE | re.DOTALL)


def pages() -> list[pathlib.Path]:
    """Every page of the project."""
    listed = subprocess.run(["git", "ls-files", "-co", "--exclude-standard", "*.md"], cwd=ROOT, capture_output=True, text=True, check=True)
    return [path for name in sorted(set(listed.stdout.split("\n"))) if name and (path := ROOT / name).exists()]


def manual() -> list[pathlib.Path]:
    """The pages whose form is checked too."""
    return [path for path in pages() if path == ROOT / "README.md" or path.is_relative_to(ROOT / "docs")]


@functools.cache
def anchors(page: pathlib.Path) -> frozenset[str]:
    """The names that a page's headings have on the usual sites."""
    titles = re.findall(r"^#+ (.+)$", re.sub(r"^ *```.*?^ *```$", "", page.read_text(encoding="utf-8"), flags=re.MULTILINE | re.DOTALL),
                        re.MULTILINE)
    plain = [re.sub(r"\[([^\]]*)\]\([^)]*\)", r"\1", title).strip().lower() for title in titles]
    return frozenset(re.sub(r"[^\w\- ]", "", title).replace(" ", "-") for title in plain)


def dead_links(page: pathlib.Path) -> Iterator[str]:
    """Links within the project that lead nowhere."""
    for target in LINK.findall(CODE.sub("", page.read_text(encoding="utf-8"))):
        path, _, anchor = target.partition("#")
        if re.match(r"[a-z]+:", path):
            continue
        there = (page.parent / path).resolve() if path else page
        if not there.exists():
            yield f"{page.relative_to(ROOT)}: {target} is not there"
        elif anchor and there.suffix == ".md" and anchor not in anchors(there):
            yield f"{page.relative_to(ROOT)}: {target} names no heading"


def is_long(page: pathlib.Path) -> bool:
    """Prose goes beyond 100 columns; shorter lines may stand as somebody broke them."""
    text = page.read_text(encoding="utf-8")
    return text != wrap(text) and max(map(len, set(text.split("\n")) - set(wrap(text).split("\n"))), default=0) > 100


def made_tables(program: str) -> dict[pathlib.Path, str]:
    """The pages with tables that are made from the source, as they should be."""
    made = {
        "reference/configuration.md": keys.tables(keys.printed(program)) + keys.aliases(ROOT),
        "reference/metrics.md": metrics.tables(ROOT),
        "internals/folders.md": rooms.table(ROOT),
        "internals/decisions/README.md": rooms.decisions(ROOT),
    }
    found = {}
    for name, tables in made.items():
        page = ROOT / "docs" / name
        before, mark, rest = re.split(r"(<!-- tables: .* -->\n)", page.read_text(encoding="utf-8"))
        found[page] = f"{before}{mark}\n{tables}\n{TABLES_END}{rest.partition(TABLES_END)[2]}"
    return found


def described_files(program: str, mend: bool) -> Iterator[str]:
    """Yields the faults of the files that are made from the source and tests/manual/descriptions. With `mend`, writes them."""
    for generator in (arguments, ctl_commands, http_routes, limits, log_events):
        try:
            files = generator.generate(ROOT, keys.printed(program))
        except described.DescriptionError as error:
            yield str(error)
            continue
        for name, text in files.items():
            if mend:
                (ROOT / name).write_text(text, encoding="utf-8")
            elif not (ROOT / name).exists() or text != (ROOT / name).read_text(encoding="utf-8"):
                yield (f"{name}: it differs from the source; its rows are edited in {generator.DESCRIPTIONS}, "
                       "and tests/manual/run --write regenerates it")


def strange_paths(page: pathlib.Path) -> Iterator[str]:
    """Source files that a page names and that are not there; a star stands for anything."""
    for path in re.findall(r"`((?:base|config|router|replication|node|ha|tests)/[\w./*\[\]-]+)`", page.read_text(encoding="utf-8")):
        if not any(ROOT.glob(path.rstrip("/"))):
            yield f"{page.relative_to(ROOT)}: {path} is not there"


@functools.cache
def names_in_source() -> frozenset[str]:
    """Names of functions and constants, and whatever else looks like one."""
    code = subprocess.run(["git", "grep", "-ohwP", "[A-Za-z][A-Za-z0-9]*_[A-Za-z0-9_]+",
                           "--", "*.c", "*.h", "*.py", "*.js", "CMakeLists.txt", "ha"],
                          cwd=ROOT, capture_output=True, text=True, check=True).stdout
    return frozenset(code.split())


@functools.cache
def audit_actions() -> frozenset[str]:
    """Actions of the audit trail, some of which look like keys."""
    code = "".join((ROOT / "node/http" / name).read_text(encoding="utf-8") for name in ("route_table.c", "api/runtime.c"))
    return frozenset(re.findall(r'"([a-z_]+\.[a-z_.]+)"', code))


def strange_names(page: pathlib.Path) -> Iterator[str]:
    """Functions and constants that a page names, as `group_propose()` and `LINK_QUEUE_MAX`, and that are not there."""
    for name in re.findall(r"`([a-z]+_[a-z0-9_]+(?=\(\)`)|[A-Z][A-Z0-9]*_[A-Z0-9_]+(?=`))", page.read_text(encoding="utf-8")):
        if not {name, name.removeprefix("RABBITMQ_")} & names_in_source():
            yield f"{page.relative_to(ROOT)}: the code has no {name}"


def strange_words(page: pathlib.Path, keys_of_program: str, commands_of_tool: frozenset[str]) -> Iterator[str]:
    """Keys of the configuration and commands of warrenctl that a page names and that do not exist."""
    text = re.sub(rf"<!-- tables: .*?{TABLES_END}", "", page.read_text(encoding="utf-8"), flags=re.DOTALL)
    for key in re.findall(r"`([a-z_]+\.[\w.*-]+)(?: = [^`]*)?`", text):
        if not keys.is_known(key, keys_of_program) and key not in NOT_HERE and key not in audit_actions():
            yield f"{page.relative_to(ROOT)}: there is no key {key}"
    for words in re.findall(r"\b(?:warrenctl|rabbitmqctl)((?: [^\s`|]+)+)", text):
        command = next((word for word in words.split() if re.fullmatch(r"[a-z]+(?:_[a-z]+)+", word)), "help")
        if command not in commands_of_tool:
            yield f"{page.relative_to(ROOT)}: warrenctl has no command {command}"


def faults_of_rooms() -> Iterator[str]:
    """Folders of the source without a README, and files that a README names and that are nowhere."""
    listed = subprocess.run(["git", "ls-files", "-co", "--exclude-standard"], cwd=ROOT, capture_output=True, text=True, check=True)
    files = [pathlib.PurePath(name) for name in listed.stdout.splitlines() if (ROOT / name).exists()]
    names = {path.name for path in files}
    for folder in sorted({path.parent for path in files if path.parts[0] in rooms.LAYERS and path.suffix in SOURCES}):
        is_subpackage = (ROOT / folder.parent / "__init__.py").exists()     # The README of its parent describes it.
        if not is_subpackage and not (ROOT / folder / "README.md").exists():
            yield f"{folder} has no README.md"
    for page in (path for path in files if path.name == "README.md" and path.parts[0] in rooms.LAYERS):
        for name in re.findall(r"`([\w-]+\.(?:c|h|py|js))`", (ROOT / page).read_text(encoding="utf-8")):
            if name not in names:
                yield f"{page}: {name} is not there"


def missing_from_index() -> Iterator[str]:
    """Pages that neither docs/README.md nor the README of their own folder links to."""
    indexes = [page for page in manual() if page.name == "README.md" and page.parent != ROOT]
    listed = {(index.parent / target.partition("#")[0]).resolve()
              for index in indexes for target in LINK.findall(index.read_text(encoding="utf-8"))}
    for page in manual():
        if page not in listed and page != ROOT / "docs" / "README.md":
            yield f"{page.relative_to(ROOT)}: the index in docs/README.md does not list this page"


def write(program: str) -> None:
    """Mends tables and long lines."""
    list(described_files(program, mend=True))   # faults() reports what could not be generated.
    for page, text in made_tables(program).items():
        page.write_text(text, encoding="utf-8")
    for page in filter(is_long, manual()):
        page.write_text(wrap(page.read_text(encoding="utf-8")), encoding="utf-8")


def faults(program: str) -> list[str]:
    """A line for each fault."""
    found = [fault for page in pages() for fault in dead_links(page)]
    found += [fault for page in manual() for fault in strange_paths(page)]
    found += [fault for page in pages() for fault in strange_names(page)]
    found += faults_of_rooms()
    found += missing_from_index()
    found += releases.faults(ROOT, manual())
    found += guarantees.faults(ROOT)
    found += cells.faults(ROOT, manual())
    found += described_files(program, mend=False)
    tool = subprocess.run([ROOT / "ha" / "warrenctl", "help"], capture_output=True, text=True, check=True).stdout
    commands, printed = frozenset(re.findall(r"^   ([a-z_-]+) ", tool, re.MULTILINE)), keys.printed(program)
    found += [fault for page in manual() for fault in strange_words(page, printed, commands)]
    found += [f"{page.relative_to(ROOT)}: its tables differ from the source; tests/manual/run --write regenerates them"
              for page, text in made_tables(program).items() if text != page.read_text(encoding="utf-8")]
    found += [f"{page.relative_to(ROOT)}: lines beyond 100 columns; tests/manual/run --write wraps them"
              for page in filter(is_long, manual())]
    return found
