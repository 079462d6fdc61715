// Adds, edits and deletes the objects that the API overwrites without asking: users, permissions, vhosts, policies, limits and links.
//
// A `kind` describes one type of object:
//   noun                 "policy"
//   keys, fields         the form's fields that identify an object, and the others. A field with `keepsIfEmpty` is not cleared by
//                        adding an object that exists. One with `editOnly` is not in the form for adding.
//   list(key)            the API path of a list that contains the object, if it exists. Lists hide the secrets in URIs.
//   rows(list)           optional: the objects in that list
//   place(key)           the API path of the object. `removalPlace(key)` is that for deleting it, if it differs.
//   show(stored)         the values of `keys` and `fields` for an object of the list
//   body(values, stored) the request that saves the values. `stored` is the object whose other members must stay, if any.
//   asSaved(values)      optional: what show() returns once the values are saved, if that differs from them
//   describe(key)        optional: "the limit max-queues of anna"
//   effects(key)         optional: sentences about what deleting the object affects
//   confirm(values, stored), saved(values), note   optional: a further question, the reply after saving, and a warning for edits
import {ask, button} from "./actions.js";
import {call, get} from "./api.js";
import {h} from "./dom.js";
import {form, formParts} from "./forms.js";

const describe = (kind, key) => kind.describe?.(key) ?? `${kind.noun} ${key.name}`;
const vhostOf = key => key.vhost ?? null;
const differing = (fields, one, other) => fields.filter(({name}) => String(one[name] ?? "") !== String(other[name] ?? ""));
const pick = (fields, values) => Object.fromEntries(fields.map(({name}) => [name, values[name]]));

/** Reads the object again, because the view can be seconds old, and an open form much older. */
async function find(kind, key) {
    const list = await get(kind.list(key));
    return (kind.rows?.(list) ?? list).find(stored => !differing(kind.keys, kind.show(stored), key).length);
}

async function findExisting(kind, key) {
    const stored = await find(kind, key);
    if (!stored) throw new Error(`Someone has deleted ${describe(kind, key)}.`);
    return stored;
}

function changes(fields, before, after) {
    const shown = value => String(value ?? "").replace(/(:\/\/[^:/@\s]*:)[^@\s]*@/g, "$1…@").replaceAll("\n", ", ") || "(none)";
    const line = ({name, label, type}) => (type === "password" ? `${label}: replaced` : `${label}: ${shown(before[name])} → ${shown(after[name])}`);
    return differing(fields, before, after).map(line).join("\n");
}

async function save(kind, values, stored) {
    const body = kind.body(values, stored);
    await kind.confirm?.(values, stored);
    await call("PUT", kind.place(values), body);
    const text = `Saved ${describe(kind, values)}${values.vhost ? ` in virtual host ${values.vhost}` : ""}.`;
    return [text, await kind.saved?.(values, stored)].filter(Boolean).join(" ");
}

/** Returns the form that adds an object. If the object exists, the form lists the differences and asks. */
export function addForm(kind, title, word) {
    const fields = kind.fields.filter(field => !field.editOnly);
    return form(title, [...kind.keys, ...fields], word, async typed => {
        const stored = await find(kind, typed);
        if (!stored) return save(kind, typed);
        const before = kind.show(stored);
        const values = {...typed, ...pick(fields.filter(field => field.keepsIfEmpty && !typed[field.name]), before)};
        ask(`Overwrite ${describe(kind, values)}`, vhostOf(values), "It exists already.", changes(fields, before, kind.asSaved?.(values) ?? values), kind.note);
        return save(kind, values, stored);
    });
}

function prefilled(field, value) {
    const isMissing = field.options && !field.options.some(option => [option].flat()[0] === value);
    return {...field, value, hint: field.editHint ?? field.hint, ...(isMissing && {options: [value, ...field.options]})};
}

/** Saves only the fields that the user has changed, so that another user's change to the others stays. */
async function saveEdit(kind, opened, typed) {
    const stored = await findExisting(kind, opened);
    const now = kind.show(stored);
    const edited = differing(kind.fields, opened, typed);
    const conflicts = changes(edited, opened, now);
    if (conflicts) ask(`Overwrite ${describe(kind, opened)}`, vhostOf(opened), "Someone has changed it since you opened this form.", conflicts);
    await save(kind, {...now, ...pick(edited, typed)}, stored);
}

async function edit(kind, key) {
    const opened = kind.show(await findExisting(kind, key));
    const close = () => dialog.close();
    const send = typed => saveEdit(kind, opened, typed).then(close);
    const [element, said] = formParts(kind.fields.map(field => prefilled(field, opened[field.name])), "Save", send);
    element.querySelector(".send").append(" ", button("Cancel", close));
    const title = `Edit ${describe(kind, key)}${key.vhost ? ` in virtual host ${key.vhost}` : ""}`;
    const dialog = h("dialog", {"aria-label": title, onclose: () => dialog.remove()}, h("h2", {}, title), kind.note && h("p", {}, kind.note), element, said);
    window.addEventListener("hashchange", close, {once: true});
    document.body.append(dialog); // Outside the view, a refresh does not touch it.
    dialog.showModal();
}

async function remove(kind, key, context) {
    ask(`Delete ${describe(kind, key)}`, vhostOf(key), (await kind.effects?.(key)) ?? []);
    await call("DELETE", kind.removalPlace?.(key) ?? kind.place(key));
    context.redraw();
}

export const editButton = (kind, key) => button("Edit", () => edit(kind, key));

/** Returns the Edit and Delete buttons for a row. `key` has the values of the kind's keys. */
export const rowButtons = (kind, key, context) => [editButton(kind, key), " ", button("Delete", () => remove(kind, key, context), true)];
