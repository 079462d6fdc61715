#!/usr/bin/env python3
"""Checks that only code for stored data names a feature level below LEVEL_OLDEST_PEER.

No client is served and no peer is accepted below that level. Other code asks topology_level_is_supported() if it can run
before the level has risen (docs/internals/decisions/0011-feature-levels.md)."""
import pathlib
import re
import sys
import typing

ROOT = pathlib.Path(__file__).resolve().parents[2]
PRODUCT = ("base", "config", "node", "replication", "router")
READERS_OF_STORED_DATA = {
    # The topology replays old commands by the rules of their time.
    "router/admit.c", "router/binding.c", "router/cluster_identity.c", "router/cluster_settings.c", "router/creator.c",
    "router/custody.c", "router/equivalence.c", "router/exchange.c", "router/kafka_config.c", "router/kafka_settings.c",
    "router/leader_preference.c", "router/legacy.h", "router/lives.c", "router/members.c", "router/members.h", "router/placed.c",
    "router/policy.c", "router/policy_check.c", "router/queue_record.c", "router/recreation.c", "router/registry_change.c",
    "router/replicas.c", "router/retention_upgrade.c", "router/selector.c", "router/setting_table.c", "router/shovel_progress.c",
    "router/shovel_sources.c", "router/site.c", "router/topology_codec.c",
    # These work on a stopped node or on a backup, at the level of its data.
    "node/runtime/recovery/aside_examine.c", "node/runtime/recovery/salvage_commands.c", "node/runtime/recovery/salvage_log.c",
    "node/sites/backup/repair.c",
    # These keep the rules of old data until the level has risen.
    "node/cluster/control/roster.c", "node/queue/leader/legacy_lease.c",
    "node/sites/standby/machine.c", "node/sites/standby/machine_meta.c",
    "node/sites/standby/standby_internal.h",
}
COMMENT_OR_STRING = re.compile(r'/\*.*?\*/|//[^\n]*|"(?:\\.|[^"\\\n])*"', re.DOTALL)
USE = re.compile(r"\b(LEVEL_(?:OF|BEFORE|OLDEST)_\w+)|\b(?:topology|cluster)_level\w*\((?:[^()]|\([^()]*\))*\)\s*(?:[<>]=?|[=!]=)\s*(\d+)")


def read_levels() -> dict[str, int]:
    """Returns the value of each named feature level."""
    levels: dict[str, int] = {}
    for header in ("router/members.h", "router/legacy.h"):
        for name, value in re.findall(r"^\s+(LEVEL_\w+) = (\w+)", (ROOT / header).read_text(), re.MULTILINE):
            levels[name] = int(value) if value.isdigit() else levels[value]
    return levels


def find_old_levels(source: str, levels: dict[str, int]) -> typing.Iterator[tuple[int, str]]:
    """Yields the line and the text of each use. A comparison with the number 0 asks whether there is a level yet."""
    code = COMMENT_OR_STRING.sub(lambda found: "\n" * found[0].count("\n"), source)
    for use in USE.finditer(code):
        level = levels.get(use[1], 0) if use[1] else int(use[2])
        if 0 < level < levels["LEVEL_OLDEST_PEER"]:
            yield code.count("\n", 0, use.start()) + 1, use[0]


def check(sources: dict[str, str], allowed: typing.AbstractSet[str]) -> list[str]:
    """Returns the findings in `sources`, which maps paths to their text."""
    levels = read_levels()
    uses = {path: list(find_old_levels(text, levels)) for path, text in sources.items()}
    findings = [f"{path}:{line}: {text}: only code for stored data may name this level; use topology_level_is_supported()"
                for path in sorted(uses.keys() - allowed) for line, text in uses[path]]
    return findings + [f"{path} names no old level; remove it from the list" for path in sorted(allowed) if not uses.get(path)]


def main() -> int:
    paths = [path for folder in PRODUCT for path in (ROOT / folder).rglob("*") if path.suffix in (".c", ".h", ".inc")]
    findings = check({str(path.relative_to(ROOT)): path.read_text() for path in paths}, READERS_OF_STORED_DATA)
    for finding in findings:
        print(finding)
    return 1 if findings else 0


if __name__ == "__main__":
    sys.exit(main())
