// Building blocks of the page: elements, numbers, tables, forms. Everything a broker says is put in as text, never as HTML.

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
    if (typeof value !== "number") return "–";
    let at = 0;
    while (value >= 1024 && at < UNITS.length - 1) ((value /= 1024), at++);
    return `${at && value < 100 ? value.toFixed(1) : Math.round(value)} ${UNITS[at]}`;
}

export const count = value => (typeof value === "number" ? value.toLocaleString("en-US") : "–");
export const rate = details =>
    details && typeof details.rate === "number"
        ? `${details.rate > 0 && details.rate < 10 ? details.rate.toFixed(1) : count(Math.round(details.rate))}/s`
        : "";
export const when = milliseconds => (milliseconds ? new Date(milliseconds).toLocaleString("sv") : "–");

export function duration(milliseconds) {
    const seconds = Math.floor((milliseconds || 0) / 1000);
    const [d, hours, m] = [Math.floor(seconds / 86400), Math.floor(seconds / 3600) % 24, Math.floor(seconds / 60) % 60];
    return d ? `${d} d ${hours} h` : hours ? `${hours} h ${m} min` : m ? `${m} min ${seconds % 60} s` : `${seconds} s`;
}

export const yes = (value, word = "yes") => (value ? word : "");
export const tags = words => words.filter(Boolean).map(word => h("span", {className: "tag"}, word));
export const plain = value =>
    typeof value === "object" && value !== null ? JSON.stringify(value) : String(value ?? "");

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

// --- tables ---

// `columns`: [{title, cell(row), sort: key of the API or undefined, number}]; `order`: {sort, reverse, change(sort, reverse)}.
// On a narrow screen each row is a card (page.css): so cells carry their titles, and all carry their roles.
export function table(rows, columns, order, none = "No entries.") {
    const head = columns.map(column => {
        const sorts = order && column.sort,
            sorted = sorts && order.sort === column.sort;
        const turn = () => order.change(column.sort, sorted ? !order.reverse : Boolean(column.number));
        return h(
            "th",
            {
                className: column.number ? "number" : "",
                scope: "col",
                role: "columnheader",
                "aria-sort": sorted ? (order.reverse ? "descending" : "ascending") : undefined,
            },
            sorts
                ? h("button", {type: "button", className: "sorts", onclick: turn}, column.title, sorted ? (order.reverse ? " ▼" : " ▲") : "")
                : column.title,
        );
    });
    const body = rows.map(row =>
        h(
            "tr",
            {role: "row"},
            columns.map(column =>
                h(
                    "td",
                    {className: column.number ? "number" : column.name ? "name" : column.wide ? "wide" : "", role: "cell", "data-title": column.title},
                    column.cell(row),
                ),
            ),
        ),
    );
    if (!rows.length && !order) return h("p", {className: "quiet"}, none);
    return h(
        "div",
        {className: "scroll"},
        h("table", {className: "list", role: "table"}, h("thead", {role: "rowgroup"}, h("tr", {role: "row"}, head)), h("tbody", {role: "rowgroup"}, body)),
        rows.length ? "" : h("p", {className: "quiet"}, none),
    );
}

const read = (row, path) =>
    path.split(".").reduce((value, key) => (value === undefined || value === null ? undefined : value[key]), row);

export function sorted(rows, order) {
    if (!order.sort) return rows;
    const direction = order.reverse ? -1 : 1;
    return [...rows].sort((a, b) => {
        const [left, right] = [read(a, order.sort) ?? "", read(b, order.sort) ?? ""];
        return (
            direction *
            (typeof left === "number" && typeof right === "number"
                ? left - right
                : String(left).localeCompare(String(right)))
        );
    });
}

// --- forms ---

let controlsMade = 0; // for ids, which tie a label to its control

// `fields`: [{name, label, type, value, options, hint}]; `send(values)` may throw; its message is shown.
export function form(title, fields, word, send, danger) {
    const said = h("div", {role: "status"});
    const controls = fields.map(field => {
        const common = {
            name: field.name,
            value: field.value ?? "",
            placeholder: field.hint ?? "",
            required: Boolean(field.required),
        };
        if (field.options) {
            const pairs = field.options.map(option => (Array.isArray(option) ? option : [option, option]));
            const select = h("select", {name: field.name}, pairs.map(([value, word]) => h("option", {value}, word)));
            if (pairs.some(([value]) => value === field.value)) select.value = field.value;
            return select;
        }
        if (field.type === "lines") return h("textarea", common);
        if (field.type === "check") return h("input", {type: "checkbox", name: field.name, checked: field.value});
        return h("input", {type: field.type ?? "text", ...common});
    });
    const element = h(
        "form",
        {
            className: "grid",
            onsubmit: async event => {
                event.preventDefault();
                const values = Object.fromEntries(
                    fields.map((field, at) => [
                        field.name,
                        field.type === "check" ? controls[at].checked : controls[at].value,
                    ]),
                );
                try {
                    const answer = await send(values);
                    put(said, h("div", {className: "said good"}, answer instanceof Node ? answer : answer || "Done."));
                    event.target.ownerDocument.activeElement?.blur();
                    document.dispatchEvent(new Event("changed")); // the rest of the view shows it
                } catch (error) {
                    put(said, h("div", {className: "said bad"}, error.message));
                }
            },
        },
        fields.map((field, at) => {
            controls[at].id = `field-${++controlsMade}`;
            return [h("label", {htmlFor: controls[at].id}, field.label ?? field.name), controls[at]];
        }),
        h("div", {className: "send"}, h("button", {className: danger ? "danger" : ""}, word)),
    );
    return h("details", {"data-keep": title}, h("summary", {}, title), element, said);
}

/** Puts a warning above the fields of what form() has returned. */
export function withWarning(text, element) {
    element.firstChild.after(h("p", {className: "warn"}, text));
    return element;
}

// `name=value` lines as an object; numbers, true and false have their types, {...} and [...] are JSON.
export function readArguments(text) {
    const object = {};
    for (const line of text
        .split("\n")
        .map(l => l.trim())
        .filter(Boolean)) {
        const at = line.indexOf("=");
        if (at < 1) throw new Error(`Invalid line "${line}". Write each entry as name=value.`);
        const value = line.slice(at + 1).trim();
        const typed = /^(-?\d+|true|false|[[{].*|".*")$/.test(value);
        const wouldBeRounded = /^-?\d+$/.test(value) && !Number.isSafeInteger(Number(value));
        if (wouldBeRounded && !JSON.rawJSON) throw new Error(`This browser cannot send the number ${value} exactly. Use warrenctl.`);
        object[line.slice(0, at).trim()] = wouldBeRounded ? JSON.rawJSON(value) : typed ? JSON.parse(value) : value;
    }
    return object;
}

export function button(word, action, danger, question) {
    return h(
        "button",
        {
            type: "button",
            className: danger ? "danger" : "",
            onclick: async event => {
                if (question && !confirm(question)) return;
                event.target.disabled = true;
                try {
                    await action();
                } catch (error) {
                    alert(error.message);
                } finally {
                    event.target.disabled = false;
                }
            },
        },
        word,
    );
}
