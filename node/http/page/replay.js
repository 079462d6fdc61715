// The form that copies a stream's messages, or those that a queue retains, into another queue.
import {call} from "./api.js";
import {count, h} from "./dom.js";
import {form} from "./forms.js";
import {readArguments} from "./values.js";
import {runResumable} from "./progress.js";

const POSITION_HINT = "An offset, an age such as 2h, or 2026-08-31T12:00:00Z";

const readPosition = text => (/^\d+$/.test(text.trim()) ? Number(text) : text.trim() || undefined);

/** Returns whether the API can replay from this queue. */
export const canReplay = q => q.type === "stream" || ["replay-age", "replay-bytes"].some(key => q.effective_policy_definition?.[key]);

/** Returns the form for the queue with the API path `place`. */
export function replayForm(place) {
    const fields = [
        {name: "to", label: "Destination queue"},
        {name: "from", label: "From", hint: POSITION_HINT},
        {name: "until", label: "Until", hint: POSITION_HINT},
        {name: "headers", label: "Only messages with these headers", type: "lines", hint: 'number=4711\ntext="4711"'},
        {name: "dry_run", label: "Only count the messages", type: "check"},
    ];
    const element = form("Replay messages", fields, "Replay", values => replay(place, values));
    element.dataset.live = "replay"; // A replay continues while its form is folded.
    return element;
}

function replay(place, values) {
    const request = {
        action: "replay",
        id: `page-${window.crypto.getRandomValues(new Uint32Array(3)).join("-")}`, // With it, repeating a step copies nothing twice.
        to: values.to.trim(),
        from: readPosition(values.from),
        until: readPosition(values.until),
        headers: readArguments(values.headers),
        dry_run: values.dry_run,
    };
    let [copied, examined, compressed] = [0, 0, 0];
    const text = () =>
        `Messages ${request.dry_run ? "to copy" : "copied"}: ${count(copied)}.${compressed ? ` Skipped because they cannot be decompressed: ${count(compressed)}.` : ""}`;
    async function step() {
        const reply = await call("POST", `${place}/actions`, request);
        Object.assign(request, {from: reply.next, until: reply.until});
        copied += reply.copied ?? reply.messages;
        examined += reply.looked_at;
        compressed += reply.compressed;
        return {isLast: reply.next === null, done: examined, total: examined + reply.left, text: text()};
    }
    const status = h("div");
    runResumable(status, step, text);
    return status;
}
