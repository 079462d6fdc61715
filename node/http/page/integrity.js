// Damage, repairs and scrubbing of a node. A node that is down has no `integrity`.
import {call} from "./api.js";
import {button} from "./actions.js";
import {bytes, count, duration, facts, h} from "./dom.js";

const plural = (number, noun) => `${count(number)} ${noun}${number === 1 ? "" : "s"}`;
const marked = (level, isMarked, text) => h("span", {className: isMarked ? level : ""}, text);

/** The total is an estimate, so a running pass never shows 100 %. */
const percent = scrub => Math.min(99, Math.floor((100 * scrub.pass_bytes) / Math.max(scrub.pass_bytes_expected, 1)));
const lastPass = scrub =>
    marked("warn", scrub.overdue, `${scrub.completed_at ? `${duration(scrub.age_ms)} ago` : "none yet"}${scrub.overdue ? " (overdue)" : ""}`);

/** For the table of nodes. */
export function integrityCell({integrity}) {
    if (!integrity) return "–";
    return [
        lastPass(integrity.scrub),
        integrity.scrub.running && h("div", {className: "quiet"}, `running, ${percent(integrity.scrub)} %`),
        integrity.damaged_files > 0 && h("div", {className: "bad"}, plural(integrity.damaged_files, "damaged file")),
        integrity.repairs.running > 0 && h("div", {className: "warn"}, "repairing"),
    ];
}

export function integrityPanel({name, integrity}, context) {
    if (!integrity) return "";
    const {repairs, scrub} = integrity;
    const start = async () => {
        await call("POST", `nodes/${encodeURIComponent(name)}/scrub`, {});
        context.redraw();
    };
    return h(
        "section",
        {},
        h("h2", {}, "Data integrity"),
        facts({
            "Damaged files": marked("bad", integrity.damaged_files, count(integrity.damaged_files)),
            "Replicas that differ": marked("bad", integrity.differing_replicas, count(integrity.differing_replicas)),
            "Replicas without a good copy": repairs.without_good_copy > 0 && marked("bad", true, count(repairs.without_good_copy)),
            Repairs: marked("warn", repairs.running, `${count(repairs.running)} running, ${count(repairs.completed)} completed, ${count(repairs.failed)} failed`),
            "Files replaced locally": scrub.replaced_files > 0 && count(scrub.replaced_files),
            "Last complete scrub": lastPass(scrub),
            "Scrubbing now": scrub.running && `${bytes(scrub.pass_bytes)} of ${bytes(scrub.pass_bytes_expected)}, ${percent(scrub)} %`,
        }),
        context.may.administer && !scrub.request_running && h("div", {className: "tools"}, button("Scrub now", start)),
    );
}
