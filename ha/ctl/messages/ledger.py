"""The cluster's totals of accepted, stored and removed messages."""

from ..cli.call import Call
from ..cli.formatters import Rows
from ..cli.outcome import UNAVAILABLE, Failure
from ..commands import OWN, command
from ..queues.listing import SECTION

TOTALS = ("accepted", "stored", "removed", "discarded")


@command("message_totals", "[--no-table-headers]", "Shows how many messages the cluster has accepted, stored and removed, by reason",
         SECTION, OWN, banner=lambda call: "Listing message totals of the cluster ...",
         details=[("total", "accepted = stored + removed; removed includes discarded messages"),
                  ("passed_on", "messages that a consumer acknowledged, or that were passed to another queue"),
                  ("discarded", "messages removed for any other reason; reasons with a count of 0 are omitted"),
                  ("not_accepted", "unroutable messages, counted since each node started")],
         examples=[("message_totals", "show the totals of all virtual hosts, including deleted queues"),
                   ("list_queues name messages_discarded discarded_by_reason", "show the discarded messages of each queue")])
def message_totals(call: Call) -> Rows:
    overview = call.api.get("/api/overview")
    ledger = overview.get("ledger")
    if ledger is None:
        raise Failure("message totals require management statistics; check that management.disable_stats is off", UNAVAILABLE)
    rows = [("total", name, ledger[name]) for name in TOTALS]
    rows += [("discarded" if reason in ledger["discarded_by_reason"] else "passed_on", reason, messages)
             for reason, messages in ledger["removed_by_reason"].items()]
    rows += [("not_accepted", name, overview.get("message_stats", {}).get(name, 0)) for name in ("drop_unroutable", "return_unroutable")]
    columns = ("kind", "name", "messages")
    return Rows(columns, [dict(zip(columns, row)) for row in rows], listing=True)
