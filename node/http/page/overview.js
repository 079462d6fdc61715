// The cluster at a glance: what waits and flows, what happened, who is to blame, how the nodes are. Definitions at the end, as
// RabbitMQ's users expect.
import {onlyOwn} from "./access.js";
import {tryGet} from "./api.js";
import {archivePanel, archiveStatus} from "./archive.js";
import {connectionsToBlame, queuesToBlame} from "./blame.js";
import {timeChart} from "./chart.js";
import {bytes, card, count, duration, h, rate} from "./dom.js";
import {table} from "./table.js";
import {exportForm, importForm} from "./definitions.js";
import {events, gapOf, happenings, history, perSecond, rangePicker, steadied, sum, whileMajority} from "./history.js";
import {integrityCell} from "./integrity.js";
import {lagPanel} from "./kafka.js";
import {removals} from "./ledger.js";
import {nodeLink} from "./node.js";
import {placementPanel} from "./placement.js";
import {sitePanel, siteStatus} from "./standby.js";
import {LAG_TO_WORRY, clusterPicture} from "./cluster.js";
import {selectedVhost} from "./vhost.js";

function totals({overview: o, may}) {
    const t = o.object_totals ?? {},
        q = o.queue_totals?.omitted_queues ? {} : (o.queue_totals ?? {}),
        m = o.message_stats ?? {};
    return h(
        "div",
        {className: "cards"},
        card("ready", count(q.messages_ready)),
        card("unacked", count(q.messages_unacknowledged)),
        q.messages_dlx > 0 && card("waiting for another queue", count(q.messages_dlx), "moved or dead-lettered"),
        card("published", rate(m.publish_details) || "–"),
        card("delivered", rate(m.deliver_get_details) || "–"),
        card(may.monitor ? "connections" : "own connections", count(t.connections)),
        card(may.monitor ? "channels" : "own channels", count(t.channels)),
        card("consumers", count(t.consumers)),
        card("queues", count(t.queues)),
        card("exchanges", count(t.exchanges)),
    );
}

// --- charts ---

const LENGTHS = [
    ["queue_totals.messages_ready", "ready"],
    ["queue_totals.messages_unacknowledged", "unacked"],
];
const FLOWS = [
    ["message_stats.publish", "publish"],
    ["message_stats.deliver_get", "deliver / get"],
    ["message_stats.ack", "ack"],
    ["message_stats.redeliver", "redelivered"],
    ["message_stats.return_unroutable", "unroutable (return)"],
    ["message_stats.drop_unroutable", "unroutable (drop)"],
];
const perSecondText = value => (typeof value === "number" ? rate({rate: value}) : "–");

export function clusterCharts({nodes, span}, marks) {
    const all = Object.values(nodes),
        gap = gapOf(nodes, LENGTHS[0][0], marks);
    const total = lists => whileMajority(steadied(sum(lists), marks), lists, gap);
    const lengths = LENGTHS.map(([column, name]) => ({name, points: total(all.map(node => node[column]))}));
    const flows = FLOWS.map(([column, name]) => ({name, points: sum(all.map(node => perSecond(node[column])))}));
    return [
        timeChart({title: "Queued messages", series: lengths, span, marks, gap, format: value => count(value && Math.round(value))}),
        timeChart({title: "Message rates", series: flows, span, marks, gap, format: perSecondText}),
    ];
}
export const CLUSTER_COLUMNS = [...LENGTHS, ...FLOWS].map(([column]) => column);

// --- nodes ---

const share = (used, total) => (total ? h("div", {className: "quiet"}, `of ${count(total)}`) : "");

