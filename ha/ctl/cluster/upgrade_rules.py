"""The upgrade notes of docs/operate/upgrade.md as rules. Each yields the objects of a 1.2 cluster that one change affects."""

import dataclasses
import re
import typing
import urllib.parse

from ..cli.outcome import Refused
from ..client.api import path_of
from ..client.listings import Item
from .upgrade_survey import Survey, setting

Names = typing.Iterator[str]
Finder = typing.Callable[[Survey], Names]

BEFORE, DISCARDING, SESSIONS = "before-the-upgrade", "discarding-on-purpose", "sessions-offsets-and-policies"
PERMISSIONS, COMMITS, SECURITY = "permissions-and-tags", "kafka-transactions-and-streams", "security-defaults"
ACTIVEMQ, LINKS, VERSION_1_0 = "programs-from-activemq", "shovels-and-federation", "clusters-with-the-behaviour-of-10"
MONITORING, SCRIPTS = "alarms-and-monitoring", "scripts-and-tools"

# The steps that leave no trace in the API, by their section of the notes.
UNCHECKED = {
    BEFORE: "other keys and plugins that 1.2 ignores (run the warrend --check-config of 1.3 on each server), and containers that run "
            "as root",
    DISCARDING: "routing keys and headers that match no binding of an exchange that has some, and x-half-checks in future messages",
    SESSIONS: "if-empty, if-unused, x-opt-delivery-* and x-schedule-* headers, and queues that AMQP 1.0 links declare",
    PERMISSIONS: "the tags of users from LDAP, OAuth 2 or an HTTP backend, who sets policies, clear_permissions, and who reads MQTT queues",
    COMMITS: "how Kafka's producers handle a failed commit, Kafka's address in HAProxy, Helm or Compose, the size of transactions, "
             "and the compression of sub-batches",
    SECURITY: "topic permissions for new forwarding, other readers of exports and data files, and spare CPU time for encryption",
    ACTIVEMQ: "requests that are not in a node's last 512 log lines, and the STOMP header expires",
    LINKS: "links on other clusters that connect to this one, and users other than guest that are confined to loopback addresses",
    MONITORING: "alarms that pause publishers on purpose, MemoryHigh, data that was set aside, and alerts on log events",
    SCRIPTS: "scripts that use warrenctl, rabbitmqadmin or the HTTP API, definitions files, and proxies of object stores",
}
MQTT_EXPIRY_S, TRACKING_MAX, DEFAULT_CHECKS = 86400, 16384, (15, 1000)
LACKING_KEYS = {"classic": "delivery-limit dead-letter-strategy target-group-size max-in-memory-length max-in-memory-bytes".split(),
                "quorum": "ha-mode max-priority queue-mode queue-master-locator".split()}
STREAM_KEYS = ["max-age", "stream-max-segment-size-bytes", "initial-cluster-size"]
LOOPBACK = re.compile(r"localhost|::1|(::ffff:)?127(\.\d+){3}")
LOGIN = re.compile(r"(?<=://)[^/?]*(?=@)")


@dataclasses.dataclass(frozen=True)
class Rule:
    find: Finder
    section: str
    change: str
    step: str


RULES: list[Rule] = []


def rule(section: str, change: str, step: str) -> typing.Callable[[Finder], Finder]:
    def register(find: Finder) -> Finder:
        RULES.append(Rule(find, section, change, step))
        return find
    return register


def named(kind: str, item: Item, member: str = "name") -> str:
    return f"{kind} '{item[member]}' in vhost '{item['vhost']}'"


# --- Nodes ---

def nodes_with_backend(survey: Survey, backend: str) -> typing.Iterator[tuple[str, dict[str, str]]]:
    for node, keys in survey.configurations.items():
        if any(key.startswith(("auth_backends.", "auth_cache.cached_backend")) and backend in value for key, value in keys.items()):
            yield f"node {node}", keys


@rule(BEFORE, "A node that keeps a configured protocol disabled will not start.", "Set stomp.enabled or mqtt.enabled to false or true.")
def disabled_protocols(survey: Survey) -> Names:
    listeners = survey.call.api.get("/api/overview")["listeners"]
    for node, keys in survey.configurations.items():
        for name in "stomp", "mqtt":
            is_wanted = any(re.fullmatch(rf"{name}\.listeners\.(tcp|ssl)\..+|web_{name}\.(tcp|ssl)\.port", key) and value not in ("", "0")
                            for key, value in keys.items())
            is_open = any(listener["node"] == node and name in listener["protocol"] for listener in listeners)
            is_witness = any(member["name"] == node and member.get("witness") for member in survey.members)
            if is_wanted and keys[f"{name}.enabled"] == "auto" and not is_open and not is_witness:
                yield f"{name.upper()} on node {node}"


