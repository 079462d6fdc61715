// Publishes each line of the standard input to the queue "orders", and repeats it until the broker confirms it.
const amqp = require("amqplib");
const readline = require("node:readline");
const {setTimeout: sleep} = require("node:timers/promises");

const url = process.env.AMQP_URL ?? "amqp://guest:guest@127.0.0.1:5672/%2F";
let connection, channel, wasReturned;

async function connect() {
    connection = await amqp.connect(`${url}?heartbeat=10`, {noDelay: true, timeout: 10000});
    connection.on("error", () => {}); // Without a listener, the process would exit. The next publish fails instead.
    channel = await connection.createConfirmChannel();
    channel.on("error", () => {});
    channel.on("return", () => (wasReturned = true));
    await channel.assertQueue("orders", {durable: true});
}

function close() {
    connection?.close().catch(() => {});
    connection = undefined;
}

async function publish(order) {
    for (;;) {
        try {
            if (!connection) await connect();
            wasReturned = false;
            channel.sendToQueue("orders", Buffer.from(order), {persistent: true, mandatory: true});
            await channel.waitForConfirms(); // This throws after a nack or a broken connection.
            if (wasReturned) throw new Error("the queue is missing");
            return;
        } catch (error) {
            console.error(`connecting again after: ${error.message}`);
            close();
            await sleep(1000);
        }
    }
}

async function main() {
    for await (const order of readline.createInterface({input: process.stdin, crlfDelay: Infinity})) {
        await publish(order);
        console.log("published", order);
    }
    close();
}

main();
