"""The standby cluster: pairing two sites, their state, switchover and failover."""

import os
import pathlib
import secrets
import sys
import time
import typing

from ..cli.call import POLL_INTERVAL, Call
from ..cli.formatters import Report
from ..cli.outcome import DATA, TEMPORARY, BadUsage, Failure, Refused, TimedOut, Unreachable
from ..cli.progress import Progress
from ..cluster.joining import post_with_retries
from ..commands import OWN, command
from . import standby_guard
from .standby_text import STALE_REASON, age_lines, as_data, copy_progress, duration, is_heard, status_lines

PATH = "/api/standby"
TIMEOUT = 120.0
COPY_TIMEOUT = 86400.0      # seconds for the base copy, unless --timeout is given
CAUGHT_UP_MS = 10000        # follow waits until the RPO is below this
SWITCHOVER_POLL = 0.05
STATUS_DELAY = 1.0          # seconds that a primary may need to learn that its standby is complete
SECRET_MIN = 16
SECRET_FILE_MAX = 4096
LOGIN_NOTE = ("This site now has the users of the former primary. If your login fails, use one of those, or run warrenctl as root on a "
              "node.")

Status = dict[str, typing.Any]


def report(status: Status, *lines: str) -> Report:
    return Report("\n".join(lines), as_data(status))


def say(text: str) -> None:
    print(text, file=sys.stderr, flush=True)


def fetch(call: Call) -> Status:
    return dict(call.api.get(PATH))


def post(call: Call, action: str, **body: typing.Any) -> Status:
    return dict(call.api.post(f"{PATH}/{action}", {**body, "discard": True} if call.option("discard") else body))


def wait(call: Call, what: str, timeout: float, check: typing.Callable[[Status], str | None], interval: float = POLL_INTERVAL) -> Status:
    """Polls the status until `check` returns None. Until then, it returns what the command is waiting for."""
    progress, end = Progress(what, call.quiet), time.monotonic() + timeout
    try:
        while True:
            try:
                status = fetch(call)
                pending = check(status)
                if pending is None:
                    return status
            except (Unreachable, TimedOut) as error:
                pending = error.text
            if time.monotonic() >= end:
                raise Failure(f"timed out after {timeout:g} s while {what}: {pending}. The operation continues; follow it with "
                              "warrenctl standby status, or repeat the command", TEMPORARY)
            progress.show(pending)
            time.sleep(interval)
    finally:
        progress.end()


# --- pairing ---

def read_secret(path: str) -> str:
    """Ignores what editors add: a byte-order mark, UTF-16, and white space at both ends."""
    try:
        with open(path, "rb") as file:
            data = file.read(SECRET_FILE_MAX + 1)
    except OSError as error:
        raise Failure(f"cannot read the secret file {path}: {error.strerror}. Use a copy of the file that was given to "
                      "warrenctl standby enable", DATA) from None
    try:
        secret = data.decode("utf-16" if data[:2] in (b"\xff\xfe", b"\xfe\xff") else "utf-8-sig").strip()
    except UnicodeDecodeError:
        secret = ""
    if len(secret) < SECRET_MIN or len(data) > SECRET_FILE_MAX or "\0" in secret:
        raise Failure(f"the secret file {path} must contain a text of at least {SECRET_MIN} characters and at most {SECRET_FILE_MAX} "
                      "bytes. warrenctl standby enable creates one if the file does not exist", DATA)
    return secret


def create_secret(path: str) -> bool:
    """Returns False if the file exists."""
    try:
        with open(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "w") as file:
            file.write(secrets.token_hex(32) + "\n")
            file.flush()
            os.fsync(file.fileno())
    except FileExistsError:
        return False
    except OSError as error:
        raise Failure(f"cannot create the secret file {path}: {error.strerror}", DATA) from None
    return True


def require_pairing_options(call: Call, status: Status) -> None:
    if not status["peers"] and not (call.option("peer") and call.option("secret-file")):
        raise BadUsage("--peer and --secret-file are required, because this cluster is not paired yet.")


