"""What a drill does, one step after the other: from the command line, or from a plan in a file.

    {
     "title": "December",
     "queues": 4, "rate": 500, "size": 1024,
     "promises": {"longest_pause_ms": 10000, "confirm_p99_ms": 100},
     "steps": [
      {"fault": "none", "hold": 30, "title": "nothing broken"},
      {"fault": "command", "target": "leader", "rounds": 3, "hold": 5,
       "command": "ssh {host} systemctl kill -s KILL warren", "heal": "ssh {host} systemctl start warren"}
     ]
    }

A step has `fault` (any of ha/drill --help, or "command", "haproxy") and may have the others, and
`check`, which is --check-command. What the command line says counts more
than the file; where the cluster is, and who logs in, may stand in the file under the names of the switches, but for the password.
"""

from __future__ import annotations

import dataclasses
import json
import typing

from cluster_node import Problem

OUTSIDE = ("command", "haproxy")     # faults that need no process of this machine
KEYS = {"title": str, "queues": int, "rate": (int, float), "size": int, "promises": dict, "steps": list, "address": list, "url": str,
        "username": str, "vhost": str, "tls": bool, "ca_file": str, "insecure": bool, "haproxy": str, "dir": str}


@dataclasses.dataclass(frozen=True)
class Step:
    """One fault, so many times."""
    fault: str = ""
    title: str = ""
    rounds: int = 1
    hold: float | None = None
    target: str = "leader"
    command: str = ""
    heal: str = ""
    check: str = ""     # exits with 0 while the fault is in effect

    def hold_or(self, otherwise: float) -> float:
        """Seconds that the damage lasts."""
        return otherwise if self.hold is None else self.hold

    def name(self) -> str:
        """What a report calls it."""
        return self.title or self.fault


def is_of(value: typing.Any, kind: typing.Any) -> bool:
    """JSON's true is no number."""
    return isinstance(value, kind) and (not isinstance(value, bool) or kind is bool)


def check_keys(found: dict[str, typing.Any], known: dict[str, typing.Any], where: str) -> None:
    """A misspelled key would be a promise that nobody checks."""
    for key, value in found.items():
        if key not in known:
            raise Problem(f"{where}: unknown key '{key}'; expected one of {', '.join(known)}")
        if not is_of(value, known[key]):
            raise Problem(f"{where}: the value of '{key}' has the wrong type: {json.dumps(value)}")


def read_step(found: typing.Any, faults: typing.Collection[str], where: str) -> Step:
    """Raises Problem for what is wrong with it."""
    kinds = {"fault": str, "title": str, "rounds": int, "hold": (int, float), "target": str, "command": str, "heal": str,
             "check": str}
    if not isinstance(found, dict):
        raise Problem(f"{where}: expected an object with the key \"fault\"")
    check_keys(found, kinds, where)
    step = Step(**found)
    if step.fault not in faults:
        raise Problem(f"{where}: unknown fault '{step.fault}'; expected one of {', '.join(faults)}")
    if step.fault == "command" and not step.command:
        raise Problem(f"{where}: the fault 'command' requires the key \"command\"")
    if step.rounds < 1 or (step.hold or 0) < 0:
        raise Problem(f"{where}: rounds must be at least 1, and hold must not be negative")
    return step


def read_plan(path: str, faults: typing.Collection[str]) -> tuple[dict[str, typing.Any], list[Step]]:
    """(everything but the steps, the steps)."""
    try:
        with open(path, encoding="utf-8-sig") as file:
            plan = json.load(file)
    except (OSError, ValueError) as error:
        raise Problem(f"cannot read the plan {path}: {error}") from None
    if not isinstance(plan, dict) or not plan.get("steps"):
        raise Problem(f"{path}: expected an object with a non-empty list \"steps\"")
    check_keys(plan, KEYS, path)
    steps = [read_step(step, faults, f"{path}: step {number}") for number, step in enumerate(plan.pop("steps"), 1)]
    return plan, steps
