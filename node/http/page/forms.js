// Forms that fold out below a list.
import {Declined, SINGLE_CLICK} from "./actions.js";
import {h, put} from "./dom.js";

let controlsMade = 0; // for ids, which tie a label to its control

function control(field) {
    const common = {id: `field-${++controlsMade}`, name: field.name, required: Boolean(field.required)};
    if (field.options) {
        const pairs = field.options.map(option => (Array.isArray(option) ? option : [option, option]));
        // If the proposed value is not among several options, the user has to choose. The first one would be an arbitrary object.
        if (field.value !== undefined && pairs.length > 1 && !pairs.some(([value]) => value === field.value)) {
            pairs.unshift(["", "Choose…"]);
            common.required = true;
        }
        return h("select", common, pairs.map(([value, word]) => h("option", {value, selected: value === field.value}, word)));
    }
    if (field.type === "check") return h("input", {...common, type: "checkbox", checked: field.value});
    if (field.type === "file") return h("input", {...common, type: "file", accept: field.accept});
    const text = {...common, value: field.value ?? "", placeholder: field.hint ?? ""};
    if (field.type === "lines") return h("textarea", text);
    // Otherwise the browser fills in the password with which the user has logged in.
    return h("input", {type: field.type ?? "text", autocomplete: field.type === "password" ? "new-password" : undefined, ...text});
}

const valueOf = input => (input.type === "checkbox" ? input.checked : input.type === "file" ? input.files[0] : input.value);

/** Returns the <form> of form(), and the element that shows its result. */
export function formParts(fields, word, send, danger) {
    const said = h("div", {role: "status"});
    const controls = fields.map(control);
    const submit = h("button", {className: danger ? "danger" : "", onclick: SINGLE_CLICK.onclick}, word);
    async function onsubmit(event) {
        event.preventDefault();
        if (submit.disabled) return;
        submit.disabled = true;
        try {
            const answer = await send(Object.fromEntries(controls.map(input => [input.name, valueOf(input)])));
            put(said, answer !== null && h("div", {className: "said good"}, answer || "Done."));
            document.activeElement?.blur();
            document.dispatchEvent(new Event("changed")); // The rest of the view shows the change.
        } catch (error) {
            put(said, h("div", {className: error instanceof Declined ? "said" : "said bad"}, error.message));
        } finally {
            submit.disabled = false;
        }
    }
    const rows = fields.map((field, at) => [h("label", {htmlFor: controls[at].id}, field.label ?? field.name), controls[at]]);
    return [h("form", {className: "grid", onsubmit, onkeydown: SINGLE_CLICK.onkeydown}, rows, h("div", {className: "send"}, submit)), said];
}

/**
 * Returns a folded form. Each of `fields` is {name, label, type, value, options, hint, required}; the types are those of <input>,
 * "check" and "lines". `send(values)` returns the text or element to show, null for nothing, or throws. It runs once at a time,
 * and may call ask().
 */
export const form = (title, fields, word, send, danger) =>
    h("details", {"data-keep": title}, h("summary", {}, title), formParts(fields, word, send, danger));

/** Puts a warning above the fields of what form() has returned. */
export function withWarning(text, element) {
    element.firstChild.after(h("p", {className: "warn"}, text));
    return element;
}
