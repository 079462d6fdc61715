"""The two brokers of a cut-over. It uses both as a user of its own, whom closing a broker to its clients does not affect."""

import time
import typing
import urllib.parse

from ..cli.call import Call
from ..cli.formatters import FOR_MACHINES
from ..cli.outcome import TEMPORARY, Failure, Refused
from ..cli.progress import Progress
from ..client.api import Api, path_of
from ..migrate.migrate_brokers import OWN_NAME, PROBE_S, Broker, Item, Key, Rabbit, is_stream, is_temporary, source_api
from ..migrate.migrate_findings import NAMES_SHOWN
from ..topology.definitions import ALL_PERMISSIONS
from .journal import Journal, Stopped
from .watchdog import MIN_STALL_S, Stalled, Watchdog

POLL_S = 0.1
DOWN = -1   # in place of the count of a queue that is unavailable
RABBITMQ, RABBITMQ_NODE, WARREN = "RabbitMQ", "a node of RabbitMQ", "Warren"    # what can be unavailable


def counts(broker: Broker, keys: typing.Collection[Key], consumed: typing.Container[Key] = ()) -> dict[Key, int]:
    """Returns the messages of queues at this moment, or DOWN. RabbitMQ's counts lack unacknowledged messages.

    The queues in `consumed` have a consumer. One for which RabbitMQ counts nothing at all was too busy to answer, and is left out."""
    if not keys:
        return {}
    if isinstance(broker, Rabbit):
        replies = broker.count(keys)
        keys = [key for key in keys if key not in consumed or replies.get(key) != (0, 0)]
        found = {key: ready for key, (ready, _) in replies.items()}
    else:
        found = {key: queue["messages"] for key, queue in broker.queues().items()
                 if queue.get("messages") is not None and queue.get("state") != "minority"}
    listed = broker.queues() if set(keys) - found.keys() else {}
    return {key: found.get(key, DOWN if key in listed else 0) for key in keys}


def certain_counts(broker: Broker, keys: typing.Collection[Key]) -> dict[Key, int]:
    """Like counts(), but a 0 is certain. A quorum queue whose count is in doubt has at least 1."""
    found = counts(broker, keys)
    if not isinstance(broker, Rabbit) or not found:
        return found
    empty = [key for key, queue in broker.queues().items() if found.get(key) == 0 and queue.get("type") == "quorum"]
    return {**found, **dict.fromkeys(broker.doubtful_zeros(empty), 1)}


def lasting_queues(queues: dict[Key, Item]) -> dict[Key, Item]:
    """Leaves out streams, and the queues that end with their clients' connections."""
    return {key: queue for key, queue in queues.items() if not is_stream(queue) and not is_temporary(queue)}


def streams_among(queues: dict[Key, Item]) -> list[Key]:
    return sorted(key for key, queue in queues.items() if is_stream(queue))


def clients_of(broker: Broker) -> list[Item]:
    """Returns the clients that the broker lists at this moment."""
    return [one for one in broker.current_connections()[0] if one.get("user") != OWN_NAME]


def about_unlisted(broker: Broker, count: int) -> list[str]:
    return [f"{broker.title} counts {count} connections that it does not list; enable its statistics, or stop the clients of other "
            "authentication backends"] if count else []


