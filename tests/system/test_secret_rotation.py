"""The rotation of the cluster secret."""

import pytest

import kit
import witness_kit
from ctl_kit import DATA, UNAVAILABLE
from link_kit import shovel_queues
from load_kit import Load, check_nothing_lost
from procedure_kit import replace_server
from rolling_kit import begin_rotation, end_rotation, wait_for_verdict

SETTINGS = {"cluster.groups": 2}
SHOVEL = {"shovel.s.src-uri": "amqp://", "shovel.s.src-exchange": "amq.direct", "shovel.s.dest-uri": "amqp://",
          "shovel.s.dest-queue": "out"}


@pytest.mark.limit(240)
def test_rotation():
    """Nodes connect at every stage, the check waits for the last node, and a removed shovel's queue is still deleted afterwards"""
    with kit.cluster(settings={**SETTINGS, **SHOVEL}) as made:
        first, second, third = made.nodes
        kit.wait_for("the shovel's queue", lambda: shovel_queues(first))
        wait_for_verdict(first, DATA, "No node has an old secret")
        begin_rotation(made)
        kit.restart(made, first)
        kit.restart(made, second)
        wait_for_verdict(first, UNAVAILABLE, f"is not connected with its current secret to {third.name}")
        wait_for_verdict(first, UNAVAILABLE, "records of static shovels")
        kit.terminate(third)
        wait_for_verdict(first, UNAVAILABLE, f"{third.name} is down")
        kit.start(made, third)
        wait_for_verdict(first, 0, "The old secret can be removed")
        end_rotation(made)
        made.settings = SETTINGS
        for node in made.nodes:
            kit.restart(made, node)
        kit.wait_for("the queue to be deleted", lambda: not shovel_queues(first))
        assert not any("cluster.secret_file differs" in kit.read_log(node) for node in made.nodes)


@pytest.mark.long
@pytest.mark.limit(300)
def test_witness_and_empty_server():
    """A server that has lost its disk rejoins nodes that have only the old secret, and the check waits for the witness"""
    with witness_kit.cluster(settings=SETTINGS) as made:
        first, second, witness = made.nodes
        kit.wait_for_saved_members(made)
        with Load(first) as load:
            begin_rotation(made)
            replace_server(second, first)
            made.wait_ready(kit.PATIENCE)
            made.wait_redundant(2 * kit.PATIENCE)
        kit.restart(made, first)
        wait_for_verdict(first, UNAVAILABLE, f"secret to {witness.name}")
        kit.restart(made, witness)
        wait_for_verdict(witness, 0, "The old secret can be removed")
        check_nothing_lost(first, load)
