"""Draws what a client sends on one connection: well-formed frames with names and values at and beyond their bounds.

All protocols use the same queues and exchanges, so that each has to deliver what the others have stored."""

import base64
import json
import random
import struct
import urllib.parse

import amqp10_codec as amqp10
import mqtt_codec as mqtt
import stream_client as stream
from amqp10_codec import Described, Encoded, symbol

BODY = b"drawn body"
QUEUES = ("plain", "retried", "sorted", "short", "stream", "stream")
EXCHANGES = ("amq.topic", "amq.fanout", "delayed", "history", "hashed")
FILLERS = (b"x", b"x", b"x", b"9", "é".encode(), b"%s%n", b"#.", b".", b"/", b"+/", b"%2F", b" ", b"(", b"\xff", b"\0")
SIZES = (0, 1, 64, 100, 230, 254, 255, 255, 256, 257, 1024, 4096, 32767, 65535)
HEADERS = ("x-delay x-producer-id x-producer-sequence x-deduplication-header x-cache-ttl x-stream-filter-value x-half-message "
           "x-half-commit x-half-wait x-half-check-queue x-half-check-after x-half-checks x-half-dead-letter-exchange x-death x-opt-deaths "
           "x-cc CC BCC group x-delivery-count x-reply-to-topic x-correlation-id x-message-id x-routing-key x-exchange x-basic-type "
           "x-creation-time x-opt-delivery-time x-first-death-queue").split()
ARGUMENTS = ("x-expires x-message-ttl x-dead-letter-exchange x-dead-letter-routing-key x-max-length x-max-length-bytes x-max-priority "
             "x-max-age x-stream-max-segment-size-bytes x-message-group x-subscription-topic alternate-exchange").split()


class Values(random.Random):
    """Most values are ordinary, because the first refusal usually ends the connection."""

    def __init__(self, seed):
        super().__init__(seed)
        self.extreme_share = self.pick(0.02, 0.1, 0.3)

    def pick(self, *choices):
        return self.choice(choices)

    def is_extreme(self):
        return self.random() < self.extreme_share

    def data(self, *ordinary):
        if ordinary and not self.is_extreme():
            return self.choice(ordinary).encode()
        size = self.choice(SIZES)
        return (self.choice(FILLERS) * size)[:size]

    def text(self, *ordinary):
        return self.data(*ordinary).decode(errors="ignore")

    def number(self, bits, *ordinary):
        if ordinary and not self.is_extreme():
            return self.choice(ordinary)
        return (2 ** self.pick(0, 0, 8, 16, 31, 32, 56, bits - 1, bits) - self.pick(0, 1, 1, 2)) % 2 ** bits

    def word(self):
        return self.pick(self.data(*QUEUES), self.data(), b"%d" % self.number(64), b"1", b"200")

    def some(self, members, most=3):
        return dict(self.sample(list(members.items()), self.randint(0, min(most, len(members)))))

    def table(self, keys, draw):
        return {self.text(*keys): draw() for _ in range(self.randrange(4))}


def mqtt_message(v, **more):
    properties = {"message_expiry": v.number(32), "content_type": v.data("a"), "response_topic": v.data("a"), "correlation_data": v.data(),
                  "user_properties": list(v.table(HEADERS, v.word).items()), **more}
    return mqtt.Packet(mqtt.PUBLISH, v.number(16, 1, 2, 3), topic=v.data("a", "a/b", "a.b//c"), payload=v.pick(BODY, BODY, b""),
                       qos=v.randrange(3), retain=v.pick(False, False, True), properties=v.some(properties))


def mqtt_frames(v):
    version = v.pick(mqtt.V31, mqtt.V311, mqtt.V5, mqtt.V5, mqtt.V5)
    limits = {"session_expiry": v.number(32, 1), "receive_maximum": v.number(16, 1), "maximum_packet_size": v.number(32, 100),
              "topic_alias_maximum": v.number(16)}
    yield mqtt.connect(version, v.data(f"c{v.randrange(30)}"), "guest", "guest", v.pick(True, False), v.number(16, 0),
                       v.pick(None, mqtt_message(v, will_delay=v.number(32, 1))), v.some(limits))
    for _ in range(3):
        packet_id = struct.pack(">H", v.number(16, 1, 2, 3))
        topics = mqtt.string(v.pick(v.data("a/#", "+/b"), v.data("#"), b"$share/%s/%s" % (v.data("g"), v.data("a/#")))[:65535])
        identifier = mqtt.encode_properties(version, v.some({"subscription_ids": [v.number(28, 1)]}))
        yield mqtt.packet(mqtt.SUBSCRIBE, packet_id + identifier + topics + bytes([v.randrange(3)]))
        yield mqtt.publish(version, mqtt_message(v, topic_alias=v.number(16, 1)))
        yield mqtt.packet(v.pick(mqtt.PUBACK, mqtt.PUBREC, mqtt.PUBREL, mqtt.PUBCOMP), packet_id)
    yield mqtt.packet(mqtt.UNSUBSCRIBE, packet_id + mqtt.encode_properties(version, {}) + topics)
    yield mqtt.packet(mqtt.DISCONNECT, v.pick(b"\0", b"\4") + mqtt.encode_properties(version, {"session_expiry": v.number(32, 0)}))


