"""The mistakes of the overload drill. They use only AMQP 0-9-1 and the management API, so RabbitMQ can face them too."""

import concurrent.futures
import contextlib
import dataclasses
import http.client
import itertools
import json
import resource
import time
import typing

from amqp_codec import encode_message
from cluster_node import AUTHORIZATION, Problem
from overload_clients import HOST, TIMEOUT, Arguments, Client

FRAME_MAX = 131072
BATCH_BYTES = 1 << 20           # that a publisher sends before it waits for the confirms
DECLARATIONS_PER_REPLY = 200
SMALL_BYTES = 32
DAY_MS = 86_400_000


@dataclasses.dataclass
class Scene:
    """What a mistake needs. All of its clients use the same node, which is the worst case for that node."""
    amqp_port: int
    http_port: int
    scale: float
    hold: float                             # seconds
    report: typing.Callable[[str], None]    # Says how far the mistake has come.

    def scaled(self, count: int) -> int:
        """Applies the scale to a count or a size."""
        return max(2, round(count * self.scale))

    def fill(self, client: Client, messages: typing.Iterable[bytes], count: int) -> None:
        """Publishes the first `count` messages with confirms."""
        batch, size = [], 0
        self.report(f"0 of {count:,} messages confirmed")
        for number, encoded in enumerate(itertools.islice(messages, count), 1):
            batch.append(encoded)
            size += len(encoded)
            if size >= BATCH_BYTES or number == count:
                client.publish_encoded(batch)
                self.report(f"{number:,} of {count:,} messages confirmed")
                batch, size = [], 0

    def backlog(self, count: int, size: int, arguments: Arguments | None = None) -> Client:
        """Fills the queue "jobs", and returns its publisher."""
        client = Client(self.amqp_port)
        client.declare(["jobs"], arguments)
        self.fill(client, itertools.repeat(message("jobs", size)), count)
        return client

    def consumers(self, queues: list[str], prefetch: int) -> list[Client]:
        """Returns one connection with a consumer for each item of `queues`."""
        clients = [Client(self.amqp_port) for _ in queues]
        for client, queue in zip(clients, queues):
            client.limit_receive_buffer()
            client.consume(queue, prefetch)
        return clients

    def request(self, method: str, path: str, body: Arguments | None = None) -> bytes:
        """Calls the management API. The broker may tell the client to try again."""
        limit = time.monotonic() + TIMEOUT
        while True:
            with contextlib.closing(http.client.HTTPConnection(HOST, self.http_port, timeout=TIMEOUT)) as connection:
                connection.request(method, path, json.dumps(body) if body else None,
                                   {"Authorization": AUTHORIZATION, "Content-Type": "application/json"})
                response = connection.getresponse()
                reply = response.read()
            if response.status < 300:
                return reply
            if response.status not in (429, 503) or time.monotonic() > limit:
                raise Problem(f"{path} returned HTTP {response.status} {reply[:200]!r}")
            time.sleep(1)


def message(key: str, size: int, exchange: str = "", **properties: typing.Any) -> bytes:
    """Returns the frames of a persistent message."""
    fields = {"exchange": exchange, "routing_key": key}
    return bytes(encode_message(1, "basic.publish", fields, {"delivery_mode": 2, **properties}, b"." * size, FRAME_MAX))


def busy_workers(scene: Scene) -> None:
    """200 workers with prefetch 250 start on 13,000 messages of 64 KiB, and read nothing."""
    scene.backlog(scene.scaled(13_000), 64 << 10)
    workers = scene.consumers(["jobs"] * scene.scaled(200), 250)
    scene.report(f"{len(workers)} workers subscribed")
    time.sleep(scene.hold)


def queue_listing(scene: Scene) -> None:
    """Four monitoring agents request /api/queues at once, with 20,000 queues."""
    client, agents = Client(scene.amqp_port), 4
    queues = [f"tenant-{number}.events" for number in range(scene.scaled(20_000))]
    for at in range(0, len(queues), DECLARATIONS_PER_REPLY):
        scene.report(f"{at:,} of {len(queues):,} queues declared")
        client.declare(queues[at:at + DECLARATIONS_PER_REPLY])
    scene.report(f"{len(queues):,} queues declared")
    with concurrent.futures.ThreadPoolExecutor(agents) as pool:
        for reply in pool.map(lambda _: scene.request("GET", "/api/queues"), range(agents)):
            if missing := set(queues) - {queue["name"] for queue in json.loads(reply)}:
                raise Problem(f"a listing lacks {len(missing):,} queues")
    scene.report(f"{len(queues):,} queues listed {agents} times")


