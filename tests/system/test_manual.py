"""The manual: its commands do what the pages say, its links lead somewhere, its tables are those of the program."""

from __future__ import annotations

import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys

import kit
from places import ROOT

sys.path.insert(0, str(ROOT / "tests" / "manual"))
sys.path.insert(0, str(ROOT / "tests" / "links"))
import check  # noqa: E402
import commands  # noqa: E402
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


def own_network() -> None:
    """This test has all ports to itself, so that commands run as they stand."""
    if not shutil.which("ip") or not commands.leave_network():
        raise kit.Skip("a network of its own needs root and iproute2")


def run_pages(pages: dict[str, dict[str, str]], before: dict[str, str] | None = None) -> str:
    """All commands of some pages, one after the other; gives what they printed. For each page what has to differ here, and what
    has to come before it."""
    own_network()
    said = ""
    with commands.folder_of_a_reader() as folder:
        for name, changes in pages.items():
            script = commands.script_of((ROOT / name).read_text(encoding="utf-8"))
            if name == "README.md":
                changes = {"ha/cluster up": f"ha/cluster up --binary {kit.binary()}", **changes}
            said += commands.run(folder, (before or {}).get(name, "") + script, changes=changes)
    return said


def test_pages_are_in_order() -> None:
    """Links lead somewhere, the tables of keys are those of the program, prose is wrapped; every page with commands is run here"""
    kit.check_equal(check.faults(kit.binary()), [], "faults; tests/manual/run --write mends most")
    tests = pathlib.Path(__file__).read_text(encoding="utf-8")
    pages = [page for page in check.manual() if commands.script_of(page.read_text(encoding="utf-8"))]
    kit.check_equal([page.name for page in pages if page.name not in tests], [], "pages whose commands nobody runs")


@kit.limit(240)
def test_readme() -> None:
    """The first screen: a cluster, a message that outlives the leader of its queue, a program with pika"""
    said = run_pages({"README.md": {"tests/run ": "tests/run --help "}})
    kit.check("amqp-get -q orders\nhello+ " in said and said.endswith("hello again\n"), f"what was said:\n{said[-3000:]}")


@kit.limit(300)
def test_command_line() -> None:
    """A whole deployment by the tools: set-up, a node more, a rolling restart, two nodes less"""
    said = run_pages({"docs/command-line.md": {"ha/cluster up --no-haproxy": f"ha/cluster up --no-haproxy --binary {kit.binary()}"}})
    kit.check("to 1 queues:\n  orders" in said and "nothing would change" in said, f"what was said:\n{said}")


@kit.limit(240)
def test_pages_of_a_running_cluster() -> None:
    """What other pages say to do with a cluster: install, look around, shovels and federation, a drill"""
    own_tree = {"cmake -S . -B build -G Ninja && ninja -C build warrend": f"mkdir build && ln -s {kit.binary()} build/warrend"}
    own_file = {"warrend --config /etc/rabbitmq/rabbitmq.conf":
                f"echo 'heartbeat = 30' > rabbitmq.conf; {kit.binary()} --config rabbitmq.conf"}
    said = run_pages({"docs/install.md": own_tree, "docs/configuration.md": own_file, "docs/monitoring.md": {}, "docs/links.md": {},
                      "docs/exactly-once.md": {}, "docs/queues.md": {}, "docs/streams.md": {}, "docs/drills.md": {}},
                     {"docs/monitoring.md": f"ha/cluster up --binary {kit.binary()}\namqp-declare-queue -d -q orders\n"})
    kit.check("\n3 messages\n" in said, f"repeats were not dropped:\n{said}")
    kit.check("all promises kept" in said, f"the drill says:\n{said[-3000:]}")


@kit.limit(240)
def test_recipes() -> None:
    """docs/recipes.md: each recipe does what it promises"""
    said = run_pages({"docs/recipes.md": {"ha/cluster up": f"ha/cluster up --binary {kit.binary()}"}})
    for promise in ("order 1 is cancelled", "first: ann 1", "second: bob 1", "attempt 4", "to nobody is put aside: delivery_limit",
                    "9 lamps are left", "the helper did 30 jobs, and 100 stay at home"):
        kit.check(f"\n{promise}\n" in said, f"{promise!r} was not said:\n{said}")


