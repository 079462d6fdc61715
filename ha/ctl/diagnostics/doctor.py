"""`warrenctl doctor`: prints the cluster's findings, or what can be found out about a node that does not give them."""

from ..cli import escape
from ..cli.call import Call
from ..cli.formatters import Report
from ..cli.outcome import DATA, OK, TEMPORARY, UNAVAILABLE, BadUsage, Failure, Refused, TimedOut, Unreachable
from ..client import findings
from ..client.findings import Json
from ..commands import OWN, command
from ..recovery import recover_offline
from ..recovery.integrity_text import plural

TIMEOUT = 20.0
ELSEWHERE = "To check the rest of the cluster, run this command with --url and another node's address."


def gaps(found: Json) -> list[str]:
    """Says what the list does not cover."""
    if silent := found.get("silent_nodes"):
        return [escape.line(f"These nodes did not reply, so their findings are missing: {', '.join(silent)}.")]
    return [] if found["complete"] else ["Not everything was checked. Nodes, links and other users' vhosts need the tag monitoring."]


def report(found: Json) -> Report:
    listed, pending, is_complete = found["findings"], found["pending"], findings.is_complete(found)
    critical = sum(finding["severity"] == "critical" for finding in listed)
    summary = [f"{plural(len(listed), 'finding')}, {critical} critical." if listed else
               "No findings: the cluster is healthy." if is_complete and not pending else "No findings.", *gaps(found)]
    if found.get("unlisted"):
        summary.append(f"{plural(found['unlisted'], 'further finding')} of the same kinds did not fit into the list.")
    result, code = ("findings", DATA) if listed else ("ok", OK) if is_complete else ("unknown", UNAVAILABLE)
    return Report("\n\n".join([*map(findings.describe, listed), *findings.describe_pending(pending), "\n".join(summary)]),
                  {"result": result, **found}, code)


def about_node(name: str, kind: str, cause: str, remedy: str, manual: str = "operate/recovery.md") -> Json:
    """Returns a finding that no node can report, because it concerns the node that was asked."""
    return {"kind": kind, "severity": "critical", "object": {"type": "node", "name": name}, "cause": cause, "remedy": remedy,
            "manual": manual}


def of_stopped_node(call: Call) -> list[Json]:
    """Examines the data of this machine's node. Raises Failure if it has no configuration here, or cannot be examined."""
    data = recover_offline.examine_with_salvage(call)
    problems = [] if data["empty"] else recover_offline.of_stopped_node(data, None)
    if problems:
        return [{**about_node(data["name"], problem.kind, f"The node is stopped. {' '.join(problem.problem.split())}",
                              "Run warrenctl recover here, which lists the options and what each loses."), "command": "warrenctl recover"}
                for problem in problems]
    state = f"{data['data_dir']} has no data" if data["empty"] else f"its data in {data['data_dir']} is intact"
    return [about_node(data.get("name") or call.url, "node_stopped", f"The node is stopped, and {state}.",
                       "Start it. If it exits again, the end of its log, or journalctl -u warren, says why.")]


def of_unreachable_node(call: Call, error: Unreachable) -> list[Json]:
    cause = f"Nothing answers at {error.url}: {error.why}."
    if recover_offline.may_be_local(call):
        try:
            return of_stopped_node(call)
        except Failure as failure:
            cause += f" No stopped node could be examined on this machine: {' '.join(failure.text.split())}"
    return [about_node(error.url, "node_unreachable", cause, "Check the address and the network, and start the node if it is down. On its "
                       "machine, this command without --url examines its data.")]


def not_asked(found: list[Json], code: int) -> Report:
    return Report("\n\n".join([*map(findings.describe, found), f"The cluster could not be checked. {ELSEWHERE}"]),
                  {"result": "unknown", "findings": found, "pending": [], "complete": False, "silent_nodes": [], "unlisted": 0}, code)


def check(call: Call) -> None:
    if call.option("grace-period", 0) < 0:
        raise BadUsage("--grace-period must be 0 or more seconds")


@command("doctor", "[--grace-period <seconds>]", "Lists what is wrong with the cluster and its applications, with each cause and remedy",
         "Monitoring, observability and health checks", OWN, switches={"grace-period": int}, check=check, default_timeout=TIMEOUT,
         details=[("--grace-period", "after this time, list even what routine work can cause; 0 lists everything at once")],
         examples=[("doctor", "find out what is wrong; this changes nothing, and needs no majority"),
                   ("doctor --formatter json", "for scripts; exit code 0 is healthy, 65 has findings, and any other could not check")])
def doctor(call: Call) -> Report:
    query = "" if call.option("grace-period") is None else f"?grace_period={call.option('grace-period')}"
    try:
        return report(call.api.get(findings.PATH + query))
    except Unreachable as error:
        return not_asked(of_unreachable_node(call, error), UNAVAILABLE)
    except TimedOut:
        return not_asked([about_node(call.url, "node_frozen", f"The node has not replied for {call.timeout:g} seconds.",
                                     "Check whether its process is suspended, or its machine is swapping or cut off. Restart it if it "
                                     "stays silent.", "concepts.md#failover")], TEMPORARY)
    except Refused as refused:
        if refused.status != 503:
            raise
        return not_asked([about_node(call.url, "node_not_ready", f"The node refuses the request: {refused.text}",
                                     "Start the nodes that are down. Root needs no login on a node's machine, so run this command there "
                                     "without --url.")], UNAVAILABLE)
