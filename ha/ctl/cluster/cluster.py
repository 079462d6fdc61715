"""The cluster: who is in it, joining and leaving."""

import time
from http import HTTPStatus

from ..cli.call import POLL_INTERVAL, Call
from ..cli.formatters import Message, Report
from ..cli.outcome import TEMPORARY, Failure, Refused, Unreachable
from ..cli.progress import Progress
from ..cli.values import Atom, pair
from ..client import facts, one_node
from ..client.api import path_of
from ..commands import CTL, DIAGNOSTICS, command
from ..node.nodes import in_sections
from ..recovery.integrity_text import integrity_summary
from ..standby.standby_text import as_data, status_lines
from .zones_text import preference_lines, zone_lines

SECTION = "Cluster"
MOVE_TIMEOUT = 600.0
ELECTION_WAIT = 5.0     # seconds for which cluster_status waits for a leader
NOT_MEMBER = "{:not_a_cluster_node, 'The node selected is not in the cluster.'}"
MEMBERS_UNKNOWN = ("this node does not know the cluster's current members, because it is still starting or cannot reach a majority "
                   "of the nodes. Start the missing nodes and try again. If they are lost, run warrenctl recover; "
                   "see docs/operate/recovery.md#lost-majority")


def cluster_data(call):
    overview, nodes = call.api.get("/api/overview"), call.api.get("/api/nodes")
    running = [node for node in nodes if node.get("running", True)]
    flags = facts.feature_flags(call)
    version = {"erlang_version": overview.get("erlang_version", ""),
               "rabbitmq_name": overview.get("product_name", "RabbitMQ"),
               "rabbitmq_version": overview.get("rabbitmq_version", "")}
    listeners, states = facts.listeners_of(call), states_of(call)
    site = call.api.find("/api/standby")
    return {"alarms": [{"node": node["name"], "resource": resource, "type": "resource_limit"}
                       for node in running for resource in facts.alarms_of(node)],
            "cluster_name": overview.get("cluster_name", ""),
            "cluster_tags": overview.get("cluster_tags") or [],
            "cpu_cores": {node["name"]: node.get("processors", 0) for node in running},
            "disk_nodes": sorted(node["name"] for node in nodes), "feature_flags": flags,
            "listeners": {node["name"]: [listener for listener in listeners if listener["node"] == node["name"]]
                          for node in running},
            "maintenance_status": {node["name"]: facts.maintenance_of(node, states.get(node["name"]))
                                   for node in running},
            "partitions": {node["name"]: node["partitions"] for node in running if node.get("partitions")},
            "integrity": {node["name"]: node.get("integrity") for node in running},
            "ram_nodes": [],
            "running_nodes": sorted(node["name"] for node in running),
            **({"standby": site} if site and site["role"] != "alone" else {}),
            **layout_data(call),
            "versions": {node["name"]: {**version, "program": facts.program_of(node)} for node in running}}


def layout_data(call):
    """Returns the witness, the warnings, the zones and the preferred leaders, as far as the cluster has any."""
    try:
        membership, zones = call.api.find("/api/cluster/members") or {}, call.api.find("/api/cluster/zones") or {}
    except Refused:
        return {}
    preference = zones.pop("preferred_leaders", None)
    data = {"witness_nodes": [member["name"] for member in membership.get("members", []) if member.get("witness")],
            "warnings": membership.get("warnings"),
            "zone_loss": zones if zones.get("zones") else None,
            "preferred_leaders": preference if preference and preference_lines(preference) else None}
    return {key: value for key, value in data.items() if value}


def require_majority(call):
    """Raises a Failure if the node could only show an outdated view."""
    end = time.monotonic() + min(ELECTION_WAIT, call.timeout)
    while problem := (call.api.find("/api/this-node") or {}).get("no_majority"):
        if time.monotonic() > end:
            members = (call.api.find("/api/cluster/recovery") or {}).get("members", [])
            absent = [member["name"] for member in members if member["state"] == "unreachable"]
            raise Failure(f"{problem}.\nUnreachable nodes: {', '.join(absent) or '(none)'}",
                          data={"result": "error", "error": "no_majority", "message": problem, "unreachable_nodes": absent})
        time.sleep(POLL_INTERVAL)


