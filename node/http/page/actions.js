// Buttons that change something, and the question that precedes a change that cannot be undone.
import {get, path} from "./api.js";
import {count, h} from "./dom.js";

const NAMES_SHOWN_MAX = 5;

/** Thrown by ask() if the user declines. That is not shown as an error. */
export class Declined extends Error {}

/**
 * Asks whether to do `action`, such as "Purge queue orders", in `vhost`, which is null for an object of the whole cluster.
 * `effects` are sentences that say how much and who is affected; false ones are left out. Throws Declined unless the user agrees.
 */
export function ask(action, vhost, ...effects) {
    const question = vhost === null ? `${action}?` : `${action} in virtual host ${vhost}?`;
    if (!confirm([question, ...effects.flat().filter(Boolean)].join("\n\n"))) throw new Declined("Cancelled. Nothing was changed.");
}

/** Returns "1 message" or "2,000 messages". */
export const counted = (number, noun, plural = `${noun}s`) => `${count(number)} ${number === 1 ? noun : plural}`;

/** Returns the first few of these names, for a question. */
export function someOf(names) {
    const distinct = [...new Set(names)];
    const more = distinct.length - NAMES_SHOWN_MAX;
    return distinct.slice(0, NAMES_SHOWN_MAX).join(", ") + (more > 0 ? ` and ${count(more)} more` : "");
}

/** Returns what a question needs from the API, or null. An operator must be able to act even if the broker cannot count. */
export const lookUp = place => get(place).catch(() => null);

/** Returns sentences for ask() about the messages and consumers that a queue has now. The view's figures may be seconds old. */
export async function queueEffects(vhost, name) {
    const q = (await lookUp(path("queues", vhost, name))) ?? {};
    const users = someOf((q.consumer_details ?? []).map(consumer => consumer.channel_details?.user).filter(Boolean));
    return [
        typeof q.messages_ready === "number"
            ? `Queue ${name} has ${counted(q.messages_ready, "ready message")} and ${count(q.messages_unacknowledged)} unacknowledged.`
            : `The number of messages in queue ${name} is unknown.`,
        q.messages_dlx > 0 && `It also holds ${counted(q.messages_dlx, "message")} that another queue has not accepted yet.`,
        typeof q.consumers === "number" && `It has ${counted(q.consumers, "consumer")}${users && ` (logged in as ${users})`}.`,
    ];
}

/**
 * The properties that make a button ignore the second click of a double click, and a held key. Disabling it while it works is not
 * enough: the first action can be over by then, and the click can even hit another button of the redrawn view.
 */
export const SINGLE_CLICK = {
    onclick: event => event.detail > 1 && event.preventDefault(),
    onkeydown: event => event.repeat && event.key === "Enter" && event.target.tagName !== "TEXTAREA" && event.preventDefault(),
};

/** Returns a button that runs `action` once per click or double click, and shows the error that it throws. */
export function button(word, action, danger) {
    const element = h("button", {type: "button", className: danger ? "danger" : "", ...SINGLE_CLICK}, word);
    element.addEventListener("click", async event => {
        if (event.defaultPrevented) return;
        element.disabled = true;
        try {
            await action();
        } catch (error) {
            if (!(error instanceof Declined)) alert(error.message);
        } finally {
            element.disabled = false;
        }
    });
    return element;
}
