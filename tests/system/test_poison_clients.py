"""Clients of MQTT, STOMP, AMQP 1.0, the stream protocol and HTTP send extreme names and values to real nodes, all at once."""

import asyncio
import collections
import contextlib

import pytest

import kit
import mqtt_kit
from http_api import Api
from poison_clients import BODY, EXCHANGES, PROTOCOLS, Values
from stomp_kit import stomp_cluster
from test_poison_values import publish, take
from test_stream_protocol import settings

REPLY_WAIT_S = 0.5  # Many frames have no reply.
DEAD_LETTERS = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "plain"}
QUEUES = {"bystander": {}, "plain": {"x-message-group": "group"}, "stream": {"x-queue-type": "stream"},
          "retried": {"x-delayed-retry-type": "all", "x-delayed-retry-min": 200, "x-delivery-limit": 2, **DEAD_LETTERS},
          "sorted": {"x-max-priority": 255, "x-message-deduplication": True, "x-single-active-consumer": True},
          "short": {"x-max-length": 2, "x-dead-letter-exchange": "history"}}
DEFINITIONS = {
    "queues": [{"name": name, "durable": True, "arguments": arguments} for name, arguments in QUEUES.items()],
    "exchanges": [{"name": "history", "type": "x-recent-history"}, {"name": "hashed", "type": "x-consistent-hash"},
                  {"name": "delayed", "type": "x-delayed-message", "arguments": {"x-delayed-type": "fanout"}}],
    "bindings": [{"source": exchange, "destination": queue, "destination_type": "queue", "routing_key": "#" if "." in exchange else "1"}
                 for exchange in EXCHANGES for queue in ("stream", "retried")],
    "policies": [{"name": "p", "pattern": "plain|retried|short", "definition": {"replay-age": "1h", "trace-key": "routing_key"}}]}


async def converse(port, frames, all_connected):
    """Returns whether the client has received a message."""
    reader, writer = await asyncio.open_connection("127.0.0.1", port)
    has_message = False
    await all_connected.wait()
    with contextlib.closing(writer), contextlib.suppress(ConnectionError):
        for frame in frames:
            writer.write(frame)
            with contextlib.suppress(TimeoutError):
                has_message |= BODY in await asyncio.wait_for(reader.read(1 << 20), REPLY_WAIT_S)
            if reader.at_eof():
                break
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(kit.seconds(3)):
                while data := await reader.read(1 << 20):
                    has_message |= BODY in data
    return has_message


async def run_clients(ports, seeds):
    """Runs a client of each protocol for each seed. Returns the protocols of those that have received a message."""
    clients = [(name, ports[seed % len(ports)][name], list(draw(Values(seed)))) for seed in seeds for name, draw in PROTOCOLS.items()]
    all_connected = asyncio.Barrier(len(clients))
    results = await asyncio.gather(*(converse(port, frames, all_connected) for _, port, frames in clients))
    return [client[0] for client, has_message in zip(clients, results) if has_message]


def check_survival(nodes, clients, rounds):
    stream_base, stream_listeners = settings()
    with stomp_cluster(nodes, {**mqtt_kit.listeners(), **stream_listeners}) as cluster:
        mqtt_kit.add_addresses(cluster)
        ports = [{"mqtt": node.mqtt[1], "stomp": node.stomp[1], "amqp10": node.amqp_port, "stream": stream_base + node.number,
                  "http": node.http_port} for node in cluster.nodes]
        api, served, count = Api(cluster.nodes[0]), collections.Counter(), clients // len(PROTOCOLS)
        api.post("/definitions/%2F", DEFINITIONS, expect=204)
        publish(api, "bystander", "kept")
        # The clients do not wait long for replies, so a slow machine can need more rounds until each protocol has had a message.
        for first in range(0, (rounds + 3) * count, count):
            if first >= rounds * count and set(served) == set(PROTOCOLS):
                break
            served.update(asyncio.run(run_clients(ports, range(first, first + count))))
            print(f"clients that have received messages: {dict(served)}")
        for stop in kit.kill, kit.terminate:    # The first start replays the log, and the second reads a checkpoint.
            stop(*cluster.nodes)
            kit.start(cluster, *cluster.nodes)
        assert take(api, "bystander")[0]["payload"] == "kept"
        assert set(served) == set(PROTOCOLS)


def test_one_node():
    check_survival(nodes=1, clients=400, rounds=1)


@pytest.mark.long
@pytest.mark.limit(600)
@pytest.mark.heavy
def test_a_thousand_clients():
    check_survival(nodes=3, clients=1000, rounds=4)
