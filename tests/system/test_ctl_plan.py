"""Definitions as code: warrenctl plan, apply and export_definitions --for-git."""

import contextlib
import json
import re

import kit
from auth_kit import connect_as
from ctl_kit import DATA, USAGE, WARRENCTL, url_of, warrenctl
from http_api import Api
from program_kit import exits_with

CHANGES = 2
EVERYTHING = {"configure": ".*", "write": ".*", "read": ".*"}


def queue(name, vhost="/", **arguments):
    return {"vhost": vhost, "name": name, "durable": True, "arguments": {key.replace("_", "-"): value for key, value in arguments.items()}}


def binding(destination, key, vhost="/"):
    return {"vhost": vhost, "source": "amq.topic", "destination": destination, "destination_type": "queue", "routing_key": key}


def write(path, **document):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(json.dumps(document))
    return path


def as_json(node, *words, code=0):
    return json.loads(exits_with(code, WARRENCTL, "--url", url_of(node), "--formatter", "json", *words).stdout)


def test_plan_and_apply(node, tmp_path):
    """A plan shows the changes and the messages that they cost, apply makes exactly those, and the next plan is empty"""
    api, file = Api(node), tmp_path / "definitions.json"
    write(file, queues=[queue("retry", x_message_ttl=3_000_000), queue("orders")], bindings=[binding("orders", "a")])
    said = warrenctl(node, "plan", file, expect=CHANGES)
    assert "+ queue 'orders' in vhost '/'" in said and "Plan: 3 to create, 0 to change, 0 to delete." in said, said
    assert "nothing was changed" in warrenctl(node, "apply", file, "--dry-run") and api.get("/queues") == []
    assert "Applied: 3 created" in warrenctl(node, "apply", file, "--digest", re.search(r"--digest (\w+)", said)[1])
    assert "No changes" in warrenctl(node, "plan", file) and "No changes" in warrenctl(node, "apply", file)

    with contextlib.closing(kit.connect(node)) as connection:
        kit.publish(connection, "orders", kit.numbered(30))
    assert "25 messages discarded" in warrenctl(node, "set_queue_arguments", "orders", '{"x-max-length": 5}', "--dry-run")
    old = as_json(node, "plan", file)["digest"]
    write(file, queues=[queue("retry", x_message_ttl=9_000_000), queue("orders")],
          policies=[{"vhost": "/", "name": "short", "pattern": "^orders$", "definition": {"max-length": 10}}])
    said = warrenctl(node, "plan", file, expect=CHANGES)
    for text in ("arguments.x-message-ttl: 3000000 -> 9000000", "20 messages discarded (max-length)", 'policy (none) -> "short"'):
        assert text in said, said
    assert "add --discard-messages" in warrenctl(node, "apply", file, expect=DATA)
    assert "nothing was changed" in warrenctl(node, "apply", file, "--dry-run", expect=DATA).lower()
    assert "Run warrenctl plan again" in warrenctl(node, "apply", file, "--discard-messages", "--digest", old, expect=DATA)
    assert api.get("/policies") == [] and api.get("/queues/%2F/orders")["messages"] == 30
    assert as_json(node, "apply", file, "--discard-messages")["discards"] == 20
    kit.wait_for("the limit", lambda: api.get("/queues/%2F/orders")["messages"] == 10)
    assert as_json(node, "plan", file)["changes"] == []

    warrenctl(node, "set_policy", "fallback", "^orders$", '{"max-length": 4}', "--priority=-1")
    said = warrenctl(node, "clear_policy", "short", "--dry-run")
    assert "6 messages discarded (max-length)" in said and 'policy "short" -> "fallback"' in said, said
    warrenctl(node, "set_operator_policy", "cap", "^orders$", '{"max-length": 50}')
    assert 'operator policy "cap" -> (none)' in warrenctl(node, "clear_operator_policy", "cap", "--dry-run")
    assert len(api.get("/policies")) == 2 and len(api.get("/operator-policies")) == 1

    write(file, queues=[queue("retry", x_message_ttl=1)])
    assert "all messages discarded, 10 at present (deletion)" in warrenctl(node, "plan", file, "--prune", expect=CHANGES)
    assert "use warrenctl apply" in warrenctl(node, "import_definitions", file), "an import hides what it has not changed"
    write(file, queues=[queue("retry", x_max_priority=3), queue("new")])
    for command in ("plan", "apply"):
        assert "x-max-priority" in warrenctl(node, command, file, expect=DATA)
    assert len(api.get("/queues")) == 2


