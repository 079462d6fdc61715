"""What becomes of the vhosts' own shovels and federation upstreams: their definitions for the target, and what stands in their way."""

import typing
import urllib.parse

from ..client.api import quote
from ..migrate.migrate_brokers import LINK_PREFIX, OWN_NAME, Broker, Item, Key, Rabbit, key_of, named
from ..migrate.migrate_findings import CONFLICT, NOTE, Finding, about, risk
from ..topology.definitions import LINK_COMPONENTS

SHOVEL, UPSTREAM, UPSTREAM_SET = LINK_COMPONENTS
URI_KEYS = ("uri", "src-uri", "dest-uri")
DOWNSTREAM_NAME = "downstream-name"     # With it, Warren's links use the queues that RabbitMQ's have at the upstream.
# RabbitMQ has no such vhost, so a link to it fails at once. See links.py.
SUSPENDED = {"uri": f"amqp:///{OWN_NAME}", "reconnect-delay": 86400}
PLUGINS = {SHOVEL: "rabbitmq_shovel", UPSTREAM: "rabbitmq_federation", UPSTREAM_SET: "rabbitmq_federation"}
WARREN_KEYS = {"rate-limit", "paused", "dest-add-deduplication", "dest-discard-unroutable", "dest-await-consumer", "dest-preserve",
               "src-declarations", "dest-declarations"}
PROBE = f"{LINK_PREFIX}probe"
LOCAL_USER = "none"     # of a local end on RabbitMQ, which needs no login
LOOPBACK = {"localhost", "127.0.0.1", "::1"}
DEFAULT_PORTS = {"amqp": 5672, "amqps": 5671}


class Move(typing.NamedTuple):
    """The facts that decide how a link is defined on the target."""

    is_forward: bool
    cluster_name: str                       # RabbitMQ's
    addresses: set[tuple[str, int]] = set()     # the hosts and ports under which the source reaches itself


def move_of(source: Broker, rabbit: Rabbit) -> Move:
    overview = source.api.get("/api/overview")
    listeners = [one for one in overview.get("listeners", []) if one["protocol"] in ("amqp", "amqp/ssl")]
    addresses = {(host, one["port"]) for one in listeners
                 for host in (*LOOPBACK, source.api.host, one.get("ip_address"), str(one.get("node")).partition("@")[2]) if host}
    if source is rabbit:
        addresses |= set(map(_address_of, rabbit.addresses))
        if not listeners:   # They are part of its statistics.
            addresses |= {(host, port) for _, port in addresses for host in LOOPBACK}
    return Move(source is rabbit, rabbit.api.get("/api/cluster-name")["name"], addresses)


def links_of(broker: Broker) -> list[Item]:
    """Returns the parameters of the broker's links. Only an export has Warren's passwords, and it is slower than a listing."""
    if not any(one["component"] in LINK_COMPONENTS for one in broker.listing("/api/parameters")):
        return []
    return [one for one in broker.api.get("/api/definitions")["parameters"]
            if one["component"] in LINK_COMPONENTS and broker.covers(one["vhost"]) and one["name"] != PROBE]


def identity(link: Item) -> tuple[str, str, str]:
    return link["component"], link["vhost"], link["name"]


def label(link: Item) -> str:
    return f"{link['component'].removeprefix('federation-').replace('-', ' ')} {named(key_of(link))}"


def is_suspended(link: Item) -> bool:
    return bool(link["component"] == UPSTREAM and link["value"].get("uri") == SUSPENDED["uri"])


def is_own_queue(key: Key, shovels: list[Item]) -> bool:
    """Returns True for the queue through which one of these shovels reads an exchange of Warren. It is deleted with its shovel."""
    return any(key[1].startswith(f"shovel: {one['name']} -> ") and key[0] in _local_vhosts(one, Move(False, ""), ("src-uri",))
               for one in shovels)