def pair(call: Call, action: str) -> Status:
    body = {"peers": call.option("peer")} if call.option("peer") else {}
    if call.option("secret-file"):
        body["secret"] = read_secret(call.option("secret-file"))
    status = post(call, action, **body)
    if status["probe_problem"]:
        say(f"Warning: {status['probe_problem']}")
    failed = [node for node in status["listeners"] if node["listen_problem"]]
    for node in failed:
        say(f"Warning: the other site cannot connect to node {node['node']}: {node['listen_problem']}. The node keeps trying. Free the "
            "port, or change standby.listen and restart the node")
    if action == "enable" and len(failed) == len(status["listeners"]):
        raise Failure("the cluster is paired, but none of its nodes can listen on standby.listen, so the other site cannot connect")
    return status


def enable(call: Call) -> Report:
    before = fetch(call)
    require_pairing_options(call, before)
    path = call.option("secret-file")
    if before["peers"] and path and not os.path.lexists(path):
        raise Failure(f"the secret file {path} does not exist, and this cluster already has a secret. Omit --secret-file to keep that, or "
                      "write a new secret into the file and give it to both sites", DATA)
    is_new = bool(path) and create_secret(path)
    try:
        status = pair(call, "enable")
    except Refused as refused:
        if is_new and refused.status != 503:    # Nothing has changed.
            pathlib.Path(path).unlink()
        raise
    if before["peers"]:
        return report(status, f"This site is paired with {', '.join(status['peers'])}.")
    return report(status, *([f"Created the secret file {path}."] if is_new else []),
                  "This cluster is now a primary. Copy the secret file to the other site, and run there:",
                  f"  warrenctl standby follow --peer THIS_SITE[:PORT],... --secret-file {os.path.basename(path)}")


def pending_copy(status: Status) -> str | None:
    if status["role"] == "primary":
        return None
    if status["role"] != "standby":
        raise Failure(f"this site's role has changed to {status['role']} meanwhile")
    if status["has_state"] and not status["copying"] and not status["problem"] and status["rpo_ms"] is not None:
        return None if status["rpo_ms"] < CAUGHT_UP_MS else f"this site is {duration(status['rpo_ms'])} behind"
    progress = copy_progress(status) if status["copying"] else "waiting for the primary"
    return str(status["problem"] or status["connection_problem"] or progress)


def follow(call: Call) -> Report:
    status = fetch(call)
    require_pairing_options(call, status)
    if status["role"] in ("fenced", "demoted") and call.option("discard") and not call.option("yes"):
        standby_guard.check_discard(call.api)
    status = pair(call, "follow")
    if not call.option("wait", True):
        return report(status, "This cluster is now a standby. Follow its base copy with warrenctl standby status.")
    status = wait(call, "copying the primary", call.option("timeout") or COPY_TIMEOUT, pending_copy)
    if status["role"] == "primary":     # The other site was waiting for a standby to complete its switchover.
        return report(status, "This cluster has copied the other site, and has since become the primary.", LOGIN_NOTE)
    return report(status, "This cluster is now a standby, and follows the primary.", *age_lines(status))


def disable(call: Call) -> Report:
    status = post(call, "disable")
    fencing = "It keeps listening for the old primary, to fence it. If that site is permanently lost, repeat the command with --discard."
    return report(status, "This cluster is no longer paired with another site.", *([fencing] if status.get("fences_old_primary") else []))


# --- changing roles ---

def pending_switchover(status: Status) -> str | None:
    if status["role"] == "standby":
        return None
    if status["role"] == "fenced":
        raise Failure("the other site was promoted by a failover before it had received everything, so this site is fenced. Save its "
                      "messages with warrenctl standby export, then run warrenctl standby follow --discard")
    if status["role"] == "primary" or is_heard(status):
        return str(status["problem"] or "the standby is applying the last changes")
    return "the standby is not responding; if it is lost, warrenctl standby failover --discard makes this site serve again"