def test_drift_and_prune(node, tmp_path):
    """A plan names what was added by hand, and --prune deletes it only in the given vhosts and kinds, sparing the own login"""
    api = Api(node)
    file = write(tmp_path / "definitions.json", vhosts=[{"name": "/"}, {"name": "shop"}], users=[],
                 queues=[queue("a"), queue("a", "shop")], bindings=[])
    warrenctl(node, "apply", file)
    api.put("/users/intruder", {"password": "secret", "tags": "administrator"})
    api.post("/definitions", {"queues": [queue("b", "shop")], "bindings": [binding("a", "#"), binding("a", "#", "shop")]}, 204)
    said = warrenctl(node, "plan", file)
    assert "? user 'intruder' with tags [\"administrator\"]" in said and "with key '#' in vhost 'shop'" in said, said
    assert "Drift" in warrenctl(node, "plan", file, "--drift", expect=CHANGES)
    assert "only limit --prune" in warrenctl(node, "apply", file, "--prune-vhost", "shop", expect=USAGE)
    assert "unknown kind" in warrenctl(node, "apply", file, "--prune", "--prune-kind", "queue", expect=USAGE)
    done = as_json(node, "apply", file, "--prune", "--prune-vhost", "shop", "--prune-kind", "bindings")
    assert [(change["action"], change["kind"], change["vhost"]) for change in done["changes"]] == [("delete", "bindings", "shop")]
    assert "3 to delete" in warrenctl(node, "plan", file, "--prune", expect=CHANGES)
    assert "Not pruned:\n  user 'guest'" in warrenctl(node, "apply", file, "--prune")
    assert [user["name"] for user in api.get("/users")] == ["guest"] and len(api.get("/queues")) == 2
    warrenctl(node, "plan", file, "--prune", "--drift")


def test_folders(node, tmp_path):
    """The files of a folder are merged however they were saved, and each mistake is named with its file"""
    folder = tmp_path / "topology"
    write(folder / "a.json", queues=[queue("a"), queue("shared")])
    write(folder / ".git" / "x.json", queues=[queue("hidden")])
    write(folder / "team" / "one.json", original_vhost_name="/", limits={}, queues=[{"name": "b"}])
    for name, encoding in (("c", "utf-8-sig"), ("d", "utf-16")):
        text = json.dumps({"queues": [queue(name), queue("shared")]}, indent=2).replace("\n", "\r\n")
        (folder / f"{name}.JSON").write_text(text, encoding=encoding)
    assert sorted(change["name"] for change in as_json(node, "plan", folder, code=CHANGES)["changes"]) == ["a", "b", "c", "d", "shared"]
    wrong = folder / "wrong.json"
    for text, reason in ((json.dumps({"queues": [queue("a", x_max_length=1)]}), f"in {folder / 'a.json'} and in {wrong}"),
                         ('{"queues": [],\n"queues": []}', "'queues' twice"), ('{\n"queues": [,]}', "line 2"), ("[]", "JSON object"),
                         ('{"queues": {}}', "array"), ('{"queues": [{"name": "e"}]}', "--vhost"), ('{"é": 1}', "UTF-8"),
                         ('{"a": NaN}', "NaN")):
        wrong.write_text(text, encoding="latin-1")
        said = warrenctl(node, "apply", folder, expect=DATA)
        assert reason in said and str(wrong) in said, said
    assert "is not in vhost 'shop'" in warrenctl(node, "apply", folder / "a.json", "-p", "shop", expect=DATA)
    (tmp_path / "empty").mkdir()
    assert "no files" in warrenctl(node, "apply", tmp_path / "empty", "--prune", expect=DATA)
    assert Api(node).get("/queues") == []


def test_secrets(node, tmp_path, monkeypatch):
    """Passwords come from the environment and from files, also within URIs, and are never printed"""
    (tmp_path / "link").write_bytes("\ufeffMARK@/: é\r\n".encode())
    upstream = {"uri": [{"uri": "amqp://link@127.0.0.1:1/", "password": {"file": "link"}}, {"env": "TEST_URI"}]}
    file = write(tmp_path / "definitions.json", users=[{"name": "app", "password": {"env": "TEST_PASSWORD"}, "tags": ""}],
                 permissions=[{"vhost": "/", "user": "app", **EVERYTHING}],
                 parameters=[{"vhost": "/", "component": "federation-upstream", "name": "east", "value": upstream}])
    assert "TEST_PASSWORD is missing or empty" in warrenctl(node, "apply", file, expect=DATA)
    warrenctl(node, "import_definitions", file, expect=69)      # It must not take a reference for the password.
    monkeypatch.setenv("TEST_URI", "amqp://other:MARK@127.0.0.1:2")
    for password in ("MARK1", "MARK2"):
        monkeypatch.setenv("TEST_PASSWORD", password)
        said = warrenctl(node, "plan", file, expect=CHANGES) + json.dumps(as_json(node, "plan", file, code=CHANGES))
        said += warrenctl(node, "apply", file) + warrenctl(node, "plan", file)
        assert "MARK" not in said and "(secret)" in said, said
        connect_as(node, "app", password).close()
    stored = Api(node).get("/parameters/federation-upstream/%2F/east")["value"]["uri"]
    assert stored == ["amqp://link:MARK%40%2F%3A%20%C3%A9@127.0.0.1:1/", "amqp://other:MARK@127.0.0.1:2"]
    monkeypatch.setenv("TEST_URI", "MARK")
    assert "MARK" not in warrenctl(node, "apply", file, expect=DATA)


