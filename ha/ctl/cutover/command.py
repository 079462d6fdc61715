"""`migrate cutover`, and `migrate status` and `migrate finish` during one: the options, the refusals and the report."""

import contextlib
import math
import secrets
import time
import traceback
import typing

from ..cli import progress
from ..cli.call import Call
from ..cli.formatters import Report, Rows, render_rows
from ..cli.outcome import DATA, PARTIAL, SOFTWARE, TEMPORARY, BadUsage, Failure
from ..migrate import migrate_check, migrate_scheduled
from ..migrate.migrate_brokers import OWN_NAME, PROBE_S, Broker, Item, Rabbit
from ..migrate.migrate_findings import CONFLICT, NAMES_SHOWN, RISK, Finding, risk
from ..migrate.migrate_state import Store
from . import checks, drain, fence, steps, switch
from .journal import Journal, Stopped
from .pair import RABBITMQ, Pair
from .steps import Cutover
from .watchdog import Interrupted, Stalled, outlive_terminal

MAX_PAUSE_S = 30.0
OUTAGE_POLL_S = 1.0
NO_CUTOVER = "No cut-over is in progress."
SWITCHES = {"haproxy": list, "rabbitmq-servers": list, "warren-servers": list, "switch-command": str, "max-pause": float,
            "overtake": bool, "abort": bool, "back": bool}
USAGE = ("[--haproxy <socket> ... --rabbitmq-servers <servers> ... --warren-servers <servers> ...] [--switch-command <command>] "
         "[--max-pause <seconds>] [--overtake] [--dry-run] [--abort] [--back]")
DETAILS = [("--haproxy", "cutover: HAProxy's runtime API, as a socket's path or HOST:PORT; repeat the option for several"),
           ("--rabbitmq-servers, --warren-servers", "cutover: each broker's servers in HAProxy, as BACKEND/SERVER with any *"),
           ("--switch-command", f"cutover: a shell command that sends the clients to the broker in {switch.TARGET_VARIABLE}"),
           ("--max-pause", f"cutover: refuse if the estimated pause is longer (default: {MAX_PAUSE_S:g} s)"),
           ("--overtake", "cutover: instead of a longer pause, let new messages overtake the backlog"),
           ("--dry-run", "cutover: list the conflicts, the risks and each queue's plan, and estimate the pause"),
           ("--abort", "cutover: before the switch, return the messages and reopen the source"),
           ("--back", "cutover: move from Warren to RabbitMQ")]


def check_usage(call: Call) -> None:
    if call.words[0] != "cutover":
        for name in SWITCHES.keys() & call.options.keys():
            raise BadUsage(f"--{name} is an option of migrate cutover")
        return
    if len({bool(call.option(name)) for name in ("haproxy", "rabbitmq-servers", "warren-servers")}) > 1:
        raise BadUsage("--haproxy, --rabbitmq-servers and --warren-servers need each other")
    if call.option("abort") and (call.option("back") or call.option("dry-run")):
        raise BadUsage("--abort cannot be combined with --back or --dry-run")
    if not 0 <= call.option("max-pause", 0) < math.inf:
        raise BadUsage("--max-pause must be a number of seconds")


def _report(lines: list[str], findings: typing.Sequence[Finding] = (), rows: typing.Sequence[Item] = (), **data: typing.Any) -> Report:
    table = [render_rows(Rows(tuple(rows[0]), list(rows)), None, True)] if rows else []
    return Report("\n".join([*(finding.line() for finding in findings), *table, *lines]),
                  {"result": "ok", "findings": [finding._asdict() for finding in findings], "queues": list(rows), **data})


def _chosen(call: Call, earlier: Item) -> Item:
    """Returns the operator's choices. A repeated command keeps those that it does not give again."""
    return {"switch": switch.settings_of(call) or earlier.get("switch"),
            "max_pause_s": call.option("max-pause", earlier.get("max_pause_s", MAX_PAUSE_S)),
            "may_overtake": call.option("overtake", earlier.get("may_overtake", False)),
            "accepted": sorted({*earlier.get("accepted", []), *call.option("accept", [])})}


