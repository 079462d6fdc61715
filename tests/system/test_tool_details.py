"""Details of the HTTP API and of the command line that deployment and monitoring tools compare."""

import json

import kit
from ctl_kit import Tools
from http_api import Api, name
from warren_tools import run as run_tool

SMALL = {"cluster.groups": 1}
BETWEEN = "/bindings/%2F/e/amq.topic/q/q"


def test_binding_keys() -> None:
    """A binding is found and deleted by its routing key escaped once, and by its properties_key; no other binding is"""
    with kit.cluster(1, settings=SMALL) as cluster:
        api = Api(cluster.nodes[0])
        api.put("/queues/%2F/q")
        keys = ["orders.#", "*", "a:b", "a b", "a/b", "50%", "a~b", "grün"]
        for key in [*keys, "", "a+b", "~"]:
            api.post(BETWEEN, {"routing_key": key}, expect=201)
        api.post(BETWEEN, {"routing_key": "*", "arguments": {"a": 1}}, expect=201)
        for binding in api.get(BETWEEN):
            assert api.get(f"{BETWEEN}/{name(binding['properties_key'])}") == binding, "a binding by its properties_key"
        for key in keys:
            found = api.get(f"{BETWEEN}/{name(key)}")
            assert (found["routing_key"], found["arguments"]) == (key, {}), "a binding by its key"
            api.delete(f"{BETWEEN}/{name(key)}")
            api.delete(f"{BETWEEN}/{name(key)}", expect=404)
        assert sorted(binding["routing_key"] for binding in api.get(BETWEEN)) == ["", "*", "a+b", "~"], "the other bindings"


def test_void_arguments_and_idle_samples() -> None:
    """Void is "undefined" in the API and null in definitions; a queue that was never used has samples"""
    with kit.cluster(1, settings=SMALL) as cluster:
        api, arguments = Api(cluster.nodes[0]), {"v": None, "list": [None], "table": {"v": None}}
        api.put("/queues/%2F/q", {"arguments": arguments})
        api.put("/exchanges/%2F/x", {"type": "headers", "arguments": arguments})
        api.post("/bindings/%2F/e/x/q/q", {"arguments": arguments}, expect=201)
        shown = [api.get("/queues/%2F/q"), api.get("/exchanges/%2F/x"), *api.get("/bindings/%2F/e/x/q/q")]
        assert [one["arguments"] for one in shown] == [{"v": "undefined", "list": ["undefined"], "table": {"v": "undefined"}}] * 3, \
            "arguments in the API"
        exported = api.get("/definitions")
        assert [exported[kind][0]["arguments"] for kind in ("queues", "exchanges", "bindings")] == [arguments] * 3, "definitions"
        assert '{"v",undefined}' in Tools(cluster).ctl("list_queues", "arguments"), "void in list_queues"
        ranges = "?lengths_age=10&lengths_incr=5&msg_rates_age=10&msg_rates_incr=5"
        for queue in (api.get(f"/queues/%2F/q{ranges}"), *api.get(f"/queues{ranges}")):
            for details in (queue["messages_details"], queue["messages_ready_details"], queue["message_stats"]["publish_details"]):
                assert ([one["sample"] for one in details["samples"]], details["avg"]) == ([0, 0, 0], 0), "samples and average"


def test_parameter_passwords() -> None:
    """list_parameters shows a password to administrators only; reports, the log and the audit trail never show it"""
    with kit.cluster(1, settings=SMALL) as cluster:
        tools, node, value = Tools(cluster), cluster.nodes[0], {"uri": ["amqp://link:top-secret@127.0.0.1:1"]}
        Api(node).put("/users/maker", {"password": "x", "tags": "policymaker"})
        Api(node).put("/permissions/%2F/maker", {"configure": ".*", "write": ".*", "read": ".*"})
        tools.ctl("set_parameter", "federation-upstream", "east", json.dumps(value))
        assert [json.loads(row["value"]) for row in tools.rows("list_parameters")] == [value], "for an administrator"
        for words in (("list_parameters", "--username", "maker", "--password", "x"), ("list_parameters", "--hide-passwords"), ("report",)):
            said = tools.ctl(*words)
            assert "link:***@" in said and "top-secret" not in said, f"{words}: {said}"
        assert "top-secret" not in kit.read_log(node) + json.dumps(Api(node).get("/cluster/audit")), "the log or the audit trail"
        tools.ctl("set_global_parameter", "nothing", '{"a":null}')
        assert 'nothing\t{"a":null}' in tools.ctl("list_global_parameters"), "null in a listed value"


def test_import_and_the_importing_user() -> None:
    """--keep-login protects the importing user; without it an import warns, and is completed"""
    with kit.cluster(1, settings=SMALL) as cluster:
        tools, node = Tools(cluster), cluster.nodes[0]
        Api(node).put("/users/admin", {"password": "new", "tags": "administrator"})
        login = ("--username", "admin", "--password", "new")
        users = [{"name": "admin", "password": "old", "tags": "administrator"}, {"name": "app", "password": "x", "tags": ""}]
        tools.ctl(*login, "import_definitions", "--keep-login", text=json.dumps({"users": users}))
        assert "app" in tools.ctl(*login, "list_users"), "the other user was not imported"
        large = {"users": users, "global_parameters": [{"name": f"p{at}", "value": at} for at in range(501)]}
        code, _, complaints = run_tool(("rabbitmqctl", *login, "import_definitions"), {"WARREN_DIR": str(cluster.dir)}, json.dumps(large))
        assert code == 0 and "replaces the password of user 'admin'" in complaints, f"{code}: {complaints}"
        assert Api(node, "admin", "old").get("/global-parameters/p500")["value"] == 500, "the last entry"
