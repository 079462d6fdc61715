"""The commands, variables and configuration file of version 2 in Warren's rabbitmqadmin."""

import contextlib
import io
import json
import os
import re
import shlex
import subprocess
import sys
import types
import unittest.mock

import pytest

import certificates
import kit
import rabbitmq
from http_api import Api
from places import ROOT
from ports import free_base_port

SCRIPT = ROOT / "node/http/page/rabbitmqadmin.py"
TLS_FILES = ("--node-local-ca-certificate-bundle-path /ca --node-local-client-certificate-file-path /cert "
             "--node-local-client-private-key-file-path /key")
# Each step has a command line, a path of the API, and fields that the path then returns, or None if it is not found.
CHANGES = [
    ("vhosts declare --name v --description 'a b' --default-queue-type quorum --tracing", "/vhosts/v",
     {"description": "a b", "default_queue_type": "quorum", "tracing": True}),
    ("users declare --name u --password p --tags management,monitoring", "/users/u", {"tags": ["management", "monitoring"]}),
    ("permissions -V v declare --user u --configure a --read b --write c", "/permissions/v/u",
     {"configure": "a", "read": "b", "write": "c"}),
    ("declare user_limit --username u --name max-connections --value 5", "/user-limits/u", {"value": {"max-connections": 5}}),
    ("vhost_limits declare --name max-queues --value 50", "/vhost-limits/%2F", {"value": {"max-queues": 50}}),
    ("queues declare --name 'q/é %' --type quorum --arguments '{\"x-max-length\": 5}'", "/queues/%2F/q%2F%C3%A9%20%25",
     {"durable": True, "arguments": {"x-queue-type": "quorum", "x-max-length": 5}}),
    ("queues declare --name=q", "/queues/%2F/q", {"arguments": {"x-queue-type": "classic"}}),
    ("streams declare --name s --expiration 1D --max-length-bytes 100000", "/queues/%2F/s",
     {"arguments": {"x-queue-type": "stream", "x-max-age": "1D", "x-max-length-bytes": 100000}}),
    ("exchanges declare --name e --durable false", "/exchanges/%2F/e", {"type": "direct", "durable": False}),
    ("exchanges bind --source e --destination-type queue --destination q --routing-key k", "/bindings/%2F/e/e/q/q", {"routing_key": "k"}),
    ("bindings declare --source e --destination-type exchange --destination amq.topic --routing-key a/b --arguments '{\"a\": 1}'",
     "/bindings/%2F/e/e/e/amq.topic", {"arguments": {"a": 1}}),
    ("policies declare --name p --pattern ^q --apply-to queues --definition '{\"max-length\": 9}'", "/policies/%2F/p",
     {"apply-to": "queues", "priority": 0}),
    ("policies patch --name p --definition '{\"expires\": 900000}'", "/policies/%2F/p",
     {"definition": {"max-length": 9, "expires": 900000}}),
    ("policies delete_definition_keys --name p --definition-keys expires,none", "/policies/%2F/p", {"definition": {"max-length": 9}}),
    ("policies declare_override --name p --definition '{\"max-length\": 7}'", "/policies/%2F/overrides.p",
     {"pattern": "^q", "priority": 100, "definition": {"max-length": 7}}),
    ("policies declare_blanket --name b --apply-to queues --definition '{\"max-length\": 70}'", "/policies/%2F/b",
     {"pattern": ".*", "priority": -20}),
    ("policies update_definitions_of_all --definition-key max-length --new-value 8", "/policies/%2F/b", {"definition": {"max-length": 8}}),
    ("operator_policies set --name o --pattern ^q --apply-to queues --priority 3 --definition '{\"max-length\": 9}'",
     "/operator-policies/%2F/o", {"priority": 3}),
    ("operator_policies update_definition --name o --definition-key max-length --new-value 4", "/operator-policies/%2F/o",
     {"definition": {"max-length": 4}}),
    ("global_parameters set --name g --value '{\"a\": 1}'", "/global-parameters/g", {"value": {"a": 1}}),
    ("federation declare_upstream --name f --uri amqp://localhost/v --queue-name q --ttl 5000", "/parameters/federation-upstream/%2F/f",
     {"value.queue": "q", "value.expires": 5000, "value.trust-user-id": True}),
    ("federation disable_tls_peer_verification_for_all_upstreams", "/parameters/federation-upstream/%2F/f",
     {"value.uri": "amqp://localhost/v?verify=verify_none"}),
    ("shovels declare_amqp091 -n h --source-uri amqp:// --destination-uri amqp:// --source-queue in --destination-exchange e "
     "--destination-exchange-routing-key k --predeclared-destination", "/parameters/shovel/%2F/h",
     {"value.src-queue": "in", "value.dest-exchange-key": "k", "value.dest-predeclared": True}),
    ("shovels disable_tls_peer_verification_for_all_source_uris", "/parameters/shovel/%2F/h", {"value.dest-uri": "amqp://"}),
]
# Each step has a command line, and a pattern for its output without borders and padding.
LISTINGS = [
    ("queues list --columns name,queue_type", r"^s stream $"),
    ("list queues --page 2 --page-size 1", r"\Aq / classic true false false x-queue-type: \"classic\" .*\n\Z"),
    ("streams show --name s --columns name", r"\As \n\Z"),
    ("exchanges list", r"^e / direct false false"),
    ("list bindings", r"^/ e amq.topic exchange a/b a: 1"),
    ("users list", r"^u management, monitoring"),
    ("users permissions", r"^u v a b c"),
    ("users limits --username u", r"^u max-connections: 5"),
    ("vhosts list", r"^v a b quorum"),
    ("vhosts delete_multiple --name-pattern . --dry-run", r"\Av a b quorum \n\Z"),
    ("vhost_limits list", r"^/ max-queues: 50"),
    ("policies list_in --apply-to queues", r"^b / \.\* queues -20 max-length: 8"),
    ("policies list_matching_object --name s --type queues", r"\Ab / .*\n\Z"),
    ("policies list_conflicting", r"\A\s*\Z"),
    ("operator_policies list", r"^o / \^q queues 3 max-length: 4"),
    ("parameters list --component shovel", r"\Ah / shovel ack-mode: \"on-confirm\",dest-exchange: \"e\""),
    ("global_parameters list", r"^g .*a.*1"),
    ("federation list_all_upstreams", r"^f / amqp://\S+ on-confirm 1000 true 5 q"),
    ("publish message -e e -k k -m hello -p '{\"app_id\": \"x\"}'", r"\AMessage published and routed successfully$"),
    ("publish message -k nobody", r"\AMessage published but NOT routed$"),
    ("get messages -q q -c 5", r"\A5 false e k 0 app_id: \"x\",? hello string"),
    ("nodes list", r"^warren@node1 \d+"),
    ("plugins list_on_node --node warren@node1", r"^warren@node1 rabbitmq_management Enabled"),
    ("feature_flags list", r"^quorum_queue enabled"),
    ("auth_attempts stats --node warren@node1", r"^http [1-9]"),
    ("show overview", r"^Product name RabbitMQ"),
    ("show churn", r"^Queues and streams created \d"),
    ("nodes memory_breakdown_in_percent --node warren@node1", r"^total 100"),
    ("health_check protocol_listener --protocol amqp091", r"\Ahealth check passed$"),
    ("health_check cluster_wide_alarms", r"\Ahealth check passed$"),
]
EXIT_CODES = [
    ("queues nothing", 2), ("queues declare", 2), ("queues declare --name q --colour red", 2),
    ("queues declare --name q --durable maybe", 2), ("users declare --name x", 64),
    ("users declare --name x --password a --password-hash b", 64),
    ("queues declare --name q --arguments {", 65), ("queues delete --name none", 65), ("queues delete --name none --idempotently", 0),
    ("-V none queues list", 65), ("-u u -p wrong queues list", 65), ("definitions import --file /none", 65), ("-c /none queues list", 65),
    ("bindings delete --source e --destination-type queue --destination q --routing-key other", 65),
    ("bindings delete --source e --destination-type queue --destination q --routing-key other --idempotently", 0),
    ("vhosts delete_multiple --name-pattern .", 65), ("vhosts enable_deletion_protection --name v", 0), ("vhosts delete --name v", 65),
    ("vhosts disable_deletion_protection --name v", 0), ("health_check port_listener --port 1", 69),
    ("-u u -p wrong health_check local_alarms", 69), ("queues rebalance", 0), ("feature_flags enable_all", 0), ("queues purge --name q", 0),
]
DELETIONS = [
    ("shovels delete --name h", "/parameters/shovel/%2F/h", None),
    ("federation delete_upstream --name f", "/parameters/federation-upstream/%2F/f", None),
    ("global_parameters clear --name g", "/global-parameters/g", None),
    ("operator_policies delete --name o", "/operator-policies/%2F/o", None),
    ("policies delete --name p", "/policies/%2F/p", None),
    ("delete binding --source e --destination-type queue --destination q --routing-key k", "/bindings/%2F/e/e/q/q", None),
    ("exchanges unbind --source e --destination-type exchange --destination amq.topic --routing-key a/b --arguments '{\"a\": 1}'",
     "/bindings/%2F/e/e/e/amq.topic", None),
    ("exchanges delete --name e", "/exchanges/%2F/e", None),
    ("delete stream --name s", "/queues/%2F/s", None),
    ("vhost_limits delete --name max-queues", "/vhost-limits/%2F", None),
    ("user_limits delete --username u --name max-connections", "/user-limits/u", None),
    ("-V v permissions delete --username u", "/permissions/v/u", None),
    ("users delete --name u", "/users/u", None),
    ("vhosts delete_multiple --name-pattern . --approve", "/vhosts/v", None),
]