def stomp_frames(v):
    def frame(command, headers, body=b""):
        return command + b"\n" + b"".join(b"%s:%s\n" % (key.encode(), value) for key, value in headers.items()) + b"\n" + body + b"\0"

    def destination():
        return v.pick(b"/amq/queue/" + v.data(*QUEUES), b"/queue/" + v.data("a", "plain"), b"/topic/" + v.data("a"),
                      b"/exchange/%s/%s" % (v.data(*EXCHANGES), v.data("1")))

    options = "x-queue-name prefetch-count x-priority x-stream-offset x-stream-filter x-stream-reference x-consumer-timeout".split()
    properties = "expiration priority timestamp correlation-id amqp-message-id type content-type".split()
    transaction = {"transaction": v.data("t")}
    yield frame(b"CONNECT", {"accept-version": v.pick(b"1.0", b"1.1", b"1.2"), "login": b"guest", "passcode": b"guest",
                             "heart-beat": b"%d,%d" % (v.number(64, 0), v.number(64, 0))}) + frame(b"BEGIN", transaction)
    for name in "abc":
        subscription = {"id": v.data(name), "receipt": v.data("r"), **v.some({"durable": b"true", v.choice(options + ARGUMENTS): v.word()})}
        yield frame(b"SUBSCRIBE", {"destination": destination(), "ack": v.pick(b"auto", b"client"), **subscription})
        yield frame(b"SEND", {"destination": destination(), "receipt": v.data("r"), **v.table(HEADERS + properties, v.word),
                              **v.some({**transaction, "reply-to": b"/temp-queue/" + v.data("a")}, 1)}, BODY)
    yield frame(b"COMMIT", transaction) + frame(b"UNSUBSCRIBE", subscription)
    yield frame(v.pick(b"ACK", b"NACK"), {"id": v.data(), "message-id": v.data()}) + frame(b"DISCONNECT", {})


def amqp10_text(data, code=0xb1):
    return Encoded(struct.pack(">BI", code, len(data)) + data)


def amqp10_value(v):
    nested = v.text(*QUEUES)
    for _ in range(v.pick(1, 1, 2, 14, 29, 30, 31, 32)):
        nested = v.pick([nested], {"k": nested})
    wide = Encoded(struct.pack(">BQ", v.randint(0x80, 0x84), v.number(64)))
    return v.pick(amqp10_text(v.data(), v.pick(0xb0, 0xb1, 0xb3)), v.text(), v.text(*QUEUES), wide, wide, 200, None, True, nested)


def amqp10_fields(v, keys):
    return {amqp10_text(key.encode(), 0xb3): value for key, value in v.table(keys, lambda: amqp10_value(v)).items()}


def amqp10_message(v):
    time = Encoded(struct.pack(">BQ", 0x83, v.number(64)))
    properties = [v.text(), None, "/queues/" + v.text(*QUEUES), v.text("a"), v.text("/queues/plain"), v.data(),
                  amqp10_text(v.data("a"), 0xb3), amqp10_text(v.data("a"), 0xb3), time, time, v.text(), v.number(32), v.text()]
    sections = v.some({amqp10.HEADER: [True, amqp10.ubyte(v.number(8)), v.number(32, None), None, v.number(32)],
                       amqp10.MESSAGE_ANNOTATIONS: amqp10_fields(v, HEADERS),
                       amqp10.PROPERTIES: [v.pick(value, None) for value in properties],
                       amqp10.APPLICATION_PROPERTIES: v.table(HEADERS, lambda: amqp10_value(v))})
    body = v.pick((amqp10.DATA, BODY), (amqp10.DATA, BODY), (0x77, amqp10_value(v)))
    return b"".join(amqp10.encode(Described(*section)) for section in [*sorted(sections.items()), body])


def amqp10_request(v):
    queue, exchange, arguments = v.text("a", "b"), v.text("a", "b"), {"arguments": v.table(ARGUMENTS, lambda: amqp10_value(v))}
    binding = {"source": v.text(*EXCHANGES), "binding_key": v.text(), "destination_queue": v.text(*QUEUES), **arguments}
    method, path, body = v.pick((v.pick("PUT", "PUT", "GET", "DELETE"), f"/queues/{queue}", arguments), ("POST", "/bindings", binding),
                                (v.pick("PUT", "DELETE"), f"/exchanges/{exchange}", {"type": v.text("topic"), **arguments}))
    return amqp10.encode(Described(amqp10.PROPERTIES, [v.text("id"), None, path, method, "$me"])) + amqp10.encode(Described(0x77, body))


