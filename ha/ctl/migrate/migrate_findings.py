"""The conflicts, risks and notes that the steps of a migration report."""

import typing

from ..cli.outcome import Failure

NAMES_SHOWN = 10            # in one line of text; JSON has all of them
CONFLICT, RISK, NOTE = "conflict", "risk", "note"   # A conflict stops the migration, and so does a risk that is not accepted.
# the values of --accept
RISK_KINDS = ("limits", "redelivery", "unsupported", "capacity", "access", "clients", "leftovers", "offsets", "schedule", "shortfall",
              "links", "unreadable", "version", "statistics", "unverified")


class Finding(typing.NamedTuple):
    severity: str
    text: str
    names: list[str] = []
    kind: str | None = None     # one of RISK_KINDS

    def line(self) -> str:
        more = f" and {len(self.names) - NAMES_SHOWN} more" if len(self.names) > NAMES_SHOWN else ""
        label = f"{RISK} ({self.kind})" if self.severity == RISK else self.severity
        return f"{label}: {self.text}" + (f": {', '.join(map(format, self.names[:NAMES_SHOWN]))}{more}" if self.names else "")


def about(severity: str, text: str, names: typing.Iterable[str]) -> list[Finding]:
    """Returns one finding, or none if there are no names."""
    listed = sorted(set(names))
    return [Finding(severity, text, listed)] if listed else []


def risk(kind: str, text: str, names: typing.Iterable[str]) -> list[Finding]:
    """Like about(), for a risk that --accept `kind` accepts."""
    return [finding._replace(kind=kind) for finding in about(RISK, text, names)]


def refuse(findings: list[Finding], outcome: str) -> None:
    """Raises a Failure with the findings, if there are any. `outcome` says what has happened so far."""
    if findings:
        options = " ".join(sorted({f"--accept {finding.kind}" for finding in findings}))
        hint = f" To accept the risks, add {options}." if all(finding.severity == RISK for finding in findings) else ""
        raise Failure("\n".join([*(finding.line() for finding in findings), outcome + hint]),
                      data={"result": "error", "findings": [finding._asdict() for finding in findings]})
