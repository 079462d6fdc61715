"""Faults that take away one side of a cluster: the master, the backup, the witness or a zone.

Each fault states which servers must continue and which must stop, and probes verify that. With four servers and a witness, the
master and the backup are zones of two servers.
"""

import contextlib
import itertools
from collections.abc import Callable, Iterator
from typing import Any

from cluster import STOP_TIMEOUT, Cluster
from cluster_node import Node, Problem, kill
from drill_disks import Backlog, wait_until
from drill_plan import Step
from drill_probes import TIMEOUT_S, Probes, names, probing
from drill_traffic import Traffic
from namespaces import Namespaces

WITNESS_FAULTS = ("kill-master", "kill-backup", "kill-witness", "cut-master-backup", "cut-master-witness", "cut-backup-witness",
                  "stale-backup")
ZONE_FAULTS = ("kill-zone", "isolate-zone")
FAULTS = WITNESS_FAULTS + ZONE_FAULTS
PARTITIONS = tuple(fault for fault in FAULTS if fault.startswith(("cut-", "isolate-")))
HOLD_S = 3.0
PARTITION_HOLD_S = 8.0  # The nodes close a silent peer connection after 5 s, and the drill should see what follows.


def by_zone(nodes: list[Node]) -> dict[str, list[Node]]:
    return {zone: [node for node in nodes if node.zone == zone] for zone in sorted({node.zone for node in nodes})}


def halves(cluster: Cluster) -> list[list[Node]]:
    """Returns the two servers, or else the servers of each zone."""
    return [[node] for node in cluster.servers] if len(cluster.servers) == 2 else list(by_zone(cluster.servers).values())


def check_cluster(cluster: Cluster, fault: str) -> None:
    """Raises Problem unless the cluster is laid out to survive the fault."""
    if fault in WITNESS_FAULTS and not (cluster.witness and [len(half) for half in halves(cluster)] in ([1, 1], [2, 2])):
        raise Problem(f"the fault {fault} requires a witness, with two servers or with two zones of two servers")
    for zone, nodes in by_zone(cluster.nodes).items() if fault in ZONE_FAULTS else ():
        if not zone:
            raise Problem(f"the fault {fault} requires a zone on every node; create the cluster with --zones")
        if 2 * len(nodes) >= len(cluster.nodes):
            raise Problem(f"the cluster cannot survive {fault}, because zone {zone} has {len(nodes)} of its {len(cluster.nodes)} nodes; "
                          "use three zones, or two and a witness")
    if cluster.witness and "witness" not in fault and str(cluster.settings.get("cluster.allow_degraded")).lower() == "false":
        raise Problem(f"the cluster cannot survive {fault}, because cluster.allow_degraded is false")


def why_leaders_move(cluster: Cluster) -> str:
    """Returns an empty text if the most preferred nodes lead all Raft groups, or if no node is preferred."""
    weights = {member["id"]: member.get("leader_weight", 0) for member in cluster.members()["members"]}
    for group in cluster.helper(0).get_json("/api/cluster/groups"):
        candidates = group["placement"] if group["group"] else weights
        if candidates and weights.get(group["leader"]) != max(weights.get(member, 0) for member in candidates):
            return f"Raft group {group['group']} is led by node ID {group['leader']}"
    return ""


