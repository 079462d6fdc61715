// Decides which actions the page offers. The API enforces the rules; the page only leaves out what it would refuse.
import {call, tryGet} from "./api.js";
import {h} from "./dom.js";

const CHECKS_MAX = 200; // The API accepts so many checks in one request.

// If the request fails, the user's tags alone decide.
const UNKNOWN = {permissions: null, queue_refusal: null, definitions_writable: true, accounts_writable: true};

let viewer = {name: "", monitor: false}; // as of the last loadAccess()

/** Returns what the user `me`, as /api/whoami describes it, may do on this node. Views receive it as `context.may`. */
export async function loadAccess(me) {
    const access = await tryGet("whoami/access", UNKNOWN);
    const has = tag => me.tags.includes(tag) || me.tags.includes("administrator");
    const administer = has("administrator");
    const patterns = access.permissions && new Map(Object.entries(access.permissions));
    const manage = vhost => administer || (has("policymaker") && Boolean(vhost) && (patterns?.has(vhost) ?? true));
    viewer = {name: me.name, monitor: has("monitoring")};
    return {
        administer,
        monitor: viewer.monitor,
        manage,
        closeConnectionOf: user => administer || user === me.name,
        queueRefusal: access.queue_refusal,
        actOnMessages: access.message_actions,
        useQueues: !access.queue_refusal,
        changeDefinitions: access.definitions_writable,
        changeSettings: administer && access.definitions_writable,
        changeAccounts: administer && access.accounts_writable,
        changePolicies: vhost => access.definitions_writable && manage(vhost),
        changeFederation: vhost => access.definitions_writable && manage(vhost) && access.federation_writable !== false,
        /** Returns false if the user has this permission on no name at all in the vhost. */
        onSomeName: (permission, vhost) => !patterns || !["", "^$"].includes(patterns.get(vhost)?.[permission] ?? ""),
    };
}

/**
 * Has the broker evaluate `checks`, each [permission, "queue" or "exchange", name], and returns a function that takes
 * the same three values. A check beyond CHECKS_MAX counts as permitted, so that no possible action is hidden.
 */
export async function checkPermissions(vhost, checks) {
    const keys = [...new Set(checks.map(check => JSON.stringify(check)))].slice(0, CHECKS_MAX);
    const results = await call("POST", "whoami/access", {vhost, checks: keys.map(key => JSON.parse(key))});
    const denied = new Set(keys.filter((key, at) => results[at] === false));
    return (...check) => !denied.has(JSON.stringify(check));
}

/** Returns the checks for all permissions on a queue or exchange. */
export const resourceChecks = (kind, name) => ["configure", "write", "read"].map(permission => [permission, kind, name]);

/** Returns the checks that deleting this binding must pass. */
export const bindingChecks = binding => [
    ["read", "exchange", binding.source],
    ["write", binding.destination_type, binding.destination],
];

/** Returns a link to the view of a node, or of a connection of the user `owner`. If that view is forbidden, it returns only `text`. */
export const monitoringLink = (href, text, owner) => (viewer.monitor || owner === viewer.name ? h("a", {href}, text) : text);

/** Says that a list is incomplete, if it has only the user's own `things`. */
export const onlyOwn = things =>
    !viewer.monitor && h("p", {className: "quiet"}, `You see only your own ${things}. Those of other users require the monitoring tag.`);

/** Tells the user why actions are missing. Returns "" if there is no reason. */
export const unavailable = reason => (reason ? h("p", {className: "quiet"}, `Some actions are not available: ${reason}.`) : "");
