"""Zones: whether the cluster survives the loss of one, draining one, and where the leaders should be."""

import json
import time
from typing import Any

from ..cli.call import Call
from ..cli.formatters import Message, Report
from ..cli.outcome import DATA, BadUsage, Failure
from ..client import node_names
from ..client.api import path_of
from ..commands import OWN, command
from ..node.service import FORCE, POLL_INTERVAL, SETTLE, wait_until_it_leads_nothing
from .cluster import members_of
from .upgrade import DRAIN_TIMEOUT
from .zones_text import preference_lines, zone_lines

PARAMETER = "/api/global-parameters/preferred_leaders"


def zones_of(call: Call) -> dict[str, Any]:
    return dict(call.api.get("/api/cluster/zones"))


def spelled_as_in(names: list[str], wanted: str) -> str:
    """Corrects the case of `wanted` if that is unambiguous."""
    similar = [name for name in names if name.casefold() == wanted.casefold()]
    return similar[0] if len(similar) == 1 else wanted


def named_zone(call: Call) -> dict[str, Any]:
    zones: dict[str, dict[str, Any]] = {zone["name"]: zone for zone in zones_of(call)["zones"]}
    name = spelled_as_in(list(zones), call.words[0].strip())
    if name not in zones:
        hint = f"the zones are {', '.join(zones)}" if zones else "set node.zone on each node"
        raise Failure(f"no node is in zone '{name}'; {hint}", DATA)
    return zones[name]


def run_check(call: Call, *zone: str) -> tuple[dict[str, Any], str]:
    """Returns the health check's reply and its description."""
    path = path_of("health", "checks", "zone-loss", *zone)
    status, body = call.api.exchange("GET", path)
    # For any other reply, such as a proxy's error page, get() raises the usual error.
    reply = json.loads(body) if status in (200, 503) and b'"status"' in body else call.api.get(path)
    return reply, "\n".join(zone_lines(reply)) if reply.get("zones") else reply["reason"].capitalize()


@command("check_zone_loss", "[<zone>]", "Health check that exits with a non-zero code if the loss of a zone would stop any Raft group",
         "Monitoring, observability and health checks", OWN, words=(0, 1),
         banner=lambda call: "Checking whether the cluster survives the loss of a zone ...",
         examples=[("check_zone_loss", "check every zone, and name the Raft groups and queues that would stop"),
                   ("check_zone_loss east", "check whether all nodes of one zone can be stopped now")])
def check_zone_loss(call: Call) -> Report:
    reply, text = run_check(call, named_zone(call)["name"]) if call.words else run_check(call)
    if reply.pop("status") != "ok":
        raise Failure(text, bare=True, data={"result": "error", **reply})
    return Report(text, {"result": "ok", **reply})


# --- draining ---

def servers_of(call: Call) -> list[dict[str, Any]]:
    """Returns the members that can lead and serve clients, which a witness cannot."""
    return [member for member in members_of(call) if not member.get("witness")]


def require_dispensable(call: Call, zone: dict[str, Any]) -> None:
    """Fails unless the zone can be stopped. Replicas that are catching up get a moment to do so."""
    advice = "Nothing was done. Use --force to drain the zone anyway"
    if not any(one["running"] and one["state"] == "member" and one["name"] not in zone["nodes"] for one in servers_of(call)):
        raise Failure(f"no node outside zone {zone['name']} is in service, so none would serve clients.\n{advice}")
    deadline = time.monotonic() + SETTLE
    while True:
        reply, text = run_check(call, zone["name"])
        if reply["status"] == "ok":
            return
        if time.monotonic() >= deadline:
            raise Failure(f"{text}\n{advice}")
        time.sleep(POLL_INTERVAL)


def change_zone(call: Call, zone: dict[str, Any], action: str) -> list[dict[str, Any]]:
    """Drains or revives the zone's servers, including those that are down, and returns them."""
    servers = [one for one in servers_of(call) if one["name"] in zone["nodes"] and one["state"] != "leaving"]
    for server in servers:
        call.api.post(path_of("cluster", "members", server["id"], action))
    return servers