def test_export_for_git(tmp_path):
    """An export for git has nothing temporary, added or secret. Its plan is empty, and it gives another cluster the same definitions"""
    with kit.cluster(1, settings={"quorum_queue.rabbitmq_defaults": "4.2"}) as first, kit.cluster(1) as second:
        node, other, api = first.nodes[0], second.nodes[0], Api(first.nodes[0])
        api.put("/vhosts/shop", {})
        api.put("/queues/shop/older", {"durable": True})
        api.put("/vhosts/shop", {"default_queue_type": "quorum"}, 204)
        for name in ("shop/z", "shop/a", "%2F/plain"):
            api.put(f"/queues/{name}", {"durable": True, "arguments": {"x-max-length": 5}})
        api.put("/queues/%2F/temporary", {"durable": False, "auto_delete": True})
        api.put("/users/app", {"password": "MARK", "tags": ""})
        api.post("/definitions", {
            "queues": [queue("topic-0", x_queue_type="stream", x_kafka_topic="topic")],
            "bindings": [binding("temporary", "t"), {**binding("plain", "p"), "arguments": {"n": 1}}],
            "permissions": [{"vhost": "/", "user": "app", **EVERYTHING}],
            "parameters": [{"vhost": "/", "component": "federation-upstream", "name": "east", "value": {"uri": "amqp://u:MARK@east"}},
                           {"vhost": "shop", "component": "vhost-limits", "name": "limits", "value": {"max-queues": 9}}]}, 204)

        def export(of, folder):
            (folder / "topology").mkdir(parents=True)
            warrenctl(of, "export_definitions", "--for-git", "--secrets", folder / "secrets", folder / "topology/main.json")
            return (folder / "topology/main.json").read_text()

        text = export(node, tmp_path / "first")
        for absent in ("temporary", "MARK", 'x-queue-type": "quorum', "x-rabbitmq", "product_", "salt",
                       api.get("/users/app")["password_hash"]):
            assert absent not in text, text
        assert [one["name"] for one in json.loads(text)["queues"]] == ["plain", "topic-0", "a", "older", "z"]
        assert "Keep them out of git" in warrenctl(node, "export_definitions", "--for-git", "-")
        warrenctl(node, "plan", tmp_path / "first/topology", "--prune")
        warrenctl(other, "apply", tmp_path / "first/topology")
        assert export(other, tmp_path / "second") == text
        for name in ("shop/older", "shop/a", "%2F/plain"):
            here, there = (Api(one).get(f"/queues/{name}") for one in (node, other))
            assert all(here.get(key) == there.get(key) for key in ("type", "rabbitmq_defaults", "delivery_limit")), (here, there)
        connect_as(other, "app", "MARK").close()


def test_unknown_members_are_refused(node, tmp_path):
    """A member that would have no effect stops plan and apply, and no export has one"""
    file = tmp_path / "definitions.json"
    for member, section, entry in (("argumnets", "queues", {"vhost": "/", "name": "q"}), ("args", "queues", queue("q")),
                                   ("x-max-length", "queues", queue("q")), ("definition", "queues", queue("q")),
                                   ("key", "bindings", binding("q", "a")), ("role", "users", {"name": "ann"})):
        write(file, **{section: [{**entry, member: {}}]})
        for command in "plan", "apply":
            assert f"{member} is unknown" in warrenctl(node, command, file, expect=DATA)
    assert Api(node).get("/queues") == []
    Api(node).put("/vhosts/full", {"description": "d", "tags": "a", "tracing": True, "consumer_timeout": 60_000, "rabbitmq_defaults": "4.2",
                                   "default_queue_type": "quorum", "protected_from_deletion": True})
    Api(node).put("/queues/full/q", {"durable": True})
    assert "No changes" in warrenctl(node, "plan", write(file, **Api(node).get("/definitions")))
