"""ha/drill: its options, and which drill they mean."""

import argparse
import contextlib
import json
import os
import pathlib
import signal
import sys
import time

LIB = pathlib.Path(__file__).resolve().parent.parent
sys.path[:0] = [str(LIB), str(LIB.parent)]      # clusters and clients; ctl
import amqp
import drill_page
import drill_preflight
import drill_record
import drill_rounds
import random_drill
import sites_drill
from cluster_node import Problem
from ctl.outcome import Failure
from drill_cluster import own_cluster, refuse_beside_a_service, running_cluster
from drill_elsewhere import Elsewhere, Login, address_of, seen_from_outside
from drill_faults import FAULTS
from drill_outside import CannotBreak
from drill_plan import OUTSIDE, Step, read_plan

DESCRIPTION = """\
Runs marked traffic through a cluster, breaks something, and reports what the clients saw.

A cluster that runs elsewhere needs a user and a way to break something; the drill makes queues of its own, and deletes them:

  ha/drill --url https://mq1:15671 --username drill --tls --target leader --hold 5 \\
      --fault-command 'ssh {host} systemctl kill -s KILL warren' --heal-command 'ssh {host} systemctl start warren'
  ha/drill --url http://mq1:15672 --address vip:5672 --haproxy /run/haproxy/admin.sock --rounds 5
  ha/drill --plan monthly.json --html december.html --json december.json --compare november.json

On this machine, with the processes at hand:

  ha/drill --fault kill-leader --rounds 20           a cluster of its own, taken down at the end
  ha/drill --fault pause-leader --dir .cluster       the cluster that ha/cluster up has started
  ha/drill --fault partition-leader                  as root: each node in a network namespace of its own
  ha/drill --fault random --nodes 5 --rounds 20      Jepsen's queue workload; --seed N repeats the order of its faults

Faults:

  kill-leader       kill -9 of the node that leads the first queue; it comes back after --hold seconds
  kill-all          kill -9 of every node at the same time, then a start of all
  pause-leader      the leader hangs (SIGSTOP) for --hold seconds
  partition-leader  the leader cannot reach the other nodes for --hold seconds, but clients can reach it
  rolling-restart   every node in turn is stopped in good order and started again; a nack is a broken promise, too
  none              nothing: what the traffic itself costs
  random            kills, pauses, halves, rings of overlapping majorities, nodes alone, by seed; see below
  command           what --fault-command says, for one node; then --heal-command. {host}, {node}, {name} (without what stands before
                    the @) and {queue} stand for the target's
  haproxy           HAProxy puts one node into maintenance and cuts its sessions, for --hold seconds

The last two, and none, are for clusters elsewhere, too. They begin only while all nodes run, and the drill must see them take
effect. A plan is a file with several faults,
promises and all else that the switches say; its form is told at the top of ha/lib/drills/drill_plan.py.

Publishers wait for confirms and publish again what is unconfirmed when their connection breaks. Consumers ack everything, and
prove from time to time that the broker knows their acks. The report, after all rounds:

  lost                         confirmed, never delivered                                         broken promise
  resurrected                  delivered although its ack was known to the broker                 broken promise
  reordered                    before its predecessor of the same channel, without the flag       broken promise
  duplicated_unflagged         delivered again without the redelivered flag                       broken promise
  redelivered_on_open_channel  delivered again to a channel that still held it                    broken promise
  returned                     the broker did not find a queue that is there                      broken promise
  unconfirmed                  never confirmed, also not long after the fault                     broken promise
  duplicated_redelivered       delivered again with the flag, after a consumer's connection broke
  duplicated_by_republishing   published twice because the first confirm did not arrive
  longest_pause_ms             longest wait for a confirm, and the same for publishers whose connection lived

With --fault random five clients, each with one node, put and take one number at a time. Then all is healed and the queue drained:

  lost                         put and confirmed, never taken                                     broken promise
  unexpected                   taken, but never put                                               broken promise
  duplicated_unflagged         taken again without the redelivered flag                           broken promise
  recovered                    taken though the put was never answered
  unknown, refused             puts without an answer, puts with a nack

As root its nodes are in network namespaces; otherwise, or with --dir, there are kills and pauses only.

Two sites (--sites 2): two clusters linked both ways by federation, marked traffic into both, every message due at both.

  ha/drill --sites 2 --dedup --rounds 5

  cut-slow-kill     the line slow (100 ms each way), a node killed on each side, the line cut and healed, the nodes back; the default
  cut-link          the line cut for --hold seconds; as root in network namespaces, else by a forwarder on loopback
  slow-link         the line slow for --hold seconds
  kill-both-sides   kill -9 of a leader on each side

The report has for each site: lost (broken promise), duplicated without and with the redelivered flag, reordered, longest lag from
publishing to arrival. Federation delivers at least once, so duplicated is a broken promise only with --dedup: then queues know
repeats (x-message-deduplication).

--promise longest_pause_ms=5000 promises more, of any figure of the report.

Exit code: 0 all promises kept, 1 one was broken, 2 the drill could not run, or could not break what it should.
"""


