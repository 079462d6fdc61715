"""The options of `warrenctl recover` for lost nodes and data, with what each loses. All other problems are the nodes' findings."""

import dataclasses
import shlex
import typing

from ..cli import escape
from ..client.findings import headline
from . import damage
from .integrity_text import plural

Json = dict[str, typing.Any]

QUEUES_SHOWN = 20
GROUP_CONTENTS = "delayed and half messages, MQTT sessions and retained messages"
ALLOW_DEGRADED = "restart the remaining server with cluster.allow_degraded = true"
WHY_WAITING = {"empty": "has no data", "unusable": "cannot use its data", "older_copy": "has an older copy of its disk",
               "used_copy": "has served from an older copy of its disk"}
FORCE = 'warrend --config FILE --force-lost-majority "confirmed messages may be lost"'
# Kinds of the nodes' findings, and the kinds here that describe the same trouble with its options.
PLANNED = (({"lost_majority", "no_leader", "node_down", "degraded"},
            {"joining", "lost_definitions", "second_cluster", "lost_majority", "lost_group", "degraded_forbidden", "no_leader", "node_down",
             "silent_node"}),
           ({"damaged_data", "no_good_copy"}, {"no_good_copy", "no_rebuild", "repair_running"}),
           ({"diverged_replica"}, {"diverged_replica"}))
KEEP_CLIENTS_OUT = {"maintenance", "clients_paused"}    # These are problems for `recover` however short they have been.


@dataclasses.dataclass
class Option:
    """One way out. `command` is empty if the action is not a command of this tool, and `loses` for the remedy of a node's finding."""
    action: str
    loses: str
    command: str = ""


@dataclasses.dataclass
class Finding:
    """One problem. `kind` is for programs."""
    kind: str
    problem: str
    options: list[Option]
    queues: list[Json] = dataclasses.field(default_factory=list)


def describe(finding: Finding) -> str:
    """Returns the text for people. The JSON form names all queues."""
    lines = [f"Problem: {finding.problem}"]
    if finding.queues:
        lines.append(f"Affected queues ({len(finding.queues)}):")
        lines += [f"  {escape.line(queue['name'])} in virtual host {escape.line(queue['vhost'])}"
                  for queue in finding.queues[:QUEUES_SHOWN]]
    if len(finding.queues) > QUEUES_SHOWN:
        lines.append(f"  and {len(finding.queues) - QUEUES_SHOWN} more, which --formatter json lists")
    for number, option in enumerate(finding.options, 1):
        lines += [f"Option {number}: {option.action}"]
        lines += [f"  Loses: {option.loses}"] if option.loses else []
        lines += [f"  Command: {option.command}"] if option.command else []
    return "\n".join(lines)


def recover_command(*words: object) -> str:
    return shlex.join(["warrenctl", "recover", *map(str, words), "--force"])


def groups_in(plan: Json, *states: str) -> list[Json]:
    return [group for group in plan["groups"] if group["state"] in states]


def queues_of(groups: list[Json]) -> list[Json]:
    return [queue for group in groups for queue in group["queues"]]


def absent_members(plan: Json) -> list[Json]:
    return [member for member in plan["members"] if member["state"] == "unreachable"]


def forbids_continuing(plan: Json) -> bool:
    """Returns whether only cluster.allow_degraded keeps the running servers and the witness from electing a leader."""
    servers = [member["state"] != "unreachable" for member in plan["members"] if not member["witness"]]
    has_witness = any(member["witness"] and member["state"] == "running" for member in plan["members"])
    return has_witness and not plan["allow_degraded"] and 2 * sum(servers) == len(servers)


def word_for(member: Json, plan: Json) -> str:
    """Returns the member's name, or its node ID if the name would be ambiguous."""
    is_unique = sum(other["name"] == member["name"] for other in plan["members"]) == 1
    return str(member["name"] if member["name"] and is_unique else member["id"])


def name_of(plan: Json, node: int) -> str:
    return next((word_for(member, plan) for member in plan["members"] if member["id"] == node), f"node {node}")


def numbers_of(groups: list[Json]) -> str:
    return f"Raft group{'s' if len(groups) > 1 else ''} {', '.join(str(group['group']) for group in groups)}"


def names_found(plan: Json, *kinds: str | None) -> str:
    """Returns the unreachable members at whose addresses one of `kinds` was found. None stands for no reply."""
    return ", ".join(word_for(member, plan) for member in absent_members(plan) if member.get("found") in kinds)


