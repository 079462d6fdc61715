// Kafka's open transactions, which hold up the readers of their partitions.
import {call, path} from "./api.js";
import {ask, button, counted} from "./actions.js";
import {count, duration, h} from "./dom.js";
import {kafkaList} from "./kafka_common.js";
import {paged} from "./paging.js";

const STREAMS_SHOWN = 5;

function partitions(transaction) {
    const links = transaction.streams.slice(0, STREAMS_SHOWN).map(name => h("a", {href: `#/queue/${path(transaction.vhost, name)}`}, name));
    const rest = transaction.partitions - links.length;
    return h("span", {}, links.map((link, at) => [at ? ", " : "", link]), rest > 0 && ` and ${count(rest)} more`);
}

/** The serial number keeps the button from aborting a later transaction of the same producer. */
function abortButton(transaction, context) {
    if (!context.may.onSomeName("write", transaction.vhost)) return "";
    const place = `${path("kafka", "transactions", transaction.vhost, transaction.name)}?serial=${transaction.serial}`;
    async function abort() {
        const records = `Its records in ${counted(transaction.partitions, "partition")} are never delivered, and its producer has to be restarted.`;
        ask(`Abort the transaction of ${transaction.name}`, transaction.vhost, records);
        await call("DELETE", place);
        context.redraw();
    }
    return button("Abort", abort, true);
}

const columns = context => [
    {title: "Transactional ID", sort: "name", name: true, cell: t => t.name},
    {title: "Virtual host", sort: "vhost", cell: t => t.vhost},
    {title: "Age", sort: "age_ms", number: true, cell: t => duration(t.age_ms)},
    {title: "Timeout", sort: "timeout_ms", number: true, cell: t => duration(t.timeout_ms)},
    {title: "Partitions", wide: true, cell: partitions},
    {title: "Action", cell: t => abortButton(t, context)},
];

export function transactions(_, context) {
    const list = () => paged("kafka/transactions", columns(context), context);
    return kafkaList("transactions", "Open Kafka transactions", context, list);
}
