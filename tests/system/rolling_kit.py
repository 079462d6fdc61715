"""Restarts and upgrades clusters with `warrenctl rolling`, and rotates their secret."""

import os
import secrets
import shlex
import sys

import kit
from cluster import Cluster
from cluster_node import Node
from ctl_kit import WARRENCTL, url_of, warrenctl
from places import ROOT
from program_kit import exits_with


def restart_command(made: Cluster, binary: str = "") -> str:
    """Returns a command that restarts a node with its configuration as it is, by default with the binary under test."""
    return shlex.join([sys.executable, "-S", str(ROOT / "tests/system/restart_node.py"), str(made.dir), binary or str(kit.binary())])


def wait_for_connections(made: Cluster) -> None:
    """A node is ready with a majority, but `rolling` refuses to begin while it is not connected to all others."""
    running = {node.name: node for node in made.nodes if node.process.pid()}
    for node in running.values():
        kit.wait_for("the nodes are connected", lambda: running.keys() == {
            member["name"] for member in node.get_json("/api/cluster/members")["members"] if member["running"]})


def rolling(made: Cluster, *words: object, command: str = "", through: Node | None = None, expect: int = 0) -> str:
    """Runs `warrenctl rolling`, by default through the first node, and returns both of its outputs."""
    os.environ["XDG_STATE_HOME"] = str(made.dir)
    if len(made.nodes) > 1:
        wait_for_connections(made)
    return str(warrenctl(through or made.nodes[0], "rolling", "--run", command or restart_command(made), *words, expect=expect))


def begin_rotation(made: Cluster) -> None:
    """Gives every node the files for a new secret. A node reads them at its next start."""
    (made.dir / "secret").rename(made.dir / "old-secret")
    (made.dir / "secret").write_text(secrets.token_hex(32))
    for node in made.nodes:
        (node.dir / "conf.d").mkdir(exist_ok=True)
        (node.dir / "conf.d/rotation.conf").write_text(f"cluster.old_secret_file = {made.dir / 'old-secret'}\n")


def end_rotation(made: Cluster) -> None:
    (made.dir / "old-secret").unlink()
    for node in made.nodes:
        (node.dir / "conf.d/rotation.conf").unlink()


def wait_for_verdict(node: Node, code: int, text: str) -> None:
    """Waits until check_secret_rotation exits with `code`, and prints `text`."""
    def has_verdict() -> bool:
        try:
            done = exits_with(code, WARRENCTL, "--url", url_of(node), "check_secret_rotation")
            assert text in done.stdout + done.stderr, done
        except AssertionError as error:
            raise kit.Problem(str(error)) from None
        return True
    kit.wait_for(f"the verdict '{text}'", has_verdict, interval=0.5)
