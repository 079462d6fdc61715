// Lists as tables, and their order.
import {ForbiddenList} from "./api.js";
import {h} from "./dom.js";

const UNBROKEN_MAX = 20; // characters

/** Lets the long names in `element` wrap after their punctuation, so that a browser need not break them within a word. */
export function allowBreaks(element) {
    for (const node of [...element.childNodes]) {
        if (node.nodeType !== Node.TEXT_NODE) allowBreaks(node);
        else if (node.data.split(/\s/).some(word => word.length > UNBROKEN_MAX))
            node.replaceWith(h("span", {}, node.data.split(/(?<=[._/:@,=])(?=[\p{L}"])/u).flatMap((piece, at) => (at ? [h("wbr"), piece] : [piece]))));
    }
    return element;
}

/** On a phone, a table has no headings to click. */
function orderSelector(columns, {sort, reverse, change}) {
    const onchange = ({target: {value}}) => change(value, Boolean(columns.find(column => column.sort === value)?.number));
    const option = column => h("option", {value: column.sort, selected: column.sort === sort}, column.title);
    const options = [{title: "Default", sort: ""}, ...columns.filter(column => column.sort)].map(option);
    return h(
        "div",
        {className: "tools order"},
        h("label", {}, "Sort by ", h("select", {name: `order-${columns[0].title}`, onchange}, options)),
        sort && h("button", {type: "button", className: "sorts", onclick: () => change(sort, !reverse)}, reverse ? "▼ Descending" : "▲ Ascending"),
    );
}

// `columns`: [{title, cell(row), sort: key of the API or undefined, number}]; `order`: {sort, reverse, change(sort, reverse)}.
// On a narrow screen each row is a card (page.css): so cells carry their titles, and all carry their roles.
export function table(rows, columns, order, none = "No entries.") {
    if (rows instanceof ForbiddenList) return h("p", {className: "quiet"}, "You have no permission to see this list.");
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
        order && orderSelector(columns, order),
        h("table", {className: "list", role: "table"}, h("thead", {role: "rowgroup"}, h("tr", {role: "row"}, head)), allowBreaks(h("tbody", {role: "rowgroup"}, body))),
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
