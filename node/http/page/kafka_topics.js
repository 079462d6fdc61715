// Kafka's topics: the list, and one with its partitions, replicas, consumer groups and settings.
import {get, path} from "./api.js";
import {bytes, card, count, duration, facts, h, plain, when} from "./dom.js";
import {table} from "./table.js";
import {groupsOfTopic} from "./kafka.js";
import {kafkaDetails, kafkaList, topicLink} from "./kafka_common.js";
import {paged, pagedBy} from "./paging.js";

const LEVELS = {healthy: "good", in_sync: "good", under_replicated: "warn", catching_up: "warn", no_leader: "warn"};

const stateText = state => (state === "under_replicated" ? "under-replicated" : state.replace("_", " "));
const health = (state, text = stateText(state)) => h("span", {className: LEVELS[state] ?? "bad"}, text);
const recordsLink = (topic, partition, text) => h("a", {href: `#/records/${path(topic.vhost, topic.name, partition)}`}, text);

function topicHealth(topic) {
    const counts = [["offline", topic.offline_partitions], ["under_replicated", topic.under_replicated_partitions]].filter(([, n]) => n);
    return counts.length ? counts.map(([state, n]) => h("div", {}, health(state, `${count(n)} ${stateText(state)}`))) : health("healthy");
}

const TOPIC_COLUMNS = [
    {title: "Name", sort: "name", name: true, cell: t => topicLink(t.vhost, t.name)},
    {title: "Virtual host", sort: "vhost", cell: t => t.vhost},
    {title: "Partitions", sort: "partitions", number: true, cell: t => count(t.partitions)},
    {title: "Records", sort: "records", number: true, cell: t => count(t.records)},
    {title: "Size", sort: "bytes", number: true, cell: t => bytes(t.bytes)},
    {title: "State", sort: "state", wide: true, cell: topicHealth},
];

export const topics = (parts, context) => kafkaList("topics", "Kafka topics", context, () => paged("kafka/topics", TOPIC_COLUMNS, context));

// --- one topic ---

const replicas = partition =>
    partition.replicas.map(({node, state}) => h("div", {}, `${node ?? "removed node"} `, health(state, node === partition.leader && state === "in_sync" ? "leader" : undefined)));

const partitionColumns = topic => [
    {title: "Stream", name: true, cell: p => (p.name ? h("a", {href: `#/queue/${path(topic.vhost, p.name)}`}, p.name) : "deleted")},
    {title: "Partition", sort: "partition", number: true, cell: p => String(p.partition)},
    {title: "Records", sort: "records", number: true, cell: p => (p.name ? recordsLink(topic, p.partition, count(p.records)) : "–")},
    {title: "Size", sort: "bytes", number: true, cell: p => bytes(p.bytes)},
    {title: "First offset", number: true, cell: p => count(p.first_offset)},
    {title: "End offset", sort: "next_offset", number: true, cell: p => count(p.next_offset)},
    {title: "Consumers", sort: "consumers", number: true, cell: p => count(p.consumers)},
    {title: "Last arrival", sort: "last_timestamp", wide: true, cell: p => when(p.last_timestamp)},
    {title: "State", sort: "state", wide: true, cell: p => health(p.state)},
    {title: "Replicas", wide: true, cell: replicas},
];

const SOURCES = {topic: "topic", stream: "policy or stream argument", default: "default"};
const MAIN_SETTINGS = ["cleanup.policy", "retention.ms", "retention.bytes"];

/** Returns a long time or size in a form that is easier to read, or "". */
function meaning({name, value}) {
    const number = Number(value);
    if (name.startsWith("retention.") && number < 0) return "unlimited";
    if (!Number.isSafeInteger(number) || number < 1024) return "";
    return name.endsWith(".ms") ? duration(number) : name.endsWith(".bytes") ? bytes(number) : "";
}

const SETTING_COLUMNS = [
    {title: "Setting", name: true, cell: s => s.name},
    {title: "Value", wide: true, cell: s => h("span", {}, s.value, meaning(s) && h("span", {className: "quiet"}, ` (${meaning(s)})`))},
    {title: "Source", wide: true, cell: s => h("span", {className: s.source === "default" ? "quiet" : ""}, SOURCES[s.source])},
];

function settings(topic) {
    const isMain = setting => setting.source !== "default" || MAIN_SETTINGS.includes(setting.name);
    const others = table(topic.settings.filter(setting => !isMain(setting)), SETTING_COLUMNS);
    return [table(topic.settings.filter(isMain), SETTING_COLUMNS), h("details", {"data-fold": "defaults"}, h("summary", {}, "Other defaults"), others)];
}

async function details(vhost, name, context) {
    const place = path("kafka", "topics", vhost, name);
    const load = query => get(`${place}/partitions?${query}`);
    const [topic, partitions] = await Promise.all([get(place), pagedBy(load, partitionColumns({vhost, name}), context)]);
    const policy = topic.effective_policy_definition;
    return [
        h("div", {className: "cards"}, card("partitions", count(topic.partitions)), card("records", count(topic.records)), card("size", bytes(topic.bytes))),
        facts({
            "Virtual host": vhost,
            State: [topicHealth(topic)],
            Policy: topic.policy,
            "Operator policy": topic.operator_policy,
            "Effective policy definition": Object.keys(policy).length > 0 && plain(policy),
        }),
        context.may.onSomeName("read", vhost) && h("p", {}, recordsLink(topic, 0, "Browse records")),
        h("h2", {}, "Consumer groups"),
        groupsOfTopic(vhost, name),
        h("h2", {}, "Partitions"),
        partitions,
        h("h2", {}, "Settings"),
        settings(topic),
    ];
}

export const topic = ([vhost, name], context) => kafkaDetails(`Kafka topic ${name}`, context, () => details(vhost, name, context));