class Pair:
    """The brokers of the cut-over in `journal`. Messages move from `source` to `target`."""

    def __init__(self, call: Call, journal: Journal) -> None:
        self.call, self.journal, self.store = call, journal, journal.store
        state = journal.state
        self.vhosts: list[str] = state["vhosts"]
        self.password = urllib.parse.urlsplit(state["login"]).password or ""
        self.rabbit = Rabbit(source_api(call, state["url"], OWN_NAME, self.password), self.vhosts, state["addresses"], state["stream_port"])
        api = call.api.duplicate()
        if api.username is not None or api.token is not None:   # The local socket needs no permissions.
            api.username, api.password, api.token = OWN_NAME, self.password, None
        self.warren = Broker("Warren", api, self.vhosts)
        self.is_forward: bool = not state["is_back"]
        self.source, self.target = (self.rabbit, self.warren) if self.is_forward else (self.warren, self.rabbit)
        self.progress = Progress("cutover", call.quiet or call.formatter in FOR_MACHINES)
        self.watchdog = Watchdog(max(2 * state["max_pause_s"], MIN_STALL_S))

    def create_users(self, administrator: Rabbit | None, needs_rabbitmq: bool) -> None:
        """`administrator` is the operator's login to RabbitMQ, if this command has one."""
        if self.warren.api.username is not None:
            self.call.api.put(path_of("users", OWN_NAME), {"password": self.password, "tags": "administrator"})
        if administrator:   # Returned messages have the user-id of other users.
            administrator.api.put(path_of("users", OWN_NAME), {"password": self.password, "tags": "administrator,impersonator"})
        try:
            if needs_rabbitmq:
                self.rabbit.api.get("/api/whoami")
        except Refused:
            raise Stopped(f"RabbitMQ refuses the user '{OWN_NAME}'. Repeat the command with RabbitMQ's URL and an administrator's login, "
                          "and check that its auth_backends include internal") from None

    def grant(self) -> None:
        """Gives the cut-over's user permissions in the vhosts that exist."""
        for broker in (self.rabbit, self.warren):
            for vhost in broker.vhost_names() if broker.api.username else ():
                broker.api.put(path_of("permissions", vhost, OWN_NAME), ALL_PERMISSIONS)

    def check_identity(self) -> None:
        """The switch may have redirected RabbitMQ's address, and Warren's replies would then pass for RabbitMQ's."""
        if self.rabbit.cluster_id() != self.journal.state["cluster_id"]:
            raise Stopped(f"{self.rabbit.api.url} no longer leads to the RabbitMQ of this cut-over; repeat the command with a URL that "
                          "the switch does not change")

    def outages(self, timeout_s: float = PROBE_S) -> list[str]:
        """Names what is down or frozen. Raises Stopped if another command has taken over."""
        def is_out(api: Api, probe: typing.Callable[[], typing.Any]) -> bool:
            api.connection.close()  # A request may have been interrupted.
            try:
                with Watchdog(timeout_s).armed():
                    return probe() is True
            except Stopped:
                raise
            except (Exception, Stalled) as error:   # A reply that is a refusal, or is not understood, shows a broker that runs.
                api.connection.close()
                return bool(error.status >= 500) if isinstance(error, Refused) else isinstance(error, (Failure, Stalled))

        found = [WARREN] if is_out(self.call.api, self.journal.probe) else []
        if is_out(self.rabbit.api, lambda: self.rabbit.api.get("/api/whoami")):
            return [*found, RABBITMQ]
        return [*found, RABBITMQ_NODE] if is_out(self.rabbit.api, self.rabbit.has_outage) else found

    def wait(self, pending: typing.Callable[[], list[str]]) -> None:
        """Waits until `pending` describes nothing any more. Raises Stopped if it has had no new result within --timeout."""
        seen: set[int] = set()
        while waiting := pending():
            self.watchdog.waiting = waiting[:NAMES_SHOWN]
            if hash(tuple(waiting)) not in seen:
                seen.add(hash(tuple(waiting)))
                deadline = time.monotonic() + self.call.timeout
            if time.monotonic() >= deadline:
                raise Stopped("\n".join([*waiting[:NAMES_SHOWN], f"Nothing has changed for {self.call.timeout:g} s."]), TEMPORARY)
            self.progress.show(waiting[0])
            time.sleep(POLL_S)
            self.journal.check_owner()
        self.watchdog.waiting = []

    def delete_users(self) -> list[str]:
        """Returns what the operator has to do if RabbitMQ has been stopped already."""
        self.call.api.find_and_delete(path_of("users", OWN_NAME))
        try:
            self.rabbit.api.find_and_delete(path_of("users", OWN_NAME))
        except Failure as failure:
            if not isinstance(failure, Refused) or failure.status != 401:   # An earlier run has deleted the user.
                return [f"RabbitMQ is unavailable; if you use it again, delete its user '{OWN_NAME}'."]
        return []
