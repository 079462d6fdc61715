"""Messages of one value of a header go to one consumer at a time, in order, whatever dies."""

import collections
import random

import amqp
import kit

KEYS, MESSAGES, PREFETCH = 20, 6000, 30


class Worker:
    """A consumer that acks now and then, and knows what it holds."""

    def __init__(self, connection: amqp.Connection) -> None:
        self.connection = connection
        self.held: collections.deque[tuple[int, int]] = collections.deque()    # (delivery tag, key)
        connection.call(1, "basic.qos", prefetch_count=PREFETCH)
        connection.call(1, "basic.consume", queue="orders")

    def holds(self, key: int) -> bool:
        return any(key == held for _, held in self.held)

    def ack_some(self, count: int) -> None:
        for _ in range(min(count, len(self.held))):
            self.connection.ack(1, self.held.popleft()[0])


def publish(client: amqp.Connection) -> None:
    client.call(1, "queue.declare", queue="orders", durable=True, arguments={"x-message-group": "customer"})
    publisher = kit.Publisher(client)
    for at in range(MESSAGES):
        publisher.send("orders", b"%d" % at, headers={"customer": at % KEYS})
        publisher.settle(500)
    publisher.settle()


def test_order_outlives_leaders_and_consumers() -> None:
    """Each of 20 customers' messages come in order and to one consumer at a time, while the leader dies and a consumer leaves"""
    with kit.cluster() as cluster:
        with kit.connected(cluster.nodes[0]) as client:
            publish(client)
        leader = cluster.leader("orders")
        others = kit.others(cluster, leader)
        workers = [Worker(kit.connect(others[at % 2])) for at in range(4)]
        chance, last = random.Random(1), [-1] * KEYS
        seen: set[int] = set()
        while len(seen) < MESSAGES:
            if leader and len(seen) > MESSAGES // 3:
                kit.kill(leader)
                leader = None
            if len(workers) == 4 and len(seen) > 2 * MESSAGES // 3:
                workers.pop().connection.close()
            for worker in workers:
                event = worker.connection.poll(0.002)
                if event is None:
                    worker.ack_some(PREFETCH)
                    continue
                number = int(event.body)
                key = number % KEYS
                assert not any(other.holds(key) for other in workers if other is not worker), \
                    f"message {number} came while another consumer held one of customer {key}"
                assert event.fields["redelivered"] or number > last[key], f"message {number} of customer {key} came after {last[key]}"
                assert number in seen or number == last[key] + KEYS or last[key] == -1, \
                    f"message {number} of customer {key} overtook one after {last[key]}"
                last[key] = max(last[key], number)
                seen.add(number)
                worker.held.append((event.fields["delivery_tag"], key))
                if chance.random() < 0.3:
                    worker.ack_some(chance.randrange(PREFETCH // 2))
        for worker in workers:
            worker.connection.close()
