"""The cluster's totals of accepted, stored and removed messages."""

from .call import Call
from .commands import OWN, command
from .formatters import Rows
from .listing import SECTION
from .outcome import UNAVAILABLE, Failure

TOTALS = ("accepted", "stored", "removed", "discarded")


@command("message_totals", "[--no-table-headers]", "Shows how many messages the cluster has accepted, and why they have left",
         SECTION, OWN, banner=lambda call: "Listing message totals of the cluster ...",
         details=[("total", "accepted = stored + removed; discarded messages are among the removed ones"),
                  ("passed_on", "removed because a consumer acknowledged them or another queue has them"),
                  ("discarded", "removed for any other reason; reasons without messages are left out"),
                  ("not_accepted", "publishes that matched no queue, counted since each node started")],
         examples=[("message_totals", "all virtual hosts, including queues that have been deleted"),
                   ("list_queues name messages_discarded discarded_by_reason", "the same for each queue")])
def message_totals(call: Call) -> Rows:
    overview = call.api.get("/api/overview")
    ledger = overview.get("ledger")
    if ledger is None:
        raise Failure("message totals require feature level 5 and management statistics; upgrade all nodes first, "
                      "and check that management.disable_stats is off", UNAVAILABLE)
    rows = [("total", name, ledger[name]) for name in TOTALS]
    rows += [("discarded" if reason in ledger["discarded_by_reason"] else "passed_on", reason, messages)
             for reason, messages in ledger["removed_by_reason"].items()]
    rows += [("not_accepted", name, overview.get("message_stats", {}).get(name, 0)) for name in ("drop_unroutable", "return_unroutable")]
    columns = ("kind", "name", "messages")
    return Rows(columns, [dict(zip(columns, row)) for row in rows], listing=True)
