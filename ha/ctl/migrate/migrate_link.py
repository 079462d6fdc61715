"""What moves the messages in Warren's nodes: a migration link for each vhost and, in a rollback, a shovel for each stream."""

import re
import time
import typing

from ..cli.outcome import Refused
from ..client.api import Api, path_of, quote
from .migrate_brokers import HISTORY, LINK_PREFIX, OUTBOX, OWN_NAME, Broker, Item, Key, Rabbit, is_link_object, key_of, length_of, named
from .migrate_entries import fingerprint
from .migrate_findings import NOTE, Finding, about
from .migrate_state import Store, name_for

LINK, SHOVEL = "migration-link", "shovel"   # components of parameters
PROXY_PREFIX = f"{LINK_PREFIX}queue."
EXCHANGE_PREFIX = f"{LINK_PREFIX}exchange."     # on RabbitMQ; the name of its only queue follows
PREFETCH = 1000     # It is fixed, because a shovel replaces its consumer to change the prefetch, and could lose its turn.
BIND_S = 3.0        # within which a link binds a proxy for a new binding, if it needs one
SUBSCRIBERS_S = 60.0    # for new links to bind the proxies of all temporary queues
STATUS_AGE_MS = 1000    # of a link's status, as a rule
POLICY_KINDS = ("policies", "operator-policies")
OBJECT_KINDS = ("exchanges", "queues", *POLICY_KINDS)
DISCARDING_KEYS = {"message-ttl", "expires", "max-length", "max-length-bytes", "delivery-limit", "overflow"}
# It outranks the policies that would match a proxy by its name. A policy needs a key, and this one limits nothing.
PROXY_POLICY: Item = {"pattern": f"^{re.escape(PROXY_PREFIX)}", "apply-to": "queues", "priority": 2 ** 31 - 1,
                      "definition": {"max-length": 2 ** 31 - 1}}


def link_name(vhost: str) -> str:
    return name_for(vhost)


def shovel_name(key: Key) -> str:
    """Version 1.0 gave every queue a shovel with this name."""
    return name_for(*key)


def link_definition(rabbit: Rabbit, vhost: str, drain: str | None, has_quorum_proxies: bool) -> Item:
    """With `drain`, all messages move in that direction. Otherwise they move to the broker where they are read."""
    return {"vhost": vhost, "uri": rabbit.uris(vhost), "management-uri": rabbit.management_uri(), **({"drain": drain} if drain else {}),
            **({"quorum-proxies": True} if has_quorum_proxies else {})}


def return_definition(rabbit: Rabbit, stream: Key) -> Item:
    """The shovel begins after the offset that is stored under OWN_NAME. The rollback reports compressed messages itself."""
    return {"src-uri": f"amqp:///{quote(stream[0])}", "src-queue": stream[1], "src-predeclared": True,
            "src-consumer-args": {"x-stream-offset": "first", "x-stream-reference": OWN_NAME, "x-skip-compressed": True},
            "src-prefetch-count": PREFETCH, "dest-uri": rabbit.uris(stream[0]), "dest-queue": stream[1], "dest-predeclared": True,
            "dest-preserve": True, "dest-await-consumer": False}


def is_return(shovel: Item) -> bool:
    """Tells the shovel of a stream in a rollback from the other shovels that version 1.0 has created."""
    return "x-stream-reference" in shovel["src-consumer-args"]


def keep_only(store: Store, component: str, names: typing.Collection[str]) -> None:
    for name in store.listing(component).keys() - set(names):
        store.delete(name, component)


def statuses(store: Store) -> dict[str, Item]:
    """Returns the links and the shovels by their names. One that is deleted stays listed until it has settled its messages."""
    return {status["name"]: status for status in store.call.api.find(path_of("shovels", OWN_NAME)) or []}


def serving(store: Store) -> tuple[set[str], set[Key]]:
    """Returns the vhosts whose links can bind proxies, and the queues for which those links report a problem."""
    links = {link["migrated_vhost"]: link for link in statuses(store).values() if link.get("has_listing") and link["state"] == "running"}
    return set(links), {(vhost, name) for vhost, link in links.items() for name, queue in link["queues"].items() if queue.get("problem")}


def expiring_queues(warren: Api) -> set[Key]:
    """Returns the unused queues that the links leave to expire. A count or a declaration on RabbitMQ would renew them."""
    return {(link["migrated_vhost"], name) for link in warren.find(path_of("shovels", OWN_NAME)) or []
            for name, queue in link.get("queues", {}).items() if queue.get("expiring")}


