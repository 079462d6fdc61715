// The virtual host that the header selects. The browser remembers it, and the lists show only its objects.
import {path} from "./api.js";
import {h} from "./dom.js";

const STORAGE_KEY = "warren.vhost";

let selected = localStorage.getItem(STORAGE_KEY) ?? ""; // "" selects all virtual hosts.

/** Returns the virtual host that a form proposes. */
export const defaultVhost = () => selected || "/";

/** Returns the rows of a list that belong to the selection. */
export const inVhost = rows => rows.filter(row => !selected || !row.vhost || row.vhost === selected);

/** Returns the API path of a list, such as "queues", for the selection. */
export function listPath(list) {
    if (!selected) return list;
    return ["connections", "channels"].includes(list) ? path("vhosts", selected, list) : `${list}/${path(selected)}`;
}

/** Returns the selector. If the selected virtual host is not among `names`, all are selected instead. */
export function vhostSelector(names, redraw) {
    if (!names.includes(selected)) selected = "";
    const onchange = event => {
        selected = event.target.value;
        localStorage.setItem(STORAGE_KEY, selected);
        redraw();
    };
    const option = name => h("option", {value: name, selected: name === selected}, name || "All vhosts");
    return h("select", {id: "vhost", "aria-label": "Virtual host", onchange}, ["", ...names].map(option));
}
