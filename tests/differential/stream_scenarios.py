"""What is said over the stream protocol to both brokers. A scenario asserts nothing: its transcripts are compared."""

import gzip
import random
import struct
import time
import urllib.parse
from collections.abc import Callable

import amqp
from amqp10_values import decode
from amqp_codec import FRAME_METHOD, encode_frame, encode_method
from stream_wire import (CLOSE, CONSUMER_UPDATE, CREATE, CREDIT, DELETE, DELETE_PUBLISHER, DELETE_SUPER, DELIVER, ERROR, FIRST,
                         HEARTBEAT, LAST, METADATA, METADATA_UPDATE, NEXT, OPEN, PARTITIONS, PEER_PROPERTIES, PUBLISH, QUERY_OFFSET,
                         RESPONSE, ROUTE, SASL_AUTHENTICATE, SEQUENCE, STATS, STORE_OFFSET, SUBSCRIBE, TIMEOUT_S, UNSUBSCRIBE, VERSIONS,
                         Broker, Connection, Fields, listed, pairs, sized, text, texts)

Scenario = Callable[[Broker], None]
# Scenarios by name, each with the oldest RabbitMQ that it is compared with.
SCENARIOS: dict[str, tuple[Scenario, tuple[int, int]]] = {}
DEBIAN, CURRENT = (3, 10), (4, 2)
SINGLE_ACTIVE = {"single-active-consumer": "true", "name": "group"}


def scenario(since: tuple[int, int] = DEBIAN) -> Callable[[Scenario], Scenario]:
    def register(function: Scenario) -> Scenario:
        SCENARIOS[function.__name__] = function, since
        return function
    return register


def at(offset: int) -> bytes:
    return struct.pack(">HQ", 4, offset)


def filled(b: Broker, count: int) -> Connection:
    """Returns a connection whose publisher 0 has published so many chunks to the scenario's stream."""
    c = b.opened()
    c.create(b.name)
    c.declare(0, b.name)
    for number in range(count):
        c.publish(0, number, sized(b"message %d" % number))
    return c


def add_user(b: Broker, configure: str = ".*", write: str = ".*", read: str = ".*") -> None:
    b.api("PUT", f"users/{b.name}", {"password": "guest", "tags": ""})
    b.api("PUT", f"permissions/%2F/{b.name}", {"configure": configure, "write": write, "read": read})


def channel(b: Broker) -> amqp.Connection:
    connection = amqp.Connection("127.0.0.1", b.amqp_port)
    connection.open_channel(1)
    return connection


# --- How connections end ---

@scenario()
def closed_by_client(b: Broker) -> None:
    c = b.opened()
    c.ask(CLOSE, b"\0\1" + text("done"))
    c.until_closed()


@scenario()
def closed_by_operator(b: Broker) -> None:
    c = filled(b, 1)
    limit, names = time.monotonic() + 2 * TIMEOUT_S, []
    while not names and time.monotonic() < limit:
        names = [one["name"] for one in b.api("GET", "connections")
                 if one.get("client_properties", {}).get("connection_name") == b.name]
        time.sleep(0.2)
    b.api("DELETE", "stream/connections/%2F/" + urllib.parse.quote(names[0]))
    c.until_closed()


@scenario()
def missed_heartbeats(b: Broker) -> None:
    b.opened(heartbeat=1).until_closed()


@scenario()
def unknown_command(b: Broker) -> None:
    c = b.opened()
    c.request(99)
    c.send(CLOSE | RESPONSE, c.until(CLOSE)[:4] + b"\0\1")
    c.until_closed()


@scenario()
def trailing_bytes(b: Broker) -> None:
    c = b.opened()
    c.request(DELETE, text(b.name) + b"\0")
    c.send(CLOSE | RESPONSE, c.until(CLOSE)[:4] + b"\0\1")
    c.until_closed()


@scenario()
def command_before_login(b: Broker) -> None:
    c = b.connect()
    c.greet()
    c.request(CREATE, text(b.name) + pairs({}))
    c.until_closed()


@scenario()
def wrong_password(b: Broker) -> None:
    c = b.connect()
    c.greet()
    c.log_in(password="wrong")
    c.until_closed()


@scenario()
def unknown_mechanism(b: Broker) -> None:
    c = b.connect()
    c.greet()
    c.log_in(mechanism="NONE")
    c.until_closed()


@scenario()
def malformed_login(b: Broker) -> None:
    c = b.connect()
    c.greet()
    c.ask(SASL_AUTHENTICATE, text("PLAIN") + sized(b"no separators"))
    c.until_closed()


