"""What JMS programs for ActiveMQ rely on, with the frames of Qpid JMS. Usage: proton_activemq.py PORT CASE..."""

import sys
import time
from typing import Any

from proton import Delivery, Message, byte, symbol
from proton.reactor import DurableSubscription
from proton_cases import Management, Transaction, bodies, connect, drain, equal, jms_client, receiver_of, refused, settle
from proton_jms import QUEUE, TOPIC, producer, selector

DENIED, UNSUPPORTED = "amqp:unauthorized-access", "amqp:not-implemented"


def send(c: Any, address: str, kind: Any, *texts: Any, **properties: Any) -> None:
    sender = producer(c, address, kind)
    for text in texts:
        sender.send(Message(body=text, durable=True, properties=properties))


def send_anonymously(c: Any, address: str, kind: Any, text: str, **properties: Any) -> Any:
    """Returns the error condition, or None."""
    message = Message(body=text, address=address, properties=properties, annotations={symbol("x-opt-jms-dest"): byte(kind is TOPIC)})
    delivery = producer(c, None).send(message, error_states=[])
    return None if delivery.remote_state == Delivery.ACCEPTED else delivery.remote.condition.name


def take(c: Any, queue: str) -> list[Any]:
    receiver = receiver_of(c, queue, QUEUE)
    messages = drain(c, receiver)
    for _ in messages:
        settle(receiver, Delivery.ACCEPTED)
    receiver.close()
    return bodies(messages)


def count_attempts(c: Any, address: str, open_receiver: Any, kind: Any = QUEUE) -> int:
    """Returns how often a failing message comes before the next one, or 9 if it still blocks the queue then."""
    open_receiver().connection.close()
    send(c, address, kind, "bad", "good")
    for attempts in range(9):
        receiver = open_receiver()
        is_bad = bodies(drain(receiver.connection, receiver, 1)) == ["bad"]
        settle(receiver, Delivery.MODIFIED if is_bad else Delivery.ACCEPTED, failed=is_bad)
        receiver.connection.close()
        if not is_bad:
            return attempts
    return 9


def attempts_in_queue(c: Any, name: str) -> int:
    return count_attempts(c, name, lambda: receiver_of(connect(), name, QUEUE))


def case_failing_messages(c: Any) -> None:
    equal(attempts_in_queue(c, "orders"), 7)
    equal(count_attempts(c, "events", lambda: jms_client("ann").create_receiver("events", name="all", credit=0,
                                                                                options=[TOPIC, DurableSubscription()]), TOPIC), 7)
    equal(send_anonymously(c, "given-up", QUEUE, "bad"), None)
    receiver = receiver_of(c, "given-up", QUEUE)
    drain(c, receiver)
    settle(receiver, Delivery.MODIFIED, failed=True, undeliverable=True)
    receiver.close()


def case_policies(c: Any) -> None:
    equal({name: attempts_in_queue(c, name) for name in ("older", "adopted", "off", "twice", "endless", "elsewhere", "unrouted")},
          {"older": 7, "adopted": 7, "off": 9, "twice": 2, "endless": 9, "elsewhere": 3, "unrouted": 9})
    send(c, "short", QUEUE, 1, 2, 3)


def case_expired_dead_letters(c: Any) -> None:
    """Qpid JMS gives up on a message that has expired in its prefetch buffer."""
    def give_up(queue: str, count: int) -> list[Any]:
        receiver = receiver_of(c, queue, QUEUE)
        messages = [receiver.receive() for _ in range(count)]
        for _ in messages:
            settle(receiver, Delivery.MODIFIED, failed=True, undeliverable=True)
        receiver.close()
        return messages

    sent = [Message(body="text", id="ID:1", group_id="g", properties={"colour": "red"}), Message(body=b"data", inferred=True), Message()]
    sender = producer(c, "expired", QUEUE)
    for message in sent:
        message.ttl, message.expiry_time = 3600, 1000
        sender.send(message)
    give_up("expired", len(sent))
    selected = receiver_of(c, "amq.dlq.expired", [QUEUE, selector("originalExpiration = 1000000")])
    letters = [selected.receive() for _ in sent]
    selected.close()
    equal([(one.body, one.id, one.group_id, one.expiry_time, one.ttl, one.properties) for one in letters],
          [(one.body, one.id, one.group_id, 0, 0, {**(one.properties or {}), "originalExpiration": 1000000}) for one in sent])
    give_up("amq.dlq.expired", len(sent))


