"""Why a queue, a node or a message is where it is, and what could happen to it. Not in RabbitMQ's tools."""

import json
from typing import Any

from ..cli.formatters import Report
from ..cli.outcome import DATA, TEMPORARY, UNAVAILABLE, BadUsage, Failure
from ..client import findings, queue_names
from ..client.api import path_of
from ..cluster.cluster import members_of
from ..commands import OWN, command
from .explain_consumers import holder_lines, reader_lines

SECTION = "Monitoring, observability and health checks"
KINDS = {"queue": (1, 1), "node": (0, 1), "message": (1, 2)}
# What of a queue's settings answers questions: (the argument without x-, the sentence).
SETTINGS = (
    ("message-ttl", "messages expire after {} ms"),
    ("expires", "the queue is deleted after {} ms without use"),
    ("max-length", "the queue holds at most {} ready messages"),
    ("max-length-bytes", "the queue holds at most {} bytes of ready messages"),
    ("overflow", "the overflow behaviour is {}"),
    ("dead-letter-exchange", "rejected and expired messages are dead-lettered to exchange '{}'"),
    ("delivery-limit", "a message is redelivered at most {} times"),
    ("single-active-consumer", "only one consumer is active at a time"),
    ("message-group", "messages with the same value of header '{}' are delivered in order, to one consumer at a time"),
    ("fair-key", "the values of header '{}' take turns"),
    ("max-priority", "the maximum priority is {}"),
    ("delivery-rate", "the delivery rate is limited to {}"),
    ("delivery-burst", "a delivery rate allows bursts of {} messages"),
    ("max-unacked", "consumers hold at most {} unacknowledged messages in total"),
    ("delayed-retry-delays", "the retry delays are {}"),
)
SOURCES = {"argument": "the argument {}", "policy": "the policy {}", "operator_policy": "the operator policy {}",
           "topic": "the configuration of its Kafka topic", "default": "default"}


def check_words(call):
    kind = call.words[0]
    if kind not in KINDS:
        raise BadUsage(f"unknown subcommand '{kind}'; use queue, node or message")
    least, most = KINDS[kind]
    if len(call.words) - 1 < least:
        raise BadUsage("not enough arguments.")
    if len(call.words) - 1 > most:
        raise BadUsage("too many arguments.")
    headers_of(call)


def headers_of(call):
    try:
        found = json.loads(call.option("headers", "{}"))
    except ValueError:
        found = None
    if not isinstance(found, dict):
        raise BadUsage("--headers must be a JSON object, for example '{\"colour\":\"red\"}'", DATA)
    return found


@command("explain", "queue <queue> | node [<node>] | message <exchange> [<routing key>] [--headers <json>]",
         "Describes the state of a queue or node, or shows how a message would be routed", SECTION, OWN, words=(1, 3),
         switches={"headers": str}, check=check_words,
         details=[("queue <queue>",
                   "show the queue's findings, replicas, backlog, limits and bindings, and the consumers with the oldest unacknowledged messages"),
                  ("node [<node>]", "show the node's findings and state, its replicas and leaders, and whether it is safe to stop"),
                  ("message <exchange> [<routing key>]", "list the queues that would receive the message, without publishing it"),
                  ("--headers <json>", "headers of the message, for routing through headers exchanges")],
         examples=[("explain queue orders -p shop", "find out why consumers receive no messages"),
                   ("explain message amq.topic orders.eu.new", "check the bindings for a routing key"),
                   ("explain node warren@b", "check a node before maintenance")])
def explain(call):
    lines, data = {"queue": explain_queue, "node": explain_node, "message": explain_message}[call.words[0]](call)
    return Report("\n\n".join([*map(findings.describe, data.get("findings", [])), "\n".join(lines)]), data)


# --- a queue ---

def explain_queue(call):
    queue = call.api.find(path_of("queues", call.vhost, call.words[1]) + "?holders=true")
    if queue is None:
        raise Failure(f"queue '{call.words[1]}' not found in vhost '{call.vhost}'", DATA)
    queue["findings"] = findings.concerning(call.api, {
        ("queue", call.vhost, queue["name"]), ("vhost", call.vhost, call.vhost), *(("node", None, name) for name in queue.get("members") or [])})
    lines = [f"Queue '{queue['name']}' in vhost '{call.vhost}' was declared as {queue.get('type', 'classic')}"
             f"{', durable' if queue.get('durable') else ', transient'}"
             f"{', exclusive' if queue.get('exclusive') else ''}.", *where_it_is(call, queue), *what_waits(queue),
             *holder_lines(queue), *reader_lines(call, queue), *limits_of(queue), *jms_lines(queue), *bound_to(call, queue)]
    return lines, queue


def visible_cluster(call) -> dict[str, Any]:
    try:
        return call.api.get("/api/cluster/members")
    except Failure:     # The user may lack the monitoring tag.
        return {}


def has_witness(call) -> bool:
    return any(member.get("witness") for member in visible_cluster(call).get("members", []))


