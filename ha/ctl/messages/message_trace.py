"""`warrenctl trace KEY`: one timeline of the messages with a business key, and what it does not cover."""

import sys

from ..cli import escape, formatters, values
from ..cli.call import Call
from ..cli.formatters import Report, Rows
from ..cli.outcome import TEMPORARY, Failure
from ..commands import OWN, command
from ..recovery.integrity_text import plural
from . import message_search
from .message_search import Json, Route

COLUMNS = ("time", "queue", "message", "event", "description")
LISTS = ("events", "traced", "skipped", "untraced", "not_covered")
QUEUES_SHOWN = 20
ENDINGS = {"stopped": " until its policy was removed", "deleted": " until the queue was deleted"}


@command("trace", "[--vhost <vhost>] <key>", "Shows what happened to the messages with a key, in all traced queues", "Queues", OWN,
         words=(1, 1), banner=lambda call: f"Tracing key '{call.words[0]}' in vhost '{call.vhost}' ...",
         details=[("<key>", "the value of the property or header that the policy key trace-key names")],
         examples=[("trace 4711", "show who published, received and acknowledged order 4711")])
def trace(call: Call) -> Report | Rows:
    route = Route(call, None, "trace")
    replies = list(route.replies({"key": call.words[0]}, "reading the trace"))
    found: Json = {name: [item for reply in replies for item in reply.get(name, [])] for name in LISTS}
    found["untraced_count"] = replies[0]["untraced_count"]
    found["events"].sort(key=lambda event: (event["time_ms"], event["order"]))
    for text in route.skipped():
        message_search.warn(text)
    if route.lacks_leader and not found["events"]:
        raise Failure("no events were found, but the traces of a Raft group without a leader could not be read", TEMPORARY)
    table = Rows(COLUMNS, [{**event, "time": values.utc_time(event["time_ms"])} for event in found["events"]], listing=True)
    coverage = "\n".join(map(escape.line, _coverage(found)))
    if call.formatter not in ("json", "erlang") and (call.formatter == "csv" or call.quiet):
        print(coverage, file=sys.stderr)    # Standard output is only the table, for scripts.
        return table
    timeline = formatters.render_rows(table, call.formatter, call.option("table-headers", True)) or "No events were found for this key."
    return Report(f"{timeline}\n\n{coverage}", values.with_nulls(found))


def _coverage(found: Json) -> list[str]:
    with_events = {event["queue"] for event in found["events"]}
    traced = sorted(found["traced"], key=lambda item: (item["queue"] not in with_events, item["queue"]))
    advice = "" if found["skipped"] else " To trace a queue, add trace-key to its policy."
    lines = ["Traced:" if traced else f"No trace was read.{advice}"]
    for item in traced[:QUEUES_SHOWN]:
        keyless = f"; {plural(item['without_key'], 'message')} had no key" if item["without_key"] else ""
        lines.append(f"  {item['queue']}: by {item['trace_key']}, from {values.utc_time(item['since_ms'])}"
                     f"{ENDINGS.get(item['state'], '')}{keyless}")
    if len(traced) > QUEUES_SHOWN:
        lines.append(f"  and {len(traced) - QUEUES_SHOWN} more, which --formatter json lists")
    lines.append("Not covered:")
    if found["untraced_count"]:
        names = found["untraced"][:QUEUES_SHOWN]
        more = ["..."] if found["untraced_count"] > len(names) else []
        lines.append(f"  Queues and streams that are not traced ({found['untraced_count']}): {', '.join(names + more)}")
    return lines + [f"  {sentence}" for sentence in found["not_covered"]]
