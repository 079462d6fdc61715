// What the cluster did: samples that the API keeps, for the charts, and events that they mark.
import {ForbiddenList, get, tryGet} from "./api.js";
import {h} from "./dom.js";
import {table} from "./table.js";

// Seconds: how far back, and from one sample to the next.
const RANGES = [
    {name: "10 minutes", age: 600, step: 10},
    {name: "1 hour", age: 3600, step: 60},
    {name: "8 hours", age: 28800, step: 600},
    {name: "1 day", age: 86400, step: 1800},
];
const FINE = RANGES[1]; // the end of a longer range has these samples, so that it tells of the last minutes, too
const KEY = "warren.range";
const SPAN_MIN_MS = 60000;
const CHANGE_MS = 15000; // three looks of a node at its counters
const GAP_MS = 15000; // nodes that start together differ by less
const ASKED_AGAIN_MS = 30000; // samples of an hour and more

/** The ranges that the API keeps of this kind ("global": nodes; "basic": queues), and the one that is looked at. */
function rangesOf(overview, kind) {
    const longest = Math.max(RANGES[0].age, ...(overview.sample_retention_policies?.[kind] ?? []));
    const kept = RANGES.filter(range => range.age <= longest);
    return {kept, chosen: kept.find(range => range.name === sessionStorage.getItem(KEY)) ?? kept[0]};
}

/** Buttons that choose the time that all charts show. */
export function rangePicker({overview, redraw}, kind = "global") {
    const {kept, chosen: here} = rangesOf(overview, kind);
    return h(
        "div",
        {className: "ranges", role: "group", "aria-label": "Chart time range"},
        kept.map(range =>
            h(
                "button",
                {
                    type: "button",
                    "aria-pressed": String(range === here),
                    onclick: () => {
                        sessionStorage.setItem(KEY, range.name);
                        redraw();
                    },
                },
                range.name,
            ),
        ),
    );
}

// --- samples ---

const asked = new Map(); // query -> {at, answer}

const asQuery = ({age, step}) =>
    ["lengths", "msg_rates", "node_stats"].map(kind => `${kind}_age=${age}&${kind}_incr=${step}`).join("&");

async function samplesOf(columns, range) {
    const query = `nodes?${asQuery(range)}&columns=name,${columns.map(column => `${column}_details.samples`).join(",")}`;
    const before = asked.get(query);
    if (before && Date.now() - before.at < (range.age > RANGES[0].age ? ASKED_AGAIN_MS : 0)) return before.answer;
    const answer = await tryGet(query, []);
    asked.set(query, {at: Date.now(), answer});
    return answer;
}

const member = (object, path) => path.split(".").reduce((value, key) => value?.[key], object);

/** Of an object of the API; the API has the newest first. */
const pointsOf = (object, column) =>
    (member(object, `${column}_details.samples`) ?? []).map(sample => [sample.timestamp, sample.sample]).reverse();

// The node that serves this page loses samples when it restarts; those that the page has seen stay. "range node column" -> points
const seen = new Map();

function withSeen(key, points, from) {
    const first = points[0]?.[0] ?? Infinity;
    const whole = [...(seen.get(key) ?? []).filter(([ms]) => ms >= from && ms < first), ...points];
    seen.set(key, whole);
    return whole;
}

/**
 * Of each node its points by column: {node: {column: [[ms, value], ...]}}, and the time that was asked for. Columns are
 * those of /api/nodes, as "queue_totals.messages_ready".
 */
export async function history(columns, {overview}) {
    const range = rangesOf(overview, "global").chosen,
        now = Date.now();
    const [coarse, fine] = await Promise.all([samplesOf(columns, range), range.age > FINE.age ? samplesOf(columns, FINE) : []]);
    const nodes = {};
    for (const node of coarse) {
        const same = fine.find(one => one.name === node.name);
        nodes[node.name] = {};
        for (const column of columns) {
            const late = pointsOf(same, column);
            const early = pointsOf(node, column).filter(([ms]) => !late.length || ms < late[0][0]);
            const key = `${range.name} ${node.name} ${column}`;
            const from = now - range.age * 1000; // before, some nodes have a sample more than others
            nodes[node.name][column] = withSeen(key, [...early, ...late], from).filter(([ms]) => ms >= from);
        }
    }
    return {nodes, span: spanOf(range, Object.values(nodes).flatMap(columnsOfNode => Object.values(columnsOfNode)), now)};
}

/** The range, from the first sample on: a young cluster fills its charts, too. */
function spanOf(range, lists, now) {
    const first = Math.min(now - SPAN_MIN_MS, ...lists.filter(points => points.length).map(points => points[0][0]));
    return [Math.max(first, now - range.age * 1000), now];
}

/** One queue with its samples: {object, points(column), span}. */
export async function withHistory(place, {overview}) {
    const range = rangesOf(overview, "basic").chosen,
        now = Date.now();
    const object = await get(`${place}?${asQuery(range)}`);
    return {object, points: column => pointsOf(object, column), span: spanOf(range, [pointsOf(object, "messages")], now)};
}

/** Counters as rates a second. A node that was restarted counts from zero again: that is no rate. */
export function perSecond(points) {
    return points.slice(1).map(([ms, value], at) => {
        const [before, start] = points[at];
        return [ms, value > start ? ((value - start) * 1000) / (ms - before) : 0];
    });
}

