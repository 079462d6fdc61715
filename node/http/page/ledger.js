// What became of the messages of a queue or of the cluster: the API's "ledger". It is absent below feature level 5.
import {card, count, h} from "./dom.js";
import {table} from "./table.js";

const MEANINGS = {
    acked : "Acknowledged by a consumer",
    moved : "Moved to another queue",
    dead_lettered : "Dead-lettered to at least one queue",
    forwarded : "Delayed messages, half messages and copies that reached their queues",
    superseded : "Retained messages, wills, and copies for a history or a replay that are no longer kept",
    cancelled : "Delayed messages that a publisher or an operator cancelled",
    replaced : "Delayed messages that a later one with the same key replaced",
    rejected : "Rejected by a consumer, with no dead-letter exchange",
    expired : "TTL expired, with no dead-letter exchange",
    length_limit : "Dropped because the queue reached its length limit",
    delivery_limit : "Exceeded the delivery limit, with no dead-letter exchange",
    purged : "Purged",
    queue_deleted : "Deleted with their queue, or in transit to a deleted queue",
    duplicate : "Confirmed to the publisher but dropped as duplicates",
    retention : "Deleted by the stream's retention limits",
    unroutable : "Dead letters, delayed messages and half messages that matched no queue",
    cycle : "Dropped to end a dead-letter cycle",
    rolled_back : "Half messages that were rolled back, or never committed",
    exchange_deleted : "Messages outside queues whose exchange or virtual host was deleted",
    damaged : "Discarded by an operator because no replica had a good copy",
};

export const discardedCard = ledger => (ledger ? card("discarded", count(ledger.discarded)) : "");

/** The balance, and a table of the reasons for which messages have left; discards come first. */
export function removals(ledger) {
    if (!ledger) return "";
    const rows = Object.entries(ledger.removed_by_reason)
        .map(([reason, messages]) => ({reason, messages, discarded: reason in ledger.discarded_by_reason}))
        .sort((a, b) => b.discarded - a.discarded || b.messages - a.messages);
    const balance = `${count(ledger.accepted)} accepted = ${count(ledger.stored)} stored + ${count(ledger.removed)} removed`;
    return [
        h("h2", {}, "Removed messages"),
        h("p", {}, `${balance}, of which ${count(ledger.discarded)} discarded.`),
        table(
            rows,
            [
                {title: "Reason", cell: row => row.reason},
                {title: "Messages", number: true, cell: row => count(row.messages)},
                {title: "Outcome", cell: row => (row.discarded ? h("span", {className: "warn"}, "discarded") : "consumed or forwarded")},
                {title: "Meaning", wide: true, cell: row => MEANINGS[row.reason] ?? ""},
            ],
            undefined,
            "No messages have been removed.",
        ),
    ];
}
