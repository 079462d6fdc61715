"""An import into a cluster that has messages loses none of them between its steps."""

import concurrent.futures
import json

import kit
import pytest
from backup_kit import ctl
from ctl_kit import Tools
from http_api import Api

MESSAGES = 100
SETTINGS = {"shards": 3, "cluster.groups": 3}


def policy(name, pattern, definition, priority=0):
    return {"vhost": "/", "name": name, "pattern": pattern, "priority": priority, "definition": definition}


def binding(source, queue):
    return {"vhost": "/", "source": source, "destination": queue, "destination_type": "queue", "routing_key": ""}


def import_over_messages(send, padding):
    """`padding` is the number of further queues in the file, which make the import last."""
    with kit.cluster(nodes=1, settings=SETTINGS) as cluster, kit.connected(cluster.nodes[0]) as connection:
        api = Api(cluster.nodes[0])
        api.post("/definitions", {"policies": [
            policy("default", "^swapped", {"max-length": 1}),
            policy("a", "^swapped.[0-2]", {"max-length": 1000}, 1), policy("b", "^swapped.[3-5]", {"max-length": 2000}, 1)]}, 204)
        kept = ["overridden", "rejecting", *(f"swapped.{at}" for at in range(6))]
        for queue in (*kept, "dying", "shovelled"):
            kit.declare(connection, queue)
            kit.publish(connection, queue, kit.numbered(MESSAGES))
        shovel = {"src-uri": "amqp://", "src-queue": "shovelled", "dest-uri": "amqp://", "dest-exchange": "amq.fanout"}
        send(cluster, {
            "parameters": [
                {"vhost": "/", "component": "shovel", "name": "shovel", "value": shovel},
                {"vhost": "/", "component": "operator_policy", "name": "limit",
                 "value": {"pattern": "^rejecting$", "definition": {"max-length": 1}}}],
            "policies": [
                policy("loses", "^overridden$", {"max-length": 1}), policy("wins", "^overridden$", {"max-length": 1000}, 1),
                policy("a", "^swapped.[3-5]", {"max-length": 1000}, 1), policy("b", "^swapped.[0-2]", {"max-length": 2000}, 1),
                policy("rejecting", "^rejecting$", {"overflow": "reject-publish"}),
                policy("dying", "^dying$", {"max-length": 0, "dead-letter-exchange": "dead"})],
            "queues": [{"vhost": "/", "name": name} for name in ("dead", "arrived", *(f"padding.{at}" for at in range(padding)))],
            "exchanges": [{"vhost": "/", "name": "dead", "type": "fanout"}],
            "bindings": [binding("dead", "dead"), binding("amq.fanout", "arrived")]})

        def counts():
            return {queue: kit.declare(connection, queue, passive=True).fields["message_count"] for queue in (*kept, "dead", "arrived")}

        wanted = dict.fromkeys(counts(), MESSAGES)
        try:
            kit.wait_for("the dead letters and the shovel's messages have arrived", lambda: counts() == wanted)
        finally:
            assert counts() == wanted, "messages after the import"
        facts = kit.queue_facts(cluster.nodes[0], "rejecting")
        assert (facts["policy"], facts["operator_policy"]) == ("rejecting", "limit"), "the policies of a queue"


def test_an_import_loses_no_message():
    """policies change together, and policies and shovels find the file's bindings"""
    import_over_messages(lambda cluster, document: Api(cluster.nodes[0]).post("/definitions", document, 204), 400)


def test_an_interrupted_import_loses_no_message():
    """policies and shovels are left out if a limit has kept their queues out"""
    shovel = {"src-uri": "amqp://", "src-queue": "shovelled", "dest-uri": "amqp://", "dest-exchange": "amq.fanout"}
    document = {"parameters": [{"vhost": "/", "component": "shovel", "name": "shovel", "value": shovel}],
                "policies": [policy("dying", "^dying$", {"max-length": 0, "dead-letter-exchange": "amq.fanout"})],
                "queues": [{"vhost": "/", "name": "arrived"}], "bindings": [binding("amq.fanout", "arrived")]}
    with kit.cluster(nodes=1, settings={"cluster_queue_limit": 2}) as cluster, kit.connected(cluster.nodes[0]) as connection:
        api = Api(cluster.nodes[0])
        for queue in ("dying", "shovelled"):
            kit.declare(connection, queue)
        reason = api.post("/definitions?skip_refused=true", document, 400).json["reason"]
        for options in ((), ("--skip-refused",)):
            Tools(cluster).ctl("import_definitions", *options, text=json.dumps(document), code=69)
        assert "policy dying: not imported" in reason, f"the reply is {reason}"
        assert (api.get("/policies"), api.get("/parameters/shovel")) == ([], []), "policies and shovels"


