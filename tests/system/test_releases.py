"""What earlier releases stored opens whole, and a cluster of theirs is upgraded node by node while clients work."""

import contextlib
import pathlib
import subprocess
import sys
import tarfile
import time
from collections.abc import Iterator

import kit

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
sys.path[:0] = [str(ROOT / "tests" / "releases")]
import contents  # noqa: E402
import later_contents  # noqa: E402
import pending_contents  # noqa: E402
import places  # noqa: E402
from cluster import Cluster  # noqa: E402
from cluster_node import Node  # noqa: E402
from drill_ledger import Ledger  # noqa: E402
from drill_traffic import Traffic  # noqa: E402
from forwarding_load import ForwardingLoad  # noqa: E402

FIRST_RELEASE = "caa49d8"
LEVEL_4_RELEASE = "df0d79b"
LAST_RELEASE, LAST_RELEASE_LEVEL = "90600d8", 6
LAST_LEVEL_WITHOUT_COMPARISONS = 6
BUILD_PATIENCE = 600
PROMISES = ("duplicated_unflagged", "redelivered_on_open_channel", "reordered", "resurrected", "returned", "foreign")


def released_program(commit: str) -> pathlib.Path:
    """Builds the program of a release from the history of this repository, once; not optimised, which takes half the time."""
    folder = ROOT / "build" / "releases" / commit
    program = folder / "build" / "warrend"
    if program.exists():
        return program
    folder.mkdir(parents=True, exist_ok=True)
    history = subprocess.run(["git", "archive", commit], cwd=ROOT, capture_output=True, check=False)
    if history.returncode:
        raise kit.Skip(f"the history of this checkout does not have {commit}")
    subprocess.run(["tar", "x", "-C", folder], input=history.stdout, check=True)
    for command in (["cmake", "-S", folder, "-B", folder / "build", "-G", "Ninja", "-DWARREN_TESTS=OFF",
                     "-DWARREN_LTO=OFF", "-DCMAKE_BUILD_TYPE=Debug"],
                    ["cmake", "--build", folder / "build", "--target", "warrend"]):
        subprocess.run(command, check=True, capture_output=True, timeout=BUILD_PATIENCE)
    return program


@contextlib.contextmanager
def opened(archive: pathlib.Path) -> Iterator[Node]:
    """A cluster of one node on an unpacked data folder."""
    with places.prepared_cluster(nodes=1, binary=kit.binary(), settings=contents.SETTINGS) as cluster:
        node = cluster.nodes[0]
        with tarfile.open(archive) as kept:
            kept.extractall(node.dir, **({"filter": "data"} if hasattr(tarfile, "data_filter") else {}))    # Debian 12 has none
        with kit.explained(cluster):
            kit.start(cluster, node)
            yield node


def kept_archives() -> list[pathlib.Path]:
    archives = sorted(path for path in (ROOT / "tests" / "releases").glob("*.tar.xz") if not path.name.startswith("backup-"))
    kit.check(bool(archives), "no folder is kept")
    return archives


def check(node: Node, archive: pathlib.Path) -> None:
    contents.check(node)
    release = int(archive.name.partition(".")[0])
    if release >= 2:
        later_contents.check(node)
    if release >= 3:
        pending_contents.check(node)


def test_kept_folders() -> None:
    """The data folder of each release opens in this program: settings, users, messages, dead letters and windows are all there"""
    for archive in kept_archives():
        with opened(archive) as node:
            check(node, archive)
            with kit.connected(node) as connection:
                kit.check(bool(connection.server_properties.get("cluster_id")), f"{archive.name} has got no cluster ID")


def test_kept_folders_with_other_shards() -> None:
    """The same data goes to sixteen shards, and then to one, and is all there"""
    for archive in kept_archives():
        with opened(archive) as node:
            for shards in (16, 1):
                kit.wait_for("it may change its shards", (node.dir / "data" / "shards").exists)
                kit.terminate(node)
                node.cluster.settings["shards"] = shards
                kit.start(node.cluster, node)
                kit.check_equal(node.get_json(f"/api/nodes/{node.name}")["processors"], shards, "shards")
            check(node, archive)


@contextlib.contextmanager
def checked_traffic(cluster: Cluster) -> Iterator[Traffic]:
    """Publishers and consumers on four queues; at the end nothing confirmed is lost, and nothing has come back."""
    ledger = Ledger()
    addresses = [(node.host, node.amqp_port) for node in cluster.nodes]
    traffic = Traffic(ledger, addresses, [f"upgraded.{at}" for at in range(4)], rate=400, size=200)
    traffic.start()
    try:
        kit.check(traffic.wait_steady(kit.PATIENCE), f"no traffic: {traffic.problems()}")
        yield traffic
        unconfirmed = traffic.finish_publishing(kit.PATIENCE)
        traffic.finish_consuming(kit.PATIENCE)
    finally:
        traffic.finish_publishing(1)
        traffic.stop_consumers()
    kit.check_equal(unconfirmed, 0, "messages that nobody confirmed")
    kit.check_equal(len(ledger.missing()), 0, "confirmed messages that were lost")
    figures = ledger.figures()
    kit.check_equal({name: figures[name] for name in PROMISES}, dict.fromkeys(PROMISES, 0), "broken promises")
    kit.check(figures["confirmed"] > 200, f"hardly any load: {figures}")


