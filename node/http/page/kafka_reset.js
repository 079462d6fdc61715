// The form that resets a consumer group's offsets. It shows a preview first.
import {call, get} from "./api.js";
import {button} from "./actions.js";
import {count, h, put, when} from "./dom.js";
import {form} from "./forms.js";
import {pagedRows} from "./paging.js";
import {readTime} from "./values.js";

function change({previous_offset: before, previous_lag: lagBefore, offset, lag}) {
    if (before === null) return h("span", {className: "quiet"}, "first commit");
    if (offset === before) return h("span", {className: "quiet"}, "none");
    const records = count(Math.abs(lagBefore === null ? Number(offset) - Number(before) : Number(lag) - Number(lagBefore)));
    return offset < before ? `reads ${records} again` : h("span", {className: "warn"}, `skips ${records}`);
}

const COLUMNS = [
    {title: "Topic", sort: "topic", name: true, cell: o => o.topic},
    {title: "Partition", sort: "partition", number: true, cell: o => String(o.partition)},
    {title: "Committed", number: true, cell: o => count(o.previous_offset)},
    {title: "New offset", number: true, cell: o => count(o.offset)},
    {title: "New lag", sort: "lag", number: true, cell: o => count(o.lag)},
    {title: "Change", wide: true, cell: change},
    {title: "Next record", wide: true, cell: o => (o.offset >= o.end_offset ? "not written yet" : o.timestamp === null ? "" : when(o.timestamp))},
];

async function preview(place, group, values) {
    const request = {to: readTime(values.to), ...(values.topic.trim() && {topic: values.topic.trim()})};
    const plan = await get(`${place}/reset?${new URLSearchParams(request)}`);
    const target = plan.time === null ? `the ${request.to.toLowerCase()} offsets` : when(plan.time);
    if (plan.time !== null) request.to = new Date(plan.time).toISOString(); // An age would be later by the time of the reset.

    const [whole, rows, failure] = [h("div", {className: "preview"}), h("div"), h("p", {className: "bad"})];
    const redraw = async () => put(rows, await pagedRows(`${place}/reset`, plan.offsets, "topic", COLUMNS, {redraw}));
    async function reset() {
        try {
            const done = await call("POST", `${place}/reset`, request);
            put(whole, h("span", {className: "good"}, `The offsets were reset to ${target}. The lag is now ${count(done.lag)}.`));
        } catch (error) {
            put(failure, error.status === 503 ? `The reset is not confirmed. ${error.message}` : `Nothing was reset. ${error.message}`);
        }
        document.dispatchEvent(new Event("changed"));
    }
    await redraw();
    const summary = `In virtual host ${group.vhost}, a reset to ${target} would change the lag from ${count(plan.previous_lag)} to ${count(plan.lag)}. Nothing has changed yet.`;
    put(whole, h("p", {}, summary), rows, failure, h("p", {}, button("Reset these offsets", reset, true)));
    return whole;
}

/** Returns the form for the group with the API path `place`. */
export function resetForm(place, group) {
    const names = Object.keys(group.topics);
    const topic = names.length ? {options: [["", "All topics of the group"], ...names]} : {required: true};
    const fields = [
        {name: "to", label: "Reset to", required: true, hint: "2026-08-31 12:00, 2h, earliest or latest"},
        {name: "topic", label: "Topic", ...topic},
    ];
    const element = form("Reset offsets", fields, "Preview", values => preview(place, group, values));
    // The button of an old preview must not stay beside new values.
    element.querySelector("form").addEventListener("input", () => put(element.querySelector("[role=status]")));
    return element;
}
