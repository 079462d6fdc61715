// What an operator looks for at 3 a.m., worst first: nodes that are down, alarms, queues without a leader, links that do not run.
import {tryGet} from "./api.js";
import {bytes, count} from "./dom.js";

/** Two digits are enough at a glance, and a screen reader does not hear of each message. */
const about = number => count(Number((number ?? 0).toPrecision(2)));

function ofNode(node) {
    const href = `#/node/${encodeURIComponent(node.name)}`;
    if (!node.running) return [{level: "bad", text: `Node ${node.name} is down.`, href}];
    const found = [];
    if (node.disk_free_alarm)
        found.push({
            level: "bad",
            text: `Node ${node.name} is low on disk (${bytes(node.disk_free)} free): publishers of the whole cluster are blocked.`,
            href,
        });
    if (node.mem_alarm)
        found.push({
            level: "bad",
            text: `Node ${node.name} is above its memory limit (${bytes(node.mem_used)}): publishers of the whole cluster are blocked.`,
            href,
        });
    if (node.being_drained)
        found.push({level: "warn", text: `Node ${node.name} is drained for maintenance.`, href});
    return found;
}

export async function troubles() {
    const [nodes, health, shovels, federation, downstreams] = await Promise.all([
        tryGet("nodes", []),
        leaderless(),
        tryGet("shovels", []),
        tryGet("federation-links", []),
        tryGet("federation-downstreams", []),
    ]);
    const found = nodes.flatMap(ofNode);
    const down = nodes.filter(node => !node.running).length;
    if (nodes.length && down * 2 >= nodes.length)
        found.unshift({
            level: "bad",
            text: `${down} of ${nodes.length} nodes are down: there is no majority, nothing is confirmed.`,
        });
    if (health) found.push({level: "bad", text: health, href: "#/queues"});
    for (const shovel of shovels)
        if (shovel.state === "terminated" || shovel.reason)
            found.push({
                level: "warn",
                text: `Shovel ${shovel.name} does not run${typeof shovel.lag_messages === "number" ? `; ${about(shovel.lag_messages)} messages wait for it` : ""}.`,
                href: "#/links",
            });
    for (const link of federation)
        if (link.status && link.status !== "running")
            found.push({
                level: "warn",
                text: `Federation link to ${link.upstream} does not run (${link.status})${link.lag_messages ? `; ${about(link.lag_messages)} messages wait for it` : ""}.`,
                href: "#/links",
            });
    for (const link of [...shovels, ...federation])
        if (link.undeliverable)
            found.push({
                level: "warn",
                text: `${link.upstream ? `Federation link to ${link.upstream}` : `Shovel ${link.name}`} cannot deliver ${count(link.undeliverable)} of its messages.`,
                href: "#/links",
            });
    for (const one of downstreams)
        if (one.status !== "running")
            found.push({
                level: "warn",
                text: `Cluster ${one.downstream} does not take its messages from exchange ${one.exchange}: ${about(one.messages)} wait.`,
                href: "#/links",
            });
    return found;
}

async function leaderless() {
    try {
        await tryGet("health/checks/quorum-queues-without-elected-leaders/all-vhosts/", null);
        return "";
    } catch (error) {
        return error.status === 503 ? `There are queues without a leader: ${error.message}` : "";
    }
}
