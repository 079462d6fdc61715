"""--dry-run. A command has its own code for it, lets the node check its requests, changes nothing anyway, or refuses the option."""

import typing

from . import commands
from .cli.call import Call
from .cli.formatters import Report
from .cli.outcome import BadUsage, Failure
from .client.api import DRY_RUN

UNCHANGED = "Dry run: nothing was changed."


def is_supported(call: Call) -> bool:
    command = call.command
    if command.local or command.name in commands.DRY_RUN_ON_NODE | commands.READ_ONLY:
        return True
    has_own = command.explains(call) if callable(command.explains) else command.explains
    return bool(has_own) or command.name.startswith(commands.READ_ONLY_PREFIXES)


def check(call: Call) -> None:
    """Refuses the option before anything is asked or printed."""
    if call.option("dry-run") and not is_supported(call):
        name = call.command.name
        raise BadUsage(f"{name} has no dry run{' with these arguments' if call.command.explains else ''}, so nothing was checked or "
                       "changed. Omit --dry-run to run the command")


def run(call: Call) -> typing.Any:
    """Returns the result of the dry run. Fails as the real command would."""
    if call.command.name not in commands.DRY_RUN_ON_NODE:
        return call.command.run(call)
    if call.api.find(f"{DRY_RUN}/cluster-name") is None:    # The command would take the node's 404 for a missing object.
        raise Failure(f"the node at {call.url} has no dry runs, which need Warren 1.3.0. Nothing was checked or changed")
    call.api.is_dry_run = True
    result = call.command.run(call)
    effects = result if isinstance(result, Report) else Report("", {})      # A Message would say that the change was made.
    return Report(f"{effects.text}\n\nThe command would succeed. {UNCHANGED}".lstrip(), {"result": "ok", "dry_run": True, **effects.data})
