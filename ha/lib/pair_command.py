"""The subcommands of ha/cluster for a primary and its standby: `up --standby`, and `status` and `down` of both sites."""

import argparse
import json
import os
import pathlib
import shutil
from collections.abc import Callable
from typing import Any

import amqp
import check_amqp
from cluster import Cluster
from cluster_layout import NODES_MAX, layout_in, new_layout, standby_layout
from cluster_node import HTTP_OFFSET, Problem
from pair import Pair, Status, is_pair
from program import DEFAULT_BINARY, build_node, settings_of
from two_sites import SITES

WAN_MS_MAX = 2000
Say = Callable[[str], None]

NEXT_STEPS = """
Try next:
  ha/warrenctl --dir {dir}/site-{primary} standby status
  ha/warrenctl --dir {dir}/site-{primary} standby switchover      # exchange the roles of the sites
  ha/cluster down --site {primary}{options}      # stop the primary, to practise a failover
  ha/drill --fault switchover      # test switchovers under load

docs/operate/disaster-recovery.md has the runbook for each operation.
"""


def check_options(options: argparse.Namespace) -> None:
    if options.sites or options.federate:
        raise Problem("a standby cannot be combined with --sites or --federate; use another --dir for federated sites")
    if not is_pair(options.dir) and any((pathlib.Path(options.dir) / name).exists() for name in ("cluster.json", "sites.json")):
        raise Problem(f"{options.dir} already contains a cluster without a standby; choose another --dir, "
                      "or remove it with ha/cluster down --wipe")
    if not all(count is None or 1 <= count <= NODES_MAX for count in (options.nodes, options.standby_nodes)):
        raise Problem(f"--nodes and --standby-nodes must be from 1 to {NODES_MAX}")
    if not 0 <= (options.wan_ms or 0) <= WAN_MS_MAX:
        raise Problem(f"--wan-ms must be from 0 to {WAN_MS_MAX}")


def describe(options: argparse.Namespace) -> Pair:
    """Returns the pair that `up` means. Options that are not given keep their earlier values."""
    check_options(options)
    binary, settings = options.binary and os.path.abspath(options.binary), settings_of(options.set)
    if not is_pair(options.dir):
        primary = new_layout(options.nodes, options.witness, options.zones)
        return Pair.create(options.dir, (primary, standby_layout(options.standby_nodes, primary)), options.base_port or 5672,
                           binary, settings, options.wan_ms or 0, not options.no_haproxy, options.mode or "balance")
    there = Pair(options.dir)
    first, second = there.sites.values()
    layouts = layout_in(first.dir, options.nodes, options.witness, options.zones), layout_in(second.dir, options.standby_nodes)
    return Pair.create(options.dir, layouts, options.base_port or there.base_port, binary or first.binary, settings,
                       there.wan_ms if options.wan_ms is None else options.wan_ms, there.with_haproxy and not options.no_haproxy,
                       options.mode or first.mode)


def up(options: argparse.Namespace, say: Say) -> Pair:
    """Starts what is not running. With --site, it starts only that site's nodes, and does not wait for a primary."""
    if options.site and not is_pair(options.dir):
        raise Problem("a new pair starts with both sites; omit --site")
    pair = describe(options)
    for cluster in pair.sites.values():
        cluster.lock()
    if not options.binary and pair.sites[1].binary == str(DEFAULT_BINARY):
        build_node(say)
    pair.start_wan()
    for name in pair.start_nodes((options.site,) if options.site else SITES):
        say(f"started {name}")
    if not options.site and pair.connect():
        say("site 2 is now the standby of site 1")
    if pair.start_haproxy():
        say("started HAProxy")
    if options.site:
        return pair
    pair.wait_serving()
    try:
        confirm_ms, back_ms = check_amqp.round_trip(*pair.address(), "warren.check")
    except (RuntimeError, *amqp.LOSSES) as error:
        raise Problem(f"both sites are up, but the test message failed: {error}") from error
    say(f"test message through site {pair.primary()}: confirmed in {confirm_ms:.1f} ms, received in {back_ms:.1f} ms")
    return pair


def print_next_steps(options: argparse.Namespace, pair: Pair) -> None:
    primary = pair.primary()
    if primary:
        print(NEXT_STEPS.format(dir=options.dir, primary=primary, options="" if options.dir == ".cluster" else f" --dir {options.dir}"))


def follow_membership(directory: str) -> None:
    """Adapts the WAN link, the sites' addresses of each other and HAProxy after a node has joined or left."""
    pair = Pair(directory)
    pair.start_wan()
    pair.update_addresses()
    pair.start_haproxy()


def role_line(status: Status) -> str:
    parts = [status["role"]]
    if "timeline" in status:
        parts.append(f"timeline {status['timeline']}")
    if status.get("rpo_ms") is not None:
        parts.append(f"RPO {status['rpo_ms'] / 1000:.1f} s")
    if status.get("awaits_confirmation"):
        parts.append("awaits confirmation")
    if status.get("problem"):
        parts.append(status["problem"])
    return ", ".join(parts)


def print_status(pair: Pair, print_cluster: Callable[[Cluster], None]) -> None:
    for site, cluster in pair.sites.items():
        print(f"\nsite {site}: {role_line(pair.status(site))}", end="")
        print_cluster(cluster)
    print()
    if pair.with_haproxy:
        print(f"HAProxy is {pair.haproxy.state()}: AMQP on 127.0.0.1:{pair.base_port}, HTTP on 127.0.0.1:{pair.base_port + HTTP_OFFSET}")
    if pair.wan_ms:
        print(f"The WAN link is {pair.wan.state()}, with a round-trip time of {pair.wan_ms:g} ms")


def status_json(pair: Pair, status_of: Callable[[Cluster], dict[str, Any]]) -> str:
    sites = [{"site": site, **status_of(cluster), "standby": pair.status(site)} for site, cluster in pair.sites.items()]
    return json.dumps({"sites": sites, "primary": pair.primary(), "haproxy": pair.haproxy.pid(), "wan_ms": pair.wan_ms}, indent=1)


def down(options: argparse.Namespace, say: Say) -> None:
    """Stops everything, or with --site the nodes of one site."""
    pair = Pair(options.dir)
    if options.site and options.wipe:
        raise Problem("--wipe deletes both sites of a pair; omit --site")
    for cluster in pair.sites.values():
        cluster.lock()
    if options.site:
        pair.sites[options.site].stop()
        say(f"site {options.site} stopped")
        return
    pair.stop()
    say("both sites stopped")
    if options.wipe:
        shutil.rmtree(pair.dir)
        say(f"removed {pair.dir}")
    else:
        say(f"the data remains in {pair.dir}; use --wipe to delete it")
