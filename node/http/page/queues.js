// Queues: the list, and one with its charts, replicas, consumers, bindings, publish, get, purge, delete.
import {bindingChecks, checkPermissions, resourceChecks, unavailable} from "./access.js";
import {call, path, tryGet} from "./api.js";
import {ask, button, queueEffects} from "./actions.js";
import {connectionLink} from "./connections.js";
import {bytes, card, count, facts, h, plain, rate, when} from "./dom.js";
import {table} from "./table.js";
import {form} from "./forms.js";
import {readArguments, readSettings} from "./values.js";
import {bindingTable, features, queueLink, vhostNames} from "./exchanges.js";
import {fairKeys} from "./fair.js";
import {getForm} from "./get.js";
import {timeChart} from "./chart.js";
import {events, perSecond, rangePicker, withHistory} from "./history.js";
import {discardedCard, removals} from "./ledger.js";
import {behind, isLog, logCards, logReaders, readForm, seconds, totalOf} from "./log.js";
import {moveForm, purgeButton, returnForm, unparkForm} from "./move.js";
import {nodeLink} from "./node.js";
import {paged} from "./paging.js";
import {publishForm} from "./publish.js";
import {canReplay, replayForm} from "./replay.js";
import {browseSection} from "./search.js";
import {defaultVhost} from "./vhost.js";

const PAUSED = {deliveries: "deliveries paused", publishes: "publishes paused", both: "deliveries and publishes paused"};
const LIMITED = {
    "delivery-rate": "limited by delivery-rate",
    "max-unacked": "limited by max-unacked",
    memory: "unacknowledged messages take most of the free memory",
    selectors: "ready messages match no free consumer's selector",
};

function state(q) {
    const online = q.online?.length,
        members = q.members?.length;
    if (!q.leader && members) return h("span", {className: "bad"}, "no leader");
    if (members && online < members) return h("span", {className: "warn"}, `${online} of ${members} replicas online`);
    if (q.paused) return h("span", {className: "warn"}, PAUSED[q.paused]);
    const waiting = q.messages_dlx > 0 && `${count(q.messages_dlx)} waiting for another queue`;
    const limits = [waiting, LIMITED[q.limited_by], q.vhost_storage_quota?.reached && "publishers blocked by the storage quota"].filter(Boolean);
    if (limits.length) return h("span", {className: "warn"}, limits.join("; "));
    return h("span", {className: "good"}, q.state ?? "running");
}

/** The API has zeros for a queue that has no replica on this node, and whose leader has not replied. */
const ifKnown = (q, value) => (q.here === false ? undefined : value);

function growth(q) {
    const change = isLog(q) ? undefined : ifKnown(q, q.messages_details?.rate);
    if (!change) return rate({rate: change});
    return h("span", {className: change > 0 ? "warn" : ""}, change > 0 ? "+" : "−", rate({rate: Math.abs(change)}));
}

const FILTERS = [
    {key: "without_consumers", value: "true", label: () => "Without consumers"},
    {key: "policy", label: name => `With policy ${name}`},
    {key: "operator_policy", label: name => `With operator policy ${name}`},
];

