// The audit trail: who changed what, on all nodes.
import {tryGet} from "./api.js";
import {h, plain, when} from "./dom.js";
import {table} from "./table.js";

const SHOWN_MAX = 200;

function details(entry) {
    const rest = Object.entries(entry.object).filter(([key]) => key !== "vhost" && key !== "name");
    const fields = rest.map(([key, value]) => `${key}: ${plain(value)}`);
    return [...(entry.result === "unknown" ? ["result: unknown"] : []), ...fields].join(", ");
}

const COLUMNS = [
    {title: "Time", cell: entry => when(entry.at)},
    {title: "User", name: true, cell: entry => entry.user},
    {title: "Source", cell: entry => [entry.source, entry.protocol].filter(Boolean).join(", ")},
    {title: "Action", cell: entry => entry.action},
    {title: "Virtual host", name: true, cell: entry => entry.object.vhost ?? ""},
    {title: "Name", name: true, cell: entry => entry.object.name ?? ""},
    {title: "Details", name: true, cell: details},
    {title: "Node", cell: entry => entry.node},
];

export async function audit() {
    const entries = await tryGet("cluster/audit", null);
    if (!entries) return [h("h1", {}, "Audit trail"), h("p", {className: "quiet"}, "Only administrators can see the audit trail.")];
    return [
        h("h1", {}, "Audit trail"),
        h("p", {className: "quiet"}, `The latest ${SHOWN_MAX} entries that running nodes have in memory. See their logs for more.`),
        table(entries.slice(-SHOWN_MAX).reverse(), COLUMNS, undefined, "No audit entries since the nodes started."),
    ];
}
