"""ha/deploy on servers in roots of their own: the shell script and the Ansible role, as an operator runs them."""

import os
import pathlib

import pytest

import kit
import roots
from deploy_kit import DEPLOY, PROXY_PORT, Operator, machines, must, replace, run, upgrade, with_version
from ports import free_base_port
from procedure_kit import traffic_through_restarts
from queue_kit import ready

NAMES = ("a", "b", "c")


def deploy(operator: Operator) -> None:
    """The role founds a cluster; in what it has done the script finds nothing to do."""
    first = operator.rack.servers[0]
    must(operator.script("up", dry_run=True), changes=True)
    assert operator.rack.run(first, "dpkg -s warren").returncode != 0, "a dry run installed the package"
    must(operator.role("up"), changes=True)
    must(operator.script("up", dry_run=True), changes=False)
    with operator.client(first, PROXY_PORT) as connection:
        kit.declare(connection, "kept", durable=True)
        kit.publish(connection, "kept", kit.numbered(20), delivery_mode=2)


def restore(operator: Operator) -> None:
    servers = operator.rack.servers
    must(operator.script("save", "/var/backups/monday"), changes=True)
    with operator.client(servers[1]) as connection:
        kit.declare(connection, "later", durable=True)
    must(operator.role("restore", "/var/backups/monday"), changes=True)
    listed = operator.rack.run(servers[2], "warrenctl -q list_queues name --no-table-headers").stdout.split()
    assert listed == ["kept"], "queues of the restored cluster"
    assert "Cluster name: north" in operator.rack.run(servers[2], "warrenctl cluster_status").stdout, "the cluster's name"
    with operator.client(servers[2]) as connection:
        assert kit.bodies_of(kit.consume(connection, "kept", 20)) == kit.numbered(20), "messages on the new server"


@pytest.mark.limit(1800)
@pytest.mark.extended
def test_first_deployment() -> None:
    """The role installs the package on three fresh Debian servers with systemd, TLS and HAProxy; the script agrees with the result"""
    folder, made, base = machines()
    with roots.rack(folder / "rack", base, len(NAMES)) as rack:
        operator = Operator(folder, rack, made)
        operator.secure()
        deploy(operator)


@pytest.mark.long
@pytest.mark.limit(1200)
def test_life_of_a_cluster() -> None:
    """The role brings up three servers with systemd and TLS, upgrades, replaces and restores them; the script does it anew"""
    live(*machines())


def live(folder: pathlib.Path, made: pathlib.Path, base: pathlib.Path) -> None:
    with roots.rack(folder / "rack", base, len(NAMES)) as rack:
        operator = Operator(folder, rack, made)
        operator.secure()
        deploy(operator)
        with traffic_through_restarts(lambda: operator.client(rack.servers[0], PROXY_PORT)):
            upgrade(operator, operator.role, with_version("98.0.0", made, folder))
            replace(operator, operator.role, "c")
        restore(operator)
        for server in rack.servers:
            server.lose_disk()
            rack.boot(server)
        must(operator.script("up"), changes=True)


@pytest.mark.long
@pytest.mark.heavy
@pytest.mark.limit(1200)
def test_life_by_the_script() -> None:
    """The script alone: a second run changes nothing, an upgrade, and two founders replaced before all restart"""
    live_by_script(*machines())


def live_by_script(folder: pathlib.Path, made: pathlib.Path, base: pathlib.Path) -> None:
    with roots.rack(folder / "rack", base, len(NAMES)) as rack:
        operator = Operator(folder, rack, made)
        must(operator.script("up"), changes=True)
        must(operator.script("up"), changes=False)
        with traffic_through_restarts(lambda: operator.client(rack.servers[0], PROXY_PORT)):
            upgrade(operator, operator.script, with_version("98.0.0", made, folder))
            replace(operator, operator.script, "c")
            replace(operator, operator.script, "b")
        must(operator.script("save", "/var/backups/monday"), changes=True)


@pytest.mark.long
@pytest.mark.heavy
@pytest.mark.limit(1200)
def test_life_of_a_pair() -> None:
    """Both tools set up a pair, upgrade the site that is the standby first, and rebuild a lost site only after a failover"""
    folder, made, base = machines()
    with roots.rack(folder / "rack", base, len(NAMES)) as rack:
        operator = Operator(folder, rack, made)
        operator.standby, operator.numbers["c"] = "c", 1
        first, _, second = rack.servers

        def ctl(server: roots.Server, words: str) -> str:
            done = rack.run(server, f"warrenctl {words}")
            assert done.returncode == 0, str(done)
            return done.stdout

        def started_first() -> roots.Server:
            return min(rack.servers, key=lambda server: int(rack.run(server, "stat -c %Y /run/warren/warren.sock").stdout))

        def check_messages() -> None:
            def count() -> int:
                with operator.client(first, PROXY_PORT) as connection:
                    return int(ready(connection, "kept"))
            assert kit.wait_for("the queue through HAProxy", count) == 20, "messages"

        deploy(operator)
        must(operator.role("up"), changes=False)
        upgrade(operator, operator.role, with_version("98.0.0", made, folder))
        assert started_first() is second, "the role has not upgraded the standby first"
        ctl(first, "standby switchover")
        check_messages()
        upgrade(operator, operator.script, with_version("99.0.0", made, folder))
        assert started_first() is first, "the script has not upgraded the standby first"
        second.lose_disk()
        rack.boot(second)
        for tool in (operator.script, operator.role):
            refused = tool("up")
            assert refused.code != 0 and "fail over to it first" in refused.text, refused.text[-3000:]
        ctl(first, "standby failover --yes")
        must(operator.script("up"), changes=True)
        ctl(first, "standby switchover")
        check_messages()


