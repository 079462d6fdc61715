"""ha/drill --fault switchover, lose-site or failback: traffic through the HAProxy of a primary and its standby, and a report."""

import argparse
import contextlib
import os
import time
from collections.abc import Callable, Iterator
from typing import Any

import amqp
import drill_report
from cluster_layout import standby_layout
from cluster_node import Problem
from drill_cluster import refuse_beside_a_service
from drill_timeline import merge
from drill_traffic import Traffic
from pair import TIMEOUT, Pair, is_pair, temporary_pair, wait_for
from program import program, settings_of
from standby_faults import Faults
from standby_ledger import StandbyLedger
from two_sites import other

FAULTS = ("switchover", "lose-site", "failback")
WAN_MS, WAN_MS_MAX = 50.0, 500.0
HOLD_S = 1.0          # from the loss of the primary to the failover command
STEADY_S = 1.0        # of undisturbed traffic before each round
STORED_RATE = 100.0   # messages a second that measure the recovery point, which therefore has a resolution of 10 ms
ZERO = ("lost", "resurrected", "reordered", "duplicated_unflagged", "redelivered_on_open_channel", "returned", "foreign", "unconfirmed")
# A figure of the report, the figure of an event that it is the highest of, and its heading in the table of events.
WORST = (("longest_pause_ms", "pause_ms", "pause"), ("longest_recovery_ms", "recovery_ms", "recovery time"),
         ("rpo_measured_ms", "rpo_measured_ms", "measured RPO"), ("rpo_advertised_ms", "rpo_advertised_ms", "advertised RPO"))
Report = dict[str, Any]
Say = Callable[[str], None]


class StandbyTraffic(Traffic):
    """Adds a last queue that has no consumer until the end. Its backlog must survive every change of roles."""

    def __init__(self, ledger: StandbyLedger, address: tuple[str, int], options: argparse.Namespace) -> None:
        queues = [f"drill.{os.getpid()}.{name}" for name in (*range(1, options.queues + 1), "stored")]
        super().__init__(ledger, [address], queues, options.rate / options.queues * len(queues), options.size)
        self.publishers[-1].rate = STORED_RATE
        self.last_consumer = self.consumers.pop()

    def finish(self) -> int:
        """Consumes everything and deletes the queues. Returns the number of messages that were never confirmed."""
        unconfirmed = int(self.finish_publishing(TIMEOUT))
        self.consumers.append(self.last_consumer)
        self.last_consumer.start()
        self.finish_consuming(TIMEOUT)
        self.drain()
        self.administer("queue.delete")
        return unconfirmed


def check(options: argparse.Namespace) -> None:
    """Raises Problem for options that this kind of drill cannot follow."""
    if options.direct or options.keep or options.share or options.plan:
        raise Problem(f"the fault {options.fault} cannot be combined with --direct, --keep, --share or --plan")
    if options.dir and options.fault != "switchover":
        raise Problem(f"the fault {options.fault} discards data, and needs a temporary pair; omit --dir")
    if options.dir and (options.wan_ms is not None or options.standby_nodes is not None):
        raise Problem("--wan-ms and --standby-nodes describe a temporary pair; omit them or --dir")
    if options.wan_ms is not None and not 1 <= options.wan_ms <= WAN_MS_MAX:
        raise Problem(f"--wan-ms must be from 1 to {WAN_MS_MAX:g}")
    if not all(count is None or 1 <= count <= 9 for count in (options.nodes, options.standby_nodes)):
        raise Problem("--nodes and --standby-nodes must be from 1 to 9")


@contextlib.contextmanager
def place(options: argparse.Namespace, say: Say) -> Iterator[Pair]:
    if options.dir:
        if not is_pair(options.dir) or not Pair(options.dir).with_haproxy:
            raise Problem(f"{options.dir} has no primary and standby behind HAProxy; start them with ha/cluster up --standby")
        yield Pair(options.dir)
        return
    refuse_beside_a_service(options)
    nodes = options.layout, standby_layout(options.standby_nodes, options.layout)
    with temporary_pair(nodes, program(options.binary, say), settings_of(options.set), options.wan_ms or WAN_MS) as pair:
        say(f"started a primary with {nodes[0].nodes} and a standby with {nodes[1].nodes} nodes, {pair.wan_ms:g} ms apart, in {pair.dir}")
        yield pair


