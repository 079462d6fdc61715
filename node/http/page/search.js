// Browsing and searching: the form, and the list of results. Neither changes a queue.
import {button} from "./actions.js";
import {setViewState, viewState} from "./address.js";
import {count, h, put} from "./dom.js";
import {foundMessages} from "./found.js";
import {inspect} from "./message.js";
import {runResumable} from "./progress.js";

const PAGE_SIZE = 20;

export const CRITERIA = [
    ["text", "Body text"],
    ["message_id", "Message ID"],
    ["correlation_id", "Correlation ID"],
    ["routing_key", "Routing key"],
    ["headers", "Header (name=value)"],
];
const STATES = [
    [ "", "Any" ], ...["ready", "unacked", "retry", "forwarding", "arriving", "delayed", "half", "unrouted", "history",
                       "retained", "will", "replay"]
                       .map(state => [state, state])
];
const SKIP_REASONS = {
    unrouted: "they are between queues, and have no target yet",
    not_permitted: "you have no read permission",
    exclusive: "it is exclusive to one connection",
    unreadable: "the data cannot be read",
    compressed: "the messages cannot be decompressed",
    no_leader: "it has no leader",
};

export const field = (label, control) => h("label", {}, h("span", {className: "quiet"}, label), control);
export const choice = (name, options, initial) =>
    h("select", {name}, options.map(([value, text]) => h("option", {value, selected: value === initial}, text)));

/** Returns the request keys for one of the CRITERIA. An empty value matches all messages. */
export function readCriterion({by, value}) {
    if (!value.trim()) return {};
    if (by !== "headers") return {[by]: by === "text" ? value : value.trim()};
    const [, name, text] = value.trim().match(/^([^=]+?)\s*=\s*(.*)$/) ?? [];
    if (!name) throw new Error("Write the header as name=value, for example order-id=4711.");
    // Digits are sent as a string. The broker also matches them with a number, and JavaScript cannot round them.
    return {headers: {[name]: /^(true|false|"[^"\\]*")$/.test(text) ? JSON.parse(text) : text}};
}

/**
 * Returns a form with what `show(values)` returns below it. A refresh keeps both for as long as `key` stays the same. The
 * address has the values, and a search that it describes starts as soon as the form is shown.
 */
export function searchPanel(key, fields, label, show) {
    const results = h("div");
    const form = h("form", {className: "line"}, fields, h("button", {}, label));
    const controls = [...form.elements].filter(control => control.name);
    const stateKey = control => `search.${control.name}`;
    function search() {
        try {
            put(results, show(Object.fromEntries(new FormData(form))));
        } catch (error) {
            put(results, h("p", {className: "bad", role: "alert"}, error.message));
        }
    }
    function resume() {
        if (viewState("search.by") === null) return;
        for (const control of controls) control.value = viewState(stateKey(control)) ?? "";
        const unknown = controls.find(control => control.selectedIndex === -1);
        if (!unknown) return search();
        put(results, h("p", {className: "bad"}, `No access to "${viewState(stateKey(unknown)) ?? ""}", or it does not exist.`));
        unknown.selectedIndex = 0;
    }
    form.addEventListener("submit", event => {
        event.preventDefault();
        setViewState(Object.fromEntries(controls.map(control => [stateKey(control), control.value])));
        search();
    });
    const panel = h("section", {className: "search", "data-live": key}, form, results);
    panel.addEventListener("shown", resume, {once: true});
    return panel;
}

/** Returns a list item for each different entry in the `skipped` of the replies. */
export function skippedItems(skipped) {
    const describe = ({queue, exchange, group, reason}) => {
        const subject = queue ? `queue ${queue}` : group === undefined ? `exchange ${exchange || "(AMQP default)"}` : `Raft group ${group}`;
        return `Skipped in ${subject}: ${SKIP_REASONS[reason] ?? reason}.`;
    };
    return [...new Set(skipped.map(describe))].map(text => h("li", {className: "warn"}, text));
}

/**
 * Starts to search at the API path `scope.route` for the messages that match any of `requests`, and returns the
 * element that shows them. foundMessages() describes `scope`.
 */
export function searchResults(scope, requests) {
    const [list, status, omissions] = [h("div"), h("div"), h("ul")];
    const pending = requests.map(request => ({...request, count: PAGE_SIZE}));
    const identity = message => JSON.stringify([message.queue, message.id]);
    const [seen, skipped] = [new Set(), []];
    let [scanned, total, wanted] = [0, 0, 0];

    const text = () => `Found ${count(seen.size)}. Examined ${count(scanned)}${pending.length ? ` of ${count(total)}` : ""}.`;
    const summary = isComplete => [text(), isComplete && pending.length > 0 && button("Show more", nextPage)];
    async function step() {
        const reply = await inspect(scope.route, pending[0]);
        const messages = reply.messages.filter(message => !seen.has(identity(message)));
        list.append(...(await foundMessages(messages, scope)));
        for (const message of messages) seen.add(identity(message));
        skipped.push(...reply.skipped);
        put(omissions, skippedItems(skipped));
        scanned += reply.scanned;
        total = reply.total * requests.length;
        if (reply.next === null) pending.shift();
        else pending[0].cursor = reply.next;
        if (!pending.length && seen.size === 1) list.firstChild.open = true;
        return {isLast: !pending.length || seen.size >= wanted, done: scanned, total, text: text()};
    }
    function nextPage() {
        wanted = seen.size + PAGE_SIZE;
        return runResumable(status, step, summary);
    }
    nextPage();
    return h("div", {}, list, status, omissions);
}

/** Returns the "Messages" section for the queue or stream `q`, whose API path is `place`. */
export function browseSection(q, place, may) {
    const fields = [
        field("Search by", choice("by", CRITERIA)),
        field("Value", h("input", {name: "value", placeholder: "Empty for all messages"})),
        q.type === "stream" ? field("Start offset", h("input", {name: "offset", type: "number", min: 0})) : field("State", choice("state", STATES)),
    ];
    const show = values => {
        const request = {...readCriterion(values), ...(values.state && {states: [values.state]}), ...(values.offset && {offset: Number(values.offset)})};
        return searchResults({vhost: q.vhost, route: `${place}/peek`, may}, [request]);
    };
    return [h("h2", {}, "Messages"), searchPanel(place, fields, "Browse", show)];
}
