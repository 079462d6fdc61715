"""Gives proxy queues the reject-publish limits that their queues have got since the link declared them.

A queue's arguments cannot be changed, so each such proxy gets a policy of its own."""

import math
import re

from ..client.api import path_of
from . import migrate_limits
from .migrate_brokers import LINK_PREFIX, Broker, Item, Key, key_of
from .migrate_link import PROXY_POLICY, PROXY_PREFIX
from .migrate_state import name_for

POLICY_PREFIX = f"{LINK_PREFIX}limit."
PRIORITY = PROXY_POLICY["priority"] + 2     # above the link's other policies
MINIMA = {"max-length": 1000, "max-length-bytes": 16 << 20}     # the room that the link gives every proxy, for its pauses


def changes(broker: Broker, real_queues: dict[Key, Item]) -> dict[Key, Item | None]:
    """Returns the policies to set on `broker`, with None for those to delete. `real_queues` are the other broker's."""
    limits = {(vhost, PROXY_PREFIX + name): found for (vhost, name), queue in real_queues.items() if (found := _limits_for_proxy(queue))}
    proxies = broker.listing(f"/api/queues?columns=name,vhost,arguments,{migrate_limits.POLICY}") if limits else []
    wanted = {(proxy["vhost"], POLICY_PREFIX + name_for(proxy["name"].removeprefix(PROXY_PREFIX))): _policy(proxy, limits[key_of(proxy)])
              for proxy in proxies if not _is_declared_with(proxy, limits.get(key_of(proxy), {}))}
    present = {key_of(one): one["definition"] for one in broker.listing("/api/policies") if one["name"].startswith(POLICY_PREFIX)}
    return {**dict.fromkeys(present.keys() - wanted.keys()),
            **{key: policy for key, policy in wanted.items() if present.get(key) != policy["definition"]}}


def apply(broker: Broker, policies: dict[Key, Item | None]) -> None:
    """`policies` are from changes()."""
    for key, policy in policies.items():
        if policy:
            broker.api.put(path_of("policies", *key), policy)
        else:
            broker.api.find_and_delete(path_of("policies", *key))


def _limits_for_proxy(queue: Item) -> dict[str, int]:
    limits = {} if migrate_limits.drops_head(queue) else {key: migrate_limits.limit_of(queue, key) for key in MINIMA}
    return {key: max(int(limit), MINIMA[key]) for key, limit in limits.items() if limit < math.inf}


def _is_declared_with(proxy: Item, limits: dict[str, int]) -> bool:
    return all((proxy.get("arguments") or {}).get(f"x-{key}", math.inf) <= limit for key, limit in limits.items())


def _policy(proxy: Item, limits: dict[str, int]) -> Item:
    """Only one policy applies to a queue, so this one has to keep the proxy's mirroring."""
    mirroring = {key: value for key, value in (proxy.get(migrate_limits.POLICY) or {}).items() if key.startswith("ha-")}
    return {"pattern": f"^{re.escape(proxy['name'])}$", "apply-to": "queues", "priority": PRIORITY,
            "definition": {**mirroring, **limits, "overflow": "reject-publish"}}
