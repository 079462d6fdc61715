"""Secrets stay out of logs and errors, and files that hold them are private."""

import gzip
import os
import re
import stat
import subprocess
import sys

import amqp
import kit
import pytest
from cluster_kit import data_directory
from ctl_kit import USAGE, run_warrenctl, warrenctl, warrend
from http_api import Api
from places import ROOT
from ports import free_base_port

MARK = "hunter2"


def test_url_of_a_failing_auth_service():
    """Neither the service's password nor its API key is logged or shown"""
    url = f"http://broker:{MARK}@127.0.0.1:{free_base_port()}/user?api_key={MARK}"
    settings = {"auth_backends.1": "internal", "auth_backends.2": "http",
                **{f"auth_http.{kind}_path": url for kind in ("user", "vhost", "resource")}}
    with kit.cluster(nodes=1, settings=settings) as made:
        node, = made.nodes
        Api(node, "ann", MARK)("GET", "/whoami")
        kit.wait_for_log(node, 'auth http_failed path="http://broker:***@127.0.0.1')
        assert MARK not in kit.read_log(node) + warrenctl(node, "environment")


def test_secrets_that_stand_alone(tmp_path):
    """No secret setting is logged, listed, served without a login or bundled, also while its service is down"""
    down = free_base_port()
    secrets = ["auth_ldap.dn_lookup_bind.password", "auth_ldap.other_bind.password", "management.oauth_client_secret",
               "management.oauth_token_endpoint_params.assertion", "anonymous_login_pass", "mqtt.default_pass", "stomp.default_pass",
               "kafka.default_pass", "ssl_options.password", "config_entry_decoder.passphrase", "cluster.old_secret"]
    settings = {"log.console.level": "debug", "auth_backends.1": "internal", "auth_backends.2": "ldap", "auth_backends.3": "oauth2",
                "auth_ldap.servers.1": "127.0.0.1", "auth_ldap.port": down, "auth_ldap.queries.vhost_access": "{constant, true}",
                "auth_ldap.dn_lookup_attribute": "uid", "auth_ldap.dn_lookup_base": "dc=a", "auth_ldap.dn_lookup_bind.user_dn": "cn=a",
                "auth_ldap.other_bind.user_dn": "cn=a", "auth_oauth2.resource_server_id": "warren",
                "auth_oauth2.issuer": f"http://127.0.0.1:{down}", "management.oauth_enabled": "true", "management.oauth_client_id": "page",
                **{key: f"{MARK}-{key}" for key in secrets}}
    with kit.cluster(nodes=1, settings=settings) as made:
        node, = made.nodes
        shown = [Api(node, "ann", MARK)("GET", "/whoami").body.decode()]
        kit.wait_for_log(node, "auth ldap_failed")
        shown += [warrenctl(node, command) for command in ("environment", "report", "status", "command_line_arguments", "os_env")]
        shown += [node.get(path)[1].decode() for path in ("/api/auth", "/api/config/effective", "/api/overview", "/")]
        warrenctl(node, "support_bundle", tmp_path / "bundle.tar.gz")
        shown += [gzip.decompress((tmp_path / "bundle.tar.gz").read_bytes()).decode(), kit.read_log(node)]
        cluster_secret = (made.dir / "secret").read_text().strip()
        assert not [line for text in shown for line in text.splitlines() if MARK in line or cluster_secret in line]


def test_mistakes_in_the_configuration(tmp_path):
    """An error names the line, but not its secret"""
    for line in (f"default_pass {MARK}", f"default_pass {MARK}=1", f"cluster.secret: {MARK}=", f"aws.secret_key {MARK}==",
                 f"ssl_options.key.RSAPrivateKey = {MARK}", f"cluster.listen = amqp://ann:{MARK}@host"):
        (tmp_path / "warren.conf").write_text(line + "\n")
        done = warrend("--config", tmp_path / "warren.conf", "--check-config")
        assert done.returncode and b"warren.conf:1" in done.stderr and MARK.encode() not in done.stderr, done.stderr


