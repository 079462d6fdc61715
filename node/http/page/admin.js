// The Admin tab: its menu, virtual hosts, limits and the cluster.
import {onlyOwn} from "./access.js";
import {ask, button, counted, lookUp, someOf} from "./actions.js";
import {heading, only} from "./admin_common.js";
import {Refused, call, path, tryGet} from "./api.js";
import {audit} from "./audit.js";
import {count, facts, h, plain, tags} from "./dom.js";
import {addForm, editButton, rowButtons} from "./editor.js";
import {vhostNames} from "./exchanges.js";
import {form} from "./forms.js";
import {totalOf} from "./log.js";
import {policies} from "./policies.js";
import {table} from "./table.js";
import {users} from "./users.js";
import {readInteger} from "./values.js";
import {defaultVhost, inVhost} from "./vhost.js";

const PARTS = [
    ["users", "Users", users],
    ["vhosts", "Virtual hosts", vhosts],
    ["policies", "Policies", policies],
    ["limits", "Limits", limits],
    ["cluster", "Cluster", cluster],
    ["audit", "Audit trail", audit],
];
const ADMINISTRATORS_ONLY = ["users", "audit"];

const VHOST = {
    noun: "virtual host",
    keys: [{name: "name", label: "Name", required: true}],
    fields: [
        {name: "description", label: "Description", keepsIfEmpty: true},
        {name: "tags", label: "Tags", keepsIfEmpty: true},
        {name: "type", label: "Default queue type", options: ["", "classic", "quorum", "stream"], keepsIfEmpty: true},
    ],
    list: () => "vhosts?columns=name,description,tags,default_queue_type",
    place: ({name}) => path("vhosts", name),
    show: ({name, description = "", tags: words = [], default_queue_type: type = ""}) =>
        ({name, description, tags: words.join(","), type: type === "undefined" ? "" : type}),
    body: ({description, tags: words, type}) => ({description, tags: words, default_queue_type: type || "undefined"}),
    async effects({name}) {
        const [queues, open] = await Promise.all([
            lookUp(`${path("queues", name)}?columns=messages,messages_dlx`),
            lookUp(`${path("vhosts", name, "connections")}?columns=user`),
        ]);
        const isCounted = queues?.every(q => typeof q.messages === "number");
        const messages = isCounted ? counted(queues.reduce((sum, q) => sum + totalOf(q), 0), "message") : "an unknown number of messages";
        const names = someOf((open ?? []).map(connection => connection.user));
        return [
            `This deletes ${queues ? counted(queues.length, "queue") : "all its queues"} with ${messages}, and its exchanges, policies and permissions.`,
            open && `It closes ${counted(open.length, "connection")}${names && ` (logged in as ${names})`}.`,
        ];
    },
};

async function vhosts(context, [name]) {
    const list = only(await tryGet("vhosts", []), "name", name);
    return [
        ...heading("vhosts", "Virtual hosts", "Virtual host", name),
        table(list, [
            {title: "Name", name: true, cell: v => v.name},
            {title: "Description", cell: v => v.description ?? ""},
            {title: "Tags", cell: v => tags(v.tags ?? [])},
            {title: "Default queue type", cell: v => VHOST.show(v).type},
            {title: "Ready", number: true, cell: v => count(v.omitted_queues ? null : v.messages_ready)},
            {title: "Unacked", number: true, cell: v => count(v.omitted_queues ? null : v.messages_unacknowledged)},
            ...(list.some(v => v.messages_dlx) ? [{title: "Waiting for another queue", number: true, cell: v => count(v.messages_dlx ?? 0)}] : []),
            {
                title: "",
                cell: ({name, protected_from_deletion: isProtected}) =>
                    isProtected
                        ? [context.may.changeSettings && editButton(VHOST, {name}), " protected from deletion"]
                        : context.may.changeSettings && rowButtons(VHOST, {name}, context),
            },
        ]),
        context.may.changeSettings && addForm(VHOST, "Add a new virtual host", "Add virtual host"),
    ];
}

/** `owner` is the field for the vhost or the user that has the limit. */
const limitKind = (route, owner, names) => ({
    keys: [owner, {name: "limit", label: "Limit", options: names}],
    fields: [{name: "value", label: "Value", type: "number", required: true}],
    list: () => route,
    rows: list => list.flatMap(item => Object.entries(item.value ?? {}).map(([limit, value]) => ({...item, limit, value: plain(value)}))),
    place: key => path(route, key[owner.name], key.limit),
    show: row => row,
    body: ({value}) => ({value: readInteger(value, "The value")}),
    describe: ({limit, user}) => `the limit ${limit}${user ? ` of user ${user}` : ""}`,
});

async function limitSection(kind, what, context) {
    const [owner] = kind.keys;
    return [
        h("h2", {}, `${owner.label} limits`),
        what === "user" && onlyOwn("limits"),
        table(kind.rows(inVhost(await tryGet(kind.list(), []))), [
            {title: owner.label, cell: row => row[owner.name]},
            {title: "Limit", cell: row => row.limit},
            {title: "Value", number: true, cell: row => row.value},
            {title: "", cell: row => context.may.changeSettings && rowButtons(kind, row, context)},
        ]),
        context.may.changeSettings && addForm(kind, `Set / update a ${what} limit`, "Set limit"),
    ];
}

async function limits(context) {
    const vhost = {name: "vhost", label: "Virtual host", options: await vhostNames(), value: defaultVhost()};
    const user = {name: "user", label: "User", required: true};
    return [
        h("h1", {}, "Limits"),
        await limitSection(limitKind("vhost-limits", vhost, ["max-connections", "max-queues", "max-storage-bytes"]), "virtual host", context),
        await limitSection(limitKind("user-limits", user, ["max-connections", "max-channels"]), "user", context),
    ];
}

async function rebalance() {
    ask("Rebalance leaders and queues", null, "This affects all virtual hosts. A queue pauses briefly while it moves.");
    await call("POST", "rebalance/queues", {});
}

async function cluster(context) {
    const [name, flags, nodes] = await Promise.all([
        tryGet("cluster-name", {name: context.overview.cluster_name}),
        tryGet("feature-flags", []),
        tryGet("nodes", []),
    ]);
    return [
        h("h1", {}, "Cluster"),
        facts({Name: name.name, Nodes: nodes.map(n => n.name).join(", ")}),
        context.may.changeSettings && form(
            "Rename the cluster",
            [{name: "name", label: "Name", value: name.name, required: true}],
            "Rename",
            async v => {
                await call("PUT", "cluster-name", {name: v.name});
                return "Cluster renamed.";
            },
        ),
        context.may.administer && button("Rebalance leaders and queues", rebalance),
        h("h2", {}, "Feature flags"),
        table(flags, [
            {title: "Name", cell: f => f.name},
            {title: "State", cell: f => f.state},
            {title: "Description", name: true, cell: f => f.desc ?? ""},
        ]),
    ];
}

export async function admin([part, ...names], context) {
    const parts = PARTS.filter(([key]) => context.may.administer || !ADMINISTRATORS_ONLY.includes(key));
    if (!context.may.administer && ADMINISTRATORS_ONLY.includes(part)) throw new Refused(401, "This requires the administrator tag.");
    const here = parts.find(p => p[0] === part) ?? parts[0];
    return h(
        "div",
        {className: "side"},
        h("section", {}, await here[2](context, here[0] === part ? names : [])),
        h(
            "aside",
            {},
            parts.map(([key, title]) =>
                h("a", {href: `#/admin/${key}`, className: key === here[0] ? "here" : ""}, title),
            ),
        ),
    );
}
