"""The command `migrate`: its options, its logins and its output."""

import getpass
import os
import sys
import time
import typing
import urllib.parse

from ..cli.call import Call
from ..cli.formatters import Report
from ..cli.outcome import DATA, BadUsage, Failure
from ..client import compatibility
from ..cli.redact import without_password
from ..client.api import Api, login_of
from ..commands import OWN, command
from ..cutover import command as cutover_command
from ..cutover.journal import Journal
from ..topology import definitions
from . import migrate_access, migrate_changes, migrate_check, migrate_clients, migrate_link, migrate_outages
from .migrate_brokers import Broker, Item, Rabbit, is_stream, length_of, named
from .migrate_findings import CONFLICT, NOTE, RISK, RISK_KINDS, Finding, about
from .migrate_finish import Ending
from .migrate_merge import Following
from .migrate_state import ACCEPTED, MAIN, TO_RABBITMQ, TO_WARREN, Store
from .migrate_status import Status
from .migrate_steps import Migration, make_plan, source_api

TIMEOUT = 600.0
FOLLOW_INTERVAL_S = 2.0
VHOST_DELETION_S = 300.0    # for RabbitMQ to delete a vhost's queues, after it has deleted the permissions
PASSWORD_VARIABLE = "WARREN_SOURCE_PASSWORD"
LIMITS_PAGE = "docs/reference/bridge.md#limits"
NO_MIGRATION = "No migration is in progress."
SWITCHES = {"vhost": list, "source-username": str, "source-password-file": str, "source-ca-file": str, "source-insecure": bool,
            "amqp-url": list, "management-url": str, "stream-port": int, "follow": bool, "accept": list, "drain": bool}


def report(lines: typing.Iterable[str], findings: list[Finding], **data: typing.Any) -> Report:
    return Report("\n".join([*(finding.line() for finding in findings), *lines]),
                  {"result": "ok", "findings": [finding._asdict() for finding in findings], **data})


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


def open_rabbit(call: Call, state: Item | None) -> Rabbit:
    """Logs in with the URL on the command line, or else as the migration's own user. Further vhosts join those of `state`."""
    chosen, vhosts = call.option("vhost"), state["vhosts"] if state else []
    if chosen:
        vhosts = None if vhosts is None else sorted({*vhosts, *chosen})
    elif not state:
        vhosts = None
    if len(call.words) > 1:
        login = login_of(call.words[1])
        username = call.option("source-username") or login.get("username") or "guest"
        api: Api = source_api(call, call.words[1], username, login["password"] if "password" in login else read_password(call, username))
    elif state:
        api = Migration(call, state).rabbit.api
    else:
        raise Failure(f"{NO_MIGRATION} Give RabbitMQ's management URL, such as http://HOST:15672", DATA)
    known = state if state and state["url"] == api.url else {}
    rabbit = Rabbit(api, vhosts, call.option("amqp-url") or known.get("addresses", []),
                    call.option("stream-port") or known.get("stream_port"), call.option("management-url") or known.get("management_url"))
    if state and state["cluster_id"] != rabbit.cluster_id():
        raise Failure(f"a migration with another RabbitMQ, at {state['url']}, is in progress; finish it or roll it back first")
    rabbit.find_ports()
    return rabbit


def read_state(call: Call) -> Item | None:
    call.api.get("/api/users")  # Only an administrator can see whether there is a migration.
    state: Item | None = Store(call).read(MAIN)
    return state


def returned_streams(migration: Migration, plan: migrate_check.Plan) -> list[Finding]:
    """Refuses to reverse a rollback that returns messages of streams."""
    return about(CONFLICT, "the rollback returns messages of these streams, so Warren would get them twice; complete the rollback, and "
                           "delete the streams in Warren before you start again",
                 (named(copy.key) for copy in (() if migration.is_forward else migration.streams(plan))
                  if copy.key in plan.target_queues and copy.has_returns()))


