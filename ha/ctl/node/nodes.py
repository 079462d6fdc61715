"""Nodes: are they up, what do they look like."""

import os
import time

from ..cli.formatters import Message, Report, bright
from ..cli.outcome import DATA, BadUsage, Failure, Unreachable
from ..cli.progress import Progress
from ..client import facts
from ..cluster import catching_up
from ..commands import CTL, DIAGNOSTICS, command
from ..recovery.integrity_text import integrity_lines

SECTION = "Nodes"
MONITORING = "Monitoring, observability and health checks"
BOTH = (CTL, DIAGNOSTICS)
ELECTION_PATIENCE = 10.0
CALM_LOOKS = 6          # in a row: a member that has just come is not in the plan of moves at once
AWAIT_TIMEOUT = 300.0


@command("await_startup", "[--timeout <timeout>]", "Waits until the node is ready to serve clients", SECTION,
         default_timeout=AWAIT_TIMEOUT,
         examples=[("await_startup -n warren@a -t 60",
                    "wait until the node knows a leader for every Raft group; exit with 75 after one minute")])
def await_startup(call):
    call.wait_for_start(call.is_ready, Progress("waiting for the node", call.quiet))


@command("await_online_nodes", "<count> [--timeout <timeout>]", "Waits until at least <count> cluster nodes are running",
         "Cluster",
         words=(1, 1), default_timeout=AWAIT_TIMEOUT, check=lambda call: count_of(call),
         banner=lambda call: f"Will wait for at least {call.words[0]} nodes to join the cluster of "
                             f"{call.node_or_url()}. "
                             f"Timeout: {int(call.timeout)} seconds.",
         examples=[("await_online_nodes 3 -t 120", "wait up to two minutes for three nodes, for example after starting them all at once")])
def await_online_nodes(call):
    def question():
        online = len(facts.running_nodes(call))
        return online >= count_of(call), f"{online} of {count_of(call)} nodes are up"
    call.wait_for_start(question, Progress("waiting for nodes", call.quiet))


@command("await_settled", "[--timeout <timeout>]",
         "Waits until all replica moves have finished, and all running nodes have caught up", "Cluster",
         default_timeout=AWAIT_TIMEOUT,
         banner=lambda call: f"Will wait for replicas to settle in the cluster of {call.node_or_url()} ...",
         examples=[("await_settled -t 3600",
                    "wait after replacing a node; exit code 75 means that more time is needed, and 69 that this node cannot tell")])
def await_settled(call):
    """Any node may be asked. One that reaches no majority cannot know: that ends with 69 as soon as it is no election."""
    alone_since, calm = None, 0

    def question():
        nonlocal alone_since, calm
        found = call.api.get("/api/cluster/members")
        if not found.get("leader"):
            alone_since = alone_since or time.monotonic()
            if time.monotonic() - alone_since > ELECTION_PATIENCE:
                raise Failure("this node cannot reach a majority of the cluster; connect to another node with --node or --url")
            return False, "the meta group has no known leader"
        alone_since = None
        moves = found.get("moves_open")
        if moves is None:
            return False, "the leader of the meta group has not replied yet"
        calm = calm + 1 if found["settled"] and not moves else 0
        return calm >= CALM_LOOKS, "; ".join([f"Raft groups with pending moves: {moves}", *catching_up.describe(found)])
    call.wait(question, Progress("waiting for replicas", call.quiet))


def count_of(call):
    if not call.words[0].isdigit() or int(call.words[0]) < 1:
        raise BadUsage("Bad argument: the count must be a positive integer", DATA)
    return int(call.words[0])


@command("wait", "[<pidfile>] [--pid|-P <pid>] [--timeout <timeout>]",
         "Waits until the node is ready, without checking the process ID. See also await_startup",
         SECTION, BOTH, words=(0, 1), switches={"pid": int},
         letters={"P": "pid"},
         default_timeout=AWAIT_TIMEOUT,
         banner=lambda call: f"Waiting for node '{call.option('node') or call.url}' to become ready")
def wait(call):
    if not call.words and call.option("pid") is None:
        raise BadUsage("not enough arguments.")
    if call.words:
        call.wait_for_start(lambda: pid_file_is_there(call, call.words[0]))
    call.wait_for_start(call.is_ready, Progress("waiting for the node", call.quiet))
    return Message(f"Node '{call.node}' is running", "message")


def pid_file_is_there(call, path):
    """RabbitMQ's default file is NODE.pid. A node that has no such file, like the package's service, counts once it runs."""
    name, ending = os.path.splitext(os.path.basename(path))
    if os.path.exists(path):
        return True, ""
    is_of_node = ending == ".pid" and "@" in name and call.member_name(name) == call.node
    return is_of_node, f"{path} does not exist yet"


@command("ping", "[--timeout <timeout>]", "Checks that the node's process is running and reachable from this tool",
         MONITORING, BOTH,
         banner=lambda call: (f"Will ping {call.option('node') or call.url}. This only checks that the process responds. Timeout: "
                              f"{int(call.timeout * 1000)} ms."))
def ping(call):
    try:
        status, _ = call.api.exchange("GET", "/health/live")
        if status in (404, 405):
            call.api.get("/api/overview")
    except Unreachable as error:
        raise Failure(f"Failed to connect to {error.url} in {int(call.timeout * 1000)} ms: {error.why}") from None
    return Message("Ping succeeded", "message", wrapped=False)


