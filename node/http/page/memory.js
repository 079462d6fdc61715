// A node's memory by purpose, and the connections, queues, vhosts and users that hold most of it.
import {bytes, count, h} from "./dom.js";
import {table} from "./table.js";
import {queueLink} from "./exchanges.js";

const PURPOSES = {
    messages: "Message bodies",
    queues: "Queues and their indexes",
    definitions: "Definitions",
    connections: "Connections",
    channels: "Channels and consumers",
    publishes: "Publishes in progress",
    deliveries: "Unread deliveries",
    other: "Other",
};

const number = (title, key) => ({title, number: true, cell: row => count(row[key])});
const text = (title, key) => ({title, name: true, cell: row => row[key]});
const connectionLink = c => h("a", {href: `#/connection/${encodeURIComponent(c.name)}`}, c.user_provided_name || c.name);

function panel(title, rows, columns, ...notes) {
    const size = {title: "Memory", number: true, cell: row => bytes(row.bytes)};
    return h("section", {}, h("h2", {}, title), table(rows, [...columns, size], undefined, "This node has none."), ...notes);
}

function budgetNote({object_bytes: used, object_limit: limit}) {
    if (!limit) return undefined;
    const usage = `Connections, channels, consumers and definitions use ${bytes(used)} of their budget of ${bytes(limit)}.`;
    return used < limit ? h("p", {className: "quiet"}, usage) : h("p", {className: "warn"}, `${usage} New ones may be refused.`);
}

// `top` is the reply of nodes/NAME/memory/top, or null if there was none.
export function memoryPanels(top) {
    if (!top) return undefined;
    const purposes = Object.entries(top.purposes).map(([key, size]) => ({name: PURPOSES[key] ?? key, bytes: size}));
    const sums = [number("Connections", "connections"), number("Queues", "queues")];
    const waiting = top.publishers_waiting > 0 && h("p", {className: "warn"}, `Publishers that wait to send a large message: ${count(top.publishers_waiting)}`);
    const sockets = h("p", {className: "quiet"}, `The kernel holds another ${bytes(top.socket_bytes)} in socket buffers.`);
    return h(
        "div",
        {className: "panels"},
        panel("Memory by purpose", purposes, [text("Purpose", "name")], sockets, budgetNote(top), waiting),
        panel("Memory by connection", top.connections, [{title: "Connection", name: true, cell: connectionLink}, text("User", "user"), number("Channels", "channels")]),
        panel("Memory by queue", top.queues, [{title: "Queue", name: true, cell: q => queueLink(q.vhost, q.name)}, text("Virtual host", "vhost")]),
        panel("Memory by virtual host", top.vhosts, [text("Virtual host", "name"), ...sums]),
        panel("Memory by user", top.users, [text("User", "name"), ...sums]),
    );
}
