"""Messages of which no replica has a good copy (docs/operate/damage.md)."""

import sys
import typing

from ..cli.call import Call
from ..cli.formatters import Report, Rows
from ..cli.outcome import DATA, Failure, Refused
from ..client.api import path_of
from ..commands import OWN, command

SECTION = "Queues"
PATH = "/api/cluster/damaged-messages"
COLUMNS = ("id", "vhost", "queue", "exchange", "kind", "position", "messages", "discards")
REPLICA_COLUMNS = ("node", "group", "state", "vhost", "queue")

Item = dict[str, typing.Any]


def warn(call: Call, text: str) -> None:
    if not call.quiet:
        print(f"Warning: {text}", file=sys.stderr)


def fetch(call: Call) -> Item:
    found = dict(call.api.get(PATH))
    if found["silent_nodes"]:
        warn(call, f"the list may be incomplete. Nodes that did not reply: {found['silent_nodes']}")
    return found


def shown(item: Item) -> Item:
    return {name: "" if value is None else value for name, value in item.items()}


@command("list_damaged_messages", "[--no-table-headers]", "Lists the messages of all virtual hosts of which no replica has a good copy",
         SECTION, OWN, banner=lambda call: "Listing messages without a good copy ...",
         details=[("id", "what discard_damaged_messages takes"),
                  ("kind", "queued, stream, forwarded, delayed, half or history"),
                  ("position", "the first damaged message's number in its queue or Raft group, or its offset in a stream"),
                  ("discards", "how many messages a discard removes. It exceeds `messages` if intact ones would be lost too")])
def list_damaged_messages(call: Call) -> Rows:
    found = fetch(call)
    if found["unlisted_messages"]:
        warn(call, f"further damaged messages appear once these are discarded: {found['unlisted_messages']}")
    if any(replica["state"] == "no_good_copy" for replica in found["replicas"]):
        warn(call, "some replicas cannot be rebuilt; run 'warrenctl list_damaged_replicas'")
    return Rows(COLUMNS, [shown(item) for item in found["messages"]], listing=True)


@command("list_damaged_replicas", "[--no-table-headers]", "Lists the replicas that need a rebuild, with a row for each of their queues",
         SECTION, OWN, banner=lambda call: "Listing replicas that need a rebuild ...",
         details=[("state", "waiting for the leader's permit, rebuilding, or no_good_copy if no peer can send the replica")])
def list_damaged_replicas(call: Call) -> Rows:
    rows = []
    for replica in fetch(call)["replicas"]:
        if replica["queue_count"] > len(replica["queues"]):
            warn(call, f"Raft group {replica['group']} has {replica['queue_count']} queues, of which {len(replica['queues'])} are listed")
        rows += [{**replica, "vhost": queue["vhost"], "queue": queue["name"]} for queue in replica["queues"] or [{"vhost": "", "name": ""}]]
    return Rows(REPLICA_COLUMNS, rows, listing=True)


def place_of(item: Item) -> str:
    if item["queue"] is not None:
        return f"queue '{item['queue']}' in virtual host '{item['vhost']}'"
    if item["exchange"] is not None:
        return f"exchange '{item['exchange']}' in virtual host '{item['vhost']}'"
    return f"Raft group {item['group']}"


def consequence(item: Item, items: list[Item]) -> str:
    if item["kind"] != "stream" or "discards_below_offset" not in item:
        return f"{item['id']}: {item['kind']} messages of {place_of(item)}: {item['discards']} damaged"
    end = item["discards_below_offset"]
    same_stream = [other for other in items if all(other[name] == item[name] for name in ("kind", "vhost", "queue"))]
    damaged = sum(other["messages"] for other in same_stream if other["position"] < end)
    return (f"{item['id']}: all messages below offset {end} of the stream of {place_of(item)}: "
            f"{damaged} damaged and {item['discards'] - damaged} INTACT")


def in_order(item: Item) -> int:
    """A stream loses its oldest part first. Positions in a history shift, so it loses its newest message first."""
    return int(-item["position"] if item["kind"] == "history" else item["position"])


@command("discard_damaged_messages", "<id> [<id>...] [--force] [--dry-run]",
         "Permanently removes messages of which no replica has a good copy",
         SECTION, OWN, words=(1, None), switches={"force": bool}, explains=True,
         details=[("<id>", "from list_damaged_messages"),
                  ("--force", "confirm the loss. Without it, the command only says which messages it would remove")],
         examples=[("discard_damaged_messages 3-queued-17-4711-1 --force", "give up one message")])
def discard_damaged_messages(call: Call) -> Report:
    items = fetch(call)["messages"]
    by_id = {item["id"]: item for item in items}
    if unknown := [word for word in call.words if word not in by_id]:
        raise Failure(f"no damaged messages have the ID '{unknown[0]}'. Run 'warrenctl list_damaged_messages' again: messages are listed "
                      "only while all their replicas are running", DATA)
    chosen = sorted((by_id[word] for word in dict.fromkeys(call.words)), key=in_order)
    plan = "\n".join(consequence(item, items) for item in chosen)
    if (call.api.find("/api/standby") or {}).get("peers"):
        plan += ("\nThe other site of the pair may have good copies, and a standby removes its copies too. "
                 "To save them, see docs/operate/damage.md.")
    if call.option("dry-run"):
        return Report(f"These messages would be removed permanently:\n{plan}", {"result": "ok", "messages": chosen})
    if not call.option("force"):
        raise Failure(f"Warning: this removes these messages permanently:\n{plan}\nNothing was done. Add --force to confirm.")
    discarded: dict[str, int] = {}
    for item in chosen:
        try:
            discarded[item["id"]] = call.api.delete(path_of("cluster", "damaged-messages", item["id"]))["discarded"]
        except Refused as refused:
            raise Failure(f"{item['id']}: {refused.text}. IDs discarded before this one: {', '.join(discarded) or 'none'}") from None
    return Report("\n".join(f"{name}: messages discarded: {count}" for name, count in discarded.items()),
                  {"result": "ok", "discarded": discarded})
