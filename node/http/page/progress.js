// Runs work that takes many requests, with a progress bar and a stop button.
import {button} from "./actions.js";
import {h, put} from "./dom.js";

/**
 * Calls `step` until it returns {isLast: true}, the user stops it, or `place` leaves the page. Each step also returns
 * `done`, `total` and a `text`, which `place` shows meanwhile, and optionally a `pauseMs` before the next step.
 * Returns false if it was stopped, and throws what `step` throws.
 */
export async function runSteps(place, step) {
    let isStopped = false;
    const bar = h("progress", {"aria-label": "Progress"});
    const label = h("span", {className: "quiet"});
    put(place, h("div", {className: "tools"}, button("Stop", () => (isStopped = true)), bar, label));
    try {
        do {
            const {isLast, done, total, text, pauseMs} = await step();
            if (isLast) return true;
            Object.assign(bar, {max: Math.max(total, done, 1), value: done});
            label.textContent = text;
            if (pauseMs > 0) await new Promise(resolve => setTimeout(resolve, pauseMs));
        } while (!isStopped && place.isConnected);
        return false;
    } finally {
        put(place);
    }
}

/**
 * Like runSteps(), but then shows the text that `summary(isComplete)` returns. After a stop or an error, it offers to
 * continue, so a step that has failed must be safe to repeat. `onComplete` is called after the last step.
 */
export async function runResumable(place, step, summary, onComplete = () => {}) {
    let [isComplete, hasBegun] = [false, false];
    let interruption = h("span", {className: "warn"}, "Stopped.");
    try {
        isComplete = await runSteps(place, async () => {
            const result = await step();
            hasBegun = true;
            return result;
        });
    } catch (error) {
        interruption = h("span", {className: "bad"}, error.message);
        if (error.status >= 400 && error.status < 500) return put(place, h("p", {role: "alert"}, interruption, hasBegun && [" ", summary(false)]));
    }
    const resume = button("Continue", () => runResumable(place, step, summary, onComplete));
    put(place, h("div", {className: "tools", role: "status"}, !isComplete && interruption, summary(isComplete), !isComplete && resume));
    if (isComplete) onComplete();
}
