// What an operator looks for at 3 a.m., worst first: nodes that are down, alarms, queues without a leader, links that do not run.
import {tryGet} from "./api.js";
import {archiveStatus, archiveTroubles} from "./archive.js";
import {bytes, count} from "./dom.js";
import {integrityTroubles} from "./integrity.js";
import {siteStatus, siteTroubles} from "./standby.js";

/** Two digits are enough at a glance, and a screen reader does not hear of each message. */
const about = number => count(Number((number ?? 0).toPrecision(2)));

const LEVELS = ["bad", "warn", "note"];

const nodeHref = node => `#/node/${encodeURIComponent(node.name)}`;

/** Gives the problems the section of the manual that explains them. */
const explained = (problems, manual) => problems.map(problem => ({...problem, manual}));

const LINK_STATUS = "operate/links.html#status-and-lag";

const LOST_MARGIN = "The cluster has lost its margin: one more sick or failed node can block publishers.";

function effectOfAlarm(node) {
    if (node.witness) return "The witness may fail; publishers are not blocked.";
    return node.stepped_aside ? `The node has stepped aside. ${LOST_MARGIN}` : "Publishers are blocked, because too few healthy nodes remain.";
}

function ofNode(node) {
    const href = nodeHref(node);
    if (!node.running) return [];
    const found = [];
    const effect = effectOfAlarm(node);
    if (node.disk_free_alarm)
        found.push({
            level: "bad",
            text: `Disk alarm on ${node.name} (${bytes(node.disk_free)} free). ${effect}`,
            href,
            manual: "operate/damage.html#full-disk",
        });
    if (node.mem_alarm)
        found.push({
            level: "bad",
            text: `Memory alarm on ${node.name} (${bytes(node.mem_used)} used). ${effect}`,
            href,
            manual: "operate/monitoring.html#resource-alarms",
        });
    if (node.disk_stalled)
        found.push({level: "bad", text: `The disk of ${node.name} is not responding. ${LOST_MARGIN}`, href, manual: "operate/damage.html#stalled-disk"});
    found.push(...explained(integrityTroubles(node, href), "operate/damage.html#damaged-files"));
    if (node.being_drained)
        found.push({level: "warn", text: `Node ${node.name} is drained for maintenance.`, href, manual: "operate/membership.html#drain-a-node"});
    return found;
}

/** Nodes that are down are one problem, together with what follows from it: a lost quorum or less redundancy. */
function ofAvailability(nodes, {degraded, warnings = []}, leaderlessText) {
    const down = nodes.filter(node => !node.running);
    const queues = leaderlessText ? [{level: "bad", text: leaderlessText, href: "#/queues", manual: "operate/recovery.html"}] : [];
    const redundancy = nodes.some(node => node.witness) ? "operate/witness.html#degraded-mode" : "concepts.html#failover";
    if (!down.length) return [...warnings.map(text => ({level: degraded ? "bad" : "warn", text, manual: redundancy})), ...queues];
    const names = down.map(node => node.name).join(", ");
    const cause = down.length > 1 ? `Nodes ${names} are down.` : `Node ${names} is down.`;
    const problem = (...texts) => ({level: "bad", text: texts.join(" "), href: down.length > 1 ? "#/overview" : nodeHref(down[0])});
    if (down.length * 2 >= nodes.length)
        return explained([problem("The cluster has lost its quorum and cannot confirm messages.", cause)], "operate/recovery.html#lost-majority");
    const isInWarning = down.every(node => node.witness) && warnings.length > 0;
    return [...explained([isInWarning ? problem(...warnings) : problem(cause, ...warnings)], redundancy), ...queues];
}

function ofCatchingUp(node) {
    const progress = node.total_bytes ? `; it has received ${bytes(node.received_bytes)} of ${bytes(node.total_bytes)}` : "";
    const groups = `${node.groups.length} Raft group${node.groups.length > 1 ? "s" : ""}`;
    const state = node.lacks_space ? `lacks the disk space to catch up with ${groups}` : `is catching up with ${groups}${progress}`;
    return {level: node.lacks_space ? "bad" : "warn", text: `Node ${node.name} ${state}. Keep the other nodes running.`, href: nodeHref(node)};
}

