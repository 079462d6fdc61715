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
import drill_disks
import drill_faults
import drill_majority
import drill_page
import drill_preflight
import drill_proxies
import drill_record
import drill_rounds
import drill_sickness
import drill_sides
import drill_stomp
import overload_drill
import random_drill
import sites_drill
import standby_drill
from cluster_layout import new_layout
from cluster_node import Problem
from ctl.client.api import login_of
from ctl.cli.outcome import Failure
from drill_cluster import breaks_disks, has_fault, own_cluster, refuse_beside_a_service, running_cluster
from drill_elsewhere import Elsewhere, Login, address_of, seen_from_outside
from drill_outside import CannotBreak
from drill_plan import OUTSIDE, Step, read_plan

FAULTS = (*drill_faults.FAULTS, *drill_majority.FAULTS, *drill_sickness.FAULTS, *drill_sides.FAULTS, *drill_proxies.FAULTS)
ALL_FAULTS = (*FAULTS, "random", overload_drill.FAULT, *OUTSIDE, *sites_drill.FAULTS, *standby_drill.FAULTS)

DESCRIPTION = """\
Sends numbered messages through a cluster, injects a fault, and reports lost, duplicated and reordered messages and how long
confirms paused. The drill creates its own queues and deletes them at the end.

To test a deployed cluster, give the drill a user and a way to cause the fault:

  ha/drill --url https://mq1:15671 --username drill --tls --target leader --hold 5 \\
      --fault-command 'ssh {host} systemctl kill -s KILL warren' --heal-command 'ssh {host} systemctl start warren'
  ha/drill --url http://mq1:15672 --address vip:5672 --haproxy /run/haproxy/admin.sock --rounds 5
  ha/drill --plan monthly.json --html december.html --json december.json --compare november.json

To test a local cluster, whose processes the drill controls:

  ha/drill --fault kill-leader --rounds 20           start a temporary cluster and remove it at the end
  ha/drill --fault pause-leader --dir .cluster       use the cluster that ha/cluster up started
  ha/drill --fault partition-leader                  run each node in its own network namespace (requires root)
  ha/drill --fault random --nodes 5 --rounds 20      run Jepsen's queue workload; --seed N repeats a sequence of faults

Faults ("the leader" is the node that leads the drill's first queue):

  kill-leader       kill the leader with SIGKILL, and restart it after --hold seconds
  kill-all          kill all nodes with SIGKILL at the same time, and restart them
  pause-leader      suspend the leader with SIGSTOP for --hold seconds
  partition-leader  cut the leader off from the other nodes for --hold seconds; clients can still reach it
  rolling-restart   restart each node gracefully in turn; a nack also fails this drill
  damage-disk       flip bits in the leader's stored messages, and wait until the cluster has repaired them by itself
  wipe-disk         kill the leader, delete its data and restart it, and wait until it has rejoined and has its replicas again
  lose-majority     destroy two of three nodes, continue with warrenctl recover, and add the two nodes again
  none              inject no fault, to measure a baseline
  random            kill, suspend and partition nodes in an order that --seed determines; see below
  overload          let clients make mistakes that exhaust the memory of a broker; see below
  command           run --fault-command, and --heal-command after --hold seconds; {host}, {node} and {name} (the node name
                    after the @) are replaced with the target's values, and {queue} with the name of the first queue
  haproxy           put one node into maintenance in HAProxy and close its sessions, for --hold seconds

These faults make one node of a temporary cluster sick for --hold seconds (default 10): the leader, or with --target follower
another node. Additional publishers connect directly to the other nodes. Their longest pause is longest_pause_others_ms, whose
limit is 2000 unless you set it.

  full-disk         fill the node's own file system to the last block (requires root)
  slow-disk         let that file system take writes for only 15 of every 300 ms (requires root)
  memory-alarm      lower the node's memory watermark to 1 MiB
  lossy-network     drop 20 % of the packets between the node and the other nodes (requires root and nftables)
  starved-cpu       let the node run for only 15 of every 300 ms

These faults start two servers and a witness; with --nodes 4, the master and the backup are zones of two servers. Additional
publishers connect directly to every server, and the drill fails if the wrong side confirms a message. Cuts require root.

  kill-master, kill-backup, kill-witness      kill it with SIGKILL, and restart it after --hold seconds
  cut-master-backup                           cut the network between the servers; only the master may continue
  cut-master-witness, cut-backup-witness      cut one server off from the witness; both servers must continue
  stale-backup      stop the backup, publish, kill the master, and start the backup, which must not serve until the master is back

These faults start three zones, or two zones and a witness with --witness. Each round takes the next zone.

  kill-zone         kill all nodes of a zone with SIGKILL, and restart them after --hold seconds
  isolate-zone      cut a zone off from the other zones for --hold seconds (requires root)

These faults start two proxies with keepalived and a floating address, and also report longest_address_move_ms. They require root.

  kill-proxy        kill the HAProxy that has the address
  lose-proxy        stop that proxy as a power failure would, without notice to the clients or to the other proxy

A deployed cluster supports the faults none, command and haproxy. The last two start only while all nodes are running, and the drill
must observe their effect. A plan is a JSON file with several faults, promises and settings; see docs/operate/drills.md.

Publishers use confirms and republish unconfirmed messages after a connection loss. Consumers acknowledge every message and regularly
verify that the broker has processed their acks. A promise is an upper limit on a metric of the report, and the drill fails if a
promise is broken. The metrics marked * must be 0:

* lost                         confirmed but never delivered
* resurrected                  delivered again after the broker had processed the ack
* reordered                    delivered out of its channel's publish order, without the redelivered flag
* duplicated_unflagged         delivered again without the redelivered flag
* redelivered_on_open_channel  delivered again on a channel that still held the message
* returned                     returned as unroutable although the queue exists
* foreign                      delivered but not published by the drill
* unconfirmed                  still not confirmed at the end of the drill
  duplicated_redelivered       delivered again with the redelivered flag, after a consumer lost its connection
  duplicated_by_republishing   published twice because the first confirm did not arrive
  longest_pause_ms             longest time for which a publisher received no confirm

Add your own limit on a metric with --promise, for example --promise longest_pause_ms=5000. For damage-disk and wipe-disk,
that limit is 1000 unless you set it.

With --fault random, five clients each connect to one node and publish or get one message at a time. At the end the drill heals all
faults and empties the queue. Network partitions require root and a temporary cluster; otherwise nodes are only killed and suspended.

* lost                         confirmed but never received
* unexpected                   received but never published
* duplicated_unflagged         received again without the redelivered flag
  recovered                    received although the publish got no reply
  unknown                      publishes that got no reply
  refused                      publishes that got a nack

With --sites 2, the drill federates two clusters in both directions and publishes to both. Every message must arrive at both sites.

  ha/drill --sites 2 --dedup --rounds 5

  cut-slow-kill     slow the WAN link, kill a node at each site, cut and restore the link, restart the nodes (the default)
  cut-link          cut the WAN link for --hold seconds (with network namespaces as root, otherwise with a TCP proxy on loopback)
  slow-link         add 100 ms of latency in each direction for --hold seconds
  kill-both-sides   kill a leader at each site with SIGKILL

For each site, the report shows lost messages (must be 0), duplicates without and with the redelivered flag, reordered messages, and
the longest time from publish to arrival. Federation delivers at least once, so duplicates fail the drill only with --dedup.

These faults start a primary and a standby cluster behind one HAProxy, with --wan-ms between the sites:

  switchover        switch over to the standby and back, in each round; also works with the --dir of ha/cluster up --standby
  lose-site         kill all nodes of the primary, fail over after --hold seconds, and make the old primary the standby
  failback          cut the WAN link, fail over after --hold seconds while the old primary still serves, restore the link,
                    make the old primary the standby, and switch back to it

A switchover must keep all promises above. A failover may give up what happened after the recovery point that the standby
advertised. Such messages must be in the old primary's export, and repeated deliveries must have the redelivered flag.

  longest_pause_ms             longest time without a confirm in a switchover
  longest_recovery_ms          longest time from a failover command until all publishers had confirms from the new primary
  rpo_advertised_ms            age of the standby's state when it lost the primary, according to the standby
  rpo_measured_ms              age, at that moment, of the oldest confirmed message that the standby did not have
  only_in_export               confirmed, not delivered, and found in the old primary's export
  repeated_after_failover      delivered again because a failover gave up the ack

With --fault overload, clients make these mistakes, each once on a new cluster whose nodes are told that they have 512 MiB:

""" + overload_drill.describe_mistakes() + """

A well-behaved application publishes and consumes up to 20 messages per second on every node; --rounds, --queues, --rate and --size
do not apply. Consumers misbehave for --hold seconds (default 10). The drill needs about 6 GB of disk space; --scale 0.1 is a quick
trial. It stops a mistake when a node has twice its memory, or the application has waited twice as long as it may.

  peak_memory_mib              highest resident memory of any node; the limit is 512 unless you set it
  longest_pause_ms             longest wait of the application for a confirm or a delivery; the limit is 5000 unless you set it
* blocked_ms                   time that the application spent in the state connection.blocked
* leader_changes               elections that a node won during the mistakes
* application_errors           connections of the application that were closed or got a nack
* unfinished_mistakes          mistakes that the broker refused or the drill stopped

Exit codes: 0 all promises were kept; 1 a promise was broken; 2 the drill could not run, or could not cause or heal the fault.
"""


