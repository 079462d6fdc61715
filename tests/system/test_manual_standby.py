"""The runbook in docs/operate/disaster-recovery.md does what the page says."""

from __future__ import annotations

import pytest

import kit
from manual_pages import commands, own_network
from pair import Pair
from places import ROOT

PAGE = "docs/operate/disaster-recovery.md"
# The page's set-up commands are for servers. Here they pair two local clusters, which `ha/cluster up --standby` then takes over.
ON_THIS_MACHINE = {"warrenctl standby enable --peer b1,b2,b3": "warrenctl --dir .cluster/site-1 standby enable --peer 127.0.0.1:25823",
                   "warrenctl standby follow --peer a1,a2,a3": "warrenctl --dir .cluster/site-2 standby follow --peer 127.0.0.1:25723",
                   "ha/cluster up --standby": "touch .cluster/paired; ha/cluster up --standby"}


@pytest.mark.limit(240)
def test_runbook() -> None:
    """Set-up, switchover, failover, failback, a restart, a new secret, removal and a backup, in the order of the page"""
    own_network()
    with commands.folder_of_a_reader() as folder:
        pair = Pair.create(folder / ".cluster", (1, 1), 5672, kit.binary(), {"cluster.groups": "2"})
        with kit.explained(pair.sites[1]), kit.explained(pair.sites[2]):
            pair.start_nodes()
            script = commands.script_of((ROOT / PAGE).read_text(encoding="utf-8"))
            said = commands.run(folder, f"export WARREN_BINARY={kit.binary()}\n{script}", changes=ON_THIS_MACHINE, patience=200)
            for expected in ("Role: standby", "amqp-get -q orders\norder 1", "run warrenctl standby confirm"):
                assert expected in said, f"{expected!r} is not in the output:\n{said[-6000:]}"
            assert pair.status(1)["role"] == "alone", "the role of site 1 at the end"
            with kit.connected(pair.address()) as connection:
                assert kit.get(connection, "orders").body == b"order 2", "the message that was published after the failover"
