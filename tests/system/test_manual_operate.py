"""The commands on the pages about installing and running a cluster do what the pages say."""

from __future__ import annotations

import os
import pathlib
import re
import subprocess

import pytest

import kit
from ctl_kit import url_of
from manual_pages import commands, own_network, run_pages
from places import ROOT, running_cluster
from program_kit import exits_with
from release_kit import binary_of, last_release
from rolling_kit import restart_command, wait_for_connections

MEMBERSHIP_SCRIPT = """
ha/cluster up --no-haproxy
rabbitmqctl add_vhost shop
rabbitmqctl import_definitions <<'END'
{"queues": [{"name": "orders", "vhost": "shop", "durable": true, "arguments": {"x-queue-type": "quorum"}}],
 "exchanges": [{"name": "orders", "vhost": "shop", "type": "topic", "durable": true}],
 "bindings": [{"source": "orders", "vhost": "shop", "destination": "orders", "destination_type": "queue", "routing_key": "orders.#"}]}
END
warrenctl explain message -p shop orders orders.new
ha/cluster join
rabbitmqctl await_online_nodes 4 -t 60
warrenctl await_settled -t 120
ha/cluster kill 4
rabbitmqctl forget_cluster_node warren@node4
warrenctl await_settled -t 120
warrenctl -n 3 leave_cluster
rabbitmq-plugins enable rabbitmq_shovel rabbitmq_federation
rabbitmq-plugins list --enabled --minimal
ha/cluster down --wipe
"""
UNTIL_C_IS_GONE = """
while warrenctl -q --formatter json cluster_status | tr -d ' \\n' | grep -o '"running_nodes":[^]]*' | grep -q warren@c; do sleep 0.1; done
"""


@pytest.mark.limit(240)
def test_install() -> None:
    """A node runs from the source tree"""
    own_tree = {"cmake -S . -B build -G Ninja && ninja -C build warrend": f"mkdir build && ln -s {kit.binary()} build/warrend"}
    run_pages({"docs/operate/install.md": own_tree})


@pytest.mark.limit(240)
def test_rolling_restart() -> None:
    """The rolling restart of the manual restarts each of three nodes"""
    shown = commands.blocks((ROOT / "docs/operate/upgrade.md").read_text(encoding="utf-8"), "console")[2].rpartition("$ ")[2]
    with kit.cluster(settings={"cluster.groups": 2}) as made:
        (made.dir / "ssh").write_text(f'#!/bin/sh\n[ "$*" = "root@127.0.0.1 systemctl restart warren" ] && exec {restart_command(made)}\n')
        (made.dir / "ssh").chmod(0o755)
        wait_for_connections(made)
        path = f"{made.dir}:{ROOT / 'ha/bin'}:{os.environ['PATH']}"
        environment = {**os.environ, "PATH": path, "WARREN_URL": url_of(made.nodes[0]), "XDG_STATE_HOME": str(made.dir)}
        assert exits_with(0, "sh", "-c", shown, env=environment).stderr.count("done; it runs Warren") == 3, "nodes that were restarted"


@pytest.mark.limit(300)
@pytest.mark.extended
def test_upgrade_and_rollback() -> None:
    """The manual's commands check the cluster, upgrade one node, roll it back, and then upgrade the cluster"""
    shown = commands.blocks((ROOT / "docs/operate/upgrade.md").read_text(encoding="utf-8"), "console")
    check, upgrade, _, rollback = (block.rpartition("\n$ ")[2].removeprefix("$ ") for block in shown)
    old = binary_of(last_release.LATEST)
    with running_cluster(haproxy=False, binary=old, settings={"cluster.groups": 2}) as made:
        first, second, _ = made.nodes
        (made.dir / "warren-VERSION-linux-amd64").symlink_to(ROOT / "ha")
        (made.dir / "ssh").write_text(f'#!/bin/sh\ncase "$*" in\n*warren_VERSION_*) exec {restart_command(made)};;\n'
                                      f"*--allow-downgrades*warren_PREVIOUS_*) exec {restart_command(made, old)};;\nesac\nexit 1\n")
        (made.dir / "ssh").chmod(0o755)
        environment = {**os.environ, "PATH": f"{made.dir}:{os.environ['PATH']}", "WARREN_URL": url_of(first),
                       "XDG_STATE_HOME": str(made.dir)}

        def upgraded_by(command: str) -> list[bool]:
            wait_for_connections(made)
            exits_with(0, "sh", "-c", command.replace("-n NODE", f"-n {second.name}"), env=environment, cwd=made.dir)
            return [not os.path.samefile(f"/proc/{node.process.pid()}/exe", old) for node in made.nodes]

        assert upgraded_by(check) == [False, False, False]
        assert upgraded_by(f"{upgrade.strip()} --this-node -n NODE") == [False, True, False]
        assert upgraded_by(rollback) == [False, False, False]
        assert upgraded_by(upgrade) == [True, True, True]


