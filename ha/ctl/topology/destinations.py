"""Finds the dead-letter queues and other destinations in definitions, as node/http/definitions/destinations.h does."""

import collections
import re
import typing

# The policy keys, arguments (without "x-") and shovel settings that name a destination, with its kind.
SETTINGS = {"dead-letter-exchange": "exchange", "dead-letter-routing-key": "queue", "alternate-exchange": "exchange",
            "half-dead-letter-exchange": "exchange", "half-check-queue": "queue", "dest-exchange": "exchange", "dest-queue": "queue"}


def member(entry: typing.Any, *path: str) -> typing.Any:
    """Returns a nested member, or None. The node reports malformed entries."""
    for name in path:
        entry = entry.get(name) if isinstance(entry, dict) else None
    return entry


def key_of(section: str, entry: typing.Any) -> str:
    """Returns "queue NAME" or "exchange NAME". A binding belongs to its source."""
    return f"exchange {member(entry, 'source')}" if section == "bindings" else f"{section[:-1]} {member(entry, 'name')}"


def named_in(table: typing.Any) -> list[str]:
    """Returns the keys of the destinations in a table of settings."""
    settings = {key.removeprefix("x-"): value for key, value in table.items()} if isinstance(table, dict) else {}
    if settings.get("dead-letter-exchange") == "" and "dead-letter-routing-key" in settings:
        del settings["dead-letter-exchange"]    # The routing key selects one queue.
    return [f"{kind} {settings[key]}" for key, kind in SETTINGS.items() if key in settings]


def named_by(entry: typing.Any) -> list[str]:
    """Returns the keys of the destinations of a policy, queue or exchange."""
    return named_in(member(entry, "definition") or member(entry, "value", "definition") or member(entry, "arguments"))


def may_apply(policy: typing.Any, exchange: str) -> bool:
    """Returns whether a policy can apply to an exchange. A pattern that Python cannot read counts as a match."""
    if not exchange or member(policy, "apply-to") not in (None, "all", "exchanges"):
        return False
    pattern = str(member(policy, "pattern"))
    try:
        return "[:" in pattern or bool(re.search(pattern, exchange))
    except re.error:
        return True


class Destinations:
    """The destinations of several documents together. `found` has their keys."""

    def __init__(self, *documents: dict[str, typing.Any]) -> None:
        def entries(*sections: str) -> list[typing.Any]:
            return [entry for document in documents for section in sections for entry in document.get(section) or []]

        self.routes = collections.defaultdict(list, {"exchange ": [key_of("queues", queue) for queue in entries("queues")]})
        for binding in entries("bindings"):
            kind = "exchange" if member(binding, "destination_type") == "exchange" else "queue"
            self.routes[key_of("bindings", binding)].append(f"{kind} {member(binding, 'destination')}")
        self.found = self.reachable_from([key for entry in entries("policies", "parameters", "queues", "exchanges")
                                          for key in named_by(entry)])
        self.missing: set[str] = set()

    def add_rerouted(self, old: list[typing.Any], new: list[typing.Any]) -> None:
        """Adds the exchanges that may lose their alternate exchange when the `new` policies are set over the `old` ones."""
        changed = [policy for policy in new if policy not in old]
        names = [member(policy, "name") for policy in changed]
        changed += [policy for policy in old if policy["name"] in names]
        with_alternate = [policy for policy in old if member(policy, "definition", "alternate-exchange")]
        keys = [key for key in self.routes if key.startswith("exchange ")]
        for policies in (with_alternate, changed):
            keys = [key for key in keys if any(may_apply(policy, key.removeprefix("exchange ")) for policy in policies)]
        self.found |= self.reachable_from(keys)

    def reachable_from(self, keys: list[str]) -> set[str]:
        """Returns the keys and all that their bindings lead to. Empties the list."""
        reached = set()
        while keys:
            if (key := keys.pop()) not in reached:
                reached.add(key)
                keys += self.routes[key]
        return reached

    def note_refusals(self, section: str, entries: list[typing.Any], reasons: list[str]) -> None:
        """Records which of the entries the node has refused."""
        lines = ["exchange " + line.removeprefix("binding of ") if section == "bindings" else line for line in reasons]
        keys = {key_of(section, entry) for entry in entries}
        self.missing |= {key for key in keys if any(line.startswith(f"{key}: ") for line in lines)}

    def are_complete_for(self, entry: typing.Any) -> bool:
        """Returns whether a shovel or a policy may be imported. Policies change together, so each needs all destinations."""
        is_shovel = member(entry, "component") == "shovel"
        return self.missing.isdisjoint(self.reachable_from(named_in(member(entry, "value"))) if is_shovel else self.found)
