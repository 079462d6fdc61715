"""What Warren stores since 1.3.0: parked and keyed delayed messages, schedules, ages, new definitions and groups of KIP-848.

Each batch has all of it under its own names, so that the first can lie in checkpoints and the second only in the write-ahead log.
"""

import base64
import contextlib
import functools
import hashlib
import time

import contents
import comparing
import kafka_kit
import kit
import places
import stomp_kit
from cluster_node import Node
from ctl_kit import ctl_output
from http_api import Api
from kafka_flexible import ask
from kafka_requests import Connection
from pending_contents import BATCHES
from queue_kit import fill as fill_queue, ready, reject, wait_for_depth, wait_ready

# Both values are stored with a group. Its member outlasts any test, and its offsets last for ten years.
SETTINGS = {"kafka.consumer_session_timeout_ms": 1_800_000, "kafka.offsets_retention_minutes": 5_256_000}
PBKDF2, PBKDF2_ROUNDS = "rabbit_password_hashing_pbkdf2_sha256", 600_000
ABANDONED = "amq.dlq-exchange.unanswered"
REPEATS = 4
KEYS = ("replaced", "cancelled", "kept", "unwanted")
YEARLY = {"cron": "0 6 1 1 *", "time-zone": "Europe/Berlin", "missed": "none"}
TOPIC, PARTITIONS, OFFSET = "readings", 2, 3


# --- Parked messages ---

def park(node: Node, connection: kit.amqp.Connection, batch: str) -> None:
    """Parks a dead letter without a route, and a message that the consumer of a JMS queue has rejected."""
    lost = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": f"{batch}.found"}
    for queue, arguments in (f"{batch}.lost", lost), (f"{batch}.jms", {"x-jms": True}):
        fill_queue(connection, queue, [queue.encode()], arguments=arguments)
        reject(connection, queue)
        wait_for_depth(node, f"amq.dlq.{queue}", 1)


def check_parked(node: Node, connection: kit.amqp.Connection, batch: str) -> None:
    """Each message still knows where it has to go."""
    comparing.equal([ready(connection, f"amq.dlq.{batch}.{name}") for name in ("lost", "jms")], [1, 1], "the parked messages")
    kit.declare(connection, f"{batch}.found")
    ctl_output(node, "unpark_messages", f"amq.dlq.{batch}.jms")
    for source, target in ("lost", "found"), ("jms", "jms"):
        comparing.equal(kit.bodies_of(kit.consume(connection, f"{batch}.{target}", 1)), [f"{batch}.{source}".encode()], target)
        wait_ready(connection, f"amq.dlq.{batch}.{source}", 0)


def abandon(node: Node) -> None:
    """Parks a half message whose status checks nobody answers."""
    with kit.connected(node) as connection:
        connection.call(1, "exchange.declare", exchange="unanswered", type="fanout", durable=True)
        kit.declare(connection, "answered")
        connection.call(1, "queue.bind", queue="answered", exchange="unanswered", routing_key="")
        kit.publish(connection, "", [b"half"], exchange="unanswered", headers={"x-half-message": "abandoned", "x-half-check-after": 100})
    wait_for_depth(node, ABANDONED, 1)


def check_abandoned(node: Node) -> None:
    ctl_output(node, "unpark_messages", ABANDONED)
    with kit.connected(node) as connection:
        comparing.equal(kit.bodies_of(kit.consume(connection, "answered", 1)), [b"half"], "the abandoned half message")


# --- Delayed messages and schedules ---

def is_granted(connection: kit.amqp.Connection, batch: str, action: str, key: str) -> bool:
    """Asks to cancel or send the delayed message with this key."""
    publisher = kit.Publisher(connection)
    publisher.send(f"{batch}.orders", b"", "", headers={f"x-schedule-{action}": key})
    publisher.settle()
    return bool(publisher.confirmed)


def delay(connection: kit.amqp.Connection, batch: str) -> None:
    """Leaves three delayed messages with keys, after one replacement and one cancellation."""
    kit.declare(connection, f"{batch}.orders")
    for key, body in ("replaced", "outdated"), *zip(KEYS, KEYS):
        headers = {"x-schedule-key": key, "x-opt-delivery-delay": contents.NINE_YEARS_MS}
        kit.publish(connection, f"{batch}.orders", [body.encode()], headers=headers)
    assert is_granted(connection, batch, "cancel", "cancelled")