@rule(BEFORE, "A node with LDAP will not start without a vhost query, which the API of 1.2 does not show.",
      "Set auth_ldap.queries.vhost_access unless it is there. {constant, true} lets every user use all vhosts, as before.")
def ldap_vhost_queries(survey: Survey) -> Names:
    return (node for node, _ in nodes_with_backend(survey, "ldap"))


@rule(BEFORE, "LDAP will require StartTLS from a directory on another machine.",
      "Set auth_ldap.use_starttls = true on one node and check a login, or set it to false.")
def ldap_without_tls(survey: Survey) -> Names:
    for node, keys in nodes_with_backend(survey, "ldap"):
        is_remote = any(key.startswith("auth_ldap.servers") and not LOOPBACK.fullmatch(host) for key, host in keys.items())
        if is_remote and "auth_ldap.use_starttls" not in keys and keys.get("auth_ldap.use_ssl") != "true":
            yield node


@rule(PERMISSIONS, "Tokens whose iss differs from auth_oauth2.issuer will be refused.",
      "Compare them with warrenctl explain_token, and set auth_oauth2.verify_iss to true or false.")
def unverified_issuers(survey: Survey) -> Names:
    return (node for node, keys in nodes_with_backend(survey, "oauth2")
            if any(re.fullmatch(r"auth_oauth2\.(.*\.)?issuer", key) for key in keys) and "auth_oauth2.verify_iss" not in keys)


@rule(PERMISSIONS, "The HTTP auth backend will be asked again about open connections.", "Let it keep allowing their vhosts and queues.")
def http_backends(survey: Survey) -> Names:
    return (node for node, _ in nodes_with_backend(survey, "http"))


@rule(VERSION_1_0, "The behaviour of 1.0 will end.", "Check your programs against the manual's list of changes.")
def behaviour_of_1_0(survey: Survey) -> Names:
    if survey.call.api.get("/api/overview").get("compatibility_version") == "1.0":
        yield "the whole cluster"


@rule(VERSION_1_0, "compatibility_version will cause a warning.", "Delete the key after the upgrade.")
def compatibility_keys(survey: Survey) -> Names:
    return (f"node {node}" for node, keys in survey.configurations.items() if keys.get("compatibility_version", "auto") != "auto")


def ignored_requests(survey: Survey, wanted: typing.Literal["quota", "schedule", "convention"]) -> Names:
    for line in survey.log_lines:
        if " feature_ignored " in line and (match := re.search(r' user=(.*) vhost=(.*) what="(.*)" reason="(.*)', line)):
            user, vhost, what, reason = match.groups()
            kind = "quota" if what == "max-storage-bytes" else "schedule" if reason.startswith("only a delay") else "convention"
            if kind == wanted:
                yield f"'{what}' from user '{user}' in vhost '{vhost}'"


@rule(COMMITS, "A transaction above its vhost's whole storage quota will be refused.", "Commit more often, or raise the quota.")
def large_transactions(survey: Survey) -> Names:
    return ignored_requests(survey, "quota")


@rule(ACTIVEMQ, "These requests were ignored, and will take effect or be refused.", "Remove them, or set activemq_conventions = false.")
def activemq_requests(survey: Survey) -> Names:
    return ignored_requests(survey, "convention")


@rule(ACTIVEMQ, "Messages with these headers were delivered once. They will be refused during the upgrade, and recur after it.",
      "Remove the headers, unless each such message should recur.")
def recurring_messages(survey: Survey) -> Names:
    return ignored_requests(survey, "schedule")


# --- Queues and exchanges ---

def lasting_queues(survey: Survey) -> typing.Iterator[Item]:
    """Temporary queues and streams park nothing."""
    return (queue for queue in survey.queues.values() if not (queue["auto_delete"] or queue["exclusive"] or queue["type"] == "stream"))


def is_circular(survey: Survey, start: Item) -> bool:
    """Returns whether messages can come back without a consumer's rejection, which is allowed to repeat."""
    waiting, seen = [start], set()
    while waiting:
        queue = waiting.pop()
        if queue["name"] not in seen and any(setting(queue, key) is not None for key in ("message-ttl", "max-length", "max-length-bytes")):
            seen.add(queue["name"])
            waiting += survey.dead_letter_targets(queue)
            if any(target is start for target in waiting):
                return True
    return False


@rule(DISCARDING, "Dead letters that were discarded will be kept (parked) in the queue amq.dlq.NAME, or wait for a full target.",
      'To keep discarding them, add "dead-letter-strategy": "at-most-once" to the policy of the queue.')
