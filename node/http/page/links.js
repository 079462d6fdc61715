// Shovels and federation links: state first, with what keeps one from running.
import {ask, button} from "./actions.js";
import {ForbiddenList, call, path, tryGet} from "./api.js";
import {count, h, plain, when} from "./dom.js";
import {addForm, rowButtons} from "./editor.js";
import {vhostNames} from "./exchanges.js";
import {withWarning} from "./forms.js";
import {explicitUri, shovelKind, upstreamKind} from "./link_kinds.js";
import {plainError} from "./errors.js";
import {table} from "./table.js";
import {inVhost} from "./vhost.js";

/** The API gives this time in UTC, without saying so. */
const lastChanged = link => (link.timestamp ? when(Date.parse(`${link.timestamp.replace(" ", "T")}Z`)) : "");

const restartButton = (what, vhost, place, context) =>
    context.may.manage(vhost) && button("Restart", async () => {
        ask(`Restart ${what}`, vhost, "Messages that the destination has not confirmed yet can arrive twice.");
        await call("DELETE", `${place}/restart`);
        context.redraw();
    });

const word = value => h("span", {className: {running: "good", starting: "warn"}[value] ?? (value ? "bad" : "quiet")}, value ?? "unknown");

const notes = link => [
    link.blocked_status && link.blocked_status !== "running" ? h("div", {className: "quiet"}, link.blocked_status) : "",
    link.undeliverable
        ? h("div", {className: "warn"}, `${count(link.undeliverable)} undeliverable; latest reason: ${plainError(link.undeliverable_reason)}`)
        : "",
    link.parked ? h("div", {className: "quiet"}, `${count(link.parked)} parked at the source since the link started`) : "",
];

const LAG = [
    {
        title: "Backlog (messages)",
        number: true,
        cell: l =>
            typeof l.lag_messages === "number"
                ? h("span", {className: l.lag_messages > 0 ? "warn" : ""}, count(l.lag_messages))
                : h("span", {className: "quiet"}, "unknown"),
    },
    {title: "Lag", number: true, cell: l => (typeof l.lag_seconds === "number" ? `${count(Math.round(l.lag_seconds))} s` : "–")},
];

const SHOVELS = context => [
    {title: "Name", name: true, cell: s => s.name},
    {
        title: "State",
        wide: true,
        cell: s => [
            word(s.state),
            ...notes(s),
            s.reason ? h("div", {className: "bad"}, plainError(s.reason)) : "",
        ],
    },
    ...LAG,
    {
        title: "Source",
        name: true,
        cell: s => [plain(explicitUri(s.src_uri, s.vhost)), h("div", {className: "quiet"}, s.src_queue ?? s.src_exchange ?? s.src_address ?? "")],
    },
    {
        title: "Destination",
        name: true,
        cell: s => [plain(explicitUri(s.dest_uri, s.vhost)), h("div", {className: "quiet"}, s.dest_queue ?? s.dest_exchange ?? s.dest_address ?? "")],
    },
    {title: "Virtual host", cell: s => s.vhost ?? ""},
    {title: "Node", cell: s => s.node},
    {title: "Remaining", number: true, cell: s => plain(s.remaining)},
    {title: "Pending", number: true, cell: s => count(s.pending)},
    {title: "Last changed", cell: lastChanged},
    {
        title: "",
        cell: s =>
            s.vhost && [
                restartButton(`shovel ${s.name}`, s.vhost, path("shovels", "vhost", s.vhost, s.name), context),
                " ",
                context.may.changePolicies(s.vhost) && rowButtons(shovelKind([]), {vhost: s.vhost, name: s.name}, context),
            ],
    },
];

