"""Plan and apply: the plan says what will happen, exactly that happens, and a second plan is empty."""

import contextlib
import json
import pathlib
import random
import threading
import time

import kit
import pytest
from amqp_codec import Typed
from http_api import Api

EVERYTHING = {"configure": ".*", "write": ".*", "read": ".*"}


def plan(api, file, **options):
    return api.post("/cluster/definitions/plan", {"definitions": file, **options}).json


def apply(api, file, expect=200, **options):
    return api.post("/cluster/definitions/apply", {"definitions": file, **options}, expect).json


def queue(name, vhost="/", **arguments):
    return {"vhost": vhost, "name": name, "arguments": {"x-" + key.replace("_", "-"): value for key, value in arguments.items()}}


def policy(name, pattern, definition, priority=0):
    return {"vhost": "/", "name": name, "pattern": pattern, "priority": priority, "definition": definition}


def binding(source, destination, key="", **arguments):
    return {"vhost": "/", "source": source, "destination": destination, "destination_type": "queue", "routing_key": key,
            "arguments": arguments}


def names(entries):
    return sorted((entry["kind"], entry["name"]) for entry in entries)


def depth(connection, name):
    return kit.declare(connection, name, passive=True).fields["message_count"]


def test_files_of_each_version(node):
    """After an export of any RabbitMQ version or of Warren is applied, the next plan is empty"""
    api = Api(node)
    api.put("/users/operator", {"password": "secret", "tags": "administrator"})
    api = Api(node, "operator", "secret")
    for path in sorted(pathlib.Path(__file__).with_name("definitions").glob("*.json")):
        file = json.loads(path.read_text())
        apply(api, {"vhosts": []}, prune={"kinds": ["vhosts"]}, discard=True)
        shown = plan(api, file, prune={})
        assert apply(api, file, prune={}, digest=shown["digest"])["changes"] == shown["changes"] != [], path.name
        for again in (file, api.get("/definitions")):
            second = plan(api, again, prune={})
            assert (second["changes"], second["refused"], second["unmanaged"]) == ([], [], []), path.name


def test_fields_secrets_and_refusals(node):
    """A plan shows changes by field without secrets, and one refusal keeps everything from being applied"""
    def file(password, ttl):
        return {"users": [{"name": "app", "password": password, "tags": "monitoring, own"}],
                "parameters": [{"vhost": "/", "component": "federation-upstream", "name": "up",
                                "value": {"uri": f"amqp://app:{password}@127.0.0.1:1"}}],
                "queues": [queue("retry", message_ttl=ttl)], "exchanges": [{"vhost": "/", "name": "x", "type": "topic"}]}

    api = Api(node)
    assert "sesame" not in json.dumps(apply(api, file("sesame1", 3000)))
    assert plan(api, file("sesame1", 3000))["changes"] == []
    assert {change["name"]: change["fields"] for change in plan(api, file("sesame2", 9000))["changes"]} == {
        "app": [{"field": "password", "secret": True}], "up": [{"field": "uri", "secret": True}],
        "retry": [{"field": "arguments.x-message-ttl", "from": 3000, "to": 9000}]}
    wrong = {"queues": [queue("new"), queue("retry", queue_type="stream")], "exchanges": [{"vhost": "/", "name": "x", "type": "direct"}]}
    assert names(apply(api, wrong, 400)["refused"]) == [("exchanges", "x"), ("queues", "retry")]
    api("GET", "/queues/%2F/new", expect=404)
    assert names(api.post("/definitions", file("sesame1", 9000)).json["kept"]) == [("queues", "retry")], "an import"
    assert api.get("/queues/%2F/retry")["arguments"]["x-message-ttl"] == 3000
    apply(api, file("sesame2", 9000), 409, digest="outdated")
    apply(api, file("sesame2", 9000))
    assert api.get("/queues/%2F/retry")["arguments"]["x-message-ttl"] == 9000
    for request in ({"prune": {"kinds": ["queue"]}}, {"prune": {"vhost": ["/"]}}, {"prune": True}, {"discrad": True}):
        apply(api, {"queues": []}, 400, **request)
    for path, ignored in (("/definitions/%2F", {"queues": [], "limits": {"max-queues": 5}}),
                          ("/definitions/%2F", {"queues": [], "metadata": {"default_queue_type": "quorum"}}),
                          ("/definitions", {"vhosts": [{"name": "/", "limits": {"max-queues": 5}}]})):
        assert names(api.post(path, ignored).json["kept"]) == [("vhosts", "/")], ignored
    api.post("/definitions/%2F", api.get("/definitions/%2F"), 204)
    assert "no section" in api.post("/definitions", {"tags": [], "metadata": {}, "limits": {}}, 400).json["reason"]


