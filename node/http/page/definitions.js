// Export and import of definitions. Both pass the file's text through unchanged, so that no number is rounded.
import {ask, button, counted, someOf} from "./actions.js";
import {call} from "./api.js";
import {count, h, put} from "./dom.js";
import {saveFile} from "./download.js";
import {form} from "./forms.js";
import {formatJson, parseJson} from "./json.js";
import {indentJson} from "./payload.js";
import {table} from "./table.js";

// The members that name an entry of each section, apart from its vhost.
const SECTIONS = {
    users: ["name"],
    vhosts: ["name"],
    permissions: ["user"],
    topic_permissions: ["user", "exchange"],
    global_parameters: ["name"],
    parameters: ["component", "name"],
    policies: ["name"],
    queues: ["name"],
    exchanges: ["name"],
    bindings: ["source", "destination_type", "destination", "routing_key", "arguments"],
};
const NEVER_REPLACED = ["queues", "exchanges", "bindings"];

export function exportForm() {
    return form("Export definitions", [], "Download definitions", async () => {
        const text = await call("GET", "definitions", undefined, {}, raw => raw);
        saveFile(`warren_definitions_${new Date().toLocaleDateString("sv")}.json`, [indentJson(text) ?? text]);
        return "Definitions exported. The file is in your browser's downloads.";
    });
}

export function importForm() {
    const plan = h("div", {className: "plan", role: "status"});
    const fields = [{name: "file", label: "Definitions file (JSON)", type: "file", accept: ".json,application/json", required: true}];
    const element = form("Import definitions", fields, "Show the plan", async ({file}) => {
        put(plan);
        const text = await readText(file);
        const wanted = parseJson(text);
        if (wanted?.original_vhost_name !== undefined)
            throw new Error(`${file.name} is the export of one virtual host. Import it with rabbitmqadmin, or with POST /api/definitions/VHOST.`);
        const {left_out: leftOut = []} = (await call("POST", "cluster/definitions/check", text)) ?? {};
        const rows = planRows(wanted, await call("GET", "definitions"), leftOut);
        put(plan, planView(file.name, rows, leftOut), h("div", {className: "tools"}, button("Import", () => carryOut(file.name, text, rows, plan), true)));
        return null;
    });
    element.addEventListener("change", () => put(plan)); // The plan belongs to the previous file.
    element.append(plan);
    return element;
}

/** Windows tools write UTF-16. */
async function readText(file) {
    const data = new Uint8Array(await file.arrayBuffer());
    const encoding = {"255,254": "utf-16le", "254,255": "utf-16be"}[data.subarray(0, 2).join()] ?? "utf-8";
    try {
        const text = new TextDecoder(encoding, {fatal: true}).decode(data);
        JSON.parse(text);
        return text;
    } catch (error) {
        throw new Error(`${file.name} is not a JSON file: ${error.message}`);
    }
}

function planRows(wanted, present, leftOut) {
    const rows = Object.entries(SECTIONS).map(([section, members]) => {
        const key = entry => formatJson([entry.vhost, ...members.map(member => entry[member] ?? (member === "arguments" ? {} : ""))]);
        const label = entry => `${entry.name ?? entry.user ?? `${entry.source} → ${entry.destination}`}${entry.vhost ? ` in ${entry.vhost}` : ""}`;
        const existing = new Set((present[section] ?? []).map(key));
        const skipped = new Set(leftOut.filter(entry => entry.kind === section).map(key));
        const entries = (wanted[section] ?? []).filter(entry => !skipped.has(key(entry)));
        const [old, added] = [true, false].map(exists => entries.filter(entry => existing.has(key(entry)) === exists).map(label));
        const isKept = NEVER_REPLACED.includes(section);
        return {section: section.replace("_", " "), added, replaced: isKept ? [] : old, kept: isKept ? old : []};
    });
    return rows.filter(row => row.added.length + row.replaced.length + row.kept.length);
}

function planView(fileName, rows, leftOut) {
    const cell = names => (names.length ? `${count(names.length)}: ${someOf(names)}` : "");
    const columns = [
        {title: "Section", cell: row => row.section},
        {title: "New", name: true, cell: row => cell(row.added)},
        {title: "Existing, overwritten", name: true, cell: row => cell(row.replaced)},
        {title: "Existing, left as they are", name: true, cell: row => cell(row.kept)},
    ];
    return [
        h("p", {}, `The dry run of ${fileName} has passed. Nothing has changed yet, and the import deletes nothing.`),
        table(rows, columns, undefined, "The file has no definitions."),
        leftOut.map(entry => h("p", {className: "warn"}, `${entry.name} in ${entry.vhost} will be left out, with its bindings: ${entry.reason}.`)),
    ];
}

async function carryOut(fileName, text, rows, plan) {
    const added = rows.reduce((sum, row) => sum + row.added.length, 0);
    const overwritten = rows.filter(row => row.replaced.length).map(row => `It overwrites these ${row.section}: ${someOf(row.replaced)}.`);
    ask(`Import ${fileName} into this cluster`, null, `It adds ${counted(added, "definition")}.`, overwritten);
    try {
        await call("POST", "definitions", text);
        put(plan, h("div", {className: "said good"}, "Definitions imported."));
    } catch (error) {
        put(plan, h("div", {className: "said bad"}, error.message));
    }
    document.dispatchEvent(new Event("changed"));
}