const COLUMNS = [
    {title: "Virtual host", sort: "vhost", cell: q => q.vhost},
    {title: "Name", sort: "name", name: true, cell: q => queueLink(q.vhost, q.name)},
    {title: "Type", sort: "type", cell: q => q.type},
    {title: "Leader", sort: "node", wide: true, cell: q => (q.leader ?? q.node ? nodeLink(q.leader ?? q.node) : "")},
    {title: "Features", cell: features},
    {title: "State", sort: "state", cell: state},
    {title: "Ready", sort: "messages_ready", number: true, cell: q => count(ifKnown(q, q.messages_ready))},
    {title: "Unacked", sort: "messages_unacknowledged", number: true, cell: q => count(ifKnown(q, q.messages_unacknowledged))},
    {title: "Total", sort: "ledger.stored,messages", number: true, cell: q => count(ifKnown(q, totalOf(q)))},
    {title: "Growth", sort: "messages_details.rate", number: true, cell: growth},
    {title: "Consumers", sort: "consumers", number: true, cell: q => count(ifKnown(q, q.consumers))},
    {title: "Offset lag", sort: "max_offset_lag", number: true, cell: q => (isLog(q) ? behind(q.max_offset_lag) : "")},
    {
        title: "Incoming",
        sort: "message_stats.publish_details.rate",
        number: true,
        cell: q => rate(q.message_stats?.publish_details),
    },
    {
        title: "Deliver / get",
        sort: "message_stats.deliver_get_details.rate",
        number: true,
        cell: q => rate(q.message_stats?.deliver_get_details),
    },
    {title: "Ack", sort: "message_stats.ack_details.rate", number: true, cell: q => rate(q.message_stats?.ack_details)},
    {title: "Oldest ready", sort: "oldest_ready_age_seconds", number: true, cell: q => seconds(ifKnown(q, q.oldest_ready_age_seconds))},
    {
        title: "Oldest unacked",
        sort: "oldest_unacknowledged_age_seconds",
        number: true,
        cell: q => seconds(ifKnown(q, q.oldest_unacknowledged_age_seconds)),
    },
];

export async function queues(parts, context) {
    const vhosts = (await vhostNames()).filter(vhost => context.may.onSomeName("configure", vhost));
    return [
        h("h1", {}, "Queues"),
        await paged("queues", COLUMNS, context, FILTERS),
        unavailable(context.may.queueRefusal),
        context.may.useQueues && vhosts.length > 0 && form(
            "Add a new queue",
            [
                {name: "vhost", label: "Virtual host", options: vhosts, value: defaultVhost()},
                {name: "name", label: "Name", required: true},
                {name: "type", label: "Type", options: [["", "default of the virtual host"], "classic", "quorum", "stream"]},
                {name: "durable", label: "Durable", type: "check", value: true},
                {name: "auto_delete", label: "Auto delete", type: "check"},
                {
                    name: "arguments",
                    label: "Arguments",
                    type: "lines",
                    hint: "x-message-ttl=60000\nx-dead-letter-exchange=dead",
                },
            ],
            "Add queue",
            async v => {
                const settings = readSettings(v.arguments);
                if (v.type && (settings["x-queue-type"] ??= v.type) !== v.type) throw new Error("The argument x-queue-type contradicts the chosen type.");
                await call("PUT", path("queues", v.vhost, v.name), {
                    durable: v.durable,
                    auto_delete: v.auto_delete,
                    arguments: settings,
                });
                return h("span", {}, "Queue ", queueLink(v.vhost, v.name), ` exists in virtual host ${v.vhost}.`);
            },
        ),
    ];
}

// --- one queue ---

const RATES = [
    ["publish", "publish"],
    ["deliver_get", "deliver / get"],
    ["ack", "ack"],
    ["redeliver", "redelivered"],
];

function charts({points, span}, marks) {
    const lengths = [
        ["messages_ready", "ready"],
        ["messages_unacknowledged", "unacked"],
    ];
    return h(
        "div",
        {className: "charts"},
        timeChart({title: "Queued messages", span, marks, series: lengths.map(([column, name]) => ({name, points: points(column)}))}),
        timeChart({
            title: "Message rates",
            span,
            marks,
            format: value => (typeof value === "number" ? rate({rate: value}) : "–"),
            series: RATES.map(([column, name]) => ({name, points: perSecond(points(`message_stats.${column}`))})),
        }),
    );
}

function replicas(q) {
    const rows = (q.members ?? []).map(name => ({name, leads: name === q.leader, online: q.online?.includes(name)}));
    return rows.length
        ? [
              h("h2", {}, "Replicas"),
              table(rows, [
                  {title: "Node", cell: r => nodeLink(r.name)},
                  {title: "Role", cell: r => (r.leads ? "leader" : "follower")},
                  {
                      title: "State",
                      cell: r =>
                          r.online ? h("span", {className: "good"}, "online") : h("span", {className: "bad"}, "down"),
                  },
              ]),
          ]
        : "";
}

