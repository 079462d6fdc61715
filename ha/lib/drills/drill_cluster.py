"""The cluster of a drill: one of its own, taken down at the end, or one that runs already. Both give (cluster, its namespaces)."""

import contextlib
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile

import drill_disks
import drill_proxies
import drill_sickness
import drill_sides
from cluster import Cluster
from cluster_node import Problem
from loop_disk import LoopDisk
from program import program, settings_of
from namespaces import Namespaces
from ports import free_base_port

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent.parent))
from ctl.client.target import answers, configured_url  # noqa: E402

START_TIMEOUT = 60.0


def refuse_beside_a_service(options):
    """Nobody wants throwaway nodes on a server that serves; who names a program does."""
    url = None if options.binary else configured_url({})
    if url and answers(url):
        raise Problem(f"a node is running on this machine ({url}), so the drill will not start a temporary cluster here; "
                      "use --url to test the running cluster, or --binary to start a temporary one anyway")


@contextlib.contextmanager
def own_cluster(options, say):
    """A cluster for this drill, in namespaces when the fault is about the network."""
    binary, settings = program(options.binary, say), settings_of(options.set)
    if breaks_disks(options):
        settings = {**drill_disks.SETTINGS, **settings}
    directory = pathlib.Path(tempfile.mkdtemp(prefix="warren-drill-"))
    namespaces = None
    if parts(options) or (options.fault == "random" and os.getuid() == 0 and can_part()):
        if os.getuid() != 0:
            raise Problem("a network fault or a pair of proxies requires network namespaces; run the drill as root")
        namespaces = Namespaces(options.layout.nodes)
        settings["loopback_users.guest"] = "false"  # the nodes are not on loopback
    cluster, mounts = None, contextlib.ExitStack()
    try:
        if namespaces:
            namespaces.open()
        cluster = Cluster.create(directory, nodes=options.layout, base_port=free_base_port(), mode=options.mode,
                                 haproxy=not options.direct and not has_fault(options, drill_proxies.FAULTS),
                                 binary=binary, settings=settings, hosts=namespaces and namespaces.hosts,
                                 netns=namespaces and namespaces.names)
        if has_fault(options, drill_sickness.DISK_FAULTS):
            cluster.disks = {node.dir / "data": mounts.enter_context(LoopDisk(node.dir / "data")) for node in cluster.nodes}
        if options.stomp:
            cluster.serve_stomp(free_base_port())
        if options.mqtt:
            cluster.serve_mqtt(free_base_port())
        if options.kafka:
            cluster.serve_kafka(free_base_port())
        for node in cluster.nodes:
            node.start()
        cluster.wait_serving(START_TIMEOUT)
        say(f"started {options.nodes} nodes{' and a witness' if cluster.witness else ''} in {directory}")
        yield cluster, namespaces
    finally:
        if options.keep:
            say(f"the cluster is still running; stop it with: ha/cluster down --wipe --dir {directory}")
        else:
            if cluster:
                cluster.stop()
            if namespaces:
                namespaces.close()
            mounts.close()
            shutil.rmtree(directory, ignore_errors=True)


@contextlib.contextmanager
def running_cluster(options):
    """The cluster in --dir."""
    if parts(options):
        raise Problem("a network partition or a pair of proxies requires a cluster in network namespaces; "
                      "omit --dir, and the drill starts one")
    cluster = Cluster(options.dir)
    cluster.wait_ready(START_TIMEOUT)
    yield cluster, None


def has_fault(options, faults):
    return any(step.fault in faults for step in options.steps)


def breaks_disks(options):
    return has_fault(options, drill_disks.FAULTS)


def parts(options):
    return has_fault(options, ("partition-leader", *drill_sides.PARTITIONS, *drill_sickness.NETWORK_FAULTS, *drill_proxies.FAULTS))


def can_part():
    """Whether this machine gives network namespaces."""
    return subprocess.run(["unshare", "--net", "true"], capture_output=True, check=False).returncode == 0
