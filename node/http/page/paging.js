// A list that the broker filters, sorts and cuts into pages (20,000 queues never travel at once).
import {viewState} from "./address.js";
import {ForbiddenList, Refused, tryGet} from "./api.js";
import {count, h} from "./dom.js";
import {sorted, table} from "./table.js";
import {listPath, setListState} from "./vhost.js";

const SIZE = 100;

/**
 * Returns the list at the API path `place`, with its tools. Each of the `filters` is {key, label(value)}: a parameter of that
 * API and of the address. One with a `value` is always offered, and the others only while the address has them.
 */
export const paged = (place, columns, context, filters = []) =>
    pagedBy(query => tryGet(`${listPath(place)}?${query}`, []), columns, context, {filters});

/** The same for rows that have arrived whole, if they are many. The filter looks at their member `nameKey`. */
export function pagedRows(list, rows, nameKey, columns, context, none) {
    if (rows.length <= SIZE) return table(rows, columns, undefined, none);
    return pagedBy(query => pageOf(rows, nameKey, query), columns, context, {prefix: `${list.split("/").at(-1)}.`});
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

function queryOf(state, filters) {
    const query = new URLSearchParams({
        page: state("page") || 1,
        page_size: SIZE,
        name: state("name"),
        use_regex: state("regex") === "true",
        pagination: true,
    });
    if (state("sort")) (query.set("sort", state("sort")), query.set("sort_reverse", state("reverse") === "true"));
    for (const {key} of filters) if (state(key)) query.set(key, state(key));
    return query;
}

/** The same for any source. `load` takes the API's query, and returns that page. `prefix` tells the lists of one view apart. */
export async function pagedBy(load, columns, context, {filters = [], prefix = ""} = {}) {
    const state = key => viewState(prefix + key) ?? "";
    const change = what => {
        setListState(Object.fromEntries(Object.entries({page: "", ...what}).map(([key, value]) => [prefix + key, value])));
        context.redraw();
    };
    const query = queryOf(state, filters);
    const attempt = async () => load(query);
    const orFirstPage = error => {
        if (error.status !== 400 || query.get("page") === "1") throw error;
        query.set("page", 1);
        return attempt();
    };
    let answer = [],
        refusal = "";
    try {
        answer = await attempt().catch(orFirstPage);
    } catch (error) {
        if (error.status !== 400) throw error;
        refusal = query.get("use_regex") === "true" ? "The filter is not a valid regular expression." : error.message;
    }
    if (answer instanceof ForbiddenList) return table(answer, columns);
    const whole = Array.isArray(answer)
        ? {items: answer, page: 1, page_count: 1, total_count: answer.length, filtered_count: answer.length}
        : answer;
    const check = (key, label, value) => {
        const onchange = event => change({[key]: event.target.checked && value});
        return h("label", {}, h("input", {type: "checkbox", name: prefix + key, checked: Boolean(state(key)), onchange}), ` ${label}`);
    };
    const turn = (to, word) => h("button", {type: "button", disabled: to < 1 || to > whole.page_count, onclick: () => change({page: to})}, word);
    const order = {sort: state("sort"), reverse: state("reverse") === "true", change: (sort, reverse) => change({sort, reverse})};
    const onchange = event => change({name: event.target.value});
    return [
        h(
            "div",
            {className: "tools"},
            h("input", {type: "search", name: `${prefix}filter`, placeholder: "Filter by name", "aria-label": "Filter by name", value: state("name"), onchange}),
            check("regex", "Regex", true),
            filters.map(({key, label, value = state(key)}) => value && check(key, label(value), value)),
            h("span", {className: "pages"}, turn(whole.page - 1, "◀"), ` Page ${whole.page} of ${Math.max(1, whole.page_count)} `, turn(whole.page + 1, "▶")),
            !refusal && h("span", {className: "quiet"}, `${count(whole.filtered_count)} of ${count(whole.total_count)} items`),
        ),
        refusal ? h("p", {className: "bad"}, refusal) : table(whole.items, columns, order),
    ];
}
