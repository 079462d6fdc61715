// Connections and channels.
import {monitoringLink, onlyOwn} from "./access.js";
import {call, get, path, tryGet} from "./api.js";
import {ask, button, counted} from "./actions.js";
import {bytes, count, facts, h, plain, rate, tags, when} from "./dom.js";
import {table} from "./table.js";
import {paged} from "./paging.js";

/** Returns a link to the connection `name` of `user`, who may be someone else. */
export const connectionLink = (name, user, text = name) => monitoringLink(`#/connection/${encodeURIComponent(name)}`, text, user);

const link = name => h("a", {href: `#/connection/${encodeURIComponent(name)}`}, name);
const isMqtt = c => /MQTT/.test(c.protocol ?? "");
const clientId = c => (isMqtt(c) ? c.client_properties?.client_id : undefined);
const clientName = c => c.user_provided_name || clientId(c);

const CONNECTION_COLUMNS = [
    {
        title: "Name",
        sort: "name",
        name: true,
        cell: c => [link(c.name), clientName(c) ? h("div", {className: "quiet"}, clientName(c)) : ""],
    },
    {title: "Virtual host", sort: "vhost", cell: c => c.vhost},
    {title: "User name", sort: "user", cell: c => c.user},
    {title: "Node", sort: "node", cell: c => c.node},
    {
        title: "State",
        sort: "state",
        cell: c => h("span", {className: c.state === "running" ? "good" : "warn"}, c.state ?? ""),
    },
    {title: "TLS", sort: "ssl", cell: c => (c.ssl ? c.ssl_protocol || "yes" : "no")},
    {title: "Protocol", cell: c => c.protocol},
    {title: "Channels", sort: "channels", number: true, cell: c => count(c.channels)},
    {
        title: "From client",
        sort: "recv_oct",
        number: true,
        cell: c => [
            bytes(c.recv_oct),
            h("div", {className: "quiet"}, c.recv_oct_details ? `${bytes(c.recv_oct_details.rate)}/s` : ""),
        ],
    },
    {
        title: "To client",
        sort: "send_oct",
        number: true,
        cell: c => [
            bytes(c.send_oct),
            h("div", {className: "quiet"}, c.send_oct_details ? `${bytes(c.send_oct_details.rate)}/s` : ""),
        ],
    },
];

const CHANNEL_COLUMNS = [
    {title: "Channel", sort: "name", name: true, cell: c => h("a", {href: `#/channel/${path(c.name)}`}, c.name)},
    {title: "Connection", name: true, cell: c => (c.connection_details?.name ? link(c.connection_details.name) : "")},
    {title: "User name", sort: "user", cell: c => c.user},
    {title: "Virtual host", sort: "vhost", cell: c => c.vhost},
    {title: "Mode", cell: c => tags([c.confirm && "confirm", c.transactional && "tx"])},
    {title: "State", sort: "state", cell: c => c.state},
    {title: "Unconfirmed", sort: "messages_unconfirmed", number: true, cell: c => count(c.messages_unconfirmed)},
    {
        title: "Prefetch",
        sort: "prefetch_count",
        number: true,
        cell: c => [
            count(c.prefetch_count),
            c.global_prefetch_count ? h("div", {className: "quiet"}, `${count(c.global_prefetch_count)} global`) : "",
        ],
    },
    {title: "Unacked", sort: "messages_unacknowledged", number: true, cell: c => count(c.messages_unacknowledged)},
    {title: "Consumers", sort: "consumer_count", number: true, cell: c => count(c.consumer_count)},
    {title: "Publish", number: true, cell: c => rate(c.message_stats?.publish_details)},
    {title: "Confirm", number: true, cell: c => rate(c.message_stats?.confirm_details)},
    {title: "Deliver / get", number: true, cell: c => rate(c.message_stats?.deliver_get_details)},
    {title: "Ack", number: true, cell: c => rate(c.message_stats?.ack_details)},
];

const CONSUMER_COLUMNS = [
    {title: "Consumer tag", name: true, cell: c => c.consumer_tag},
    {title: "Queue", name: true, cell: c => h("a", {href: `#/queue/${path(c.queue.vhost, c.queue.name)}`}, c.queue.name)},
    {title: "Acknowledgement", cell: c => (c.ack_required ? "manual" : "automatic")},
    {title: "Prefetch", number: true, cell: c => count(c.prefetch_count)},
];

