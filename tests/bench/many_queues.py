"""Many queues: their throughput, how long one connection takes to declare them, and what they cost an idle node."""

import time
import typing

import brokers  # also the way to ha/lib
import amqp
import measures
import ratios

QUEUES = 20_000
CHANNELS = 20
IDLE_S = 10.0


def spread(bench: typing.Any, shape: str, seconds: float) -> dict[str, float]:
    """One publisher sends to all queues in turn. The consumers of one of ratios.SPREAD_SHAPES divide the queues among them."""
    _, consumers, prefetch = ratios.SPREAD_SHAPES[shape]
    return {f"{shape}-{queues}": min(measures.steady(measures.full_load(
        bench, bench.system.uris(), 1, 512, seconds, "--queues", queues, "--consumers", consumers, "--prefetch", prefetch)))
        for queues in ratios.SPREADS}


def declare(system: typing.Any, prefix: str, channels: int) -> float:
    """Seconds for all. Each channel waits for its declare-ok before it asks again."""
    node = system.cluster.nodes[0]
    with amqp.connected(node.host, node.amqp_port) as connection:
        for channel in range(2, channels + 1):
            connection.open_channel(channel)
        free, began = list(range(1, channels + 1)), time.monotonic()
        for at in range(QUEUES + channels):
            channel = free.pop() if free else answered(connection)
            if at < QUEUES:
                connection.send(channel, "queue.declare", queue=f"{measures.PREFIX}{prefix}-{at}", durable=True)
        return time.monotonic() - began


def declare_without_waiting(system: typing.Any, prefix: str) -> float:
    """Seconds for all on one channel: with no-wait, but for the last."""
    node = system.cluster.nodes[0]
    with amqp.connected(node.host, node.amqp_port) as connection:
        began = time.monotonic()
        for at in range(QUEUES):
            connection.send(1, "queue.declare", queue=f"{measures.PREFIX}{prefix}-{at}", durable=True, nowait=at < QUEUES - 1)
        answered(connection)
        return time.monotonic() - began


def answered(connection: amqp.Connection) -> int:
    """The channel of the next declare-ok."""
    event = connection.poll(amqp.CALL_TIMEOUT)
    if not event or event.name != "queue.declare-ok":
        raise measures.Failed(f"{event} instead of queue.declare-ok")
    return int(event.channel)


def node_cpu_seconds(system: typing.Any) -> float:
    """Of one node on average."""
    return float(brokers.cpu_seconds(system.pids()) / len(system.pids()))


def declares(run_nodes: typing.Callable[[int], typing.ContextManager[typing.Any]]) -> dict[str, float]:
    """In three new nodes."""
    with run_nodes(brokers.NODES) as bench:
        return {"queues-declare": declare(bench.system, "one", 1), "queues-declare-channels": declare(bench.system, "several", CHANNELS),
                "queues-declare-no-wait": declare_without_waiting(bench.system, "no-wait")}


def idle(cluster: typing.Any, single: typing.Any) -> dict[str, float]:
    """Three nodes and one side by side, once they have given back the memory that declaring took."""
    found = {}
    for system in (cluster, single):
        declare(system, "idle", CHANNELS)
    time.sleep(measures.REST_S)
    before = [node_cpu_seconds(system) for system in (cluster, single)]
    time.sleep(IDLE_S)
    for name, system, used in zip(("queues-idle", "alone-queues-idle"), (cluster, single), before):
        found[name] = 100 * (node_cpu_seconds(system) - used) / IDLE_S
    return found
