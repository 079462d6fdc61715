// Exchanges: the list, one with its bindings, publish, delete.
import {bindingChecks, checkPermissions, resourceChecks, unavailable} from "./access.js";
import {call, get, path, tryGet} from "./api.js";
import {ask, button, counted, lookUp, queueEffects, someOf} from "./actions.js";
import {count, duration, facts, h, plain, rate, tags} from "./dom.js";
import {table} from "./table.js";
import {form} from "./forms.js";
import {readArguments, readSettings} from "./values.js";
import {paged} from "./paging.js";
import {publishForm} from "./publish.js";
import {defaultVhost, listPath} from "./vhost.js";

const TYPES = [
    "direct",
    "fanout",
    "topic",
    "headers",
    "x-consistent-hash",
    "x-modulus-hash",
    "x-random",
    "x-local-random",
    "x-recent-history",
    "x-delayed-message",
    "x-message-deduplication",
];

export const exchangeLink = (vhost, name) =>
    h(
        "a",
        {href: `#/exchange/${encodeURIComponent(vhost)}/${encodeURIComponent(name || "amq.default")}`},
        name || "(AMQP default)",
    );
export const queueLink = (vhost, name) =>
    h("a", {href: `#/queue/${encodeURIComponent(vhost)}/${encodeURIComponent(name)}`}, name);
export const features = x =>
    tags([
        x.durable && "D",
        x.auto_delete && "AD",
        x.exclusive && "Excl",
        x.internal && "I",
        x.policy && `policy ${x.policy}`,
        ...(x.combined_policies ?? []).map(name => `policy ${name}`),
        x.operator_policy && `operator policy ${x.operator_policy}`,
        ...Object.keys(x.arguments ?? {}).filter(key => key !== "x-queue-type").map(key => key.replace(/^x-/, "")),
    ]);

const COLUMNS = [
    {title: "Virtual host", sort: "vhost", cell: x => x.vhost},
    {title: "Name", sort: "name", name: true, cell: x => exchangeLink(x.vhost, x.name)},
    {title: "Type", sort: "type", cell: x => x.type},
    {title: "Features", cell: features},
    {title: "Message rate in", number: true, cell: x => rate(x.message_stats?.publish_in_details)},
    {title: "Message rate out", number: true, cell: x => rate(x.message_stats?.publish_out_details)},
];

const HALF_COLUMNS = [
    {title: "Virtual host", cell: x => x.vhost},
    {title: "Transaction", name: true, cell: x => x.id},
    {title: "User", cell: x => x.user},
    {title: "Exchange", cell: x => exchangeLink(x.vhost, x.exchange)},
    {title: "Routing key", cell: x => x.routing_key},
    {title: "Age", number: true, cell: x => duration(x.age_ms)},
    {title: "Status check queue", cell: x => (x.check_queue ? queueLink(x.vhost, x.check_queue) : "none")},
    {title: "Status checks", number: true, cell: x => `${x.asked} of ${x.checks}`},
    {title: "Next check in", number: true, cell: x => duration(x.next_ms)},
];

// Those that hang longest come first; there may be very many.
async function halfMessages() {
    const found = await tryGet(`${listPath("half-messages")}?page=1&page_size=100&sort=age_ms&sort_reverse=true`, {items: []});
    if (!found.items.length) return [];
    return [h("h2", {}, `Half messages: ${count(found.total_count)}`), table(found.items, HALF_COLUMNS)];
}

export async function vhostNames() {
    return (await tryGet("vhosts?columns=name", [{name: "/"}])).map(v => v.name);
}

export async function exchanges(parts, context) {
    const vhosts = (await vhostNames()).filter(vhost => context.may.onSomeName("configure", vhost));
    return [
        h("h1", {}, "Exchanges"),
        await paged("exchanges", COLUMNS, context),
        await halfMessages(),
        context.may.changeDefinitions && vhosts.length > 0 && form(
            "Add a new exchange",
            [
                {name: "vhost", label: "Virtual host", options: vhosts, value: defaultVhost()},
                {name: "name", label: "Name", required: true},
                {name: "type", label: "Type", options: TYPES, value: "direct"},
                {name: "durable", label: "Durable", type: "check", value: true},
                {name: "auto_delete", label: "Auto delete", type: "check"},
                {name: "internal", label: "Internal", type: "check"},
                {name: "arguments", label: "Arguments", type: "lines", hint: "alternate-exchange=other"},
            ],
            "Add exchange",
            async v => {
                await call("PUT", path("exchanges", v.vhost, v.name), {
                    type: v.type,
                    durable: v.durable,
                    auto_delete: v.auto_delete,
                    internal: v.internal,
                    arguments: readSettings(v.arguments),
                });
                return h("span", {}, "Exchange ", exchangeLink(v.vhost, v.name), ` exists in virtual host ${v.vhost}.`);
            },
        ),
    ];
}