def _address_of(rabbit: Rabbit) -> Item:
    return {"url": rabbit.api.url, "addresses": rabbit.addresses, "stream_port": rabbit.stream_port}


def _require_switch(call: Call, settings: Item | None) -> None:
    if not settings:
        raise BadUsage("a cut-over needs --haproxy or --switch-command to send the clients to the other broker")
    if settings["has_command"] and not call.option("switch-command"):
        raise BadUsage("the --switch-command is not stored; give it again")


def cutover(call: Call, journal: Journal | None, administrator: Rabbit | None) -> Report:
    """Begins, continues, aborts or reverses a cut-over. `administrator` has the login from the command line, if that has a URL."""
    if journal and administrator and administrator.cluster_id() != journal.state["cluster_id"]:
        raise Failure(f"a cut-over with another RabbitMQ, at {journal.state['url']}, is in progress; see warrenctl migrate status")
    if call.option("abort"):
        return _abort(call, journal, administrator) if journal else _report([NO_CUTOVER, *fence.advice()], step=None)
    if journal and journal.state["is_back"] == call.option("back", journal.state["is_back"] and not administrator):
        is_further = call.option("vhost") and set(call.option("vhost")).isdisjoint(journal.all_vhosts())
        return (_begin if is_further and journal.state["step"] == steps.DRAIN else _resume)(call, journal, administrator)
    if journal and journal.state["step"] not in (steps.SWITCH, steps.DRAIN, steps.DONE):
        raise Failure("a cut-over in the other direction has not reached its switch; continue it, or end it with --abort")
    if not journal and not administrator:
        raise Failure(f"{NO_CUTOVER} Give RabbitMQ's management URL, such as http://HOST:15672", DATA)
    return _begin(call, journal, administrator)


def _begin(call: Call, switched: Journal | None, administrator: Rabbit | None) -> Report:
    """Checks everything, and only then writes the journal. This cut-over reverses the `switched` one, or moves further vhosts."""
    earlier = switched.state if switched else {}
    rabbit = administrator or Pair(call, typing.cast(Journal, switched)).rabbit
    warren, chosen = Broker("Warren", call.api, None), call.option("vhost", [])
    is_back = call.option("back", bool(earlier.get("is_back")) and not administrator)
    reversed_vhosts = switched.all_vhosts() if switched and earlier["is_back"] != is_back else []
    source, target = (warren, rabbit) if is_back else (rabbit, warren)
    if reversed_vhosts and chosen and set(chosen) != set(reversed_vhosts):
        raise Failure("this reverses all vhosts of the cut-over in progress; leave out --vhost")
    rabbit.vhosts = None
    for vhost in sorted(set(chosen) - set(source.vhost_names())):
        raise Failure(f"{source.title} has no vhost '{vhost}'", DATA)
    migrate_check.check_pair(rabbit, warren)
    unmoved = fence.unmoved_vhosts(source, target)
    rabbit.vhosts = warren.vhosts = reversed_vhosts or sorted(unmoved.intersection(chosen or unmoved))
    if not rabbit.vhosts:
        return _report([f"Nothing is left to move: these vhosts of {source.title} are empty, and admit no connection."], step=None)
    if not earlier:
        migrate_check.check_names(rabbit, Store(call))
    # In the form of a URI, the password is hidden in listings and in the audit log.
    state = {"step": steps.PREPARE, "is_back": is_back, "vhosts": rabbit.vhosts,
             "is_whole": earlier["is_whole"] if reversed_vhosts else not chosen,
             "login": earlier.get("login") or f"amqp://{OWN_NAME}:{secrets.token_hex(24)}@rabbitmq/", "cluster_id": rabbit.cluster_id(),
             "lengths": {}, "overtakes": False, "reverses": bool(reversed_vhosts), **_address_of(rabbit), **_chosen(call, {})}
    if reversed_vhosts:     # An abort has to know this while the target is down.
        state["target_delays"] = bool(migrate_scheduled.delayed_exchanges(target))
    elif earlier:
        state.update(lengths=steps.lengths_of_drain(earlier),
                     draining={name: value for name, value in earlier.items() if name not in ("login", "owner", "lengths", "draining")})
    if not call.option("dry-run"):
        _require_switch(call, state["switch"])
    plan = checks.make_plan(call, source, target, state)
    findings = [*plan.findings, *steps.pause_conflicts(plan, state),
                *(switch.Switch(call, state["switch"]).conflicts(rabbit) if state["switch"] else [])]
    if call.option("dry-run"):
        return _dry_run(plan, findings, state)
    steps.refuse_unsafe(findings, state["accepted"], "Nothing was changed.")
    journal = Journal(call, state)
    journal.claim(has_old_facts=bool(reversed_vhosts))
    pair = Pair(call, journal)
    pair.rabbit.policies_seen = rabbit.policies_seen
    return _run(pair, administrator, findings)


