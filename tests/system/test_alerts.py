"""The alert rules on real metrics: each drill's fault fires its alerts, and routine work fires no critical one.

Scrapes of real nodes are held for minutes on promtool's time axis, so no test waits for a rule's duration.
"""

import concurrent.futures
import contextlib
import json
import math
import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import time
import urllib.request
from collections.abc import Callable, Iterator
from typing import Any

import pytest

import drill_command
import kit
import places
import witness_kit
from cable import Cable
from cluster_kit import data_directory, paused, wait_until_whole
from cluster_node import Node
from ctl_kit import warrenctl
from disk_kit import FILES, SMALL_SEGMENTS, damage, fill_segments
from http_api import Api
from link_kit import bind_federated, federate, link, set_shovel, shovel, wait_state
from namespaces import Namespaces
from ports import free_base_port
from queue_kit import fill, messages
from resource_kit import set_watermark
from standby_kit import bring_up, pair, prepared_site, wait_caught_up

pytestmark = pytest.mark.skipif(not shutil.which("promtool"), reason="needs promtool, of the package prometheus")

RULES = places.ROOT / "docs" / "grafana" / "alerts.yml"
USED = set(re.findall(r"\b(?:rabbitmq|warren)_[a-z_]+", RULES.read_text()))
INTERVAL_S = 15
LEADERLESS = "warren_groups_without_leader"
OF_THE_MACHINE = {"DiskFills"}
OVERLAPPING = {"Finding"}   # Its metric waits in real time. test_findings.py and alerts.yml check it.
ONE_NODE_DOWN = {"MemberMissing", "MajorityAtRisk"}

# These faults of ha/drill have no scenario of their own.
NO_SCENARIO = {"none": "every scenario begins with it", "random": "it mixes kill-leader, pause-leader and partition-leader",
               "command": "the operator defines it",
               **dict.fromkeys(("slow-disk", "lossy-network", "starved-cpu"), "the node remains a working member, so nothing fires"),
               **dict.fromkeys(("haproxy", "kill-proxy", "lose-proxy"), "the rules watch nodes, for which only clients reconnect")}

Scrape = dict[str, float]


