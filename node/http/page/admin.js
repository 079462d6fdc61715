// Users, virtual hosts, policies, limits, cluster.
import {call, path, tryGet} from "./api.js";
import {audit} from "./audit.js";
import {button} from "./actions.js";
import {count, facts, h, plain, tags, yes} from "./dom.js";
import {table} from "./table.js";
import {form} from "./forms.js";
import {readArguments} from "./values.js";
import {vhostNames} from "./exchanges.js";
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

const remove = (place, question, context) =>
    button(
        "Delete",
        async () => {
            await call("DELETE", place);
            context.redraw();
        },
        true,
        question,
    );

// The address can name one object, and the lists then show only what belongs to it.
const only = (rows, key, name) => rows.filter(row => !name || row[key] === name);
const heading = (part, all, one, name) =>
    name ? [h("h1", {}, `${one} ${name}`), h("p", {}, h("a", {href: `#/admin/${part}`}, `All ${all.toLowerCase()}`))] : [h("h1", {}, all)];

async function users(context, [name]) {
    const [list, rights, topics, vhosts] = await Promise.all([
        tryGet("users", []),
        tryGet("permissions", []),
        tryGet("topic-permissions", []),
        vhostNames(),
    ]);
    const shown = only(list, "name", name),
        names = shown.map(u => u.name);
    return [
        ...heading("users", "Users", "User", name),
        ...userList(shown, rights, context),
        ...rightsOf("permissions", "Permissions", RIGHTS, only(rights, "user", name), names, vhosts, context),
        ...rightsOf("topic-permissions", "Topic permissions", TOPIC_RIGHTS, only(topics, "user", name), names, vhosts, context),
    ];
}

function userList(list, rights, context) {
    const words = value => tags(Array.isArray(value) ? value : String(value ?? "").split(","));
    return [
        table(list, [
            {title: "Name", name: true, cell: u => u.name},
            {title: "Tags", cell: u => words(u.tags)},
            {title: "Can access virtual hosts", cell: u => tags(rights.filter(r => r.user === u.name).map(r => r.vhost))},
            {title: "Has password", cell: u => yes(u.password_hash, "yes")},
            {title: "", cell: u => context.may.changeAccounts && remove(path("users", u.name), `Delete user ${u.name}?`, context)},
        ]),
        context.may.changeAccounts && form(
            "Add / update a user",
            [
                {name: "name", label: "Name", required: true},
                {name: "password", label: "Password", type: "password"},
                {name: "tags", label: "Tags", hint: "administrator, monitoring, policymaker, management"},
            ],
            "Save user",
            async v => {
                await call("PUT", path("users", v.name), {password: v.password, tags: v.tags});
                return "User saved. A user needs permissions to access a virtual host.";
            },
        ),
    ];
}

const RIGHTS = [
    {name: "configure", label: "Configure regexp", value: ".*"},
    {name: "write", label: "Write regexp", value: ".*"},
    {name: "read", label: "Read regexp", value: ".*"},
];
const TOPIC_RIGHTS = [
    {name: "exchange", label: "Exchange", required: true},
    {name: "write", label: "Write regexp", value: ".*"},
    {name: "read", label: "Read regexp", value: ".*"},
];

/** A table of one kind of permissions, and the form that sets one; `fields` are the columns behind user and vhost. */
function rightsOf(kind, title, fields, rows, users, vhosts, context) {
    const what = title.toLowerCase();
    const mayChange = kind === "permissions" ? context.may.changeAccounts : context.may.changeSettings;
    return [
        h("h2", {}, title),
        table(rows, [
            {title: "User", cell: r => r.user},
            {title: "Virtual host", cell: r => r.vhost},
            ...fields.map(({name, label}) => ({title: label, cell: r => r[name]})),
            {
                title: "",
                cell: r => mayChange && remove(path(kind, r.vhost, r.user), `Clear the ${what} of ${r.user} in ${r.vhost}?`, context),
            },
        ]),
        mayChange && form(
            `Set ${what}`,
            [
                {name: "user", label: "User", options: users},
                {name: "vhost", label: "Virtual host", options: vhosts, value: defaultVhost()},
                ...fields,
            ],
            `Set ${what}`,
            async v => {
                await call("PUT", path(kind, v.vhost, v.user), Object.fromEntries(fields.map(f => [f.name, v[f.name]])));
                return "Permissions set.";
            },
        ),
    ];
}

