"""`warrenctl rolling`: which nodes are restarted, in which order, and what prevents that. rolling_node.py restarts one."""

import contextlib
import time

from ..cli.call import Call
from ..cli.formatters import Message
from ..cli.outcome import DATA, TEMPORARY, BadUsage, Failure, TimedOut, Unreachable
from ..client import one_node
from ..commands import OWN, command
from . import rolling_journal
from .around import restart_order, upgrade_obstacles
from .cluster import MEMBERS_UNKNOWN
from .rolling_journal import Journal
from .rolling_node import Member, Turn, check_downtime, is_following, members_after_election, own_facts, say, variables_of
from .upgrade_check import check_upgrade
from .upgrade_survey import is_old

STEP_TIMEOUT = 300.0


def call_at(call: Call, url: str) -> Call:
    """Returns a call for another URL with the same login, which may have come from a configuration file."""
    api = call.open_api(url)
    has_login = api.username is not None and not api.find_socket
    login = {"username": api.username, "password": api.password} if has_login else {}
    options = {name: value for name, value in call.options.items() if name != "node"}
    return Call(call.command, call.tool, [], {**options, **login, "url": url})


def call_for(call: Call, name: str) -> Call:
    """Returns a call that reaches only this node. A local socket may get a new name at a restart, so it is not pinned."""
    api = one_node.reach(call.api, name, call.open_api)
    if api is call.api and api.connection.scheme == "unix":
        return Call(call.command, call.tool, [], call.options)
    return call_at(call, api.url)


def entry_of(call: Call) -> Call:
    """An earlier run may have left the node down that the operator has named."""
    try:
        one_node.identify(call.api)
        return call
    except Unreachable:
        for url in rolling_journal.urls_beside(call.url):
            with contextlib.suppress(Unreachable):
                other = call_at(call, url)
                one_node.identify(other.api)
                return other
        raise


def is_in_service(member: Member) -> bool:
    return bool(member["running"] and member["state"] == "member")


def check_states(members: list[Member], journal: Journal) -> None:
    for member in members:
        if member["id"] == journal.current:
            continue
        if not member["running"]:
            raise Failure(f"{member['name']} is down; start it, or remove it with forget_cluster_node")
        if member["state"] == "draining":
            raise Failure(f"{member['name']} is drained; run warrenctl revive -n {member['name']} first")
        if member["state"] != "member":
            raise Failure(f"{member['name']} is leaving the cluster; wait until it has left")


def take_up(call: Call, journal: Journal, members: list[Member]) -> None:
    """Another command has to run on all nodes. It begins with the node of an interrupted turn, which may be drained."""
    command_digest = rolling_journal.digest(call.option("run"))
    if journal.command != command_digest or call.option("from-start"):
        journal.command, journal.done, journal.has_succeeded = command_digest, [], False
    if journal.current not in [member["id"] for member in members]:
        journal.current = 0


def calls_of(call: Call, members: list[Member], journal: Journal) -> dict[int, Call]:
    """Finds every node before the first one is stopped. The journal has the URLs in the order of the node IDs."""
    calls = {}
    for at, member in enumerate(sorted(members, key=lambda member: int(member["id"]))):
        variables_of(member)
        calls[member["id"]] = call_for(call, member["name"]) if member["running"] else call_at(call, journal.urls[at])
    journal.urls = [one.url for one in calls.values()]
    return calls


def has_nothing_left(calls: dict[int, Call], members: list[Member], journal: Journal) -> bool:
    """Returns whether the nodes that an earlier run has not finished were restarted since, and are in service.

    The operator has then finished that run by hand. To continue it would restart nothing, and report success."""
    elapsed = time.time() - journal.began
    return all(is_in_service(member) and own_facts(calls[member["id"]])["uptime"] / 1000 < elapsed
               for member in members if member["id"] not in journal.done)


def check_again(call: Call, members: list[Member], previous: Member, journal: Journal) -> None:
    """Another node may have failed, or somebody may have drained one, since the run began."""
    def knows_of_return() -> tuple[bool, str]:
        listed = call.api.get("/api/cluster/members")["members"]
        return any(member["id"] == previous["id"] and is_in_service(member) for member in listed), ""
    try:    # The previous node needed only a majority to catch up, so this one may not have heard from it yet.
        call.wait(knows_of_return)
    except TimedOut:
        raise Failure(f"it does not see {previous['name']} in service after {call.timeout:g} s", TEMPORARY) from None
    ids = [member["id"] for member in members]
    check_states([member for member in members_after_election(call)["members"] if member["id"] in ids], journal)


