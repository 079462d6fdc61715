"""GET /api/findings names each fault with its remedy, is empty on a healthy cluster, and ends a finding with its cause."""

import contextlib
import json
import re
import subprocess
import time

import faults
import kit
import places
import witness_kit
from auth_kit import add_user, add_vhost
from certificates import Authority
from cluster_kit import paused
from ctl_kit import DATA, ctl_by_name, run_warrenctl, warrenctl
from disk_kit import FILES, SMALL_BUDGET, SMALL_SEGMENTS, checkpoint, damage, occupy, small_disks
from http_api import Api
from link_kit import set_shovel
from ports import free_base_port
from queue_kit import fill, messages, reject, wait_for_depth
from resource_kit import set_quota, set_watermark
from standby_kit import fail_over, pair, two_sites

KINDS = (places.ROOT / "node" / "http" / "findings" / "kinds.c").read_text()


def listed(node, query="", **login):
    return Api(node, **login).get(f"/findings{query}")["findings"]


def wait_for_kind(node, kind, query="", subject=None):
    """Returns the finding of this kind, and of the object named `subject`."""
    def find():
        return next((one for one in listed(node, query) if one["kind"] == kind and subject in (None, one["object"]["name"])), None)
    return kit.wait_for(f"the finding {kind}", find, 20, 0.25)


def wait_for_end(node, kind):
    kit.wait_for(f"the end of {kind}", lambda: kind not in [one["kind"] for one in listed(node, "?grace_period=0")], interval=0.25)


def run_command(node, finding):
    """Runs the finding's command as a shell reads it."""
    words = subprocess.run(["bash", "-c", f"printf '%s\\0' {finding['command']}"], capture_output=True, text=True, check=True).stdout
    program, *arguments = words.split("\0")[:-1]
    assert program == "warrenctl"
    return warrenctl(node, *arguments)


def test_pages_and_commands_exist():
    """Each page, heading and command that a finding names exists, and the reference lists each kind"""
    sources = "".join(path.read_text() for path in (places.ROOT / "node" / "http" / "findings").glob("*.c"))
    kinds = re.findall(r'\[FINDING_\w+\] = \{"(\w+)"', KINDS)
    assert len(kinds) == len(re.findall(r'"\w+/[\w-]+\.md', KINDS)) > 30
    for page, anchor in re.findall(r'"(\w+/[\w-]+\.md)#?([\w-]*)"', sources):
        headings = re.findall(r"^#+ (.*)", (places.ROOT / "docs" / page).read_text(), re.MULTILINE)
        assert not anchor or anchor in [re.sub(r"[^\w -]", "", text.lower()).replace(" ", "-") for text in headings], f"{page}#{anchor}"
    commands = (places.ROOT / "docs" / "reference" / "command-line.md").read_text()
    assert not [word for word in re.findall(r'"warrenctl (?:-n %n )?([a-z_]+)', sources) if not re.search(rf"`{word}\b", commands)]
    reference = (places.ROOT / "docs" / "reference" / "monitoring.md").read_text()
    assert not [kind for kind in kinds if f"`{kind}`" not in reference]


