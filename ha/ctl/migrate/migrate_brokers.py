"""The two brokers of a migration, as their management APIs and AMQP ports show them."""

import contextlib
import copy
import functools
import os
import pathlib
import ssl
import sys
import typing
import urllib.parse

from ..cli.call import Call
from ..cli.outcome import Failure, Refused, TimedOut, Unreachable
from ..client.api import Api, path_of, quote
from ..client.queue_names import is_parking_queue

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))     # Debian has another module named amqp.
import amqp  # noqa: E402

OWN_NAME = "warren-migration"   # of the migration's vhost on Warren, and of its user and operator policy on RabbitMQ
LINK_PREFIX = f"{OWN_NAME}."    # of the objects that a migration creates in the migrated vhosts
MQTT_QUEUES = "mqtt-subscription-"
SERVER_NAME = "server_name_indication"  # a parameter of an AMQP URL
PROBE_S = 5.0   # for RabbitMQ to accept a connection. At its limit, version 3.10 lets new connections wait.
PLUGIN_USERS = ("none", "rmq-internal")     # of the connections that plugins open inside RabbitMQ
NOT_FOUND, NOT_ALLOWED = 404, 530   # AMQP reply codes
QUEUE_COLUMNS = ("name,vhost,type,state,exclusive,auto_delete,arguments,effective_policy_definition,messages,messages_dlx,"
                 "message_bytes,consumers,committed_offset,next_offset,policy,operator_policy,rabbitmq_defaults,"
                 "message_stats.get,message_stats.get_no_ack,message_stats.get_empty")

Item = dict[str, typing.Any]
Key = tuple[str, str]   # a vhost and a name in it


def key_of(item: Item) -> Key:
    return item["vhost"], item["name"]


def named(key: Key) -> str:
    return f"'{key[1]}' in vhost '{key[0]}'"


def is_stream(queue: Item) -> bool:
    return "stream" in (queue.get("type"), (queue.get("arguments") or {}).get("x-queue-type"))


def is_temporary(queue: Item) -> bool:
    """Such a queue belongs to a connection. The migration cannot read it, or would delete it by disconnecting."""
    return bool(queue.get("exclusive") or queue.get("auto_delete"))


def is_link_object(item: Item) -> bool:
    """Returns True for a queue, an exchange, a binding or a policy of the migration itself."""
    return any(item.get(member, "").startswith(LINK_PREFIX) for member in ("name", "source", "destination"))


def is_idle_parking_queue(queue: Item) -> bool:
    """Warren declares it again when a message needs it, so it is no part of a migration. A queue that is down has no certain count."""
    return is_parking_queue(queue["name"]) and queue.get("messages") == 0 and queue.get("state") != "minority" and \
        not queue.get("messages_dlx") and not queue.get("consumers")


def length_of(queue: Item) -> int:
    """Includes unacknowledged messages. RabbitMQ's figure can be several seconds old."""
    return int(queue.get("messages") or 0)


def setting_of(queue: Item, key: str) -> typing.Any:
    """Returns a queue's setting from its argument or its policy, or None. Of two limits, the lower one applies."""
    values: list[typing.Any] = [(queue.get("arguments") or {}).get(f"x-{key}"),
                                (queue.get("effective_policy_definition") or {}).get(key)]
    limits = [value for value in values if isinstance(value, int) and value >= 0]
    if limits:
        return min(limits)
    return next((value for value in values if value is not None), None)