def outage_risks(plan: migrate_check.Plan, rabbit: Rabbit, state: Item | None) -> list[Finding]:
    """They are only notes for the vhosts that are being migrated already. A refusal would leave their links running, and would only keep
    their definitions from being copied. The same goes for a queue that only the target has, because nothing of it is moved."""
    def expiry_risks(is_note: bool) -> list[Finding]:
        return migrate_outages.expiry_risks(*({key: queue for key, queue in queues.items()
                                               if (covers(key[0]) or key not in plan.queues) == is_note}
                                              for queues in (plan.queues, plan.target_queues)))

    def covers(vhost: str) -> bool:
        return state is not None and (state["vhosts"] is None or vhost in state["vhosts"])

    return [*expiry_risks(False), *(finding._replace(severity=NOTE) for finding in expiry_risks(True)),
            *([] if state else migrate_outages.node_risks(rabbit))]


def access_risks(plan: migrate_check.Plan, rabbit: Rabbit, store: Store) -> list[Finding]:
    """They are only notes for the vhosts that have a link already, because a refusal would not remove its proxies."""
    linked = {link["vhost"] for link in store.listing(migrate_link.LINK).values()}
    new, old = (migrate_access.access_risks(rabbit, vhosts, plan.queues, plan.target_queues) if vhosts else []
                for vhosts in (set(plan.vhosts) - linked, set(plan.vhosts) & linked))
    return [*new, *(finding._replace(severity=NOTE) for finding in old)]


def later_risks(call: Call, plan: migrate_check.Plan, rabbit: Rabbit, warren: Broker, state: Item | None) -> list[Finding]:
    """Returns the risks that version 1.0 did not know. They are only notes if that is the cluster's compatibility_version."""
    found = [*outage_risks(plan, rabbit, state), *access_risks(plan, rabbit, Store(call)), *migrate_access.taken_names(warren, state)]
    return [finding._replace(severity=NOTE) for finding in found] if found and compatibility.follows_1_0(call.api) else found


def prepare(call: Call, direction: str) -> tuple[Migration, migrate_check.Plan]:
    """Checks everything, and only then records the migration or its new direction."""
    state = read_state(call)
    rabbit = open_rabbit(call, state)
    if direction == TO_RABBITMQ and rabbit.vhosts is None:  # Warren can have vhosts that never were on RabbitMQ.
        rabbit.vhosts = rabbit.vhost_names()
    warren = Broker("Warren", call.api, rabbit.vhosts)
    migrate_check.check_pair(rabbit, warren, call.option("vhost", []))
    if not state:
        migrate_check.check_names(rabbit, Store(call))
    plan = make_plan(call, rabbit, warren, direction == TO_WARREN)
    if direction == TO_WARREN and not state:
        plan.findings += migrate_check.disk_risks(migrate_check.disk_bytes(plan, rabbit)[0], warren)
    if direction == TO_WARREN and state:
        plan.findings += returned_streams(Migration(call, state), plan)
    if direction == TO_WARREN or not state:
        plan.findings += later_risks(call, plan, rabbit, warren, state)
    plan.findings += migrate_check.connection_risks(plan, rabbit, Store(call), direction == TO_WARREN)
    notes = migrate_changes.change_logins(call, plan.merge) if state else []
    outcome = "\n".join([*(note.line() for note in notes), "Nothing else was changed." if notes else "Nothing was changed."])
    plan.refuse_unless_safe(Store(call).fingerprints(ACCEPTED), call.option("accept", []), outcome)
    migration = Migration.begin(call, rabbit, {**(state or {}), "direction": direction})
    migration.add_notes(notes)
    return migration, plan


def definition_notes(migration: Migration, plan: migrate_check.Plan) -> list[Finding]:
    """Returns what the command has changed, and what stays different. Accepted conflicts are among the migration's notes."""
    is_accepted = migrate_changes.CONFLICTS in migration.accepted_kinds
    return [*migration.notes, *([] if is_accepted else migrate_changes.conflicts(plan.merge)),
            *migrate_changes.remarks(plan.merge, migration.is_forward)]


# --- the subcommands ---