def _dry_run(plan: checks.Plan, findings: list[Finding], state: Item) -> Report:
    is_ready = not any(one.severity == CONFLICT or (one.severity == RISK and one.kind not in state["accepted"]) for one in findings)
    overtakes = state["may_overtake"] and plan.pause_s > state["max_pause_s"]
    result = _report([f"{plan.messages} messages move now, and {plan.scheduled} of delay queues when they are due.",
                      f"The move takes about {plan.pause_s:.0f} s, " + ("and new messages overtake it." if overtakes else
                                                                        "for which the clients pause."),
                      "The cut-over can start." if is_ready else "Resolve the conflicts and risks before the cut-over."],
                     findings, plan.rows, result="ok" if is_ready else "error", messages=plan.messages, scheduled=plan.scheduled,
                     pause_seconds=round(plan.pause_s, 1))
    if not is_ready:
        raise Failure(result.text, DATA, bare=True, data=result.data)
    return result


def _resume(call: Call, journal: Journal, administrator: Rabbit | None) -> Report:
    state = journal.state
    if call.option("dry-run"):
        return status(call, journal)
    if not set(call.option("vhost", [])) <= set(state["vhosts"]):
        advice = {steps.DRAIN: "leave those out", steps.DONE: "run warrenctl migrate finish first"}.get(state["step"], "complete it first")
        raise Failure(f"a cut-over of these vhosts is in progress: {', '.join(state['vhosts'])}; to move others, {advice}")
    if state["step"] in steps.ABORT_STEPS:
        raise Failure("the cut-over is being aborted; complete that with warrenctl migrate cutover --abort")
    changes = _chosen(call, state)
    if state["step"] not in (steps.DRAIN, steps.DONE):
        _require_switch(call, changes["switch"])
    if state["step"] in steps.UNDOABLE and not state.get("has_started_shovels"):
        changes["step"] = steps.CLOSE   # The source may have been reopened while the journal was unavailable.
    gives_way = call.option("overtake") and not state["may_overtake"] and state["step"] != steps.PREPARE
    journal.claim(**changes, **(_address_of(administrator) if administrator else {}), overtakes=bool(state["overtakes"] or gives_way))
    return _run(Pair(call, journal), administrator)


