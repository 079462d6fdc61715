// The virtual host that the header selects. The address names it or the browser remembers it, and the lists show only its objects.
import {setViewState, viewState} from "./address.js";
import {path} from "./api.js";
import {h} from "./dom.js";

const STORAGE_KEY = "warren.vhost";
const ALL = "*"; // in the address

let selected = localStorage.getItem(STORAGE_KEY) ?? ""; // "" selects all virtual hosts.

export const selectedVhost = () => selected;

/** Returns the virtual host that a form proposes. */
export const defaultVhost = () => selected || "/";

/** Returns the rows of a list that belong to the selection. */
export const inVhost = rows => rows.filter(row => !selected || !row.vhost || row.vhost === selected);

/** Returns the API path of a list, such as "queues", for the selection. */
export function listPath(list) {
    if (!selected) return list;
    return ["connections", "channels"].includes(list) ? path("vhosts", selected, list) : `${list}/${path(selected)}`;
}

/** Changes the view's state. It includes the selection, because a filter or a page means nothing without it. */
export const setListState = changes => setViewState({vhost: selected || ALL, ...changes});

/**
 * Selects the virtual host of the address, if it has one. Returns that name if it is not among the user's `names`, and
 * otherwise "". If the user's own selection has been deleted, all are selected instead.
 */
export function selectVhost(names) {
    const asked = viewState("vhost") ?? selected;
    const isKnown = names.includes(asked);
    if (!isKnown && asked !== ALL && asked !== selected) return asked;
    if (!isKnown && asked !== ALL && viewState("vhost")) setViewState({vhost: ""});
    selected = isKnown ? asked : "";
    return "";
}

/** Returns the selector of the header. */
export function vhostSelector(names, redraw) {
    const onchange = event => {
        selected = event.target.value;
        localStorage.setItem(STORAGE_KEY, selected);
        setListState({page: "", after: ""});
        redraw();
    };
    const option = name => h("option", {value: name, selected: name === selected}, name || "All vhosts");
    const selector = h("select", {id: "vhost", "aria-label": "Virtual host", onchange}, ["", ...names].map(option));
    const inUse = document.activeElement?.id === selector.id ? document.activeElement : null; // A refresh leaves it in place.
    if (inUse && inUse.textContent !== selector.textContent) inUse.replaceChildren(...["", ...names].map(option));
    if (inUse && inUse.value !== selected) inUse.value = selected;
    return selector;
}
