"""A restore adapts the empty cluster to its backup, and accounts for the definitions that it finds there."""

import json
import shutil

import pytest

import backup_kit
import kit
from backup_kit import back_up, ctl, refused
from cluster_kit import data_directory
from http_api import Api

PARTIAL, DATA, UNAVAILABLE = 3, 65, 69
BODIES = [b"message %05d" % number for number in range(20)]
OPERATOR = {"WARREN_USERNAME": "operator", "WARREN_PASSWORD": "secret"}
EVERYTHING = {"configure": ".*", "write": ".*", "read": ".*"}


def make_backup(folder, groups, is_damaged=False, **settings):
    with backup_kit.cluster(1, {"cluster.groups": groups, **settings}, "old") as source:
        with kit.connected(source.nodes[0]) as connection:
            kit.declare(connection, "orders")
            kit.publish(connection, "orders", BODIES)
        back_up(source.nodes[0], folder)
    if is_damaged:
        file = next(path for path in backup_kit.indexed(folder) if BODIES[7] in path.read_bytes())
        file.write_bytes(file.read_bytes().replace(BODIES[7], BODIES[7].upper()))
    return folder


def add_operator(node):
    api = Api(node)
    api.put("/users/operator", {"password": "secret", "tags": "administrator"})
    api.put("/vhosts/tools", {})
    api.put("/permissions/tools/operator", EVERYTHING)


def names(node, kind):
    return {entry["name"] for entry in node.get_json(f"/api/{kind}")}


def await_messages(node, count):
    kit.wait_for(f"the queue has {count} messages", lambda: node.get_json("/api/queues/%2F/orders").get("messages") == count)


def group_count(node):
    return sum(1 for group in node.get_json("/api/cluster/groups") if group["group"] and not group["spare"])


@pytest.mark.parametrize(("nodes", "groups"), [(1, 1), (3, 4)])
def test_other_number_of_groups(tmp_path, nodes, groups):
    """The cluster takes the backup's cluster.groups under the operator's own login, and keeps it across a restart"""
    folder = make_backup(tmp_path / "backup", groups)
    with backup_kit.cluster(nodes, {"cluster.groups": 2}) as target:
        node = target.nodes[-1]
        add_operator(node)
        Api(node).delete("/users/guest")
        report = ctl(node, "restore", folder, **OPERATOR)
        assert f"cluster.groups = {groups}" in report
        assert "users: 'operator'" in report and "vhosts: 'tools'" in report and "'guest'" not in report
        backup_kit.resume(node)
        kit.kill(*target.nodes)
        for each in target.nodes:
            each.start()
        target.wait_ready(kit.READY_TIMEOUT * kit.busyness())
        assert [group_count(each) for each in target.nodes] == [groups] * nodes
        assert names(node, "users") == {"guest"}
        await_messages(node, len(BODIES))
        if nodes > 1:   # A node that loses its disk rejoins, although its configuration has the old value.
            kit.kill(node)
            shutil.rmtree(data_directory(node))
            kit.start(target, node)
            assert group_count(node) == groups


def test_cluster_that_cannot_adapt_is_unchanged(tmp_path):
    """A cluster with a message, a queue or a stopped node keeps its data and its number of Raft groups"""
    folder = make_backup(tmp_path / "backup", 1)
    with backup_kit.cluster(3, {"cluster.groups": 2}) as target:
        node = target.nodes[0]
        with kit.connected(node) as connection:
            kit.declare(connection, "own")
            refused(node, UNAVAILABLE, "not empty", "restore", folder)
            kit.publish(connection, "own", BODIES)
        refused(node, UNAVAILABLE, "not empty", "restore", folder)
        Api(node).delete("/queues/%2F/own")
        kit.kill(target.nodes[2])
        refused(node, UNAVAILABLE, "all its nodes are running", "restore", folder)
        assert backup_kit.role(node) == "alone" and group_count(node) == 2


def test_damaged_backup_replaces_definitions(tmp_path, monkeypatch):
    """By default, --skip-damaged deletes the cluster's own definitions, and names them"""
    monkeypatch.chdir(tmp_path)
    folder = make_backup(tmp_path / "backup", 1, is_damaged=True)
    with backup_kit.cluster(1, {"cluster.groups": 1}) as target:
        node = target.nodes[0]
        add_operator(node)
        report = json.loads(ctl(node, "restore", folder, "--skip-damaged", "--formatter", "json", code=PARTIAL))
        assert report["deleted_definitions"]["users"] == ["'operator'"]
        assert names(node, "users") == {"guest"} and names(node, "vhosts") == {"/"}
