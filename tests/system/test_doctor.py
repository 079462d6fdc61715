"""`warrenctl doctor` names each trouble with its remedy, and `explain`, `recover`, the support bundle and the page agree with it."""

import json
import shlex
import shutil
import tarfile

import pytest

import kit
from cluster_kit import paused
from ctl_kit import DATA, TEMPORARY, UNAVAILABLE, USAGE, WARRENCTL, on, run_warrenctl, url_of, warrenctl
from disk_kit import DISK_FREE_LIMIT, SMALL_BUDGET, small_disks, zero
from http_api import Api
from places import ROOT
from program_kit import browse, exits_with
from queue_kit import fill
from recovery_kit import findings

SETTINGS = {"cluster.groups": "2"}
RETURNS = 60


def finding(node, kind, at_once=False):
    """Waits until doctor lists a finding of that kind, and returns it."""
    query, words = ("?grace_period=0", ["--grace-period", "0"]) if at_once else ("", [])
    kit.wait_for(kind, lambda: any(one["kind"] == kind for one in node.get_json(f"/api/findings{query}")["findings"]))
    listed = json.loads(exits_with(DATA, WARRENCTL, "--url", url_of(node), "doctor", "--formatter", "json", *words).stdout)
    [found] = [one for one in listed["findings"] if one["kind"] == kind]
    assert (ROOT / "docs" / found["manual"].partition("#")[0]).is_file(), found
    return found


def wait_until_healthy(node):
    kit.wait_for("no findings", lambda: [node.get_json("/api/findings")[part] for part in ("findings", "pending")] == [[], []])
    assert "the cluster is healthy" in warrenctl(node, "doctor")


def return_poison_message(client, queue):
    kit.declare(client, queue)
    kit.publish(client, queue, [b"poison", b"good"])
    client.call(1, "basic.qos", prefetch_count=1)
    client.call(1, "basic.consume", queue=queue)
    for _ in range(RETURNS):
        client.send(1, "basic.reject", delivery_tag=client.poll(kit.PATIENCE).fields["delivery_tag"], requeue=True)


def test_shovel_and_cutover():
    """A shovel with a wrong password and a cut-over that has left its clients paused are findings of every tool"""
    with kit.cluster(nodes=1, settings=SETTINGS) as cluster:
        node, api = cluster.nodes[0], Api(cluster.nodes[0])
        wait_until_healthy(node)
        assert "Nothing needs recovery" in on(node, "recover")
        api.put("/parameters/shovel/%2F/mover", {"value": {"src-uri": f"amqp://guest:outdated@{node.host}:{node.amqp_port}",
                                                           "src-queue": "from", "dest-uri": "amqp://", "dest-queue": "to"}})
        found = finding(node, "link_down")
        said = warrenctl(node, "doctor", expect=DATA)
        for part in "shovel 'mover' in vhost '/'", f"Cause: {found['cause']}", f"Remedy: {found['remedy']}", f"docs/{found['manual']}":
            assert part in said, said
        assert "password" in said and "outdated" not in said, said
        advice = on(node, "recover", code=DATA)
        assert "mover" in advice and "Nothing needs recovery" not in advice, advice
        on(node, "support_bundle", node.dir / "bundle.tar.gz")
        with tarfile.open(node.dir / "bundle.tar.gz") as bundle:
            assert [one["kind"] for one in json.load(bundle.extractfile("warren-support/findings.json"))["findings"]] == ["link_down"]
        api.delete("/parameters/shovel/%2F/mover")
        wait_until_healthy(node)

        journal = {"vhost": "warren-migration", "component": "migration", "name": "cutover", "value": {"is_paused": True}}
        api.post("/definitions", {"vhosts": [{"name": journal["vhost"]}], "parameters": [journal]}, expect=204)
        assert "migrate" in str(finding(node, "clients_paused", at_once=True))
        assert "clients_paused" in findings(node)


def test_poison_message_and_hung_worker():
    """A redelivery loop is not blamed on slow consumers, and the printed command takes the backlog from a hung worker"""
    with kit.cluster(nodes=1, settings=SETTINGS) as cluster:
        node = cluster.nodes[0]
        with kit.connected(node) as client:
            kit.declare(client, "innocent")
            return_poison_message(client, "pay\x1bments")
            found = finding(node, "redelivery_loop")
            said = warrenctl(node, "explain", "queue", "pay\x1bments")
            assert found["remedy"].split(".")[0] in said and "slow" not in said, said
            assert "pay\x1bments" not in said + warrenctl(node, "doctor", expect=DATA) + on(node, "recover", code=DATA)
            assert "Remedy" not in warrenctl(node, "explain", "queue", "innocent")
            assert findings(node)["redelivery_loop"]["queues"] == [{"vhost": "/", "name": "pay\x1bments"}]
            client.call(1, "queue.delete", queue="pay\x1bments")
        wait_until_healthy(node)

        worker = kit.connect(node)
        kit.declare(worker, "jobs")
        kit.publish(worker, "jobs", kit.numbered(20))
        worker.call(1, "basic.consume", queue="jobs")
        name = kit.wait_for("the delivery", lambda: Api(node).get("/queues/%2F/jobs?holders=true")["holders"])[0]["connection"]
        found = finding(node, "hung_consumer", at_once=True)
        assert name in found["cause"] and found["object"] == {"type": "queue", "name": "jobs", "vhost": "/"}, found
        assert "No findings." in warrenctl(node, "doctor"), "a worker that may only be busy"
        warrenctl(node, "doctor", "--grace-period=-1", expect=USAGE)
        warrenctl(node, *shlex.split(found["command"])[1:])
        kit.wait_for("the messages are requeued", lambda: Api(node).get("/queues/%2F/jobs")["messages_ready"] == 20)
        worker.abort()


