"""Definitions: everything but messages, as one JSON document."""

import json
import os
import sys

from ..access.users import is_password_of, tags_of
from ..cli.formatters import FOR_MACHINES, Message, Report
from ..cli.outcome import DATA, BadUsage, Failure, Refused
from ..cli.private_file import write_private
from ..cli.redact import hide_secrets
from ..cli.progress import Progress
from ..commands import command
from .destinations import Destinations, key_of, member, named_by
from .import_order import TOO_LARGE, check_bindings_first, fits

SECTION = "Definitions"
FORMATS = ("json", "erlang")
PART_SIZE = 500                 # entries of one request, when a document is sent in parts
IMPORT_TIMEOUT = 300.0
REST_DONE = "The rest of the file was brought in."     # the node's last line when it has left out what Warren does not have
# Without its queues and bindings, a shovel or a dead-letter policy would discard the messages of existing queues.
HELD_BACK = "not imported, because its queues, exchanges or bindings may be missing"
# What has to be there before what comes after it.
ORDER = ("users", "vhosts", "permissions", "topic_permissions", "parameters", "global_parameters", "policies", "queues",
         "exchanges", "bindings")
POLICY_COMPONENTS = ("policy", "operator_policy")     # parameters that are policies
LINK_COMPONENTS = ("shovel", "federation-upstream", "federation-upstream-set")
ALL_PERMISSIONS = {"configure": ".*", "write": ".*", "read": ".*"}
OBJECTS = ("queues", "exchanges", "bindings")
# What makes two entries of a kind the same thing.
KEYS = {"users": ("name",), "vhosts": ("name",), "permissions": ("vhost", "user"),
        "topic_permissions": ("vhost", "user", "exchange"), "parameters": ("vhost", "component", "name"),
        "global_parameters": ("name",), "policies": ("vhost", "name"), "queues": ("vhost", "name"),
        "exchanges": ("vhost", "name"),
        "bindings": ("vhost", "source", "destination_type", "destination", "routing_key", "arguments")}


def check_format(call):
    wanted = call.option("format", "json").lower()
    if wanted not in FORMATS:
        raise BadUsage(f"Format {wanted} is not supported. Supported formats: json")
    if wanted == "erlang":
        raise BadUsage("The Erlang term format is not supported. Use --format json", DATA)


def check_export(call):
    check_format(call)
    directory = os.path.dirname(os.path.abspath(call.words[0]))
    if call.words[0] != "-" and not os.path.isdir(directory):
        raise BadUsage(f"Bad argument: Directory {directory} does not exist", DATA)


@command("export_definitions", '<file_path | "-"> [--format <json>] [--timeout <timeout>]',
         "Exports definitions in JSON", SECTION,
         words=(1, 1), switches={"format": str}, check=check_export, default_timeout=IMPORT_TIMEOUT,
         banner=lambda call: (f'Exporting definitions in JSON to a file at "{call.words[0]}" ...'
                              if call.words[0] != "-" else None),     # programs read that
         details=[("<file>", "Local file path to export to. Pass a dash (-) for stdout.")],
         examples=[("export_definitions /var/backups/definitions.json",
                    "export users, permissions, policies, queues and all other definitions; messages are not included"),
                   ("export_definitions - | jq .queues[].name", "pipe the definitions to another program")])
def export_definitions(call):
    found = call.api.get("/api/definitions")
    text = json.dumps(found, separators=(",", ":"), ensure_ascii=False)
    if call.words[0] == "-":
        return Message(text, "message", wrapped=False)
    path = call.words[0]
    try:
        write_private(path, text)
    except OSError as error:
        raise Failure(f"cannot write {path}: {error.strerror}", DATA) from None
    return None


def check_import(call):
    check_format(call)
    if call.words and call.words[0] != "-" and not os.path.isfile(call.words[0]):
        raise BadUsage(f"Bad argument: File {call.words[0]} does not exist", DATA)


def import_banner(call):
    return (f'Importing definitions in JSON from a file at "{call.words[0]}" ...' if call.words and call.words[0] != "-"
            else
            "Importing definitions in JSON from standard input ...")


def read_document(call):
    try:
        if call.words and call.words[0] != "-":
            with open(call.words[0], "rb") as file:     # json finds out which UTF it is
                document = json.load(file)
        else:
            document = json.load(sys.stdin.buffer)
    except (ValueError, OSError) as error:
        raise Failure(f"Failed to deserialise input (format: JSON) (error: {error})", DATA) from None
    if not isinstance(document, dict):
        raise Failure("Failed to deserialise input (format: JSON) (error: the definitions must be a JSON object)", DATA)
    return document