def discarded_dead_letters(survey: Survey) -> Names:
    for queue in lasting_queues(survey):
        if setting(queue, "dead-letter-exchange") is None or setting(queue, "dead-letter-strategy"):
            continue
        targets = survey.dead_letter_targets(queue)
        if not targets:
            yield f"{named('queue', queue)}: its dead letters have no route"
        elif any(str(setting(target, "overflow")).startswith("reject-publish") for target in targets):
            yield f"{named('queue', queue)}: a target rejects messages when it is full"
        elif is_circular(survey, queue):
            yield f"{named('queue', queue)}: its dead letters can come back"


@rule(DISCARDING, "Messages past the default delivery limit will be parked.",
      'To keep discarding them, add "delivery-limit": 20 to the policy of the queue.')
def default_delivery_limits(survey: Survey) -> Names:
    return (named("queue", queue) for queue in lasting_queues(survey) if str(queue.get("rabbitmq_defaults")).startswith("4")
            and setting(queue, "delivery-limit") is None and setting(queue, "dead-letter-exchange") is None)


@rule(DISCARDING, "Failing JMS messages will move to amq.dlq.NAME.",
      "To prevent that, set jms-dead-letters to false in the queue's policy.")
def jms_queues(survey: Survey) -> Names:
    return (named("queue", queue) for queue in lasting_queues(survey)
            if queue["durable"] and queue["arguments"].get("x-jms") is True and setting(queue, "jms-dead-letters") is None)


@rule(DISCARDING, "Delayed messages without a route will be parked.",
      r'To keep discarding them, set a policy with {"max-length": 0} and the pattern ^amq\.dlq-exchange\.NAME$.')
def unbound_delayed_exchanges(survey: Survey) -> Names:
    return (named("exchange", exchange) for key, exchange in survey.exchanges.items()
            if exchange["type"] == "x-delayed-message" and not survey.targets(*key, None))


@rule(DISCARDING, "Half messages whose status checks nobody answers will be parked.",
      "To keep discarding them, set x-half-checks to a number other than 15 or 1,000.")
def default_status_checks(survey: Survey) -> Names:
    for exchange in survey.exchanges.values():
        arguments = exchange["arguments"]
        if any(key.startswith("x-half-") for key in arguments) and arguments.get("x-half-checks", DEFAULT_CHECKS[0]) in DEFAULT_CHECKS:
            yield named("exchange", exchange)
    yield from (named("exchange", half, "exchange") for half in survey.listing("/api/half-messages") if half["checks"] in DEFAULT_CHECKS)


@rule(SESSIONS, "x-name-prefix will take effect, and a new stream with x-stream-initial-offset will be refused.",
      "Remove the argument from the program that declares the queue.")
def ignored_arguments(survey: Survey) -> Names:
    return (named("queue", queue) for queue in survey.queues.values()
            if {"x-name-prefix", "x-stream-initial-offset"} & {*queue["arguments"]})


@rule(ACTIVEMQ, "The options in a queue's name will take effect once that queue is deleted.",
      "After the upgrade, move its messages to the queue without the options, and delete it.")
def names_with_options(survey: Survey) -> Names:
    return (named("queue", queue) for queue in survey.queues.values() if re.search(r"\?consumer\.\w+=", queue["name"]))


@rule(SESSIONS, "Queues that a higher policy exempts from a replay policy will keep copies.", "Narrow the pattern of the replay policy.")
def outranked_replay(survey: Survey) -> Names:
    def replays(definition: Item) -> bool:
        return "replay-age" in definition or "replay-bytes" in definition

    return (named("queue", queue) for queue in survey.queues.values() if queue["type"] != "stream"
            and not replays(queue.get("effective_policy_definition") or {}) and any(map(replays, survey.outranked_policies(queue))))


@rule(SESSIONS, "A queue whose policy is for another queue type can gain the dead-letter exchange of a lower policy.",
      "Check that exchange. Setting the lower policy again can apply its limits too.")
def policies_for_other_types(survey: Survey) -> Names:
    for queue in survey.queues.values():
        keys = survey.policies.get((queue["vhost"], queue.get("policy") or ""), {}).get("definition", {})
        is_for_other_type = queue["type"] in LACKING_KEYS and any(key in keys for key in LACKING_KEYS[queue["type"]] + STREAM_KEYS)
        if is_for_other_type and setting(queue, "dead-letter-exchange") is None:
            if any("dead-letter-exchange" in lower for lower in survey.outranked_policies(queue)):
                yield named("queue", queue)


