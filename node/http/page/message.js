// A message that was got from a queue.
import {bytes, count, facts, h, plain} from "./dom.js";

export function messageView(m) {
    return h(
        "div",
        {className: "said"},
        facts({
            Exchange: m.exchange || "(AMQP default)",
            "Routing key": m.routing_key,
            Redelivered: m.redelivered ? "yes" : "no",
            Properties: plain(m.properties),
            Offset: m.properties.headers?.["x-stream-offset"],
            "Messages remaining": m.properties.headers?.["x-stream-offset"] === undefined && count(m.message_count),
        }),
        h("div", {className: "quiet"}, `Payload: ${bytes(m.payload_bytes)}, encoding: ${m.payload_encoding}`),
        h("pre", {}, m.payload),
    );
}
