// Turns what the user types into values for the API, and back. Nothing here changes a digit or drops a character.
import {formatJson, parseJson} from "./json.js";

const INTEGER = /^(0|-?[1-9]\d*)$/;
const NAMING_SETTING = /(^|-)(exchange|queue|routing-key|exchange-key|address|upstream|upstream-set|pattern|consumer-tag|name|header)$/;
const LOCAL_TIME = /^(\d{4}-\d\d-\d\d)(?:[ T](\d\d:\d\d(?::\d\d(?:\.\d+)?)?))?$/;

/**
 * Returns the value that `text` stands for. Booleans, numbers in their usual spelling, and JSON in quotes, brackets or braces have
 * their types. All else is a string, such as 01234, 1.10 or a=b. Throws if the JSON is invalid.
 */
export function readValue(text) {
    if (INTEGER.test(text)) return BigInt.asIntN(64, BigInt(text)) === BigInt(text) ? parseJson(text) : text;
    if (/^-?\d+\.\d+$/.test(text) && String(Number(text)) === text) return Number(text);
    if (!/^(true|false|\[.*\]|\{.*\}|".*")$/.test(text)) return text;
    try {
        return parseJson(text);
    } catch {
        throw new Error(`${text} is not valid JSON. If it is meant as text, write ${JSON.stringify(text)}.`);
    }
}

/** Returns the text from which readValue() makes this value. */
export function writeValue(value) {
    const isBare = typeof value === "string" && /^[^\s"[{](.*\S)?$/.test(value) && readValue(value) === value;
    return isBare ? value : formatJson(value);
}

/** Returns `name=value` lines as an object. A value is a string, whatever it looks like, if `isText(name)`. */
export function readArguments(text, isText = () => false) {
    const entries = new Map();
    for (const line of text.split("\n").map(one => one.trim()).filter(Boolean)) {
        const at = line.indexOf("=");
        if (at < 1) throw new Error(`Invalid line "${line}". Write each entry as name=value.`);
        const [name, value] = [line.slice(0, at).trim(), line.slice(at + 1).trim()];
        if (entries.has(name)) throw new Error(`${name} is given twice. Delete one of the lines.`);
        entries.set(name, isText(name) && !/^".*"$/.test(value) ? value : readValue(value));
    }
    return Object.fromEntries(entries);
}

/** Like readArguments(), for the settings of a queue, exchange, policy or link. A queue's name is text, even if it is 4711. */
export const readSettings = text => readArguments(text, name => NAMING_SETTING.test(name));

/** Returns the lines from which readArguments() makes this object. They are sorted, so that equal objects have equal texts. */
export const writeArguments = object =>
    Object.keys(object ?? {}).sort().map(name => `${name}=${writeValue(object[name])}`).join("\n");

/** Returns the integer in the field `label`, or undefined if the field is empty. */
export function readInteger(text, label) {
    if (text.trim() === "") return undefined;
    if (!/^-?\d+$/.test(text.trim())) throw new Error(`${label} must be a whole number.`);
    return parseJson(String(BigInt(text)));
}

/**
 * The page shows times in the browser's time zone, and the API reads a time without a zone as UTC. This returns such a time in
 * ISO 8601 with its zone, and any other text, such as an age or an offset, as it is.
 */
export function readTime(text) {
    const [, day, time] = LOCAL_TIME.exec(text.trim()) ?? [];
    if (!day) return text.trim();
    const date = new Date(`${day}T${time ?? "00:00"}`);
    if (Number.isNaN(date.getTime()) || date.toLocaleDateString("sv") !== day) throw new Error(`${text.trim()} is not a valid time.`);
    return date.toISOString().replace(".000Z", "Z");
}