def test_mistakes() -> None:
    """What people write wrong into the list of servers is named, before any server is touched"""
    listed = "a ansible_host=127.0.0.1 ansible_port={port} warren_id=1\n"
    inventory, port = pathlib.Path(os.environ["TMPDIR"], "servers.ini"), free_base_port()
    advertising = inventory.with_name("settings.conf")
    advertising.write_text("kafka.advertised_host = kafka.example.com\n")
    for text, word, wanted, code in (
            ("", "up", "no servers in the group [warren]", 64),
            (listed + "a warren_id=2\n", "up", "a is listed twice", 64),
            (listed + "b warren_id=1\n", "up", "b: another server has warren_id=1", 64),
            (listed + "b ansible_host=127.0.0.1 warren_id=2\n", "up", "b: another server has the address", 64),
            (listed + "[warren_standby]\na warren_id=1\n", "up", "a is listed twice", 64),
            (listed + "[warren_standby]\nb ansible_host=127.0.0.1 warren_id=1\n", "up", "b: another server has the address", 64),
            (listed + "b\n", "up", "b: set warren_id to a node ID", 64),
            ("".join(f"s{at} warren_id={at}\n" for at in range(1, 11)), "up", "at most 9 servers", 64),
            (listed + "b[1:3]\n", "up", "on its own line", 64),
            (listed + "b note='open\n", "up", "unclosed quote", 64),
            (listed + "[all:vars]\nwarren_cluster_name=$(HOME)\n", "up", "warren_cluster_name must not contain", 64),
            (listed + "b warren_id=2 warren_witness=maybe\n", "up", "b: warren_witness must be true or false", 64),
            (listed + "b warren_id=2\n[all:vars]\nwarren_witness=Yes\n", "up", "at most one witness", 64),
            (listed + "[all:vars]\nwarren_witness=true\n", "up", "has only a witness", 64),
            (listed + "b warren_id=2 warren_zone=$(HOME)\n", "up", "warren_zone must not contain", 64),
            (listed + "[all:vars]\nwarren_mode=master\n", "up", "warren_mode must be balance or warren", 64),
            (listed + "[haproxy]\na warren_haproxy_listen_kafka=*:9093\n", "up", "a: set warren_kafka_address", 64),
            (listed + f"[haproxy]\na warren_haproxy_listen_kafka=*:9093\n[all:vars]\nwarren_settings={advertising}\n", "up",
             "cannot read the state of these servers", 1),
            (listed + "[haproxy]\na warren_floating_address=mq\n", "up", "must be an IPv4 address", 64),
            (listed + "[haproxy]\na warren_floating_address=127.0.0.9\n", "up", "needs a second server", 64),
            (listed + "[haproxy]\na\nb\n[all:vars]\nwarren_floating_address=127.0.0.1/8\n", "up", "belongs to a", 64),
            (listed + "b ansible_host=localhost ansible_port={port} warren_id=2\n", "up", "without a witness survive no failure", 1),
            (listed, "upp", "unknown command 'upp'", 64),
            (listed, "replace", "replace requires the name", 64),
            (listed + "[all:vars]\nwarren_packge=x.deb\n", "up", "warren_packge in", 1),
            (listed, "up", "cannot read the state of these servers", 1)):
        inventory.write_text("[warren]\n" + text.format(port=port) if text else "")
        done = run([DEPLOY / "servers", "--dry-run", inventory, word])
        assert wanted in done.stderr and done.returncode == code, f"{word} {text!r}: {done}"


def test_inventories_of_any_editor() -> None:
    """A list of servers is read as it was saved: with a byte-order mark, in UTF-16, with line ends of Windows or none but CR"""
    inventory = pathlib.Path(os.environ["TMPDIR"], "servers.ini")
    text = "[warren]\na warren_id=1\nb ansible_host=ä warren_id=1\n"
    for encoding, line_end in (("utf-8-sig", "\n"), ("utf-16", "\r\n"), ("utf-8", "\r\n"), ("utf-8", "\r")):
        inventory.write_bytes(text.replace("\n", line_end).encode(encoding))
        done = run([DEPLOY / "servers", "--dry-run", inventory, "up"])
        assert "b: another server has warren_id=1" in done.stderr and done.returncode == 64, f"{encoding} {line_end!r}: {done}"
