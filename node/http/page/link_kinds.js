// How editor.js adds, edits and deletes shovels and federation upstreams.
import {counted, lookUp, someOf} from "./actions.js";
import {path} from "./api.js";
import {plain} from "./dom.js";
import {readInteger, readSettings, readValue, writeArguments} from "./values.js";
import {defaultVhost} from "./vhost.js";

const LOCAL_WITHOUT_VHOST = /^(amqps?:\/\/(?:[^/?]*@)?)(\?.*)?$/i;
const NOTE = "You become its owner, so it runs with your permissions. A hidden password stays if you leave its URI as it is.";

/** Writes `vhost` into the URIs of this cluster that name none. */
function withVhost(uri, vhost) {
    if (Array.isArray(uri)) return uri.map(one => withVhost(one, vhost));
    return typeof uri === "string" ? uri.replace(LOCAL_WITHOUT_VHOST, (_, start, query = "") => `${start}/${path(vhost)}${query}`) : uri;
}

/** For the broker, a shovel's `amqp://` is the vhost "/", wherever the shovel is defined. The page spells that out. */
export const explicitUri = (uri, vhost) => (vhost && vhost !== "/" ? withVhost(uri, "/") : uri);

const SHOVEL_FIELDS = [
    {name: "src_uri", key: "src-uri", label: "Source URI", value: "amqp://", required: true},
    {name: "src_queue", key: "src-queue", label: "Source queue"},
    {name: "dest_uri", key: "dest-uri", label: "Destination URI", value: "amqp://", required: true},
    {name: "dest_queue", key: "dest-queue", label: "Destination queue"},
    {name: "dest_exchange", key: "dest-exchange", label: "Or destination exchange"},
    {name: "ack", key: "ack-mode", label: "Acknowledgement mode", options: [["", "default (on-confirm)"], "on-confirm", "on-publish", "no-ack"]},
    {name: "prefetch", key: "src-prefetch-count", label: "Prefetch count", type: "number"},
    {name: "delay", key: "reconnect-delay", label: "Reconnect delay (s)", type: "number"},
];
const UPSTREAM_FIELDS = [{name: "uri", key: "uri", label: "URI", required: true, hint: "amqp://user:password@host"}];

const isShovelUri = field => field.key.endsWith("-uri");

/** A setting goes to "Other settings" if it has no field, or if its field would be empty, as for the default exchange. */
function show(fields, {vhost, name, value}) {
    const text = field => plain(isShovelUri(field) ? explicitUri(value[field.key], vhost) : value[field.key]);
    const others = Object.entries(value).filter(([key]) => !fields.some(field => field.key === key && text(field)));
    return {vhost, name, ...Object.fromEntries(fields.map(field => [field.name, text(field)])), more: writeArguments(Object.fromEntries(others))};
}

function read(field, text, vhost) {
    if (field.type === "number") return readInteger(text, field.label);
    if (!field.key.endsWith("uri")) return text;
    const uri = readValue(text.trim()); // It can be a list.
    return isShovelUri(field) && vhost !== "/" ? withVhost(uri, vhost) : uri;
}

function body(fields, values, stored) {
    const value = readSettings(values.more);
    const before = stored && show(fields, stored);
    for (const field of fields.filter(({name}) => values[name] !== "")) {
        if (field.key in value) throw new Error(`${field.key} is given twice. Delete it from the other settings, or empty its field.`);
        value[field.key] = values[field.name] === before?.[field.name] ? stored.value[field.key] : read(field, values[field.name], values.vhost);
    }
    return {value};
}

const linkKind = (component, fields, hint, vhosts) => ({
    keys: [
        {name: "vhost", label: "Virtual host", options: vhosts, value: defaultVhost()},
        {name: "name", label: "Name", required: true},
    ],
    fields: [...fields, {name: "more", label: "Other settings", type: "lines", hint}],
    note: NOTE,
    list: ({vhost}) => path("parameters", component, vhost),
    place: ({vhost, name}) => path("parameters", component, vhost, name),
    show: stored => show(fields, stored),
    body: (values, stored) => body(fields, values, stored),
    asSaved: values => show(fields, {...values, ...body(fields, values)}),
});

export const shovelKind = vhosts => ({
    ...linkKind("shovel", SHOVEL_FIELDS, "src-delete-after=queue-length", vhosts),
    noun: "shovel",
    async effects({vhost, name}) {
        const lists = await Promise.all([path("shovels", vhost), path("parameters", "shovel", vhost)].map(lookUp));
        const [shovel, stored] = lists.map(list => list?.find(one => one.name === name));
        const backlog = typeof shovel?.lag_messages === "number" ? `a backlog of ${counted(shovel.lag_messages, "message")}` : "an unknown backlog";
        return [`It has ${backlog}.`, stored?.value["src-exchange"] !== undefined && "Its queue at the source exchange is deleted with that backlog."];
    },
});

export const upstreamKind = vhosts => ({
    ...linkKind("federation-upstream", UPSTREAM_FIELDS, "max-hops=1\nack-mode=on-confirm", vhosts),
    noun: "upstream",
    saved: (values, stored) => !stored && "To use it, add a policy with federation-upstream-set=all.",
    async effects({vhost, name}) {
        const links = (await lookUp(path("federation-links", vhost)))?.filter(link => link.upstream === name);
        const names = someOf((links ?? []).map(link => link.queue ?? link.exchange));
        return [
            links ? `This ends ${counted(links.length, "federation link")}${names && `, of ${names}`}.` : "Its federation links end.",
            links?.length !== 0 && "If it is the last upstream of an exchange, the backlog at the upstream is deleted.",
        ];
    },
});
