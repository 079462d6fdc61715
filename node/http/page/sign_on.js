// Single sign-on with OAuth 2. The node talks to the identity provider. This tab keeps the state, the verifier and the
// tokens, so that any node behind a load balancer can serve the next request.

const TOKENS = "warren.tokens";
const PENDING = "warren.sign-on";
const FAILURE = "warren.sign-on-failure";
const RENEW_AFTER = 0.6; // of a token's lifetime
const DEFAULT_LIFETIME_S = 60;
const WAIT_WITHIN_MS = 30000; // So close to its expiry, a token is used only if its renewal has failed.

const ROOT = new URL("..", import.meta.url); // It includes management.path_prefix.
const CALLBACK = new URL("js/oidc-oauth/login-callback.html", ROOT).href;

const stored = key => JSON.parse(sessionStorage.getItem(key));

function take(key) {
    const value = stored(key);
    sessionStorage.removeItem(key);
    return value;
}

async function request(path, body) {
    const options = body && {method: "POST", headers: {"Content-Type": "application/json"}, body: JSON.stringify(body)};
    const response = await fetch(new URL(`api/auth${path}`, ROOT), {credentials: "omit", cache: "no-store", ...options});
    const value = await response.json().catch(() => ({}));
    if (response.ok) return value;
    throw Object.assign(new Error(value.reason ?? `${response.status} ${response.statusText}`), {status: response.status});
}

// A provider may leave out the tokens that it does not replace.
function keep(reply, earlier = {}) {
    const lifetimeMs = 1000 * (Number(reply.expires_in) || DEFAULT_LIFETIME_S);
    const times = {renewAt: Date.now() + RENEW_AFTER * lifetimeMs, expiresAt: Date.now() + lifetimeMs};
    sessionStorage.setItem(TOKENS, JSON.stringify({...earlier, ...reply, ...times}));
}

export const hasToken = () => stored(TOKENS) !== null;
export const forgetToken = () => sessionStorage.removeItem(TOKENS);

/** Returns the node's login settings. If the node does not reply, the page offers a password. */
export const loginSettings = () => request("").catch(() => ({}));

/** Returns why the last single sign-on failed, once, or null. */
export const takeFailure = () => take(FAILURE);

/** Sends the browser to the identity provider. */
export async function beginSignOn() {
    const {url, state, verifier} = await request("/oauth2/start", {redirect_uri: CALLBACK});
    sessionStorage.setItem(PENDING, JSON.stringify({state, verifier, hash: location.hash}));
    location.assign(url);
}

/** Runs on the callback page. It gets the tokens, and returns to the view where the login began. */
export async function finishSignOn() {
    const pending = take(PENDING);
    const reply = new URLSearchParams(location.search);
    try {
        if (!pending || reply.get("state") !== pending.state) throw new Error("this login was not started in this tab");
        if (reply.has("error")) throw new Error(reply.get("error_description") ?? reply.get("error"));
        keep(await request("/oauth2/token", {code: reply.get("code"), verifier: pending.verifier, redirect_uri: CALLBACK}));
    } catch (error) {
        sessionStorage.setItem(FAILURE, JSON.stringify(`Single sign-on failed: ${error.message}.`));
    }
    location.replace(new URL(pending?.hash ?? "", ROOT));
}

// While the provider is down, the present token is used until it expires. A refresh token that it has refused is dropped.
async function renew(tokens) {
    try {
        const reply = await request("/oauth2/token", {refresh_token: tokens.refresh_token});
        if (hasToken()) keep(reply, tokens);
    } catch (error) {
        if (error.status === 400 && hasToken()) keep({refresh_token: null}, tokens);
    }
}

let renewal = null; // One at a time, because a provider may accept each refresh token only once.

/** Returns the access token, which is renewed in the background, so that a provider that hangs does not stall the page. */
export async function accessToken() {
    const tokens = stored(TOKENS);
    if (tokens?.refresh_token && Date.now() >= tokens.renewAt) {
        renewal ??= renew(tokens).finally(() => (renewal = null));
        const hasTime = Date.now() < tokens.expiresAt - WAIT_WITHIN_MS;
        if (!hasTime) await renewal;
    }
    return stored(TOKENS)?.access_token ?? "";
}

/** Forgets the tokens, and returns the URL that ends the session at the provider, or null if it has none. */
export async function endSignOn() {
    const tokens = take(TOKENS);
    const settings = tokens && (await loginSettings());
    if (!settings?.oauth_end_session_endpoint) return null;
    const url = new URL(settings.oauth_end_session_endpoint);
    url.searchParams.set("client_id", settings.oauth_client_id);
    url.searchParams.set("post_logout_redirect_uri", ROOT.href);
    if (tokens.id_token) url.searchParams.set("id_token_hint", tokens.id_token);
    return url.href;
}
