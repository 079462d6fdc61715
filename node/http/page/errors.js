// Rewrites errors as plain sentences. The broker keeps RabbitMQ's texts, with their Erlang terms, because programs match them.

const TYPES = {longstr: "text", bool: "true or false", table: "a JSON object", array: "a list", void: "null", double: "a fraction", float: "a fraction"};
const typeName = type => TYPES[type] ?? (/^(long|(un)?signed\w+|short|byte)$/.test(type) ? "a whole number" : `a ${type}`);
const KINDS = {binary: "text", boolean: "true or false", list: "a list", "a map": "a JSON object", "a list of maps": "a list of JSON objects"};
const namesIn = (text, pattern) => [...text.matchAll(pattern)].map(match => match[1]).join(", ");

// Errors that are one word.
const WORDS = {
    credential_validation_failed: "The password does not meet this cluster's rules for passwords",
    node_not_running: "The node is not running",
    not_json: "The request is not valid JSON",
    payload_not_string: "The payload must be text",
    tags_not_present: "The user's tags are missing",
    vhost_not_found: "The virtual host does not exist",
    vhost_or_user_not_found: "The virtual host or the user does not exist",
    "Not Found": "The object does not exist",
};
const TAGS = {monitor: "monitoring"};

// They apply in this order.
const REWRITES = [
    [/Validation failed\s+/g, ""],
    [/\b(PRECONDITION_FAILED|NOT_FOUND|NOT_ALLOWED|ACCESS_REFUSED|RESOURCE_LOCKED|COMMAND_INVALID|NOT_IMPLEMENTED|INTERNAL_ERROR) - /g, ""],
    [/^40\d (?=[a-z])/, ""],
    [/^Not (\w+) user$/, (all, tag) => `This requires the ${TAGS[tag] ?? tag} tag`],
    [/^not_json: /, "The file is not valid JSON: "],
    [/^not_boolean,(.*)/, "$1 is neither true nor false"],
    [/^\[\{key_missing,.*\]$/, all => `These fields are required: ${namesIn(all, /key_missing,([^}]+)/g)}`],
    [/\{not_base64,(<<".*">>)\}/g, "$1 is not valid Base64"],
    [/\{unsupported_(encoding|ackmode),(<<".*">>)\}/g, (all, what, value) => `The ${what.replace("ackmode", "ack mode")} ${value} is not supported`],
    [/\[(\{<<".*\})\] are not recognised policy settings/g, (all, list) => `These policy keys are unknown, or not allowed here: ${namesIn(list, /(?:^|\},)\{<<"(.*?)">>,/g)}`],
    [/Unrecognised terms \[(?:\{<<")?(.*?)(?:">>\})?\] in /g, 'The key "$1" is unknown in '],
    [/Key (".*?") not found in /g, "The key $1 is required in "],
    [/no policy provided/g, "The policy needs at least one key in its definition"],
    [/ should be (a list of maps|a map|binary|boolean|list)\b/g, (all, kind) => ` should be ${KINDS[kind]}`],
    [/ should be regular expression but is /g, " is not a valid regular expression: "],
    [/: \{"([^"]*)",(\d+)\}/g, ": $1 at position $2"],
    [/" not a valid URI/g, '" is not a valid URI'],
    [/, actually was /g, ", but is "],
    [/one of \[(.*?)\]/g, (all, list) => `one of ${list.replaceAll(",", ", ")}`],
    [/\{unacceptable_type,(\w+)\}/g, (all, type) => `it cannot be ${typeName(type)}`],
    [/\{unacceptable_type_in_header,"(\w+)",(\w+)\}/g, (all, name, type) => `the header ${name} must be a list, such as ["key"], but is ${typeName(type)}`],
    [/"expected integer, got (\w+)"/g, (all, type) => `it must be a whole number, but is ${typeName(type)}`],
    [/\{value_negative,(.*?)\}/g, "$1 is negative"],
    [/\{value_zero,(.*?)\}/g, "$1 is too small"],
    [/\{(?:value_too_large|max_value_exceeded),(.*?)\}/g, "$1 is too large"],
    [/: (no_integer|\{leftover_string,".*"\})/g, ": it must be a whole number of milliseconds"],
    [/: (\{invalid_stream_offset_arg,.*\}|invalid_stream_offset_arg)/g, ": it must be first, last, next, an offset, an age such as 2h, or a time"],
    [/: invalid_max_age\b/g, ": it must be an age such as 7D or 12h"],
    [/': invalid_[a-z_]+$/gm, "': this value is not supported"],
    [/': "(.*)"$/gm, "': $1"],
    [/ of queue type rabbit_(\w+)_queue/g, ": a queue of type $1 does not support it"],
    [/[Ii]nvalid type '(\w+)' for arg ('.*?') in (.*)/g, (all, type, name, place) => `invalid argument ${name} for ${place}: it cannot be ${typeName(type)}`],
    [/invalid type for arg ('.*?'): (\w+), expected longstr/g, (all, name, type) => `the argument ${name} must be text, but is ${typeName(type)}`],
    [/Invalid x-match field type (\w+) \(value (.*)\); expected longstr/g, "x-match must be text, but is $2"],
    [/ for type rabbit_(\w+)_queue/g, " of type $1"],
    [/ of type '(\w+)'/g, (all, type) => ` (${typeName(type)})`],
    [/inequivalent arg ('.*?') for (.*?): received /g, "$2 already exists with another $1: you gave "],
    [/ but current is /g, ", but it has "],
    [/invalid arg /g, "invalid argument "],
    [/\{(?:(<<".*?">>),)?(?:longstr|long|signedint|bool|double),([^{}]*)\}/g, (all, key, value) => (key ? `${key}: ${value}` : value)],
    [/#\{(?=<<|\})/g, "{"],
    [/">> => /g, '">>: '],
    [/<<(".*?")>>/gs, "$1"],
    [/<<>>/g, '""'],
];

/** Returns an error text of the broker, or of a link's remote broker, without Erlang's syntax. */
export function plainError(reason) {
    const text = Object.hasOwn(WORDS, reason) ? WORDS[reason] : String(reason);
    return REWRITES.reduce((result, [pattern, replacement]) => result.replace(pattern, replacement), text).trim();
}

/** Like plainError(), but ends each line as a sentence. A line's first word stays as it is if it may be a name. */
export const errorSentences = reason =>
    plainError(reason)
        .split(/\n+/)
        .map(line => line.replace(/^(invalid|no|the|a|an|queue|exchange|access|cannot|this|section|user|vhost|policy|not|timed|only|read|write|configure|with)(?= )/, word => word[0].toUpperCase() + word.slice(1)))
        .map(line => (/[.?!]$/.test(line) ? line : `${line}.`))
        .join("\n");