def case_reject_one(c: Any) -> None:
    send(c, "orders", QUEUE, "bad")
    receiver = receiver_of(c, "orders", QUEUE)
    drain(c, receiver, 1)
    settle(receiver, Delivery.REJECTED)
    receiver.close()


def case_missing_dead_letter_queue(c: Any) -> None:
    sender, transaction = producer(c, None), Transaction(c)
    transaction.proton.send(sender.link, Message(body="parked", address="/queues/amq.dlq.missing"))
    c.wait(lambda: not sender.link.queued)
    equal(transaction.end(transaction.proton.commit), "failed")


def case_declared_virtual_topics(c: Any) -> None:
    """The HTTP API has declared the queues E and F, the latter for a user who may not read the topic."""
    producer(c, "Consumer.G.VirtualTopic.early", QUEUE)
    send(c, "VirtualTopic.early", TOPIC, "early")
    equal([take(c, f"Consumer.{name}.VirtualTopic.early") for name in ("E", "F-open", "G")], [["early"], [], ["early"]])
    equal(send_anonymously(c, "Consumer.H.VirtualTopic.sent", QUEUE, "direct"), None)
    send(c, "Consumer.I.VirtualTopic.sent,plain,Consumer.J.VirtualTopic.sent", QUEUE, "direct")
    equal(send_anonymously(connect("limited"), "Consumer.K-open.VirtualTopic.sent", QUEUE, "direct"), None)
    send(c, "VirtualTopic.sent", TOPIC, "topic")
    equal([take(c, f"Consumer.{name}.VirtualTopic.sent") for name in ("H", "I", "J", "K-open")], [["direct", "topic"]] * 3 + [["direct"]])


def case_virtual_topics(c: Any) -> None:
    management = Management(c)
    for name in "B", "C":
        management.queue(f"Consumer.{name}.VirtualTopic.orders")
    management.call("POST", "/bindings", {"source": "amq.topic", "destination_queue": "Consumer.C.VirtualTopic.orders",
                                          "binding_key": "other"}, "204")
    queues = [f"Consumer.{name}.VirtualTopic.orders" for name in "ABC"] + ["Consumer.D.VirtualTopic.>"]
    equal([take(c, queue) for queue in queues], [[]] * 4)
    subscriber = receiver_of(c, "VirtualTopic.orders", TOPIC)
    send(c, "VirtualTopic.orders", TOPIC, "order")
    send(c, "VirtualTopic.returns.eu", TOPIC, "return")
    equal([take(c, queue) for queue in queues], [["order"], ["order"], [], ["order", "return"]])
    equal(bodies(drain(c, subscriber)), ["order"])


def case_wildcards(c: Any) -> None:
    def durable() -> list[Any]:
        client = jms_client("bob")
        receiver = client.create_receiver("prices.eu.>,news", name="kept", credit=0, options=[TOPIC, DurableSubscription()])
        received = bodies(drain(client, receiver))
        client.close()
        return received

    topics = ["prices", "prices.eu.oil", "prices.us", "news", "other"]
    receivers = [receiver_of(c, name, TOPIC) for name in ("prices.>", "prices.*.>, prices.us ,other", "topic://news")]
    durable()
    for topic in topics:
        send(c, topic, TOPIC, topic)
    equal([bodies(drain(c, one)) for one in receivers], [topics[:3], ["prices.eu.oil", "prices.us", "other"], ["news"]])
    equal(durable(), ["prices.eu.oil", "news"])


