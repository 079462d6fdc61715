"""The command `migrate`: its options, its logins and its output."""

import getpass
import os
import sys
import time
import typing
import urllib.parse

from ..cli.call import Call
from ..cli.formatters import Report, Rows, render_rows
from ..cli.outcome import DATA, BadUsage, Failure
from ..client.api import Api, login_of, without_password
from ..commands import OWN, command
from ..topology import definitions
from . import migrate_check, migrate_queues
from .migrate_brokers import Broker, Item, Rabbit, is_stream, length_of, named
from .migrate_check import NOTE, RISK, RISK_KINDS, Finding, about
from .migrate_state import ACCEPTED, MAIN, TO_RABBITMQ, TO_WARREN, Store
from .migrate_steps import Migration, make_plan, source_api

TIMEOUT = 600.0
FOLLOW_INTERVAL_S = 2.0
PASSWORD_VARIABLE = "WARREN_SOURCE_PASSWORD"
NO_MIGRATION = "No migration is in progress."
SWITCHES = {"vhost": list, "source-username": str, "source-password-file": str, "source-ca-file": str, "source-insecure": bool,
            "amqp-url": list, "stream-port": int, "follow": bool, "accept": list}
STATUS_COLUMNS = ("vhost", "queue", "remaining", "at_target", "state")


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
                    call.option("stream-port") or known.get("stream_port"))
    if state and state["cluster_id"] != rabbit.cluster_id():
        raise Failure(f"a migration with another RabbitMQ, at {state['url']}, is in progress; finish it or roll it back first")
    rabbit.find_ports()
    return rabbit


def read_state(call: Call) -> Item | None:
    call.api.get("/api/users")  # Only an administrator can see whether there is a migration.
    state: Item | None = Store(call).read(MAIN)
    return state


def prepare(call: Call, direction: str) -> tuple[Migration, migrate_check.Plan]:
    """Checks everything, and only then records the migration or its new direction."""
    state = read_state(call)
    rabbit = open_rabbit(call, state)
    if direction == TO_RABBITMQ and rabbit.vhosts is None:  # Warren can have vhosts that never were on RabbitMQ.
        rabbit.vhosts = [vhost["name"] for vhost in rabbit.api.get("/api/vhosts?columns=name") if rabbit.covers(vhost["name"])]
    warren = Broker("Warren", call.api, rabbit.vhosts)
    migrate_check.check_pair(rabbit, warren)
    if not state:
        migrate_check.check_names(rabbit, Store(call))
    plan = make_plan(call, rabbit, warren, direction == TO_WARREN)
    if direction == TO_WARREN and not state:
        plan.findings += migrate_check.capacity_risks(plan, migrate_check.disk_bytes(plan, rabbit)[0], rabbit, warren)
    plan.refuse_unless_safe(Store(call).fingerprints(ACCEPTED), call.option("accept", []))
    return Migration.begin(call, rabbit, {**(state or {}), "direction": direction}), plan


# --- the subcommands ---

def check(call: Call) -> Report:
    state = read_state(call)
    rabbit = open_rabbit(call, None if len(call.words) > 1 else state)
    warren = Broker("Warren", call.api, rabbit.vhosts)
    migrate_check.check_pair(rabbit, warren)
    if not state:
        migrate_check.check_names(rabbit, Store(call))
    plan = make_plan(call, rabbit, warren, True)
    needed, unknown = migrate_check.disk_bytes(plan, rabbit)
    findings = [*plan.findings, *migrate_check.capacity_risks(plan, needed, rabbit, warren),
                *migrate_check.differences(plan, rabbit, warren), *unknown]
    messages, is_ready = sum(map(length_of, plan.moved.values())), all(finding.severity == NOTE for finding in findings)
    result = report([f"RabbitMQ has {len(plan.moved)} queues and streams with {messages} messages.",
                     f"Each replica of them needs about {needed / 1e6:.1f} MB of disk space in Warren.",
                     "The migration can start." if is_ready else "Resolve the conflicts and risks before you start the migration."],
                    findings, result="ok" if is_ready else "error", queues=len(plan.moved), messages=messages, disk_bytes=needed)
    if not is_ready:
        raise Failure(result.text, DATA, bare=True, data=result.data)
    return result


def waiting_notes(migration: Migration, plan: migrate_check.Plan) -> list[Finding]:
    shovels, title = migration.store.listing("shovel"), migration.target.title
    return about(NOTE, f"these queues move only while they have a consumer on {title}, so messages published to {title} earlier go first",
                 (named(key) for key in plan.moved if shovels.get(migrate_queues.shovel_name(key), {}).get("dest-await-consumer")))


