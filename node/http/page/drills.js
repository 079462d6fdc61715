// Drills: their reports, which `warrenctl drill --share` leaves with the cluster.
import {call, path, tryGet} from "./api.js";
import {timeChart} from "./chart.js";
import {ask, button} from "./actions.js";
import {card, count, facts, h, plain, when} from "./dom.js";
import {parseJson} from "./json.js";
import {table} from "./table.js";

const verdict = report =>
    report.broken_promises.length
        ? h("span", {className: "bad"}, `failed (${report.broken_promises.length} broken)`)
        : h("span", {className: "good"}, "passed");

async function reports() {
    const found = await tryGet("cluster/drills", []);
    return found
        .filter(one => Array.isArray(one.value?.broken_promises))
        .map(one => ({name: one.name, report: one.value}))
        .sort((a, b) => Date.parse(b.report.date) - Date.parse(a.report.date));
}

async function keep(file) {
    const report = parseJson(await file.text());
    await call("POST", "cluster/drills", report);
    const kept = (await reports()).find(one => one.report.date === report.date);
    location.hash = `#/drill/${encodeURIComponent(kept.name)}`;
}

function add() {
    const said = h("div", {role: "status"});
    const take = async event => {
        try {
            await keep(event.target.files[0]);
        } catch (error) {
            said.replaceChildren(h("div", {className: "said bad"}, error.message));
        }
    };
    return [
        h("label", {className: "tools"}, "Upload a report ", h("input", {type: "file", accept: ".json,application/json", onchange: take})),
        said,
    ];
}

export async function drills(parts, context) {
    const columns = [
        {title: "Drill", name: true, cell: d => h("a", {href: `#/drill/${encodeURIComponent(d.name)}`}, d.report.title)},
        {title: "Date", cell: d => when(Date.parse(d.report.date))},
        {title: "Result", cell: d => verdict(d.report)},
        {title: "Rounds", number: true, cell: d => count(d.report.rounds)},
        {title: "Longest confirm pause", number: true, cell: d => (typeof d.report.longest_pause_ms === "number" ? `${count(d.report.longest_pause_ms)} ms` : "–")},
    ];
    return [
        h("h1", {}, "Drills"),
        table(await reports(), columns, undefined, "No drill reports."),
        h("p", {}, "A drill injects a fault and reports its effect on clients. With --share, the report appears here:"),
        h("pre", {}, `warrenctl drill --url ${location.origin} --username drill --target leader --share`),
        context.may.changeSettings && add(),
    ];
}

// --- one report ---

function charts(report) {
    const timeline = report.timeline ?? [];
    if (timeline.length < 2) return "";
    const start = Date.parse(report.date) - timeline.at(-1).second * 1000;
    const at = second => start + second * 1000;
    const marks = (report.faults ?? []).flatMap(fault => [
        {at: at(fault.from_s), level: "bad",
            text: fault.what + (fault.node ? ` on ${fault.node}` : "") + (fault.command ? `: ${fault.command}` : "")},
        {at: at(fault.to_s), level: "good", text: `${fault.what}: recovered`},
    ]);
    const lines = members => members.map(([member, name]) => ({name, points: timeline.map(one => [at(one.second), one[member] ?? 0])}));
    const span = [at(timeline[0].second), at(timeline.at(-1).second)];
    const confirms = lines([["confirmed", "confirms"]]),
        waits = lines([
            ["p50_ms", "median"],
            ["p99_ms", "99th percentile"],
        ]);
    return h(
        "div",
        {className: "charts"},
        timeChart({title: "Confirms per second", span, marks, series: confirms}),
        timeChart({title: "Confirm latency", span, marks, series: waits, format: value => `${count(value)} ms`}),
    );
}

const words = name => name.replaceAll("_", " ");
const readable = object => Object.fromEntries(Object.entries(object ?? {}).map(([name, value]) => [words(name), Array.isArray(value) ? value.join(", ") : plain(value)]));

export async function drill([name], context) {
    const found = (await reports()).find(one => one.name === name);
    if (!found) return [h("h1", {}, "Drill"), h("p", {className: "bad"}, "Report not found. It may have been deleted.")];
    const {report} = found;
    const forget = async () => {
        ask(`Delete the report ${report.title}`, null, "It is deleted for all users.");
        await call("DELETE", path("global-parameters", name));
        location.hash = "#/drills";
        context.redraw();
    };
    const promised = [
        {title: "Promise", name: true, cell: p => words(p.promise)},
        {title: "Limit", number: true, cell: p => count(p.at_most)},
        {title: "Measured", number: true, cell: p => count(p.measured)},
        {title: "Result", cell: p => (p.kept ? h("span", {className: "good"}, "kept") : h("span", {className: "bad"}, "broken"))},
    ];
    return [
        h("h1", {}, report.title),
        h(
            "div",
            {className: "cards"},
            card("result", verdict(report)),
            card("rounds", count(report.rounds)),
            card("messages published", count(report.published)),
            card("messages confirmed", count(report.confirmed)),
            card("date", when(Date.parse(report.date))),
        ),
        charts(report),
        h(
            "div",
            {className: "panels"},
            h("section", {}, h("h2", {}, "Promises"), table(report.promised ?? [], promised)),
            h("section", {}, h("h2", {}, "Cluster and traffic"), facts(readable({...report.cluster, ...report.traffic}))),
        ),
        h("p", {className: "tools"}, context.may.changeSettings && button("Delete this report", forget, true)),
    ];
}
