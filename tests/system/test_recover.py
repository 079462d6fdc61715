"""warrenctl recover, warrenctl support_bundle, and what a node without a majority says."""

import base64
import http.client
import json
import os
import shutil
import signal
import subprocess
import tarfile

import pytest

import kit
import amqp
import places
import witness_kit
from cluster_kit import wait_for_saved_cluster_id
from ctl_kit import on, run_warrenctl, url_of
from disk_kit import contents_of
from queue_kit import check_holds, fill
from recovery_kit import findings, first_advice, follow_first_advice, set_aside

SETTINGS = {"cluster.groups": "2"}
NOBODY = 65534


def request(node, user, password, path="/api/whoami"):
    connection = http.client.HTTPConnection(node.host, node.http_port, timeout=kit.PATIENCE)
    connection.request("GET", path, headers={"Authorization": "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()})
    reply = connection.getresponse()
    return reply.status, reply.read().decode()


def start_without_majority(*nodes):
    for node in nodes:
        node.start()
    for node in nodes:
        kit.wait_for(f"{node.name} answers", lambda: node.health(check="live")[0] and node.get("/health/leader")[0] == 503)


def test_lost_majority():
    """A restarted node without a majority admits nobody and says why, and one command continues with it"""
    with kit.cluster(settings=SETTINGS) as cluster:
        a, b, c = cluster.nodes
        assert "Nothing needs recovery" in on(a, "recover")
        fill(a, "orders", kit.numbered(20))
        a.change("PUT", "/api/users/former", body={"password": "its password", "tags": "administrator"})
        kit.wait_for("the survivor has the messages", lambda: kit.has_all(a, "orders"))
        kit.terminate(a)
        kit.wait_for("the user is deleted", lambda: not b.change("DELETE", "/api/users/former"))
        kit.kill(b, c)
        start_without_majority(a)
        for user, password in (("former", "its password"), ("guest", "guest"), ("guest", "wrong")):
            status, text = request(a, user, password)
            assert status == 503 and "no majority" in text, f"the login of {user}: {status} {text}"
        assert f"{b.name}, {c.name}" in on(a, "cluster_status", code=69)
        assert "no majority" in on(a, "list_users", code=69)
        on(a, "support_bundle", a.dir / "bundle.tar.gz")

        found = findings(a)["lost_majority"]
        assert found["queues"] == [{"vhost": "/", "name": "orders"}]
        assert found["options"][1]["command"] == f"warrenctl recover continue-without {b.name} {c.name} --force"
        assert "may have newer data" in on(a, "recover", "continue-without", b.name, "--force", code=69)
        assert "is running" in on(a, "recover", "continue-without", a.name, b.name, c.name, "--force", code=69)
        assert "Add --force" in on(a, "recover", "continue-without", b.name, c.name, code=69)
        on(a, "recover", "continue-without", b.name, c.name, "--force", "--dry-run")
        assert not (a.dir / "data" / "audit").exists(), "the node was forced without a confirmation"

        on(a, "recover", "continue-without", b.name, c.name, "--force")
        assert "nothing was changed" in on(a, "recover", "continue-without", b.name, c.name, "--force")
        assert "all 1 nodes" in on(a, "recover")
        check_holds(a, "orders", kit.numbered(20))


@pytest.mark.long
@pytest.mark.limit(240)
def test_lost_nodes_return_at_once():
    """Lost nodes that return with their data as soon as continue-without has succeeded are refused"""
    with kit.cluster(settings={**SETTINGS, "shards": "2"}) as cluster:
        survivor, *lost = cluster.nodes
        fill(survivor, "orders", [b"early"])
        kit.wait_for("the survivor has the message", lambda: kit.has_all(survivor, "orders"))
        kit.wait_for_saved_members(cluster)
        for node in lost:
            node.process.send(signal.SIGSTOP)   # A suspended node returns sooner than one that has to start.
        kit.wait_for("no group has a leader",
                     lambda: all(group["state"] == "no_majority" for group in survivor.get_json("/api/cluster/recovery")["groups"]))
        on(survivor, "recover", "continue-without", *(node.name for node in lost), "--force")
        connections = kit.read_log(survivor).count("link up")
        for node in lost:
            node.process.send(signal.SIGCONT)
        fill(survivor, "orders", [b"late"])
        for node in lost:
            kit.wait_for_log(node, "was removed from the cluster")
        assert kit.read_log(survivor).count("link up") == connections, "the survivor has accepted a removed node"
        check_holds(survivor, "orders", [b"early", b"late"])


def lose_disks(cluster):
    """Stops all nodes, and leaves the messages of the queue `orders` only on the first."""
    survivor, *wiped = cluster.nodes
    fill(survivor, "orders", kit.numbered(20))
    kit.wait_for("the survivor has the messages", lambda: kit.has_all(survivor, "orders"))
    wait_for_saved_cluster_id(cluster)
    kit.kill(*cluster.nodes)
    for node in wiped:
        shutil.rmtree(node.dir / "data")
    return survivor, wiped


@pytest.mark.long
def test_advice_for_nodes_that_run_without_data():
    """The first option is the command that works, and the waiting nodes point to the survivor"""
    with kit.cluster(settings=SETTINGS) as cluster:
        survivor, wiped = lose_disks(cluster)
        start_without_majority(survivor, *wiped)
        assert "on a node that is not waiting" in run_warrenctl("recover", "--url", url_of(wiped[0]), code=69)
        follow_first_advice(survivor, "is running, but has no data")
        cluster.wait_ready(kit.PATIENCE)
        check_holds(wiped[0], "orders", kit.numbered(20))


@pytest.mark.long
def test_advice_for_a_node_that_a_second_cluster_shuts_out():
    """The printed command moves its messages to the cluster that the empty founders have formed"""
    with kit.cluster(settings=SETTINGS) as cluster:
        survivor, wiped = lose_disks(cluster)
        cluster.settings["cluster.founders_timeout_ms"] = 1
        kit.start(cluster, *wiped)
        start_without_majority(survivor)
        command = first_advice(survivor, "second_cluster")
        kit.terminate(survivor)
        command += f" && warrend --config {survivor.dir / 'warren.conf'} --reset-only"
        for word, value in (("warrend ", f"{kit.binary()} "), ("warrenctl", places.ROOT / "ha" / "warrenctl"),
                            ("DATA_DIR", survivor.dir / "data"), ("URL", url_of(wiped[0]))):
            command = command.replace(word, str(value))
        subprocess.run(["sh", "-c", command], cwd=cluster.dir, check=True)
        kit.start(cluster, survivor)
        check_holds(survivor, "orders", kit.numbered(20))


def test_login_after_a_normal_start():
    """The first login after a start waits for the node instead of failing"""
    with kit.cluster(nodes=1, settings=SETTINGS) as cluster:
        node = cluster.node(1)
        kit.kill(node)
        node.start()
        assert kit.wait_for("the node answers", lambda: request(node, "guest", "guest"), interval=0.002)[0] == 200
        assert request(node, "guest", "wrong")[0] == 401


@pytest.mark.long
@pytest.mark.limit(240)
def test_the_newest_survivor_continues():
    """Asked on an outdated survivor, recover continues each Raft group on the survivor that has the most"""
    with kit.cluster(nodes=5, settings={**SETTINGS, "cluster.replicas": "5"}) as cluster:
        stale, fresh, *lost = cluster.nodes
        fill(fresh, "orders", [b"early"])
        kit.terminate(stale)
        fill(fresh, "orders", [b"late"])
        fill(fresh, "new", [b"new"])
        kit.wait_for("the survivor has the messages", lambda: kit.has_all(fresh, "orders") and kit.has_all(fresh, "new"))
        kit.kill(*lost)
        kit.wait_for("no leader could bring the other survivor up to date",
                     lambda: all(group["state"] == "no_majority" for group in fresh.get_json("/api/cluster/recovery")["groups"]))
        start_without_majority(stale)
        kit.wait_for("the survivors are connected", lambda: "running" == fresh.get_json("/api/cluster/recovery")["members"][0]["state"])
        with pytest.raises(kit.Problem, match="may have newer data"):
            fresh.change("POST", "/api/cluster/recovery", body={"lost_nodes": [3, 4]})
        kit.wait_for("no group has a leader",
                     lambda: all(group["state"] == "no_majority" for group in fresh.get_json("/api/cluster/recovery")["groups"]))
        assert "as root" in run_warrenctl("--url", url_of(fresh), "--username", "guest", "--password", "guest", "recover",
                                          "continue-without",
                                          *(node.name for node in lost), "--force", code=69)
        on(stale, "recover", "continue-without", *(node.name for node in lost), "--force")
        # The outdated survivor may continue a queue group that has not changed.
        audits = [(node.dir / "data" / "audit") for node in (stale, fresh)]
        assert [path.exists() and " 0@" in path.read_text() for path in audits] == [False, True]
        check_holds(stale, "orders", [b"early", b"late"])
        check_holds(stale, "new", [b"new"])


@pytest.mark.long
@pytest.mark.limit(240)
def test_a_survivor_that_joined_later():
    """An outdated survivor compares its data with that of a member which joined while it was down"""
    with kit.cluster(settings=SETTINGS) as cluster:
        stale, *lost = cluster.nodes
        kit.wait_for_saved_members(cluster)
        kit.terminate(stale)
        new = cluster.add_node()
        kit.start(cluster, new)
        fill(new, "orders", [b"late"], arguments={"x-quorum-initial-group-size": 4})
        kit.wait_for("the new member has the message", lambda: kit.has_all(new, "orders"))
        kit.kill(*lost)
        start_without_majority(stale)
        kit.wait_for_log(stale, "link up node=4")
        assert findings(stale)["lost_majority"]["queues"] == [{"vhost": "/", "name": "orders"}]
        on(stale, "recover", "continue-without", *(node.name for node in lost), "--force")
        check_holds(stale, "orders", [b"late"])
        assert "all 2 nodes" in on(new, "recover")


@pytest.mark.long
@pytest.mark.limit(240)
def test_forbidden_degraded_mode():
    """recover names the setting that has stopped the cluster, and the witness alone cannot continue"""
    with witness_kit.cluster(settings={**SETTINGS, "cluster.allow_degraded": "false"}) as cluster:
        a, b, witness = cluster.nodes
        fill(a, "orders", [b"confirmed"])
        kit.kill(a, b)
        kit.wait_for("the witness is alone", lambda: witness.get_json("/api/cluster/recovery")["groups"][0]["state"] == "lost")
        assert list(findings(witness)) == ["lost_definitions"]
        assert "meta group" in on(witness, "recover", "continue-without", a.name, b.name, "--force", code=69)
        start_without_majority(a)
        kit.wait_for("the server names the setting", lambda: "allow_degraded" in request(a, "guest", "guest")[1])
        assert "allow_degraded = true" in findings(a)["degraded_forbidden"]["options"][1]["action"]
        assert "allow_degraded = true" in on(a, "recover", "continue-without", b.name, "--force", code=69)
        kit.terminate(a)
        cluster.settings["cluster.allow_degraded"] = "true"
        kit.start(cluster, a)
        on(a, "recover", "continue-without", b.name, "--force")
        check_holds(a, "orders", [b"confirmed"])


@pytest.mark.long
@pytest.mark.limit(240)
def test_lost_group_with_a_witness():
    """The remaining server recreates a group whose only replica was on the lost one"""
    with witness_kit.cluster(settings=SETTINGS) as cluster:
        fill(cluster.nodes[0], "single", [b"old"], arguments={"x-quorum-initial-group-size": 1})
        lost = cluster.leader("single")
        survivor, group = kit.others(cluster, lost)[0], kit.queue_facts(lost, "single")["group"]
        kit.kill(lost)
        kit.wait_for("the other server continues", survivor.is_degraded)
        on(survivor, "recover", "continue-without", lost.name, "--force")
        on(survivor, "recover", "recreate", group, "--force")
        fill(survivor, "single", [b"new"])
        check_holds(survivor, "single", [b"new"])


@pytest.mark.long
@pytest.mark.limit(240)
def test_stale_server_and_witness():
    """A server that the witness does not elect says so, and recover names the loss before it continues"""
    with witness_kit.cluster(settings=SETTINGS) as cluster:
        a, b, _ = cluster.nodes
        fill(a, "orders", [b"early"])
        kit.kill(a)
        kit.wait_for("the other server continues", b.is_degraded)
        fill(b, "orders", [b"late"])
        kit.kill(b)
        start_without_majority(a)
        kit.wait_for("the server names the witness", lambda: "witness" in request(a, "guest", "guest")[1])
        assert "lacks the latest changes" in findings(a)["lost_majority"]["options"][1]["loses"]
        on(a, "recover", "continue-without", b.name, "--force")
        check_holds(a, "orders", [b"early"])


def test_drained_sole_survivor_is_ready():
    """A drained server is ready while no other server runs, and drained again when one returns"""
    with witness_kit.cluster(settings=SETTINGS) as cluster:
        a, b, _ = cluster.nodes
        a.change("POST", "/api/cluster/members/1/drain")
        kit.wait_for("the server is drained", lambda: "draining" in a.health()[1])
        kit.kill(b)
        kit.wait_for("the survivor is ready", a.is_ready)
        fill(a, "orders", [b"confirmed"])
        b.start()
        kit.wait_for("the server is drained again", lambda: "draining" in a.health()[1])


@pytest.mark.long
@pytest.mark.limit(240)
def test_lost_group():
    """The last replica of a group is neither reset nor replaced by accident, and a lost group is created again"""
    with kit.cluster(settings={**SETTINGS, "cluster.groups": "3", "cluster.replicas": "1"}) as cluster:
        a, _, c = cluster.nodes
        with kit.connected(a) as connection:
            queue, _ = kit.queue_led_by(cluster, connection, "orders", [c])
        group = kit.queue_facts(c, queue)["group"]
        wait_for_saved_cluster_id(cluster)
        kit.kill(c)
        assert "no majority for" in on(c, "recover", "reset", "--url", url_of(a), "--force", code=69)
        assert {"vhost": "/", "name": queue} in findings(a)["lost_group"]["queues"]
        assert c.name in on(a, "recover", "recreate", group, "--force", code=69)
        assert "all messages of" in on(a, "recover", "continue-without", c.name, code=69)
        on(a, "recover", "continue-without", c.name, "--force")
        assert "Add --force" in on(a, "recover", "recreate", group, code=69)
        on(a, "recover", "recreate", group, "--force")
        fill(a, queue, [b"again"])
        assert "nothing was changed" in on(a, "recover", "recreate", group, "--force")
        check_holds(a, queue, [b"again"])


def test_stopped_node():
    """A stopped node's damage is found without a write, and a reset needs the cluster's consent and keeps the data"""
    with kit.cluster(settings={**SETTINGS, "checkpoint.log_bytes": "64KiB"}) as cluster:
        a, _, c = cluster.nodes
        data, bodies = c.dir / "data", [b"stored %d" % number + b"." * 4000 for number in range(100)]
        fill(a, "orders", bodies)
        folder = data / "groups" / str(kit.queue_facts(a, "orders")["group"])
        kit.wait_for("a checkpoint", lambda: (folder / "manifest").exists() and list(folder.glob("*.seg")))
        wait_for_saved_cluster_id(cluster)
        assert "in use by another running node" in on(c, "recover", "--offline", code=70)
        kit.terminate(c)
        assert "is intact" in on(c, "recover")
        for segment in folder.glob("*.seg"):
            segment.write_bytes(segment.read_bytes().replace(b"stored", b"storeD"))
        before = contents_of(data)
        found = findings(c)["damaged_data"]
        assert ".seg" in found["problem"] and found["queues"] == [{"vhost": "/", "name": "orders"}]
        assert "add --url" in on(c, "recover", "reset", "--force", code=69)
        assert "Add --force" in on(c, "recover", "reset", "--url", url_of(a), code=69)
        assert "only a single node" in on(c, "recover", "salvage", "--force", code=70)
        assert contents_of(data) == before, "the examination has changed files"
        on(c, "recover", "reset", "--url", url_of(a), "--force")
        assert len(contents_of(c.dir / "data.aside-1")) == len(before) + 1, "the old files, and the reason"
        kit.start(cluster, c)
        check_holds(c, "orders", bodies)
        assert set_aside(c, nothing=1)["nothing"]["reason"] == "reset"
        assert "../data.aside-1 (reset): the cluster has received all" in on(a, "recover")
        on(c, "set_aside", "delete", "../data.aside-1")
        assert not (c.dir / "data.aside-1").exists()


@pytest.mark.long
def test_no_good_copy():
    """recover names a message without a good copy, and the command that it prints discards only that one"""
    with kit.cluster(nodes=1, settings={**SETTINGS, "checkpoint.log_bytes": "64KiB"}) as cluster:
        node, bodies = cluster.node(1), [b"stored %d." % number + b"." * 4000 for number in range(100)]
        fill(node, "orders", bodies)
        kit.wait_for("a checkpoint", lambda: list((node.dir / "data").glob("groups/[12]/manifest")))
        kit.terminate(node)
        for segment in (node.dir / "data").glob("groups/*/*.seg"):
            segment.write_bytes(segment.read_bytes().replace(b"stored 0.", b"storeD 0."))
        kit.start(cluster, node)
        node.change("POST", f"/api/nodes/{node.name}/scrub")
        kit.wait_for("the damage is found", lambda: node.get_json("/api/cluster/damaged-messages")["messages"])
        found = findings(node)["no_good_copy"]
        assert found["queues"] == [{"vhost": "/", "name": "orders"}]
        words = found["options"][-1]["command"].split()[1:]
        assert "Add --force" in on(node, *words[:-1], code=69)
        on(node, *words)
        check_holds(node, "orders", bodies[1:])


def test_root_examines_as_the_owner(tmp_path):
    """Root reads a data directory with its owner's permissions, so a symbolic link in it reveals and changes nothing"""
    if os.getuid() != 0:
        pytest.skip("changing the owner of files needs root")
    with kit.cluster(nodes=1, settings=SETTINGS) as cluster:
        node = cluster.node(1)
        kit.terminate(node)
        data, private = node.dir / "data", tmp_path / "private"
        shutil.move(data / "identity", private)
        private.chmod(0o600)
        for path in (cluster.dir.parent, cluster.dir, node.dir):
            path.chmod(0o755)
        for path in (data, *data.rglob("*")):
            os.chown(path, NOBODY, NOBODY)
        (data / "identity").symlink_to(private)
        before = contents_of(data)
        assert "Permission denied" in on(node, "recover", code=65)
        assert contents_of(data) == before


def test_support_bundle(tmp_path):
    """A bundle has the state, configuration and log of each reachable node, and none of the planted secrets"""
    settings = {"ssl_options.password": "PLANTED-tls", "log.level": "debug",
                "auth_http.user_path": "http://127.0.0.1:1/user?key=PLANTED-query"}
    with kit.cluster(settings={**SETTINGS, **settings}) as cluster:
        a, b, c = cluster.nodes
        uri = f"amqp://user:PLANTED-uri@{b.host}:{b.amqp_port}"
        fill(a, "orders", [b"PLANTED-body"], arguments={"x-api-key": "PLANTED-argument"})
        for number, text in enumerate(["://", "eyJ"] * 4):      # A search that is not linear needs minutes for these.
            a.change("PUT", f"/api/queues/%2F/long{number}", body={"durable": True, "arguments": {"note": text * 40000}})
        a.change("PUT", "/api/users/admin", body={"password": "PLANTED-password", "tags": "administrator"})
        a.change("PUT", "/api/users/watcher", body={"password": "PLANTED-other", "tags": "monitoring"})
        a.change("PUT", "/api/global-parameters/note", body={"value": {"anything": "PLANTED-global"}})
        a.change("PUT", "/api/parameters/shovel/%2F/out", body={"value": {
            "src-uri": uri, "src-queue": "other", "dest-uri": f"{uri}?password=PLANTED-key", "dest-queue": "copy",
            "dest-publish-properties": {"app_id": "PLANTED-property"}}})
        request(b, "eyJhbGciOiJIUzI1NiJ9.PLANTED-token.c2ln", "PLANTED-guess")
        request(a, "PLANTED-as-name", "admin")
        with pytest.raises(amqp.Closed):
            kit.connect(a, user="PLANTED-as-name", password="admin")
        kit.wait_for("the shovel has tried", lambda: a.get_json("/api/shovels"))
        secrets = ["PLANTED", a.get_json("/api/users/admin")["password_hash"], (cluster.dir / "secret").read_text().strip()]
        kit.kill(c)
        path = tmp_path / "bundle.tar.gz"
        run_warrenctl("--url", url_of(a), "--username", "watcher", "--password", "PLANTED-other", "support_bundle", path, code=69)
        run_warrenctl("--url", url_of(a), "--username", "admin", "--password", "PLANTED-password", "support_bundle", path)
        assert "File exists" in on(a, "support_bundle", path, code=65) and path.stat().st_mode & 0o077 == 0
        with tarfile.open(path) as archive:
            files = {entry.name.removeprefix("warren-support/"): archive.extractfile(entry).read().decode() for entry in archive}
        assert not [(name, line) for name, text in files.items() for line in text.splitlines() if any(one in line for one in secrets)]
        for node in (a, b):
            folder = f"nodes/{node.number}-{node.name}"
            assert json.loads(files[f"{folder}/configuration.json"])["node.name"] == node.name
            assert "link " in files[f"{folder}/log.txt"]
        assert list(json.loads(files["summary.json"])["missing"]) == [c.name]
        assert "orders" in files["queues.json"] and '"copy"' in files["parameters.json"] and "warren_version" in files["nodes.json"]
