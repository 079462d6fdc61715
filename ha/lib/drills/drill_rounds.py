"""The drill with marked traffic: step by step and round by round a fault, and how long confirms paused for it."""

import contextlib
import os
import time

import amqp
import drill_amqp10
import drill_kafka
import drill_majority
import drill_proxies
import drill_report
import drill_sickness
import drill_sides
import drill_stomp
from cluster_node import Problem
from drill_cluster import has_fault
from drill_faults import FAULTS, Faults
from drill_ledger import Ledger
from drill_mqtt import MqttTraffic
from drill_outside import CannotBreak, OutsideFaults
from drill_plan import OUTSIDE
from drill_timeline import merge, percentile
from drill_traffic import Traffic
from proxy_pair import ProxyPair

STEADY_TIMEOUT = 60.0
END_TIMEOUT = 60.0
PROMISES = ("lost", "resurrected", "reordered", "duplicated_unflagged", "redelivered_on_open_channel", "returned", "foreign",
            "unconfirmed")
FIGURES = ("published", "confirmed", "republished", "nacked", "delivered", "lost", "duplicated_redelivered",
           "duplicated_unflagged", "redelivered_on_open_channel", "duplicated_by_republishing", "reordered", "resurrected",
           "returned", "unconfirmed", "connections_lost", "longest_pause_ms", "longest_pause_connection_kept_ms",
           "median_pause_connection_kept_ms", "confirmed_per_second", "confirm_p50_ms", "confirm_p99_ms")


def run(cluster, namespaces, options, say):
    """The drill; gives the report. Raises CannotBreak, after the traffic has ended, when a fault could not be caused."""
    for step in options.steps:
        if step.fault in drill_sides.FAULTS:
            drill_sides.check_cluster(cluster, step.fault)
    with ProxyPair(cluster, namespaces) if has_fault(options, drill_proxies.FAULTS) else contextlib.nullcontext() as proxies:
        return run_traffic(cluster, namespaces, proxies, options, say, getattr(cluster, "disks", {}))


def run_traffic(cluster, namespaces, proxies, options, say, disks, sick_faults=drill_sickness.SickFaults):
    addresses = [proxies.address] if proxies else cluster.addresses()
    if options.direct:
        addresses = [(node.host, node.amqp_port) for node in cluster.servers]
    ledger = Ledger()
    queues = [f"drill.{os.getpid()}.{at + 1}" for at in range(options.queues)]
    kind = MqttTraffic if options.mqtt else Traffic
    kafka_rate = options.rate / 2 if options.kafka else 0
    traffic = kind(ledger, addresses, queues, options.rate - kafka_rate, options.size, getattr(cluster, "options", None))
    if options.stomp:
        drill_stomp.use_stomp(traffic, options.stomp_address or cluster.stomp_addresses(options.direct))
    if options.amqp10:
        drill_amqp10.use_amqp10(traffic, beside_stomp=options.stomp)
    if options.mqtt:
        traffic.use_mqtt(options.mqtt_address or cluster.mqtt_addresses(options.direct))
    outside = OutsideFaults(cluster, traffic, options.haproxy, say)
    outside.validate(options.steps)
    injectors = {**dict.fromkeys(FAULTS, Faults(cluster, namespaces, say)), **dict.fromkeys(OUTSIDE, outside),
                 **dict.fromkeys(drill_majority.FAULTS, drill_majority.MajorityFaults(cluster, say)),
                 **dict.fromkeys(drill_sides.FAULTS, drill_sides.SideFaults(cluster, namespaces, traffic, say)),
                 **dict.fromkeys(drill_sickness.FAULTS, sick_faults(cluster, namespaces, disks, traffic, say)),
                 **dict.fromkeys(drill_proxies.FAULTS, drill_proxies.ProxyFaults(proxies, traffic, say))}
    rounds = Rounds(cluster, traffic, injectors, say)
    troubles, unable = [], None
    if options.kafka:
        settings = drill_kafka.settings_of(options.kafka_address or cluster.kafka_addresses(options.direct), traffic.login, options.ca_file)
        topic = drill_kafka.Topic(traffic, settings, kafka_rate, options.size)
        topic.create()
    traffic.start()
    try:
        rounds.run(options.steps)
    except CannotBreak as error:
        unable = error
    except (Problem, TimeoutError) as error:
        troubles.append(str(error))
    say("waiting for the last confirms and deliveries")
    unconfirmed = traffic.finish_publishing(END_TIMEOUT)
    traffic.finish_consuming(END_TIMEOUT)
    try:
        traffic.drain()
        traffic.remove()
        if options.kafka:
            topic.remove()
    except Problem as error:
        troubles.append(str(error))
    except amqp.LOSSES as error:
        troubles.append(f"the queues could not be read to the end: {error}")
    if unable:
        raise unable
    return report(ledger, options, rounds, unconfirmed, troubles)