class Broker:
    """The part of a broker that is migrated. `vhosts` is None for all vhosts."""

    def __init__(self, title: str, api: Api, vhosts: list[str] | None) -> None:
        self.title, self.api, self.vhosts = title, api, vhosts

    def whole(self) -> "Broker":
        """Returns the same broker with all its vhosts."""
        other = copy.copy(self)
        other.vhosts = None
        return other

    def covers(self, vhost: str | None) -> bool:
        return vhost not in (None, OWN_NAME) and (self.vhosts is None or vhost in self.vhosts)

    def listing(self, path: str) -> list[Item]:
        return [item for item in self.api.find(path) or [] if self.covers(item.get("vhost"))]

    def queues(self) -> dict[Key, Item]:
        """In one request, because a queue can slip between the pages of a listing that changes."""
        queues = {key_of(queue): queue for queue in self.api.get(f"/api/queues?columns={QUEUE_COLUMNS}")
                  if self.covers(queue["vhost"]) and not is_link_object(queue) and not is_idle_parking_queue(queue)}
        for queue in queues.values():
            if queue["name"].startswith(MQTT_QUEUES) and not isinstance(self, Rabbit):
                queue["arguments"].pop("x-expires", None)   # In Warren, only the session's own expiry applies.
        return queues

    def vhost_names(self) -> list[str]:
        return [vhost["name"] for vhost in self.api.get("/api/vhosts?columns=name") if self.covers(vhost["name"])]

    def consumers(self) -> list[Item]:
        """RabbitMQ refuses this listing if it collects no statistics."""
        try:
            return [one for one in self.api.get("/api/consumers") if self.covers(one["queue"]["vhost"])]
        except Refused as refused:
            if refused.status != 400:
                raise
            return []

    def delaying_exchanges(self) -> list[Item]:
        """Returns those that can hold delayed messages. Warren reports no number while an exchange's group has no leader."""
        return [one for one in self.listing("/api/exchanges?columns=name,vhost,type,messages_delayed")
                if one.get("messages_delayed", not isinstance(self, Rabbit) and one["type"] == "x-delayed-message")]

    def connections(self) -> list[Item]:
        return self.listing("/api/connections?columns=name,vhost,user,protocol,peer_host,client_properties")

    def current_connections(self, former_permissions: typing.Sequence[Item] = ()) -> tuple[list[Item], int]:
        """Returns the connections at this moment, and how many more the broker has, in any vhost, without listing them.

        The users of `former_permissions` can still be connected."""
        return self.listing("/api/connections?disable_stats=true"), 0

    def clients(self) -> list[Item]:
        return [connection for connection in self.connections() if connection.get("user") != OWN_NAME]

    def definitions(self) -> Item:
        document = dict(self.api.get("/api/definitions"))
        # RabbitMQ 4.3 exports this exchange of its own, which no client can declare.
        document["exchanges"] = [exchange for exchange in document.get("exchanges", []) if exchange["name"] != "amq.rabbitmq.log"]
        for kind in ("queues", "exchanges", "bindings", "policies", "parameters"):
            document[kind] = [item for item in document.get(kind, []) if not is_link_object(item)]
        return document

    def cluster_id(self) -> typing.Any:
        return (self.api.find(path_of("global-parameters", "internal_cluster_id")) or {}).get("value")


class SourceApi(Api):
    """RabbitMQ's API. Its errors must not give the advice that applies to Warren's login."""

    def exchange(self, method: str, path: str, body: typing.Any = None, headers: typing.Any = None) -> typing.Any:
        try:
            status, answer = super().exchange(method, path, body, headers)
        except (Unreachable, TimedOut) as error:
            why = str(getattr(error, "why", error.text)).replace("--ca-file", "--source-ca-file")
            raise Failure(f"cannot reach RabbitMQ at {self.url}: {why}. Repeat the command when it is reachable") from None
        if status == 401:
            advice = ("Run warrenctl migrate cutover URL with an administrator's login to create that user again"
                      if self.username == OWN_NAME else "Check --source-username and the password, and that the user is an administrator")
            raise Refused(status, f"RabbitMQ at {self.url} refused user '{self.username}'. {advice}", method, path)
        return status, answer


def source_api(call: Call, url: str, username: str, password: str) -> SourceApi:
    return SourceApi(url, username, password, call.timeout, call.option("source-ca-file"), not call.option("source-insecure"))


