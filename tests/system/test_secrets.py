"""Secrets stay out of logs and errors, and files that hold them are private."""

import os
import stat

import kit
from cluster_kit import data_directory
from ctl_kit import USAGE, run_warrenctl, warrenctl, warrend
from http_api import Api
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


def test_mistakes_in_the_configuration(tmp_path):
    """An error names the line, but not its secret"""
    for line in f"default_pass {MARK}", f"ssl_options.key.RSAPrivateKey = {MARK}", f"cluster.listen = amqp://ann:{MARK}@host":
        (tmp_path / "warren.conf").write_text(line + "\n")
        done = warrend("--config", tmp_path / "warren.conf", "--check-config")
        assert done.returncode and b"warren.conf:1" in done.stderr and MARK.encode() not in done.stderr, done.stderr


def test_warrenctl_repeats_no_secret():
    """Neither a usage error nor a banner has the secrets of the command line"""
    for words in (("add_user", "ann", MARK, "more"), ("encode", "value", MARK, "more"), ("status", "--password", MARK, "more"),
                  ("status", f"--token={MARK}", "more"), ("status", "--url", f"http://ann:{MARK}@127.0.0.1:1", "more")):
        said = run_warrenctl(*words, code=USAGE)
        assert "Arguments given" in said and MARK not in said, said
    said = run_warrenctl("--url", "http://127.0.0.1:1", "--dry-run", "set_parameter", "shovel", "s",
                         f'{{"src-uri": "amqp://ann:{MARK}@north", "password": "{MARK}", "dest-uri": "amqp://south:5672"}}')
    assert MARK not in said and "amqp://ann:***@north" in said and "amqp://south:5672" in said, said


def test_files_are_private(tmp_path):
    """Exported definitions and all data files are private, whatever the umask"""
    os.umask(0)
    with kit.cluster(nodes=1, settings={"cluster.groups": 1}) as made:
        node, = made.nodes
        for _ in "new", "replaced":
            warrenctl(node, "export_definitions", tmp_path / "definitions.json")
            assert stat.S_IMODE((tmp_path / "definitions.json").stat().st_mode) == 0o600
        kit.terminate(node)
        files = [node.dir / "warren.conf", *(path for path in data_directory(node).rglob("*") if path.is_file() and path.stat().st_size)]
        assert len(files) > 5 and [path for path in files if path.stat().st_mode & 0o077] == []