def describe_waiting(plan: Json) -> str:
    """Returns a sentence, after a space, for each node that is running but waits to join."""
    return "".join(f" {word_for(member, plan)} is running, but {WHY_WAITING[member['found']]}."
                   for member in absent_members(plan) if member.get("found") in WHY_WAITING)


def start_option(plan: Json) -> list[Option]:
    """Returns the ways to get unreachable members back with their data. There is none for a node that has lost it."""
    options = []
    found = [member.get("found") for member in absent_members(plan)]
    then = "Then run this command again." if any(found) else "The cluster then recovers by itself."
    if names := names_found(plan, None):
        options.append(Option(f"Start or reconnect {names}. {then} If a node is running already, for example at a new address, its "
                              "/health/ready says what to correct.", "nothing"))
    if names := names_found(plan, "unconnected"):
        options.append(Option(f"A node is running at the address of {names}, but has no peer connection. Correct what the log events "
                              f"`link refused` and `link refused_by` report. {then}", "nothing"))
    if len(found) > 1 and set(found) == {"older_copy"} and groups_in(plan, "no_majority", "lost"):
        options.append(Option("Wait for a minute. All members are present, so each Raft group continues from its newest replica, unless "
                              "that is damaged.", "what none of the disks has"))
    elif found == ["older_copy"] and groups_in(plan, "lost"):
        options.append(Option(f"Put the current disk of {names_found(plan, 'older_copy')} back, if you still have it. Otherwise wait for "
                              "a minute: a Raft group whose other nodes have all been replaced continues from the copy.",
                              "without the current disk, what has changed since the copy"))
    elif found == ["older_copy"] and groups_in(plan, "no_majority"):
        options.append(Option(f"Put the current disk of {names_found(plan, 'older_copy')} back, if you still have it. The cluster then "
                              "recovers by itself.", "nothing"))
    elif found == ["used_copy"] and groups_in(plan, "no_majority", "lost"):
        # A copy that was taken after an election which this node has missed looks the same as one that has served.
        name = names_found(plan, "used_copy")
        options.append(Option(f"Put the current disk of {name} back, if you still have it, and keep the copy. {then}",
                              f"what {name} confirmed after starting from the copy, if anything"))
    return options


def continue_option(plan: Json) -> Option:
    """Returns the option that gives up the unreachable nodes."""
    lost, forced = [word_for(member, plan) for member in absent_members(plan)], groups_in(plan, "no_majority")
    survivors = sorted({group["survivor"] for group in forced})
    action = f"If {', '.join(lost)} will never return, remove {'them' if len(lost) > 1 else 'it'} from the cluster." if lost else \
        "Continue without the nodes that have been removed."
    if lost and all(member.get("found") in WHY_WAITING for member in absent_members(plan)):
        action = f"Continue without the data of {', '.join(lost)}. Each of these nodes then rejoins by itself, and keeps its old files."
    for node in survivors:
        own = [group for group in forced if group["survivor"] == node]
        action += f" {name_of(plan, node)} has the newest data of {numbers_of(own)}, and restarts to continue with it."
    losses = ["messages, acknowledgements and definitions that had reached only the lost nodes"] if forced else []
    if names := names_found(plan, "used_copy"):
        losses.append(f"what {names} confirmed after starting from the copies; to keep that instead, see "
                      "docs/reference/nodes.md#copies-of-a-disk")
    if behind := [group for group in forced if group["survivor_is_behind"]]:
        losses.append(f"it is known that the survivor lacks the latest changes of {numbers_of(behind)}")
    if damaged := [group for group in plan["groups"] if any(one["damaged"] or one["differs"] for one in group["replicas"])]:
        losses.append(f"what may be the last good copy of {numbers_of(damaged)}, whose running replicas are damaged or differ")
    if gone := groups_in(plan, "lost"):
        losses.append(f"all messages of {numbers_of(gone)}, of which no reachable node has a replica")
    return Option(action, "; ".join(losses) or "nothing", recover_command("continue-without", *lost))


def lost_definitions(plan: Json) -> Finding:
    restore = Option("If no server will return, restore a backup to a new cluster; see docs/operate/backup.md.",
                     "what was published after the backup")
    return Finding("lost_definitions", "No reachable server has a usable replica of Raft group 0, which stores the definitions and the "
                   "members.", [*start_option(plan), restore], queues_of(plan["groups"]))


