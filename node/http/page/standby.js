// The site's role in disaster recovery, and the age of the standby's state (RPO).
import {tryGet} from "./api.js";
import {bytes, card, count, duration, h} from "./dom.js";

const RPO_TO_WORRY_MS = 30000; // as in the alert rule WarrenStandbyBehind

const STALE = "This node has lost contact with its cluster or is catching up, so the site's role and recovery point may be out of date.";

export const isPaired = site => ["primary", "standby", "demoted", "fenced"].includes(site.role);
export const age = ms => (ms < 10000 ? `${(ms / 1000).toFixed(1)} s` : duration(ms));
const sentence = text => `${text[0].toUpperCase()}${text.slice(1)}.`;

/** The age of the standby's state, as text. */
export const recoveryPoint = site => (site.stale || site.rpo_ms === null ? "unknown" : age(site.rpo_ms));

/** Null if this user may not see the status. */
export const siteStatus = () => tryGet("standby", null);

/** For the banner. A standby refuses clients by design, so its role is a note and no finding. */
export const roleNotes = site =>
    site?.refusal && !site.stale && ["standby", "restoring"].includes(site.role)
        ? [{level: "note", text: `Role: ${site.role}. ${sentence(site.refusal)}`, manual: "operate/disaster-recovery.html"}]
        : [];

/** The section of the overview. A cluster without a standby has none. */
export function sitePanel(site) {
    if (!site || !(isPaired(site) || site.copying)) return "";
    const isUnknown = site.stale || site.rpo_ms === null;
    const isBehind = isUnknown || site.rpo_ms > RPO_TO_WORRY_MS;
    const rpo = h("span", {className: isBehind ? "warn" : ""}, recoveryPoint(site));
    return h(
        "section",
        {},
        h("h2", {}, "Disaster recovery"),
        site.stale && h("p", {className: "warn"}, STALE),
        h(
            "div",
            {className: "cards"},
            card(site.stale ? "last known role" : "role of this site", site.role, `timeline ${count(site.timeline)}`),
            isPaired(site) && card("recovery point (RPO)", rpo, "age of the standby's state"),
            isPaired(site) && card("other site", site.peer_role ?? "unknown", site.silent_ms === null ? "not heard yet" : `heard ${age(site.silent_ms)} ago`),
            site.copying && card("copied", bytes(site.copied_bytes), `of ${bytes(site.copy_bytes)}`),
        ),
    );
}