function distinctWorstFirst(found) {
    const distinct = new Map(found.map(problem => [problem.text, problem]));
    return [...distinct.values()].sort((a, b) => LEVELS.indexOf(a.level) - LEVELS.indexOf(b.level));
}

/** An upstream has a link for each federated exchange or queue, and they usually fail together. */
function ofUpstreams(links) {
    const backlogs = new Map();
    for (const link of links.filter(one => one.status && one.status !== "running"))
        backlogs.set(link.upstream, [...(backlogs.get(link.upstream) ?? []), link.lag_messages ?? 0]);
    return [...backlogs].map(([upstream, lags]) => {
        const subject = lags.length > 1 ? `${lags.length} federation links to ${upstream} are` : `Federation link to ${upstream} is`;
        const lag = lags.reduce((a, b) => a + b);
        return {level: "warn", text: `${subject} not running${lag ? `; the backlog is about ${about(lag)} messages` : ""}.`, href: "#/links"};
    });
}

/** `complete` is false if this user may not list the nodes, so that finding nothing does not mean that all is well. */
export async function troubles() {
    const [nodes, health, shovels, federation, missing, downstreams, site, archive, cluster] = await Promise.all([
        tryGet("nodes", []),
        leaderless(),
        tryGet("shovels", []),
        tryGet("federation-links", []),
        tryGet("missing-links", []),
        tryGet("federation-downstreams", []),
        siteStatus(),
        archiveStatus(),
        tryGet("cluster/members", {}),
    ]);
    const found = [
        ...ofAvailability(nodes, cluster, health),
        ...explained(siteTroubles(site), "operate/disaster-recovery.html#monitor-the-pair"),
        ...explained(archiveTroubles(archive), "operate/archive.html#monitor-and-verify"),
        ...nodes.flatMap(ofNode),
        ...explained((cluster.catching_up ?? []).map(ofCatchingUp), "operate/upgrade.html#rolling-restart"),
    ];
    for (const shovel of shovels)
        if (shovel.state === "terminated" || shovel.reason)
            found.push({
                level: "warn",
                text: `Shovel ${shovel.name} is not running${typeof shovel.lag_messages === "number" ? `; its backlog is about ${about(shovel.lag_messages)} messages` : ""}.`,
                href: "#/links",
                manual: LINK_STATUS,
            });
    found.push(...explained(ofUpstreams(federation), LINK_STATUS));
    for (const {name, upstream, reason} of missing.filter(link => link.status === "error"))
        found.push({level: "warn", text: `Policy ${name} cannot federate from ${upstream}: ${reason}.`, href: "#/links", manual: LINK_STATUS});
    for (const link of [...shovels, ...federation])
        if (link.undeliverable)
            found.push({
                level: "warn",
                text: `${link.upstream ? `Federation link to ${link.upstream}` : `Shovel ${link.name}`} cannot deliver ${count(link.undeliverable)} of its messages.`,
                href: "#/links",
                manual: "operate/links.html#undeliverable-messages",
            });
    for (const one of downstreams)
        if (one.status !== "running")
            found.push({
                level: "warn",
                text: `Downstream cluster ${one.downstream} is not consuming from exchange ${one.exchange}; its backlog is about ${about(one.messages)} messages.`,
                href: "#/links",
                manual: LINK_STATUS,
            });
    return {found: distinctWorstFirst(found), complete: nodes.length > 0};
}

async function leaderless() {
    try {
        await tryGet("health/checks/quorum-queues-without-elected-leaders/all-vhosts/", null);
        return "";
    } catch (error) {
        if (error.status !== 503) throw error;
        return `Some queues have no leader: ${error.message}`;
    }
}
