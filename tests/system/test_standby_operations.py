"""The tools around a primary and its standby: ha/cluster, HAProxy, drills, metrics and the management page."""

import contextlib
import json
import os
import pathlib
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from typing import Any

import pytest

import kit
import places
from pair import Pair, free_pair_port, temporary_pair
from program_kit import PICTURES, cluster_command, drill_report, require_browser
from standby_kit import STANDBY_METRICS

sys.path.insert(0, str(places.ROOT / "ha" / "lib" / "drills"))
from drill_ledger import Mark
from drill_traffic import Traffic
from standby_ledger import Failover, StandbyLedger

FEW_GROUPS = ("--set", "cluster.groups=2")
SILENT_AFTER_S = 5    # REACH_SILENT_MS


@contextlib.contextmanager
def small_pair() -> Iterator[Pair]:
    with temporary_pair((1, 1), kit.binary(), {"cluster.groups": "2"}, wan_ms=10) as pair:
        with kit.explained(pair.sites[1]), kit.explained(pair.sites[2]):
            yield pair


def drill(fault: str, *words: str) -> dict[str, Any]:
    report: dict[str, Any] = drill_report("--fault", fault, "--rounds", "1", "--rate", "300", "--queues", "2", *words)
    assert report["confirmed"] > 300, f"hardly any traffic: {report}"
    return report


@pytest.mark.limit(240)
def test_local_pair() -> None:
    """ha/cluster up --standby pairs sites of different sizes; a drill switches them; the other subcommands work on either site"""
    directory = pathlib.Path(os.environ["TMPDIR"]) / "pair"
    where = ("--dir", str(directory))

    def status() -> dict[str, Any]:
        return dict(json.loads(cluster_command("status", "--json", *where)))
    assert "require --standby" in cluster_command("up", "--wan-ms", "20", *where, expect=1), "--wan-ms without --standby"
    try:
        first = cluster_command("up", "--standby", "--nodes", "1", "--standby-nodes", "3", "--wan-ms", "20", *FEW_GROUPS,
                                "--base-port", str(free_pair_port()), "--binary", str(kit.binary()), *where)
        assert "site 1: primary" in first and "site 2: standby" in first, first
        again = cluster_command("up", *where)
        assert "started" not in again and "is now the standby" not in again, f"the second `up` has changed something:\n{again}"
        assert "select one with" in cluster_command("kill", "1", *where, expect=1), "a subcommand without --site"
        cluster_command("kill", "2", "--site", "2", *where)
        assert [[node["state"] for node in site["nodes"]] for site in status()["sites"]] == [["up"], ["up", "down", "up"]], "states"
        cluster_command("start", "2", "--site", "2", *where)
        Pair(directory).ctl(2, "-n", "2", "await_startup", "-t", "30")
        report = drill("switchover", *where)
        assert [event["what"] for event in report["events"]] == ["switchover to site 2", "switchover to site 1"], "events"
        assert status()["primary"] == 1, "the primary"
    finally:
        if directory.exists():
            cluster_command("down", "--wipe", *where)
    assert not directory.exists(), "--wipe has left something"


@pytest.mark.limit(240)
def test_drill_loses_a_site() -> None:
    """ha/drill --fault lose-site: the standby has at least what it advertised"""
    report = drill("lose-site", "--nodes", "1", "--hold", "0", *FEW_GROUPS)
    assert report["rpo_measured_ms"] <= report["rpo_advertised_ms"] and report["longest_recovery_ms"] > 0, str(report["events"])


@pytest.mark.limit(240)
def test_drill_fails_back() -> None:
    """ha/drill --fault failback: HAProxy leaves a cut-off primary that is still ready, and its export has what the new one lacks"""
    report = drill("failback", "--nodes", "1", "--hold", "0", *FEW_GROUPS)
    assert report["only_in_export"] > 0 and report["events"][-1]["what"] == "switchover to site 1", str(report["events"])