function consumers(q) {
    return [
        h("h2", {}, `Consumers (${count(q.consumers)})`),
        table(q.consumer_details ?? [], [
            {title: "Consumer tag", name: true, cell: c => c.consumer_tag},
            {
                title: "Channel",
                name: true,
                cell: ({channel_details: one}) => (one?.connection_name ? connectionLink(one.connection_name, one.user, one.name) : (one?.name ?? "")),
            },
            {title: "Ack required", cell: c => (c.ack_required ? "yes" : "no")},
            {title: "Exclusive", cell: c => (c.exclusive ? "yes" : "no")},
            {title: "Prefetch count", number: true, cell: c => count(c.prefetch_count)},
            {title: "Activity status", cell: c => c.activity_status ?? (c.active === false ? "waiting" : "up")},
            {
                title: "Arguments",
                name: true,
                cell: c => (Object.keys(c.arguments ?? {}).length ? plain(c.arguments) : ""),
            },
        ]),
    ];
}

const isParking = q => /^amq\.dlq(\.|-exchange\.|-other$)/.test(q.name);

function pausing(q, what, effect, place, context) {
    const paused = q.paused === what || q.paused === "both",
        action = paused ? "resume" : "pause";
    return button(
        `${paused ? "Resume" : "Pause"} ${what}`,
        async () => {
            if (!paused) ask(`Pause ${what} for queue ${q.name}`, q.vhost, effect, await queueEffects(q.vhost, q.name));
            await call("POST", `${place}/actions`, {action, what});
            context.redraw();
        },
    );
}

/** Returns which actions the API accepts on this queue, and the reason if it refuses some that its type supports. */
function offeredActions(q, may, permits) {
    const [configure, write, read] = resourceChecks("queue", q.name).map(check => permits(...check));
    const isUsable = may.useQueues && !q.exclusive;
    const actions = {
        bind: may.changeDefinitions && !q.exclusive && write && may.onSomeName("read", q.vhost),
        publish: may.useQueues && permits("write", "exchange", ""),
        read: isUsable && read,
        move: isUsable && read && may.manage(q.vhost) && may.onSomeName("write", q.vhost),
        ...(isParking(q) && {unpark: isUsable && read && write && may.manage(q.vhost)}),
        pause: may.useQueues && configure && may.manage(q.vhost),
        remove: isUsable && configure,
    };
    const reason = may.queueRefusal ?? (q.exclusive ? "the queue is exclusive to one connection" : "your tags or permissions do not allow them");
    return {...actions, reason: Object.values(actions).every(Boolean) ? "" : reason};
}

