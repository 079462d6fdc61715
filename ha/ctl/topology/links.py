"""Shovels and federation links: what they do, restart, delete."""

from ..cli.formatters import Report, Rows
from ..cli.outcome import Failure, Refused
from ..cli.values import term
from ..client.api import path_of
from ..client.doubts import warn_if_stale, warn_of_missing_links
from ..commands import CTL, DIAGNOSTICS, command

BOTH = (CTL, DIAGNOSTICS)
SHOVEL_COLUMNS = ("destination", "destination_protocol", "destination_queue", "last_changed", "name", "source",
                  "source_protocol", "source_queue", "state", "termination_reason", "type", "vhost", "lag_messages",
                  "lag_seconds", "undeliverable", "parked")
LINK_KEYS = ("error", "exchange", "id", "last_changed", "local_connection", "queue", "status", "type", "upstream",
             "upstream_exchange", "upstream_queue", "uri", "vhost", "lag_messages", "lag_seconds", "undeliverable", "parked")
DOWNSTREAM_KEYS = ("downstream", "exchange", "vhost", "status", "messages", "queue", "node")
CLEANUP_KEYS = ("vhost", "name", "upstream", "uri", "queue", "messages", "reason")
# Where the API has what the column shows.
SHOVEL_FIELDS = {"destination": "dest_uri", "source": "src_uri", "destination_protocol": "dest_protocol",
                 "source_protocol": "src_protocol", "destination_queue": "dest_queue", "source_queue": "src_queue",
                 "last_changed": "timestamp", "termination_reason": "reason"}


def shovel_row(shovel):
    found = {column: shovel.get(column, shovel.get(SHOVEL_FIELDS.get(column, column))) for column in SHOVEL_COLUMNS}
    return {column: "" if value is None else value for column, value in found.items()}


@command("shovel_status", "[--no-table-headers]", "Displays the status of all shovels in the cluster", "Shovel", BOTH,
         banner=lambda call: f"Shovel status on node {call.node_or_url()}",
         examples=[("shovel_status", "list each shovel with its state and, if it has terminated, the reason")])
def shovel_status(call):
    warn_of_missing_links(call, "shovel")
    return Rows(SHOVEL_COLUMNS, [shovel_row(shovel) for shovel in call.api.get("/api/shovels")], listing=True)


def not_found(call):
    return Failure(f"Shovel with the given name was not found on the target node '{call.node_or_url()}' and / or "
                   f"virtual host "
                   f"'{call.vhost}'")


def on_shovel(call, *more):
    try:
        call.api.delete(path_of("shovels", "vhost", call.vhost, call.words[0], *more))
    except Refused as refused:
        if refused.status == 404 and call.api.find("/api/shovels") is not None:
            raise not_found(call) from None
        raise


@command("restart_shovel", "[--vhost <vhost>] <name>", "Restarts a dynamic Shovel", "Shovel", words=(1, 1),
         banner=lambda call: (f"Restarting dynamic Shovel {call.words[0]} in virtual host {call.vhost} on node "
                              f"{call.node_or_url()}"))
def restart_shovel(call):
    on_shovel(call, "restart")


@command("delete_shovel", "[--vhost <vhost>] <name>", "Deletes a Shovel", "Shovel", words=(1, 1),
         switches={"force": bool},
         banner=lambda call: f"Deleting shovel {call.words[0]} in vhost {call.vhost}")
def delete_shovel(call):
    on_shovel(call)


def downstreams(call):
    warn_if_stale(call)
    found = call.api.get(path_of("federation-downstreams"))
    return Rows(DOWNSTREAM_KEYS, [one for one in found if one["status"] != "running" or not call.option("only-down")],
                listing=True)


@command("federation_status", "[--only-down] [--downstreams]", "Displays federation link status", "Federation", BOTH,
         switches={"only-down": bool, "downstreams": bool},
         banner=lambda call: ("Listing federation links which are down on node " if call.option("only-down") else
                              "Listing federation links on node ") + f"{call.node_or_url()}...",
         details=[("--only-down", "only display links that failed or are not currently connected"),
                  ("--downstreams", "list the downstream clusters that federate exchanges from this cluster, with the backlog of each")])
def federation_status(call):
    if call.option("downstreams"):
        return downstreams(call)
    warn_of_missing_links(call, "exchange", "queue", "policy")
    path = path_of("federation-links", "state", "down") if call.option("only-down") else path_of("federation-links")
    try:
        found = call.api.get(path)
    except Refused as refused:
        if refused.status != 404 or not call.option("only-down"):
            raise
        found = [link for link in call.api.get(path_of("federation-links")) if link.get("status") != "running"]
    links = [{key: link.get(key) if key != "last_changed" else link.get("timestamp", link.get(key))
              for key in LINK_KEYS}
             for link in found]
    links = [{key: value if value is not None else "" for key, value in link.items()} for link in links]
    if call.formatter in (None, "table"):
        return Report("[" + ",\n ".join(term(link) for link in links) + "]", links)
    return Rows(LINK_KEYS, links, listing=True)


@command("start_links", "", "Starts the static shovels of a new cluster, and the links of a restored one", "Federation")
def start_links(call):
    state = call.api.get("/api/restore")
    if state["role"] in ("restoring", "restored"):
        raise Failure("the cluster is being restored; finish with 'warrenctl restore resume --links'")
    if not state["links_held"] and not state.get("static_shovels_held"):
        return Report("No links were waiting.", {"result": "ok"})
    call.api.call("POST", "/api/restore/resume", {"links": True})
    return Report("The links are starting.", {"result": "ok"})


@command("list_link_cleanups", "[--no-table-headers]",
         "Lists the queues that ended or changed links have left at their sources, and why they remain", "Federation", BOTH)
def list_link_cleanups(call):
    warn_if_stale(call)
    rows = [{key: "" if one.get(key) is None else one[key] for key in CLEANUP_KEYS}
            for one in call.api.get("/api/link-cleanups")]
    return Rows(CLEANUP_KEYS, rows, listing=True)


@command("restart_federation_link", "<link_id>", "Restarts a running federation link", "Federation", words=(1, 1),
         banner=lambda call: f"Restarting federation link {call.words[0]} on node {call.node_or_url()}")
def restart_federation_link(call):
    wanted = [link for link in call.api.get("/api/federation-links") if link.get("id") == call.words[0]]
    if not wanted:
        raise Failure("Link with the given ID was not found")
    for link in wanted:
        call.api.delete(path_of("federation-links", "vhost", link["vhost"], link["id"], link["node"], "restart"))