def check(call: Call) -> Report:
    state = read_state(call)
    rabbit = open_rabbit(call, None if len(call.words) > 1 else state)
    warren = Broker("Warren", call.api, rabbit.vhosts)
    migrate_check.check_pair(rabbit, warren, call.option("vhost", []))
    if not state:
        migrate_check.check_names(rabbit, Store(call))
    plan = make_plan(call, rabbit, warren, True)
    needed, unknown = migrate_check.disk_bytes(plan, rabbit)
    if state:
        plan.findings += returned_streams(Migration(call, state), plan)
    findings = [*plan.findings, *migrate_check.disk_risks(needed, warren), *migrate_check.connection_risks(plan, rabbit, Store(call), True),
                *later_risks(call, plan, rabbit, warren, state), *migrate_outages.pause_notes(plan.queues),
                *(finding._replace(severity=NOTE) for finding in migrate_changes.conflicts(plan.merge)),
                *migrate_changes.remarks(plan.merge, True), *migrate_check.differences(plan, rabbit, warren), *unknown,
                *(migrate_link.listing_notes(migrate_link.statuses(Store(call))) or migrate_check.address_notes(rabbit, warren))]
    messages, is_ready = sum(map(length_of, plan.moved.values())), all(finding.severity == NOTE for finding in findings)
    result = report([f"RabbitMQ has {len(plan.moved)} queues and streams with {messages} messages.",
                     f"Each replica of them needs about {needed / 1e6:.1f} MB of disk space in Warren.",
                     "The migration can start." if is_ready else "Resolve the conflicts and risks before you start the migration."],
                    findings, result="ok" if is_ready else "error", queues=len(plan.moved), messages=messages, disk_bytes=needed)
    if not is_ready:
        raise Failure(result.text, DATA, bare=True, data=result.data)
    return result


def start(call: Call) -> Report:
    migration, plan = prepare(call, TO_WARREN)
    migration.apply(plan)
    link_notes = migration.await_links(plan)
    link_notes += migrate_link.await_subscribers(migration.rabbit, migration.warren, migration.store, plan.queues, call.timeout)
    migration.progress.end()
    streams = migrate_check.keys_where(plan.moved, is_stream)
    findings = [*plan.findings, *definition_notes(migration, plan), *migrate_check.order_notes(plan), *link_notes,
                *migrate_clients.must_move_together(migration.rabbit, migration.warren, plan.queues, plan.target_queues),
                *about(NOTE, "these streams are up to date now; start --follow keeps them so", [] if call.option("follow") else streams),
                *([] if call.option("follow") else migrate_check.exchange_binding_notes(plan))]
    result = report([f"Copied {definitions.total_of(plan.missing)} definitions. {len(plan.moved)} queues and streams are being migrated.",
                     "Messages now go to the broker where they are read. Move the applications, and then run migrate finish.",
                     f"The bridge can lose messages in the cases that {LIMITS_PAGE} lists."],
                    findings, queues=len(plan.moved))
    if not call.option("follow"):
        return result
    print(result.text, file=sys.stderr, flush=True)
    migration.accepted_kinds = []   # The operator has not seen the risks and conflicts that arise later.
    follow(migration, findings)
    return report(["Another command has finished or reversed the migration."], [])


def follow(migration: Migration, shown: list[Finding]) -> None:
    """Keeps the definitions and streams up to date, also through outages of either broker. It prints only findings that are new."""
    said = None
    bare_since: dict[str, float] = {}
    while True:
        time.sleep(FOLLOW_INTERVAL_S)
        migration.notes = []
        try:
            if not migration.is_current():
                return
            long_bare = [vhost for vhost, since in bare_since.items() if time.monotonic() - since > VHOST_DELETION_S]
            plan = migration.plan(Following(*migrate_link.serving(migration.store), long_bare))
            bare_since = {vhost: bare_since.get(vhost, time.monotonic()) for vhost in plan.merge.bare_vhosts}
            plan.findings += migrate_check.connection_risks(plan, migration.rabbit, migration.store, True)
            migration.apply(plan)
            findings, said = [*definition_notes(migration, plan), *outage_risks(plan, migration.rabbit, migration.state),
                              *access_risks(plan, migration.rabbit, migration.store)], None
            shown, new = findings, [finding for finding in findings if finding not in shown]
        except Failure as failure:
            if failure.text != said:
                print(f"Trying again: {failure.text}", file=sys.stderr, flush=True)
            said, new = failure.text, migration.notes
        for finding in new:
            print(finding.line(), file=sys.stderr, flush=True)


