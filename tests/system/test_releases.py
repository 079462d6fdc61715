"""The data that each release has stored opens whole (tests/releases/README.md)."""

import contextlib
import sys
from collections.abc import Iterator

import pytest

import kit
import mqtt_kit
import places
from cluster import Cluster
from release_kit import check_newer_contents, check_nothing_is_damaged, check_with_mqtt, unpack

RELEASES = places.ROOT / "tests" / "releases"
sys.path[:0] = [str(RELEASES)]
import backup_contents  # noqa: E402
import cluster_contents  # noqa: E402
import contents  # noqa: E402
import killed_contents  # noqa: E402

CHECKS = {"caa49d8": contents.check, "df0d79b": backup_contents.check, "89d7b1b4": check_with_mqtt, "d3352f2d": check_with_mqtt,
          "a0778a49f": check_with_mqtt, "1.2.0": check_with_mqtt, "1.3.0": check_with_mqtt}


@contextlib.contextmanager
def unpacked(name: str, nodes: int = 1) -> Iterator[Cluster]:
    """A cluster with the data of an archive. It is not started."""
    settings = {**contents.SETTINGS, **mqtt_kit.listeners()}
    with places.prepared_cluster(nodes=nodes, binary=kit.binary(), settings=settings) as cluster, kit.explained(cluster):
        mqtt_kit.add_addresses(cluster)
        unpack(name, cluster.dir if nodes > 1 else cluster.nodes[0].dir)
        yield cluster


@pytest.mark.parametrize("release", CHECKS)
def test_kept_folders(release: str) -> None:
    """Everything in the data folder of each release is found, and the cluster has raised its level when it serves"""
    with unpacked(release) as cluster:
        node, = cluster.nodes
        kit.start(cluster, node)
        members = node.get_json("/api/cluster/members")
        assert members["level"] == members["members"][0]["level"] >= 16
        CHECKS[release](node)
        with kit.connected(node) as connection:
            assert connection.server_properties.get("cluster_id")
        check_newer_contents(node, release)


@pytest.mark.parametrize("release", ["caa49d8", *(pytest.param(name, marks=pytest.mark.long) for name in ("df0d79b", "89d7b1b4"))])
def test_kept_folders_with_other_shards(release: str) -> None:
    """The same data goes to sixteen shards, and then to one, and is all there"""
    with unpacked(release) as cluster:
        node, = cluster.nodes
        kit.start(cluster, node)
        for shards in (16, 1):
            kit.wait_for("it may change its shards", (node.dir / "data" / "shards").exists)
            kit.terminate(node)
            cluster.settings["shards"] = shards
            kit.start(cluster, node)
            assert node.get_json(f"/api/nodes/{node.name}")["processors"] == shards
        CHECKS[release](node)


@pytest.mark.parametrize("last_member", ["starts", "is_removed"])
def test_upgrade_with_all_nodes_stopped(last_member: str) -> None:
    """A majority of an older cluster refuses clients and says why, until the last member has started or is removed"""
    with unpacked("cluster-df0d79b", nodes=3) as cluster:
        first, second, third = cluster.nodes
        first.start()
        second.start()
        kit.wait_for("the reason", lambda: b"older release" in first.get("/health/ready")[1])
        with pytest.raises(kit.amqp.LOSSES, match="older release"), kit.connected(first):
            pass
        if last_member == "starts":
            third.start()
        else:
            kit.wait_for("the removal", lambda: first.change("DELETE", "/api/cluster/members/3") is None)
        cluster.wait_ready(kit.READY_TIMEOUT, [1, 2])
        cluster_contents.check(first)


@pytest.mark.parametrize("release", ["d3352f2d", "1.2.0", "1.3.0"])
def test_cluster_that_was_killed_under_load(release: str) -> None:
    """The nodes replay the release's logs, deliver every confirmed message, and agree with each other"""
    with unpacked(f"killed-{release}", nodes=3) as cluster:
        kit.start(cluster, *cluster.nodes)
        killed_contents.check(cluster)
        check_nothing_is_damaged(cluster)