class Tool:
    """Runs `program`, or else Warren's script. The script runs in this process, because starting it would take most of the time."""

    def __init__(self, node, home, program=None):
        self.program, self.api = program, Api(node)
        self.variables = {"HOME": str(home), "RABBITMQADMIN_TARGET_HOST": node.host, "RABBITMQADMIN_TARGET_PORT": str(node.http_port)}
        self.script = types.ModuleType("rabbitmqadmin")
        exec(compile(SCRIPT.read_bytes(), SCRIPT, "exec"), self.script.__dict__)     # An import would leave a cache among the page's files.

    def __call__(self, line, code=0, **variables):
        """Checks the exit code. Returns the output, or the error message."""
        words, environment = shlex.split(line), {**self.variables, **{"RABBITMQADMIN_" + name: one for name, one in variables.items()}}
        if self.program:
            done = subprocess.run([self.program, *words], env=environment, capture_output=True, text=True, check=False)
            result, output, errors = done.returncode, done.stdout, done.stderr
        else:
            result, output, errors = self.run_script(words, environment)
        assert result == code, f"{line}: {output} {errors}"
        return errors if code else output

    def plain(self, line):
        return re.sub(" +", " ", self("--non-interactive " + line))

    def run_script(self, words, environment):
        with unittest.mock.patch.dict(os.environ, environment, clear=True), unittest.mock.patch.object(sys, "argv", ["tool", *words]), \
                contextlib.redirect_stdout(io.StringIO()) as output, contextlib.redirect_stderr(io.StringIO()) as errors:
            try:
                code = self.script.main()
            except SystemExit as stop:
                code = stop.code
        return code, output.getvalue(), errors.getvalue()

    def change(self, steps):
        for line, path, fields in steps:
            self(line)
            reply = self.api("GET", path)
            assert reply.status in (200, 404), reply.body
            found = None if reply.status == 404 else reply.json
            found = (found or [None])[0] if isinstance(found, list) else found
            assert (found and {name: self.script.field(found, name) for name in fields or found}) == fields, line