def switchover(call: Call) -> Report:
    status = fetch(call)
    if status["role"] == "standby":
        return report(status, "This site is already the standby. To make it the primary, run the command on the other site.")
    post_with_retries(call, f"{PATH}/switchover", {}, {409: STATUS_DELAY})     # The node checks that the standby can take over.
    began = time.monotonic()
    status = wait(call, "switching over", call.timeout, pending_switchover, SWITCHOVER_POLL)
    return report(status, f"Switched over in {time.monotonic() - began:.1f} s. The other site is now the primary, and this site is its "
                          "standby.")


def failover_warning(status: Status) -> list[str]:
    if status["role"] != "standby" or not status["has_state"]:
        return [f"This site is {status['role']}. If it serves again, whatever the other site has accepted since it took over is lost."]
    if is_heard(status) and status["peer_role"] == "primary":
        primary = "The primary is STILL RUNNING. A failover fences it."
        if not status["problem"]:   # With a problem, the primary refuses a switchover.
            primary += " To lose nothing, run warrenctl standby switchover on the primary instead."
    else:
        primary = "If the primary is only cut off, it goes on serving its clients until it hears of this failover. Stop it if you can."
    return [*age_lines(status), "Messages that the primary has confirmed after that state are missing here, and later acks are undone.",
            *([f"Problem: {status['problem']}"] if status["problem"] else []), primary]


def ask(question: str) -> bool:
    if not sys.stdin.isatty():
        raise Failure("nothing was done. Add --yes to confirm the failover")
    print(f"{question} Type yes to continue: ", end="", file=sys.stderr, flush=True)
    return sys.stdin.readline().strip().lower() == "yes"


def fetch_current(call: Call) -> Status:
    """Waits until the status is up to date. The operator must not be asked to confirm a failover from an older one."""
    status, end = fetch(call), time.monotonic() + call.timeout
    if status.get("stale") and not call.quiet:
        say(f"Waiting, because {STALE_REASON}.")
    while status.get("stale"):
        if time.monotonic() >= end:
            raise Failure(f"nothing was done, because {STALE_REASON}", TEMPORARY)
        time.sleep(POLL_INTERVAL)
        status = fetch(call)
    return status


def failover(call: Call) -> Report:
    before = fetch_current(call)
    if before["role"] == "primary" and before["serving"]:
        return report(before, "This site is already the primary.")
    follows = before["role"] == "standby" and before["has_state"]
    has_own_data = before["role"] in ("demoted", "fenced", "standby") and before["timeline"]
    is_possible = follows or has_own_data and call.option("discard")
    if is_possible:     # Otherwise the node says what is missing.
        if not (call.quiet and call.option("yes")):
            say("\n".join(failover_warning(before)))
        if not call.option("yes") and not ask("Make this site the primary?"):
            raise Failure("nothing was done")
    elif before["role"] == "standby" and not has_own_data:
        raise Failure("this standby has no complete base copy yet, so it cannot be promoted; see warrenctl standby status")
    status = post(call, "failover")
    return report({**status, "failover_rpo_ms": before["rpo_ms"]}, f"This site is now the primary, on timeline {status['timeline']}.",
                  *([LOGIN_NOTE] if follows else []))


def confirm(call: Call) -> Report:
    return report(post(call, "confirm"), "This site is confirmed as the primary, and serves clients.")


def show_status(call: Call) -> Report:
    status = fetch(call)
    return report(status, *status_lines(status))


# --- the command ---

def export_messages(call: Call) -> Report:
    """Loads the code for backups and messages only now, because it would delay the start of every subcommand."""
    from . import standby_export
    return standby_export.run(call)


def import_messages(call: Call) -> Report:
    """See export_messages()."""
    from . import standby_import
    return standby_import.run(call)


class Subcommand(typing.NamedTuple):
    run: typing.Callable[[Call], Report]
    about: str
    switches: tuple[str, ...] = ()
    words: int = 0      # after its own name


