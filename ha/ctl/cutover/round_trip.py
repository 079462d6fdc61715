"""Removes what an earlier cut-over to RabbitMQ has left on both brokers, when the vhosts move to Warren again."""

import contextlib

from ..cli.outcome import Failure, Refused
from ..cli.progress import Progress
from ..client.api import path_of
from ..migrate import migrate_streams
from ..migrate.migrate_brokers import OWN_NAME, Broker, Item, Key, is_stream, key_of
from ..migrate.migrate_state import Store
from . import fence
from .pair import Pair
from .shovels import RETURN_PREFIX

SEARCHED = 100_000  # messages of a queue. The exchange of a longer one stays.


def returned_streams(warren: Broker, store: Store, queues: dict[Key, Item], reverses: bool) -> set[Key]:
    """Returns those streams among Warren's `queues` that a cut-over has closed, after it gave all their messages to RabbitMQ."""
    closed = set(warren.vhost_names()) if reverses else fence.sealed(warren)
    return {key for key, queue in queues.items() if is_stream(queue) and key[0] in closed and _has_returned(warren, store, key, queue)}


def _has_returned(warren: Broker, store: Store, key: Key, stream: Item) -> bool:
    """The way back has deleted the operator's permissions, so only the cut-over's own user can tell. It asks before it deletes."""
    try:
        return not migrate_streams.StreamCopy(warren.api, store, key, Progress("cutover", True)).published_in_warren(stream)
    except Refused as refused:
        if refused.status not in (401, 403) or warren.api.username == OWN_NAME:
            raise
        return True


def discard_streams(pair: Pair) -> None:
    """RabbitMQ's streams have continued since, so they are copied again from their start. Call it before Warren is unsealed."""
    if not pair.is_forward:
        return
    there, records = pair.rabbit.queues(), pair.store.listing()
    queues = {key: queue for key, queue in pair.warren.queues().items()
              if is_stream(there.get(key, {})) and migrate_streams.record_name(key) not in records}
    for key in returned_streams(pair.warren, pair.store, queues, pair.journal.state["reverses"]):
        pair.warren.api.find_and_delete(path_of("queues", *key))


def discard_exchanges(pair: Pair) -> list[str]:
    """Deletes the exchanges through which messages have returned to RabbitMQ, and explains those that stay in Warren.

    Call it when all messages have moved."""
    if not pair.is_forward:
        return []
    with contextlib.suppress(Failure):  # RabbitMQ may have been stopped.
        for key in _exchanges_of(pair.rabbit):
            pair.rabbit.api.find_and_delete(path_of("exchanges", *key))
    return discard_unused_exchanges(pair.warren)


def discard_unused_exchanges(warren: Broker) -> list[str]:
    """Explains those that stay. A consumer may publish a retry to its delivery's exchange, so one stays while a message names it."""
    kept, denied = 0, set()
    for key in _exchanges_of(warren):
        try:
            bindings = warren.api.find(path_of("exchanges", *key, "bindings", "source")) or []
            if any(_is_named(warren, (key[0], one["destination"]), key[1]) for one in bindings):
                kept += 1
            else:
                warren.api.find_and_delete(path_of("exchanges", *key))
        except Refused as refused:
            if refused.status not in (401, 403):
                raise
            denied.add(key[0])
    return [*([f"Warren keeps {kept} exchanges {RETURN_PREFIX}*, to which the consumers of queued messages can publish retries. When "
               "those messages are consumed, warrenctl migrate finish deletes them."] if kept else []),
            *(f"You lack the permissions to delete the exchanges {RETURN_PREFIX}* in vhost '{vhost}'." for vhost in sorted(denied))]


def about_exchanges(pair: Pair) -> list[str]:
    """Explains those that stay on RabbitMQ. Without them, it would drop the retries of the returned messages."""
    with contextlib.suppress(Failure):
        if count := len(_exchanges_of(pair.rabbit)):
            return [f"Returned messages name {count} exchanges {RETURN_PREFIX}* on RabbitMQ, to which consumers can publish retries. Leave "
                    "them there; each is deleted with its queue, or by the next cut-over."]
    return []


def _exchanges_of(broker: Broker) -> list[Key]:
    return [key_of(one) for one in broker.listing("/api/exchanges?disable_stats=true&columns=name,vhost")
            if one["name"].startswith(RETURN_PREFIX)]


def _is_named(warren: Broker, queue: Key, exchange: str) -> bool:
    request: Item = {"count": 1000, "truncate": 0}
    for _ in range(SEARCHED // request["count"]):
        reply = warren.api.post(path_of("queues", *queue, "peek"), request)
        if reply["skipped"] or any(message["exchange"] == exchange for message in reply["messages"]):
            return True
        if reply["next"] is None:
            return False
        request["cursor"] = reply["next"]
    return True