def length_limit(scene: Scene) -> None:
    """A policy sets max-length on 4 million messages with a dead-letter exchange. Then all nodes restart."""
    count, kept = scene.scaled(4_000_000), scene.scaled(1000)
    client = scene.backlog(count, SMALL_BYTES, {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"})
    client.declare(["dead"])
    scene.request("PUT", "/api/policies/%2F/limit", {"pattern": "^jobs$", "apply-to": "queues", "definition": {"max-length": kept}})
    client.publish_encoded([message("jobs", SMALL_BYTES)])  # A broker may apply the limit only at the next publish.
    excess, moved, moved_at = count + 1 - kept, 0, time.monotonic()
    while moved < excess:
        time.sleep(0.2)
        if (found := client.count_ready("dead")) > moved:
            moved, moved_at = found, time.monotonic()
            scene.report(f"{moved:,} of {excess:,} messages dead-lettered")
        elif time.monotonic() > moved_at + TIMEOUT:
            raise Problem(f"no dead letter arrived for {TIMEOUT:g} s")


def _declare_exchange(scene: Scene, kind: str, arguments: Arguments) -> Client:
    client = Client(scene.amqp_port)
    client.request("exchange.declare", exchange="input", type=kind, durable=True, arguments=arguments)
    client.declare(["jobs"])
    client.request("queue.bind", queue="jobs", exchange="input", routing_key="jobs")
    return client


def delayed_messages(scene: Scene) -> None:
    """An application schedules 1.3 million messages for tomorrow."""
    client = _declare_exchange(scene, "x-delayed-message", {"x-delayed-type": "direct"})
    scene.fill(client, itertools.repeat(message("jobs", SMALL_BYTES, "input", headers={"x-delay": DAY_MS})), scene.scaled(1_300_000))
    time.sleep(scene.hold)


def deduplication_keys(scene: Scene) -> None:
    """An exchange has to remember a million deduplication keys."""
    count, placeholder = scene.scaled(1_000_000), b"#" * 36
    client = _declare_exchange(scene, "x-message-deduplication", {"x-cache-size": count})
    template = message("jobs", SMALL_BYTES, "input", headers={"x-deduplication-header": placeholder})
    scene.fill(client, (template.replace(placeholder, b"%036d" % number) for number in itertools.count()), count)
    time.sleep(scene.hold)


def no_acks(scene: Scene) -> None:
    """A consumer without a prefetch limit reads from 3 million messages, and never acknowledges."""
    count = scene.scaled(3_000_000)
    publisher = scene.backlog(count, SMALL_BYTES)
    [consumer] = scene.consumers(["jobs"], 0)
    read_at = time.monotonic()
    while time.monotonic() < read_at + scene.hold:
        if consumer.discard_input(1 << 20):
            read_at = time.monotonic()
        else:
            time.sleep(0.002)
    scene.report(f"{count - publisher.count_ready('jobs'):,} of {count:,} messages unacknowledged")


def stuck_consumers(scene: Scene) -> None:
    """1,000 consumers with automatic acknowledgement subscribe to 3 million messages, and read nothing."""
    count = scene.scaled(3_000_000)
    publisher = scene.backlog(count, SMALL_BYTES)
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    consumers = [Client(scene.amqp_port) for _ in range(scene.scaled(1000))]
    for consumer in consumers:
        consumer.limit_receive_buffer()
        consumer.consume_unread("jobs")
    ready, moved_at = count, time.monotonic()
    while time.monotonic() < moved_at + scene.hold:
        time.sleep(0.1)
        if (found := publisher.count_ready("jobs")) != ready:
            ready, moved_at = found, time.monotonic()
        scene.report(f"{len(consumers):,} consumers were sent {count - ready:,} messages")


def large_fanout(scene: Scene) -> None:
    """One message of 16 MiB goes to 100 subscribers that each read 320 KiB per second."""
    client, queues = Client(scene.amqp_port), [f"subscriber-{number}" for number in range(scene.scaled(100))]
    client.declare(queues)
    for queue in queues:
        client.request("queue.bind", queue=queue, exchange="amq.fanout")
    subscribers = scene.consumers(queues, 1)
    scene.fill(client, [message("", 16 << 20, "amq.fanout")], 1)
    end, received = time.monotonic() + scene.hold, 0
    while time.monotonic() < end:
        received += sum(subscriber.discard_input(32 << 10) for subscriber in subscribers)
        scene.report(f"{len(subscribers)} subscribers read {received >> 20} MiB")
        time.sleep(0.1)


def many_backlogs(scene: Scene) -> None:
    """A publisher sends 1 GiB in messages of 16 KiB to 32 queues without consumers."""
    client, queues = Client(scene.amqp_port), [f"backlog-{number}" for number in range(32)]
    client.declare(queues)
    scene.fill(client, itertools.cycle([message(queue, 16 << 10) for queue in queues]), scene.scaled(65_536))


def requeue_loop(scene: Scene) -> None:
    """Ten consumers with prefetch 100 requeue 1,000 messages of 4 KiB as fast as they can."""
    scene.backlog(scene.scaled(1000), 4 << 10, {"x-delivery-limit": 1 << 30})
    consumers = scene.consumers(["jobs"] * scene.scaled(10), 100)
    end, requeued = time.monotonic() + scene.hold, 0
    while time.monotonic() < end:
        for consumer in consumers:
            event = consumer.next_event(0)
            while event:
                consumer.send(1, "basic.reject", delivery_tag=event.fields["delivery_tag"], requeue=True)
                requeued += 1
                event = consumer.next_event(0) if consumer.events else None
        time.sleep(0.001)
    scene.report(f"{requeued:,} deliveries requeued")


MISTAKES = {play.__name__.replace("_", "-"): play for play in (
    busy_workers, queue_listing, length_limit, delayed_messages, deduplication_keys, no_acks, stuck_consumers, large_fanout, many_backlogs,
    requeue_loop)}
ENDS_WITH_RESTART = ("length-limit",)