def restart(node: Node, program: str, traffic: Traffic) -> None:
    kit.wait_for(f"{node.name} can be spared", lambda: node.get("/api/health/checks/node-is-quorum-critical", kit.PATIENCE)[0] == 200)
    kit.terminate(node)
    node.cluster.binary = program
    kit.start(node.cluster, node)
    kit.check(traffic.wait_steady(kit.PATIENCE), f"no traffic after {node.name}: {traffic.problems()}")


def level_of(cluster: Cluster) -> int:
    return int(cluster.nodes[0].get_json("/api/cluster/members")["level"])


def check_nothing_is_damaged(cluster: Cluster) -> None:
    """Each replica has applied other entries with the old version, and has files that it wrote."""
    kit.wait_for("a level that compares replicas", lambda: level_of(cluster) > LAST_LEVEL_WITHOUT_COMPARISONS)
    for node in cluster.nodes:
        path = f"/api/nodes/{node.name}/scrub"

        def has_compared() -> bool:
            node.change("POST", path)
            kit.wait_for("the pass", lambda: not node.get_json(path)["scrub"]["request_running"], 60)
            return bool(node.get_json(path)["comparisons"])
        kit.wait_for("a comparison", has_compared)
        status = node.get_json(path)
        kit.check_equal((status["mismatches"], status["scrub"]["found_files"]), (0, 0), f"mismatches and damaged files of {node.name}")


@kit.limit(600)
@kit.heavy
def test_rolling_upgrade() -> None:
    """Three nodes of the first release get this program one by one under load: nothing confirmed is lost, nothing comes back"""
    old, new = str(released_program(FIRST_RELEASE)), str(kit.binary())
    with places.prepared_cluster(binary=old, settings={"cluster.groups": 4}) as cluster, kit.explained(cluster):
        kit.start(cluster, *cluster.nodes)
        with checked_traffic(cluster) as traffic:
            for node in cluster.nodes:
                restart(node, new, traffic)
        check_nothing_is_damaged(cluster)


def upgrade_while_forwarding(commit: str, level: int) -> None:
    old, new = str(released_program(commit)), str(kit.binary())
    with places.prepared_cluster(binary=old, settings=contents.SETTINGS) as cluster, kit.explained(cluster):
        kit.start(cluster, *cluster.nodes)
        kit.wait_for("the release's feature level", lambda: level_of(cluster) == level)
        first, second, third = cluster.nodes
        load = ForwardingLoad(cluster)
        load.start()
        try:
            with checked_traffic(cluster) as traffic:
                for node, program in ((first, new), (second, new), (first, old), (third, new), (first, new)):
                    load.wait_for_progress()
                    restart(node, program, traffic)
                kit.wait_for("the next feature level", lambda: level_of(cluster) > level)
                load.wait_for_progress()
                restart(second, new, traffic)   # replays a log with entries of both levels
                load.wait_for_progress()
        finally:
            load.stop()
        check_nothing_is_damaged(cluster)
        load.collect_the_rest()
        print({target: len(bodies) for target, bodies in load.confirmed.items()})
        kit.check_equal(load.missing(), {}, "confirmed messages that did not arrive")
        kit.check(all(len(bodies) > 50 for bodies in load.confirmed.values()), "hardly any forwarding load")


@kit.limit(600)
@kit.heavy
def test_rolling_upgrade_from_the_last_release() -> None:
    """The same with refused dead letters, moves, delayed and half messages and a stream; one node is downgraded on the way"""
    upgrade_while_forwarding(LAST_RELEASE, LAST_RELEASE_LEVEL)


@kit.limit(600)
@kit.long
def test_rolling_upgrade_from_level_8() -> None:
    """The same from a20b446, which has the standby cluster but no witness"""
    upgrade_while_forwarding("a20b446", 8)


@kit.limit(600)
@kit.heavy
def test_rolling_upgrade_from_level_4() -> None:
    """The same from feature level 4, which forwards messages in the older way"""
    upgrade_while_forwarding(LEVEL_4_RELEASE, 4)


@kit.limit(600)
@kit.heavy
def test_the_outage_of_an_upgrade_expires_no_queue() -> None:
    """A single node is down for longer than x-expires while it is upgraded: the queue and its messages stay"""
    with places.prepared_cluster(nodes=1, binary=str(released_program(LEVEL_4_RELEASE))) as cluster, kit.explained(cluster):
        node = cluster.nodes[0]
        kit.start(cluster, node)
        with kit.connected(node) as connection:
            kit.declare(connection, "leased", arguments={"x-expires": 4000})
            kit.publish(connection, "leased", kit.numbered(20))
        kit.terminate(node)
        time.sleep(4)  # The outage itself: there is no condition to wait for.
        cluster.binary = str(kit.binary())
        kit.start(cluster, node)
        with kit.connected(node) as connection:
            got = kit.consume(connection, "leased", 20)
        kit.check_equal(kit.bodies_of(got), kit.numbered(20), "the messages")
        kit.check(not any(event.fields["redelivered"] for event in got), "renewing the lease counted as a delivery")