def amqp10_source(v):
    filters = {"amqp:sql-filter": v.pick("group LIKE '%s'", "group = %s", "%s") % v.text("1"), "rabbitmq:stream-filter": amqp10_value(v),
               "amqp:properties-filter": amqp10_fields(v, ["subject"])}
    filters = {**v.some(filters, 1), "rabbitmq:stream-offset-spec": v.pick("first", "first", amqp10_value(v))}
    return v.pick(["/queues/" + v.text(*QUEUES)], ["/queues/" + v.text(*QUEUES)],
                  ["/queues/stream", *[None] * 6, {symbol(name): Described(name, value) for name, value in filters.items()}],
                  [v.text("a"), v.pick(0, 2), symbol("never"), v.number(32), *[None] * 6, symbol("topic")])


def amqp10_frames(v):
    def attach(handle, source, target):
        properties = amqp10_fields(v, ["rabbitmq:priority", "rabbitmq:consumer-timeout"]) if v.is_extreme() else None
        return amqp10.frame(amqp10.ATTACH, [name, handle, not target, None, None, Described(amqp10.SOURCE, source),
                                            Described(amqp10.TARGET, target), None, None, v.number(32, 0), None, None, None, properties])

    name, manages = v.text("link"), v.pick(True, False, False)
    target = v.pick("/queues/" + v.text(*QUEUES), f"/exchanges/{v.text(*EXCHANGES)}/{v.text('a')}", "/exchange/amq.topic", None)
    yield amqp10.SASL_HEADER + amqp10.frame(amqp10.SASL_INIT, [symbol("PLAIN"), b"\0guest\0guest"])
    yield (amqp10.AMQP_HEADER + amqp10.frame(amqp10.OPEN, [v.text("c"), None, v.number(32, 512, 65536, 65536), None, v.number(32, 0)]) +
           amqp10.frame(amqp10.BEGIN, [None, 0, v.number(32, 1000), v.number(32)]))
    yield attach(0, ["/management"] if manages else amqp10_source(v), []) + attach(1, [], ["/management" if manages else target])
    for number in range(5):
        yield (amqp10.frame(amqp10.FLOW, [None, v.number(32, 1000), number, 1000, 0, v.number(32, None), v.number(32, 20), None,
                                          v.is_extreme()]) +
               amqp10.frame(amqp10.TRANSFER, [1, number, b"tag", 0, manages], amqp10_request(v) if manages else amqp10_message(v)))
        modified = Described(amqp10.MODIFIED, [v.pick(True, False), v.pick(True, False), amqp10_fields(v, HEADERS)])
        outcome = v.pick(modified, Described(v.randint(amqp10.ACCEPTED, amqp10.RELEASED), []))
        yield amqp10.frame(amqp10.DISPOSITION, [True, v.number(32, 0), v.number(32, number), True, outcome])
    yield amqp10.frame(amqp10.CLOSE, [])


def stream_entry(v):
    message = v.pick(amqp10_message(v), amqp10_message(v), v.data())
    entry = struct.pack(">I", len(message)) + message
    return v.pick(entry, entry, struct.pack(">BHII", v.pick(0x80, 0x90, 0xc0), v.number(16, 1), v.number(32, 9), len(entry)) + entry)


def stream_frames(v):
    route, partitions, statistics, resolve_offset = 24, 25, 28, 31

    def frame(key, fields):
        return struct.pack(">IHH", 4 + len(fields), key, 1) + fields

    def request(key, fields):
        return frame(key, bytes(4) + fields)

    def text(*ordinary):
        return mqtt.string(v.data(*ordinary))

    def items(*encoded):
        return struct.pack(">i", len(encoded)) + b"".join(encoded)

    def pairs(table):
        return items(*(mqtt.string(key) + mqtt.string(value) for key, value in table.items()))

    yield (request(stream.PEER_PROPERTIES, pairs({"connection_name": v.data("a")})) +
           request(stream.SASL_AUTHENTICATE, stream.text("PLAIN") + b"\0\0\0\x0c\0guest\0guest"))
    yield frame(stream.TUNE, struct.pack(">II", v.number(32, 0), v.number(32, 0))) + request(stream.OPEN, text("/"))
    for number in b"\0", b"\1", b"\xff":
        name, offset = text("stream", "stream", "s"), struct.pack(">HQ", v.pick(4, 5), v.number(64, 0))
        arguments = pairs(v.table([key[2:] for key in ARGUMENTS], v.word))
        options = {"single-active-consumer": "true", "name": v.data("a"), "super-stream": v.data("super"), "filter.0": v.data()}
        yield request(stream.DECLARE_PUBLISHER, number + text("", "p") + name)
        yield (frame(stream.PUBLISH, number + items(struct.pack(">Q", v.number(64)) + stream_entry(v))) +
               frame(stream.STORE_OFFSET, text() + name + offset[2:]))
        yield request(stream.SUBSCRIBE, number + name + offset + struct.pack(">H", v.number(16, 5)) + pairs(v.some(options)))
        yield frame(stream.CONSUMER_UPDATE | stream.ANSWER, struct.pack(">IH", 1, stream.OK) + offset) + request(*v.pick(
            (stream.CREATE, text("s") + arguments), (stream.DELETE, text("s")), (stream.METADATA, items(text(), name)),
            (stream.SEQUENCE, text() + name), (stream.QUERY_OFFSET, text() + name), (route, text() + text(*EXCHANGES)),
            (partitions, text("super", *EXCHANGES)), (statistics, name), (resolve_offset, name + offset),
            (stream.CREATE_SUPER_STREAM, text("super") + items(text("s0")) + items(text()) + arguments),
            (stream.DELETE_SUPER_STREAM, text("super"))))
    yield request(stream.CLOSE, b"\0\1" + text())