def run_all_steps(tool):
    tool.change(CHANGES)
    kit.wait_for("the shovel runs", lambda: "h / dynamic running" in tool.plain("shovels list"))
    for line, pattern in LISTINGS:
        output = tool.plain(line)
        assert re.search(pattern, output, re.MULTILINE), f"{line}:\n{output}"
    for line, code in EXIT_CODES:
        tool(line, code)
    tool.change(DELETIONS)


def test_commands(node, tmp_path):
    """The commands of version 2 change and list objects, and have its exit codes"""
    run_all_steps(Tool(node, tmp_path))


@pytest.mark.long
def test_real_version_2(node, tmp_path):
    """RabbitMQ's own version 2 passes the same steps, and Warren's script knows all its commands and options"""
    prefix = rabbitmq.newer_prefix("4.3")
    if not prefix:
        pytest.skip("needs rabbitmqadmin of Debian unstable: ha/setup unstable")
    real, own = Tool(node, tmp_path, prefix / "bin/rabbitmqadmin"), Tool(node, tmp_path)
    run_all_steps(real)

    def subcommands(words):
        return set(re.findall(r"^  (\w+)", real(f"{words} -h").partition("Commands:\n")[2].partition("\n\n")[0], re.MULTILINE)) - {"help"}

    for group in subcommands("") - {"tanzu", "shell"}:
        for command in subcommands(group):
            options = set(re.findall(r"^ +(?:-\w, )?(--[\w-]+)", real(f"{group} {command} -h"), re.MULTILINE))
            assert options <= set(re.findall(r"--[\w-]+", own(f"{group} {command} --help") + own("--help"))), f"{group} {command}"