def translate(link: Item, move: Move) -> Item:
    """Returns the parameter for the target. An end that names the source's own address becomes a local end."""
    if link["component"] == UPSTREAM_SET:
        value = link["value"]
    else:
        value = {key: [_localized(uri, link, move) for uri in _listed(given)] if key in URI_KEYS and _names_itself(link, key, move)
                 else given for key, given in link["value"].items()}
    if link["component"] == UPSTREAM and move.is_forward:
        value[DOWNSTREAM_NAME] = move.cluster_name
    elif link["component"] == UPSTREAM:
        value.pop(DOWNSTREAM_NAME, None)
    return {"component": link["component"], "vhost": link["vhost"], "name": link["name"], "value": value}


def inert(link: Item) -> Item:
    """Returns a copy under another name that RabbitMQ validates like the link, but that can connect to nothing."""
    value = {key: SUSPENDED["uri"] if key in URI_KEYS else given for key, given in link["value"].items()}
    return {**link, "name": PROBE, "value": value}


def can_be_inert(link: Item) -> bool:
    """An AMQP 1.0 end needs a host."""
    return link["component"] != UPSTREAM_SET and not any(_is_amqp10(link, key) for key in URI_KEYS)


def find(source: Broker, target: Broker, rabbit: Rabbit, plugins: set[str] | None) -> tuple[list[Item], list[Finding]]:
    """Asks both brokers. Returns the parameters for the target, and the findings. `plugins` are RabbitMQ's, if it reports them."""
    everywhere = [one for one in links_of(source.whole()) if not is_suspended(one)]
    if not everywhere:
        return [], []
    move, links = move_of(source, rabbit), [one for one in everywhere if source.covers(one["vhost"])]
    taken = {identity(one) for one in links_of(target) if one["component"] != UPSTREAM_SET and not is_suspended(one)}
    upstreams = [one for one in links if one["component"] == UPSTREAM]
    statuses = source.api.find("/api/federation-links") if upstreams else []
    federating = {(one["vhost"], one["upstream"]) for one in statuses or [] if one["type"] == "exchange"}
    streams = {key for key, queue in source.queues().items() if queue.get("type") == "stream"}
    return [translate(one, move) for one in links], [
        *about(CONFLICT, f"{target.title} has links with these names too; delete them on one broker",
               (label(one) for one in links if identity(one) in taken)),
        *about(CONFLICT, "the command must see the links of these upstreams stop; run rabbitmq-plugins enable "
                         "rabbitmq_federation_management", map(label, upstreams if statuses is None else [])),
        *about(CONFLICT, "RabbitMQ cannot run the links; enable these plugins there",
               [] if move.is_forward or plugins is None else {PLUGINS[one["component"]] for one in links} - plugins),
        *about_vhosts(everywhere, source.covers, move), *about_links(links, move, streams, federating)]


def about_vhosts(links: list[Item], is_moved: typing.Callable[[str], bool], move: Move) -> list[Finding]:
    """`links` are those of all vhosts."""
    return about(CONFLICT, "these links join a vhost that moves with one that stays; move those vhosts together",
                 (label(one) for one in links if len(set(map(is_moved, {one["vhost"], *_local_vhosts(one, move)}))) > 1))


