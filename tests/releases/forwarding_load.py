"""A client that makes the broker pass messages on while nodes restart, and records what was confirmed and what arrived.

Dead letters and moved messages go to short queues that refuse them until the client has made room.
"""

import contextlib
import http.client
import itertools
import threading

import contents  # noqa: F401 finds the other modules
import kit
from cluster import Cluster
from cluster_node import Node, Problem
from later_contents import read

ROUND_PAUSE = 0.02
DRAIN_EVERY = 10    # rounds; the short queues are full long before
SHORT = {"x-overflow": "reject-publish"}     # a policy gives the length
QUEUES = {
    "expiring": {"x-message-ttl": 20, "x-overflow": "reject-publish", "x-dead-letter-strategy": "at-least-once",
                 "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead-lettered"},
    "dead-lettered": SHORT,
    "moving": {},
    "moved": SHORT,
    "delayed": {},
    "committed": {},
    "stream": {"x-queue-type": "stream"},
}
TARGETS = ("dead-lettered", "moved", "delayed", "committed")
NODE_IS_GONE = (Problem, http.client.HTTPException, *kit.amqp.LOSSES)


class ForwardingLoad(threading.Thread):
    def __init__(self, cluster: Cluster) -> None:
        super().__init__(daemon=True)
        self.nodes: list[Node] = cluster.nodes
        self.confirmed: dict[str, set[bytes]] = {target: set() for target in (*TARGETS, "stream")}
        self.arrived: dict[str, set[bytes]] = {target: set() for target in self.confirmed}
        self.rounds = 0     # that came to their end
        self.numbers = itertools.count()
        self.stopping = threading.Event()
        self.last_error: Exception | None = None
        self.nodes[0].change("PUT", "/api/policies/%2F/short",
                             body={"pattern": "^(dead-lettered|moved)$", "definition": {"max-length": 3}, "apply-to": "queues"})
        with kit.connected(self.nodes[0]) as connection:
            for queue, arguments in QUEUES.items():
                kit.declare(connection, queue, arguments=arguments)
            connection.call(1, "exchange.declare", exchange="later", type="x-delayed-message", durable=True,
                            arguments={"x-delayed-type": "fanout"})
            connection.call(1, "queue.bind", queue="delayed", exchange="later", routing_key="")

    def run(self) -> None:
        for node in itertools.cycle(self.nodes):
            if self.stopping.wait(ROUND_PAUSE):
                return
            try:
                with kit.connected(node) as connection:
                    while not self.stopping.wait(ROUND_PAUSE):
                        self.one_round(node, connection)
            except NODE_IS_GONE as error:
                self.last_error = error

    def one_round(self, node: Node, connection: kit.amqp.Connection) -> None:
        books, body = kit.Publisher(connection), b"%d" % next(self.numbers)

        def is_confirmed(queue: str, exchange: str = "", **headers: object) -> bool:
            count = len(books.confirmed)
            books.send(queue, body, exchange, headers={name.replace("_", "-"): value for name, value in headers.items()})
            books.settle()
            return len(books.confirmed) > count

        def publish(target: str, queue: str, exchange: str = "", **headers: object) -> None:
            if is_confirmed(queue, exchange, **headers):
                self.confirmed[target].add(body)

        half_is_open = is_confirmed("committed", x_half_message=body.decode())
        publish("dead-lettered", "expiring")
        publish("moved", "moving")
        publish("delayed", "", "later", x_delay=500)
        publish("stream", "stream")
        if half_is_open:
            publish("committed", "committed", x_half_commit=body.decode())
        self.rounds += 1
        if self.rounds % DRAIN_EVERY == 0:
            self.drain(node, connection)

    def drain(self, node: Node, connection: kit.amqp.Connection) -> None:
        node.change("POST", "/api/queues/%2F/moving/actions", body={"action": "move", "to": "moved"})
        for queue in TARGETS:
            while message := kit.get(connection, queue, no_ack=False):
                self.arrived[queue].add(message.body)
                connection.ack(1, message.fields["delivery_tag"])

    def wait_for_progress(self) -> None:
        """Returns when every kind of traffic has run again."""
        wanted = self.rounds + 2 * DRAIN_EVERY
        kit.wait_for(f"forwarding traffic (last error: {self.last_error})", lambda: self.rounds >= wanted)

    def stop(self) -> None:
        self.stopping.set()
        self.join()

    def missing(self) -> dict[str, list[bytes]]:
        lost = {target: sorted(self.confirmed[target] - self.arrived[target]) for target in self.confirmed}
        return {target: bodies for target, bodies in lost.items() if bodies}

    def collect_the_rest(self) -> None:
        """After stop(): lifts the length limits, and takes messages until none is missing or none comes any more."""
        node = self.nodes[0]
        node.change("DELETE", "/api/policies/%2F/short")
        with kit.connected(node) as connection:
            def complete() -> bool:
                self.drain(node, connection)
                return not self.missing()

            length = kit.declare(connection, "stream", passive=True).fields["message_count"]
            self.arrived["stream"].update(read(connection, "stream", length, x_stream_offset="first"))
            with contextlib.suppress(AssertionError):   # the caller reports what is missing
                kit.wait_for("the forwarded messages", complete)
