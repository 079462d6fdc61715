// Shovels and federation links: state first, with what keeps one from running.
import {call, path, tryGet} from "./api.js";
import {button} from "./actions.js";
import {count, h, plain} from "./dom.js";
import {table} from "./table.js";
import {form} from "./forms.js";
import {vhostNames} from "./exchanges.js";
import {defaultVhost, inVhost} from "./vhost.js";

const word = value =>
    h("span", {className: value === "running" ? "good" : value === "starting" ? "warn" : "bad"}, value ?? "unknown");

const notes = link => [
    link.blocked_status && link.blocked_status !== "running" ? h("div", {className: "quiet"}, link.blocked_status) : "",
    link.undeliverable
        ? h("div", {className: "warn"}, `${count(link.undeliverable)} undeliverable; latest reason: ${link.undeliverable_reason}`)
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
            s.reason ? h("div", {className: "bad"}, s.reason) : "",
        ],
    },
    ...LAG,
    {
        title: "Source",
        name: true,
        cell: s => [s.src_uri, h("div", {className: "quiet"}, s.src_queue ?? s.src_exchange ?? s.src_address ?? "")],
    },
    {
        title: "Destination",
        name: true,
        cell: s => [s.dest_uri, h("div", {className: "quiet"}, s.dest_queue ?? s.dest_exchange ?? s.dest_address ?? "")],
    },
    {title: "Virtual host", cell: s => s.vhost ?? ""},
    {title: "Node", cell: s => s.node},
    {title: "Remaining", number: true, cell: s => plain(s.remaining)},
    {title: "Pending", number: true, cell: s => count(s.pending)},
    {title: "Last changed", cell: s => s.timestamp},
    {
        title: "",
        cell: s =>
            s.vhost
                ? [
                      context.may.manage(s.vhost) && button("Restart", async () => {
                          await call("DELETE", `${path("shovels", "vhost", s.vhost, s.name)}/restart`);
                          context.redraw();
                      }),
                      " ",
                      context.may.changePolicies(s.vhost) && button(
                          "Delete",
                          async () => {
                              await call("DELETE", path("parameters", "shovel", s.vhost, s.name));
                              context.redraw();
                          },
                          true,
                          `Delete shovel ${s.name}?`,
                      ),
                  ]
                : "",
    },
];

const LINKS = context => [
    {title: "Upstream", name: true, cell: l => l.upstream},
    {title: "State", wide: true, cell: l => [word(l.status), ...notes(l), l.error ? h("div", {className: "bad"}, l.error) : ""]},
    ...LAG,
    {title: "Exchange / queue", name: true, cell: l => (l.queue ? `queue ${l.queue}` : `exchange ${l.exchange}`)},
    {title: "URI", name: true, cell: l => l.uri},
    {title: "Virtual host", cell: l => l.vhost},
    {title: "Node", cell: l => l.node},
    {title: "Last changed", cell: l => l.timestamp},
    {
        title: "",
        cell: l =>
            context.may.manage(l.vhost) && button("Restart", async () => {
                await call("DELETE", `${path("federation-links", "vhost", l.vhost, l.id, l.node)}/restart`);
                context.redraw();
            }),
    },
];

const MISSING = [
    {title: "Defined by", name: true, cell: l => `${l.kind} ${l.name}`},
    {title: "State", wide: true, cell: l => [word(l.status), h("div", {className: "bad"}, l.reason)]},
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
    {
        title: "",
        cell: u =>
            context.may.changePolicies(u.vhost) && button(
                "Delete",
                async () => {
                    await call("DELETE", path("parameters", "federation-upstream", u.vhost, u.name));
                    context.redraw();
                },
                true,
                `Delete upstream ${u.name}?`,
            ),
    },
];

const compact = object =>
    Object.fromEntries(Object.entries(object).filter(([, value]) => value !== "" && value !== undefined));

async function addShovel(v) {
    const number = value => (value === "" ? "" : Number(value));
    await call("PUT", path("parameters", "shovel", v.vhost, v.name), {
        value: compact({
            "src-protocol": "amqp091",
            "dest-protocol": "amqp091",
            "src-uri": v.src_uri,
            "src-queue": v.src_queue,
            "dest-uri": v.dest_uri,
            "dest-queue": v.dest_queue,
            "dest-exchange": v.dest_exchange,
            "ack-mode": v.ack,
            "src-prefetch-count": number(v.prefetch),
            "reconnect-delay": number(v.delay),
        }),
    });
    return "Shovel added.";
}

export async function links(parts, context) {
    const [shovels, federation, missing, downstreams, upstreams, vhosts] = await Promise.all([
        tryGet("shovels", []),
        tryGet("federation-links", []),
        tryGet("missing-links", []),
        tryGet("federation-downstreams", []),
        tryGet("parameters/federation-upstream", []),
        vhostNames().then(names => names.filter(context.may.changePolicies)),
    ]);
    return [
        h("h1", {}, "Shovels and federation"),
        ...(inVhost(missing).length ? [h("h2", {}, "Links that no node runs"), table(inVhost(missing), MISSING)] : []),
        h("h2", {}, "Shovels"),
        table(inVhost(shovels), SHOVELS(context), undefined, "No shovels."),
        vhosts.length > 0 && form(
            "Add a new shovel",
            [
                {name: "vhost", label: "Virtual host", options: vhosts, value: defaultVhost()},
                {name: "name", label: "Name", required: true},
                {name: "src_uri", label: "Source URI", value: "amqp://", required: true},
                {name: "src_queue", label: "Source queue", required: true},
                {name: "dest_uri", label: "Destination URI", value: "amqp://", required: true},
                {name: "dest_queue", label: "Destination queue"},
                {name: "dest_exchange", label: "Or destination exchange"},
                {name: "ack", label: "Acknowledgement mode", options: ["on-confirm", "on-publish", "no-ack"]},
                {name: "prefetch", label: "Prefetch count", type: "number", hint: "1000"},
                {name: "delay", label: "Reconnect delay (s)", type: "number", hint: "5"},
            ],
            "Add shovel",
            addShovel,
        ),
        h("h2", {}, "Federation links"),
        table(inVhost(federation), LINKS(context), undefined, "No federation links. To create one, add an upstream and a matching policy."),
        h("h2", {}, "Federation downstreams"),
        table(inVhost(downstreams), DOWNSTREAMS, undefined, "No other cluster federates an exchange from this cluster."),
        h("h2", {}, "Federation upstreams"),
        table(inVhost(upstreams), UPSTREAMS(context), undefined, "No federation upstreams."),
        vhosts.length > 0 && form(
            "Add a new upstream",
            [
                {name: "vhost", label: "Virtual host", options: vhosts, value: defaultVhost()},
                {name: "name", label: "Name", required: true},
                {name: "uri", label: "URI", required: true, hint: "amqp://user:password@host"},
                {name: "more", label: "Settings", type: "lines", hint: "max-hops=1\nack-mode=on-confirm"},
            ],
            "Add upstream",
            async v => {
                const settings = Object.fromEntries(
                    v.more
                        .split("\n")
                        .map(l => l.split("=").map(w => w.trim()))
                        .filter(([k, w]) => k && w !== undefined)
                        .map(([k, w]) => [k, /^\d+$/.test(w) ? Number(w) : w]),
                );
                await call("PUT", path("parameters", "federation-upstream", v.vhost, v.name), {
                    value: {uri: v.uri, ...settings},
                });
                return "Upstream added. To use it, add a policy with federation-upstream-set=all.";
            },
        ),
    ];
}