def _abort(call: Call, journal: Journal, administrator: Rabbit | None) -> Report:
    step = journal.state["step"]
    if step in (steps.SWITCH, steps.DRAIN, steps.DONE):
        option = "--no-back" if journal.state["is_back"] else "--back"
        raise Failure(f"the switch has begun, so both brokers can have new messages; reverse the cut-over with {option} instead")
    if journal.state.get("target_delays") and step == steps.PREPARE:
        steps.refuse_unsafe(risk("schedule", "the messages of delayed exchanges would no longer move when they are due; complete the "
                                             "reversal instead, and then cut over again", [Pair(call, journal).target.title]),
                            call.option("accept", []), "Nothing was aborted.")
    has_moved = step == steps.MOVE or journal.state["reverses"]     # A reversal has ended the drain of the target's messages.
    # Before the first shovel, the source has its whole backlog in order, and can open without waiting for the target.
    opens_first = journal.state["overtakes"] if step in steps.ABORT_STEPS else not journal.state.get("has_started_shovels")
    journal.claim(step=step if step in steps.ABORT_STEPS else steps.GATHER if has_moved else steps.REOPEN,
                  overtakes=bool(call.option("overtake") or opens_first),
                  switch=_chosen(call, journal.state)["switch"], **(_address_of(administrator) if administrator else {}))
    return _run(Pair(call, journal), administrator)


def _run(pair: Pair, administrator: Rabbit | None, findings: typing.Sequence[Finding] = ()) -> Report:
    call, state = pair.call, pair.journal.state

    def announce(text: str) -> None:
        pair.progress.end()
        if not pair.progress.silent:
            progress.write(f"{text}\n")

    work, rows = Cutover(pair, announce), []
    try:
        if state["step"] not in (steps.DONE, steps.ABORTED):
            pair.create_users(administrator, needs_rabbitmq=state["step"] == steps.PREPARE or
                              ("closed_at" in state and state["step"] not in steps.ABORT_STEPS))
            work.run()
            rows = [] if state["step"] == steps.ABORTED else work.rows()
        shortfalls = work.shortfalls() if call.words[0] == "cutover" else []
        findings, step = [*findings, *(drain.notes(pair) if work.remainder else [])], state["step"]
        advice = [] if work.remainder else work.remove()
    except (Exception, Interrupted, KeyboardInterrupt) as error:
        failure = _as_failure(error)
        call.api.connection.close()     # A request may have been interrupted.
        outcome = _undo(work, failure) if state["step"] in steps.UNDOABLE else _situation(pair)
        if state["step"] == steps.DRAIN:
            outcome += " Run warrenctl migrate finish to complete the cut-over." + (
                " If RabbitMQ is gone for good, add --accept unverified." if pair.is_forward else "")
        raise Failure(f"{failure.text}\n{outcome}", failure.code, data=failure.data and {**failure.data, "outcome": outcome}) from error
    finally:
        pair.progress.end()
    if step == steps.ABORTED:
        return _report([f"The cut-over is aborted. {pair.source.title} is open, and has all its messages.", *advice], step=step,
                       advice=advice)
    pause_s = round(state["opened_at"] - state["closed_at"], 1) if "opened_at" in state else 0
    lines = [f"The clients use {pair.target.title}" + (f", after a pause of {pause_s:g} s." if pause_s else "."),
             *(["Make the same change in HAProxy's configuration, because a reload undoes the switch."] if work.switch.proxies else []),
             *_outlook(pair, work.remainder, work.unseen), *advice]
    result = _report(lines, findings, rows, step=step, pause_seconds=pause_s, **_prospects(state, work.remainder, work.unseen))
    if shortfalls:
        raise Failure(f"{result.text}\nThese queues have fewer messages in {pair.target.title} than they had. Unless the messages have "
                      f"expired or were duplicates, look for a consumer or a purge: {', '.join(shortfalls)}", PARTIAL, bare=True,
                      data={**result.data, "result": "error"})
    return _unless_unseen(result)


def _as_failure(error: BaseException) -> Failure:
    """A reply that the command does not understand must not leave the clients paused either."""
    if isinstance(error, Failure):
        return error
    if isinstance(error, (Interrupted, KeyboardInterrupt)):
        return Failure(str(error) or "the command has received SIGINT", TEMPORARY)
    return Failure("".join(traceback.format_exception(error)).rstrip(), SOFTWARE)


