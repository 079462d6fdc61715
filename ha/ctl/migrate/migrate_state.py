"""What a migration remembers. It is stored in Warren, so that any machine can repeat any step.

The records and shovels are parameters of one vhost, which the HTTP API reserves by its name. Only administrators can read
the passwords in them, and deleting that vhost removes everything at once."""

import hashlib
import json
import typing

from ..cli.call import Call
from ..client.api import path_of
from ..topology import definitions
from .migrate_brokers import OWN_NAME, Item

COMPONENT = "migration"
FINISH_BRIDGE = ("a migration through the two-way bridge is in progress. It holds confirmed messages, and this version has no bridge; "
                 "finish it first, with migrate finish or migrate rollback of the warrenctl of Warren 1.2.0")
READABLE_BYTES = 100    # of a name. Vhost and queue together can be longer than a parameter's name may be.


def name_for(*parts: str) -> str:
    """Returns a parameter name that is unique for `parts`, and begins with them."""
    readable = " ".join(parts).encode()[:READABLE_BYTES].decode(errors="ignore")
    return f"{''.join(c for c in readable if c.isprintable())} {hashlib.sha256(json.dumps(parts).encode()).hexdigest()[:16]}"


class Store:
    def __init__(self, call: Call) -> None:
        self.call = call
        self.written: dict[str, Item] = {}  # the records that this command has stored

    def create(self) -> None:
        """An import gives the importing user no permissions in the new vhost."""
        self.call.api.post("/api/definitions", {"vhosts": [{"name": OWN_NAME}]})

    def is_foreign(self) -> bool:
        """Returns True if somebody uses a vhost of this name for queues."""
        return bool(self.call.api.find(path_of("queues", OWN_NAME)))

    def destroy(self) -> None:
        self.call.api.find_and_delete(path_of("vhosts", OWN_NAME))

    def read(self, name: str, component: str = COMPONENT) -> typing.Any:
        return (self.call.api.find(path_of("parameters", component, OWN_NAME, name)) or {}).get("value")

    def write(self, values: dict[str, Item], component: str = COMPONENT) -> None:
        """Imports them, because an imported shovel has no owner and needs no permissions."""
        if values:
            definitions.send(self.call, {"parameters": [{"vhost": OWN_NAME, "component": component, "name": name, "value": value}
                                                        for name, value in values.items()]})
            self.written.update(values if component == COMPONENT else {})

    def listing(self, component: str = COMPONENT) -> dict[str, Item]:
        """The values have *** in place of passwords."""
        return {item["name"]: item["value"] for item in self.call.api.find(path_of("parameters", component, OWN_NAME)) or []}

    def delete(self, name: str, component: str) -> None:
        self.call.api.find_and_delete(path_of("parameters", component, OWN_NAME, name))
        self.written.pop(name, None)


class Recollection(Store):
    """Stands in for a store that is unavailable. It has only the records that this command has written there."""

    def __init__(self, store: Store) -> None:
        super().__init__(store.call)
        self.written = dict(store.written)

    def create(self) -> None:
        """It needs no vhost."""

    def read(self, name: str, component: str = COMPONENT) -> typing.Any:
        return self.written.get(name)

    def write(self, values: dict[str, Item], component: str = COMPONENT) -> None:
        self.written.update(values)

    def listing(self, component: str = COMPONENT) -> dict[str, Item]:
        return dict(self.written)

    def delete(self, name: str, component: str) -> None:
        self.written.pop(name, None)


def has_bridge(call: Call) -> bool:
    """Returns True if the cluster has the link or the record of a two-way bridge, which Warren 1.2 could run."""
    store = Store(call)
    return bool(store.listing("migration-link") or store.read("main"))