@command("import_definitions",
         '[<file_path | "-">] [--format <json>] [--skip-if-unchanged] [--skip-refused] [--keep-login] [--dry-run] '
         '[--timeout <timeout>]',
         "Imports definitions in JSON", SECTION, words=(0, 1),
         switches={"format": str, "skip-if-unchanged": bool, "skip-refused": bool, "keep-login": bool},
         check=check_import, banner=import_banner, default_timeout=IMPORT_TIMEOUT, explains=True,
         details=[("<file>", "Local file path to import from. If omitted will be read from standard input"),
                  ("--skip-if-unchanged", "skip the import if the cluster already has all of these definitions"),
                  ("--skip-refused",
                   "skip definitions that are refused and import the others; by default, one refusal cancels the whole import"),
                  ("--keep-login", "keep the current password and tags of the user who runs the import"),
                  ("--dry-run", "show what would be created, changed or refused, without importing anything")],
         examples=[("import_definitions definitions.json",
                    "import a file from Warren or RabbitMQ 3.6 to 4.x; objects that are not in the file are kept"),
                   ("import_definitions --dry-run definitions.json", "preview the changes"),
                   ("import_definitions < definitions.json", "read the definitions from standard input")])
def import_definitions(call):
    document, absent = read_document(call), []
    own = take_own_user(call, document)
    if call.option("dry-run") or (total_of(document) > PART_SIZE and not call.option("skip-refused")):
        absent = check_whole(call, document)     # a document in one request is checked by the node before the first entry
    if call.option("dry-run") or call.option("skip-if-unchanged"):
        difference = difference_of(call.api.get("/api/definitions"), document, absent)
        if call.option("dry-run"):
            return Report(difference_text(difference), difference)
        if not any(difference.values()):
            return Message("Definitions are unchanged: nothing to import", "message")
    if own and total_of(document) > PART_SIZE:      # The earlier parts still need the old login.
        send_own_user_last(call, document, own)
    else:
        send(call, document)
    return Message("Definitions were imported", "message")


def take_own_user(call, document):
    """Returns the document's entry for the importing user if it would lock that user out, and warns of it. With
    --keep-login the entry is removed instead."""
    users = document.get("users")
    if not isinstance(users, list):
        return None
    call.api.get("/api/whoami")     # If the default user is refused, the tool moves to the local socket and has no user.
    own = next((user for user in users if isinstance(user, dict) and user.get("name") == call.api.username), None)
    if own is None or call.api.username is None:
        return None
    if call.option("keep-login"):
        document["users"] = [user for user in users if user is not own]
        return None
    changes = []
    if not keeps_password(own, call.api.password):
        changes.append("replaces the password")
    if "administrator" not in tags_of(own):
        changes.append("removes the tag administrator")
    if changes:
        print(f"Warning: this import {' and '.join(changes)} of user '{own['name']}', who is running it. "
              "With --keep-login that user stays unchanged.", file=sys.stderr)
    return own if changes else None


def keeps_password(user, password):
    try:
        return user["password"] == password if "password" in user else is_password_of(user, password)
    except (ValueError, TypeError):     # The node reports what is wrong with the hash.
        return False


def send_own_user_last(call, document, own):
    """Also if the node has left something out and imported the rest."""
    last = {**{key: value for key, value in document.items() if key not in ORDER}, "users": [own]}
    try:
        send(call, {**document, "users": [user for user in document["users"] if user is not own]})
    except Failure as failure:
        if failure.text.endswith(REST_DONE):
            send(call, last)
        raise
    send(call, last)


def total_of(document):
    return sum(len(document.get(kind) or []) for kind in ORDER)


def check_whole(call, document):
    """Fails with everything that would be refused, and gives what would be left out. Passes over a broker that has no such
    check, and a document that is larger than one request may be: what is refused is told when it is imported."""
    try:
        return (call.api.post("/api/cluster/definitions/check", document) or {}).get("left_out", [])
    except Refused as refused:
        if refused.status not in (404, 405) and TOO_LARGE not in refused.text:
            raise Failure(f"{refused.text}\nNothing was imported") from None
        return []