def run(options: argparse.Namespace, say: Say) -> tuple[Report, Report]:
    """Runs the drill. Returns its report, and the facts about the pair."""
    with place(options, say) as pair:
        pair.wait_following(other(pair.wait_primary()))
        facts = {"nodes": [len(cluster.nodes) for cluster in pair.sites.values()], "wan_ms": pair.wan_ms}
        return run_rounds(pair, options, say), facts


def wait_replicated(pair: Pair) -> None:
    """Waits until the standby has all that has happened so far. A failover before then could give up the queues themselves."""
    began, standby = time.monotonic(), other(pair.wait_primary())

    def has_passed() -> bool:
        asked_at, rpo_ms = time.monotonic(), pair.status(standby).get("rpo_ms")
        return rpo_ms is not None and asked_at - rpo_ms / 1000 > began
    wait_for(f"site {standby} has caught up with the primary", has_passed)


def run_rounds(pair: Pair, options: argparse.Namespace, say: Say) -> Report:
    ledger = StandbyLedger()
    traffic = StandbyTraffic(ledger, pair.address(), options)
    faults = Faults(pair, traffic, ledger, HOLD_S if options.hold is None else options.hold, say)
    began, spans, troubles, unconfirmed = time.monotonic(), [], [], 0
    traffic.start()
    try:
        for number in range(1, options.rounds + 1):
            if not traffic.wait_steady(TIMEOUT):
                raise Problem(f"round {number}: publishers received no confirms before the fault: {traffic.problems()}")
            wait_replicated(pair)
            time.sleep(STEADY_S)
            say(f"round {number} of {options.rounds}")
            from_s = round(time.monotonic() - began, 1)
            getattr(faults, options.fault.replace("-", "_"))()
            spans.append({"from_s": from_s, "to_s": round(time.monotonic() - began, 1), "what": options.fault})
    except (Problem, OSError) as error:
        troubles.append(str(error))
    say("waiting for the last confirms and deliveries")
    try:
        unconfirmed = traffic.finish()
    except amqp.LOSSES as error:
        troubles.append(f"the queues could not be emptied and deleted: {error}")
    for event in faults.events:
        if "failover" in event:
            event.update(ledger.outcome(event.pop("failover"), traffic.publishers[-1].number))
    result = {"fault": options.fault, "rounds": len(spans), "seconds": round(time.monotonic() - began, 1),
              **figures(ledger, faults.events, unconfirmed), "events": faults.events, "faults": spans,
              "timeline": merge([publisher.track for publisher in traffic.publishers], began)[0],
              "examples": ledger.examples(ledger.missing())}
    return {**result, "broken_promises": drill_report.broken(result, ZERO) + troubles}


def figures(ledger: StandbyLedger, events: list[Report], unconfirmed: int) -> Report:
    return {**ledger.figures(), "lost": len(ledger.missing()), "unconfirmed": unconfirmed,
            "repeated_after_failover": ledger.repeated_after_failover,
            "only_in_export": sum(event.get("only_in_export", 0) for event in events),
            **{name: max((event.get(key, 0) for event in events), default=0) for name, key, _ in WORST}}


def measured() -> tuple[str, ...]:
    """The figures that a promise may name."""
    return ("rounds", "seconds", *figures(StandbyLedger(), [], 0))


def promises(_options: argparse.Namespace) -> tuple[str, ...]:
    return ZERO


def print_report(result: Report) -> None:
    drill_report.print_figures(result, ("published", "confirmed", "delivered", *ZERO, "duplicated_redelivered",
                                        "duplicated_by_republishing", "repeated_after_failover", "only_in_export"))
    columns = [(key, f"{heading} (ms)") for _, key, heading in WORST if any(key in event for event in result["events"])]
    print(f"\n{'event':<42}" + "".join(f"{heading:>21}" for _, heading in columns))
    for event in result["events"]:
        print(f"{event['what']:<42}" + "".join(f"{event.get(key, '-'):>21}" for key, _ in columns))
    drill_report.print_verdict(result, result["fault"], {"": result["examples"]})
