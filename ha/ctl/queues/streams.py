"""rabbitmq-streams: replicas and status of log queues, stored offsets, super streams."""

import re
import sys
import typing

from ..cli.call import Call
from ..cli.formatters import Message, Rows
from ..cli.outcome import DATA, SOFTWARE, BadUsage, Failure, Refused
from ..client.api import path_of
from ..commands import CTL, DIAGNOSTICS, OWN, QUEUES, STREAMS, command
from .queues import queue_of
from .replicas import change_replica, check_node, with_neighbours

SECTION, REPLICATION = "Streams", "Replication"
MONITORING = "Monitoring, observability and health checks"
NOT_FOUND = "Object (queue, stream, exchange, etc) was not found"
Found = dict[str, typing.Any]


def stream_of(call: Call) -> Found:
    """The stream that the first word names."""
    found: typing.Optional[Found] = call.api.find(path_of("queues", call.vhost, call.words[0]))
    if found is None:
        raise Failure(NOT_FOUND, DATA, bare=True)
    if found.get("type") != "stream":
        raise Failure(f"'{call.words[0]}' is a {found.get('type', 'classic')} queue, but this command requires a stream")
    return found


def tracking_of(call: Call, stream: str, text: str) -> dict[str, dict[str, int]]:
    found: typing.Optional[dict[str, dict[str, int]]] = call.api.find(path_of("stream", call.vhost, stream, "tracking"))
    if found is None:
        raise Failure(text)
    if "limit_reached" in found:
        print(f"Warning: the stream has {found['limit_reached']} offset names or publisher references. "
              "New ones are refused until you delete some with delete_stream_tracking.", file=sys.stderr)
    return found


# --- replicas ---

@command("add_replica", "[--vhost <vhost>] <stream> <node>", "Adds a stream replica on the given node", REPLICATION,
         (STREAMS,), words=(2, 2),
         banner=lambda call: f"Adding a replica for stream {call.words[0]} on node {call.words[1]}...",
         details=[("<node>", "the replica is added to the stream's Raft group, so it affects all queues and streams in that group")])
def add_replica(call: Call) -> typing.Optional[Message]:
    stream, node = stream_of(call), call.words[1]
    if node in (stream.get("members") or []):
        return None
    check_node(call, node)
    told: typing.Optional[Message] = with_neighbours(change_replica(call, stream, node, "add"),
                                                     f"Adding a replica of stream {call.words[0]} on {node}")
    return told


@command("delete_replica", "[--vhost <vhost>] <stream> <node>", "Removes a stream replica from the given node", REPLICATION,
         (STREAMS,), words=(2, 2),
         banner=lambda call: f"Removing a replica of queue {call.words[0]} on node {call.words[1]}...")
def delete_replica(call: Call) -> typing.Optional[Message]:
    stream, node = stream_of(call), call.words[1]
    members = stream.get("members") or []
    if len(members) <= 1:
        raise Failure("Cannot delete the last member of a stream")
    if node not in members:
        return None
    told: typing.Optional[Message] = with_neighbours(change_replica(call, stream, node, "delete"),
                                                     f"Removing the replica of stream {call.words[0]} from {node}")
    return told


@command("restart_stream", "[--vhost <vhost>] <stream> [--preferred-leader-node <node>]",
         "Prints the leader of a stream, and optionally transfers the leadership to another node", REPLICATION, (STREAMS,), words=(1, 1),
         switches={"preferred-leader-node": str}, banner=lambda call: f"Restarting stream {call.words[0]}...",
         details=[("--preferred-leader-node <node>", "node that becomes the leader; nothing is restarted")])
def restart_stream(call: Call) -> Message:
    stream, node = stream_of(call), call.option("preferred-leader-node")
    if not node or node == stream.get("leader"):
        return Message(stream.get("leader") or "no_leader")
    if node not in (stream.get("members") or []):
        raise Failure(f"node {node} has no replica of stream '{call.words[0]}'")
    call.api.post(path_of("queues", "quorum", call.vhost, call.words[0], "leader"), {"node": node})
    return Message(node)


@command("stream_status", "[--vhost <vhost>] [--tracking] <stream>", "Displays the status of a stream", MONITORING,
         (STREAMS, QUEUES, DIAGNOSTICS), words=(1, 1), switches={"tracking": bool},
         banner=lambda call: f"Status of stream {call.words[0]} on node {call.node_or_url()} ...",
         details=[("--tracking", "show stored consumer offsets and publisher sequence numbers instead of the replicas")])