def send(call, document):
    """One request for an ordinary document. A large one goes in parts, in the order in which they need each other;
    importing again what was imported changes nothing, so after a failure the whole can be repeated."""
    total = total_of(document)
    skip = call.option("skip-refused")
    path = "/api/definitions" + ("?skip_refused=true" if skip else "")
    if total <= PART_SIZE:
        call.api.post(path, document)
        return
    frame = {key: value for key, value in document.items() if key not in ORDER}
    progress, done, reasons, missing = Progress("import", call.quiet or call.formatter in FOR_MACHINES), 0, [], set()
    limit_reached = False
    existing = call.api.get("/api/definitions")
    destinations = Destinations(document, existing)
    destinations.add_rerouted(existing["policies"], document.get("policies") or [])
    queues = [queue for queue in (*existing["queues"], *(document.get("queues") or [])) if key_of("queues", queue) in destinations.found]
    sections = [step for section in sections_in_order(document, existing, destinations.found)
                for step in safe_steps(call, frame, section, queues)]
    total = sum(len(entries) + total_of(joint) for _, entries, joint in sections)
    for kind, entries, joint in sections:
        if kind in ("policies", "parameters"):
            held = [entry for entry in entries if limit_reached or not destinations.are_complete_for(entry)]
            reasons += [f"{component_of(entry) or 'policy'} {entry.get('name')}: {HELD_BACK}"
                        for entry in held if isinstance(entry, dict)]
            entries = [entry for entry in entries if entry not in held]
        size = max(len(entries), 1) if kind == "policies" else PART_SIZE     # The node must get all policies at once.
        for at in range(0, len(entries), size):
            part = entries[at:at + size]
            try:
                call.api.post(path, {**frame, **joint, **body_of(kind, [entry for entry in part if not needs_one_of(missing, entry)])})
            except Failure as failure:
                rest_done = failure.text.endswith(REST_DONE)
                if not (isinstance(failure, Refused) and failure.status == 400 and (rest_done or skip)):
                    progress.end()
                    failure.text += f" (in {kind} {at + 1} to {at + len(part)}; {done} entries before it were imported)"
                    raise
                said = failure.text.removesuffix(REST_DONE).strip().splitlines()
                reasons += said
                for section, sent in {**joint, kind: part}.items():
                    destinations.note_refusals(section, sent, said)
                    limit_reached |= section in ("queues", "exchanges") and any(line.endswith(" is reached") for line in said)
                    if rest_done:
                        missing |= left_out(section, sent, said)
            done += len(part) + total_of(joint)
            progress.count(done, total)
    progress.end()
    if reasons:
        raise Failure("\n".join([*reasons, REST_DONE]))


def safe_steps(call, frame, section, destination_queues):
    """Returns the section, or its parts if it is too large for one request. Fails if either could lose messages."""
    kind, entries, joint = section
    if kind != "policies" or not entries:
        return [section]
    policies = {**frame, **body_of(kind, entries)}
    if fits(call.api, {**policies, **joint}):
        return [section]
    vhosts = {str(member(entry, "vhost")) for added in joint.values() for entry in added}
    check_bindings_first(call.api, policies, [queue for queue in destination_queues if str(member(queue, "vhost")) in vhosts])
    return [(name, sent, {}) for name, sent in {**joint, kind: entries}.items()]


def component_of(entry):
    return entry.get("component") if isinstance(entry, dict) else None


def sections_in_order(document, existing, destinations):
    """Returns (kind, entries, joint) in the order that a node uses for a whole document, so that no step loses messages. Operator
    policies are among the policies, and shovels come last. `joint` has further sections for the same request."""
    parameters = document.get("parameters") or []
    sections = {kind: document.get(kind) or [] for kind in ORDER if kind not in OBJECTS}
    sections["parameters"] = [entry for entry in parameters if component_of(entry) not in (*POLICY_COMPONENTS, "shovel")]
    sections["policies"] = [*(entry for entry in parameters if component_of(entry) in POLICY_COMPONENTS), *sections["policies"]]
    feeding = {str(entry.get("vhost")) for entry in (*sections["policies"], *existing["policies"], *existing["queues"]) if named_by(entry)}
    vhosts = feeding & {str(member(entry, "vhost")) for entry in sections["policies"]}
    postponed = sections.pop("policies") if any(queue["vhost"] in vhosts for queue in existing["queues"]) else []

    def objects(are_destinations):
        return [(kind, [entry for entry in document.get(kind) or [] if (key_of(kind, entry) in destinations) == are_destinations])
                for kind in OBJECTS]

    def alone(*pairs):
        return [(kind, entries, {}) for kind, entries in pairs]

    def only_new(kind, entries):
        known = {identity(kind, entry) for entry in existing[kind]}
        return [entry for entry in entries if not isinstance(entry, dict) or identity(kind, entry) not in known]

    joint = {kind: only_new(kind, entries) for kind, entries in objects(True)} if postponed else {}
    return [*alone(*sections.items()), *([("policies", postponed, joint)] if postponed else alone(*objects(True))),
            *alone(*objects(False), ("parameters", [entry for entry in parameters if component_of(entry) == "shovel"]))]