def status(call: Call) -> Report:
    state = read_state(call)
    if not state or state["is_complete"]:
        return report(["All messages have moved; run warrenctl migrate finish again." if state else NO_MIGRATION], [], direction=None)
    found = Status(Migration(call, state))
    return report(found.lines(), found.findings, **found.data)


def complete(migration: Migration) -> Report:
    ending, lines, findings = Ending(migration), [], []
    if not migration.state["is_complete"]:
        try:
            plan = ending.drain()
        except Failure as failure:
            failure.text = "\n".join([*(note.line() for note in migration.notes), failure.text])
            raise
        migration.progress.end()
        left = ending.left_behind(plan)
        findings = [*definition_notes(migration, plan), *(one for one in plan.findings if one.severity == RISK or not migration.is_forward),
                    *left, *ending.late_notes()]
        if ending.hands_over:
            return cutover_command.take_over(migration.call, migration.rabbit, migration.state["login"], [*findings, *ending.remove()])
        rest = f"but messages can remain in {migration.source.title}; see the notes" if left else "and no message is left to move"
        lines = [f"{migration.target.title} has all {len(plan.moved)} queues and streams, {rest}."]
    findings += ending.remove()
    return report([*lines, "Removed the migration's links, vhost and user."], findings, is_complete=True)


def finish(call: Call) -> Report:
    state = read_state(call)
    if not state:
        if not Store(call).is_foreign():
            Store(call).destroy()   # An interrupted start can have left the vhost.
        return report([NO_MIGRATION], [], is_complete=True)
    if call.option("drain") and (state["direction"] != TO_WARREN or state["is_complete"]):
        raise Failure("--drain applies only to messages that are still on their way to Warren; repeat the command without it")
    return complete(Migration(call, state))


def rollback(call: Call) -> Report:
    state = read_state(call)
    if not state and len(call.words) == 1:
        return report([f"{NO_MIGRATION} To reverse a finished one, give RabbitMQ's management URL."], [], is_complete=True)
    if state and call.option("vhost"):
        raise Failure("a rollback applies to all vhosts of the migration in progress; leave out --vhost")
    if state and state["is_complete"] and state["direction"] == TO_RABBITMQ:
        return complete(Migration(call, state))
    migration, plan = prepare(call, TO_RABBITMQ)
    migration.apply(plan)
    link_notes = migration.await_links(plan)
    ending = Ending(migration)
    obstacles = ending.unaccepted_obstacles(ending.end_detours(plan))
    if not obstacles:
        return complete(migration)
    link_notes += migrate_link.await_subscribers(migration.warren, migration.rabbit, migration.store, plan.queues, call.timeout)
    return report(["Messages go to the broker where they are read. Move the clients back, and run this command again to complete the "
                   "rollback."],
                  [*plan.findings, *definition_notes(migration, plan), *link_notes,
                   *migrate_clients.must_move_together(migration.rabbit, migration.warren, plan.target_queues, plan.queues, False),
                   *(finding._replace(severity=NOTE) for finding in obstacles)], is_complete=False)


def cutover(call: Call) -> Report:
    return cutover_command.cutover(call, open_rabbit)


SUBCOMMANDS = {"cutover": (cutover, "move whole vhosts in one short pause, and switch their clients; status and finish follow its drain"),
               "check": (check, "report what would fail or differ, and the disk space that is needed; changes nothing"),
               "start": (start, "copy the definitions and streams, and move messages to the broker where they are read"),
               "status": (status, "show each queue's backlog, changed definitions, and the clients that have not moved yet"),
               "finish": (finish, "move the rest, check that nothing is left, and remove what the migration has created"),
               "rollback": (rollback, "return the messages to RabbitMQ")}