def case_composites(c: Any) -> None:
    subscribers = [receiver_of(c, name, TOPIC) for name in ("left", "right", "one")]
    send(c, "one, two,one", QUEUE, "queues")
    send(c, "left,right", TOPIC, "topics")
    send(c, "one,topic://right", QUEUE, "mixed")
    send(c, "queue://two", TOPIC, "prefixed")
    send(c, "topic://nobody,topic://none", QUEUE, "dropped")
    equal(send_anonymously(c, "left,queue://two,queue://three", TOPIC, "anonymous"), None)
    sender = producer(c, "three,topic://left,four", QUEUE)
    for body, end in ("aborted", "abort"), ("committed", "commit"):
        transaction = Transaction(c)
        transaction.proton.send(sender.link, Message(body=body))
        c.wait(lambda: not sender.link.queued)
        equal(transaction.end(getattr(transaction.proton, end)), body)
    equal([take(c, name) for name in ("one", "two", "three", "four")],
          [["queues", "mixed"], ["queues", "prefixed", "anonymous"], ["anonymous", "committed"], ["committed"]])
    equal([bodies(drain(c, one)) for one in subscribers], [["topics", "anonymous", "committed"], ["topics", "mixed"], []])


def case_composite_dead_letters(c: Any) -> None:
    """A policy gives the queues that begin with "part" the dead-letter exchange amq.direct, and so the subscription."""
    management = Management(c)
    management.queue("watcher")
    for key in "part1", "part2", "up", "down":
        management.queue(f"dead-{key}")
        for queue in f"dead-{key}", "watcher":
            management.call("POST", "/bindings", {"source": "amq.direct", "destination_queue": queue, "binding_key": key}, "204")
    watcher, queue = receiver_of(c, "watcher"), receiver_of(c, "part2", QUEUE)
    subscription = jms_client("part").create_receiver("down", name="s", credit=0, options=[TOPIC, DurableSubscription()])
    for address, receiver in ("part1,part2", queue), ("topic://up,part2", queue), ("topic://up,topic://down,part1", subscription):
        send(c, address, QUEUE, address)
        receiver.receive()
        settle(receiver, Delivery.REJECTED)
        drain(receiver.connection, receiver)
        equal(watcher.receive().body, address)
    for key, count in ("part2", 2), ("down", 1):
        receiver = receiver_of(c, f"dead-{key}")
        for _ in range(count):
            receiver.receive()
    equal([take(c, f"dead-{key}") for key in ("part1", "up")], [[], []])


def case_literal_names(c: Any) -> None:
    management = Management(c)
    for name in "one,two", "any.*", "ActiveMQ.DLQ.orders":
        management.queue(name)
        send(c, name, QUEUE, name)
        equal(send_anonymously(c, name, QUEUE, name), None)
        equal(take(c, name), [name] * 2)
    producer(c, "five,six").send(Message(body="no JMS client", properties={"AMQ_SCHEDULED_CRON": "* * * * *"}))
    equal(management.count("/queues/five,six"), 1)


def case_literal_topics(c: Any) -> None:
    """Version 1.0 has left these subscriptions. An address with a slash in front creates the same ones."""
    def read(name: str, address: str) -> list[Any]:
        client = jms_client("old")
        receiver = client.create_receiver(address, name=name, credit=0, options=[TOPIC, DurableSubscription(), selector("kept")])
        received = bodies(drain(client, receiver))
        client.close()
        return received

    topics = {"topic://sport": "topic://sport", "London,UK": "London,UK", "topic://rates.#": "topic://rates.eu",
              **{name: name for name in ("sport?consumer.prefetchSize=1", "old.>.news")}}
    for pattern, topic in topics.items():
        read(pattern, "/topic/" + pattern.replace("/", "%2F"))
        send(c, topic, TOPIC, "link", kept=True)
        equal(send_anonymously(c, topic, TOPIC, "anonymous", kept=True), None)
        equal(read(pattern, pattern), ["link", "anonymous"])
    read("everything", "#")
    subscriber = receiver_of(c, "UK", TOPIC)
    send(c, "Leeds,UK", TOPIC, "list")
    equal(bodies(drain(c, subscriber)), ["list"])


