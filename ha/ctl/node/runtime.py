"""What changes a running node: connections, counters."""

import time

from ..cli.columns import connection_pid
from ..cli.formatters import Message, Rows
from ..cli.outcome import Failure, Refused
from ..client.api import path_of
from ..client.listings import items, own_connections
from ..commands import CTL, DIAGNOSTICS, command

SECTION = "Operations"
CONFIGURATION = "Configuration and Environment"


def close(call, connection, reason):
    """A connection that has gone meanwhile is closed all the same."""
    try:
        call.api.delete(path_of("connections", connection["name"]), headers={"X-Reason": header_text(reason)})
    except Refused as refused:
        if refused.status != 404:
            raise


def header_text(text):
    return " ".join(text.split()).encode().decode("latin-1")


@command("close_connection", "<connection pid> <explanation>", "Instructs the broker to close a connection", SECTION,
         words=(2, 2),
         banner=lambda call: f"Closing connection {call.words[0]}, reason: {call.words[1]}...",
         details=[("<connection pid>", "the connection's pid or name, as shown by list_connections"),
                  ("<explanation>", "reason that is sent to the client with reply code 320")],
         examples=[("close_connection '<warren@node1.2871.40.0>' 'moved to another cluster'",
                    "close one connection, whichever node it is on")])
def close_connection(call):
    wanted, reason = call.words
    found = [connection for connection in items(call, "/api/connections", ("name", "node"))
             if wanted in (connection["name"], connection_pid(connection))]
    if found:
        call.omitted_nodes = ""
    elif not wanted.startswith("<") and not call.omitted_nodes:
        raise Failure(f'Error:\n{{:invalid_pid_syntax, "{wanted}"}}')
    for connection in found:
        close(call, connection, reason)


def all_banner(call):
    limit = call.option("limit", 0)
    what = f"{limit} connections" if limit else "all connections"
    where = f"to node {call.node_or_url()} (across all vhosts)" if call.option("global") else f"in vhost {call.vhost}"
    return f"Closing {what} {where}, reason: {call.words[0]}..."


@command("close_all_connections",
         "[--vhost <vhost> --limit <limit>] [-n <node> --global] [--per-connection-delay <delay>] <explanation>",
         "Closes all connections in a virtual host, or all connections of one node", SECTION,
         words=(1, 1),
         switches={"global": bool, "limit": int, "per-connection-delay": int}, banner=all_banner,
         details=[("--global", "close the target node's connections in all virtual hosts"),
                  ("--limit <number>", "close up to this many connections"),
                  ("--per-connection-delay <milliseconds>", "inject a delay between closures")],
         examples=[("close_all_connections --global -n warren@a --per-connection-delay 10 'maintenance'",
                    "close one node's connections 10 ms apart, so that its clients reconnect gradually")])
def close_all_connections(call):
    found = own_connections(call) if call.option("global") else [
        connection for connection in items(call, "/api/connections", ("name", "vhost")) if connection["vhost"] == call.vhost]
    limit = call.option("limit", 0)
    return closed(call, found[:limit] if limit > 0 else found, call.words[0])


def closed(call, connections, reason):
    for at, connection in enumerate(connections):
        if at and call.option("per-connection-delay"):
            time.sleep(call.option("per-connection-delay") / 1000)
        close(call, connection, reason)
    return Message(f"Closed {len(connections)} connections")


@command("close_all_user_connections", "<username> <explanation>",
         "Instructs the broker to close all connections of the specified user", SECTION, words=(2, 2),
         banner=lambda call: f"Closing connections of user {call.words[0]}, reason: {call.words[1]}...")
def close_all_user_connections(call):
    user, reason = call.words
    for connection in [found for found in items(call, "/api/connections", ("name", "user")) if found["user"] == user]:
        close(call, connection, reason)


@command("force_gc", "",
         "Has no effect. Warren has no garbage collector", SECTION,
         (CTL, DIAGNOSTICS), banner=lambda call: f"Node {call.node_or_url()} has no garbage collector; no action is needed")
def force_gc(call):
    call.node_or_url()


@command("list_node_auth_attempt_stats", "[--by-source]", "Lists authentication attempts on the target node",
         "Monitoring, observability and health checks", (CTL, DIAGNOSTICS), switches={"by-source": bool},
         banner=lambda call: f'Listing authentication attempts for node "{call.node_or_url()}" ...')
def list_node_auth_attempt_stats(call):
    columns = ("protocol", "auth_attempts", "auth_attempts_failed", "auth_attempts_succeeded")
    if call.option("by-source"):
        columns = ("remote_address", "username", *columns)
        return Rows(columns, call.api.get(path_of("auth", "attempts", call.node, "source")))
    return Rows(columns, call.api.get(path_of("auth", "attempts", call.node)))


@command("reset_node_auth_attempt_metrics", "", "Resets auth attempt metrics on the target node", CONFIGURATION,
         (DIAGNOSTICS,),
         banner=lambda call: f'Reset auth attempt metrics on node "{call.node_or_url()}" ...')
def reset_node_auth_attempt_metrics(call):
    call.api.delete(path_of("auth", "attempts", call.node))


@command("reset_stats_db", "[--all]", "Resets the statistics that the management API shows", SECTION, (CTL,),
         switches={"all": bool},
         banner=lambda call: ("Resetting statistics database in all nodes" if call.option("all") else
                              f"Resetting statistics database on node {call.node_or_url()}"))
def reset_stats_db(call):
    call.api.delete(path_of("reset") if call.option("all") else path_of("reset", call.node))