def second_cluster(plan: Json) -> Finding:
    """Empty nodes have founded a cluster of their own, which shuts this node out."""
    names = names_found(plan, "other_cluster")
    groups = " ".join(str(group["group"]) for group in plan["groups"]
                      if group["group"] and any(one["node"] == plan["node"] and one["index"] for one in group["replicas"]))
    merge = Option("Move this node's messages to the other cluster. Stop this node, and run the command with its data directory and the "
                   "other cluster's URL and login. Then run `warrend --reset-only`, and start the node, which joins that cluster.",
                   "what had reached only the lost disks, and this cluster's users, exchanges, bindings and policies",
                   f"for group in {groups}; do warrend --export-replica DATA_DIR/groups/$group > $group.jsonl && "
                   "warrenctl import_messages $group.jsonl --url URL; done")
    keep = continue_option(plan)
    keep.action = f"Keep this cluster instead. Stop {names}, and run the command. Then run `warrend --reset-only` there, and start them."
    keep.loses += "; the other cluster's messages, unless you export them first"
    return Finding("second_cluster", f"This cluster has no majority, and another one runs at the addresses of {names}. Nodes that have "
                   "lost their disks can found one, unless cluster.founders_timeout_ms is 0.",
                   [*start_option(plan), merge, keep], queues_of(plan["groups"]))


def lost_majority(plan: Json) -> list[Finding]:
    groups = groups_in(plan, "no_majority")
    if not groups:
        return []
    is_total = groups[0]["group"] == 0
    problem = f"The majority of {numbers_of(groups)} is lost."
    if is_total:
        problem += " Group 0 stores the definitions and the members, so the cluster accepts no new clients."
    return [Finding("lost_majority", problem + describe_waiting(plan), [*start_option(plan), continue_option(plan)],
                    queues_of(plan["groups"] if is_total else groups))]


def lost_groups(plan: Json) -> list[Finding]:
    groups = [group for group in groups_in(plan, "lost") if group["group"]]
    if not groups:
        return []
    first = "After continue-without, create" if absent_members(plan) or groups_in(plan, "no_majority") else "Create"
    recreate = Option(f"{first} {numbers_of(groups)} again, empty. The queues keep their names, arguments and bindings.",
                      f"all messages of these queues, and the {GROUP_CONTENTS} that were stored with them",
                      recover_command("recreate", *(group["group"] for group in groups)))
    removal = [continue_option(plan)] if absent_members(plan) and not groups_in(plan, "no_majority") else []
    options = [*start_option(plan), *removal, recreate]
    if names := names_found(plan, "unusable", "older_copy", "used_copy"):
        options.append(Option(f"After recreate, get the intact messages back from the old files of {names} with `warrenctl set_aside "
                              "export`; see docs/operate/recovery.md#data-that-was-set-aside.",
                              "the messages in the damaged parts, or those that are newer than the copy"))
    return [Finding("lost_group", f"No reachable node has a usable replica of {numbers_of(groups)}.{describe_waiting(plan)}",
                    options, queues_of(groups))]


def undecided_groups(plan: Json) -> list[Finding]:
    groups = groups_in(plan, "electing") if plan["groups"][0]["state"] != "no_majority" else []
    if groups and forbids_continuing(plan):
        allow = Option(f"To continue with fewer copies, {ALLOW_DEGRADED}. Then run this command again.", "nothing")
        return [Finding("degraded_forbidden", "A server is unreachable, and cluster.allow_degraded is false, so the cluster has stopped.",
                        [*start_option(plan), allow], queues_of(groups))]
    wait = Option("Run this command again in a few seconds. If nothing changes, read /health/ready and the log of each node.", "nothing")
    return [Finding("no_leader", f"There is no confirmed leader of {numbers_of(groups)}, although a majority may be running.",
                    [*start_option(plan), wait], queues_of(groups))] if groups else []


def missing_nodes(plan: Json) -> list[Finding]:
    findings = [Finding("silent_node", f"{word_for(member, plan)} is connected, but has not described its replicas.",
                        [Option("Run this command again.", "nothing")])
                for member in plan["members"] if member["state"] == "silent"]
    if absent_members(plan) and not groups_in(plan, "no_majority", "lost", "electing"):
        names = ", ".join(word_for(member, plan) for member in absent_members(plan))
        options = start_option(plan)
        if waiting := names_found(plan, *WHY_WAITING):
            options.append(Option(f"Wait for {waiting} to rejoin. If that does not happen, /health/ready there says why.", "nothing"))
        if foreign := names_found(plan, "other_cluster"):
            options.append(Option(f"Another cluster runs at the address of {foreign}. Stop that node, run `warrend --reset-only` there, "
                                  "and start it with cluster.join set to a member's address.",
                                  "the other cluster's messages, unless you export them first; its files are kept"))
        findings.append(Finding("node_down", f"The cluster works, but cannot reach {names}.{describe_waiting(plan)}",
                                [*options, continue_option(plan)]))
    return findings


