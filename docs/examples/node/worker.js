// Processes the messages of the queue "orders", and connects again after any failure.
const amqp = require("amqplib");
const {setTimeout: sleep} = require("node:timers/promises");

const url = process.env.AMQP_URL ?? "amqp://guest:guest@127.0.0.1:5672/%2F";

// A failover can deliver an order twice, so this function must be idempotent.
async function processOrder(order) {
    console.log("processed", order);
}

async function consume(connection, fail) {
    const channel = await connection.createChannel();
    channel.on("error", fail);
    channel.on("close", () => fail(new Error("the channel is closed")));
    await channel.assertQueue("orders", {durable: true});
    await channel.prefetch(20);
    await channel.consume("orders", message => {
        if (!message) return fail(new Error("the broker has cancelled the consumer"));
        processOrder(message.content.toString())
            .then(() => channel.ack(message))
            .catch(fail);
    });
}

async function main() {
    for (;;) {
        let connection;
        try {
            connection = await amqp.connect(`${url}?heartbeat=10`, {noDelay: true, timeout: 10000});
            await new Promise((_, fail) => {
                connection.on("error", fail);
                consume(connection, fail).catch(fail);
            });
        } catch (error) {
            console.error(`connecting again after: ${error.message}`);
        }
        connection?.close().catch(() => {});
        await sleep(1000);
    }
}

main();