class Rabbit(Broker):
    """The broker that is migrated from. `addresses` are AMQP URLs without a login or a vhost."""

    def __init__(self, api: Api, vhosts: list[str] | None, addresses: list[str], stream_port: int | None) -> None:
        super().__init__("RabbitMQ", api, vhosts)
        self.addresses, self.stream_port = addresses, stream_port
        self.policies_seen: tuple[typing.Any, float] = None, 0.0    # its policies, and since when they are known to be unchanged

    @functools.cached_property
    def has_statistics(self) -> bool:
        return not self.api.get("/api/overview").get("disable_stats")

    def queues(self) -> dict[Key, Item]:
        """Without statistics, `messages` comes from totals()."""
        queues = super().queues()
        for key, total in () if self.has_statistics else self.totals().items():
            if key in queues:
                queues[key]["messages"] = total.get("messages")
        return queues

    def totals(self) -> dict[Key, Item]:
        """Asks each queue for its `messages` in any state, which needs no statistics. A classic queue counts them at this moment."""
        return {key_of(one): one for one in self.listing(
            "/api/queues?disable_stats=true&enable_queue_totals=true&columns=name,vhost,state,leader,messages")}

    def definitions(self) -> Item:
        """The listing of exchanges completes the export, from which newer releases omit the internal ones."""
        document = super().definitions()
        exported = set(map(key_of, document["exchanges"]))
        document["exchanges"] += [one for one in self.api.get("/api/exchanges?disable_stats=true&columns=name,vhost,type,durable,"
                                                              "auto_delete,internal,arguments")
                                  if key_of(one) not in exported and one["name"] and not one["name"].startswith("amq.") and
                                  not is_link_object(one)]
        return document

    def connections(self) -> list[Item]:
        """The usual listing lacks a new connection for seconds, but has more details."""
        return list({one["name"]: one for one in (*self.current_connections()[0], *super().connections())}.values())

    def current_connections(self, former_permissions: typing.Sequence[Item] = ()) -> tuple[list[Item], int]:
        """From version 4.3 on, only the listing for one user is current. It asks for every user who can be connected to the vhosts,
        and for further ones until they explain the count. That count alone would not do, because RabbitMQ 4 counts only one node."""
        def count() -> int:
            return int(self.api.get("/api/overview?disable_stats=true")["object_totals"]["connections"])

        def users() -> typing.Iterator[str]:
            yield from {OWN_NAME, *(one["user"] for one in listed if one.get("user"))}
            yield from (*(user["name"] for user in self.api.get("/api/users?columns=name")), *PLUGIN_USERS)

        listed, total = self.api.get("/api/connections?disable_stats=true"), count()
        permitted = {one["user"] for one in (*former_permissions, *self.listing("/api/permissions"))}
        tracked: dict[str, list[Item]] = {user: self.api.find(path_of("connections", "username", user)) or [] for user in permitted}
        for user in users():
            if sum(map(len, tracked.values())) >= total and all(one.get("user") in tracked for one in listed):
                break
            if user in PLUGIN_USERS:    # RabbitMQ has no listing for a user that it does not store.
                tracked[user] = [one for one in listed if one.get("user") == user]
            elif user not in tracked:
                tracked[user] = self.api.find(path_of("connections", "username", user)) or []
        found = [one for connections in tracked.values() for one in connections]
        return (list({one["name"]: one for one in (*found, *listed) if self.covers(one.get("vhost"))}.values()),
                max(min(total, count()) - len(found), 0))

    def has_outage(self) -> bool:
        """Returns True if a node or a vhost is down or cut off, so that the listings can lack anything."""
        nodes = self.api.get("/api/nodes?columns=name,running,partitions")
        states = {state for vhost in self.api.get("/api/vhosts?columns=name,cluster_state") if self.covers(vhost["name"])
                  for state in (vhost.get("cluster_state") or {}).values()}
        return bool(states - {"running"}) or any(node.get("partitions") or not node.get("running") for node in nodes)

    def find_ports(self) -> None:
        """Fills in the ports that the user has not given. They use TLS if the management API does, and RabbitMQ offers it."""
        overview = self.api.get("/api/overview")
        # The ports of the node that has replied come last, and replace those of its cluster's other nodes.
        listeners = sorted(overview.get("listeners", []), key=lambda listener: bool(listener.get("node") == overview.get("node")))
        ports = {listener["protocol"]: listener["port"] for listener in listeners}
        if not self.addresses:
            if not ports.keys() & {"amqp", "amqp/ssl"}:
                raise Failure("RabbitMQ does not report its AMQP port; enable its statistics, or pass --amqp-url and, for streams, "
                              "--stream-port")
            uses_tls = "amqp/ssl" in ports and (self.api.url.startswith("https:") or "amqp" not in ports)
            host = f"[{self.api.host}]" if ":" in self.api.host else self.api.host
            self.addresses = [f"amqps://{host}:{ports['amqp/ssl']}" if uses_tls else f"amqp://{host}:{ports['amqp']}"]
        self.stream_port = self.stream_port or ports.get("stream/ssl" if self.tls() else "stream")

    def tls(self) -> ssl.SSLContext | None:
        """Follows the parameters of the first address. Its files are meant for the nodes, so this machine can lack them."""
        if urllib.parse.urlsplit(self.addresses[0]).scheme != "amqps":
            return None
        given = _parameters(self.addresses[0])
        certificate = given.get("certfile", "")
        key = given.get("keyfile", certificate)
        try:
            context = ssl.create_default_context(cafile=self.api.connection.ca_file)
            if os.access(given.get("cacertfile", ""), os.R_OK):
                context.load_verify_locations(given["cacertfile"])
            if os.access(certificate, os.R_OK) and os.access(key, os.R_OK):
                context.load_cert_chain(certificate, key, given.get("password", ""))
        except OSError as error:
            raise Failure(f"cannot load the TLS files of --source-ca-file or --amqp-url: {error}") from None
        if not self.api.connection.verify or given.get("verify") == "verify_none":
            context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        if given.get(SERVER_NAME) == "disable":
            context.check_hostname = False
        return context

    def server_name(self, host: str) -> str:
        """Returns the name that the certificate of a host must have."""
        names = (_parameters(address).get(SERVER_NAME) for address in self.addresses if _host_and_port(address)[0] == host)
        return next((name for name in names if name and name != "disable"), host)

    def uris(self, vhost: str) -> list[str]:
        """For a shovel. They contain the password."""
        return [self._with_login(address, f"/{quote(vhost)}") for address in self.addresses]

    def _with_login(self, address: str, path: str) -> str:
        url, login = urllib.parse.urlsplit(address), f"{quote(self.api.username)}:{quote(self.api.password)}"
        return f"{url.scheme}://{login}@{url.netloc}{path}{'?' if url.query else ''}{url.query}"

    def _connect(self, vhost: str) -> typing.Any:
        for address in self.addresses:
            try:
                return self._connect_to(address, vhost, self.api.timeout)
            except amqp.LOSSES as error:
                last = error
        raise last

    def _connect_to(self, address: str, vhost: str, timeout: float) -> typing.Any:
        host, port = _host_and_port(address)
        return amqp.Connection(host, port, self.api.username, self.api.password, vhost, name="warrenctl migrate", timeout=timeout,
                               tls=self.tls(), server_name=self.server_name(host))

    def _unreachable(self, error: Exception) -> Failure:
        advice = ("The certificate files that --amqp-url names must be readable on this machine too" if isinstance(error, ssl.SSLError)
                  else "If it has another address, pass --amqp-url")
        return Failure(f"cannot use RabbitMQ's AMQP port at {self.shown_addresses()}: {error}. {advice}")

    def shown_addresses(self) -> str:
        """Leaves out the parameters, which can include the password of a key."""
        return ", ".join(address.partition("?")[0] for address in self.addresses)

    def check_amqp(self) -> None:
        """Raises a Failure unless the port answers and accepts the login. The user needs no access to any vhost."""
        try:
            self._connect(OWN_NAME).close()
        except amqp.LOSSES as error:
            if getattr(error, "code", 0) != NOT_ALLOWED:
                raise self._unreachable(error) from None

    def count(self, keys: typing.Iterable[Key]) -> dict[Key, tuple[int, int]]:
        """Returns the ready messages and the consumers of queues at this moment. A queue that is down or deleted is left out."""
        names: dict[str, list[str]] = {}
        wanted = list(keys)
        down = self._down_queues() if wanted else set()
        for vhost, name in wanted:
            if (vhost, name) not in down:
                names.setdefault(vhost, []).append(name)
        try:
            return {key: counts for vhost in names for key, counts in self._count_in(vhost, names[vhost])}
        except amqp.LOSSES as error:
            raise self._unreachable(error) from None

    def first_properties(self, key: Key) -> Item:
        """Returns those of a queue's first message, or nothing. The message keeps its place and its expiry, but counts as redelivered."""
        try:
            with contextlib.closing(self._connect(key[0])) as connection:
                connection.open_channel(1)
                connection.call(1, "basic.qos", prefetch_count=1)
                connection.call(1, "basic.consume", queue=key[1], timeout=self.api.timeout)
                event = connection.poll(PROBE_S)
                return dict(event.properties or {}) if event else {}
        except amqp.LOSSES as error:
            raise self._unreachable(error) from None

    def doubtful_zeros(self, keys: typing.Iterable[Key]) -> set[Key]:
        """Returns those of these quorum queues that are not certainly empty. RabbitMQ counts no message and no consumer if the leader
        does not answer at once, so a count is certain only if it includes a consumer. One is attached where there is none."""
        names: dict[str, list[str]] = {}
        found = set()
        for key, (ready, consumers) in self.count(keys).items():
            if ready:
                found.add(key)
            elif not consumers:
                names.setdefault(key[0], []).append(key[1])
        try:
            for vhost in names:
                with contextlib.closing(self._connect(vhost)) as connection:
                    connection.open_channel(1)
                    connection.call(1, "basic.qos", prefetch_count=1)
                    found |= {(vhost, name) for name in names[vhost] if not self._is_empty(connection, name)}
        except amqp.LOSSES as error:
            raise Failure(f"cannot count a quorum queue of RabbitMQ in vhost '{vhost}', which may have no leader: {error}") from None
        return found

    def _is_empty(self, connection: typing.Any, name: str) -> bool:
        tag = connection.call(1, "basic.consume", queue=name, timeout=self.api.timeout).fields["consumer_tag"]
        reply = connection.call(1, "queue.declare", queue=name, passive=True, timeout=self.api.timeout).fields
        connection.call(1, "basic.cancel", consumer_tag=tag, timeout=self.api.timeout)
        return bool(reply["consumer_count"]) and not reply["message_count"] and \
            all(event.fields.get("consumer_tag") != tag for event in connection.events)

    def _down_queues(self) -> set[Key]:
        """RabbitMQ 4 takes a minute to refuse the count of a classic queue whose node is down."""
        queues = self.listing("/api/queues?columns=name,vhost,type,state") if self.has_outage() else []
        return {key_of(queue) for queue in queues if (queue.get("type"), queue.get("state")) == ("classic", "down")}

    def _count_in(self, vhost: str, names: list[str]) -> typing.Iterator[tuple[Key, tuple[int, int]]]:
        with contextlib.closing(self._connect(vhost)) as connection:
            connection.open_channel(1)
            for name in names:
                try:
                    reply = connection.call(1, "queue.declare", queue=name, passive=True, timeout=self.api.timeout).fields
                    yield (vhost, name), (reply["message_count"], reply["consumer_count"])
                except amqp.ChannelClosed as closed:
                    if closed.code != NOT_FOUND:
                        raise
                    connection.open_channel(1)


def _parameters(address: str) -> dict[str, str]:
    return dict(urllib.parse.parse_qsl(urllib.parse.urlsplit(address).query.replace("+", "%2B")))


def _host_and_port(address: str) -> tuple[str, int]:
    url = urllib.parse.urlsplit(address)
    return url.hostname or "", url.port or (5671 if url.scheme == "amqps" else 5672)