def case_schedule_for_nobody(c: Any) -> None:
    send(c, "nobody-yet", TOPIC, "link", AMQ_SCHEDULED_DELAY=3600000)
    sender, transaction = producer(c, "nobody-yet", TOPIC), Transaction(c)
    transaction.proton.send(sender.link, Message(body="transaction", properties={"AMQ_SCHEDULED_DELAY": 3600000}))
    c.wait(lambda: not sender.link.queued)
    equal(transaction.end(transaction.proton.commit), "committed")


def case_later_subscriber(c: Any) -> None:
    delay_s = 0.25
    while True:     # On a slow machine, the subscriber needs a longer delay to arrive in time.
        start, topic = time.time(), f"later-{delay_s}"
        send(c, topic, TOPIC, "scheduled", AMQ_SCHEDULED_DELAY=int(delay_s * 2000))
        subscriber = receiver_of(c, topic, TOPIC)
        if time.time() - start < delay_s:
            break
        delay_s *= 2
    equal(subscriber.receive().body, "scheduled")


def case_scheduler(c: Any) -> None:
    receivers = [receiver_of(c, name, QUEUE) for name in ("later", "also")]
    send(c, "later", QUEUE, "in an hour", AMQ_SCHEDULED_DELAY=3600000)
    for delay in 300, "300":
        start = time.time()
        send(c, "later,also", QUEUE, "soon", AMQ_SCHEDULED_DELAY=delay, AMQ_SCHEDULED_REPEAT=0, colour="red")
        for receiver in receivers:
            message = receiver.receive()
            equal((message.body, message.properties), ("soon", {"AMQ_SCHEDULED_REPEAT": 0, "colour": "red"}))
        assert time.time() - start >= 0.28, "the message is early"
    sender = producer(c, "later", QUEUE)
    equal(send_anonymously(c, "later,topic://news", QUEUE, "refused", AMQ_SCHEDULED_DELAY=3600000), UNSUPPORTED)
    for invalid in "soon", 2 ** 60:
        equal(send_anonymously(c, "later", QUEUE, "refused", AMQ_SCHEDULED_DELAY=invalid), UNSUPPORTED)
    sender.send(Message(body="now", properties={"AMQ_SCHEDULED_DELAY": 0}))
    equal(bodies(drain(c, receivers[0])), ["now"])
    check_recurring(c)