def names_of(members: list[dict[str, Any]]) -> str:
    return ", ".join(member["name"] for member in members) or "(none)"


@command("drain_zone", "[--force] <zone>", "Puts all nodes of a zone in maintenance mode, and waits until their leaders have moved",
         "Upgrade", OWN, words=(1, 1), switches=FORCE, default_timeout=DRAIN_TIMEOUT,
         details=[("--force", "proceed even if the cluster would not survive stopping the zone's nodes")],
         banner=lambda call: f"Putting zone {call.words[0]} into maintenance mode ...",
         examples=[("drain_zone east", "prepare the zone for maintenance; run revive_zone when the work is done")])
def drain_zone(call: Call) -> Message:
    zone = named_zone(call)
    if not call.option("force"):
        require_dispensable(call, zone)
    servers = change_zone(call, zone, "drain")
    for server in servers:
        wait_until_it_leads_nothing(call, server["id"])
    return Message(f"Drained nodes: {names_of(servers)}", "message")


@command("revive_zone", "<zone>", "Takes all nodes of a zone out of maintenance mode", "Upgrade", OWN, words=(1, 1),
         banner=lambda call: f"Putting zone {call.words[0]} back into service ...",
         examples=[("revive_zone east", "let the zone's nodes serve clients and lead queues again")])
def revive_zone(call: Call) -> Message:
    return Message(f"Revived nodes: {names_of(change_zone(call, named_zone(call), 'revive'))}", "message")


# --- preferred leaders ---

def items_of(call: Call) -> list[str]:
    return [item.strip() for word in call.words for item in word.split(",") if item.strip()]


def check_items(call: Call) -> None:
    if bool(items_of(call)) == bool(call.option("none")):
        raise BadUsage("give either a list of node names and zone:NAME items, or --none")


def resolve_items(call: Call) -> list[str]:
    """Returns the items as the cluster spells them. One that matches no server is probably a typing error."""
    nodes = [server["name"] for server in servers_of(call)]
    known = nodes + [f"zone:{zone['name']}" for zone in zones_of(call)["zones"] if set(zone["nodes"]) & set(nodes)]
    items = [spelled_as_in(known, node_names.member(item, nodes) or item) for item in items_of(call)]
    unknown = [item for item in items if item not in known]
    if unknown and not call.option("force"):
        raise Failure(f"'{unknown[0]}' matches no node that can lead. Choose from {', '.join(known)}, or use --force for a node "
                      "that will join later", DATA)
    return items


def preference_in_effect(call: Call) -> Report:
    preference = zones_of(call)["preferred_leaders"]
    return Report("Preferred leaders: " + "\n".join(preference_lines(preference) or ["None"]), {"result": "ok", **preference})


@command("set_preferred_leaders", "[--force] <node | zone:name> [...] | --none",
         "Sets the nodes or zones that should lead all Raft groups, best first", "Replication", OWN, words=(0, None),
         switches={**FORCE, "none": bool}, check=check_items, banner=lambda call: "Setting the preferred leaders ...",
         details=[("--none", "spread the leaders evenly, even if cluster.preferred_leaders is configured"),
                  ("--force", "accept nodes and zones that are not in the cluster yet")],
         examples=[("set_preferred_leaders zone:east zone:west", "lead in east, and in west while east is unavailable"),
                   ("set_preferred_leaders warren@a warren@b", "follow HAProxy's master and its first backup")])
def set_preferred_leaders(call: Call) -> Report:
    items = resolve_items(call)
    call.api.put(PARAMETER, {"value": items})
    return preference_in_effect(call)


@command("clear_preferred_leaders", "", "Undoes set_preferred_leaders, so that cluster.preferred_leaders applies again", "Replication", OWN,
         banner=lambda call: "Clearing the preferred leaders ...",
         examples=[("clear_preferred_leaders", "return to the configured list, or to evenly spread leaders if there is none")])
def clear_preferred_leaders(call: Call) -> Report:
    call.api.find_and_delete(PARAMETER)
    return preference_in_effect(call)