export async function queue([vhost, name], context) {
    const place = path("queues", vhost, name),
        past = await withHistory(place, context),
        q = past.object;
    const bindings = await tryGet(`${place}/bindings`, []);
    const permits = await checkPermissions(vhost, [...resourceChecks("queue", name), ["write", "exchange", ""], ...bindings.flatMap(bindingChecks)]);
    const offers = offeredActions(q, context.may, permits);
    return [
        h("div", {className: "title"}, h("h1", {}, `Queue ${q.name}`), h("span", {className: "quiet place"}, `in virtual host ${q.vhost}`), rangePicker(context, "basic")),
        h(
            "div",
            {className: "cards"},
            isLog(q)
                ? logCards(q)
                : [
                      card("ready", count(ifKnown(q, q.messages_ready))),
                      card("unacked", count(ifKnown(q, q.messages_unacknowledged))),
                      card("total", count(ifKnown(q, totalOf(q)))),
                      q.messages_delayed > 0 && card("waiting for a retry", count(q.messages_delayed)),
                      q.messages_dlx > 0 && card("waiting for another queue", count(q.messages_dlx), "moved or dead-lettered"),
                      card("oldest ready", seconds(ifKnown(q, q.oldest_ready_age_seconds))),
                      card("oldest unacked", seconds(ifKnown(q, q.oldest_unacknowledged_age_seconds))),
                      q.delivery_wait_seconds >= 1 && card("last delivery waited", seconds(q.delivery_wait_seconds)),
                      card("size", bytes(ifKnown(q, q.message_bytes))),
                      card("consumers", count(ifKnown(q, q.consumers))),
                  ],
            discardedCard(q.ledger),
        ),
        charts(past, await events(past.span)),
        fairKeys(q.fair_keys),
        offers.read && browseSection(q, place, context.may),
        h("h2", {}, "Details"),
        facts({
            "Virtual host": q.vhost,
            Type: q.type,
            State: state(q),
            Leader: q.leader,
            Features: features(q),
            Arguments: plain(q.arguments),
            Policy: q.policy,
            "Combining policies": q.combined_policies?.join(", "),
            "Operator policy": q.operator_policy,
            "Settings in force":
                Object.keys(q.effective_settings ?? {}).length > 0 &&
                Object.entries(q.effective_settings).map(([key, {value, source, name}]) =>
                    h("div", {}, `${key}: ${plain(value)} `, h("span", {className: "quiet"}, `(${[source.replace("_", " "), name].join(" ").trim()})`)),
                ),
            "Exclusive owner": q.owner_pid_details?.name,
            "Consumer capacity":
                typeof q.consumer_capacity === "number" ? `${Math.round(q.consumer_capacity * 100)} %` : undefined,
            "Size ready / unacked": !isLog(q) && `${bytes(q.message_bytes_ready)} / ${bytes(q.message_bytes_unacknowledged)}`,
            "Retained for replay": q.kept_messages && `${count(q.kept_messages)} messages, ${bytes(q.kept_message_bytes)}`,
            "Storage quota of the virtual host":
                q.vhost_storage_quota && `${bytes(q.vhost_storage_quota.used_bytes)} of ${bytes(q.vhost_storage_quota.limit_bytes)} used`,
            "Idle since": q.idle_since ? when(Date.parse(q.idle_since)) : undefined,
        }),
        removals(q.ledger),
        replicas(q),
        isLog(q) ? await logReaders(q, offers.read && context.may.administer && permits("write", "queue", name)) : consumers(q),
        h("h2", {}, "Bindings"),
        bindingTable(bindings, false, context, q.exclusive ? () => false : permits),
        unavailable(offers.reason),
        offers.bind && form(
            "Add a binding to this queue",
            [
                {name: "from", label: "From exchange", required: true},
                {name: "key", label: "Routing key"},
                {name: "arguments", label: "Arguments", type: "lines"},
            ],
            "Bind",
            async v => {
                await call("POST", path("bindings", vhost, "e", v.from, "q", name), {
                    routing_key: v.key,
                    arguments: readArguments(v.arguments),
                });
                return "Binding added.";
            },
        ),
        offers.publish && q.paused !== "publishes" && q.paused !== "both" && publishForm(vhost, "", name),
        offers.read && (isLog(q) ? readForm(place) : getForm(vhost, name)),
        offers.move && !isLog(q) && moveForm(q),
        offers.move && !isLog(q) && returnForm(q),
        offers.move && canReplay(q) && replayForm(q),
        offers.unpark && unparkForm(q),
        h(
            "p",
            {className: "tools"},
            offers.pause && !isLog(q) && pausing(q, "deliveries", "Consumers receive no messages until you resume deliveries.", place, context),
            offers.pause && pausing(
                q,
                "publishes",
                "New messages are rejected. Publishers that use confirms receive a nack; messages from other publishers are lost.",
                place,
                context,
            ),
            offers.read && !isLog(q) && purgeButton(q, context),
            offers.remove && button(
                "Delete this queue",
                async () => {
                    ask(`Delete queue ${name} and all its messages`, vhost, await queueEffects(vhost, name));
                    await call("DELETE", place);
                    location.hash = "#/queues";
                },
                true,
            ),
        ),
    ];
}
