"""The steps of a cut-over and of its abort. The journal names the next one, and each is safe to repeat."""

import contextlib
import time
import typing

from ..cli.outcome import TEMPORARY, Failure, Refused
from ..migrate import migrate_limits, migrate_link
from ..migrate.migrate_brokers import Item, Key, is_stream, named, setting_of
from ..migrate.migrate_findings import CONFLICT, RISK, Finding, refuse, risk
from ..migrate.migrate_state import Recollection
from . import checks, drain, fence, links, round_trip, shovels, streams, topology
from .journal import Stopped
from .mover import Mover, await_nodes
from .pair import DOWN, POLL_S, Pair, certain_counts, counts, lasting_queues, streams_among
from .switch import Switch
from .watchdog import outlive_terminal

STEPS = PREPARE, CLOSE, COPY, MOVE, SWITCH, DRAIN, DONE = "prepare", "close", "copy", "move", "switch", "drain", "done"
ABORT_STEPS = GATHER, RETURN, REOPEN, ABORTED = "gather", "return", "reopen", "aborted"
UNDOABLE = CLOSE, COPY, MOVE    # The clients are paused, and have not used the target.
BACKLOG, ARRIVED = "backlog", "arrived"     # the journal's lists of each queue's messages before and after the move
RETRY_S = 30.0      # for which a step is repeated while a broker is unavailable
RECOUNT_S = 2.0     # for the target's counts to include the last confirms


def refuse_unsafe(findings: list[Finding], accepted: typing.Collection[str], outcome: str) -> None:
    """Raises Stopped for conflicts, and for risks whose kind is not accepted."""
    try:
        refuse([one for one in findings if one.severity == CONFLICT or (one.severity == RISK and one.kind not in accepted)], outcome)
    except Failure as failure:
        raise Stopped(failure.text, data=failure.data) from None


def pause_conflicts(plan: checks.Plan, state: Item) -> list[Finding]:
    if plan.pause_s <= state["max_pause_s"] or state["may_overtake"]:
        return []
    return [Finding(CONFLICT, f"moving {plan.messages} messages pauses the clients for about {plan.pause_s:.0f} s, which is above "
                              f"--max-pause {state['max_pause_s']:g}; let the consumers catch up, raise --max-pause, or add --overtake to "
                              "let new messages overtake the backlog")]


def lengths_of_drain(state: Item) -> dict[str, int]:
    """Returns the journal's lists that a drain needs."""
    return {name: length for name, length in state["lengths"].items() if name not in (BACKLOG, ARRIVED)}


