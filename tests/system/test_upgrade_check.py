"""`warrenctl upgrade check` against the real binary of 1.2.0, and as the first step of `rolling`."""

import contextlib
import json
import re
import socket
import sys

import pytest

import kafka_kit
import kit
import mqtt_kit
import places
import stomp_kit
from ctl_kit import DATA, UNAVAILABLE, WARRENCTL, url_of, warrenctl
from http_api import Api
from load_kit import checked_traffic, wait_for_traffic
from ports import free_base_port
from program_kit import exits_with
from release_kit import binary_of, last_release
from resource_kit import set_quota
from rolling_kit import rolling
from standby_kit import bring_up, pair, prepared_site
from stream_client import Client
from stream_kit import stream_port, stream_settings

sys.path.append(str(places.ROOT / "ha"))
from ctl.cluster.upgrade_rules import RULES, UNCHECKED

PASSWORD = "hidden-password"


@contextlib.contextmanager
def old_cluster(nodes=1, settings=None, prepare=lambda cluster: None):
    settings = {"cluster.groups": "2", **(settings or {})}
    with places.prepared_cluster(nodes, binary=binary_of(last_release.LATEST), settings=settings) as cluster, kit.explained(cluster):
        prepare(cluster)
        kit.start(cluster, *cluster.nodes)
        yield cluster


@pytest.fixture
def closed():
    """An address of the test's own that refuses connections."""
    with socket.socket() as bound:
        bound.bind(("127.0.0.1", 0))
        yield f"127.0.0.1:{bound.getsockname()[1]}"


def affected(node):
    """Returns the first quoted name of each object, or else its whole text, by rule."""
    printed = exits_with(DATA, WARRENCTL, "--url", url_of(node), "--formatter", "json", "upgrade", "check").stdout
    assert PASSWORD not in printed
    return {change["id"]: sorted((re.findall("'(.*?)'", name) or [name])[0] for name in change["objects"])
            for change in json.loads(printed)["changes"]}


def queue(name, **arguments):
    return {"vhost": "/", "name": name, "durable": True, "arguments": {f"x-{k.replace('_', '-')}": v for k, v in arguments.items()}}


def exchange(name, kind="direct", **arguments):
    return {**queue(name, **arguments), "type": kind}


def binding(source, destination, key=""):
    return {"vhost": "/", "source": source, "destination": destination, "destination_type": "queue", "routing_key": key}


def policy(name, pattern, priority, definition):
    return {"vhost": "/", "name": name, "pattern": pattern, "priority": priority, "apply-to": "queues", "definition": definition}


def shovel(name, owner=None, **value):
    value = {"src-uri": "amqp://", "dest-uri": "amqp://", "paused": True, **{k.replace("_", "-"): v for k, v in value.items()}}
    return {"vhost": "/", "component": "shovel", "name": name, "value": value, **({"owner": owner} if owner else {})}


def test_every_section_of_the_notes_is_covered():
    """Each section has a rule or is named as unchecked, and each link leads to a section"""
    notes = (places.ROOT / "docs/operate/upgrade.md").read_text().partition("\n## Upgrade notes")[2].partition("\n## ")[0]
    sections = {re.sub(r"[^\w -]", "", text.lower()).replace(" ", "-") for text in re.findall(r"^### (.*)", notes, re.MULTILINE)}
    assert sections - {"a-running-migration-bridge"} == {*UNCHECKED, *(rule.section for rule in RULES)}     # See test_former_bridge.py.


