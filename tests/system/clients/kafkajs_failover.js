// A producer or a group member for test_kafka_failover.py: `kafkajs_failover.js produce|consume ADDRESS TOPIC`.
/* global require, process */
const readline = require("readline");
const {CompressionTypes, Kafka, Partitioners, logLevel} = require("kafkajs");

const [role, address, topic] = process.argv.slice(2);
const retry = {retries: Number.MAX_SAFE_INTEGER, initialRetryTime: 100, maxRetryTime: 1000};
const logCreator = () => entry => console.error(JSON.stringify(entry.log));
const kafka = new Kafka({brokers: [address], connectionTimeout: 30000, retry, logLevel: logLevel.INFO, logCreator});

async function produce() {
    const producer = kafka.producer({idempotent: true, maxInFlightRequests: 1, retry, createPartitioner: Partitioners.DefaultPartitioner});
    await producer.connect();
    for await (const line of readline.createInterface({input: process.stdin})) {
        const [key, value] = line.split(":");
        const [stored] = await producer.send({topic, compression: CompressionTypes.GZIP, messages: [{key, value}]});
        console.log(`${stored.partition} ${stored.baseOffset} ${value}`);
    }
    await producer.disconnect();
}

async function consume() {
    const consumer = kafka.consumer({groupId: topic, heartbeatInterval: 500, sessionTimeout: 45000, maxWaitTimeInMs: 500, retry});
    process.on("SIGTERM", () => consumer.disconnect().then(() => process.exit(0)));
    let uncommitted = [];
    consumer.on(consumer.events.COMMIT_OFFSETS, ({payload}) => {
        for (const {partition, offset} of payload.topics.flatMap(one => one.partitions))
            uncommitted = uncommitted.filter(one => one.partition !== Number(partition) || Number(one.message.offset) >= Number(offset));
    });
    for (const event of [consumer.events.GROUP_JOIN, consumer.events.STOP])
        consumer.on(event, () => uncommitted.splice(0).forEach(one => console.log(`-1 -1 ${one.message.value}`)));
    const eachMessage = async ({partition, message}) => {
        uncommitted.push({partition, message});
        console.log(`${partition} ${message.offset} ${message.value}`);
    };
    await consumer.connect();
    await consumer.subscribe({topic, fromBeginning: true});
    await consumer.run({eachMessage});
}

({produce, consume})[role]();
