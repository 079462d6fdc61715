"""An upgrade from 1.2.0 while its migration bridge is running."""

import base64
import contextlib
import json
import os
import socket
import subprocess

import pytest

import faults
import kit
import places
from ctl_kit import url_of, warrenctl
from release_kit import binary_of, unpack

import bridge_contents
from bridge_contents import CONTROL, HELD, VHOST, lengths

WITH_BRIDGE = "97963559e"
ADVICE = "finish it first, with migrate finish or migrate rollback of the warrenctl of Warren 1.2.0"
DAY_S = 86400


def install_step(node):
    """Runs the deployment's step `install` as a dry run, for a server that has 1.2.0."""
    functions = (places.ROOT / "ha/deploy/ansible/roles/warren/files/on_server.sh").read_text().partition("\nwhile [ $# -gt 0 ]")[0]
    stubs = "dry_run=yes; runs() { true; }; installed_version() { echo 1.2.0; }"
    variables = {"PATH": f"{places.ROOT / 'ha'}:{os.environ['PATH']}", "WARREN_URL": url_of(node)}
    return subprocess.run(["bash", "-c", f"{functions}\n{stubs}\ninstall_package 1.3.0 warren.deb"], capture_output=True, text=True,
                          check=False, env={**os.environ, **variables})


def test_upgrade_commands_refuse(monkeypatch, tmp_path):
    """`rolling`, `upgrade plan` and the deployment stop before they change a node that runs a bridge, and not for a cut-over's vhost"""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    rolling = ["rolling", "--allow-downtime", "--run", f"touch {tmp_path}/ran"]
    with places.running_cluster(nodes=1, haproxy=False, binary=binary_of(WITH_BRIDGE), settings=bridge_contents.SETTINGS) as cluster, \
            kit.explained(cluster), socket.socket() as closed:
        node, = cluster.nodes
        node.change("PUT", f"/api/vhosts/{VHOST}", body={})
        assert "Would run" in warrenctl(node, *rolling, "--dry-run")
        assert "would: install" in install_step(node).stdout

        closed.bind(("127.0.0.1", 0))
        bridge_contents.define_link(node, closed.getsockname()[1])
        for words in (rolling, [*rolling, "--this-node"], ["upgrade", "plan"], ["migrate", "finish"]):
            assert ADVICE in warrenctl(node, *words, expect=69)
        refused = install_step(node)
        assert refused.returncode == 1 and ADVICE in refused.stderr and not refused.stdout, refused
        assert not (tmp_path / "ran").exists()


@contextlib.contextmanager
def opened_a_day_later():
    with places.prepared_cluster(nodes=1, binary=kit.binary(), settings=bridge_contents.SETTINGS) as cluster, kit.explained(cluster):
        node, = cluster.nodes
        faults.install(cluster)
        faults.of(node).shift_clock(DAY_S)
        unpack("bridge-1.2.0", node.dir)
        kit.start(cluster, node)
        yield node


@pytest.mark.limit(180)
def test_held_messages_stay(monkeypatch, tmp_path):
    """The messages of a bridge outlast their TTLs, expiries and policies, and administrators can list, export and consume them"""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    expected = {CONTROL: 0, **{queue: len(bodies) for queue, bodies in HELD.items()}}
    with opened_a_day_later() as node:
        kit.wait_for("the downtime is counted", lambda: lengths(node).get(CONTROL) == 0, 90)
        node.change("PUT", "/api/policies/%2F/short", body={"pattern": f"^{VHOST}", "priority": 1, "definition": {"max-length": 1}})
        assert "in auto-delete queues without a consumer" in warrenctl(node, "migrate", "finish", expect=69)
        assert "Would run" in warrenctl(node, "rolling", "--allow-downtime", "--run", "true", "--dry-run")
        kit.restart(node.cluster, node)
        kit.wait_for("all messages are counted", lambda: lengths(node) == expected)
        listing = warrenctl(node, "list_queues", "name", "messages")
        for number, (queue, bodies) in enumerate(HELD.items()):
            assert f"{queue}\t{len(bodies)}\n" in listing
            file = tmp_path / f"{number}.jsonl"
            warrenctl(node, "export_messages", str(file), "--queue", queue)
            records = [json.loads(line) for line in file.read_text().splitlines()]
            assert [base64.b64decode(one["body_base64"]) for one in records if "body_base64" in one] == bodies, records[:2]
            if queue.endswith("outbox"):
                assert {one["routing_key"] for one in records if "body_base64" in one} == {"only.on.rabbitmq"}

        warrenctl(node, "add_user", "app", "a long password")
        warrenctl(node, "set_permissions", "app", ".*", ".*", ".*")
        with kit.connected(node, user="app", password="a long password") as connection:
            with pytest.raises(kit.amqp.ChannelClosed, match="ACCESS_REFUSED"):
                kit.get(connection, f"{VHOST}.history")
        with kit.connected(node) as connection:
            for queue, bodies in HELD.items():
                assert kit.get(connection, queue).body == bodies[0]
                assert kit.bodies_of(kit.consume(connection, queue, len(bodies) - 1)) == bodies[1:]
        warrenctl(node, "delete_vhost", VHOST)
        kit.wait_for("the auto-delete queue is gone", lambda: "shared" not in lengths(node))
        assert "No migration" in warrenctl(node, "migrate", "status")
