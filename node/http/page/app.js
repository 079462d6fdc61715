// The frame: sign-in, navigation, the banner of what is wrong, and the clock that refreshes the view.
import {screenAddress} from "./address.js";
import {NO_REPLY, get, isForbidden, signIn, signOut, signedIn, tryGet} from "./api.js";
import {loadAccess} from "./access.js";
import {showBanner} from "./banner.js";
import {h, put} from "./dom.js";
import {doubtAbout, health, markOld, notRefreshedSince, showHealth, showUnknownHealth} from "./freshness.js";
import {overview} from "./overview.js";
import {channel, channels, connection, connections} from "./connections.js";
import {exchange, exchanges, vhostNames} from "./exchanges.js";
import {queue, queues} from "./queues.js";
import {admin} from "./admin.js";
import {drill, drills} from "./drills.js";
import {links} from "./links.js";
import {node} from "./node.js";
import {troubles} from "./troubles.js";
import {find} from "./find.js";
import {kafka} from "./kafka.js";
import {records} from "./kafka_records.js";
import {topic, topics} from "./kafka_topics.js";
import {transactions} from "./kafka_transactions.js";
import {mqtt} from "./mqtt.js";
import {redraw} from "./redraw.js";
import {resolve} from "./routes.js";
import {beginSignOn, endSignOn, hasToken, loginSettings, takeFailure} from "./sign_on.js";
import {allowBreaks} from "./table.js";
import {selectVhost, selectedVhost, vhostSelector} from "./vhost.js";

const VIEWS = {
    overview, connections, connection, channels, channel, exchanges, exchange, queues, queue, find, mqtt,
    kafka, topics, topic, records, transactions, links, drills, drill, node, admin,
};
const TABS = [
    ["overview", "Overview"],
    ["connections", "Connections"],
    ["channels", "Channels"],
    ["exchanges", "Exchanges"],
    ["queues", "Queues"],
    ["find", "Find"],
    ["mqtt", "MQTT"],
    ["kafka", "Kafka"],
    ["links", "Shovels and federation"],
    ["drills", "Drills"],
    ["admin", "Admin"],
];
const PARENT = {
    connection: "connections", channel: "channels", exchange: "exchanges", queue: "queues", node: "overview", drill: "drills",
    topics: "kafka", topic: "kafka", records: "kafka", transactions: "kafka",
};
const REFRESH_MS = 5000;

const place = id => document.getElementById(id);
let draws = 0; // Only the latest draw may change the page.
let isDrawing = false;
let isRequested = false; // The user waits for a view, so a refresh that overtakes it has to show it.
let shown = null; // {screen, timeMs} of the view on display; null if there is none for the current address
let me = null;

function route() {
    const [name, ...parts] = resolve(screenAddress());
    return {name: Object.hasOwn(VIEWS, name) ? name : "overview", parts};
}

function drawTop(whole, selector) {
    const here = PARENT[route().name] ?? route().name;
    redraw(
        place("top"),
        h("a", {className: "name", href: "#/overview"}, "Warren"),
        h("span", {className: "quiet cluster"}, whole ? whole.cluster_name : ""),
        health,
        h("span", {className: "right"}, selector, h("span", {className: "user"}, me?.name ?? ""), h("button", {type: "button", className: "plain", onclick: leave}, "Log out")),
        h(
            "nav",
            {"aria-label": "Pages"},
            TABS.map(([key, title]) => h("a", {href: `#/${key}`, "aria-current": key === here ? "page" : undefined}, title)),
        ),
    );
}

function drawFoot(whole) {
    put(
        place("foot"),
        whole
            ? `Warren ${whole.warren_version} (${whole.warren_commit}) · reported to clients as ${whole.product_name ?? "Warren"} ${whole.product_version ?? ""} · node ${whole.node} · refreshed ${new Date().toLocaleTimeString("sv")}`
            : "",
    );
}

async function leave() {
    const provider = await endSignOn();
    signOut();
    if (provider) location.assign(provider);
    else location.reload();
}

function signOnButton() {
    const onclick = () => beginSignOn().catch(error => askToSignIn(`Single sign-on failed: ${error.message}.`));
    return h("p", {}, h("button", {type: "button", id: "sign-on", onclick}, "Log in with single sign-on"));
}

async function askToSignIn(message) {
    draws++;
    isDrawing = false;
    shown = null;
    const settings = await loginSettings();
    put(place("top"), h("span", {className: "name"}, "Warren"));
    showBanner([]);
    markOld("");
    drawFoot(null);
    const user = h("input", {id: "user", name: "user", autocomplete: "username", required: true});
    const password = h("input", {id: "password", name: "password", type: "password", autocomplete: "current-password"});
    put(
        place("main"),
        h("h1", {}, "Log in"),
        message && h("p", {className: "bad"}, message),
        settings.oauth_enabled && signOnButton(),
        !settings.oauth_disable_basic_auth && h(
            "form",
            {
                className: "grid",
                id: "login",
                onsubmit: event => {
                    event.preventDefault();
                    signIn(user.value, password.value);
                    start();
                },
            },
            h("label", {htmlFor: "user"}, "Username"),
            user,
            h("label", {htmlFor: "password"}, "Password"),
            password,
            h("div", {className: "send"}, h("button", {}, "Log in")),
        ),
    );
    user.focus();
}

/** Forms propose the selected virtual host, so another selection makes another screen, unless it is about one object. */
const screen = () => JSON.stringify([screenAddress(), route().name in PARENT ? "" : selectedVhost()]);

