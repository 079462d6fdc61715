"""One node's turn in a rolling restart: the checks, the drain, the operator's command, and the waits after it."""

import os
import subprocess
import sys
import time
import typing
from collections.abc import Callable

from ..cli import escape
from ..cli.call import POLL_INTERVAL, Call
from ..cli.outcome import DATA, TEMPORARY, Failure, TimedOut
from ..cli.progress import Progress
from ..client import one_node
from ..client.api import path_of
from ..node.nodes import ELECTION_PATIENCE, await_settled, await_startup
from ..node.service import wait_until_it_leads_nothing
from ..standby.standby import CAUGHT_UP_MS
from .rolling_journal import Journal
from .upgrade import await_online_quorum_plus_one

CATCH_UP_TIMEOUT = 3600.0   # seconds, unless --timeout is given

Member = dict[str, typing.Any]      # as in GET /api/cluster/members


def say(text: str) -> None:
    print(escape.line(text), file=sys.stderr, flush=True)


def variables_of(member: Member) -> dict[str, str]:
    """The names come from the cluster, so they reach the command only as data. Even then, ssh would obey a leading dash."""
    host = member.get("address", "").rpartition(":")[0].strip("[]")
    if host in one_node.WILDCARDS:
        host = member["name"].rpartition("@")[2]
    variables = {"WARREN_NODE": member["name"], "WARREN_HOST": host, "WARREN_NODE_ID": str(member["id"])}
    for name, value in variables.items():
        if not value or value.startswith("-") or not value.isprintable():
            raise Failure(f"node {member['id']} cannot be passed to a command, because {name} would be '{escape.line(value)}'", DATA)
    return variables


def own_facts(call: Call) -> dict[str, typing.Any]:
    """Returns the entry in /api/nodes of the node that replies."""
    name = one_node.identify(call.api).name
    return dict(call.api.get(path_of("nodes", name)))


def members_after_election(call: Call) -> dict[str, typing.Any]:
    end = time.monotonic() + min(ELECTION_PATIENCE, call.timeout)
    while not (found := call.api.get("/api/cluster/members"))["leader"] and time.monotonic() < end:
        time.sleep(POLL_INTERVAL)
    return dict(found)


def forbids_degraded_mode(call: Call, servers: list[Member]) -> bool:
    """While the setting is being changed, it is enough that one of the two servers forbids it."""
    differs = {any(one["key"] == "cluster.allow_degraded" for one in server.get("differing_settings", [])) for server in servers}
    return len(differs) > 1 or not call.api.get("/api/cluster/zones")["allow_degraded"]


def interruption(call: Call, member: Member) -> str | None:
    """Says why the cluster cannot spare this node even when all is well. `call` must lead to that node."""
    found = members_after_election(call)
    servers = [one for one in found["members"] if not one.get("witness")]
    if not found["leader"]:
        return "the node reaches no majority of its cluster"
    if len(found["members"]) <= 2:
        return "the cluster has only one node" if len(found["members"]) == 1 else "the cluster has only two nodes"
    if len(servers) < len(found["members"]):
        is_needed = len(servers) == 2 and not member.get("witness") and forbids_degraded_mode(call, servers)
        return "cluster.allow_degraded is false" if is_needed else None
    pairs = [group for group in call.api.get("/api/cluster/groups") if len(group["placement"]) == 2 and member["id"] in group["placement"]]
    # While another node is missing, the restart could stop all other Raft groups too. Nobody has accepted that.
    is_whole = found["settled"] and all(one["running"] for one in found["members"])
    return f"Raft group {pairs[0]['group']} has only two replicas" if pairs and is_whole else None


def check_downtime(call: Call, member: Member) -> str | None:
    """Returns the reason of an interruption that the operator accepts. Whoever restarts a single node expects one."""
    reason = interruption(call, member)
    if reason and not call.option("allow-downtime") and len(call.api.get("/api/nodes")) > 1:
        raise Failure(f"restarting {member['name']} would interrupt the service, because {reason}. Add --allow-downtime to accept that")
    return reason


def is_following(call: Call) -> bool:
    """Returns whether the node belongs to a standby that is up to date."""
    status = call.api.find("/api/standby") or {}
    return status.get("role") == "standby" and status["rpo_ms"] is not None and status["rpo_ms"] < CAUGHT_UP_MS


