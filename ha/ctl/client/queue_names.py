"""The limit of a queue's name, and the name of its own dead-letter queue (router/dead_letter_queue.h)."""

from typing import Any

NAME_MAX = 255      # bytes
DEAD_LETTER_PREFIX = "amq.dlq."


def is_parking_queue(name: str) -> bool:
    """Returns whether Warren parks messages in the queue (router/parking.h)."""
    return name.startswith((DEAD_LETTER_PREFIX, "amq.dlq-exchange.")) or name == "amq.dlq-other"


def dead_letter_queue_of(queue: dict[str, Any]) -> str | None:
    """Returns where the default for JMS queues moves the failing messages of a queue in a listing, or None if it does not apply."""
    arguments, policy = queue.get("arguments") or {}, queue.get("effective_policy_definition") or {}
    name = f"{DEAD_LETTER_PREFIX}{queue['name']}"
    by_default = arguments.get("x-jms") is True and not queue.get("exclusive")
    is_wanted = policy.get("jms-dead-letters", arguments.get("x-jms-dead-letters", by_default)) is True
    has_exchange = "dead-letter-exchange" in policy or "x-dead-letter-exchange" in arguments
    is_ordinary = queue.get("durable") and not queue.get("auto_delete") and queue.get("type") != "stream"
    can_have_one = not is_parking_queue(queue["name"]) and len(name.encode(errors="replace")) <= NAME_MAX
    return name if is_wanted and not has_exchange and is_ordinary and can_have_one else None
