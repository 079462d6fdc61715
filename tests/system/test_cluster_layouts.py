"""ha/cluster with --witness and --zones."""

import contextlib
import json
import subprocess
import sys
import tempfile

import pytest

import cluster_command
import kit
import pair_command
import places
from cluster import Cluster
from cluster_layout import Layout, new_layout, standby_layout
from pair import Pair, free_pair_port


def command(directory, *words, code=0):
    done = subprocess.run([sys.executable, str(places.ROOT / "ha/lib/cluster_command.py"), *words, "--dir", directory],
                          capture_output=True, text=True, check=False)
    assert done.returncode == code, f"ha/cluster {' '.join(words)} exited with {done.returncode}:\n{done.stderr}"
    return done.stderr if code else done.stdout


@contextlib.contextmanager
def started(*words):
    with tempfile.TemporaryDirectory() as directory:
        try:
            command(directory, "up", "--binary", str(kit.binary()), "--base-port", str(free_pair_port()), *words)
            yield directory
        finally:
            command(directory, "down")


def members(directory, *fields):
    return [tuple(member[field] for field in fields) for member in Cluster(directory).members()["members"]]


def test_options():
    """The options give the documented layouts, and impossible ones are refused"""
    assert new_layout(None, True) == Layout(3, 3), "a pair"
    assert new_layout(4, True) == Layout(5, 5, (1, 1, 2, 2, 3), 5), "two data centres"
    assert new_layout(5, zones=3).zones == (1, 1, 2, 2, 3), "five servers in three zones"
    assert standby_layout(1, new_layout(2, True)) == Layout(1), "a standby of one node"
    with tempfile.TemporaryDirectory() as directory:
        for words, reason in (("--nodes 3 --witness", "--nodes 2 or"), ("--zones 4", "--zones must"), ("--nodes 0", "--nodes must")):
            assert reason in command(directory, "up", *words.split(), code=1), f"the refusal of {words}"


def test_binary_without_preferred_leaders():
    """Mode warren sets cluster.preferred_leaders only for a binary that lists the key"""
    with tempfile.TemporaryDirectory() as directory:
        for binary, wanted in ((kit.binary(), "warren@node1, warren@node2"), ("/bin/true", "")):
            cluster = Cluster.create(directory, new_layout(2, True), mode="warren", binary=binary)
            assert cluster.preferred_leaders() == wanted, f"the list for {binary}"


@pytest.mark.limit(120)
def test_pair():
    """The witness is not in HAProxy, and status shows it and degraded mode"""
    pair = ("--nodes", "2", "--witness", "--mode", "warren")
    with started(*pair) as directory:
        assert "node3" not in (Cluster(directory).dir / "haproxy.cfg").read_text(), "HAProxy lists the witness"
        rows = json.loads(command(directory, "status", "--json"))["nodes"]
        assert [(row["ready"], row["witness"]) for row in rows] == [(True, False), (True, False), (True, True)], "the nodes"
        assert "only one" in command(directory, "join", "--witness", code=1), "the refusal of a second witness"
        assert "different number of nodes" in command(directory, "up", "--nodes", "3", code=1), "the refusal of another size"
        command(directory, "kill", "1")
        kit.wait_for("status shows degraded mode", lambda: "degraded mode" in command(directory, "status"))
        command(directory, "up", *pair)
        kit.wait_for("status has no warning", lambda: "warning" not in command(directory, "status"))


@pytest.mark.long
@pytest.mark.limit(300)
def test_witness_joins_and_leaves():
    """Two nodes warn while they have no witness, and each member of a pair can be replaced"""
    with started("--nodes", "2") as directory:
        assert "survive no failure" in command(directory, "status"), "the warning is missing"
        for words in ("join --witness", "kill 3", "start 3", "kill 3", "forget 3", "join --witness", "kill 1", "forget 1", "join"):
            command(directory, *words.split())
        assert members(directory, "id", "witness") == [(2, False), (4, True), (5, False)], "the members"
        assert "survive no failure" not in command(directory, "status"), "the warning remains"
        command(directory, "leave", "4")
        assert "survive no failure" in command(directory, "status"), "the warning has not returned"


@pytest.mark.long
@pytest.mark.limit(300)
def test_replacement_keeps_the_zone():
    """A server that joins two data centres takes the zone of the one that was removed"""
    with started("--nodes", "4", "--witness") as directory:
        for words in ("kill 3", "forget 3", "join"):
            command(directory, *words.split())
        assert members(directory, "id", "zone") == [(1, "az1"), (2, "az1"), (4, "az2"), (5, "az3"), (6, "az2")], "the zones"


@pytest.mark.long
@pytest.mark.limit(300)
def test_standby():
    """Both sites get a witness, and can switch over"""
    with started("--witness", "--standby", "--mode", "warren") as directory:
        pair = Pair(directory)
        assert [site.witness for site in pair.sites.values()] == [3, 3], "the witnesses"
        pair.ctl(1, "standby", "switchover")
        command(directory, "up")
        assert json.loads(command(directory, "status", "--json"))["primary"] == 2, "the primary"


@pytest.mark.parametrize("words", [[], ["--standby"]])
def test_a_given_binary_is_not_built(monkeypatch, tmp_path, words):
    """--binary prevents the build even if it names build/warrend"""
    def stop(*_):
        raise InterruptedError

    built = []
    module = pair_command if words else cluster_command
    monkeypatch.setattr(module, "build_node", built.append)
    monkeypatch.setattr(Cluster, "serve_streams", stop)
    monkeypatch.setattr(Pair, "start_wan", stop)
    for count, more in enumerate((["--binary", str(places.DEFAULT_BINARY)], [])):
        monkeypatch.setattr(sys, "argv", ["cluster", "up", "--dir", str(tmp_path / str(count)), *words, *more])
        options = cluster_command.parse_arguments()
        with pytest.raises(InterruptedError):
            pair_command.up(options, print) if words else cluster_command.up(options)
        assert len(built) == count
