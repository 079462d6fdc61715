"""What stands around a cluster: HAProxy's configuration, failure drills, the order of an upgrade. Not in RabbitMQ's tools."""

import os
import pathlib
import subprocess
import sys
import typing

from ..cli.call import Call
from ..cli.formatters import Message
from ..cli.outcome import CONFIGURATION, DATA, USAGE, BadUsage, Failure
from ..client import facts
from ..commands import OWN, command
from ..migrate.migrate_state import FINISH_BRIDGE, has_bridge
from .cluster import MEMBERS_UNKNOWN, members_of
from .upgrade_check import check_upgrade
from .upgrade_survey import LEVEL_OF_VERSION_1_2, is_old

HA = pathlib.Path(__file__).resolve().parents[2]
MODES = ("balance", "warren")
WILDCARDS = ("0.0.0.0", "::", "")
AMQP_KINDS = {"amqp": 5672, "amqp/ssl": 5671}   # listeners' protocols, and where clients expect them
HTTP_KINDS = ("http", "https")
OTHER_KINDS = {"stomp": ("stomp", "stomp/ssl"), "web-stomp": ("http/web-stomp", "https/web-stomp"),     # by their option
               "web-amqp": ("http/web-amqp", "https/web-amqp"), "mqtt": ("mqtt", "mqtt/ssl"),
               "web-mqtt": ("http/web-mqtt", "https/web-mqtt"), "kafka": ("kafka", "kafka/ssl")}


# --- HAProxy ---

def check_mode(call):
    if call.option("mode", "balance") not in MODES:
        raise BadUsage(f"unknown mode '{call.option('mode')}'; use balance or warren")


@command("haproxy-config", "[--mode <balance | warren>] [--listen <host:port>] [--listen-http <host:port>] [--other-site <hosts>] "
                           "[--listen-stomp <host:port>] [--listen-web-stomp <host:port>] [--listen-web-amqp <host:port>] "
                           "[--listen-mqtt <host:port>] [--listen-web-mqtt <host:port>] [--listen-kafka <host:port>] "
                           "[--zone <zone>] [--keepalived] [--stats-socket <path>]",
         "Prints an HAProxy configuration for the nodes of the cluster", "Cluster", OWN,
         switches={"mode": str, "listen": str, "listen-http": str, "other-site": str, "zone": str, "keepalived": bool,
                   "stats-socket": str, **{f"listen-{name}": str for name in OTHER_KINDS}}, check=check_mode,
         details=[("--mode balance", "send each new connection to the node with the fewest connections (default)"),
                  ("--mode warren", "send all connections to one node (the preferred leader, if any), and keep the other nodes on standby"),
                  ("--listen <host:port>", "address for AMQP clients (default: *:5672, or *:5671 if the nodes accept only TLS)"),
                  ("--listen-http <host:port>", "address for the management page and HTTP API (default: none)"),
                  ("--listen-stomp <host:port>", "address for STOMP clients (default: none)"),
                  ("--listen-web-stomp <host:port>", "address for Web STOMP clients (default: none)"),
                  ("--listen-web-amqp <host:port>", "address for AMQP 1.0 clients over WebSocket (default: none)"),
                  ("--listen-mqtt <host:port>", "address for MQTT clients (default: none)"),
                  ("--listen-web-mqtt <host:port>", "address for MQTT clients over WebSocket (default: none)"),
                  ("--listen-kafka <host:port>", "address for Kafka clients, which the nodes have to advertise (default: none)"),
                  ("--zone <zone>", "use the nodes of this zone, and those of other zones only as backups"),
                  ("--keepalived", "prepare HAProxy for a floating address; see docs/operate/deploy.md"),
                  ("--stats-socket <path>", "open HAProxy's runtime API at this path, with the level admin (default: none)"),
                  ("--other-site <hosts>", "the nodes of the other site of a primary and standby pair, separated by commas, each as "
                                           "[NAME=]HOST[:AMQP_PORT:HTTP_PORT] (default ports: those of this site)")],
         examples=[("haproxy-config > haproxy.cfg && haproxy -c -f haproxy.cfg",
                    "write the configuration and validate it; ha/haproxy/README.md explains each line"),
                   ("haproxy-config --mode warren --listen 10.0.0.9:5672", "use active/standby mode, and listen on one address only"),
                   ("haproxy-config --other-site 10.1.0.1,10.1.0.2,10.1.0.3", "send clients to whichever site is the primary")])
