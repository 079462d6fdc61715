// Replaces a part of the page by its new version, without disturbing the user who works in it.
import {h, put} from "./dom.js";

const SIDEWAYS = "nav, .scroll, .log, pre"; // They scroll by themselves.
const FIELDS = "input, textarea, select";
const CARRIED = "[data-live], details[data-keep]";

const isCarried = element => element.matches("[data-live], details[open][data-keep]");
const keyOf = ({dataset}) => JSON.stringify([dataset.live, dataset.keep]);

/** What an element is to its reader: a refresh must not move the focus to another row's button. */
function identity(element) {
    if (element.matches(CARRIED)) return keyOf(element);
    const row = element.closest("tr")?.querySelector("td")?.textContent ?? "";
    const name = element.name || element.getAttribute("aria-label") || element.textContent;
    return [element.tagName, element.getAttribute("href"), name, row].join("\n");
}

/** Returns `element` and its ancestors below `part`, innermost first. */
const lineage = (element, part) => (element === part ? [] : [element, ...lineage(element.parentElement, part)]);

/** Returns the element that must not leave the document, because it would lose a cursor, an open menu or selected text. */
function elementInUse(part) {
    const selection = document.getSelection();
    const field = document.activeElement?.matches(FIELDS) ? document.activeElement : null;
    const used = field ?? (selection.isCollapsed ? null : selection.anchorNode?.parentElement);
    return used && part.contains(used) ? (lineage(used, part).findLast(isCarried) ?? field) : null;
}

/** Replaces everything around the elements `kept` by what surrounds their `twins`. Both are results of lineage(). */
function replaceAround(kept, twins) {
    kept.forEach((element, depth) => {
        const siblings = [...twins[depth].parentNode.childNodes];
        const at = siblings.indexOf(twins[depth]);
        for (const node of [...element.parentNode.childNodes]) if (node !== element) node.remove();
        element.before(...siblings.slice(0, at));
        element.after(...siblings.slice(at + 1));
    });
}

/**
 * Shows `children` in `part`, as a newer version of what it shows. The focus, the field in use, scroll positions, folds
 * (`data-fold`), open forms (`data-keep`) and the elements with a `data-live` key stay as they are.
 */
export function redraw(part, ...children) {
    const next = h("div");
    put(next, ...children);
    const active = document.activeElement;
    const focused = part.contains(active) ? identity(active) : null;
    const scrolled = [...part.querySelectorAll(SIDEWAYS)].map(one => [one.scrollLeft, one.scrollTop]);
    const folds = new Set([...part.querySelectorAll("details[open][data-fold]")].map(fold => fold.dataset.fold));
    for (const fold of next.querySelectorAll("details[data-fold]")) fold.open = folds.has(fold.dataset.fold);

    const used = elementInUse(part);
    const twin = used && [...next.querySelectorAll(`${FIELDS}, ${CARRIED}`)].find(one => identity(one) === identity(used));
    const stays = twin && lineage(twin, next).length === lineage(used, part).length;
    const carried = new Map([...part.querySelectorAll(CARRIED)].filter(isCarried).map(one => [keyOf(one), one]));
    for (const one of next.querySelectorAll(CARRIED))
        if (next.contains(one) && carried.has(keyOf(one)) && !(stays && twin.contains(one))) one.replaceWith(carried.get(keyOf(one)));
    if (stays) replaceAround(lineage(used, part), lineage(twin, next));
    else part.replaceChildren(...next.childNodes);

    part.querySelectorAll(SIDEWAYS).forEach((one, at) => scrolled[at] && one.scrollTo(...scrolled[at]));
    if (focused === null || active === document.activeElement) return;
    const candidates = [...part.querySelectorAll(`a, button, summary, [tabindex], ${FIELDS}`)];
    (active.isConnected ? active : candidates.find(one => identity(one) === focused))?.focus({preventScroll: true});
}
