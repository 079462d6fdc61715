// A producer for test_kafka_transactions.py: `kafkajs_transactions.js ADDRESS`.
// It sends a line of its input to the topic "in". The next line ends that transaction: "abort", "commit", or "offsets",
// which also commits the offset 7 for the group "workers".
/* global require, process */
const readline = require("readline");
const {Kafka, logLevel} = require("kafkajs");

const kafka = new Kafka({brokers: [process.argv[2]], connectionTimeout: 30000, logLevel: logLevel.NOTHING});
const lines = readline.createInterface({input: process.stdin})[Symbol.asyncIterator]();

async function main() {
    const producer = kafka.producer({transactionalId: "billing", maxInFlightRequests: 1});
    await producer.connect();
    for await (const value of lines) {
        const transaction = await producer.transaction();
        await transaction.send({topic: "in", messages: [{value, partition: 0}]});
        console.log("sent");
        const ending = (await lines.next()).value;
        if (ending === "offsets")
            await transaction.sendOffsets({consumerGroupId: "workers", topics: [{topic: "in", partitions: [{partition: 0, offset: "7"}]}]});
        await (ending === "abort" ? transaction.abort() : transaction.commit());
        console.log("ended");
    }
    await producer.disconnect();
}

main();
