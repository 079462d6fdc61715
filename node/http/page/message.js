// Shows one message: its routing, properties, headers, dead-letter history and body.
import {call} from "./api.js";
import {bytes, count, facts, h, plain, when} from "./dom.js";
import {table} from "./table.js";
import {saveFile} from "./download.js";
import {formatPayload} from "./payload.js";

const PAYLOAD_BYTES_MAX = 50000;
const TIMESTAMP_MAX_S = 1e10; // A larger timestamp is not in seconds.
const DELIVERY_MODES = {1: "transient", 2: "persistent"};

const exchangeName = name => (name === "" ? "(AMQP default)" : plain(name));
const dateOf = seconds => (Number.isInteger(seconds) && seconds > 0 && seconds < TIMESTAMP_MAX_S ? when(seconds * 1000) : "");

/** Gets the beginnings of messages from the queue with the API path `place`. The request must not remove them. */
export const getMessages = (place, request) =>
    call("POST", `${place}/get`, {...request, truncate: PAYLOAD_BYTES_MAX});

/** Sends one request to a route that browses, searches or traces. */
export const inspect = (route, request) => call("POST", route, request);

/** Saves `chunks` as the body of this message. */
export const saveBody = (message, chunks) =>
    saveFile(`message-${plain(message.properties?.message_id ?? message.id ?? "body").replace(/[^\w-]/g, "_")}.bin`, chunks);

/** Returns the element for one message of the API. `stateFacts` are further rows for its first table. */
export function messageView(message, stateFacts = {}) {
    const {headers = {}, ...properties} = message.properties ?? {};
    const offset = headers["x-stream-offset"];
    const hasHistory = isDeathHistory(headers["x-death"]);
    return h(
        "article",
        {className: "message"},
        facts({
            ...stateFacts,
            Exchange: exchangeName(message.exchange),
            "Routing key": message.routing_key,
            Redelivered: message.redelivered ? "yes" : "no",
            Offset: plain(offset),
            "Messages remaining": offset === undefined && "message_count" in message && count(message.message_count),
        }),
        fieldTable("Properties", Object.entries(properties).map(explainProperty)),
        fieldTable("Headers", Object.entries(headers).filter(([name]) => name !== "x-death" || !hasHistory)),
        hasHistory && deathHistory(headers["x-death"]),
        body(message),
    );
}

function explainProperty([name, value]) {
    const meaning = (name === "delivery_mode" && DELIVERY_MODES[value]) || (name === "timestamp" && dateOf(value));
    return [name, meaning ? `${value} (${meaning})` : value];
}

/** Unlike facts(), this also shows values that are false or empty. */
function fieldTable(title, fields) {
    const row = ([name, value]) => h("tr", {}, h("th", {scope: "row"}, name), h("td", {}, plain(value)));
    return fields.length > 0 && [h("h3", {}, title), h("table", {className: "facts"}, fields.map(row))];
}

/** A publisher can put anything into x-death. Other values are shown as ordinary headers. */
const isDeathHistory = value => Array.isArray(value) && value.length > 0 && value.every(death => death?.queue && death.reason);

function deathHistory(deaths) {
    const hasTtl = deaths.some(death => "original-expiration" in death);
    const columns = [
        {title: "Queue", name: true, cell: death => plain(death.queue)},
        {title: "Reason", cell: death => plain(death.reason)},
        {title: "Count", number: true, cell: death => plain(death.count)},
        {title: "Time", wide: true, cell: death => dateOf(death.time) || plain(death.time)},
        {title: "Exchange", name: true, cell: death => exchangeName(death.exchange)},
        {title: "Routing keys", name: true, cell: death => [death["routing-keys"]].flat().map(plain).join(", ")},
        hasTtl && {title: "Original TTL (ms)", wide: true, cell: death => plain(death["original-expiration"])},
    ];
    return [h("h3", {}, "Dead-letter history, oldest first"), table(deaths.toReversed(), columns.filter(Boolean))];
}

function body(message) {
    const {format, text, size} = formatPayload(message);
    const original = message.payload_encoding === "base64" ? "Base64" : format === "JSON" && "Unformatted";
    return [
        h("h3", {}, message.payload_bytes ? `Body: ${format}, ${bytes(message.payload_bytes)}` : "The body is empty."),
        size < message.payload_bytes && h("p", {className: "warn"}, `Only the first ${count(size)} bytes are shown.`),
        size > 0 && h("pre", {className: format === "binary" ? "" : "wraps", tabIndex: 0}, text),
        size > 0 && original && message.payload.length < 2 * size && h("details", {}, h("summary", {}, original), h("pre", {className: "wraps"}, message.payload)),
    ];
}