def test_disk_filled_by_another_program():
    """No tool advises to delete queues, and `explain` names the alarm"""
    with kit.cluster(nodes=1, settings=SMALL_BUDGET) as cluster, small_disks(cluster, {cluster.nodes[0]: "48m"}):
        node = cluster.nodes[0]
        with kit.connected(node) as client:
            kit.declare(client, "full", arguments={"x-max-length": 0, "x-overflow": "reject-publish"})
            kit.declare(client, "orders", arguments={"x-message-ttl": 0, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "full"})
            kit.publish(client, "orders", [b"a dead letter that waits"])
        foreign = node.dir / "data" / "core.dump"
        foreign.write_bytes(bytes(shutil.disk_usage(foreign.parent).free - DISK_FREE_LIMIT // 2))
        found = finding(node, "disk_alarm")
        assert found["object"]["name"] == node.name and "another program" in found["cause"], found
        advice = on(node, "recover", code=DATA)
        assert found["remedy"] in advice and "delete" not in advice.lower(), advice
        for words in ("queue", "orders"), ("node",):
            assert found["remedy"] in warrenctl(node, "explain", *words)


def test_without_majority_or_node():
    """It names the lost nodes without a majority, and says what it can about a node that is frozen, stopped or damaged"""
    with kit.cluster(settings=SETTINGS) as cluster:
        a, b, c = cluster.nodes
        fill(a, "orders", [b"to be damaged", *kit.numbered(200)])
        kit.wait_for("the node has the messages", lambda: kit.has_all(a, "orders"))
        kit.wait_for_saved_members(cluster)
        kit.kill(b, c)
        kit.wait_for("the finding", lambda: "lost_majority" in str(a.get_json("/api/findings")["findings"]))
        said = on(a, "doctor", code=DATA)
        assert b.name in said and c.name in said and "warrenctl recover" in said, said
        assert kit.wait_for("the options", lambda: list(findings(a)) == ["lost_majority"])

        said = on(b, "doctor", code=UNAVAILABLE)
        assert f"node '{b.name}'" in said and "is stopped" in said and "is intact" in said and "could not be checked" in said, said
        remote = json.loads(run_warrenctl("doctor", "--url", url_of(b), "--formatter", "json", code=UNAVAILABLE))
        assert (remote["result"], remote["findings"][0]["kind"]) == ("unknown", "node_unreachable")
        with paused(a):
            assert "has not replied" in warrenctl(a, "doctor", "--timeout", "1", expect=TEMPORARY)
        kit.terminate(a)
        zero(a, b"to be damaged")
        said = on(a, "doctor", code=UNAVAILABLE)
        assert "damaged or missing" in said and "Command: warrenctl recover" in said, said


def test_tenant():
    """A user without the monitoring tag sees the findings of own vhosts, and is never told that the cluster is healthy"""
    with kit.cluster(nodes=1, settings=SETTINGS) as cluster, kit.connected(cluster.nodes[0]) as client:
        node, api = cluster.nodes[0], Api(cluster.nodes[0])
        api.put("/users/anna", {"password": "secret", "tags": "management"})
        return_poison_message(client, "payments")
        finding(node, "redelivery_loop")
        login = "--username", "anna", "--password", "secret"
        said = warrenctl(node, "doctor", *login, expect=UNAVAILABLE)
        assert "payments" not in said and "healthy" not in said and "monitoring" in said, said
        api.put("/permissions/%2F/anna", {"configure": ".*", "write": ".*", "read": ".*"})
        assert "queue 'payments'" in warrenctl(node, "doctor", *login, expect=DATA)


@pytest.mark.limit(180)
@pytest.mark.extended
def test_banner():
    """The banner and the overview show doctor's finding with its remedy, as text, and link to the queue and the manual"""
    with kit.cluster(nodes=1, settings=SETTINGS) as cluster, kit.connected(cluster.nodes[0], heartbeat=0) as client:
        return_poison_message(client, "<b>pay/ments</b>")
        browse(cluster.nodes[0], "finding", "page_views.py", json.dumps(finding(cluster.nodes[0], "redelivery_loop")))