def about_links(links: list[Item], move: Move, streams: set[Key], federating: set[Key]) -> list[Finding]:
    """`streams` are the source's, and `federating` has the upstreams of its federated exchanges."""
    def where(component: str, test: typing.Callable[[Item, Item], typing.Any]) -> list[str]:
        return [label(one) for one in links if one["component"] == component and test(one, one["value"])]

    def reads_a_stream(link: Item, value: Item) -> bool:
        return "x-stream-offset" in (value.get("src-consumer-args") or {}) or \
            any((vhost, value.get("src-queue")) in streams for vhost in _local_vhosts(link, move, ("src-uri",)))

    def either(test: typing.Callable[[Item, Item], typing.Any]) -> list[str]:
        return [*where(SHOVEL, test), *where(UPSTREAM, test)]

    return [
        *about(CONFLICT, "these sets replace the uri of an upstream; define an upstream for each address instead",
               where(UPSTREAM_SET, lambda _, entries: any("uri" in entry for entry in entries))),
        *about(CONFLICT, "RabbitMQ lacks these keys; remove them",
               (f"{key} of {label(one)}" for one in links if not move.is_forward and one["component"] == SHOVEL
                for key in WARREN_KEYS & one["value"].keys())),
        *risk("links", "these shovels read an exchange through a queue that is deleted with them, so they lose its backlog and miss what "
                       "is published until they run again; bind a lasting queue, and make it their src-queue",
              where(SHOVEL, lambda _, value: "src-exchange" in value)),
        *risk("links", "these shovels lose their position in a stream or their count for src-delete-after, and so skip or repeat messages; "
                       "delete them, and create them again after the cut-over",
              where(SHOVEL, lambda link, value: reads_a_stream(link, value) or
                    value.get("src-delete-after", value.get("delete-after", "never")) != "never")),
        *risk("links", "these links lose the messages in flight when they stop; set their ack-mode to on-confirm",
              either(lambda _, value: value.get("ack-mode", "on-confirm") != "on-confirm")),
        *risk("links", "these AMQP 1.0 shovels name the address of the broker that they leave; give them one that you switch",
              where(SHOVEL, lambda link, value: any(_is_amqp10(link, key) and _address_of(uri) in move.addresses
                                                    for key in URI_KEYS for uri in _listed(value.get(key))))),
        *risk("links", "RabbitMQ's links get new queues at these upstreams, and Warren's stay there with their backlog; move that backlog "
                       "with a shovel, and delete those queues",
              where(UPSTREAM, lambda link, value: not move.is_forward and key_of(link) in federating and
                    value.get(DOWNSTREAM_NAME) != move.cluster_name)),
        *about(NOTE, "these links stop in the pause and continue on the other broker, without an owner; its nodes must reach their "
                     "addresses, and have the TLS files that those name", either(lambda *_: True)),
        *about(NOTE, "these links name the address of the broker that they leave, and get a local end instead",
               either(lambda link, _: any(_names_itself(link, key, move) for key in URI_KEYS)))]


def _listed(uris: typing.Any) -> list[str]:
    return [uris] if isinstance(uris, str) else list(uris or [])


def _address_of(uri: str) -> tuple[str, int]:
    """A local end has no host. Neither has a URI that only RabbitMQ can parse, and Warren's check then names it."""
    try:
        url = urllib.parse.urlsplit(uri)
        return url.hostname or "", int(url.port or DEFAULT_PORTS.get(url.scheme) or 0)
    except ValueError:
        return "", 0


def _is_amqp10(link: Item, key: str) -> bool:
    return bool(link["value"].get(key.replace("uri", "protocol")) == "amqp10")


def _names_itself(link: Item, key: str, move: Move) -> bool:
    return not _is_amqp10(link, key) and any(_address_of(uri) in move.addresses for uri in _listed(link["value"].get(key)))


def _vhost_of(uri: str, link: Item) -> str:
    """A URI without a path means an upstream's own vhost, but for a shovel the default vhost."""
    _, slash, path = uri.partition("://")[2].partition("?")[0].rpartition("@")[2].partition("/")
    return urllib.parse.unquote(path) if slash and path else "/" if link["component"] == SHOVEL else str(link["vhost"])


def _localized(uri: str, link: Item, move: Move) -> str:
    return f"amqp:///{quote(_vhost_of(uri, link))}" if _address_of(uri) in move.addresses else uri


def _local_vhosts(link: Item, move: Move, keys: tuple[str, ...] = URI_KEYS) -> set[str]:
    if link["component"] == UPSTREAM_SET:
        return set()
    return {_vhost_of(uri, link) for key in keys for uri in _listed(link["value"].get(key))
            if not _address_of(uri)[0] or _address_of(uri) in move.addresses}