def _undo(work: Cutover, failure: Failure) -> str:
    """Aborts after a failure in the pause, and says where the clients are. It gives up the order only if --overtake allows that.

    If an outage defeats the abort, it tries again when that is over, because nobody else would reopen the source."""
    pair, journal = work.pair, work.journal
    deadline = time.monotonic() + pair.call.timeout
    outlive_terminal()
    try:
        with pair.watchdog.armed():
            work.announce(f"failed: {failure.text}")
        while True:
            outages = pair.outages()
            try:
                with pair.watchdog.armed():
                    journal.check_owner()
                    advice = _abort(pair.call, journal, None).data["advice"]
                return "\n".join([f"The cut-over is aborted, and the clients use {pair.source.title} again. Remove the cause, and repeat "
                                  "the command.", *advice])
            except (Failure, Interrupted) as error:
                if not journal.state["is_paused"] or isinstance(error, Stopped):
                    raise
                outages += pair.outages()   # One can have begun or ended during the attempt.
                if work.can_reopen_alone() and RABBITMQ not in outages:
                    with contextlib.suppress(Failure, Interrupted, KeyError), pair.watchdog.armed():
                        work.reopen_alone()
                        return ("The clients use RabbitMQ again, and no message has moved. When Warren is available, complete the abort "
                                "with warrenctl migrate cutover --abort.")
                if not outages or _is_signal(error) or not _await_brokers(work, outages[-1], deadline):
                    raise
    except (Failure, Interrupted, KeyboardInterrupt) as error:
        reason: str = _as_failure(error).text
        text = f"{pair.source.title} was not reopened: {reason}" if journal.state["is_paused"] else reason
        return text if text.endswith(_situation(pair)) else f"{text}\n{_situation(pair)}"


def _is_signal(error: BaseException) -> bool:
    return any(isinstance(one, (Interrupted, KeyboardInterrupt)) and not isinstance(one, Stalled) for one in (error, error.__cause__))


def _await_brokers(work: Cutover, missing: str, deadline: float) -> bool:
    """Returns False if they are not available by `deadline`."""
    pair = work.pair
    if (left_s := deadline - time.monotonic()) > 0:
        work.announce(f"waiting: {missing} is unavailable. The clients are paused, and the abort continues if it returns within "
                      f"{left_s:.0f} s." + ("" if pair.is_forward else " To reopen Warren now, and give up the order, run warrenctl "
                                                                       "migrate cutover --abort --overtake."))
    while time.monotonic() < deadline:
        if not pair.outages():
            return True
        with pair.watchdog.armed():
            time.sleep(OUTAGE_POLL_S)
    return False


def _unless_unseen(result: Report) -> Report:
    if set(result.data["unseen"]) & set(result.data["remainder"]):
        raise Failure(result.text, TEMPORARY, bare=True, data={**result.data, "result": "error"})
    return result


def _prospects(state: Item, remainder: list[str], unseen: list[str]) -> Item:
    others = state["other_vhosts"]
    return {"remainder": remainder, "unseen": unseen, "other_vhosts": others, "can_stop_source": not (remainder or unseen or others)}


def _outlook(pair: Pair, remainder: list[str], unseen: list[str]) -> list[str]:
    source = pair.source.title
    if set(unseen) & set(remainder):
        return [f"Keep {source} running, because it has not shown that it is empty. Run warrenctl migrate finish to try again. If you "
                "have checked it yourself, add --accept unverified.", *(f"  {line}" for line in remainder[:NAMES_SHOWN])]
    if unseen and not remainder:
        return [f"The cut-over has ended without a proof that {source} is empty:", *(f"  {line}" for line in unseen[:NAMES_SHOWN])]
    if remainder:
        return [f"Keep {source} running. Its scheduled messages move when they are due, and warrenctl migrate status tells when it can be "
                "stopped. If other messages remain, run warrenctl migrate finish.", *(f"  {line}" for line in remainder[:NAMES_SHOWN])]
    if others := pair.journal.state["other_vhosts"]:
        return [f"No message is left in the moved vhosts. Keep {source} running for these, or move them too: {', '.join(others)}"]
    return [f"No message is left, so {source} can be stopped."]


