"""The work of the soak on one node: the clients of all protocols, either for the whole run or for one round."""

import contextlib
import typing
from collections.abc import Callable, Iterator

import kit

from . import clients


@contextlib.contextmanager
def connected(node: typing.Any, base_ports: dict[str, int], name: str, is_long_lived: bool) -> Iterator[Callable[[], float]]:
    """Yields a function that sends messages over each protocol, and returns the confirm latency in ms. `name` must be new."""
    ports = {protocol: base + node.number for protocol, base in base_ports.items()}
    with contextlib.ExitStack() as stack:
        amqp = stack.enter_context(clients.amqp(node, name))
        others = [stack.enter_context(client) for client in (
            clients.amqp10(node, f"{name}-amqp10"),
            clients.mqtt(node.host, ports["mqtt"], f"{name}-mqtt"),
            clients.stomp(node.host, ports["stomp"], f"{name}-stomp"),
            clients.stream(node, ports["stream"], f"{name}-stream"),
            # An idempotent producer is remembered for days, so a new one in each round would look like a leak.
            clients.kafka(node.kafka, f"{name}-kafka", is_idempotent=is_long_lived))]

        def round_trips() -> float:
            latency_ms = amqp()
            for round_trip in others:
                round_trip()
            assert name in [queue["name"] for queue in node.get_json("/api/queues", timeout=kit.PATIENCE)]
            return latency_ms

        yield round_trips


def churn(node: typing.Any, base_ports: dict[str, int], name: str) -> None:
    """Uses new connections, queues and consumers once, and leaves nothing behind."""
    with connected(node, base_ports, name, is_long_lived=False) as round_trips:
        round_trips()


@contextlib.contextmanager
def down(cluster: typing.Any, node: typing.Any, stop: Callable[[typing.Any], None]) -> Iterator[None]:
    """Stops a node. Afterwards it starts the node, which must deliver the messages that it confirmed before."""
    name = "across-restart"
    with kit.connected(node) as client:
        kit.declare(client, name)
        kit.publish(client, name, clients.BODIES)
    stop(node)
    yield
    kit.start(cluster, node)
    with kit.connected(node) as client:
        assert kit.bodies_of(kit.consume(client, name, len(clients.BODIES))) == clients.BODIES
