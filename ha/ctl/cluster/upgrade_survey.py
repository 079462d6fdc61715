"""What `warrenctl upgrade check` reads from a cluster of 1.2. Each part is requested once, when a rule first needs it."""

import collections
import functools
import re
import typing

from ..cli.call import Call
from ..client import listings
from ..client.api import path_of, quote
from ..client.listings import Item

LEVEL_OF_VERSION_1_2 = 15       # Rolling upgrades start from this feature level, which is also the last with the migration bridge.
LOG_LINES = 512                 # all that a node keeps in memory
QUEUE_FIELDS = "vhost name type durable auto_delete exclusive arguments policy effective_policy_definition rabbitmq_defaults".split()
QUEUE_TYPES = {"classic": "classic_queues", "quorum": "quorum_queues", "stream": "streams"}     # as in a policy's apply-to

Key = tuple[str, str]   # a vhost and a name


def is_old(member: Item) -> bool:
    """Returns whether the member is known to run 1.2 or an earlier version."""
    return bool(0 < member.get("level", 0) <= LEVEL_OF_VERSION_1_2)


def setting(queue: Item, key: str) -> typing.Any:
    """Returns the queue's argument, or else the value in its policy, or None."""
    return queue["arguments"].get(f"x-{key}", (queue.get("effective_policy_definition") or {}).get(key))


class Survey:
    """A standby has the objects of its primary, and does not list them. Only its nodes are surveyed."""

    def __init__(self, call: Call, members: list[Item]) -> None:
        self.call, self.members = call, members
        self.old_nodes = [member["name"] for member in members if is_old(member) and member["running"]]
        self.is_standby = (call.api.find("/api/standby") or {}).get("role") == "standby"

    def listing(self, path: str, *fields: str) -> list[Item]:
        return [] if self.is_standby else list(listings.items(self.call, path, fields))

    @functools.cached_property
    def configurations(self) -> dict[str, dict[str, str]]:
        return {node: self.call.api.get(f"/api/config/effective?node={quote(node)}") for node in self.old_nodes}

    @functools.cached_property
    def log_lines(self) -> list[str]:
        """The recent lines of all nodes."""
        return [line["msg"] for node in self.old_nodes
                for line in self.call.api.get(f"{path_of('nodes', node, 'log')}?lines={LOG_LINES}")["lines"]]

    @functools.cached_property
    def definitions(self) -> dict[str, list[Item]]:
        """These include the passwords of links, so a rule must not print a value."""
        return collections.defaultdict(list) if self.is_standby else dict(self.call.api.get("/api/definitions"))

    @functools.cached_property
    def queues(self) -> dict[Key, Item]:
        return {(queue["vhost"], queue["name"]): queue for queue in self.listing("/api/queues", *QUEUE_FIELDS)}

    @functools.cached_property
    def bindings(self) -> dict[Key, list[Item]]:
        """By their source."""
        found = collections.defaultdict(list)
        for binding in self.listing("/api/bindings", "vhost", "source", "destination", "destination_type", "routing_key"):
            found[binding["vhost"], binding["source"]].append(binding)
        return dict(found)

    @functools.cached_property
    def exchanges(self) -> dict[Key, Item]:
        return {(one["vhost"], one["name"]): one for one in self.listing("/api/exchanges", "vhost", "name", "type", "arguments", "policy")}

    @functools.cached_property
    def policies(self) -> dict[Key, Item]:
        return {(policy["vhost"], policy["name"]): policy for policy in self.definitions["policies"]}

    @functools.cached_property
    def tags(self) -> dict[str, list[str]]:
        """Of the internal users."""
        return {user["name"]: user["tags"] for user in self.definitions["users"]}

    def parameters(self, *components: str) -> list[Item]:
        return [parameter for parameter in self.definitions["parameters"] if parameter["component"] in components]

    def outranked_policies(self, queue: Item) -> typing.Iterator[Item]:
        """Yields the definitions of the other policies that match the queue. A pattern that Python cannot read counts as a match."""
        for policy in self.policies.values() if queue.get("policy") else ():
            is_for_type = policy["apply-to"] in ("all", "queues", QUEUE_TYPES.get(queue["type"]))
            if policy["vhost"] != queue["vhost"] or policy["name"] == queue["policy"] or not is_for_type:
                continue
            try:
                matches = re.search(policy["pattern"], queue["name"]) is not None
            except re.error:
                matches = True
            if matches:
                yield policy["definition"]

    def targets(self, vhost: str, exchange: str, key: str | None) -> list[Item]:
        """Returns the queues that a message can reach. Only direct exchanges compare the key, and None stands for any key."""
        names, waiting, seen = set(), [exchange], {exchange}
        while waiting:
            source = self.exchanges.get((vhost, waiting.pop()))
            if not source:
                continue
            bound = [binding for binding in self.bindings.get((vhost, source["name"]), ())
                     if key is None or source["type"] != "direct" or binding["routing_key"] == key]
            names |= {binding["destination"] for binding in bound if binding["destination_type"] == "queue"}
            further = {binding["destination"] for binding in bound if binding["destination_type"] == "exchange"}
            of_policy = self.policies.get((vhost, source.get("policy") or ""), {}).get("definition", {})
            alternate = {**of_policy, **source["arguments"]}.get("alternate-exchange")
            if not bound and alternate is not None:
                further.add(alternate)
            waiting += further - seen
            seen |= further
        return [self.queues[vhost, name] for name in names if (vhost, name) in self.queues]

    def dead_letter_targets(self, queue: Item) -> list[Item]:
        """Without a dead-letter routing key, a message that was sent to the queue's name comes back through the default exchange."""
        exchange, key = setting(queue, "dead-letter-exchange"), setting(queue, "dead-letter-routing-key")
        if exchange == "":
            target = self.queues.get((queue["vhost"], queue["name"] if key is None else key))
            return [target] if target else []
        return [] if exchange is None else self.targets(queue["vhost"], exchange, key)
