// A producer for test_kafka_transactions.py: `kafkajs_transactions.js ADDRESS`.
// It commits each line of its input to the topic "in", and waits for another line before the commit.
/* global require, process */
const readline = require("readline");
const {Kafka, logLevel} = require("kafkajs");

const kafka = new Kafka({brokers: [process.argv[2]], connectionTimeout: 30000, logLevel: logLevel.NOTHING});
const lines = readline.createInterface({input: process.stdin})[Symbol.asyncIterator]();

async function connect() {
    const producer = kafka.producer({transactionalId: "billing", maxInFlightRequests: 1});
    await producer.connect();
    return producer;
}

async function begin(producer, value) {
    const transaction = await producer.transaction();
    await transaction.send({topic: "in", messages: [{value, partition: 0}]});
    return transaction;
}

async function main() {
    let producer = await connect();
    for await (const value of lines) {
        const transaction = await begin(producer, value);
        console.log("sent");
        await lines.next();
        try {
            await transaction.commit();
        } catch (error) {
            if (error.type !== "CONCURRENT_TRANSACTIONS") throw error;
            console.error("The commit was refused, so a new producer repeats the transaction.");
            await producer.disconnect();
            producer = await connect();
            await (await begin(producer, value)).commit();
        }
        console.log("committed");
    }
    await producer.disconnect();
}

main();