async function vhosts(context, [name]) {
    const list = only(await tryGet("vhosts", []), "name", name);
    return [
        ...heading("vhosts", "Virtual hosts", "Virtual host", name),
        table(list, [
            {title: "Name", name: true, cell: v => v.name},
            {title: "Description", cell: v => v.description ?? ""},
            {title: "Tags", cell: v => tags(v.tags ?? [])},
            {title: "Default queue type", cell: v => v.default_queue_type ?? ""},
            {title: "Ready", number: true, cell: v => count(v.messages_ready)},
            {title: "Unacked", number: true, cell: v => count(v.messages_unacknowledged)},
            {
                title: "",
                cell: v =>
                    v.protected_from_deletion
                        ? "protected from deletion"
                        : context.may.changeSettings && remove(path("vhosts", v.name), `Delete virtual host ${v.name} and all its queues and messages?`, context),
            },
        ]),
        context.may.changeSettings && form(
            "Add a new virtual host",
            [
                {name: "name", label: "Name", required: true},
                {name: "description", label: "Description"},
                {name: "tags", label: "Tags"},
                {name: "type", label: "Default queue type", options: ["", "classic", "quorum"]},
            ],
            "Add virtual host",
            async v => {
                await call("PUT", path("vhosts", v.name), {
                    description: v.description,
                    tags: v.tags,
                    ...(v.type ? {default_queue_type: v.type} : {}),
                });
                return "Virtual host added.";
            },
        ),
    ];
}

async function policies(context, [vhost, name]) {
    const select = list => (name ? only(only(list, "vhost", vhost), "name", name) : inVhost(list));
    const names = await vhostNames();
    const mayChange = kind => (kind === "policies" ? context.may.changePolicies : () => context.may.changeSettings);
    const of = async (kind, title) => [
        h("h2", {}, title),
        table(select(await tryGet(kind, [])), [
            {title: "Virtual host", cell: p => p.vhost},
            {title: "Name", name: true, cell: p => p.name},
            {title: "Pattern", name: true, cell: p => p.pattern},
            {title: "Apply to", cell: p => p["apply-to"]},
            {
                title: "Definition",
                name: true,
                cell: p => Object.entries(p.definition ?? {}).map(([k, v]) => h("div", {}, `${k}: ${plain(v)}`)),
            },
            {title: "Priority", number: true, cell: p => plain(p.priority)},
            {title: "", cell: p => mayChange(kind)(p.vhost) && remove(path(kind, p.vhost, p.name), `Delete policy ${p.name}?`, context)},
        ]),
        names.some(mayChange(kind)) && form(
            kind === "policies" ? "Add / update a policy" : "Add / update an operator policy",
            [
                {name: "vhost", label: "Virtual host", options: names.filter(mayChange(kind)), value: defaultVhost()},
                {name: "name", label: "Name", required: true},
                {name: "pattern", label: "Pattern", required: true, hint: "^orders\\."},
                {
                    name: "to",
                    label: "Apply to",
                    options: ["all", "queues", "classic_queues", "quorum_queues", "exchanges"],
                },
                {name: "priority", label: "Priority", type: "number", value: 0},
                {name: "definition", label: "Definition", type: "lines", hint: "max-length=10000\nmessage-ttl=60000"},
            ],
            "Save policy",
            async v => {
                await call("PUT", path(kind, v.vhost, v.name), {
                    pattern: v.pattern,
                    "apply-to": v.to,
                    priority: Number(v.priority),
                    definition: readArguments(v.definition),
                });
                return "Policy saved.";
            },
        ),
    ];
    return [
        ...heading("policies", "Policies", "Policy", name),
        await of("policies", "User policies"),
        await of("operator-policies", "Operator policies"),
    ];
}

async function limits(context) {
    const names = await vhostNames();
    const rows = (list, key) =>
        list.flatMap(item => Object.entries(item.value ?? {}).map(([limit, value]) => ({of: item[key], limit, value})));
    const columns = kind => [
        {title: kind === "vhost-limits" ? "Virtual host" : "User", cell: r => r.of},
        {title: "Limit", cell: r => r.limit},
        {title: "Value", number: true, cell: r => plain(r.value)},
        {title: "", cell: r => context.may.changeSettings && remove(path(kind, r.of, r.limit), `Clear the limit ${r.limit} of ${r.of}?`, context)},
    ];
    const ofVhosts = rows(inVhost(await tryGet("vhost-limits", [])), "vhost"),
        ofUsers = rows(await tryGet("user-limits", []), "user");
    const set = kind => async v => {
        await call("PUT", path(kind, v.of, v.limit), {value: Number(v.value)});
        return "Limit set.";
    };
    return [
        h("h1", {}, "Limits"),
        h("h2", {}, "Virtual host limits"),
        table(ofVhosts, columns("vhost-limits")),
        context.may.changeSettings && form(
            "Set / update a virtual host limit",
            [
                {name: "of", label: "Virtual host", options: names},
                {name: "limit", label: "Limit", options: ["max-connections", "max-queues", "max-storage-bytes"]},
                {name: "value", label: "Value", type: "number", required: true},
            ],
            "Set limit",
            set("vhost-limits"),
        ),
        h("h2", {}, "User limits"),
        table(ofUsers, columns("user-limits")),
        context.may.changeSettings && form(
            "Set / update a user limit",
            [
                {name: "of", label: "User", required: true},
                {name: "limit", label: "Limit", options: ["max-connections", "max-channels"]},
                {name: "value", label: "Value", type: "number", required: true},
            ],
            "Set limit",
            set("user-limits"),
        ),
    ];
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
        context.may.administer && button("Rebalance leaders and queues", () => call("POST", "rebalance/queues", {})),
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
