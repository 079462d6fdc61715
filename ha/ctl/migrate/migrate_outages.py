"""Finds what could lose messages if a link or a node of RabbitMQ is down during a migration."""

import math
import re

from . import migrate_limits
from .migrate_brokers import Item, Key, Rabbit, is_stream, is_temporary, named
from .migrate_findings import NOTE, Finding, about, risk

# The link renews a queue after a third of its expiry, so this outlasts a failover and a restart of a node.
SAFE_EXPIRY_MIN = 10
NACKING_VERSION = (4, 3)    # It nacks a message for a classic queue whose node is down. RabbitMQ 3.10 confirms and loses it.


def expiry_risks(*queues: dict[Key, Item]) -> list[Finding]:
    """Only a running link keeps the idle copy of an expiring queue alive. `queues` has those of each broker."""
    return risk("limits", f"these queues expire in less than {SAFE_EXPIRY_MIN} minutes, so a short pause of the link can delete one copy "
                          "with its messages while the other is in use; raise their expiry until the migration ends",
                (named(key) for broker in queues for key, queue in broker.items() if not is_stream(queue) and not is_temporary(queue) and
                 migrate_limits.limit_of(queue, "expires") < SAFE_EXPIRY_MIN * 60000))


def node_risks(rabbit: Rabbit) -> list[Finding]:
    """A single node is no such risk, because it has no publishers while it is down. It is only a note if RabbitMQ nacks."""
    nodes = [node["name"] for node in rabbit.api.get("/api/nodes?columns=name")]
    if len(nodes) < 2 or rabbit.has_redundancy():
        return []
    text = ("RabbitMQ cannot replicate the link's proxy queues, so it refuses or loses messages for moved subscribers while one of these "
            "nodes is down; run three nodes with the feature flag quorum_queue, or keep all nodes running")
    version = tuple(map(int, re.findall(r"\d+", rabbit.api.get("/api/overview")["rabbitmq_version"])))
    return about(NOTE, text, nodes) if version >= NACKING_VERSION else risk("outage", text, nodes)


def pause_notes(on_rabbitmq: dict[Key, Item]) -> list[Finding]:
    """Names the queues whose own limits can discard messages because the link has paused, or is changing direction."""
    def has_limit(queue: Item, *keys: str) -> bool:
        return not is_stream(queue) and any(migrate_limits.limit_of(queue, key) < math.inf for key in keys)

    def drops(queue: Item) -> bool:
        return has_limit(queue, *migrate_limits.LENGTHS) and migrate_limits.drops_head(queue)

    return [*about(NOTE, "while the link is down, or has yet to notice that a consumer has moved, the copy of these queues that has no "
                         "consumer discards or rejects messages at its TTL, expiry or length limit; raise a limit that is reached "
                         "within a few seconds",
                   (named(key) for key, queue in on_rabbitmq.items()
                    if not queue.get("exclusive") and has_limit(queue, *migrate_limits.LENGTHS) or
                    not is_temporary(queue) and has_limit(queue, "message-ttl", "expires"))),
            *about(NOTE, "RabbitMQ does not let the link count these exclusive queues, so a backlog of the link can exceed their length "
                         "limit if their consumers are slow; move those consumers before or with their publishers",
                   (named(key) for key, queue in on_rabbitmq.items() if queue.get("exclusive") and drops(queue)))]
