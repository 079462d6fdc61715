"""Clusters with a witness, for the system tests."""

import contextlib

import kit
import places


@contextlib.contextmanager
def cluster(servers=2, settings=None):
    """A started and healthy cluster whose last node is the witness."""
    with places.prepared_cluster(servers + 1, False, "balance", kit.binary(), settings) as made:
        made.set_witness(servers + 1)
        with kit.explained(made):
            kit.start(made, *made.nodes, timeout=kit.READY_TIMEOUT * kit.busyness())
            wait_healthy(made)
            yield made


def logs_degraded(node):
    """Returns whether the node's last log line about degraded mode says that it has begun."""
    log = kit.read_log(node).rpartition("node starts ")[2]
    return log.rfind("cluster degraded ") > log.rfind("cluster degraded_ended")


def wait_healthy(made):
    kit.wait_for("all replicas are in place", lambda: made.members()["settled"], 60, 0.2)
    kit.wait_for("degraded mode has ended", lambda: not any(map(logs_degraded, made.nodes)))
