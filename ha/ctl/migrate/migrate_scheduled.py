"""Finds the messages that wait for a time, and the queues that they will reach.

Neither broker tells how long such a message has waited, so moving it would make it late. It stays until it is due."""

import collections
import math
import typing

from ..client.api import path_of
from .migrate_brokers import Broker, Item, Key, Rabbit, is_stream, is_temporary, key_of, setting_of
from .migrate_limits import limit_of

SAFE_DELIVERY_LIMIT = 1000  # Looking at the first message of a quorum queue on RabbitMQ counts as a delivery.


def unread_with_dead_letters(broker: Broker, queues: dict[Key, Item]) -> set[Key]:
    """Returns the queues that can be delay queues: they have a dead-letter exchange, and no client takes their messages."""
    found = {key for key, queue in queues.items()
             if not is_stream(queue) and not is_temporary(queue) and setting_of(queue, "dead-letter-exchange") is not None}
    if not found:
        return found
    for queue in broker.listing("/api/queues?columns=name,vhost,consumers,message_stats"):
        if queue.get("consumers") or any((queue.get("message_stats") or {}).get(name) for name in ("ack", "deliver_no_ack", "get_no_ack")):
            found.discard(key_of(queue))
    return found


def without_consumers(broker: Broker, keys: set[Key]) -> set[Key]:
    """Asks the queues themselves, because RabbitMQ's statistics can be old or absent. It needs permissions in their vhosts."""
    return keys - {key for key, (_, consumers) in broker.count(keys).items() if consumers} if isinstance(broker, Rabbit) else keys


def delay_queues(broker: Broker, unread: dict[Key, Item], counts: dict[Key, int]) -> dict[Key, float]:
    """Returns those of the `unread` queues that have a TTL, or whose first message has one, with that TTL in milliseconds."""
    ttls = {key: limit_of(queue, "message-ttl") for key, queue in unread.items()}
    ttls |= {key: _ttl_of_first(broker, unread[key]) for key, ttl in ttls.items() if ttl == math.inf and counts.get(key, 0) > 0}
    return {key: ttl for key, ttl in ttls.items() if ttl < math.inf}


def _ttl_of_first(broker: Broker, queue: Item) -> float:
    if isinstance(broker, Rabbit):
        properties = broker.first_properties(key_of(queue)) if limit_of(queue, "delivery-limit") >= SAFE_DELIVERY_LIMIT else {}
    else:
        found = broker.api.post(path_of("queues", *key_of(queue), "peek"), {"count": 1, "states": ["ready"]})["messages"]
        properties = next((message.get("properties") or {} for message in found), {})
    return float(properties.get("expiration") or math.inf)


def delayed_exchanges(broker: Broker) -> list[Item]:
    return [one for one in broker.listing("/api/exchanges?columns=name,vhost,type,messages_delayed") if one["type"] == "x-delayed-message"]


def reached_queues(broker: Broker, delaying: set[Key]) -> dict[Key, Item]:
    """Returns the queues of any kind to which the broker routes the due messages of the `delaying` queues and of delayed exchanges."""
    exchanges = list(map(key_of, delayed_exchanges(broker)))
    if not delaying and not exchanges:
        return {}
    queues = broker.queues()    # An export lacks exclusive queues and their bindings.
    routes = {kind: broker.listing(f"/api/{kind}") for kind in ("bindings", "policies", "exchanges")}
    return {key: queues[key] for key in destinations(routes, queues, delaying & queues.keys(), delaying & queues.keys(), exchanges)}


def missed_queues(source: Broker, target: Broker, delaying: set[Key]) -> set[Key]:
    """Returns the queues that the target would route the source's scheduled messages to, and that a drain does not serve."""
    wanted = reached_queues(target, delaying)
    return wanted.keys() - {key for key, queue in reached_queues(source, delaying).items() if not is_temporary(queue)} if wanted else set()


def destinations(definitions: Item, queues: dict[Key, Item], delaying: set[Key], holders: typing.Iterable[Key],
                 exchanges: typing.Iterable[Key]) -> set[Key]:
    """Returns the queues that the dead letters of `holders` and the messages of `exchanges` can reach, whatever their routing keys.

    They pass through the `delaying` queues, which are not in the result."""
    following: dict[tuple[str, Key], list[tuple[str, Key]]] = collections.defaultdict(list)
    for one in definitions["bindings"]:
        following["exchange", (one["vhost"], one["source"])].append((one["destination_type"], (one["vhost"], one["destination"])))
    alternates = [(one["vhost"], one["definition"].get("alternate-exchange")) for one in definitions["policies"]]
    for one in definitions["exchanges"]:
        if alternate := (one.get("arguments") or {}).get("alternate-exchange"):
            following["exchange", key_of(one)].append(("exchange", (one["vhost"], alternate)))

    def after_queue(key: Key) -> list[tuple[str, Key]]:
        exchange, routing_key = (setting_of(queues[key], f"dead-letter-{name}") for name in ("exchange", "routing-key"))
        if exchange != "":
            return [("exchange", (key[0], exchange))]
        return [("queue", other) for other in queues if other[0] == key[0] and routing_key in (None, other[1])]

    waiting = [*(("exchange", key) for key in exchanges), *(step for key in holders for step in after_queue(key))]
    reached = set()
    while waiting:
        kind, key = step = waiting.pop()
        if step not in reached and key[1] is not None:
            reached.add(step)
            if kind == "exchange":
                waiting += [*following[step], *(("exchange", one) for one in alternates if one[0] == key[0])]
            elif key in delaying:
                waiting += after_queue(key)
    return {key for kind, key in reached if kind == "queue" and key in queues} - delaying
