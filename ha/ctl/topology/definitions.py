"""Definitions: everything but messages, as one JSON document."""

import json
import os
import sys

from ..access.users import is_password_of, tags_of
from ..cli.formatters import Message, Report
from ..cli.outcome import DATA, OK, UNAVAILABLE, BadUsage, Failure, Refused
from ..cli.private_file import write_private
from ..commands import command
from . import plan_text

SECTION = "Definitions"
FORMATS = ("json", "erlang")
PLAN = "/api/cluster/definitions/plan"
EXPORT_TIMEOUT = 300.0
IMPORT_TIMEOUT = 3600.0         # The whole file is one request.
REST_DONE = "The rest of the file was brought in."     # the node's last line when it has left out what Warren does not have
# What has to be there before what comes after it.
ORDER = ("users", "vhosts", "permissions", "topic_permissions", "parameters", "global_parameters", "policies", "queues",
         "exchanges", "bindings")
LINK_COMPONENTS = ("shovel", "federation-upstream", "federation-upstream-set")
ALL_PERMISSIONS = {"configure": ".*", "write": ".*", "read": ".*"}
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
    if call.option("secrets") is not None and not (call.option("secrets") and call.option("for-git")):
        raise BadUsage("--secrets needs a folder, and the option --for-git")
    directory = os.path.dirname(os.path.abspath(call.words[0]))
    if call.words[0] != "-" and not os.path.isdir(directory):
        raise BadUsage(f"Bad argument: Directory {directory} does not exist", DATA)


@command("export_definitions", '<file_path | "-"> [--format <json>] [--for-git [--secrets <folder>]] [--timeout <timeout>]',
         "Exports definitions in JSON", SECTION,
         words=(1, 1), switches={"format": str, "for-git": bool, "secrets": str}, check=check_export, default_timeout=EXPORT_TIMEOUT,
         banner=lambda call: (f'Exporting definitions in JSON to a file at "{call.words[0]}" ...'
                              if call.words[0] != "-" else None),     # programs read that
         details=[("<file>", "Local file path to export to. Pass a dash (-) for stdout."),
                  ("--for-git", "sort and indent, and leave out temporary objects and the values that Warren has added"),
                  ("--secrets <folder>", "write password hashes and the passwords of links into this folder, and refer to them")],
         examples=[("export_definitions /var/backups/definitions.json",
                    "export users, permissions, policies, queues and all other definitions; messages are not included"),
                   ("export_definitions --for-git --secrets secrets topology/main.json", "start to manage a cluster with plan and apply"),
                   ("export_definitions - | jq .queues[].name", "pipe the definitions to another program")])
def export_definitions(call):
    from . import export_for_git    # It uses this module.
    found, path = call.api.get("/api/definitions"), call.words[0]
    try:
        if call.option("for-git"):
            text = export_for_git.text_of(call, found)
        else:
            text = json.dumps(found, separators=(",", ":"), ensure_ascii=False)
        if path == "-":
            return Report(text, json.loads(text)) if call.option("for-git") else Message(text, "message", wrapped=False)
        write_private(path, text + "\n" if call.option("for-git") else text)
    except OSError as error:
        raise Failure(f"cannot write {error.filename or path}: {error.strerror}", DATA) from None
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
    document = read_document(call)
    take_own_user(call, document)
    if call.option("dry-run") or call.option("skip-if-unchanged"):
        plan = plan_import(call.api, document)
        if call.option("dry-run"):
            return preview(call, plan)
        if not any(plan.get(name) for name in ("changes", "kept", "refused", "left_out")):
            return Message("Definitions are unchanged: nothing to import", "message")
    remarks = send(call, document) or {}
    leaving = [item for item in remarks.get("messages", []) if item["count"] != 0]
    for paragraph in plan_text.paragraphs({"messages": leaving, "kept": remarks.get("kept")}):
        print(f"Warning: {paragraph}", file=sys.stderr)
    return Message("Definitions were imported", "message")


