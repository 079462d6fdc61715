// Calls of the HTTP API. The credentials live in this tab only, and go into the Authorization header, never into a cookie.
import {errorSentences} from "./errors.js";
import {formatJson, parseJson} from "./json.js";
import {accessToken, forgetToken, hasToken} from "./sign_on.js";

const KEY = "warren.credentials";
const READ_TIMEOUT_MS = 20000; // A frozen node keeps its connections open, and a browser has only a few.

export const NO_REPLY = "The node does not reply. It may be frozen, overloaded or cut off.";

export class Refused extends Error {
    constructor(status, message) {
        super(message);
        this.status = status;
    }
}

/** Stands for a list that the user may not see. It has no rows, and filter(), map() and slice() keep its class. */
export class ForbiddenList extends Array {}

export const signedIn = () => sessionStorage.getItem(KEY) !== null || hasToken();

export function signOut() {
    sessionStorage.removeItem(KEY);
    forgetToken();
}

export function signIn(user, password) {
    const utf8 = String.fromCharCode(...new TextEncoder().encode(`${user}:${password}`));
    forgetToken();
    sessionStorage.setItem(KEY, btoa(utf8));
}

/** Sends `body` as JSON; a string is JSON already. Returns the reply as `parse` reads it, or throws Refused. */
export async function call(method, path, body, headers = {}, parse = parseJson, signal = undefined) {
    // A browser drops these parts of a path, and the request would then reach another object.
    if ((method === "GET" ? /\/\.\.?(\/|$)/ : /\/\.{0,2}(\/|$)/).test(path.split("?")[0]))
        throw new Refused(400, 'A browser cannot address an object whose name is empty, "." or "..". Use warrenctl.');
    let response, text;
    try {
        response = await fetch(`api/${path}`, {
            method,
            signal,
            credentials: "omit",
            cache: "no-store",
            headers: {
                Authorization: hasToken() ? `Bearer ${await accessToken()}` : `Basic ${sessionStorage.getItem(KEY) ?? ""}`,
                ...(body === undefined ? {} : {"Content-Type": "application/json"}),
                ...headers,
            },
            body: typeof body === "string" ? body : formatJson(body),
        });
        text = await response.text();
    } catch {
        if (signal?.aborted) throw new Refused(0, NO_REPLY);
        throw new Refused(0, "Cannot reach the node. Check that it is running and that your network connection works.");
    }
    let value;
    try {
        value = text ? (response.ok ? parse : parseJson)(text) : undefined;
    } catch {
        value = text;
    }
    if (response.ok) return value;
    if (value?.reason) throw new Refused(response.status, errorSentences(value.reason));
    const status = `${response.status} ${response.statusText}`.trim();
    throw new Refused(response.status, response.status > 501 ? `The proxy in front of the cluster reaches no node (${status}).` : status);
}

export const get = path => call("GET", path, undefined, {}, parseJson, AbortSignal.timeout(READ_TIMEOUT_MS));
export const path = (...parts) => parts.map(encodeURIComponent).join("/");

export const isForbidden = error => [401, 403].includes(error.status);

/**
 * Like get(), but returns `otherwise` for what is missing or forbidden, so that the rest of the view is shown. If that is a
 * list or a page of one, a forbidden list becomes a ForbiddenList, which table() does not present as empty.
 */
export async function tryGet(place, otherwise) {
    try {
        return await get(place);
    } catch (error) {
        if ([404, 405].includes(error.status)) return otherwise;
        if (!isForbidden(error)) throw error;
        if (Array.isArray(otherwise)) return ForbiddenList.from(otherwise);
        return otherwise?.items ? {items: new ForbiddenList()} : otherwise;
    }
}
