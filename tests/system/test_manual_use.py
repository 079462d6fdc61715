"""The commands on the pages in docs/use do what the pages say."""

from __future__ import annotations

import pytest

from manual_pages import run_pages, start_cluster


def check_output(output: str, lines: list[str]) -> None:
    for line in lines:
        assert f"\n{line}\n" in output, f"the output has no line {line!r}:\n{output}"


@pytest.mark.limit(240)
def test_features() -> None:
    """Each feature's page, on one cluster"""
    pages = ["docs/use/queues.md", "docs/use/retention.md", "docs/use/dead-letters.md", "docs/use/delayed-messages.md",
             "docs/use/message-groups.md", "docs/use/deduplication.md", "docs/use/half-messages.md", "docs/use/streams.md",
             "docs/use/stream-protocol.md", "docs/use/replay.md", "docs/use/delivery-control.md", "docs/use/parked-messages.md",
             "docs/use/schedules.md"]
    output = run_pages({page: {} for page in pages}, {pages[0]: start_cluster()})
    check_output(output, ["orders\tdeliveries\t0", "tasks\ttasks-retention", "order 2 is paid in time", "order 1 is cancelled",
                          "first: ann 1", "second: bob 1",
                          "3 messages", "[0, 1, 2, 3, 4, 5]", "[4, 5]", "[2, 5]"])


@pytest.mark.limit(240)
def test_recipes() -> None:
    """docs/use/recipes.md: each recipe prints what the page says"""
    output = run_pages({"docs/use/recipes.md": {}})
    check_output(output, ["attempt 4", "welcome mail was dead-lettered: delivery_limit", "9 lamps are left",
                          "the helper did 30 jobs, and 100 stay at home"])


def test_stomp() -> None:
    """The example in docs/use/stomp.md prints what the page says"""
    check_output(run_pages({"docs/use/stomp.md": {}}), ["order 1 from ann"])


def test_kafka() -> None:
    """The example in docs/use/kafka.md prints what the page says"""
    check_output(run_pages({"docs/use/kafka.md": {}}), ["order 1"])


def test_mqtt() -> None:
    """The example in docs/use/mqtt.md prints what the page says"""
    check_output(run_pages({"docs/use/mqtt.md": {}}), ["sensors/hall/temperature 21.5"])


def test_amqp10() -> None:
    """The example in docs/use/amqp10.md prints what the page says"""
    check_output(run_pages({"docs/use/amqp10.md": {}}), ["order 1 from ann"])