def test_an_export_doubles_no_binding(node):
    """A binding is the one of its export, also if JSON lacks the types of its arguments"""
    api = Api(node)
    with kit.connected(node) as connection:
        kit.declare(connection, "q")
        for value in (Typed("x", b"\xff"), [Typed("T", 7)], None):
            connection.call(1, "queue.bind", queue="q", exchange="amq.headers", arguments={"key": value})
    exported = api.get("/definitions")
    assert plan(api, exported, prune={})["changes"] == []
    api.post("/definitions", exported, 204)
    assert len(api.get("/definitions")["bindings"]) == 3


def test_drift_and_prune(node):
    """What was added by hand is listed, and pruned within the scope; temporary objects and the caller's login stay"""
    api = Api(node)
    file = {"users": [{"name": "app", "password": "secret"}], "vhosts": [{"name": "/"}, {"name": "other"}],
            "permissions": [{"user": "app", "vhost": "/", **EVERYTHING}], "queues": [queue("orders")], "bindings": []}
    apply(api, file)
    api.post("/definitions", {"users": [{"name": "intruder", "password": "secret", "tags": "administrator"}],
                              "queues": [queue("stray"), queue("stray", "other"), queue("amq.dlq.orders"),
                                         queue("mqtt-subscription-aqos1")],
                              "bindings": [binding("amq.topic", "orders", "#")]}, 204)
    with kit.connected(node, user="app", password="secret") as connection:
        for name, flags in {"": {}, "own": {"exclusive": True}, "brief": {"auto_delete": True}, "transient": {"durable": False}}.items():
            connection.call(1, "queue.bind", queue=kit.declare(connection, name, **flags).fields["queue"], exchange="amq.fanout")
        drift = [("bindings", "amq.topic"), ("queues", "stray"), ("queues", "stray"), ("users", "intruder")]
        assert names(plan(api, file)["unmanaged"]) == drift
        assert names(apply(api, file, prune={"vhosts": ["other"]})["changes"]) == [("queues", "stray")]
        assert names(apply(api, file, prune={"kinds": ["bindings"]})["changes"]) == [("bindings", "amq.topic")]
        done = apply(api, file, prune={})
        assert names(done["changes"]) == [("queues", "stray"), ("users", "intruder")]
        assert names(done["spared"]) == [("permissions", "guest"), ("users", "guest")]
        assert len(api.get("/queues")) == 7
        for change, losses in (({"permissions": [{"user": "app", "vhost": "/", **EVERYTHING, "write": "^orders$"}]}, [["write"]]),
                               ({"permissions": [{"user": "app", "vhost": "/", **EVERYTHING, "write": "^.*$"}]}, []),
                               ({"permissions": []}, [["vhost"]]), ({"users": [], "permissions": []}, [["login"]])):
            assert [client["loses"] for client in plan(api, {**file, **change}, prune={})["clients"]] == losses


