// The form that copies a stream's messages, or those that a queue retains, into another queue.
import {ask, counted} from "./actions.js";
import {call, path} from "./api.js";
import {count} from "./dom.js";
import {destinationEffects, progressForm, waitingText} from "./move.js";
import {runResumable} from "./progress.js";
import {readArguments, readInteger, readTime} from "./values.js";

const POSITION_HINT = "An offset, an age such as 2h, or 2026-08-31 12:00:00";
const FIELDS = [
    {name: "to", label: "Destination queue"},
    {name: "from", label: "From", hint: POSITION_HINT},
    {name: "until", label: "Until", hint: POSITION_HINT},
    {name: "headers", label: "Only messages with these headers", type: "lines", hint: 'number=4711\ntext="4711"'},
    {name: "dry_run", label: "Only count the messages", type: "check"},
];

/** Returns the API's form of an offset, an age or a time, or undefined for an empty field. */
export const readPosition = text => (/^\d+$/.test(text.trim()) ? readInteger(text, "The offset") : readTime(text) || undefined);

/** Returns whether the API can replay from this queue. */
export const canReplay = q => q.type === "stream" || ["replay-age", "replay-bytes"].some(key => q.effective_policy_definition?.[key]);

/** Returns the form for the queue `q`. It counts the messages first, and then asks whether to copy them. */
export function replayForm(q) {
    return progressForm(q, "Replay messages", FIELDS, "Replay", async (values, status) => {
        const to = values.to.trim();
        const range = {from: readPosition(values.from), until: readPosition(values.until), headers: readArguments(values.headers)};
        if (!values.dry_run && !to) throw new Error("Name the destination queue.");
        const effects = values.dry_run || (await destinationEffects(q.vhost, to));
        const found = await replay(q, status, {...range, dry_run: true});
        if (values.dry_run || !found.isComplete || !found.messages) return;
        ask(`Copy ${counted(found.messages, "message")} from ${q.name} to queue ${to}`, q.vhost, effects);
        const id = `page-${window.crypto.getRandomValues(new Uint32Array(3)).join("-")}`; // With it, repeating a step copies nothing twice.
        await replay(q, status, {...range, until: found.until, to, id});
    });
}

async function replay(q, status, request) {
    let [messages, waiting, examined, compressed, isComplete] = [0, 0, 0, 0, false];
    const text = () =>
        `Messages ${request.dry_run ? "to copy" : "copied"}: ${count(messages - waiting)}.${waitingText(waiting, `queue ${request.to}`)}` +
        (compressed ? ` Skipped because they cannot be decompressed: ${count(compressed)}.` : "");
    async function step() {
        const reply = await call("POST", path("queues", q.vhost, q.name, "actions"), {action: "replay", ...request});
        Object.assign(request, {from: reply.next, until: reply.until});
        messages += reply.copied ?? reply.messages;
        waiting = Math.min(messages, reply.waiting ?? 0);
        examined += reply.looked_at;
        compressed += reply.compressed;
        isComplete = reply.next === null;
        return {isLast: isComplete, done: examined, total: examined + reply.left, text: text()};
    }
    await runResumable(status, step, text);
    return {isComplete, messages, until: request.until};
}