def haproxy_config(call):
    amqp, http, nodes = ports_of(call)
    words = [str(HA / "haproxy" / "generate"), "--mode", call.option("mode", "balance"),
             "--listen", call.option("listen", f"*:{AMQP_KINDS[amqp]}"), *(["--check-tls"] if http == "https" else [])]
    if call.option("listen-http"):
        words += ["--listen-http", call.option("listen-http")]
    weights = {member["name"].rpartition("@")[2]: member.get("leader_weight", 0) for member in members_of(call) or []}
    others = {name: common_to(nodes, kinds, f"listener for --listen-{name}") for name, kinds in OTHER_KINDS.items()
              if call.option(f"listen-{name}")}
    words += [f"--listen-{name}={call.option(f'listen-{name}')}" for name in others]
    for node, ports in sorted(nodes.items(), key=lambda item: (-weights.get(item[0], 0), item[0])):
        words += ["--node", f"{node}={ports['host']}:{ports[amqp]}:{ports[http]}"]
        words += [f"--{name}-port={ports[kind]}" for name, kind in others.items()]
    if call.option("zone") is not None:
        words += [f"--backup={node}" for node in nodes_outside(call, call.option("zone").strip())]
    if call.option("keepalived"):
        words.append("--keepalived")
    if call.option("stats-socket"):
        words.append(f"--stats-socket={call.option('stats-socket')}")
    usual = nodes[min(nodes)]
    for number, entry in enumerate(filter(None, map(str.strip, call.option("other-site", "").split(","))), 1):
        name, _, address = entry.rpartition("=")
        ports = "" if ":" in address.rpartition("]")[2] else f":{usual[amqp]}:{usual[http]}"
        words += ["--standby-node", f"{name or f'other-site-{number}'}={address}{ports}"]
        words += [f"--{name}-port={usual[kind]}" for name, kind in others.items()]
    done = subprocess.run(words, capture_output=True, text=True, check=False)
    if done.returncode:
        raise Failure(done.stderr.strip() or done.stdout.strip())
    sys.stderr.write(done.stderr)
    return Message(done.stdout.rstrip("\n"))


def nodes_outside(call: Call, zone: str) -> list[str]:
    """Returns the short names of the servers in other zones. Fails if the zone itself has no server."""
    zones = {member["name"].rpartition("@")[2]: member.get("zone") for member in members_of(call) or [] if not member.get("witness")}
    known = sorted(set(filter(None, zones.values())))
    if zone not in known:
        advice = f"the zones with such nodes are {', '.join(known)}" if known else "set node.zone on each node"
        raise Failure(f"no node that serves clients is in the zone '{zone}'; {advice}", DATA)
    return [name for name in zones if zones[name] != zone]


def ports_of(call):
    """(protocol of clients, protocol of checks, {short name of a node: its host and ports}): plain ones where all nodes have them,
    else those with TLS. Only nodes that are up tell of their listeners."""
    up = [node["name"] for node in facts.running_nodes(call)]
    witnesses = [member["name"] for member in members_of(call) or [] if member.get("witness")]
    missing = [node["name"] for node in call.api.get("/api/nodes") if node["name"] not in up + witnesses]
    if missing:
        raise Failure(f"cannot read the listeners of {', '.join(missing)}: not running. Start all nodes and try again")
    hosts = {member["name"]: member["address"].rpartition(":")[0] for member in members_of(call) or []}
    found = {}
    for listener in call.api.get("/api/overview")["listeners"]:
        if listener["protocol"] not in sum(OTHER_KINDS.values(), (*AMQP_KINDS, *HTTP_KINDS)) or listener["node"] in witnesses:
            continue
        short = listener["node"].rpartition("@")[2] or listener["node"]
        address = listener["ip_address"]
        if address in WILDCARDS:
            address = hosts.get(listener["node"]) or call.api.host
        found.setdefault(short, {"host": address}).setdefault(listener["protocol"], listener["port"])
    return common_to(found, AMQP_KINDS, "AMQP port"), common_to(found, HTTP_KINDS, "management port for the health checks"), found


def common_to(nodes, kinds, what):
    """The first of these protocols that every node has."""
    for kind in kinds:
        if all(kind in ports for ports in nodes.values()):
            return kind
    raise Failure(f"all nodes need the same kind of {what} ({' or '.join(kinds)}); their listeners are {nodes}", CONFIGURATION)


# --- drills ---

@command("drill", "[run] <options of ha/drill>",
         "Injects a failure under test traffic, and reports lost, duplicated and reordered messages and the recovery time",
         "Operations", OWN, words=(0, None), raw=True,
         details=[("--help", "list all faults and options")],
         examples=[("drill --fault kill-leader --rounds 5", "run on a temporary cluster that the drill starts and removes"),
                   ("drill --fault rolling-restart --dir .cluster", "run on the cluster that ha/cluster started"),
                   ("drill --url http://mq1:15672 --haproxy /run/haproxy/admin.sock --html drill.html",
                    "run on a remote cluster, and write an HTML report"),
                   ("drill --plan monthly.json --json december.json --compare november.json",
                    "run the faults in a plan file, and compare the result with an earlier report")])