def test_prune_spares_other_teams(node):
    """A vhost that the file does not name stays with its users, unless their kinds are named; a user keeps an omitted password"""
    api = Api(node)
    apply(api, {"vhosts": [{"name": "billing"}], "users": [{"name": name, "password": "secret"} for name in ("bill", "app", "stray")],
                "permissions": [{"user": "bill", "vhost": "billing", **EVERYTHING}], "queues": [queue("invoices", "billing")]})
    file = {"vhosts": [{"name": "/"}], "users": [{"name": "app", "tags": "management"}], "queues": []}
    done = apply(api, file, prune={})
    assert [(change["action"], change["name"]) for change in done["changes"]] == [("change", "app"), ("delete", "stray")]
    assert names(done["unmanaged"]) == [("users", "bill"), ("vhosts", "billing")]
    assert Api(node, "app", "secret").get("/whoami")["name"] == "app"
    assert plan(api, file, prune={})["changes"] == []
    apply(api, file, prune={"kinds": ["vhosts", "users"]})
    assert plan(api, file)["unmanaged"] == [] and api.get("/queues") == []


def test_prune_keeps_a_listed_auto_delete_exchange(node):
    """An auto-delete exchange of the file is there after its last queue was pruned, and so are the bindings that lead to it"""
    api = Api(node)
    file = {"queues": [], "exchanges": [{"vhost": "/", "name": "brief", "type": "fanout", "auto_delete": True}],
            "bindings": [{**binding("amq.topic", "brief"), "destination_type": "exchange"}]}
    apply(api, {**file, "queues": [queue("last")], "bindings": [*file["bindings"], binding("brief", "last")]})
    assert names(apply(api, file, prune={})["changes"]) == [("bindings", "brief"), ("queues", "last")]
    assert plan(api, file, prune={})["changes"] == []


def test_prune_of_a_queue_that_delayed_messages_wait_for(node):
    """The plan announces the messages that may wait in an exchange, and apply can then delete their queue"""
    api = Api(node)
    apply(api, {"queues": [queue("due")], "bindings": [binding("later", "due")],
                "exchanges": [{"vhost": "/", "name": "later", "type": "x-delayed-message", "arguments": {"x-delayed-type": "fanout"}}]})
    api.post("/exchanges/%2F/later/publish",
             {"routing_key": "", "payload": "m", "payload_encoding": "string", "properties": {"headers": {"x-delay": 10 ** 7}}})
    file = {"vhosts": [{"name": "/"}], "queues": []}
    assert [(each["queue"], each["count"]) for each in apply(api, file, 409, prune={})["messages"]] == [("due", None)]
    apply(api, file, prune={}, discard=True)
    assert api.get("/queues") == []


def test_messages_go_only_as_announced(node):
    """A plan counts the messages of limits and deletions, and apply discards them only with permission"""
    api = Api(node)
    queues = ["cut", "dying", "ageing", "rejecting", "doomed"]
    with kit.connected(node) as connection:
        for name in queues:
            kit.declare(connection, name)
            kit.publish(connection, name, kit.numbered(30))
        file = {"policies": [policy("cut", "^cut$", {"max-length": 10})],
                "queues": [queue("cut"), queue("dead"), queue("ageing", message_ttl=1),
                           queue("rejecting", max_length=1, overflow="reject-publish"),
                           queue("dying", max_length=5, dead_letter_exchange="", dead_letter_routing_key="dead")]}
        shown = apply(api, file, 409, prune={})
        assert {each["queue"]: (each["cause"], each["count"], each["fate"]) for each in shown["messages"]} == {
            "cut": ("max-length", 20, "discarded"), "dying": ("max-length", 25, "dead-lettered"),
            "ageing": ("message-ttl", 0, "discarded"), "doomed": ("deletion", 30, "discarded")}
        assert shown["discards"] == 50
        assert shown["policies"] == [{"vhost": "/", "queue": "cut", "field": "policy", "from": None, "to": "cut"}]
        assert [depth(connection, name) for name in queues] == [30] * 5, "after the refusal"
        apply(api, file, prune={}, discard=True, digest=shown["digest"])
        wanted = {"cut": 10, "dying": 5, "dead": 25, "ageing": 30, "rejecting": 30}
        kit.wait_for("the limits apply", lambda: {name: depth(connection, name) for name in wanted} == wanted)
        told = api.post("/definitions", {"policies": [policy("cut", "^cut$", {"max-length": 4})]}).json
        assert told["discards"] == 6, "an import"


