"""Policies and operator policies."""

import re

from ..access.access import list_in_vhost, no_such_vhost
from ..cli.call import Call
from ..cli.formatters import Report, Rows
from ..cli.outcome import Failure
from ..client.api import path_of
from ..commands import CTL, DIAGNOSTICS, OWN, command
from ..queues.queues import queue_of
from . import definitions
from .parameters import clear, decoded, value_text, write

SECTION = "Policies"
BOTH = (CTL, DIAGNOSTICS)
COLUMNS = ("vhost", "name", "pattern", "apply-to", "definition", "priority")
KINDS = {"all": ("queues", "exchanges"), "queues": ("queues",), "exchanges": ("exchanges",),
         "classic_queues": ("queues",),
         "quorum_queues": ("queues",), "streams": ("queues",)}
QUEUE_TYPES = {"classic_queues": "classic", "quorum_queues": "quorum", "streams": "stream"}


def policy_rows(columns: tuple[str, ...], policies: list[dict]) -> Rows:
    """Scripts read RabbitMQ's columns, so `combine` appears only once it is used."""
    more = ("combine",) if any(policy.get("combine") for policy in policies) else ()
    return Rows(columns + more, [{**dict.fromkeys(more, False), **policy, "definition": value_text(policy["definition"])}
                                 for policy in policies])


def family(prefix, path, noun, noun_in_banner, default_to):
    """set_, clear_ and list_ of one kind of policy."""
    combining = [] if prefix else [("--combine", "add these keys to the policy that applies anyway, instead of replacing it")]
    plural = "operator_policies" if prefix else "policies"

    def document_of(policies: list[dict]) -> dict:
        if not prefix:
            return {"policies": policies}
        return {"parameters": [{"vhost": policy["vhost"], "component": "operator_policy", "name": policy["name"], "value": policy}
                               for policy in policies]}

    @command(f"set_{prefix}policy",
             f"[--vhost <vhost>] [--priority <priority>] [--apply-to <apply-to>]{'' if prefix else ' [--combine]'} <name> <pattern> "
             "<definition>",
             f"Sets or updates {noun}", SECTION, words=(3, 3),
             switches={"priority": int, "apply-to": str, **({} if prefix else {"combine": bool})},
             banner=lambda call: (f'Setting {noun_in_banner} "{call.words[0]}" for pattern "{call.words[1]}" to '
                                  f'"{call.words[2]}" '
                                  f'with priority "{call.option("priority", 0)}" for vhost "{call.vhost}" ...'),
             details=[("<pattern>",
                       "regular expression for queue or exchange names; if several policies match, the one with "
                       "the highest priority applies"),
                      ("<definition>", "policy keys and their values, as a JSON object"),
                      ("--apply-to <queues | exchanges | all | classic_queues | quorum_queues | streams>",
                       "the kind of object that the policy applies to (default: all)"), *combining],
             examples=[(f"set_{prefix}policy short '^tmp' '{{\"max-length\":1000,\"message-ttl\":60000}}' --apply-to "
                        f"queues",
                        "limit queues whose names begin with tmp to 1000 messages, with a message TTL of one minute")])
    def set_policy(call):
        name, pattern, definition = call.words
        body = {"vhost": call.vhost, "name": name, "pattern": pattern, "definition": decoded(definition),
                "priority": call.option("priority", 0), "apply-to": call.option("apply-to", default_to)}
        if call.option("combine", False):
            body["combine"] = True
        if not isinstance(body["definition"], dict):
            raise Failure("Validation failed\n\nthe definition must be a JSON object\n")
        if not call.has_vhost():
            raise no_such_vhost(call.vhost)
        write(call, path_of(path, call.vhost, name), body)
        return definitions.consequences(call, document_of([body])) if call.option("dry-run") else None

    clear_words = noun_in_banner.replace(" override", "")

    @command(f"clear_{prefix}policy", "[--vhost <vhost>] <name>", f"Clears (removes) {noun}", SECTION, words=(1, 1),
             banner=lambda call: f'Clearing {clear_words} "{call.words[0]}" on vhost "{call.vhost}" ...')
    def clear_policy(call):
        clear(call, path_of(path, call.vhost, call.words[0]))
        if not call.option("dry-run"):
            return None
        others = [policy for policy in call.api.get(path_of(path, call.vhost)) if policy["name"] != call.words[0]]
        return definitions.consequences(call, document_of(others), prune={"vhosts": [call.vhost], "kinds": [plural]})

    @command(f"list_{plural}", "[--vhost <vhost>] [--no-table-headers] [--timeout <timeout>]",
             "Lists operator policy overrides for a virtual host" if prefix else "Lists all policies in a virtual host",
             SECTION, BOTH,
             banner=lambda call: (f'Listing operator policy overrides for vhost "{call.vhost}" ...' if prefix else
                                  f'Listing policies for vhost "{call.vhost}" ...'))
    def list_policies(call):
        found = list_in_vhost(call, path_of(path, call.vhost))
        if not found and not call.has_vhost():
            raise no_such_vhost(call.vhost)
        return policy_rows(COLUMNS, found)