def where_it_is(call, queue):
    members, online = queue.get("members") or [], queue.get("online") or []
    away = [name for name in members if name not in online]
    yield f"The queue is in Raft group {queue.get('group')}, which has replicas on {', '.join(members)}."
    if queue.get("leader"):
        yield f"The leader is {queue['leader']}. Clients can publish and consume through any node."
    else:
        yield "The queue has no leader. Clients cannot publish or consume until a majority of these nodes is running."
    if away:
        yield f"Replicas that are down: {', '.join(away)}."
    spare = len(online) - (len(members) // 2 + 1)
    if len(members) > 1 and has_witness(call):
        yield "The witness votes in this group too. Run check_if_node_is_quorum_critical to see whether a node may fail."
    elif queue.get("leader") and len(members) > 1:
        yield (f"The queue stays available if {spare} of its running replicas {'fails' if spare == 1 else 'fail'}." if spare > 0 else
               "If one more replica fails, the queue loses its quorum and is unavailable until a replica returns.")


PAUSED = {"deliveries": "Deliveries are paused: consumers and basic.get receive no messages until you run resume_queue.",
          "publishes": "Publishing is paused: new messages are rejected with a nack until you run resume_queue."}
LIMITED = {"delivery-rate": "The ready messages wait because the queue has reached its delivery-rate. More consumers will not help.",
           "max-unacked": "The ready messages wait because the queue has reached max-unacked. Each acknowledgement releases one message.",
           "memory": "The ready messages wait because unacknowledged messages or delayed retries take most of a node's free memory. "
                     "Acknowledge sooner, or add memory.",
           "selectors": "The ready messages wait because they match the selector of no consumer that has room for them."}


def what_waits(queue):
    if quota := queue.get("vhost_storage_quota"):
        yield f"The vhost uses {quota['used_bytes']} bytes of its storage quota of {quota['limit_bytes']} bytes."
    yield from (sentence for part, sentence in PAUSED.items() if queue.get("paused") in (part, "both"))
    if queue.get("type") == "stream":
        yield f"Messages: {queue.get('messages', 0)}, which stay until retention deletes them. Consumers: {queue.get('consumers', 0)}."
        return
    ready, unacked = queue.get("messages_ready", 0), queue.get("messages_unacknowledged", 0)
    consumers, active = queue.get("consumers", 0), queue.get("active_consumers", 0)
    yield f"Messages: {ready} ready, {unacked} delivered but not yet acknowledged."
    if queue.get("messages_delayed"):
        yield f"Messages waiting for a delayed retry: {queue['messages_delayed']}."
    if ready and queue.get("paused") in ("deliveries", "both"):
        return
    if queue.get("limited_by") in LIMITED:
        yield LIMITED[queue["limited_by"]]
    elif ready and not consumers:
        yield "The queue has no consumers, so the ready messages are not being delivered."
    elif ready and any(finding["object"]["type"] == "queue" for finding in queue["findings"]):
        yield f"Consumers: {consumers} ({active} active)."
    elif ready and unacked:
        yield (f"Consumers: {consumers} ({active} active). If the backlog does not shrink, the consumers are slow or have "
               "reached their prefetch limit.")
    elif ready:
        yield (f"Consumers: {consumers} ({active} active), with no unacknowledged messages. Either they are not reading from their "
               "connections, or deliveries are in transit.")
    elif not consumers:
        yield "The queue has no consumers." if unacked else "The queue is idle: it has no messages and no consumers."


def describe(sentence: str, key: str, value: object) -> str:
    if key == "delivery-limit" and str(value).startswith("-"):
        return "there is no limit on redeliveries"
    return sentence.format(f"{value}/s" if key == "delivery-rate" and "/" not in str(value) else value)


def limits_of(queue):
    arguments, in_force = queue.get("arguments") or {}, queue.get("effective_settings") or {}
    for key, sentence in SETTINGS:
        origin = in_force.get(key, {})
        if origin and (origin["source"], key) != ("default", "dead-letter-exchange"):    # jms_lines() says where they go.
            yield f"Set by {SOURCES[origin['source']].format(origin.get('name'))}: {describe(sentence, key, origin['value'])}."
        if f"x-{key}" in arguments and origin.get("source") != "argument":
            yield f"The argument x-{key} is overridden. By it, {describe(sentence, key, arguments[f'x-{key}'])}."


def jms_lines(queue: dict[str, Any]) -> list[str]:
    if not (name := queue_names.dead_letter_queue_of(queue)):
        return []
    arguments, policy = queue.get("arguments") or {}, queue.get("effective_policy_definition") or {}
    given = [str(limit) for limit in (arguments.get("x-delivery-limit"), policy.get("delivery-limit")) if limit is not None]
    failing = "" if given and all(limit.startswith("-") for limit in given) else " or keeps failing"
    return [f"Set by the default for JMS queues: a message that is rejected{failing} moves to queue '{name}'."]


def bound_to(call, queue):
    bindings = [binding for binding in call.api.get(path_of("queues", call.vhost, queue["name"], "bindings"))
                if binding["source"]]
    if not bindings:
        yield "The queue has no bindings. It receives only messages published to the default exchange with its name as the routing key."
    for binding in bindings[:10]:
        yield f"The queue is bound to exchange '{binding['source']}' with the key '{binding['routing_key']}'."
    if len(bindings) > 10:
        yield f"... and {len(bindings) - 10} more. Run list_bindings to see all bindings."


# --- a node ---

def explain_node(call):
    wanted = call.words[1] if len(call.words) > 1 else call.node
    members = {member["name"]: member for member in members_of(call) or []}
    if not members:
        status, answer = call.api.exchange("GET", "/health/ready")
        if status == 503:   # Root's login succeeds through the local socket, so it has not given the reason.
            raise Failure(f"the node is not ready: {json.loads(answer).get('reason')}", UNAVAILABLE)
        raise Failure("the node does not know the cluster's members yet: it is still starting, or it cannot reach a majority. Try again, "
                      "or connect to another node", TEMPORARY)
    named = [member for member in members.values() if wanted in (member["name"], member["name"].rpartition("@")[2], str(member["id"]))]
    if len(named) != 1:
        raise Failure(f"'{wanted}' matches {'no node' if not named else 'more than one node'} in the cluster; the "
                      f"nodes are {', '.join(members)}", DATA)
    member, groups = named[0], call.api.get("/api/cluster/groups")
    led = [group["group"] for group in groups if group["leader"] == member["id"]]
    kept = [group["group"] for group in groups if member["id"] in group["placement"]]
    data = {**member, "leads": led, "keeps": kept, "critical_for": critical_for(call, member, groups, members),
            "findings": findings.concerning(call.api, {("node", None, member["name"])})}
    return list(sentences_of_node(member, data)), data


def critical_for(call, member, groups, members):
    """The groups that would have no majority without it. A witness votes in them although no placement lists it."""
    up = {of["id"] for of in members.values() if of["running"]} - {member["id"]}
    witnesses = {of["id"] for of in members.values() if of.get("witness")}
    if witnesses and not call.api.get("/api/cluster/zones")["allow_degraded"]:
        up -= witnesses
    voters = {group["group"]: set(group["placement"]) | witnesses for group in groups if len(group["placement"]) > 1}
    return [group for group, nodes in voters.items() if member["id"] in nodes and len(up & nodes) <= len(nodes) // 2]


def sentences_of_node(member, data):
    zone = f", in zone {member['zone']}" if member.get("zone") else ""
    address = f", at {member['address']}" if member["address"] else ""
    yield f"Node {member['name']} has node ID {member['id']}{address}{zone}."
    if member.get("witness"):
        yield "The node is a witness: it votes, but stores no messages and serves no clients."
    if not member["running"]:
        yield "The node is down, or unreachable from the node that answered this command."
    if member["state"] == "draining":
        yield ("The node is in maintenance mode: it leads no Raft groups, and load balancers send it no clients. Run "
               "'revive' to return it to service.")
    elif member["state"] == "leaving":
        yield f"The node is leaving the cluster. Replicas that still have to move: {member['replicas']}."
    led = [group for group in data["leads"] if group]
    yield (f"Raft groups with a replica on this node: {len(data['keeps'])}. Queue groups that it leads: {len(led)} (preferred leader of "
           f"{member['preferred_leader_of']}).{' It also leads the meta group.' if 0 in data['leads'] else ''}")
    if data["critical_for"] and member["running"]:
        yield (f"The node is not safe to stop: {len(data['critical_for'])} of its Raft groups would lose quorum until another node "
               "returns. shutdown refuses to stop it without --force.")
    elif data["critical_for"]:
        yield f"Raft groups that have no quorum without this node: {len(data['critical_for'])}."
    elif member["running"] and (data["keeps"] or member.get("witness")):
        yield "The node is safe to stop once the other replicas are up to date. Run await_online_quorum_plus_one on it to wait for that."


# --- a message ---

def explain_message(call):
    exchange, key = call.words[1], call.words[2] if len(call.words) > 2 else ""
    path = path_of("exchanges", call.vhost, exchange or "amq.default")
    if call.api.find(path) is None:
        raise Failure(f"exchange '{exchange}' not found in vhost '{call.vhost}'", DATA)
    found = call.api.post(f"{path}/route", {"routing_key": key, "headers": headers_of(call)})
    name = f"exchange '{exchange}'" if exchange and exchange != "amq.default" else "the default exchange"
    lines = [f"A message published to {name} with the routing key '{key}' is routed to {len(found['queues'])} "
             f"{'queue' if len(found['queues']) == 1 else 'queues'}{':' if found['queues'] else '.'}",
             *(f"  {queue}" for queue in found["queues"])]
    lines += [f"Exchange '{store['exchange']}' stores the message "
              f"{'until its delay, if any, has passed' if store['kind'] == 'delay' else 'for queues that are bound later'}."
              for store in found["kept_by"]]
    if found["by_chance"]:
        lines.append("An exchange on this route picks a destination at random, so another message may be routed differently.")
    if found["by_properties"]:
        lines.append("An exchange on this route uses message properties. This check assumed that they are empty.")
    if not found["routed"]:
        lines.append("The message is unroutable: it is dropped, or returned to the publisher if the mandatory flag is set.")
    return lines, found
