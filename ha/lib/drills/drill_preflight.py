"""Checks of a drill's options and plan that need no cluster. They run first, so that a mistake costs no outage."""

import argparse
import json
import math
import os
import subprocess
import typing

from cluster_node import Problem
from drill_plan import Step, is_of

SIZE_MAX = 128 << 20    # bytes of a message body


def _is_number(value: typing.Any) -> bool:
    return is_of(value, (int, float)) and math.isfinite(value)


def check_promises(promises: dict[str, typing.Any], measured: typing.Collection[str]) -> None:
    """Each promise needs a figure that this kind of drill measures, and a number as its limit."""
    for name, limit in promises.items():
        if name not in measured:
            raise Problem(f"unknown metric '{name}' in a promise; expected one of {', '.join(measured)}")
        if not _is_number(limit) or limit < 0:
            raise Problem(f"the limit of the promise '{name}' must be a number, 0 or more, not {json.dumps(limit)}")


def _check_shell_syntax(command: str, where: str) -> None:
    if "\0" in command:
        raise Problem(f"{where}: a command contains a NUL byte")
    done = subprocess.run(["/bin/sh", "-n", "-c", command], stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    if done.returncode:
        raise Problem(f"{where}: the shell cannot parse a command: {done.stderr.strip()}")


def check_step(step: Step, where: str) -> None:
    """A command that would be ignored is a mistake too: the drill would pass without it."""
    if step.hold is not None and (not _is_number(step.hold) or step.hold < 0):
        raise Problem(f"{where}: hold must be a number of seconds, 0 or more")
    for command in filter(None, (step.command, step.heal, step.check)):
        if step.fault != "command":
            raise Problem(f"{where}: the fault '{step.fault}' runs no commands; remove them or use the fault 'command'")
        _check_shell_syntax(command, where)


def _check_output(path: str) -> None:
    folder = os.path.dirname(path) or "."
    writable = os.access(path, os.W_OK) if os.path.exists(path) else os.path.isdir(folder) and os.access(folder, os.W_OK)
    if os.path.isdir(path) or not writable:
        raise Problem(f"the report cannot be written to {path}; specify a file in an existing, writable directory")


def check(options: argparse.Namespace, measured: typing.Collection[str]) -> None:
    """Raises Problem for the first mistake. `measured` are the figures of this kind of drill."""
    check_promises(options.promises, measured)
    if not _is_number(options.rate) or not 0 <= options.size <= SIZE_MAX:
        raise Problem(f"rate must be a number, and size must be from 0 to {SIZE_MAX} bytes")
    if not all(isinstance(address, str) for address in options.address or []):
        raise Problem("address must be a list of strings such as \"host:5672\"")
    if options.plan and (options.fault_command or options.heal_command or options.check_command):
        raise Problem("--plan cannot be combined with --fault-command, --heal-command or --check-command; put the commands in the plan")
    if options.plan and (options.sites == 2 or options.fault == "random"):
        raise Problem("--sites 2 and --fault random cannot be combined with --plan")
    for number, step in enumerate(options.steps, 1):
        check_step(step, f"{options.plan}: step {number}" if options.plan else "the fault")
    for path in (options.html, None if options.json == "-" else options.json):
        if path:
            _check_output(path)
