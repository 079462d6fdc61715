"""Clusters with the same name keep their federation queues and deduplication keys apart, also across an upgrade."""

import contextlib
import shutil
from collections.abc import Iterator

import pytest

import kit
import places
from cluster import Cluster
from cluster_node import Node
from http_api import Api
from test_releases import LEVEL_4_RELEASE, level_of, released_program

DEDUPLICATING = {"x-message-deduplication": True, "x-cache-size": 1000}


def uri(node: Node) -> str:
    return f"amqp://guest:guest@{node.host}:{node.amqp_port}"


def identity(node: Node) -> str:
    with kit.connected(node) as connection:
        return str(connection.server_properties.get("cluster_id", ""))


def link_to_hub(office: Node, hub: Node) -> None:
    """The office federates the hub's amq.fanout into its queue "prices", and shovels its "sales" to the hub."""
    api = Api(office)
    with kit.connected(office) as connection:
        kit.declare(connection, "sales")
        kit.declare(connection, "prices")
        connection.call(1, "queue.bind", queue="prices", exchange="amq.fanout")
    api.put("/parameters/federation-upstream/%2F/hub", {"value": {"uri": uri(hub), "reconnect-delay": 1}})
    api.put("/policies/%2F/hub", {"pattern": "^amq.fanout$", "definition": {"federation-upstream": "hub"}})
    api.put("/parameters/shovel/%2F/sales", {"value": {
        "src-uri": "amqp://", "src-queue": "sales", "dest-uri": uri(hub), "dest-queue": "sales", "dest-add-deduplication": True}})


@contextlib.contextmanager
def hub_node() -> Iterator[Node]:
    with kit.cluster(nodes=1) as made:
        with kit.connected(made.nodes[0]) as connection:
            kit.declare(connection, "sales", arguments=DEDUPLICATING)
        yield made.nodes[0]


def upstream_queues(hub: Node) -> dict[str, str]:
    return {one["downstream"]: one["status"] for one in Api(hub).get("/federation-downstreams")}


def wait_for_links(hub: Node, offices: list[Node], names: list[str]) -> None:
    kit.wait_for(f"links from {names}", lambda: upstream_queues(hub) == dict.fromkeys(names, "running") and all(
        [link["status"] for link in Api(office).get("/federation-links")] == ["running"] for office in offices))


def check_both_directions(hub: Node, offices: list[Node]) -> None:
    with kit.connected(hub) as at_hub:
        kit.publish(at_hub, "", kit.numbered(20), exchange="amq.fanout")
        for office in offices:
            with kit.connected(office) as connection:
                assert kit.bodies_of(kit.consume(connection, "prices", 20)) == kit.numbered(20), "prices"
                kit.publish(connection, "sales", kit.numbered(20))
        kit.wait_for("all sales", lambda: kit.declare(at_hub, "sales", passive=True).fields["message_count"] == 20 * len(offices))


def test_copy_of_a_cluster() -> None:
    """A cluster made from another's definitions has its name but not its identity, and a rename strands no backlog"""
    with hub_node() as hub, kit.cluster(nodes=1) as first, kit.cluster(nodes=1) as second:
        east, west = first.nodes[0], second.nodes[0]
        east_id, west_id = (kit.wait_for("an identity", lambda node=node: identity(node)) for node in (east, west))
        assert Api(east).get("/cluster-name")["name"] == f"warren-{east_id}", "the default name"
        Api(east).put("/cluster-name", {"name": "office"}, expect=204)
        link_to_hub(east, hub)
        wait_for_links(hub, [east], ["office"])
        definitions = Api(east).get("/definitions")
        assert "warren.internal" not in str(definitions), "internal state is exported"
        definitions["global_parameters"].append(Api(east).get("/global-parameters/internal_cluster_id"))    # as older files have it
        Api(west).post("/definitions", definitions, expect=None)
        assert identity(west) == west_id, "the identity after an import"
        assert len({Api(node).get("/global-parameters/internal_cluster_id")["value"] for node in (east, west)}) == 2, \
            "internal_cluster_id was imported"
        Api(west).put("/global-parameters/warren.internal.cluster.link-name", {"value": "x"}, expect=400)
        wait_for_links(hub, [east, west], ["office", f"office-{west_id}"])
        check_both_directions(hub, [east, west])

        Api(east).put("/cluster-name", {"name": "east"}, expect=204)
        kit.terminate(east)
        with kit.connected(hub) as connection:
            kit.publish(connection, "", [b"backlog"], exchange="amq.fanout")
        kit.start(first, east)
        with kit.connected(east) as connection:
            assert kit.bodies_of(kit.consume(connection, "prices", 1)) == [b"backlog"], "the backlog"
        assert identity(east) == east_id, "the identity after a restart"


