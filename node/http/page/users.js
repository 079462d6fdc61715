// Users and their permissions, on the Admin tab.
import {ask, counted, lookUp} from "./actions.js";
import {heading, only} from "./admin_common.js";
import {get, path, signIn, tryGet} from "./api.js";
import {h, tags, yes} from "./dom.js";
import {addForm, rowButtons} from "./editor.js";
import {vhostNames} from "./exchanges.js";
import {hasToken} from "./sign_on.js";
import {table} from "./table.js";
import {defaultVhost} from "./vhost.js";

const TAGS = ["administrator", "monitoring", "policymaker", "management", "impersonator"];

const tagsOf = text => text.split(/[\s,]+/).filter(Boolean);
const tagText = user => [user.tags ?? []].flat().join(", ");
const isMe = async name => !hasToken() && (await get("whoami")).name === name;

/** The API erases the password of a user who is saved without one, so the stored hash is sent back. */
function credentials({password, no_password: isRemoved}, stored) {
    if (password && isRemoved) throw new Error("Either enter a new password or remove the password.");
    if (password || isRemoved || !stored) return {password};
    return {password_hash: stored.password_hash, hashing_algorithm: stored.hashing_algorithm};
}

const USER = {
    noun: "user",
    keys: [{name: "name", label: "Name", required: true}],
    fields: [
        {name: "password", label: "Password", type: "password", editHint: "unchanged"},
        {name: "no_password", label: "Remove the password", type: "check", editOnly: true},
        {name: "tags", label: "Tags", hint: "administrator, monitoring, policymaker, management", keepsIfEmpty: true},
    ],
    list: () => "users",
    place: ({name}) => path("users", name),
    show: user => ({name: user.name, password: "", no_password: false, tags: tagText(user)}),
    body: (values, stored) => ({...credentials(values, stored), tags: tagsOf(values.tags)}),
    async confirm(values, stored) {
        const known = [...TAGS, ...tagsOf(tagText(stored ?? {}))];
        const unknown = tagsOf(values.tags).filter(tag => !known.includes(tag));
        if (unknown.length)
            ask(`Save user ${values.name} with an unknown tag`, null, `Unknown: ${unknown.join(", ")}. Only these tags grant access: ${TAGS.join(", ")}.`);
        values.isMe = await isMe(values.name); // After the change, the old password can no longer ask that.
        if (values.isMe && (values.no_password || !tagsOf(values.tags).includes("administrator")))
            ask(`Change your own user ${values.name}`, null, "You will no longer be able to log in as an administrator, or to undo this.");
    },
    saved(values, stored) {
        if (values.isMe && values.password) signIn(values.name, values.password);
        return !stored && "A user needs permissions to access a virtual host.";
    },
    async effects({name}) {
        const open = await lookUp(path("connections", "username", name));
        return [
            `Its permissions are deleted, and ${open ? counted(open.length, "connection") : "its connections"} will be closed.`,
            (await isMe(name)) && "You are logged in as this user.",
        ];
    },
};

const pattern = name => ({name, label: `${name[0].toUpperCase()}${name.slice(1)} regexp`, value: ".*"});

function permissionKinds(userNames, vhosts) {
    const keys = [
        {name: "user", label: "User", options: userNames, value: ""},
        {name: "vhost", label: "Virtual host", options: vhosts, value: defaultVhost()},
    ];
    const plainKind = {
        title: "Permissions",
        keys,
        fields: ["configure", "write", "read"].map(pattern),
        list: ({user}) => path("users", user, "permissions"),
        place: ({vhost, user}) => path("permissions", vhost, user),
        show: row => row,
        body: ({configure, write, read}) => ({configure, write, read}),
        describe: ({user}) => `the permissions of ${user}`,
        effects: ({user}) => `${user} can then no longer use this virtual host.`,
    };
    const topicKind = {
        title: "Topic permissions",
        keys: [...keys, {name: "exchange", label: "Exchange", required: true}],
        fields: ["write", "read"].map(pattern),
        list: ({user}) => path("users", user, "topic-permissions"),
        place: ({vhost, user}) => path("topic-permissions", vhost, user),
        removalPlace: ({vhost, user, exchange}) => path("topic-permissions", vhost, user, exchange),
        show: row => row,
        body: ({exchange, write, read}) => ({exchange, write, read}),
        describe: ({user, exchange}) => `the topic permissions of ${user} on exchange ${exchange}`,
        effects: ({user}) => `This widens access: ${user} is then no longer restricted to certain routing keys on this exchange.`,
    };
    return [plainKind, topicKind];
}

function permissions(kind, rows, mayChange, context) {
    const title = `Set ${kind.title.toLowerCase()}`;
    return [
        h("h2", {}, kind.title),
        table(rows, [
            ...[...kind.keys, ...kind.fields].map(({name, label}) => ({title: label, cell: row => row[name]})),
            {title: "", cell: row => mayChange && rowButtons(kind, row, context)},
        ]),
        mayChange && addForm(kind, title, title),
    ];
}

export async function users(context, [name]) {
    const [list, granted, topics, vhosts] = await Promise.all([
        tryGet("users", []),
        tryGet("permissions", []),
        tryGet("topic-permissions", []),
        vhostNames(),
    ]);
    const shown = only(list, "name", name);
    const [plainKind, topicKind] = permissionKinds([...shown].map(user => user.name), vhosts);
    const {changeAccounts, changeSettings} = context.may;
    return [
        heading("users", "Users", "User", name),
        table(shown, [
            {title: "Name", name: true, cell: user => user.name},
            {title: "Tags", cell: user => tags(tagsOf(tagText(user)))},
            {title: "Can access virtual hosts", cell: user => tags(granted.filter(row => row.user === user.name).map(row => row.vhost))},
            {title: "Has password", cell: user => yes(user.password_hash)},
            {title: "", cell: user => changeAccounts && rowButtons(USER, {name: user.name}, context)},
        ]),
        changeAccounts && addForm(USER, "Add / update a user", "Save user"),
        permissions(plainKind, only(granted, "user", name), changeAccounts, context),
        permissions(topicKind, only(topics, "user", name), changeSettings, context),
    ];
}
