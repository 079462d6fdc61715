"""A rolling upgrade from the last release, whose real binary runs beside this version."""

import contextlib
import sys

import pytest

import kit
import mqtt_kit
import mqtt_state
import places
import stream_client
from cluster_kit import level_of
from cluster_node import Node
from ctl_kit import DATA, UNAVAILABLE, warrenctl
from disk_kit import zero
from drill_traffic import Traffic
from http_api import Api
from load_kit import checked_traffic, wait_for_traffic
from queue_kit import depth
from recovery_kit import fill_entries, salvage
from release_kit import binary_of, check_nothing_is_damaged
from standby_kit import Site, pair, prepared_site, publish_at, restore_site, running_site, undone, wait_caught_up
from stream_kit import stream_settings

sys.path[:0] = [str(places.ROOT / "tests" / "releases")]
import contents  # noqa: E402
from forwarding_load import ForwardingLoad  # noqa: E402
from last_release import LATEST, LATEST_LEVEL, VERSION_1_0  # noqa: E402

pytestmark = pytest.mark.extended


def restart(node: Node, program: str, traffic: Traffic) -> None:
    kit.wait_for(f"{node.name} can be spared", lambda: node.get("/api/health/checks/node-is-quorum-critical", kit.PATIENCE)[0] == 200)
    kit.terminate(node)
    node.cluster.binary = program
    kit.start(node.cluster, node)
    wait_for_traffic(traffic)


def upgrade(site: Site) -> None:
    kit.terminate(site.first)
    site.made.binary = str(kit.binary())
    site.start()


def switch_over(primary: Site, standby: Site) -> None:
    primary.wait_healthy()
    publish_at(primary, 1)
    wait_caught_up(primary, standby)
    primary.ctl("standby", "switchover")
    standby.wait_healthy()


def check_new_keys_of_links(node: Node, status: int) -> None:
    """An older node could not run these links."""
    upstream = {"downstream-name": "east"}
    for component, value in (("federation-upstream", {"uri": "amqp://", **upstream}),
                             ("federation-upstream-set", [{"upstream": "new", **upstream}]),
                             ("shovel", {"src-uri": "amqp://", "src-queue": "idle", "dest-uri": "amqp://", "dest-exchange": "amq.fanout",
                                         "dest-discard-unroutable": True, "paused": True})):
        reply = Api(node)("PUT", f"/parameters/{component}/%2F/new", {"value": value})
        assert reply.status == status and (status != 400 or "upgrade all nodes" in str(reply.json)), reply
        Api(node)("DELETE", f"/parameters/{component}/%2F/new")


@pytest.mark.limit(600)
@pytest.mark.heavy
def test_rolling_upgrade() -> None:
    """Under load, with one node downgraded on the way, nothing is lost and the replicas agree"""
    old, new = binary_of(LATEST), str(kit.binary())
    with places.prepared_cluster(binary=old, settings={**contents.SETTINGS, **mqtt_kit.listeners()}) as cluster, kit.explained(cluster):
        kit.start(cluster, *cluster.nodes)
        mqtt_kit.add_addresses(cluster)
        first, second, third = cluster.nodes
        packet_id = mqtt_state.leave_state(first)
        load = ForwardingLoad(cluster)
        load.start()
        try:
            with checked_traffic(cluster) as traffic:
                for node, program in ((first, new), (second, new), (first, old), (third, new), (first, new)):
                    load.wait_for_progress()
                    restart(node, program, traffic)
                    mqtt_state.check_subscribing(node)
                    if node is second:
                        check_new_keys_of_links(node, 400)
                kit.wait_for("the next feature level", lambda: level_of(cluster) > LATEST_LEVEL)
                check_new_keys_of_links(first, 201)
                load.wait_for_progress()
                restart(second, new, traffic)   # replays a log with entries of both versions
                load.wait_for_progress()
        finally:
            load.stop()
        check_nothing_is_damaged(cluster)
        load.collect_the_rest()
        assert load.missing() == {}
        assert all(len(bodies) > 50 for bodies in load.confirmed.values()), "hardly any forwarding load"
        mqtt_state.check_state(third, packet_id)


