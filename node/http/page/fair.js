// The keys with the largest backlogs in a queue with fair-key: the API's "fair_keys".
import {bytes, count, h} from "./dom.js";
import {table} from "./table.js";

const NOTES = {no_key: "without the header", earlier: "queued before fair-key was set", shared: " and other keys"};

const keyCell = row => h("span", {}, row.key ?? "", NOTES[row.kind] ? h("em", {}, NOTES[row.kind]) : "");

/** A section of the queue's page; empty if the queue has no fair-key, or if the user may not read it. */
export function fairKeys(keys) {
    if (!keys) return "";
    const priority = keys.largest.some(row => row.priority) ? [{title: "Priority", number: true, cell: row => count(row.priority)}] : [];
    return [
        h("h2", {}, "Largest backlogs by key"),
        keys.count > keys.largest.length ? h("p", {}, `The largest ${keys.largest.length} of ${count(keys.count)}.`) : "",
        table(
            keys.largest,
            [
                {title: "Key", wide: true, cell: keyCell},
                ...priority,
                {title: "Ready", number: true, cell: row => count(row.messages_ready)},
                {title: "Unacked", number: true, cell: row => count(row.messages_unacknowledged)},
                {title: "Ready size", number: true, cell: row => bytes(row.message_bytes_ready)},
            ],
            undefined,
            "No key has messages.",
        ),
    ];
}