def make_parser():
    parser = argparse.ArgumentParser(prog="ha/drill", description=DESCRIPTION,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--fault", choices=(*FAULTS, "random", *OUTSIDE) + sites_drill.FAULTS, metavar="FAULT",
                        help="one of those above; default kill-leader, of two sites cut-slow-kill, elsewhere none")
    parser.add_argument("--sites", type=int, choices=(1, 2), default=1, help="2: two clusters, linked both ways")
    parser.add_argument("--dedup", action="store_true", help="two sites: each message once per site")
    parser.add_argument("--seed", type=int, help="of --fault random: the same faults in the same order")
    parser.add_argument("--rounds", type=int, default=3, help="how often the fault happens (default %(default)s)")
    parser.add_argument("--hold", type=float, help="seconds that the damage lasts (default: by fault)")
    parser.add_argument("--queues", type=int, default=4, help="queues, with a publisher and a consumer each (default %(default)s)")
    parser.add_argument("--rate", type=float, default=1000, help="messages a second over all queues (default %(default)s)")
    parser.add_argument("--size", type=int, default=128, help="bytes of a body (default %(default)s)")
    parser.add_argument("--dir", help="directory of a running cluster; without, the drill starts one of its own")
    parser.add_argument("--nodes", type=int, default=3, help="of a cluster of its own (default %(default)s)")
    parser.add_argument("--direct", action="store_true", help="clients connect to the nodes, not to HAProxy")
    parser.add_argument("--binary", help="use this warrend for a cluster of its own instead of building one")
    parser.add_argument("--set", action="append", default=[], metavar="KEY=VALUE", help="a line for every node's configuration")
    parser.add_argument("--json", metavar="FILE", help="write the report there too; - prints it and nothing else")
    parser.add_argument("--keep", action="store_true", help="leave a cluster of its own running for a look")
    elsewhere = parser.add_argument_group("a cluster that runs elsewhere")
    elsewhere.add_argument("--url", help="a node's management API: where clients connect, who leads, who is down")
    elsewhere.add_argument("--address", action="append", metavar="HOST[:PORT]",
                           help="where clients connect (again for more); default: the nodes' own ports")
    elsewhere.add_argument("--username", default=os.environ.get("WARREN_USERNAME", "guest"), help="who logs in (WARREN_USERNAME)")
    elsewhere.add_argument("--password", default=os.environ.get("WARREN_PASSWORD", "guest"),
                           help="better in WARREN_PASSWORD, where no list of processes shows it")
    elsewhere.add_argument("--vhost", default="/", help="where the drill's queues are (default %(default)s)")
    elsewhere.add_argument("--tls", action="store_true", help="clients speak TLS")
    elsewhere.add_argument("--ca-file", help="who signs for the nodes; default: whom this machine trusts")
    elsewhere.add_argument("--insecure", action="store_true", help="nobody has to sign for the nodes")
    breaks = parser.add_argument_group("faults without processes")
    breaks.add_argument("--fault-command", metavar="COMMAND", help="breaks one node")
    breaks.add_argument("--heal-command", metavar="COMMAND", help="mends it after --hold seconds")
    breaks.add_argument("--check-command", metavar="COMMAND",
                        help="exits with 0 while the fault is in effect; for faults that the drill cannot see, such as a slow network")
    breaks.add_argument("--target", default="leader", help="leader (of the first queue), random, each (in turn), or a node's name")
    breaks.add_argument("--haproxy", default="", metavar="SOCKET", help="HAProxy's stats socket, level admin: a path, or host:port")
    record = parser.add_argument_group("plan and report")
    record.add_argument("--plan", metavar="FILE", help="several faults, one after the other")
    record.add_argument("--promise", action="append", default=[], metavar="NAME=LIMIT", help="a figure that may not be higher")
    record.add_argument("--title", help="of the report")
    record.add_argument("--html", metavar="FILE", help="write the report as a page with charts")
    record.add_argument("--share", action="store_true", help="leave the report with the cluster, whose management page lists the latest; "
                                                             "needs the tag administrator")
    record.add_argument("--compare", metavar="FILE", help="the JSON of an earlier drill")
    return parser


def parse_arguments():
    """What the command line says counts more than the plan."""
    parser = make_parser()
    options = parser.parse_args()
    options.steps, options.promises = [], {}
    try:
        if options.plan:
            settings, steps = read_plan(options.plan, (*FAULTS, *OUTSIDE))
            limits, addresses = settings.pop("promises", {}), options.address
            parser.set_defaults(**settings)
            options = parser.parse_args()
            options.steps, options.promises, options.address = steps, limits, addresses or settings.get("address")
        options.promises = {**options.promises, **dict(map(drill_record.parse_promise, options.promise))}
        check(parser, options)
        drill_preflight.check(options, kind_of(options).measured())
    except Problem as problem:
        parser.error(str(problem))
    return options


