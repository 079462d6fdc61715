// JSON that keeps every digit. AMQP's integers have 64 bits, and a JavaScript number rounds those beyond 2^53, so these are BigInts.

const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;
const LONG_INTEGER = /^-?[1-9]\d{15,}$/;

/** Like JSON.parse(), but returns a BigInt for each integer that a number would round. */
export function parseJson(text) {
    const rounded = JSON.parse(text);
    if (!/[\s:,[-]\d{16}|^\d{16}/.test(text)) return rounded;
    const mark = `${crypto.getRandomValues(new Uint32Array(4)).join("")}:`; // No string in the text can have guessed it.
    const isLarge = token => LONG_INTEGER.test(token) && !Number.isSafeInteger(Number(token));
    const marked = text.replace(STRING_OR_NUMBER, token => (isLarge(token) ? `"${mark}${token}"` : token));
    return JSON.parse(marked, (key, value) => (typeof value === "string" && value.startsWith(mark) ? BigInt(value.slice(mark.length)) : value));
}

/** Like JSON.stringify(), but also writes BigInts. */
export function formatJson(value) {
    if (typeof value === "bigint") return String(value);
    if (typeof value !== "object" || value === null) return JSON.stringify(value);
    if (Array.isArray(value)) return `[${value.map(item => formatJson(item ?? null)).join(",")}]`;
    const members = Object.entries(value).filter(([, member]) => member !== undefined);
    return `{${members.map(([key, member]) => `${JSON.stringify(key)}:${formatJson(member)}`).join(",")}}`;
}
