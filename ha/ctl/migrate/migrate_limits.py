"""Compares the limits under which each broker discards a queue's messages.

Only the brokers decide which policy applies to a queue. This module asks them, and adds the queue's arguments."""

import math
import time
import typing

from ..client.api import path_of
from .migrate_brokers import OWN_NAME, Broker, Item, Key, Rabbit, is_stream, is_temporary, key_of, setting_of

POLICY = "effective_policy_definition"
LENGTHS = ("max-length", "max-length-bytes")
AGE_UNITS_S = {"s": 1, "m": 60, "h": 3600, "D": 86400, "M": 30 * 86400, "Y": 365 * 86400}
DEFAULT_DELIVERY_LIMIT = 20     # of a quorum queue in RabbitMQ 4
STATISTICS_AGE_S = 11.0         # RabbitMQ's queues report every 5 seconds, and it collects their reports as often.
STATISTICS_TIMEOUT_S = 40.0
# This operator policy yields to every other one, and to every lower limit, so it replaces only the default limit.
LIFTING_POLICY = {"pattern": ".*", "apply-to": "quorum_queues", "priority": -2 ** 31, "definition": {"delivery-limit": 2 ** 31 - 1}}


# --- asking the brokers ---

def current_queues(broker: Broker) -> dict[Key, Item]:
    """Returns the queues with the policies that apply now. A queue lacks POLICY if RabbitMQ has not reported it in time."""
    if not isinstance(broker, Rabbit):
        return broker.queues()
    deadline, queues = time.monotonic() + STATISTICS_TIMEOUT_S, _ask_rabbitmq(broker)
    while time.monotonic() < deadline and any(POLICY not in queue and not is_temporary(queue) for queue in queues.values()):
        time.sleep(1)
        queues = {key: queue for key, queue in _ask_rabbitmq(broker).items() if key in queues or POLICY in queue}
    return queues


def _ask_rabbitmq(rabbit: Rabbit) -> dict[Key, Item]:
    """RabbitMQ 4.2 has current values in its listing without statistics. Older versions have them only in the statistics."""
    policies = {(kind, *key_of(one)): one for kind, path in (("policy", "policies"), ("operator_policy", "operator-policies"))
                for one in rabbit.listing(f"/api/{path}")}
    if rabbit.policies_seen[0] != policies:
        rabbit.policies_seen = policies, time.monotonic()
    is_settled, vhosts = time.monotonic() - rabbit.policies_seen[1] >= STATISTICS_AGE_S, {vhost for _, vhost, _ in policies}
    overview, queues = rabbit.api.get("/api/overview"), rabbit.queues()
    direct = {key_of(one): one
              for one in rabbit.listing(f"/api/queues?disable_stats=true&columns=name,vhost,policy,operator_policy,{POLICY}")}
    for key, queue in queues.items():
        queue.update(rabbitmq_defaults=overview["rabbitmq_version"], is_on_rabbitmq=True,
                     allows_operator_policy=overview.get("is_op_policy_updating_enabled", True))
        if POLICY in direct.get(key, {}):
            queue.update(direct[key])
        elif key[0] not in vhosts:
            queue.update({POLICY: {}, "policy": None, "operator_policy": None})
        elif not is_settled or _is_outdated(queue, direct.get(key, {}), policies):
            queue.pop(POLICY, None)
        if POLICY in queue and queue.get("operator_policy") == OWN_NAME:    # It ends with the migration.
            own = policies.get(("policy", key[0], queue.get("policy") or ""), {})
            queue.update({POLICY: own.get("definition", {}), "operator_policy": None})
    return queues


def _is_outdated(queue: Item, direct: Item, policies: dict[tuple[str, str, str], Item]) -> bool:
    """Recognises old statistics by their content, because RabbitMQ can be configured to collect them less often."""
    named = [policies.get((kind, queue["vhost"], queue[kind]), {}).get("definition", {})
             for kind in ("policy", "operator_policy") if queue.get(kind)]
    reported = queue.get(POLICY) or {}
    return bool(direct.get("policy") and direct["policy"] != queue.get("policy")) or set(reported) != set().union(*named) or \
        any(all(one.get(key) != value for one in named) for key, value in reported.items())


def after_import(warren: Broker, document: Item, queues: dict[Key, Item]) -> dict[Key, Item]:
    """Returns `queues` with the policies that a dry run of `document` gives them. Each must be in Warren or in `document`."""
    if not queues:
        return {}
    new = {key_of(queue): queue for queue in document["queues"]}
    entries = [new.get(key, {"vhost": key[0], "name": key[1]}) for key in queues]
    frame = {kind: document[kind] for kind in ("vhosts", "parameters", "policies")}
    reply = warren.api.post("/api/cluster/definitions/check?queue_policies=true", {**frame, "queues": entries})
    return {key_of(one): {**queues[key_of(one)], **one, "is_on_rabbitmq": False} for one in reply["queues"]}


# --- comparing ---

