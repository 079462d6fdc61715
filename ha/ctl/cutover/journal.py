"""What a cut-over remembers: its next step, and the facts that an earlier step has found.

It is stored in Warren, so any machine can continue. The command that has opened it last owns it, and an earlier one stops."""

import secrets
import typing

from ..cli.call import Call
from ..cli.outcome import Failure
from ..migrate.migrate_brokers import Item
from ..migrate.migrate_state import COMPONENT, Store

RECORD = "cutover"
LIST_PART = 50      # items of a list in one record, because a parameter's size is limited


class Stopped(Failure):
    """A failure that another attempt of the same command would not overcome."""


class Journal:
    """`state` has the step, the direction, the vhosts, the switch and how to reach RabbitMQ.

    Its member `draining` is the state of an earlier cut-over of other vhosts. The two become one at the switch, and an abort restores
    the earlier one."""

    def __init__(self, call: Call, state: Item) -> None:
        self.store, self.state = Store(call), state
        self.token = secrets.token_hex(8)   # It stays the same, so that a claim whose write has failed can be repeated.

    @staticmethod
    def find(call: Call) -> "Journal | None":
        """Returns the journal of the cut-over in progress."""
        call.api.get("/api/users")  # Only an administrator can see it.
        state = Store(call).read(RECORD)
        return Journal(call, state) if state else None

    def claim(self, **changes: typing.Any) -> None:
        """Makes this command the owner."""
        self.state.update(changes, owner=self.token)
        self.store.create()
        self.store.write({RECORD: self.state})

    def check_owner(self) -> None:
        """Raises Stopped if another command has claimed or removed the journal."""
        if (self.store.read(RECORD) or {}).get("owner") != self.state["owner"]:
            raise Stopped("another warrenctl migrate command has taken over the cut-over")

    def probe(self) -> None:
        """Raises a Failure unless it could be written now. A node without a majority still lets it be read."""
        self.check_owner()
        self.store.write({f"{RECORD} probe": {"token": secrets.token_hex(8)}})

    def record(self, **changes: typing.Any) -> None:
        self.check_owner()
        self.store.write({RECORD: {**self.state, **changes}})
        self.state.update(changes)

    def write_items(self, name: str, items: list[typing.Any]) -> int:
        """Returns the length for the state. A part is never deleted, so the list has to be read with that length."""
        self.store.write({f"{RECORD} {name} {at}": {"items": items[at:at + LIST_PART]} for at in range(0, len(items), LIST_PART)})
        return len(items)

    def write_list(self, name: str, items: list[typing.Any]) -> None:
        self.record(lengths={**self.state["lengths"], name: self.write_items(name, items)})

    def read_list(self, name: str) -> list[typing.Any]:
        length = self.state["lengths"].get(name, 0)
        records = self.store.listing() if length else {}
        return [item for at in range(0, length, LIST_PART) for item in records[f"{RECORD} {name} {at}"]["items"]][:length]

    def forget_facts(self) -> None:
        """Deletes all records but the state."""
        for name in self.store.listing().keys() - {RECORD}:
            self.store.delete(name, COMPONENT)

    def all_vhosts(self) -> list[str]:
        """Includes those of an earlier cut-over that is still draining."""
        return sorted({*self.state["vhosts"], *(self.state.get("draining") or {}).get("vhosts", [])})
