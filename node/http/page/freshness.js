// Says how far the page can be trusted: the cluster's health in the header, and the notice that figures are old.
import {showBanner} from "./banner.js";
import {h, when} from "./dom.js";

/** The cluster's health in a word, for the header. */
export const health = h("span", {className: "state"});

/** Shows the result of troubles(). Unless it is `complete`, finding nothing does not mean that all is well. */
export function showHealth({found, complete}) {
    const wrong = found.filter(problem => problem.level !== "note");
    const worst = wrong.some(problem => problem.level === "bad") ? "bad" : "warn";
    const quiet = complete ? "healthy" : "health unknown";
    health.className = `state ${wrong.length ? worst : complete ? "good" : ""}`;
    health.title = complete ? "" : "Checking the nodes requires their replies, and the monitoring or administrator tag.";
    health.textContent = wrong.length ? `${wrong.length} ${wrong.length > 1 ? "problems" : "problem"}` : quiet;
    showBanner(found);
}

/** The health could not be checked, for the reason in the sentence `text`. */
export function showUnknownHealth(text) {
    Object.assign(health, {className: "state", title: text, textContent: "health unknown"});
    showBanner([{level: "bad", text}]);
}

/** Marks the view as not current, with the explanation `text`. "" removes the mark. */
export function markOld(text) {
    const notice = document.getElementById("old");
    if (notice.textContent !== text) notice.textContent = text; // A screen reader would read it out again.
    document.getElementById("main").classList.toggle("old", text !== "");
}

/** Returns the explanation for a view that was built at `timeMs`, and could not be refreshed since. */
export const notRefreshedSince = timeMs => `Old figures: this view was last refreshed at ${when(timeMs)}.`;

/** Returns why the figures of a node that has replied with this /api/overview are not current, or "". */
export function doubtAbout({stale, omitted_nodes: omitted}) {
    if (stale) return "Old figures: this node has no majority at the moment, and shows the last figures that it knows.";
    return omitted?.length ? `Incomplete figures: ${omitted.join(", ")} did not reply.` : "";
}
