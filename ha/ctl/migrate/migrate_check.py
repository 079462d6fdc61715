"""Finds what would fail or behave differently after a migration. It changes nothing on either broker."""

import typing

from ..cli.outcome import Failure
from ..client.api import path_of
from . import migrate_limits
from .migrate_brokers import OWN_NAME, Broker, Item, Key, Rabbit, is_stream, key_of, length_of, named
from .migrate_findings import NOTE, Finding, about, risk
from .migrate_state import Store
from .migrate_stream_client import StreamRefused, reading

MESSAGE_OVERHEAD = 200      # bytes for a message's properties and index entry, which RabbitMQ's figures leave out
SAMPLE_CHUNKS = 20          # RabbitMQ does not report the size of a stream


def keys_where(queues: dict[Key, Item], test: typing.Callable[[Item], typing.Any]) -> list[str]:
    return [named(key) for key, queue in queues.items() if test(queue)]


def check_pair(rabbit: Rabbit, warren: Broker) -> None:
    """Raises a Failure if there can be no migration between the two."""
    if rabbit.api.exchange("GET", "/api/cluster/members")[0] == 200:
        raise Failure(f"{rabbit.api.url} is a Warren cluster; give RabbitMQ's management URL, and Warren's with --url")
    if not warren.api.find("/api/cluster/members"):
        raise Failure(f"{warren.api.url} is not a Warren cluster")
    rabbit.check_amqp()


def check_names(rabbit: Rabbit, store: Store) -> None:
    """Raises a Failure if the names that a new migration takes over, and deletes at its end, are in use."""
    if rabbit.api.find(path_of("users", OWN_NAME)):
        raise Failure(f"RabbitMQ already has the user '{OWN_NAME}'. If another Warren cluster is migrating from it, finish that migration "
                      "first. Otherwise delete the user, and log in as another administrator")
    if store.is_foreign():
        raise Failure(f"Warren's vhost '{OWN_NAME}' has queues, but a migration needs that name for itself; delete the vhost first")


def risks_of_limits(moved: dict[Key, Item], there: dict[Key, Item], target: Broker) -> list[Finding]:
    """What the target's queues, `there`, could discard of the moved messages."""
    def overflows(queue: Item) -> bool:
        """A shovel cannot make RabbitMQ wait where it would drop the oldest messages."""
        other = known.get(key_of(queue))
        return other is not None and not is_stream(queue) and length_of(queue) > 0 and migrate_limits.drops_head(other) and \
            any((queue.get(column) or 0) + (other.get(column) or 0) > migrate_limits.limit_of(other, key)
                for column, key in zip(("messages", "message_bytes"), migrate_limits.LENGTHS))

    unknown = {key for key, queue in moved.items() if any(migrate_limits.POLICY not in side for side in (queue, there.get(key, queue)))}
    known = {key: queue for key, queue in there.items() if key not in unknown}
    return [*risk("limits", "RabbitMQ does not report the current policies of these queues; check that they are running, and that it "
                            "collects statistics", map(named, unknown)),
            *risk("limits", f"{target.title} could discard moved messages, because these settings are stricter there; change the policies",
                  _stricter(moved, known)),
            *risk("limits", "RabbitMQ would drop messages, because those of both brokers exceed the length limit; consume some first",
                  keys_where(moved, overflows) if isinstance(target, Rabbit) else []),
            *about(NOTE, "these queues have no delivery limit in Warren, and get RabbitMQ's default of 20; a policy there with "
                         "delivery-limit -1 removes it",
                   (named(key) for key in moved.keys() & known.keys() if migrate_limits.gains_default_limit(moved[key], known[key])))]


def _stricter(old: dict[Key, Item], new: dict[Key, Item]) -> list[str]:
    return [f"{setting} of {named(key)}" for key in old.keys() & new.keys()
            for setting in migrate_limits.stricter_settings(old[key], new[key])]


def disk_bytes(queues: dict[Key, Item], rabbit: Rabbit) -> tuple[int, list[Finding]]:
    """Estimates the space for one replica of everything."""
    total, unknown = 0, []
    for key, queue in queues.items():
        if not is_stream(queue):
            total += (queue.get("message_bytes") or 0) + length_of(queue) * MESSAGE_OVERHEAD
        elif (size := _message_size(rabbit, key)) is None:
            unknown.append(named(key))
        else:
            total += round(size * length_of(queue))
    return total, about(NOTE, "the estimate of the disk space leaves out these streams, which this user cannot read", unknown)


def _message_size(rabbit: Rabbit, key: Key) -> float | None:
    if not rabbit.stream_port:
        return None
    try:
        with reading(rabbit, key) as reader:
            entries = [(len(entry), count) for chunk in reader.chunks(None, SAMPLE_CHUNKS) for entry, count in chunk.entries]
    except Failure as failure:
        if isinstance(failure.__cause__, StreamRefused):
            return None
        raise
    return sum(size for size, _ in entries) / max(sum(count for _, count in entries), 1)


def disk_risks(needed_bytes: int, warren: Broker) -> list[Finding]:
    return risk("capacity", "these nodes have less free disk space than one replica of the messages needs",
                (node["name"] for node in warren.api.get("/api/nodes")
                 if node.get("disk_free") and node["disk_free"] - (node.get("disk_free_limit") or 0) < needed_bytes))
