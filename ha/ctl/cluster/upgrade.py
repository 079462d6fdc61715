"""rabbitmq-upgrade: maintenance of a node."""

import time

from ..cli.call import Call
from ..cli.formatters import Message
from ..cli.outcome import Failure, Refused, Unreachable
from ..cli.progress import Progress
from ..client import node_names
from ..client.api import path_of
from ..commands import UPGRADE, command
from ..node.service import FORCE, FORCE_DETAILS, POLL_INTERVAL, check_spare, stop_app, wait_until_it_leads_nothing
from ..queues.replicas import rebalance
from .cluster import MEMBERS_UNKNOWN, members_of, number_of

SECTION = "Upgrade"
DRAIN_TIMEOUT = 300.0
RECONNECT_WAIT = 30.0    # seconds for a restarted node to find its cluster


@command("drain", "[--force]", "Puts the node in maintenance mode, in which it leads no queues and HAProxy sends it no clients",
         SECTION, (UPGRADE,),
         default_timeout=DRAIN_TIMEOUT, switches=FORCE, details=FORCE_DETAILS,
         banner=lambda call: f"Will put node {call.node_or_url()} into maintenance mode. The node will no longer "
                             f"serve any client traffic!",
         examples=[("drain -n warren@a", "prepare the node for maintenance; run revive when the work is done"),
                   ("drain -n warren@a -t 60", "exit with 75 if the node still leads a Raft group after one minute")])
def drain(call):
    """What is drained is about to be stopped: where that would cost a majority it is better known now."""
    if len(members_of(call) or []) == 1:    # No other node can lead, so maintenance only ends client traffic.
        stop_app(call)
        return
    check_spare(call)
    number = number_of(call, call.node)
    call.api.post(path_of("cluster", "members", number, "drain"))
    wait_until_it_leads_nothing(call, number)


@command("revive", "",
         "Takes the node out of maintenance mode, so that it serves clients and leads queues again", SECTION, (UPGRADE,),
         banner=lambda call: (f"Will put node {call.node_or_url()} back into regular operating mode. The node will "
                              f"again serve client "
                              "traffic and host primary queue replicas."))
def revive(call: Call) -> None:
    """In a rolling restart this follows the node's start, so the node may not have found its cluster yet."""
    end = time.monotonic() + min(RECONNECT_WAIT, call.timeout / 2)
    while True:
        try:
            return request_revival(call)
        except Failure as failure:
            is_early = MEMBERS_UNKNOWN in failure.text or (isinstance(failure, Refused) and failure.status == 503)
            if not is_early or time.monotonic() >= end:
                raise
        time.sleep(POLL_INTERVAL)


def request_revival(call: Call) -> None:
    """A node that is down is revived too: it stays drained over a restart, and starts in service then."""
    wanted = call.option("node")
    try:
        number = number_of(call, call.node)
    except Unreachable:
        if not wanted:
            raise
        call.ask_any_node()
        number = number_of(call, node_names.member(wanted, node_names.members(call.api)) or wanted)
    if len(members_of(call) or []) == 1:
        call.api.post("/api/this-node/listeners/resume")
    call.api.post(path_of("cluster", "members", number, "revive"))


@command("await_online_quorum_plus_one", "[--timeout <timeout>]",
         "Waits until the node can be stopped without any queue losing its quorum", SECTION, (UPGRADE,),
         default_timeout=120.0,
         banner=lambda call: (f"Will wait for a quorum + 1 of nodes to be online for all quorum queues for "
                              f"{int(call.timeout)} "
                              "seconds..."),
         examples=[("await_online_quorum_plus_one -t 300", "wait up to five minutes before stopping the next node in a rolling restart")])
def await_online_quorum_plus_one(call):
    if len(call.api.get("/api/nodes")) == 1:
        return Message("Target node seems to be the only one in a single node cluster, the command does not apply",
                       "message")

    def question():
        try:
            call.api.get("/api/health/checks/node-is-quorum-critical")
        except Refused as refused:
            if refused.status == 503:
                return False, "stopping the node would cause a loss of quorum"
            raise Failure(refused.text) from None
        return True, ""
    call.wait(question, Progress("waiting for quorum plus one", call.quiet))
    return None


@command("await_online_synchronized_mirror", "[--timeout <timeout>]",
         "Same as await_online_quorum_plus_one, because Warren replicates all queues in the same way",
         SECTION, (UPGRADE,), default_timeout=120.0,
         banner=lambda call: (f"Will wait for a synchronised mirror be online for all classic mirrored queues for "
                              f"{int(call.timeout)} "
                              "seconds..."))
def await_online_synchronized_mirror(call):
    return await_online_quorum_plus_one(call)


@command("post_upgrade", "", "Runs post-upgrade tasks: rebalances queue leaders and busy queues", SECTION, (UPGRADE,),
         banner=lambda call: "Executing post upgrade tasks...\nRebalancing queue masters...")
def post_upgrade(call):
    return rebalance(call)


@command("has_reached_target_cluster_size", "",
         "Health check that exits with a non-zero code if any cluster node is down",
         SECTION, (UPGRADE, "rabbitmq-diagnostics"),
         banner=lambda call: f"Checking if the cluster of node {call.node_or_url()} has all its nodes ...")
def has_reached_target_cluster_size(call):
    members = members_of(call)
    nodes = call.api.get("/api/nodes")
    down = [node["name"] for node in nodes if not node.get("running", True)]
    if down or (members is not None and len(members) > len(nodes)):
        raise Failure(f"these nodes are down: {', '.join(down)}", bare=True)
    return Message(f"All {len(nodes)} nodes of the cluster are up", "message")
