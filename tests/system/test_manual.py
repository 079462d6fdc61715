"""The manual: its commands do what the pages say, its links lead somewhere, its tables are those of the program."""

from __future__ import annotations

import pathlib

import pytest

import kit
from manual_pages import check, check_readme, commands, run_pages
from places import ROOT


def test_pages_are_in_order() -> None:
    """Links lead somewhere, the tables of keys are those of the program, prose is wrapped; every page with commands is run here"""
    assert check.faults(kit.binary()) == [], "faults; tests/manual/run --write mends most"
    folder = ROOT / "tests" / "system"
    files = [*folder.glob("test_manual*.py"), folder / "test_cutover.py"]
    tests = "".join(path.read_text(encoding="utf-8") for path in files)
    pages = [page for page in check.manual() if commands.script_of(page.read_text(encoding="utf-8"))]
    assert [page for page in pages if str(page.relative_to(ROOT)) not in tests] == [], "pages whose commands nobody runs"


@pytest.mark.limit(240)
def test_readme() -> None:
    """The first screen: a cluster, a message that outlives the leader of its queue, a program with pika"""
    check_readme()


@pytest.mark.limit(240)
@pytest.mark.extended
def test_contributing() -> None:
    """One test of each rung, as docs/internals/contributing.md tells a newcomer; and a drill"""
    build = pathlib.Path(kit.binary()).resolve().parent
    if not (build / "build.ninja").exists():
        raise kit.Skip("the binary under test was not built in a folder of ninja")
    run_pages({"docs/internals/contributing.md": {"cmake --preset quick -G Ninja": f"ln -s {build} build",
                                                  "build warrend warren-sim": "build warren-sim", "run amqp_tools": "run --list"},
               "ha/README.md": {"--rounds 3": "--rounds 1"}})