def start(call: Call) -> Report:
    migration, plan = prepare(call, TO_WARREN)
    migration.apply(plan)
    migration.await_shovels(plan)
    migration.progress.end()
    streams = migrate_check.keys_where(plan.moved, is_stream)
    findings = [*plan.findings, *migrate_check.order_notes(plan), *waiting_notes(migration, plan),
                *about(NOTE, "these streams are up to date now; start --follow keeps them so", [] if call.option("follow") else streams)]
    result = report([f"Copied {definitions.total_of(plan.missing)} definitions. {len(plan.moved)} queues and streams are being migrated.",
                     "Move each queue's consumers first, and its publishers when migrate status shows no backlog."],
                    findings, queues=len(plan.moved))
    if not call.option("follow"):
        return result
    print(result.text, file=sys.stderr, flush=True)
    follow(migration)
    return report(["Another command has finished or reversed the migration."], [])


def follow(migration: Migration) -> None:
    """Keeps the streams up to date and adds new queues, also through outages of either broker."""
    said = None
    while True:
        time.sleep(FOLLOW_INTERVAL_S)
        try:
            if not migration.is_current():
                return
            plan = migration.plan()
            plan.refuse_unless_safe(migration.store.fingerprints(ACCEPTED))
            migration.apply(plan)
            said = None
        except Failure as failure:
            if failure.text != said:
                print(f"Trying again: {failure.text}", file=sys.stderr, flush=True)
            said = failure.text


def status_rows(migration: Migration) -> list[Item]:
    queues, there = migration.source.queues(), migration.target.queues()
    statuses, shovels = migrate_queues.statuses(migration.store), migration.store.listing("shovel")
    rows = []
    for key, count in sorted(migration.remaining(queues).items()):
        name = migrate_queues.shovel_name(key)
        if migration.is_forward and is_stream(queues[key]) and key in there:
            state = "behind; run migrate start" if count else "copied"
        elif name not in shovels or not migrate_queues.direction_matches(shovels[name], migration.state["direction"]):
            state = f"new; run migrate {'start' if migration.is_forward else 'rollback'}"
        else:
            awaits = statuses.get(name, {}).get("awaits_consumer") and f"waits for a consumer on {migration.target.title}"
            state = migrate_queues.trouble_of(statuses.get(name)) or awaits or ("moving" if count else "no backlog")
        rows.append(dict(zip(STATUS_COLUMNS, (*key, count if count >= 0 else None, length_of(there.get(key, {})), state))))
    return rows


def status(call: Call) -> Report:
    state = read_state(call)
    if not state or state["is_complete"]:
        return report(["All messages have moved; run warrenctl migrate finish again." if state else NO_MIGRATION], [], direction=None)
    migration = Migration(call, state)
    rows, clients = status_rows(migration), [migrate_check.describe_client(client) for client in migration.source.clients()]
    return report([f"Migrating from {migration.source.title} to {migration.target.title}; RabbitMQ is at {state['url']}.",
                   render_rows(Rows(STATUS_COLUMNS, rows), None, True),
                   f"Clients that are still connected to {migration.source.title}: {len(clients)}",
                   *(f"  {line}" for line in migrate_check.grouped(clients))],
                  [], direction=state["direction"], queues=rows, clients=clients)


def left_behind(migration: Migration, plan: migrate_check.Plan) -> list[Finding]:
    """What --accept has passed over, the source's other vhosts that have messages, and what a rollback leaves in streams."""
    source, obstacles = migration.source, migration.obstacles(plan) if migration.accepted_kinds else []
    # RabbitMQ's statistics lack the newest messages, so any of its queues can have some.
    others = (vhost for (vhost, _), queue in Broker(source.title, source.api, None).queues().items()
              if (migration.is_forward or length_of(queue) or queue.get("messages_dlx")) and not source.covers(vhost))
    done = "migrated" if migration.is_forward else "rolled back"
    streams = [] if migration.is_forward else list(migration.streams(plan))
    return [*(finding._replace(severity=NOTE) for finding in obstacles),
            *about(NOTE, "the compressed sub-batches of these streams were not returned; copy them with a stream protocol client",
                   (named(copy.key) for copy in streams if copy.has_skipped_batches())),
            *about(NOTE, "RabbitMQ may no longer have the oldest messages of these streams; Warren still has them",
                   (named(copy.key) for copy in streams if copy.may_lack_history(migration.rabbit))),
            *about(NOTE, f"these vhosts were not {done}, so their messages stay in {source.title}", others)]