class Prometheus:
    """Scrapes clusters, each as a job of its own."""

    def __init__(self) -> None:
        self.bases: list[int] = []
        self.clusters: list[Any] = []
        self.hanging: list[Node] = []
        self.history: list[Scrape] = []

    def settings(self, **more: Any) -> dict[str, Any]:
        """Returns the settings for the next cluster."""
        self.bases.append(free_base_port())
        return {"prometheus.tcp.ip": "{host}", "prometheus.tcp.port": f"{self.bases[-1] // 10}{{node}}", "cluster.groups": 2, **more}

    def watch(self, *clusters: Any) -> None:
        """Begins with a healthy state, which must fire nothing."""
        self.clusters = list(clusters)
        self.expect(set())
        self.history = [self.scrape()] * 2

    def scrape(self) -> Scrape:
        found = {}
        for job, (cluster, base) in enumerate(zip(self.clusters, self.bases)):
            for node in cluster.nodes:
                target, text = f'job="site{job}",instance="site{job}-{node.number}"', self._text(node, base + node.number)
                found[f"up{{{target}}}"] = float(bool(text))
                for name, labels, value in re.findall(r"^(\w+)(?:\{(.*)\})? (\S+)$", text, re.MULTILINE):
                    if name in USED:
                        found[f"{name}{{{target},{labels}}}"] = float(value)
        return found

    def _text(self, node: Node, port: int) -> str:
        try:
            opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
            return "" if node in self.hanging else str(opener.open(f"http://{node.host}:{port}/metrics").read().decode())
        except OSError:
            return ""

    def hold(self, seconds: int, scrape: Scrape) -> None:
        self.history += [scrape] * (seconds // INTERVAL_S)

    def hold_during(self, action: Callable[[], object]) -> None:
        """Holds the most unusual moment of an action for two scrapes."""
        def flags(scrape: Scrape) -> set[tuple[str, bool]]:
            return {(series, bool(value)) for series, value in scrape.items() if "_seconds" not in series}

        scrapes = [self.scrape()]
        with concurrent.futures.ThreadPoolExecutor() as pool:
            running = pool.submit(action)
            while not concurrent.futures.wait([running], 0.05).done:
                scrapes.append(self.scrape())
            running.result()
        usual = flags(scrapes[0]), flags(self.scrape())
        self.hold(2 * INTERVAL_S, max(scrapes, key=lambda scrape: min(len(flags(scrape) ^ one) for one in usual)))

    def _continued(self, minutes: int) -> list[Scrape]:
        """Returns the scrapes of a state that lasts. An age that is rising now continues to rise."""
        before = self.scrape()
        time.sleep(0.6)     # Links publish their status four times a second.
        now = self.scrape()
        rising = {series for series, value in now.items() if "_seconds" in series and value > before.get(series, math.inf) + 0.2}
        return [{**now, **{series: now[series] + seconds for series in rising}} for seconds in range(0, minutes * 60, INTERVAL_S)]

    def expect(self, alerts: set[str], minutes: int = 16) -> None:
        """Waits until the present state, if it lasted, would fire exactly these alerts."""
        def has_them() -> bool:
            found = set(fired(self.history + self._continued(minutes))) - OF_THE_MACHINE - OVERLAPPING
            if found != alerts:
                raise kit.Problem(f"the alerts are {sorted(found)}")
            return True
        kit.wait_for(f"the alerts {sorted(alerts)}", has_them, 60, 0.5)

    def check_nothing_critical(self) -> None:
        """Lets the last state last for ten minutes."""
        self.hold(600, self.history[-1])
        assert [name for name, severity in fired(self.history).items() if severity == "critical"] == []


def fired(history: list[Scrape]) -> dict[str, str]:
    """Returns the severity of each alert that fires at any time, by its name without "Warren"."""
    series = [{"series": name, "values": " ".join(f"{scrape[name]:f}" if name in scrape else "stale" for scrape in history)}
              for name in set().union(*history)]
    length = f"{len(history) * INTERVAL_S - INTERVAL_S}s"
    query = {"expr": f'group by (alertname, severity) (last_over_time(ALERTS{{alertstate="firing"}}[{length}]))', "eval_time": length}
    path = pathlib.Path(os.environ["TMPDIR"]) / "recorded.yml"
    path.write_text(json.dumps({"rule_files": [str(RULES)], "evaluation_interval": f"{INTERVAL_S}s",
                                "tests": [{"interval": f"{INTERVAL_S}s", "input_series": series, "promql_expr_test": [query]}]}))
    done = subprocess.run(["promtool", "test", "rules", path], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    found = dict(re.findall(r'alertname="Warren(\w+)", severity="(\w+)"', done.stdout))     # It reports them as unexpected.
    assert found or not done.returncode, done.stdout
    return found


def is_set(scrape: Scrape, metric: str) -> bool:
    return any(value for series, value in scrape.items() if series.startswith(f"{metric}{{"))


def restart_in_turn(prometheus: Prometheus, cluster: Any) -> None:
    """The first node is away for 45 s. The others are drained, as `warrenctl rolling` does, and are away for ten minutes."""
    for node in cluster.nodes:
        is_drained = node is not cluster.nodes[0]
        if is_drained:
            warrenctl(node, "drain")
            kit.wait_for("the drain is known", lambda: all(
                other.get_json("/api/cluster/members")["members"][node.number - 1]["state"] == "draining" for other in cluster.nodes))
        kit.terminate(node)
        kit.wait_for("the node is missed", lambda: all(kit.metric(other, "warren_members_up") == 2 for other in kit.others(cluster, node)))
        away = kit.wait_for("new leaders", lambda: not is_set(now := prometheus.scrape(), LEADERLESS) and now, 60)
        prometheus.hold(600 if is_drained else 45, away)
        node.start()
        prometheus.hold(INTERVAL_S, first_answer(prometheus))
        if is_drained:
            warrenctl(node, "revive")
        cluster.wait_ready(60 * kit.busyness())
        cluster.wait_redundant(60 * kit.busyness())
        wait_until_calm(prometheus)


def first_answer(prometheus: Prometheus) -> Scrape:
    def answer() -> Scrape | None:
        scrape = prometheus.scrape()
        return scrape if all(value for series, value in scrape.items() if series.startswith("up{")) else None
    return dict(kit.wait_for("all nodes answer", answer))


def wait_until_calm(prometheus: Prometheus) -> None:
    """Records one scrape between two steps, after every node has learnt that the step is over."""
    def calm() -> Scrape | None:
        scrape = prometheus.scrape()
        busy = is_set(scrape, "warren_degraded") or is_set(scrape, LEADERLESS)
        missing = any(value != scrape[series.replace("_up{", "{")] for series, value in scrape.items() if "members_up{" in series)
        return None if busy or missing else scrape
    prometheus.hold(INTERVAL_S, kit.wait_for("all nodes are in touch", calm, 60))


@contextlib.contextmanager
def partitionable(prometheus: Prometheus, witness: bool) -> Iterator[tuple[Any, Namespaces]]:
    """Yields a watched cluster of three nodes, each in its own zone and network namespace."""
    if os.getuid() != 0:
        pytest.skip("partitions need network namespaces, which need root")
    network = Namespaces(3)
    settings = prometheus.settings(**{"shards": 1, "loopback_users.guest": "false", "node.zone": "z{node}"})
    with contextlib.ExitStack() as stack:
        network.open()
        stack.callback(network.close)
        cluster = places.Cluster.create(tempfile.mkdtemp(), base_port=free_base_port(), haproxy=False, binary=kit.binary(),
                                        settings=settings, hosts=network.hosts, netns=network.names)
        stack.callback(cluster.stop)
        stack.enter_context(kit.explained(cluster))
        if witness:
            cluster.set_witness(3)
        kit.start(cluster, *cluster.nodes)
        fill(cluster.nodes[0], "q", [b"one"])
        prometheus.watch(cluster)
        yield cluster, network


def test_every_fault_has_a_scenario() -> None:
    """Each fault of ha/drill is named in the title of a test in this file"""
    titles = " ".join(test.__doc__ for name, test in globals().items() if name.startswith("test_"))
    assert set(drill_command.ALL_FAULTS) - set(re.findall(r"[a-z-]+", titles)) == set(NO_SCENARIO)


def test_node_failures() -> None:
    """overload, memory-alarm, full-disk, pause-leader, kill-leader, kill-zone, lose-majority and kill-all"""
    prometheus = Prometheus()
    with kit.cluster(settings=prometheus.settings(**{"node.zone": "z{node}"})) as cluster:
        fill(cluster.nodes[0], "q", [b"one"])
        prometheus.watch(cluster)
        leader = cluster.leader("q")
        second, third = kit.others(cluster, leader)
        set_watermark(third, 1)
        prometheus.expect({"MarginLost"})
        second.change("PUT", "/api/this-node/limits", body={"disk_free_limit": {"absolute": 1 << 50}})
        prometheus.expect({"PublishersBlocked"})
        set_watermark(third, 1 << 20)
        prometheus.expect({"MarginLost"})
        second.change("PUT", "/api/this-node/limits", body={"disk_free_limit": {"absolute": 1 << 20}})
        with paused(leader):
            prometheus.hanging = [leader]
            prometheus.expect({*ONE_NODE_DOWN, "ZoneCritical"})
        kit.kill(leader)
        prometheus.expect({*ONE_NODE_DOWN, "ZoneCritical"})
        kit.kill(second)
        prometheus.expect({"MemberMissing", "MajorityLost", "GroupWithoutLeader"}, minutes=6)
        kit.kill(third)
        prometheus.expect({"NoNodeAnswers"})


def test_damaged_disk() -> None:
    """damage-disk warns, and is repaired before it becomes critical"""
    prometheus = Prometheus()
    with kit.cluster(settings=prometheus.settings(**SMALL_SEGMENTS, **{"scrub.rate": "1GiB"})) as cluster:
        fill_segments(cluster, "stream", messages(10))
        prometheus.watch(cluster)
        damage(cluster.nodes[0], FILES["stream"], b"message 00007")
        cluster.nodes[0].change("POST", f"/api/nodes/{cluster.nodes[0].name}/scrub")
        prometheus.expect({"DamageFound"})


def test_routine_work(tmp_path: pathlib.Path) -> None:
    """A rolling-restart, a backup, a new node and a drain are not critical, but a forgotten drain warns"""
    prometheus = Prometheus()
    with kit.cluster(settings=prometheus.settings()) as cluster:
        first = cluster.nodes[0]
        fill(first, "q", [b"one"])
        prometheus.watch(cluster)
        restart_in_turn(prometheus, cluster)
        prometheus.hold_during(lambda: warrenctl(first, "backup", str(tmp_path / "backup")))
        wait_until_calm(prometheus)
        cluster.add_node().start()
        prometheus.hold(INTERVAL_S, first_answer(prometheus))
        cluster.wait_ready(60 * kit.busyness())
        cluster.wait_redundant(60 * kit.busyness())
        wait_until_calm(prometheus)
        prometheus.hold_during(lambda: warrenctl(first, "drain"))
        wait_until_calm(prometheus)
        prometheus.check_nothing_critical()
        prometheus.history = []
        prometheus.expect({"NodeDrained", "MessagesOld"}, minutes=61)       # Nobody consumes the message in q.


def test_witness() -> None:
    """A rolling restart with a witness is not critical; kill-witness and kill-master are"""
    prometheus = Prometheus()
    with witness_kit.cluster(settings=prometheus.settings()) as cluster:
        master, _, witness = cluster.nodes
        fill(master, "q", [b"one"])
        prometheus.watch(cluster)
        restart_in_turn(prometheus, cluster)
        prometheus.check_nothing_critical()
        prometheus.history = []
        kit.kill(witness)
        prometheus.expect({*ONE_NODE_DOWN, "WitnessDown"})
        kit.start(cluster, witness)
        cluster.wait_redundant(60 * kit.busyness())
        kit.wait_for("the master may fail", lambda: master.get("/api/health/checks/node-is-quorum-critical", kit.PATIENCE)[0] == 200)
        kit.kill(master)
        prometheus.expect({"MajorityAtRisk", "Degraded"}, minutes=2)


def test_sites() -> None:
    """A switchover is not critical; lose-site and the return of the lost site fire their alerts"""
    prometheus = Prometheus()
    with prepared_site(1, **prometheus.settings()) as a, prepared_site(1, **prometheus.settings()) as b:
        bring_up(a, b)
        pair(a, b)
        prometheus.watch(a, b)
        prometheus.hold_during(lambda: a.ctl("standby", "switchover"))
        a.wait(role="standby")
        b.wait(role="primary", has_standby=True)
        wait_caught_up(b, a)
        wait_until_calm(prometheus)
        prometheus.check_nothing_critical()
        prometheus.history = prometheus.history[-2:]
        kit.kill(b.first)
        prometheus.expect({"NoNodeAnswers", "StandbyBehind"})
        a.ctl("standby", "failover", "--yes")
        b.start()
        prometheus.expect({"SiteFenced", "StandbyMissing"})


def test_links() -> None:
    """Links that run, are paused or wait for consumers fire nothing; a misspelt upstream and a dead destination do"""
    prometheus = Prometheus()
    with kit.cluster(nodes=1, settings=prometheus.settings()) as cluster:
        node, api = cluster.nodes[0], Api(cluster.nodes[0])
        api.put("/vhosts/far")
        with kit.connected(node) as there, kit.connected(node, vhost="far") as here:
            bind_federated(there, here)
            for queue in ("in", "waiting", "fed.q"):
                fill(there, queue, messages(5))
            kit.declare(here, "fed.q")
        federate(api, "amqp:///%2F")
        set_shovel(api, "busy")
        set_shovel(api, "paused", paused=True)
        set_shovel(api, "waiting", src_queue="waiting", dest_await_consumer=True)
        kit.wait_for("the backlog is known", lambda: shovel(api, "waiting").get("lag_messages") == 5)
        prometheus.watch(cluster)
        assert api.get("/missing-links") == []

        api.put("/policies/far/typo", {"pattern": "^bound$", "definition": {"federation-upstream": "upp"}})
        prometheus.expect({"LinkMissing"})
        assert "policy 'typo' in vhost 'far', upstream 'upp': error" in warrenctl(node, "federation_status")
        api.delete("/policies/far/typo")
        set_shovel(api, "busy", dest_uri=f"amqp://127.0.0.1:{free_base_port()}")
        wait_state(api, "busy", "terminated")
        prometheus.expect({"LinkDown", "LinkLags"})


@pytest.mark.long
def test_partition() -> None:
    """partition-leader and isolate-zone: both sides report what they see"""
    prometheus = Prometheus()
    with partitionable(prometheus, witness=False) as (cluster, network):
        network.isolate(cluster.leader("q").number)
        prometheus.expect({*ONE_NODE_DOWN, "ZoneCritical", "MajorityLost", "GroupWithoutLeader"})
        network.heal()
        prometheus.expect(set())


@pytest.mark.long
@pytest.mark.limit(300)
def test_partitions_with_a_witness() -> None:
    """cut-master-witness, cut-backup-witness and cut-master-backup"""
    prometheus = Prometheus()
    with partitionable(prometheus, witness=True) as (cluster, network):
        for server in cluster.servers:
            network.cut(server.number, cluster.witness)
            prometheus.expect({*ONE_NODE_DOWN, "WitnessDown"}, minutes=6)
            network.heal()
            prometheus.expect(set())
        network.cut(1, 2)
        prometheus.expect({*ONE_NODE_DOWN, "Degraded", "GroupWithoutLeader"}, minutes=6)


@pytest.mark.long
def test_stale_backup() -> None:
    """kill-backup, and then stale-backup, in which a majority runs but cannot serve"""
    prometheus = Prometheus()
    with witness_kit.cluster(settings=prometheus.settings()) as cluster:
        master, backup, _ = cluster.nodes
        prometheus.watch(cluster)
        kit.kill(backup)
        prometheus.expect({*ONE_NODE_DOWN, "Degraded"})
        fill(master, "q", [b"one"])
        kit.kill(master)
        backup.start()
        prometheus.expect({*ONE_NODE_DOWN, "Degraded", "GroupWithoutLeader"})


@pytest.mark.long
def test_wiped_disk() -> None:
    """wipe-disk fires the alerts of a missing node, which end when the node has rejoined"""
    prometheus = Prometheus()
    with kit.cluster(settings=prometheus.settings()) as cluster:
        fill(cluster.nodes[0], "q", [b"one"])
        prometheus.watch(cluster)
        kit.kill(leader := cluster.leader("q"))
        shutil.rmtree(data_directory(leader))
        prometheus.expect(ONE_NODE_DOWN)
        leader.start()
        wait_until_whole(cluster)
        prometheus.expect(set())


@pytest.mark.long
def test_two_primaries() -> None:
    """failback: a cut between the sites, a failover while the old primary serves, and the end of the cut"""
    prometheus = Prometheus()
    with prepared_site(1, **prometheus.settings()) as a, prepared_site(1, **prometheus.settings()) as b:
        bring_up(a, b)
        cables = [Cable([("127.0.0.1", site.base + 1)]) for site in (a, b)]
        a.peers, b.peers = (f"127.0.0.1:{cable.port}" for cable in cables)
        pair(a, b)
        prometheus.watch(a, b)
        for cable in cables:
            cable.cut()
        prometheus.expect({"StandbyBehind"})
        b.ctl("standby", "failover", "--yes")
        prometheus.expect({"TwoPrimaries", "StandbyBehind", "StandbyMissing"})
        for cable in cables:
            cable.heal()
        prometheus.expect({"SiteFenced", "StandbyMissing"})


@pytest.mark.long
@pytest.mark.limit(300)
def test_federated_sites() -> None:
    """slow-link fires nothing; cut-link, kill-both-sides and their combination cut-slow-kill fire their alerts"""
    prometheus = Prometheus()
    with kit.cluster(settings=prometheus.settings()) as up, kit.cluster(settings=prometheus.settings()) as down:
        api, cable = Api(down.nodes[0]), Cable([(node.host, node.amqp_port) for node in up.nodes])
        api.put("/vhosts/far")
        with kit.connected(up.nodes[0]) as there, kit.connected(down.nodes[0], vhost="far") as here:
            bind_federated(there, here)
        cable.delay = 0.1
        federate(api, f"amqp://127.0.0.1:{cable.port}/%2F")
        kit.wait_for("the link runs", lambda: link(api).get("status") == "running")
        prometheus.watch(up, down)
        kit.kill(up.nodes[2], down.nodes[2])
        prometheus.expect(ONE_NODE_DOWN)
        cable.cut()
        with kit.connected(up.nodes[0]) as there:
            kit.publish(there, "", [b"one"], exchange="fed")
        prometheus.expect({*ONE_NODE_DOWN, "LinkDown", "LinkLags", "DownstreamAway"})
        kit.start(up, up.nodes[2])
        kit.start(down, down.nodes[2])
        prometheus.expect({"LinkDown", "LinkLags", "DownstreamAway"})