def stream_status(call: Call) -> Rows:
    stream = stream_of(call)
    if call.option("tracking"):
        names = tracking_of(call, call.words[0], NOT_FOUND)
        lags = {"offset": names.get("lag_seconds", {}), "sequence": {}}
        rows = [{"type": kind, "reference": name, "value": value, "lag_seconds": lags[kind].get(name)}
                for kind, of in (("offset", "offsets"), ("sequence", "writers")) for name, value in names[of].items()]
        return Rows(("type", "reference", "value", "lag_seconds"), rows, pretty=True)
    raft = {row.get("Node Name"): row for row in
            call.api.find(path_of("queues", "quorum", call.vhost, call.words[0], "status")) or []}
    readers, online = stream.get("readers") or {}, stream.get("online") or []
    shown = {"offset": "committed_offset", "committed_offset": "committed_offset", "first_offset": "first_offset",
             "segments": "segments"}
    rows = [{"role": "writer" if node == stream.get("leader") else "replica" if node in online else "down", "node": node,
             "epoch": raft.get(node, {}).get("Term"), "readers": readers.get(node, 0),
             **{column: stream.get(name) if node in online else None for column, name in shown.items()}}
            for node in stream.get("members") or []]
    return Rows(("role", "node", "epoch", "offset", "committed_offset", "first_offset", "readers", "segments"), rows,
                pretty=True)


@command("coordinator_status", "", "Displays the Raft status of the meta group, which holds the metadata of all streams",
         MONITORING, (STREAMS,),
         banner=lambda call: "Status of stream coordinator ...")
def coordinator_status(call: Call) -> Rows:
    """There is no coordinator: streams are declared in the group of the topology, as all queues are."""
    cluster = call.api.get("/api/cluster/members")
    rows = [{"Node Name": member["name"], "Membership": "voter" if member.get("voter", True) else "promotable",
             "Raft State": "noproc" if not member["running"] else "leader" if member["id"] == cluster["leader"] else "follower"}
            for member in cluster["members"]]
    return Rows(("Node Name", "Raft State", "Membership"), rows, pretty=True)


# --- stored offsets ---

KINDS = {"writer": "writers", "offset": "offsets"}


@command("list_stream_tracking", "<stream> [--all | --offset | --writer] [--vhost <vhost>]",
         "Lists tracking information for a stream", SECTION, (CTL, STREAMS), words=(1, 1),
         switches={"all": bool, "offset": bool, "writer": bool},
         banner=lambda call: f"Listing tracking information for stream {call.words[0]} ...",
         details=[("--offset", "list only the stored offsets, by consumer name"),
                  ("--writer", "list only the highest publishing IDs, by publisher reference")])
def list_stream_tracking(call: Call) -> Rows:
    names = tracking_of(call, call.words[0], "The stream does not exist.")
    asked = [kind for kind in KINDS if call.option(kind) and not call.option("all")] or list(KINDS)
    rows = [{"type": kind, "name": name, "tracking_value": value} for kind in asked
            for name, value in names[KINDS[kind]].items()]
    return Rows(("type", "name", "tracking_value"), rows, listing=True, pretty=True)


def check_group(call: Call) -> None:
    if not call.option("stream") or not call.option("reference"):
        raise BadUsage("not enough arguments.")


GROUP = "--stream <stream> --reference <reference> [--vhost <vhost>]"
GROUP_SWITCHES = {"stream": str, "reference": str}


@command("reset_offset", f"{GROUP} [--offset <offset>]", "Resets the stored offset for a consumer name on a stream", SECTION,
         (CTL, STREAMS), switches={**GROUP_SWITCHES, "offset": int}, check=check_group,
         banner=lambda call: "Resetting stored offset ...",
         details=[("--offset <offset>", "offset to store (default: 0); an AMQP 0-9-1 consumer resumes at the message after it")],
         examples=[("reset_offset --stream log --reference billing --offset 1000",
                    "set the stored offset of the consumer billing to 1000")])
def reset_offset(call: Call) -> Message:
    stream, reference = call.option("stream"), call.option("reference")
    if reference not in tracking_of(call, stream, "The stream does not exist")["offsets"]:
        raise Failure("There is no stored offset for this reference, no need to reset")
    call.api.put(path_of("stream", call.vhost, stream, "tracking", "offsets", reference), {"offset": call.option("offset", 0)})
    return Message("Done", "message")


@command("delete_stream_tracking", "[--vhost <vhost>] [--writer] <stream> <name> ...",
         "Deletes the stored offsets of consumer names on a stream", SECTION, OWN, words=(2, None), switches={"writer": bool},
         details=[("--writer", "delete publisher references instead; the stream then accepts their publishing IDs again")],
         examples=[("delete_stream_tracking log old-billing", "delete the offset of a consumer that has been retired")])
def delete_stream_tracking(call: Call) -> Message:
    stream_of(call)
    kind = "writers" if call.option("writer", False) else "offsets"
    deleted = sum(call.api.find_and_delete(path_of("stream", call.vhost, call.words[0], "tracking", kind, name)) for name in call.words[1:])
    return Message(f"Names deleted from stream {call.words[0]}: {deleted}", "message")


# --- super streams ---

SIZES = {"": 1, "b": 1, "k": 1 << 10, "kb": 1000, "ki": 1 << 10, "kib": 1 << 10, "m": 1 << 20, "mb": 1000 ** 2, "mi": 1 << 20,
         "mib": 1 << 20, "g": 1 << 30, "gb": 1000 ** 3, "gi": 1 << 30, "gib": 1 << 30, "t": 1 << 40, "tb": 1000 ** 4,
         "ti": 1 << 40, "tib": 1 << 40}