def check_changes(call: Call) -> None:
    """Stops before an upgrade from 1.2 that affects objects, unless the operator has accepted that."""
    is_accepted = call.option("accept-changes")
    try:
        report = check_upgrade(call, members_after_election(call)["members"])
    except Failure as failure:
        if not is_accepted:
            raise Failure(f"{failure.text}\nTo continue without the upgrade check, add --accept-changes.", failure.code) from None
        say(f"Continuing without the upgrade check: {failure.text}")
        return
    is_refused = report.code and not is_accepted
    for line in report.text.splitlines() if is_refused or not call.quiet else ():
        say(line)
    if is_refused:
        raise Failure("no node was restarted, because the upgrade affects the objects above, and --accept-changes is missing", DATA)


def restart(call: Call, members: list[Member], journal: Journal) -> Message:
    take_up(call, journal, members)
    check_states(members, journal)
    calls = calls_of(call, members, journal)
    if has_nothing_left(calls, members, journal):
        journal.done, journal.current = [], 0
    finished = [member for member in members if member["id"] in journal.done]
    waiting = [member for member in members if member not in finished]
    waiting.sort(key=lambda member: int(member["id"]) != journal.current)
    if obstacles := list(upgrade_obstacles(call, waiting)):
        raise Failure("\n".join(obstacles))
    if any(map(is_old, waiting)) and not finished and not journal.current:
        check_changes(call)
    for member in waiting:
        if member["running"]:
            check_downtime(calls[member["id"]], member)
    if finished and not call.quiet:
        say(f"Continuing an earlier run, which has restarted {', '.join(member['name'] for member in finished)}. "
            "Use --from-start to restart all nodes.")
    if call.option("dry-run"):
        return Message(f"Would run the command for {', then '.join(member['name'] for member in waiting)}", "message")
    must_follow = is_following(call)
    for at, member in enumerate(waiting):
        try:
            if at:
                check_again(calls[member["id"]], members, waiting[at - 1], journal)
            Turn(calls[member["id"]], member, journal, f"[{len(finished) + at + 1}/{len(members)}] {member['name']}").run(must_follow)
        except Failure as failure:
            state = " The node may be drained or down." if journal.current else ""
            raise Failure(f"stopped at {member['name']}: {failure.text}.\nFix the problem, and run warrenctl rolling again to continue."
                          f"{state}", failure.code) from None
    journal.path.unlink(missing_ok=True)
    earlier = f". An earlier run has restarted {', '.join(member['name'] for member in finished)}" if finished else ""
    return Message(f"Restarted {', '.join(member['name'] for member in waiting)}{earlier}", "message")


def restart_this_node(call: Call) -> Message:
    """A node without a majority may not know the members, and its restart may be the repair."""
    api, wanted = call.located
    name = one_node.identify(one_node.pin(api, wanted, call.open_api)).name
    call = call_for(call, name)
    known = [member for member in members_after_election(call)["members"] if member["name"] == name]
    with rolling_journal.locked(rolling_journal.THIS_NODE) as journal:
        journal.done = []
        return restart(call, known or [{"id": own_facts(call)["id"], "name": name, "running": True, "state": "member"}], journal)


def check_command(call: Call) -> None:
    if not call.option("run", "").strip():
        raise BadUsage("--run is required; it gives the command that restarts one node")


@command("rolling", "--run <command> [--this-node] [--allow-downtime] [--accept-changes] [--from-start] [--timeout <timeout>]",
         "Restarts or upgrades a cluster by running a command for one node at a time", "Upgrade", OWN, check=check_command,
         switches={"run": str, "this-node": bool, "allow-downtime": bool, "accept-changes": bool, "from-start": bool},
         default_timeout=STEP_TIMEOUT, explains=True,
         details=[("--run <command>", "a shell command that restarts the node. It runs on this machine, with the variables WARREN_NODE, "
                                      "WARREN_HOST and WARREN_NODE_ID"),
                  ("--this-node", "restart only the target node, for tools that visit the servers themselves"),
                  ("--allow-downtime", "continue if the cluster cannot spare a node, for example because it has only two"),
                  ("--accept-changes", "continue although warrenctl upgrade check lists objects that the upgrade affects"),
                  ("--from-start", "also restart the nodes that an interrupted run has finished"),
                  ("--timeout <timeout>", "the limit for each wait (default: 300 s, and one hour for a node to catch up)")],
         examples=[("rolling --run 'ssh \"root@$WARREN_HOST\" systemctl restart warren'", "restart all nodes; repeat it after a failure"),
                   ("rolling --this-node --run 'systemctl restart warren'", "restart the node of this machine")])
def rolling(call: Call) -> Message:
    if call.option("this-node"):
        return restart_this_node(call)
    call = entry_of(call)
    found = members_after_election(call)
    if not found["leader"] or not found["members"]:
        raise Failure(MEMBERS_UNKNOWN)
    if (call.api.find("/api/standby") or {}).get("role") == "primary" and not call.quiet:
        say("This cluster is a primary. If the command upgrades Warren, the standby must have been upgraded first.")
    name = rolling_journal.digest(sorted((member["id"], member["name"], member["address"]) for member in found["members"]))
    with rolling_journal.locked(name) as journal:
        return restart(call, restart_order(found["members"], found["leader"]), journal)
