// What an operator looks for at 3 a.m., worst first: nodes that are down, alarms, queues without a leader, links that do not run.
import {tryGet} from "./api.js";
import {bytes, count} from "./dom.js";
import {integrityTroubles} from "./integrity.js";
import {siteStatus, siteTroubles} from "./standby.js";

/** Two digits are enough at a glance, and a screen reader does not hear of each message. */
const about = number => count(Number((number ?? 0).toPrecision(2)));

function ofNode(node) {
    const href = `#/node/${encodeURIComponent(node.name)}`;
    if (!node.running) return [{level: "bad", text: `Node ${node.name} is down.`, href}];
    const found = [];
    const effect = node.witness ? "The witness may fail; publishers are not blocked." : "Publishers are blocked on all nodes.";
    if (node.disk_free_alarm)
        found.push({
            level: "bad",
            text: `Disk alarm on ${node.name} (${bytes(node.disk_free)} free). ${effect}`,
            href,
        });
    if (node.mem_alarm)
        found.push({
            level: "bad",
            text: `Memory alarm on ${node.name} (${bytes(node.mem_used)} used). ${effect}`,
            href,
        });
    found.push(...integrityTroubles(node, href));
    if (node.being_drained)
        found.push({level: "warn", text: `Node ${node.name} is drained for maintenance.`, href});
    return found;
}

function ofRedundancy({degraded, warnings = []}) {
    return warnings.map(text => ({level: degraded ? "bad" : "warn", text}));
}

/** `complete` is false if this user may not list the nodes, so that finding nothing does not mean that all is well. */
export async function troubles() {
    const [nodes, health, shovels, federation, downstreams, site, cluster] = await Promise.all([
        tryGet("nodes", []),
        leaderless(),
        tryGet("shovels", []),
        tryGet("federation-links", []),
        tryGet("federation-downstreams", []),
        siteStatus(),
        tryGet("cluster/members", {}),
    ]);
    const found = [...siteTroubles(site), ...ofRedundancy(cluster), ...nodes.flatMap(ofNode)];
    const down = nodes.filter(node => !node.running).length;
    if (nodes.length && down * 2 >= nodes.length)
        found.unshift({
            level: "bad",
            text: `${down} of ${nodes.length} nodes are down. The cluster has lost its quorum and cannot confirm messages.`,
        });
    if (health) found.push({level: "bad", text: health, href: "#/queues"});
    for (const shovel of shovels)
        if (shovel.state === "terminated" || shovel.reason)
            found.push({
                level: "warn",
                text: `Shovel ${shovel.name} is not running${typeof shovel.lag_messages === "number" ? `; its backlog is about ${about(shovel.lag_messages)} messages` : ""}.`,
                href: "#/links",
            });
    for (const link of federation)
        if (link.status && link.status !== "running")
            found.push({
                level: "warn",
                text: `Federation link to ${link.upstream} is not running (${link.status})${link.lag_messages ? `; its backlog is about ${about(link.lag_messages)} messages` : ""}.`,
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
                text: `Downstream cluster ${one.downstream} is not consuming from exchange ${one.exchange}; its backlog is about ${about(one.messages)} messages.`,
                href: "#/links",
            });
    return {found, complete: nodes.length > 0};
}

async function leaderless() {
    try {
        await tryGet("health/checks/quorum-queues-without-elected-leaders/all-vhosts/", null);
        return "";
    } catch (error) {
        return error.status === 503 ? `Some queues have no leader: ${error.message}` : "";
    }
}
