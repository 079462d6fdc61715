"""What `start --follow` remembers about the queues that applications create while it runs.

The deletion of a queue is not carried over, so a bound copy of a short-lived queue would fill for ever. Its bindings are therefore
left to the link's proxy until the copy is read. An application that moves binds the copy itself, which shows that it is needed."""

import math
import time

from . import migrate_link
from .migrate_merge import Following, Merge
from .migrate_state import Store

RETIRE_S = 60.0     # An application that has deleted its queue in order to move can be between its declaration and its binding.


class NewQueues:
    def __init__(self) -> None:
        # By key, when a merge first lacked the withheld bindings, or infinity. An earlier time could be from before an outage.
        self._queues: dict[str, float] = {}
        self._exchanges: dict[str, float] = {}

    def following(self, store: Store) -> Following:
        """Returns what the next merge needs to know."""
        links = {link["migrated_vhost"]: link for link in migrate_link.statuses(store).values()
                 if link.get("has_listing") and link["state"] == "running"}
        return Following(links.keys(), {key for key, since in self._queues.items() if _is_over(since)},
                         {(vhost, name) for vhost, link in links.items() for name, queue in link["queues"].items() if queue.get("problem")},
                         {key for key, since in self._exchanges.items() if not _is_over(since)})

    def note(self, merge: Merge) -> None:
        """Forgets the queues that both brokers have deleted, and those whose bindings are no longer withheld."""
        now = time.monotonic()
        self._queues = {**{key: min(since, now) for key, since in self._queues.items() if merge.is_on_one_broker(key)},
                        **dict.fromkeys(merge.withheld, math.inf)}
        self._exchanges = {**{key: min(since, now) for key, since in self._exchanges.items() if not _is_over(since)},
                           **dict.fromkeys(merge.withheld_sources, math.inf)}


def _is_over(since: float) -> bool:
    return time.monotonic() >= since + RETIRE_S
