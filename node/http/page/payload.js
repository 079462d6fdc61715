// Formats a message body as indented JSON, text or a hex dump.

const HEX_ROW_BYTES = 16;
const SHOWN_BYTES_MAX = 1024 * 1024; // More would freeze the browser.
const JSON_DEPTH_MAX = 64; // Deeper JSON is shown as it is, because its indentation would grow quadratically.
const JSON_TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|\{\s*\}|\[\s*\]|[{}[\],:]|[^\s{}[\],:"]+/g;
const CONTROL_CHARACTER = /[^\P{Cc}\t\n\r]/u;

/** Returns the bytes of the body that a message of the API has. */
export function bodyBytes({payload, payload_encoding: encoding}) {
    if (encoding !== "base64") return new TextEncoder().encode(payload);
    const characters = atob(payload);
    return new Uint8Array(characters.length).map((zero, at) => characters.charCodeAt(at));
}

/** Returns the bytes of a file in base64. */
export const toBase64 = async file => btoa(Array.from(new Uint8Array(await file.arrayBuffer()), byte => String.fromCharCode(byte)).join(""));

/** Returns {format, text, size, data} for a message of the API. `size` is below `payload_bytes` if the body was cut. */
export function formatPayload(message) {
    const data = bodyBytes(message).subarray(0, SHOWN_BYTES_MAX);
    const size = data.length;
    const text = decodeText(data, size < message.payload_bytes);
    if (text === null) return {format: "binary", text: hexDump(data), size, data};
    const json = indentJson(text);
    return {format: json === null ? "text" : "JSON", text: json ?? text, size, data};
}

/** Returns null for binary data. A body that was cut may end in the middle of a character. */
function decodeText(data, isCut) {
    try {
        const text = new TextDecoder("utf-8", {fatal: true}).decode(data, {stream: isCut});
        return CONTROL_CHARACTER.test(text) ? null : text;
    } catch {
        return null;
    }
}

function isJsonDocument(text) {
    try {
        return JSON.parse(text) instanceof Object;
    } catch {
        return false;
    }
}

/** Changes only white space. Printing the parsed value would round numbers, reorder keys and drop repeated keys. */
export function indentJson(text) {
    if (!isJsonDocument(text)) return null;
    let depth = 0;
    let result = "";
    const newLine = indent => `\n${"  ".repeat(indent)}`;
    for (const token of text.match(JSON_TOKEN)) {
        if (token === "{" || token === "[") result += token + newLine(++depth);
        else if (token === "}" || token === "]") result += newLine(--depth) + token;
        else if (token === ",") result += token + newLine(depth);
        else result += token === ":" ? ": " : token;
        if (depth > JSON_DEPTH_MAX) return null;
    }
    return result;
}

function hexDump(data) {
    const hex = (value, digits) => value.toString(16).padStart(digits, "0");
    const rows = [];
    for (let offset = 0; offset < data.length; offset += HEX_ROW_BYTES) {
        const row = [...data.subarray(offset, offset + HEX_ROW_BYTES)];
        const codes = row.map(byte => hex(byte, 2)).join(" ");
        const characters = String.fromCharCode(...row).replace(/[^ -~]/g, ".");
        rows.push(`${hex(offset, 4)}  ${codes.padEnd(HEX_ROW_BYTES * 3)} ${characters}`);
    }
    return rows.join("\n");
}