def test_clients_users_and_definitions(node, tmp_path):
    """Version 2 lists and closes connections, hashes passwords, and exports and imports definitions"""
    tool, file = Tool(node, tmp_path), tmp_path / "definitions.json"
    hashed = tool("--non-interactive passwords salt_and_hash sécret").split()[-1]
    tool(f"users declare --name ann --password-hash {hashed}")
    tool("users declare --name bob --password -p --hashing-algorithm SHA512 --tags management")
    tool("-u bob --password=-p vhosts list")
    tool("permissions declare --username ann --configure .* --read .* --write .*")
    connection = kit.connect(node, user="ann", password="sécret")
    kit.declare(connection, "q")
    connection.call(1, "basic.consume", queue="q", consumer_tag="tag")
    for line, text in (("connections list", " ann "), ("users connections -u ann", " ann "), ("channels list", " running "),
                       ("list consumers", "/ q tag true")):
        kit.wait_for(line, lambda: text in tool.plain(line))
    tool("connections close_of_user -u ann")
    with pytest.raises(kit.amqp.Closed, match="320"):
        connection.poll(kit.PATIENCE)

    tool(f"definitions export_from_vhost --file {file}")
    tool("vhosts declare --name copy")
    tool(f"definitions import_into_vhost -V copy --file {file}")
    assert tool("-V copy -f tsv queues list --columns name") == "name\nq\n"
    exported = json.loads(tool("export definitions --stdout -t exclude_users,exclude_permissions"))
    assert not exported["users"] and not exported["permissions"] and exported["queues"]
    assert not re.search('"ann"|' + re.escape(hashed), tool("definitions export -t obfuscate_usernames"))
    assert "exclude_user" in tool("definitions export -t exclude_user", 64)
    subprocess.run([sys.executable, SCRIPT, "definitions", "import", "--stdin"], env=tool.variables, check=True,
                   input=b'\xef\xbb\xbf{"vhosts": [{"name": "piped"}]}')
    assert tool.api.get("/vhosts/piped")["name"] == "piped"

    tool("federation declare_upstream --name f --uri 'amqp://u:p@localhost?heartbeat=5&verify=verify_none'")
    tool(f"federation enable_tls_peer_verification_for_all_upstreams {TLS_FILES}")
    upstream, = tool.api.get("/definitions")["parameters"]
    assert upstream["value"]["uri"] == "amqp://u:p@localhost?heartbeat=5&verify=verify_peer&cacertfile=/ca&certfile=/cert&keyfile=/key"
    assert "Tanzu" in tool("tanzu sds status", 2) and "completions" in tool("shell completions", 2)


def test_version_1_is_unchanged(node, tmp_path):
    """Commands that both versions have keep the output and exit codes of Warren 1.0"""
    tool = Tool(node, tmp_path)
    os.chdir(tmp_path)
    assert tool("declare queue --name q --queue-type quorum durable=true") == "queue declared\n"
    assert tool("declare vhost --name v --tracing true") == "vhost declared\n"
    assert tool("--version").startswith("rabbitmqadmin ")
    assert tool("declare user name=ann password=secret tags=administrator --username guest --password guest") == "user declared\n"
    assert tool("-V v declare permissions --user ann --configure .* --read .* --write .*") == "permission declared\n"
    assert tool("delete permission vhost=v user=ann --username ann --password secret") == "permission deleted\n"
    assert tool("list queues").splitlines()[1] == "| name | messages |"
    assert tool("list queues name -f bash --non-interactive") == "q\n"
    assert "Exported" in tool("export definitions") and "Uploaded" in tool("import definitions")
    for line in ("declare user --name two --password p", "delete queue --name none --idempotently", "-V v declare exchange --name e",
                 "--vhost v declare queue --name s --type stream --durable true", "declare vhost_limit vhost=v name=max-queues value=9",
                 "--vhost v declare binding --source e --destination-type queue --destination s --routing-key=a=b"):
        tool(line)
    assert "e\ts\ta=b" in tool("--vhost=v --format=tsv list bindings")
    tool("--vhost v delete queue --name s")
    for line in ("delete queue --name none", "delete queue name=none", "publish routing_key=none payload=x", "list nothing", "nothing"):
        tool(line, 1)
    tool("-c /none -N none list queues")
    tool("queues declare --name 'a\tb'")
    assert tool("queues list --columns name --table-style markdown") == "| name |\n|------|\n| a\\tb |\n| q    |\n"