def _situation(pair: Pair) -> str:
    """Tells the operator where the clients are, and what to do."""
    step = pair.journal.state["step"]
    if step in steps.ABORT_STEPS:
        if not pair.journal.state.get("is_paused"):
            return f"The abort is at the step '{step}'. Repeat warrenctl migrate cutover --abort. The clients use {pair.source.title}."
        return f"The clients are paused, and the abort is at the step '{step}'. Remove the cause, and run warrenctl migrate cutover " + (
            "--abort" if step == steps.REOPEN or pair.journal.state["overtakes"] else
            f"--abort\nTo reopen {pair.source.title} now, and give up the order of the queues that have begun to move, run warrenctl "
            "migrate cutover --abort --overtake")
    if step in (steps.DRAIN, steps.DONE):
        return f"The clients use {pair.target.title}."
    if step == steps.SWITCH:
        has_command = (pair.journal.state["switch"] or {}).get("has_command")
        return (f"The clients may be paused. {pair.source.title} stays closed, because some may use {pair.target.title} already. To "
                f"complete the switch, run warrenctl migrate cutover{' --switch-command COMMAND' if has_command else ''}")
    clients = f"The clients still use {pair.source.title}" if step == steps.PREPARE else "The clients are paused"
    return f"{clients}, at the step '{step}'. Repeat the command to continue, or add --abort."


def status(call: Call, journal: Journal) -> Report:
    """Records that the source is empty, so that the cut-over can be removed after the source has been stopped."""
    pair, step = Pair(call, journal), journal.state["step"]
    lines = [f"A cut-over from {pair.source.title} to {pair.target.title} is in progress; RabbitMQ is at {journal.state['url']}.",
             _situation(pair)]
    if step not in (steps.DRAIN, steps.DONE):
        return _report(lines, step=step, can_stop_source=False)
    held, unseen, _ = drain.remainder(pair, is_thorough=False) if step == steps.DRAIN else drain.Remainder([], [])
    remainder = [*unseen, *held]
    if step == steps.DRAIN:
        journal.state["other_vhosts"] = fence.other_vhosts(pair)
    else:
        unseen = journal.state.get("unseen", [])
    if not remainder and step == steps.DRAIN and not call.option("dry-run"):
        journal.record(step=steps.DONE)
        fence.seal(pair)
    lines += [*_outlook(pair, remainder, unseen), *([] if remainder else ["Run warrenctl migrate finish to remove the drain."])]
    return _unless_unseen(_report(lines, drain.notes(pair) if remainder else [], step=journal.state["step"],
                                  **_prospects(journal.state, remainder, unseen)))


def finish(call: Call, journal: Journal) -> Report:
    """Fails while the source has messages."""
    if journal.state["step"] not in (steps.DRAIN, steps.DONE):
        raise Failure(f"a cut-over is in progress. {_situation(Pair(call, journal))}".replace("the command", "warrenctl migrate cutover"))
    journal.claim(is_schedule_over="schedule" in call.option("accept", []))
    pair = Pair(call, journal)
    if pair.is_forward and "unverified" in call.option("accept", []) and RABBITMQ in pair.outages(min(steps.RETRY_S, call.timeout)):
        pair.rabbit.api.timeout = PROBE_S   # Removing the cut-over still tries it.
        if journal.state["step"] == steps.DRAIN:
            Cutover(pair, progress.write).end_without_rabbitmq()
    result = _run(pair, None)
    if result.data["remainder"]:
        raise Failure(result.text, TEMPORARY, bare=True, data={**result.data, "result": "error"})
    return result