def check_delayed(connection: kit.amqp.Connection, batch: str) -> None:
    comparing.equal(ready(connection, f"{batch}.orders"), 0, "messages that came early")
    assert is_granted(connection, batch, "cancel", "unwanted")
    comparing.equal([key for key in KEYS if is_granted(connection, batch, "send", key)], ["replaced", "kept"], "the keys that wait")
    comparing.equal(sorted(kit.bodies_of(kit.consume(connection, f"{batch}.orders", 2))), [b"kept", b"replaced"], "the delayed messages")


def schedules(node: Node) -> dict[str, dict[str, object]]:
    """Returns the rules of the schedules and other recurring messages, by their routing keys."""
    found = Api(node).post("/messages/%2F/search", {"recurring": True}).json["messages"]
    return {message["routing_key"]: message["schedule"] for message in found}


def schedule(node: Node, connection: kit.amqp.Connection, batch: str) -> None:
    """Leaves a schedule that has used up its count, one that runs every year, and a client's recurring message."""
    for name, rule in (f"{batch}.once", {"interval-ms": 100, "count": 1}), (f"{batch}.yearly", YEARLY):
        kit.declare(connection, name)
        Api(node).put(f"/parameters/schedule/%2F/{name}", {"value": {"routing-key": name, "payload": name, **rule}})
    kit.declare(connection, f"{batch}.recurring")
    with contextlib.closing(stomp_kit.logged_in(node)) as client:
        client.call("SEND", {"destination": f"/amq/queue/{batch}.recurring", "persistent": "true", "AMQ_SCHEDULED_REPEAT": REPEATS,
                             "AMQ_SCHEDULED_DELAY": contents.NINE_YEARS_MS, "AMQ_SCHEDULED_PERIOD": 3_600_000})
    wait_ready(connection, f"{batch}.once", 1)
    kit.wait_for("the schedule", lambda: f"{batch}.yearly" in schedules(node))


def check_schedules(node: Node, connection: kit.amqp.Connection, batch: str) -> None:
    name = f"{batch}.yearly"
    value = Api(node).get(f"/parameters/schedule/%2F/{name}")["value"]
    comparing.equal({key: value[key] for key in YEARLY}, YEARLY, "the schedule's rule")
    assert name in schedules(node)
    comparing.equal(schedules(node)[f"{batch}.recurring"]["count"], 1 + REPEATS, "the occurrences of the client's message")
    ctl_output(node, "send_schedule", name)
    comparing.equal(kit.bodies_of(kit.consume(connection, name, 1)), [name.encode()], "the schedule's message")
    comparing.equal(ready(connection, f"{batch}.once"), 1, "the occurrences of the schedule that has ended")


# --- Definitions and ages ---

@functools.cache
def password_hash() -> str:
    """It is slow, and the last batch must be stored before the delayed messages of pending_contents.py are due."""
    salt = bytes(range(16))
    return base64.b64encode(salt + hashlib.pbkdf2_hmac("sha256", b"stretched", salt, PBKDF2_ROUNDS)).decode()


def define(node: Node, connection: kit.amqp.Connection, batch: str) -> None:
    """Leaves a queue with changed arguments, two policies and a message that says when it had arrived, and a user with PBKDF2."""
    api, queue = Api(node), f"{batch}.changed"
    kit.declare(connection, queue, arguments={"x-max-length": 10})
    api("PUT", f"/queues/%2F/{queue}/arguments", {"arguments": {"x-max-length": 20}})
    api.put(f"/policies/%2F/{batch}.base", {"pattern": f"^{queue}$", "priority": 5, "definition": {"max-length-bytes": 9000}})
    api.put(f"/policies/%2F/{batch}.added", {"pattern": f"^{queue}$", "combine": True, "definition": {"delivery-limit": 7}})
    api.put(f"/users/{batch}", {"password_hash": password_hash(), "tags": "management", "hashing_algorithm": PBKDF2})
    kit.publish(connection, queue, [b"old"], timestamp=int(time.time()))