def test_settings(tmp_path):
    """Options take precedence over variables, and those over a TOML or INI file; TLS and both forms of the path prefix work"""
    authority, port = certificates.Authority(tmp_path), free_base_port()
    certificate, key = map(str, authority.issue("node"))
    with kit.cluster(nodes=1, settings={"management.ssl.port": port, "management.ssl.ip": "127.0.0.1", "management.ssl.keyfile": key,
                                        "management.ssl.certfile": certificate, "management.path_prefix": "/mq"}) as cluster:
        node, file = cluster.nodes[0], tmp_path / ".rabbitmqadmin.conf"
        tool = Tool(node, tmp_path)
        tool.variables["RABBITMQADMIN_API_PATH_PREFIX"] = "/mq/api"
        tool("users declare --name ann --password 'a\"# b' --tags administrator")
        tool("list users", USERNAME="ann", PASSWORD='a"# b')
        tool("-u guest -p guest users list", USERNAME="ann", PASSWORD="wrong")
        assert tool("health_check local_alarms", QUIET_MODE="true") == ""
        assert "RABBITMQADMIN_USE_TLS" in tool("users list", 2, USE_TLS="maybe")
        assert "ann" in tool("users lis", INFER_SUBCOMMANDS="true")
        tool(f"-P {port} --use-tls --tls-ca-cert-file {authority.file} users list")
        assert "CERTIFICATE_VERIFY_FAILED" in tool(f"-P {port} users list", 65, USE_TLS="true")
        tool(f"-U https://127.0.0.1:{port}/mq --insecure users list")
        tool("--path-prefix /mq list users")

        del tool.variables["RABBITMQADMIN_TARGET_PORT"]
        file.write_text(f"[default]\nport = {node.http_port}\nusername = ann\npassword = a\"# b\nssl = False\n")
        tool("users list")
        assert "version 1" in tool("config_file update_node -P 1", 65)
        file.write_text(f'\ufeff# mine\r\n[default]\r\n  port = {node.http_port} # plain\r\n'
                        '  username = \'ann\'\r\n  password = "a\\"# b"\r\n')
        tool("list users")
        tool("users list", 65, PASSWORD="wrong")
        assert "no section 'eu.tls'" in tool("-N eu.tls users list", 65)
        tool(f"config_file add_node -N eu.tls -P {port} --use-tls --tls-ca-cert-file {authority.file} -V none")
        tool("config_file add_node -N eu.tls", 65)
        assert "/queues/none" in tool("queues list", 65, NODE_ALIAS="eu.tls")
        tool("config_file update_node -N eu.tls -V /")
        tool("-N eu.tls queues list")
        assert "# b" not in tool("config_file show") and "# b" in tool("config_file show --reveal-passwords")
        tool("config_file delete_node -N eu.tls")
        assert file.read_text().startswith("# mine\n") and "tls" not in file.read_text()
        tool("users list")
        file.write_text("password = secret\n")
        assert "secret" not in tool("users list", 65)
        tool(f"-c {tmp_path}/new config_file add_node -p secret --create-file-if-missing")
        assert (tmp_path / "new").stat().st_mode & 0o077 == 0


def test_commands_of_both_versions(tmp_path):
    """--non-interactive chooses the table of version 2, and delete refuses options that do not fit"""
    with kit.cluster(nodes=1) as cluster:
        tool = Tool(cluster.nodes[0], tmp_path)
        tool("declare queue --name orders --auto_delete false")
        assert "|" not in tool("--non-interactive list queues") + tool("list queues", NON_INTERACTIVE_MODE="true")
        assert "|" not in tool("--non-interactive queues list") + tool("--table-style borderless list queues")

        def keys():
            return {one["routing_key"] for one in tool.api("GET", "/bindings/%2F/e/amq.direct/q/orders").json}

        binding = "binding --source amq.direct --destination orders"
        tool(f"declare {binding}")
        tool(f"declare {binding} --routing_key key")
        tool(f"delete {binding} --routing-key key")
        assert keys() == {""}
        tool(f"delete {binding} --routing-key key", 1)
        assert keys() == {""}
        tool("delete queue --name orders --force true", 1)
        tool("--idempotently delete queue --name orders")