@pytest.mark.limit(300)
def test_membership_script() -> None:
    """A shell script imports definitions, adds a node, removes two nodes and enables plugins"""
    own_network()
    with commands.folder_of_a_reader() as folder:
        output = commands.run(folder, MEMBERSHIP_SCRIPT, changes={"ha/cluster up": f"ha/cluster up --binary {kit.binary()}"})
    for expected in ("to 1 queue:\n  orders", "has left the cluster", "rabbitmq_federation\nrabbitmq_shovel\n"):
        assert expected in output, f"{expected!r} is missing in:\n{output}"


def node_of(folder: pathlib.Path, configuration: str, number: int) -> subprocess.Popen[bytes]:
    """Starts a server with a configuration from the manual, adapted to its node ID as the manual describes."""
    place = folder / f"server-{number}"
    place.mkdir()
    own = re.sub(r"(?m)^(node\.id = )\d+$", rf"\g<1>{number}", configuration)
    own = re.sub(r"(?m)^(node\.name = warren@)\w+$", rf"\g<1>{'abcd'[number - 1]}", own)
    own = re.sub(r"(?m)^((?:listeners|management|cluster)\.(?:tcp|listen)[.\w]* = 10\.0\.0\.)\d", rf"\g<1>{number}", own)
    for path in ("/var/lib/warren", "/run/warren", "/var/log/warren", "/etc/warren"):
        assert path in own, f"the configuration of the page has no {path}"
        own = own.replace(path, str(place))
    (place / "secret").write_text("a secret of three servers\n")
    (place / "warren.conf").write_text(own)
    return subprocess.Popen([kit.binary(), "--config", str(place / "warren.conf")], stderr=subprocess.DEVNULL)


@pytest.mark.limit(240)
def test_three_servers() -> None:
    """Three servers form a cluster as the manual describes, a failed one is replaced, and HAProxy accepts its configuration"""
    own_network()
    for number in range(1, 5):
        subprocess.run(["ip", "address", "add", f"10.0.0.{number}/32", "dev", "lo"], check=True)
    deploy, membership = ((ROOT / name).read_text(encoding="utf-8") for name in ("docs/operate/deploy.md", "docs/operate/membership.md"))
    (founders,) = (block for block in commands.blocks(deploy, "ini") if "cluster.peers" in block)
    (joiner,) = commands.blocks(membership, "ini")
    first, haproxy = commands.blocks(deploy, "sh")
    forget, joined = commands.blocks(membership, "sh")
    login = first.partition("\n")[0] + "\n"
    with commands.folder_of_a_reader() as folder:
        servers = [node_of(folder, founders, number) for number in (1, 2, 3)]
        try:
            commands.run(folder, first, changes={})
            servers[2].kill()
            commands.run(folder, login + UNTIL_C_IS_GONE + forget, changes={})
            servers.append(node_of(folder, joiner, 4))
            said = commands.run(folder, login + joined + "warrenctl cluster_status\n" + haproxy, changes={})
            assert "warren@d" in said and "warren@c" not in said, f"at the end:\n{said}"
        finally:
            for server in servers:
                server.kill()
                server.wait()