def trouble_of(status: Item | None, what: str, queue: str | None = None) -> str | None:
    """Returns why a link or a shovel cannot move all messages of a queue at present, or None."""
    if status is None or status["state"] != "running":
        return f"its {what} is not running: {(status or {}).get('reason') or 'it is starting'}"
    if "queues" in status:
        own = status["queues"].get(queue, {})
        if own.get("held_up"):
            return f"an undeliverable message holds up the later ones: {own.get('problem')}"
        is_blocked = own.get("pending") and status.get("blocked_status") == "flow"
        return own.get("problem") or ("the target is full or blocks publishers" if is_blocked else None)
    if status.get("undeliverable"):
        return f"{status['undeliverable']} messages are undeliverable: {status.get('undeliverable_reason')}"
    return "the target is full or blocks publishers" if status.get("blocked_status") == "flow" else None


def listing_notes(found: dict[str, Item]) -> list[Finding]:
    """`found` has the statuses."""
    return [*about(NOTE, "Warren's nodes cannot reach RabbitMQ's management API; give migrate start another address with --management-url, "
                         "or give the nodes more memory if the lists are too long. Until then, RabbitMQ's subscribers with temporary "
                         "queues and its polling workers must move before or with their publishers",
                   (status["listing_error"] for status in found.values() if status.get("listing_error"))),
            *about(NOTE, f"Warren refuses the link's queue {HISTORY}, so a new binding on RabbitMQ misses Warren's messages for some "
                         "seconds", (status["history_error"] for status in found.values() if status.get("history_error"))),
            *about(NOTE, f"the link's queue {OUTBOX} has a problem, so Warren's messages for queues that only RabbitMQ has wait or "
                         "are lost", filter(None, (status.get("queues", {}).get(OUTBOX, {}).get("problem") for status in found.values())))]


def proxy_counts(broker: Broker) -> dict[Key, int]:
    """Returns the messages in each of the link's queues on a broker, or -1 for a queue that is down."""
    proxies = broker.link_queues()
    if not isinstance(broker, Rabbit):
        return {key: -1 if queue.get("messages") is None else queue["messages"] for key, queue in proxies.items()}
    counts = broker.count(proxies)
    # A quorum queue can hold messages for a consumer on a dead node, and only the statistics have those.
    return {key: max(counts[key][0], length_of(queue) if queue.get("type") == "quorum" else 0) if key in counts else -1
            for key, queue in proxies.items()}


def proxy_bindings(rabbit: Rabbit, bindings: list[Item]) -> dict[str, set[str]]:
    """Returns the paths of the proxies' bindings that stand for `bindings`, by the fingerprints of those. RabbitMQ is about to get them,
    and each message arrives twice from then until the paths are deleted.

    It first waits for the link, which could otherwise bind a proxy a moment after the real queue."""
    wanted = {fingerprint("bindings", one) for one in bindings if one["destination_type"] == "queue"}
    deadline = time.monotonic() + BIND_S
    found: dict[str, set[str]] = {}
    while wanted:
        for one in rabbit.listing("/api/bindings"):
            proxy, queue = one["destination"], one["destination"].removeprefix(PROXY_PREFIX)
            # If a queue is bound with its own name, so is its proxy, for replies. A fanout exchange routes everything through that too.
            routing_key = queue if one["routing_key"] == proxy else one["routing_key"]
            key = fingerprint("bindings", {**one, "destination": queue, "routing_key": routing_key})
            if key in wanted and proxy != queue:
                path = path_of("bindings", one["vhost"], "e", one["source"], "q", proxy, one["properties_key"])
                found.setdefault(key, set()).add(str(path))
        if len(found) == len(wanted) or time.monotonic() >= deadline:
            break
        time.sleep(BIND_S / 6)
    return found


def await_proxies(store: Store, vhosts: set[str], timeout: float) -> None:
    """Waits until the running links of these vhosts have bound the proxies for RabbitMQ's present bindings. Call it before Warren gets
    those bindings, because the history is routed again only to queues that have a proxy."""
    def is_behind(status: Item) -> bool:
        if status.get("migrated_vhost") not in vhosts or not status["has_listing"] or status["drain"] or status["state"] != "running":
            return False
        return bool(status["bridged_ms"] < wanted_ms.setdefault((status["name"], status["node"]), status["clock_ms"] + STATUS_AGE_MS))

    wanted_ms: dict[tuple[str, str], int] = {}  # Each node has a clock of its own.
    deadline = time.monotonic() + min(SUBSCRIBERS_S, timeout)
    while vhosts and sum(map(is_behind, statuses(store).values())) and time.monotonic() < deadline:
        time.sleep(BIND_S / 6)