def check_recurring(c: Any) -> None:
    receiver, sender, start = receiver_of(c, "again", QUEUE), producer(c, "again", QUEUE), time.time()
    sender.send(Message(body="properties", id="ID:first", subject="s", ttl=60, expiry_time=time.time() + 60,
                        properties={"AMQ_SCHEDULED_DELAY": 1, "AMQ_SCHEDULED_PERIOD": 20, "AMQ_SCHEDULED_REPEAT": 2, "colour": "red"}))
    for message in [receiver.receive() for _ in range(3)]:
        equal((message.body, message.subject, message.expiry_time), ("properties", "s", 0))
        assert 60 - (time.time() - start) - 0.1 <= message.ttl <= 60, f"the time that is left is {message.ttl} s"
        equal(message.properties, {"colour": "red", "scheduledJobId": "ID:first"})
        equal(message.id, f"ID:first:{int(message.annotations['x-schedule-time'])}")
    transaction = Transaction(c)
    transaction.proton.send(sender.link, Message(body="annotations", annotations={symbol("x-opt-delivery-repeat"): 1,
                                                                                  symbol("x-opt-delivery-period"): 1}))
    transaction.proton.send(sender.link, Message(body="cron", id="ID:job", properties={"AMQ_SCHEDULED_CRON": "0 0 1 1 *"}))
    c.wait(lambda: not sender.link.queued)
    equal(transaction.end(transaction.proton.commit), "committed")
    for message in [receiver.receive() for _ in range(2)]:
        equal((message.body, "x-opt-delivery-repeat" in (message.annotations or {})), ("annotations", False))
    sender.send(Message(body="period", properties={"AMQ_SCHEDULED_PERIOD": 20}))
    equal(receiver.receive().body, "period")
    sender.send(Message(body="a repeat alone has no effect", properties={"AMQ_SCHEDULED_REPEAT": 3}))
    equal(receiver.receive().properties, {"AMQ_SCHEDULED_REPEAT": 3})
    removal = Message(properties={"AMQ_SCHEDULER_ACTION": "REMOVE", "scheduledJobId": "ID:job"})
    equal([sender.send(removal, error_states=[]).remote_state == Delivery.ACCEPTED for _ in range(2)], [True, False])
    endless = {"AMQ_SCHEDULED_REPEAT": -1, "AMQ_SCHEDULED_PERIOD": 1}
    for invalid in {"AMQ_SCHEDULED_CRON": "daily"}, endless, {"AMQ_SCHEDULER_ACTION": "BROWSE"}:
        equal(send_anonymously(c, "again", QUEUE, "refused", **invalid), UNSUPPORTED)
    equal(drain(c, receiver), [])


def case_scheduled_expiry(c: Any) -> None:
    """The time to live of a scheduled message begins after its delay."""
    receiver, expiry = receiver_of(c, "expiring", QUEUE), int(time.time()) + 60
    producer(c, "expiring", QUEUE).send(Message(body="later", ttl=60, expiry_time=expiry, group_id="g",
                                                properties={"AMQ_SCHEDULED_DELAY": 500}))
    message = receiver.receive()
    equal((message.expiry_time, message.group_id), (expiry + 0.5, "g"))


def case_short_outage(c: Any) -> None:
    send(c, "outage", QUEUE, *range(20))
    receiver, done, failures, end = receiver_of(c, "outage", QUEUE), [], 0, time.monotonic() + 3
    while len(done) < 20:
        number, = bodies(drain(c, receiver, 1))
        is_down = time.monotonic() < end
        settle(receiver, Delivery.MODIFIED if is_down else Delivery.ACCEPTED, failed=is_down)
        failures += is_down
        done += [] if is_down else [number]
    equal(done, list(range(20)))
    assert failures <= 4, f"{failures} attempts in 3 s"


def case_declare_old_queue(c: Any) -> None:
    """This runs on version 1.0.0."""
    producer(c, "old", QUEUE)


def case_old_queue(c: Any) -> None:
    equal(attempts_in_queue(c, "old"), 7)


def case_unsupported(c: Any) -> None:
    """These names are refused, unless a queue has them."""
    for name in "x?consumer.noLocal=true", "x?consumer.selector=a", "x?consumer.exclusiv=true", "x?consumer.priority=128":
        refused(UNSUPPORTED, lambda name=name: receiver_of(c, name, QUEUE))
    for name in "orders.>", "orders.*", "a,b", "a,topic://b", "a?consumer.browser=true", "ActiveMQ.DLQ", "Consumer.*.VirtualTopic.a", ",":
        refused(UNSUPPORTED, lambda name=name: receiver_of(c, name, QUEUE))
        producer(c, "/queue/" + name.replace("/", "%2F"))
        send(c, name, QUEUE, name)
        equal(take(c, name), [name])
    for name in "ActiveMQ.Advisory.Connection", "ActiveMQ.Scheduler.Management", "a.>.b", "a?consumer.retroactive=true":
        refused(UNSUPPORTED, lambda name=name: receiver_of(c, name, TOPIC))
    refused(UNSUPPORTED, lambda: producer(c, "invoices.*", QUEUE))
    equal(send_anonymously(c, "a,temp-queue://b", QUEUE, "refused"), UNSUPPORTED)


