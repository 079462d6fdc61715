// The overview's tables of what each node and Raft group stores and writes, and of the moves that are planned.
import {tryGet} from "./api.js";
import {bytes, count, duration, h} from "./dom.js";
import {table} from "./table.js";

const REASONS = {
    stalled: "An earlier move made no progress",
    lost_copy: "A copy was lost",
    missing_copy: "A copy is missing",
    leaving: "The node is leaving",
    requested: "Requested",
    zones: "To spread over zones",
    preferred_leader: "For a preferred leader",
    disk: "The disk is nearly full",
    load: "To even out bytes and traffic",
    count: "To even out the number of Raft groups",
};

const number = (title, field, format = count) => ({title, number: true, cell: row => format(row[field])});
const perSecond = value => (typeof value === "number" ? `${bytes(value)}/s` : "–");

/** Returns "" for a user who may not see the nodes, and while the meta group has no leader. */
export async function placementPanel() {
    const report = await tryGet("cluster/placement", null).catch(() => null);
    if (!report) return "";
    const name = id => report.nodes.find(node => node.id === id)?.name ?? (id ? `node ${id}` : "–");
    const nodes = [
        {title: "Node", name: true, cell: node => node.name},
        number("Replicas", "replicas"),
        number("Leaders", "leaders"),
        number("Stored", "bytes", bytes),
        number("Capacity", "capacity", bytes),
        number("Written", "write_rate", perSecond),
        number("Traffic as leader", "led_rate", perSecond),
    ];
    const groups = [
        number("Raft group", "group"),
        {title: "Leader", cell: group => name(group.leader)},
        {title: "Replicas", wide: true, cell: group => group.placement.map(name).join(", ")},
        number("Queues", "queues"),
        number("Stored", "bytes", bytes),
        number("Written", "write_rate", perSecond),
        number("Read", "read_rate", perSecond),
    ];
    const moves = [
        number("Raft group", "group"),
        {title: "Move", cell: move => `${move.kind}, ${move.state}`},
        {title: "From", cell: move => name(move.from)},
        {title: "To", cell: move => name(move.to)},
        {title: "Reason", wide: true, cell: move => REASONS[move.reason] ?? move.reason},
        number("To copy", "bytes", bytes),
        number("Estimated time", "seconds", seconds => duration(seconds * 1000)),
    ];
    return [
        h("h2", {}, "Placement"),
        table(report.nodes, nodes),
        table(report.moves ?? [], moves, undefined, "No moves are planned."),
        table(report.groups.filter(group => group.queues || group.bytes >= 1 << 20), groups, undefined, "No Raft group has queues."),
    ];
}