@rule(SESSIONS, "A stream with 16,384 consumer names or publisher references will refuse new ones.",
      "Use stable names. After the upgrade, delete old ones with warrenctl delete_stream_tracking.")
def full_tracking(survey: Survey) -> Names:
    for key, queue in survey.queues.items():
        try:
            tracking = survey.call.api.find(path_of("stream", *key, "tracking")) if queue["type"] == "stream" else None
        except Refused as refused:
            if refused.status not in (401, 403):
                raise
            yield f"perhaps streams in vhost '{queue['vhost']}', which you have no permission to read"
            continue
        if tracking and max(len(tracking["offsets"]), len(tracking["writers"])) >= TRACKING_MAX:
            yield named("stream", queue)


# --- Clients ---

@rule(SESSIONS, "MQTT sessions will no longer expire after a day.",
      "To keep that, put mqtt.max_session_expiry_interval_seconds = 86400 into each node's configuration, unless it is there.")
def expiring_sessions(survey: Survey) -> Names:
    return (named("MQTT session", session, "client_id") for session in survey.listing("/api/mqtt/sessions")
            if session.get("expiry_interval_s") == MQTT_EXPIRY_S)


@rule(SESSIONS, "Idle Kafka groups will no longer expire after 7 days.",
      "To keep that, set kafka.offsets_retention_minutes = 10080 on each node.")
def kafka_groups(survey: Survey) -> Names:
    return (named("Kafka group", group) for group in survey.listing("/api/kafka/groups"))


@rule(COMMITS, "Kafka's producers with acks=all will be refused, always or while one of two servers is down.",
      "Lower min.insync.replicas to a majority of the topic's replicas, or to 1 with two servers and a witness.")
