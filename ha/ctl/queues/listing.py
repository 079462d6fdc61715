"""What is in the broker: queues, exchanges, bindings, connections, channels, consumers."""

from ..cli import columns
from ..cli.formatters import Rows
from ..cli.outcome import BadUsage
from ..client.api import path_of
from ..client.listings import items
from ..commands import CTL, DIAGNOSTICS, command

SECTION = "Monitoring, observability and health checks"
BOTH = (CTL, DIAGNOSTICS)
CONSUMER_DEFAULT = ("queue_name", "channel_pid", "consumer_tag", "ack_required", "prefetch_count", "active",
                    "arguments")
CONSUMER_ORDER = CONSUMER_DEFAULT[:6] + ("activity_status", "arguments", "exclusive")
BINDING_DEFAULT = ("source_name", "source_kind", "destination_name", "destination_kind", "routing_key", "arguments")


def check_columns(call, known):
    """The columns that the words name, also with commas between them."""
    named = [name for word in call.words for name in word.replace(",", " ").split()]
    unknown = [name for name in named if name not in known]
    if unknown:
        raise BadUsage(f"Info key(s) {','.join(unknown)} are not supported")
    return list(dict.fromkeys(named))


def listing(name, about, usage, table, default, path, banner, in_vhost=True, order=None, select=None, switches=None,
            details=(), examples=()):
    """A command that lists a kind of thing. `order`: columns stand in this order whatever the words say."""
    def run(call):
        asked = check_columns(call, table) or list(default)
        shown = [column for column in order if column in asked] if order else asked
        where = path_of(path, call.vhost) if in_vhost else path_of(path)
        found = items(call, where, columns.fields_of(table, shown) + list(select.fields if select else ()))
        return Rows(shown, (columns.row_of(table, shown, row) for row in found if select is None or select(call, row)), listing=True)

    usage += "[--no-table-headers] [<column> ...] [--timeout <timeout>]"
    usage = f"[--vhost <vhost>] {usage}" if in_vhost else usage
    about_columns = ("<column>", "must be one of " + ", ".join(sorted(table)))
    return command(name, usage, about, SECTION, BOTH, words=(0, None), banner=banner, switches=switches,
                   check=lambda call: check_columns(call, table), details=[about_columns, *details],
                   examples=examples)(run)


@columns.reads("leader", "node", "state")
def queue_is_wanted(call, queue):
    if call.option("local") and (queue.get("leader") or queue.get("node")) != call.node:
        return False
    down = queue.get("state") in ("down", "stopped", "minority")
    if call.option("online") != call.option("offline"):
        return down if call.option("offline") else not down
    return True


def queues_banner(call):
    return f"Timeout: {float(call.timeout)} seconds ...\nListing queues for vhost {call.vhost} ..."


listing("list_queues", "Lists queues and their properties", "[--online] [--offline] [--local] ", columns.QUEUE,
        ("name", "messages"), "queues", queues_banner, select=queue_is_wanted,
        switches={"online": bool, "offline": bool, "local": bool},
        details=[("--online", "list only queues that have a leader"),
                 ("--offline", "list only queues that have no leader"),
                 ("--local", "list only queues whose leader is on the target node")],
        examples=[("list_queues name messages consumers", "show the backlog and the number of consumers of each queue"),
                  ("list_queues -p shop name leader members online",
                   "show each queue's leader, its replicas, and the replicas that are online"),
                  ("list_queues name messages_discarded discarded_by_reason", "show which queues have discarded messages, and why"),
                  ("list_queues -q --formatter json name arguments", "print JSON for a script")])
listing("list_exchanges", "Lists exchanges", "", columns.EXCHANGE, ("name", "type"), "exchanges",
        lambda call: f"Listing exchanges for vhost {call.vhost} ...")
listing("list_bindings", "Lists all bindings on a vhost", "", columns.BINDING, BINDING_DEFAULT, "bindings",
        lambda call: f"Listing bindings for vhost {call.vhost}...", order=BINDING_DEFAULT)
listing("list_connections", "Lists the client connections of all nodes", "", columns.CONNECTION,
        ("user", "peer_host", "peer_port", "state"), "connections", lambda call: "Listing connections ...",
        in_vhost=False,
        examples=[("list_connections pid user peer_host client_properties",
                   "include the pid column, which close_connection takes as its argument")])
listing("list_channels", "Lists the channels of all nodes", "", columns.CHANNEL,
        ("pid", "user", "consumer_count", "messages_unacknowledged"), "channels", lambda call: "Listing channels ...",
        in_vhost=False)
listing("list_consumers", "Lists all consumers for a vhost", "", columns.CONSUMER, CONSUMER_DEFAULT, "consumers",
        lambda call: f"Listing consumers in vhost {call.vhost} ...", order=CONSUMER_ORDER)


listing("list_half_messages", "Lists half messages that have not been committed or rolled back", "", columns.HALF_MESSAGE,
        ("id", "user", "exchange", "routing_key", "age_ms", "check_queue", "asked", "checks", "next_ms"), "half-messages",
        lambda call: f"Listing half messages for vhost {call.vhost} ...",
        details=[("age_ms, next_ms", "age of the message; time until its next status check or, after the last check, until it "
                                     "expires (both in milliseconds)")])


@command("list_unresponsive_queues", "[--local] [--queue-timeout <milliseconds>] [<column> ...]",
         "Lists queues that are unavailable because they have no leader", SECTION, BOTH, words=(0, None),
         switches={"local": bool, "all": bool, "queue-timeout": int},
         check=lambda call: check_columns(call, columns.QUEUE),
         banner=lambda call: f"Listing unresponsive queues for vhost {call.vhost} ...")
def list_unresponsive_queues(call):
    """A queue answers when its group has a leader."""
    shown = check_columns(call, columns.QUEUE) or ["name"]
    silent = [queue for queue in items(call, path_of("queues", call.vhost), columns.fields_of(columns.QUEUE, [*shown, "state"]))
              if queue.get("state") in ("down", "stopped", "minority")]
    return Rows(shown, [columns.row_of(columns.QUEUE, shown, queue) for queue in silent], listing=True)
