"""Runs the commands of a page as a reader would: a shell in an empty folder, on a network of its own.

A block that begins with ```sh is run, and one with ```python by Debian's Python; other blocks are only shown. In a network
namespace all ports are free, so the commands run as they stand, with the default ports.
"""

from __future__ import annotations

import ctypes
import os
import pathlib
import re
import subprocess
import sys
import tempfile
import textwrap
from collections.abc import Iterator, Mapping
from contextlib import contextmanager

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
BLOCK = re.compile(r"^( *)```(\w*)\n(.*?)^\1```$", re.MULTILINE | re.DOTALL)   # one in a list is indented
CLONE_NEWNET = 0x40000000


class PageFailed(AssertionError):
    """A command of a page did not end with 0."""


def blocks_of(page: str) -> list[tuple[str, str]]:
    """Language and text of each block."""
    return [(language, textwrap.dedent(text)) for _, language, text in BLOCK.findall(page)]


def script_of(page: str) -> str:
    """The commands of a page, in their order."""
    lines: list[str] = []
    for number, (language, text) in enumerate(blocks_of(page)):
        if language == "sh":
            lines.append(text)
        elif language == "python":
            lines.append(f"cat > block{number}.py <<'END OF BLOCK'\n{text}END OF BLOCK\n/usr/bin/python3 block{number}.py\n")
    return "".join(lines)


def blocks(page: str, language: str) -> list[str]:
    """The blocks of a language."""
    return [text for name, text in blocks_of(page) if name == language]


def leave_network() -> bool:
    """Moves this process, and all that it starts, into a network of its own with nothing but loopback; False without the right to."""
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNET) != 0:
        return False
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    return True


@contextmanager
def folder_of_a_reader() -> Iterator[pathlib.Path]:
    """What looks like a clone, with a place of its own for what the commands leave; clusters in it are stopped at the end."""
    with tempfile.TemporaryDirectory(prefix="warren-manual-") as name:
        folder = pathlib.Path(name)
        for part in ("ha", "tests", "docs"):
            (folder / part).symlink_to(ROOT / part)
        try:
            yield folder
        finally:
            subprocess.run([sys.executable, "ha/lib/cluster_command.py", "down", "--wipe"], cwd=folder, check=False, capture_output=True)


def run(folder: pathlib.Path, script: str, *, changes: Mapping[str, str], patience: float = 900) -> str:
    """Runs a script in the folder and gives what it printed. `changes`: what has to differ here, and must be there."""
    for old, new in changes.items():
        if old not in script:
            raise PageFailed(f"the page has no {old!r} any more")
        script = script.replace(old, new)
    # A reader has only what the README's start has put on the path.
    exports = [line for line in (ROOT / "README.md").read_text(encoding="utf-8").splitlines(keepends=True)
               if line.startswith("export PATH=")]
    (folder / "script").write_text("".join(exports) + f'PATH="{folder}/bin:$PATH"\n' + script, encoding="utf-8")
    environment = {key: value for key, value in os.environ.items() if not key.startswith("WARREN_")}
    environment["SYS_PREFIX"] = str(folder)     # The tools must not find a node in this machine's /etc/warren.
    with open(folder / "output", "w+", encoding="utf-8", errors="replace") as output:
        try:
            done = subprocess.run(["bash", "-euo", "pipefail", "-x", "script"], cwd=folder, env=environment, stdin=subprocess.DEVNULL,
                                  stdout=output, stderr=subprocess.STDOUT, timeout=patience, check=False)
        except subprocess.TimeoutExpired:
            output.seek(0)
            raise PageFailed(f"not finished after {patience:.0f} s; the end of the output:\n{output.read()[-5000:]}") from None
        output.seek(0)
        said = output.read()
    if done.returncode != 0:
        raise PageFailed(f"exit code {done.returncode}; the end of what was said:\n{said[-5000:]}")
    return said
