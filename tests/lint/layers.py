#!/usr/bin/env python3
"""Checks that each source folder includes only itself and the folders below it (docs/internals/architecture.md)."""
import pathlib
import re
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]
LAYERS = ["base/", "config/", "router/", "replication/", "node/system/", "node/formats/", "node/access/", "node/queue/",
          "node/protocols/", "node/cluster/", "node/sites/", "node/runtime/", "node/http/", "node/main.c"]


def layer_of(name: str) -> int:
    for number, prefix in enumerate(LAYERS):
        if name.startswith(prefix) and ".." not in name:
            return number
    sys.exit(f"{name} is in no layer; add its folder to {__file__}")


def main() -> int:
    findings = [f"{source.relative_to(ROOT)} includes {header}, which is in a higher layer"
                for top in sorted({layer.split("/")[0] for layer in LAYERS}) for source in sorted((ROOT / top).rglob("*.[ch]"))
                for header in re.findall(r'^#include "(.*?)"', source.read_text(), re.MULTILINE)
                if layer_of(header) > layer_of(str(source.relative_to(ROOT)))]
    print(*findings, sep="\n")
    return int(bool(findings))


if __name__ == "__main__":
    sys.exit(main())