@pytest.mark.extended
def test_definitions(closed):
    """Each affected definition is named, and its harmless neighbour is not"""
    remote = f"amqp://guest:[{PASSWORD}]@{closed}"      # Nodes accept the brackets, but urlsplit does not.
    definitions = {
        "users": [{"name": name, "password": PASSWORD, "tags": tags}
                  for name, tags in (("app", ""), ("viewer", "management"), ("ops", "monitoring"), ("tenant", "policymaker,monitoring"))],
        "permissions": [{"user": "tenant", "vhost": "/", "configure": ".*", "write": ".*", "read": ".*"}],
        "exchanges": [exchange("dlx"), exchange("later", "x-delayed-message", delayed_type="direct"),
                      exchange("bound-later", "x-delayed-message", delayed_type="direct"),
                      exchange("half", half_check_queue="dead"), exchange("counted", half_check_queue="dead", half_checks=3)],
        "queues": [queue("dead"), queue("full", max_length=1, overflow="reject-publish"), queue("by-policy"),
                   queue("routed", dead_letter_exchange="dlx", dead_letter_routing_key="dead"),
                   queue("unbound", dead_letter_exchange="dlx", dead_letter_routing_key="other"),
                   queue("missing", dead_letter_exchange="none"), queue("to-full", dead_letter_exchange="", dead_letter_routing_key="full"),
                   queue("on-purpose", dead_letter_exchange="none", dead_letter_strategy="at-most-once"),
                   queue("circle", dead_letter_exchange="", message_ttl=1000),
                   queue("work", dead_letter_exchange="", dead_letter_routing_key="retry"),
                   queue("retry", dead_letter_exchange="", dead_letter_routing_key="work", message_ttl=1000),
                   queue("four", queue_type="quorum", rabbitmq_defaults="4.2"), queue("three", queue_type="quorum"),
                   queue("limited", queue_type="quorum", rabbitmq_defaults="4.2", delivery_limit=20),
                   queue("jms", jms=True), queue("jms-new", jms=True, jms_dead_letters=True), queue("a?consumer.exclusive=true"),
                   queue("offset", queue_type="stream", stream_initial_offset=5), queue("replay-exempt"), queue("replay-kept"),
                   queue("typed"), queue("events"), {**queue("stomp-subscription-1"), "auto_delete": True}],
        "bindings": [binding("dlx", "dead", "dead"), binding("bound-later", "dead"), binding("amq.rabbitmq.trace", "events", "#")],
        "policies": [policy("lost", "^by-policy$", 0, {"dead-letter-exchange": "none"}),
                     policy("copies", "^replay-", 0, {"replay-age": "1D"}),
                     policy("exempt", "^replay-exempt$", 1, {"max-length": 9}), policy("quorum", "^typed$", 1, {"delivery-limit": 3}),
                     policy("classic", "^typed$", 0, {"dead-letter-exchange": "dlx"})],
        "parameters": [shovel("plain", src_queue="dead", dest_queue="work"), shovel("drops", src_queue="work", dest_exchange="dlx"),
                       shovel("loop", src_queue="dead", dest_exchange="dlx", dest_exchange_key="dead", ack_mode="no-ack"),
                       shovel("skips", src_queue="offset", dest_queue="work", src_consumer_args={"x-skip-compressed": True}),
                       shovel("admin", "guest", src_uri=remote, src_queue="a", dest_queue="a"),
                       shovel("as-guest", "tenant", src_uri=remote, src_queue="a", dest_queue="a"),
                       shovel("certificate", "tenant", dest_uri=f"amqps://u:p@{closed}?certfile=/c&keyfile=/k", src_queue="a",
                              dest_queue="a")]}
    with old_cluster() as cluster:
        node, = cluster.nodes
        said = warrenctl(node, "upgrade", "check")
        assert "found no object" in said and all(text in said for text in UNCHECKED.values())
        Api(node).post("/definitions", definitions, expect=204)
        assert affected(node) == {
            "discarded_dead_letters": ["by-policy", "circle", "missing", "to-full", "unbound"], "default_delivery_limits": ["four"],
            "jms_queues": ["jms"], "unbound_delayed_exchanges": ["later"], "default_status_checks": ["half"],
            "ignored_arguments": ["offset"], "names_with_options": ["a?consumer.exclusive=true"], "outranked_replay": ["replay-exempt"],
            "policies_for_other_types": ["typed"], "stomp_subscriptions": ["stomp-subscription-1"], "users_without_monitoring": ["viewer"],
            "policymakers": ["tenant"], "event_bindings": ["events"], "discarding_shovels": ["drops"], "looping_shovels": ["loop"],
            "skipping_shovels": ["skips"], "links_as_guest": ["as-guest"], "links_with_certificates": ["certificate"],
            "links_without_impersonator": ["as-guest"]}
        said = warrenctl(node, "upgrade", "check", expect=DATA)
        assert 'add "delivery-limit": 20 to the policy' in said and "--accept-changes" in said.splitlines()[-1]
        exits_with(UNAVAILABLE, WARRENCTL, "--url", f"http://ops:{PASSWORD}@{node.host}:{node.http_port}", "upgrade", "check")


