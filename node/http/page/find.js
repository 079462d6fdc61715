// The Find tab: searches a virtual host, and shows the trace of a key beside the messages that have this key.
import {unavailable} from "./access.js";
import {path} from "./api.js";
import {h, put} from "./dom.js";
import {vhostNames} from "./exchanges.js";
import {CRITERIA, choice, field, readCriterion, searchPanel, searchResults} from "./search.js";
import {traceView} from "./trace.js";
import {defaultVhost} from "./vhost.js";

const PROPERTY_KEYS = ["message_id", "correlation_id", "routing_key"];
const DELAYED_CRITERIA = [
    ["schedule_key", "Delayed, with the key"],
    ["due", "Delayed, due within (minutes)"],
    ["schedules", "Schedules (routing key optional)"],
];

function readRequest({by, value}) {
    if (by === "schedule_key") return {states: ["delayed"], headers: {"x-schedule-key": value.trim()}};
    if (by === "schedules") return {recurring: true, ...(value.trim() && {routing_key: value.trim()})};
    if (by !== "due") return readCriterion({by, value});
    if (!/^\d{1,7}$/.test(value.trim())) throw new Error("Enter a whole number of minutes, for example 60.");
    return {due_before_ms: Date.now() + Number(value) * 60_000};
}

/** A trace-key can spell a property with hyphens or capitals. The broker falls back to a header of the same name. */
function requestsFor(name, key) {
    const property = name.toLowerCase().replaceAll("-", "_");
    return [...(PROPERTY_KEYS.includes(property) ? [{[property]: key}] : []), {headers: {[name]: key}}];
}

export async function find(parts, {may}) {
    const title = h("h1", {}, "Find a message");
    const vhosts = (await vhostNames()).filter(vhost => may.onSomeName("read", vhost));
    if (!may.useQueues || !vhosts.length) return [title, unavailable(may.queueRefusal ?? "you have no read permission in any virtual host")];
    const value = h("input", {name: "value", required: true, pattern: ".*\\S.*"});
    const by = choice("by", [["key", "Trace key"], ...CRITERIA, ...DELAYED_CRITERIA]);
    by.addEventListener("change", () => (value.required = by.value !== "schedules"));
    const fields = [
        field("Virtual host", choice("vhost", vhosts.map(name => [name, name]), defaultVhost())),
        field("Search by", by),
        field("Value", value),
    ];
    const show = values => {
        const scope = {vhost: values.vhost, route: path("messages", values.vhost, "search"), may};
        return values.by === "key" ? keyResults(scope, values.value.trim()) : searchResults(scope, [readRequest(values)]);
    };
    return [title, searchPanel(defaultVhost(), fields, "Find", show)];
}

/** The trace tells which properties or headers hold keys. Searching for them also finds messages in untraced queues. */
function keyResults(scope, key) {
    const [history, messages] = [h("div"), h("section")];
    const onChange = () => put(history, traceView(scope.vhost, key));
    function search(traced) {
        const names = traced.length ? [...new Set(traced.map(one => one.trace_key))] : ["message_id"];
        const requests = names.flatMap(name => requestsFor(name, key));
        put(messages, h("h2", {}, `Stored messages with this ${names.join(" or ")}`), searchResults({...scope, onChange}, requests));
    }
    put(history, traceView(scope.vhost, key, search));
    return h("div", {className: "beside"}, h("section", {}, h("h2", {}, `History of ${key}`), history), messages);
}