async function unbind(binding, context) {
    const {vhost, source, destination, destination_type: type, routing_key: key} = binding;
    const selector = Object.keys(binding.arguments ?? {}).length ? ` and the arguments ${plain(binding.arguments)}` : "";
    const effect = `It no longer receives the messages for the routing key "${key}"${selector}.`;
    ask(`Unbind ${type} ${destination} from exchange ${source}`, vhost, effect, type === "queue" && (await queueEffects(vhost, destination)));
    await call("DELETE", path("bindings", vhost, "e", source, type === "queue" ? "q" : "e", destination, binding.properties_key));
    context.redraw();
}

async function deleteExchange(x, place) {
    const bindings = await lookUp(`${place}/bindings/source`);
    const names = someOf((bindings ?? []).map(binding => binding.destination));
    ask(
        `Delete exchange ${x.name}`,
        x.vhost,
        `This deletes ${bindings ? counted(bindings.length, "binding") : "its bindings"}${names && `, to ${names}`}. Publishing to it will fail.`,
        x.messages_delayed > 0 && `It holds ${counted(x.messages_delayed, "delayed message")}.`,
    );
    await call("DELETE", place);
    location.hash = "#/exchanges";
}

export function bindingTable(bindings, outwards, context, permits) {
    return table(bindings, [
        {
            title: outwards ? "To" : "From",
            name: true,
            cell: b =>
                outwards
                    ? b.destination_type === "queue"
                        ? [queueLink(b.vhost, b.destination), " (queue)"]
                        : [exchangeLink(b.vhost, b.destination), " (exchange)"]
                    : exchangeLink(b.vhost, b.source),
        },
        {title: "Routing key", name: true, cell: b => b.routing_key},
        {title: "Arguments", name: true, cell: b => (Object.keys(b.arguments ?? {}).length ? plain(b.arguments) : "")},
        {
            title: "",
            cell: b =>
                b.source === "" || !context.may.changeDefinitions || !bindingChecks(b).every(check => permits(...check))
                    ? ""
                    : button("Unbind", () => unbind(b, context)),
        },
    ]);
}

export async function exchange([vhost, name], context) {
    const place = path("exchanges", vhost, name),
        x = await get(place);
    const [outgoing, incoming] = await Promise.all([
        tryGet(`${place}/bindings/source`, []),
        tryGet(`${place}/bindings/destination`, []),
    ]);
    const isDefault = x.name === "";
    const {may} = context;
    const own = resourceChecks("exchange", x.name);
    const permits = await checkPermissions(vhost, [...own, ...[...incoming, ...outgoing].flatMap(bindingChecks)]);
    const [configure, write, read] = own.map(check => permits(...check));
    return [
        h("h1", {}, `Exchange ${x.name || "(AMQP default)"}`),
        facts({
            "Virtual host": x.vhost,
            Type: x.type,
            Features: features(x),
            Arguments: plain(x.arguments),
            Policy: x.policy,
            "Combining policies": x.combined_policies?.join(", "),
            "Messages in": x.message_stats
                ? `${count(x.message_stats.publish_in)} ${rate(x.message_stats.publish_in_details)}`
                : undefined,
            "Messages delayed": x.messages_delayed,
        }),
        h("h2", {}, "Bindings"),
        isDefault
            ? h("p", {className: "quiet"}, "Every queue is bound to the default exchange, with its name as the routing key.")
            : [
                  h("p", {className: "quiet"}, "To this exchange:"),
                  bindingTable(incoming, false, context, permits),
                  h("p", {className: "quiet"}, "From this exchange:"),
                  bindingTable(outgoing, true, context, permits),
                  may.changeDefinitions && read && may.onSomeName("write", vhost) && form(
                      "Add a binding from this exchange",
                      [
                          {
                              name: "kind",
                              label: "To",
                              options: [
                                  ["q", "queue"],
                                  ["e", "exchange"],
                              ],
                              value: "q",
                          },
                          {name: "to", label: "Name", required: true},
                          {name: "key", label: "Routing key"},
                          {name: "arguments", label: "Arguments", type: "lines", hint: "x-match=all"},
                      ],
                      "Bind",
                      async v => {
                          await call("POST", path("bindings", vhost, "e", x.name, v.kind, v.to), {
                              routing_key: v.key,
                              arguments: readArguments(v.arguments),
                          });
                          return "Binding added.";
                      },
                  ),
              ],
        unavailable(may.queueRefusal ?? (configure && write && read ? "" : "your permissions do not allow them")),
        may.useQueues && write && !x.internal && publishForm(vhost, x.name, ""),
        isDefault || x.name.startsWith("amq.") || !may.changeDefinitions || !configure
            ? ""
            : h("p", {}, button("Delete this exchange", () => deleteExchange(x, place), true)),
    ];
}
