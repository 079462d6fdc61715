"""Definitions out and in again: what clients and operators may create survives; what cannot come in is named, and stops nothing else."""

import json
import os
import pathlib
import subprocess

import kit
import places
from http_api import Api, name


def create_by_clients(node):
    """What AMQP lets a client make; gives the name that the node gave to a queue."""
    with kit.connected(node) as client:
        given = client.call(1, "queue.declare", durable=True, exclusive=False).fields["queue"]
        for queue in ("with space", "slash/and\"quote", "ümlaut", "x" * 255, "tab\there", "zero\0within", "zero"):
            kit.declare(client, queue, arguments={"x-max-length": 5, "x-overflow": "reject-publish", "own": {"deep": [1, True, "a"]}})
        kit.declare(client, "short-lived", durable=False, auto_delete=True)
        client.call(1, "exchange.declare", exchange="inner/x", type="headers", durable=True, internal=True, auto_delete=True)
        client.call(1, "exchange.declare", exchange="later", type="x-delayed-message", durable=True,
                    arguments={"x-delayed-type": "topic"})
        client.call(1, "exchange.bind", destination="inner/x", source="amq.topic", routing_key="a.#")
        client.call(1, "exchange.bind", destination="amq.fanout", source="inner/x", arguments={"x-match": "any", "n": 7})
        client.call(1, "queue.bind", queue=given, exchange="amq.topic", routing_key="")
        client.call(1, "queue.bind", queue="ümlaut", exchange="later", routing_key="käse.*")
        client.call(1, "queue.bind", queue="zero\0within", exchange="amq.topic", routing_key="\0", arguments={"text": "a\0b"})
        client.call(1, "queue.bind", queue="with space", exchange="inner/x", arguments={"x-match": "all", "k": "v", "t": True})
    return given


def create_by_operators(api):
    def put(path, body):
        answer = api("PUT", path, body)
        assert answer.status in (201, 204), f"PUT {path}: {answer.status} {answer.body}"

    put("/vhosts/other%2Fone", {"description": "second", "tags": "a,b", "default_queue_type": "quorum"})
    put("/users/anna", {"password": "secret", "tags": "monitoring,own"})
    put("/users/by-certificate", {"password_hash": "", "tags": ""})
    put("/permissions/other%2Fone/anna", {"configure": "^a", "write": ".*", "read": ""})
    put("/topic-permissions/%2F/anna", {"exchange": "amq.topic", "write": "^a", "read": ".*"})
    put("/user-limits/anna/max-connections", {"value": 5})
    put("/vhost-limits/other%2Fone/max-queues", {"value": 50})
    put("/policies/%2F/short", {"pattern": "^s", "definition": {"max-length": 3}, "priority": 2, "apply-to": "queues"})
    put("/operator-policies/%2F/bound", {"pattern": ".*", "definition": {"max-length": 1000}, "apply-to": "queues"})
    put("/global-parameters/motto", {"value": {"any": ["thing", 1.5, None]}})
    put("/parameters/federation-upstream/%2F/east", {"value": {"uri": "amqp://127.0.0.1:1", "expires": 3600000}})


def wipe(api):
    for vhost in api.get("/vhosts"):
        api.delete("/vhosts/" + name(vhost["name"]))
    api.delete("/users/anna")
    api.delete("/users/by-certificate")
    api.delete("/global-parameters/motto")


def test_what_clients_create_survives():
    """Export, wipe, import: the second export is the first, and the queue that the node had named still gets its messages"""
    with kit.cluster(nodes=1) as cluster:
        node = cluster.nodes[0]
        api = Api(node)
        given = create_by_clients(node)
        create_by_operators(api)
        before = api.get("/definitions")
        wipe(api)
        assert api.get("/definitions")["queues"] == [], "after the wipe"
        api.post("/definitions", before, expect=204)
        after = api.get("/definitions")
        for section, entries in before.items():
            assert after[section] == entries, section
        with kit.connected(node) as client:
            kit.publish(client, "", [b"for you"], exchange="amq.topic")
            assert kit.bodies_of(kit.consume(client, given, 1)) == [b"for you"], "messages of the queue with a given name"
        api.post("/definitions", before, expect=204)  # twice is once


def queue(called, **more):
    return {"name": called, "vhost": "/", "durable": True, "auto_delete": False, "arguments": {}, **more}


