"""Shows that the source holds nothing, from figures that do not depend on each other. What it does not report is never zero.

| Claim | First source | Second source |
| A queue is empty | queue.declare | its total, which includes unacknowledged, delayed and dead-lettered messages |
| No client is left | the connections of each user | the count of all connections, and the consumers of each queue |
| A stream is copied | the chunks that its leader delivers | the length that its leader reports |

That is RabbitMQ. For Warren, the first sources are its counts, and the second one is a search that finds no message."""

import time
import typing

from ..client.api import path_of
from ..migrate.migrate_brokers import Broker, Item, Key, Rabbit, is_stream, named
from ..migrate.migrate_findings import Finding, risk
from ..migrate.migrate_limits import STATISTICS_AGE_S
from ..migrate.migrate_stream_client import LAST, reading
from ..migrate.migrate_streams import ROUND_CHUNKS

NEWEST_TESTED = (4, 3, 6)
REPORT_S = 6.0      # The leader of a quorum queue or a stream reports its total every 5 seconds. Until then, RabbitMQ shows 0.
POLL_S = 0.5
HALF_ADVICE = "; return with --no-back to end their transactions, or leave them behind with --accept leftovers"
UNDELIVERED = ["ready", "unacked", "retry", "forwarding", "arriving", "delayed", "half", "unrouted"]    # states of Warren's messages


class Verdict(typing.NamedTuple):
    withheld: dict[Key, int]    # the totals of the queues that are not empty
    unseen: list[str]           # what the source has not shown
    unqueued: list[str] = []    # describes the messages that are in no queue


def risks(version: str, has_statistics: bool) -> list[Finding]:
    """Names what makes the checks before the pause unreliable."""
    numbers = version.partition("+")[0].partition("-")[0].split(".")
    is_tested = all(map(str.isdigit, numbers)) and tuple(map(int, numbers)) <= NEWEST_TESTED
    return [*risk("version", f"the newest tested release is {'.'.join(map(str, NEWEST_TESTED))}, and another can hold messages that the "
                             "command does not see; rehearse the cut-over, and keep RabbitMQ's data afterwards",
                  [] if is_tested else [f"RabbitMQ {version}"]),
            *risk("statistics", "RabbitMQ keeps no statistics; enable them, or check yourself what the command cannot see",
                  [] if has_statistics else ["authentication backends", "the protocols of clients", "AMQP consumers of streams",
                                             "clients that poll a queue with a TTL", "the size of the backlog",
                                             "retained MQTT messages and what other plugins hold"])]


def examine(rabbit: Rabbit, queues: dict[Key, Item]) -> Verdict:
    """Asks the second sources about `queues`. It takes several seconds, unless all of them are classic queues."""
    before, began = rabbit.totals(), time.monotonic()
    lengths = {key: stream_length(rabbit, key) for key, queue in queues.items() if is_stream(queue)}
    if any(queue.get("type") != "classic" for queue in queues.values()):
        time.sleep(max(began + REPORT_S - time.monotonic(), 0))
    while True:
        after = rabbit.totals()
        for key, (total, _) in rabbit.count(lengths).items():   # That listing has no total of a stream.
            after[key] = {**after.get(key, {}), "messages": total}
        verdict = judge(queues, before, after, lengths)
        if not any(verdict) or time.monotonic() - began > STATISTICS_AGE_S:
            return verdict
        time.sleep(POLL_S)


def judge(keys: typing.Iterable[Key], before: dict[Key, Item], after: dict[Key, Item], lengths: dict[Key, int]) -> Verdict:
    """`before` and `after` are totals that lie REPORT_S apart. `lengths` has the offsets that each stream has delivered."""
    verdict = Verdict({}, [])
    for key in sorted(keys):
        report, kind = after.get(key, {}), "stream" if key in lengths else "queue"
        total = report.get("messages")
        if not isinstance(total, int) or report.get("state") in ("down", "minority", "crashed", "stopped"):
            verdict.unseen.append(f"RabbitMQ does not report the total of {kind} {named(key)}")
        elif key not in before or before[key].get("leader") != report.get("leader"):
            verdict.unseen.append(f"{kind} {named(key)} has a new leader, which may not have reported its total yet")
        elif key in lengths and total != lengths[key]:
            verdict.unseen.append(f"stream {named(key)} delivers {lengths[key]} entries, but its leader reports {total}")
        elif key not in lengths and total:
            verdict.withheld[key] = total
    return verdict


def search(warren: Broker, ignored: typing.Container[Key], states: list[str]) -> Verdict:
    """Looks for messages in these `states`, apart from those of the `ignored` queues. It stops at the first ones of each vhost."""
    verdict = Verdict({}, [], [])
    for vhost in warren.vhost_names():
        request: Item = {"states": states, "count": 100, "truncate": 0}
        while True:
            reply = warren.api.post(path_of("messages", vhost, "search"), request)
            found = [one for one in reply["messages"] if (vhost, one.get("queue")) not in ignored]
            verdict.unseen.extend(f"Warren could not search a part of vhost '{vhost}': {one['reason']}" for one in reply["skipped"]
                                  if (vhost, one.get("queue")) not in ignored)
            verdict.unqueued.extend({f"vhost '{vhost}' has {one['state']} messages" + (HALF_ADVICE if one["state"] == "half" else "")
                                     for one in found if not one.get("queue")})
            for key in ((vhost, one["queue"]) for one in found if one.get("queue")):
                verdict.withheld[key] = verdict.withheld.get(key, 0) + 1
            if found or reply["next"] is None:
                break
            request["cursor"] = reply["next"]
    return verdict


def stream_length(rabbit: Rabbit, key: Key) -> int:
    """Returns the offsets that a stream delivers. A chunk of tracking records has one, and any number of those can follow LAST."""
    with reading(rabbit, key) as reader:
        first = list(reader.chunks(None, 1))
        if not first:
            return 0
        last = (list(reader.chunks(LAST, 1)) or first)[0]
        while later := [chunk for chunk in reader.chunks(last.offset, ROUND_CHUNKS) if chunk.offset > last.offset]:
            last = later[-1]
    return last.offset + max(last.messages, 1) - first[0].offset
