"""`warrenctl recover` for a stopped node. Only warrend opens the data directory, as the directory's owner."""

import json
import os

from ..backup.backup_verify import run_warrend
from ..cli.call import Call
from ..cli.outcome import CONFIGURATION, Failure
from ..client import target
from ..server import layout, server
from . import salvage
from .recover_findings import FORCE, Finding, Json, Option, groups_in, numbers_of, queues_of, recover_command


def may_be_local(call: Call) -> bool:
    """Returns whether the options can mean a node whose data is on this machine."""
    return not call.option("url") and (not target.is_named(call.options) or target.cluster_directory(call.options)[1] is not None)


def node_arguments(call: Call) -> list[str]:
    """Returns the arguments with which warrend finds the node's configuration."""
    directory, state = target.cluster_directory(call.options)
    number = call.option("node", "").removeprefix("warren@node")
    if call.option("config"):
        return ["--config", call.option("config")]
    if state is not None and number.isdigit():
        return ["--config", str(directory / f"node-{number}" / "warren.conf")]
    config = layout.warren_config()
    is_rabbitmq = os.path.isdir(layout.system_path("/etc/rabbitmq")) or "RABBITMQ_CONFIG_FILE" in os.environ
    if state is not None or call.option("node") or not (config or is_rabbitmq):
        raise Failure("name a stopped node's configuration file with --config, or a running node with --url", CONFIGURATION)
    return ["--config", config] if config else server.prepare()[0]


def examine(call: Call) -> Json:
    """Returns the result of `warrend --examine`. Raises Failure if the node is running."""
    return dict(json.loads(run_warrend([*node_arguments(call), "--examine"])))


def examine_with_salvage(call: Call) -> Json:
    """Like examine(). If there is data, `salvage` has the plan of a salvage that it needs."""
    data = examine(call)
    return data if data["empty"] else {**data, "salvage": salvage.plan_if_needed(node_arguments(call))}


def why_not_reset(data: Json, plan: Json | None) -> str:
    """Returns an empty text if the running cluster that `plan` describes has everything without this node."""
    if plan is None:
        return "only the running cluster can tell whether it has everything without this node; add --url with another node's address"
    if data["cluster"] != plan["cluster"] or not plan["cluster"]:
        return "this data is not known to belong to the cluster at that address"
    if stuck := groups_in(plan, "no_majority", "lost", "electing"):
        return f"without this node, the cluster has no majority for {numbers_of(stuck)}"
    known = {group["group"] for group in plan["groups"]}
    if sole := [replica for replica in data["replicas"] if replica["group"] not in known]:
        return f"no other node has a replica of {numbers_of(sole)}"
    if damaged := [group for group in plan["groups"] if any(replica["damaged"] or replica["differs"] for replica in group["replicas"])]:
        return f"other replicas of {numbers_of(damaged)} are damaged or differ, so this node may have the last good copy"
    return ""


def continues_alone(data: Json) -> list[Json]:
    """Returns the replicas that were forced, and have not had another voter since."""
    return [replica for replica in data["replicas"] if data["forced"] and replica["voters"] == [data["node"]]]


def reset_option(data: Json, plan: Json | None) -> Option:
    loses = "what this node has confirmed since it was forced" if continues_alone(data) else "nothing that the cluster has confirmed"
    action = "Move the data aside. At its next start, the node joins as a new member."
    obstacle = why_not_reset(data, plan)
    if obstacle and plan is not None:
        return Option(f"A reset is not safe now: {obstacle}. Run warrenctl recover on a running node.", "nothing")
    return Option(action + (" The command first asks another node whether that is safe." if obstacle else ""),
                  f"{loses}; the old files are kept", recover_command("reset", "--offline", "--url", "URL"))


def queues_in(data: Json, groups: set[int]) -> list[Json]:
    return queues_of([group for group in data["groups"] if group["group"] in groups])


def damage_finding(data: Json, plan: Json | None) -> Finding:
    groups = {problem["group"] for problem in data["problems"]}
    if groups & {None, 0}:
        groups = {replica["group"] for replica in data["replicas"]}
    options = [Option("Start the node. It repairs what it can, from its peers if it has any, and keeps the data that it replaces. Then "
                      "run warrenctl recover again.", "nothing")]
    if data.get("salvage"):
        options = [salvage.option(data["salvage"])]
    elif len(data["members"]) != 1:
        options.append(reset_option(data, plan))
    options.append(Option("If no other node has the data and this one does not start, restore a backup; see docs/operate/backup.md.",
                          "what was published after the backup"))
    problems = "".join(f"\n  {problem['problem']}" for problem in data["problems"])
    problems = problems or "".join(f"\n  {name}" for name in data["salvage"]["replaced"])
    return Finding("damaged_data", f"Files of this node are damaged or missing:{problems}", options, queues_in(data, groups))


def of_stopped_node(data: Json, plan: Json | None) -> list[Finding]:
    """Returns the problems of the node that `data` describes. `plan` describes the rest of its cluster, if that was asked."""
    findings = [damage_finding(data, plan)] if data["problems"] or data.get("salvage") else []
    everything = queues_in(data, {replica["group"] for replica in data["replicas"]})
    if data["removed"]:
        findings.append(Finding("removed", "This node was removed from its cluster. If it has messages that the cluster has lost, "
                                "`warrend --export-replica DATA_DIR/groups/GROUP` prints them.", [reset_option(data, plan)]))
    if data["outdated"]:
        force = Option(f"If all nodes with newer data are lost, run `{FORCE}` on the newest copy.", "everything since the copy was made")
        findings.append(Finding("outdated_copy", "This data is an older copy or a clone of a member's data.",
                                [Option("Start the node. It rejoins as soon as the cluster can spare this data.", "nothing"), force],
                                everything))
    working = {group["group"] for group in groups_in(plan, "working")} if plan and plan["cluster"] == data["cluster"] else set()
    if diverged := [replica for replica in continues_alone(data) if replica["group"] in working]:
        findings.append(Finding("diverged_replica", f"This node was forced, but other nodes still run {numbers_of(diverged)}. Do not "
                                "start it.", [reset_option(data, plan)], queues_in(data, {replica["group"] for replica in diverged})))
    return findings


def reset(call: Call) -> None:
    """Moves the node's data aside."""
    run_warrend([*node_arguments(call), "--reset-only"])
