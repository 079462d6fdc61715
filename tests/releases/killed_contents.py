"""What a kept cluster holds whose nodes were all killed under load, and the record of what its clients were told."""

import contextlib
import json
import pathlib

import contents  # noqa: F401 finds the other modules
import kit
from cluster import Cluster
from forwarding_load import ForwardingLoad
from load_kit import Load, check_delivered

RECORD = "confirmed.json"
ROUNDS = 2


def fill_and_kill(cluster: Cluster) -> pathlib.Path:
    """Kills all nodes while messages are published, forwarded and consumed. Returns the file with the confirmed messages."""
    forwarding = ForwardingLoad(cluster)
    forwarding.start()
    plain = Load(cluster.nodes[1])
    for _ in range(ROUNDS):
        forwarding.wait_for_progress()
    kit.kill(*cluster.nodes)
    forwarding.stop()
    with contextlib.suppress(*kit.amqp.LOSSES):
        plain.stop()
    record = {"plain": plain.books.confirmed, **forwarding.missing()}
    path = cluster.dir / RECORD
    path.write_text(json.dumps({target: [body.decode() for body in bodies] for target, bodies in record.items()}))
    return path


def check(cluster: Cluster) -> None:
    """Every confirmed message that no consumer had received arrives."""
    record = {target: [body.encode() for body in bodies] for target, bodies in json.loads((cluster.dir / RECORD).read_text()).items()}
    check_delivered(cluster.nodes[0], record.pop("plain"))
    forwarding = ForwardingLoad(cluster)
    assert record.keys() == forwarding.confirmed.keys(), "every kind of message was on its way"
    forwarding.confirmed = {target: set(bodies) for target, bodies in record.items()}
    forwarding.collect_the_rest()
    assert forwarding.missing() == {}