class Rounds:
    """Carries out the steps, and remembers how each round went and when something was broken."""

    def __init__(self, cluster, traffic, injectors, say):
        self.cluster, self.traffic, self.injectors, self.say = cluster, traffic, injectors, say
        self.began = time.monotonic()
        self.done, self.broken = [], []

    def run(self, steps):
        """Raises Problem when traffic does not flow."""
        total = sum(step.rounds for step in steps)
        for step in steps:
            for _ in range(step.rounds):
                self.round(step, f"round {len(self.done) + 1} of {total}")

    def round(self, step, what):
        if getattr(self.cluster, "witness", None) or step.fault in (*drill_sides.FAULTS, *drill_sickness.FAULTS):
            self.cluster.wait_redundant(STEADY_TIMEOUT)
        if step.fault in drill_sides.FAULTS:
            self.injectors[step.fault].prepare()
        if not self.traffic.wait_steady(STEADY_TIMEOUT):
            raise Problem(f"{what}: publishers received no confirms before the fault: " + self.traffic.problems())
        self.traffic.take_pauses()
        began, record = time.monotonic(), {}
        try:
            self.injectors[step.fault].inject(step, self.traffic.target, record)
            if not self.traffic.wait_steady(STEADY_TIMEOUT):
                raise Problem(f"{what}: confirms did not resume after the fault: " + self.traffic.problems())
        finally:
            if step.fault != "none":
                self.broken.append({"from_s": round(began - self.began, 1), "to_s": round(time.monotonic() - self.began, 1),
                                    "what": step.name(), **record})
        kept, broken = (seconds * 1000 for seconds in self.traffic.take_pauses())
        self.done.append({"step": step.name(), "pause_ms": round(max(kept, broken), 1), "pause_connection_kept_ms": round(kept, 1)})
        self.say(f"{what}: confirms paused for {max(kept, broken):.0f} ms ({kept:.0f} ms for publishers that stayed connected)")


def report(ledger, options, rounds, unconfirmed, troubles):
    missing, done, seconds = ledger.missing(), rounds.done, time.monotonic() - rounds.began
    timeline, waits = merge([publisher.track for publisher in rounds.traffic.publishers], rounds.began)
    result = {"fault": ", ".join(dict.fromkeys(step.name() for step in options.steps)), "rounds": len(done),
              "seconds": round(seconds, 1), **ledger.figures(), "lost": len(missing), "unconfirmed": unconfirmed,
              "longest_pause_ms": max((one["pause_ms"] for one in done), default=0.0),
              "longest_pause_connection_kept_ms": max((one["pause_connection_kept_ms"] for one in done), default=0.0),
              "median_pause_connection_kept_ms": median([one["pause_connection_kept_ms"] for one in done]),
              "confirmed_per_second": round(sum(waits.values()) / max(len(timeline), 1), 1),
              "confirm_p50_ms": percentile(waits, 0.5), "confirm_p99_ms": percentile(waits, 0.99),
              "pauses": done, "faults": rounds.broken, "timeline": timeline, "examples": ledger.examples(missing)}
    if has_fault(options, drill_proxies.FAULTS):
        result[drill_proxies.FIGURE] = max((fault.get("address_move_ms", 0) for fault in rounds.broken), default=0)
    if has_fault(options, drill_sickness.FAULTS):
        result[drill_sickness.FIGURE] = max((fault.get("pause_others_ms", 0) for fault in rounds.broken), default=0)
    result["broken_promises"] = drill_report.broken(result, promises(options)) + troubles
    return result


def measured():
    """The figures that a promise may name."""
    return tuple(dict.fromkeys((*FIGURES, *PROMISES, drill_proxies.FIGURE, drill_sickness.FIGURE, "rounds", "seconds")))


def promises(options):
    """Figures that must be zero. A stop in good order hands over first: a client may have to reconnect, but what it publishes is not
    refused."""
    return PROMISES + (("nacked",) if all(step.fault == "rolling-restart" for step in options.steps) else ())


def median(values):
    ordered = sorted(values)
    return ordered[len(ordered) // 2] if ordered else 0.0


def print_report(result):
    drill_report.print_figures(result, [name for name in (*FIGURES, drill_proxies.FIGURE, drill_sickness.FIGURE) if name in result])
    for fault in result["faults"]:
        print(f"at {fault['from_s']:g} s: {drill_report.describe(fault)}")
    drill_report.print_verdict(result, result["fault"], {"": result["examples"]})
