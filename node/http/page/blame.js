// The queues with the largest backlog and the busiest connections. Only the cluster's findings mark a queue as a problem.
import {ForbiddenList, tryGet} from "./api.js";
import {bytes, count, h, rate} from "./dom.js";
import {table} from "./table.js";
import {queueLink} from "./exchanges.js";
import {isLog, totalOf} from "./log.js";
import {labelsOf} from "./troubles.js";
import {listPath} from "./vhost.js";

const SHOWN = 6;
const PAGE_SIZE_MAX = 500;
const GROWS = 1; // messages a second: below, a queue only breathes
const WAITS = 1000; // messages that may wait without a word about it

const worst = (list, sort, columns, size = SHOWN) =>
    tryGet(`${listPath(list)}?page=1&page_size=${size}&sort=${sort}&sort_reverse=true&columns=${columns}`, {items: []});

/** A stream retains messages whether or not they were read, so only a consumer's lag is a backlog. */
const backlog = q => (isLog(q) ? (q.max_offset_lag ?? 0) : totalOf(q));

/** Long streams must not push the queues out of the list. */
async function candidates(sort, columns) {
    const first = await worst("queues", sort, columns);
    return first.page_count > 1 && first.items.some(isLog) ? worst("queues", sort, columns, PAGE_SIZE_MAX) : first;
}

function figures(q) {
    if (isLog(q)) return backlog(q) >= WAITS ? ["a stream consumer is behind"] : [];
    const growth = q.messages_details?.rate ?? 0;
    return [
        q.messages && !q.consumers && "no consumers",
        q.messages_dlx > 0 && `${count(q.messages_dlx)} waiting for another queue`,
        Math.abs(growth) >= GROWS && `${growth > 0 ? "growing" : "shrinking"} by ${rate({rate: Math.abs(growth)})}`,
        q.messages_unacknowledged > WAITS && `${count(q.messages_unacknowledged)} unacked`,
    ].filter(Boolean);
}

function status(q, found) {
    const labels = labelsOf(found, {type: "queue", vhost: q.vhost, name: q.name});
    return [...labels, ...figures(q).filter(text => !labels.some(label => label.text === text)).map(text => ({level: "quiet", text}))];
}

/** The longest queues, those that grow fastest, and those whose messages wait for another queue, in one list. `findings` is a promise. */
export async function queuesToBlame(areSomeWaiting, findings) {
    const columns = "vhost,name,type,max_offset_lag,messages,messages_dlx,messages_unacknowledged,consumers,messages_details.rate";
    const orders = ["messages", "messages_details.rate", areSomeWaiting && "messages_dlx"].filter(Boolean);
    const found = await Promise.all(orders.map(sort => candidates(sort, columns)));
    if (found[0].items instanceof ForbiddenList) return table(found[0].items, []);
    const byName = new Map(found.flatMap(answer => answer.items).map(q => [`${q.vhost}\n${q.name}`, q]));
    const problems = await findings;
    const rows = [...byName.values()]
        .filter(q => backlog(q) >= WAITS || status(q, problems).length)
        .sort((a, b) => backlog(b) - backlog(a))
        .slice(0, SHOWN);
    return table(
        rows,
        [
            {title: "Queue", name: true, cell: q => [queueLink(q.vhost, q.name), q.vhost !== "/" && h("div", {className: "quiet"}, q.vhost)]},
            {title: "Messages", number: true, cell: q => count(backlog(q))},
            {title: "Status", wide: true, cell: q => status(q, problems).map(({level, text}) => h("div", {className: level}, text))},
        ],
        undefined,
        "No queue has a large or growing backlog, or messages without a consumer.",
    );
}

export async function connectionsToBlame() {
    const {items} = await worst(
        "connections",
        "recv_oct_details.rate",
        "name,user_provided_name,user,node,state,channels,recv_oct_details.rate,send_oct_details.rate",
    );
    const link = c => h("a", {href: `#/connection/${encodeURIComponent(c.name)}`}, c.user_provided_name || c.name);
    const flow = details => `${bytes(details?.rate ?? 0)}/s`;
    return table(
        items,
        [
            {
                title: "Connection",
                name: true,
                cell: c => [link(c), c.state !== "running" && h("div", {className: "warn"}, c.state), h("div", {className: "quiet"}, c.user)],
            },
            {title: "From client", number: true, cell: c => flow(c.recv_oct_details)},
            {title: "To client", number: true, cell: c => flow(c.send_oct_details)},
        ],
        undefined,
        "No connections.",
    );
}
