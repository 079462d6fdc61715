// Which queue or connection is to blame: the few that stand out, with the reason in words.
import {ForbiddenList, tryGet} from "./api.js";
import {bytes, count, h, rate} from "./dom.js";
import {table} from "./table.js";
import {queueLink} from "./exchanges.js";
import {isLog, totalOf} from "./log.js";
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

function reasons(q) {
    if (isLog(q)) return backlog(q) >= WAITS ? [["warn", "a stream consumer is behind"]] : [];
    const growth = q.messages_details?.rate ?? 0;
    return [
        q.messages && !q.consumers && ["bad", "no consumers"],
        q.messages_dlx > 0 && ["warn", `${count(q.messages_dlx)} waiting for another queue`],
        growth >= GROWS && ["warn", `growing by ${rate(q.messages_details)}`],
        growth <= -GROWS && ["good", `shrinking by ${rate({rate: -growth})}`],
        q.messages_unacknowledged > WAITS && ["warn", `${count(q.messages_unacknowledged)} unacked`],
    ].filter(Boolean);
}

/** The longest queues, those that grow fastest, and those whose messages wait for another queue, in one list. */
export async function queuesToBlame(areSomeWaiting) {
    const columns = "vhost,name,type,max_offset_lag,messages,messages_dlx,messages_unacknowledged,consumers,messages_details.rate";
    const orders = ["messages", "messages_details.rate", areSomeWaiting && "messages_dlx"].filter(Boolean);
    const found = await Promise.all(orders.map(sort => candidates(sort, columns)));
    if (found[0].items instanceof ForbiddenList) return table(found[0].items, []);
    const byName = new Map(found.flatMap(answer => answer.items).map(q => [`${q.vhost}\n${q.name}`, q]));
    const rows = [...byName.values()]
        .filter(q => backlog(q) >= WAITS || reasons(q).length)
        .sort((a, b) => backlog(b) - backlog(a))
        .slice(0, SHOWN);
    return table(
        rows,
        [
            {title: "Queue", name: true, cell: q => [queueLink(q.vhost, q.name), q.vhost !== "/" && h("div", {className: "quiet"}, q.vhost)]},
            {title: "Messages", number: true, cell: q => count(backlog(q))},
            {title: "Status", wide: true, cell: q => reasons(q).map(([level, text]) => h("div", {className: level}, text))},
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
