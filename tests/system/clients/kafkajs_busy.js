// Producers for test_kafka_transactions.py that commit without a pause: `kafkajs_busy.js ADDRESSES PARTITIONS`.
// For each line of input, it prints "committed" once each producer has committed again. At the end of the input, it prints
// their numbers of commits. At the first error, it prints that and exits.
/* global require, process */
const readline = require("readline");
const {Kafka, logLevel} = require("kafkajs");

const PRODUCERS = 6;
const kafka = new Kafka({brokers: process.argv[2].split(","), connectionTimeout: 30000, logLevel: logLevel.NOTHING});
const partitions = [...Array(Number(process.argv[3])).keys()];
const counts = Array(PRODUCERS).fill(0);
let reportAfter = null;
let isRunning = true;

async function run(id) {
    const producer = kafka.producer({transactionalId: `billing${id}`, maxInFlightRequests: 1});
    await producer.connect();
    while (isRunning) {
        const transaction = await producer.transaction();
        await transaction.send({topic: "in", messages: partitions.map(partition => ({value: `${id}:${counts[id]}`, partition}))});
        const topics = [{topic: "in", partitions: [{partition: 0, offset: String(counts[id])}]}];
        if (id % 2) await transaction.sendOffsets({consumerGroupId: `workers${id}`, topics});
        await transaction.commit();
        counts[id]++;
        if (reportAfter?.every((count, at) => counts[at] > count)) {
            reportAfter = null;
            console.log("committed");
        }
    }
    await producer.disconnect();
}

readline
    .createInterface({input: process.stdin})
    .on("line", () => (reportAfter = [...counts]))
    .on("close", () => (isRunning = false));
Promise.all(counts.map((_, id) => run(id))).then(
    () => console.log(JSON.stringify(counts)),
    error => {
        console.log(error.stack);
        process.exit(1);
    },
);