def diverged_replicas(plan: Json) -> list[Finding]:
    findings = []
    for group in plan["groups"]:
        names = [name_of(plan, replica["node"]) for replica in group["replicas"] if replica["differs"]]
        if not names:
            continue
        if len(group["replicas"]) - sum(replica["witness"] for replica in group["replicas"]) == 2 and not absent_members(plan):
            way = Option(f"Choose the node that you trust. Stop all nodes, run `{FORCE} --groups {group['group']}` on that one, and "
                         "start it first.", "whatever only the other replica has; its files are kept")
        else:
            way = Option("A replica of a queue group is rebuilt as soon as a majority agrees. If it still differs then, stop its node and "
                         "reset it there.", "nothing that the majority has", recover_command("reset", "--offline", "--url", "URL"))
        findings.append(Finding("diverged_replica", f"The replica of Raft group {group['group']} on {', '.join(names)} differs from "
                                "another one.", [*start_option(plan), way], group["queues"]))
    return findings


def damaged_data(plan: Json, found: Json) -> list[Finding]:
    """`found` is the reply of GET /api/cluster/damaged-messages."""
    findings, items = [], found["messages"]
    restore = Option("Restore the queue from a backup with warrenctl restore --queue.", "what was published after the backup")
    if items:
        queues = {(item["vhost"], item["queue"]) for item in items if item["queue"] is not None}
        discard = Option("Discard the damaged messages.", "; ".join(damage.consequence(item, items) for item in items),
                         recover_command("discard", *(item["id"] for item in items)))
        count = sum(item["messages"] for item in items) + found["unlisted_messages"]
        findings.append(Finding("no_good_copy", f"No replica has a good copy of {plural(count, 'message')}.", [restore, discard],
                                [{"vhost": vhost, "name": name} for vhost, name in sorted(queues)]))
    for replica in found["replicas"]:
        if replica["state"] == "no_good_copy":
            findings.append(Finding("no_rebuild", f"The replica of Raft group {replica['group']} on {replica['node']} is damaged, and no "
                                    "peer can replace it; see docs/operate/damage.md.", [*start_option(plan), restore],
                                    replica["queues"]))
    known = {item["group"] for item in (*items, *(one for one in found["replicas"] if one["state"] == "no_good_copy"))}
    if groups := [group for group in plan["groups"] if group["group"] not in known and any(one["damaged"] for one in group["replicas"])]:
        findings.append(Finding("repair_running", f"Files of {numbers_of(groups)} are damaged, and Warren is looking for good copies.",
                                [*start_option(plan), Option("Wait for the repair, and run this command again.", "nothing")],
                                queues_of(groups)))
    return findings


def of_cluster(plan: Json, damaged: Json) -> list[Finding]:
    """Returns all problems, the most urgent first. `plan` is the reply of GET /api/cluster/recovery."""
    if not plan["groups"]:
        return [Finding("joining", "This node is joining its cluster, and has not received the members and definitions yet.",
                        [Option("Run this command on another node, or again in a minute.", "nothing")])]
    if any(group["group"] == 0 for group in groups_in(plan, "lost")):
        return [lost_definitions(plan)]
    if names_found(plan, "other_cluster") and any(group["group"] == 0 for group in groups_in(plan, "no_majority")):
        return [second_cluster(plan)]
    return [*lost_majority(plan), *lost_groups(plan), *undecided_groups(plan), *damaged_data(plan, damaged), *diverged_replicas(plan),
            *missing_nodes(plan)]


def queues_named(item: Json) -> list[Json]:
    return [{"vhost": item["vhost"], "name": item["name"]}] if item["type"] == "queue" else []


def with_listed(planned: list[Finding], listed: Json) -> tuple[list[Finding], list[Json]]:
    """Adds the nodes' findings to those of of_cluster(), except where that has the options for the same trouble.

    Also returns the pending findings that remain."""
    kinds = {finding.kind for finding in planned}
    covered = {kind for theirs, ours in PLANNED if ours & kinds for kind in theirs}
    due = [*listed["findings"], *(one for one in listed["pending"] if one["kind"] in KEEP_CLIENTS_OUT)]
    added = [Finding(one["kind"], headline(one), [Option(escape.line(one["remedy"]), "", escape.line(one.get("command", "")))],
                     queues_named(one["object"])) for one in due if one["kind"] not in covered]
    return planned + added, [one for one in listed["pending"] if one["kind"] not in covered | KEEP_CLIENTS_OUT]