def test_losses_that_come_later(node):
    """A limit counts the messages that consumers can still return, and a plan says that a queue would stop keeping rejected ones"""
    def losses(shown):
        return [(each["cause"], each["count"], each["at_most"], each["fate"]) for each in shown["messages"]]

    api = Api(node)
    apply(api, {"queues": [queue("busy")]})
    with kit.connected(node) as connection:
        kit.publish(connection, "busy", [b"m"] * 10)
        connection.call(1, "basic.consume", queue="busy")
        kit.wait_for("the consumer holds all", lambda: depth(connection, "busy") == 0)
        assert losses(apply(api, {"queues": [queue("busy", max_length=2)]}, 409)) == [("max-length", 8, True, "discarded")]
        assert losses(apply(api, {"queues": [queue("busy", max_length_bytes=2)]}, 409)) == [("max-length-bytes", 10, True, "discarded")]
    apply(api, {"policies": [policy("base", "^busy$", {"dead-letter-exchange": "amq.fanout"})]})
    slow = policy("slow", "^busy$", {"delivery-rate": 5}, 1)
    assert losses(plan(api, {"policies": [slow]})) == [("rejection", 0, False, "discarded")]
    assert losses(plan(api, {"policies": [{**slow, "combine": True}]})) == []


# --- Random pairs of files ---

QUEUES = [f"q{number}" for number in range(8)]
BUSY = QUEUES[:3]    # They get messages all the time, and no limit that drops any.


def random_file(rng):
    def limit():
        return rng.choice([{}, {"max-length": rng.randrange(12)}, {"max-length": rng.randrange(12), "overflow": "reject-publish"}])

    queues = [name for name in QUEUES if rng.random() < 0.75]
    exchanges = [name for name in ("x0", "x1") if rng.random() < 0.7]
    users = [name for name in ("u0", "u1") if rng.random() < 0.7]
    return {
        "users": [{"name": name, "password": rng.choice(["one", "two"]), "tags": rng.choice(["", "monitoring", ["monitoring"]])}
                  for name in users],
        "permissions": [{"user": name, "vhost": "/", **EVERYTHING, "read": rng.choice([".*", "^q"])} for name in users],
        "policies": [policy(f"p{at}", f"^q[{rng.randrange(3, 8)}-7]", limit() or {"message-ttl": 10 ** 9}, rng.randrange(3))
                     for at in range(3) if rng.random() < 0.6],
        "parameters": [{"vhost": "/", "component": "operator_policy", "name": "cap",
                        "value": {"pattern": "^q[67]", "definition": {"max-length": rng.randrange(12)}}}][:rng.randrange(2)],
        "queues": [queue(name, **({"message_ttl": 10 ** 9 + rng.randrange(2)} if name in BUSY else limit())) for name in queues],
        "exchanges": [{"vhost": "/", "name": name, "type": "headers"} for name in exchanges],
        "bindings": [binding(source, name, region=rng.randrange(2)) for source in exchanges for name in queues if rng.random() < 0.3]}


def inventory(api):
    """Returns the entries of an export by the names that a plan gives them."""
    found = {}
    for section, entries in api.get("/definitions").items():
        for entry in entries if isinstance(entries, list) else []:
            kind = "operator_policies" if entry.get("component") == "operator_policy" else section
            found[identity({"kind": kind, "name": entry.get("source") or entry.get("user"), **entry})] = entry
    return found


def identity(entry):
    return entry["kind"], entry["name"], entry.get("destination"), json.dumps(entry["arguments"]) if "destination" in entry else None


class Traffic(threading.Thread):
    """Publishes to the busy queues in turn, and counts the messages that each has confirmed."""

    def __init__(self, node):
        super().__init__()
        self.connection, self.lock, self.is_over = kit.connect(node), threading.Lock(), threading.Event()
        self.confirmed = dict.fromkeys(BUSY, 0)

    def run(self):
        publisher = kit.Publisher(self.connection)
        while not self.is_over.wait(0.001):
            for name in BUSY:
                with self.lock:
                    before = len(publisher.confirmed) - len(publisher.returned)
                    publisher.send(name, b"m")
                    publisher.settle()
                    self.confirmed[name] += len(publisher.confirmed) - len(publisher.returned) - before

    @contextlib.contextmanager
    def running(self):
        self.start()
        try:
            yield self
        finally:
            self.is_over.set()
            self.join()
            self.connection.close()