def test_a_new_queue_is_complete_before_it_is_fed():
    """a queue appears after its dead-letter binding and its policy"""
    with kit.cluster(nodes=1, settings={"shards": 1}) as cluster, kit.connected(cluster.nodes[0]) as connection:
        Api(cluster.nodes[0]).post("/definitions", {
            "queues": [{"vhost": "/", "name": "events"}],
            "bindings": [{**binding("amq.rabbitmq.event", "events"), "routing_key": key} for key in ("policy.set", "queue.created")]
            + [{**binding("amq.direct", "amq.fanout"), "destination_type": "exchange"}]}, 204)
        Tools(cluster).ctl("import_definitions", text=json.dumps({
            "policies": [policy("limit", "^work$", {"max-length": 1, "dead-letter-exchange": "amq.direct"})],
            "queues": [{"vhost": "/", "name": name} for name in ("work", "dead")],
            "bindings": [binding("amq.topic", "work"), binding("amq.fanout", "dead")]}))
        events = [event.properties["headers"] for event in kit.consume(connection, "events", 3)]
        times = {event["name"]: event["timestamp_in_ms"] for event in events}
        assert times["dead"] <= times["limit"] <= times["work"]


@pytest.mark.parametrize("mistake", ({"definition": {"max-lenght": 1000}}, {"pattern": 7}))
def test_a_skipped_policy_holds_back_the_others(node, mistake):
    """A limit for all queues does not arrive without the policy that exempts one. Dead-letter policies and other vhosts' do"""
    api = Api(node)
    with kit.connected(node) as connection:
        kit.declare(connection, "orders")
        kit.publish(connection, "orders", kit.numbered(MESSAGES))
        limit, exemption = policy("all", ".*", {"max-length": 5}), policy("orders", "^orders$", {"max-length": 1000}, 1)
        reply = api.post("/definitions?skip_refused=true", {
            "vhosts": [{"name": "new"}],
            "policies": [limit, {**exemption, **mistake}, {**limit, "vhost": "new"},
                         policy("retries", "^jobs$", {"message-ttl": 1000, "dead-letter-exchange": "amq.fanout"}, 1)]}, 400)
        assert "policy all: not imported, because another policy of its vhost is invalid" in reply.json["reason"]
        assert {(each["vhost"], each["name"]) for each in api.get("/policies")} == {("/", "retries"), ("new", "all")}
        assert kit.declare(connection, "orders", passive=True).fields["message_count"] == MESSAGES


def test_nothing_feeds_a_skipped_queue():
    """the policies, and only the shovels that would reach it, are left out"""
    shovels = [{"vhost": "/", "component": "shovel", "name": name,
                "value": {"src-uri": "amqp://", "src-queue": "work", "dest-uri": "amqp://", "dest-exchange": name}}
               for name in ("amq.fanout", "amq.topic")]
    with kit.cluster(nodes=1) as cluster, kit.connected(cluster.nodes[0]) as connection:
        api = Api(cluster.nodes[0])
        kit.declare(connection, "work")
        Tools(cluster).ctl("import_definitions", "--skip-refused", code=69, text=json.dumps({
            "parameters": shovels, "policies": [policy("limit", "^work$", {"max-length": 0, "dead-letter-exchange": "amq.fanout"})],
            "queues": [{"vhost": "/", "name": "dead", "arguments": {"x-max-length": "many"}}],
            "bindings": [binding("amq.fanout", "dead")]}))
        assert (api.get("/policies"), [shovel["name"] for shovel in api.get("/parameters/shovel")]) == ([], ["amq.topic"])


