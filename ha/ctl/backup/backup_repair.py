"""Makes a valid backup of a damaged or partial one, for `restore --skip-damaged`. warrend does the work (node/sites/backup/repair.h)."""

import json
import pathlib

from ..cli.call import Call
from ..cli.outcome import DATA, Failure
from ..client.api import path_of
from . import backup_gaps, backup_verify


def repair(call: Call, folder: pathlib.Path, target: pathlib.Path) -> backup_gaps.Json:
    """Returns what the new backup lacks. It has the user who runs the command, who must be able to resume the cluster."""
    user = call.api.find(path_of("users", call.api.username)) if call.api.username else None
    if user:
        user["password"] = call.api.password    # The API does not show the user's SCRAM credentials, so warrend derives them again.
    call.api.connection.close()     # The node may close it meanwhile.
    arguments = [f"--repair-backup={folder}", f"--to={target}", *(["--add-user"] if user else [])]
    try:
        return backup_gaps.of(json.loads(backup_verify.run_warrend(arguments, given=json.dumps(user).encode() if user else None)))
    except Failure as failure:
        if failure.code == DATA:
            failure.text = f"the backup cannot be repaired, and the cluster was not changed: {failure.text}"
        raise