const LINKS = context => [
    {title: "Upstream", name: true, cell: l => l.upstream},
    {title: "State", wide: true, cell: l => [word(l.status), ...notes(l), l.error ? h("div", {className: "bad"}, plainError(l.error)) : ""]},
    ...LAG,
    {title: "Exchange / queue", name: true, cell: l => (l.queue ? `queue ${l.queue}` : `exchange ${l.exchange}`)},
    {title: "URI", name: true, cell: l => l.uri},
    {title: "Virtual host", cell: l => l.vhost},
    {title: "Node", cell: l => l.node},
    {title: "Last changed", cell: lastChanged},
    {
        title: "",
        cell: l =>
            restartButton(`the link of ${l.queue ?? l.exchange} to ${l.upstream}`, l.vhost, path("federation-links", "vhost", l.vhost, l.id, l.node), context),
    },
];

const MISSING = [
    {title: "Defined by", name: true, cell: l => `${l.kind} ${l.name}`},
    {title: "State", wide: true, cell: l => [word(l.status), h("div", {className: "bad"}, plainError(l.reason ?? ""))]},
    {title: "Upstream", name: true, cell: l => l.upstream},
    {title: "Virtual host", cell: l => l.vhost},
];

const DOWNSTREAMS = [
    {title: "Cluster", name: true, cell: d => d.downstream ?? ""},
    {title: "State", cell: d => word(d.status)},
    {title: "Backlog (messages)", number: true, cell: d => h("span", {className: d.messages > 0 ? "warn" : ""}, count(d.messages))},
    {title: "Exchange", name: true, cell: d => d.exchange},
    {title: "Virtual host", cell: d => d.vhost},
    {title: "Node", cell: d => d.node},
];

const UPSTREAMS = context => [
    {title: "Name", name: true, cell: u => u.name},
    {title: "Virtual host", cell: u => u.vhost},
    {title: "URI", name: true, cell: u => plain(u.value?.uri)},
    {title: "Settings", name: true, cell: u => plain({...u.value, uri: undefined})},
    {title: "", cell: u => context.may.changeFederation(u.vhost) && rowButtons(upstreamKind([]), u, context)},
];

/** A policymaker may change shovels, but not see their status. Their definitions then make the rows. */
async function shovelRows() {
    const statuses = await tryGet("shovels", []);
    if (!(statuses instanceof ForbiddenList)) return statuses;
    const members = value => Object.fromEntries(Object.entries(value).map(([key, one]) => [key.replaceAll("-", "_"), one]));
    return (await tryGet("parameters/shovel", [])).map(({vhost, name, value}) => ({...members(value), vhost, name}));
}

export async function links(parts, context) {
    const [shovels, federation, missing, downstreams, upstreams, vhosts] = await Promise.all([
        shovelRows(),
        tryGet("federation-links", []),
        tryGet("missing-links", []),
        tryGet("federation-downstreams", []),
        tryGet("parameters/federation-upstream", []),
        vhostNames().then(names => names.filter(context.may.changePolicies)),
    ]);
    return [
        h("h1", {}, "Shovels and federation"),
        ...(inVhost(missing).length ? [h("h2", {}, "Links that no node runs"), table(inVhost(missing), MISSING)] : []),
        !context.may.monitor && h("p", {className: "quiet"}, "The state and the backlog of links require the monitoring tag."),
        h("h2", {}, "Shovels"),
        table(inVhost(shovels), SHOVELS(context), undefined, "No shovels."),
        vhosts.length > 0 && withWarning(
            "In this form, amqp:// is the virtual host that you choose here. For another one, write amqp:///NAME.",
            addForm(shovelKind(vhosts), "Add a new shovel", "Add shovel"),
        ),
        h("h2", {}, "Federation links"),
        table(inVhost(federation), LINKS(context), undefined, "No federation links. To create one, add an upstream and a matching policy."),
        h("h2", {}, "Federation downstreams"),
        table(inVhost(downstreams), DOWNSTREAMS, undefined, "No other cluster federates an exchange from this cluster."),
        h("h2", {}, "Federation upstreams"),
        table(inVhost(upstreams), UPSTREAMS(context), undefined, "No federation upstreams."),
        vhosts.some(context.may.changeFederation) && addForm(upstreamKind(vhosts), "Add a new upstream", "Add upstream"),
    ];
}