def complete(migration: Migration) -> Report:
    lines, findings = [], []
    if not migration.state["is_complete"]:
        plan = migration.drain()
        migration.progress.end()
        changed = definitions.difference_of(plan.present, {kind: plan.document[kind] for kind in ("policies", "permissions")})
        findings = about(NOTE, "these definitions differ between the brokers",
                         (f"{kind} {change['what']}" for kind, changes in changed.items() for change in changes))
        left = left_behind(migration, plan)
        findings += [*(one for one in plan.findings if one.severity == RISK or not migration.is_forward), *left]
        rest = f"but messages can remain in {migration.source.title}; see the notes" if left else "and no message is left to move"
        lines = [f"{migration.target.title} has all {len(plan.moved)} queues and streams, {rest}."]
    findings += about(NOTE, f"created these shovels and upstreams in {migration.target.title}", migration.remove())
    return report([*lines, "Removed the migration's shovels, vhost and user."], findings, is_complete=True)


def finish(call: Call) -> Report:
    state = read_state(call)
    if not state:
        if not Store(call).is_foreign():
            Store(call).destroy()   # An interrupted start can have left the vhost.
        return report([NO_MIGRATION], [], is_complete=True)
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
    migration.await_shovels(plan)
    obstacles = migration.unaccepted_obstacles(plan)
    if not obstacles:
        return complete(migration)
    return report(["Messages now move to RabbitMQ. Move the clients back, and run this command again to complete the rollback."],
                  [*plan.findings, *(finding._replace(severity=NOTE) for finding in obstacles), *waiting_notes(migration, plan)],
                  is_complete=False)


SUBCOMMANDS = {"check": (check, "report what would fail or differ, and the disk space that is needed; changes nothing"),
               "start": (start, "copy the definitions and streams, and start to move the queues' messages"),
               "status": (status, "show each queue's backlog, and the clients that have not moved yet"),
               "finish": (finish, "move the rest, check that nothing is left, and remove what the migration has created"),
               "rollback": (rollback, "return the messages to RabbitMQ")}


def check_usage(call: Call) -> None:
    if call.words[0] not in SUBCOMMANDS:
        raise BadUsage(f"unknown subcommand; use one of {', '.join(SUBCOMMANDS)}")
    if call.words[0] in ("status", "finish") and call.option("vhost"):
        raise BadUsage(f"migrate {call.words[0]} applies to all vhosts of the migration; leave out --vhost")
    if set(call.option("accept", [])) - set(RISK_KINDS):
        raise BadUsage(f"--accept takes one of {', '.join(RISK_KINDS)}; repeat the option for several")
    for address in call.option("amqp-url", []):
        url = urllib.parse.urlsplit(address)
        if url.scheme not in ("amqp", "amqps") or not url.hostname or "@" in address or url.path.strip("/"):
            raise BadUsage(f"--amqp-url {without_password(address)} must have the form amqp://HOST:PORT, without a login or a vhost")


@command("migrate", f"<{' | '.join(SUBCOMMANDS)}> [<url>] [--vhost <vhost> ...] [--source-username <name>] [--source-password-file <file>] "
                    "[--source-ca-file <file>] [--source-insecure] [--amqp-url <url> ...] [--stream-port <port>] [--follow] "
                    "[--accept <risk> ...]",
         "Moves definitions and messages from a running RabbitMQ to this cluster", "Cluster", OWN, words=(1, 2), switches=SWITCHES,
         check=check_usage, default_timeout=TIMEOUT,
         details=[*((name, text) for name, (_, text) in SUBCOMMANDS.items()),
                  ("<url>", "RabbitMQ's management URL. It is needed only until the migration has started"),
                  ("--vhost", "a vhost to migrate; repeat the option for several (default: all)"),
                  ("--source-username", "an administrator of RabbitMQ (default: guest)"),
                  ("--source-password-file", f"a file with that user's password (default: {PASSWORD_VARIABLE}, or a prompt)"),
                  ("--source-ca-file, --source-insecure", "verify RabbitMQ's certificate with this CA file, or skip verification"),
                  ("--amqp-url", "where this machine and Warren's nodes reach RabbitMQ's AMQP port, with any TLS parameters of a shovel's "
                                 "URI; repeat the option for several nodes (default: the host of <url>)"),
                  ("--stream-port", "RabbitMQ's stream port, if it is mapped to another number"),
                  ("--follow", "start keeps running, and copies new queues and new messages of streams"),
                  ("--accept", f"continue despite one kind of risk: {', '.join(RISK_KINDS)}; repeat the option for several")],
         examples=[("migrate check http://rabbit:15672 --source-username admin", "list what would behave differently"),
                   ("migrate start http://rabbit:15672 --source-username admin --vhost shop", "migrate one vhost"),
                   ("migrate finish", "after all clients have moved")])
def migrate(call: Call) -> Report:
    return SUBCOMMANDS[call.words[0]][0](call)
