// The form that gets messages from a queue, as a consumer would.
import {ask, button, counted, queueEffects} from "./actions.js";
import {call, path} from "./api.js";
import {h} from "./dom.js";
import {saveFile} from "./download.js";
import {form, withWarning} from "./forms.js";
import {formatJson} from "./json.js";
import {getMessages, messageView, saveBody} from "./message.js";
import {bodyBytes} from "./payload.js";
import {readInteger} from "./values.js";

const MODES = [
    ["ack_requeue_true", "Nack and requeue"],
    ["ack_requeue_false", "Automatic ack (removes the messages)"],
    ["reject_requeue_true", "Reject and requeue"],
    ["reject_requeue_false", "Reject without requeue (dead-letters or drops the messages)"],
];
const FIELDS = [
    {name: "ackmode", label: "Ack mode", options: MODES, value: "ack_requeue_true"},
    {name: "encoding", label: "Encoding", options: [["auto", "Auto string / base64"], ["base64", "base64"]]},
    {name: "count", label: "Messages", type: "number", value: 1, required: true},
];
const WARNING =
    "This changes the queue. Even a requeued message counts as delivered, so a delivery limit can dead-letter or drop it. To only look, use Browse above.";
const NONE = "The queue has no message to deliver.";

/** Returns the form for the queue `name`. */
export function getForm(vhost, name) {
    const place = path("queues", vhost, name);
    const removed = h("div", {className: "removed"}); // This may be the only copy, so neither a later result nor an error replaces it.
    async function get({ackmode, encoding, count}) {
        const request = {ackmode, encoding, count: readInteger(count, "Messages")};
        if (!(request.count > 0)) throw new Error("Messages must be at least 1.");
        if (ackmode.endsWith("_true")) {
            const messages = await getMessages(place, request);
            return messages.length ? h("div", {}, messages.map(message => messageView(message))) : NONE;
        }
        ask(
            `Remove up to ${counted(request.count, "message")} from queue ${name}`,
            vhost,
            await queueEffects(vhost, name),
            ackmode === "reject_requeue_false" && "They are dead-lettered if the queue has a dead-letter exchange.",
            "The page shows the removed messages until you leave this view. Download them to keep them.",
        );
        const messages = await call("POST", `${place}/get`, request);
        if (!messages.length) return NONE;
        removed.prepend(removedMessages(messages));
        return `Removed ${counted(messages.length, "message")} from the queue.`;
    }
    const element = withWarning(WARNING, form("Get messages", FIELDS, "Get messages", get));
    element.append(removed);
    element.dataset.live = `get ${place}`; // The removed messages also stay while the form is folded.
    return element;
}

function removedMessages(messages) {
    const saveAll = button(`Download ${counted(messages.length, "removed message")} as JSON`, () => saveFile("messages.json", [formatJson(messages)]));
    const views = messages.map(message => [
        messageView(message),
        h("div", {className: "tools"}, button("Download body", () => saveBody(message, [bodyBytes(message)]))),
    ]);
    return h("div", {}, h("div", {className: "tools"}, saveAll), views);
}
