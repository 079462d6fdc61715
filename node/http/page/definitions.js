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

/** Returns a text that is the same for equal values, in whatever order their members are. */
const canonical = value => formatJson(ordered(value));

function ordered(value) {
    if (typeof value !== "object" || value === null) return value;
    return Array.isArray(value) ? value.map(ordered) : Object.fromEntries(Object.keys(value).sort().map(name => [name, ordered(value[name])]));
}

/** Returns the names of the members that differ. An import also resets those that an entry lacks, unless it never replaces it. */
function differences(entry, stored, isKept) {
    const withType = ({arguments: given, ...rest}) => ({...rest, arguments: {"x-queue-type": stored.arguments?.["x-queue-type"], ...given}});
    const [one, other] = isKept ? [withType(entry), withType(stored)] : [entry, stored];
    const names = Object.keys(isKept ? one : {...one, ...other}).filter(name => !isKept || name in other);
    return names.filter(name => canonical(one[name]) !== canonical(other[name]));
}

function planRows(wanted, present, leftOut) {
    const rows = Object.entries(SECTIONS).map(([section, members]) => {
        const key = entry => canonical([entry.vhost, ...members.map(member => entry[member] ?? (member === "arguments" ? {} : ""))]);
        const existing = new Map((present[section] ?? []).map(entry => [key(entry), entry]));
        const skipped = new Set(leftOut.filter(entry => entry.kind === section).map(key));
        const isKept = NEVER_REPLACED.includes(section);
        const row = {section: section.replace("_", " "), added: [], replaced: [], kept: [], same: []};
        for (const entry of (wanted[section] ?? []).filter(one => !skipped.has(key(one)))) {
            const stored = existing.get(key(entry));
            const differing = stored ? differences(entry, stored, isKept) : [];
            const list = !stored ? row.added : !differing.length ? row.same : isKept ? row.kept : row.replaced;
            list.push(differing.length ? `${labelOf(entry)} (${differing.join(", ")})` : labelOf(entry));
        }
        return row;
    });
    return rows.filter(row => row.added.length + row.replaced.length + row.kept.length + row.same.length);
}

function labelOf({name, user, exchange, source, destination, vhost}) {
    return [name ?? user ?? `${source} → ${destination}`, exchange && `on ${exchange}`, vhost && `in ${vhost}`].filter(Boolean).join(" ");
}

const keptSentences = rows =>
    rows.filter(row => row.kept.length).map(row => `These ${row.section} differ from the file, and stay as they are: ${someOf(row.kept)}.`);

function planView(fileName, rows, leftOut) {
    const cell = names => (names.length ? `${count(names.length)}: ${someOf(names)}` : "");
    const columns = [
        {title: "Section", cell: row => row.section},
        {title: "New", name: true, cell: row => cell(row.added)},
        {title: "Different, overwritten", name: true, cell: row => cell(row.replaced)},
        {title: "Different, left as they are", name: true, cell: row => cell(row.kept)},
        {title: "Identical", number: true, cell: row => count(row.same.length)},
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
    ask(`Import ${fileName} into this cluster`, null, `It adds ${counted(added, "definition")}.`, overwritten, keptSentences(rows));
    try {
        await call("POST", "definitions", text);
        put(plan, h("div", {className: "said good"}, "Definitions imported."), keptSentences(rows).map(text => h("p", {className: "warn"}, text)));
    } catch (error) {
        put(plan, h("div", {className: "said bad"}, error.message));
    }
    document.dispatchEvent(new Event("changed"));
}