def case_exclusive_consumers(c: Any) -> None:
    name = "sole?consumer.exclusive=true&consumer.prefetchSize=10"
    ordinary, first, second = (receiver_of(connect(), address, QUEUE) for address in ("sole", name, name))
    receivers = [ordinary, second, first]
    while receivers:
        send(c, name, QUEUE, 1)
        equal(send_anonymously(c, name, QUEUE, "2"), None)
        equal([bodies(drain(one.connection, one)) for one in receivers], [[]] * (len(receivers) - 1) + [[1, "2"]])
        for _ in range(2):
            settle(receivers[-1], Delivery.ACCEPTED)
        receivers.pop().connection.close()
    low, high = (receiver_of(connect(), f"{name}&consumer.priority={priority}", QUEUE) for priority in (-1, 5))
    send(c, "sole", QUEUE, 3)
    equal([bodies(drain(one.connection, one)) for one in (low, high)], [[], [3]])
    subscriber = receiver_of(c, "sole.>?consumer.dispatchAsync=false", TOPIC)
    send(c, "sole.eu?producer.windowSize=1", TOPIC, 4)
    equal(bodies(drain(c, subscriber)), [4])


def case_subscription_of_stomp(c: Any) -> None:
    client = jms_client("app")
    receiver = client.create_receiver("sport", name="all/mine", credit=0, options=[TOPIC, DurableSubscription()])
    equal(bodies(drain(client, receiver)), [b"for JMS"])


def case_permissions(c: Any) -> None:
    """The user may use the names and topics that contain "open"."""
    limited = connect("limited")
    watcher = receiver_of(c, ">", TOPIC)
    refused(DENIED, lambda: producer(limited, "open,secret", TOPIC))
    equal(send_anonymously(limited, "queue://open,secret", TOPIC, "refused"), DENIED)
    equal(send_anonymously(limited, "open,secret", QUEUE, "refused"), DENIED)
    for name in "open,secret", ">":
        refused(DENIED, lambda name=name: receiver_of(limited, name, TOPIC))
    refused(DENIED, lambda: receiver_of(limited, "Consumer.open.VirtualTopic.secret", QUEUE))
    Management(c).call("GET", "/queues/Consumer.open.VirtualTopic.secret", status="404")
    send(limited, "Consumer.open.VirtualTopic.secret", QUEUE, "own")
    unbound, allowed = (receiver_of(limited, f"Consumer.open.VirtualTopic.{name}", QUEUE) for name in ("secret", "open"))
    send(c, "VirtualTopic.secret", TOPIC, "secret")
    send(limited, "VirtualTopic.open,queue://open", TOPIC, "open")
    equal([bodies(drain(limited, one)) for one in (unbound, allowed)], [["own"], ["open"]])
    equal((take(c, "open"), bodies(drain(c, watcher))), (["open"], ["secret", "open"]))


def case_turned_off(c: Any) -> None:
    subscriber, virtual = receiver_of(c, "prices.>", TOPIC), receiver_of(c, "Consumer.A.VirtualTopic.a", QUEUE)
    for topic in "prices.eu", "prices.>", "VirtualTopic.a":
        send(c, topic, TOPIC, topic)
    send(c, "one,two", QUEUE, "at once", AMQ_SCHEDULED_DELAY=3600000, AMQ_SCHEDULED_CRON="* * * * *")
    equal([bodies(drain(c, subscriber)), drain(c, virtual), take(c, "one,two"), take(c, "one")], [["prices.>"], [], ["at once"], []])


if __name__ == "__main__":
    for case in sys.argv[2:]:
        connection = connect()
        globals()[f"case_{case}"](connection)
        connection.close()
