// Calls of the HTTP API. The credentials live in this tab only, and go into the Authorization header, never into a cookie.
import {formatJson, parseJson} from "./json.js";
import {accessToken, forgetToken, hasToken} from "./sign_on.js";

const KEY = "warren.credentials";

export class Refused extends Error {
    constructor(status, message) {
        super(message);
        this.status = status;
    }
}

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
export async function call(method, path, body, headers = {}, parse = parseJson) {
    let response;
    try {
        response = await fetch(`api/${path}`, {
            method,
            credentials: "omit",
            cache: "no-store",
            headers: {
                Authorization: hasToken() ? `Bearer ${await accessToken()}` : `Basic ${sessionStorage.getItem(KEY) ?? ""}`,
                ...(body === undefined ? {} : {"Content-Type": "application/json"}),
                ...headers,
            },
            body: typeof body === "string" ? body : formatJson(body),
        });
    } catch {
        throw new Refused(0, "Cannot reach the node. Check that it is running and that your network connection works.");
    }
    const text = await response.text();
    let value;
    try {
        value = text ? (response.ok ? parse : parseJson)(text) : undefined;
    } catch {
        value = text;
    }
    if (response.ok) return value;
    throw new Refused(response.status, value?.reason ? `${value.reason}` : `${response.status} ${response.statusText}`);
}

export const get = path => call("GET", path);
export const path = (...parts) => parts.map(encodeURIComponent).join("/");

// What the user may not see is shown as missing, not as an error of the whole view.
export async function tryGet(place, otherwise) {
    try {
        return await get(place);
    } catch (error) {
        if ([401, 403, 404, 405].includes(error.status)) return otherwise;
        throw error;
    }
}
