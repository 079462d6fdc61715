"""The verbs of ha/cluster."""

import argparse
import json
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent))
import amqp
import check_amqp
import members_command
import pair_command
import sites_command
import two_sites as sites
from cluster import Cluster
from cluster_layout import layout_in
from cluster_node import HTTP_OFFSET, Problem
from pair import Pair, is_pair
from program import DEFAULT_BINARY, build_node, settings_of

READY_TIMEOUT = 60.0

DESCRIPTION = """\
Runs a local Warren cluster for development and testing. The nodes listen on loopback, behind HAProxy.

  ha/cluster up                    install dependencies, build, start three nodes and HAProxy, and send a test message
  ha/cluster status                show the state and addresses of each node
  ha/cluster leader orders         print the ID of the node that leads the queue 'orders'
  ha/cluster kill $(ha/cluster leader orders)      kill that node with SIGKILL to cause a failover
  ha/cluster start 2               start a killed or stopped node; it catches up automatically
  ha/cluster pause 1; ha/cluster resume 1          suspend a node with SIGSTOP to simulate a hang, then resume it
  ha/cluster join                  add a node and move its share of the replicas to it
  ha/cluster drain 2               transfer the leaderships of node 2 for maintenance; undo with ha/cluster revive 2
  ha/cluster leave 4               move the replicas of node 4 to other nodes, then stop it and remove it from the cluster
  ha/cluster forget 3              remove a permanently failed node and rebuild its replicas on other nodes
  ha/cluster down                  stop all nodes and HAProxy, and keep the data for the next `up`
  ha/cluster down --wipe           also delete the cluster's directory, with all data

The user and the password are both guest. With base port P (default 5672), the ports are:

  Listener                 HAProxy    Node I
  AMQP                     P          P+I
  HTTP                     P+10000    P+10000+I
  stream protocol          P-120      P-120+I
  STOMP, with --stomp [S]  S (61613)  S+I
  --web-amqp [W]           W (15678)  W+I
  MQTT, with --mqtt [M]    M (1883)   M+I
  --web-mqtt [V]           V (8083)   V+I
  Kafka, with --kafka [K]  K (9092)   K+I
  peer connections (link)  none       P+20000+I

For a master and a backup, add a witness. It is the last node, and votes but stores no messages and serves no clients.

  ha/cluster up --nodes 2 --witness --mode warren      node 1 is the master, node 2 the backup and node 3 the witness
  ha/cluster up --nodes 4 --witness                    two zones of two servers, and the witness in a third zone
  ha/cluster up --nodes 6 --zones 3                    three zones of two servers, without a witness

To run several clusters on one machine, give each its own directory and base port:

  ha/cluster up --dir /var/tmp/second --base-port 7000
  ha/cluster status --dir /var/tmp/second

To simulate two data centres, use --sites 2. It creates two clusters, in DIR/site-1 and DIR/site-2, and federates them in both
directions. The ports of site 2 are 100 higher.

  ha/cluster up --sites 2          start and federate both clusters, and send a test message in each direction
  ha/cluster kill 1 --site 2       run a command on one site; without --site, status and down apply to both

To try disaster recovery, use --standby. Site 1 starts as the primary and site 2 as its standby, in the same directories and on
the same ports as above. One HAProxy on the ports of site 1 sends clients to whichever site is the primary. Node I of a site
listens for the other site on its base port + 20050 + I.

  ha/cluster up --standby --standby-nodes 1 --wan-ms 50      a standby of one node, with 50 ms between the sites
  ha/cluster down --site 1         stop one site; start it again with ha/cluster up --site 1
"""

NEXT_STEPS = """
Try next:
  amqp-declare-queue --url amqp://127.0.0.1:{port} -d -q orders
  amqp-publish --url amqp://127.0.0.1:{port} -p -r orders -b hello
  amqp-get --url amqp://127.0.0.1:{port} -q orders
  {me} status{options}
  {me} kill $({me} leader orders{options}){options}      # kill the leader; no confirmed message is lost
  {me} start N{options}      # restart the node that you killed
  ha/drill --fault kill-leader{drill_options}      # test a failover under load
"""

progress_began = time.monotonic()


def say(text):
    print(f"[{time.monotonic() - progress_began:5.1f} s] {text}", file=sys.stderr, flush=True)


