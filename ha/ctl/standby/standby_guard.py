"""Keeps `standby follow --discard` from deleting what a partial export has left behind.

Scripts rely on the exit code 0 of such an export, and a fenced site accepts no changes. The note is therefore a file of the user.
"""

import contextlib
import hashlib
import json
import os
import pathlib

from ..cli.outcome import DATA, Failure
from ..client.api import Api


def note_export(api: Api, is_partial: bool) -> None:
    """Raises OSError if a partial export cannot be noted."""
    if is_partial:
        _folder().mkdir(parents=True, exist_ok=True)
        _note(api).touch()
    elif os.path.isdir(_folder()):
        with contextlib.suppress(OSError):
            _note(api).unlink()


def check_discard(api: Api) -> None:
    """Raises a Failure if the last export of this fenced site was partial."""
    if os.path.isdir(_folder()) and os.path.exists(_note(api)):
        raise Failure("the last export of this site was incomplete, and following would delete the messages that it lacks. Export "
                      "again, or copy the nodes' data directories and add --yes", DATA)


def _folder() -> pathlib.Path:
    return pathlib.Path(os.environ.get("XDG_STATE_HOME") or os.path.expanduser("~/.local/state"), "warren", "partial-exports")


def _note(api: Api) -> pathlib.Path:
    """A site that is fenced again has another timeline, so an old note has no effect."""
    site = [api.find("/api/global-parameters/internal_cluster_id"), api.get("/api/standby")["timeline"]]
    return _folder() / hashlib.sha256(json.dumps(site, sort_keys=True).encode()).hexdigest()