def test_old_primary_stays_healthy() -> None:
    """Publishes that a switchover left unanswered do not make the former primary's nodes report each other as silent"""
    with temporary_pair((3, 1), kit.binary(), {"cluster.groups": "3"}, wan_ms=0) as pair:
        traffic = Traffic(StandbyLedger(), [pair.address()], [f"q{number}" for number in range(6)], 1200, 16)
        traffic.start()
        assert traffic.wait_steady(kit.PATIENCE), traffic.problems()
        pair.ctl(1, "standby", "switchover")
        end = time.monotonic() + SILENT_AFTER_S + 0.5
        assert traffic.finish_publishing(kit.PATIENCE) == 0, "unconfirmed messages"
        traffic.stop_consumers()
        kit.wait_for("the time after which a leader counts as silent", lambda: time.monotonic() > end)
        pair.sites[1].wait_ready(SILENT_AFTER_S * kit.busyness())


@pytest.mark.long
@pytest.mark.limit(600)
def test_ten_switchovers() -> None:
    """Two sites of three nodes switch over and back ten times under load, and lose nothing"""
    assert len(drill("switchover", "--rounds", "10", "--rate", "1000")["events"]) == 20, "switchovers"


def test_ledger_excuses_only_what_a_failover_gives_up() -> None:
    """A missing message needs a late confirm and a place in the export; a returning one needs a late ack and the flag"""
    ledger, marks = StandbyLedger(), [Mark(0, 1, number, number) for number in range(6)]
    early_lost, early_acked, exported, not_exported, flagged, unflagged = marks

    def key(mark: Mark) -> tuple[int, int]:
        return mark.publisher, mark.attempt

    def acknowledge(*some: Mark) -> None:
        for mark in some:
            ledger.note_delivery(mark, False, 1, {})
        ledger.note_settled(map(key, some))
    ledger.note_confirmed([key(early_lost)])
    acknowledge(early_acked)
    ledger.failovers.append(Failover(time.monotonic(), time.monotonic()))
    ledger.note_confirmed([key(exported), key(not_exported)])
    acknowledge(flagged, unflagged)
    ledger.exported = {key(early_lost), key(exported)}
    for mark in (early_acked, flagged, unflagged):
        ledger.note_delivery(mark, mark != unflagged, 2, {})
    assert sorted(ledger.missing()) == [key(early_lost), key(not_exported)], "lost"
    assert (ledger.broken["resurrected"], ledger.broken["duplicated_unflagged"]) == ([early_acked], [unflagged]), "returned"


def test_metrics() -> None:
    """Both sites export their role and an RPO that grows while the WAN link is silent, and falls again"""
    with small_pair() as pair:
        nodes = pair.nodes()
        for node, role in zip(nodes, ("primary", "standby")):
            text = node.get("/metrics")[1].decode()
            assert f'warren_site_info{{role="{role}",' in text and all(f"\n{name} " in text for name in STANDBY_METRICS), text[-3000:]
        pair.wan.send(signal.SIGSTOP)
        kit.wait_for("both report silence", lambda: all(kit.metric(node, name) > 1.5 for node in nodes for name in STANDBY_METRICS))
        pair.wan.send(signal.SIGCONT)
        kit.wait_for("both report a low RPO", lambda: all(kit.metric(node, "warren_standby_rpo_seconds") < 1.5 for node in nodes))
        text = pair.ctl(1, "haproxy-config", "--other-site", "b1=127.0.0.2, 127.0.0.3:1:2")
        for line in (f"server b1 127.0.0.2:{nodes[0].amqp_port} check source 127.255.255.254 port {nodes[0].http_port}",
                     "server other-site-2 127.0.0.3:1 "):
            assert line in text, f"{line!r} is not in:\n{text}"


@pytest.mark.limit(180)
@pytest.mark.extended
def test_page() -> None:
    """The overview of both sites shows the RPO, and every view of the standby shows its role"""
    require_browser()
    with small_pair() as pair:
        done = subprocess.run(["/usr/bin/python3", str(kit.HERE / "clients" / "page_standby.py"),
                               *(f"http://127.0.0.1:{node.http_port}" for node in pair.nodes()), *filter(None, [os.environ.get(PICTURES)])],
                              capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stderr[-4000:]
