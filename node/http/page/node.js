// One node: how it is and was, what an operator does with it, the replicas that come and go, and the end of its log.
import {monitoringLink} from "./access.js";
import {call, get, tryGet} from "./api.js";
import {timeChart} from "./chart.js";
import {ask, button} from "./actions.js";
import {bytes, card, count, duration, facts, h, rate} from "./dom.js";
import {table} from "./table.js";
import {events, happenings, history, perSecond, rangePicker} from "./history.js";
import {integrityPanel} from "./integrity.js";
import {memoryPanels} from "./memory.js";

const LOG_LINES = 40;

export const nodeLink = name => monitoringLink(`#/node/${encodeURIComponent(name)}`, name);

// --- charts ---

const CHARTS = [
    {title: "Memory", lines: [["mem_used", "used"]], format: bytes, thousand: 1024},
    {title: "Free disk space", lines: [["disk_free", "free"]], format: bytes, thousand: 1024},
    {
        title: "Message rates",
        lines: [
            ["message_stats.publish", "publish"],
            ["message_stats.deliver_get", "deliver / get"],
        ],
        format: value => (typeof value === "number" ? rate({rate: value}) : "–"),
        shape: perSecond,
    },
    {
        title: "Disk writes",
        lines: [["io_write_bytes", "written"]],
        format: value => (typeof value === "number" ? `${bytes(value)}/s` : "–"),
        shape: perSecond,
        thousand: 1024,
    },
];
const COLUMNS = CHARTS.flatMap(one => one.lines.map(([column]) => column));

const charts = (samples, span, marks) =>
    CHARTS.map(({title, lines, format, thousand, shape = points => points}) =>
        timeChart({title, format, thousand, span, marks, series: lines.map(([column, name]) => ({name, points: shape(samples?.[column] ?? [])}))}),
    );

// --- what an operator does ---

function actions(member, members, name, context) {
    const act = (verb, question, effect) => async () => {
        if (question) ask(question, null, effect);
        await call("POST", `cluster/members/${member.id}/${verb}`, {});
        context.redraw();
    };
    const forget = async () => {
        ask(`Permanently remove ${name} from the cluster`, null, "Its replicas are rebuilt on other nodes.");
        await call("DELETE", `cluster/members/${member.id}`);
        location.hash = "#/overview";
    };
    const stay = async () => {
        await call("DELETE", `cluster/members/${member.id}/leave`);
        context.redraw();
    };
    const {administer} = context.may;
    const mayRetire = administer && members.some(other => other !== member && !other.witness && other.state !== "leaving");
    return h(
        "div",
        {className: "tools"},
        standing(member),
        administer && member.state === "draining" && button("Revive", act("revive")),
        administer && member.state === "leaving" && button("Stay in cluster", stay),
        mayRetire && member.state === "member" && button("Drain", act("drain", `Drain ${name}`, "Until you revive it, other nodes take over its leaderships and load balancers send it no new clients.")),
        mayRetire &&
            !member.leave_refusal &&
            member.state !== "leaving" &&
            member.running &&
            button("Leave cluster", act("leave", `Remove ${name} from the cluster`, "Its replicas move to other nodes, and then it stops."), true),
        mayRetire && !member.running && button("Forget node", forget, true),
        administer && member.running && member.leave_refusal && h("span", {className: "quiet"}, `It cannot leave: ${member.leave_refusal}.`),
    );
}

const STATES = {
    member: ["good", "Cluster member"],
    draining: ["warn", "Drained for maintenance: the node keeps its replicas but is not a leader"],
    leaving: ["warn", "Leaving the cluster: replicas are moving to other nodes"],
};

function standing(member) {
    const [level, words] = STATES[member.state] ?? ["bad", member.state];
    return h("span", {className: level}, words);
}

// --- replicas on the move ---

function moves(nodes, name) {
    const all = nodes.flatMap(node => (node.replicas_on_the_move ?? []).map(move => ({...move, leader: node.name})));
    return table(
        all.filter(move => move.node === name),
        [
            {title: "Raft group", number: true, cell: m => count(m.group)},
            {title: "Direction", cell: m => (m.direction === "in" ? "incoming" : "outgoing")},
            {title: "Leader", cell: m => nodeLink(m.leader)},
            {title: "Log entries remaining", number: true, cell: m => count(m.entries_left)},
        ],
        undefined,
        "No replicas are moving to or from this node.",
    );
}

// --- the log ---

const LEVELS = {error: "bad", warning: "warn", info: "", debug: "quiet"};

function log(answer) {
    if (!answer) return h("p", {className: "quiet"}, "The log is shown only to administrators, and only while the node is running.");
    return h(
        "ol",
        {className: "log", tabIndex: 0, "aria-label": "Log, newest line first"},
        answer.lines.toReversed().map(line =>
            h(
                "li",
                {className: LEVELS[line.level] ?? ""},
                h("time", {dateTime: line.time}, new Date(line.time).toLocaleTimeString("sv")),
                h("span", {className: "level"}, line.level),
                h("span", {}, line.msg),
            ),
        ),
    );
}

export async function node([name], context) {
    const [nodes, {members = []}, past, answer, memory] = await Promise.all([
        get("nodes"),
        tryGet("cluster/members", {}),
        history(COLUMNS, context),
        tryGet(`nodes/${encodeURIComponent(name)}/log?lines=${LOG_LINES}`, null),
        tryGet(`nodes/${encodeURIComponent(name)}/memory/top`, null),
    ]);
    const found = nodes.find(one => one.name === name),
        member = members.find(one => one.name === name);
    if (!found) return [h("h1", {}, `Node ${name}`), h("p", {className: "bad"}, "This node is not a member of the cluster.")];
    const marks = (await events(past.span)).filter(event => event.node === name);
    return [
        h("div", {className: "title"}, h("h1", {}, `Node ${name}`), rangePicker(context)),
        found.witness && h("p", {className: "quiet"}, "This node is a witness: it votes, but stores no messages and serves no clients."),
        h(
            "div",
            {className: "cards"},
            card("state", found.running ? h("span", {className: "good"}, "running") : h("span", {className: "bad"}, "down")),
            card("uptime", found.running ? duration(found.uptime) : "–"),
            card("Raft groups led", count(found.groups_led)),
            card("replicas", count(member?.replicas)),
            card("connections", count(found.connections)),
            card("memory", bytes(found.mem_used), found.mem_limit && `${bytes(found.mem_limit)} high watermark`),
            card("free disk space", bytes(found.disk_free), found.disk_free_limit && `${bytes(found.disk_free_limit)} low watermark`),
        ),
        member && actions(member, members, name, context),
        h("div", {className: "charts"}, charts(past.nodes[name], past.span, marks)),
        h(
            "div",
            {className: "panels"},
            h("section", {}, h("h2", {}, "Recent events"), happenings(marks)),
            integrityPanel(found, context),
            h("section", {}, h("h2", {}, "Replica moves"), moves(nodes, name)),
            h(
                "section",
                {},
                h("h2", {}, "Details"),
                facts({
                    Version: found.warren_version && `${found.warren_version} (${found.warren_commit})`,
                    Address: member?.address,
                    Zone: member?.zone,
                    Shards: count(found.processors),
                    "File descriptors": found.fd_total && `${count(found.fd_used)} of ${count(found.fd_total)}`,
                    "Segment files": bytes(found.segment_bytes),
                }),
            ),
        ),
        memoryPanels(memory),
        h("h2", {}, "Log"),
        log(answer),
    ];
}
