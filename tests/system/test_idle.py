"""A cluster that has nothing to do: its nodes wake up seldom, and are there when they are needed."""

import signal
import time

import pytest

import kit
from cluster_node import Node
from threads import thread_files

SPAN = 3.0              # seconds
WAKE_UPS_MAX = 12       # of a shard in a second; with heartbeats as usual they are 25 and more
TAKEOVER = 5            # seconds: one of idleness, two election timeouts, and a second round


def wake_ups(node: Node) -> int:
    """How often its shards have gone to sleep."""
    threads = thread_files(node.process.pid(), "comm", "status")
    lines = [line for name, status in threads if name.startswith("shard-") for line in status.splitlines()]
    return sum(int(line.split()[1]) for line in lines if line.startswith("voluntary_ctxt_switches"))


def are_idle(nodes: list[Node]) -> bool:
    before = [wake_ups(node) for node in nodes]
    time.sleep(SPAN)
    return all(wake_ups(node) - count <= WAKE_UPS_MAX * SPAN for node, count in zip(nodes, before))


@pytest.mark.limit(180)
@pytest.mark.timed
def test_wakes_seldom_and_notices_a_hang() -> None:
    """Idle nodes wake up a few times a second; a client's heartbeats go on, and a leader that hangs is replaced"""
    with kit.cluster(settings={"shards": 1, "cluster.groups": 3}) as cluster:
        home = cluster.nodes[0]
        with kit.connected(home) as connection:
            queue, leader = kit.queue_led_by(cluster, connection, "idle", kit.others(cluster, home))
        kit.wait_for("all nodes are idle", lambda: are_idle(cluster.nodes), 90)
        with kit.connected(home, heartbeat=2) as connection:
            assert connection.poll(3 * SPAN) is None, "what comes to a client that only has heartbeats"
            leader.process.send(signal.SIGSTOP)
            began = time.monotonic()
            kit.publish(connection, queue, [b"after a long time"])
            took = time.monotonic() - began
            leader.process.send(signal.SIGCONT)
            assert kit.get(connection, queue).body == b"after a long time", "what the queue has"
        print(f"confirmed {took:.1f} s after the idle leader hung")
        kit.check_duration("the first confirm", took, TAKEOVER)