def plan_import(api, document):
    """Returns the node's plan for an import, which deletes nothing and keeps the arguments of existing queues."""
    return api.post(PLAN, {"definitions": document, "import": True})


def consequences(call, document, **options):
    """For the dry run of one change: what would follow for messages and queues. Returns None unless the user may plan."""
    call.api.is_dry_run = False     # A plan changes nothing.
    try:
        plan = call.api.post(PLAN, {"definitions": document, **options})
    except Refused as refused:
        if refused.status != 401:
            raise
        return None
    lists = {name: plan[name] for name in ("messages", "policies")}
    return Report("\n\n".join(plan_text.paragraphs(lists)), lists)


def preview(call, plan):
    """Has the exit code of the import."""
    if plan.get("refused") and not call.option("skip-refused"):
        raise Failure("\n".join([*plan_text.paragraphs(plan, ["refused"]), "Nothing was imported"]), data=plan)
    text = "\n\n".join(plan_text.paragraphs({**plan, "unmanaged": []})) or "nothing would change"
    return Report(text, plan, UNAVAILABLE if plan.get("refused") or plan.get("left_out") else OK)


def take_own_user(call, document):
    """Warns if the document would lock the importing user out. With --keep-login, removes that user's entry instead."""
    users = document.get("users")
    if not isinstance(users, list):
        return
    call.api.get("/api/whoami")     # If the default user is refused, the tool moves to the local socket and has no user.
    own = next((user for user in users if isinstance(user, dict) and user.get("name") == call.api.username), None)
    if own is None or call.api.username is None:
        return
    if call.option("keep-login"):
        document["users"] = [user for user in users if user is not own]
        return
    changes = []
    if not keeps_password(own, call.api.password):
        changes.append("replaces the password")
    if "administrator" not in tags_of(own):
        changes.append("removes the tag administrator")
    if changes:
        print(f"Warning: this import {' and '.join(changes)} of user '{own['name']}', who is running it. "
              "With --keep-login that user stays unchanged.", file=sys.stderr)


def keeps_password(user, password):
    try:
        return user["password"] == password if "password" in user else is_password_of(user, password)
    except (ValueError, TypeError):     # The node reports what is wrong with the hash.
        return False


def total_of(document):
    return sum(len(document.get(kind) or []) for kind in ORDER)


def check_whole(call, document):
    """Fails with everything that would be refused, and gives what would be left out."""
    try:
        return (call.api.post("/api/cluster/definitions/check", document) or {}).get("left_out", [])
    except Refused as refused:
        raise Failure(f"{refused.text}\nNothing was imported") from None


def send(call, document):
    """Imports the document, and returns what the node has to say about it, or None. It can be repeated after a failure."""
    return call.api.post("/api/definitions" + ("?skip_refused=true" if call.option("skip-refused") else ""), document)


def needs_one_of(missing, entry):
    """Whether it is a binding of one of the missing queues and exchanges."""
    vhost = entry.get("vhost")
    return bool(missing) and ((vhost, entry.get("destination_type"), entry.get("destination")) in missing
                              or (vhost, "exchange", entry.get("source")) in missing)


def identity(kind, entry):
    entry = {**entry, "arguments": entry.get("arguments") or {}}
    return tuple(json.dumps(entry.get(key), sort_keys=True) for key in KEYS[kind])


def key_in_plan(item):
    """Returns the section of a file that has an item of a plan, and its identity() there."""
    kind = item["kind"]
    renamed = {"operator_policies": {"component": "operator_policy"}, "vhost_limits": {"component": "vhost-limits", "name": "limits"}}
    section = "parameters" if kind in renamed else "users" if kind == "user_limits" else kind
    entry = {"user": item.get("name"), "source": item.get("name"), **item, **renamed.get(kind, {})}
    return section, identity(section, entry) if section in KEYS else ()