@pytest.mark.parametrize("exchange", ("amq.fanout", ""))
def test_a_new_dead_letter_queue_never_has_the_old_policy(exchange):
    """every dead letter that reaches it during the import stays, although the old policy would drop it"""
    dying = {"max-length": 0, "dead-letter-exchange": exchange, "dead-letter-routing-key": "dead"}
    document = {"policies": [policy("work", "^work$", dying), policy("dead", "^dead$", {"max-length": 10 ** 9})],
                "queues": [{"vhost": "/", "name": "dead"}],
                "bindings": [binding("amq.fanout", "dead")]}
    with kit.cluster(nodes=1) as cluster, kit.connected(cluster.nodes[0]) as connection, concurrent.futures.ThreadPoolExecutor() as pool:
        node = cluster.nodes[0]
        Api(node).post("/definitions", {"policies": [policy("work", "^work$", dying), policy("dead", "^dead$", {"max-length": 0})]}, 204)
        kit.declare(connection, "work")
        importing = pool.submit(Tools(cluster).ctl, "import_definitions", text=json.dumps(document))
        while not importing.done():
            kit.publish(connection, "work", [b"during"])
        importing.result()
        kit.publish(connection, "work", [b"after"])
        kit.wait_for("a dead letter", lambda: kit.queue_facts(node, "dead")["messages"])
        assert kit.queue_facts(node, "dead")["ledger"]["removed"] == 0


@pytest.mark.parametrize("policies, bindings", ((100, 0), (0, 3100)))
def test_a_large_import_takes_effect_in_one_step(policies, bindings):
    """the file's first policy and binding feed a queue, and its last policy lifts that queue's limit"""
    dying = {"max-length": 0, "dead-letter-exchange": "amq.direct", "dead-letter-routing-key": "dead"}
    document = {"policies": [policy("work", "^work", dying, 3), policy("dead", "^dead$", {"max-length": 10 ** 9}, 1),
                             *(policy(f"other.{at}", f"^{at}{'x' * 2000}", {"max-length": 1}, 2) for at in range(policies))],
                "queues": [{"vhost": "/", "name": "dead"}],
                "bindings": [{**binding("amq.direct", "dead"), "routing_key": key} for key in ("dead", *map(str, range(bindings)))]}
    with kit.cluster(nodes=1) as cluster, kit.connected(cluster.nodes[0]) as connection, concurrent.futures.ThreadPoolExecutor() as pool:
        node = cluster.nodes[0]
        Api(node).post("/definitions", {"policies": [
            policy("all", "", {"max-length": 0}), policy("work", "^work.live$", dying, 3),
            policy("kept", "^work.stored$", {"max-length": MESSAGES}, 1)]}, 204)
        for queue in ("work.live", "work.stored"):
            kit.declare(connection, queue)
        kit.publish(connection, "work.stored", kit.numbered(MESSAGES))
        importing = pool.submit(Tools(cluster).ctl, "import_definitions", text=json.dumps(document))
        while concurrent.futures.wait([importing], 0.01).not_done:
            kit.publish(connection, "work.live", [b"during"])
        importing.result()
        kit.wait_for("the dead letters", lambda: kit.queue_facts(node, "dead")["ledger"]["accepted"] >= MESSAGES)
        assert kit.queue_facts(node, "dead")["ledger"]["removed"] == 0


@pytest.mark.parametrize("padding, body_max", ((0, 10 ** 7), (1500, 10 ** 5)))
def test_a_new_limit_waits_for_the_bindings_of_an_argument(padding, body_max):
    """the policy names no dead-letter exchange itself; the file may exceed the limit of other requests"""
    with kit.cluster(nodes=1, settings={"management.http.max_body_size": body_max}) as cluster, \
            kit.connected(cluster.nodes[0]) as connection:
        node = cluster.nodes[0]
        Api(node).post("/definitions", {
            "queues": [{"vhost": "/", "name": "work", "arguments": {"x-dead-letter-exchange": "amq.fanout"}}]}, 204)
        kit.publish(connection, "work", kit.numbered(MESSAGES))
        Tools(cluster).ctl("import_definitions", text=json.dumps({
            "policies": [policy("limit", "^work$", {"max-length": 0})], "queues": [{"vhost": "/", "name": "dead"}],
            "bindings": [binding("amq.fanout", "dead")] * (1 + padding)}))
        kit.wait_for("the dead letters", lambda: kit.queue_facts(node, "dead")["messages"] == MESSAGES)