def kind_of(options):
    """The module that runs this drill."""
    return sites_drill if options.sites == 2 else random_drill if options.fault == "random" else drill_rounds


def check(parser, options):
    """Fills in the faults, and refuses what cannot be."""
    options.elsewhere = bool(options.url or options.address)
    if options.fault_command is not None:       # An empty one, from an unset variable, is refused below.
        options.fault = options.fault or "command"
    faults = sites_drill.FAULTS if options.sites == 2 else (*FAULTS, "random", *OUTSIDE)
    options.fault = options.fault or (("haproxy" if options.haproxy else "none") if options.elsewhere else faults[0])
    if options.fault not in faults:
        parser.error(f"{options.fault} is not for {'two sites' if options.sites == 2 else 'one site'}: {', '.join(faults)}")
    if options.dedup and options.sites != 2:
        parser.error("--dedup is for two sites: --sites 2")
    if options.rounds < 1 or options.queues < 1 or options.rate <= 0:
        parser.error("rounds, queues and rate must be positive")
    if options.fault == "command" and not options.fault_command:
        parser.error("what breaks a node? Say it with --fault-command")
    options.steps = options.steps or [Step(options.fault, "", options.rounds, options.hold, options.target,
                                           options.fault_command or "", options.heal_command or "", options.check_command or "")]
    inside = [step.fault for step in options.steps if step.fault not in ("none", *OUTSIDE)]
    if options.elsewhere and (inside or options.sites == 2):
        parser.error(f"{inside[0] if inside else '--sites 2'} needs the processes of the nodes: name a directory of ha/cluster with "
                     "--dir; elsewhere a fault is a --fault-command, or HAProxy's")
    if options.share and (options.sites == 2 or not (options.url or options.dir)):
        parser.error("--share leaves the report with a cluster that stays: name it with --url or --dir")
    if options.elsewhere and options.dir:
        parser.error("--dir is a cluster of this machine, --url and --address are for one elsewhere")


@contextlib.contextmanager
def place(options, say):
    """The cluster of this drill, and its namespaces."""
    if options.elsewhere:
        login = Login([address_of(text, options.tls) for text in options.address or []], options.url or "", options.username,
                      options.password, options.vhost, options.tls, options.ca_file, not options.insecure)
        yield Elsewhere(login), None
        return
    if not options.dir:
        refuse_beside_a_service(options)
    with running_cluster(options) if options.dir else own_cluster(options, say) as found:
        yield found


def facts_of(cluster):
    """What the report says of the cluster; little when no node can be asked."""
    try:
        return seen_from_outside(cluster).facts()
    except Problem:
        return {"nodes": [node.name for node in cluster.nodes]}


def complete(result, kind, cluster, options):
    """What all reports have."""
    title = options.title or f"Drill: {result['fault']}"
    traffic = {"queues": options.queues, "rate": options.rate, "size": options.size, "vhost": options.vhost, "tls": options.tls}
    drill_record.hold_to(result, options.promises, kind.promises(options))
    drill_record.sign(result, title, cluster, traffic)
    if options.compare:
        result["compared_with"] = options.compare
        result["compared"] = drill_record.compare(drill_record.read(options.compare), result)
    if options.html:
        pathlib.Path(options.html).write_text(drill_page.page(result), encoding="utf-8")


def share(cluster, result):
    """The drill has been, whatever comes of this."""
    try:
        seen_from_outside(cluster).keep(result)
    except Problem as problem:
        print(f"drill: the cluster did not take the report: {problem}", file=sys.stderr)


def main():
    options = parse_arguments()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(2))  # so that what was started is stopped
    began = time.monotonic()
    kind = kind_of(options)

    def say(text):
        print(f"[{time.monotonic() - began:5.1f} s] {text}", file=sys.stderr, flush=True)

    try:
        if options.compare:
            drill_record.read(options.compare)      # before an hour's work
        if kind is sites_drill:
            result, facts = sites_drill.run(options, say), {"sites": 2, "nodes": options.nodes}
        else:
            with place(options, say) as (cluster, namespaces):
                facts = facts_of(cluster)
                result = kind.run(cluster, namespaces, options, say)
                complete(result, kind, facts, options)
                if options.share:
                    share(cluster, result)
        if kind is sites_drill:
            complete(result, kind, facts, options)
    except (Problem, CannotBreak, Failure, OSError) as problem:
        print(f"drill: {problem}", file=sys.stderr)
        return 2
    except amqp.LOSSES as problem:
        print(f"drill: the cluster does not serve: {problem}", file=sys.stderr)
        return 2
    if options.json == "-":
        print(json.dumps(result, indent=1))
    else:
        kind.print_report(result)
        if options.compare:
            drill_record.print_comparison(result)
        if options.json:
            pathlib.Path(options.json).write_text(json.dumps(result, indent=1) + "\n")
    return 1 if result["broken_promises"] else 0


if __name__ == "__main__":
    sys.exit(main())
