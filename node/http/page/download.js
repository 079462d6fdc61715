// Hands a file to the browser's downloads.
import {h} from "./dom.js";

const URL_LIFETIME_MS = 60000;

/** Saves `parts`, which are strings or bytes, as one file. */
export function saveFile(name, parts) {
    const href = URL.createObjectURL(new Blob(parts, {type: "application/octet-stream"}));
    h("a", {href, download: name}).click();
    setTimeout(() => URL.revokeObjectURL(href), URL_LIFETIME_MS);
}