@scenario()
def unknown_vhost(b: Broker) -> None:
    c = b.connect()
    c.greet()
    c.log_in()
    c.tune()
    c.ask(OPEN, text("nowhere"))
    c.until_closed()


@scenario(CURRENT)
def new_secret_of_another_user(b: Broker) -> None:
    add_user(b)
    c = b.opened()
    c.log_in()
    c.log_in(b.name)
    c.until_closed()


@scenario(CURRENT)
def new_secret_by_another_mechanism(b: Broker) -> None:
    c = b.opened()
    c.log_in(mechanism="AMQPLAIN")
    c.until_closed()


# --- Frames that clients get slightly wrong ---

@scenario()
def wrong_counts(b: Broker) -> None:
    c = b.connect()
    c.ask(PEER_PROPERTIES, pairs({"a": "1", "b": "2"}, count=1))
    c = b.opened()
    c.send(HEARTBEAT)
    c.ask(CREATE, text(b.name) + pairs({"max-age": "1h"}, count=0))
    c.ask(CREATE, text(b.name) + listed([text("max-age") + text("2h"), text("max-age") + text("1h")], count=7))
    c.ask(METADATA, texts([b.name, "missing"], count=1))
    c.ask(SUBSCRIBE, b"\1" + text(b.name) + FIRST + b"\0\1")
    c.ask(SUBSCRIBE, b"\2" + text(b.name) + FIRST + b"\0\1" + pairs({"a": "b"}, count=0))
    c.ask(SUBSCRIBE, b"\3" + text(b.name) + FIRST + b"\0\1" + pairs({"a": "b" * 40000}))


@scenario(CURRENT)
def padded_consumer_update(b: Broker) -> None:
    filled(b, 2)
    for number, (code, offset, chunks) in enumerate([(1, FIRST, 2), (1, LAST, 1), (1, NEXT, 0), (1, b"\0\0", 2), (15, at(1), 1)]):
        c = b.opened()
        c.subscribe(0, b.name, properties={**SINGLE_ACTIVE, "name": f"group {number}"})
        c.send(CONSUMER_UPDATE | RESPONSE, c.until(CONSUMER_UPDATE)[:4] + struct.pack(">H", code) + offset.ljust(10, b"\0"))
        c.chunks(chunks)


# --- Chunks ---

@scenario()
def credit(b: Broker) -> None:
    writer, c = filled(b, 2), b.opened()
    plain = sized(b"x" * 100) * 10
    packed = gzip.compress(plain, mtime=0)
    for number in range(2, 6):
        writer.publish(0, number, struct.pack(">BHI", 0x90, 10, len(plain)) + sized(packed))
    c.subscribe(0, b.name, credit=1)
    c.chunks(1)
    for amount in (1, 3, 5):
        c.send(CREDIT, struct.pack(">BH", 0, amount))
        c.chunks(1)
    c.send(CREDIT, b"\7\0\1")
    c.until(CREDIT | RESPONSE)


@scenario()
def offsets_and_timestamps(b: Broker) -> None:
    filled(b, 3)
    c = b.opened()
    c.subscribe(0, b.name)
    times = [int.from_bytes(frame[9:17], "big") for frame in c.chunks(3)]
    c.note(f"{len(set(times))} different timestamps")
    for number, (offset, chunks) in enumerate([(LAST, 1), (NEXT, 0), (at(1), 2), (at(99), 0), (struct.pack(">Hq", 5, times[1]), 2),
                                               (struct.pack(">Hq", 5, times[2] + 60000), 0)], 1):
        c.subscribe(number, b.name, offset)
        c.chunks(chunks)


@scenario()
def small_frames(b: Broker) -> None:
    writer, c = filled(b, 0), b.opened(frame_max=8192)
    for number in range(5):
        writer.publish(0, number, sized(b"x" * 5000))
    c.subscribe(0, b.name)
    c.chunks(5)


@scenario(CURRENT)
def committed_chunk_id(b: Broker) -> None:
    writer, c = filled(b, 0), b.opened()
    c.ask(VERSIONS, listed([struct.pack(">HHH", DELIVER, 1, 2)]))
    c.ask(STATS, text(b.name))
    writer.publish(0, 1, sized(b"one"))
    writer.publish(0, 2, struct.pack(">BHI", 0x80, 3, 15) + sized(sized(b"x") * 3))
    c.subscribe(0, b.name)
    c.chunks(2)
    c.ask(STATS, text(b.name))