DURATION = re.compile(r"P(?:(\d+)Y)?(?:(\d+)M)?(?:(\d+)W)?(?:(\d+)D)?(?:T(?:(\d+)H)?(?:(\d+)M)?(?:(\d+)S)?)?")
DURATION_SECONDS = (365 * 86400, 30 * 86400, 7 * 86400, 86400, 3600, 60, 1)


def size_of(text: str, switch: str) -> int:
    number, unit = re.fullmatch(r"(\d*)(.*)", text.lower(), re.DOTALL).groups()  # type: ignore[union-attr]
    if not number or unit not in SIZES:
        raise BadUsage(f"Invalid value for --{switch}, valid example values: 100gb, 50mb")
    return int(number) * SIZES[unit]


def age_of(text: str) -> str:
    """An ISO 8601 duration in the words of x-max-age."""
    found = DURATION.fullmatch(text)
    seconds = sum(int(part or 0) * each for part, each in zip(found.groups(), DURATION_SECONDS)) if found else 0
    if not seconds:
        raise BadUsage("Invalid value for --max-age, the value must a ISO 8601 duration, e.g. e.g. PT10M30S for 10 minutes "
                       "30 seconds, P5DT8H for 5 days 8 hours.")     # RabbitMQ's text, with its mistakes
    return f"{seconds}s"


def super_stream(call: Call) -> Found:
    """What the switches ask for, as the API takes it; a BadUsage if they cannot be meant."""
    partitions, keys = call.option("partitions"), call.option("binding-keys")
    if partitions is not None and keys:
        raise BadUsage("Specify --partitions or --binding-keys, not both.")
    if partitions is not None and partitions < 1:
        raise BadUsage("The partition number must be greater than 0")
    arguments: Found = {switch: size_of(call.option(switch), switch) for switch in
                        ("max-length-bytes", "stream-max-segment-size-bytes") if call.option(switch)}
    if call.option("max-age"):
        arguments["max-age"] = age_of(call.option("max-age"))
    if call.option("leader-locator"):
        arguments["queue-leader-locator"] = call.option("leader-locator")
    if call.option("initial-cluster-size"):
        arguments["initial-cluster-size"] = call.option("initial-cluster-size")
    return {**({"binding-keys": keys} if keys else {"partitions": partitions or 3}), "arguments": arguments}


@command("add_super_stream", "<name> [--vhost <vhost>] [--partitions <partitions>] [--binding-keys <binding-keys>]",
         "Adds a super stream", SECTION, (CTL, STREAMS), words=(1, 1), check=super_stream,
         switches={"partitions": int, "binding-keys": str, "max-length-bytes": str, "max-age": str,
                   "stream-max-segment-size-bytes": str, "leader-locator": str, "initial-cluster-size": int},
         banner=lambda call: "Adding a super stream...",
         details=[("--partitions <partitions>", "number of partitions (default: 3); cannot be combined with --binding-keys"),
                  ("--binding-keys <binding-keys>", "comma-separated binding keys; one partition is created for each key"),
                  ("--max-length-bytes <size>", "maximum size of each partition, for example 20gb or 500mb"),
                  ("--max-age <duration>", "retention period as an ISO 8601 duration, for example PT10M30S or P5DT8H"),
                  ("--stream-max-segment-size-bytes <size>", "maximum size of a stream segment, for example 500mb"),
                  ("--leader-locator <locator>", "client-local or balanced"),
                  ("--initial-cluster-size <count>", "number of replicas of each partition")],
         examples=[("add_super_stream invoices --partitions 5 --max-age P7D",
                    "create five partitions with a retention period of one week")])
def add_super_stream(call: Call) -> Message:
    try:
        call.api.put(path_of("stream", "super-streams", call.vhost, call.words[0]), super_stream(call))
    except Refused as refused:
        raise Failure(refused.text, SOFTWARE) from None
    return Message(f"Super stream {call.words[0]} has been created", "message")


@command("delete_super_stream", "<name> [--vhost <vhost>]", "Deletes a super stream with its partitions", SECTION, (CTL, STREAMS),
         words=(1, 1), banner=lambda call: "Deleting a super stream...")
def delete_super_stream(call: Call) -> Message:
    try:
        call.api.delete(path_of("stream", "super-streams", call.vhost, call.words[0]))
    except Refused as refused:
        raise Failure("stream_not_found" if refused.status == 404 else refused.text, SOFTWARE) from None
    return Message(f"Super stream {call.words[0]} has been deleted", "message")


@command("set_stream_retention_policy", "[--vhost <vhost>] <stream> <policy>",
         "Not supported. Use set_policy with max-age or max-length-bytes", SECTION,
         (STREAMS,), words=(1, None))
def set_stream_retention_policy(call: Call) -> None:
    queue_of(call, call.words[0])
    raise Failure("set_stream_retention_policy is not supported: to set a stream's retention, use set_policy with "
                  "max-age or max-length-bytes")
