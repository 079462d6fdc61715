"""Publishes the lines of a message export into a running cluster (docs/reference/backup-tools.md)."""

import binascii
import json
import typing

from ..cli.outcome import Failure, Refused
from ..client.api import Api, path_of

FORMAT = 1
BATCH_MESSAGES = 4096       # the most that a node takes in one request
BATCH_BYTES = 2 << 20       # A larger message has a request of its own.
KAFKA_TOPIC = "x-kafka-topic"   # the argument of the streams TOPIC-0, TOPIC-1 and so on
UNUSED_KEYS = frozenset(("type", "vhost", "state", "redelivered", "timestamp_ms", "body_base64", "body_size"))

Line = dict[str, typing.Any]


class Destination(typing.NamedTuple):
    vhost: str
    queue: str | None       # None for messages that an exchange routes


def destination_of(line: Line) -> Destination:
    return Destination(line["vhost"], line.get("queue"))


def has_target(line: Line) -> bool:
    """`export_messages` knows only which queue a forwarded message has left."""
    return "queue" in line or "to_exchange" in line


def body_of(line: Line) -> bytes:
    """Raises ValueError or TypeError unless the body is exactly base64. The decoder alone would skip other characters."""
    text = line.get("body_base64", "")
    body = binascii.a2b_base64(text)
    if len(text) != (len(body) + 2) // 3 * 4:
        raise ValueError("not base64")
    return body


def count_of(lines: typing.Iterable[Line]) -> int:
    """The line of a compressed batch of a stream stands for several messages."""
    return sum(line.get("messages", 1) for line in lines)


def batches(messages: typing.Iterable[tuple[Line, int]]) -> typing.Iterator[list[Line]]:
    """Groups neighbouring messages that have the same destination. Each comes with the size of its text."""
    batch: list[Line] = []
    total = 0
    for line, size in messages:
        if batch and (len(batch) == BATCH_MESSAGES or total + size > BATCH_BYTES or destination_of(line) != destination_of(batch[0])
                      or has_target(line) != has_target(batch[0])):
            yield batch
            batch, total = [], 0
        batch.append(line)
        total += size
    if batch:
        yield batch


def check_serving(api: Api) -> None:
    """Raises a Failure if the cluster cannot be reached, or if it or the node takes no messages in its present role."""
    status = api.get("/api/standby")
    refusal = "this node is a witness, which serves no clients; use one of the servers" if status.get("witness") else status["refusal"]
    if refusal:
        raise Failure(f"nothing was published: {refusal}")


def find_queue(api: Api, destination: Destination) -> Line | None:
    found: Line | None = api.find(path_of("queues", *destination))
    return found


def default_queue_type(api: Api, vhost: Line) -> str:
    """Returns the type that a queue without x-queue-type gets in a vhost, which is given as the API shows it."""
    default = vhost.get("default_queue_type", "undefined")
    return str(api.get("/api/overview").get("default_queue_type", "classic") if default == "undefined" else default)


def keeps_offsets(queue: Line | None) -> bool:
    """Returns whether a queue, as the API shows it, is a compacted stream that has used no offset yet."""
    return bool(queue and queue.get("compacted") and queue.get("next_offset") == 0)


def declare(api: Api, destination: Destination, queue: Line) -> None:
    """Declares a queue as its line describes it. A renamed copy of a Kafka partition becomes a topic of its own."""
    arguments = queue.get("arguments")
    if isinstance(arguments, dict) and arguments.get(KAFKA_TOPIC) != str(destination.queue).rpartition("-")[0]:
        queue = {**queue, "arguments": {key: value for key, value in arguments.items() if key != KAFKA_TOPIC}}
    api.put(path_of("queues", *destination), {key: queue.get(key, default) for key, default in (
        ("durable", True), ("auto_delete", False), ("arguments", {}))})


def _encode(batch: list[Line]) -> bytes:
    """Returns one line of JSON and then the bodies, which a node reads much faster than JSON alone."""
    messages, bodies = [], []
    for line in batch:
        message = {key: value for key, value in line.items() if key not in UNUSED_KEYS and key + "_base64" not in line}
        if "body_base64" in line:
            bodies.append(body_of(line))
            message["body_size"] = len(bodies[-1])
        messages.append(message)
    return b"".join([json.dumps({"messages": messages}, separators=(",", ":")).encode(), b"\n", *bodies])


def publish(api: Api, batch: list[Line]) -> dict[int, str]:
    """Returns, by position in the batch, why messages were not stored. All others are confirmed. After a Failure, the outcome is
    unknown for the whole batch."""
    if not has_target(batch[0]):
        return dict.fromkeys(range(len(batch)), "the target of a forwarded message is not known; name one with import_messages --queue")
    try:
        answer = api.call("POST", path_of("cluster", "messages", batch[0]["vhost"]), _encode(batch),
                          {"Content-Type": "application/octet-stream"})
    except Refused as refused:
        if refused.status >= 500:   # This includes the errors of a proxy, which cannot know what the node has done.
            raise
        return dict.fromkeys(range(len(batch)), refused.text)
    return {failure["index"]: failure["reason"] for failure in answer["failed"]}
