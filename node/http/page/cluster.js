// The overview's picture of the cluster: nodes in their zones, Raft leaders, and the links to other sites.
import {tryGet} from "./api.js";
import {count, h} from "./dom.js";
import {nodeLink} from "./node.js";
import {isPaired, recoveryPoint} from "./standby.js";
import {labelsOf} from "./troubles.js";

export const LAG_TO_WORRY = 1000; // entries

const bad = text => ({level: "bad", text});
const warn = text => ({level: "warn", text});
const note = text => h("div", {className: "quiet"}, text);
const marks = problems => problems.filter(Boolean).map(({level, text}) => h("div", {className: level}, text));
const worstLevel = problems => ["bad", "warn"].find(level => problems.some(problem => problem?.level === level)) ?? "good";

/** `nodes` are those of /api/nodes with their `lag`, and `found` is of troubles(). Returns "" for a user who may not see them. */
export async function clusterPicture(name, nodes, site, found) {
    if (!nodes.length) return "";
    const [cluster, groups, shovels, federation, downstreams] = await Promise.all([
        tryGet("cluster/members", {members: []}),
        ...["cluster/groups", "shovels", "federation-links", "federation-downstreams"].map(list => tryGet(list, [])),
    ]);
    const members = cluster.members.map(member => ({...nodes.find(node => node.name === member.name), ...member}));
    const leaderless = groups.filter(group => !members.some(member => member.id === group.leader && member.running)).length;
    const problems = [leaderless > 0 && bad(`Raft groups without a leader: ${leaderless} of ${groups.length}`), cluster.degraded && bad("degraded mode")];
    const zones = [...new Set(members.map(member => member.zone))].sort();
    const zoneBox = zone =>
        h(
            "div",
            {className: zones.some(Boolean) ? "zone named" : "zone"},
            zones.some(Boolean) && note(zone ? `Zone ${zone}` : "No zone"),
            h("div", {className: "boxes"}, members.filter(member => member.zone === zone).map(member => nodeBox(member, groups, found))),
        );
    const remotes = [...pairedSite(site, found), ...linkedSites(shovels, federation, downstreams)];
    return h(
        "figure",
        {className: "picture", "aria-label": "The cluster and its links to other sites"},
        h("div", {className: "site"}, h("b", {}, `Cluster ${name}`), marks(problems), h("div", {className: "boxes"}, zones.map(zoneBox))),
        remotes.length > 0 && h("div", {className: "remotes"}, remotes),
    );
}

function nodeProblems(node, found) {
    if (!node.running) return [bad("down")];
    return [
        ...labelsOf(found, {type: "node", name: node.name}),
        node.stepped_aside && warn("stepped aside"),
        node.state !== "member" && warn(node.state === "draining" ? "drained" : node.state),
        node.lag > LAG_TO_WORRY && warn(`${count(node.lag)} entries behind`),
    ];
}

/** A square stands for each Raft group that has a replica on the node. It is filled if the node leads the group. */
function nodeBox(node, groups, found) {
    const problems = nodeProblems(node, found);
    const led = groups.filter(group => node.running && group.leader === node.id);
    const held = groups.filter(group => group.group === 0 || group.placement.includes(node.id) || led.includes(group));
    const square = group => h("i", {className: led.includes(group) ? "leads" : "", title: `Raft group ${group.group}`});
    const leads = `leads ${led.length} of ${held.length} Raft groups${led.some(group => group.group === 0) ? ", with the meta group" : ""}`;
    return h(
        "div",
        {className: "box", "data-level": worstLevel(problems)},
        nodeLink(node.name),
        node.witness ? note("witness, stores no messages") : [h("div", {className: "groups", "aria-hidden": "true"}, held.map(square)), node.running && note(leads)],
        marks(problems),
    );
}

/** The arrow points in the direction in which messages flow. */
function remoteBox(title, isOutgoing, text, problems) {
    const arrow = h("span", {className: `arrow ${isOutgoing ? "out" : "in"}`});
    return h("div", {className: "remote", "data-level": worstLevel(problems)}, arrow, h("div", {className: "box"}, title, note(text), marks(problems)));
}

function pairedSite(site, found) {
    if (!site || !(isPaired(site) || site.copying)) return [];
    const title = [h("b", {}, `Paired site: ${site.peer_role ?? "role unknown"}`), note((site.peers ?? []).join(", "))];
    return [remoteBox(title, site.role === "primary", `RPO ${recoveryPoint(site)}`, labelsOf(found, {type: "site"}))];
}

/** Returns "" for a URI without a host, which means this cluster. */
const hostOf = uri => String(uri ?? "").match(/^\w+:\/\/(?:[^/]*@)?([^/?]*)/)?.[1] ?? "";

/** Links of one kind to one site share a box, because a policy can create hundreds of them. */
function linkedSites(shovels, federation, downstreams) {
    const sites = new Map();
    function add(name, kind, isOutgoing, link) {
        const key = `${name}\n${kind}`;
        if (name && !sites.has(key)) sites.set(key, {name, kind, isOutgoing, links: []});
        sites.get(key)?.links.push(link);
    }
    for (const shovel of shovels) {
        add(hostOf(shovel.src_uri), "Incoming shovels", false, shovel);
        add(shovel.dest_uri ? hostOf(shovel.dest_uri) : `Destination of ${shovel.name}`, "Outgoing shovels", true, shovel);
    }
    for (const link of federation) add(link.upstream, "Incoming federation links", false, link);
    for (const link of downstreams) add(link.downstream, "Outgoing federation links", true, link);
    return [...sites.keys()].sort().map(key => {
        const {name, kind, isOutgoing, links} = sites.get(key);
        const stopped = links.filter(link => (link.status ?? link.state) !== "running").length;
        const problems = [stopped > 0 && bad(`${stopped} not running`), links.some(link => link.undeliverable) && warn("undeliverable messages")];
        return remoteBox(h("a", {href: "#/links"}, name), isOutgoing, `${kind}: ${links.length}`, problems);
    });
}
