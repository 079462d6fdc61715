// Export and import of definitions. Both pass the file's text through unchanged, so that no number is rounded.
import {ask, button, counted, someOf} from "./actions.js";
import {call} from "./api.js";
import {count, h, put} from "./dom.js";
import {saveFile} from "./download.js";
import {errorSentences, plainError} from "./errors.js";
import {form} from "./forms.js";
import {parseJson} from "./json.js";
import {indentJson} from "./payload.js";
import {table} from "./table.js";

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
        if (parseJson(text)?.original_vhost_name !== undefined)
            throw new Error(`${file.name} is the export of one virtual host. Import it with rabbitmqadmin, or with POST /api/definitions/VHOST.`);
        const planned = await call("POST", "cluster/definitions/plan", `{"import": true, "definitions": ${text}}`);
        if (planned.refused.length)
            throw new Error(planned.refused.map(entry => errorSentences(`${nounOf(entry)} ${labelOf(entry)}: ${plainError(entry.reason)}`)).join("\n"));
        put(plan, planView(file.name, planned), h("div", {className: "tools"}, button("Import", () => carryOut(file.name, text, planned, plan), true)));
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

const nounOf = ({kind}) => kind.replace("policies", "policy").replace(/s$/, "").replace("_", " ");

function labelOf({name, exchange, destination, vhost}) {
    return [destination === undefined ? name : `${name} → ${destination}`, exchange && `on ${exchange}`, vhost && `in ${vhost}`].filter(Boolean).join(" ");
}

/** Groups the changes of the node's plan by their kind. */
function planRows({changes}) {
    const rows = new Map();
    for (const change of changes) {
        if (!rows.has(change.kind)) rows.set(change.kind, {section: change.kind.replace("_", " "), added: [], replaced: []});
        if (change.action === "create") rows.get(change.kind).added.push(labelOf(change));
        else rows.get(change.kind).replaced.push(`${labelOf(change)} (${(change.fields ?? []).map(one => one.field).join(", ")})`);
    }
    return [...rows.values()];
}

const listed = (start, items, text) => (items?.length ? [`${start}: ${someOf(items.map(text))}.`] : []);
const keptSentences = ({kept}) => listed("These differ from the file, and stay as they are", kept, entry => `${nounOf(entry)} ${labelOf(entry)}`);

function messagesText({count: number, at_most: isBound, fate, queue, exchange, vhost, cause}) {
    const amount = number === null ? "an unknown number" : `${isBound ? "up to " : ""}${count(number)}`;
    return `${amount} ${fate} from ${queue ?? exchange} in ${vhost} (${cause})`;
}

/** Returns what follows from the import, apart from the changes themselves. */
function consequences(planned) {
    const discards = planned.discards ? `, of which ${count(planned.discards)} are discarded` : "";
    return [
        ...listed(`Messages leave their queues${discards}`, planned.messages?.filter(one => one.count !== 0), messagesText),
        ...listed("These queues get another policy", planned.policies, one => `${one.queue} in ${one.vhost} (${one.to ?? "none"})`),
        ...listed("These connected clients lose a permission", planned.clients, one => `${one.user} in ${one.vhost}`),
        ...keptSentences(planned),
    ];
}

const warning = text => h("p", {className: "warn"}, text);

function planView(fileName, planned) {
    const cell = names => (names.length ? `${count(names.length)}: ${someOf(names)}` : "");
    const columns = [
        {title: "Section", cell: row => row.section},
        {title: "New", name: true, cell: row => cell(row.added)},
        {title: "Different, overwritten", name: true, cell: row => cell(row.replaced)},
    ];
    return [
        h("p", {}, `The dry run of ${fileName} has passed. Nothing has changed yet, and the import deletes no definitions.`),
        table(planRows(planned), columns, undefined, "The import would change nothing."),
        consequences(planned).map(warning),
        (planned.left_out ?? []).map(entry => warning(`${entry.name} in ${entry.vhost} will be left out, with its bindings: ${entry.reason}.`)),
    ];
}

async function carryOut(fileName, text, planned, plan) {
    const rows = planRows(planned);
    const added = rows.reduce((sum, row) => sum + row.added.length, 0);
    const overwritten = rows.filter(row => row.replaced.length).map(row => `It overwrites these ${row.section}: ${someOf(row.replaced)}.`);
    ask(`Import ${fileName} into this cluster`, null, `It adds ${counted(added, "definition")}.`, overwritten, consequences(planned));
    try {
        const result = (await call("POST", "definitions", text)) ?? {};
        put(plan, h("div", {className: "said good"}, "Definitions imported."), keptSentences(result).map(warning));
    } catch (error) {
        put(plan, h("div", {className: "said bad"}, error.message));
    }
    document.dispatchEvent(new Event("changed"));
}