def test_misspelt_option():
    """The error for an unknown option does not repeat its value"""
    done = warrend(f"--sett=default_pass={MARK}")
    assert b"--sett: unknown option" in done.stderr and MARK.encode() not in done.stderr, done.stderr


def test_token_as_user_name(node):
    """A token that a client gives as its user name is neither logged nor listed"""
    token = f"eyJhbGciOiJIUzI1NiJ9.{MARK}.c2ln"
    Api(node, token, "")("GET", "/whoami", expect=401)
    with pytest.raises(amqp.Closed):
        kit.connect(node, user=token, password="x")
    kit.wait_for("both refusals", lambda: kit.read_log(node).count("refused_user=***") == 2)
    assert MARK not in kit.read_log(node) + str(Api(node).get(f"/auth/attempts/{node.name}/source"))


def test_warrenctl_repeats_no_secret():
    """Neither a usage error nor a banner has the secrets of the command line"""
    for words in (("add_user", "ann", MARK, "more"), ("encode", "value", MARK, "more"), ("status", "--password", MARK, "more"),
                  ("eval", 'rabbit_access_control:check_user_pass_login(<<"ann">>,', f'<<"{MARK}">>).'),
                  ("status", f"--token={MARK}", "more"), ("status", "--url", f"http://ann:{MARK}@127.0.0.1:1", "more")):
        said = run_warrenctl(*words, code=USAGE)
        assert "Arguments given" in said and MARK not in said, said
    said = run_warrenctl("--url", "http://127.0.0.1:1", "--dry-run", "set_parameter", "shovel", "s",
                         f'{{"src-uri": "amqp://ann:{MARK}@north", "password": "{MARK}", "dest-uri": "amqp://south:5672"}}', code=69)
    assert MARK not in said and "amqp://ann:***@north" in said and "amqp://south:5672" in said, said


def test_files_are_private(tmp_path):
    """Exported definitions and all data files are private, whatever the umask"""
    os.umask(0)
    with kit.cluster(nodes=1, settings={"cluster.groups": 1}) as made:
        node, = made.nodes
        for _ in "new", "replaced":
            warrenctl(node, "export_definitions", tmp_path / "definitions.json")
            assert stat.S_IMODE((tmp_path / "definitions.json").stat().st_mode) == 0o600
        rabbitmqadmin = [sys.executable, ROOT / "node/http/page/rabbitmqadmin.py", "-H", node.host, "-P", str(node.http_port)]
        for words in ("export", "v1.json"), ("definitions", "export", "--file", "v2.json"):
            for _ in "new", "replaced":
                subprocess.run([*rabbitmqadmin, *words], cwd=tmp_path, check=True)
                assert stat.S_IMODE((tmp_path / words[-1]).stat().st_mode) == 0o600
                (tmp_path / words[-1]).chmod(0o644)
            (tmp_path / words[-1]).write_text("public")
            with open(tmp_path / words[-1]) as earlier:
                subprocess.run([*rabbitmqadmin, *words], cwd=tmp_path, check=True)
                assert earlier.read() == "public", "whoever opened the replaced file can read the export"
        os.mkfifo(tmp_path / "pipe")
        (tmp_path / "link").symlink_to("definitions.json")
        for name in "pipe", "link":     # They stand for /dev/null and /dev/stdout, which root could replace.
            assert "not a regular file" in warrenctl(node, "export_definitions", tmp_path / name, expect=65)
        assert (tmp_path / "pipe").is_fifo() and (tmp_path / "link").is_symlink()
        kit.terminate(node)
        files = [node.dir / "warren.conf", *(path for path in data_directory(node).rglob("*") if path.is_file() and path.stat().st_size)]
        assert len(files) > 5 and [path for path in files if path.stat().st_mode & 0o077] == []


def test_manual_creates_private_keys():
    """Each command of the manual that writes a new key or secret to a file sets the umask"""
    commands = [line for page in (ROOT / "docs").rglob("*.md") for line in page.read_text().splitlines()
                if re.search("(openssl rand|/dev/urandom).* > ", line)]
    # Compose mounts its secret for another user, so the manual protects that file's directory.
    assert len(commands) > 2 and [line for line in commands if "umask 077" not in line and "ha/deploy/secret" not in line] == []
