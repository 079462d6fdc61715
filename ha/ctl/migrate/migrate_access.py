"""Finds the users who could do more through the link's queues and exchanges than they can without them.

RabbitMQ grants access by a queue's name, and checks topic permissions only when a client binds."""

import functools
import re

from ..topology.definitions import words_of
from .migrate_brokers import Broker, Item, Key, Rabbit, named
from .migrate_entries import GENERATED_NAMES
from .migrate_findings import Finding, risk
from .migrate_link import EXCHANGE_PREFIX, PROXY_PREFIX, objects

ALL_TOPICS = (".*", "^.*", ".*$", "^.*$")
VERBS = {"read": "get", "write": "send", "configure": "discard"}    # what each permission lets a user do with messages
FUTURE_NAMES = ("amq.gen-name", *(f"{prefix}name" for prefix in GENERATED_NAMES[1:]))    # of subscribers that can come at any time


def taken_names(warren: Broker, state: Item | None) -> list[Finding]:
    """Warren reserves the names of the link's queues only during a migration. `state` tells which vhosts are being migrated already."""
    return risk("access", "Warren already has these queues, whose names belong to the link, so their consumers and dead-letter exchanges "
                          "could get other users' messages; delete them",
                (named(key) for key in objects(warren, "queues")
                 if not state or (state["vhosts"] is not None and key[0] not in state["vhosts"])))


def access_risks(rabbit: Rabbit, vhosts: set[str], *queues: dict[Key, Item]) -> list[Finding]:
    """`queues` has those of each broker. An administrator can give itself any permission, and is left out."""
    private = {vhost: dict.fromkeys(FUTURE_NAMES, True) for vhost in vhosts}    # By name, whether only its own client can read a queue.
    for broker in queues:
        for (vhost, name), queue in broker.items():
            if vhost in vhosts:
                private[vhost][name] = bool(queue.get("exclusive"))

    @functools.cache
    def gains_access(vhost: str, kind: str, pattern: str, has_topic_limits: bool) -> bool:
        try:
            matches = re.compile(pattern or "^$").search
        except re.error:    # Python lacks some of PCRE's syntax.
            return True
        if kind == "write" and matches("amq.default"):  # The default exchange reaches every queue.
            return False
        return any((matches(PROXY_PREFIX + name) and (not matches(name) or (kind == "read" and has_topic_limits and is_private))) or
                   (matches(EXCHANGE_PREFIX + name) and not matches(name) and not is_private)
                   for name, is_private in private[vhost].items())

    administrators = {user["name"] for user in rabbit.api.get("/api/users") if "administrator" in words_of(user["tags"])}
    limited = {(one["vhost"], one["user"]) for one in rabbit.listing("/api/topic-permissions") if one["read"] not in ALL_TOPICS}
    permissions = [one for one in rabbit.listing("/api/permissions") if one["vhost"] in vhosts and one["user"] not in administrators]
    return [finding for kind, verb in VERBS.items()
            for finding in risk("access", f"these users of RabbitMQ could {verb} messages through the link's queues {PROXY_PREFIX}NAME or "
                                          f"its exchanges {EXCHANGE_PREFIX}NAME, although their permissions deny them that; exclude "
                                          f"those names from their {kind} permissions",
                                (named((one["vhost"], one["user"])) for one in permissions
                                 if gains_access(one["vhost"], kind, one[kind], (one["vhost"], one["user"]) in limited)))]
