"""Clients that take without reading, or are gone without a word: what they cost, and that others do not notice."""

import concurrent.futures
import contextlib
import os
import signal
import socket
import subprocess
import sys
import time

import pytest

import kit
from amqp_codec import encode_message
from network_kit import CHANNEL_OPEN_OK, conversation, method
from queue_kit import fill
from resource_kit import resident_bytes

MESSAGES, SIZE = 3000, 64 << 10      # together far more than may be held for readers
READERS = 8
TAKEN_MAX = 64 << 20   # bytes from a client that does not read what comes back
EACH_MAX_MIB = 12      # memory for a client that does not read: port window, output and the socket's buffers
HELD_MAX_MIB = 10      # the same without what the allocator keeps


@contextlib.contextmanager
def stubborn(node, count, *words, buffer=16 << 10):
    """Clients that say these words when they have a channel, and read nothing ever after."""
    clients = []
    try:
        for _ in range(count):
            client = socket.socket()
            clients.append(client)
            client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, buffer)
            client.settimeout(20)
            client.connect((node.host, node.amqp_port))
            client.sendall(conversation())
            got = b""
            while CHANNEL_OPEN_OK not in got:
                part = client.recv(4096)
                assert part, f"closed after {got!r}"
                got += part
            client.sendall(b"".join(words))
        yield clients
    finally:
        for client in clients:
            client.close()


def settled(node, seconds=3.0):
    """Memory when it has stopped growing, or after so long."""
    end, last = time.monotonic() + 20, 0
    while time.monotonic() < end:
        now = resident_bytes(node)
        if now <= last + (1 << 20):
            return now
        last = now
        time.sleep(seconds / 3)
    return last


@pytest.mark.limit(240)
def test_consumers_that_never_read():
    """Consumers that never read, with acks or without, cost a bounded amount each; another one gets everything"""
    with kit.cluster(nodes=1, settings={"heartbeat": 0, "vm_memory_high_watermark.relative": 0}) as cluster:
        node = cluster.nodes[0]
        with kit.connected(node, heartbeat=0) as connection:
            for queue in ("theirs", "ours"):
                kit.declare(connection, queue)
            body = os.urandom(SIZE)
            kit.publish(connection, "theirs", [body] * MESSAGES, window=50, timeout=60)
            before = settled(node)
            consume = [method(1, "basic.consume", queue="theirs", consumer_tag=f"c{at}", no_ack=bool(at % 2)) for at in range(4)]
            with stubborn(node, READERS, *consume):
                kit.wait_for("each is there", lambda: kit.declare(connection, "theirs", passive=True).fields["consumer_count"]
                             >= READERS)
                kit.publish(connection, "ours", kit.numbered(500))
                assert len(kit.consume(connection, "ours", 500)) == 500, "messages of somebody who reads"
                print(f"{READERS} consumers that do not read: {(settled(node) - before) / READERS / (1 << 20):.1f} MiB each")
                # The allocator keeps the buffers of the first deliveries for up to ten seconds.
                kit.wait_for("their memory is within its bound",
                             lambda: (resident_bytes(node) - before) >> 20 < kit.mebibytes(READERS * HELD_MAX_MIB), timeout=60)
            kit.wait_for("what they held is back", lambda: kit.declare(connection, "theirs", passive=True).fields["consumer_count"]
                         == 0)


@pytest.mark.limit(240)
def test_publishers_that_never_read():
    """Publishers that never read their returns, confirms and answers are not read any more; another one goes on"""
    with kit.cluster(nodes=1, settings={"heartbeat": 0, "vm_memory_high_watermark.relative": 0}) as cluster:
        node = cluster.nodes[0]
        before = settled(node)
        unroutable = encode_message(1, "basic.publish", {"exchange": "", "routing_key": "nobody", "mandatory": True}, {},
                                    os.urandom(32 << 10), 131072)
        with stubborn(node, READERS, method(1, "confirm.select")) as clients, kit.connected(node, heartbeat=0) as connection:
            with concurrent.futures.ThreadPoolExecutor(READERS) as pool:
                pushed = list(pool.map(push, clients, [unroutable] * READERS))
            assert max(pushed) < TAKEN_MAX, f"{max(pushed) >> 20} MiB were taken from a client that reads nothing"
            fill(connection, "ours", kit.numbered(500))
            grown = settled(node) - before
            print(f"{READERS} publishers that do not read: {grown / READERS / (1 << 20):.1f} MiB each, "
                  f"{sum(pushed) / READERS / (1 << 20):.1f} MiB taken from each")
            assert grown >> 20 < kit.mebibytes(READERS * EACH_MAX_MIB), f"{grown >> 20} MiB for {READERS} clients"


def push(client, data):
    """Sends it again and again until nobody takes it any more; gives the bytes that were taken."""
    client.settimeout(2)
    sent = 0
    with contextlib.suppress(TimeoutError):
        while sent < TAKEN_MAX:
            sent += client.send(data[sent % len(data):])
    return sent


CONSUMER = """
import sys, time
sys.path[:0] = sys.argv[3:]
import amqp
connection = amqp.Connection(sys.argv[1], int(sys.argv[2]), heartbeat=1)
connection.open_channel(1)
connection.call(1, "basic.consume", queue="held")
print("ready", flush=True)
while True:
    connection.poll(0.2)
"""


def test_a_peer_that_is_gone_without_a_word():
    """Half-open: a client that stands still, its socket open, loses its connection by heartbeats; another gets what it held"""
    with kit.cluster(nodes=1) as cluster:
        node = cluster.nodes[0]
        with kit.connected(node) as connection:
            kit.declare(connection, "held")
            paths = [path for path in sys.path if path]
            client = subprocess.Popen([sys.executable, "-c", CONSUMER, node.host, str(node.amqp_port), *paths],
                                      stdout=subprocess.PIPE, text=True)
            try:
                assert client.stdout.readline() == "ready\n", "the client"
                kit.publish(connection, "held", kit.numbered(20))
                client.send_signal(signal.SIGSTOP)
                got = kit.consume(connection, "held", 20, timeout=60)
                assert sorted(kit.bodies_of(got)) == sorted(kit.numbered(20)), "messages"
                assert "missed heartbeats from client, timeout: 1s" in kit.read_log(node), "the log does not say why"
            finally:
                client.kill()
                client.wait()
