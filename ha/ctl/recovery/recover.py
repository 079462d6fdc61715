"""`warrenctl recover`: examines a cluster or a stopped node, and carries out the option that the operator confirms."""

import dataclasses
import time
import typing

from ..cli.call import POLL_INTERVAL, Call
from ..cli.formatters import Report
from ..cli.outcome import DATA, BadUsage, Failure, Refused, Unreachable
from ..cli.progress import Progress
from ..client import target
from ..client.api import Api, path_of
from ..client.findings import describe_pending, is_complete, listed
from ..cluster import catching_up
from ..commands import OWN, command
from . import damage, recover_findings, recover_offline, salvage, set_aside
from .recover_findings import Finding, Json, Option, absent_members, groups_in, numbers_of, word_for

PATH = "/api/cluster/recovery"
TIMEOUT = 300.0
ELECTION_WAIT = 10.0    # seconds for which a group without a leader is given time to elect one
FORCE_WAIT = 60.0       # seconds after which a survivor that has restarted without being forced counts as a failure
REFUSAL_WAIT = 3.0      # seconds; each shard of a node looks for removed members once a second


def settled_plan(api: Api) -> Json:
    """Returns the state of the cluster once no election is in progress, or after ELECTION_WAIT."""
    end = time.monotonic() + ELECTION_WAIT
    while True:
        plan = dict(api.get(PATH))
        if not groups_in(plan, "electing") or time.monotonic() > end:
            return dict(api.get(f"{PATH}?probe=true")) if absent_members(plan) else plan
        time.sleep(POLL_INTERVAL)


def conclude(findings: list[Finding], healthy: str, retired: dict[str, list[str]], entries: list[Json], *remarks: str) -> Report:
    """`entries` is the data that was set aside. It is no problem of the cluster, so it does not change the exit code. `retired` has
    the names of each node's retired replicas, for the JSON result."""
    data = {"result": "problems" if findings else "ok", "findings": [dataclasses.asdict(finding) for finding in findings],
            "retired": retired, "set_aside": entries}
    notes = [*remarks, set_aside.describe(entries)] if entries else [*remarks]
    if not findings:
        return Report("\n\n".join([healthy, *notes]), data)
    raise Failure("\n\n".join([*map(recover_findings.describe, findings), *notes, "Nothing was changed."]), DATA, bare=True, data=data)


def confirm(call: Call, option: Option) -> Report | None:
    """Returns None if the operator has confirmed the option, and the result of a dry run for --dry-run."""
    text = f"{option.action}\nLoses: {option.loses}"
    if call.option("dry-run"):
        return Report(text, {"result": "ok", **dataclasses.asdict(option)})
    if not call.option("force"):
        raise Failure(f"{text}\nNothing was changed. Add --force to confirm.")
    return None


def done(text: str, **data: typing.Any) -> Report:
    return Report(text, {"result": "ok", **data})


# A stopped node

def plan_of_others(call: Call) -> Json | None:
    """Asks the node in --url, or another node of a local cluster. Returns None if there is neither."""
    if not call.option("url") and target.cluster_directory(call.options)[1] is None:
        return None
    call.ask_any_node()
    try:
        return settled_plan(call.api)
    except Unreachable:
        if call.option("url"):
            raise
        return None


def examine_stopped(call: Call) -> Report:
    data = recover_offline.examine_with_salvage(call)
    if data["empty"]:
        raise Failure(f"no node is running here, and {data['data_dir']} has no data. Start the node, so that it joins its cluster, or "
                      "select another one with --config or --url")
    return conclude(recover_offline.of_stopped_node(data, plan_of_others(call)),
                    f"{data['name']} is stopped, and its data in {data['data_dir']} is intact. Start it. If it then has no majority, run "
                    "warrenctl recover again, which compares it with the other survivors.",
                    {data["name"]: data["retired"]} if data["retired"] else {}, set_aside.of_stopped_node(data))


def reset(call: Call) -> Report:
    data = recover_offline.examine(call)
    if data["empty"]:
        return done(f"{data['data_dir']} has no data. Start the node.")
    plan = plan_of_others(call)
    if obstacle := recover_offline.why_not_reset(data, plan):
        raise Failure(f"{data['name']} was not reset: {obstacle}")
    if dry_run := confirm(call, recover_offline.reset_option(data, plan)):
        return dry_run
    recover_offline.reset(call)
    return done(f"The data of {data['name']} is now in the newest directory named aside-N, beside or in {data['data_dir']}. Start the "
                "node. warrenctl set_aside then says whether the cluster lacks any of its messages.")


def salvage_stopped(call: Call) -> Report:
    arguments = recover_offline.node_arguments(call)
    plan = salvage.plan(arguments)
    if not salvage.is_needed(plan):
        return done("The node needs no salvage, so nothing was changed. Start it, and run warrenctl recover again.", **plan, exports=[])
    if dry_run := confirm(call, salvage.option(plan)):
        return dry_run
    text, report = salvage.run(arguments)
    return done(text, **report)


# A running cluster