def body_of(kind, entries):
    if kind != "policies":
        return {kind: entries}
    return {"parameters": [entry for entry in entries if component_of(entry)],
            "policies": [entry for entry in entries if not component_of(entry)]}


def left_out(kind, part, reasons):
    """The queues or exchanges of a part that the node has left out, as it says: "queue NAME: why"."""
    what = kind[:-1]
    return {(entry.get("vhost"), what, entry.get("name")) for entry in part
            if kind in ("queues", "exchanges") and any(line.startswith(f"{what} {entry.get('name')}: ") for line in reasons)}


def needs_one_of(missing, entry):
    """Whether it is a binding of something that was left out in an earlier part."""
    vhost = entry.get("vhost")
    return bool(missing) and ((vhost, entry.get("destination_type"), entry.get("destination")) in missing
                              or (vhost, "exchange", entry.get("source")) in missing)


# The difference

def identity(kind, entry):
    entry = {**entry, "arguments": entry.get("arguments") or {}}
    return tuple(json.dumps(entry.get(key), sort_keys=True) for key in KEYS[kind])


def difference_of(there, wanted, absent=()):
    """{kind: [{"change": "new", "changed" or "left out", "what": its name, "from":, "to":, "reason":}]}."""
    found, reasons = {}, {(one["kind"], one["vhost"], one["name"]): one["reason"] for one in absent}
    missing = {(vhost, kind[:-1], name) for kind, vhost, name in reasons if kind in ("queues", "exchanges")}
    for kind in ORDER:
        known = {identity(kind, entry): entry for entry in there.get(kind) or []}
        changes = []
        for entry in wanted.get(kind) or []:
            if kind == "global_parameters" and entry.get("name") == "internal_cluster_id":
                continue    # Each cluster keeps its own.
            before = known.get(identity(kind, entry))
            reason = reasons.get((kind, entry.get("vhost"), entry.get("name")))
            if kind == "bindings" and needs_one_of(missing, entry):
                reason = "its queue or exchange is left out"
            if reason:
                changes.append({"change": "left out", "what": name_of(kind, entry), "reason": reason})
                continue
            if before is None:
                changes.append({"change": "new", "what": name_of(kind, entry)})
                continue
            fields = {key: (before.get(key), value) for key, value in entry.items()
                      if not same(key, before.get(key), value)}
            if fields:
                changes.append({"change": "changed", "what": name_of(kind, entry),
                                "from": {key: pair[0] for key, pair in fields.items()},
                                "to": {key: pair[1] for key, pair in fields.items()}})
        found[kind] = changes
    return found


def same(key, before, after):
    if key == "tags":
        return words_of(before) == words_of(after)
    return before == after or (before in (None, "", {}, []) and after in (None, "", {}, []))


def words_of(tags):
    return sorted(tags.replace(",", " ").split() if isinstance(tags, str) else tags or [])


def name_of(kind, entry):
    return " ".join(format(entry.get(key)) for key in KEYS[kind] if key != "arguments")


def difference_text(difference):
    lines = []
    for kind, changes in difference.items():
        for change in changes:
            line = f"{change['change']:<8}{kind}: {change['what']}" if change["change"] != "left out" else (
                f"left out {kind}: {change['what']}: {change['reason']}")
            if change["change"] == "changed":
                line += "".join(f"\n        {key}: {hidden(key, change['from'][key])} -> {hidden(key, value)}"
                                for key, value in change["to"].items())
            lines.append(line)
    return "\n".join(lines) or "nothing would change"


def hidden(key, value):
    return "(hidden)" if key in ("password_hash", "password_scram") else hide_secrets(json.dumps(value, ensure_ascii=False))
