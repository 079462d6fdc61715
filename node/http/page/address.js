// The state of a view (filter, order, page, search) is the query of the address: #/queues?name=orders&sort=messages.
// It therefore survives a reload and the Back button, and a link shows a colleague the same.

const split = () => location.hash.match(/^([^?]*)\??(.*)$/s).slice(1);

/** Returns the fragment of the address without the view's state. */
export const screenAddress = () => split()[0];

/** Returns one value of the view's state, or null. */
export const viewState = name => new URLSearchParams(split()[1]).get(name);

/** Changes values of the view's state, without a new entry in the browser's history. "" and false remove a value. */
export function setViewState(changes) {
    const [screen, query] = split();
    const state = new URLSearchParams(query);
    for (const [name, value] of Object.entries(changes)) {
        if (value === "" || value === false) state.delete(name);
        else state.set(name, value);
    }
    history.replaceState(null, "", `${screen || "#/"}${state.size ? `?${state}` : ""}`);
}