@pytest.mark.extended
def test_configuration(closed):
    """Login backends and the behaviour of 1.0 are found. In this spelling, 127.0.0.1 counts as another machine"""
    settings = {"compatibility_version": "1.0", "auth_backends.1": "internal", "auth_backends.2": "ldap", "auth_backends.3": "http",
                "auth_backends.4": "oauth2", "auth_ldap.servers.1": "::ffff:7f00:1", "auth_ldap.port": closed.partition(":")[2],
                "auth_ldap.user_dn_pattern": "cn=${username}", "auth_oauth2.resource_server_id": "warren",
                "auth_oauth2.issuer": f"https://{closed}",
                **{f"auth_http.{name}_path": f"http://{closed}/" for name in ("user", "vhost", "resource", "topic")}}
    with old_cluster(settings=settings) as cluster:
        node, = cluster.nodes
        of_node = ("ldap_vhost_queries", "ldap_without_tls", "unverified_issuers", "http_backends", "compatibility_keys")
        assert affected(node) == {"behaviour_of_1_0": ["the whole cluster"], **{rule: [f"node {node.name}"] for rule in of_node}}


@pytest.mark.extended
def test_clients():
    """Sessions, groups, topics, tracking and consumers are found"""
    with old_cluster(settings={**mqtt_kit.listeners(), **stream_settings()[1]}, prepare=kafka_kit.serve) as cluster:
        node, = cluster.nodes
        mqtt_kit.add_addresses(cluster)
        for name, seconds in ("device", 1 << 31), ("brief", 600):
            mqtt_kit.logged_in(node, name, clean=False, session_expiry=seconds).close()
        kafka_kit.create_topic(node.kafka, "one", config={"min.insync.replicas": "1"})
        kafka_kit.create_topic(node.kafka, "two", config={"min.insync.replicas": "2"})
        kafka_kit.create_topic(node.kafka, "__consumer_offsets")
        kafka_kit.commit(node.kafka, "billing", "one", {0: 0})
        with contextlib.closing(Client(node.host, stream_port(cluster, 1))) as client:
            client.create("tracked")
            for number in range(16384):
                client.store_offset("tracked", str(number), 1)
            kit.wait_for("the last name", lambda: "16383" in Api(node).get("/stream/%2F/tracked/tracking")["offsets"], interval=0.25)
        with kit.connected(node) as connection:
            kit.declare(connection, "auto")
            connection.call(1, "basic.consume", queue="auto", no_ack=True)
            assert affected(node) == {"expiring_sessions": ["device"], "kafka_groups": ["billing"], "unreachable_copies": ["two"],
                                      "full_tracking": ["tracked"], "automatic_acknowledgements": ["auto"],
                                      "offsets_topics": ["__consumer_offsets"],
                                      "local_guests": [f"connections of guest to node {node.name}"]}


