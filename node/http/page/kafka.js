// Kafka's consumer groups with their members, offsets and lag.
import {call, get, path} from "./api.js";
import {ask, button, counted, someOf} from "./actions.js";
import {card, count, facts, h, inBackground} from "./dom.js";
import {table} from "./table.js";
import {groupLink, groupState, kafkaDetails, kafkaList, topicLink} from "./kafka_common.js";
import {resetForm} from "./kafka_reset.js";
import {behind, seconds} from "./log.js";
import {paged, pagedRows} from "./paging.js";
import {listPath} from "./vhost.js";

const OVERVIEW_GROUPS = 6;
const TOPIC_GROUPS = 100;

const lag = value => (value === null ? h("span", {className: "warn"}, "unknown") : behind(value));
/** Marks a lag that includes a partition without a commit, whose consumer may have begun at the end. */
const atMost = (isBound, shown) => (isBound ? h("span", {title: "A partition without a commit counts from its start."}, "at most ", shown) : shown);
const topics = group => Object.keys(group.topics).map((name, at) => [at ? ", " : "", topicLink(group.vhost, name)]);

const GROUP_COLUMNS = [
    {title: "Name", sort: "name", name: true, cell: groupLink},
    {title: "Virtual host", sort: "vhost", cell: g => g.vhost},
    {title: "State", sort: "state", cell: groupState},
    {title: "Members", sort: "member_count", number: true, cell: g => count(g.member_count)},
    {title: "Lag", sort: "lag", number: true, cell: g => atMost(g.lag_is_upper_bound, count(g.lag))},
    {title: "Topics", wide: true, cell: g => h("span", {}, topics(g))},
    {title: "Time lag", sort: "lag_seconds", number: true, cell: g => atMost(g.lag_is_upper_bound, seconds(g.lag_seconds))},
];

// --- one group ---

function assignment(member) {
    if (!member.assignment) return h("span", {className: "quiet"}, "unknown format");
    const byTopic = new Map(member.assignment.map(one => [one.topic, []]));
    for (const one of member.assignment) byTopic.get(one.topic).push(one.partition);
    return [...byTopic].map(([topic, partitions]) => h("div", {}, `${topic}: ${partitions.join(", ")}`));
}

const MEMBER_COLUMNS = [
    {title: "Client ID", name: true, cell: m => m.client_id},
    {title: "Host", cell: m => m.host},
    {title: "Instance ID", cell: m => m.instance_id},
    {title: "Member ID", wide: true, cell: m => m.member_id},
    {title: "Partitions", wide: true, cell: assignment},
];

const offsetColumns = vhost => [
    {title: "Topic", sort: "topic", name: true, cell: o => topicLink(vhost, o.topic)},
    {title: "Partition", sort: "partition", number: true, cell: o => String(o.partition)},
    {title: "Committed offset", number: true, cell: o => count(o.offset)},
    {title: "End offset", number: true, cell: o => count(o.end_offset)},
    {title: "Lag", sort: "lag", number: true, cell: o => atMost(o.offset === null && o.lag, count(o.lag))},
    {title: "Member ID", wide: true, cell: o => o.member_id},
    {title: "Time lag", sort: "lag_seconds", number: true, cell: o => atMost(o.offset === null && o.lag, seconds(o.lag_seconds))},
];

async function details(vhost, name, context) {
    const place = path("kafka", "groups", vhost, name);
    const group = await get(place);
    async function remove() {
        const names = someOf(Object.keys(group.topics));
        const offsets = `This deletes ${counted(group.offsets.filter(o => o.offset !== null).length, "committed offset")}${names && ` in ${names}`}.`;
        ask(`Delete the consumer group ${name}`, vhost, offsets, "Its consumers will start where auto.offset.reset says.");
        await call("DELETE", place);
        location.assign("#/kafka");
    }
    const mayReset = context.may.onSomeName("read", vhost);
    return [
        h(
            "div",
            {className: "cards"},
            card("Lag", atMost(group.lag_is_upper_bound, count(group.lag)), "records"),
            card("Time lag", atMost(group.lag_is_upper_bound, seconds(group.lag_seconds))),
            card("Members", count(group.member_count)),
        ),
        facts({"Virtual host": vhost, State: groupState(group), Protocol: group.type, Assignor: group.protocol, Generation: group.generation, Node: group.node}),
        h("h2", {}, "Members"),
        await pagedRows(`${place}/members`, group.members, "client_id", MEMBER_COLUMNS, context, "No members."),
        h("h2", {}, "Offsets"),
        await pagedRows(`${place}/offsets`, group.offsets, "topic", offsetColumns(vhost), context, "No committed offsets."),
        mayReset && group.member_count > 0 && h("p", {className: "quiet"}, "Stop the group's consumers before you reset its offsets."),
        mayReset && resetForm(place, group),
        !group.member_count && context.may.onSomeName("configure", vhost) && h("p", {}, button("Delete group", remove, true)),
    ];
}

export function kafka([vhost, name], context) {
    if (name) return kafkaDetails(`Kafka consumer group ${name}`, context, () => details(vhost, name, context));
    return kafkaList("kafka", "Kafka consumer groups", context, () => paged("kafka/groups", GROUP_COLUMNS, context));
}

// --- in other views, which must not wait for a Raft group that has no leader ---

async function mostBehind(place, filter, size, lagOf, none) {
    const query = new URLSearchParams({...filter, page: 1, page_size: size, sort: "lag", sort_reverse: true});
    const {items, filtered_count: total} = await get(`${place}?${query}`);
    const columns = [
        {title: "Group", name: true, cell: g => [groupLink(g), g.vhost !== "/" && h("div", {className: "quiet"}, g.vhost)]},
        {title: "State", cell: groupState},
        {title: "Members", number: true, cell: g => count(g.member_count)},
        {title: "Lag", number: true, cell: g => atMost(g.lag_is_upper_bound, lagOf(g))},
    ];
    return [table(items, columns, undefined, none), total > size && h("p", {}, h("a", {href: "#/kafka"}, `${count(total - size)} more groups`))];
}

/** Returns the overview's panel with the groups that are furthest behind, if a node serves Kafka's clients. */
export function lagPanel({overview, may}) {
    if (!may.useQueues || !overview.listeners?.some(one => one.protocol.startsWith("kafka"))) return "";
    const groups = () => mostBehind(listPath("kafka/groups"), {}, OVERVIEW_GROUPS, g => lag(g.lag), "No consumer groups.");
    return h("section", {}, h("h2", {}, "Kafka consumer lag"), inBackground("kafka-lag", groups));
}

/** Returns the groups that read a topic, with their lag in it. */
export function groupsOfTopic(vhost, topic) {
    const lagOf = group => (Object.hasOwn(group.topics, topic) ? lag(group.topics[topic]) : h("span", {className: "quiet"}, "no commits"));
    const groups = () => mostBehind(path("kafka", "groups", vhost), {topic}, TOPIC_GROUPS, lagOf, "No group reads this topic.");
    return inBackground(`groups/${path(vhost, topic)}`, groups);
}