def test_chain_of_one_name() -> None:
    """A message crosses three clusters of the same name, and does not return to the first one"""
    with contextlib.ExitStack() as stack:
        ring = [stack.enter_context(kit.cluster(nodes=1, settings={"cluster.name": "same"})).nodes[0] for _ in range(3)]
        for at, node in enumerate(ring):
            with kit.connected(node) as connection:
                kit.declare(connection, "seen")
                connection.call(1, "queue.bind", queue="seen", exchange="amq.fanout")
            Api(node).put("/parameters/federation-upstream/%2F/up", {"value": {"uri": uri(ring[at - 1]), "max-hops": 9}})
            Api(node).put("/policies/%2F/up", {"pattern": "^amq.fanout$", "definition": {"federation-upstream": "up"}})
        for at, node in enumerate(ring):
            wait_for_links(ring[at - 1], [node], ["same"])
        connections = [stack.enter_context(kit.connected(node)) for node in ring]
        kit.publish(connections[0], "", [b"round"], exchange="amq.fanout")
        assert kit.bodies_of(kit.consume(connections[2], "seen", 1)) == [b"round"], "after two hops"
        kit.publish(connections[2], "", [b"behind it"], exchange="amq.fanout")
        assert kit.bodies_of(kit.consume(connections[0], "seen", 2)) == [b"round", b"behind it"], "at the first"


def test_restored_from_a_backup() -> None:
    """A restored cluster numbers its messages as it did before, and the destination still takes none for a duplicate"""
    with hub_node() as hub, kit.cluster(nodes=1) as made, kit.connected(hub) as at_hub:
        office = made.nodes[0]
        link_to_hub(office, hub)
        kit.terminate(office)
        shutil.copytree(office.dir / "data", office.dir / "backup", ignore=shutil.ignore_patterns("reserve"))
        for life in ("first", "second"):
            kit.start(made, office)
            sales = kit.numbered(5, life)
            with kit.connected(office) as connection:
                kit.publish(connection, "sales", sales)
            assert kit.bodies_of(kit.consume(at_hub, "sales", len(sales))) == sales, "the sales"
            kit.terminate(office)
            shutil.rmtree(office.dir / "data")
            shutil.copytree(office.dir / "backup", office.dir / "data")


def keys_in(node: Node, queue: str, count: int) -> list[str]:
    """Returns the deduplication keys that a shovel would get, and leaves the messages in the queue."""
    with kit.connected(node) as connection:
        connection.call(1, "basic.consume", queue=queue, arguments={"x-message-identity": True})
        events = [connection.poll(kit.PATIENCE) for _ in range(count)]
        return [event.properties["headers"]["x-deduplication-header"] for event in events]


def upgrade(cluster: Cluster) -> None:
    cluster.binary = kit.binary()
    for node in cluster.nodes:
        if node.process.pid():
            kit.terminate(node)
        kit.start(cluster, node)
    kit.wait_for("the next feature level", lambda: level_of(cluster) > 4)


@pytest.mark.limit(600)
def test_upgrade() -> None:
    """Two clusters named "warren" are upgraded: the backlog and the keys of stored messages stay, and they stop colliding"""
    old = str(released_program(LEVEL_4_RELEASE))
    with hub_node() as hub, places.running_cluster(3, False, binary=old, settings={"cluster.groups": 2}) as first, \
            places.running_cluster(1, False, binary=old, settings={"cluster.groups": 2}) as second, kit.explained(first):
        east, west = first.nodes[0], second.nodes[0]
        link_to_hub(east, hub)
        wait_for_links(hub, [east], ["warren"])
        with kit.connected(east) as connection:
            kit.declare(connection, "kept")
            kit.publish(connection, "kept", kit.numbered(2))
        old_keys = keys_in(east, "kept", 2)
        Api(east).put("/parameters/federation-upstream/%2F/hub", {"value": {"uri": uri(hub) + "/absent"}}, expect=204)
        kit.wait_for("the link to stop", lambda: upstream_queues(hub) == {"warren": "down"})
        with kit.connected(hub) as connection:
            kit.publish(connection, "", kit.numbered(50), exchange="amq.fanout")
        upgrade(first)
        Api(east).put("/parameters/federation-upstream/%2F/hub", {"value": {"uri": uri(hub), "reconnect-delay": 1}}, expect=204)
        with kit.connected(east) as connection:
            assert kit.bodies_of(kit.consume(connection, "prices", 50)) == kit.numbered(50), "the backlog"
            kit.publish(connection, "kept", [b"later"])
        keys = keys_in(east, "kept", 3)
        assert keys[:2] == old_keys, "keys of messages from before the upgrade"
        assert keys[2].startswith(identity(east)), f"the key of a later message is {keys[2]}"
        kit.terminate(*first.nodes)
        kit.start(first, *first.nodes)
        assert keys_in(east, "kept", 3) == keys, "keys after a restart"

        link_to_hub(west, hub)
        upgrade(second)
        wait_for_links(hub, [east, west], ["warren", f"warren-{identity(west)}"])
        check_both_directions(hub, [east, west])