@pytest.mark.extended
def test_what_1_2_ignores():
    """Ignored requests are found in the log, and so is a protocol that waits for the operator's consent"""
    port = free_base_port()
    with old_cluster(settings={"stomp.listeners.tcp.1": f"127.0.0.1:{port}", "loopback_users": "none"}) as cluster:
        node, = cluster.nodes
        node.stomp = ("127.0.0.1", port)
        set_quota(node, 1 << 20)
        with contextlib.closing(stomp_kit.logged_in(node)) as client:
            client.call("SUBSCRIBE", {"id": "1", "destination": "/topic/t", "activemq.subscriptionName": "s"})
            client.call("SEND", {"destination": "/queue/q", "AMQ_SCHEDULED_CRON": "* * * * *"})
            client.call("BEGIN", {"transaction": "t"})
            for _ in range(4):
                client.send("SEND", {"destination": "/queue/q", "transaction": "t"}, bytes(1 << 20))
            client.call("COMMIT", {"transaction": "t"})
        assert affected(node) == {"activemq_requests": ["activemq.subscriptionName"], "large_transactions": ["max-storage-bytes"],
                                  "recurring_messages": ["AMQ_SCHEDULED_CRON"]}
        kit.terminate(node)
        (node.dir / "data/stomp").unlink()      # as if a version without STOMP had written the data
        kit.start(cluster, node)
        assert affected(node) == {"disabled_protocols": [f"STOMP on node {node.name}"]}


@pytest.mark.extended
def test_standby():
    """The check of a standby covers its nodes, and leaves the objects to the check of its primary"""
    with prepared_site(1) as a, prepared_site(1, compatibility_version="1.1") as b:
        a.made.binary = b.made.binary = binary_of(last_release.LATEST)
        bring_up(a, b)
        pair(a, b)
        Api(a.first).put("/queues/%2F/lossy", queue("lossy", dead_letter_exchange="none"))
        assert affected(b.first) == {"compatibility_keys": [f"node {b.first.name}"]}
        assert "Run the check on its primary" in warrenctl(b.first, "upgrade", "check", expect=DATA)
        assert ["lossy"] in affected(a.first).values()
        assert "Would run" in rolling(b.made, "--dry-run", "--allow-downtime", "--accept-changes")


@pytest.mark.extended
def test_advice_for_an_old_node():
    """A new command says that the node is too old, and the plan asks for the backup that a rollback needs"""
    with old_cluster() as cluster:
        node, = cluster.nodes
        for words in ["doctor"], ["unpark_messages", "amq.dlq.orders"]:
            assert "runs Warren 1.2.0" in exits_with(UNAVAILABLE, WARRENCTL, "--url", url_of(node), *words).stderr
        assert "warrenctl backup" in exits_with(UNAVAILABLE, WARRENCTL, "--url", url_of(node), "upgrade", "plan").stderr


@pytest.mark.extended
@pytest.mark.heavy
@pytest.mark.limit(400)
def test_rolling_checks_first():
    """`rolling` restarts nothing until the changes are accepted, and then upgrades a cluster under load without loss"""
    with old_cluster(3) as cluster:
        first = cluster.nodes[0]
        Api(first).put("/queues/%2F/lossy", queue("lossy", dead_letter_exchange="none"))
        before = [node.process.pid() for node in cluster.nodes]
        for words in [], ["--this-node"], ["--dry-run"]:
            assert "queue 'lossy' in vhost '/'" in rolling(cluster, *words, expect=DATA)
        assert before == [node.process.pid() for node in cluster.nodes]
        with checked_traffic(cluster) as traffic:
            rolling(cluster, "--this-node", "--accept-changes")
            assert "queue 'lossy'" in warrenctl(first, "upgrade", "check", expect=DATA), "through an upgraded node"
            said = rolling(cluster, "--accept-changes")
            assert said.index("queue 'lossy'") < said.index("[1/3]")
            wait_for_traffic(traffic)
        kit.wait_for("the next level", lambda: first.get_json("/api/cluster/members")["level"] > last_release.LATEST_LEVEL)
        assert "nothing to check" in warrenctl(first, "upgrade", "check")