@pytest.mark.limit(600)
def test_an_older_peer_is_refused(monkeypatch, tmp_path) -> None:
    """The tools refuse to begin, and both sides log the upgrade path. The node can go back. The upgrade succeeds with all nodes stopped"""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    old, new = binary_of(VERSION_1_0), str(kit.binary())
    path = "upgrade all nodes to version 1.2.0 first, or upgrade with all nodes stopped"
    with places.prepared_cluster(binary=old, settings={"cluster.groups": 1}) as cluster, kit.explained(cluster):
        kit.start(cluster, *cluster.nodes)
        first, second, third = cluster.nodes
        with kit.connected(first) as client:
            kit.declare(client, "orders")
            kit.publish(client, "orders", [b"kept"])
        for words in ["upgrade", "plan"], ["rolling", "--run", "false"], ["rolling", "--this-node", "--run", "false"]:
            assert "a rolling upgrade needs level 15" in warrenctl(first, *words, expect=UNAVAILABLE)
        kit.terminate(first)
        cluster.binary = new
        first.start()
        kit.wait_for("the refusal", lambda: path in kit.read_log(first) and path in kit.read_log(second))
        assert kit.wait_for("the HTTP listener", lambda: first.get("/health/ready"))[0] == 503

        kit.terminate(first)
        cluster.binary = old
        kit.start(cluster, first)

        kit.terminate(*cluster.nodes)
        cluster.binary = new
        first.start()
        second.start()
        kit.wait_for("the wait for the last member", lambda: b"older release" in first.get("/health/ready")[1])
        kit.wait_for("a leader", lambda: first.get_json("/api/cluster/members")["leader"])
        (secret := tmp_path / "secret").write_text("the secret of both sites of the pair")
        own_address = f"127.0.0.1:{third.http_port}"
        refusal = warrenctl(first, "standby", "enable", "--peer", own_address, "--secret-file", str(secret), expect=UNAVAILABLE)
        assert "the cluster is being upgraded" in refusal
        kit.start(cluster, third)
        cluster.wait_ready(kit.READY_TIMEOUT, [1, 2])
        kit.wait_for("the next feature level", lambda: level_of(cluster) > LATEST_LEVEL)
        with kit.connected(first) as client:
            assert kit.get(client, "orders").body == b"kept"


@pytest.mark.limit(1200)
@pytest.mark.heavy
def test_rolling_upgrade_with_a_backlog() -> None:
    """Under load, nothing is lost, and each version catches up from the other's checkpoints"""
    old, new = binary_of(LATEST), str(kit.binary())
    settings = {"cluster.groups": 1, "checkpoint.log_bytes": "1MiB"}
    bodies = [b"%*d" % (100000, number) for number in range(480)]
    with places.prepared_cluster(binary=old, settings=settings) as cluster, kit.explained(cluster):
        kit.start(cluster, *cluster.nodes)
        first, second, third = cluster.nodes
        with kit.connected(first) as client:
            for queue in ("left", "right"):
                kit.declare(client, queue)
                client.call(1, "queue.bind", queue=queue, exchange="amq.fanout")
            kit.publish(client, "", bodies[:120], exchange="amq.fanout", window=5)
        with checked_traffic(cluster) as traffic:
            for step, (node, program) in enumerate(((first, new), (second, new), (third, old)), 1):
                kit.terminate(node)
                with kit.connected(kit.others(cluster, node)[0]) as client:
                    kit.publish(client, "", bodies[120 * step:120 * (step + 1)], exchange="amq.fanout", window=5)
                cluster.binary = program
                kit.start(cluster, node)
                kit.wait_for("the node has caught up", lambda: kit.has_all(node, "left"))
            restart(third, new, traffic)
        check_nothing_is_damaged(cluster)
        for node, queue in ((first, "left"), (third, "right")):
            kit.lead(cluster, queue, node)
            with kit.connected(node) as client:
                assert [event.body for event in kit.consume(client, queue, len(bodies))] == bodies


