// The form that publishes one message.
import {call, path} from "./api.js";
import {form} from "./forms.js";
import {readArguments} from "./values.js";

const TEXT_PROPERTIES = ["content_type", "content_encoding", "correlation_id", "reply_to", "expiration", "message_id", "type", "user_id", "app_id", "cluster_id"];
const NUMBER_PROPERTIES = ["priority", "timestamp", "delivery_mode"];

/** Returns the API's name for a property, which specifications and client libraries spell content-type or contentType. */
function propertyName(typed) {
    const letters = name => name.toLowerCase().replace(/[-_]/g, "");
    const known = [...TEXT_PROPERTIES, ...NUMBER_PROPERTIES];
    const name = known.find(one => letters(one) === letters(typed));
    if (!name) throw new Error(`${typed} is not a message property. Write it under Headers, or use one of these: ${known.join(", ")}.`);
    return name;
}

function readProperties(text) {
    const properties = {};
    for (const [typed, value] of Object.entries(readArguments(text, one => TEXT_PROPERTIES.includes(propertyName(one))))) {
        const name = propertyName(typed);
        if (name in properties) throw new Error(`${name} is given twice. Delete one of the lines.`);
        properties[name] = value;
    }
    return properties;
}

/** Returns the form for the exchange `exchangeName`, with `key` as the suggested routing key. */
export function publishForm(vhost, exchangeName, key) {
    const fields = [
        {name: "key", label: "Routing key", value: key},
        {name: "persistent", label: "Persistent", type: "check", value: true},
        {name: "headers", label: "Headers", type: "lines", hint: "name=value"},
        {name: "properties", label: "Properties", type: "lines", hint: "content_type=text/plain"},
        {name: "payload", label: "Payload", type: "lines"},
    ];
    async function publish(values) {
        const properties = {delivery_mode: values.persistent ? 2 : 1, ...readProperties(values.properties), headers: readArguments(values.headers)};
        const message = {properties, routing_key: values.key, payload: values.payload, payload_encoding: "string"};
        const reply = await call("POST", path("exchanges", vhost, exchangeName || "amq.default", "publish"), message);
        if (reply.maybe_partial) throw new Error("Refused by at least one queue, which is full or paused. The other queues may have the message.");
        if (reply.refused) throw new Error("Refused: the queue is full, or its publishes are paused. The message was not stored.");
        if (!reply.routed) throw new Error("Message published, but not routed to any queue.");
        return "Message published.";
    }
    return form("Publish message", fields, "Publish message", publish);
}