def await_subscribers(source: Broker, target: Broker, store: Store, queues: dict[Key, Item], timeout: float) -> list[Finding]:
    """Waits until the target's messages reach the exclusive and auto-delete queues among the source's `queues`, through their proxies.

    A note names those that the links cannot bridge, or have not bridged in time."""
    def bindings() -> dict[str, Item]:
        """Returns them by the fingerprints of the proxies' bindings. Each broker's log, trace and events are its own."""
        return {fingerprint("bindings", {**one, "destination": PROXY_PREFIX + one["destination"]}): one
                for one in source.listing("/api/bindings")
                if one["destination_type"] == "queue" and (one["vhost"], one["destination"]) in temporary and one["source"] and
                not one["source"].startswith(("amq.rabbitmq.", LINK_PREFIX))}

    def is_expected(binding: Item) -> bool:
        link = links.get(link_name(binding["vhost"]))
        return link is not None and not link.get("listing_error") and (binding["vhost"], binding["source"]) in exchanges and \
            not link.get("queues", {}).get(binding["destination"], {}).get("problem")

    temporary = {key for key, queue in queues.items() if queue.get("exclusive") or queue.get("auto_delete")}
    deadline = time.monotonic() + min(SUBSCRIBERS_S, timeout)
    unbound = bindings() if temporary else {}
    while unbound:
        # A queue that the target has too gets no proxy, and another note names it.
        present = set(map(key_of, target.listing("/api/queues?columns=name,vhost")))
        exchanges = set(map(key_of, target.listing("/api/exchanges?columns=name,vhost")))
        links, bound = statuses(store), {fingerprint("bindings", one) for one in target.listing("/api/bindings")}
        unbound = {key: one for key, one in unbound.items() if key not in bound and (one["vhost"], one["destination"]) not in present}
        if not any(map(is_expected, unbound.values())) or time.monotonic() >= deadline:
            break
        time.sleep(BIND_S / 6)
        unbound = {key: one for key, one in bindings().items() if key in unbound}
    return about(NOTE, f"the link has not bound a proxy for these temporary queues of {source.title}, so they miss the messages of "
                       f"{target.title}'s publishers; repeat the command, or move their subscribers before or with their publishers",
                 (named((one["vhost"], one["destination"])) for one in unbound.values()))


def missing_proxy_policies(broker: Broker) -> dict[tuple[str, str, str], Item]:
    """Returns what is missing wherever a policy could discard a proxy's messages, by the kind of policy, the vhost and the name."""
    def may_match(policy: Item) -> bool:
        """A proxy's name can end in anything, so only a pattern that demands another beginning is harmless."""
        start = re.match(r"\^([\w-]+)(?![?*{])", policy["pattern"])
        return not start or "|" in policy["pattern"] or PROXY_PREFIX.startswith(start[1])

    found: dict[tuple[str, str, str], Item] = {}
    for kind in POLICY_KINDS:
        policies = broker.listing(f"/api/{kind}")
        matching = [one for one in policies if one["name"] != OWN_NAME and not is_link_object(one) and may_match(one)]
        exposed = {one["vhost"] for one in matching if DISCARDING_KEYS & one["definition"].keys()}
        wanted: dict[Key, Item] = {(vhost, f"{LINK_PREFIX}proxies"): PROXY_POLICY for vhost in sorted(exposed)}
        mirroring = [one for one in matching if one["vhost"] in exposed and "ha-mode" in one["definition"]]
        if mirroring and isinstance(broker, Rabbit) and broker.api.get("/api/overview")["rabbitmq_version"].startswith("3."):
            # The last policy of a vhost counts. The one with the lowest priority is usually meant for all queues.
            wanted |= {(one["vhost"], f"{LINK_PREFIX}mirrored-proxies"): _mirrored_like(one)
                       for one in sorted(mirroring, key=lambda one: -int(one["priority"]))}
        present = set(map(key_of, policies))
        found |= {(kind, *key): policy for key, policy in wanted.items() if key not in present}
    return found


def _mirrored_like(policy: Item) -> Item:
    """Only one policy applies to a queue, so PROXY_POLICY alone would end the mirroring of classic proxies.

    It is still needed for quorum queues, to which RabbitMQ 3.10 applies no policy with ha-mode."""
    mirroring = {key: value for key, value in policy["definition"].items() if key.startswith("ha-")}
    return {**PROXY_POLICY, "priority": PROXY_POLICY["priority"] + 1, "definition": {**PROXY_POLICY["definition"], **mirroring}}


def protect_proxies(broker: Broker, policies: dict[tuple[str, str, str], Item]) -> None:
    """`policies` are from missing_proxy_policies()."""
    for place, policy in policies.items():
        try:
            broker.api.put(path_of(*place), policy)
        except Refused as refused:
            if refused.status != 405:   # RabbitMQ can forbid changes to operator policies.
                raise


def objects(broker: Broker, kind: str) -> list[Key]:
    """Returns the link's objects of one of the OBJECT_KINDS."""
    return [key_of(one) for one in broker.listing(f"/api/{kind}?disable_stats=true&columns=name,vhost") if is_link_object(one)]


def delete_objects(broker: Broker) -> None:
    """The link must have stopped, and its queues must be empty."""
    for kind in OBJECT_KINDS:
        for key in objects(broker, kind):
            broker.api.find_and_delete(path_of(kind, *key))