@pytest.mark.extended
def test_a_step_that_is_too_large_is_refused_or_split():
    """an import that lifts the limit of a dead-letter queue changes nothing, and succeeds once that policy is set"""
    lifted = policy("dead", "^dead$", {"max-length": MESSAGES}, 1)
    document = {"vhosts": [{"name": "new"}], "queues": [{"vhost": "/", "name": "dead"}],
                "policies": [policy("work", "^work$", {"max-length": 0, "dead-letter-exchange": "amq.direct"}), lifted],
                "bindings": [{**binding("amq.direct", "dead"), "routing_key": key} for key in (*map(str, range(4100)), "work")]}
    with kit.cluster(nodes=1) as cluster, kit.connected(cluster.nodes[0]) as connection:
        node, api = cluster.nodes[0], Api(cluster.nodes[0])
        api.post("/definitions", {"policies": [policy("small", "^dead", {"max-length": 1})]}, 204)
        kit.declare(connection, "work")
        kit.publish(connection, "work", kit.numbered(MESSAGES))
        assert "limits of queue 'dead'" in api.post("/definitions?skip_refused=true", document, 400).json["reason"]
        Tools(cluster).ctl("import_definitions", "--skip-refused", text=json.dumps(document), code=69)
        assert [len(api.get("/definitions")[kind]) for kind in document] == [1, 1, 1, 0]
        api.post("/definitions", {"policies": [lifted]}, 204)
        Tools(cluster).ctl("import_definitions", text=json.dumps(document))
        kit.wait_for("the dead letters", lambda: kit.queue_facts(node, "dead")["messages"] == MESSAGES)
        lifted["definition"]["max-length"] += 1     # Bindings that exist already do not count.
        Tools(cluster).ctl("import_definitions", text=json.dumps(document))


def test_a_binding_replaces_an_alternate_exchange():
    """every message has one of the two routes"""
    def route(pattern, source, copies=1):
        return {"policies": [policy("alternate", pattern, {"alternate-exchange": "amq.fanout"})],
                "queues": [{"vhost": "/", "name": f"of.{source}"}] * copies, "bindings": [binding(source, f"of.{source}")]}

    message = {"properties": {}, "routing_key": "", "payload": "during", "payload_encoding": "string"}
    with kit.cluster(nodes=1) as cluster, concurrent.futures.ThreadPoolExecutor() as pool:
        api = Api(cluster.nodes[0])
        api.post("/definitions", route("^amq.direct$", "amq.fanout"), 204)
        importing = pool.submit(Tools(cluster).ctl, "import_definitions", text=json.dumps(route("^other$", "amq.direct", 400)))
        while concurrent.futures.wait([importing], 0.005).not_done:
            assert api.post("/exchanges/%2F/amq.direct/publish", message, 200).json["routed"]
        importing.result()


def test_a_cut_off_node_does_not_confirm_policies():
    """without a majority, a node cannot know that its copy of a policy is still the cluster's"""
    document = {"policies": [{**policy("limit", "^work$", {"max-length": 1000}), "apply-to": "all"}]}
    with kit.cluster(settings={"cluster.groups": 1, "publish_timeout_ms": 5000}) as cluster:
        api = Api(cluster.nodes[0])
        kit.wait_for("the policy is imported", lambda: api("POST", "/definitions", document).status == 204)
        kit.kill(*cluster.nodes[1:])
        api.post("/definitions", document, 503)


def test_the_log_exchange_of_rabbitmq_is_skipped(node):
    """RabbitMQ 4.3 exports amq.rabbitmq.log, which must not stop an import"""
    exchanges = [{"name": name, "vhost": "/", "type": "topic", "durable": True} for name in ("amq.rabbitmq.log", "orders")]
    (node.dir / "export.json").write_text(json.dumps({"exchanges": exchanges}))
    ctl(node, "import_definitions", node.dir / "export.json")
    assert node.get_json("/api/exchanges/%2F/orders")["type"] == "topic"