family("", "policies", "a policy", "policy", "all")
family("operator_", "operator-policies", "an operator policy, which overrides some settings of user policies",
       "operator policy override", "all")


@command("list_policies_that_match", "[--vhost <vhost>] <name> [--object-type <queue | exchange>]",
         "Lists all policies matching a queue/exchange (only the first in the list will apply)", SECTION, BOTH,
         words=(1, 1),
         switches={"object-type": str},
         banner=lambda call: f"Listing policies that match {call.option('object-type', 'queue')} '{call.words[0]}' in "
                             f"vhost '{call.vhost}' ...")
def list_policies_that_match(call):
    """Patterns are searched as the broker does: anywhere in the name, the highest priority first."""
    name, kind = call.words[0], call.option("object-type", "queue")
    queue_type = None
    if kind == "queue":
        queue_type = queue_of(call, name).get("type", "classic")
    elif call.api.find(path_of("exchanges", call.vhost, name)) is None:
        raise Failure("not_found")
    matching = [policy for policy in call.api.get(path_of("policies", call.vhost))
                if f"{kind}s" in KINDS.get(policy["apply-to"], ()) and re.search(policy["pattern"], name)
                and QUEUE_TYPES.get(policy["apply-to"], queue_type) == queue_type]
    matching.sort(key=lambda policy: (policy.get("combine", False), -policy["priority"]))
    return policy_rows(("name", "apply-to", "pattern", "priority", "definition"), matching)


@command("list_queue_settings", "[--vhost <vhost>] <queue> [--no-table-headers]",
         "Lists the settings that are in force for a queue, and where each comes from", SECTION, OWN, words=(1, 1),
         banner=lambda call: f"Listing the settings of queue '{call.words[0]}' in vhost '{call.vhost}' ...")
def list_queue_settings(call: Call) -> Rows:
    settings = queue_of(call, call.words[0]).get("effective_settings", {})
    return Rows(("setting", "value", "source", "name"),
                [{"setting": key, "name": "", **origin, "value": value_text(origin["value"])} for key, origin in sorted(settings.items())])


@command("set_queue_arguments", "[--vhost <vhost>] <queue> <arguments>",
         "Changes arguments of a queue, which keeps its messages and consumers", SECTION, OWN, words=(2, 2),
         banner=lambda call: f"Changing the arguments of queue '{call.words[0]}' in vhost '{call.vhost}' ...",
         details=[("<arguments>", "a JSON object; null removes an argument, and those that it does not name stay")],
         examples=[("set_queue_arguments retry '{\"x-message-ttl\":9000}'", "give new messages a TTL of 9 seconds")])
def set_queue_arguments(call: Call) -> Report | None:
    name, changes = call.words[0], decoded(call.words[1])
    if not isinstance(changes, dict):
        raise Failure("Validation failed\n\nthe arguments must be a JSON object\n")
    queue = queue_of(call, name)
    arguments = {key: value for key, value in {**queue["arguments"], **changes}.items() if changes.get(key, True) is not None}
    call.api.put(path_of("queues", call.vhost, name, "arguments"), {"arguments": arguments})
    if not call.option("dry-run"):
        return None
    entry = {member: queue[member] for member in ("vhost", "name", "durable", "auto_delete")}
    effects: Report | None = definitions.consequences(call, {"queues": [{**entry, "arguments": arguments}]})
    return effects


@command("remove_classic_queue_mirroring_from_policies", "",
         "Removes keys that enable classic queue mirroring from all regular and operator policies", SECTION,
         banner=lambda call: "Will remove classic queue mirroring settings from all policies in all virtual hosts ...")
def remove_classic_queue_mirroring_from_policies(call):
    for path in ("policies", "operator-policies"):
        for policy in call.api.get(path_of(path)):
            kept = {key: value for key, value in policy["definition"].items() if not key.startswith("ha-")}
            where = path_of(path, policy["vhost"], policy["name"])
            if not kept:
                call.api.delete(where)
            elif kept != policy["definition"]:
                call.api.put(where, {**policy, "definition": kept})