@scenario(CURRENT)
def filters(b: Broker) -> None:
    writer, c = filled(b, 1), b.opened()
    values = [f"value {number}" for number in range(20)] + ["long" * 100]
    for number, value in enumerate([*values, "", "unwanted"], 1):
        writer.publish(0, number, sized(b"x"), value)
    c.subscribe(0, b.name, properties={f"filter.{number}": value for number, value in enumerate(values)})
    c.chunks(len(values))
    c.subscribe(1, b.name, properties={"filter.0": values[0], "match-unfiltered": "true"})
    c.chunks(3)


# --- Streams, publishers and groups ---

@scenario()
def publisher_references(b: Broker) -> None:
    c = filled(b, 0)
    c.declare(1, b.name, "me")
    for publishing_id in (5, 5, 3, 6):
        c.publish(1, publishing_id, sized(b"%d" % publishing_id))
    c.ask(SEQUENCE, text("me") + text(b.name))
    c.subscribe(0, b.name)
    c.chunks(2)
    c.send(PUBLISH, b"\7" + listed([struct.pack(">Q", number) + sized(b"x") for number in range(3)]))
    c.until(ERROR)


@scenario()
def deletion(b: Broker) -> None:
    own, publisher, reader = filled(b, 0), b.opened(), b.opened()
    own.subscribe(0, b.name)
    publisher.declare(0, b.name)
    reader.subscribe(0, b.name)
    own.ask(DELETE, text(b.name))
    for c in (own, publisher, reader):
        c.until(METADATA_UPDATE)
    publisher.send(PUBLISH, b"\0" + listed([struct.pack(">Q", 1) + sized(b"x")]))
    publisher.until(ERROR)


@scenario()
def creation_again(b: Broker) -> None:
    c = b.opened()
    for arguments in ({"max-age": "7D"}, {"max-age": "7D"}, {"max-age": "1D"}, {}, {"max-age": "7D", "unknown": "1"},
                      {"max-age": "7D", "max-length-bytes": "1000"}, {"max-age": "7D", "stream-max-segment-size-bytes": "100000"},
                      {"max-age": "7D", "stream-filter-size-bytes": "32"}):
        c.note(str(arguments))
        c.create(b.name, arguments)


@scenario(CURRENT)
def permissions(b: Broker) -> None:
    filled(b, 0)
    add_user(b, "^$", "^$", "^$")
    c = b.opened(b.name)
    c.create(b.name)
    c.declare(0, b.name)
    c.subscribe(0, b.name)
    c.create_super(b.name + "-super", [b.name + "-0"])
    for key in (SEQUENCE, QUERY_OFFSET):
        c.ask(key, text("me") + text(b.name))
    for key in (STATS, DELETE):
        c.ask(key, text(b.name))


@scenario(CURRENT)
def super_streams(b: Broker) -> None:
    c, connection, partitions = b.opened(), channel(b), [f"{b.name}-z", f"{b.name}-a"]
    for wrong in ([partitions[0]] * 2, ["amq.partition"], [""]):
        c.create_super(b.name, wrong)
    c.create_super(b.name, partitions, ["one key"])
    c.create_super("amq.super", partitions)
    c.create_super(b.name, partitions)
    c.create_super(b.name, partitions)
    connection.call(1, "queue.declare", queue=f"{b.name}-audit", durable=True)
    connection.call(1, "queue.bind", queue=f"{b.name}-audit", exchange=b.name, routing_key="0")
    c.create(f"{b.name}-0")
    connection.call(1, "queue.bind", queue=f"{b.name}-0", exchange=b.name, routing_key="unordered")
    c.ask(PARTITIONS, text(b.name))
    for key in ("0", "1", "none"):
        c.ask(ROUTE, text(key) + text(b.name))
    c.declare(0, partitions[0])
    c.ask(DELETE_SUPER, text(b.name))
    c.until(METADATA_UPDATE)
    c.ask(PARTITIONS, text(b.name))
    c.ask(DELETE_SUPER, text(b.name))
    connection.call(1, "queue.declare", queue=f"{b.name}-audit", passive=True)