def notes_on(api: Api) -> list[str]:
    """These need no action, so they are no findings."""
    role = (api.find("/api/standby") or {}).get("role")
    refuses = role in ("standby", "restoring")
    notes = [f"This cluster refuses clients, because its role is {role}. See warrenctl standby status."] if refuses else []
    return notes + [f"{line}. Keep the other nodes running until warrenctl await_settled succeeds."
                    for line in catching_up.describe(api.get("/api/cluster/members"))]


def examine(call: Call) -> Report:
    try:
        plan = None if call.option("offline") else settled_plan(call.api)
    except Unreachable:
        if not recover_offline.may_be_local(call):
            raise
        plan = None
    except Refused as refused:
        is_waiting = "(this node" in refused.text   # Such a node says in brackets what is wrong with its data.
        if refused.status != 503 or ("majority" in refused.text and not is_waiting):
            raise
        raise Failure(f"{refused.text}\nRun warrenctl recover on a node that is not waiting to join. If there is none, stop this "
                      "node and run warrenctl recover --offline.") from None
    if plan is None:
        return examine_stopped(call)
    has_majority = any(group["group"] == 0 for group in groups_in(plan, "working"))
    found, remarks = listed(call.api), notes_on(call.api) if has_majority else []
    if has_majority and not is_complete(found):
        remarks.append("Alarms, links and queues could not be checked on every node. warrenctl doctor says why.")
    problems, pending = recover_findings.with_listed(recover_findings.of_cluster(plan, call.api.get(damage.PATH)), found)
    return conclude(problems,
                    f"Nothing needs recovery: all {len(plan['members'])} nodes are running, and every Raft group has a leader.",
                    {recover_findings.name_of(plan, one["node"]): one["names"] for one in plan["retired"]},
                    set_aside.of_cluster(call.api), *describe_pending(pending), *remarks)


def lost_members(call: Call, plan: Json) -> list[Json]:
    """Returns the unreachable members, if the arguments name exactly those. An earlier run may have removed some already."""
    words = call.words[1:]
    for member in plan["members"]:
        is_named = str(member["id"]) in words or word_for(member, plan) in words
        if is_named and member["state"] != "unreachable":
            raise Failure(f"{word_for(member, plan)} is running, so it is not lost. Nothing was changed.")
        if not is_named and (why := recover_findings.WHY_WAITING.get(member.get("found"))):
            raise Failure(f"{word_for(member, plan)} is running, but {why}, so name it as well. Nothing was changed.")
        if not is_named and member["state"] == "unreachable":
            raise Failure(f"{word_for(member, plan)} is unreachable, and may have newer data. Start it, so that its data is compared. If "
                          "it is lost too, name it as well. Nothing was changed.")
    return absent_members(plan)


def await_forced(call: Call, forced: set[int]) -> None:
    end = time.monotonic() + FORCE_WAIT

    def question() -> tuple[bool, typing.Any]:
        plan = call.api.get(PATH)
        waiting = [group for group in plan["groups"] if group["group"] in forced and group["state"] != "working"]
        if time.monotonic() > end and any(group["state"] == "no_majority" for group in waiting):
            raise Failure(f"there is still no majority for {numbers_of(waiting)}; run this command again, and look for `force failed` "
                          "in the logs of the survivors")
        problem = call.api.get("/api/this-node")["no_majority"]
        return not waiting and not problem, f"no leader yet for {numbers_of(waiting)}" if waiting else problem
    call.wait_for_start(question, Progress("waiting for the survivors to restart", call.quiet))


def remove(call: Call, member: Json, gives_up_groups: bool) -> bool:
    """Returns False if the node has come back. Unless the operator has given up Raft groups, the route checks their majorities."""
    has_returned = False

    def question() -> tuple[bool, str]:
        nonlocal has_returned
        try:
            call.api.find_and_delete(path_of("cluster", "members", member["id"]) + ("?force=true" if gives_up_groups else ""))
        except Refused as refused:
            if refused.status == 503:
                return False, refused.text
            has_returned = any(one["id"] == member["id"] and one["state"] != "unreachable" for one in call.api.get(PATH)["members"])
            if not has_returned:
                raise Failure(f"cannot remove {member['name']}: {refused.text}") from None
        return True, ""
    call.wait(question, Progress(f"removing {member['name']}", call.quiet))
    return not has_returned


def await_refusal(call: Call) -> None:
    """Waits until the survivors refuse the removed nodes, so that those keep their data directories as they are."""
    time.sleep(REFUSAL_WAIT)
    # The reply needs a turn of every shard of the survivors, so it also waits for one that is behind with its timers.
    call.wait(lambda: (all(member["state"] != "silent" for member in call.api.get(PATH)["members"]), "a survivor does not reply"),
              Progress("waiting for the survivors to refuse the removed nodes", call.quiet))


