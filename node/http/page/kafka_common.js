// What the Kafka views share: links, and the frame with their menu.
import {unavailable} from "./access.js";
import {path} from "./api.js";
import {h} from "./dom.js";

const SECTIONS = [["topics", "Topics"], ["kafka", "Consumer groups"], ["transactions", "Transactions"]];
const STATE_CLASSES = {Stable: "good", Empty: "quiet"};

export const topicLink = (vhost, name) => h("a", {href: `#/topic/${path(vhost, name)}`}, name);
export const groupLink = group => h("a", {href: `#/kafka/${path(group.vhost, group.name)}`}, group.name || "(no name)");
export const groupState = group => h("span", {className: STATE_CLASSES[group.state] ?? "warn"}, group.state);

/** Returns a list with its title, beside the menu of the Kafka tab. `section` is the list's address. */
export async function kafkaList(section, title, context, list) {
    const link = ([key, text]) => h("a", {href: `#/${key}`, className: key === section ? "here" : ""}, text);
    const view = context.may.useQueues ? await list() : unavailable(context.may.queueRefusal);
    return h("div", {className: "side"}, h("section", {className: "fills"}, h("h1", {}, title), view), h("aside", {}, SECTIONS.map(link)));
}

/** Returns the view of one object, which someone else may have deleted. */
export async function kafkaDetails(title, context, details) {
    const heading = h("h1", {}, title);
    if (!context.may.useQueues) return [heading, unavailable(context.may.queueRefusal)];
    try {
        return [heading, await details()];
    } catch (error) {
        if (![401, 404].includes(error.status)) throw error;
        return [heading, h("p", {className: "bad"}, error.status === 404 ? "It does not exist." : error.message)];
    }
}