def test_applications(cluster):
    """Each fault of an application is found through any node, routine queues are not, and the commands end the faults"""
    node, other = cluster.nodes[:2]
    api, strange = Api(node), "-it's $(a)\tqueue"
    assert api.get("/findings")["findings"] == []
    with kit.connected(node) as client, contextlib.closing(kit.connect(other, name="billing-7")) as worker:
        routine = {"retry": {"x-message-ttl": 600_000, "x-dead-letter-exchange": ""}, "ring": {"x-max-length": 1},
                   "log": {"x-queue-type": "stream"}, "polled": {}}
        for queue, arguments in {**routine, "forgotten": {}, "batch": {}, "held": {}, "poisoned": {}, strange: {}}.items():
            kit.declare(client, queue, arguments=arguments)
        kit.declare(client, "source", arguments={"x-dead-letter-exchange": "amq.direct"})
        for queue in ("batch", "held", "poisoned", "source"):
            kit.publish(client, queue, kit.numbered(3))
        worker.call(1, "basic.consume", queue="held", consumer_tag="hung")
        fill(node, "job", [b"long"])
        worker.call(1, "basic.consume", queue="job")
        fill(node, "refusing", [b"only"], arguments={"x-max-length": 1, "x-overflow": "reject-publish"})
        kit.declare(client, "dropping", arguments={"x-max-length": 1})
        worker.call(1, "basic.consume", queue="dropping", consumer_tag="gone", no_ack=True)
        kit.publish(client, "dropping", [b"consumed"])
        wait_for_depth(node, "dropping", 0)
        worker.call(1, "basic.cancel", consumer_tag="gone")

        def grow():
            for queue in (*routine, "forgotten", "dropping"):
                kit.publish(client, queue, [b"more"])
            kit.get(client, "polled")
            found = {one["object"]["name"]: one for one in listed(other, "?grace_period=3") if one["kind"] == "no_consumers"}
            return found.keys() >= {"forgotten", "refusing", "dropping"} and found
        growing = kit.wait_for("the growing queue", grow, interval=0.25)
        assert len(growing) == 3 and growing["forgotten"]["object"] == {"type": "queue", "name": "forgotten", "vhost": "/"}
        assert "refuses publishes" in growing["refusing"]["cause"] and "drops its oldest" in growing["dropping"]["cause"]
        assert listed(node) == [], "nothing has lasted for a minute"
        assert "has no consumers" in growing["forgotten"]["cause"] and "forgotten" in run_command(node, growing["forgotten"])
        for queue in growing:
            api.delete(f"/queues/%2F/{queue}/contents")
        wait_for_end(node, "no_consumers")

        hung = wait_for_kind(node, "hung_consumer", "?grace_period=5", "held")
        [connection] = [one["name"] for one in api.get("/connections") if one["node"] != api.get("/overview")["node"]]
        assert connection in hung["cause"] and "'billing-7'" in hung["cause"] and hung["grace_period_ms"] == 60_000
        assert wait_for_kind(node, "hung_consumer", "?grace_period=5", "job")["grace_period_ms"] == 900_000, \
            "one job, and nothing waits for it"
        run_command(node, hung)
        wait_for_end(node, "hung_consumer")

        for _ in range(25):
            reject(client, "poisoned", requeue=True)
        loop = wait_for_kind(other, "redelivery_loop", subject="poisoned")
        assert "25 times" in loop["cause"] and "m0" in run_command(node, loop)
        api.delete("/queues/%2F/poisoned/contents")
        wait_for_end(node, "redelivery_loop")

        reject(client, "source")
        parked = wait_for_kind(other, "parked_messages", subject="amq.dlq.source")
        assert "of the queue 'source'" in parked["cause"]
        kit.wait_for("the metric", lambda: any(b'warren_findings{kind="parked_messages",severity="warning"} 1' in one.get("/metrics")[1]
                                               for one in cluster.nodes))
        client.call(1, "queue.bind", queue="batch", exchange="amq.direct", routing_key="source")
        wait_for_end(node, "parked_messages")
        run_command(node, parked)

        warrenctl(node, "pause_queue", "--", strange)
        run_command(node, wait_for_kind(other, "queue_paused", "?grace_period=0", strange))
        wait_for_end(node, "queue_paused")

        kit.declare(client, "full", arguments={"x-max-length": 0, "x-overflow": "reject-publish"})
        fill(node, "feeder", [b"dead"], arguments={"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "full"})
        reject(client, "feeder")
        first = wait_for_kind(other, "dead_letters_wait", "?grace_period=0", "feeder")
        assert first["duration_ms"] > 0, "a dead letter that was seen only once may just be on its way"
        wait_for_kind(other, "dead_letters_wait", "?grace_period=1", "feeder")

        kit.publish(client, "misspelt", [b"lost"], exchange="amq.topic", mandatory=False)
        unroutable = wait_for_kind(other, "unroutable")
        assert unroutable["object"] == {"type": "exchange", "name": "amq.topic", "vhost": "/"}
        assert "\tguest\t/\t1\n" in run_command(other, unroutable), "the publisher's channel"

        kit.publish(client, "batch", messages(10))
        set_quota(node, 1000)
        assert wait_for_kind(other, "vhost_blocked")["severity"] == "critical"

    add_vhost(api, "other")
    add_user(api, "tenant", "tenant", "management", vhost="other")
    add_user(api, "member", "member", "management")
    kit.kill(cluster.nodes[2])
    wait_for_kind(node, "node_down", "?grace_period=0")
    reply = Api(node, "tenant", "tenant").get("/findings?grace_period=0")
    assert (reply["findings"], reply["pending"], reply["complete"]) == ([], [], False)
    seen = {one["kind"] for one in listed(node, "?grace_period=0", user="member", password="member")}
    assert "vhost_blocked" in seen and "node_down" not in seen
    api("GET", "/findings?grace_period=soon", expect=400)


def test_nodes(tmp_path):
    """A node may restart unnoticed, drained or not. Alarms, a silent node and a lost majority are found, and end"""
    with kit.cluster(settings={"cluster.node_timeout_ms": "2000"}) as cluster:
        node, second, third = cluster.nodes
        warrenctl(third, "drain")
        kit.terminate(third)
        kit.wait_for("its absence", lambda: "is down" in str(Api(node).get("/findings")["pending"]))
        assert listed(node) == []
        third.start()
        kit.wait_for("its return", lambda: third.get("/health/serving")[0] == 200)
        assert wait_for_kind(node, "maintenance", "?grace_period=0")["command"] == f"warrenctl -n {third.name} revive"
        assert listed(node) == listed(third) == []
        warrenctl(third, "revive")
        wait_for_end(node, "maintenance")

        kit.terminate(third)
        assert "stopped gracefully" in wait_for_kind(node, "node_down", "?grace_period=0")["cause"]
        assert listed(node) == []
        authority, config = Authority(tmp_path, days=90), tmp_path / "tls.conf"
        files = zip(("cacertfile", "certfile", "keyfile"), (authority.file, *authority.issue("node", days=90)))
        config.write_text((third.dir / "warren.conf").read_text() + "".join(f"\ncluster.ssl.{key} = {file}\n" for key, file in files))
        third.process.start([cluster.binary, "--config", str(config)])
        kit.wait_for("the reason", lambda: "cluster.ssl differs" in wait_for_kind(node, "node_down", "?grace_period=0")["cause"],
                     interval=0.25)
        alone = json.loads(run_warrenctl("--config", config, "doctor", "--grace-period", "0", "--formatter", "json", code=DATA))
        assert len({one["object"]["name"] for one in alone["findings"] if one["kind"] == "node_down"}) == 2
        kit.terminate(third)
        kit.start(cluster, third)
        kit.wait_for("an empty list", lambda: not listed(node, "?grace_period=0"), interval=0.25)

        set_watermark(second, 1)
        kit.wait_for("the lost margin", lambda: "lost its margin" in wait_for_kind(node, "memory_alarm")["cause"])
        set_watermark(second, 1 << 20)
        wait_for_end(node, "memory_alarm")

        with paused(third):
            began = time.monotonic()
            assert len(Api(node).get("/findings")["silent_nodes"]) == 1
            kit.check_duration("the list", time.monotonic() - began, 4)
        kit.kill(second, third)
        assert wait_for_kind(node, "lost_majority")["command"] == "warrenctl recover"
        assert [one["kind"] for one in listed(node)] == ["lost_majority", "node_down", "node_down"]
        kit.start(cluster, second, third)
        kit.wait_for("an empty list", lambda: not listed(node, "?grace_period=0"), interval=0.25)


def test_links_and_certificates(tmp_path):
    """A wrong password, a misspelt upstream, a paused cut-over and an expiring certificate are found"""
    authority = Authority(tmp_path)
    certificate, key = authority.issue_aged("server")
    settings = {"listeners.ssl.default": f"127.0.0.1:{free_base_port()}", "ssl_options.cacertfile": str(authority.file),
                "ssl_options.certfile": str(certificate), "ssl_options.keyfile": str(key)}
    with kit.cluster(nodes=1, settings=settings) as cluster:
        node, api = cluster.nodes[0], Api(cluster.nodes[0])
        expiring = wait_for_kind(node, "certificate_expires")
        assert "expires on" in expiring["cause"] and expiring["command"] == f"warrenctl -n {node.name} certificates"
        assert str(certificate) in expiring["cause"] and "days left: 3" in expiring["cause"]
        assert len(listed(node)) == 1, "the CA expires sooner, but is at the start of its short life"
        ctl_by_name(node, "certificates")
        uri = f"amqp://guest:wrong-secret@{node.host}:{node.amqp_port}"
        set_shovel(api, "out", src_queue="q", dest_uri=uri)
        api.put("/parameters/federation-upstream/%2F/up", {"value": {"uri": uri}})
        for policy, upstream in (("direct", "up"), ("topic", "misspelt")):
            api.put(f"/policies/%2F/{policy}", {"pattern": f"^amq.{policy}$", "definition": {"federation-upstream": upstream}})
        for link, kind in (("out", "shovel"), ("up", "upstream")):
            finding = wait_for_kind(node, "link_down", subject=link)
            assert finding["object"]["type"] == kind and "ACCESS_REFUSED" in finding["cause"] and "wrong-secret" not in str(finding)
            assert "password" in finding["remedy"]
            run_command(node, finding)
        assert "misspelt" in wait_for_kind(node, "link_missing", subject="topic")["cause"]
        api.delete("/policies/%2F/direct")
        set_shovel(api, "out", src_queue="q", dest_uri="amqp://", dest_queue=None, dest_exchange="amq.headers")
        wait_for_end(node, "link_down")
        fill(node, "q", [b"nowhere"])
        wait_for_kind(node, "link_undeliverable", "?grace_period=0", "out")

        journal = {"vhost": "warren-migration", "component": "migration", "name": "cutover", "value": {"is_paused": True}}
        api("POST", "/definitions", {"vhosts": [{"name": "warren-migration"}], "parameters": [journal]})
        wait_for_kind(node, "clients_paused", "?grace_period=0")


def test_disk_filled_by_another_program():
    """The remedy for another program's data does not touch the queues"""
    with kit.cluster(nodes=1, settings=SMALL_BUDGET) as cluster, small_disks(cluster, {cluster.nodes[0]: "96m"}):
        node = cluster.nodes[0]
        fill(node, "orders", messages(10))
        occupy(node)
        alarm = wait_for_kind(node, "disk_alarm")
        assert "another program" in alarm["cause"] and alarm["command"].startswith("df ")
        (node.dir / "data" / "somebody_else").unlink()
        wait_for_end(node, "disk_alarm")


def test_stalled_disk():
    """Another node lists a stalled disk"""
    with faults.cluster(settings={"cluster.groups": 1}) as cluster:
        node, victim = cluster.nodes[:2]
        fill(node, "orders", [b"first"])
        kit.wait_for("the replica", lambda: kit.has_all(victim, "orders"))
        faults.of(victim).hang(faults.SYNCS | faults.WRITES)
        fill(node, "orders", [b"second"])
        wait_for_kind(node, "disk_stalled", subject=victim.name)
        faults.of(victim).clear()
        wait_for_end(node, "disk_stalled")


def test_damage():
    """A message that is damaged on its only replica has no good copy"""
    with kit.cluster(nodes=1, settings=SMALL_SEGMENTS) as cluster, kit.connected(cluster.nodes[0]) as connection:
        node = cluster.nodes[0]
        kit.declare(connection, "traffic")
        fill(connection, "orders", messages(5))
        checkpoint(cluster, connection)
        damage(node, FILES["queue"], messages(5)[2][:20])
        connection.call(1, "basic.consume", queue="orders")
        assert wait_for_kind(node, "no_good_copy")["command"] == "warrenctl recover"


def test_degraded():
    """One of two servers with a witness is degraded, and has not lost its majority"""
    with witness_kit.cluster(settings={"cluster.node_timeout_ms": "2000"}) as cluster:
        node = cluster.nodes[0]
        assert listed(node) == []
        kit.kill(cluster.nodes[1])
        kit.wait_for("degraded mode", lambda: [one["kind"] for one in listed(node)] == ["degraded", "node_down"], interval=0.25)


def test_sites():
    """A healthy pair has no finding. After a failover, the new primary has no standby, and the old one is fenced"""
    with two_sites() as (a, b):
        pair(a, b)
        for site in (a, b):
            kit.wait_for("an empty list", lambda: not listed(site.first, "?grace_period=0"), interval=0.25)
        kit.terminate(b.first)
        fail_over(a, b)
        wait_for_kind(b.first, "standby_behind", "?grace_period=0")
        a.start()
        a.wait(role="fenced")
        assert "fenced" in wait_for_kind(a.first, "site_refuses_clients")["cause"]


def test_each_warning_is_a_finding():
    """Different warnings about the cluster are all listed, each once although both nodes report it"""
    with kit.cluster(nodes=2, settings={"cluster.groups": 1, "mqtt.max_session_expiry_interval_seconds": "{node}00"}) as made:
        node = made.nodes[0]
        warnings = kit.wait_for("two warnings", lambda: (found := Api(node).get("/cluster/members")["warnings"])[1:] and found)
        kit.wait_for("their findings", lambda: sorted(warnings) == sorted(
            one["cause"] for one in listed(node, "?grace_period=0") if one["kind"] == "cluster_warning"), interval=0.25)