/**
 * If the serving node has no copy of the samples of a node that is down or was restarted, sums lack that node's
 * part. {since, until, text}, or nothing when all samples reach back as far. `nodes`: as history() gives them; `marks`: events.
 */
export function gapOf(nodes, column, marks) {
    const wentAway = name => marks.findLast(mark => mark.node === name && mark.kind === "down")?.at;
    const firsts = Object.entries(nodes)
        .map(([name, columns]) => ({name, ms: columns[column][0]?.[0] ?? wentAway(name)}))
        .filter(first => first.ms)
        .sort((a, b) => a.ms - b.ms);
    const late = firsts.filter(first => first.ms - firsts[0].ms > GAP_MS);
    const short = shortNames(Object.keys(nodes));
    return late.length ? {since: firsts[0].ms, until: late.at(-1).ms, text: `no data from ${late.map(first => short(first.name)).join(", ")}`} : undefined;
}

/** Adds up what nodes say of the same moments, up to the last one that all who still tell have reached. */
export function sum(lists) {
    const total = new Map();
    for (const [ms, value] of lists.flat()) total.set(ms, (total.get(ms) ?? 0) + value);
    const points = [...total].sort((a, b) => a[0] - b[0]);
    const [before, newest] = [points.at(-2)?.[0], points.at(-1)?.[0]];
    const ahead = lists.some(list => list.length && list.at(-1)[0] === before);
    return ahead && newest ? points.slice(0, -1) : points;
}

/** Lengths of queues: while their leaders change, two nodes or none may count them for a moment. `marks`: events. */
export function steadied(points, marks) {
    const changes = marks.filter(mark => mark.kind === "leads").map(mark => mark.at);
    return points.map(([ms, value], at) => {
        if (!changes.some(change => Math.abs(change - ms) < CHANGE_MS)) return [ms, value];
        const around = [points[at - 1]?.[1] ?? value, value, points[at + 1]?.[1] ?? value];
        return [ms, around.sort((a, b) => a - b)[1]];
    });
}

/** Only leaders count their queues, so a sum is no length while at most half of the nodes report. `lists` has each node's points. */
export function whileMajority(points, lists, gap) {
    const times = lists.map(list => new Set(list.map(([ms]) => ms)));
    return points.filter(([ms]) => ms < gap?.until || 2 * times.filter(own => own.has(ms)).length > lists.length);
}

// --- events ---

/** Without what stands before the @, when that leaves no two the same. */
export function shortNames(names) {
    const short = name => name.split("@").at(-1);
    const unique = new Set(names.map(short)).size === new Set(names).size;
    return name => (unique ? short(name) : name);
}

const WORDS = {
    started: ["warn", e => `${e.node} started`],
    down: ["bad", e => `${e.node} went down`],
    back: ["good", e => `${e.node} is back up`],
    leads: ["lead", e => `${e.groups} Raft ${e.groups > 1 ? "leaders" : "leader"} moved: ${e.from} → ${e.node}`],
    disk_alarm: ["bad", e => `Disk alarm on ${e.node}`],
    disk_alarm_over: ["good", e => `Disk alarm on ${e.node} cleared`],
    memory_alarm: ["bad", e => `Memory alarm on ${e.node}`],
    memory_alarm_over: ["good", e => `Memory alarm on ${e.node} cleared`],
    drained: ["warn", e => `${e.node} was drained for maintenance`],
    revived: ["good", e => `${e.node} was revived and is back in service`],
};

const SAME_MS = 60000;

/** Leaders go back to a node that returned a few at a time: that is one event. */
function gathered(list) {
    const kept = [];
    for (const event of list) {
        const before = kept.findLast(one => one.kind === "leads" && one.node === event.node && one.from === event.from);
        if (event.kind === "leads" && before && event.at - before.at < SAME_MS) before.groups += event.groups;
        else kept.push({...event});
    }
    return kept;
}

/** [{at, level, text, node}, ...], the oldest first. */
export async function events([from]) {
    const all = await tryGet(`cluster/events?after=${from}`, []);
    if (all instanceof ForbiddenList) return all;
    const found = gathered(all);
    const short = shortNames(found.flatMap(event => [event.node, event.from ?? event.node]));
    return found
        .filter(event => WORDS[event.kind])
        .map(event => {
            const [level, words] = WORDS[event.kind];
            return {at: event.at, kind: event.kind, level, node: event.node, text: words({...event, node: short(event.node), from: short(event.from ?? "")})};
        });
}

const SHOWN_MAX = 12;

/** The events as a list, the newest first. */
export function happenings(list) {
    if (list instanceof ForbiddenList) return table(list, []);
    const clock = ms => new Date(ms).toLocaleTimeString("sv");
    const shown = list.slice(-SHOWN_MAX).reverse();
    return [
        shown.length
            ? h(
                  "ol",
                  {className: "happenings"},
                  shown.map(event =>
                      h("li", {className: event.level}, h("time", {dateTime: new Date(event.at).toISOString()}, clock(event.at)), event.text),
                  ),
              )
            : h("p", {className: "quiet"}, "No restarts, leader changes or alarms in this time range."),
        list.length > shown.length && h("p", {className: "quiet"}, `Earlier events not shown: ${list.length - shown.length}`),
    ];
}
