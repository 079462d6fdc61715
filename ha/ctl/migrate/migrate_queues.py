"""The shovels of a migration: one for each queue."""

from ..client.api import path_of, quote
from .migrate_brokers import OWN_NAME, Item, Key, Rabbit, is_stream, setting_of
from .migrate_state import TO_WARREN, Store, name_for

PREFETCH = 1000     # It is fixed, because a shovel replaces its consumer to change the prefetch, and could lose its turn.
# With these settings, a message that waits in the target without a consumer could be dropped there, or be dead-lettered to a
# queue whose consumers have not moved yet.
LIMITS = ("message-ttl", "expires", "max-length", "max-length-bytes", "dead-letter-exchange")


def shovel_name(key: Key) -> str:
    """Both directions have the same name, so two shovels can never pass a message to and fro."""
    return name_for(*key)


def awaits_consumer(queue: Item, consumers: int) -> bool:
    """Whether a queue's messages have to stay at the source until the target has a consumer."""
    return not is_stream(queue) and (consumers > 0 or any(setting_of(queue, key) is not None for key in LIMITS))


def definition(rabbit: Rabbit, direction: str, queue: Item, awaits: bool) -> Item:
    local, remote = f"amqp:///{quote(queue['vhost'])}", rabbit.uris(queue["vhost"])
    source, target = (remote, local) if direction == TO_WARREN else (local, remote)
    # Consumers that are still at the source go first. A stream has a shovel only in a rollback.
    # The rollback reports compressed messages itself.
    of_stream: Item = {"x-stream-offset": "first", "x-stream-reference": OWN_NAME, "x-skip-compressed": True}
    arguments = of_stream if is_stream(queue) else {"x-priority": -1}
    return {"src-uri": source, "src-queue": queue["name"], "src-predeclared": True, "src-consumer-args": arguments,
            "src-prefetch-count": PREFETCH, "dest-uri": target, "dest-queue": queue["name"], "dest-predeclared": True,
            "dest-preserve": True, "dest-await-consumer": awaits}


def direction_matches(shovel: Item, direction: str) -> bool:
    return isinstance(shovel["src-uri"], list) == (direction == TO_WARREN)


def replace_all(store: Store, wanted: dict[str, Item]) -> None:
    """Leaves exactly these shovels. One that is unchanged keeps running."""
    for name in store.listing("shovel").keys() - wanted.keys():
        store.delete(name, "shovel")
    store.write(wanted, "shovel")


def statuses(store: Store) -> dict[str, Item]:
    return {status["name"]: status for status in store.call.api.find(path_of("shovels", OWN_NAME)) or []}


def trouble_of(status: Item | None) -> str | None:
    """Returns why a shovel cannot move all messages at present, or None."""
    if status is None or status["state"] != "running":
        return f"its shovel is not running: {(status or {}).get('reason') or 'it is starting'}"
    if status.get("undeliverable"):
        return f"{status['undeliverable']} messages are undeliverable: {status.get('undeliverable_reason')}"
    return "the target is full or blocks publishers" if status.get("blocked_status") == "flow" else None
