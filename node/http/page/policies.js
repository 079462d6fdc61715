// Policies and operator policies, on the Admin tab.
import {counted, lookUp, someOf} from "./actions.js";
import {heading, only} from "./admin_common.js";
import {path, tryGet} from "./api.js";
import {h, plain} from "./dom.js";
import {addForm, rowButtons} from "./editor.js";
import {queueLink, vhostNames} from "./exchanges.js";
import {table} from "./table.js";
import {readInteger, readSettings, writeArguments} from "./values.js";
import {defaultVhost, inVhost, listPath} from "./vhost.js";

const QUEUES_MAX = 500; // With more, a refresh would be expensive, so there is only a link to the filtered list.
const NAMED_MAX = 3;
const TARGETS = ["all", "queues", "classic_queues", "quorum_queues", "streams"];
const TYPES = [
    {route: "policies", noun: "policy", member: "policy", title: "User policies", form: "Add / update a policy", targets: [...TARGETS, "exchanges"]},
    {route: "operator-policies", noun: "operator policy", member: "operator_policy", title: "Operator policies", form: "Add / update an operator policy", targets: TARGETS},
];

const hasPolicy = (object, member, name) => object[member] === name || (member === "policy" && object.combined_policies?.includes(name));

/** Returns the queues and exchanges on which the policy is in effect, or null if they are unknown. */
async function governed(type, {vhost, name}) {
    const lists = await Promise.all(["queues", "exchanges"].map(list => lookUp(`${path(list, vhost)}?columns=name,${type.member},combined_policies`)));
    if (lists.includes(null)) return null;
    const [queues, exchanges] = lists.map(list => list.filter(one => hasPolicy(one, type.member, name)).map(one => one.name));
    return {queues, exchanges};
}

const policyKind = (type, vhosts) => ({
    noun: type.noun,
    keys: [
        {name: "vhost", label: "Virtual host", options: vhosts, value: defaultVhost()},
        {name: "name", label: "Name", required: true},
    ],
    fields: [
        {name: "pattern", label: "Pattern", hint: "^orders\\."},
        {name: "to", label: "Apply to", options: type.targets},
        {name: "priority", label: "Priority", type: "number", value: 0},
        {name: "definition", label: "Definition", type: "lines", hint: "max-length=10000\nmessage-ttl=60000", required: true},
        ...(type.member === "policy" ? [{name: "combine", label: "Add its keys to the policy that applies anyway", type: "check"}] : []),
    ],
    list: ({vhost}) => path(type.route, vhost),
    place: ({vhost, name}) => path(type.route, vhost, name),
    show: policy => ({combine: false, ...policy, to: policy["apply-to"], priority: plain(policy.priority), definition: writeArguments(policy.definition)}),
    body({pattern, to, priority, definition, combine}, stored) {
        if (!pattern && stored?.pattern !== "") throw new Error("Enter a pattern. The pattern .* matches all names.");
        return {pattern, "apply-to": to, priority: readInteger(priority, "The priority"), definition: readSettings(definition), ...(combine && {combine})};
    },
    async effects(key) {
        const found = await governed(type, key);
        if (!found) return "The queues and exchanges to which it applies are unknown.";
        const names = someOf([...found.queues, ...found.exchanges]);
        return `It applies to ${counted(found.queues.length, "queue")} and ${counted(found.exchanges.length, "exchange")}${names && `: ${names}`}.`;
    },
});

/** Returns the column with each policy's queues. The broker says which they are, because a policy that matches need not apply. */
async function matchingQueues({member}, place) {
    const {items, page_count: pages} = (await lookUp(`${place}?page=1&page_size=${QUEUES_MAX}&columns=vhost,name,${member},combined_policies`)) ?? {};
    function cell({vhost, name, combine, "apply-to": target}) {
        if (target === "exchanges") return "";
        // The list of queues has no filter for combining policies.
        const listLink = text => (combine ? text : h("a", {href: `#/queues?${new URLSearchParams({vhost, [member]: name})}`}, text));
        if (!items || pages > 1) return combine ? "" : listLink("Show queues");
        const queues = items.filter(q => q.vhost === vhost && hasPolicy(q, member, name));
        if (!queues.length) return h("span", {className: "quiet"}, "in effect on none");
        const named = queues.slice(0, NAMED_MAX).map(q => h("div", {}, queueLink(vhost, q.name)));
        return [named, queues.length > NAMED_MAX && listLink(`All ${counted(queues.length, "queue")}`)];
    }
    return {title: "Matching queues", wide: true, cell};
}

async function section(type, vhosts, context, [vhost, name]) {
    const mayChange = type.route === "policies" ? context.may.changePolicies : () => context.may.changeSettings;
    const kind = policyKind(type, vhosts.filter(mayChange));
    const all = await tryGet(type.route, []);
    const rows = name ? only(only(all, "vhost", vhost), "name", name) : inVhost(all);
    const matches = rows.length > 0 && (await matchingQueues(type, name ? path("queues", vhost) : listPath("queues")));
    return [
        h("h2", {}, type.title),
        table(rows, [
            {title: "Virtual host", cell: policy => policy.vhost},
            {title: "Name", name: true, cell: policy => policy.name},
            {title: "Pattern", name: true, cell: policy => policy.pattern},
            {title: "Apply to", cell: policy => policy["apply-to"]},
            {title: "Definition", name: true, cell: policy => Object.entries(policy.definition ?? {}).map(([key, value]) => h("div", {}, `${key}: ${plain(value)}`))},
            {title: "Priority", number: true, cell: policy => `${plain(policy.priority)}${policy.combine ? ", combining" : ""}`},
            matches,
            {title: "", cell: policy => mayChange(policy.vhost) && rowButtons(kind, policy, context)},
        ].filter(Boolean)),
        vhosts.some(mayChange) && addForm(kind, type.form, "Save policy"),
    ];
}

export async function policies(context, parts) {
    const vhosts = await vhostNames();
    return [heading("policies", "Policies", "Policy", parts[1]), await Promise.all(TYPES.map(type => section(type, vhosts, context, parts)))];
}