@scenario(CURRENT)
def single_active_consumers(b: Broker) -> None:
    first, second = b.opened(), b.opened()
    first.create_super(b.name, [f"{b.name}-0", f"{b.name}-1"])
    properties = {**SINGLE_ACTIVE, "super-stream": b.name}

    def answer(c: Connection) -> None:
        c.send(CONSUMER_UPDATE | RESPONSE, c.until(CONSUMER_UPDATE)[:4] + b"\0\1" + NEXT)
        c.quiet()

    first.subscribe(0, f"{b.name}-1", properties={"single-active-consumer": "true"})
    first.subscribe(0, f"{b.name}-1", properties=properties)
    answer(first)
    second.subscribe(0, f"{b.name}-1", properties=properties)
    answer(first)
    answer(second)
    first.send(CREDIT, b"\0\0\1")
    first.until(CREDIT | RESPONSE)
    second.ask(UNSUBSCRIBE, b"\0")
    answer(first)


@scenario(CURRENT)
def header_types(b: Broker) -> None:
    """The field types with which an AMQP 0-9-1 reader receives application properties and an annotation."""
    values = [b"\xa0\5hello", b"\xa0\2\xff\0", b"\xa1\1s", b"\x41", b"\x54\7", b"\x55\7", b"\x52\7", b"\x50\7"]
    names = [b"key%d" % number for number in range(len(values))]
    table = b"".join(b"\xa1\4" + name + value for name, value in zip(names, values))
    c, connection = filled(b, 0), channel(b)
    c.publish(0, 1, sized(b"\0\x53\x72\xc1\x0c\2\xa3\5x-bin\xa0\2hi" +
                          b"\0\x53\x74\xc1" + bytes([len(table) + 1, 2 * len(values)]) + table + b"\0\x53\x75\xa0\4body"))
    connection.call(1, "basic.qos", prefetch_count=1)
    raw = connection._socket    # The client's decoder would hide the types.
    raw.settimeout(TIMEOUT_S)
    raw.sendall(encode_frame(FRAME_METHOD, 1, encode_method("basic.consume", {"queue": b.name, "arguments": {"x-stream-offset": 0}})))
    received = b""
    while b"body" not in received:
        received += raw.recv(4096) or b"body"
    for name in [*names, b"x-bin"]:
        c.note(f"{name!r} has type {received.partition(name)[2][:1]!r}")


@scenario(CURRENT)
def dead_letter_history(b: Broker) -> None:
    c, connection = filled(b, 0), channel(b)
    source = f"{b.name}-source"
    connection.call(1, "queue.declare", queue=source, durable=True,
                    arguments={"x-dead-letter-exchange": "", "x-dead-letter-routing-key": b.name})
    connection.publish(1, "", source, b"late", expiration="10")
    connection.flush()
    c.ignored.add(DELIVER)  # The brokers encode messages differently.
    c.subscribe(0, b.name)
    c.note(repr(decode(Fields(c.until(DELIVER).partition(b"x-opt-deaths")[2]))))


def random_requests(seed: int) -> Scenario:
    """Requests about a few streams, ids and references, many of which are refused."""
    def play(b: Broker) -> None:
        rng, c, tracking = random.Random(seed), b.opened(), b.opened()
        tracking.ignored.add(METADATA_UPDATE)   # See differences.md.
        for _ in range(60):
            stream = rng.choice([f"{b.name}-a"] * 4 + [f"{b.name}-b"])
            number, reference = rng.randrange(2), rng.choice(["", "me", "me", "r" * 255, "r" * 256])
            rng.choice([
                lambda: c.create(stream),
                lambda: c.create(stream),
                lambda: c.create(rng.choice(["", "amq.stream"])),
                lambda: c.create(f"{b.name}-c", rng.choice([{"initial-cluster-size": "0"}, {"queue-leader-locator": "far"},
                                                            {"stream-filter-size-bytes": "15"}])),
                lambda: c.ask(DELETE, text(stream)),
                lambda: c.declare(number, stream, reference),
                lambda: c.ask(DELETE_PUBLISHER, bytes([number])),
                lambda: c.ask(SEQUENCE, text(reference) + text(stream)),
                lambda: c.subscribe(number, stream, NEXT, 0, rng.choice([{}, {"name": reference}])),
                lambda: c.ask(UNSUBSCRIBE, bytes([number])),
                lambda: tracking.send(STORE_OFFSET, text(reference) + text(stream) + struct.pack(">Q", rng.randrange(9))),
                lambda: tracking.ask(QUERY_OFFSET, text(reference) + text(stream)),
                lambda: c.ask(METADATA, texts([stream, "missing"])),
                lambda: c.ask(PARTITIONS, text(stream)),
                lambda: c.ask(ROUTE, text("key") + text(stream)),
            ])()
            time.sleep(0.03)    # Neither broker confirms StoreOffset.
    return play