@kit.limit(240)
def test_two_sites() -> None:
    """Two linked clusters on one machine"""
    run_pages({"docs/two-sites.md": {"ha/cluster up": f"ha/cluster up --binary {kit.binary()}", "--dedup ": "--dedup --rounds 1 "}})


@kit.limit(240)
def test_contributing() -> None:
    """One test of each rung, as docs/contributing.md tells a newcomer; and a drill"""
    build = pathlib.Path(kit.binary()).resolve().parent
    if not (build / "build.ninja").exists():
        raise kit.Skip("the binary under test was not built in a folder of ninja")
    run_pages({"docs/contributing.md": {"cmake -S . -B build -G Ninja": f"ln -s {build} build",
                                        "build warrend warren-sim": "build warren-sim", "run amqp_tools": "run --list"},
               "ha/README.md": {"ha/cluster up": f"ha/cluster up --binary {kit.binary()}", "--rounds 3": "--rounds 1"}})


def node_of(folder: pathlib.Path, configuration: str, number: int) -> subprocess.Popen[bytes]:
    """A server of docs/cluster.md: its configuration for node 1 or 4, changed as the page says for the others."""
    place = folder / f"server-{number}"
    place.mkdir()
    own = re.sub(r"(?m)^(node\.id = )\d+$", rf"\g<1>{number}", configuration)
    own = re.sub(r"(?m)^(node\.name = warren@)\w+$", rf"\g<1>{'abcd'[number - 1]}", own)
    own = re.sub(r"(?m)^((?:listeners|management|cluster)\.(?:tcp|listen)[.\w]* = 10\.0\.0\.)\d", rf"\g<1>{number}", own)
    for path in ("/var/lib/warren", "/run/warren", "/var/log/warren", "/etc/warren"):
        kit.check(path in own, f"the configuration of the page has no {path}")
        own = own.replace(path, str(place))
    (place / "secret").write_text("a secret of three servers\n")
    (place / "warren.conf").write_text(own)
    return subprocess.Popen([kit.binary(), "--config", str(place / "warren.conf")], stderr=subprocess.DEVNULL)


@kit.limit(240)
def test_three_servers() -> None:
    """docs/cluster.md: three servers from its configuration, one that dies for good, another one that takes its place"""
    own_network()
    for number in range(1, 5):
        subprocess.run(["ip", "address", "add", f"10.0.0.{number}/32", "dev", "lo"], check=True)
    page = (ROOT / "docs" / "cluster.md").read_text(encoding="utf-8")
    founders, joiner = commands.blocks(page, "ini")
    first, forget, joined, haproxy = commands.blocks(page, "sh")
    login = first.partition("\n")[0] + "\n"
    with commands.folder_of_a_reader() as folder:
        servers = [node_of(folder, founders, number) for number in (1, 2, 3)]
        try:
            commands.run(folder, first, changes={})
            servers[2].kill()
            commands.run(folder, login + UNTIL_C_IS_GONE + forget, changes={})
            servers.append(node_of(folder, joiner, 4))
            said = commands.run(folder, login + joined + "warrenctl cluster_status\n" + haproxy, changes={})
            kit.check("warren@d" in said and "warren@c" not in said, f"at the end:\n{said}")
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


@kit.limit(240)
@kit.heavy
def test_migrate() -> None:
    """From RabbitMQ to Warren and back by the commands of the page, under load: every confirmed message arrives"""
    if not rabbitmq.is_installed():
        raise kit.Skip("RabbitMQ is not installed; ha/setup test does it")
    own_network()
    page = (ROOT / "docs" / "migrate.md").read_text(encoding="utf-8")
    there, _, back = page.partition("## The way back")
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
            flows = [(Stream(FrontEnd(), "", queue), Sink(FrontEnd(), queue)) for queue in QUEUES]
            for script in (commands.script_of(there), prelude + commands.script_of(back)):
                kit.wait_for("traffic flows", lambda: all(len(sink.counts) > 100 for _, sink in flows))
                commands.run(folder, script, changes=first)
                kit.check_equal(warren.nodes[0].get_json("/api/queues/%2F/clicks")["messages"], WAITING, "messages of the stream")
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
