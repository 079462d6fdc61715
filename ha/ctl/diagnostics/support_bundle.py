"""`warrenctl support_bundle`: one archive with the state and the logs of all reachable nodes."""

import io
import json
import os
import re
import tarfile
import time
import typing

from .. import version
from ..cli.call import Call
from ..cli.formatters import Report
from ..cli.outcome import DATA, Failure, Refused, TimedOut, Unreachable
from ..client import findings
from ..client.api import path_of, quote
from ..commands import OWN, command
from ..node import logs
from . import support_bundle_secrets

LOG_LINES = 100000      # more than a node keeps
# No route that returns users, definitions or messages may be added here.
CLUSTER_FILES = {"overview": "/api/overview", "nodes": "/api/nodes", "members": "/api/cluster/members", "groups": "/api/cluster/groups",
                 "replicas": "/api/cluster/recovery", "zones": "/api/cluster/zones", "events": "/api/cluster/events",
                 "damage": "/api/cluster/damaged-messages", "standby": "/api/standby", "feature-flags": "/api/feature-flags",
                 "queues": "/api/queues", "policies": "/api/policies", "operator-policies": "/api/operator-policies",
                 "shovels": "/api/shovels", "federation-links": "/api/federation-links", "archive": "/api/archive",
                 "set-aside": "/api/cluster/set-aside", "findings": findings.PATH}


class Bundle:
    """The files of a bundle. Everything that is added loses its secrets."""

    def __init__(self, call: Call) -> None:
        self.api = call.api
        self.known = [secret for secret in (self.api.password, self.api.token) if secret]
        self.files: dict[str, str] = {}
        self.missing: dict[str, str] = {}

    def fetch(self, file: str, path: str) -> typing.Any:
        """Returns None and notes the reason if the node does not deliver, because bundles are made when things are broken."""
        try:
            return self.api.get(path)
        except (Refused, TimedOut, Unreachable) as error:
            self.missing[file] = error.text
            return None

    def add_json(self, file: str, value: typing.Any) -> None:
        if value is not None:
            self.files[file] = json.dumps(support_bundle_secrets.clean(value, self.known), indent=1) + "\n"

    def add_node(self, name: str, folder: str) -> None:
        settings = self.fetch(f"{folder}/configuration.json", f"/api/config/effective?node={quote(name)}")
        self.add_json(f"{folder}/configuration.json", settings)
        log = self.fetch(f"{folder}/log.txt", f"{path_of('nodes', name, 'log')}?lines={LOG_LINES}")
        if log:
            self.files[f"{folder}/log.txt"] = "".join(support_bundle_secrets.clean_text(logs.plain(line), self.known) + "\n"
                                                      for line in log["lines"])

    def write(self, file: typing.BinaryIO) -> None:
        with tarfile.open(fileobj=file, mode="w:gz") as archive:
            for name, text in self.files.items():
                content, entry = text.encode(errors="replace"), tarfile.TarInfo(f"warren-support/{name}")
                entry.size, entry.mtime, entry.mode = len(content), int(time.time()), 0o600
                archive.addfile(entry, io.BytesIO(content))


def collect(call: Call) -> tuple[Bundle, list[str]]:
    """Returns the bundle and the names of the nodes in it."""
    bundle = Bundle(call)
    call.api.get("/api/this-node/log?lines=0")      # This fails unless the caller is an administrator.
    own = call.api.get("/api/this-node")
    found = {name: bundle.fetch(f"{name}.json", path) for name, path in CLUSTER_FILES.items()}
    parameters = bundle.fetch("parameters.json", "/api/parameters")
    found["parameters"] = parameters and [{**one, "value": support_bundle_secrets.outline(one["value"])} for one in parameters]
    for name, value in found.items():
        bundle.add_json(f"{name}.json", value)
    names = sorted({own["name"], *(node["name"] for node in found["nodes"] or [] if node.get("running"))})
    for number, name in enumerate(names, 1):
        bundle.add_node(name, f"nodes/{number}-{re.sub(r'[^A-Za-z0-9@._-]', '_', name)}")
    members = (found["replicas"] or {}).get("members") or found["nodes"] or []
    bundle.missing.update({member["name"]: "the node is unreachable" for member in members if member["name"] not in names})
    bundle.add_json("summary.json", {"created": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime()), "warrenctl": version.tool_version(),
                                     "asked_node": own["name"], "no_majority": own.get("no_majority"), "nodes": names,
                                     "missing": bundle.missing})
    return bundle, names


@command("support_bundle", "[<file>]", "Writes the versions, configuration, state, events and logs of all reachable nodes to one archive",
         "Monitoring, observability and health checks", OWN, words=(0, 1),
         details=[("<file>", "a new file; the default is warren-support-TIME.tar.gz. It has no secrets and no message bodies")],
         examples=[("support_bundle", "collect what a support request or a post-mortem needs")])
def support_bundle(call: Call) -> Report:
    path = call.words[0] if call.words else time.strftime("warren-support-%Y%m%dT%H%M%SZ.tar.gz", time.gmtime())
    bundle, names = collect(call)
    try:
        descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)     # O_EXCL also refuses a symbolic link.
    except OSError as error:
        raise Failure(f"cannot create {path}: {error.strerror}; name a new file in a writable directory", DATA) from None
    try:
        with open(descriptor, "wb") as file:
            bundle.write(file)
    except OSError as error:
        os.unlink(path)
        raise Failure(f"cannot write {path}: {error.strerror}", DATA) from None
    gaps = f"\nNot included (summary.json has the reasons): {', '.join(bundle.missing)}" if bundle.missing else ""
    return Report(f"Wrote {path} with the state of {', '.join(names)}.{gaps}",
                  {"result": "ok", "file": path, "nodes": names, "missing": list(bundle.missing)})