def unreachable_copies(survey: Survey) -> Names:
    for topic in survey.listing("/api/kafka/topics"):
        copies = int(topic["config"].get("min.insync.replicas", 1))
        partitions = survey.listing(path_of("kafka", "topics", topic["vhost"], topic["name"], "partitions")) if copies > 1 else []
        counts = [len(partition["replicas"]) for partition in partitions if partition["replicas"]]
        if any(copies > count // 2 + 1 or copies >= count for count in counts):
            yield named("Kafka topic", topic)


@rule(COMMITS, "Lag monitors that read the topic __consumer_offsets find no offsets there, and report no error.",
      "Delete the topic if it is empty, so that they fail visibly.")
def offsets_topics(survey: Survey) -> Names:
    return (named("Kafka topic", topic) for topic in survey.listing("/api/kafka/topics") if topic["name"] == "__consumer_offsets")


@rule(SESSIONS, "A STOMP subscription with durable:true will outlast its connection.", "To prevent that, add auto-delete:true.")
def stomp_subscriptions(survey: Survey) -> Names:
    return (named("queue", queue) for queue in survey.queues.values()
            if queue["name"].startswith("stomp-subscription-") and queue["durable"] and queue["auto_delete"])


@rule(SESSIONS, "When a consumer with automatic acknowledgement closes, a message can be delivered twice.",
      "If that matters, cancel the consumer before you close its channel.")
def automatic_acknowledgements(survey: Survey) -> Names:
    for consumer in survey.listing("/api/consumers", "queue", "ack_required"):
        queue = survey.queues.get((consumer["queue"]["vhost"], consumer["queue"]["name"]))
        if queue and not consumer["ack_required"] and not (queue["exclusive"] or queue["auto_delete"] or queue["type"] == "stream"):
            yield named("a consumer of queue", queue)


@rule(SECURITY, "guest will be refused through a proxy on a node's machine.", "If these clients use such a proxy, create a user for them.")
def local_guests(survey: Survey) -> Names:
    confined = [node for node, keys in survey.configurations.items()
                if keys.get("loopback_users.guest") != "false" and keys.get("loopback_users") != "none"]
    return (f"connections of guest to node {one['node']}" for one in survey.listing("/api/connections", "user", "node", "peer_host")
            if one.get("user") == "guest" and one["node"] in confined and LOOPBACK.fullmatch(str(one.get("peer_host"))))


# --- Users ---

@rule(PERMISSIONS, "Without the tag monitoring, a user will not see cluster totals, others' limits or Warren's global parameters.",
      "Give the tag to the users that need those.")
def users_without_monitoring(survey: Survey) -> Names:
    return (f"user '{user}'" for user, tags in survey.tags.items()
            if {"management", "policymaker"} & {*tags} and not {"monitoring", "administrator"} & {*tags})


@rule(SECURITY, "Policymakers will not be able to configure federation or global parameters.",
      "Give those tasks to an administrator, or put strict_permissions = false into each node's configuration, unless it is there.")
def policymakers(survey: Survey) -> Names:
    is_lax = any(keys.get("strict_permissions") == "false" for keys in survey.configurations.values())
    return (f"user '{user}'" for user, tags in survey.tags.items() if is_lax and "policymaker" in tags and "administrator" not in tags)


@rule(PERMISSIONS, "Binding to amq.rabbitmq.event will need the tag monitoring, and to amq.rabbitmq.trace the tag administrator.",
      "Give the tag to the user who binds, or delete the binding if a tenant has made it.")
def event_bindings(survey: Survey) -> Names:
    return (named(binding["destination_type"], binding, "destination") for (_, source), bindings in survey.bindings.items()
            if source in ("amq.rabbitmq.event", "amq.rabbitmq.trace") for binding in bindings)


# --- Shovels and federation ---

def uris_of(link: Item, *keys: str) -> list[urllib.parse.SplitResult]:
    """Returns the URIs without their passwords. A node accepts characters in a login that urlsplit refuses, such as brackets."""
    values = [link["value"].get(key) or [] for key in keys or ("uri", "src-uri", "dest-uri")]
    return [urllib.parse.urlsplit(LOGIN.sub(lambda login: urllib.parse.quote(login[0].partition(":")[0]), uri, count=1))
            for value in values for uri in ([value] if isinstance(value, str) else value)]


def links_of_tenants(survey: Survey) -> typing.Iterator[Item]:
    return (link for link in survey.parameters("shovel", "federation-upstream")
            if link.get("owner") and "administrator" not in survey.tags.get(link["owner"], ()))


@rule(LINKS, "A shovel will keep messages that have no route at its destination.",
      'To keep discarding them, set "dest-discard-unroutable": true once all nodes are upgraded.')
def discarding_shovels(survey: Survey) -> Names:
    yield from (named("shovel", link) for link in survey.parameters("shovel")
                if link["value"].get("ack-mode", "on-confirm") == "on-confirm" and not link["value"].get("dest-queue"))
    yield from (f"static shovel '{link['name']}'" for link in survey.listing("/api/shovels") if link.get("type") == "static")


@rule(LINKS, "A shovel that republishes messages to their own source queue will stop.", "Give it another destination, or delete it.")
def looping_shovels(survey: Survey) -> Names:
    for link in survey.parameters("shovel"):
        value = link["value"]
        ends = {(uri.netloc.rpartition("@")[2], urllib.parse.unquote(uri.path[1:]) or (link["vhost"] if not uri.netloc else "/"))
                for uri in uris_of(link)}
        if len(ends) != 1:
            continue
        (host, vhost), = ends
        source, exchange, key = value.get("src-queue"), value.get("dest-exchange"), value.get("dest-exchange-key")
        if target := value.get("dest-queue") or value.get("dest-address"):
            loops = target == (source or value.get("src-address"))
        elif source and exchange:
            loops = not host and source in [queue["name"] for queue in survey.targets(vhost, exchange, key)]
        elif source:
            loops = key in (None, source)
        else:
            loops = exchange in (None, value.get("src-exchange")) and (key is None or value.get("src-exchange-key") in (key, "#"))
        if loops:
            yield named("shovel", link)


@rule(COMMITS, "A shovel with x-skip-compressed will copy compressed sub-batches.", "Check that its destination may get those messages.")
def skipping_shovels(survey: Survey) -> Names:
    return (named("shovel", link) for link in survey.parameters("shovel")
            if "x-skip-compressed" in (link["value"].get("src-consumer-args") or ()))


@rule(LINKS, "A link whose owner is no administrator will not log in as guest or anonymously.",
      "Name another user in its URI, or write amqp:///VHOST for this cluster.")
def links_as_guest(survey: Survey) -> Names:
    return (named(link["component"], link) for link in links_of_tenants(survey)
            if any(uri.netloc and uri.username in (None, "", "guest") for uri in uris_of(link)))


@rule(LINKS, "A link whose owner is no administrator will not use certfile or keyfile.", "Set the link again as an administrator.")
def links_with_certificates(survey: Survey) -> Names:
    return (named(link["component"], link) for link in links_of_tenants(survey)
            if any({"certfile", "keyfile"} & {*urllib.parse.parse_qs(uri.query)} for uri in uris_of(link)))


@rule(LINKS, "A link from another broker will need its owner's permission to pass on a user_id.",
      "If its messages have one, give its owner the tag impersonator.")
def links_without_impersonator(survey: Survey) -> Names:
    return (named(link["component"], link) for link in links_of_tenants(survey)
            if any(uri.netloc for uri in uris_of(link, "uri", "src-uri")) and "impersonator" not in survey.tags.get(link["owner"], ()))
