"""The alert rules in docs/grafana: they fire when they should, and ask for figures that exist."""

import os
import pathlib
import re
import shutil
import subprocess

import kit
import places
from certificates import Authority
from http_api import Api
from ports import free_base_port
from standby_kit import STANDBY_METRICS

RULES = places.ROOT / "docs" / "grafana" / "alerts.yml"
CASES = places.ROOT / "tests" / "system" / "alerts.yml"


def test_they_fire_when_they_should():
    """promtool: the rules are sound, and fire for what tests/system/alerts.yml says, and for nothing else"""
    if not shutil.which("promtool"):
        raise kit.Skip("needs promtool, of the package prometheus")
    cases = pathlib.Path(os.environ["TMPDIR"]) / "cases.yml"
    cases.write_text(CASES.read_text().replace("RULES", str(RULES)))
    for words in (["check", "rules", str(RULES)], ["test", "rules", str(cases)]):
        done = subprocess.run(["promtool", *words], capture_output=True, text=True, check=False)
        assert done.returncode == 0, f"promtool {' '.join(words)}\n{done.stdout}{done.stderr}"


def test_they_say_what_to_do():
    """Each rule has a description; the commands that it names are there, and so are the pages with their headings"""
    rules = RULES.read_text()
    described = re.findall(r"description: '(.*)'", rules)
    assert len(described) == rules.count("- alert: "), "rules with a description"
    for page, heading in re.findall(r"(docs/\S+\.md)#([a-z-]+)", "\n".join(described)):
        headings = re.findall(r"^#+ (.*)", (places.ROOT / page).read_text(), re.MULTILINE)
        assert heading in [text.lower().replace(" ", "-").rstrip("?") for text in headings], f"{page} has no heading {heading}"
    for name in set(re.findall(r"warrenctl ([a-z_]+)", "\n".join(described))):
        done = subprocess.run([places.ROOT / "ha" / "warrenctl", "help", name], capture_output=True, text=True, check=False)
        assert done.returncode == 0 and name in done.stdout, f"warrenctl {name}: {done}"


def test_their_figures_exist():
    """Each figure of the rules is in /metrics of a node with TLS and a link; members that are away are counted"""
    folder, base = pathlib.Path(os.environ["TMPDIR"]), free_base_port()
    authority = Authority(folder)
    certificate, key = authority.issue_aged("server")
    settings = {"listeners.ssl.default": f"127.0.0.1:{base // 10}{{node}}", "ssl_options.cacertfile": authority.file,
                "ssl_options.certfile": certificate, "ssl_options.keyfile": key, "node.zone": "z{node}"}
    with kit.cluster(nodes=3, settings={name: str(value) for name, value in settings.items()}) as made:
        api = Api(made.nodes[0])
        with kit.connected(made.nodes[0]) as connection:
            for name in ("here", "there"):
                connection.call(1, "exchange.declare", exchange=name, type="fanout", durable=True)
        api.put("/parameters/federation-upstream/%2F/up", {"value": {"uri": "amqp://", "exchange": "there"}})
        api.put("/policies/%2F/fed", {"pattern": "^here$", "definition": {"federation-upstream": "up"}, "apply-to": "exchanges"})
        wanted = set(re.findall(r"\b(?:rabbitmq|warren)_[a-z_]+", "\n".join(re.findall(r"expr:[^:]*\n", RULES.read_text()))))
        assert len(wanted) > 10, f"hardly any figure is found in the rules: {wanted}"

        def missing():
            served = {name for node in made.nodes     # The names of metrics, and those of labels.
                      for name in re.findall(r"(?:^|[{,])([a-z_]+)", node.get("/metrics")[1].decode(), re.MULTILINE)}
            # test_witness_operations.py and test_archive.py read the last two.
            return wanted - served - STANDBY_METRICS - {"warren_witness_up", "warren_archive_age_seconds"}
        kit.wait_for("all figures of the rules", lambda: not missing() or print(missing()), 60, 0.5)
        assert [kit.metric(made.nodes[0], "warren_members"), kit.metric(made.nodes[0], "warren_members_up")] == [3, 3], "members"
        kit.kill(made.nodes[2])
        kit.wait_for("it to be missed", lambda: kit.metric(made.nodes[0], "warren_members_up") == 2)