const LINK_COLUMNS = [
    {title: "Session", number: true, cell: l => count(l.session)},
    {title: "Link", name: true, cell: l => l.link_name},
    {title: "Client", cell: l => l.direction},
    {title: "Address", name: true, cell: l => l.target_address ?? l.source_address ?? ""},
    {title: "Deliveries", number: true, cell: l => count(l.delivery_count)},
    {title: "Credit", number: true, cell: l => count(l.credit)},
];

// The links of an AMQP 1.0 connection, or nothing for other protocols.
async function linksOf(c) {
    if (c.container_id === undefined) return [];
    const sessions = await tryGet(`connections/${encodeURIComponent(c.name)}/sessions`, []);
    const links = sessions.flatMap(s => [
        ...s.incoming_links.map(l => ({...l, session: s.channel_number, direction: "sends"})),
        ...s.outgoing_links.map(l => ({...l, session: s.channel_number, direction: "receives"})),
    ]);
    return [h("h2", {}, `Links of container ${c.container_id}`), table(links, LINK_COLUMNS)];
}

export async function connections(parts, context) {
    return [h("h1", {}, "Connections"), onlyOwn("connections"), await paged("connections", CONNECTION_COLUMNS, context)];
}

export async function channels(parts, context) {
    return [h("h1", {}, "Channels"), onlyOwn("channels"), await paged("channels", CHANNEL_COLUMNS, context)];
}

export async function channel([name]) {
    const c = await get(path("channels", name));
    return [
        h("h1", {}, `Channel ${c.name}`),
        facts({Node: c.node, ...Object.fromEntries(CHANNEL_COLUMNS.slice(1).map(column => [column.title, column.cell(c)]))}),
        h("h2", {}, "Consumers"),
        table(c.consumer_details ?? [], CONSUMER_COLUMNS, undefined, "No consumers."),
    ];
}

export async function connection([name], context) {
    const c = await get(`connections/${encodeURIComponent(name)}`);
    const own = await tryGet(`connections/${encodeURIComponent(name)}/channels`, []);
    const properties = {...c.client_properties};
    const capabilities = Object.keys(properties.capabilities ?? {}).filter(key => properties.capabilities[key]);
    delete properties.capabilities;
    return [
        h("h1", {}, `Connection ${c.name}`),
        facts({
            "Client-provided name": c.user_provided_name,
            "Client ID": clientId(c),
            Node: c.node,
            "User name": c.user,
            "Virtual host": c.vhost,
            State: c.state,
            Protocol: c.protocol,
            "Authentication mechanism": c.auth_mechanism,
            TLS: c.ssl ? `${c.ssl_protocol ?? ""} ${c.ssl_cipher ?? ""}` : "no",
            "Peer certificate subject": c.peer_cert_subject,
            "Connected at": when(c.connected_at),
            [isMqtt(c) ? "Keep-alive" : "Heartbeat"]: c.timeout ? `${c.timeout} s` : "none",
            "Frame max": bytes(c.frame_max),
            Channels: `${count(c.channels)} of ${count(c.channel_max)}`,
            "From client": bytes(c.recv_oct),
            "To client": bytes(c.send_oct),
        }),
        h("h2", {}, "Channels"),
        table(own, CHANNEL_COLUMNS),
        ...await linksOf(c),
        h("h2", {}, "Client properties"),
        facts({
            ...Object.fromEntries(Object.entries(properties).map(([k, v]) => [k, plain(v)])),
            capabilities: tags(capabilities),
        }),
        !context.may.closeConnectionOf(c.user) ? "" : h(
            "p",
            {},
            button(
                "Force close",
                async () => {
                    const total = key => own.reduce((sum, one) => sum + (one[key] ?? 0), 0);
                    const held = `It has ${counted(total("consumer_count"), "consumer")} and ${counted(total("messages_unacknowledged"), "unacknowledged message")}.`;
                    ask(`Close connection ${name} of user ${c.user}`, c.vhost ?? null, own.length > 0 && held, "Unacknowledged messages will be requeued.");
                    await call("DELETE", path("connections", name), undefined, {
                        "X-Reason": "Closed via management page",
                    });
                    location.hash = "#/connections";
                },
                true,
            ),
        ),
    ];
}