def make_parser():
    parser = argparse.ArgumentParser(prog="ha/drill", description=DESCRIPTION,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--fault", metavar="FAULT", choices=ALL_FAULTS,
                        help="the fault to inject (default: kill-leader; cut-slow-kill for two sites; none for a deployed cluster)")
    parser.add_argument("--sites", type=int, choices=(1, 2), default=1, help="number of sites; 2 starts two federated clusters")
    parser.add_argument("--dedup", action="store_true", help="with --sites 2: enable x-message-deduplication, and fail on duplicates")
    parser.add_argument("--seed", type=int, help="with --fault random: repeat the sequence of faults that this seed produces")
    parser.add_argument("--rounds", type=int, default=3, help="number of times to inject the fault (default %(default)s)")
    parser.add_argument("--hold", type=float, help="duration of each fault in seconds (the default depends on the fault)")
    parser.add_argument("--queues", type=int, default=4, help="number of queues, each with its own clients (default %(default)s)")
    parser.add_argument("--rate", type=float, default=1000, help="total publish rate in messages per second (default %(default)s)")
    parser.add_argument("--size", type=int, default=128, help="message body size in bytes (default %(default)s)")
    parser.add_argument("--stomp", action="store_true", help="let half of the publishers and consumers use STOMP")
    parser.add_argument("--amqp10", action="store_true", help="let half of the publishers and consumers use AMQP 1.0")
    parser.add_argument("--mqtt", action="store_true", help="add MQTT publishers and subscribers with QoS 1 and QoS 2")
    parser.add_argument("--kafka", action="store_true", help="add Kafka producers and a consumer group (needs python3-confluent-kafka)")
    parser.add_argument("--dir", help="directory of a cluster that ha/cluster started (default: start a temporary cluster)")
    parser.add_argument("--nodes", type=int, help="number of servers in a temporary cluster (default 3, or 2 with a witness)")
    parser.add_argument("--witness", action="store_true", help="add a witness to a temporary cluster of two or four servers")
    parser.add_argument("--zones", type=int, help="spread the servers of a temporary cluster over this many zones")
    parser.add_argument("--mode", choices=("balance", "warren"),
                        help="HAProxy mode of a temporary cluster (default: balance, or warren with a witness)")
    parser.add_argument("--standby-nodes", type=int, metavar="NODES", help="number of nodes in a temporary standby (default: as --nodes)")
    parser.add_argument("--wan-ms", type=float, metavar="MS",
                        help=f"round-trip time between a temporary primary and its standby (default {standby_drill.WAN_MS:g})")
    parser.add_argument("--direct", action="store_true", help="connect clients directly to the nodes instead of through HAProxy")
    parser.add_argument("--binary", help="warrend binary for a temporary cluster (default: build it, or use the installed one)")
    parser.add_argument("--set", action="append", default=[], metavar="KEY=VALUE", help="set a configuration key on all temporary nodes")
    parser.add_argument("--json", metavar="FILE", help="also write the report as JSON to FILE; with -, print only the JSON")
    parser.add_argument("--keep", action="store_true", help="leave the temporary cluster running for inspection")
    overload_drill.add_arguments(parser)
    elsewhere = parser.add_argument_group("deployed cluster")
    elsewhere.add_argument("--url", help="management API URL of any node; used to find listeners, leaders and failed nodes")
    elsewhere.add_argument("--address", action="append", metavar="HOST[:PORT]",
                           help="AMQP address for clients; can be repeated (default: the nodes' own listeners)")
    elsewhere.add_argument("--stomp-address", action="append", type=drill_stomp.parse_address, metavar="HOST:PORT",
                           help="STOMP address for clients, which implies --stomp; can be repeated")
    elsewhere.add_argument("--mqtt-address", action="append", type=drill_stomp.parse_address, metavar="HOST:PORT",
                           help="MQTT address for clients, which implies --mqtt; can be repeated")
    elsewhere.add_argument("--kafka-address", action="append", type=drill_stomp.parse_address, metavar="HOST:PORT",
                           help="Kafka address for clients, which implies --kafka; can be repeated")
    elsewhere.add_argument("--username", help="default: the user in --url, WARREN_USERNAME, or guest")
    elsewhere.add_argument("--password",
                           help="password; prefer WARREN_PASSWORD, because arguments are visible in the process list")
    elsewhere.add_argument("--vhost", default="/", help="virtual host for the drill's queues (default %(default)s)")
    elsewhere.add_argument("--tls", action="store_true", help="use TLS for AMQP, STOMP, MQTT and Kafka connections")
    elsewhere.add_argument("--ca-file", help="CA certificates for verifying the nodes (default: the system's trust store)")
    elsewhere.add_argument("--insecure", action="store_true", help="do not verify the nodes' certificates")
    breaks = parser.add_argument_group("faults caused by a command or by HAProxy")
    breaks.add_argument("--fault-command", metavar="COMMAND", help="shell command, run on this machine, that causes the fault")
    breaks.add_argument("--heal-command", metavar="COMMAND", help="shell command that ends the fault after --hold seconds")
    breaks.add_argument("--check-command", metavar="COMMAND",
                        help="shell command that exits with 0 only during the fault; for faults that the drill cannot detect")
    breaks.add_argument("--target", default="leader",
                        help="node to break: leader (of the first queue; the default), random, each (in turn), or a node name; "
                             "for a sick node, leader or follower")
    breaks.add_argument("--haproxy", default="", metavar="SOCKET", help="path or host:port of HAProxy's stats socket (level admin)")
    record = parser.add_argument_group("plan and report")
    record.add_argument("--plan", metavar="FILE", help="run the sequence of faults in this JSON file")
    record.add_argument("--promise", action="append", default=[], metavar="NAME=LIMIT", help="fail if metric NAME exceeds LIMIT")
    record.add_argument("--title", help="title of the report")
    record.add_argument("--html", metavar="FILE", help="write the report as an HTML page with charts")
    record.add_argument("--share", action="store_true", help="store the report in the cluster, for the management page; "
                                                             "requires the administrator tag")
    record.add_argument("--compare", metavar="FILE", help="compare the result with the JSON report of an earlier drill")
    return parser


