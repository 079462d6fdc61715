"""RabbitMQ's way to form a cluster: reset and join_cluster, between stop_app and start_app (docs/operate/membership.md)."""

import time
import typing

from ..cli.call import Call, is_healthy
from ..cli.formatters import Message
from ..cli.outcome import SOFTWARE, BadUsage, Failure, Refused
from ..cli.progress import Progress
from ..client import local_nodes, node_names
from ..commands import command
from ..node.service import POLL_INTERVAL, SETTLE, node_state, revive_if_drained, start_app, stop_app, wait_for_restart

SECTION = "Cluster"
TIMEOUT = 600.0
MAJORITY_WAIT = 30.0    # seconds for nodes that were started at the same time to elect their leaders
PEER_PORT = 25672
STILL_SERVING = "stop_app first"
RUNNING = "this command requires the 'rabbit' app to be stopped on the target node. Stop it with 'rabbitmqctl stop_app'."


def post_with_retries(call: Call, path: str, body: dict[str, typing.Any], waits: dict[int, float]) -> typing.Any:
    """Repeats the request for `waits[status]` seconds, or half of the command's timeout if that is shorter."""
    began = time.monotonic()
    while True:
        try:
            return call.api.post(path, body)
        except Refused as refused:
            if time.monotonic() - began >= min(waits.get(refused.status, 0.0), call.timeout / 2):
                raise
        time.sleep(POLL_INTERVAL)


def is_blank(call: Call) -> tuple[bool, str]:
    try:
        return node_state(call) == "blank", "the node is leaving its cluster, or restarting"
    except Refused as refused:
        return refused.status == 401, refused.text      # The user was reset with everything else.


def reset(call: Call) -> None:
    try:
        post_with_retries(call, "/api/this-node/reset", {"leave": True, "stay_stopped": True, "force": bool(call.option("force"))},
                          {503: MAJORITY_WAIT})
    except Refused as refused:
        if STILL_SERVING in refused.text:
            raise Failure(RUNNING) from None
        if refused.status != 503:
            raise
        raise Failure(f"Warning: {refused.text}.\nThe node was not reset. Start the missing nodes and try again. With --force, the node is "
                      "reset without leaving its cluster, and confirmed messages can be lost permanently") from None
    wait_for_restart(call, lambda: is_blank(call), Progress("waiting for the reset", call.quiet))


for _name, _banner, _about in (("reset", "Resetting", "Returns a node to its initial, empty state. A member leaves its cluster first"),
                               ("force_reset", "Forcefully resetting", "Same as reset")):
    command(_name, "[--force]", _about, SECTION, default_timeout=TIMEOUT, switches={"force": bool},
            banner=lambda call, verb=_banner: f"{verb} node {call.node_or_url()} ...",
            details=[("--force", "do not leave the cluster first; messages that no other node has are lost"),
                     ("the data directory", "is not deleted, but moved to DATA_DIR.aside-1, DATA_DIR.aside-2 and so on")],
            examples=[(f"{_name} -n warren@a", "run stop_app first, and join_cluster or start_app afterwards")])(reset)


def local_peer_address(wanted: str) -> tuple[str, str] | None:
    """Returns the name and the peer address of the node `wanted` if it runs on this machine."""
    nodes = local_nodes.trustworthy([])
    name = node_names.same(wanted, [node.name for node in nodes])
    namesakes = [node for node in nodes if node.name == name]
    if len({node.ports for node in namesakes}) > 1:
        raise Failure(f"several nodes named {name} run on this machine. Name the one to join by its peer address, as HOST:PORT")
    for node in namesakes:
        for listener in local_nodes.listeners(node):
            if listener["protocol"] == "clustering":
                host = listener["ip_address"].strip("[]")
                host = "127.0.0.1" if host in ("", *local_nodes.WILDCARDS) else host
                return node.name, f"[{host}]:{listener['port']}" if ":" in host else f"{host}:{listener['port']}"
    return None


def find_target(call: Call, wanted: str) -> tuple[str, str]:
    """Returns the name and the peer address that a word such as rabbit@HOST, HOST:PORT or rabbit@HOST:PORT means."""
    prefix, _, host = wanted.rpartition("@")
    before_port, _, port = host.rpartition(":")
    if before_port and port.isdigit():
        name, address = f"{prefix}@{before_port}" if prefix else "", host
    else:
        name, address = local_peer_address(wanted) or (call.member_name(wanted), f"{host if prefix else 'localhost'}:{PEER_PORT}")
    members = call.api.get("/api/cluster/members")["members"]
    return next((member["name"] for member in members if member["address"] == address), name), address


def request_join(call: Call, name: str, address: str) -> bool:
    """Returns False if the node was already a member."""
    try:
        reply = post_with_retries(call, "/api/this-node/join", {"address": address, "name": name}, {502: SETTLE, 503: MAJORITY_WAIT})
    except Refused as refused:
        raise Failure(f"cannot join {call.words[0]} at {address}: {refused.text}") from None
    return not (reply or {}).get("already_member")


def has_joined(call: Call) -> tuple[bool, str]:
    """This needs no login, because the node now has the cluster's users."""
    status, body = call.api.exchange("GET", "/health/serving")
    return is_healthy(status, body), body.decode(errors="replace")


def check_membership(call: Call) -> None:
    """A node that crashed before it had saved the request starts again, and serves, as a cluster of its own."""
    try:
        is_alone = len(call.api.get("/api/cluster/members")["members"]) < 2
    except Refused as refused:
        if refused.status != 401:       # The cluster has other users.
            raise
        return
    if is_alone:
        raise Failure(f"the node restarted before it had joined {call.words[0]}. If its log has 'node join_cancelled', messages arrived "
                      "meanwhile, and it has kept them. Otherwise repeat the command")


def check_node_type(call: Call) -> None:
    if call.option("disc") and call.option("ram"):
        raise BadUsage("The node type must be either disc or ram.")


@command("join_cluster", "[--disc|--ram] <existing_cluster_member>", "Makes a node without messages a member of the given node's cluster",
         SECTION, words=(1, 1), switches={"disc": bool, "ram": bool}, default_timeout=TIMEOUT, check=check_node_type,
         banner=lambda call: f"Clustering node {call.node_or_url()} with {call.words[0]}",
         details=[("<existing_cluster_member>", f"NAME@HOST for a node that listens for peers on port {PEER_PORT}, or NAME@HOST:PORT"),
                  ("--disc, --ram", "accepted and ignored, because every node stores its data on disk")],
         examples=[("join_cluster rabbit@first", "run stop_app first and start_app afterwards; the node's own definitions are discarded")])
def join_cluster(call: Call) -> Message | None:
    name, address = find_target(call, call.words[0])
    if name == call.node:
        raise Failure(f"Error: cannot cluster node with itself: {name}", SOFTWARE, bare=True)
    was_running = False
    try:
        joined = request_join(call, name, address)
    except Failure as failure:
        if STILL_SERVING not in failure.text:
            raise
        was_running = True      # RabbitMQ 4.1 also stops and starts the application by itself.
        stop_app(call)
        try:
            joined = request_join(call, name, address)
        except Failure:
            start_app(call)
            raise
    if joined:
        wait_for_restart(call, lambda: has_joined(call), Progress("waiting for the cluster", call.quiet))
        check_membership(call)
    if not joined and node_state(call) == "suspended":
        revive_if_drained(call)     # A drain would outlast the restart that some scripts use in place of start_app.
    if was_running:
        start_app(call)
    return None if joined else Message("The node is already a member of this cluster", "message")