class SideFaults:
    """Each fault returns when the cluster is healthy again, and raises Problem if the cluster misbehaves."""

    def __init__(self, cluster: Cluster, namespaces: Namespaces, traffic: Traffic, say: Callable[[str], None]) -> None:
        self.cluster, self.namespaces, self.traffic, self.say = cluster, namespaces, traffic, say
        self.next_zones: list[str] = []
        self.record: dict[str, Any] = {}

    def prepare(self) -> None:
        """Returns the leaders and the publishers to the master. HAProxy leaves clients on the backup after a failover."""
        wait_until("the leaders did not return to the preferred nodes", lambda: why_leaders_move(self.cluster))
        self.traffic.reconnect_publishers(TIMEOUT_S)

    def inject(self, step: Step, queue: str, record: dict[str, Any]) -> None:
        self.record, record["effects"] = record, []
        hold = step.hold_or(PARTITION_HOLD_S if step.fault in PARTITIONS else HOLD_S)
        with probing(self.cluster.servers, self.traffic) as probes:
            if step.fault == "stale-backup":
                self.stale_backup(probes, queue, hold)
            else:
                fault, stopped = self.choose(step.fault, queue)
                with fault:
                    self.expect_without(probes, stopped, hold)
            self.cluster.wait_ready(TIMEOUT_S)
            self.cluster.wait_redundant(TIMEOUT_S)

    def choose(self, fault: str, queue: str) -> tuple[contextlib.AbstractContextManager[None], list[Node]]:
        """Returns the fault, and the nodes that must not serve during it."""
        action, *targets = fault.split("-")
        roles = {"zone": self.next_zone(queue)} if fault in ZONE_FAULTS else self.roles()
        nodes = roles[targets[0]]
        self.record["node"] = " and ".join(names(roles[target]) for target in targets)
        if action == "kill":
            return self.killed(nodes), nodes
        if action == "isolate":
            return self.cut(nodes, [node for node in self.cluster.nodes if node not in nodes]), nodes
        return self.cut(nodes, roles[targets[1]]), [] if "witness" in targets else roles["backup"]

    def roles(self) -> dict[str, list[Node]]:
        """The master is the side that leads the meta group."""
        found = self.cluster.members()
        leader = {member["name"] for member in found["members"] if member["id"] == found["leader"]}
        backup, master = sorted(halves(self.cluster), key=lambda half: any(node.name in leader for node in half))
        return {"master": master, "backup": backup, "witness": [self.cluster.node(self.cluster.witness)]}

    def next_zone(self, queue: str) -> list[Node]:
        """The zones take turns, beginning with that of the queue's leader."""
        zones = by_zone(self.cluster.nodes)
        if not self.next_zones:
            first: str = self.cluster.leader(queue).zone
            self.next_zones = sorted(zones, key=lambda zone: zone != first)
        return zones[self.next_zones.pop(0)]

    def expect_without(self, probes: Probes, absent: list[Node], hold: float) -> None:
        """Checks that exactly the other servers continue, and that they report degraded mode exactly if they need the witness."""
        serving = [node for node in self.cluster.servers if node not in absent]
        self.record["effects"].append(probes.expect(serving, [node for node in absent if not node.is_witness], hold))
        if 2 * len(serving) > len(self.cluster.servers):
            wait_until("degraded mode was not needed, but did not end", lambda: names([node for node in serving if node.is_degraded()]))
        elif all(node.is_degraded() for node in serving):
            self.record["effects"].append("degraded mode")
        else:
            raise Problem(f"{names(serving)} confirmed messages alone without reporting degraded mode")

    def stale_backup(self, probes: Probes, queue: str, hold: float) -> None:
        master, backup, _ = self.roles().values()
        self.record["node"] = names(backup)
        self.say(f"stopping {names(backup)}, and publishing to {names(master)}")
        try:
            for node in backup:
                node.process.stop(STOP_TIMEOUT)
            self.expect_without(probes, backup, 0)
            backlog = Backlog(self.cluster, queue)
            with self.killed(master):
                refusals = count_refusals(backup)
                self.say(f"starting {names(backup)}, which has missed messages and must not serve")
                start(backup)
                wait_until("the witness did not refuse its vote", lambda: "" if count_refusals(backup) > refusals else
                           f"{names(backup)} has not logged refused_by_witness")
                self.record["effects"].append(f"then, without the master, {probes.expect([], backup, hold)}")
                if any(node.is_ready() for node in backup):
                    raise Problem(f"{names(backup)} has missed messages, but passes /health/ready without the master")
        finally:
            start(backup)
        self.cluster.wait_ready(TIMEOUT_S)
        backlog.consume()

    @contextlib.contextmanager
    def killed(self, nodes: list[Node]) -> Iterator[None]:
        self.say(f"killing {names(nodes)} with SIGKILL")
        try:
            kill(nodes)
            yield
        finally:
            start(nodes)

    @contextlib.contextmanager
    def cut(self, these: list[Node], those: list[Node]) -> Iterator[None]:
        self.say(f"cutting the network between {names(these)} and {names(those)}")
        try:
            self.namespaces.cut_all([(one.number, other.number) for one, other in itertools.product(these, those)])
            yield
        finally:
            self.namespaces.heal()


def start(nodes: list[Node]) -> None:
    for node in nodes:
        node.start()


def count_refusals(nodes: list[Node]) -> int:
    return sum(node.process.output_file.read_text(errors="replace").count("refused_by_witness") for node in nodes)
