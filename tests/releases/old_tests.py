#!/usr/bin/python3
"""Runs the last release's own tests of clients and tools, unchanged, against the current node and the current tools.

    tests/releases/old_tests.py               all of them
    tests/releases/old_tests.py jms stomp.    some of them, by the beginnings of their names

Options that this command does not know go to that release's tests/system/run. exceptions.txt lists the tests that are left out.
"""

import argparse
import os
import pathlib
import subprocess
import sys
import tempfile

from last_release import LATEST, ROOT, succeeds

EXCEPTIONS = pathlib.Path(__file__).with_name("exceptions.txt")
# The areas of the system tests that use Warren as programs and scripts do.
AREAS = ("activemq", "amqp10", "amqp10_messages", "amqp_tools", "backup_tools", "clients", "ctl", "ctl_own", "ctl_streams", "definitions",
         "http", "http_shapes", "jms", "kafka_consumers", "kafka_groups", "kafka_produce", "kafka_topics", "mqtt", "mqtt_clients",
         "partial_backups", "prometheus", "quota", "rabbitmqadmin", "selectors", "stomp", "stomp_clients", "stream_protocol",
         "tool_details")
# These come from the current tree. The rest of the release's ha folder starts the clusters for its tests.
CURRENT = ("build", "CMakeLists.txt", "ha/bin", "ha/ctl", "ha/warrenctl", "node")


def read_exceptions() -> list[str]:
    """Returns the names of the release's tests that must not run. Exits if a line has no reason."""
    rows = [line.split(maxsplit=1) for line in EXCEPTIONS.read_text().splitlines() if line and not line.startswith("#")]
    if incomplete := [row for row in rows if len(row) < 2]:
        sys.exit(f"{EXCEPTIONS}: {incomplete[0][0]} needs a reason")
    return [name for name, _ in rows]


def unpack(tree: pathlib.Path) -> None:
    source = subprocess.run(["git", "archive", LATEST, "--", ".", *(f":!{path}" for path in CURRENT)],
                            cwd=ROOT, stdout=subprocess.PIPE, check=True).stdout
    subprocess.run(["tar", "x"], cwd=tree, input=source, check=True)
    for path in CURRENT:
        (tree / path).symlink_to(ROOT / path)


def deselection(tree: pathlib.Path, name: str) -> str:
    area, _, test = name.partition(".")
    file = tree / "tests" / "system" / f"test_{area}.py"
    if not file.exists() or f"def test_{test.partition('[')[0]}(" not in file.read_text():
        sys.exit(f"{EXCEPTIONS}: the release has no test {name}")
    return f"--deselect={file.name}::test_{test}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter, allow_abbrev=False)
    parser.add_argument("prefixes", nargs="*", metavar="PREFIX")
    parser.add_argument("--binary", type=pathlib.Path, default=ROOT / "build" / "warrend", help="the warrend to test")
    options, others = parser.parse_known_intermixed_args()
    if not succeeds("git", "cat-file", "-e", LATEST):
        print(f"The history of this checkout does not have {LATEST}.", file=sys.stderr)
        sys.exit(os.EX_UNAVAILABLE)
    with tempfile.TemporaryDirectory(prefix="warren-release-") as folder:
        tree, binary = pathlib.Path(folder), options.binary.resolve()
        tree.chmod(0o755)
        unpack(tree)
        system = tree / "tests" / "system"
        prefixes = options.prefixes or [f"{area}." for area in AREAS]
        left_out = [deselection(tree, name) for name in read_exceptions()]
        sys.exit(subprocess.run([system / "run", "--binary", binary, *prefixes, *left_out, *others], check=False).returncode)


if __name__ == "__main__":
    main()
