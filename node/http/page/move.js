// Takes many messages out of a queue: moves them, sends dead letters back or parked ones on, or purges them.
import {ask, button, queueEffects} from "./actions.js";
import {call, get, path} from "./api.js";
import {count, h} from "./dom.js";
import {form} from "./forms.js";
import {runResumable} from "./progress.js";
import {CRITERIA, readCriterion} from "./search.js";
import {readArguments} from "./values.js";

const RATE_FIELD = {name: "rate", label: "Messages per second", type: "number", hint: "Empty for no limit"};
const FILTER_FIELDS = [
    {name: "by", label: "Select by", options: CRITERIA},
    {name: "value", label: "Value", hint: "Empty for all messages"},
];
const STAY_REASONS = {
    not_dead_lettered: "Not dead letters, and left here",
    no_target: "Left here, because their queue is gone or is this one",
    not_permitted: "Left here, because you may not write to their queue",
};

/** Returns the request key for RATE_FIELD. */
function readRate({rate}) {
    if (rate && !(Number.isInteger(Number(rate)) && Number(rate) >= 1)) throw new Error("The rate must be a whole number from 1 up, or empty.");
    return rate ? {count: Number(rate)} : {};
}

/** Returns the sentence about messages that their destination has not accepted yet, or "". */
export const waitingText = (waiting, destination) =>
    waiting ? ` Waiting for ${destination}: ${count(waiting)}. They arrive by themselves once it is no longer full, paused or unavailable.` : "";

/** Shows the progress and the result of a move in `status`. It returns once the move has ended or is stopped. A `count` is per second. */
async function transfer(status, q, request, destination) {
    const place = path("queues", q.vhost, q.name);
    const {messages_ready: total = 0} = await get(`${place}?columns=messages_ready`).catch(() => q);
    let [taken, waiting, examined, stayed, pauseMs] = [0, 0, 0, 0, 0];
    const reasons = {};
    const text = () =>
        `Messages moved: ${count(taken - waiting)}.${waitingText(waiting, destination)}` +
        (stayed && request.action === "unpark" ? ` Still without a destination, and parked: ${count(stayed)}.` : "") +
        Object.entries(reasons).map(([reason, number]) => (number ? ` ${STAY_REASONS[reason]}: ${count(number)}.` : "")).join("");
    async function step() {
        const began = performance.now();
        const reply = await call("POST", `${place}/actions`, request);
        request.from = reply.next;
        taken += reply.moved;
        examined += reply.looked_at;
        stayed += reply.without_destination ?? 0;
        for (const [reason, number] of Object.entries(reply.reasons ?? {})) reasons[reason] = (reasons[reason] ?? 0) + number;
        if (request.count) pauseMs = began + (1000 * reply.moved) / request.count - performance.now();
        waiting = Math.min(taken, reply.waiting ?? 0); // The others are from an earlier move, and arrive first.
        return {isLast: reply.next === null, done: examined, total, text: text(), pauseMs};
    }
    await runResumable(status, step, text);
}

/** Returns a form whose `run(values, status)` shows its progress in `status`. The work continues while the form is folded. */
export function progressForm(q, title, fields, word, run) {
    const status = h("div", {className: "transfer"});
    const element = form(title, fields, word, async values => {
        status.replaceChildren();
        await run(values, status);
        return null;
    });
    element.append(status);
    element.dataset.live = `${title} ${path(q.vhost, q.name)}`;
    return element;
}

export function moveForm(q) {
    const fields = [
        {name: "to", label: "Destination queue", required: true},
        {name: "headers", label: "Only messages with these headers", type: "lines", hint: 'number=4711\ntext="4711"'},
        RATE_FIELD,
    ];
    return progressForm(q, "Move messages to another queue", fields, "Move messages", async (values, status) => {
        const request = {action: "move", to: values.to, headers: readArguments(values.headers), ...readRate(values)};
        const which = Object.keys(request.headers).length ? "the ready messages with these headers" : "all ready messages";
        const effects = await Promise.all([queueEffects(q.vhost, q.name), destinationEffects(q.vhost, values.to)]);
        ask(`Move ${which} from queue ${q.name} to queue ${values.to}`, q.vhost, ...effects, "The move stops if you leave this view.");
        await transfer(status, q, request, `queue ${values.to}`);
    });
}

/** Returns sentences for ask() about a queue that is to receive messages. Throws if it does not exist. */
export async function destinationEffects(vhost, name) {
    const isMissing = await get(`${path("queues", vhost, name)}?columns=name`).then(() => false, error => error.status === 404);
    if (isMissing) throw new Error(`There is no queue ${name} in virtual host ${vhost}.`);
    return queueEffects(vhost, name);
}

export function returnForm(q) {
    return progressForm(q, "Send dead letters back", [...FILTER_FIELDS, RATE_FIELD], "Send dead letters back", async (values, status) => {
        const request = {action: "return", filter: readCriterion(values), ...readRate(values)};
        const which = values.value.trim() ? "the matching dead letters" : "all dead letters";
        ask(`Send ${which} of queue ${q.name} back to the queues that they came from`, q.vhost, await queueEffects(q.vhost, q.name), "This stops if you leave this view.");
        await transfer(status, q, request, "their queues");
    });
}

export function unparkForm(q) {
    return progressForm(q, "Send parked messages on", [...FILTER_FIELDS, RATE_FIELD], "Send messages on", async (values, status) => {
        const request = {action: "unpark", filter: readCriterion(values), ...readRate(values)};
        const warning = "That includes half messages whose transactions were never decided.";
        ask(`Send ${values.value.trim() ? "the matching" : "all"} messages of queue ${q.name} on to their destinations`, q.vhost, await queueEffects(q.vhost, q.name), warning);
        await transfer(status, q, request, "their destinations");
    });
}

export function purgeButton(q, context) {
    async function purge() {
        ask(`Purge queue ${q.name}`, q.vhost, await queueEffects(q.vhost, q.name), "Its ready messages are deleted permanently, and not dead-lettered.");
        await call("DELETE", path("queues", q.vhost, q.name, "contents"));
        context.redraw();
    }
    return button("Purge messages", purge, true);
}
