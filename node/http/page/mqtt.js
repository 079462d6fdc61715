// The MQTT tab: sessions with their subscriptions, and the retained messages of one virtual host.
import {onlyOwn, unavailable} from "./access.js";
import {viewState} from "./address.js";
import {call, get, path} from "./api.js";
import {ask, button} from "./actions.js";
import {bytes, count, duration, h, tags} from "./dom.js";
import {table} from "./table.js";
import {vhostNames} from "./exchanges.js";
import {paged} from "./paging.js";
import {formatPayload} from "./payload.js";
import {defaultVhost, setListState} from "./vhost.js";

const UNFOLDED_SUBSCRIPTIONS_MAX = 5;
const UNFOLDED_PAYLOAD_MAX = 80; // characters

const fold = (key, summary, content) => h("details", {"data-fold": key}, h("summary", {}, summary), content);
const timeLeft = row => (row.expires_in_s === null ? "" : duration(row.expires_in_s * 1000));

function subscriptions(session) {
    const options = one => tags([`QoS ${one.qos}`, one.no_local && "no local", one.retain_as_published && "retain as published"]);
    const lines = session.subscriptions.map(one => h("div", {}, `${one.filter} `, options(one)));
    if (lines.length <= UNFOLDED_SUBSCRIPTIONS_MAX) return lines;
    return fold(path(session.vhost, session.client_id), `${count(lines.length)} subscriptions`, lines);
}

const SESSION_COLUMNS = [
    {title: "Client ID", sort: "client_id", name: true, cell: s => s.client_id},
    {title: "Virtual host", sort: "vhost", cell: s => s.vhost},
    {title: "User name", sort: "user", cell: s => s.user},
    {title: "State", sort: "state", cell: s => h("span", {className: s.node ? "good" : "quiet"}, s.state)},
    {title: "Node", sort: "node", cell: s => s.node},
    {title: "Expires in", sort: "expires_in_s", cell: timeLeft},
    {
        title: "Messages",
        sort: "messages",
        number: true,
        cell: s => s.queue && h("a", {href: `#/queue/${path(s.vhost, s.queue)}`}, count(s.messages)),
    },
    {title: "Subscriptions", wide: true, cell: subscriptions},
];

function payload(message) {
    if (message.payload === undefined) return h("span", {className: "bad"}, "unreadable");
    const {format, text, size} = formatPayload(message);
    if (format !== "binary" && message.payload.length <= UNFOLDED_PAYLOAD_MAX) return message.payload;
    return fold(message.topic, size < message.payload_bytes ? `${format}, the first ${bytes(size)}` : format, h("pre", {}, text));
}

function retainedColumns(vhost, {may, redraw}) {
    const remove = ({topic}) => button("Delete", async () => {
        ask(`Delete the retained message of ${topic}`, vhost, "Its subscribers will receive an empty message.");
        await call("DELETE", path("mqtt", "retained", vhost, topic));
        redraw();
    }, true);
    return [
        {title: "Topic", name: true, cell: m => m.topic},
        {title: "Payload", wide: true, cell: payload},
        {title: "Size", number: true, cell: m => bytes(m.payload_bytes)},
        {title: "QoS", number: true, cell: m => m.qos},
        {title: "Expires in", cell: timeLeft},
        ...(may.onSomeName("write", vhost) ? [{title: "Action", cell: remove}] : []),
    ];
}

async function retained(context) {
    const names = await vhostNames();
    const vhost = names.includes(defaultVhost()) ? defaultVhost() : names[0];
    if (!vhost) return unavailable("you have no access to any virtual host");
    const filter = viewState("filter") ?? "";
    const cursors = viewState("after")?.split("#") ?? []; // the last topic of each earlier page; no topic contains "#"
    const query = `filter=${encodeURIComponent(filter)}&after=${encodeURIComponent(cursors.at(-1) ?? "")}`;
    const {items, next, message} = await get(`${path("mqtt", "retained", vhost)}?${query}`).catch(error => error);
    const change = what => {
        setListState(what);
        context.redraw();
    };
    const turn = (word, disabled, to) => h("button", {type: "button", disabled, onclick: () => change({after: to.join("#")})}, word);
    const onchange = event => change({filter: event.target.value, after: ""});
    return [
        h(
            "div",
            {className: "tools"},
            h("input", {type: "search", placeholder: "Filter, as in home/#", "aria-label": "Topic filter", value: filter, onchange}),
            turn("◀", !cursors.length, cursors.slice(0, -1)),
            h("span", {}, `Page ${cursors.length + 1}`),
            turn("▶", !next, [...cursors, next]),
            h("span", {className: "quiet"}, `in virtual host ${vhost}`),
        ),
        items ? table(items, retainedColumns(vhost, context), undefined, "No retained messages.") : h("p", {className: "bad"}, message),
    ];
}

const SECTIONS = [
    {key: "sessions", title: "Sessions", view: async context => [onlyOwn("sessions"), await paged("mqtt/sessions", SESSION_COLUMNS, context)]},
    {key: "retained", title: "Retained messages", view: retained},
];

export async function mqtt([key], context) {
    const shown = SECTIONS.find(one => one.key === key) ?? SECTIONS[0];
    const link = one => h("a", {href: `#/mqtt/${one.key}`, className: one === shown ? "here" : ""}, one.title);
    const view = context.may.useQueues ? await shown.view(context) : unavailable(context.may.queueRefusal);
    const section = h("section", {}, h("h1", {}, `MQTT ${shown.title.toLowerCase()}`), view);
    return h("div", {className: "side"}, section, h("aside", {}, SECTIONS.map(link)));
}
