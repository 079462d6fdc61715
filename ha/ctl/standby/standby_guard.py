"""Keeps `standby follow --discard` from deleting what a partial export has left behind.

Scripts rely on the exit code 0 of such an export, so the site's nodes keep a note of it. If they cannot, because their disks are full,
the note is a file of the user.
"""

import contextlib
import hashlib
import json
import os
import pathlib

from ..cli.outcome import DATA, Failure
from ..cli.state_folder import state_folder
from ..client.api import Api

PATH = "/api/standby/export-note"


def note_export(api: Api, is_partial: bool) -> None:
    """Raises OSError if a partial export cannot be noted."""
    is_noted = False
    with contextlib.suppress(Failure):
        api.connection.close()      # The node may have closed it during the export.
        is_noted = api.post(PATH, {"partial": is_partial})["partial"]
    if is_partial and not is_noted:
        _folder().mkdir(parents=True, exist_ok=True)
        _note(api).touch()
    elif os.path.isdir(_folder()):
        with contextlib.suppress(OSError):
            _note(api).unlink()


def check_discard(api: Api) -> None:
    """Raises a Failure if the last export of this fenced site was partial."""
    if (api.find(PATH) or {}).get("partial") or os.path.isdir(_folder()) and os.path.exists(_note(api)):
        raise Failure("the last export of this site was incomplete, and following would delete the messages that it lacks. Export "
                      "again, or copy the nodes' data directories and add --yes", DATA)


def _folder() -> pathlib.Path:
    return state_folder("partial-exports")


def _note(api: Api) -> pathlib.Path:
    """A site that is fenced again has another timeline, so an old note has no effect."""
    site = [api.find("/api/global-parameters/internal_cluster_id"), api.get("/api/standby")["timeline"]]
    return _folder() / hashlib.sha256(json.dumps(site, sort_keys=True).encode()).hexdigest()