def drill(call):
    words = call.words[1:] if call.words[:1] == ["run"] else call.words
    os.execv(HA / "drill", [str(HA / "drill"), *words])


# --- upgrades ---

def restart_order(members, leader):
    """The leader of the meta group comes last, so that the group changes its leader as rarely as possible."""
    return sorted(members, key=lambda member: (member["id"] == leader, member["id"]))


def upgrade_obstacles(call: Call, members: list[dict[str, typing.Any]]) -> typing.Iterator[str]:
    """Yields why these members must not get this version one at a time. A node that is upgraded already can still go back."""
    if not any(map(is_old, members)):
        return
    cluster = call.api.get("/api/cluster/members")
    if len(cluster["members"]) > 1 and 0 < cluster["level"] < LEVEL_OF_VERSION_1_2:
        yield (f"the cluster is at feature level {cluster['level']}, but a rolling upgrade needs level {LEVEL_OF_VERSION_1_2}. Upgrade all "
               "nodes and any standby to 1.2.0 first, with the warrenctl of 1.2.0, or upgrade with all nodes stopped; see "
               "docs/operate/upgrade.md")
    if has_bridge(call):
        yield FINISH_BRIDGE


@command("upgrade", "<check | plan>", "Lists the objects that an upgrade from 1.2 affects, or the steps of a rolling upgrade",
         "Upgrade", OWN, words=(1, 1), check=lambda call: check_plan(call),
         examples=[("upgrade check", "name each affected object with its step, and exit with 65 if there are any"),
                   ("upgrade plan", "exits with 69 if a problem blocks the upgrade, such as a stopped node or an alarm")])
def upgrade(call):
    members = members_of(call) or []
    if call.words[0] == "check":
        if not members:
            raise Failure(MEMBERS_UNKNOWN)
        if obstacles := list(upgrade_obstacles(call, members)):
            raise Failure("\n".join(obstacles))
        return check_upgrade(call, members)
    against = [*objections(call, members), *upgrade_obstacles(call, members)]
    leader = call.api.get("/api/cluster/members").get("leader")
    order = restart_order(members, leader)
    lines = ["Before the upgrade:", "  warrenctl upgrade check",
             "  warrenctl backup FOLDER, with the running version's tools; after the last node, only a restore can undo the upgrade",
             "  read docs/operate/upgrade.md of the new version; run mixed versions only for the duration of the upgrade"]
    if (call.api.find("/api/standby") or {}).get("role") == "primary":
        lines += ["  upgrade all nodes of the standby first; this site is the primary"]
    lines += ["", "warrenctl rolling --run COMMAND performs these steps:", ""]
    for number, member in enumerate(order, 1):
        last = " (leader of the meta group, so it is upgraded last)" if member["id"] == leader and len(order) > 1 else ""
        lines += [f"{number}. {member['name']}{last}:",
                  f"  rabbitmq-upgrade -n {member['name']} await_online_quorum_plus_one -t 300",
                  f"  rabbitmq-upgrade -n {member['name']} drain",
                  "  on that server: install the package, then run systemctl restart warren",
                  f"  rabbitmq-upgrade -n {member['name']} revive",
                  f"  rabbitmqctl -n {member['name']} await_startup -t 300",
                  f"  warrenctl -n {member['name']} await_settled -t 3600", ""]
    lines += ["After the upgrade:", "  rabbitmq-upgrade post_upgrade"]
    if against:
        raise Failure("\n".join(lines + ["", "These problems block a rolling upgrade:", *(f"  {reason}" for reason in against)]))
    return Message("\n".join(lines))


def check_plan(call):
    if call.words[0] not in ("check", "plan"):
        raise BadUsage(f"unknown subcommand '{call.words[0]}'; use check or plan", USAGE)


def objections(call, members):
    """What stands against stopping nodes one after the other."""
    for member in members:
        if not member["running"]:
            yield f"{member['name']} is down: start it, or remove it with forget_cluster_node"
        elif member["state"] != "member":
            yield f"{member['name']} is in state '{member['state']}'"
    if 1 < len(members) < 3:
        yield "the cluster has two nodes: it loses its quorum while either node is stopped"
    elif len(members) == 1:
        yield "the cluster has one node: it is unavailable while that node restarts"
    has_witness = any(member.get("witness") for member in members)
    needed = 2 if has_witness and call.api.get("/api/cluster/zones")["allow_degraded"] else 3
    for group in call.api.get("/api/cluster/groups"):
        if not group["leader"]:
            yield f"Raft group {group['group']} has no leader"
        elif len(members) > 2 and len(group["placement"]) < needed:
            yield f"Raft group {group['group']} has only {len(group['placement'])} of the {needed} replicas that a rolling restart needs"
    for node in facts.running_nodes(call):
        for resource in facts.alarms_of(node):
            yield f"{node['name']} has a {resource} alarm"
