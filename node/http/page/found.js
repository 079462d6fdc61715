// A message that a search has found: its state, and the actions on it.
import {checkPermissions} from "./access.js";
import {call, get, path} from "./api.js";
import {ask, button} from "./actions.js";
import {connectionLink} from "./connections.js";
import {bytes, count, h, plain, put, when} from "./dom.js";
import {exchangeLink, queueLink} from "./exchanges.js";
import {formParts} from "./forms.js";
import {inspect, messageView, saveBody} from "./message.js";
import {bodyBytes, toBase64} from "./payload.js";
import {runSteps} from "./progress.js";

const DOWNLOAD_CHUNK_BYTES = 4 * 1024 * 1024; // The API returns at most so much of a body at once.
const ARRIVAL_POLLS = 5;
const ARRIVAL_POLL_MS = 200;
const PREVIEW_CHARACTERS = 200;
const FAILURES = {
    gone: "The queue no longer has this message.",
    unavailable: "A client now holds this message, or it cannot be read. Search again to see its state.",
    not_dead_lettered: "This message has no dead-letter history.",
    no_target: "The destination queue does not exist, or the message is already in it.",
    not_permitted: "You have no write permission on the destination queue.",
    other_user_id: "The user_id of this message names another user, so you need the impersonator tag.",
    blocked: "The new body is larger, and an alarm or the vhost's quota blocks publishers.",
    invalid_body: "This AMQP 1.0 message has no data section. The new body must be an encoded section of the same kind.",
};

const isRemovable = message => ["ready", "retry"].includes(message.state);

/** Returns the other queue that dead-lettered the message, or "". A publisher can put anything into x-death. */
function originOf(message) {
    const origin = message.properties?.headers?.["x-death"]?.[0]?.queue;
    return typeof origin === "string" && new Blob([origin]).size <= 255 && origin !== message.queue ? origin : "";
}

/**
 * Returns an element for each message. `scope` has the `vhost`, the `route` that found the messages, the user's `may`,
 * and optionally `onChange`, which is called after an action has removed a message.
 */
export async function foundMessages(messages, scope) {
    if (!messages.length) return [];
    const {vhost, may} = scope;
    const queues = new Set(messages.flatMap(message => [originOf(message), isRemovable(message) && message.queue]).filter(Boolean));
    const permits = await checkPermissions(vhost, [...queues].map(queue => ["write", "queue", queue]));
    return messages.map(message => {
        const remove = isRemovable(message) && may.actOnMessages;
        const move = remove && may.manage(vhost) && may.onSomeName("write", vhost);
        const sendBack = move && originOf(message) !== "" && permits("write", "queue", originOf(message));
        const replace = move && permits("write", "queue", message.queue);
        const delayed = message.state === "delayed" && may.actOnMessages && may.onSomeName("write", vhost);
        return foundMessage(message, scope, {remove, move, sendBack, replace, delayed});
    });
}

/** Says why and where a dead letter died last, or returns nothing. */
function deathTag(message) {
    const {reason, queue} = message.properties?.headers?.["x-death"]?.[0] ?? {};
    return typeof reason === "string" && typeof queue === "string" && h("span", {className: "tag death"}, `${reason} in ${queue}`);
}

function ruleText(schedule) {
    return schedule.cron ? `${schedule.cron} ${schedule["time-zone"] ?? "UTC"}` : `every ${schedule["interval-ms"] / 1000} s`;
}

function foundMessage(message, scope, offers) {
    const state = h("span", {className: "tag"}, message.state === "stream" ? `offset ${plain(message.offset)}` : message.state);
    const preview = message.payload_encoding === "base64" ? bytes(message.payload_bytes) : message.payload.slice(0, PREVIEW_CHARACTERS);
    const labels = [message.queue ?? message.to_exchange, message.holder && `held by ${message.holder.user ?? "a client"}`, message.properties?.message_id];
    if (message.schedule) labels.push(message.schedule.name, ruleText(message.schedule));
    const due = message.due_at_ms ? `due ${new Date(message.due_at_ms).toLocaleString()}` : "ended";
    if (message.state === "delayed") labels.push(message.properties?.headers?.["x-schedule-key"], due);
    const summary = h("summary", {}, state, deathTag(message), " ", labels.filter(Boolean).join(" · "), " ", h("span", {className: "quiet"}, preview));
    const element = h("details", {className: "found"}, summary);
    const fill = () => element.append(actions(message, scope, offers, state), messageView(message, stateFacts(message, scope.vhost)));
    element.addEventListener("toggle", fill, {once: true});
    return element;
}

function stateFacts(message, vhost) {
    const {user, connection, consumer_tag: tag} = message.holder ?? {};
    return {
        [message.state === "forwarding" ? "Has left queue" : "Queue"]: message.queue && queueLink(vhost, message.queue),
        "Waits for exchange": message.to_exchange !== undefined && exchangeLink(vhost, message.to_exchange),
        "Held by user": user,
        "Held by connection": connection && connectionLink(connection, user),
        "Consumer tag": tag,
        "Published by": message.user,
        "Delivery count": message.delivery_count,
        "Due at": message.due_at_ms > 0 && when(message.due_at_ms),
        "Occurrences so far": message.schedule?.published,
        "Stored at": message.timestamp_ms > 0 && when(message.timestamp_ms),
    };
}