@pytest.mark.limit(600)
@pytest.mark.parametrize("release", [LATEST, VERSION_1_0])
def test_upgrade_of_a_pair(release: str) -> None:
    """Sites of both versions follow each other from 1.2 on, and a backup of the release can be restored and updated"""
    with prepared_site(1) as a, prepared_site(1) as b, running_site() as restored:
        folder = a.made.dir / "backup"
        for site in a, b:
            site.made.binary = binary_of(release)
            site.start()
            site.wait_healthy()
        pair(a, b)
        publish_at(a, 1)
        a.ctl("backup", folder)
        restore_site(restored, folder)
        upgrade(b)
        b.wait_healthy("member")
        if release == LATEST:
            switch_over(a, b)
            switch_over(b, a)
        else:
            kit.wait_for("the standby's refusal", lambda: "install the same version" in str(a.status()))
            a.refuses("install the same version", "switchover")
            publish_at(a, 2)
        upgrade(a)
        a.wait_healthy()
        kit.wait_for("the next feature level", lambda: level_of(a.made) > LATEST_LEVEL)
        a.ctl("backup", folder)
        switch_over(a, b)
        b.ctl("backup", folder)
        restored.ctl("backup", folder, code=DATA)
        assert (depth(b.first, "q"), depth(restored.first, "q")) == (4, 1)


@pytest.mark.limit(600)
def test_primary_waits_for_an_older_standby() -> None:
    """An upgraded primary whose standby still runs 1.0 refuses clients and a switchover, until the standby is disabled"""
    with prepared_site(1) as a, prepared_site(1) as b:
        for site in a, b:
            site.made.binary = binary_of(VERSION_1_0)
            site.start()
            site.wait_healthy()
        pair(a, b)
        publish_at(a, 1)
        upgrade(a)
        kit.wait_for("the reason", lambda: b"older release" in a.first.get("/health/ready")[1])
        a.wait(role="primary")
        a.refuses("the cluster is being upgraded", "switchover")
        a.ctl("standby", "disable")
        a.wait_healthy()
        assert level_of(a.made) > LATEST_LEVEL and depth(a.first, "q") == 1


@pytest.mark.limit(600)
def test_disks_from_before_the_upgrade_keep_a_newer_backup() -> None:
    with prepared_site(1) as site:
        folder = site.made.dir / "backup"
        site.made.binary = binary_of(LATEST)
        site.start()
        site.wait_healthy()
        site.made.binary = str(kit.binary())
        with undone(site, is_forced=False):
            kit.wait_for("the next feature level", lambda: level_of(site.made) > LATEST_LEVEL)
            site.ctl("backup", folder)
            site.made.binary = binary_of(LATEST)
        site.wait_healthy()
        assert "not in this cluster's history" in site.ctl("backup", folder, code=DATA)


def test_salvage_of_data_from_version_1_0() -> None:
    """A stream keeps its stored offset, and does not give the lost message's offset to a later one"""
    base, listeners = stream_settings()
    with places.prepared_cluster(nodes=1, binary=binary_of(VERSION_1_0), settings=listeners) as cluster, kit.explained(cluster):
        node = cluster.nodes[0]

        def is_stored() -> bool:
            request = stream_client.text("worker") + stream_client.text("events")
            return bool(client.ask_plainly(stream_client.QUERY_OFFSET, request).endswith(b"\0\1"))

        kit.start(cluster, node)
        kit.wait_for("the feature level", lambda: Api(node)("GET", "/whoami").status == 200 and level_of(cluster) == 13)
        fill_entries(node, "events", [b"a", b"b", b"the lost message", b"later"], arguments={"x-queue-type": "stream"})
        with contextlib.closing(stream_client.Client("127.0.0.1", base + 1, timeout=60)) as client:
            client.store_offset("events", "worker", 1)
            kit.wait_for("the offset is stored", is_stored)
        kit.terminate(node)
        zero(node, b"the lost message", 8)
        cluster.binary = str(kit.binary())
        salvage(node)
        kit.start(cluster, node)
        with contextlib.closing(stream_client.Client("127.0.0.1", base + 1, timeout=60)) as client:
            assert is_stored()
        with kit.connected(node) as connection:
            connection.call(1, "basic.qos", prefetch_count=1)
            connection.call(1, "basic.consume", queue="events", arguments={"x-stream-offset": 3})
            assert connection.poll(kit.PATIENCE).body == b"later"