def marked(data, key):
    return [f"{name} (witness)" if name in data.get("witness_nodes", []) else name for name in data[key]]


@command("cluster_status", "[--timeout <timeout>]",
         "Displays all the nodes in the cluster grouped by node type, together with the currently running nodes",
         SECTION, (CTL, DIAGNOSTICS), banner=lambda call: f"Cluster status of node {call.node_or_url()} ...",
         examples=[("cluster_status", "show the members, running nodes, maintenance status and alarms"),
                   ("-q cluster_status --formatter json", "print JSON with fields such as running_nodes, disk_nodes and alarms")])
def cluster_status(call):
    require_majority(call)
    data = cluster_data(call)
    if call.formatter == "erlang":
        return Message(status_term(data))
    flags = [f"Flag: {flag['name']}, state: {flag['state']}" for flag in data["feature_flags"]]
    silent = sorted(set(data["disk_nodes"]) - set(data["running_nodes"]))
    none = f"(none) on the running nodes; unknown on {', '.join(silent)}" if silent else "(none)"
    sections = [
        ("Basics", [f"Cluster name: {data['cluster_name']}",
                    f"Total CPU cores available cluster-wide: {sum(data['cpu_cores'].values())}"]),
        *([("Warnings", data["warnings"])] if "warnings" in data else []),
        ("Cluster Tags", tag_lines(data["cluster_tags"])),
        *([("Standby", status_lines(data["standby"]))] if "standby" in data else []),
        ("Disk Nodes", marked(data, "disk_nodes")), ("Running Nodes", marked(data, "running_nodes")),
        *([("Zones", zone_lines(data["zone_loss"]))] if "zone_loss" in data else []),
        *([("Preferred Leaders", preference_lines(data["preferred_leaders"]))] if "preferred_leaders" in data else []),
        ("Versions", [f"{node}: {of['rabbitmq_name']} {of['rabbitmq_version']} on Erlang {of['erlang_version']}, {of['program']}"
                      for node, of in data["versions"].items()]),
        ("CPU Cores", [f"Node: {node}, available CPU cores: {count}" for node, count in data["cpu_cores"].items()]),
        ("Maintenance status", [f"Node: {node}, status: {state}" for node,
                                state in data["maintenance_status"].items()]),
        ("Alarms", [f"{alarm['resource'].capitalize()} alarm on node {alarm['node']}" for alarm in data["alarms"]]
         or [none]),
        ("Network Partitions", [f"Node {node} cannot communicate with {', '.join(others)}"
                                for node, others in data["partitions"].items()] or [none]),
        ("Data integrity", [f"Node: {node}, {integrity_summary(one)}" for node, one in data["integrity"].items()]),
        ("Listeners", [f"Node: {node}, i{facts.listener_line(listener)[1:]}"
                       for node, there in data["listeners"].items() for listener in there] or ["(none)"]),
        ("Feature flags", flags or ["(none)"])]
    return Report(in_sections(sections), {**data, "standby": as_data(data["standby"])} if "standby" in data else data)


def status_term(data):
    """RabbitMQ prints a list of pairs. Chef searches it for the first three, and joins the cluster again if they are missing."""
    first = {"nodes": [(Atom("disc"), [Atom(name) for name in data["disk_nodes"]])],
             "running_nodes": [Atom(name) for name in data["running_nodes"]], "cluster_name": data["cluster_name"],
             "partitions": [(Atom(node), [Atom(name) for name in others]) for node, others in data["partitions"].items()]}
    others = {key: value for key, value in data.items() if key not in (*first, "disk_nodes", "ram_nodes")}
    return "[" + ",\n ".join(pair(key, value) for key, value in {**first, **others}.items()) + "]"