function actions(message, scope, offers, state) {
    const [tools, editor, status] = [h("div", {className: "tools"}), h("div"), h("div", {role: "status"})];
    const say = (level, ...text) => put(status, h("div", {className: `said ${level}`}, text));
    async function act(action, more) {
        const {results: [outcome]} = await call("POST", path("queues", scope.vhost, message.queue, "messages"), {action, ...more, ids: [message.id]});
        if (outcome.result !== "done") return say("bad", FAILURES[outcome.result] ?? outcome.result);
        tools.remove();
        put(editor);
        if (action === "delete") {
            state.textContent = "deleted";
            say("good", "Message deleted.");
        } else if (await isForwarding(scope.vhost, message.queue)) {
            state.textContent = "forwarding";
            say("warn", "The message has left this queue, but may still wait for ", queueLink(scope.vhost, outcome.to), ". It arrives once that queue accepts it.");
        } else {
            state.textContent = action === "replace" ? "replaced" : "moved";
            say("good", action === "replace" ? "Body replaced. The message is now at the end of " : "Message moved to ", queueLink(scope.vhost, outcome.to), ".");
        }
        scope.onChange?.();
        document.dispatchEvent(new Event("changed"));
    }
    function move() {
        const to = prompt(`Move this message from queue ${message.queue} in virtual host ${scope.vhost} to which queue?`)?.trim();
        return to && act("move", {to});
    }
    const origin = originOf(message);
    function sendBack() {
        ask(`Move this message from queue ${message.queue} back to queue ${origin}`, scope.vhost);
        return act("return");
    }
    function remove() {
        ask(`Delete this message permanently from queue ${message.queue}`, scope.vhost, "It will not be dead-lettered. A copy that is kept for replay remains.");
        return act("delete");
    }
    const [noun, fullNoun] = message.schedule ? ["schedule", "schedule"] : ["message", "delayed message"];
    const sendQuestion = message.schedule ? "Send one more occurrence now" : "Send this delayed message now";
    async function actOnDelayed(action, question, outcome) {
        ask(question, scope.vhost);
        const {result} = await call("POST", path("messages", scope.vhost, "delayed"), {action, id: message.id});
        if (result !== "done") return say("bad", result === "gone" ? "This message is no longer waiting." : "This message cannot be read.");
        if (action === "delete" || !message.schedule) {
            tools.remove();
            state.textContent = outcome;
        }
        say("good", `Message ${outcome}.`);
        scope.onChange?.();
    }
    put(
        tools,
        offers.delayed && button("Send now", () => actOnDelayed("send", sendQuestion, "sent")),
        offers.sendBack && button(`Send back to ${origin}`, sendBack),
        offers.move && button("Move", move),
        button("Download body", () => download(message, scope, status)),
        (offers.replace || offers.sendBack) && button("Replace body", () => put(editor, replaceForm(message, scope, offers, act))),
        offers.remove && button("Delete message", remove, true),
        offers.delayed && button(`Delete ${noun}`, () => actOnDelayed("delete", `Delete this ${fullNoun} permanently`, "deleted"), true),
    );
    return h("div", {}, tools, editor, status);
}

/** Returns the form that replaces a body. A text area would change a body that is cut, is binary or has carriage returns. */
function replaceForm(message, scope, offers, act) {
    const isEditable = message.payload_encoding !== "base64" && bodyBytes(message).length === message.payload_bytes && !message.payload.includes("\r");
    const targets = [offers.sendBack && originOf(message), offers.replace && message.queue].filter(Boolean);
    const fields = [
        isEditable && {name: "text", label: "New body", type: "lines", value: message.payload},
        {name: "file", label: isEditable ? "Or from a file" : "New body", type: "file", required: !isEditable},
        {name: "to", label: "Put it at the end of queue", options: targets},
    ];
    return formParts(fields.filter(Boolean), "Save new body", async ({text, file, to}) => {
        ask(`Replace the body of this message, and put it at the end of queue ${to}`, scope.vhost, "The old body is deleted permanently.");
        const body = file ? {payload: await toBase64(file), payload_encoding: "base64"} : {payload: text, payload_encoding: "string"};
        await act("replace", {...body, return: to !== message.queue});
        return null;
    });
}

/** Returns true if messages that have left the queue still wait for their destinations after a moment. */
async function isForwarding(vhost, queue) {
    for (let polls = 0; polls < ARRIVAL_POLLS; polls++) {
        const {messages_dlx: waiting} = await get(`${path("queues", vhost, queue)}?columns=messages_dlx`).catch(() => ({}));
        if (waiting === 0) return false;
        await new Promise(resolve => setTimeout(resolve, ARRIVAL_POLL_MS));
    }
    return true;
}

/** Saves the whole body, or nothing if the message disappears meanwhile. */
async function download(message, scope, status) {
    const route = message.queue ? path("queues", scope.vhost, message.queue, "peek") : scope.route;
    const request = {id: message.id, count: 1, encoding: "base64", truncate: DOWNLOAD_CHUNK_BYTES, payload_offset: 0};
    const [chunks, total] = [[], message.payload_bytes];
    async function step() {
        const {messages: [part], next} = await inspect(route, request);
        if (!part && next === null) throw new Error("The body cannot be downloaded, because the message is no longer available.");
        request.cursor = part ? undefined : next;
        if (part) {
            chunks.push(bodyBytes(part));
            request.payload_offset += chunks.at(-1).length;
        }
        const done = request.payload_offset;
        return {isLast: done >= total, done, total, text: `${count(done)} of ${count(total)} bytes`};
    }
    if (await runSteps(status, step)) saveBody(message, chunks);
}
