"""Taking a node out of service, and back: listeners, clients, leaders, the process. What costs a majority needs --force."""

import contextlib
import os
import pathlib
import time

from ..cli.formatters import Message
from ..cli.outcome import Failure, Refused, Unreachable
from ..cli.progress import Progress
from ..client import facts
from ..client.api import path_of
from ..cluster.cluster import members_of, number_of
from ..client.listings import own_connections
from ..commands import CTL, UPGRADE, command
from .runtime import close

SECTION = "Nodes"
STOP_TIMEOUT = 120.0
START_TIMEOUT = 60.0
SETTLE = 5.0            # seconds in which nodes that were just started may find each other, before a majority is missing
POLL_INTERVAL = 0.2
LOCAL = ("127.0.0.1", "::1", "localhost")       # hosts whose processes are this machine's
FORCE = {"force": bool}
FORCE_DETAILS = [("--force", "proceed even if some Raft groups lose their quorum; their queues are unavailable until another node returns")]


def wait_until_it_leads_nothing(call, number):
    """A group keeps its leader if no other replica is on a running node that is in service."""
    def question():
        successors = {member["id"] for member in members_of(call) if member["running"] and member["state"] == "member"} - {number}
        led = sum(group["leader"] == number and not successors.isdisjoint(group["placement"])
                  for group in call.api.get("/api/cluster/groups"))
        return not led, f"Raft groups still led by this node: {led}"
    if len(facts.running_nodes(call)) > 1:
        call.wait(question, Progress("waiting for leaders to move", call.quiet))


def needs_force(call, attempt):
    """Runs attempt(force) and gives its answer. Refused with 409: tries again for a moment, then says what it takes."""
    end = time.monotonic() + SETTLE
    while True:
        try:
            return attempt(bool(call.option("force")))
        except Refused as refused:
            if refused.status != 409:
                raise
            if time.monotonic() >= end:
                raise Failure(f"Warning: {refused.text}.\nNothing was done. {way_out(call)}") from None
        time.sleep(POLL_INTERVAL)


def way_out(call):
    """What makes the node dispensable, or what it means to do without it."""
    nodes = call.api.get("/api/nodes")
    down = [node["name"] for node in nodes if not node.get("running", True)]
    if down:
        return f"Start {', '.join(down)} first, or use --force"
    if any(node.get("witness") for node in nodes):
        return ("All nodes are running, but no other server can take over: it is still catching up, cannot reach the witness, or has "
                "cluster.allow_degraded = false. Run await_online_quorum_plus_one first, or use --force")
    if len(nodes) == 2:
        return ("A two-node cluster always loses its quorum when one node stops. Use --force to accept that queues are unavailable until "
                "both nodes are running, or add a third node or a witness")
    return ("All nodes are running, but some replicas are still catching up or being moved, or a Raft group has fewer than three replicas "
            "(see warrenctl placement show). Run await_online_quorum_plus_one first, or use --force")


def check_spare(call):
    """Fails when stopping the node would cost a majority and --force is not given."""
    def attempt(force):
        try:
            call.api.get("/api/health/checks/node-is-quorum-critical")
        except Refused as refused:
            if refused.status == 503 and not force:
                refused.status = 409
                raise
    needs_force(call, attempt)


# The process

def ask_to_stop(call):
    """The process's number, after the node has said that it stops."""
    pid = str(facts.node_of(call).get("os_pid", "?"))
    needs_force(call, lambda force: call.api.post("/api/this-node/stop", {"force": force}))
    return pid


def wait_for_end(call, pid):
    """Until nobody answers any more and, where the process is on this machine, it is gone."""
    commands = pathlib.Path(f"/proc/{pid}/cmdline")
    try:
        local = call.api.host in LOCAL and "warrend" in commands.read_text(encoding="utf-8")
    except OSError:
        local = False

    def question():
        if local:
            return not _runs(commands), f"process {pid} is still running"
        try:
            call.api.exchange("GET", "/health/live")
        except (Unreachable, EOFError, OSError):
            return True, ""
        return False, "the node is still responding"
    call.wait(question, Progress("waiting for the node to stop", call.quiet))


def _runs(path):
    try:
        return path.read_text(encoding="utf-8") != ""
    except OSError:
        return False


@command("shutdown", "[--wait] [--force]",
         "Stops the node gracefully: transfers leadership, closes client connections and syncs data to disk", SECTION,
         switches={"wait": bool, **FORCE}, default_timeout=STOP_TIMEOUT,
         details=[("--wait, --no-wait", "whether to wait until the node has stopped (default: wait)")]
         + FORCE_DETAILS,
         examples=[("shutdown -n warren@b", "stop the node; under systemd, use systemctl stop warren instead, or the node is restarted"),
                   ("shutdown -n warren@b --no-wait", "return without waiting for the node to stop")])
def shutdown(call):
    if not call.option("wait", True):
        ask_to_stop(call)
        return None
    node, pid = call.node, str(facts.node_of(call).get("os_pid", "?"))
    say(call, f"Shutting down RabbitMQ node {node} running at PID {pid}")
    ask_to_stop(call)
    say(call, f"Waiting for PID {pid} to terminate")
    wait_for_end(call, pid)
    say(call, f"RabbitMQ node {node} running at PID {pid} successfully shut down")
    return None