class Turn:
    """`call` leads to the node itself. Each step can be repeated, so an interrupted turn simply begins again."""

    def __init__(self, call: Call, member: Member, journal: Journal, label: str) -> None:
        self.call, self.member, self.journal, self.label = call, member, journal, label

    def announce(self, text: str) -> None:
        if not self.call.quiet:
            say(f"{self.label}: {text}")

    def step(self, text: str, work: Callable[[Call], typing.Any]) -> None:
        self.announce(text)
        try:
            work(self.call)
        except TimedOut as error:
            reason = f": {error.waiting_for}" if error.waiting_for else ""
            raise Failure(f"timed out after {self.call.timeout:g} s while {text}{reason}", TEMPORARY) from None

    def request(self, action: str) -> None:
        """Repeats the request during an election, and while the restarted node looks for its cluster."""
        def attempt() -> tuple[bool, str]:
            self.call.api.post(path_of("cluster", "members", self.member["id"], action))
            return True, ""
        self.call.wait(attempt, Progress("waiting for the cluster", self.call.quiet))

    def drain(self, call: Call) -> None:
        self.request("drain")
        wait_until_it_leads_nothing(call, self.member["id"])

    def revive(self, call: Call) -> None:
        """The node's own list of members may still be outdated, so it cannot say whether it is drained."""
        if len(call.api.get("/api/nodes")) > 1:
            self.request("revive")

    def has_restarted(self) -> tuple[bool, str]:
        """In a container, every process of the node has the same ID."""
        elapsed = time.time() - self.journal.began
        node = own_facts(self.call)
        if node["id"] != self.member["id"]:
            return False, f"node {node['id']} replies in place of node {self.member['id']}"
        return node["os_pid"] != self.journal.pid or node["uptime"] / 1000 < elapsed, "the command has not restarted the node"

    def prepare(self) -> None:
        reason = check_downtime(self.call, self.member)
        if reason:
            say(f"{self.label}: warning: {reason}, so this restart interrupts the service")
        else:
            self.step("waiting until the other nodes can do without it", await_online_quorum_plus_one)
        self.journal.current, self.journal.has_succeeded = self.member["id"], False
        self.journal.pid = own_facts(self.call)["os_pid"]
        self.journal.save()
        if not reason:      # A witness leads nothing, but its drain tells the alert rules that the stop is planned.
            self.step("draining", self.drain)

    def run_command(self) -> None:
        self.announce("running the command")
        self.journal.began, self.journal.has_succeeded = time.time(), False
        self.journal.save()
        code = subprocess.run(["/bin/sh", "-c", self.call.option("run")], env={**os.environ, **variables_of(self.member)}, check=False,
                              stdout=sys.stderr if self.call.formatter else None).returncode
        if code:
            raise Failure(f"the command exited with {code}" if code > 0 else f"the command was ended by signal {-code}")
        self.journal.has_succeeded = True
        self.journal.save()

    def bring_back(self, must_follow: bool) -> None:
        waiting = Progress("waiting for the node", self.call.quiet)
        self.step("waiting for the restart", lambda call: call.wait_for_start(self.has_restarted, waiting))
        self.step("returning it to service", self.revive)
        self.step("waiting until it is ready", await_startup)
        self.call.timeout = self.call.option("timeout") or CATCH_UP_TIMEOUT
        self.step("waiting until it has caught up", await_settled)
        if must_follow:
            self.step("waiting until the standby has caught up with the primary",
                      lambda call: call.wait(lambda: (is_following(call), "see warrenctl standby status"), waiting))

    def run(self, must_follow: bool) -> None:
        """Only the node of an interrupted turn can be down, and then the command is the means to start it."""
        is_running = self.member["running"]
        has_run = self.journal.current == self.member["id"] and self.journal.has_succeeded
        if not (has_run and is_running and self.has_restarted()[0]):
            if is_running:
                self.prepare()
            self.run_command()
        self.bring_back(must_follow)
        self.announce(f"done; it runs Warren {own_facts(self.call).get('warren_version', '')}")
        self.journal.done.append(self.member["id"])
        self.journal.current = 0
        self.journal.save()
