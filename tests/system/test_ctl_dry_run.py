"""warrenctl's --dry-run: it makes the checks of the real command and changes nothing, or it is refused."""

import contextlib
import io
import json
import sys

import kit
from ctl_kit import USAGE, Tools, warrenctl
from http_api import Api
from places import ROOT

sys.path.append(str(ROOT / "ha"))
from ctl import commands, dry_run, main
from ctl.cli.call import Call
from ctl.client.api import Api as ToolApi

SHOVEL = '{"src-uri": "amqp://", "src-queue": "a", "dest-uri": "amqp://", "dest-queue": "b"}'
SEARCH = ("POST", "/api/messages/%2F/search")      # It only reads, and is a POST because its filter is a document.
# Each succeeds after those before it. Quotes are not special, and ~ stands for SHOVEL.
ACCEPTED = """add_user app secret; change_password app other; clear_password app; set_user_tags app monitoring
set_user_limits app {"max-connections":5}; clear_user_limits app all; add_vhost shop; set_vhost_tags shop a
update_vhost_metadata shop --description b; trace_on -p shop; trace_off -p shop; set_vhost_limits -p shop {"max-queues":5}
clear_vhost_limits -p shop; enable_vhost_deletion_protection shop; disable_vhost_deletion_protection shop
set_permissions -p shop app a b c; set_permissions_globally app d e f; clear_permissions app; set_topic_permissions app amq.topic a b
clear_topic_permissions app; set_policy p ^q {"max-length":1,"ha-mode":"all"}; remove_classic_queue_mirroring_from_policies
clear_policy p; set_operator_policy p ^q {"max-length":1}; clear_operator_policy p; set_parameter federation-upstream u {"uri":"amqp://"}
clear_parameter federation-upstream u; set_parameter shovel s ~; delete_shovel s; set_global_parameter g 1; clear_global_parameter g
set_schedule t {"routing-key":"a","cron":"@yearly"}; clear_schedule t
set_cluster_name other; set_queue_arguments full {"x-max-length":9}
purge_queue full; delete_queue full; delete_vhost shop; delete_user app"""
REFUSED = """set_policy p ( {"max-length":1}; set_policy -p none p ^q {"max-length":1}; set_policy p ^q {"max-lenght":1}
set_operator_policy p ^q {"dead-letter-exchange":"x"}; clear_policy none; set_parameter shovel s {}; set_permissions none a b c
set_permissions guest ( b c; add_user guest x; delete_user none; add_vhost v --default-queue-type none; delete_vhost none
delete_vhost kept; set_vhost_limits {"max-none":1}; delete_queue none; delete_queue full --if-empty; purge_queue none
set_queue_arguments full {"x-max-priority":3}; set_queue_arguments none {}
set_policy p ^q {"max-length":1} --username reader --password secret; purge_queue full --username reader --password secret"""


def lines_of(text):
    return [[SHOVEL if word == "~" else word for word in line.split()] for line in text.replace("\n", ";").split(";")]


def run(url, *words):
    """Returns the exit code and both outputs. The tool runs in this process, because the tests call it hundreds of times."""
    said = io.StringIO()
    with contextlib.redirect_stdout(said), contextlib.redirect_stderr(said):
        return main.run("warrenctl", ["--url", url, *words]), said.getvalue()


def test_checks_and_changes_nothing(node):
    """A dry run of each command for definitions succeeds or fails as the command does, and changes nothing"""
    api, url = Api(node), f"http://{node.host}:{node.http_port}"
    api.put("/queues/%2F/full", {"durable": True})
    api.put("/vhosts/kept", {"protected_from_deletion": True})
    api.put("/users/reader", {"password": "secret", "tags": "management"})
    api.put("/permissions/%2F/reader", {"configure": "", "write": "", "read": ""})
    with contextlib.closing(kit.connect(node)) as connection:
        kit.publish(connection, "full", kit.numbered(3))

    def state():
        definitions = api.get("/definitions")
        definitions["queues"] = [queue for queue in definitions["queues"] if queue["name"] == "full"]     # The shovel declares others.
        return definitions, [api.get("/queues/%2F/full")["messages"] for _ in definitions["queues"]]

    for words in lines_of(REFUSED):
        rehearsed = run(url, *words, "--dry-run")
        assert rehearsed[0] and rehearsed == run(url, *words), words
    assert "2 messages discarded (max-length)" in run(url, "set_operator_policy", "p", "full", '{"max-length":1}', "--dry-run")[1]
    assert {words[0] for words in lines_of(ACCEPTED)} == commands.DRY_RUN_ON_NODE
    for words in lines_of(ACCEPTED):
        before = state()
        code, said = run(url, *words, "--dry-run")
        assert code == 0 and dry_run.UNCHANGED in said and state() == before, (words, said)
        assert run(url, *words)[0] == 0 and state() != before, words
    assert Tools(node.cluster).rows("add_vhost", "new", "--dry-run") == {"result": "ok", "dry_run": True}
    assert dry_run.UNCHANGED in warrenctl(node, "list_vhosts", "--dry-run")
    api.put("/dry-run/queues/%2F/new", {"durable": True}, expect=404)       # This route has no dry run.
    assert "new" not in [queue["name"] for queue in api.get("/queues")]


def test_every_command(node, monkeypatch):
    """Every command refuses --dry-run before its first request, has its own dry run, or sends no request that changes anything"""
    sent, request = [], ToolApi._request
    monkeypatch.setattr(ToolApi, "_request", lambda api, *more, **named: sent.append(more[:2]) or request(api, *more, **named))
    monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(b"{}\n")))
    table = commands.table()
    assert commands.DRY_RUN_ON_NODE | commands.READ_ONLY <= set(table)
    for name, command in table.items():
        words = ["1"] * command.words_min
        is_supported = dry_run.is_supported(Call(command, "warrenctl", words, {}))
        if command.local or (is_supported and command.explains):
            continue
        sent.clear()
        code, said = run(f"http://{node.host}:{node.http_port}", "--dry-run", "--timeout", "0.3", name, *words)
        if not is_supported:
            assert code == USAGE and "has no dry run" in said and not sent, (name, said)
        changes = [(method, path) for method, path in sent
                   if method != "GET" and (method, path) != SEARCH and not path.startswith("/api/dry-run/")]
        assert not changes, f"{name} sent {json.dumps(changes)}"