def check_definitions(node: Node, connection: kit.amqp.Connection, batch: str) -> None:
    api, queue = Api(node), f"{batch}.changed"
    for length in 10, 20:
        kit.declare(connection, queue, arguments={"x-max-length": length})      # Other arguments would be refused.
    facts = kit.queue_facts(node, queue)
    comparing.equal(facts["arguments"]["x-max-length"], 20, "the changed argument")
    comparing.equal(facts["effective_policy_definition"], {"max-length-bytes": 9000, "delivery-limit": 7}, "the combined policies")
    comparing.equal(api.get(f"/users/{batch}")["hashing_algorithm"], PBKDF2, "the user's hash function")
    comparing.equal(Api(node, batch, "stretched").get("/whoami")["name"], batch, "who logs in with that hash")


def check_age(node: Node, batch: str) -> None:
    """The message's age counts from its arrival, which was within seconds of its timestamp."""
    def is_old() -> bool:
        facts = kit.queue_facts(node, f"{batch}.changed")
        age, sent = facts.get("oldest_ready_age_seconds"), facts.get("head_message_timestamp")
        return age is not None and sent is not None and age >= time.time() - sent - 10
    kit.wait_for("the age of the message", is_old)


# --- Kafka's consumer protocol ---

def create_topic(node: Node) -> None:
    """The records must exist, because a restore lowers an offset to its partition's end."""
    kafka_kit.create_topic(node.cluster.kafka, TOPIC, PARTITIONS, {"retention.ms": "-1"})
    kafka_kit.produce(node.cluster.kafka, TOPIC, kit.numbered(OFFSET + 1))


def join(node: Node, batch: str) -> None:
    """Leaves a group with an offset, and with a static member that owns all partitions."""
    with Connection(node.cluster.kafka) as client:
        assert client.commit(TOPIC, batch, OFFSET) == 0
        joined = ask(client, "ConsumerGroupHeartbeat", group=batch, member="member", epoch=0, instance="static", rack="north",
                     rebalance=60_000, topics=[TOPIC], owned=[])
        assert joined["error"] == 0 and joined["has_assignment"] == 1, joined


def check_group(node: Node, batch: str, is_restored: bool) -> None:
    """A restore removes the members, and keeps the offsets."""
    with Connection(node.cluster.kafka) as client:
        group, = ask(client, "ConsumerGroupDescribe", groups=[batch])["groups"]
    members = [(one["instance"], one["rack"], one["topics"], [topic["partitions"] for topic in one["assignment"]["topics"]])
               for one in group["members"]]
    comparing.equal(members, [] if is_restored else [("static", "north", [TOPIC], [list(range(PARTITIONS))])], "the group's members")
    comparing.equal(kafka_kit.committed(node.cluster.kafka, batch, TOPIC, PARTITIONS), {0: OFFSET}, "the group's offsets")


def add_stomp_listener(node: Node) -> None:
    """It opens at the node's next start."""
    node.cluster.serve_stomp(places.free_base_port())
    node.stomp = (node.host, node.stomp_port)


def begin(node: Node) -> None:
    """Stores what takes too long for a batch. Call it once before fill()."""
    create_topic(node)
    abandon(node)


def fill(node: Node, batch: str) -> None:
    """Stores one of the BATCHES. The node needs SETTINGS, and listeners for Kafka and STOMP."""
    with kit.connected(node) as connection:
        park(node, connection, batch)
        delay(connection, batch)
        schedule(node, connection, batch)
        define(node, connection, batch)
    join(node, batch)


def check(node: Node, is_restored: bool) -> None:
    """Finds all batches. The node needs a Kafka listener. The time between a backup and its restore adds nothing to an age."""
    check_abandoned(node)
    for batch in BATCHES:
        with kit.connected(node) as connection:
            check_parked(node, connection, batch)
            check_delayed(connection, batch)
            check_schedules(node, connection, batch)
            check_definitions(node, connection, batch)
        check_group(node, batch, is_restored)
        if not is_restored:
            check_age(node, batch)