class Cutover:
    """Runs the steps. After the last one, `remainder` describes why the source is still needed.

    That includes `unseen`, which the source has not shown, unless the operator accepts it."""

    def __init__(self, pair: Pair, announce: typing.Callable[[str], None]) -> None:
        self.pair, self.journal, self.state, self.announce = pair, pair.journal, pair.journal.state, announce
        self.switch = Switch(pair.call, self.state["switch"])
        self.remainder: list[str] = []
        self.unseen: list[str] = self.state.get("unseen", [])
        self.has_prepared = False   # This command has begun the pause, and so has written all that a reopening needs.

    def run(self) -> None:
        """Continues until the cut-over is done or aborted, or only scheduled messages are left."""
        source, target = self.pair.source.title, self.pair.target.title
        table = {PREPARE: (self.prepare, f"copying the definitions and streams to {target}"),
                 CLOSE: (self.close, f"closing {source} to its clients"),
                 COPY: (self.copy, "copying the last changes of definitions and streams"),
                 MOVE: (self.move, "moving the backlog"),
                 SWITCH: (self.lead_to_target, f"switching the clients to {target}"),
                 DRAIN: (self.drain, f"verifying that {source} is empty"),
                 GATHER: (self.gather, "completing the queues that have partly moved, to keep their order"),
                 RETURN: (self.bring_back, f"returning the messages to {source}"),
                 REOPEN: (self.reopen, f"reopening {source}")}
        while self.state["step"] in table and not self.remainder:
            step, text = table[self.state["step"]]
            if self.state["step"] in (SWITCH, *ABORT_STEPS):
                outlive_terminal()
            is_watched = self.state["step"] in (*UNDOABLE, *ABORT_STEPS) and self.state.get("is_paused")
            with self.pair.watchdog.armed() if is_watched else contextlib.nullcontext():
                self.announce(f"{self.state['step']}: {text}")
                self._repeat(step)

    def _repeat(self, step: typing.Callable[[], str]) -> None:
        """The clients may be waiting, so a short outage must not end the command. No abort can follow the switch, so that waits longer."""
        deadline, timeout_s = None, self.pair.call.timeout if self.state["step"] == SWITCH else min(RETRY_S, self.pair.call.timeout)
        while True:
            try:
                self.journal.check_owner()
                self.journal.record(step=step())
                return
            except Failure as failure:
                deadline = deadline or time.monotonic() + timeout_s
                if isinstance(failure, Stopped) or (isinstance(failure, Refused) and failure.status < 500) or time.monotonic() > deadline:
                    raise
                self.pair.progress.show(f"trying again: {failure.text}")
                time.sleep(0.5)

    def _copy_definitions(self) -> dict[Key, Item]:
        """Returns the source's queues."""
        pair = self.pair
        queues = pair.source.queues()
        difference = topology.difference(pair.call, pair.source, pair.target, queues, self.state["is_whole"], fence.saved_permissions(pair))
        refuse_unsafe(difference.findings, self.state["accepted"], "No message has moved.")
        topology.send(pair.call, pair.target, difference.document)
        return queues

    def _counts(self, name: str) -> dict[Key, int]:
        return {(vhost, queue): count for vhost, queue, count in self.journal.read_list(name)}

    # --- the cut-over ---

    def prepare(self) -> str:
        """The clients keep working. The check comes last, because the copy of a stream can take hours."""
        pair = self.pair
        if self.state["has_old_facts"]:     # of the cut-over that this one reverses
            shovels.stop(pair)
            links.restart(pair)
            self.journal.forget_facts()
            self.journal.record(has_old_facts=False)
        pair.grant()
        round_trip.discard_streams(pair)
        fence.unseal(pair.target)
        queues = self._copy_definitions()
        pair.grant()
        self._probe()
        links.probe(pair)
        streams.copy(pair, streams_among(queues))
        if self.state["is_whole"] and not self.state["reverses"] and (new := fence.other_vhosts(pair)):
            self._widen([*pair.vhosts, *new])
            return PREPARE
        plan = checks.make_plan(pair.call, pair.source, pair.target, self.state)
        refuse_unsafe([*plan.findings, *pause_conflicts(plan, self.state), *self.switch.conflicts(pair.rabbit)], self.state["accepted"],
                      "The clients are not affected.")
        if pair.is_forward:
            migrate_limits.lift_default_limits(pair.rabbit, migrate_limits.current_queues(pair.rabbit).values())
        streams.copy(pair, streams_among(queues))
        drain.note_unread(pair)
        self.journal.record(overtakes=plan.pause_s > self.state["max_pause_s"], closed_at=time.time(), is_paused=True,
                            idle_servers=self.switch.idle_servers(pair.source))
        self.has_prepared = True
        return CLOSE

    def _widen(self, vhosts: list[str]) -> None:
        self.journal.record(vhosts=sorted(vhosts))
        self.pair.vhosts = self.pair.rabbit.vhosts = self.pair.warren.vhosts = self.state["vhosts"]

    def _probe(self) -> None:
        """Lets a shovel without messages find out whether Warren's nodes reach RabbitMQ."""
        pair, key = self.pair, (self.pair.vhosts[0], "")
        uris, name = pair.rabbit.uris(key[0]), shovels.name_of(shovels.MOVE, key)
        shovels.start(pair, shovels.MOVE, {key: {
            "src-uri": uris, "src-queue": "", "src-declarations": [{"method": "queue.declare", "queue": "", "exclusive": True}],
            "dest-uri": uris, "dest-exchange": "amq.direct", "reconnect-delay": 0}})
        status: Item = {}

        def connecting() -> list[str]:
            status.update(shovels.statuses(pair).get(name, {}))
            return [] if status.get("state") in ("running", "terminated") else ["Warren is connecting to RabbitMQ"]

        pair.wait(connecting)
        shovels.stop(pair, shovels.MOVE)
        if status["state"] != "running":
            raise Stopped(f"Warren's nodes cannot use RabbitMQ at {pair.rabbit.shown_addresses()}: {status.get('reason')}. Pass another "
                          "address with --amqp-url")

    def close(self) -> str:
        """HAProxy goes first, because clients take a refused login more seriously than a closed connection."""
        self.switch.close(self.pair.source)
        links.stop(self.pair)
        fence.close(self.pair)
        return COPY

    def copy(self) -> str:
        """The source no longer changes, apart from its scheduled messages."""
        pair = self.pair
        await_nodes(pair)
        fence.close(pair)
        keys = streams_among(self._copy_definitions())
        streams.copy(pair, keys)
        for key in () if pair.is_forward else keys:
            streams.return_offsets(pair, key)
        backlog = drain.survey(pair)
        for key, count in certain_counts(pair.source, [key for key in backlog.moved if backlog.counts[key] <= 0]).items():
            if count:   # The comparison before the switch, and an abort, would pass over this queue.
                raise Failure(f"{pair.source.title} has no certain count of queue {named(key)}")
        self.journal.write_list(BACKLOG, [[*key, backlog.counts[key]] for key in sorted(backlog.moved) if backlog.counts[key]])
        return MOVE

    def move(self) -> str:
        """The source must have had no client before and after the count that finds it empty."""
        pair, expected = self.pair, self._counts(BACKLOG)
        fence.isolate(pair)
        mover = Mover(pair, pair.source)
        while not self.state["overtakes"]:
            shovels.stop(pair, shovels.MOVE)
            fence.close(pair)
            backlog = drain.survey(pair)
            pair.wait(lambda: fence.evict(pair) + held if (held := fence.consumers_of(pair, backlog.moved)) else [])
            mover.empty(backlog.moved, {key: expected.get(key, 0) for key in backlog.fed})
            if not fence.evict(pair):
                self._verify_arrivals(expected)
                break
        return SWITCH

    def _verify_arrivals(self, expected: dict[Key, int]) -> None:
        """Raises Stopped if a queue of the target has too few messages, unless its TTL explains that or the operator accepts it."""
        target = self.pair.target
        deadline = time.monotonic() + RECOUNT_S
        found = counts(target, expected)
        while any(count < expected[key] for key, count in found.items()) and time.monotonic() < deadline:
            time.sleep(POLL_S)
            found = counts(target, expected)
        for key in (key for key, count in found.items() if count == DOWN):
            raise Failure(f"queue {named(key)} is down in {target.title}")
        self.journal.write_list(ARRIVED, [[*key, count] for key, count in sorted(found.items())])
        short = sorted(key for key, count in found.items() if count < expected[key])
        queues = target.queues() if short else {}
        refuse_unsafe(risk("shortfall", f"these queues have fewer messages in {target.title} than they had; unless the messages have "
                                        "expired, look for a consumer, a purge or a limit there",
                           (f"{named(key)} ({found[key]} of {expected[key]})" for key in short
                            if setting_of(queues.get(key, {}), "message-ttl") is None)),
                      self.state["accepted"], "The clients were not switched.")

    def lead_to_target(self) -> str:
        """It asks nothing of the source, which must not keep the clients waiting now that no abort can follow."""
        pair = self.pair
        shovels.stop(pair, shovels.MOVE)
        if not pair.is_forward:
            fence.restore_limits(pair)
        self.switch.close(pair.source)  # A reload of HAProxy has undone it.
        self.switch.lead_to(pair.target, pair.call.timeout)
        self.journal.record(earlier_vhosts=(self.state.get("draining") or {}).get("vhosts", self.state.get("earlier_vhosts", [])))
        self._widen(self.journal.all_vhosts())
        self.journal.record(opened_at=time.time(), is_paused=False, draining=None)
        return DRAIN

    def drain(self) -> str:
        """Also moves a backlog that is being overtaken, and whatever else has reached the source."""
        pair = self.pair
        pair.check_identity()
        links.hand_over(pair)
        fence.close(pair)
        backlog = drain.survey(pair)
        draining = drain.start(pair, backlog)
        shovels.stop(pair, shovels.DRAIN, but=draining)
        Mover(pair, pair.source).empty(backlog.moved - draining)
        streams.copy(pair, streams_among(pair.source.queues()))
        held, self.unseen, withheld = drain.remainder(pair)
        shovels.start(pair, shovels.DRAIN, {key: shovels.definition(pair, pair.source, key) for key in withheld - draining})
        self.remainder = [*([] if "unverified" in pair.call.option("accept", []) else self.unseen), *held]
        self.journal.record(other_vhosts=fence.other_vhosts(pair))
        return DRAIN if self.remainder else DONE

    def end_without_rabbitmq(self) -> None:
        """Replaces the step `drain` if RabbitMQ is unavailable, and the operator accepts that."""
        links.start_on_target(self.pair)
        self.journal.record(step=DONE, other_vhosts=self.state.get("other_vhosts", []),
                            unseen=["RabbitMQ is unavailable, and keeps any messages that had not moved"])

    # --- the abort ---

    def gather(self) -> str:
        """Returned messages join the end of their queue, so the rest of it has to leave first."""
        pair = self.pair
        self._stop_shovels()
        if self.state["overtakes"]:     # before any request to the target, whose failure may be the reason for the abort
            self._open_source()
        fence.unseal(pair.target)
        fence.silence_target(pair)
        if not self.state["overtakes"]:
            moved = {key for key, count in counts(pair.target, self._counts(BACKLOG)).items() if count}
            if moved:
                Mover(pair, pair.source).empty(moved)
        return RETURN

    def bring_back(self) -> str:
        pair = self.pair
        if self.state["overtakes"]:
            self._open_source()
        Mover(pair, pair.target).empty(lasting_queues(pair.target.queues()).keys() & lasting_queues(pair.source.queues()).keys())
        return REOPEN

    def reopen(self) -> str:
        pair = self.pair
        self._stop_shovels()
        self._open_source()
        links.restart(pair)
        fence.silence_target(pair)
        if pair.is_forward:
            streams.discard_copies(pair)
        if not pair.call.option("abort") or "schedule" not in pair.call.option("accept", []):
            self._keep_for_delayed_messages()
        return ABORTED

    def _keep_for_delayed_messages(self) -> None:
        """Nothing else would fetch those of the target, once a reversal has ended their drain. The clients need not wait for them."""
        if self.state.get("target_delays"):
            self.journal.record(step=RETURN, overtakes=True)
            raise Stopped(f"the delayed exchanges of {self.pair.target.title} can still have messages. Each --abort returns those that are "
                          "due; after the longest delay, add --accept schedule", TEMPORARY)

    def can_reopen_alone(self) -> bool:
        """Returns True if RabbitMQ can be reopened without Warren, because no shovel there can have taken a message or take one later."""
        return self.pair.is_forward and self.has_prepared and not self.state.get("has_started_shovels")

    def reopen_alone(self) -> None:
        """The journal in Warren keeps its step, from which the operator can still continue or abort."""
        store = self.journal.store
        self.pair.rabbit.api.connection.close()     # A request may have been interrupted.
        self.pair.store = self.journal.store = Recollection(store)
        try:
            self.journal.claim()
            self._open_source()
            links.restart(self.pair)
        finally:
            self.pair.store = self.journal.store = store

    def _stop_shovels(self) -> None:
        """The drain of other vhosts continues."""
        for purpose in (shovels.MOVE, shovels.STREAM) if self.state.get("draining") else ("",):
            shovels.stop(self.pair, purpose)

    def _open_source(self) -> None:
        if self.state.get("closed_at"):
            with contextlib.suppress(Failure):  # links.restart() repeats it.
                links.restore_limits(self.pair)
            try:
                fence.reopen(self.pair)
            finally:    # If the command reaches RabbitMQ through HAProxy after all, the next attempt succeeds.
                self.switch.enable(self.pair.source, self.state["idle_servers"])
            self.journal.record(is_paused=False)

    # --- the end of both ---

    def rows(self) -> list[Item]:
        """Returns a report for each queue. Of the vhosts that an earlier cut-over has moved, it has only those with messages left."""
        before, after, pair = self._counts(BACKLOG), self._counts(ARRIVED), self.pair
        queues = pair.source.queues()
        left = counts(pair.source, lasting_queues(queues))
        there = pair.target.queues()

        def row(key: Key) -> Item:
            if is_stream(queues[key]):
                return {"backlog": None, "arrived": there.get(key, {}).get("messages"), "left": 0, "result": "copied"}
            missing = before.get(key, 0) - after.get(key, before.get(key, 0))
            result = f"{missing} fewer" if missing > 0 else "moves when due" if left[key] else "moved" if key in before else "empty"
            return {"backlog": before.get(key, 0), "arrived": after.get(key, None if key in before else 0), "left": left[key],
                    "result": result}

        return [{"vhost": key[0], "queue": key[1], **row(key)} for key in sorted({*left, *streams_among(queues)})
                if key[0] not in self.state.get("earlier_vhosts", []) or left.get(key)]

    def shortfalls(self) -> list[str]:
        """Names the queues that have received fewer messages than the source had."""
        before = self._counts(BACKLOG)
        return [named(key) for key, count in self._counts(ARRIVED).items() if count < before[key]]

    def remove(self) -> list[str]:
        """Removes what the cut-over has created for itself. RabbitMQ may have been stopped. Returns what is left to the operator."""
        pair = self.pair
        self._stop_shovels()
        fence.forget_copies(pair, pair.target if self.state["step"] == DONE else pair.source)
        advice = []
        if self.state["step"] == DONE:
            fence.seal(pair)
            advice = round_trip.discard_exchanges(pair)
        try:
            migrate_link.delete_objects(pair.rabbit)
            migrate_limits.restore_default_limits(pair.rabbit)
        except Failure:
            pass    # delete_users() reports it.
        if self.state.get("draining"):
            streams.forget(pair)
            closed = [one for one in fence.saved_permissions(pair) if not pair.source.covers(one["vhost"])]
            self.journal.write_list(fence.PERMISSIONS, closed)
            self.journal.record(**self.state["draining"], draining=None, lengths=lengths_of_drain(self.state))
            return ["The drain of the other vhosts continues."]
        advice += [*round_trip.about_exchanges(pair), *pair.delete_users()]
        pair.store.destroy()
        return advice
