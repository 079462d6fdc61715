"""What a drill breaks where it has the processes, and how it is mended again. Each fault takes the queue whose leader is meant; it
returns when the cluster is whole and serves."""

import json
import signal
import time

from cluster_node import kill
from drill_disks import DiskFaults

READY_TIMEOUT = 60.0


class Faults:
    def __init__(self, cluster, namespaces, say):
        self.cluster, self.namespaces, self.say = cluster, namespaces, say
        self.hold = 0.0     # seconds that the damage lasts
        self.record = {}    # what the report says about the current fault

    def inject(self, step, queue, record):
        self.hold, self.record = step.hold_or(HOLD[step.fault]), record
        record["node"] = ", ".join(node.name for node in self.cluster.nodes)
        getattr(self, step.fault.replace("-", "_"))(queue)

    def leader(self, queue):
        node = self.cluster.leader(queue)
        self.record["node"] = node.name
        return node

    def none(self, _):
        time.sleep(self.hold)

    def kill_leader(self, queue):
        node = self.leader(queue)
        self.say(f"killing {node.name}, the leader of {queue}, with SIGKILL")
        kill([node])
        time.sleep(self.hold)
        self.bring_back([node])

    def kill_all(self, _):
        self.say("killing all nodes with SIGKILL")
        kill(self.cluster.nodes)
        time.sleep(min(self.hold, 0.5))
        self.bring_back(self.cluster.nodes)

    def pause_leader(self, queue):
        node = self.leader(queue)
        self.say(f"suspending {node.name}, the leader of {queue}, with SIGSTOP for {self.hold:g} s")
        node.process.send(signal.SIGSTOP)
        try:
            time.sleep(self.hold)
        finally:
            node.process.send(signal.SIGCONT)
        self.cluster.wait_ready(READY_TIMEOUT)

    def partition_leader(self, queue):
        node = self.leader(queue)
        self.say(f"partitioning {node.name}, the leader of {queue}, from the other nodes for {self.hold:g} s")
        self.namespaces.isolate(node.number)
        try:
            time.sleep(self.hold)
        finally:
            self.namespaces.heal()
        self.cluster.wait_ready(READY_TIMEOUT)

    def damage_disk(self, queue):
        DiskFaults(self.cluster, self.say, self.record).damage_disk(queue)

    def wipe_disk(self, queue):
        DiskFaults(self.cluster, self.say, self.record).wipe_disk(queue)

    def rolling_restart(self, _):
        for node in self.cluster.nodes:
            if self.cluster.witness:
                self.cluster.wait_redundant(READY_TIMEOUT)
            self.wait_until_others_have_caught_up(node)
            self.say(f"restarting {node.name} gracefully")
            node.process.send(signal.SIGTERM)
            if not node.process.wait_gone(READY_TIMEOUT):
                raise TimeoutError(f"{node.name} did not exit after SIGTERM")
            self.bring_back([node])

    @staticmethod
    def wait_until_others_have_caught_up(node):
        """A node that has restarted is ready before its replicas are up to date."""
        end = time.monotonic() + READY_TIMEOUT
        while json.loads(node.get("/api/health/checks/node-is-quorum-critical", READY_TIMEOUT)[1]).get("groups_behind"):
            if time.monotonic() > end:
                raise TimeoutError(f"{node.name} cannot be stopped safely: the replicas on other nodes did not catch up")

    def bring_back(self, nodes):
        for node in nodes:
            node.start()
        self.cluster.wait_ready(READY_TIMEOUT)


FAULTS = ("kill-leader", "kill-all", "pause-leader", "partition-leader", "rolling-restart", "damage-disk", "wipe-disk", "none")
# How long the damage lasts when nobody says: longer than an election, shorter than the time after which a silent node is given up.
HOLD = {"kill-leader": 2.0, "kill-all": 0.5, "pause-leader": 3.0, "partition-leader": 5.0, "rolling-restart": 0.0, "none": 2.0,
        "damage-disk": 0.0, "wipe-disk": 0.0}
