"""Probes are publishers that bypass HAProxy. They show which servers confirm messages during a fault.

Their messages go to the drill's queues and into its ledger, so a confirm from the wrong side of a partition would also show up
as a lost message.
"""

import contextlib
import itertools
import time
from collections.abc import Iterator
from typing import Any

from cluster_node import Node, Problem
from drill_ledger import Mark
from drill_traffic import Crowd, Publisher, Traffic

RATE = 20.0         # Messages per second of each probe.
QUEUES_MAX = 8      # Each server has a probe for each of the drill's first queues.
TIMEOUT_S = 60.0

publisher_numbers = itertools.count(-1, -1)     # The drill's other publishers count upwards from 0.


class Probe(Publisher):
    def __init__(self, node: Node, queue: str, traffic: Traffic) -> None:
        super().__init__(next(publisher_numbers), queue, RATE, 0, [(node.host, node.amqp_port)], traffic.ledger)
        self.node = node
        self.sent_at: dict[int, float] = {}     # The time of each attempt.

    def send(self, connection: Any, mark: Mark) -> None:
        self.sent_at[mark.attempt] = time.monotonic()
        super().send(connection, mark)

    def confirms_since(self, moment: float) -> int:
        """Counts the confirmed messages that were sent after `moment`. Earlier ones may have been committed before the fault."""
        with self.ledger.lock:
            return sum(sent > moment and (self.number, attempt) in self.ledger.confirmed for attempt, sent in self.sent_at.copy().items())


class Probes(Crowd):
    def __init__(self, servers: list[Node], traffic: Traffic) -> None:
        self.probes = [Probe(node, queue, traffic) for node in servers for queue in traffic.queues[:QUEUES_MAX]]
        self.publishers, self.consumers = list(self.probes), []

    def confirms(self, nodes: list[Node], since: float) -> list[int]:
        """Returns, for each probe on one of `nodes`, how many of the messages that it sent after `since` are confirmed."""
        return [probe.confirms_since(since) for probe in self.probes if probe.node in nodes]

    def expect(self, serving: list[Node], stopped: list[Node], hold: float) -> str:
        """Watches for at least `hold` seconds from now, and returns what it saw.

        Raises Problem if one of `stopped` confirms anything, or unless all of `serving` confirm on every queue. They must do so
        in the second half of the time, so that a server which gives up after a while does not pass.
        """
        began = time.monotonic()
        time.sleep(hold)
        while not any(self.confirms(stopped, began)):
            if all(self.confirms(serving, began + hold / 2)):
                return ", ".join(f"{sum(self.confirms([node], began))} confirms from {node.name}" for node in serving + stopped)
            if time.monotonic() > began + hold + TIMEOUT_S:
                silent = [node for node in serving if not all(self.confirms([node], began + hold / 2))]
                raise Problem(f"{names(silent)} should have continued, but did not confirm on every queue within {TIMEOUT_S:.0f} s")
            time.sleep(0.1)
        wrong = names([node for node in stopped if any(self.confirms([node], began))])
        if any(self.confirms(serving, began)):
            raise Problem(f"two masters: {wrong} confirmed messages while cut off from {names(serving)}, which also did")
        raise Problem(f"{wrong} should have stopped serving, but confirmed messages")


@contextlib.contextmanager
def probing(servers: list[Node], traffic: Traffic) -> Iterator[Probes]:
    """Runs probes on all servers. They must get confirms before and after the block, which proves that they work."""
    probes = Probes(servers, traffic)
    probes.start()
    try:
        probes.expect(servers, [], 0)
        yield probes
        probes.expect(servers, [], 0)
    except BaseException:
        probes.finish_publishing(0)
        raise
    if unconfirmed := probes.finish_publishing(TIMEOUT_S):
        raise Problem(f"{unconfirmed} messages that were published directly to the servers were never confirmed")


def names(nodes: list[Node]) -> str:
    return ", ".join(node.name for node in nodes)
