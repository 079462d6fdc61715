// The cluster's findings, which the nodes compute, in the form that the banner and the overview show.
import {path, tryGet} from "./api.js";
import {bytes} from "./dom.js";
import {roleNotes, siteStatus} from "./standby.js";

const LEVELS = {critical: "bad", warning: "warn"};

function viewOf({type, name, vhost}) {
    if (type === "node") return `#/${path(type, name)}`;
    if (type === "queue" || type === "exchange") return `#/${path(type, vhost, name || "amq.default")}`;
    return {shovel: "#/links", upstream: "#/links", policy: "#/links", vhost: "#/admin/vhosts"}[type];
}

/** The cause of an object in a vhost does not name that object itself. */
const subject = ({type, name, vhost}) =>
    vhost === undefined ? "" : `${type[0].toUpperCase()}${type.slice(1)} ${name || "(default)"}${vhost === "/" || type === "vhost" ? "" : ` in ${vhost}`}: `;

const shown = ({kind, severity, object, cause, remedy, command, manual}) => ({
    level: LEVELS[severity],
    label: kind.replaceAll("_", " "),
    object,
    text: subject(object) + cause,
    remedy,
    command,
    href: viewOf(object),
    manual: manual.replace(".md", ".html"),
});

function catchingUpNote({name, groups, received_bytes: received, total_bytes: total}) {
    const progress = total ? `; it has received ${bytes(received)} of ${bytes(total)}` : "";
    return {
        level: "note",
        text: `Node ${name} is catching up with ${groups.length} Raft group${groups.length > 1 ? "s" : ""}${progress}. Keep the other nodes running.`,
        href: viewOf({type: "node", name}),
        manual: "operate/upgrade.html#rolling-restart",
    };
}

/**
 * `found` has the findings, worst first, and then notes about the cluster that need no action yet. `complete` is false if this user may
 * not see all findings or a node did not reply, so that finding nothing does not mean that all is well.
 */
export async function troubles() {
    const [{findings, pending, complete, silent_nodes: silent}, site, cluster] = await Promise.all([
        tryGet("findings", {findings: [], pending: [], complete: false}),
        siteStatus(),
        tryGet("cluster/members", {}),
    ]);
    const notes = [
        ...pending.filter(({object}) => object.vhost === undefined).map(finding => ({...shown(finding), level: "note"})),
        ...roleNotes(site),
        ...(cluster.catching_up ?? []).map(catchingUpNote),
    ];
    return {found: [...findings.map(shown), ...notes], complete: complete && !silent.length};
}

/** Returns the findings in `found` whose object has the members of `wanted`, each with its kind as a short text. */
export const labelsOf = (found, wanted) =>
    found
        .filter(({level, object}) => level !== "note" && Object.entries(wanted).every(([key, value]) => object[key] === value))
        .map(({level, label}) => ({level, text: label}));
