"""The catalogue of data that was set aside: the folders of every release, and the commands that list, export and delete them."""

import base64
import contextlib
import json
import pathlib
import tarfile

import pytest

import kit
from ctl_kit import on
from http_api import Api
from program_kit import exits_with
from queue_kit import check_holds, fill
from recovery_kit import set_aside

RELEASES = pathlib.Path(__file__).parent.parent / "releases"


@pytest.mark.parametrize(("release", "name"), [("caa49d8", "damaged-1"), ("89d7b1b4", "aside-1"), ("d3352f2d", "../data.aside-7"),
                                               ("a0778a49f", "damaged-2")])
def test_folders_of_releases(tmp_path: pathlib.Path, release: str, name: str) -> None:
    """Data without a recorded reason is listed, protected and exported"""
    with kit.cluster(nodes=1) as cluster, tarfile.open(RELEASES / f"{release}.tar.xz") as kept:
        node = cluster.nodes[0]
        kept.extractall(node.dir / "kept")
        next((node.dir / "kept").glob("**/identity")).parent.rename(node.dir / "data" / name)
        assert name in on(node, "recover")
        assert "last copy" in on(node, "set_aside", "delete", name, code=69)
        kit.wait_for("the metric", lambda: kit.metric(node, "warren_set_aside_last_copies") == 1)
        on(node, "set_aside", "export", name, tmp_path / "export")
        lines = [json.loads(line) for line in (tmp_path / "export").read_text().splitlines()]
        assert [line["type"] for line in lines if line["type"] in ("begin", "end")] == ["begin", "end"]
        plain = [base64.b64decode(line["body_base64"]) for line in lines if line["type"] == "message" and line.get("queue") == "plain"]
        assert plain[:400] == kit.numbered(600, "plain ")[200:]


def test_two_resets(tmp_path: pathlib.Path) -> None:
    """A new cluster with the same terms and indexes does not have the old one's messages. A reset hides no earlier entry"""
    with kit.cluster(nodes=1) as cluster:
        node, data = cluster.nodes[0], cluster.nodes[0].dir / "data"
        for body in b"first", b"second":
            fill(node, "orders", [body])
            kit.terminate(node)
            exits_with(0, kit.binary(), "--config", node.dir / "warren.conf", "--reset-only")
            assert "../data.aside-1" in on(node, "set_aside")
            assert "is stopped" in on(node, "set_aside", "delete", "../data.aside-1", code=69)
            kit.start(cluster, node)
        (node.dir / "data.aside-1").rename(node.dir / "data.aside-2" / "damaged-1")
        fill(node, "orders", [b"third"])
        for empty in "damaged-3", "damaged-4":
            (data / empty).mkdir()
        set_aside(node, messages=1, nothing=2)
        on(node, "set_aside", "prune")
        assert set_aside(node, messages=1)["messages"]["messages"] == 2
        on(node, "set_aside", "export", "../data.aside-2", tmp_path / "export")
        on(node, "import_messages", tmp_path / "export")
        check_holds(node, "orders", [b"third", b"second", b"first"])

        (data / "damaged-8").symlink_to(data / "groups")
        (node.dir / "data.aside-2" / "link").symlink_to(data / "groups")
        for name in "groups", "", "..", "damaged-8", "../data", "../data.aside-2/../data":
            Api(node).delete(f"/cluster/set-aside/{node.name}?name={name}&discard_messages=true", expect=404)
        on(node, "set_aside", "delete", "../data.aside-2", "--discard-messages")
        assert not (node.dir / "data.aside-2").exists() and (data / "groups" / "0").is_dir()


def test_truncated_end_of_a_log(tmp_path: pathlib.Path) -> None:
    """Its disk looks the same as after a confirm and a revert of the other nodes, so a leader's last publish is kept, without an alert"""
    with kit.cluster(settings={"cluster.groups": 1}) as cluster:
        fill(cluster.nodes[0], "orders", [])
        leader = cluster.leader("orders")
        others = kit.others(cluster, leader)
        with contextlib.suppress(OSError), kit.connected(leader) as connection:
            publisher = kit.Publisher(connection, 1)
            publisher.send("orders", b"shared")
            publisher.settle(0)
            kit.kill(*others)
            publisher.send("orders", b"only here")
            connection.poll(0)
            kit.wait_for("the entry", lambda: any(b"only here" in path.read_bytes() for path in leader.dir.glob("data/*/log/*.wal")))
            kit.kill(leader)
        kit.start(cluster, *others)
        fill(others[0], "orders", [b"later"])
        kit.start(cluster, leader)
        entry = set_aside(leader, unconfirmed=1)["unconfirmed"]
        assert entry["messages"] == 1 and kit.metric(leader, "warren_set_aside_last_copies") == 0
        advice = on(leader, "recover")
        assert "reverted" in advice and entry["name"] not in advice
        assert "reverted" in on(leader, "set_aside", "delete", entry["name"], code=69)
        kit.terminate(leader)
        on(leader, "set_aside", "export", entry["name"], tmp_path / "export")
        on(others[0], "import_messages", tmp_path / "export")
        check_holds(others[0], "orders", [b"shared", b"later", b"only here"])
        kit.start(cluster, leader)
        assert entry["name"] not in on(leader, "set_aside", "prune")
        assert entry["name"] in on(leader, "set_aside", "prune", "--unconfirmed")
        assert not (leader.dir / "data" / entry["name"]).exists()
