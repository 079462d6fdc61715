"""Every screen of the management page reports only what it knows, and keeps the user's place."""

import contextlib
import json
import pathlib
import signal
import subprocess

import pytest

import kit
import places
from api_kit import publish_bytes
from http_api import Api
from kafka_kit import commit, create_topic, kafka_cluster, produce
from program_kit import SCRIPTS, output_of, require_browser

GECKODRIVER = places.ROOT / "build" / "geckodriver" / "bin" / "geckodriver"     # from ha/setup test
LONG_NAME = "a.warehouse.northern_europe.incoming.purchase_confirmations.awaiting_approval"


def url_of(node):
    return f"http://{node.host}:{node.http_port}"


@contextlib.contextmanager
def furnished_cluster(haproxy):
    """Has an object of each kind that has a screen, two pages of exchanges, and 11 ready messages."""
    with kafka_cluster(3, haproxy) as cluster, kit.connected(cluster.nodes[0], heartbeat=0) as connection:
        api = Api(cluster.nodes[0])
        api.put("/vhosts/sales", {})
        api.put("/users/tenant", {"password": "tenant", "tags": "policymaker"})
        api.put("/users/newcomer", {"password": "newcomer", "tags": "management"})
        api.put("/permissions/sales/tenant", {"configure": ".*", "write": ".*", "read": ".*"})
        api.put("/queues/sales/leads", {"durable": True})
        for queue in "a.orders", "a.dead", LONG_NAME, "busy":
            kit.declare(connection, queue)
        kit.declare(connection, "a.expiring",
                    arguments={"x-message-ttl": 0, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "a.dead"})
        connection.call(1, "basic.consume", queue="busy", consumer_tag="worker")
        for number in range(100):
            connection.call(1, "exchange.declare", exchange=f"zone.{number}", type="fanout", durable=True)
        for queue in ["a.orders"] * 7 + ["a.expiring"]:
            publish_bytes(api, queue, b"an order")
        for _ in range(3):
            api.post("/exchanges/sales/amq.default/publish",
                     {"routing_key": "leads", "properties": {}, "payload": "", "payload_encoding": "string"})
        create_topic(cluster.kafka, "events", 1)
        produce(cluster.kafka, "events", [{"value": b"one"}, {"value": b"two"}])
        commit(cluster.kafka, "billing", "events", {0: 1})
        api.put("/policies/%2F/long", {"pattern": "warehouse", "definition": {"max-length": 1000}})
        api.post("/cluster/drills", json.loads((SCRIPTS / "drill_report.json").read_text()), expect=201)
        yield cluster


def test_queue_filters():
    """The broker filters all queues by their consumers and policies before it cuts a page"""
    with kit.cluster(nodes=1) as cluster, kit.connected(cluster.nodes[0], heartbeat=0) as connection:
        api = Api(cluster.nodes[0])
        connection.call(1, "basic.qos", prefetch_count=1)
        for queue in "busy", "idle1", "idle2", "log.busy", "log.idle":
            kit.declare(connection, queue, arguments={"x-queue-type": "stream"} if "log" in queue else {})
            if "busy" in queue:
                connection.call(1, "basic.consume", queue=queue, consumer_tag=queue)
        api.put("/policies/%2F/all", {"pattern": "", "definition": {"max-length-bytes": 10**9}})
        api.put("/policies/%2F/first", {"pattern": "1", "priority": 1, "definition": {"max-length": 1}})
        api.put("/operator-policies/%2F/cap", {"pattern": "2", "definition": {"max-length": 1}})
        for query, expected in (("without_consumers=true", ["idle1", "idle2", "log.idle"]),
                                ("without_consumers=true&name=e&sort=name", ["idle1", "idle2", "log.idle"]),
                                ("without_consumers=true&name=idle2", ["idle2"]), ("policy=first", ["idle1"]),
                                ("policy=all&without_consumers=true", ["idle2", "log.idle"]), ("operator_policy=cap", ["idle2"])):
            pages = [api.get(f"/queues?{query}&columns=name&page_size=1&page={at + 1}") for at in range(len(expected))]
            assert [page["items"][0]["name"] for page in pages] == expected, query
            assert {(page["filtered_count"], page["total_count"]) for page in pages} == {(len(expected), 5)}, query
        assert api.get("/queues?policy=missing") == []


def test_totals_during_an_election():
    """The overview counts the messages of a queue that has no leader"""
    with kit.cluster() as cluster, kit.connected(cluster.nodes[0]) as connection:
        node = cluster.nodes[0]
        queue, leader = kit.queue_led_by(cluster, connection, "q", kit.others(cluster, node))
        kit.publish(connection, queue, kit.numbered(3))
        assert kit.queue_facts(node, queue)["messages"] == 3
        totals = set()

        def is_elected():
            totals.add(node.get_json("/api/overview")["queue_totals"]["messages"])
            return node.get_json(f"/api/queues/%2F/{queue}").get("leader") not in (None, "", leader.name)

        kit.kill(leader)
        kit.wait_for("a new leader", is_elected)
        assert totals == {3}


@pytest.mark.limit(600)
@pytest.mark.parametrize("depth", [pytest.param("brief", marks=pytest.mark.extended), pytest.param("thorough", marks=pytest.mark.long)])
def test_every_screen(depth):
    """Old figures are marked, forbidden lists are not empty, the address has the view, and names and sorting suit a phone"""
    require_browser()
    with furnished_cluster(haproxy=True) as cluster:
        first = cluster.nodes[0]
        faults = {"freeze": lambda: [node.process.send(signal.SIGSTOP) for node in cluster.nodes],
                  "thaw": lambda: [node.process.send(signal.SIGCONT) for node in cluster.nodes],
                  "lose the majority": lambda: kit.kill(*cluster.nodes[1:]),
                  "kill the last node": lambda: kit.kill(first)}
        proxy = f"http://127.0.0.1:{cluster.base_port + first.http_port - first.amqp_port}"
        command = ["/usr/bin/python3", SCRIPTS / "page_state.py", proxy, "every_screen", url_of(first), f"--{depth}"]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as browser:
            for line in browser.stdout:
                faults.pop(line.strip())()
                print(file=browser.stdin, flush=True)
        assert browser.returncode == 0 and not faults


@pytest.mark.limit(600)
@pytest.mark.long
def test_firefox():
    """The main paths and the checks of every screen pass in Firefox"""
    require_browser()
    if not (GECKODRIVER.exists() and pathlib.Path("/usr/bin/firefox-esr").exists()):
        raise kit.Skip("needs firefox-esr and geckodriver: ha/setup test")
    with furnished_cluster(haproxy=False) as cluster:
        output_of("/usr/bin/python3", SCRIPTS / "page_firefox.py", url_of(cluster.nodes[0]), GECKODRIVER, "--thorough")