def parse_arguments():
    parser = argparse.ArgumentParser(prog="ha/cluster", description=DESCRIPTION,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    common = argparse.ArgumentParser(add_help=False)
    common.add_argument("--dir", default=".cluster", help="the cluster's directory (default %(default)s)")
    common.add_argument("--site", type=int, choices=sites.SITES, help="with two sites: the site to act on")
    verbs = parser.add_subparsers(dest="verb", required=True, metavar="COMMAND")

    up = verbs.add_parser("up", parents=[common], help="start the cluster; running nodes are not restarted")
    up.add_argument("--nodes", type=int, help="number of servers, which excludes the witness (default 3, or 2 with --witness)")
    up.add_argument("--witness", action="store_true", help="add a witness to two or four servers")
    up.add_argument("--zones", type=int, help="spread the servers over this many zones, az1, az2 and so on; a witness gets another")
    up.add_argument("--base-port", type=int, help="port from which all other ports are derived (default 5672)")
    up.add_argument("--stomp", type=int, nargs="?", const=61613, metavar="PORT", help="also serve STOMP (default port %(const)s)")
    up.add_argument("--web-amqp", type=int, nargs="?", const=15678, metavar="PORT",
                    help="also serve AMQP 1.0 over WebSocket (default port %(const)s)")
    up.add_argument("--kafka", type=int, nargs="?", const=9092, metavar="PORT", help="also serve Kafka clients (default port %(const)s)")
    up.add_argument("--mqtt", type=int, nargs="?", const=1883, metavar="PORT", help="also serve MQTT (default port %(const)s)")
    # The usual port, 15675, is the HTTP port of node 3.
    up.add_argument("--web-mqtt", type=int, nargs="?", const=8083, metavar="PORT",
                    help="also serve MQTT over WebSocket (default port %(const)s)")
    up.add_argument("--no-haproxy", action="store_true", help="do not start HAProxy")
    up.add_argument("--mode", choices=("balance", "warren"), help="HAProxy mode: balance uses all nodes (the default); "
                                                                  "warren keeps clients and leaders on one node; the others are backups")
    up.add_argument("--set", action="append", default=[], metavar="KEY=VALUE", help="set a configuration key on every node")
    up.add_argument("--binary", help="use this warrend binary instead of building one")
    up.add_argument("--sites", type=int, choices=(1, 2), help="number of sites; 2 starts two federated clusters")
    up.add_argument("--federate", metavar="REGEX", help="pattern of the exchanges to federate between the sites (default " +
                    sites.DEFAULT_PATTERN + ")")
    up.add_argument("--standby", action="store_true", help="also start a standby cluster, behind the same HAProxy")
    up.add_argument("--standby-nodes", type=int, metavar="NODES", help="number of nodes of the standby (default: as --nodes)")
    up.add_argument("--wan-ms", type=float, metavar="MS", help="emulated round-trip time between the primary and the standby (default 0)")

    down = verbs.add_parser("down", parents=[common], help="stop all nodes and HAProxy")
    down.add_argument("--wipe", action="store_true", help="also delete the cluster's directory, with all data")
    status = verbs.add_parser("status", parents=[common], help="show the state and addresses of each node")
    status.add_argument("--json", action="store_true", help="print the status as JSON")
    for verb, text in (("kill", "kill a node with SIGKILL"), ("term", "stop a node gracefully and wait until it exits"),
                       ("start", "start a stopped node and wait until it is ready"),
                       ("pause", "suspend a node with SIGSTOP"), ("resume", "resume a suspended node with SIGCONT")):
        verbs.add_parser(verb, parents=[common], help=text).add_argument("node", type=int, metavar="I")
    join = verbs.add_parser("join", parents=[common], help="add a node to the cluster")
    join.add_argument("--witness", action="store_true", help="add a witness instead of a server")
    for verb, text in (("leave", "move a node's replicas to other nodes, then stop and remove it"),
                       ("forget", "remove a failed node and rebuild its replicas on other nodes"),
                       ("drain", "transfer a node's leaderships and stop HAProxy from sending it clients"),
                       ("revive", "return a drained node to service")):
        verbs.add_parser(verb, parents=[common], help=text).add_argument("node", type=int, metavar="I")
    leader = verbs.add_parser("leader", parents=[common], help="print the ID of the node that leads a queue")
    leader.add_argument("queue", metavar="QUEUE")
    leader.add_argument("--vhost", default="/", help="the queue's virtual host (default %(default)s)")
    logs = verbs.add_parser("logs", parents=[common], help="print the last 200 lines of a node's log")
    logs.add_argument("node", type=int, metavar="I")
    logs.add_argument("-f", "--follow", action="store_true", help="keep printing new lines until interrupted")
    options = parser.parse_args()
    for name in "stomp", "web-amqp", "mqtt", "web-mqtt", "kafka":
        port = getattr(options, name.replace("-", "_"), None)
        if port is not None and (options.standby or options.sites == 2):
            parser.error(f"--{name} cannot be combined with --standby or --sites 2")
        if port is not None and not 0 < port < 65500:
            parser.error(f"--{name} needs a port from 1 to 65499")
    return options


def describe(options, settings):
    """The cluster that `up` means: what is written down in its directory, unless asked otherwise."""
    path = pathlib.Path(options.dir) / "cluster.json"
    there = json.loads(path.read_text()) if path.exists() else {}
    binary = os.path.abspath(options.binary) if options.binary else there.get("binary")
    return Cluster.create(
        options.dir, nodes=layout_in(options.dir, options.nodes, options.witness, options.zones),
        base_port=options.base_port or there.get("base_port", 5672), binary=binary,
        haproxy=not options.no_haproxy and there.get("haproxy", True),
        mode=options.mode or there.get("mode", "balance"), settings={**settings, **settings_of(options.set)},
        hosts=there.get("hosts"), netns=there.get("netns"))


def start_up(options, settings):
    """Starts what does not run yet, waits until it serves, and sends a message through; gives the cluster."""
    cluster = describe(options, settings)
    cluster.lock()
    if not options.binary and cluster.binary == str(DEFAULT_BINARY):
        build_node(say)
    if not cluster.serve_streams():
        say("the stream protocol is disabled because its ports were in use when the cluster was created")
    for name, port, served, serve in (("--stomp", options.stomp, cluster.stomp_port, cluster.serve_stomp),
                                      ("--web-amqp", options.web_amqp, cluster.web_amqp_port, cluster.serve_web_amqp),
                                      ("--kafka", options.kafka, cluster.kafka_port, cluster.serve_kafka),
                                      ("--mqtt", options.mqtt, cluster.mqtt_port, cluster.serve_mqtt),
                                      ("--web-mqtt", options.web_mqtt, cluster.web_mqtt_port, cluster.serve_web_mqtt)):
        if port and port != served:
            if any(node.process.pid() for node in cluster.nodes):
                raise Problem(f"{name} takes effect when the nodes start; run ha/cluster down first")
            serve(port)
    cluster.check_ports()
    started = [node for node in cluster.nodes if node.start()]
    for node in started:
        say(f"started {node.name}")
    for node in cluster.nodes:
        if node.process.state() == "paused":
            node.process.send(signal.SIGCONT)
            say(f"resumed {node.name}")
    cluster.wait_ready(READY_TIMEOUT, progress=say if started else None)
    if (cluster.witness or cluster.zones) and sum(not node.is_witness for node in cluster.nodes) > 1:
        cluster.wait_redundant(READY_TIMEOUT)
    if cluster.with_haproxy:
        if cluster.start_haproxy():
            say("started HAProxy")
        cluster.wait_haproxy(READY_TIMEOUT)
    host, port = cluster.addresses()[0]
    try:
        confirm_ms, back_ms = check_amqp.round_trip(host, port, "warren.check")
    except (RuntimeError, *amqp.LOSSES) as error:
        raise Problem(f"the cluster is up, but the test message through {host}:{port} failed: {error}") from error
    say(f"test message through {'HAProxy' if cluster.with_haproxy else 'node 1'}: confirmed in "
        f"{confirm_ms:.1f} ms, received in {back_ms:.1f} ms")
    return cluster


def up(options):
    if options.standby_nodes is not None or options.wan_ms is not None:
        raise Problem("--standby-nodes and --wan-ms require --standby")
    if options.sites == 2:
        if (pathlib.Path(options.dir) / "cluster.json").exists():
            raise Problem(f"{options.dir} already contains a single cluster; choose another --dir for two sites")
        state = sites_command.up(options, start_up, say)
        both_status(options)
        sites_command.print_next_steps(options, state)
        return
    if options.federate:
        raise Problem("--federate requires --sites 2")
    cluster = start_up(options, {})
    print_status(cluster)
    extra = "" if options.dir == ".cluster" else f" --dir {options.dir}"
    print(NEXT_STEPS.format(port=cluster.addresses()[0][1], me="ha/cluster", options=extra, drill_options=extra))


def status_rows(cluster):
    rows = []
    for node in cluster.nodes:
        state = node.process.state()
        ready, reason = node.health(timeout=1.0, check="member" if node.is_witness else "ready") if state == "up" else (False, "")
        rows.append({"node": node.number, "name": node.name, "pid": node.process.pid(), "state": state, "ready": ready,
                     "reason": reason, "host": node.host, "amqp": node.amqp_port, "http": node.http_port,
                     "link": node.link_port, "stream": node.stream_port, "resident_mib": round(node.process.resident_mib(), 1),
                     "log": str(node.process.output_file), "witness": node.is_witness, "zone": node.zone or None})
    return rows


def print_status(cluster):
    print(f"\n{'':<10}{'pid':>8}  {'state':<22}{'AMQP':<18}{'HTTP':<18}{'link':<18}{'memory':>9}")
    for row in status_rows(cluster):
        state = row["state"] if row["state"] != "up" else "ready" if row["ready"] else "up, not ready"
        is_site_closed = '"site_role":' in row["reason"]      # The node is healthy, but its site serves no clients.
        state = "up, takes no clients" if is_site_closed else state
        address = [f"{row['host']}:{row[port]}" for port in ("amqp", "http", "link")]
        address[0] = "none (witness)" if row["witness"] else address[0]
        print(f"node {row['node']:<5}{row['pid'] or '-':>8}  {state:<22}{address[0]:<18}{address[1]:<18}{address[2]:<18}"
              f"{row['resident_mib']:>5.0f} MiB" + (f"  zone {row['zone']}" if row["zone"] else ""))
        if row["reason"] and not row["ready"] and not is_site_closed:
            print(f"          {row['reason'].splitlines()[0]}")
    if cluster.with_haproxy:
        pid = cluster.haproxy.pid()
        print(f"{'HAProxy':<10}{pid or '-':>8}  {'up, ' + cluster.mode if pid else 'down':<22}"
              f"127.0.0.1:{cluster.base_port:<8}127.0.0.1:{cluster.base_port + HTTP_OFFSET:<8}")
    stream_ports = [cluster.haproxy_stream_port()] if cluster.haproxy_stream_port() else [node.stream_port for node in cluster.servers]
    if all(stream_ports):
        print(f"stream protocol on port {', '.join(map(str, stream_ports))}")
    if cluster.stomp_port:
        print(f"STOMP on port {', '.join(str(port) for _, port in cluster.stomp_addresses())}")
    if cluster.web_amqp_port:
        print(f"AMQP 1.0 over WebSocket at {', '.join(cluster.web_amqp_urls())}")
    if cluster.kafka_port:
        print(f"Kafka with bootstrap.servers={','.join(f'{host}:{port}' for host, port in cluster.kafka_addresses())}")
    if cluster.mqtt_port:
        print(f"MQTT on port {', '.join(str(port) for _, port in cluster.mqtt_addresses())}")
    if cluster.web_mqtt_port:
        print(f"MQTT over WebSocket at {', '.join(cluster.web_mqtt_urls())}")
    print(f"files in {cluster.dir}")
    if cluster.is_degraded():
        print("warning: the cluster is in degraded mode, and confirms messages with fewer copies until the missing servers have caught up")
    if len(cluster.nodes) == 2 and not cluster.witness:
        print("warning: two nodes without a witness survive no failure; add one with ha/cluster join --witness")


def status_of(cluster):
    return {"nodes": status_rows(cluster), "base_port": cluster.base_port, "haproxy": cluster.haproxy.pid(),
            "mode": cluster.mode, "dir": str(cluster.dir), "degraded": cluster.is_degraded()}


def status(options):
    cluster = Cluster(options.dir)
    if options.json:
        print(json.dumps(status_of(cluster), indent=1))
    else:
        print_status(cluster)


def both_status(options):
    if getattr(options, "json", False):
        print(sites_command.status_json(options.dir, status_of))
        return
    for site, cluster in sites.clusters_of(options.dir).items():
        print(f"\nsite {site}", end="")
        print_status(cluster)
    print()
    sites_command.print_links(options.dir)


def of_sites(options):
    """Turns a verb on a directory with two sites into one on a site, or into one on both; gives the latter, else None."""
    if not sites_command.is_sites(options.dir):
        if options.site:
            raise Problem(f"there are no sites in {options.dir}; start two with: ha/cluster up --sites 2")
        return None
    if options.site:
        options.dir = str(sites.site_dir(options.dir, options.site))
        return None
    if options.verb == "up":
        options.sites = 2
        return None
    both = {"status": both_status, "down": lambda options: sites_command.down(options, say)}
    if options.verb not in both:
        raise Problem(f"there are two sites in {options.dir}; select one with --site 1 or --site 2")
    return both[options.verb]


def act_on_pair(options):
    """Runs a subcommand on a primary and its standby, or with --site on one of them."""
    if options.verb == "up":
        pair = pair_command.up(options, say)
        pair_command.print_status(pair, print_status)
        pair_command.print_next_steps(options, pair)
    elif options.verb == "down":
        pair_command.down(options, say)
    elif options.verb == "status" and not options.site:
        if options.json:
            print(pair_command.status_json(Pair(options.dir), status_of))
        else:
            pair_command.print_status(Pair(options.dir), print_status)
    else:
        site = options.site or (Pair(options.dir).wait_primary() if options.verb == "leader" else None)
        if not site:
            raise Problem(f"there are two sites in {options.dir}; select one with --site 1 or --site 2")
        directory, options.dir = options.dir, str(sites.site_dir(options.dir, site))
        act_on_cluster(options)
        if options.verb in ("join", "leave", "forget"):
            pair_command.follow_membership(directory)


def down(options):
    cluster = Cluster(options.dir)
    cluster.lock()
    cluster.stop()
    say("stopped")
    if options.wipe:
        shutil.rmtree(cluster.dir)
        say(f"removed {cluster.dir}")
    else:
        say(f"the data remains in {cluster.dir}; use --wipe to delete it")


def act_on_node(options):
    cluster = Cluster(options.dir)
    node = cluster.node(options.node)
    if options.verb == "start":
        cluster.lock()
        say(f"starting {node.name}" if node.start() else f"{node.name} is already running")
        cluster.wait_ready(READY_TIMEOUT, [node.number], say)
        return
    number = {"kill": signal.SIGKILL, "term": signal.SIGTERM, "pause": signal.SIGSTOP, "resume": signal.SIGCONT}
    if not node.process.send(number[options.verb]):
        raise Problem(f"{node.name} is not running")
    if options.verb in ("kill", "term"):
        if not node.process.wait_gone(READY_TIMEOUT):
            raise Problem(f"{node.name} has not exited after {READY_TIMEOUT:.0f} s; see {node.process.output_file}")
        node.process.pid_file.unlink(missing_ok=True)
    words = {"kill": "killed", "term": "stopped", "pause": "paused", "resume": "resumed"}
    say(f"{node.name} {words[options.verb]}")


def leader(options):
    print(Cluster(options.dir).leader(options.queue, options.vhost).number)


def logs(options):
    node = Cluster(options.dir).node(options.node)
    sys.stdout.flush()
    subprocess.run(["tail", "-n", "200"] + (["-F"] if options.follow else []) + [str(node.process.output_file)], check=False)


def act_on_cluster(options):
    verbs = {"up": up, "down": down, "status": status, "leader": leader, "logs": logs}
    if options.verb in members_command.VERBS:
        members_command.VERBS[options.verb](options, say)
    else:
        verbs.get(options.verb, act_on_node)(options)


def main():
    options = parse_arguments()
    try:
        if is_pair(options.dir) or (options.verb == "up" and options.standby):
            act_on_pair(options)
        else:
            (of_sites(options) or act_on_cluster)(options)
    except Problem as problem:
        print(f"cluster: {problem}", file=sys.stderr)
        return 1
    except OSError as error:   # a folder that cannot be made, a full disk
        print(f"cluster: {error.filename or ''}: {error.strerror or error}", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        return 130
    return 0


if __name__ == "__main__":
    sys.exit(main())
