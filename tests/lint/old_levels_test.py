#!/usr/bin/env python3
"""Checks that the lint of old feature levels finds violations, and nothing else."""
import unittest

from old_levels import check

OLD = "/* one\n * two */\nif (topology_level(t) < LEVEL_OF_VERSION_1_1) return;\n"


class OldLevels(unittest.TestCase):
    def test_an_old_level_is_found_with_its_line(self) -> None:
        finding, = check({"a.c": OLD}, set())
        self.assertTrue(finding.startswith("a.c:3: LEVEL_OF_VERSION_1_1"))

    def test_other_spellings_are_found(self) -> None:
        for code in ("level >= LEVEL_BEFORE_VERSION_1", "level < LEVEL_OF_MQTT", "topology_level(topology_of(p)) >= 14"):
            self.assertEqual(len(check({"a.c": code}, set())), 1, code)

    def test_supported_levels_and_comments_pass(self) -> None:
        code = "/* LEVEL_OF_VERSION_1 */ level < LEVEL_OLDEST_PEER || level >= LEVEL_NOW || cluster_level(h) == 0"
        self.assertEqual(check({"a.c": code}, set()), [])

    def test_a_listed_file_must_need_its_entry(self) -> None:
        self.assertEqual(check({"a.c": OLD}, {"a.c"}), [])
        self.assertEqual(len(check({"a.c": ""}, {"a.c"})), 1)


if __name__ == "__main__":
    unittest.main()