def continue_without(call: Call) -> Report:
    plan = settled_plan(call.api)
    lost = lost_members(call, plan)
    if not lost and not groups_in(plan, "no_majority"):
        return done("No member is unreachable, so nothing was changed. Run warrenctl recover to see whether anything remains.",
                    forced=[], removed=[])
    # With a witness, queue groups elect no leader until the meta group has one.
    if (electing := groups_in(plan, "electing")) and plan["groups"][0]["state"] != "no_majority":
        if recover_findings.forbids_continuing(plan):
            raise Failure(f"first {recover_findings.ALLOW_DEGRADED}, which loses nothing. Nothing was changed.")
        raise Failure(f"there may still be a majority for {numbers_of(electing)}, but no leader; see /health/ready and the nodes' logs, "
                      "and try again. Nothing was changed.")
    if dry_run := confirm(call, recover_findings.continue_option(plan)):
        return dry_run
    forced = call.api.post(PATH, {"lost_nodes": [member["id"] for member in lost]})["forced"]
    await_forced(call, {order["group"] for order in forced} | {group["group"] for group in electing})
    names = [word_for(member, plan) for member in lost if remove(call, member, bool(groups_in(plan, "lost")))]
    if names:
        await_refusal(call)
    returned = "".join(f" {word_for(member, plan)} has returned, and stays a member." for member in lost
                       if word_for(member, plan) not in names)
    return done(f"The cluster continues{' without ' + ', '.join(names) if names else ''}.{returned} Add empty nodes until it has its "
                "former size, and run warrenctl recover again to see whether anything remains.", forced=forced, removed=names)


def recreate(call: Call) -> Report:
    plan = settled_plan(call.api)
    by_number = {str(group["group"]): group for group in plan["groups"] if group["group"]}
    if unknown := [word for word in call.words[1:] if word not in by_number]:
        raise Failure(f"'{unknown[0]}' is not the number of a queue group that is in use; run warrenctl recover", DATA)
    groups = [by_number[word] for word in dict.fromkeys(call.words[1:]) if by_number[word]["state"] != "working"]
    if not groups:
        return done("These Raft groups have a leader, so nothing was changed.", recreated=[])
    if copies := [group for group in groups if group["state"] == "no_majority"]:
        raise Failure(f"a running node has a replica of {numbers_of(copies)}; keep its messages with warrenctl recover continue-without")
    option = Option(f"Create {numbers_of(groups)} again, empty.",
                    f"all messages of {len(recover_findings.queues_of(groups))} queues, and the {recover_findings.GROUP_CONTENTS} that "
                    "were stored with them")
    paths = [path_of("cluster", "groups", group["group"], "recreation") for group in groups]
    states = [call.api.get(path) for path in paths]
    if absent := {node["name"] for state in states for node in state["unreachable"]}:
        raise Failure(f"a replica may still exist on {', '.join(sorted(absent))}. Start those nodes, or give them up with warrenctl "
                      "recover continue-without. Nothing was changed.")
    if dry_run := confirm(call, option):
        return dry_run
    for path, state in zip(paths, states):
        if state["state"] != "starting":    # Otherwise an interrupted run has recreated it.
            call.api.post(f"{path}?generation={state['generation']}")
    call.wait(lambda: (all(call.api.get(path)["state"] == "led" for path in paths), ""), Progress("waiting for leaders", call.quiet))
    return done(f"Created {numbers_of(groups)} again.", recreated=[group["group"] for group in groups])


def discard(call: Call) -> Report:
    call.words = call.words[1:]
    return typing.cast(Report, damage.discard_damaged_messages(call))


ACTIONS = {"continue-without": continue_without, "recreate": recreate, "discard": discard, "reset": reset, "salvage": salvage_stopped}


def check(call: Call) -> None:
    action = call.words[0] if call.words else None
    if action is not None and action not in ACTIONS:
        raise BadUsage(f"unknown action '{action}'; use one of {', '.join(ACTIONS)}")
    if action in ("recreate", "discard") and len(call.words) == 1:
        raise BadUsage("not enough arguments.")
    if action in ("reset", "salvage") and len(call.words) > 1:
        raise BadUsage("too many arguments.")
    if action not in (None, "reset", "salvage") and call.option("offline"):
        raise BadUsage(f"{action} needs a running node. Start all surviving nodes, even if they have no majority, and omit --offline")


@command("recover", "[continue-without <node>... | recreate <group>... | discard <id>... | reset | salvage] [--offline] [--force]",
         "Explains what is wrong with a cluster or a stopped node and what each option loses, and carries out an option",
         "Cluster", OWN, words=(0, None), switches={"force": bool}, check=check, default_timeout=TIMEOUT, explains=True,
         details=[("continue-without", "remove the lost nodes, and continue each Raft group from its newest surviving replica"),
                  ("recreate", "create lost Raft groups again, empty"),
                  ("discard", "remove messages of which no replica has a good copy"),
                  ("reset", "move a stopped node's data aside, if the node in --url confirms that the cluster has everything"),
                  ("salvage", "make a stopped single node's damaged data usable, with all that is intact"),
                  ("--offline", "examine the data of the stopped node on this machine. This is the default if it does not answer"),
                  ("--force", "confirm the action. Without it, the command only says what it would do")],
         examples=[("recover", "list the problems and the options; exit with code 65 if there are any"),
                   ("recover continue-without warren@b warren@c --force", "continue after the permanent loss of two of three nodes")])
def recover(call: Call) -> Report:
    return ACTIONS[call.words[0]](call) if call.words else examine(call)
