"""Leaving the RabbitMQ of Debian unstable, which `ha/setup unstable` unpacks."""

import json
import subprocess

import pytest

import kit
from migrate_kit import QUORUM, STREAM, pair
from places import ROOT

QUEUES = {"classic": {}, "quorum": QUORUM, "stream": STREAM}


def fill_default_vhost(rabbit):
    rabbit.api.put("/api/exchanges/%2F/events", {"type": "topic", "durable": True})
    rabbit.api.put("/api/policies/%2F/bounded", {"pattern": "^classic$", "definition": {"max-length": 1000}})
    for queue, arguments in QUEUES.items():
        rabbit.fill(queue, kit.numbered(20, queue), arguments)
        rabbit.api.post(f"/api/bindings/%2F/e/events/q/{queue}", {"routing_key": f"{queue}.#"})


def assert_has_definitions(api):
    assert {queue["name"] for queue in api.get("/api/queues/%2F")} == set(QUEUES)
    assert {binding["destination"] for binding in api.get("/api/exchanges/%2F/events/bindings/source")} == set(QUEUES)
    assert api.get("/api/policies/%2F/bounded")["definition"] == {"max-length": 1000}
    assert api.get("/api/users/admin")["tags"] == ["administrator"]


@pytest.mark.long
@pytest.mark.limit(400)
def test_import():
    """warrenctl imports the unchanged export of RabbitMQ 4.3"""
    with pair("4.3") as both:
        fill_default_vhost(both.rabbit)
        exported = both.rabbit.api.get("/api/definitions")
        assert tuple(map(int, exported["rabbitmq_version"].split(".")[:2])) >= (4, 3)
        file = both.cluster.dir / "definitions.json"
        file.write_text(json.dumps(exported))
        subprocess.run([ROOT / "ha/warrenctl", "--url", both.warren.url, "import_definitions", file], check=True)
        assert_has_definitions(both.warren.api)


@pytest.mark.long
@pytest.mark.limit(400)
def test_migration():
    """The default vhost of RabbitMQ 4.3 is migrated with its definitions and messages"""
    with pair("4.3") as both:
        fill_default_vhost(both.rabbit)
        both.migrate("cutover", *both.source, "--switch-command", "true")
        both.migrate("finish")
        both.assert_no_migration()
        assert_has_definitions(both.warren.api)
        for queue in ("classic", "quorum"):
            assert kit.bodies_of(both.warren.take(queue, 20)) == kit.numbered(20, queue)
        assert both.warren.read("stream", 20) == kit.numbered(20, "stream")
