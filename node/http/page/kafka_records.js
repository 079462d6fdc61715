// Browses the records of a partition. Reading them changes nothing.
import {setViewState, viewState} from "./address.js";
import {get, path} from "./api.js";
import {bytes, count, h, when} from "./dom.js";
import {table} from "./table.js";
import {kafkaDetails, topicLink} from "./kafka_common.js";
import {formatPayload} from "./payload.js";
import {readTime} from "./values.js";

const UNFOLDED_MAX = 120; // characters
const SUMMARY_MAX = 40;
const HEADERS_UNFOLDED_MAX = 5;
const HEX_UNFOLDED_MAX = 16; // bytes

const quiet = text => h("span", {className: "quiet"}, text);

/** Shows a key, a value or a header's value. `key` identifies its fold across refreshes. */
function content(data, key, ifNull) {
    if (data === null) return quiet(ifNull);
    if (!data.payload_bytes) return quiet("empty");
    const {format, text, size, data: raw} = formatPayload(data);
    if (format === "binary" && size <= HEX_UNFOLDED_MAX)
        return h("span", {}, quiet("hex "), h("code", {}, [...raw].map(byte => byte.toString(16).padStart(2, "0")).join(" ")));
    if (format !== "binary" && data.payload.length <= UNFOLDED_MAX && size === data.payload_bytes) return h("code", {}, data.payload);
    const extent = size < data.payload_bytes ? `the first ${bytes(size)} of ${bytes(data.payload_bytes)}` : bytes(size);
    const start = format !== "binary" && h("code", {}, ` ${[...data.payload.slice(0, 2 * SUMMARY_MAX)].slice(0, SUMMARY_MAX).join("")}…`);
    const summary = h("summary", {}, quiet(`${format}, ${extent}`), start);
    return h("details", {"data-fold": key}, summary, h("pre", {className: format === "binary" ? "" : "wraps"}, text));
}

function headers(record) {
    const hidden = record.header_count - record.headers.length;
    const line = ({name, value}, at) => h("div", {}, `${name}: `, content(value, `${record.offset} header ${at}`, "null"));
    const lines = [record.headers.map(line), hidden > 0 && quiet(`${count(hidden)} more`)];
    if (record.header_count <= HEADERS_UNFOLDED_MAX) return lines;
    return h("details", {"data-fold": `${record.offset} headers`}, h("summary", {}, `${count(record.header_count)} headers`), lines);
}

const time = ms => (typeof ms !== "number" || Number.isNaN(new Date(ms).getTime()) ? (ms ?? "–") : `${when(ms || 1)}.${String(ms % 1000).padStart(3, "0")}`);

const COLUMNS = [
    {title: "Offset", name: true, cell: r => [h("span", {}, count(r.offset)), r.gap > 0 && h("div", {className: "quiet"}, `after a gap of ${count(r.gap)}`)]},
    {title: "Time", wide: true, cell: r => time(r.timestamp)},
    {title: "Key", wide: true, cell: r => content(r.key, `${r.offset} key`, "no key")},
    {title: "Value", wide: true, cell: r => content(r.value, `${r.offset} value`, "tombstone")},
    {title: "Headers", wide: true, cell: headers},
];

// Without a query, the view follows the newest records.
const position = () => Object.fromEntries(["from", "before"].map(key => [key, viewState(key)]).filter(([, value]) => value !== null));

function tools([vhost, topic, partition], page, {redraw}) {
    const go = (query, typed = "") => {
        setViewState({from: "", before: "", ...query, typed});
        redraw();
    };
    const turn = (word, isPossible, query) => h("button", {type: "button", disabled: !isPossible, onclick: () => go(query)}, word);
    const choose = event => location.assign(`#/records/${path(vhost, topic, event.target.value || 0)}`);
    function seek({target}) {
        try {
            go(target.value.trim() ? {from: readTime(target.value).replace(/^[\d,]+$/, digits => digits.replaceAll(",", ""))} : {}, target.value);
        } catch (error) {
            alert(error.message);
        }
    }
    const hasOlder = page && page.start > page.first_offset;
    const hasNewer = page && page.end < page.next_offset;
    return h(
        "div",
        {className: "tools"},
        h("label", {}, "Partition ", h("input", {type: "number", name: "partition", className: "short", min: 0, value: partition, onchange: choose})),
        h("input", {type: "search", name: "from", placeholder: "Offset, time or age", "aria-label": "Offset, time or age", value: viewState("typed") ?? "", onchange: seek}),
        turn("Oldest", hasOlder || !page, {from: "earliest"}),
        turn("◀ Older", hasOlder, {before: page?.start}),
        turn("Newer ▶", hasNewer, {from: page?.end}),
        turn("Newest", Object.keys(position()).length > 0, {}),
    );
}

async function browse(parts, context) {
    const [vhost, topic, partition] = parts;
    const place = path("kafka", "topics", vhost, topic, "partitions", partition, "records");
    const reply = await get(`${place}?${new URLSearchParams(position())}`).catch(error => error);
    const page = reply instanceof Error ? null : reply;
    const rows = page?.records.map((record, at, all) => ({...record, gap: at && Number(BigInt(record.offset) - BigInt(all[at - 1].offset)) - 1}));
    const ends = page && ` The partition's first offset is ${count(page.first_offset)}, and its end offset is ${count(page.next_offset)}.`;
    return [
        h("p", {className: "quiet"}, "Topic ", topicLink(vhost, topic), ` in virtual host ${vhost}.`, ends),
        tools(parts, page, context),
        page ? h("div", {className: "records"}, table(rows, COLUMNS, undefined, "No records here.")) : h("p", {className: "bad"}, reply.message),
    ];
}

export const records = ([vhost, topic, partition = "0"], context) =>
    kafkaDetails(`Records of ${topic}, partition ${partition}`, context, () => browse([vhost, topic, partition], context));
