// Building blocks of the page: elements and numbers. Everything a broker says is put in as text, never as HTML.
import {formatJson} from "./json.js";

export function h(tag, properties = {}, ...children) {
    const svg = ["svg", "path", "line", "text"].includes(tag);
    const element = svg ? document.createElementNS("http://www.w3.org/2000/svg", tag) : document.createElement(tag);
    for (const [key, value] of Object.entries(properties)) {
        if (value === undefined || value === null || value === false) continue;
        if (key.startsWith("on")) element.addEventListener(key.slice(2), value);
        else if (key in element && !svg && key !== "list") element[key] = value;
        else element.setAttribute(key === "className" ? "class" : key, value === true ? "" : value);
    }
    for (const child of children.flat(Infinity)) {
        if (child === undefined || child === null || child === false) continue;
        element.append(child instanceof Node ? child : String(child));
    }
    return element;
}

export const put = (place, ...children) => place.replaceChildren(...children.flat(Infinity).filter(child => child));

const loading = new Set();

/** Returns a part of a view that `build` fills later, so that the rest need not wait. A refresh shows the old contents until then. */
export function inBackground(key, build) {
    const part = h("div", {className: "later", "data-live": key}, h("p", {className: "quiet"}, "Loading…"));
    const shown = () => [...document.querySelectorAll("[data-live]")].find(one => one.dataset.live === key) ?? part;
    if (loading.has(key)) return part;
    loading.add(key);
    build()
        .catch(error => h("p", {className: "warn"}, `Not available: ${error.message}`))
        .then(contents => {
            loading.delete(key);
            put(shown(), contents);
        });
    return part;
}

// --- words and numbers ---

const UNITS = ["B", "KiB", "MiB", "GiB", "TiB"];

export function bytes(value) {
    if (typeof value === "bigint") return bytes(Number(value));
    if (typeof value !== "number") return "–";
    let at = 0;
    while (value >= 1024 && at < UNITS.length - 1) ((value /= 1024), at++);
    return `${at && value < 100 ? value.toFixed(1) : Math.round(value)} ${UNITS[at]}`;
}

export const count = value => (["number", "bigint"].includes(typeof value) ? value.toLocaleString("en-US") : "–");
export const rate = details =>
    details && typeof details.rate === "number"
        ? `${details.rate > 0 && details.rate < 10 ? details.rate.toFixed(1) : count(Math.round(details.rate))}/s`
        : "";
export const when = milliseconds => (milliseconds ? new Date(Number(milliseconds)).toLocaleString("sv") : "–");

export function duration(milliseconds) {
    const seconds = Math.floor(Number(milliseconds || 0) / 1000);
    const [d, hours, m] = [Math.floor(seconds / 86400), Math.floor(seconds / 3600) % 24, Math.floor(seconds / 60) % 60];
    return d ? `${d} d ${hours} h` : hours ? `${hours} h ${m} min` : m ? `${m} min ${seconds % 60} s` : `${seconds} s`;
}

export const yes = (value, word = "yes") => (value ? word : "");
export const tags = words => words.filter(Boolean).map(word => h("span", {className: "tag"}, word));
export const plain = value =>
    typeof value === "object" && value !== null ? formatJson(value) : String(value ?? "");

export function facts(object) {
    return h(
        "table",
        {className: "facts"},
        Object.entries(object)
            .filter(([, value]) => value !== undefined && value !== null && value !== "" && value !== false)
            .map(([key, value]) =>
                h(
                    "tr",
                    {},
                    h("th", {}, key),
                    h("td", {}, value instanceof Node || Array.isArray(value) ? value : plain(value)),
                ),
            ),
    );
}

export const card = (title, value, note) =>
    h("div", {className: "card"}, h("b", {}, value), title, note && h("div", {className: "quiet"}, note));