def tag_lines(tags):
    pairs = tags.items() if isinstance(tags, dict) else [(tag.get("name"), tag.get("value")) for tag in tags]
    return [f"{name}: {value}" for name, value in pairs] or ["(none)"]


@command("set_cluster_name", "<name>", "Sets the cluster name", "Configuration and Environment", words=(1, 1),
         banner=lambda call: f"Setting cluster name to {call.words[0]} ...")
def set_cluster_name(call):
    call.api.put("/api/cluster-name", {"name": call.words[0]})


def members_of(call):
    """What Warren tells of the members; None where the node has no such list."""
    try:
        found = call.api.find("/api/cluster/members")
    except Refused as refused:
        if refused.status == 405:
            return None
        raise
    return found.get("members", found) if isinstance(found, dict) else found


def states_of(call):
    """{name: state} of the members, as far as the node tells."""
    try:
        return {member["name"]: member.get("state") for member in members_of(call) or []}
    except Refused:
        return {}


def number_of(call, wanted):
    """A member's number, from its name or the number itself."""
    members = members_of(call)
    if members is None:
        raise Failure("this node does not support membership changes (it has no /api/cluster/members)")
    for member in members:
        if wanted in (member.get("name"), str(member.get("id"))):
            return member["id"]
    if not members or not call.api.get("/api/cluster/members").get("leader"):
        raise Failure(f"cannot look up {wanted}: {MEMBERS_UNKNOWN}")
    raise Failure(NOT_MEMBER)


def has_stopped_app(call, number):
    """RabbitMQ forgets a node whose process runs after stop_app. Such a node can hand its replicas over."""
    member = next(member for member in members_of(call) if member["id"] == number)
    if not member["running"] or member["name"] == call.node:
        return False
    return bool((call.api.find(path_of("nodes", member["name"])) or {}).get("listeners_suspended"))


def has_left(api, number, is_informed=True):
    """`is_informed` says that the node which is asked knows that the removal has begun."""
    found = api.get("/api/cluster/members")
    left = [member for member in found["members"] if member["id"] == number]
    if left and is_informed and left[0].get("state") != "leaving":
        raise Failure(f"the removal of node {left[0].get('name')} was called off")
    if left:
        return False, f"{left[0].get('replicas')} remaining"
    return bool(found["members"] and found["leader"]), "the node does not know the current members"


def witnesses_of(call, number):
    """Returns (name, URL) for each place where another running member may answer."""
    others = [member["name"] for member in members_of(call) if member["id"] != number and member["running"]]
    return [(name, url) for name in others for url in one_node.management_urls(call.api, name)]


def ask_witnesses(call, witnesses, number):
    """Like has_left(), for a node that no longer answers. It may have left, but it may also have crashed."""
    for name, url in witnesses:
        try:
            api = call.open_api(url)
            if one_node.identify(api).name == name:
                return has_left(api, number, is_informed=False)[0], "the node does not answer, but is still a member"
        except Failure:
            continue
    raise Failure(f"Warning: node {call.node} no longer answers, and no other node could confirm that it has left. Keep its data until "
                  "warrenctl cluster_status on another node no longer lists it. If it is listed, start it again")


def begin_removal(call: Call, number: int) -> None:
    """A removal that cannot fit does not begin. It is tried until the timeout, because consumers or a new node may make room."""
    path = path_of("cluster", "members", number, "leave") + "?check_space=" + ("false" if call.option("force") else "true")
    progress, end = Progress("waiting for disk space", call.quiet), time.monotonic() + call.timeout
    try:
        while True:
            try:
                call.api.post(path)
                return
            except Refused as refusal:
                if refusal.status != HTTPStatus.INSUFFICIENT_STORAGE:
                    raise
                if time.monotonic() >= end:
                    raise Failure(refusal.text, TEMPORARY) from None
                progress.show(refusal.text)
            time.sleep(POLL_INTERVAL)
    finally:
        progress.end()


