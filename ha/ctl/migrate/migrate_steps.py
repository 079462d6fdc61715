"""The steps of a migration that change the brokers. Each brings them to a wanted state, so it can be repeated at any point."""

import secrets
import time
import typing
import urllib.parse

from ..cli.call import Call
from ..client.api import path_of
from ..topology import definitions
from . import migrate_check, migrate_definitions, migrate_limits, migrate_queues, migrate_streams
from .migrate_brokers import (ALL_PERMISSIONS, OWN_NAME, Broker, Item, Key, Rabbit, SourceApi, is_stream, is_temporary, key_of, length_of,
                              named, setting_of)
from ..cli.outcome import TEMPORARY, Failure, Refused
from ..cli.progress import Progress
from .migrate_check import CONFLICT, Finding, Plan, about, risk
from .migrate_state import ACCEPTED, COPIED, MAIN, TO_WARREN, Store, name_for

POLL_S = 0.5
CONNECT_S = 60.0    # for new shovels to connect
HELD = "held"       # begins the names of the records with RabbitMQ's shovels and upstreams


def source_api(call: Call, url: str, username: str, password: str) -> SourceApi:
    return SourceApi(url, username, password, call.timeout, call.option("source-ca-file"), not call.option("source-insecure"))


class Migration:
    """A migration that has begun. It logs in to RabbitMQ as a user of its own, so the administrator's password is never stored."""

    def __init__(self, call: Call, state: Item) -> None:
        self.call, self.state, self.store = call, state, Store(call)
        self.is_forward = state["direction"] == TO_WARREN
        api = source_api(call, state["url"], OWN_NAME, urllib.parse.urlsplit(state["login"]).password or "")
        self.rabbit = Rabbit(api, state["vhosts"], state["addresses"], state["stream_port"])
        self.warren = Broker("Warren", call.api, state["vhosts"])
        self.source, self.target = (self.rabbit, self.warren) if self.is_forward else (self.warren, self.rabbit)
        self.accepted_kinds: list[str] = call.option("accept", [])
        self.progress = Progress("migrate", call.quiet)
        self.unreported: set[Key] = set()   # RabbitMQ's queues whose pending dead letters are unknown

    @staticmethod
    def begin(call: Call, rabbit: Rabbit, state: Item) -> "Migration":
        """Completes and saves `state`, and creates the migration's user with the login of `rabbit`."""
        # In the form of a URI, the password is hidden in listings and in the audit log.
        login = state.get("login") or f"amqp://{OWN_NAME}:{secrets.token_hex(24)}@rabbitmq"
        migration = Migration(call, {"granted": [], **state, "url": rabbit.api.url, "login": login, "vhosts": rabbit.vhosts,
                                     "addresses": rabbit.addresses, "stream_port": rabbit.stream_port,
                                     "cluster_id": rabbit.cluster_id(), "is_finishing": False, "is_complete": False})
        migration.rabbit.policies_seen = rabbit.policies_seen
        migration.store.create()
        migration.save()
        if rabbit.api.username != OWN_NAME:
            # A rollback has to publish messages with the user-id of other users.
            rabbit.api.put(path_of("users", OWN_NAME), {"password": migration.rabbit.api.password, "tags": "administrator,impersonator"})
            try:
                migration.rabbit.api.get("/api/whoami")
            except Refused:
                rabbit.api.find_and_delete(path_of("users", OWN_NAME))
                if "login" not in state:
                    migration.store.destroy()
                raise Failure("RabbitMQ does not let internal users log in; add internal to its auth_backends") from None
        return migration

    def save(self) -> None:
        self.store.write({MAIN: self.state})

    def is_current(self) -> bool:
        """False once another command has finished or reversed the migration."""
        state = self.store.read(MAIN)
        return bool(state) and all(state[key] == self.state[key] for key in ("login", "direction", "is_finishing", "vhosts"))

    def plan(self) -> Plan:
        return make_plan(self.call, self.rabbit, self.warren, self.is_forward)

    # --- start and rollback ---

    def apply(self, plan: Plan, move_all: bool = False) -> None:
        """Copies the missing definitions, gives every queue its shovel, and brings the streams up to date."""
        if not self.is_current():
            raise Failure("another warrenctl migrate command has changed the migration; see warrenctl migrate status")
        self._refuse_risks(plan, "The migration continues.")
        if not self.is_forward:
            self._prepare_returns(plan)
        if definitions.total_of(plan.missing) and self.is_forward:
            definitions.send(self.call, plan.missing)
        elif definitions.total_of(plan.missing):
            self.rabbit.api.post("/api/definitions", {kind: plan.missing[kind] for kind in migrate_definitions.TOPOLOGY})
        self._grant_on_rabbitmq(plan)
        if self.is_forward:
            self._grant_on_warren(plan)
            self.store.add_fingerprints(COPIED, migrate_definitions.fingerprints(plan.document))
            self.store.write({name_for(HELD, link["component"], *key_of(link)): link for link in plan.links})
            migrate_limits.lift_default_limits(self.rabbit, plan.moved.values())
        if definitions.total_of(plan.missing):
            self._check_created(plan)
        if not self.is_forward:
            self._check_space(plan)
        self._set_shovels(plan, move_all)
        self._copy_streams(plan)

    def _check_created(self, plan: Plan) -> None:
        """Compares the limits that the target reports now. RabbitMQ cannot tell them before it has a queue."""
        plan.target_queues = migrate_limits.current_queues(self.target)
        found = [*about(CONFLICT, f"{self.target.title} does not list these new queues; repeat the command",
                        (named(key) for key in map(key_of, plan.missing["queues"]) if key not in plan.target_queues)),
                 *migrate_check.risks_of_limits(plan.moved, plan.target_queues, self.target)]
        self._refuse_late(plan, found,
                          f"The definitions were copied to {self.target.title}, but no message has moved into its new queues.")

    def _check_space(self, plan: Plan) -> None:
        """Checks RabbitMQ's length limits again, because the plan's statistics lack the messages of the last seconds."""
        limited = {key: queue for key, queue in plan.target_queues.items()
                   if length_of(plan.moved.get(key, {})) and not is_stream(queue) and migrate_limits.drops_head(queue) and
                   any(setting_of(queue, limit) is not None for limit in migrate_limits.LENGTHS)}
        if not limited:
            return
        here, counts = self.warren.queues(), self.rabbit.count(limited)
        for key, (ready, _) in counts.items():
            limited[key].update(messages=max(ready, length_of(limited[key])))
        found = migrate_check.risks_of_limits({key: here[key] for key in limited.keys() & here.keys()}, limited, self.rabbit)
        # Only the statistics have the bytes, and they do not tell their age.
        found += risk("limits", "the free space of these queues on RabbitMQ is unknown, because they are down, or have messages and "
                                "max-length-bytes; consume their messages there first, or set overflow reject-publish",
                      (named(key) for key, queue in limited.items()
                       if key not in counts or (counts[key][0] and setting_of(queue, "max-length-bytes") is not None)))
        self._refuse_late(plan, [finding for finding in found if finding.kind], "The shovels are unchanged.")

    def _refuse_late(self, plan: Plan, found: list[Finding], outcome: str) -> None:
        """Adds findings that could not be known before the step began."""
        plan.findings += [finding for finding in found if finding not in plan.findings]
        advice = "" if self.is_forward else " The rollback has begun; repeat it, or run migrate start to migrate to Warren again."
        self._refuse_risks(plan, outcome + advice)

    def _refuse_risks(self, plan: Plan, outcome: str) -> None:
        """An accepted risk stays accepted in later commands, but only for the queues that it concerns now."""
        plan.refuse_unless_safe(self.store.fingerprints(ACCEPTED), self.accepted_kinds, outcome)
        if new := {one for finding in plan.findings if finding.kind in self.accepted_kinds for one in finding.fingerprints()}:
            self.store.add_fingerprints(ACCEPTED, new)

    def _prepare_returns(self, plan: Plan) -> None:
        """Runs before RabbitMQ gets the streams that it lacks, so that an interrupted command still finds them missing."""
        self._grant_on_warren(plan)
        lacking = {key_of(queue) for queue in plan.missing["queues"] if is_stream(queue)}
        names = set(map(migrate_queues.shovel_name, lacking))
        for name in names:
            self.store.delete(name, "shovel")
        self._wait(lambda: [f"shovel '{name}' is stopping" for name in names & migrate_queues.statuses(self.store).keys()],
                   time.monotonic() + self.call.timeout, "Repeat the command")
        for copy in self.streams(plan):
            copy.prepare_return(copy.key in lacking)

    def streams(self, plan: Plan) -> typing.Iterator[migrate_streams.StreamCopy]:
        return (migrate_streams.StreamCopy(self.warren.api, self.store, key, self.progress)
                for key in plan.moved if is_stream(plan.moved[key]))

    def _copy_streams(self, plan: Plan) -> None:
        for copy in self.streams(plan) if self.is_forward else ():
            copy.run(self.rabbit)

    def _grant_on_rabbitmq(self, plan: Plan) -> None:
        permitted = {one["vhost"] for one in self.rabbit.api.get(path_of("users", OWN_NAME, "permissions"))}
        for vhost in {vhost for vhost, _ in plan.queues} - permitted:
            self.rabbit.api.put(path_of("permissions", vhost, OWN_NAME), ALL_PERMISSIONS)

    def _grant_on_warren(self, plan: Plan) -> None:
        user = self.warren.api.username
        if user is None or self.warren.api.token or not self.warren.api.find(path_of("users", user)):
            return
        for vhost in {key[0] for key, queue in plan.moved.items() if is_stream(queue)}:
            if not self.warren.api.find(path_of("permissions", vhost, user)):
                self.state["granted"].append([vhost, user])
                self.save()
                self.warren.api.put(path_of("permissions", vhost, user), ALL_PERMISSIONS)

    def shovelled(self, plan: Plan) -> dict[Key, Item]:
        return {key: queue for key, queue in plan.moved.items() if not (self.is_forward and is_stream(queue))}

    def _set_shovels(self, plan: Plan, move_all: bool) -> None:
        """A shovel keeps the choice that was made for it, because afterwards it is among the queue's consumers itself."""
        queues, direction = self.shovelled(plan), self.state["direction"]
        present = {name: shovel["dest-await-consumer"] for name, shovel in self.store.listing("shovel").items()
                   if migrate_queues.direction_matches(shovel, direction)}
        new = [key for key in queues if migrate_queues.shovel_name(key) not in present]
        counts = self.rabbit.count(new) if self.is_forward and not move_all else {}
        wanted = {}
        for key, queue in queues.items():
            name, consumers = migrate_queues.shovel_name(key), counts[key][1] if key in counts else queue.get("consumers") or 0
            sides = queue, plan.target_queues.get(key, queue)
            awaits = not move_all and present.get(name, any(migrate_queues.awaits_consumer(side, consumers) for side in sides))
            wanted[name] = migrate_queues.definition(self.rabbit, direction, queue, awaits)
        migrate_queues.replace_all(self.store, wanted)

    def await_shovels(self, plan: Plan) -> None:
        def pending() -> list[str]:
            statuses = migrate_queues.statuses(self.store)
            found = {key: statuses.get(migrate_queues.shovel_name(key)) for key in self.shovelled(plan)}
            return [f"queue {named(key)}: {migrate_queues.trouble_of(status)}" for key, status in found.items()
                    if not status or status["state"] != "running"]
        tls = ". For a private CA, end it with ?cacertfile=FILE, a file on every node" if self.rabbit.tls() else ""
        self._wait(pending, time.monotonic() + min(CONNECT_S, self.call.timeout),
                   f"Warren's nodes must be able to reach {', '.join(self.rabbit.addresses)}; pass another address with --amqp-url{tls}")

    def _wait(self, pending: typing.Callable[[], list[str]], deadline: float, advice: str) -> None:
        while waiting := pending():
            if time.monotonic() >= deadline:
                summary = f"Timed out while waiting for {len(waiting)} of these. {advice}"
                raise Failure("\n".join([*waiting[:migrate_check.NAMES_SHOWN], summary]), TEMPORARY)
            self.progress.show(waiting[0])
            time.sleep(POLL_S)

    # --- finish ---

    def obstacles(self, plan: Plan) -> list[Finding]:
        """What can still bring messages into the source's queues, or holds messages that no shovel can take."""
        source = self.source
        # Warren reports no number while an exchange's group has no leader.
        delayed = [one for one in source.listing("/api/exchanges?columns=name,vhost,type,messages_delayed")
                   if one.get("messages_delayed", not self.is_forward and one["type"] == "x-delayed-message")]
        temporary = {key: queue for key, queue in plan.queues.items() if is_temporary(queue)}
        counts = self.rabbit.count(key for key in temporary if not temporary[key].get("exclusive")) if self.is_forward else {}
        half = [] if self.is_forward else source.listing("/api/half-messages")
        return [
            *risk("clients", f"clients are still connected to {source.title}", map(migrate_check.describe_client, source.clients())),
            *risk("links", f"{source.title} still has shovels or upstreams; delete them there" +
                  (", and this command creates the copies that it has saved" if self.is_forward else ""),
                  (named(key_of(link)) for link in plan.links)),
            *risk("leftovers", "these exclusive, auto-delete or federation queues have messages, which are not moved; consume them",
                  (named(key) for key, queue in temporary.items() if length_of(queue) or (key in counts and counts[key][0]))),
            *risk("leftovers", "these queues hold dead letters that no queue has taken yet; bind a queue with free space to their "
                               "dead-letter exchange", migrate_check.keys_where(plan.queues, lambda queue: queue.get("messages_dlx"))),
            *risk("leftovers", "these queues can hold dead letters, and RabbitMQ has no current statistics of them; let it collect "
                               "statistics every 5 seconds", map(named, self.unreported)),
            *risk("leftovers", "these exchanges hold delayed messages, or are down; wait until the messages are due",
                  (named(key_of(one)) for one in delayed)),
            *risk("leftovers", "these vhosts have open half messages; commit or roll back their transactions",
                  (one["vhost"] for one in half))]

    def unaccepted_obstacles(self, plan: Plan) -> list[Finding]:
        """An obstacle is accepted for one command only."""
        return [finding for finding in self.obstacles(plan) if finding.kind not in self.accepted_kinds]

    def drain(self) -> Plan:
        """Returns once the source's queues were found empty while no client and no shovel could hold a message of them."""
        deadline = time.monotonic() + self.call.timeout
        advice = "The migration continues; repeat the command, or give it a longer --timeout"
        while True:
            plan = self.plan()
            self.apply(plan)
            migrate_check.refuse(self.unaccepted_obstacles(plan), "The migration continues.")
            self.state["is_finishing"] = True     # This ends start --follow, which would create the shovels again.
            self.save()
            self.apply(self.plan(), move_all=True)
            self._wait(self._unmoved, deadline, advice)
            holders = {key for key, queue in plan.moved.items() if self.is_forward and migrate_limits.may_hold_dead_letters(queue)}
            # Only the statistics have pending dead letters. They are current if they show a queue's shovel, and then its absence.
            self.unreported = migrate_limits.await_statistics(self.rabbit, holders, least_consumers=1)
            try:
                self._wait(self._stop_shovels, deadline, advice)
                self.unreported |= migrate_limits.await_statistics(self.rabbit, holders - self.unreported, least_consumers=0)
                earlier, plan = plan, self.plan()
                if plan.moved.keys() <= earlier.moved.keys() and self._is_drained(plan):
                    return plan
                if time.monotonic() >= deadline:
                    migrate_check.refuse(self.unaccepted_obstacles(plan), "The migration continues.")
                    raise Failure(f"{self.source.title} keeps receiving messages. {advice}", TEMPORARY)
            except Failure:
                self.apply(self.plan(), move_all=True)
                raise

    def _is_drained(self, plan: Plan) -> bool:
        """The clients are listed before and after the count, so none can have held a message during it."""
        if plan.missing["queues"] or self.unaccepted_obstacles(plan):
            return False
        self._copy_streams(plan)
        return not any(self.remaining(self.source.queues()).values()) and ("clients" in self.accepted_kinds or not self.source.clients())

    def remaining(self, queues: dict[Key, Item]) -> dict[Key, int]:
        """Returns the messages that are still to be moved, or -1 for a queue that is down. For a stream of RabbitMQ, it is an estimate."""
        queues = {key: queue for key, queue in queues.items() if not is_temporary(queue)}
        ready = self.rabbit.count(key for key, queue in queues.items() if not is_stream(queue)) if self.is_forward else {}

        def count(key: Key, queue: Item) -> int:
            if not self.is_forward and (queue.get("messages") is None or queue.get("state") == "minority"):
                return -1
            if is_stream(queue):
                return self._remaining_in_stream(key, queue)
            if not self.is_forward:
                return length_of(queue)
            return max(ready[key][0], length_of(queue)) if key in ready else -1

        return {key: count(key, queue) for key, queue in queues.items()}

    def _remaining_in_stream(self, key: Key, queue: Item) -> int:
        if self.is_forward:
            saved, committed = self.store.read(migrate_streams.record_name(key)), queue.get("committed_offset")
            if not saved or not saved["anchor"]:
                return length_of(queue)
            last = saved["anchor"][0] + max(saved["copied"] - saved["before"] - 1, 0)
            return max(committed - int(last), 0) if isinstance(committed, int) else 0
        returned = migrate_streams.tracking(self.warren.api, key)["offsets"].get(OWN_NAME, -1)
        count = int(min(queue["next_offset"] - 1 - returned, length_of(queue)))
        if count <= 0:
            return count
        rest = migrate_streams.examine(self.warren.api, key, returned + 1)  # The stored offset can stop before compressed batches.
        return 0 if rest["compressed"] == rest["looked_at"] > 0 and rest["next"] is None else count

    def _unmoved(self) -> list[str]:
        """A queue without a shovel is new, and gets one in the next pass."""
        statuses, shovels = migrate_queues.statuses(self.store), self.store.listing("shovel")
        queues = {key: queue for key, queue in self.source.queues().items() if migrate_queues.shovel_name(key) in shovels}
        found = []
        for key, count in self.remaining(queues).items():
            status = statuses.get(migrate_queues.shovel_name(key))
            if count or (status or {}).get("pending"):
                trouble = migrate_queues.trouble_of(status)
                backlog = "is down" if count < 0 else f"has {count} messages"
                found.append(f"queue {named(key)} {backlog}: {trouble or 'its shovel is running'}")
        return found

    def _stop_shovels(self) -> list[str]:
        """A shovel's unacknowledged messages become ready again only when its connection has closed."""
        migrate_queues.replace_all(self.store, {})
        return [*(f"shovel '{name}' is stopping" for name in migrate_queues.statuses(self.store)),
                *(f"RabbitMQ still has the connection {one['name']}" for one in self.rabbit.connections() if one.get("user") == OWN_NAME)]

    def remove(self) -> list[str]:
        """Ends a migration whose messages have moved. Returns the names of the shovels and upstreams that it has created."""
        self.state["is_complete"] = True
        self.save()
        held = [self.store.read(name) for name in self.store.listing() if name.startswith(f"{HELD} ")]
        created = []
        try:
            links = migrate_definitions.missing({"parameters": held}, self.target.definitions())["parameters"] if held else []
            if links:
                self.target.api.post("/api/definitions", {"parameters": links})
            created = [named(key_of(link)) for link in links]
            migrate_limits.restore_default_limits(self.rabbit)
            self.rabbit.api.find_and_delete(path_of("users", OWN_NAME))
        except Refused as refused:
            if refused.status != 401:   # An earlier run has deleted the user.
                raise
        for vhost, user in self.state["granted"]:
            self.warren.api.find_and_delete(path_of("permissions", vhost, user))
        self.store.destroy()
        return created


def make_plan(call: Call, rabbit: Rabbit, warren: Broker, is_forward: bool) -> Plan:
    """Includes the findings that stop a migration."""
    if not is_forward:
        plan = Plan(warren, rabbit)
        plan.findings += migrate_check.risks_of_limits(plan.moved, plan.target_queues, rabbit)
        plan.findings += about(CONFLICT, "RabbitMQ cannot create queues whose names begin with amq.; move their messages to other queues, "
                                         "and delete them in Warren",
                               (named(key_of(queue)) for queue in plan.missing["queues"] if queue["name"].startswith("amq.")))
        return plan
    plan, records = Plan(rabbit, warren), Store(call).listing()
    migrate_definitions.keep_classic(plan.document, plan.present, warren.api.get("/api/overview")["default_queue_type"])
    plan.missing = migrate_definitions.without_deleted(plan.missing, Store(call).fingerprints(COPIED))
    if plan.check_import(call):
        plan.findings += migrate_check.risks_of_import(plan, warren)
    plan.findings += migrate_check.risks_to_warren(plan, rabbit, lambda key: migrate_streams.record_name(key) in records)
    return plan
