// A list that the broker filters, sorts and cuts into pages (20,000 queues never travel at once).
import {Refused, tryGet} from "./api.js";
import {count, h} from "./dom.js";
import {sorted, table} from "./table.js";
import {listPath} from "./vhost.js";

const SIZE = 100;
const kept = new Map(); // list -> how it is looked at; survives a refresh and a visit elsewhere

export const paged = (list, place, columns, context) => pagedBy(list, query => tryGet(`${listPath(place)}?${query}`, []), columns, context);

/** The same for rows that have arrived whole, if they are many. The filter looks at their member `nameKey`. */
export function pagedRows(list, rows, nameKey, columns, context, none) {
    return rows.length <= SIZE ? table(rows, columns, undefined, none) : pagedBy(list, query => pageOf(rows, nameKey, query), columns, context);
}

function nameTest(text, isPattern) {
    if (!isPattern) return name => name.toLowerCase().includes(text.toLowerCase());
    try {
        const pattern = new RegExp(text, "i");
        return name => pattern.test(name);
    } catch (error) {
        throw new Refused(400, error.message);
    }
}

function pageOf(rows, nameKey, query) {
    const isWanted = nameTest(query.get("name"), query.get("use_regex") === "true");
    const wanted = sorted(rows.filter(row => isWanted(row[nameKey])), {sort: query.get("sort"), reverse: query.get("sort_reverse") === "true"});
    const [page, pages] = [Number(query.get("page")), Math.max(1, Math.ceil(wanted.length / SIZE))];
    if (page > pages) throw new Refused(400, "The page does not exist.");
    return {items: wanted.slice((page - 1) * SIZE, page * SIZE), page, page_count: pages, total_count: rows.length, filtered_count: wanted.length};
}

/** The same for any source. `load` takes the API's query for a list, and returns that page. */
export async function pagedBy(list, load, columns, context) {
    const look = kept.get(list) ?? {page: 1, name: "", regex: false, sort: "", reverse: false};
    kept.set(list, look);
    const change = what => {
        Object.assign(look, what);
        context.redraw();
    };
    const query = new URLSearchParams({
        page: look.page,
        page_size: SIZE,
        name: look.name,
        use_regex: look.regex,
        pagination: true,
    });
    if (look.sort) (query.set("sort", look.sort), query.set("sort_reverse", look.reverse));
    let answer,
        refusal = "";
    try {
        answer = await load(query);
    } catch (error) {
        if (error.status !== 400) throw error;
        if (look.page > 1) {
            look.page = 1;
            return pagedBy(list, load, columns, context);
        }
        answer = [];
        refusal = error.message;
    }
    const whole = Array.isArray(answer)
        ? {items: answer, page: 1, page_count: 1, total_count: answer.length, filtered_count: answer.length}
        : answer;
    const filter = h("input", {
        type: "search",
        placeholder: "Filter by name",
        value: look.name,
        "aria-label": "Filter by name",
        onchange: event => change({name: event.target.value, page: 1}),
    });
    const regex = h(
        "label",
        {},
        h("input", {
            type: "checkbox",
            checked: look.regex,
            onchange: event => change({regex: event.target.checked, page: 1}),
        }),
        " Regex",
    );
    const turn = (to, word) =>
        h(
            "button",
            {type: "button", disabled: to < 1 || to > whole.page_count, onclick: () => change({page: to})},
            word,
        );
    return [
        h(
            "div",
            {className: "tools"},
            filter,
            regex,
            turn(look.page - 1, "◀"),
            h("span", {}, `Page ${whole.page} of ${Math.max(1, whole.page_count)}`),
            turn(look.page + 1, "▶"),
            h("span", {className: "quiet"}, `${count(whole.filtered_count)} of ${count(whole.total_count)} items`),
            refusal && h("span", {className: "bad"}, refusal),
        ),
        table(whole.items, columns, {
            sort: look.sort,
            reverse: look.reverse,
            change: (sort, reverse) => change({sort, reverse}),
        }),
    ];
}
