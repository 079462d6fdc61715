// Log queues (streams): what they keep, who reads them and how far behind, and reading from an offset.
import {ask} from "./actions.js";
import {call, path, tryGet} from "./api.js";
import {connectionLink} from "./connections.js";
import {bytes, card, count, duration, h, plain} from "./dom.js";
import {table} from "./table.js";
import {form, withWarning} from "./forms.js";
import {getMessages, messageView} from "./message.js";
import {readPosition} from "./replay.js";
import {readInteger} from "./values.js";

export const isLog = q => q.type === "stream";

/** Returns all messages that a queue or stream holds. The API's `messages` omits those that wait for another queue. */
export const totalOf = q => (typeof q.messages === "number" ? q.messages + (q.messages_dlx ?? 0) : undefined);

const age = milliseconds => (milliseconds ? duration(Date.now() - milliseconds) : "–");

/** Formats an age or a lag that the API gives in seconds. */
export const seconds = value => (value === undefined ? "" : value === null ? "unknown" : duration(value * 1000));

export const behind = lag => (lag ? h("span", {className: "warn"}, count(lag)) : h("span", {className: "good"}, "0"));

/** Counts the messages from the offset `next` on. `unreadable` has the ranges of offsets that do not count. */
function unread(q, unreadable, next) {
    const skipped = unreadable.reduce((sum, [first, end]) => sum + Math.max(0, end - Math.max(first, next)), 0);
    return Math.max(0, q.next_offset - next - skipped);
}

export function logCards(q) {
    return [
        card("messages", count(q.messages)),
        card("first offset", count(q.first_offset), `${age(q.first_timestamp)} old`),
        card("next offset", count(q.next_offset), `last message ${age(q.last_timestamp)} ago`),
        card("size", bytes(q.message_bytes), `${count(q.segments)} segments`),
        card("consumers", count(q.consumers)),
        card("maximum offset lag", behind(q.max_offset_lag), "messages"),
        card("maximum time lag", seconds(q.max_lag_seconds)),
    ];
}

// Both protocols name their readers: by a tag, or by what the client calls itself.
const reader = c => c.arguments?.name ?? c.consumer_tag;

const connection = c => connectionLink(c.channel_details.connection_name, c.channel_details.user);

const READERS = [
    {title: "Consumer", name: true, cell: reader},
    {title: "Offset lag", number: true, cell: c => behind(c.offset_lag)},
    {title: "Time lag", number: true, cell: c => seconds(c.lag_seconds)},
    {title: "Offset", number: true, cell: c => count(c.offset)},
    {title: "Activity status", cell: c => c.activity_status ?? ""},
    {title: "Connection", name: true, cell: connection},
    {title: "Node", cell: c => c.channel_details.node},
    {title: "Arguments", name: true, cell: c => (Object.keys(c.arguments ?? {}).length ? plain(c.arguments) : "")},
];

export async function logReaders(q, mayReset) {
    const tracking = await tryGet(`${path("stream", q.vhost, q.name)}/tracking`, {}),
        stored = Object.entries(tracking.offsets ?? {}).map(([name, offset]) => ({name, offset})),
        unreadable = tracking.unreadable_offsets ?? [],
        rows = [...(q.consumer_details ?? [])].sort((a, b) => (b.offset_lag ?? 0) - (a.offset_lag ?? 0));
    return [
        h("h2", {}, `Consumers (${count(q.consumers)})`),
        table(rows, READERS, undefined, "No consumers."),
        stored.length && [
            h("h2", {}, "Stored offsets"),
            table(stored, [
                {title: "Name", name: true, cell: s => s.name},
                {title: "Offset", number: true, cell: s => count(s.offset)},
                {title: "Offset lag", number: true, cell: s => behind(unread(q, unreadable, Math.max(s.offset + 1, q.first_offset)))},
                {title: "Time lag", number: true, cell: s => seconds(tracking.lag_seconds?.[s.name])},
            ]),
            mayReset && resetForm(q, stored.map(one => one.name)),
        ],
    ];
}

function resetForm(q, names) {
    const fields = [
        {name: "reference", label: "Name", options: names},
        {name: "offset", label: "New stored offset", type: "number", required: true},
    ];
    async function reset({reference, offset}) {
        const effect = `The consumer ${reference} then skips or repeats the messages between its old offset and the new one.`;
        ask(`Set the stored offset of ${reference} to ${offset} for stream ${q.name}`, q.vhost, effect);
        await call("PUT", path("stream", q.vhost, q.name, "tracking", "offsets", reference), {offset: readInteger(offset, "The offset")});
        return `The stored offset of ${reference} is now ${offset}.`;
    }
    return withWarning(
        "Stop the consumer first, or it may overwrite the new offset. An AMQP 0-9-1 consumer resumes after the stored offset.",
        form("Reset a stored offset", fields, "Reset offset", reset),
    );
}

export function readForm(place) {
    return form(
        "Get messages",
        [
            {name: "offset", label: "Start offset", value: "first", hint: "first, last, an offset, 2h, or 2026-08-31 12:00:00"},
            {name: "count", label: "Messages", type: "number", value: 10},
        ],
        "Get messages",
        async v => {
            const messages = await getMessages(place, {
                count: Number(v.count),
                offset: readPosition(v.offset) ?? "first",
                ackmode: "ack_requeue_true",
                encoding: "auto",
            });
            return messages.length ? h("div", {}, messages.map(message => messageView(message))) : "No messages at or after this offset.";
        },
    );
}