def status_data(call):
    node = facts.node_of(call)
    overview = call.api.get("/api/overview")
    memory = facts.memory_of(call, call.node)
    totals, vhosts = overview.get("object_totals", {}), facts.vhosts_if_known(call.api)
    return {"active_plugins": facts.plugins_of(node), "alarms": facts.alarms_of(node),
            "config_files": node.get("config_files") or [], "data_directory": node.get("db_dir") or "",
            "disk_free": node.get("disk_free"), "disk_free_limit": node.get("disk_free_limit"),
            "erlang_version": overview.get("erlang_full_version", ""),
            "file_descriptors": {"total_used": node.get("fd_used", 0), "total_limit": node.get("fd_total", 0),
                                 "sockets_used": node.get("sockets_used", 0),
                                 "sockets_limit": node.get("sockets_total", 0)},
            "is_under_maintenance": bool(node.get("being_drained")), "listeners": facts.listeners_of(call, call.node),
            "log_files": node.get("log_files") or [], "memory": memory, "net_ticktime": node.get("net_ticktime", 0),
            "os": "Linux", "pid": int(node.get("os_pid") or 0),
            "processes": {"limit": node.get("proc_total", 0), "used": node.get("proc_used", 0)},
            "product_name": overview.get("product_name", ""), "product_version": overview.get("product_version", ""),
            "rabbitmq_version": overview.get("rabbitmq_version", ""), "raft_data_directory": node.get("db_dir") or "",
            "release_series_support_status": overview.get("release_series_support_status", "supported"),
            "run_queue": node.get("run_queue", 0), "tags": overview.get("node_tags") or {},
            "totals": {"virtual_host_count": None if vhosts is None else len(vhosts),
                       "connection_count": totals.get("connections", 0), "queue_count": totals.get("queues", 0)},
            "integrity": node.get("integrity"),
            "uptime": node.get("uptime", 0) // 1000,
            **{name: node.get(name) for name in ("warren_version", "warren_commit", "warren_level")},
            "vm_memory_calculation_strategy": node.get("mem_calculation_strategy", "rss"),
            "vm_memory_high_watermark_limit": node.get("mem_limit"), "mem_used": node.get("mem_used", 0)}


@command("status", "[--unit <bytes | mb | gb>] [--timeout <timeout>]", "Displays status of a node", MONITORING, BOTH,
         switches={"unit": str}, check=lambda call: unit_of(call),
         banner=lambda call: f"Status of node {call.node_or_url()} ...",
         examples=[("status -n warren@a", "show the memory use, disk space, listeners and alarms of one node"),
                   ("status --formatter json", "print JSON for a script")])
def status(call):
    data = status_data(call)
    return Report(status_text(call, data), data)


def unit_of(call):
    unit = str(call.option("unit", "gb")).lower()
    if unit not in facts.UNITS:
        raise BadUsage(f"unit '{unit}' is not supported. Please use one of: bytes, mb, gb")
    return unit


def status_text(call, data):
    unit, files = unit_of(call), data["file_descriptors"]
    total = facts.total_memory({"mem_used": data["mem_used"]}, data["memory"])
    vhosts = data["totals"]["virtual_host_count"]
    sections = [
        ("Runtime", [f"OS PID: {data['pid']}", f"OS: {data['os']}", f"Uptime (seconds): {data['uptime']}",
                     f"Is under maintenance?: {'true' if data['is_under_maintenance'] else 'false'}",
                     f"RabbitMQ version: {data['rabbitmq_version']}", f"Node name: {call.node}",
                     f"Product: {data['product_name']} {data['product_version']}",
                     f"Program: {facts.program_of(data)}"]),
        ("Plugins", ["Enabled plugins:", ""] + [f" * {name}" for name in data["active_plugins"]]),
        ("Data directory", [f"Node data directory: {data['data_directory']}",
                            f"Raft data directory: {data['raft_data_directory']}"]),
        ("Config files", starred(data["config_files"])), ("Log file(s)", starred(data["log_files"])),
        ("Alarms", [f"{resource.capitalize()} alarm on node {call.node}" for resource in data["alarms"]] or ["(none)"]),
        ("Memory", [f"Total memory used: {facts.in_unit(total, unit)}",
                    f"Calculation strategy: {data['vm_memory_calculation_strategy']}",
                    f"Memory high watermark, computed to: "
                    f"{facts.in_unit(data['vm_memory_high_watermark_limit'] or 0, unit)}", ""]
         + [f"{kind}: {facts.in_unit(size, unit)} ({percent} %)"
            for kind, size, percent in facts.memory_rows(data["memory"], total)]),
        ("File Descriptors", [f"Total: {files['total_used']}, limit: {files['total_limit']}",
                              f"Sockets: {files['sockets_used']}, limit: {files['sockets_limit']}"]),
        ("Free Disk Space", [f"Low free disk space watermark: {facts.in_unit(data['disk_free_limit'] or 0, unit)}",
                             f"Free disk space: {facts.in_unit(data['disk_free'] or 0, unit)}"]),
        ("Data integrity", integrity_lines(data["integrity"])),
        ("Totals", [f"Connection count: {data['totals']['connection_count']}",
                    f"Queue count: {data['totals']['queue_count']}",
                    f"Virtual host count: {'unknown' if vhosts is None else vhosts}"]),
        ("Listeners", [facts.listener_line(listener) for listener in data["listeners"]])]
    return in_sections(sections)


def starred(lines):
    return [f" * {line}" for line in lines] or ["(none)"]


def in_sections(sections):
    return "\n\n".join("\n".join([bright(title), "", *lines]) for title, lines in sections)