def exported_message(v):
    topic = v.data("a")[:255]
    exact = {"body": BODY, "mqtt": b"\5publishr\x7f\xff\x7f" + bytes([len(topic)]) + topic + v.data(""),
             **v.some({"entry": stream_entry(v), "routing_key": v.data("a"), "exchange": v.data("a"), "envelope": v.data("")})}
    return {**v.pick({"queue": v.text(*QUEUES)}, {"to_exchange": v.text(*EXCHANGES, "")}), "user": v.text("guest"),
            "kind": v.pick("queued", "delayed", "half", "history", "retained"), "due_at_ms": v.number(63, 1),
            "properties": {"headers": {**v.table(HEADERS, v.text), **v.some({"x-half-message": v.text("1", "200")})}},
            **{f"{key}_base64": base64.b64encode(value).decode() for key, value in exact.items()}}


def http_frames(v):
    """The routes that tests/sim/values cannot call. None of them makes a node connect anywhere."""
    def name(*ordinary):
        return urllib.parse.quote(v.data(*ordinary)[:1024], safe="")

    for connection in "keep-alive", "keep-alive", "keep-alive", "close":
        queue, number = name(*QUEUES), v.number(64, 2 ** 63, 2 ** 63 + 1) - 2 ** 63
        headers = v.table(HEADERS, lambda: v.pick(v.text(), number))
        search = v.some({"headers": headers, "text": v.text(), "offset": number, "truncate": number, "payload_offset": number,
                         "cursor": f"{v.randrange(12):x}{v.randrange(30):016x}{v.pick(1, 2):03x}-{v.number(64):x}-{v.number(64):x}",
                         "exact": True})
        action = {"action": v.pick("move", "replay"), "to": v.text("short", "sorted"), "id": v.text("a"),
                  **v.some({"from": v.pick(number, str(number), v.text()), "until": number, "headers": headers})}
        listing = v.pick("queues", "exchanges", "bindings", "connections", "channels", "consumers", "half-messages", "definitions",
                         "stream/publishers", "stream/consumers", f"stream/%2F/{queue}/tracking", f"queues/%2F/{queue}", "cluster/audit")
        query = v.table("page page_size sort columns name lengths_age lengths_incr".split(), v.word)
        route, body = v.pick(
            (f"GET /api/{listing}?{urllib.parse.urlencode(query)[:2000]}", {}), (f"GET /api/{listing}", {}),
            (f"POST /api/queues/%2F/{queue}/peek", search), ("POST /api/messages/%2F/search", {"count": 100, **search}),
            ("POST /api/messages/%2F/trace", {"key": v.text("a"), **search}), (f"POST /api/queues/%2F/{queue}/actions", action),
            (f"POST /api/exchanges/%2F/{name(*EXCHANGES)}/route", {"routing_key": v.text(), "properties": {"headers": headers}}),
            (f"PUT /api/stream/%2F/{queue}/tracking/offsets/{name()}", {"offset": number}),
            (f"PUT /api/stream/super-streams/%2F/{name()}", {"binding-keys": v.text("a")}),
            ("POST /api/cluster/messages/%2F", {"messages": [exported_message(v)]}))
        text, login = json.dumps(body), base64.b64encode(b"guest:guest").decode()
        yield (f"{route} HTTP/1.1\r\nHost: localhost\r\nAuthorization: Basic {login}\r\nConnection: {connection}\r\n"
               f"Content-Length: {len(text)}\r\n\r\n{text}").encode()


PROTOCOLS = {"mqtt": mqtt_frames, "stomp": stomp_frames, "amqp10": amqp10_frames, "stream": stream_frames, "http": http_frames}
