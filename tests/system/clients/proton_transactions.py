"""Qpid Proton: commits numbered messages to a topic, and moves them from a durable subscription to a queue in transactions.

Usage: proton_transactions.py PORT QUEUE. Reconnects after errors, and prints "progress" after every 5 rounds. When standard
input ends, it prints "done" if every committed message has arrived and no aborted one has.
"""

import contextlib
import itertools
import logging
import sys
import threading

from proton import Message, ProtonException
from proton_cases import Transaction, bodies, capabilities, drain, equal, jms_client, receiver_of, subscribe

name, numbers, committed = sys.argv[2], itertools.count(1), set()
logging.disable(logging.CRITICAL)
stdin = threading.Thread(target=sys.stdin.read, daemon=True)
stdin.start()


def publish(c, topic):
    aborted, transaction, pair = Transaction(c), Transaction(c), (next(numbers), next(numbers))
    aborted.proton.send(topic.link, Message(body="aborted"))
    for number in pair:
        transaction.proton.send(topic.link, Message(body=number, durable=True))
    c.wait(lambda: not topic.link.queued)
    equal((aborted.end(aborted.proton.abort), transaction.end(transaction.proton.commit)), ("aborted", "committed"))
    committed.update(pair)


def move(c, subscription, queue, count):
    """Returns whether there was a message."""
    transaction, messages = Transaction(c), drain(c, subscription, count)
    for message in messages:
        transaction.proton.accept(subscription.fetcher.unsettled.popleft())
        transaction.proton.send(queue.link, message)
    c.wait(lambda: not queue.link.queued)
    equal(transaction.end(transaction.proton.commit), "committed")
    return bool(messages)


def run(c):
    subscription = subscribe(c, name, name)
    topic, queue = c.create_sender(name, name="topic", options=capabilities("topic")), c.create_sender(f"/queues/{name}")
    rounds = 0
    while stdin.is_alive():
        publish(c, topic)
        move(c, subscription, queue, 1)     # The subscription always has a backlog to lose.
        rounds += 1
        if rounds % 5 == 0:
            print("progress", flush=True)
    while move(c, subscription, queue, 100):
        pass
    return set(bodies(drain(c, receiver_of(c, f"/queues/{name}"), 10 ** 6)))


arrived = None
while arrived is None:
    with contextlib.suppress(ProtonException), contextlib.closing(jms_client("mover")) as connection:
        arrived = run(connection)
equal((committed - arrived, "aborted" in arrived), (set(), False))
print("done", flush=True)