@pytest.mark.parametrize("seed", [1])
def test_random_files_under_load(cluster, seed):
    """For random pairs of files under load, the plan predicts the result, a second one is empty, and no message goes unannounced"""
    rng = random.Random(seed)
    apis = [Api(node) for node in cluster.nodes]
    with kit.connected(cluster.nodes[0]) as connection, Traffic(cluster.nodes[1]).running() as traffic:
        for turn in range(15):
            api, file = rng.choice(apis), random_file(rng)
            before = inventory(api)
            held = {name: depth(connection, name) for name in QUEUES[3:] if ("queues", name, None, None) in before}
            announced = set()
            while True:    # A busy queue can get its first message between the plan and its deletion.
                shown = plan(api, file, prune={})
                reply = api("POST", "/cluster/definitions/apply",
                            {"definitions": file, "prune": {}, "digest": shown["digest"], "discard": shown["discards"] > 0})
                if reply.status == 409:
                    continue
                announced |= {each["queue"] for each in shown["messages"] if each["cause"] == "deletion"}
                assert reply.status == 200 or "not empty" in reply.json["reason"], (turn, reply.body)
                after = inventory(api)
                actions = {key: "create" if key not in before else "delete" if key not in after else "change"
                           for key in before.keys() | after.keys() if before.get(key) != after.get(key)}
                predicted = {identity(change): change["action"] for change in shown["changes"]}
                for each in shown["messages"]:
                    if each["queue"] in held and (reply.status == 200 or each["cause"] != "deletion"):
                        held[each["queue"]] -= each["count"]
                if reply.status == 200:
                    assert actions == predicted, turn
                    break
                assert actions.items() <= predicted.items(), turn
                before = after
            second = plan(rng.choice(apis), file, prune={})
            assert (second["changes"], second["unmanaged"], second["messages"]) == ([], [], []), turn
            staying = {each["name"] for each in file["queues"]}
            assert not [name for name, count in held.items() if count and name not in staying | announced], turn
            wanted = {name: count for name, count in held.items() if name in staying}
            kit.wait_for(f"the queues have {wanted} in turn {turn}", lambda wanted=wanted: all(
                depth(connection, name) == count for name, count in wanted.items()))
            with traffic.lock:
                for name in BUSY:
                    if name in announced:
                        traffic.confirmed[name] = 0
                    assert (depth(connection, name) if name in staying else 0) == traffic.confirmed[name], (turn, name)
            for name in sorted(staying - set(BUSY)):
                for _ in range(rng.randrange(8)):
                    api.post("/exchanges/%2F/amq.default/publish",
                             {"routing_key": name, "payload": "m", "payload_encoding": "string", "properties": {}}, None)
        assert traffic.is_alive(), "the publisher"


@pytest.mark.long
@pytest.mark.alone
def test_a_plan_grows_linearly(node):
    """A plan for 50,000 queues takes at most 15 times as long as one for 5,000"""
    api, took = Api(node), {}
    for count in (5000, 50000):
        file = {"queues": [queue(f"q{number}") for number in range(count)]}
        for first in range(0, count, 5000):
            api.post("/definitions", {"queues": file["queues"][first:first + 5000]}, 204)
        file["policies"] = [policy("limit", ".", {"max-length": 10})]
        times = []
        for _ in range(3):
            began = time.monotonic()
            reply = api.post("/cluster/definitions/plan", {"definitions": file, "prune": {}})
            times.append(time.monotonic() - began)
        assert len(reply.json["policies"]) == count
        took[count] = min(times)
    print(f"seconds for a plan: {took}")
    assert took[50000] <= 15 * took[5000], took
