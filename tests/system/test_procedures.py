"""The manual's procedures for one node, carried out on every node in turn while clients publish."""

import shutil

import pytest

import kit
from test_membership import SETTINGS, Load, check_nothing_lost
from test_recover import on, url_of


def change_address(node, other):
    kit.terminate(node)
    file = node.dir / "warren.conf"
    kept = [line for line in file.read_text().splitlines() if not line.startswith("cluster.listen")]
    file.write_text("\n".join([*kept, f"cluster.listen = {node.host}:{node.link_port + 4}\n"]))
    node.write_config = lambda: None
    node.start()


def drain_and_restart(node, other):
    on(node, "drain")
    kit.terminate(node)
    node.start()
    kit.wait_for("the node knows its cluster", lambda: not node.get_json("/api/this-node")["no_majority"])
    on(node, "revive")


def replace_server(node, other):
    kit.kill(node)
    shutil.rmtree(node.dir / "data")
    node.start()


def reset(node, other):
    kit.terminate(node)
    on(node, "recover", "reset", "--url", url_of(other), "--force")
    node.start()


@pytest.mark.long
@pytest.mark.limit(400)
@pytest.mark.parametrize("procedure", [change_address, drain_and_restart, replace_server, reset])
def test_on_all_nodes_in_turn(procedure):
    """No publish is refused, and the changed node delivers every confirmed message"""
    with kit.cluster(settings=SETTINGS) as cluster:
        kit.wait_for_saved_members(cluster)
        for node in cluster.nodes:
            other = kit.others(cluster, node)[0]
            load = Load(other)
            try:
                procedure(node, other)
                cluster.wait_ready(kit.PATIENCE)
                on(other, "await_settled")
            finally:
                load.stop()
            check_nothing_lost(node, load)
