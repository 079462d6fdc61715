"""An export for version control: sorted, indented, and without what Warren or its clients have added by themselves."""

import functools
import hashlib
import json
import os
import pathlib
import re
import sys
import typing
import urllib.parse

from ..cli.call import Call
from ..cli.private_file import write_private
from ..cli.redact import hide_secrets
from . import definitions
from .definition_secrets import URI_LOGIN, quoted, replace_secrets

Json = dict[str, typing.Any]
TYPE, DEFAULTS = "x-queue-type", "x-rabbitmq-defaults"
KAFKA_MARKS = {"x-kafka-topic", "x-kafka-partitions"}
FEDERATION_MARK = "x-bound-from"


def text_of(call: Call, exported: Json) -> str:
    """Changes `exported`. Writes the folder of --secrets, and may raise OSError then."""
    document = {section: sorted(exported[section], key=functools.partial(definitions.identity, section))
                for section in definitions.ORDER}
    _remove_temporary(call, document)
    _remove_implied(document, call.api.get("/api/overview").get("default_queue_type"))
    if call.option("secrets"):
        _move_secrets(document, pathlib.Path(call.option("secrets")), pathlib.Path(call.words[0]).parent)
    elif any(user.get("password_hash") for user in document["users"]) or _is_secret(json.dumps(document["parameters"])):
        print("Warning: the export has password hashes or the passwords of links. Keep them out of git with --secrets FOLDER.",
              file=sys.stderr)
    return json.dumps(document, indent=2, sort_keys=True, ensure_ascii=False)


def _remove_temporary(call: Call, document: Json) -> None:
    """The node knows which objects it or a client has made in passing: a plan for empty vhosts lists all others as unmanaged.
    It also spares Kafka's topics, but those are permanent."""
    empty = {**{section: [] for section in definitions.ORDER}, "vhosts": document["vhosts"]}
    unmanaged = call.api.post(definitions.PLAN, {"definitions": empty})["unmanaged"]
    lasting = {definitions.key_in_plan(item) for item in unmanaged}
    removed = set()
    for section in ("queues", "exchanges", "global_parameters"):
        entries, document[section] = document[section], []
        for entry in entries:
            if (section, definitions.identity(section, entry)) in lasting or KAFKA_MARKS & entry.get("arguments", {}).keys():
                document[section].append(entry)
            else:
                removed.add((entry.get("vhost"), section[:-1], entry["name"]))
    document["bindings"] = [binding for binding in document["bindings"]
                            if not definitions.needs_one_of(removed, binding) and FEDERATION_MARK not in binding["arguments"]]


def _remove_implied(document: Json, node_type: str | None) -> None:
    """Removes only what an empty cluster would add again."""
    for vhost in document["vhosts"]:
        del vhost["metadata"]   # It repeats other members.
    types = {vhost["name"]: vhost.get("default_queue_type") or ("classic" if node_type in (None, "classic") else None)
             for vhost in document["vhosts"]}
    quorum = [queue["arguments"] for queue in document["queues"] if queue["arguments"].get(TYPE) == "quorum"]
    if versions := {arguments.get(DEFAULTS, "3.13") for arguments in quorum}:
        document["rabbitmq_defaults"] = oldest = min(versions)
        for arguments in (arguments for arguments in quorum if arguments.get(DEFAULTS) == oldest):
            del arguments[DEFAULTS]
    for queue in document["queues"]:
        implied = types[queue["vhost"]] if queue["durable"] and not queue["auto_delete"] else "classic"
        if queue["arguments"].setdefault(TYPE, "classic") == implied:      # A queue can be older than the default of its vhost.
            del queue["arguments"][TYPE]


def _is_secret(text: str) -> bool:
    return hide_secrets(text) != text


def _move_secrets(document: Json, folder: pathlib.Path, export_folder: pathlib.Path) -> None:
    """Writes each secret into a file of its own, and leaves a reference in its place."""
    def store(secret: str, names: list[str]) -> Json:
        distinct = hashlib.sha256(json.dumps(names).encode()).hexdigest()[:8]
        path = folder / f"{re.sub(r'[^A-Za-z0-9_]+', '-', '-'.join(names))[:100]}.{distinct}"
        write_private(path, secret + "\n")
        return {"file": os.path.relpath(path, export_folder)}

    def replace(value: typing.Any, names: list[str], is_uri: bool) -> typing.Any:
        if not value or (is_uri and not _is_secret(value)):
            return value
        login = URI_LOGIN.fullmatch(value) if is_uri else None
        password = urllib.parse.unquote(login[2] or "") if login else ""
        if login and password.isprintable() and password and quoted(password) == login[2] and not _is_secret(login[1] + login[3]):
            return {"uri": login[1] + login[3], "password": store(password, names)}
        return store(value if isinstance(value, str) else json.dumps(value, sort_keys=True), names)

    folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    replace_secrets(document, replace)
