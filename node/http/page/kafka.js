// The Kafka tab: consumer groups with their members, offsets and lag.
import {unavailable} from "./access.js";
import {call, get, path} from "./api.js";
import {button, card, count, facts, h, table} from "./dom.js";
import {paged} from "./paging.js";

const STATE_CLASSES = {Stable: "good", Empty: "quiet"};

const state = group => h("span", {className: STATE_CLASSES[group.state] ?? "warn"}, group.state);

const GROUP_COLUMNS = [
    {title: "Name", sort: "name", name: true, cell: g => h("a", {href: `#/kafka/${path(g.vhost, g.name)}`}, g.name || "(no name)")},
    {title: "Virtual host", sort: "vhost", cell: g => g.vhost},
    {title: "State", sort: "state", cell: state},
    {title: "Members", sort: "member_count", number: true, cell: g => count(g.member_count)},
    {title: "Lag", sort: "lag", number: true, cell: g => count(g.lag)},
    {title: "Topics", wide: true, cell: g => Object.keys(g.topics).join(", ")},
];

function assignment(member) {
    if (!member.assignment) return h("span", {className: "quiet"}, "unknown format");
    const topics = new Map(member.assignment.map(one => [one.topic, []]));
    for (const one of member.assignment) topics.get(one.topic).push(one.partition);
    return [...topics].map(([topic, partitions]) => h("div", {}, `${topic}: ${partitions.join(", ")}`));
}

const MEMBER_COLUMNS = [
    {title: "Client ID", name: true, cell: m => m.client_id},
    {title: "Host", cell: m => m.host},
    {title: "Instance ID", cell: m => m.instance_id},
    {title: "Member ID", wide: true, cell: m => m.member_id},
    {title: "Partitions", wide: true, cell: assignment},
];

const offsetColumns = vhost => [
    {title: "Topic", name: true, cell: o => h("a", {href: `#/queue/${path(vhost, o.stream)}`}, o.topic)},
    {title: "Partition", number: true, cell: o => String(o.partition)},
    {title: "Committed offset", number: true, cell: o => count(o.offset)},
    {title: "End offset", number: true, cell: o => count(o.end_offset)},
    {title: "Lag", number: true, cell: o => count(o.lag)},
    {title: "Member ID", wide: true, cell: o => o.member_id},
];

async function details(vhost, name, {may}) {
    const place = path("kafka", "groups", vhost, name);
    const group = await get(place);
    const remove = () => call("DELETE", place).then(() => location.assign("#/kafka"));
    const question = `Delete the consumer group ${name}? Its consumers will start where auto.offset.reset says.`;
    return [
        h("div", {className: "cards"}, card("Lag", count(group.lag), "records"), card("Members", count(group.member_count))),
        facts({"Virtual host": vhost, State: state(group), Assignor: group.protocol, Generation: group.generation, Node: group.node}),
        h("h2", {}, "Members"),
        table(group.members, MEMBER_COLUMNS, undefined, "No members."),
        h("h2", {}, "Offsets"),
        table(group.offsets, offsetColumns(vhost), undefined, "No committed offsets."),
        !group.member_count && may.onSomeName("configure", vhost) && h("p", {}, button("Delete group", remove, true, question)),
    ];
}

export async function kafka([vhost, name], context) {
    const title = h("h1", {}, name ? `Kafka consumer group ${name}` : "Kafka consumer groups");
    if (!context.may.useQueues) return [title, unavailable(context.may.queueRefusal)];
    return [title, await (name ? details(vhost, name, context) : paged("kafka", "kafka/groups", GROUP_COLUMNS, context))];
}