def check_usage(call: Call) -> None:
    if call.words[0] not in SUBCOMMANDS:
        raise BadUsage(f"unknown subcommand; use one of {', '.join(SUBCOMMANDS)}")
    cutover_command.check_usage(call)
    if call.words[0] in ("status", "finish") and call.option("vhost"):
        raise BadUsage(f"migrate {call.words[0]} applies to all vhosts of the migration; leave out --vhost")
    if call.option("drain") and call.words[0] != "finish":
        raise BadUsage("--drain is an option of migrate finish")
    if set(call.option("accept", [])) - set(RISK_KINDS):
        raise BadUsage(f"--accept takes one of {', '.join(RISK_KINDS)}; repeat the option for several")
    for address in call.option("amqp-url", []):
        url = urllib.parse.urlsplit(address)
        if url.scheme not in ("amqp", "amqps") or not url.hostname or "@" in address or url.path.strip("/"):
            raise BadUsage(f"--amqp-url {without_password(address)} must have the form amqp://HOST:PORT, without a login or a vhost")
    if (address := call.option("management-url")) is not None:
        url = urllib.parse.urlsplit(address)
        if url.scheme not in ("http", "https") or not url.hostname or "@" in address or url.path.strip("/"):
            raise BadUsage(f"--management-url {without_password(address)} must have the form http://HOST:PORT, without a login or a path")


@command("migrate", f"<{' | '.join(SUBCOMMANDS)}> [<url>] [--vhost <vhost> ...] [--source-username <name>] [--source-password-file <file>] "
                    "[--source-ca-file <file>] [--source-insecure] [--amqp-url <url> ...] [--management-url <url>] "
                    f"[--stream-port <port>] [--follow] [--drain] [--accept <risk> ...] {cutover_command.USAGE}",
         "Moves definitions and messages from a running RabbitMQ to this cluster", "Cluster", OWN, words=(1, 2),
         switches={**SWITCHES, **cutover_command.SWITCHES}, check=check_usage, default_timeout=TIMEOUT,
         explains=lambda call: call.words[0] == "cutover",
         details=[*((name, text) for name, (_, text) in SUBCOMMANDS.items()),
                  ("<url>", "RabbitMQ's management URL. It is needed only until the migration has started"),
                  ("--vhost", "a vhost to migrate; repeat the option for several (default: all)"),
                  ("--source-username", "an administrator of RabbitMQ (default: guest)"),
                  ("--source-password-file", f"a file with that user's password (default: {PASSWORD_VARIABLE}, or a prompt)"),
                  ("--source-ca-file, --source-insecure", "verify RabbitMQ's certificate with this CA file, or skip verification"),
                  ("--amqp-url", "where this machine and Warren's nodes reach RabbitMQ's AMQP port, with any TLS parameters of a shovel's "
                                 "URI; repeat the option for several nodes (default: the host of <url>)"),
                  ("--management-url", "where Warren's nodes reach RabbitMQ's management API, with any TLS parameters (default: <url>)"),
                  ("--stream-port", "RabbitMQ's stream port, if it is mapped to another number"),
                  ("--follow", "start keeps running, and copies changed definitions and new messages of streams"),
                  ("--drain", "the bridge's finish leaves scheduled messages on RabbitMQ, and a drain that moves them when they are due"),
                  ("--accept", f"continue despite one kind of risk: {', '.join(RISK_KINDS)}; repeat the option for several"),
                  *cutover_command.DETAILS],
         examples=[("migrate cutover http://rabbit:15672 --source-username admin --dry-run", "estimate the pause of a cut-over"),
                   ("migrate check http://rabbit:15672 --source-username admin", "list what would behave differently"),
                   ("migrate start http://rabbit:15672 --source-username admin --vhost shop", "migrate one vhost"),
                   ("migrate finish", "after all clients have moved")])
def migrate(call: Call) -> Report:
    name = call.words[0]
    if name != "cutover" and (journal := Journal.find(call)):
        if name not in ("status", "finish"):
            raise Failure(f"migrate {name} belongs to the bridge, but a cut-over is in progress; see warrenctl migrate status")
        return (cutover_command.status if name == "status" else cutover_command.finish)(call, journal)
    return SUBCOMMANDS[name][0](call)
