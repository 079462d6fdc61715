"""The commands on the pages about installing and running a cluster do what the pages say."""

from __future__ import annotations

import json
import os
import pathlib
import re
import signal
import subprocess
import sys

import pytest

import kit
from manual_pages import commands, own_network, run_pages, start_cluster
from places import ROOT

sys.path.insert(0, str(ROOT / "tests" / "links"))
import rabbitmq  # noqa: E402
from traffic import Sink, Stream, report  # noqa: E402

# What systemctl does for HAProxy, for a machine without systemd: the configuration is the one of the reader's folder.
SYSTEMCTL = """#!/bin/bash
set -e
[ "$*" = "restart haproxy" ]
if [ -e haproxy.pid ]; then
    kill "$(cat haproxy.pid)"
    while grep -qs "^State:.[^Z]" "/proc/$(cat haproxy.pid)/status"; do sleep 0.05; done
fi
haproxy -D -p haproxy.pid -f haproxy.cfg
"""
UNTIL_C_IS_GONE = """
while warrenctl -q --formatter json cluster_status | tr -d ' \\n' | grep -o '"running_nodes":[^]]*' | grep -q warren@c; do sleep 0.1; done
"""
WAITING = 1000    # messages in each queue when everything begins
QUEUES = {"classic": {}, "mirrored": {}, "quorum": {"x-queue-type": "quorum"}}


@pytest.mark.limit(240)
def test_install() -> None:
    """A node runs from the source tree"""
    own_tree = {"cmake -S . -B build -G Ninja && ninja -C build warrend": f"mkdir build && ln -s {kit.binary()} build/warrend"}
    run_pages({"docs/operate/install.md": own_tree})


@pytest.mark.limit(240)
def test_rolling_restart() -> None:
    """The rolling restart of the manual restarts each of three nodes"""
    output = run_pages({"docs/operate/upgrade.md": {}}, {"docs/operate/upgrade.md": start_cluster()})
    assert output.count("successfully shut down") == 3, "nodes that were restarted"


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
    cluster, membership, balancing = ((ROOT / name).read_text(encoding="utf-8")
                                      for name in ("docs/operate/cluster.md", "docs/operate/membership.md", "docs/operate/haproxy.md"))
    (founders,), (joiner,) = commands.blocks(cluster, "ini"), commands.blocks(membership, "ini")
    first, haproxy = commands.script_of(cluster), commands.script_of(balancing)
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


class FrontEnd:
    """Where clients connect, whoever is behind it."""
    name = "HAProxy"

    def connect(self) -> kit.amqp.Connection:
        return kit.connect(("127.0.0.1", 5672), user="app", password="of the app")


def prepare_rabbitmq(rabbit: rabbitmq.Node) -> None:
    """Two users, and queues of three kinds with messages that nobody has read."""
    users = [{"name": "admin", "password": "old-password", "tags": "administrator"}, {"name": "app", "password": "of the app", "tags": ""}]
    rights = [{"user": user["name"], "vhost": "/", "configure": ".*", "write": ".*", "read": ".*"} for user in users]
    policy = {"name": "ha", "vhost": "/", "pattern": "^mirrored$", "apply-to": "queues", "definition": {"ha-mode": "all"}}
    queues = [{"name": queue, "vhost": "/", "durable": True, "auto_delete": False, "arguments": arguments}
              for queue, arguments in {**QUEUES, "clicks": {"x-queue-type": "stream"}}.items()]
    definitions = json.dumps({"users": users, "permissions": rights, "policies": [policy], "queues": queues})
    subprocess.run([ROOT / "ha" / "warrenctl", "--url", rabbit.url, "import_definitions"], input=definitions, text=True, check=True)
    with kit.connected(("127.0.0.1", rabbit.port), user="app", password="of the app") as connection:
        for queue in (*QUEUES, "clicks"):
            kit.publish(connection, queue, [b"%d" % -number for number in range(1, WAITING + 1)])


@pytest.mark.limit(240)
@pytest.mark.heavy
def test_migrate() -> None:
    """From RabbitMQ to Warren and back by the commands of the page, under load: every confirmed message arrives"""
    if not rabbitmq.is_installed():
        raise kit.Skip("RabbitMQ is not installed; ha/setup test does it")
    own_network()
    page = (ROOT / "docs/operate/migration.md").read_text(encoding="utf-8")
    there, _, back = page.partition("## Roll back")
    with rabbitmq.running_node() as rabbit, kit.cluster(settings={"cluster.groups": 4}) as warren, commands.folder_of_a_reader() as folder:
        prepare_rabbitmq(rabbit)
        (folder / "bin").mkdir()
        (folder / "bin" / "systemctl").write_text(SYSTEMCTL)
        (folder / "bin" / "systemctl").chmod(0o755)
        (folder / "haproxy.cfg").write_text(commands.blocks(page, "haproxy")[0].replace("10.0.0.9:5672", f"127.0.0.1:{rabbit.port}"))
        first = {"http://10.0.0.1:15672": f"http://127.0.0.1:{warren.nodes[0].http_port}", "http://10.0.0.9:15672": rabbit.url,
                 "10.0.0.9:5672": f"127.0.0.1:{rabbit.port}", "/etc/haproxy/": ""}
        warren.nodes[0].change("PUT", "/api/users/admin", body={"password": "choose-a-long-one", "tags": "administrator"})
        prelude, _, _ = commands.script_of(there).partition("warrenctl")
        try:
            commands.run(folder, "systemctl restart haproxy\n", changes={})
            flows = [(Stream(FrontEnd(), "", queue, pace=0.02), Sink(FrontEnd(), queue)) for queue in QUEUES]
            for script in (commands.script_of(there), prelude + commands.script_of(back)):
                kit.wait_for("traffic flows", lambda: all(len(sink.counts) > 100 for _, sink in flows))
                commands.run(folder, script, changes=first)
                assert warren.nodes[0].get_json("/api/queues/%2F/clicks")["messages"] == WAITING, "messages of the stream"
                seen = [len(sink.counts) for _, sink in flows]
                kit.wait_for("it goes on", lambda: all(len(sink.counts) > before + 100 for (_, sink), before in zip(flows, seen)))
            for stream, sink in flows:
                stream.stop()
                stream.confirmed |= {-number for number in range(1, WAITING + 1)}
                report(stream, sink)
                sink.stop()
        finally:
            if (folder / "haproxy.pid").exists():
                os.kill(int((folder / "haproxy.pid").read_text()), signal.SIGTERM)