const NODE_COLUMNS = [
    {
        title: "Name",
        name: true,
        cell: n => [
            nodeLink(n.name),
            n.witness && h("div", {className: "quiet"}, "witness"),
            n.being_drained && h("div", {className: "warn"}, "drained"),
        ],
    },
    {
        title: "State",
        cell: n => (n.running ? h("span", {className: "good"}, "running") : h("span", {className: "bad"}, "down")),
    },
    {title: "Raft groups led", number: true, cell: n => count(n.groups_led)},
    {
        title: "Replication lag (entries)",
        number: true,
        cell: n => (n.running ? h("span", {className: n.lag > LAG_TO_WORRY ? "warn" : ""}, count(n.lag)) : "–"),
    },
    {
        title: "Memory",
        number: true,
        cell: n => [
            h("span", {className: n.mem_alarm ? "bad" : ""}, bytes(n.mem_used)),
            n.mem_limit ? h("div", {className: "quiet"}, `${bytes(n.mem_limit)} high watermark`) : "",
        ],
    },
    {
        title: "Free disk space",
        number: true,
        cell: n => [
            h("span", {className: n.disk_free_alarm ? "bad" : ""}, bytes(n.disk_free)),
            n.disk_free_limit ? h("div", {className: "quiet"}, `${bytes(n.disk_free_limit)} low watermark`) : "",
        ],
    },
    {title: "Last scrub", number: true, cell: integrityCell},
    {title: "File descriptors", number: true, cell: n => [count(n.fd_used), share(n.fd_used, n.fd_total)]},
    {title: "Sockets", number: true, cell: n => count(n.sockets_used)},
    {title: "Uptime", number: true, cell: n => (n.running ? duration(n.uptime) : "–")},
    {title: "Shards", number: true, cell: n => count(n.processors)},
];

/** Leaders tell how far each follower is behind them. */
export function addLag(nodes) {
    for (const node of nodes) node.lag = nodes.reduce((total, other) => total + (other.follower_lag?.[node.name] ?? 0), 0);
    return nodes;
}

// --- what is looked up now and then ---

const folded = (title, ...inside) => h("details", {"data-fold": title}, h("summary", {}, title), ...inside);

function ports(o) {
    return folded(
        "Ports",
        table(o.listeners ?? [], [
            {title: "Node", cell: l => l.node},
            {title: "Protocol", cell: l => l.protocol},
            {title: "Bound to", cell: l => l.ip_address},
            {title: "Port", number: true, cell: l => String(l.port)},
        ]),
    );
}

function churn(o) {
    const c = o.churn_rates ?? {};
    if (!Object.keys(c).length) return "";
    const row = (name, made, gone) => ({name, made: c[made], madeRate: c[`${made}_details`], gone: c[gone], goneRate: c[`${gone}_details`]});
    const rows = [
        row("Connections", "connection_created", "connection_closed"),
        row("Channels", "channel_created", "channel_closed"),
        row("Queues", "queue_declared", "queue_deleted"),
    ];
    return folded(
        "Churn statistics",
        table(rows, [
            {title: "Object", cell: r => r.name},
            {title: "Created", number: true, cell: r => count(r.made)},
            {title: "Creation rate", number: true, cell: r => rate(r.madeRate)},
            {title: "Closed / deleted", number: true, cell: r => count(r.gone)},
            {title: "Close / delete rate", number: true, cell: r => rate(r.goneRate)},
        ]),
    );
}

export async function overview(parts, context) {
    const {monitor} = context.may;
    const past = history(CLUSTER_COLUMNS, context);
    const [{span, nodes: samples}, nodes, queues, connections, site, archive] = await Promise.all([
        past,
        tryGet("nodes", []),
        queuesToBlame(context.overview.queue_totals?.messages_dlx > 0, context.findings),
        connectionsToBlame(),
        siteStatus(),
        archiveStatus(),
    ]);
    const [marks, picture, placement] = await Promise.all([
        events(span),
        clusterPicture(context.overview.cluster_name, addLag(nodes), site, await context.findings),
        nodes.length ? placementPanel() : "",
    ]);
    return [
        h("div", {className: "title"}, h("h1", {}, "Overview"), monitor && rangePicker(context)),
        selectedVhost() && h("p", {className: "quiet"}, `The totals cover all virtual hosts that you can see. The lists of queues and clients show only ${selectedVhost()}.`),
        totals(context),
        picture,
        sitePanel(site),
        archivePanel(archive),
        nodes.length
            ? h("div", {className: "charts"}, clusterCharts({span, nodes: samples}, marks))
            : h("p", {className: "quiet"}, "The cluster's charts, events and nodes require the monitoring or administrator tag."),
        h(
            "div",
            {className: "panels"},
            monitor && h("section", {}, h("h2", {}, "Recent events"), happenings(marks)),
            h("section", {}, h("h2", {}, "Queues with a backlog"), queues),
            lagPanel(context),
            h("section", {}, h("h2", {}, "Busiest connections"), onlyOwn("connections"), connections),
        ),
        monitor && [h("h2", {}, "Nodes"), table(nodes, NODE_COLUMNS)],
        placement,
        removals(context.overview.ledger),
        churn(context.overview),
        ports(context.overview),
        context.may.administer && exportForm(),
        context.may.changeSettings && importForm(),
    ];
}