def test_what_is_not_there_stops_nothing():
    """An exchange of a plugin is named with the way out, and all that stands beside it comes in"""
    file = {"queues": [queue("log", arguments={"x-queue-type": "stream", "x-max-length-bytes": 5}), queue("bills")],
            "exchanges": [{"name": "last", "vhost": "/", "type": "x-lvc", "durable": True, "auto_delete": False, "arguments": {}}],
            "parameters": [{"vhost": "/", "component": "shovel", "name": "away", "value": {
                "src-protocol": "amqp091", "src-uri": "amqp://127.0.0.1:1", "src-queue": "bills",
                "dest-protocol": "amqp10", "dest-uri": "amqp://127.0.0.1:1", "dest-address": "there"}}],
            "bindings": [{"source": each, "vhost": "/", "destination": "bills", "destination_type": "queue",
                          "routing_key": "k", "arguments": {}} for each in ("last", "amq.direct")]}
    with kit.cluster(nodes=1) as cluster:
        api = Api(cluster.nodes[0])
        left_out = api.post("/cluster/definitions/check", file, expect=200).json["left_out"]
        assert [(one["kind"], one["name"]) for one in left_out] == [("exchanges", "last")], "left out"
        path = pathlib.Path(os.environ["TMPDIR"], "definitions.json")
        path.write_text(json.dumps(file))
        told = subprocess.run([places.ROOT / "ha/warrenctl", "--dir", cluster.dir, "-q", "import_definitions", "--dry-run", path],
                              capture_output=True, text=True, check=False)
        assert sorted(line.split()[1] for line in told.stdout.splitlines() if line.startswith("  +")) == [
            "binding", "queue", "queue", "shovel"], told
        assert told.returncode == 69 and "Not supported by Warren:\n  exchange 'last'" in told.stdout, told
        reason = api.post("/definitions", file, expect=400).json["reason"]
        for words in ("exchange last: this exchange type is not supported", "The rest of the file was brought in"):
            assert words in reason, f"{words} is not in {reason}"
        assert len(reason.splitlines()) == 2, f"lines of {reason}"
        assert [each["name"] for each in api.get("/queues")] == ["bills", "log"], "queues"
        assert len(api.get("/queues/%2F/bills/bindings")) == 2, "bindings"
        assert [each["name"] for each in api.get("/parameters/shovel")] == ["away"], "shovels"


def test_mistakes_are_named():
    """Wrong types, hashes that cannot be one and errors of syntax are named with entry or line; files of any editor come in"""
    user = {"name": "u", "tags": ""}
    with kit.cluster(nodes=1) as cluster:
        api = Api(cluster.nodes[0])
        for file, words in (({"users": [{**user, "password": 123456}]}, "user u: password must be a string"),
                            ({"users": [{**user, "password_hash": "c2hvcnQ="}]}, "user u: password_hash is 5 bytes long"),
                            ({"queues": [queue("q", durable="yes")]}, "queue q: durable must be true or false"),
                            ({"queues": {"name": "q"}}, "queues : must be a JSON array"),
                            ({"exchanges": [{"name": 5, "vhost": "/", "type": "topic"}]}, "name must be a string"),
                            ('{\n"queues": [\n{"name": "q"},\n\n]}', "line 3: trailing comma"),
                            ('{\n"queues": [\n{"name" "q"}]}', "line 3: ")):
            reason = api.post("/definitions", file, expect=400).json["reason"]
            assert words in reason, f"{words} is not in {reason}"
        assert api("PUT", "/users/u", {"password": 5, "tags": ""}, expect=400).json["reason"] == "password must be a string", \
            "over the API of users"
        for encoding in ("utf-8-sig", "utf-16"):
            text = json.dumps({"queues": [queue(encoding + " ä")]}, ensure_ascii=False, indent=1).replace("\n", "\r\n")
            api.post("/definitions", text.encode(encoding), expect=204)
            head = b'--b\r\nContent-Disposition: form-data; name="file"; filename="d.json"\r\n\r\n'
            form = head + text.encode(encoding) + b"\r\n--b--\r\n"
            api("POST", "/definitions", form, expect=204, **{"Content-Type": "multipart/form-data; boundary=b"})
        assert {each["name"] for each in api.get("/queues")} == {"utf-8-sig ä", "utf-16 ä"}, "queues"


def test_what_is_left_out_has_its_usual_value():
    """A file that somebody has typed: queues and exchanges without `durable` are durable, and stay when nobody uses them"""
    file = {"queues": [{"name": "q", "vhost": "/"}], "exchanges": [{"name": "x", "vhost": "/", "type": "topic"}],
            "bindings": [{"source": "x", "vhost": "/", "destination": "q", "destination_type": "queue"}]}
    with kit.cluster(nodes=1) as cluster:
        api = Api(cluster.nodes[0])
        api.post("/definitions", file, expect=204)
        for path in ("/queues/%2F/q", "/exchanges/%2F/x"):
            thing = api.get(path)
            assert (thing["durable"], thing["auto_delete"]) == (True, False), path


def test_ready_after_the_definitions():
    """/health/ready is no before the file of the configuration is in: who waits for it finds its queues"""
    with kit.cluster(nodes=1) as cluster:
        node = cluster.nodes[0]
        path = cluster.dir / "many.json"
        path.write_text(json.dumps({"queues": [queue(f"q{number}") for number in range(300)]}))
        kit.terminate(node)
        config = node.dir / "warren.conf"
        node.write_config()
        config.write_text(config.read_text() + f"load_definitions = {path}\n")
        node.process.start([cluster.binary, "--config", str(config)])
        kit.wait_for("the node is ready", lambda: node.health()[0], interval=0.005)
        assert len(Api(node).get("/definitions")["queues"]) == 300, "queues when it is ready"