@command("forget_cluster_node", "[--offline] [--force] <existing_cluster_member_node>",
         "Removes a failed node from the cluster and rebuilds its replicas on other nodes",
         SECTION, words=(1, 1), switches={"all-in-khepri": bool, "force": bool}, default_timeout=MOVE_TIMEOUT,
         details=[("--force", "remove the node even if some Raft groups have no quorum without it; their queues can be lost permanently")],
         banner=lambda call: f"Removing node {call.words[0]} from the cluster",
         examples=[("forget_cluster_node warren@c",
                    "remove a node that has failed permanently, or one that has run stop_app")])
def forget_cluster_node(call):
    number = number_of(call, call.words[0])
    path = path_of("cluster", "members", number)
    if has_stopped_app(call, number):
        begin_removal(call, number)
        call.wait(lambda: has_left(call.api, number), Progress("waiting for the replicas to move", call.quiet))
        return
    try:
        call.api.delete(path + ("?force=true" if call.option("force") else ""))
    except Refused as refused:
        if refused.status == 409 and "force" in refused.text:
            raise Failure(f"Warning: {refused.text}") from None
        raise


@command("leave_cluster", "[--cancel] [--force]", "Moves a running node's replicas to other nodes, then removes the node from the cluster", SECTION,
         default_timeout=MOVE_TIMEOUT, switches={"cancel": bool, "force": bool},
         banner=lambda call: (f"Keeping node {call.node_or_url()} in the cluster ..." if call.option("cancel") else
                              f"Removing node {call.node_or_url()} from the cluster ..."),
         details=[("--cancel", "call off a removal that has not finished, and return the node to service"),
                  ("--force", "begin even if the other nodes lack the disk space for the replicas now")],
         examples=[("leave_cluster -n warren@c", "the node stops when its replicas have moved; reset it before it joins again")])
def leave_cluster(call):
    """The node stops by itself soon after it has left, so the confirmation may have to come from another member."""
    number, name = number_of(call, call.node), call.node
    if call.option("cancel"):
        call.api.delete(path_of("cluster", "members", number, "leave"))
        return Message(f"Node {name} stays in the cluster", "message")
    own = call.api.find("/api/this-node") or {}
    witnesses = witnesses_of(call, number)
    begin_removal(call, number)
    if (own.get("name"), own.get("state")) == (name, "suspended"):
        from ..node.service import stop_when_removed      # That module imports this one.
        stop_when_removed(call)
        return Message(f"Node {name} has left the cluster", "message")

    def question():
        try:
            return has_left(call.api, number)
        except Unreachable:
            return ask_witnesses(call, witnesses, number)
    call.wait(question, Progress("waiting for the replicas to move", call.quiet))
    return Message(f"Node {name} has left the cluster", "message")


def refused(name, usage, about, instead, words=(0, None), switches=None, section=SECTION):
    @command(name, usage, about, section, words=words, switches=switches)
    def run(call):
        raise Failure(f"{name} is not supported: {instead}")
    return run


refused("force_boot", "", "Not supported. A node starts without waiting for its peers",
        "a node starts without waiting for its peers, and serves clients as soon as a majority is running. If a majority is lost "
        "permanently, run warrenctl recover; see docs/operate/recovery.md", (0, 0))
refused("force_standalone_khepri_boot", "", "Not supported. Use warrenctl recover after the loss of a majority",
        "to recover from the permanent loss of a majority, run warrenctl recover; see docs/operate/recovery.md",
        (0, 0))
refused("rename_cluster_node", "<oldnode1> <newnode1> [...]", "Not supported. Change node.name and restart the node",
        "Warren identifies a node by its node.id. To rename a node, change node.name in its configuration and restart it")
refused("update_cluster_nodes", "<seed_node>", "Not supported. The list of members is replicated automatically",
        "the list of members is replicated to every node automatically", (1, 1))
refused("change_cluster_node_type", "<disc | ram>", "Not supported. Every node is a disk node",
        "every Warren node stores its data on disk", (1, 1))
