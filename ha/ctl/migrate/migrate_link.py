"""The shovels that move the messages in Warren's nodes: the one that returns a stream, their status, and what they leave behind."""

from ..client.api import path_of, quote
from .migrate_brokers import OWN_NAME, Broker, Item, Key, Rabbit, is_link_object, key_of
from .migrate_state import Store

SHOVEL = "shovel"   # the component of their parameters
PREFETCH = 1000     # It is fixed, because a shovel replaces its consumer to change the prefetch, and could lose its turn.


def return_definition(rabbit: Rabbit, stream: Key) -> Item:
    """The shovel begins after the offset that is stored under OWN_NAME."""
    return {"src-uri": f"amqp:///{quote(stream[0])}", "src-queue": stream[1], "src-predeclared": True,
            "src-consumer-args": {"x-stream-offset": "first", "x-stream-reference": OWN_NAME},
            "src-prefetch-count": PREFETCH, "dest-uri": rabbit.uris(stream[0]), "dest-queue": stream[1], "dest-predeclared": True,
            "dest-preserve": True, "dest-await-consumer": False}


def statuses(store: Store) -> dict[str, Item]:
    """Returns the shovels by their names. One that is deleted stays listed until it has settled its messages."""
    return {status["name"]: status for status in store.call.api.find(path_of("shovels", OWN_NAME)) or []}


def trouble_of(status: Item | None) -> str | None:
    """Returns why a shovel cannot move all messages at present, or None."""
    if status is None or status["state"] != "running":
        return f"its shovel is not running: {(status or {}).get('reason') or 'it is starting'}"
    if count := status.get("undeliverable", 0) + status.get("parked", 0):
        return f"{count} messages are undeliverable: {status.get('undeliverable_reason')}"
    return "the target is full or blocks publishers" if status.get("blocked_status") == "flow" else None


def delete_objects(broker: Broker) -> None:
    """Deletes the exchanges that the shovels have declared for themselves. They must have stopped."""
    for exchange in filter(is_link_object, broker.listing("/api/exchanges?disable_stats=true&columns=name,vhost")):
        broker.api.find_and_delete(path_of("exchanges", *key_of(exchange)))