def say(call, line):
    if not call.quiet:
        print(line, flush=True)


@command("stop", "[--idempotent] [--force] [<pidfile>]",
         "Stops the node gracefully. With a pid file, waits until the process has exited", SECTION,
         words=(0, 1), switches={"idempotent": bool, **FORCE}, default_timeout=STOP_TIMEOUT,
         banner=lambda call: f"Stopping and halting node {call.node_or_url()} ...",
         details=[("<pidfile>", "wait until the process has exited and this file has been removed"),
                  ("--idempotent", "succeed if the node is already stopped")] + FORCE_DETAILS,
         examples=[("stop -n warren@b", "stop the node as SIGTERM does, but refuse if a Raft group would lose its quorum")])
def stop(call):
    try:
        pid = ask_to_stop(call)
    except Unreachable:
        if call.option("idempotent"):
            return Message(f"Node {call.option('node') or call.url} is already stopped", "message")
        raise
    if call.words:
        wait_for_end(call, pid)
        call.wait(lambda: (not os.path.exists(call.words[0]), f"{call.words[0]} still exists"))
    return None


# Service without ending the process

def node_state(call):
    """Returns "running", "suspended", "blank", "removed" or "stopping". RabbitMQ always counts as running."""
    return (call.api.find("/api/this-node") or {}).get("state", "running")


def wait_for_restart(call, question, progress):
    """Waits for a node whose process replaces itself. Only its default socket gets a new name and has to be found again."""
    api = call.api
    api.connection.close()
    has_default_socket = api.connection.scheme == "unix" and api.connection.host.startswith("@")
    (call.wait_for_start if has_default_socket else call.wait)(question, progress)


def stop_when_removed(call):
    """A node that leaves its cluster after stop_app would otherwise wait for reset."""
    wait_for_restart(call, lambda: (node_state(call) == "removed", "the node is still a member"),
                     Progress("waiting for the replicas to move", call.quiet))
    call.api.post("/api/this-node/stop")


def drain_if_possible(call):
    """A node without a majority leads nothing, and has to be stopped all the same before it can be reset."""
    found = call.api.find("/api/cluster/members") or {}
    own = [member for member in found.get("members", []) if member["name"] == call.node]
    if not own or len(found["members"]) == 1 or not found["leader"]:
        return
    if own[0]["state"] == "member":
        try:
            call.api.post(path_of("cluster", "members", own[0]["id"], "drain"))
        except Refused as refused:
            if refused.status != 412:       # All other members are leaving.
                raise
    wait_until_it_leads_nothing(call, own[0]["id"])


def revive_if_drained(call):
    members = members_of(call) or []
    if len(members) > 1 or any(member["state"] == "draining" for member in members):
        call.api.post(path_of("cluster", "members", number_of(call, call.node), "revive"))


def is_back_in_service(call):
    """A node that replaces its former self after `reset --force` inherits the drain of `stop_app`."""
    is_ready, reason = call.is_ready()
    with contextlib.suppress(Refused, Unreachable):     # The node is still restarting or joining.
        if not is_ready and any(member["state"] == "draining" and member["name"] == call.node for member in members_of(call) or []):
            revive_if_drained(call)
    return is_ready, reason


@command("stop_app", "",
         "Closes the node's client connections, suspends its listeners and transfers its leadership. The process keeps running",
         SECTION, default_timeout=STOP_TIMEOUT, banner=lambda call: f"Stopping rabbit application on node "
                                                                    f"{call.node_or_url()} ...",
         examples=[("stop_app -n warren@b", "take the node out of service until start_app; its replicas still count towards quorum")])
def stop_app(call):
    call.api.post("/api/this-node/listeners/suspend?stop_links=true")
    drain_if_possible(call)
    for connection in own_connections(call):
        close(call, connection, "node stop requested")


@command("start_app", "", "Puts the node back into service after stop_app", SECTION, default_timeout=START_TIMEOUT,
         banner=lambda call: f"Starting node {call.node_or_url()} ...",
         examples=[("start_app -n warren@b", "resume service; this does not start a stopped process, which needs the service manager")])
def start_app(call):
    was_blank = node_state(call) in ("blank", "removed")
    call.api.post("/api/this-node/listeners/resume")
    if was_blank:
        wait_for_restart(call, lambda: is_back_in_service(call), Progress("waiting for the node", call.quiet))
        return
    revive_if_drained(call)
    call.wait(call.is_ready, Progress("waiting for the node", call.quiet))


@command("suspend_listeners", "", "Suspends client connection listeners so that no new client connections are accepted",
         "Operations", (CTL, UPGRADE),
         banner=lambda call: f"Will suspend client connection listeners on node {call.node_or_url()}. "
                             "The node will no longer accept client connections!",
         examples=[("suspend_listeners -n warren@b",
                    "refuse new connections until resume_listeners or a restart; existing connections stay open")])
def suspend_listeners(call):
    call.api.post("/api/this-node/listeners/suspend")


@command("resume_listeners", "", "Resumes suspended listeners, so that the node accepts client connections again",
         "Operations", (CTL, UPGRADE),
         banner=lambda call: f"Will resume client connection listeners on node {call.node_or_url()}. "
                             "The node will now accept client connections")
def resume_listeners(call):
    call.api.post("/api/this-node/listeners/resume")
