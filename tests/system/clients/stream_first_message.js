// stream_first_message.js PORT STREAM: prints the body and the annotations of a stream's first message as JSON.
/* global require, process */
const rabbit = require("rabbitmq-stream-js-client");

async function main([port, stream]) {
    const client = await rabbit.connect({ hostname: "127.0.0.1", port: Number(port), username: "guest", password: "guest", vhost: "/" });
    await client.declareConsumer({ stream, offset: rabbit.Offset.first() }, (message) => {
        console.log(JSON.stringify({ body: message.content.toString(), annotations: message.messageAnnotations }));
        process.exit(0);
    });
}

main(process.argv.slice(2));
