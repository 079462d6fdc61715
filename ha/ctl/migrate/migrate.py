"""The command `migrate`: its subcommands, its options and its login to RabbitMQ."""

import getpass
import os
import sys
import urllib.parse

from ..cli.call import Call
from ..cli.formatters import Report
from ..cli.outcome import DATA, BadUsage, Failure
from ..cli.redact import without_password
from ..client.api import login_of
from ..commands import OWN, command
from ..cutover import command as cutover_command
from ..cutover import round_trip
from ..cutover.journal import Journal
from .migrate_brokers import OWN_NAME, Broker, Rabbit, source_api
from .migrate_findings import RISK_KINDS
from .migrate_state import FINISH_BRIDGE, Store, has_bridge

TIMEOUT = 600.0
PASSWORD_VARIABLE = "WARREN_SOURCE_PASSWORD"
NO_MIGRATION = "No migration is in progress."
SWITCHES = {"vhost": list, "source-username": str, "source-password-file": str, "source-ca-file": str, "source-insecure": bool,
            "amqp-url": list, "stream-port": int, "accept": list}


# --- reaching RabbitMQ ---

def read_password(call: Call, username: str) -> str:
    """There is no option for the password itself, because other users can read a process's arguments."""
    path = call.option("source-password-file")
    if path:
        try:
            with open(path, encoding="utf-8-sig") as file:
                return file.readline().rstrip("\r\n")
        except (OSError, ValueError) as error:
            raise Failure(f"cannot read {path}: {getattr(error, 'strerror', 'it is not UTF-8')}", DATA) from None
    if PASSWORD_VARIABLE in os.environ:
        return os.environ[PASSWORD_VARIABLE]
    if not sys.stdin.isatty():
        raise Failure(f"RabbitMQ's password is missing; set {PASSWORD_VARIABLE}, or pass --source-password-file", DATA)
    return getpass.getpass(f"RabbitMQ password of {username}: ")


def open_rabbit(call: Call) -> Rabbit:
    """Logs in with the URL and the administrator on the command line."""
    login = login_of(call.words[1])
    username = call.option("source-username") or login.get("username") or "guest"
    api = source_api(call, call.words[1], username, login["password"] if "password" in login else read_password(call, username))
    rabbit = Rabbit(api, sorted(set(call.option("vhost", []))) or None, call.option("amqp-url", []), call.option("stream-port"))
    rabbit.find_ports()
    return rabbit


# --- the subcommands ---

def cutover(call: Call, journal: Journal | None) -> Report:
    return cutover_command.cutover(call, journal, open_rabbit(call) if len(call.words) > 1 else None)


def status(call: Call, journal: Journal | None) -> Report:
    return cutover_command.status(call, journal) if journal else Report(NO_MIGRATION, {"result": "ok", "findings": [], "direction": None})


def finish(call: Call, journal: Journal | None) -> Report:
    if journal:
        return cutover_command.finish(call, journal)
    if not Store(call).is_foreign():
        Store(call).destroy()   # An interrupted command can have left the vhost.
    advice = round_trip.discard_unused_exchanges(Broker("Warren", call.api, None))
    return Report("\n".join([NO_MIGRATION, *advice]), {"result": "ok", "findings": [], "is_complete": True, "advice": advice})


SUBCOMMANDS = {"cutover": (cutover, "move whole vhosts in one short pause, and switch their clients"),
               "status": (status, "show the step of a cut-over, and whether its source can be stopped"),
               "finish": (finish, "move the rest, check that nothing is left, and remove what the cut-over has created")}


def check_usage(call: Call) -> None:
    if call.words[0] not in SUBCOMMANDS:
        raise BadUsage(f"unknown subcommand; use one of {', '.join(SUBCOMMANDS)}")
    cutover_command.check_usage(call)
    if call.words[0] in ("status", "finish") and call.option("vhost"):
        raise BadUsage(f"migrate {call.words[0]} applies to all vhosts of the migration; leave out --vhost")
    if set(call.option("accept", [])) - set(RISK_KINDS):
        raise BadUsage(f"--accept takes one of {', '.join(RISK_KINDS)}; repeat the option for several")
    for address in call.option("amqp-url", []):
        url = urllib.parse.urlsplit(address)
        if url.scheme not in ("amqp", "amqps") or not url.hostname or "@" in address or url.path.strip("/"):
            raise BadUsage(f"--amqp-url {without_password(address)} must have the form amqp://HOST:PORT, without a login or a vhost")


@command("migrate", f"<{' | '.join(SUBCOMMANDS)}> [<url>] [--vhost <vhost> ...] [--source-username <name>] [--source-password-file <file>] "
                    "[--source-ca-file <file>] [--source-insecure] [--amqp-url <url> ...] "
                    f"[--stream-port <port>] [--accept <risk> ...] {cutover_command.USAGE}",
         "Moves definitions and messages from a running RabbitMQ to this cluster", "Cluster", OWN, words=(1, 2),
         switches={**SWITCHES, **cutover_command.SWITCHES}, check=check_usage, default_timeout=TIMEOUT,
         explains=lambda call: call.words[:1] == ["cutover"],
         details=[*((name, text) for name, (_, text) in SUBCOMMANDS.items()),
                  ("<url>", "RabbitMQ's management URL. It is needed only until the migration has started"),
                  ("--vhost", "a vhost to migrate; repeat the option for several (default: all)"),
                  ("--source-username", "an administrator of RabbitMQ (default: guest)"),
                  ("--source-password-file", f"a file with that user's password (default: {PASSWORD_VARIABLE}, or a prompt)"),
                  ("--source-ca-file, --source-insecure", "verify RabbitMQ's certificate with this CA file, or skip verification"),
                  ("--amqp-url", "where this machine and Warren's nodes reach RabbitMQ's AMQP port, with any TLS parameters of a shovel's "
                                 "URI; repeat the option for several nodes (default: the host of <url>)"),
                  ("--stream-port", "RabbitMQ's stream port, if it is mapped to another number"),
                  ("--accept", f"continue despite one kind of risk: {', '.join(RISK_KINDS)}; repeat the option for several"),
                  *cutover_command.DETAILS],
         examples=[("migrate cutover http://rabbit:15672 --source-username admin --dry-run", "estimate the pause of a cut-over"),
                   ("migrate cutover http://rabbit:15672 --vhost shop --switch-command ./switch", "move one vhost"),
                   ("migrate finish", "after the scheduled messages have moved")])
def migrate(call: Call) -> Report:
    journal = Journal.find(call)
    if has_bridge(call):    # Deleting its vhost would let its messages expire.
        raise Failure(f"{FINISH_BRIDGE}. If the nodes are upgraded already, export the messages that it has left in the queues "
                      f"'{OWN_NAME}.*' and in auto-delete queues without a consumer. Then delete its queues and the vhost '{OWN_NAME}', "
                      "which also deletes those auto-delete queues; see docs/operate/upgrade.md")
    return SUBCOMMANDS[call.words[0]][0](call, journal)
