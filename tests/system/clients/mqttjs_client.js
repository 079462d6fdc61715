// MQTT.js with MQTT 5 over WebSocket. It takes the same arguments and does the same as paho_client.py.
/* global require, process */
const mqtt = require("mqtt");

const [port, name] = process.argv.slice(2), last = `${name}/2/last`, WINDOW = 20;
const sent = [], arrivals = new Map();
let unacknowledged = 0, sending = true, subscribed = false;

const client = mqtt.connect(`ws://127.0.0.1:${port}/ws`, {
    clientId: name, username: "guest", password: "guest", protocolVersion: 5, clean: false, properties: {sessionExpiryInterval: 600},
    reconnectPeriod: 50, reconnectOnConnackError: true, resubscribe: false,
});

function publish(topic, qos) {
    sent.push(topic);
    unacknowledged++;
    client.publish(topic, "x", {qos}, error => {
        if (error) throw error;
        unacknowledged--;
    });
}

function finish() {
    const lost = sent.filter(topic => !arrivals.has(topic));
    const duplicated = sent.filter(topic => topic.includes("/2/") && arrivals.get(topic) > 1);
    process.stdout.write(`done ${JSON.stringify({lost, duplicated})}\n`, () => process.exit());
}

client.on("error", () => {}); // The client reconnects by itself.
client.on("connect", () => subscribed || client.subscribe(`${name}/#`, {qos: 2}, error => { subscribed = !error; }));
client.on("message", topic => {
    arrivals.set(topic, (arrivals.get(topic) ?? 0) + 1);
    if (topic === last) finish();
    else if (arrivals.size % 50 === 0) process.stdout.write("progress\n");
});
process.stdin.on("end", () => { sending = false; }).resume();

const timer = setInterval(() => {
    if (!subscribed || !client.connected) return;
    if (sending && unacknowledged < WINDOW) {
        const qos = 1 + sent.length % 2;
        publish(`${name}/${qos}/${sent.length}`, qos);
    } else if (!sending && !unacknowledged) {
        clearInterval(timer);
        publish(last, 2);
    }
}, 4);