def stricter_settings(old: Item, new: Item) -> list[str]:
    """Returns the settings under which the queue `new` can discard a message that `old` keeps or dead-letters."""
    if is_stream(old):
        # A stream's policy replaces its argument, but an operator policy may only lower it.
        return [key for key in ("max-age", "max-length-bytes")
                if min(_retention(new, key)[:None if new.get("operator_policy") else 1]) < _retention(old, key)[0]]
    found = [key for key in ("message-ttl", "expires", "delivery-limit", *(LENGTHS if drops_head(new) else ()))
             if limit_of(new, key) < limit_of(old, key) and not (key == "delivery-limit" and gains_default_limit(old, new))]
    if drops_head(new) and not drops_head(old) and any(limit_of(new, key) < math.inf for key in LENGTHS):
        found.append("overflow")
    if setting_of(old, "dead-letter-exchange") is not None:
        found += [key for key in ("dead-letter-exchange", "dead-letter-routing-key") if setting_of(old, key) != setting_of(new, key)]
    if _keeps_dead_letters(old) and not _keeps_dead_letters(new):
        found.append("dead-letter-strategy")
    return found


def gains_default_limit(old: Item, new: Item) -> bool:
    """Returns True if nobody has set a delivery limit, and the way back brings RabbitMQ 4's default. The move itself uses none of it."""
    return bool(new.get("is_on_rabbitmq")) and _is_quorum_of_4(new) and not _is_quorum_of_4(old) and \
        all(setting_of(queue, "delivery-limit") is None for queue in (old, new))


def limit_of(queue: Item, key: str) -> float:
    """Returns a limit of a queue that is no stream, or infinity."""
    value = setting_of(queue, key)
    if key == "delivery-limit" and _is_quorum_of_4(queue):
        value = DEFAULT_DELIVERY_LIMIT if value is None else value
    elif key == "delivery-limit" and queue.get("is_on_rabbitmq") and isinstance(value, int):
        value = max(value, 0)   # RabbitMQ 3 does not take a negative limit for none.
    return value if isinstance(value, int) and value >= 0 else math.inf


def drops_head(queue: Item) -> bool:
    """A quorum queue of RabbitMQ prefers its policy to its argument here, and takes reject-publish-dlx for drop-head."""
    is_native = queue.get("type") == "quorum" and queue.get("is_on_rabbitmq")
    preferred = (queue.get(POLICY) or {}).get("overflow") if is_native or _is_quorum_of_4(queue) else None
    overflow = preferred or setting_of(queue, "overflow")
    return bool(overflow != "reject-publish") if is_native else overflow in (None, "drop-head")


def _is_quorum_of_4(queue: Item) -> bool:
    return queue.get("type") == "quorum" and not (queue.get("rabbitmq_defaults") or "3.").startswith("3.")


def _keeps_dead_letters(queue: Item) -> bool:
    return setting_of(queue, "dead-letter-exchange") is not None and setting_of(queue, "dead-letter-strategy") == "at-least-once" and \
        not drops_head(queue)


def _retention(stream: Item, key: str) -> list[float]:
    """Returns the policy's value and the argument's, as far as they are set, and then infinity."""
    values = (stream.get(POLICY) or {}).get(key), (stream.get("arguments") or {}).get(f"x-{key}")
    return [*(int(value[:-1]) * AGE_UNITS_S[value[-1]] if isinstance(value, str) else value for value in values if value is not None),
            math.inf]


# --- RabbitMQ's delivery limit ---

def loses_returned_messages(queue: Item) -> bool:
    """RabbitMQ counts a delivery for each message in flight when a shovel loses its connection, and it can be a message's last."""
    return queue.get("type") == "quorum" and limit_of(queue, "delivery-limit") < math.inf and not _keeps_dead_letters(queue)


def is_lifted(queue: Item) -> bool:
    """Returns True if a queue of RabbitMQ has only the default delivery limit, and LIFTING_POLICY can apply to it."""
    return _is_quorum_of_4(queue) and setting_of(queue, "delivery-limit") is None and not queue.get("operator_policy") and \
        bool(queue["allows_operator_policy"])


def lift_default_limits(rabbit: Rabbit, queues: typing.Iterable[Item]) -> None:
    """Sets LIFTING_POLICY in the vhosts that need it."""
    for vhost in {queue["vhost"] for queue in queues if is_lifted(queue)} - _lifted_vhosts(rabbit):
        rabbit.api.put(path_of("operator-policies", vhost, OWN_NAME), LIFTING_POLICY)


def restore_default_limits(rabbit: Rabbit) -> None:
    """Deletes LIFTING_POLICY in all vhosts of the migration."""
    for vhost in _lifted_vhosts(rabbit):
        rabbit.api.find_and_delete(path_of("operator-policies", vhost, OWN_NAME))


def _lifted_vhosts(rabbit: Rabbit) -> set[str]:
    return {policy["vhost"] for policy in rabbit.listing("/api/operator-policies") if policy["name"] == OWN_NAME}