def parse_arguments(arguments=None):
    """What the command line says counts more than the plan."""
    parser = make_parser()
    options = parser.parse_args(arguments)
    options.steps, options.promises = [], {}
    try:
        if options.plan:
            settings, steps = read_plan(options.plan, (*FAULTS, *OUTSIDE))
            limits, addresses = settings.pop("promises", {}), options.address
            parser.set_defaults(**settings)
            options = parser.parse_args(arguments)
            options.steps, options.promises, options.address = steps, limits, addresses or settings.get("address")
        options.promises = {**options.promises, **dict(map(drill_record.parse_promise, options.promise))}
        check(parser, options)
        drill_preflight.check(options, kind_of(options).measured())
    except Problem as problem:
        parser.error(str(problem))
    return options


def kind_of(options):
    """The module that runs this drill."""
    if options.fault in standby_drill.FAULTS:
        return standby_drill
    if options.fault == overload_drill.FAULT:
        return overload_drill
    return sites_drill if options.sites == 2 else random_drill if options.fault == "random" else drill_rounds


def check(parser, options):
    """Fills in the faults, and refuses what cannot be."""
    in_url = {} if options.username else login_of(options.url or "")
    for key in "username", "password":
        if getattr(options, key) is None:
            setattr(options, key, in_url.get(key, os.environ.get(f"WARREN_{key.upper()}", "guest")))
    options.elsewhere = bool(options.url or options.address)
    if options.fault_command is not None:       # An empty one, from an unset variable, is refused below.
        options.fault = options.fault or "command"
    faults = sites_drill.FAULTS if options.sites == 2 else (*FAULTS, "random", overload_drill.FAULT, *OUTSIDE, *standby_drill.FAULTS)
    options.fault = options.fault or (("haproxy" if options.haproxy else "none") if options.elsewhere else faults[0])
    if options.fault not in faults:
        parser.error(f"the fault {options.fault} is not available for {'two sites' if options.sites == 2 else 'one site'}; "
                     f"choose one of {', '.join(faults)}")
    if options.fault in standby_drill.FAULTS:
        standby_drill.check(options)
    elif options.standby_nodes is not None or options.wan_ms is not None:
        parser.error(f"--standby-nodes and --wan-ms require one of the faults {', '.join(standby_drill.FAULTS)}")
    overload_drill.check(options)
    if options.dedup and options.sites != 2:
        parser.error("--dedup requires --sites 2")
    if options.rounds < 1 or options.queues < 1 or options.rate <= 0:
        parser.error("rounds, queues and rate must be positive")
    if options.fault == "command" and not options.fault_command:
        parser.error("the fault 'command' requires a non-empty --fault-command")
    options.steps = options.steps or [Step(options.fault, "", options.rounds, options.hold, options.target,
                                           options.fault_command or "", options.heal_command or "", options.check_command or "")]
    inside = [step.fault for step in options.steps if step.fault not in ("none", *OUTSIDE)]
    if options.elsewhere and (inside or options.sites == 2):
        parser.error(f"{inside[0] if inside else '--sites 2'} requires a local cluster and cannot be used with --url or "
                     "--address; for a deployed cluster, use --fault-command or --haproxy")
    for name in "stomp", "mqtt", "kafka":
        has_address = bool(getattr(options, f"{name}_address"))
        setattr(options, name, getattr(options, name) or has_address)
        if getattr(options, name) and options.elsewhere != has_address:
            parser.error(f"use --{name}-address for a deployed cluster (--url or --address), and --{name} for a local one")
    has_other_protocols = options.stomp or options.amqp10 or options.mqtt or options.kafka
    if has_other_protocols and (kind_of(options) is not drill_rounds or has_fault(options, drill_proxies.FAULTS)):
        parser.error("--stomp, --amqp10, --mqtt and --kafka cannot be combined with --fault random, two sites, a standby or the faults "
                     "of proxies")
    choose_layout(options)
    drill_sickness.check(options)
    if has_fault(options, drill_proxies.FAULTS):
        if options.direct or options.keep:
            parser.error("kill-proxy and lose-proxy cannot be combined with --direct or --keep")
    elif drill_proxies.FIGURE in options.promises:
        parser.error(f"only the faults kill-proxy and lose-proxy measure {drill_proxies.FIGURE}")
    if breaks_disks(options) and (options.dir or options.layout.nodes < 3):
        parser.error("damage-disk and wipe-disk destroy data, and need a temporary cluster of at least three nodes; omit --dir")
    if has_fault(options, drill_majority.FAULTS) and (options.dir or options.layout.nodes != 3 or options.nodes != 3):
        parser.error("lose-majority destroys data, and needs a temporary cluster of three servers; omit --dir, --nodes and --witness")
    if breaks_disks(options) and all(step.fault in (*drill_disks.FAULTS, "none") for step in options.steps):
        options.promises.setdefault("longest_pause_ms", drill_disks.PAUSE_LIMIT_MS)
    if options.share and (options.sites == 2 or not (options.url or options.dir)):
        parser.error("--share cannot store the report in a temporary cluster; use it with --url or --dir")
    if options.elsewhere and options.dir:
        parser.error("--dir selects a local cluster and cannot be combined with --url or --address")


