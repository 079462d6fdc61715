"""The verbs of ha/cluster that change who is a member, and what a member does."""

import time

from cluster import Cluster
from cluster_node import Problem

READY_TIMEOUT = 60.0
MOVE_TIMEOUT = 600.0
REMOVAL_TIMEOUT = 30.0  # seconds for another node to learn that a node has left


def join(options, say):
    cluster = Cluster(options.dir)
    cluster.lock()
    node = cluster.add_node(options.witness)
    say(f"starting {node.name} and joining it to the cluster")
    node.start()
    cluster.wait_ready(READY_TIMEOUT, [node.number], say)
    cluster.wait_settled(MOVE_TIMEOUT, progress=say)
    if cluster.with_haproxy:
        cluster.start_haproxy()
    print(node.number)


def leave(options, say):
    cluster = Cluster(options.dir)
    cluster.lock()
    node = cluster.node(options.node)
    helper, member_id = cluster.helper(node.number), cluster.member_id(node)
    helper.change("POST", f"/api/cluster/members/{member_id}/leave")
    say(f"{node.name} is leaving the cluster; its replicas are moving to other nodes")
    limit = time.monotonic() + MOVE_TIMEOUT
    while node.process.pid() is not None:
        if time.monotonic() > limit:
            raise Problem(f"{node.name} has not stopped after {MOVE_TIMEOUT:.0f} s; see ha/cluster logs {node.number}")
        time.sleep(0.2)
    limit = time.monotonic() + REMOVAL_TIMEOUT
    while any(member["id"] == member_id for member in helper.get_json("/api/cluster/members")["members"]):
        if time.monotonic() > limit:
            raise Problem(f"{node.name} has stopped, but is still a member; start it with ha/cluster start {node.number}")
        time.sleep(0.2)
    say(f"{node.name} has left the cluster and stopped")
    cluster.remove_node(node.number)
    if cluster.with_haproxy:
        cluster.start_haproxy()


def forget(options, say):
    cluster = Cluster(options.dir)
    cluster.lock()
    node = cluster.node(options.node)
    cluster.helper(node.number).change("DELETE", f"/api/cluster/members/{cluster.member_id(node)}")
    cluster.remove_node(node.number)
    cluster.wait_settled(MOVE_TIMEOUT, progress=say)
    say(f"{node.name} was removed from the cluster")
    if cluster.with_haproxy:
        cluster.start_haproxy()


def maintain(options, say):
    cluster = Cluster(options.dir)
    node = cluster.node(options.node)
    member = cluster.member_id(node)
    cluster.helper(0).change("POST", f"/api/cluster/members/{member}/{options.verb}")
    limit = time.monotonic() + READY_TIMEOUT
    while options.verb == "drain" and any(group["leader"] == member and group["placement"] != [member]
                                          for group in cluster.helper(node.number).get_json("/api/cluster/groups")):
        if time.monotonic() > limit:
            raise Problem(f"{node.name} still leads Raft groups after {READY_TIMEOUT:.0f} s")
        time.sleep(0.2)
    say(f"{node.name} is drained; you can stop it, or undo with ha/cluster revive {node.number}" if options.verb == "drain" else
        f"{node.name} is back in service; leaderships move back to it within a minute")


VERBS = {"join": join, "leave": leave, "forget": forget, "drain": maintain, "revive": maintain}
