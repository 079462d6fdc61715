"""The traffic between nodes is encrypted with keys from the cluster secret."""

import contextlib
import socket
import threading

import pytest

import kit
import places
from cluster_kit import data_directory, level_of, start_with, wait_for_reason
from release_kit import binary_of, last_release

SETTINGS = {"cluster.groups": 1}
BEHIND_THE_RELAY = "127.0.0.2"


class Relay:
    """Passes a cluster's peer connections on, and records them."""

    def __init__(self, made):
        self.made, self.records = made, []
        for node in made.nodes:
            listener = socket.create_server((node.host, node.link_port))
            threading.Thread(target=self.serve, args=(listener, node.link_port), daemon=True).start()

    def serve(self, listener, port):
        while True:
            near = listener.accept()[0]
            try:
                far = socket.create_connection((BEHIND_THE_RELAY, port))
            except OSError:
                near.close()
                continue
            for ends in (near, far), (far, near):
                threading.Thread(target=self.copy, args=ends, daemon=True).start()

    def copy(self, source, target):
        self.records.append(record := bytearray())
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                record += data
                target.sendall(data)
        with contextlib.suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)

    def start(self, *nodes, **settings):
        for node in nodes:
            start_with(node, {"cluster.listen": f"{BEHIND_THE_RELAY}:{node.link_port}",
                              "cluster.advertised_address": f"{node.host}:{node.link_port}", **settings})
        self.made.wait_ready(kit.READY_TIMEOUT, [node.number for node in nodes])

    def restart(self, node, **settings):
        kit.terminate(node)
        self.start(node, **settings)

    def has_seen(self, text):
        return any(text in record for record in self.records)

    def can_read_a_message(self, body):
        """Publishes through the first node, and waits until the message has reached all others."""
        with kit.connected(self.made.nodes[0]) as client:
            kit.declare(client, "q")
            kit.publish(client, "q", [body])
        kit.wait_for("the replicas", lambda: all(kit.has_all(node, "q") for node in self.made.nodes if not node.is_witness))
        return self.has_seen(body)


@contextlib.contextmanager
def relayed(binary, witness=None):
    with places.prepared_cluster(binary=binary, settings=SETTINGS) as made, kit.explained(made):
        made.set_witness(witness)
        yield made, Relay(made)


def wait_for_saved_level(node):
    members = data_directory(node) / "members"
    kit.wait_for(f"{node.name} has saved the feature level", lambda: members.exists() and "level = " in members.read_text())


@pytest.mark.parametrize("witness", [None, 3])
def test_nothing_is_readable(witness):
    """Neither the inquiries of a new cluster nor its messages can be read, and the key changes that in a rolling restart"""
    with relayed(kit.binary(), witness) as (made, relay):
        relay.start(*made.nodes)
        assert not relay.can_read_a_message(b"first body")
        for record in relay.records:    # Only a dialler's hello is plain text, and that of an inquiry has no name.
            assert record.count(b"WRNL") <= 1 and record.count(b"warren@node") <= 1, bytes(record[:200])
        relay.restart(made.nodes[0], **{"cluster.encryption": "false"})
        assert not relay.can_read_a_message(b"second body"), "one node has turned encryption off for its peers"
        for node in made.nodes[1:]:
            relay.restart(node, **{"cluster.encryption": "false"})
        assert relay.can_read_a_message(b"third body")


@pytest.mark.extended
@pytest.mark.limit(240)
def test_rolling_upgrade():
    """Encryption begins by itself, a node can go back until the last has been upgraded, and no older version connects afterwards"""
    old, new = binary_of(last_release.LATEST), str(kit.binary())
    with relayed(old) as (made, relay):
        first, second, third = made.nodes
        relay.start(*made.nodes)
        for node, made.binary in (first, new), (second, new), (first, old), (third, new):
            relay.restart(node)
        assert relay.can_read_a_message(b"mixed versions")
        relay.restart(first)
        assert not relay.can_read_a_message(b"one version")

        kit.wait_for("the next feature level", lambda: level_of(made) > last_release.LATEST_LEVEL)
        wait_for_saved_level(first)
        kit.terminate(*made.nodes)
        data_directory(third).rename(third.dir / "lost")
        for node, made.binary in (first, new), (third, old):    # The first has no majority that could tell it the level.
            start_with(node, {"cluster.listen": f"{BEHIND_THE_RELAY}:{node.link_port}",
                              "cluster.advertised_address": f"{node.host}:{node.link_port}"})
        wait_for_reason(third, "upgrade that node")