SWITCHES = {"peer": str, "secret-file": str, "discard": bool, "wait": bool, "yes": bool,
            "primary": str, "primary-username": str, "primary-password": str, "skip-lost-groups": bool, "skip-damaged": bool,
            "all": bool}
SUBCOMMANDS = {
    "enable": Subcommand(enable, "make this cluster a primary. On a paired site, change the peers or the secret", ("peer", "secret-file")),
    "follow": Subcommand(follow, "make this empty or fenced cluster the standby, and wait for its base copy",
                         ("peer", "secret-file", "discard", "wait", "yes")),
    "status": Subcommand(show_status, "show this site's role and the age of the standby's state"),
    "switchover": Subcommand(switchover, "on the primary: exchange the roles without losing anything. It can be repeated"),
    "failover": Subcommand(failover, "on the standby: take over with the state that it has", ("yes", "discard")),
    "confirm": Subcommand(confirm, "on a restarted primary that cannot reach its standby: declare that the standby was not promoted"),
    "disable": Subcommand(disable, "on the primary: end the pairing", ("discard",)),
    "export": Subcommand(export_messages, "on a fenced site: write the messages that only it has into <file>",
                         ("primary", "primary-username", "primary-password", "skip-lost-groups", "skip-damaged", "all"), 1),
    "import": Subcommand(import_messages, "on the primary: publish the messages in <file>", (), 1),
}


def check_usage(call: Call) -> None:
    name = call.words[0]
    if name not in SUBCOMMANDS:
        raise BadUsage(f"unknown subcommand '{name}'; use one of {', '.join(SUBCOMMANDS)}")
    if len(call.words) - 1 != SUBCOMMANDS[name].words:
        raise BadUsage("too many arguments." if len(call.words) - 1 > SUBCOMMANDS[name].words else "not enough arguments.")
    for switch in SWITCHES:
        if call.option(switch) is not None and switch not in SUBCOMMANDS[name].switches:
            raise BadUsage(f"--{'no-wait' if switch == 'wait' else switch} does not apply to standby {name}.")


@command("standby", f"<{' | '.join(SUBCOMMANDS)}> [<file>] [--peer <host[:port],...>] [--secret-file <file>] [--discard] "
                    "[--no-wait] [--yes] [--primary <url>] [--primary-username <name>] [--primary-password <password>] "
                    "[--all] [--skip-lost-groups] [--skip-damaged]",
         "Pairs this cluster with a standby cluster, shows their state, and switches between them", "Cluster", OWN, words=(1, None),
         switches=SWITCHES, check=check_usage, default_timeout=TIMEOUT,
         details=[*((name, subcommand.about) for name, subcommand in SUBCOMMANDS.items()),
                  ("--peer", "the standby.listen addresses of the other site's nodes; the default port is 25673"),
                  ("--secret-file", "the secret that both sites share. enable creates the file if it is missing"),
                  ("--discard", "accept that data is given up: this site's with follow, and the other site's with failover or disable"),
                  ("--no-wait", "follow returns before the base copy is complete"),
                  ("--yes", "failover does not ask for confirmation, and follow discards a site although its export was incomplete"),
                  ("--primary", "for export: the management URL of a node of the site that has taken over"),
                  ("--primary-username, --primary-password", "the login there, if it is not the same as on this site"),
                  ("--all", "export also writes the messages that the primary should have; use it if this site went back to a snapshot"),
                  ("--skip-damaged", "for export: leave out the messages that cannot be read, and say how many they are"),
                  ("--skip-lost-groups", "export leaves out the Raft groups that have no leader, and lists their queues")],
         examples=[("standby enable --peer b1,b2,b3 --secret-file standby.secret", "on the primary"),
                   ("standby follow --peer a1,a2,a3 --secret-file standby.secret", "on the new, empty cluster"),
                   ("standby failover", "on the standby, after the loss of the primary. Its users become those of the primary"),
                   ("standby export lost.jsonl --primary http://b1:15672", "on the former primary, before it becomes the standby")])
def standby(call: Call) -> Report:
    return SUBCOMMANDS[call.words[0]].run(call)
