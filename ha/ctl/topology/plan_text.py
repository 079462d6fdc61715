"""The node's plan, as text for people."""

import collections
import json
import typing

from ..cli import escape
from ..cli.redact import hide_secrets
from ..recovery.integrity_text import plural

Json = dict[str, typing.Any]
SIGNS = {"create": "+", "change": "~", "delete": "-"}
SHOWN_MAX = 50      # lines of a list that only informs; changes and lost messages are always complete


def label(item: Json) -> str:
    """Names an object of a plan."""
    kind, name = item["kind"], f"'{item.get('name')}'"
    noun = item.get("component") or kind.replace("policies", "policy").removesuffix("s").replace("_", " ")
    if kind == "bindings" and "destination" in item:
        name = f"from {name} to {item['destination_type']} '{item['destination']}' with key '{item.get('routing_key', '')}'"
        name += f" and arguments {_value(item['arguments'])}" if item.get("arguments") else ""
    elif kind in ("permissions", "topic_permissions", "user_limits"):
        detail = item.get("exchange", item.get("limit"))
        name = f"{'' if detail is None else f'{detail!r} '}of user {name}"
    return escape.line(f"{noun} {name}" + (f" in vhost '{item['vhost']}'" if item.get("vhost") else ""))


def _value(value: typing.Any) -> str:
    return hide_secrets(json.dumps(value, ensure_ascii=False, sort_keys=True))


def _field(field: Json, action: str) -> str:
    before, after = (_value(field[side]) if side in field else "(not set)" for side in ("from", "to"))
    shown = "(secret)" if field.get("secret") else after if action == "create" else f"{before} -> {after}"
    return f"      {field['field']}: {shown}"


def _changes(changes: list[Json]) -> list[str]:
    return [line for change in changes for line in (f"  {SIGNS[change['action']]} {label(change)}",
                                                    *(_field(field, change["action"]) for field in change.get("fields", [])))]


def _queue(item: Json) -> str:
    noun = "queue" if "queue" in item else "exchange"       # An exchange can hold delayed messages.
    return f"{noun} '{item[noun]}' in vhost '{item['vhost']}'"


def _messages(item: Json) -> str:
    if item["count"] == 0:
        return f"    {_queue(item)}: none now, but later ones can be {item['fate']} ({item['cause']})"
    if item["cause"] == "deletion" and item["count"]:
        return f"  ! {_queue(item)}: all messages {item['fate']}, {item['count']} at present (deletion)"
    count = "an unknown number of messages" if item["count"] is None else plural(item["count"], "message")
    return f"  ! {_queue(item)}: {'up to ' if item.get('at_most') and item['count'] else ''}{count} {item['fate']} ({item['cause']})"


def _policy(item: Json) -> str:
    before, after = ("(none)" if item.get(side) is None else _value(item[side]) for side in ("from", "to"))
    return f"  {_queue(item)}: {item['field'].replace('_', ' ')} {before} -> {after}"


def _client(item: Json) -> str:
    return f"  user '{item['user']}' in vhost '{item['vhost']}' loses {', '.join(item['loses'])}: {item['connection']}"


def _with_reason(item: Json) -> str:
    return f"  {label(item)}: {escape.line(hide_secrets(item['reason'].strip()))}"


def _unmanaged(item: Json) -> str:
    return f"  ? {label(item)}" + (f" with tags {_value(item['tags'])}" if item.get("tags") else "")


class _List(typing.NamedTuple):
    heading: str
    line: typing.Callable[[Json], str]
    may_be_shortened: bool = False


LISTS = {"messages": _List("Messages that leave their queues:", _messages),
         "policies": _List("Queues that get another policy:", _policy, True),
         "clients": _List("Connected clients that lose a permission:", _client, True),
         "kept": _List("These differ from the file. An import leaves them as they are; use warrenctl apply:", _with_reason),
         "spared": _List("Not pruned:", _with_reason, True),
         "unmanaged": _List("In the cluster, but not in the definitions. These stay:", _unmanaged, True),
         "left_out": _List("Not supported by Warren:", _with_reason),
         "refused": _List("Refused:", _with_reason),
         "failed": _List("Failed:", _with_reason)}


def paragraphs(plan: Json, names: typing.Iterable[str] = ("changes", *LISTS)) -> list[str]:
    """Returns one paragraph for each of the named lists that has items."""
    return ["\n".join(_paragraph(name, plan[name])) for name in names if plan.get(name)]


def _paragraph(name: str, items: list[Json]) -> list[str]:
    if name == "changes":
        return _changes(items)
    if name == "messages":      # Those that leave now are never cut off.
        later = [item for item in items if item["count"] == 0]
        shown = [*(item for item in items if item["count"] != 0), *later[:SHOWN_MAX]]
    else:
        shown = _some_of_each_kind(items) if LISTS[name].may_be_shortened else items
    more = [f"  and {len(items) - len(shown)} more, which --formatter json lists"] if len(shown) < len(items) else []
    return [LISTS[name].heading, *map(LISTS[name].line, shown), *more]


def _some_of_each_kind(items: list[Json]) -> list[Json]:
    """A thousand queues must not hide one user."""
    kinds = collections.defaultdict(list)
    for item in items:
        kinds[item.get("kind")].append(item)
    return [item for of_kind in kinds.values() for item in of_kind[:SHOWN_MAX]]


def counts(plan: Json, words: tuple[str, str, str] = ("to create", "to change", "to delete")) -> str:
    actions = collections.Counter(change["action"] for change in plan["changes"])
    return ", ".join(f"{actions[action]} {word}" for action, word in zip(SIGNS, words))