def choose_layout(options: argparse.Namespace) -> None:
    """Gives a temporary cluster the witness or the zones that its faults need. Raises Problem for options that do not fit."""
    if (options.witness or options.zones is not None or options.mode) and (options.dir or options.elsewhere or options.sites == 2):
        raise Problem("--witness, --zones and --mode describe one temporary cluster, and cannot be combined with --dir, --url, "
                      "--address or --sites 2")
    if options.mode and options.fault in standby_drill.FAULTS:
        raise Problem(f"the fault {options.fault} cannot be combined with --mode")
    witness, zones = options.witness or has_fault(options, drill_sides.WITNESS_FAULTS), options.zones
    if zones is None and has_fault(options, drill_sides.ZONE_FAULTS):
        zones = 2 if witness else min(3, options.nodes or 3)
    options.layout = new_layout(options.nodes, witness, zones)
    options.nodes = options.layout.nodes - witness
    options.mode = options.mode or ("warren" if witness else "balance")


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
        print(f"drill: could not store the report in the cluster: {problem}", file=sys.stderr)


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
        elif kind in (standby_drill, overload_drill):
            result, facts = kind.run(options, say)
        else:
            with place(options, say) as (cluster, namespaces):
                facts = facts_of(cluster)
                result = kind.run(cluster, namespaces, options, say)
                complete(result, kind, facts, options)
                if options.share:
                    share(cluster, result)
        if kind in (sites_drill, standby_drill, overload_drill):
            complete(result, kind, facts, options)
    except (Problem, CannotBreak, Failure, OSError) as problem:
        print(f"drill: {problem}", file=sys.stderr)
        return 2
    except amqp.LOSSES as problem:
        print(f"drill: an AMQP request to the cluster failed: {problem}", file=sys.stderr)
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