/** On a phone, the tabs scroll sideways. */
const revealTab = () => place("top").querySelector("nav [aria-current]")?.scrollIntoView({block: "nearest", inline: "center"});

function show(view) {
    const main = place("main");
    if (shown?.screen === screen()) redraw(main, view);
    else (put(main, view), scrollTo(0, 0), revealTab());
    shown = {screen: screen(), timeMs: Date.now()};
    const heading = main.querySelector("h1");
    document.title = `${heading?.textContent ?? ""} · Warren`;
    if (heading) allowBreaks(heading);
    for (const part of main.querySelectorAll("[data-live]")) part.dispatchEvent(new Event("shown"));
}

/** The view could not be built. The last one stays, if it is of this screen. */
function showFailure(text) {
    const hasView = shown?.screen === screen();
    markOld(hasView ? `${notRefreshedSince(shown.timeMs)} ${text}` : "");
    if (hasView) return;
    shown = null;
    put(place("main"), h("p", {className: "bad"}, text), h("p", {className: "quiet"}, "Retrying every 5 seconds."));
}

const deadEnd = (title, text) => [h("h1", {}, title), h("p", {}, text), h("p", {}, h("a", {href: "#/overview"}, "Go to the overview"))];
const noAccess = what => deadEnd("No access", `User ${me.name} has no access to ${what}, or it does not exist.`);

const noVhosts = (vhosts, may) =>
    !vhosts.length && !may.monitor && h("p", {className: "warn"}, `User ${me.name} has no access to any virtual host. Ask an administrator for permissions.`);

/** The credentials have just been accepted, so a 401 means that the user lacks a permission. */
async function build(context) {
    const {name, parts} = route();
    try {
        return await VIEWS[name](parts, context);
    } catch (error) {
        const what = [name, ...parts.slice(1, 2)].join(" ") + (parts.length > 1 ? ` in virtual host ${parts[0]}` : ` ${parts.join("")}`);
        if (isForbidden(error)) return name === "admin" ? deadEnd("No access", error.message) : noAccess(`the ${what.trim()}`);
        if (error.status === 404) return deadEnd("Not found", `The ${what.trim()} does not exist.`);
        throw error;
    }
}

async function drawView(isLatest, vhosts, context) {
    const {name, parts} = route();
    const named = name === "admin" && ["vhosts", "policies"].includes(parts[0]) && parts[1]; // These views only filter a list.
    const refused = selectVhost(vhosts) || (named && !context.may.monitor && !vhosts.includes(named) && named);
    drawTop(context.overview, vhostSelector(vhosts, () => draw(true)));
    const view = refused ? noAccess(`virtual host ${refused}`) : await build(context);
    if (!isLatest()) return;
    if (isRequested || !place("main").querySelector(":active")) show([noVhosts(vhosts, context.may), view]); // A click on a replaced button would go nowhere.
    markOld(doubtAbout(context.overview));
    drawFoot(context.overview);
}

async function draw(byUser) {
    const mine = ++draws;
    const isLatest = () => mine === draws;
    let reportHealth = () => showUnknownHealth(NO_REPLY);
    let hasView = false;
    isRequested ||= byUser;
    isDrawing = true;
    const overdue = setTimeout(() => isLatest() && (reportHealth(), hasView || showFailure(NO_REPLY)), REFRESH_MS);
    try {
        const [whole, may, vhosts] = await Promise.all([get("overview"), get("whoami").then(loadAccess), vhostNames()]);
        if (!isLatest()) return;
        const asked = troubles();
        const findings = asked.then(({found}) => found, () => []);
        const checked = asked.then(
            ({found, complete}) => (reportHealth = () => showHealth({found, complete: complete && !doubtAbout(whole)})),
            error => (reportHealth = () => showUnknownHealth(error.message)),
        );
        await drawView(isLatest, vhosts, {redraw: () => draw(true), overview: whole, may, findings}).catch(error => isLatest() && showFailure(error.message));
        hasView = true;
        await checked;
        if (isLatest()) reportHealth();
    } catch (error) {
        if (!isLatest()) return;
        if (error.status === 401) return (signOut(), askToSignIn("Your credentials are no longer valid. Log in again."));
        showUnknownHealth(error.message);
        showFailure(error.message);
    } finally {
        clearTimeout(overdue);
        if (isLatest()) isDrawing = isRequested = false;
    }
}

const refresh = () => document.hidden || isDrawing || !me || !signedIn() || draw(false);

async function start() {
    me = null;
    if (!signedIn()) return askToSignIn(takeFailure());
    try {
        me = await tryGet("whoami", {name: ""});
    } catch (error) {
        return askToSignIn(error.message);
    }
    if (me.name === "") {
        const hint = hasToken() ? " The node has refused the token, or the token has no management tag. The node's log has the reason." : "";
        signOut();
        return askToSignIn(`Login failed.${hint}`);
    }
    await draw(true);
}

document.addEventListener("changed", () => draw(true));
document.addEventListener("visibilitychange", refresh);
window.addEventListener("hashchange", () => {
    // A filter reports its unsent text when it loses the cursor. After "Back", that would become the state of the other view.
    const ignore = event => event.stopPropagation();
    document.addEventListener("change", ignore, true);
    if (place("main").contains(document.activeElement)) document.activeElement.blur();
    document.removeEventListener("change", ignore, true);
    shown = null;
    if (me && signedIn()) draw(true);
});
setInterval(refresh, REFRESH_MS);
start();
