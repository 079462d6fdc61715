#!/usr/bin/env python3
"""Checks that the state of each part of the queue machine stays private.

A part is a subfolder of node/queue/machine. Other parts may include only the header that is named after the folder, and the
headers of the core except for private.h. The public headers and the rest of the node may include nothing from a part."""
import os
import pathlib
import re
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]
MACHINE = ROOT / "node" / "queue" / "machine"


def part_of(path: pathlib.Path) -> str:
    return path.relative_to(MACHINE).parts[0] if MACHINE in path.parent.parents else ""


def is_shared(path: pathlib.Path) -> bool:
    return path.suffix == ".h" and (path.stem != "private" if part_of(path) == "core" else path.stem == part_of(path))


def may_include(source: pathlib.Path, header: pathlib.Path) -> bool:
    if not part_of(header):
        return True
    if is_shared(header):
        return bool(part_of(source))
    return part_of(source) == part_of(header) and not is_shared(source)


def main() -> int:
    findings = [f"{source.relative_to(ROOT)}: must not include {name}"
                for source in sorted((ROOT / "node").rglob("*.[ch]"))
                for name in re.findall(r'^\s*#\s*include\s*["<](.+?)[">]', source.read_text(), re.MULTILINE)
                for header in (pathlib.Path(os.path.normpath(folder / name)) for folder in (ROOT, source.parent))
                if header.exists() and not may_include(source, header)]
    for finding in findings:
        print(finding)
    return 1 if findings else 0


if __name__ == "__main__":
    sys.exit(main())
